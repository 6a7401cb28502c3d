// exec, cp and run in the containers of a stack. `docker cp` shows what a copy must give.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { commandLine } from '#agent/processes/command-line.ts';
import { dockerClient } from '#agent/drivers/docker/client.ts';
import { startCopy, startExec } from '#agent/drivers/docker/exec.ts';
import { type Cluster, ctlEnvironment } from '#testing/cluster.ts';
import { benchImage } from '#testing/images.ts';
import { commandOf } from '#testing/programs.ts';
import { waitFor } from '#testing/scratch.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { startSocketProxy } from '#testing/socket-proxy.ts';
import {
  addBusybox,
  apply,
  containers,
  eventually,
  instances,
  readRecord,
  startScene,
} from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';
import type { AuditRecord } from '#model/core/generated.ts';
import { systemClock } from '#platform/time/clock.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;

/** `db` has no shell and no tar, and mounts a path for which `docker cp` fails. */
const composeFile = (directory: string): string => `
services:
  web: { image: busybox, scale: 2, expose: [8080], user: '1234', environment: { COLOUR: blue }, volumes: ['data:/data'] }
  db: { image: ${benchImage}, expose: [8080], volumes: ['${directory}:/mounted'] }
volumes: { data: }
`;

before(async () => {
  engine = await startPrivateDocker();
  // No registry may answer for busybox.
  process.env['HTTPS_PROXY'] = 'http://127.0.0.1:1';
  await addBusybox(engine);
  // The usual proxy of the tests denies EXEC.
  const direct = { socketPath: engine.socketPath, agentSocketPath: engine.socketPath } as DockerEngineHandle;
  ({ cluster } = await startScene(direct, {
    name: 'verbs',
    nodes: 1,
    firstHost: 238,
    environment: 'prod',
    caddy: false,
  }));
  await apply(cluster, { kind: 'ClusterMeta', ...(await readRecord(cluster, 'meta')), mesh_access: 'deny' });
  mkdirSync(local('mounted'));
  writeFileSync(local('compose.yaml'), composeFile(local('mounted')));
  await ctl('stack', 'deploy', 'shop', '-c', local('compose.yaml'), '--allow-host-access', '--wait');
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

const local = (path: string): string => `${cluster.dir}/${path}`;

async function ctl(...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await cluster.ctl(args);
  assert.equal(code, 0, `${args.join(' ')}: ${stderr}`);
  return stdout;
}

async function containerOf(service: string): Promise<string> {
  const { instance_id: id } =
    (await instances(cluster, service)).find((instance) => instance.instance_id.startsWith(`${service}-0-`)) ??
    assert.fail();
  return (await docker(engine, 'ps', '-q', '--filter', `label=photoncloud.instance=${id}`)).trim();
}

test('exec passes input, output, errors and the exit code, takes the options of Compose, and is audited without values', async () => {
  const script = 'echo $COLOUR $(id -u); cat; echo error >&2; exit 5';
  assert.deepEqual(await cluster.ctl(['exec', 'web', 'sh', '-c', script], 'in'), {
    code: 5,
    stdout: 'blue 1234\nin',
    stderr: 'error\n',
  });
  assert.equal(
    await ctl('exec', '-Tu', '7', '-w', '/www', '-e', 'KEY=secret', 'web', 'sh', '-c', 'echo $KEY $PWD $(id -u)'),
    'secret /www 7\n',
  );
  assert.equal(await ctl('exec', 'web', 'echo', '-o', 'json', '--timeout'), '-o json --timeout\n');
  assert.ok([126, 127].includes((await cluster.ctl(['exec', 'web', 'missing'])).code ?? 0));
  await ctl('exec', '-d', '--index', '2', 'web', 'sleep', '7777');
  await waitFor('the detached command', async () => /sleep 7777/.test(await ctl('exec', '--index', '2', 'web', 'ps')));
  assert.doesNotMatch(await ctl('exec', 'web', 'ps'), /sleep 7777/);
  const records = await cluster.ctlJson<AuditRecord[]>(['user', 'audit', 'list', '--action', 'debug_requested']);
  assert.match(records.map(({ reason }) => reason).join('\n'), /: exec -u 7 -w \/www -e KEY shop-web-0-\w+ -- sh -c/);
});

for (const verb of ['exec', 'run'])
  test(`in a terminal, ${verb} passes keys, the size and the exit code`, async () => {
    const line = commandLine([...commandOf('ctl'), verb, '-it', 'web', 'sh']);
    const env = { ...process.env, ...ctlEnvironment(cluster.dir), SHELL: '/bin/sh', TERM: 'vt100' };
    const terminal = spawn('script', ['-qefc', `stty rows 30 cols 100; ${line}`, '/dev/null'], { env });
    let printed = '';
    terminal.stdout.setEncoding('utf8').on('data', (text: string) => (printed += text));
    const exited = once(terminal, 'exit');
    await waitFor('the prompt', () => printed.includes('$ '));
    terminal.stdin.write('echo $TERM $(stty size); exit 6\r');
    assert.deepEqual(await exited, [6, null], printed);
    assert.match(printed, verb === 'exec' ? /vt100 30 100\r\n/ : /xterm 30 100\r\n/);
  });

test('behind a proxy that denies EXEC, exec names debug, and cp does without it', async () => {
  const proxy = await startSocketProxy(engine.socketPath, local('proxy.sock'));
  const container = dockerClient({ socketPath: local('proxy.sock') }).getContainer(await containerOf('shop-web'));
  const target = { container, instance: 'web-0', clock: systemClock, signal: new AbortController().signal };
  await assert.rejects(startExec(target, { command: ['true'] }), {
    message: /denies EXEC/,
    next: /photoncloud-ctl exec --debug web-0/,
  });
  assert.equal(await startCopy(target, { action: 'read', path: '/' }, {}), undefined);
  await assert.rejects(proxy.close(), /EXEC/);
});

const makeSource =
  'mkdir -p from/d/empty; echo one > from/f; chmod 640 from/f; echo two > "from/d/a b"; ln -s "a b" from/d/l; ln -s d from/to-d';
const makeTarget = 'mkdir -p "$0/dir"; echo old > "$0/file"';
const describeTree =
  'cd "$0"; find . | sort | while read -r name; do stat -c "%n %A" "$name"; [ -d "$name" ] || cat "$name"; done';
/** Each source with each destination. */
const copies = ['f', 'd', 'd/.', 'missing'].flatMap((from) =>
  ['new', 'new/', 'dir', 'file', 'no/new'].map((to) => [from, to] as const),
);

const succeeds = (copy: Promise<unknown>): Promise<boolean> =>
  copy.then(
    () => true,
    () => false,
  );

test('cp from a container gives what docker cp gives', async () => {
  const id = await containerOf('shop-web');
  await docker(engine, 'exec', '-w', '/tmp', id, 'sh', '-c', makeSource);
  for (const [at, [from, to, ...flags]] of [...copies, ['to-d', 'new', '-L'], ['to-d/a b', 'dir']].entries()) {
    const [ours, theirs] = [local(`ours-${at}`), local(`theirs-${at}`)] as const;
    for (const path of [ours, theirs]) execFileSync('sh', ['-c', makeTarget, path]);
    const resultOf = async (path: string, copy: Promise<unknown>) => [
      await succeeds(copy),
      execFileSync('sh', ['-c', describeTree, path]).toString(),
    ];
    assert.deepEqual(
      await resultOf(ours, ctl('cp', ...flags, `web:/tmp/from/${from}`, `${ours}/${to}`)),
      await resultOf(theirs, docker(engine, 'cp', ...flags, `${id}:/tmp/from/${from}`, `${theirs}/${to}`)),
      `${from} to ${to}`,
    );
  }
});

test('cp to a container gives what docker cp gives, and reaches all replicas', async () => {
  const id = await containerOf('shop-web');
  execFileSync('sh', ['-c', makeSource], { cwd: cluster.dir });
  const inside = (script: string, path: string) => docker(engine, 'exec', '-u', '0', id, 'sh', '-c', script, path);
  for (const [at, [from, to]] of copies.entries()) {
    const resultOf = async (path: string, copy: (source: string, target: string) => Promise<unknown>) => {
      await inside(makeTarget, path);
      return [await succeeds(copy(local(`from/${from}`), `${path}/${to}`)), await inside(describeTree, path)];
    };
    assert.deepEqual(
      await resultOf(`/tmp/ours-${at}`, (source, target) => ctl('cp', '--index', '1', source, `web:${target}`)),
      await resultOf(`/tmp/theirs-${at}`, (source, target) => docker(engine, 'cp', source, `${id}:${target}`)),
      `${from} to ${to}`,
    );
  }
  await ctl('cp', local('from/d'), 'web:/www');
  assert.equal(await ctl('exec', '--index', '2', 'web', 'cat', '/www/d/l'), 'two\n');
  assert.equal(
    (await cluster.ctl(['cp', '--index', '1', '-', 'web:/www'], await ctl('cp', 'web:/tmp/from/f', '-'))).code,
    0,
  );
  assert.equal(await ctl('exec', '-u', '0', 'web', 'cat', '/www/f'), 'one\n');
});

test('cp works without tar in the image, through absolute links, and where docker cp fails', async () => {
  await assert.rejects(docker(engine, 'cp', `${await containerOf('shop-db')}:/www/healthz`, local('healthz')));
  symlinkSync('/mounted', local('mounted/self'));
  const bytes = readFileSync(process.execPath).subarray(0, 20_000_000);
  writeFileSync(local('large'), bytes);
  await ctl('cp', local('large'), 'db:/mounted/self/');
  await ctl('cp', 'db:/mounted/self/large', local('back'));
  for (const path of ['mounted/large', 'back']) assert.ok(bytes.equals(readFileSync(join(cluster.dir, path))), path);
});

test('run has the variables, volumes and callees of its service, prints all output, ends with the exit code, and leaves nothing', async () => {
  const records = async () => [
    await ctl('get', 'policy', '-o', 'json'),
    await ctl('cluster', 'grant', 'list', '-o', 'json'),
    await ctl('stack', 'list'),
  ];
  const earlier = await records();
  await ctl('exec', 'web', 'sh', '-c', 'echo kept > /data/note');
  const script = 'echo $COLOUR $MORE; cat /data/note; wget -qO- http://db:8080/healthz; seq 3000; exit 9';
  const { code, stderr, stdout } = await cluster.ctl([
    'job',
    'exec',
    '--rm',
    '-e',
    'MORE=1',
    'web',
    '--',
    'sh',
    '-c',
    script,
  ]);
  assert.deepEqual(
    [code, stdout],
    [9, `blue 1\nkept\nok\n${Array.from({ length: 3000 }, (_, at) => `${at + 1}\n`).join('')}`],
    stderr,
  );
  const missing = await cluster.ctl(['job', 'exec', 'web', 'missing']);
  assert.deepEqual([missing.code === 0, /missing/.test(missing.stderr)], [false, true], missing.stderr);
  writeFileSync(local('mounted/note'), 'granted\n');
  assert.equal((await cluster.ctl(['job', 'exec', 'db', '/busybox', 'cat', '/mounted/note'])).code, 2);
  assert.equal(await ctl('job', 'exec', '--allow-host-access', 'db', '/busybox', 'cat', '/mounted/note'), 'granted\n');
  assert.deepEqual(await records(), earlier);
});

test('run passes input, output and errors unchanged, is audited, and keeps no logs', async () => {
  const input = 'a line\r\n\u001b[1mno end'.repeat(50_000);
  const { code, stderr, stdout } = await cluster.ctl(
    ['job', 'exec', 'web', 'sh', '-c', 'cat; echo error >&2; exit 4'],
    input,
  );
  assert.deepEqual([code, stdout === input], [4, true], stderr);
  assert.match(stderr, /^error$/m);
  const records = await cluster.ctlJson<AuditRecord[]>(['user', 'audit', 'list', '--action', 'debug_requested']);
  const instances = records.flatMap(({ reason }) => /: run (shop-web-run-\S+)/.exec(reason ?? '')?.[1] ?? []);
  assert.notDeepEqual(instances, []);
  for (const instance of instances) assert.equal((await cluster.ctl(['logs', instance])).stdout, '');
});

test('a command that ends before its input has its whole output and its exit code, also with a slow reader', () => {
  for (const verb of ['exec', 'run']) {
    const line = commandLine([...commandOf('ctl'), verb, 'web', 'sh', '-c', 'head -c 9000000; exit 2']);
    const script = `yes | ${line} | dd bs=100 status=none | wc -c; echo \${PIPESTATUS[1]}`;
    assert.equal(
      execFileSync('bash', ['-c', script], { env: { ...process.env, ...ctlEnvironment(cluster.dir) } }).toString(),
      '9000000\n2\n',
    );
  }
});

test('with -o json, run has no input, and prints lines of its logs', async () => {
  const { code, stderr, stdout } = await cluster.ctl(
    ['-o', 'json', 'run', 'web', 'sh', '-c', 'cat; echo logged; exit 3'],
    'unread',
  );
  assert.deepEqual([code, (JSON.parse(stdout) as { text: string }).text], [3, 'logged'], stderr);
});

test('run prints output while its command runs, and Ctrl-C ends that', async () => {
  const [program, ...args] = [
    ...commandOf('ctl'),
    'run',
    'web',
    'sh',
    '-c',
    'trap exit TERM; echo begun; sleep 7777 & wait',
  ];
  const running = spawn(program, args, {
    env: { ...process.env, ...ctlEnvironment(cluster.dir) },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = once(running, 'exit');
  assert.equal(String(await once(running.stdout, 'data')), 'begun\n');
  assert.doesNotMatch(await ctl('stack', 'status', 'shop'), /-run-/);
  running.kill('SIGINT');
  assert.deepEqual(await exited, [130, null]);
  assert.doesNotMatch(await ctl('get', 'service'), /-run-/);
  await eventually(
    cluster,
    'only the containers of the stack',
    async () => (await containers(engine, cluster)).length === 3,
  );
});

test('a stopped stack has no containers, and starts with its data', async () => {
  assert.match(await ctl('stack', 'stop', 'shop', '--wait'), /^shop-web:? +stopped$/m);
  await eventually(cluster, 'no container', async () => (await containers(engine, cluster)).length === 0);
  assert.match(await ctl('stack', 'list'), /shop +0\/2 +stopped/);
  await ctl('stack', 'start', 'shop', '--wait');
  assert.equal(await ctl('exec', '--index', '2', 'web', 'cat', '/data/note'), 'kept\n');
});
