// What apps and users of a machine can reach and read: services by their names, other apps, private keys.
// Searches for the bytes of keys in the store's files (including overwritten records), all logs, the arguments of every
// process, and all files that other users can read. agent/network/firewall/isolation.real.test.ts tests the rules of
// the firewall themselves, also from other containers and from the network.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { createPrivateKey } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { after, before, test } from 'node:test';
import { promisify } from 'node:util';
import { type AgentHandle, type Cluster, direct, run } from '#testing/cluster.ts';
import { ensureImages } from '#testing/images.ts';
import { contentOf, filesBelow } from '#testing/live-files.ts';
import { waitFor } from '#testing/scratch.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { tableOf } from '#plan/network/firewall/table-names.ts';
import { first } from '#e2e/scenarios/killing.ts';
import {
  apply,
  call,
  containers,
  eventually,
  ingressOf,
  lifeOf,
  type Manifest,
  policyOf,
  probing,
  readRecord,
  readyInstances,
  rollOut,
  serviceOf,
  startScene,
} from '#e2e/scenarios/support.ts';
import { docker } from '#testing/docker-cli.ts';

/** User of the processes of `tool`. */
const owner = 4011;
const stranger = 4012;
let engine: DockerEngineHandle;
let cluster: Cluster;
/** Each node has an instance of `back`, in a container, and one of `tool`, a process. */
let agent: AgentHandle;
/** Process of the container of `front`. */
let front: string;
/** URLs of the apps on the first node. */
let apps: { contained: string; local: string };

before(async () => {
  engine = await ensureDocker();
  await ensureImages(engine);
  ({ cluster } = await startScene(engine, { name: 'local', nodes: 2, firstHost: 121 }));
  agent = first(cluster.agents);
  await apply(cluster, ...services(2), policyOf('*', 'back', 'strict', true));
  await readyInstances(cluster, 'back', 2);
  await readyInstances(cluster, 'front', 1);
  const tool = (await readyInstances(cluster, 'tool', 2)).find((instance) => instance.node_id === agent.nodeId);
  front = await inspect(first(await containers(engine, cluster, 'front')).id, '{{.State.Pid}}');
  const back = (await containers(engine, cluster, 'back')).find(
    (container) => container.labels['photoncloud.node'] === agent.nodeId,
  );
  const address = await inspect(back?.id ?? '', '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}');
  apps = { contained: `http://${address}:8080/healthz`, local: `http://${agent.ip}:${tool?.port}/etc/hostname` };
  await eventually(
    cluster,
    'a call through the ingress',
    async () => (await call(ingressOf(cluster), 'back.example', '/healthz')).status === 200,
  );
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

function services(replicas: number): Manifest[] {
  const command = ['/bin/sh', '-c', 'exec busybox httpd -f -p "$HOST:$PORT" -h /'];
  const process = { driver: 'process', image: undefined, command, user: `${owner}:${owner}` };
  const onEach = { replicas, placement: { max_per_node: 1 } };
  return [
    serviceOf('back', { ...onEach, routes: [{ host: 'back.example', path: '/' }] }),
    serviceOf('front', { replicas: Math.min(1, replicas) }),
    serviceOf('tool', { ...onEach, health: { type: 'tcp', ...probing } }, process),
  ];
}

const inspect = async (id: string, format: string): Promise<string> =>
  (await docker(engine, 'inspect', '--format', format, id)).trim();

// ---------------------------------------------------------------- private keys

interface FoundFile {
  path: string;
  content: Buffer;
  /** Whether any user may read the file and enter all directories above it, except that of this run. */
  open: boolean;
}

function readFiles(directory: string): FoundFile[] {
  const allows = (path: string, bit: number): boolean =>
    ((statSync(path, { throwIfNoEntry: false })?.mode ?? 0) & bit) !== 0;
  const isReachable = (path: string): boolean =>
    path === directory || (allows(path, 0o001) && isReachable(dirname(path)));
  return filesBelow(directory).flatMap((path) => {
    const open = allows(path, 0o004) && isReachable(dirname(path));
    const content = contentOf(path);
    return content ? { path, content, open } : [];
  });
}

/** Each private key in all its usual forms: a line of its PEM, hex, the value in a JSON Web Key, and raw bytes. */
function spellings(keyPem: string): Buffer[] {
  const { d = '' } = createPrivateKey(keyPem).export({ format: 'jwk' });
  const bare = Buffer.from(d, 'base64url');
  return [...[keyPem.split('\n')[1] ?? '', bare.toString('hex'), d].map((text) => Buffer.from(text)), bare];
}

function privateKeys(): string[] {
  const whole = /-----BEGIN PRIVATE KEY-----\n[^-]+-----END PRIVATE KEY-----/g;
  return [...new Set(readFiles(cluster.dir).flatMap(({ content }) => content.toString('latin1').match(whole) ?? []))];
}

test('private keys appear in no store, log, process argument or world-readable file', () => {
  const keys = privateKeys();
  // At least the CA's two keys, those of two nodes, and one for each service on each node: proves that the search finds
  // keys.
  assert.ok(keys.length >= 7, `${keys.length} keys`);
  const secrets = [Buffer.from('-----BEGIN '), ...keys.flatMap(spellings)];
  assert.ok(secrets.slice(1).every((secret) => secret.length >= 32));
  const telling = (content: Buffer): boolean => secrets.some((secret) => content.includes(secret));
  const files = readFiles(cluster.dir);
  assert.ok(
    files.some(({ content }) => telling(content)),
    'the search finds them where they belong',
  );

  const stored = readFiles(join(cluster.etcd.dataDir, 'data'));
  assert.ok(
    stored.some(({ content }) => content.includes(`photoncloud/clusters/${cluster.clusterId}/mtls/issued/back/`)),
  );
  const logs = files.filter(({ path }) => path.endsWith('.log'));
  assert.ok(logs.length >= 5, 'controller, agents, sidecars');
  const open = files.filter((file) => file.open);
  assert.ok(open.length > 0, 'some files are readable by other users');
  for (const { content, path } of [...stored, ...logs, ...open]) assert.ok(!telling(content), path);

  for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
    let args: Buffer;
    try {
      args = readFileSync(`/proc/${pid}/cmdline`);
    } catch {
      // The process has ended.
      continue;
    }
    // This sees all processes of the machine, and those of other tests may get a certificate as an argument.
    const withoutCertificates = Buffer.from(args.toString('latin1').replaceAll('-----BEGIN CERTIFICATE', ''), 'latin1');
    assert.ok(!telling(withoutCertificates), `process ${pid}: ${args.toString().split('\0').slice(0, 3).join(' ')}`);
  }
});

test('doctor runs all checks on a joined machine and finds no problem', async () => {
  const findings = await cluster.ctlJson<{ check: string; result: string; message: string }[]>([
    ...direct,
    'doctor',
    '--agent-config',
    join(cluster.dir, `${agent.nodeId}.toml`),
    '--ca-dir',
    join(cluster.dir, 'ca'),
  ]);
  // The tests' etcd has no access control, and their Docker, runc and Caddy may be old versions. e2e/machines tests
  // real containers.
  const troubles = findings.filter(
    ({ check, result }) =>
      result !== 'pass' && !['store_access', 'loopback_ports', 'runc', 'caddy', 'containers'].includes(check),
  );
  assert.deepEqual(troubles, []);
  const checks = new Set(findings.map(({ check }) => check));
  for (const check of [
    'key_files',
    'certificate',
    'certificate_record',
    'ca_signing',
    'expiry',
    'revoked',
    'clock',
    'live_restore',
  ])
    assert.ok(checks.has(check), check);
});

// ---------------------------------------------------------------- names

/** Runs a script in the container of `front`. */
async function inFront(script: string): Promise<string> {
  // The options may name files that the container lacks.
  const env = { ...process.env, NODE_OPTIONS: '' };
  const { stdout } = await promisify(execFile)(
    'nsenter',
    ['--target', front, '--mount', '--net', '/node', '-e', script],
    { env },
  );
  return stdout.trim();
}

/** Status of a call by a container of `front`, or its error. */
function fromFront(url: string): Promise<string> {
  return inFront(`fetch('${url}').then((a) => console.log(a.status), (e) => console.log(e.cause?.code ?? e.message))`);
}

/** Status of a call by a process of this user. */
function fromUser(uid: number, url: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = spawn('curl', ['-s', '-o', '/dev/null', '-w', '%{http_code}', url], {
      uid,
      gid: uid,
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    let out = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
    child.once('error', reject).once('close', () => resolve(out));
  });
}

test('a container calls another service by its name, at any port', async () => {
  await eventually(cluster, 'a call by name', async () => (await fromFront('http://back/healthz')) === '200');
  assert.equal(await fromFront('http://back:8080/healthz'), '200');
  assert.equal(await fromFront('http://back.mesh/healthz'), '200');
  assert.equal(await fromFront('http://nothing.mesh/'), 'ENOTFOUND');
});

test('a container without ports calls others by name, and a call to it is refused with 404', async () => {
  const script =
    "setInterval(() => fetch('http://back/healthz').then((a) => console.log(a.status), (e) => console.log(e.cause?.code)), 200)";
  const run = { image: 'localhost/demo-app:1', command: ['/node', '-e', script], stop_timeout_s: 1 };
  await rollOut(cluster, { name: 'worker', run, health: { interval_s: 1 } });
  await eventually(cluster, 'an answer', async () => /(^| )200$/m.test((await cluster.ctl(['logs', 'worker'])).stdout));
  assert.equal(await fromFront('http://worker/'), '404');
  const { code, stderr } = await cluster.ctl(['delete', 'service', 'worker', '--wait']);
  assert.equal(code, 0, stderr);
});

test('a process calls by the virtual address, and only if its user belongs to a service', async () => {
  const addresses = await cluster.ctlJson<{ address: string; service: string }[]>(['get', 'addresses']);
  const url = `http://${addresses.find(({ service }) => service === 'back')?.address}/healthz`;
  await eventually(cluster, 'a call by a process', async () => (await fromUser(owner, url)) === '200');
  // Another agent on this machine may get this call, and its sidecar may have ended.
  assert.match(await fromUser(stranger, url), /^(403|000)$/);
});

// ---------------------------------------------------------------- isolation

/** Exit code of curl: 7 if the connection is refused. */
function curl(url: string, uid: number): Promise<number | null> {
  return new Promise((resolve, reject) => {
    const child = spawn('curl', ['-s', '-o', '/dev/null', url], { uid, gid: uid, stdio: 'ignore' });
    child.once('error', reject).once('close', resolve);
  });
}

const table = (): string => tableOf(cluster.clusterId, agent.nodeId);
const hasTable = async (): Promise<boolean> => (await run('nft', ['list', 'table', 'inet', table()])).code === 0;

async function onlyOwnersReach(): Promise<void> {
  for (const url of [apps.contained, apps.local]) {
    assert.equal(await curl(url, 0), 0, url);
    assert.equal(await curl(url, stranger), 7, url);
  }
  assert.equal(await curl(apps.local, owner), 0);
  assert.equal(await curl(apps.contained, owner), 7);
}

test('other users reach no app, also while the agent is stopped', async () => {
  await onlyOwnersReach();
  await agent.program.stop();
  await onlyOwnersReach();
  agent.start();
});

test('removed rules are restored', async () => {
  await run('nft', ['delete', 'table', 'inet', table()]);
  await waitFor('the rules', hasTable);
  await onlyOwnersReach();
});

test('doctor and the node report no problem', async () => {
  const findings = await cluster.ctlJson<{ check: string; result: string }[]>([
    ...direct,
    'doctor',
    'machine',
    '--agent-config',
    `${cluster.dir}/${agent.nodeId}.toml`,
  ]);
  assert.equal(findings.find(({ check }) => check === 'packet_filter')?.result, 'pass');
  const nodes = await cluster.ctlJson<{ conditions?: { type: string }[] }[]>(['get', 'node']);
  const types = nodes.flatMap(({ conditions = [] }) => conditions.map(({ type }) => type));
  assert.ok(!types.includes('isolation_off') && !types.includes('names_off'), types.join());
});

test('after a change of service_range, running containers find the new addresses', async () => {
  const life = await lifeOf(engine, cluster);
  await apply(cluster, {
    ...(await readRecord<Manifest>(cluster, 'meta')),
    kind: 'Cluster',
    service_range: '10.99.0.0/16',
  });
  const address = (): Promise<string> => inFront("dns.lookup('back', (e, address) => console.log(address ?? e.code))");
  await eventually(cluster, 'a new address', async () => (await address()).startsWith('10.99.'));
  await eventually(cluster, 'a call by name', async () => (await fromFront('http://back/healthz')) === '200');
  assert.deepEqual(await lifeOf(engine, cluster), life);
});

test('node leave removes the rules', async () => {
  await apply(cluster, ...services(0));
  const left = await cluster.ctl(['node', 'leave', agent.nodeId, '--wait=300s']);
  assert.equal(left.code, 0, left.stderr);
  await eventually(cluster, 'the end of the rules', async () => !(await hasTable()));
});
