// Needs root and wasmer. e2e/machines/drivers/wasi.real.test.ts runs jobs on a whole machine, and attacks it.
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { after, before, test, type TestContext } from 'node:test';
import type { Driver } from '#agent/core/driver.ts';
import { openProcessDriver } from '#agent/drivers/process/driver.ts';
import { driverConformance } from '#agent/testing/driver.conformance.ts';
import { driverContextOf } from '#agent/testing/driver-context.ts';
import { unitSpec } from '#agent/testing/unit-spec.ts';
import { ownDirectory } from '#testing/owned.ts';
import { condaProgram } from '#testing/real-parts.ts';
import { waitFor } from '#testing/scratch.ts';
import type { Engine, UnitSpec } from '#platform/ports.ts';
import { isAlive } from '#platform/system/procfs.ts';
import { openWasiDriver } from './driver.ts';
import { launcherCommand } from './launcher.ts';
import { buildServer, digestOf, probe } from './testing/probe.ts';

let dataDir: string;
const path = process.env['PATH'];
const { signal } = new AbortController();
/** The sections of a module that calls `proc_exit(9)`. */
const sections = [
  '0061736d01000000',
  '01080260000060017f00',
  '02240116776173695f736e617073686f745f70726576696577310970726f635f657869740001',
  '03020100',
  '0503010001',
  '071302066d656d6f72790200065f73746172740001',
  '0a08010600410910000b',
];
const binary = Buffer.from(sections.join(''), 'hex');

const contextOf = (nodeId: string) => driverContextOf({ clusterId: 'wt', nodeId, dataDir });
const moduleAt = (name: string): string => join(dataDir, 'modules', name);
const engineOf = (nodeId = 'node-1'): Engine => driverOf(nodeId).engine ?? assert.fail();

function driverOf(nodeId = 'node-1'): Driver {
  const context = contextOf(nodeId);
  return openWasiDriver({ ...context, config: { ...context.config, wasi: { enabled: true } } }) ?? assert.fail();
}

function specOf(node: string, instance: string, change: Partial<UnitSpec> = {}): UnitSpec {
  return unitSpec({
    labels: { cluster: 'wt', node, service: 'report', instance, revision: 'r1' },
    command: [moduleAt('probe.wat')],
    digest: digestOf(probe),
    args: ['o', 'begun', 'b'],
    volumes: [{ source: moduleAt(''), target: '/modules', readOnly: true }],
    user: '66123:66123',
    once: true,
    ...change,
  });
}

async function start(t: TestContext, change: Partial<UnitSpec> = {}) {
  const engine = engineOf();
  const id = await engine.create(specOf('node-1', 'task', change));
  t.after(() => engine.remove(id));
  await engine.start(id);
  return { engine, id };
}

async function run(t: TestContext, change: Partial<UnitSpec>): Promise<[code: number | undefined, output: string]> {
  const { engine, id } = await start(t, change);
  const { exitCode } = await waitFor('its end', async () =>
    (await engine.list()).find(({ state }) => state === 'exited'),
  );
  const { text } = await engine.output(id);
  await engine.remove(id);
  return [exitCode, text];
}

before(async () => {
  dataDir = await ownDirectory('run', 'wasi');
  for (const name of ['modules', 'bin']) mkdirSync(join(dataDir, name));
  writeFileSync(moduleAt('probe.wat'), probe);
  copyFileSync(condaProgram('wasmer'), join(dataDir, 'bin/wasmer'));
  process.env['PATH'] = `${dataDir}/bin:${path}`;
});
after(() => {
  process.env['PATH'] = path;
  rmSync(dataDir, { recursive: true });
});

driverConformance('wasi', () => ({
  driver: driverOf,
  engine: engineOf,
  spec: (node, instance) => Promise.resolve(specOf(node, instance)),
  shell: [],
  busyCommand: [moduleAt('probe.wat'), 'o', 'one', 'e', 'two', 'b'],
  occupy: () => assert.fail('a module has no port'),
  deaf: () => assert.fail('a module gets no signals'),
  until: async (what, condition) => void (await waitFor(what, condition)),
  finish: (work) => work,
  answering: async ({ labels }) =>
    void (await waitFor(
      'its first line',
      async () => (await engineOf().output(`created:${labels.instance}`)).text === 'begun\n',
    )),
  crash: ({ pid = 0 }) => Promise.resolve(void process.kill(pid, 'SIGKILL')),
}));

test('a module gets exactly its arguments and variables, and none of them changes wasmer', async (t) => {
  const env = {
    'A B': 'x="\\n\n\u0001ü',
    EMPTY: '',
    FORWARD_HOST_ENV: 'true',
    LD_PRELOAD: '/none.so',
    PATH: '/none',
    RUNTIME: '/bin/sh',
  };
  const printed = Object.entries(env).map((pair) => `${pair.join('=')}\n`);
  const args = ['v', 'o', '--net', 'o', '', 'o', '$HOME "a"', 'x', '7'];
  assert.deepEqual(await run(t, { env, args }), [7, `${printed.join('')}--net\n\n$HOME "a"\n`]);
});

test('a binary module runs, but not the machine code that wasmer compiles from it', async (t) => {
  const plain = moduleAt('an "exit".wasm');
  const compiled = moduleAt('exit.wasmu');
  writeFileSync(plain, binary);
  execFileSync(condaProgram('wasmer'), ['compile', plain, '-o', compiled], { stdio: 'ignore' });
  assert.deepEqual(await run(t, { command: [plain], digest: digestOf(binary) }), [9, '']);
  const [refused, why] = await run(t, { command: [compiled], digest: digestOf(readFileSync(compiled)) });
  assert.equal(refused, 1, why);
});

test('even without a firewall, wasmer fetches no URL that a module names as a package', async (t) => {
  const requested: (string | undefined)[] = [];
  const listen = async () => {
    const listener = createServer((request, response) => response.end(String(requested.push(request.url))));
    await once(listener.listen(0, '127.0.0.1'), 'listening');
    return { listener, port: (listener.address() as AddressInfo).port };
  };
  const [target, own] = [await listen(), await listen()];
  own.listener.close();
  t.after(() => target.listener.close());
  const server = buildServer();
  writeFileSync(moduleAt('server.wasm'), server);
  const publish = { addr: '127.0.0.1', port: own.port, containerPort: 80 };
  await start(t, { command: [moduleAt('server.wasm')], digest: digestOf(server), once: false, publish });

  const ask = async (path: string) => (await fetch(`http://127.0.0.1:${own.port}${path}`)).text();
  await waitFor('the module', () => ask('/'));
  assert.equal(await ask(`/p/http://127.0.0.1:${target.port}/package`), 'tried');
  assert.deepEqual(requested, []);
});

test('a crash of wasmer is a failure, although wasmer exits with 0', async (t) => {
  const [code, output] = await run(t, { args: ['l', '/none', '/tmp/link', 'r', '/tmp/link'] });
  assert.equal(code, 125, output);
  assert.match(output, /panicked at.*\nwasmer has crashed before the module was done\n$/s);
});

test('the copies of a module are only for its user, and are removed with its unit, even after SIGKILL', async (t) => {
  const { engine, id } = await start(t);
  await waitFor('its first line', async () => (await engine.output(id)).text === 'begun\n');
  const environment = readFileSync(`/proc/${(await engine.list())[0]?.pid}/environ`, 'utf8');
  const copies = /COPIES=([^\0]+)/.exec(environment)?.[1] ?? assert.fail(environment);
  assert.equal(execFileSync('stat', ['-c', '%u %a', copies], { encoding: 'utf8' }), '66123 700\n');
  await engine.stop(id, 'SIGKILL', 0);
  await engine.remove(id);
  assert.ok(!existsSync(copies));
});

test('a module uses its directories, but gets no writable one that other users can replace', async (t) => {
  // All users can write to the directory above `dataDir`.
  const parent = mkdtempSync('/run/photoncloud-wasi-');
  t.after(() => rmSync(parent, { recursive: true }));
  const source = join(parent, 'data');
  mkdirSync(source);
  chmodSync(parent, 0o755);
  chmodSync(source, 0o777);
  const volumeOf = (readOnly: boolean) => ({ volumes: [{ source, target: '/data', readOnly }] });
  assert.deepEqual(await run(t, { ...volumeOf(false), args: ['w', '/data/file'] }), [0, 'w /data/file: ok\n']);
  chmodSync(parent, 0o777);
  assert.match((await run(t, { ...volumeOf(true), args: ['r', '/data/file'] }))[1], /^written/);
  await assert.rejects(start(t, volumeOf(false)), /other users can replace .*\/data/);
});

test('a module does not start if a link has replaced its directory after the check', () => {
  const source = join(dataDir, 'swapped');
  symlinkSync('bin', source);
  const { dev, ino } = statSync(moduleAt(''), { bigint: true });
  const [perl = '', ...args] = launcherCommand(
    specOf('node-1', 'task', { args: [], volumes: [{ source, target: '/data', readOnly: true }] }),
  );
  const env = { PATH: path, COPIES: join(dataDir, 'copies'), RUNTIME: 'true' };
  const { status, stderr } = spawnSync(perl, [...args, `${dev}:${ino}`], { env, encoding: 'utf8' });
  assert.equal(status, 125);
  assert.match(stderr, /swapped was replaced during the start/);
});

test('a module does not start without wasmer', async (t) => {
  const own = process.env['PATH'];
  process.env['PATH'] = dataDir;
  t.after(() => void (process.env['PATH'] = own));
  await assert.rejects(start(t), /the node has no program wasmer/);
});

test('a module has no shell, and the driver process does not adopt it', async (t) => {
  await start(t);
  const find = driverOf().openDebug({ rules: () => ({}), admitImage: () => Promise.resolve() }, () => true);
  assert.equal(await find('other', 'task'), undefined);
  const target = (await find('report', 'task')) ?? assert.fail('it is not found');
  await assert.rejects(target.start({ command: ['sh'] }, signal), /has no shell/);
  assert.deepEqual(await openProcessDriver(contextOf('node-1')).engine?.list(), []);
});

test('the next agent ends a module whose state is lost', async (t) => {
  const { engine } = await start(t);
  const [pid = '', startTime = ''] = (await engine.list())[0]?.id.split(':') ?? [];
  assert.ok(isAlive(Number(pid), startTime));
  rmSync(join(dataDir, 'wasi'), { recursive: true });
  assert.deepEqual(await engineOf().list(), []);
  assert.ok(!isAlive(Number(pid), startTime));
});
