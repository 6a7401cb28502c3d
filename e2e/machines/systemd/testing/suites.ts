// The tests of the driver process with transient units. conformance.real.test.ts runs them on a booted machine.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { describe, test, type TestContext } from 'node:test';
import { openProcessDriver } from '#agent/drivers/process/driver.ts';
import { driverConformance } from '#agent/testing/driver.conformance.ts';
import { driverContextOf } from '#agent/testing/driver-context.ts';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import type { LogItem, LogQuery } from '#api/agent-protocol.ts';
import { freePort, waitFor } from '#testing/scratch.ts';
import type { UnitSpec } from '#platform/ports.ts';
import { processesWith } from '#platform/system/procfs.ts';

/** The agent chooses the first, and a record names the second. */
const user = '66123:66123';
const namedUser = '65533:65533';
const app = `process.on('SIGTERM', () => process.env.DEAF || process.exit());
  require('http').createServer((_, response) => response.end()).listen(process.env.PORT, '127.0.0.1')`;

const labelsOf = (node: string, instance: string) => ({
  cluster: 'demo',
  node,
  service: 'web',
  instance,
  revision: 'r',
});
const newDirectory = (): string => mkdtempSync('/var/lib/units-');
const driverOf = (dataDir: string, nodeId = 'node-1', startsUnits = true) =>
  openProcessDriver(driverContextOf({ clusterId: 'demo', nodeId, dataDir, startsUnits }));
const engineOf = (...place: Parameters<typeof driverOf>) => driverOf(...place).engine ?? assert.fail('it is disabled');
const cgroupOf = (pid = 0): string => /^0::(.*)$/m.exec(readFileSync(`/proc/${pid}/cgroup`, 'utf8'))?.[1] ?? '';

for (const own of [user, namedUser])
  describe(own === user ? 'in the sandbox' : 'with run.user', () => {
    const dataDir = newDirectory();
    driverConformance('process', () => ({
      driver: () => driverOf(dataDir),
      shell: ['/bin/sh'],
      engine: (nodeId) => engineOf(dataDir, nodeId),
      spec: async (node, instance) => {
        const publish = { addr: '127.0.0.1', port: await freePort(), containerPort: 8080 };
        return unitSpec({ labels: labelsOf(node, instance), command: ['node', '-e', app], publish, user: own });
      },
      occupy: async ({ publish }) => {
        const server = createServer().listen(publish?.port, publish?.addr);
        await once(server, 'listening');
        return async () => void (await once(server.close(), 'close'));
      },
      until: async (what, condition) => void (await waitFor(what, condition)),
      finish: (work) => work,
      answering: async ({ publish }) =>
        void (await waitFor('the app to answer', () => fetch(`http://127.0.0.1:${publish?.port}/`))),
      crash: ({ pid = 0 }) => {
        assert.match(cgroupOf(pid), /\/photoncloud-app-.*\.service$/);
        return Promise.resolve(void process.kill(pid, 'SIGKILL'));
      },
      deaf: (spec) => ({ ...spec, env: { DEAF: 'true' } }),
    }));
  });

/** Starts a script as the instance `one` of a new agent. */
async function start(t: TestContext, script: string, change: Partial<UnitSpec> = {}, startsUnits = true) {
  const dataDir = newDirectory();
  const driver = driverOf(dataDir, 'node-1', startsUnits);
  const engine = driver.engine ?? assert.fail('it is disabled');
  const id = await engine.create(
    unitSpec({ labels: labelsOf('node-1', 'one'), command: ['sh', '-c', script], user, ...change }),
  );
  t.after(() => engine.remove(id));
  await engine.start(id);
  const unit = async () => (await engine.list())[0] ?? assert.fail('it is not listed');
  const ended = () => waitFor('its end', async () => (await engine.list()).find(({ state }) => state === 'exited'));
  const printed = (text: string) => waitFor(text, async () => (await engine.output(id)).text.includes(text));
  return { dataDir, driver, ended, engine, id, printed, unit };
}

test('the command, the variables and the secrets arrive unchanged, and systemd shows none of them', async (t) => {
  const odd = `$HOME \${HOME} %n 'a' "b" \\ ü\nExecStartPost=/bin/false`;
  const variables = `${newDirectory()}/variables.json`;
  writeFileSync(variables, JSON.stringify({ PASSWORD: `swordfish ${odd}` }));
  const command = ['sh', '-c', 'printf "%s\\n" "$0" "$PLAIN" "$PASSWORD" done; sleep 600', odd];
  const { engine, id, printed, unit } = await start(t, '', {
    command,
    env: { PLAIN: odd },
    secrets: { variables, mounts: [] },
  });
  await printed('done');
  assert.equal((await engine.output(id)).text, `${odd}\n${odd}\nswordfish ${odd}\ndone\n`);
  const name = cgroupOf((await unit()).pid).replace(/.*\//, '');
  assert.doesNotMatch(execFileSync('systemctl', ['show', name], { encoding: 'utf8' }), /swordfish|HOME/);
  assert.match(readFileSync(`/run/credentials/${name}/start`, 'utf8'), /swordfish/);
  assert.throws(
    () => execFileSync('cat', [`/run/credentials/${name}/start`], { uid: 66_123, stdio: 'pipe' }),
    /Permission denied/,
  );
});

test('the sandbox refuses a process a user namespace, which a detached one and one with run.user get', async (t) => {
  const script = 'unshare --user true 2>/dev/null';
  const results = [
    await start(t, script),
    await start(t, script, {}, false),
    await start(t, script, { user: namedUser }),
  ];
  assert.deepEqual(await Promise.all(results.map(async ({ ended }) => (await ended()).exitCode)), [1, 0, 0]);
});

test('a unit has the signals, the open files and the mask of a detached process', async (t) => {
  const script = 'grep -E "^(Sig[BI]|Umask)" /proc/self/status; ulimit -n; pwd';
  const texts: string[] = [];
  for (const startsUnits of [true, false]) {
    const { ended, engine } = await start(t, script, {}, startsUnits);
    texts.push((await engine.output((await ended()).id)).text);
  }
  // Below make, all processes ignore signal 32, which the C library reserves.
  assert.match(texts[0] ?? '', /^SigIgn:\s+0+[08]0{7}$/m);
  assert.equal(texts[0], texts[1]);
});

test('systemd limits a unit, and its kills for lack of memory are known after its end', async (t) => {
  const limits = { memoryBytes: 2 ** 25, cpuMillicores: 505 };
  const { ended, engine, id, unit } = await start(
    t,
    'until [ -e /tmp/go ]; do sleep 0.1; done; exec tail /dev/zero',
    limits,
  );
  const name = cgroupOf((await unit()).pid).replace(/.*\//, '');
  const shown = execFileSync('systemctl', ['show', '--property=CPUQuotaPerSecUSec,MemoryMax', name], {
    encoding: 'utf8',
  });
  assert.match(shown, /^CPUQuotaPerSecUSec=50\dms\nMemoryMax=33554432\n$/);
  const check = await engine.check?.(
    'one',
    ['sh', '-c', 'grep -E "^0|memory|:cpu[:,]" /proc/self/cgroup; exit 1'],
    60_000,
  );
  assert.deepEqual(
    [...new Set(check?.output.trim().replaceAll(/^.*\//gm, '').split('\n'))],
    [name],
    'a check shares the limits',
  );
  writeFileSync('/tmp/go', '');
  const { exitCode, oomKills } = await ended();
  assert.deepEqual([exitCode, oomKills], [137, 1], (await engine.output(id)).text);
});

test('a unit ends with its first process, even if a child hides and ignores signals', async (t) => {
  const hidden = `setsid env -i HIDDEN=unit sh -c 'trap "" TERM; echo >/tmp/hidden; exec sleep 600' &`;
  const { dataDir, ended } = await start(t, `${hidden} until [ -e /tmp/hidden ]; do sleep 0.1; done; exit 7`);
  await ended();
  assert.deepEqual(processesWith('HIDDEN', 'unit'), []);
  assert.equal((await engineOf(dataDir).list())[0]?.exitCode, 7, 'the next agent knows the code');
});

test('a unit starts while systemd still syncs the journal of the previous one', async (t) => {
  const dropIns = '/run/systemd/system/systemd-journald-sync@.service.d';
  mkdirSync(dropIns);
  writeFileSync(`${dropIns}/slow.conf`, '[Service]\nExecStop=sleep 3\n');
  execFileSync('systemctl', ['daemon-reload']);
  t.after(() => {
    rmSync(dropIns, { recursive: true });
    execFileSync('systemctl', ['daemon-reload']);
  });
  const first = await start(t, 'sleep 600');
  await first.engine.stop(first.id, 'SIGKILL', 0);
  await (await start(t, 'echo up; sleep 600')).printed('up');
});

test('an instance that has run as a detached process stays one, with its output', async (t) => {
  const { dataDir, id, printed, unit } = await start(t, 'echo up; sleep 600', {}, false);
  await printed('up');
  const next = engineOf(dataDir);
  assert.equal((await next.list())[0]?.pid, (await unit()).pid);
  await next.stop(id, 'SIGKILL', 0);
  await next.start(id);
  await printed('up\nup');
  assert.doesNotMatch(cgroupOf((await unit()).pid), /photoncloud-app/);
});

test('the journal keeps all lines of a burst, and readers select, continue and follow them until the removal', async (t) => {
  const long = 'head -c 60000 /dev/zero | tr "\\0" a; echo';
  const { driver, engine, id, printed } = await start(
    t,
    `trap 'echo last; exit' TERM; seq 30000; ${long}; echo '<3>end'; sleep 600 & wait`,
  );
  await printed('<3>end');
  assert.equal((await engine.output(id)).cut, true);
  const read = async (query: Partial<LogQuery>, items: LogItem[] = []) => {
    for await (const some of (await driver.readLogs('one', { follow: false, ...query }, t.signal)) ?? [])
      items.push(...some);
    return items.flatMap((item) => ('text' in item ? item : []));
  };
  const texts = async (...args: Parameters<typeof read>) => (await read(...args)).map(({ text }) => text);
  const all = await read({});
  assert.deepEqual([all.length, all.at(-2)?.text.length], [30_002, 60_000]);
  assert.deepEqual((await texts({ after: all[29_997]?.at ?? '' })).slice(0, 2), ['29999', '30000']);
  const [us = ''] = all[0]?.at.split('-') ?? [];
  const missing = `${Number(us) - 1}-0`;
  for (const [query, isDropped] of [
    [{ after: all[9]?.at ?? '' }, false],
    [{ after: missing }, true],
    [{ after: missing, completeUntilMs: Math.ceil(Number(us) / 1000) }, false],
    [{ after: '1000-0', completeUntilMs: 2 }, true],
  ] as const) {
    const items: LogItem[] = [];
    await read(query, items);
    assert.equal(
      items.some((item) => 'dropped' in item),
      isDropped,
      'a position whose line is missing marks a gap, unless the journal has all that the reader may lack',
    );
  }
  assert.deepEqual([await texts({ tail: 1 }), await texts({ sinceMs: Date.now() + 1 })], [['<3>end'], []]);
  const followed: LogItem[] = [];
  const following = texts({ follow: true, tail: 0 }, followed);
  await waitFor('the reader', () => followed.length > 0);
  await engine.stop(id, 'SIGTERM', 60);
  await waitFor('the new line', () => followed.length > 1);
  await engine.remove(id);
  assert.deepEqual(await following, ['last']);
});
