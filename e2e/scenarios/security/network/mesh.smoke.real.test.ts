// Tests the mesh from outside: which connections of openssl, curl and a plain socket it accepts, and what an app gets
// at its control port.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type Cluster, run, startCluster } from '#testing/cluster.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { benchImage, ensureImages } from '#testing/images.ts';
import { type Authorities, createAuthorities, loadAuthorities } from '#pki/ca/authority.ts';
import type { EndpointsView } from '#model/network/sidecar-view.ts';
import { issueLeaf } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import type { SpiffeIdentity } from '#pki/spiffe.ts';
import {
  apply,
  containers,
  deleteByHand,
  eventually,
  type Instance,
  type Manifest,
  policyOf,
  putByHand,
  readStore,
  readyInstances,
  serviceOf,
  startScene,
} from '#e2e/scenarios/support.ts';
import { patienceMs } from '#testing/scratch.ts';
import { containerOn } from '#testing/test-containers.ts';

let engine: DockerEngineHandle;
let cluster: Cluster;
let authorities: Authorities;
/** The instance of service t on node-2, which all tests call. */
let target: Instance;

before(async () => {
  engine = await ensureDocker();
  await ensureImages(engine);
  ({ cluster } = await startScene(engine, { name: 'mesh', nodes: 2, firstHost: 61 }));
  const at = (zone: string): Manifest => ({ placement: { constraints: [`zone==${zone}`] } });
  await apply(
    cluster,
    serviceOf('a', at('a'), { env: { UPSTREAM: 't' } }),
    serviceOf('b', at('a')),
    serviceOf('t', at('b')),
    serviceOf('empty', { replicas: 0 }),
    serviceOf('bare', { ...at('b'), mesh_mode: 'none' }),
  );
  for (const name of ['a', 'b', 'bare']) await readyInstances(cluster, name, 1);
  const [found] = await readyInstances(cluster, 't', 1);
  assert.ok(found?.mesh_port);
  target = found;
  [authorities] = await loadAuthorities(join(cluster.dir, 'ca'));
});

after(async () => {
  await cluster?.stop();
  await engine?.stop();
});

// ---------------------------------------------------------------- callers

interface Credentials {
  certFile: string;
  keyFile: string;
}

/** A certificate for an identity with its chain, in files for openssl. */
function credentialsOf(by: Authorities, identity: SpiffeIdentity, name: string): Credentials {
  const dir = join(cluster.dir, 'callers');
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  const { privateKey, privateKeyPem } = generateKey();
  const leaf = issueLeaf(by.issuing, { identity, publicKey: privateKey, now: Date.now() });
  const files = { certFile: join(dir, `${name}.crt`), keyFile: join(dir, `${name}.key`) };
  writeFileSync(files.certFile, `${leaf.certPem}${by.issuing.certPem}`);
  writeFileSync(files.keyFile, privateKeyPem, { mode: 0o600 });
  return files;
}

const service = (name: string): Credentials =>
  credentialsOf(authorities, { clusterId: cluster.clusterId, kind: 'service', name }, name);

const request = 'GET /healthz HTTP/1.1\r\nHost: t\r\nConnection: close\r\n\r\n';
const chainOf = (own: Credentials): string[] => [
  '-cert',
  own.certFile,
  '-key',
  own.keyFile,
  '-cert_chain',
  own.certFile,
];

/**
 * Sends an HTTP request to t's mesh port with `openssl s_client`. In TLS 1.3 a refusal arrives only after the
 * handshake.
 */
function viaOpenssl(own?: Credentials, ...more: string[]): Promise<{ letIn: boolean; said: string }> {
  const args = [
    's_client',
    '-connect',
    `${target.ip}:${target.mesh_port}`,
    '-CAfile',
    join(cluster.dir, 'ca', authorities.issuing.caId, 'root.crt'),
    '-ign_eof',
    '-tls1_3',
  ];
  const child = spawn('openssl', [...args, ...(own ? chainOf(own) : []), ...more], { timeout: patienceMs });
  return new Promise((resolve, reject) => {
    let said = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => (said += text));
    child.stderr.setEncoding('utf8').on('data', (text: string) => (said += text));
    child.stdin.on('error', () => undefined);
    child.once('error', reject);
    child.once('close', (_code, signal) => {
      if (signal) reject(new Error(`openssl s_client got neither answer nor refusal:\n${said}`));
      else resolve({ letIn: said.includes('HTTP/1.1 200'), said });
    });
    child.stdin.write(request);
  });
}

/** Sends the same request in plaintext. */
function viaPlain(): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: target.ip, port: target.mesh_port ?? 0 });
    let said = '';
    socket.setEncoding('utf8').setTimeout(patienceMs, () => socket.destroy(new Error('neither answer nor refusal')));
    socket.on('data', (text: string) => (said += text));
    socket.on('error', (error: NodeJS.ErrnoException) =>
      error.code === 'ECONNRESET' || error.code === 'EPIPE' ? resolve(false) : reject(error),
    );
    socket.on('close', () => resolve(said.startsWith('HTTP/1.1 200')));
    socket.write(request);
  });
}

/** Replaces all policies. */
async function policies(...desired: Manifest[]): Promise<void> {
  const { records } = await readStore(cluster, 'mtls/policies/');
  const paths = new Map(
    desired.map(({ kind: _, ...policy }) => [`mtls/policies/${String(policy['policy_id'])}`, policy]),
  );
  for (const path of records.keys()) if (!paths.has(path)) await deleteByHand(cluster, path);
  for (const [path, policy] of paths) await putByHand(cluster, path, policy);
}

// ---------------------------------------------------------------- inbound

interface Row {
  policies: Manifest[];
  what: string;
  plain: boolean;
  tls: boolean;
  /** With b's certificate. */
  mtls: boolean;
}

const rows: Row[] = [
  { what: 'no policy in dev', policies: [], plain: true, tls: true, mtls: true },
  {
    what: 'strict a → t binds a only',
    policies: [policyOf('a', 't', 'strict', true)],
    plain: true,
    tls: true,
    mtls: true,
  },
  { what: 'strict * → t', policies: [policyOf('*', 't', 'strict', true)], plain: false, tls: false, mtls: true },
  {
    what: 'strict * → t, mTLS not required',
    policies: [policyOf('*', 't', 'strict', false)],
    plain: false,
    tls: true,
    mtls: true,
  },
  { what: 'permissive * → t', policies: [policyOf('*', 't', 'permissive', true)], plain: true, tls: true, mtls: true },
  { what: 'disabled * → t', policies: [policyOf('*', 't', 'disabled', false)], plain: true, tls: true, mtls: true },
  {
    what: 'strict * → t beside a disabled pair, which opens t to anonymous callers',
    policies: [policyOf('*', 't', 'strict', true), policyOf('b', 't', 'disabled', false)],
    plain: true,
    tls: true,
    mtls: true,
  },
  {
    what: 'the pair a → t is strict, the rest is closed by *',
    policies: [policyOf('a', 't', 'strict', true), policyOf('*', 't', 'strict', true)],
    plain: false,
    tls: false,
    mtls: true,
  },
];

test('a mesh port accepts plaintext, TLS and mTLS callers exactly as the policy allows', async () => {
  const b = service('b');
  for (const row of rows) {
    await policies(...row.policies);
    await eventually(cluster, `${row.what}: plain ${row.plain}, TLS ${row.tls}, mTLS ${row.mtls}`, async () => {
      const [plain, tls, mtls] = await Promise.all([viaPlain(), viaOpenssl(), viaOpenssl(b)]);
      assert.deepEqual({ plain, tls: tls.letIn, mtls: mtls.letIn }, { plain: row.plain, tls: row.tls, mtls: row.mtls });
      return true;
    });
  }
});

test('a strict policy accepts only valid service certificates of this cluster, over TLS 1.3', async () => {
  await policies(policyOf('*', 't', 'strict', true));
  const good = service('a');
  await eventually(
    cluster,
    'the strict policy to take effect',
    async () => !(await viaOpenssl()).letIn && !(await viaPlain()),
  );
  assert.ok((await viaOpenssl(good)).letIn, 'a is let in');

  const { clusterId } = cluster;
  const foreign = createAuthorities({ clusterId, now: Date.now() });
  const asA: SpiffeIdentity = { clusterId, kind: 'service', name: 'a' };
  const refused: [string, Credentials][] = [
    ['another CA that names this cluster', credentialsOf(foreign, asA, 'foreign-ca')],
    ['our CA, another cluster', credentialsOf(authorities, { ...asA, clusterId: `${clusterId}x` }, 'foreign-cluster')],
    [
      'the node that t runs on',
      credentialsOf(authorities, { clusterId, kind: 'node', name: target.node_id }, 'own-node'),
    ],
    ['a node that is named as a service', credentialsOf(authorities, { ...asA, kind: 'node' }, 'node-a')],
  ];
  for (const [what, own] of refused) assert.equal((await viaOpenssl(own)).letIn, false, `${what} was let in`);
  const other = await startCluster({ name: 'other', nodes: 0, controllers: 0 });
  try {
    const [real] = await loadAuthorities(join(other.dir, 'ca'));
    const theirs = credentialsOf(real, { clusterId: other.clusterId, kind: 'service', name: 'a' }, 'other-cluster');
    assert.equal((await viaOpenssl(theirs)).letIn, false, 'the certificate of a real other cluster was let in');
  } finally {
    await other.stop();
  }
  const old = await run('openssl', [
    's_client',
    '-connect',
    `${target.ip}:${target.mesh_port}`,
    '-tls1_2',
    ...chainOf(good),
  ]);
  assert.match(old.stdout + old.stderr, /alert|handshake failure|protocol version/i);
  assert.doesNotMatch(old.stdout, /Cipher is (?!\(NONE\))/, 'TLS 1.2 was spoken');
});

/** A plaintext connection for repeated requests. `closed` returns whether the peer has closed it. */
function liveConnection(): { answers(): number; closed(): boolean; ask(): void; end(): void } {
  const socket: Socket = connect({ host: target.ip, port: target.mesh_port ?? 0 });
  let count = 0;
  let closed = false;
  socket.setEncoding('utf8').on('data', (text: string) => (count += text.split('HTTP/1.1 200').length - 1));
  socket.on('error', () => undefined);
  socket.on('close', () => (closed = true));
  return {
    answers: () => count,
    closed: () => closed,
    ask: () => void socket.write('GET /healthz HTTP/1.1\r\nHost: t\r\n\r\n'),
    end: () => void socket.destroy(),
  };
}

test('when a policy becomes strict, the sidecar closes open connections that are no longer allowed', async () => {
  await policies();
  await eventually(cluster, 'plaintext to be let in', viaPlain);
  const live = liveConnection();
  live.ask();
  await eventually(cluster, 'an answer on it', () => live.answers() === 1);
  live.ask();
  await eventually(cluster, 'a second answer on the same connection', () => live.answers() === 2);

  await policies(policyOf('*', 't', 'strict', true));
  await eventually(cluster, 'the connection to be ended', () => live.closed());
  await policies();
  await eventually(cluster, 'plaintext to be let in again', viaPlain);
  live.end();
});

// ---------------------------------------------------------------- outbound

interface AssignmentView {
  mesh: { control?: number };
}

/** The control port of a service, at the address that its containers use. */
async function controlOf(name: string): Promise<{ host: string; port: number; network: string }> {
  const { records } = await readStore(cluster, 'assignments/');
  const [, text] = [...records].find(([path]) => path.split('/')[2] === name) ?? [];
  const port = text && (JSON.parse(text) as AssignmentView).mesh.control;
  const [container] = await containers(engine, cluster, name);
  assert.ok(port && container?.gateway, `${name} has a control port on its bridge`);
  return { host: container.gateway, port, network: container.network };
}

async function curl(...args: string[]): Promise<{ status: number; body: string }> {
  const out = await run('curl', ['-sS', '-w', '\n%{http_code}', ...args]);
  const cut = out.stdout.lastIndexOf('\n');
  assert.equal(out.code, 0, `curl ${args.join(' ')}: exit ${out.code}: ${out.stderr}`);
  return { status: Number(out.stdout.slice(cut + 1)), body: out.stdout.slice(0, cut) };
}

interface Answer {
  service: string;
  peer?: string;
  upstream?: Answer;
}

test("calls by HTTP_PROXY, Host, header and CONNECT reach the service with the caller's identity", async () => {
  await policies(policyOf('*', 't', 'strict', true));
  const { host, port } = await controlOf('a');
  const control = `http://${host}:${port}`;
  await eventually(cluster, "a's sidecar to use mTLS", async () =>
    (await curl('-x', control, 'http://t/')).body.includes('"peer"'),
  );
  const ways: [string, string[]][] = [
    ['HTTP_PROXY', ['-x', control, 'http://t/x']],
    ['Host', ['-H', 'Host: t', `${control}/x`]],
    ['header', ['-H', 'x-photoncloud-service: t', `${control}/x`]],
    ['CONNECT', ['-p', '-x', control, 'http://t:80/x']],
  ];
  for (const [what, args] of ways) {
    const reply = await curl(...args);
    assert.equal(reply.status, 200, `${what}: ${reply.body}`);
    const answer = JSON.parse(reply.body) as Answer;
    assert.equal(answer.service, 't', what);
    assert.equal(
      answer.peer,
      `spiffe://photoncloud/${cluster.clusterId}/service/a`,
      `${what}: the callee saw the caller's id`,
    );
  }
  // Checks the same with the app itself, in its container.
  const own = await curl('-H', 'Host: a', `${await controlUrl('b')}/call`);
  const answer = JSON.parse(own.body) as Answer;
  assert.equal(answer.upstream?.service, 't');
  assert.equal(answer.upstream?.peer, `spiffe://photoncloud/${cluster.clusterId}/service/a`);
});

async function controlUrl(name: string): Promise<string> {
  const { host, port } = await controlOf(name);
  return `http://${host}:${port}`;
}

test('a call returns 404 for an unknown service, 503 without instances and 403 if a policy denies it', async () => {
  await policies(policyOf('*', 't', 'strict', true), policyOf('a', 'bare', 'strict', true));
  const control = await controlUrl('a');
  const expected: [string, number][] = [
    ['nobody', 404],
    ['empty', 503],
    ['bare', 403],
  ];
  for (const [name, status] of expected) {
    await eventually(cluster, `${name} to be answered ${status}`, async () => {
      const reply = await curl('-x', control, `http://${name}/`);
      assert.equal(reply.status, status, reply.body);
      assert.match(reply.body, new RegExp(name), 'the answer names the service');
      return true;
    });
  }
  await policies(policyOf('*', 't', 'strict', true));
  await eventually(
    cluster,
    'bare to be called plainly without that policy',
    async () => (await curl('-x', control, 'http://bare/')).status === 200,
  );
});

test("photoncloud-ctl shows the endpoints, policies and connections of a node's sidecar", async () => {
  await policies(policyOf('*', 't', 'strict', true));
  const control = await controlUrl('a');
  await eventually(cluster, 'a call of t', async () => (await curl('-x', control, 'http://t/')).status === 200);
  const here = ['--agent-config', join(cluster.dir, 'node-1.toml')];
  const { ways } = await cluster.ctlJson<EndpointsView>(['network', 'mesh', 'endpoints', 't', ...here]);
  const way = ways.find(({ source }) => source === 'a');
  assert.deepEqual(
    [way?.endpoint, way?.transport, way?.failures],
    [`${target.instance_id}@${target.ip}:${target.mesh_port}`, 'mtls', 0],
  );
  const shown = await cluster.ctl(['network', 'mesh', 'policies', 't', ...here]);
  assert.match(shown.stdout, /^a +t +uses mtls +policy \S+ \(\* → t\) +-$/m, shown.stderr);
  const live = await cluster.ctl([
    'network',
    'policy',
    'explain',
    '*',
    't',
    '--live',
    '--agent-config',
    join(cluster.dir, 'node-2.toml'),
  ]);
  assert.match(live.stdout, /^\* +t +accepts mtls +policy/m, live.stderr);
  const connections = await cluster.ctl(['network', 'mesh', 'connections', 't', ...here]);
  assert.match(connections.stdout, /^outbound +a +t +mtls/m, connections.stderr);
  const none = await cluster.ctl([
    'network',
    'mesh',
    'endpoints',
    't',
    '--agent-config',
    join(cluster.dir, 'nosuch.toml'),
  ]);
  assert.deepEqual([none.code, none.stdout], [2, ''], none.stderr);
});

test('a container reaches only the control port of its own service', async () => {
  const a = await controlOf('a');
  const b = await controlOf('b');
  assert.notEqual(a.network, b.network, 'each service has a bridge of its own');
  const inside = await (await containerOn(engine, benchImage))
    .withNetworkMode(a.network)
    .withCommand(['/busybox', 'sleep', '300'])
    .start();
  try {
    const wget = async (control: { host: string; port: number }, limitS = patienceMs / 1000) => {
      const proxy = `http_proxy=http://${control.host}:${control.port}`;
      const out = await inside.exec([
        '/busybox',
        'env',
        proxy,
        '/busybox',
        'timeout',
        String(limitS),
        '/busybox',
        'wget',
        '-q',
        '-O',
        '-',
        'http://t/x',
      ]);
      return { reached: out.exitCode === 0 && out.output.includes('"service":"t"'), said: out.output };
    };
    const own = await wget(a);
    assert.ok(own.reached, `its own control port: ${own.said}`);
    const others = await wget(b, 8);
    assert.equal(others.reached, false, `another service's control port answered: ${others.said}`);
    assert.ok((await wget(a)).reached, 'and its own still does');
  } finally {
    await inside.stop();
  }
});
