import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import {
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  readdirSync,
  readlinkSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { get } from 'node:http';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { after, before, describe, it } from 'node:test';
import { demoAppPath } from '#testing/images.ts';
import { ownDirectory } from '#testing/owned.ts';
import { freePort, patienceMs, waitFor } from '#testing/scratch.ts';
import { diskFiles } from '#platform/system/files.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import { TestLog } from '#store/testing/helpers.ts';
import type { Launch, ProcessSpec, UnitSpec } from '#platform/ports.ts';
import { healthOf } from '#model/apps/defaults.ts';
import type { PhotonError } from '#model/core/errors.ts';
import { probeTargetOf } from '#plan/apps/health/probing.ts';
import { driverConformance } from '#agent/testing/driver.conformance.ts';
import { driverContextOf } from '#agent/testing/driver-context.ts';
import { openProcessDriver } from './driver.ts';
import { isAlive, processesNaming, processesWith } from '#platform/system/procfs.ts';
import { createProber } from '#agent/apps/health/probe.ts';
import { ProcessEngine } from './engine.ts';
import { LocalStarter } from '#agent/processes/supervisor.ts';
import { starterConformance } from '#agent/testing/starter.conformance.ts';

let dataDir: string;

before(async () => {
  dataDir = await ownDirectory('run', 'process');
});
after(async () => {
  for (const { name } of await starter().list()) {
    await starter().stop(name, 'SIGKILL', 0);
    await starter().remove(name);
  }
  rmSync(dataDir, { recursive: true });
});

const files = new StateFiles(diskFiles, new TestLog(), Date.now);
const starter = () => new LocalStarter({ dataDir, files });
const shell = (name: string, script: string): ProcessSpec => ({
  name,
  command: '/bin/sh',
  args: ['-c', script],
  env: {},
});
const engine = (nodeId: string) => new ProcessEngine({ clusterId: 'pt', nodeId, dataDir, starter: starter(), files });

function fetchText(port: number): Promise<string> {
  return new Promise((resolve, reject) => {
    get({ host: '127.0.0.1', port, path: '/', agent: false, timeout: 5_000 }, (response) => {
      let text = '';
      response.setEncoding('utf8').on('data', (chunk: string) => (text += chunk));
      response.on('end', () => resolve(text));
    }).on('error', reject);
  });
}

async function appSpec(nodeId: string, instance: string): Promise<UnitSpec> {
  return {
    labels: { cluster: 'pt', node: nodeId, service: 'web', instance, revision: 'r1' },
    command: [process.execPath],
    args: [demoAppPath],
    env: {},
    volumes: [],
    publish: { addr: '127.0.0.1', port: await freePort(), containerPort: 8080 },
    stopSignal: 'SIGTERM',
    sandbox: { capAdd: [], noNewPrivileges: true, pidsLimit: 64, readOnlyRoot: false },
  };
}

starterConformance('on this machine', () => ({
  starter,
  spec: (name) => ({ name, command: 'sleep', args: ['600'], env: {} }),
  until: async (what, condition) => void (await waitFor(what, condition)),
  finish: (work) => work,
  begin: ({ command, args, env }) =>
    new Promise(
      (resolve) => void spawn(command, args, { env, detached: true, stdio: 'ignore' }).once('spawn', resolve),
    ),
  crash: (_name, pid) => void process.kill(pid, 'SIGKILL'),
}));

driverConformance('process', () => ({
  driver: () => openProcessDriver(driverContextOf({ clusterId: 'pt', nodeId: 'node-1', dataDir })),
  shell: ['/bin/sh'],
  engine,
  spec: appSpec,
  occupy: async ({ publish }) => {
    const server = createServer().listen(publish?.port, publish?.addr);
    await new Promise((resolve) => server.once('listening', resolve));
    return () => new Promise((resolve) => server.close(() => resolve()));
  },
  until: async (what, condition) => void (await waitFor(what, condition)),
  finish: (work) => work,
  answering: async ({ publish }) => void (await waitFor('the app to answer', () => fetchText(publish?.port ?? 0))),
  crash: (unit) => {
    process.kill(unit.pid ?? 0, 'SIGKILL');
    return Promise.resolve();
  },
  deaf: (spec) => ({ ...spec, env: { IGNORE_SIGTERM: 'true' } }),
}));

describe('processes', () => {
  it('saves the exit code for the next agent if requested; a stop signal reaches the program itself', async () => {
    const first = starter();
    // The time of a file is coarser than the clock.
    const earliest = Date.now() - 1000;
    const script = 'trap "echo ending; exit 9" TERM; echo begun >&2; while :; do sleep 0.05; done';
    for (const [name, line] of [
      ['once-exit', 'echo hello; exit 7'],
      ['once-signal', 'kill -KILL $$'],
      ['once-stop', script],
    ] as const)
      await first.start({ ...shell(name, line), keepExit: true });
    const ended = async (name: string) =>
      (await starter().list()).find((observed) => observed.name === name && observed.state === 'exited');
    await waitFor('the program to have begun', async () => /begun/.test((await starter().output('once-stop')).text));
    // The starter of another agent, which is not the parent of the processes.
    await starter().stop('once-stop', 'SIGTERM', patienceMs / 1000);
    for (const [name, code] of [
      ['once-exit', 7],
      ['once-signal', 137],
      ['once-stop', 9],
    ] as const) {
      await waitFor(`${name} to end`, async () => (await ended(name)) !== undefined);
      const found = await ended(name);
      assert.deepEqual([name, found?.exitCode], [name, code]);
      assert.ok(found?.endedAt !== undefined && found.endedAt >= earliest && found.endedAt <= Date.now() + 1000);
    }
    assert.deepEqual(await starter().output('once-exit'), { text: 'hello\n', cut: false });
    assert.match((await starter().output('once-stop')).text, /^begun\n.*ending\n$/s);
    for (const name of ['once-exit', 'once-signal', 'once-stop']) await starter().remove(name);
    assert.deepEqual(
      readdirSync(join(dataDir, 'processes')).filter((file) => file.startsWith('once-')),
      [],
    );
  });

  it("survives the agent that started it, in its own session and without the agent's descriptors", async () => {
    const script = join(dataDir, 'agent.ts');
    const [module, kept, disk] = [
      '#agent/processes/supervisor.ts',
      '#platform/system/state-files.ts',
      '#platform/system/files.ts',
    ].map((file) => fileURLToPath(import.meta.resolve(file)));
    // The "agent" has a listening socket, an open file and an inherited one while it starts the process, and is then
    // killed.
    writeFileSync(
      script,
      `import { createServer } from 'node:net'; import { openSync } from 'node:fs'; import { LocalStarter } from ${JSON.stringify(module)};
       import { StateFiles } from ${JSON.stringify(kept)}; import { diskFiles } from ${JSON.stringify(disk)};
       openSync('/proc/version', 'r'); createServer().listen(0, async () => {
         const made = await new LocalStarter({ dataDir: ${JSON.stringify(dataDir)}, files: new StateFiles(diskFiles, console, Date.now) }).start({ name: 'outlive', command: 'sleep', args: ['600'], env: { A: 'b' } });
         process.stdout.write(made.pid + ' '); setInterval(() => {}, 1000); });`,
    );
    const inherited = openSync(script, 'r');
    const gap = Array.from({ length: 40 }, () => 'ignore' as const);
    const agent = spawn(process.execPath, [script], { stdio: ['ignore', 'pipe', 'inherit', ...gap, inherited] });
    closeSync(inherited);
    let text = '';
    agent.stdout?.setEncoding('utf8').on('data', (chunk: string) => (text += chunk));
    const pid = Number(await waitFor('the process', () => /^(\d+) /.exec(text)?.[1]));
    agent.kill('SIGKILL');
    await new Promise((resolve) => agent.once('close', resolve));
    const next = starter();
    const found = (await next.list()).find((process) => process.name === 'outlive');
    assert.deepEqual([found?.pid, found?.state, found?.spec.env], [pid, 'running', { A: 'b' }]);
    assert.deepEqual(
      readdirSync(`/proc/${pid}/fd`).filter((fd) => readlinkSync(`/proc/${pid}/fd/${fd}`) !== '/dev/null'),
      ['1', '2'],
    );
    assert.equal(readlinkSync(`/proc/${pid}/fd/1`), join(dataDir, 'processes', 'outlive.log'));
    const session = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ')[3];
    assert.equal(Number(session), pid);
    await next.stop('outlive', 'SIGTERM', 5);
    await next.remove('outlive');
  });

  it('finds the process of an agent that died between the fork and its record', async () => {
    // The kernel's time of the boot has whole seconds.
    const earliest = Date.now() - 2000;
    const running = await starter().start(shell('torn', 'sleep 600'));
    const file = join(dataDir, 'processes', 'torn.json');
    const {
      pid: _pid,
      startTime: _startTime,
      startedAt: _startedAt,
      ...intent
    } = JSON.parse(readFileSync(file, 'utf8')) as Record<string, unknown>;
    writeFileSync(file, JSON.stringify(intent));
    const next = starter();
    const again = await next.start(shell('torn', 'sleep 600'));
    assert.deepEqual([again.pid, again.startTime], [running.pid, running.startTime]);
    assert.ok(again.startedAt > earliest && again.startedAt < running.startedAt + 2000);
    await next.stop('torn', 'SIGKILL', 0);
    await next.remove('torn');
  });

  it('if the agent dies during a replacement, finds the new process if it has started, otherwise the old one', async () => {
    const previous = await starter().start(shell('handed', 'sleep 600'));
    const found = async () => (await starter().list()).find(({ name }) => name === 'handed')?.pid;
    const abandoned = (handOver: (launch: Launch) => void): Promise<void> =>
      new Promise((begun) => {
        const died = new Promise<never>(() => undefined);
        void starter().replace(shell('handed', 'sleep 601'), async (launch) => (handOver(launch), begun(), died));
      });
    await abandoned(() => undefined);
    assert.equal(await found(), previous.pid);
    let next: ChildProcess | undefined;
    await abandoned(
      ({ command, args, env }) => (next = spawn(command, args, { env, detached: true, stdio: 'ignore' })),
    );
    assert.equal(
      await waitFor('the next one', async () => ((await found()) === previous.pid ? undefined : found())),
      next?.pid,
    );
    await starter().stop('handed', 'SIGKILL', 0);
    assert.equal(isAlive(previous.pid, previous.startTime), false);
    await starter().remove('handed');
  });

  it('reports a process that asks for its replacement', async () => {
    const watching = starter();
    const notified: string[] = [];
    const subscription = watching.subscribe((name) => notified.push(name));
    await watching.start(shell('asking', 'printf leaving >/proc/$$/comm; sleep 600; :'));
    await waitFor('the report', () => notified.includes('asking'));
    assert.equal((await watching.list()).find(({ name }) => name === 'asking')?.isLeaving, true);
    subscription.cancel();
    await watching.stop('asking', 'SIGKILL', 0);
    await watching.remove('asking');
  });

  it('removes the record of a process that was never started', async () => {
    mkdirSync(join(dataDir, 'processes'), { recursive: true });
    const file = join(dataDir, 'processes', 'unborn.json');
    const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
    writeFileSync(file, JSON.stringify({ name: 'unborn', token: 'none', spec: shell('unborn', ''), boot }));
    assert.equal(
      (await starter().list()).find((process) => process.name === 'unborn'),
      undefined,
    );
    assert.equal(existsSync(file), false);
  });

  it('ends its own processes whose state files are lost, and no others', async () => {
    const kept = await starter().start(shell('kept', 'sleep 600'));
    const emptied = mkdtempSync(join(tmpdir(), 'photoncloud-emptied-'));
    const { pid, startTime } = await new LocalStarter({ dataDir: emptied, files }).start(
      shell('lost', 'sleep 600 & sleep 601'),
    );
    rmSync(join(emptied, 'processes'), { recursive: true });
    assert.deepEqual(await starter().endForgotten(), []);
    assert.ok(isAlive(pid, startTime));
    assert.deepEqual(await new LocalStarter({ dataDir: emptied, files }).endForgotten(), ['lost']);
    assert.deepEqual([isAlive(pid, startTime), isAlive(kept.pid, kept.startTime)], [false, true]);
    await starter().stop('kept', 'SIGKILL', 0);
    await starter().remove('kept');
    rmSync(emptied, { recursive: true });
  });

  it('waits for a process that frees its memory, and so has lost its token', async () => {
    const emptied = await ownDirectory('run', 'emptied');
    const large = new LocalStarter({ dataDir: emptied, files });
    const args = ['if=/dev/zero', 'of=/dev/null', 'bs=1G', 'status=progress'];
    const { pid, startTime } = await large.start({ name: 'large', command: 'dd', args, env: {} });
    await waitFor('its first block', async () => (await large.output('large')).text !== '');
    rmSync(join(emptied, 'processes'), { recursive: true });
    await new LocalStarter({ dataDir: emptied, files }).endForgotten();
    assert.equal(isAlive(pid, startTime), false);
    rmSync(emptied, { recursive: true });
  });

  it('never adopts a process with another boot id or start time', async () => {
    const running = await starter().start(shell('reused', 'sleep 600'));
    const file = join(dataDir, 'processes', 'reused.json');
    const state = JSON.parse(readFileSync(file, 'utf8')) as Record<string, unknown>;
    writeFileSync(file, JSON.stringify({ ...state, startTime: '1', token: 'other' }));
    const next = starter();
    assert.equal((await next.list()).find((process) => process.name === 'reused')?.state, 'exited');
    await next.stop('reused', 'SIGKILL', 0);
    assert.ok(isAlive(running.pid, running.startTime));
    writeFileSync(file, JSON.stringify({ ...state, boot: 'another' }));
    await next.stop('reused', 'SIGKILL', 0);
    assert.ok(isAlive(running.pid, running.startTime));
    writeFileSync(file, JSON.stringify(state));
    await next.stop('reused', 'SIGKILL', 0);
    assert.equal(isAlive(running.pid, running.startTime), false);
    await next.remove('reused');
  });

  for (const cause of ['a crash', 'a stop'])
    it(`after ${cause}, ends a child that has replaced its environment, and ignores the stop signal`, async () => {
      const first = starter();
      const { pid } = await first.start(
        shell('bare', `env -i BARE=${dataDir} /bin/sh -c 'trap "" TERM; /bin/sleep 603; :' & wait`),
      );
      await waitFor('the children', () => processesWith('BARE', dataDir).length === 2);
      if (cause === 'a crash') process.kill(pid, 'SIGKILL');
      else await first.stop('bare', 'SIGTERM', 60);
      await waitFor('the children to end', () => processesWith('BARE', dataDir).length === 0);
      await first.remove('bare');
    });

  it('stops all descendants, also those outside the process group', async () => {
    const first = starter();
    await first.start(shell('family', 'setsid sleep 601 & sleep 602 & trap "" TERM; while :; do sleep 1; done'));
    const token = (JSON.parse(readFileSync(join(dataDir, 'processes', 'family.json'), 'utf8')) as { token: string })
      .token;
    await waitFor('the family', () => processesWith('PHOTONCLOUD_PROCESS', token).length >= 4);
    await first.stop('family', 'SIGTERM', 1);
    assert.deepEqual(processesWith('PHOTONCLOUD_PROCESS', token), []);
    await first.remove('family');
    assert.deepEqual(
      readdirSync(join(dataDir, 'processes')).filter((file) => file.startsWith('family')),
      [],
    );
  });

  it('keeps the log of a running process small, and its last output readable', async () => {
    const first = starter();
    const subscription = first.subscribe(() => undefined);
    try {
      const shortened = join(dataDir, 'shortened');
      const script = `head -c 20000000 /dev/zero; echo; echo one; until [ -e ${shortened} ]; do sleep 0.05; done; echo two; sleep 600`;
      await first.start(shell('chatty', script));
      const size = () => statSync(join(dataDir, 'processes', 'chatty.log')).size;
      await waitFor(
        'the log to be full',
        () => size() > 20_000_000 || existsSync(join(dataDir, 'processes', 'chatty.log.1')),
      );
      await waitFor('the log to be short', () => size() < 100);
      writeFileSync(shortened, '');
      await waitFor('its last word', async () => (await first.output('chatty')).text.endsWith('one\ntwo\n'));
      assert.ok(size() < 100, 'it writes on at the end');
    } finally {
      subscription.cancel();
      await first.stop('chatty', 'SIGKILL', 0);
      await first.remove('chatty');
    }
  });

  it('keeps the last output of the previous run when a process restarts', async () => {
    const first = starter();
    const ended = async (): Promise<boolean> =>
      (await first.list()).some(({ name, state }) => name === 'failing' && state === 'exited');
    await first.start(shell('failing', 'echo why; exit 1'));
    await waitFor('it to end', ended);
    await first.start(shell('failing', 'echo again; sleep 600'));
    await waitFor('it to speak', async () => (await first.output('failing')).text === 'why\nagain\n');
    await first.stop('failing', 'SIGKILL', 0);
    await first.remove('failing');
  });

  it('writes no secret to disk', async () => {
    const first = starter();
    const { pid } = await first.start(shell('secret', 'sleep 600'), { TOKEN: 'hush-hush' });
    assert.match(readFileSync(`/proc/${pid}/environ`, 'latin1'), /TOKEN=hush-hush/);
    assert.doesNotMatch(readFileSync(join(dataDir, 'processes', 'secret.json'), 'utf8'), /hush/);
    await first.stop('secret', 'SIGKILL', 0);
    await first.remove('secret');
  });

  it('names a program that does not exist', async () => {
    await assert.rejects(
      starter().start({ ...shell('absent', ''), command: 'no-such-program', args: [] }),
      (error: PhotonError) => {
        assert.deepEqual([error.code, error.facts], ['process_failed', { command: 'no-such-program' }]);
        return true;
      },
    );
  });

  it('does not start a process whose limits cannot be set', async () => {
    const without = new LocalStarter({ dataDir, files, cgroupRoot: join(dataDir, 'no-cgroups') });
    await assert.rejects(
      without.start({ ...shell('unlimited', 'sleep 1'), memoryBytes: 1_000_000 }),
      (error: PhotonError) => {
        assert.equal(error.code, 'process_failed');
        assert.match(error.explain(), /limits.*lacks the cgroup controller memory.*resources/);
        return true;
      },
    );
    assert.equal(
      (await without.list()).find((process) => process.name === 'unlimited'),
      undefined,
    );
  });

  it('a probe reports where a process or its child listens instead of $PORT', async () => {
    const spec = await appSpec('node-1', 'elsewhere-1');
    const { addr, port } = spec.publish ?? assert.fail('it has a port');
    const other = await freePort();
    // The shell waits for its child.
    const command = ['/bin/sh', '-c', `PORT=${other} "$0" "$1"; exit`, process.execPath, demoAppPath];
    const id = await engine('node-1').create({ ...spec, command, args: [], env: { HOST: addr } });
    await engine('node-1').start(id);
    try {
      await waitFor('the app to answer', () => fetchText(other));
      const unit = (await engine('node-1').list()).find(({ labels }) => labels.instance === 'elsewhere-1');
      const app = { addr, port, container_port: port };
      const assignment = { app, managed: true, protocol: 'http', run: { driver: 'process' } } as const;
      const target = probeTargetOf(
        { assignment, unit: { known: true, value: unit }, memory: {} },
        healthOf({ protocol: 'http' }),
      );
      assert.ok(target);
      const remedy = `have it listen on $PORT, or set run.host_port: ${other}`;
      const expected = {
        ok: false,
        reason: `connection refused: it listens on ${other}, not on $PORT (${port}); ${remedy}`,
      };
      for (const type of ['http', 'tcp', 'grpc'] as const)
        assert.deepEqual(await createProber().probe({ ...target, type }), expected);
    } finally {
      await engine('node-1').remove(id);
    }
  });

  it("a health check has the app's environment, fails with its exit code and output, and ends with all its processes", async () => {
    const spec = await appSpec('node-1', 'checked-1');
    const envFile = join(dataDir, 'checked.env');
    writeFileSync(envFile, 'TOKEN=hush', { mode: 0o600 });
    const first = engine('node-1');
    const id = await first.create({ ...spec, env: { MODE: 'demo' }, envFile });
    const check = (script: string, timeoutMs = patienceMs) =>
      first.check?.('checked-1', ['/bin/sh', '-c', script], timeoutMs);
    assert.deepEqual(await check('exit 0'), { output: 'the app does not run' });
    await first.start(id);
    try {
      assert.equal(await check(`test "$MODE $TOKEN $PORT" = "demo hush ${spec.publish?.port}"`), undefined);
      assert.deepEqual(await check('echo no; echo answer >&2; exit 3'), { exitCode: 3, output: 'no\nanswer\n' });
      assert.equal((await check('head -c 1000000 /dev/zero | tr "\\0" a; exit 1'))?.output.length, 4096);
      const hasOwnSession = 'read -r pid _ _ _ _ session _ </proc/$$/stat; test "$pid" = "$session"';
      assert.equal(await check(hasOwnSession), undefined, 'else it could use a terminal of the agent');
      assert.equal(await check('PHOTONCLOUD_CHECK=other sleep 610 &'), undefined);
      const slow = await waitFor('a check that has begun within its timeout', async () => {
        const result = await check('setsid sleep 611 & PHOTONCLOUD_CHECK=other sleep 612 & echo wait; wait', 500);
        return result?.output !== 'no result within 500 ms\n' && result;
      });
      assert.deepEqual(slow, { output: 'no result within 500 ms\nwait\n', timeoutMs: 500 });
      await waitFor('its processes to end', () => processesNaming('PHOTONCLOUD_CHECK').length === 0);
      await assert.rejects(
        first.check?.('checked-1', ['no-such-program'], patienceMs) ?? Promise.resolve(),
        /no-such-program/,
      );
    } finally {
      await first.remove(id);
    }
  });

  it('refuses settings that a plain process cannot have', async () => {
    const spec = await appSpec('node-1', 'refused-1');
    const refusals: [Partial<UnitSpec>, RegExp][] = [
      [{ command: [] }, /run\.command/],
      [{ sandbox: { ...spec.sandbox, readOnlyRoot: true } }, /read_only_root/],
      [{ sandbox: { ...spec.sandbox, capAdd: ['NET_ADMIN'] } }, /cap_add/],
      [{ volumes: [{ source: '/a', target: '/b', readOnly: true }] }, /same path/],
    ];
    for (const [change, words] of refusals) {
      await assert.rejects(engine('node-1').create({ ...spec, ...change }), (error: PhotonError) =>
        words.test(error.explain()),
      );
    }
    const id = await engine('node-1').create({ ...spec, user: 'no-such-user' });
    await assert.rejects(engine('node-1').start(id), /no-such-user/);
    await engine('node-1').remove(id);
  });
});
