// Tests the program itself with its own store: configuration, exit codes, and two agents with one node id.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type RunningEtcd, startStore } from '#testing/etcd.ts';
import { commandOf } from '#testing/programs.ts';
import { ownDirectory } from '#testing/owned.ts';
import { waitFor } from '#testing/scratch.ts';
import { keyOf } from '#model/core/keys.ts';
import { openEtcd } from '#store/etcd/client.ts';

const cluster = 'demo';
let directory = '';
let etcd: RunningEtcd;

before(async () => {
  directory = await ownDirectory('run', 'agent');
  etcd = await startStore();
});
after(async () => {
  await etcd.stop();
  await rm(directory, { recursive: true });
});

function program(...args: string[]) {
  const [command, ...first] = commandOf('agent');
  const child = spawn(command, [...first, ...args], { stdio: ['ignore', 'pipe', 'pipe'] });
  let stderr = '';
  let stdout = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (stdout += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text));
  const ended = once(child, 'close').then(([status]) => ({ status: status as number | null, stderr, stdout }));
  return { child, ended, stderr: () => stderr };
}

async function configFile(name: string, more = ''): Promise<string> {
  const file = join(directory, `${name}.toml`);
  const text = `data_dir = "${join(directory, name)}"
[cluster]
cluster_id = "${cluster}"
endpoints = ["${etcd.endpoints[0]}"]
[node]
node_id = "node-1"
[docker]
enabled = false
[mesh]
enabled = false
[caddy]
mode = "off"
[health]
listen = "127.0.0.1:0"
${more}`;
  await writeFile(file, text);
  return file;
}

test('invalid input ends with exit code 2, and the error names the file, the path and the allowed values', async () => {
  const bad = await configFile('bad', '[proces]\nenabled = true\n');
  const table: [string[], RegExp][] = [
    [[], /--config <file>' not specified/],
    [
      ['--config', bad, '--log-level', 'loud'],
      /'loud' is invalid\. Allowed choices are debug, info, warn, error\. See --help/,
    ],
    [['--config', bad, 'junk'], /got 1: junk\. See --help/],
    [['--config', bad], /bad\.toml: \$\.proces: unknown key; did you mean process\?/],
    [['--config', join(directory, 'none.toml')], /none\.toml: could not read this file \(ENOENT\)/],
  ];
  for (const [args, words] of table) {
    const { status, stderr } = await program(...args).ended;
    assert.equal(status, 2);
    assert.match(stderr, words);
  }
});

test('a wrong endpoint is reported within seconds, with its address and the error', async () => {
  const config = await configFile('astray');
  await writeFile(
    config,
    (await readFile(config, 'utf8')).replace(/endpoints = .*/, 'endpoints = ["http://127.0.0.1:1"]'),
  );
  const { child, stderr, ended } = program('--config', config);
  const line = await waitFor('the word', () => /^.*has not responded for 2 s.*$/m.exec(stderr())?.[0]);
  assert.match(
    line,
    /"endpoints":\["http:\/\/127\.0\.0\.1:1"\].*could not reach the store \(connect ECONNREFUSED 127\.0\.0\.1:1\)/,
  );
  assert.match(stderr(), /"endpoints":\["http:\/\/127\.0\.0\.1:1"\].*started; reading the store/);
  child.kill('SIGTERM');
  assert.equal((await ended).status, 0);
});

test('a data_dir of another node is refused with exit code 2, and one without an owner is adopted', async () => {
  const file = join(directory, 'moved', 'state', 'identity.json');
  await mkdir(join(directory, 'moved', 'state'), { recursive: true });
  const config = await configFile('moved');
  await writeFile(file, JSON.stringify({ agent_uid: 'u', cluster_id: cluster, node_id: 'node-2' }));
  const { status, stderr } = await program('--config', config).ended;
  assert.equal(status, 2);
  assert.match(stderr, /identity\.json: data_dir belongs to node node-2 of cluster demo; this is node node-1 of demo/);
  await writeFile(file, JSON.stringify({ agent_uid: 'u' }));
  const taken = program('--config', config);
  const owner = async () => (JSON.parse(await readFile(file, 'utf8')) as { node_id?: string }).node_id;
  await waitFor('the directory to be taken', async () => ((await owner()) === 'node-1' ? true : undefined));
  taken.child.kill('SIGTERM');
  assert.equal((await taken.ended).status, 0);
});

test('an agent starts although its health port is in use, but not beside another agent with its data_dir', async () => {
  const config = await configFile('twice');
  await writeFile(
    config,
    (await readFile(config, 'utf8')).replace('127.0.0.1:0', new URL(etcd.endpoints[0] ?? '').host),
  );
  const first = program('--config', config);
  try {
    await waitFor('the start', () => /could not serve health.*started; reading the store/s.test(first.stderr()));
    const { status, stderr } = await program('--config', config).ended;
    assert.equal(status, 4);
    assert.match(stderr, /another agent uses this data_dir/);
  } finally {
    first.child.kill('SIGTERM');
  }
  assert.equal((await first.ended).status, 0);
});

test('--help and --version', async () => {
  assert.match((await program('--help').ended).stdout, /node-agent\.toml/);
  assert.match((await program('join', '--help').ended).stdout, /--ca-fingerprint/);
  assert.match((await program('--version').ended).stdout, /^\d+\.\d+\.\d+\n$/);
});

test('the agent serves its health, refuses a second agent with exit code 4, and keeps its lease on SIGTERM', async () => {
  const store = openEtcd({ endpoints: etcd.endpoints });
  const liveness = keyOf(cluster, 'liveness', 'node-1');
  const put = (key: string, value: object) => store.transact([], [{ type: 'put', key, value: JSON.stringify(value) }]);
  const first = program('--config', await configFile('first'));
  try {
    const port = await waitFor('the health port', () => /"port":(\d+)/.exec(first.stderr())?.[1]);
    const ask = async (path: string): Promise<[number, string]> => {
      const response = await fetch(`http://127.0.0.1:${port}${path}`);
      return [response.status, await response.text()];
    };
    assert.equal((await ask('/healthz'))[0], 200);
    await waitFor('the refusal of a store without meta', async () =>
      /no meta record/.test((await ask('/readyz'))[1]) ? true : undefined,
    );
    await put(keyOf(cluster, 'cluster'), {
      cluster_id: cluster,
      environment: 'dev',
      created_at: '2026-01-01T00:00:00Z',
      timings: { lease_s: 300 },
    });
    await put(keyOf(cluster, 'node', 'node-1'), { node_id: 'node-1', ip: '127.0.0.1' });
    await waitFor('readiness', async () => ((await ask('/readyz'))[0] === 200 ? true : undefined));
    assert.match((await ask('/metrics'))[1], /photoncloud_agent_store\{state="trusted"\} 1/);
    const second = await program('--config', await configFile('second')).ended;
    assert.equal(second.status, 4);
    const { kv } = await store.get(liveness);
    const { agent_uid: uid } = JSON.parse(kv?.value ?? '{}');
    assert.match(
      second.stderr,
      new RegExp(`photoncloud-agent: ${liveness}: this node id is in use by agent ${uid} on machine .*; this is agent`),
    );
    first.child.kill('SIGTERM');
    assert.equal((await first.ended).status, 0);
    assert.equal((await store.get(liveness)).kv?.lease, kv?.lease);
    const third = program('--config', join(directory, 'first.toml'));
    const session = async (): Promise<true | undefined> =>
      (await store.get(liveness)).kv?.value === kv?.value ? undefined : true;
    await waitFor('the next run to take over', session);
    const { kv: taken } = await store.get(liveness);
    assert.deepEqual([taken?.lease, taken?.createRevision], [kv?.lease, kv?.createRevision]);
    third.child.kill('SIGTERM');
    assert.equal((await third.ended).status, 0);
  } finally {
    first.child.kill('SIGKILL');
    await store.close();
  }
});
