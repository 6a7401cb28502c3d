// photoncloud-ctl debug beside a process, in a cluster without containers.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { stripVTControlCharacters } from 'node:util';
import { commandLine } from '#agent/processes/command-line.ts';
import { type Cluster, ctlEnvironment, startCluster, direct } from '#testing/cluster.ts';
import { commandOf } from '#testing/programs.ts';
import { waitFor } from '#testing/scratch.ts';
import { apply, nodesActive, nodesOf, probing, readyInstances } from '#e2e/scenarios/support.ts';
import type { AuditRecord } from '#model/core/generated.ts';
import tls from 'node:tls';

let cluster: Cluster;
let instance: string;

before(async () => {
  cluster = await startCluster({ name: 'debug', nodes: 1, firstHost: 209, caddy: false });
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
  const script =
    "require('node:http').createServer((_, answer) => answer.end()).listen(process.env.PORT, process.env.HOST)";
  const run = { driver: 'process', command: [process.execPath, '-e', script], env: { COLOUR: 'blue' } };
  await apply(cluster, {
    kind: 'Service',
    name: 'web',
    protocol: 'http',
    ports: { http: 8080 },
    run,
    health: { type: 'http', path: '/', ...probing },
  });
  instance = (await readyInstances(cluster, 'web', 1))[0]?.instance_id ?? '';
});

after(() => cluster?.stop());

const script = 'echo $COLOUR; cat; echo error >&2; exit 5';
const expected = { code: 5, stdout: 'blue\ninput', stderr: 'error\n' };

test('a command beside a process gets the input, and its exit code is that of photoncloud-ctl; the audit log has who ran it', async () => {
  assert.deepEqual(await cluster.ctl(['exec', '--debug', instance, '--', 'sh', '-c', script], 'input'), expected);
  const records = await cluster.ctlJson<AuditRecord[]>([
    'user',
    'audit',
    'list',
    '--action',
    'debug_requested',
    '--subject',
    instance,
  ]);
  const [{ actor, reason, subject }, ...others] = records as [AuditRecord];
  assert.deepEqual([subject, others], [`instance/web/${instance}`, []]);
  assert.match(actor, /^spiffe:.*\/node\/node-1$/);
  assert.equal(reason, `admin: debug ${instance} -- sh -c '${script}'`);
  const refused = await cluster.ctl(['exec', '--debug', 'web', 'ls', '-l']);
  assert.deepEqual([refused.code, /write -- before it/.test(refused.stderr)], [2, true], refused.stderr);
  const { code, stderr } = await cluster.ctl(['exec', '--debug', 'web', '--image', 'busybox']);
  assert.deepEqual([code, /an image is only for containers/.test(stderr)], [1, true], stderr);
});

test('exec and cp work for a process too', async () => {
  assert.deepEqual(await cluster.ctl(['exec', 'web', 'sh', '-c', script], 'input'), expected);
  assert.match((await cluster.ctl(['exec', '-u', 'root', 'web', 'id'])).stderr, /only for containers/);
  const copy = join(cluster.dir, 'passwd');
  assert.deepEqual(await cluster.ctl(['cp', 'web:/etc/passwd', copy]), { code: 0, stdout: '', stderr: '' });
  assert.deepEqual(readFileSync(copy), readFileSync('/etc/passwd'));
});

test('in a terminal, a shell gets keys and the size, and passes its exit code', async () => {
  const ctl = commandLine([...commandOf('ctl'), 'debug', instance]);
  const own = { ...ctlEnvironment(cluster.dir), SHELL: '/bin/sh', TERM: 'xterm' };
  const terminal = spawn('script', ['-qefc', `stty rows 30 cols 100; ${ctl}`, '/dev/null'], {
    env: { ...process.env, ...own },
  });
  let printed = '';
  terminal.stdout.setEncoding('utf8').on('data', (text: string) => (printed += text));
  const exited = once(terminal, 'exit');
  await waitFor('the prompt', () => /[#$] ?$/.test(stripVTControlCharacters(printed)));
  terminal.stdin.write('stty size; exit 6\r');
  assert.deepEqual(await exited, [6, null], printed);
  assert.match(printed, /\r30 100\r\n/);
});

test('if the node is unreachable for the operator, a controller passes the terminal on', async () => {
  const [node] = await cluster.ctlJson<{ api_port: number }[]>(['get', 'node']);
  const { connect } = tls;
  let refused = 0;
  // photoncloud-ctl runs in this process, the controller does not.
  tls.connect = ((options: tls.ConnectionOptions, done: () => void) => {
    if (options.port !== node?.api_port) return connect(options, done);
    refused++;
    return connect({ ...options, port: 1 }, done);
  }) as typeof tls.connect;
  syncBuiltinESMExports();
  try {
    assert.deepEqual(await cluster.ctl(['exec', '--debug', instance, '--', 'sh', '-c', script], 'input'), expected);
    assert.equal(refused, 0);
    assert.deepEqual(await cluster.ctl([...direct, 'debug', instance, '--', 'sh', '-c', script], 'input'), expected);
    assert.equal(refused, 1);
  } finally {
    tls.connect = connect;
    syncBuiltinESMExports();
  }
});
