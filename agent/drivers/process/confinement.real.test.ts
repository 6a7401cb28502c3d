// Needs root, to give processes namespaces of their own. e2e/machines/attacks/processes.real.test.ts attacks a whole machine.
import assert from 'node:assert/strict';
import { chmodSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { createProcessStarter } from '#agent/processes/supervisor.ts';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import { ownDirectory } from '#e2e/harness/owned.ts';
import { patienceMs, waitFor } from '#e2e/harness/scratch.ts';
import type { PhotonError } from '#model/core/errors.ts';
import type { UnitSpec } from '#platform/ports.ts';
import { diskFiles } from '#platform/system/files.ts';
import { processesWith } from '#platform/system/procfs.ts';
import { createStateFiles } from '#platform/system/state-files.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { findProcess } from './debug.ts';
import { createProcessEngine } from './engine.ts';

/** e2e/machines/systemd/testing/suites.ts also runs this file, with units. */
const startsUnits = process.env['STARTS_UNITS'] === '1';
const uid = 66_123;
const files = createStateFiles(diskFiles, new TestLog(), Date.now);
const volume = (path: string, readOnly: boolean) => ({ source: path, target: path, readOnly });

/** A data directory, and agents that use it. */
async function setUp(t: TestContext) {
  const dataDir = await ownDirectory('run', 'confined');
  const nextAgent = () => {
    const starter = createProcessStarter({ dataDir, files, startsUnits });
    return { starter, engine: createProcessEngine({ clusterId: 'demo', nodeId: 'node-1', dataDir, files, starter }) };
  };
  const { engine, starter } = nextAgent();
  t.after(async () => {
    for (const { id } of await engine.list()) await engine.remove(id);
    rmSync(dataDir, { recursive: true });
  });
  const start = async (instance: string, script: string, change: Partial<UnitSpec> = {}): Promise<string> => {
    const labels = { cluster: 'demo', node: 'node-1', service: 'web', instance, revision: 'r' };
    const id = await engine.create(unitSpec({ labels, command: ['sh', '-c', script], user: `${uid}:${uid}`, isConfined: true, ...change }));
    await engine.start(id);
    return id;
  };
  const ended = (instance: string, reader = engine) =>
    waitFor('its end', async () => (await reader.list()).find(({ labels, state }) => labels.instance === instance && state === 'exited'));
  const printed = (id: string, last: string) =>
    waitFor(last, async () => {
      const { text } = await engine.output(id);
      return text.endsWith(`${last}\n`) && text;
    });
  const directory = (name: string): string => {
    mkdirSync(join(dataDir, name), { recursive: true });
    chmodSync(join(dataDir, name), 0o777);
    return join(dataDir, name);
  };
  return { dataDir, directory, ended, engine, nextAgent, printed, start, starter };
}

test('a confined process, its check and its shell share their own files and processes, and see none of the machine', async (t) => {
  const { dataDir, engine, printed, start, starter } = await setUp(t);
  const look = `id -G; grep NoNewPrivs /proc/self/status; cat /tmp/own /dev/shm/own; echo /dev/* /var/*
    for path in ${dataDir} /etc/shadow /etc/fstab /run /root /home /sys /proc/${process.pid}; do [ -e $path ] && echo sees $path; done
    awk '$5 ~ "^/(usr|opt|etc)" && $6 !~ /^ro,/' /proc/self/mountinfo; echo done`;
  const devices = 'fd full null ptmx pts random shm stderr stdin stdout tty urandom zero'.replaceAll(/\w+/g, '/dev/$&');
  const expected = `${uid}\nNoNewPrivs:\t1\na\nb\n${devices} /var/tmp\ndone\n`;
  const id = await start('app', `echo a >/tmp/own; echo b >>/dev/shm/own; ${look} >>/dev/stderr; sleep 600`, { memoryBytes: 2 ** 26 });
  assert.equal(await printed(id, 'done'), expected);
  assert.equal((await engine.check?.('app', ['sh', '-c', `${look}; exit 7`], patienceMs))?.output, expected);
  assert.equal(await engine.check?.('app', ['true'], patienceMs), undefined);

  const target = (await findProcess(starter, 'web', 'app')) ?? assert.fail('the app does not run');
  const terminal = { columns: 77, rows: 31, type: 'vt100' };
  const run = await target.start({ command: ['sh', '-c', `${look}; read -r _; stty size; exit 3`], terminal }, t.signal);
  let screen = '';
  const output = run.output((_, bytes) => Promise.resolve(void (screen += bytes.toString().replaceAll('\r', ''))));
  await waitFor('the shell', () => screen.endsWith('done\n'));
  await run.resize({ columns: 99, rows: 40 });
  run.input.write('\n');
  await output;
  assert.deepEqual([screen, await run.exitCode()], [`${expected}\n40 99\n`, 3]);
});

test('signals and exit codes arrive, also after a restart of the agent, and no process outlives its app', async (t) => {
  const { ended, engine, nextAgent, printed, start } = await setUp(t);
  const hidden = `setsid env -i HIDDEN=${process.pid} sleep 600 &`;
  const id = await start('task', `trap 'echo got it; exit 5' USR1; ${hidden} echo up; wait`, { once: true });
  await printed(id, 'up');
  await waitFor('its child', () => processesWith('HIDDEN', String(process.pid)).length === 1);
  const next = nextAgent().engine;
  assert.equal((await next.check?.('task', ['sh', '-c', 'exit 4'], patienceMs))?.exitCode, 4);
  await next.stop(id, 'SIGUSR1', patienceMs / 1000);
  assert.equal((await ended('task', next)).exitCode, 5);
  assert.equal((await next.output(id)).text, 'up\ngot it\n');
  assert.deepEqual(processesWith('HIDDEN', String(process.pid)), []);

  await engine.stop(await start('plain', 'exec sleep 600'), 'SIGTERM', patienceMs / 1000);
  const plain = await ended('plain');
  assert.deepEqual([plain.exitCode, (await engine.output(plain.id)).text], [143, '']);
});

test('another instance of the same user does not reach the volumes and secrets of a process', async (t) => {
  const { directory, printed, start } = await setUp(t);
  const data = directory('data');
  writeFileSync(join(data, 'file'), 'a secret\n');
  const look = `cat /proc/*/root${data}/file 2>/dev/null | sort -u; echo done; sleep 600`;
  assert.equal(await printed(await start('granted', look, { volumes: [volume(data, true)] }), 'done'), 'a secret\ndone\n');
  assert.equal(await printed(await start('other', look), 'done'), 'done\n');
});

test('volumes appear at their paths, read-only or writable, also below each other and with any name', async (t) => {
  const { dataDir, directory, printed, start } = await setUp(t);
  const [app, data] = [directory("an app's #1\\"), directory("an app's #1\\/data")];
  const [program, single] = [join(app, 'a=b'), join(dataDir, 'single')];
  writeFileSync(program, '#!/bin/sh\ncd "${0%/*}"; cat ../single; ls ..; touch new data/new; echo done', { mode: 0o755 });
  writeFileSync(single, 'one file\n');
  const volumes = [volume(data, false), volume(app, true), volume(single, true), volume('/etc/localtime', true)];
  const text = await printed(await start('app', '', { command: [program], volumes }), 'done');
  assert.equal(text, "one file\nan app's #1\\\nsingle\ntouch: cannot touch 'new': Read-only file system\ndone\n");
  assert.equal(readFileSync(join(data, 'new'), 'utf8'), '');
  await assert.rejects(start('nested', 'true', { volumes: [volume(app, true), volume(program, false)] }), /is a single file below/);
});

test('a hidden program and a missing one give the same error, which says what to add', async (t) => {
  const { directory, start } = await setUp(t);
  const app = directory('app');
  writeFileSync(join(app, 'hidden'), '#!/bin/sh\n', { mode: 0o755 });
  for (const name of ['hidden', 'missing'])
    await assert.rejects(start(name, '', { command: [join(app, name)] }), (error: PhotonError) => {
      assert.equal(error.message, `no executable program ${app}/${name} among the files that the process sees on this node`);
      return error.explain().includes(`{ source: ${app}, target: ${app}, read_only: true }`);
    });
});

test('a process does not start if its volume was swapped for a link after the agent opened it, or if a step fails', async (t) => {
  const { dataDir, directory, starter } = await setUp(t);
  const opened = await open(directory('opened'));
  t.after(() => opened.close());
  const path = join(dataDir, 'swapped');
  symlinkSync('/etc', path);
  const spec = { name: 'app', command: 'echo', args: ['ran'], env: {}, uid, gid: uid, isApp: true, confinement: { volumes: [path] } };
  const swapped = { path, real: path, held: `/proc/${process.pid}/fd/${opened.fd}`, kind: 'directory', isReadOnly: true } as const;
  await assert.rejects(starter.start(spec, {}, [swapped]), /could not confine process app: volumes: .* was replaced during the start/);
  await assert.rejects(starter.start(spec, {}, [{ ...swapped, real: '/missing' }]), /could not confine process app: mount: .*missing/);
  assert.deepEqual([await starter.list(), (await starter.output('app')).text], [[], '']);
});

test('a confined process sees its secrets read-only, and gets a signal that its children do not get', async (t) => {
  const { directory, engine, printed, start } = await setUp(t);
  const [source, variables] = [directory('secrets'), join(directory('state'), 'variables.json')];
  writeFileSync(join(source, 'token'), 'one\n');
  writeFileSync(variables, JSON.stringify({ PASSWORD: 'two\nlines' }));
  const look = 'cat $PHOTONCLOUD_SECRETS/token; touch /run/secrets/new 2>/dev/null || echo read-only';
  const script = `trap 'kill $!; wait $!; echo child ended with $?' HUP; sleep 600 & ${look}; wait; sleep 600`;
  for (const once of [false, true]) {
    const id = await start(`app-${once}`, script, { once, secrets: { variables, mounts: [{ source, target: '/run/secrets' }] } });
    assert.equal(await printed(id, 'read-only'), 'one\nread-only\n');
    assert.equal((await engine.check?.(`app-${once}`, ['sh', '-c', 'echo "$PASSWORD"; exit 1'], patienceMs))?.output, 'two\nlines\n');
    await engine.signal(id, 'SIGHUP');
    await printed(id, 'child ended with 143');
  }
});
