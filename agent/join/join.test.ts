// Tests joining against a server that answers like the controller's API, or with faults.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, beforeEach, test } from 'node:test';
import { systemClock } from '#platform/time/clock.ts';
import { diskFiles } from '#platform/system/files.ts';
import { systemRandom } from '#platform/random.ts';
import type { PhotonError } from '#model/core/errors.ts';
import { createAuthorities } from '#pki/ca/authority.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { readCsr } from '#pki/x509/csr.ts';
import { issueLeaf, issueServerCertificate } from '#pki/ca/issue.ts';
import { generateKey, publicKeyInfo } from '#pki/x509/keys.ts';
import { type JoinRequest, paths } from '#api/protocol.ts';
import { outwardAddress } from '#agent/nodes/machine-info.ts';
import { findParts, type FoundParts } from './initial-config.ts';
import { joinCluster, type JoinOptions } from './join.ts';

const now = Date.now();
const authorities = createAuthorities({ clusterId: 'demo', now });
const fingerprint = fingerprintSha256(authorities.root.certPem);
const facts = {
  machineId: 'm1',
  bootId: 'b',
  hostname: 'host-1',
  cpuMillicores: 4000,
  memoryBytes: 2 ** 30,
  platform: () => Promise.resolve({}),
};

type Answer = [status: number, body: object] | 'lost';

let directory = '';
let api = '';
/** The requests, and the answers in order; the last answer repeats. */
let asked: JoinRequest[] = [];
let answers: ((request: JoinRequest) => Answer)[] = [];
/** Answer to a machine that presents its certificate. */
let known: Answer = [200, { endpoints: ['http://10.0.0.1:2379'] }];

const key = generateKey();
const { certPem } = issueServerCertificate(authorities.issuing, {
  dns: [],
  ips: ['127.0.0.1'],
  publicKey: key.privateKey,
  now,
});
const chain = certPem + authorities.issuing.certPem + authorities.root.certPem;
const server = createServer({ key: key.privateKeyPem, cert: chain }, (request, response) => {
  let body = '';
  request.setEncoding('utf8').on('data', (chunk: string) => (body += chunk));
  const answerJoin = (): Answer => {
    const request = JSON.parse(body) as JoinRequest;
    asked.push(request);
    return (answers.length > 1 ? answers.shift() : answers[0])?.(request) ?? 'lost';
  };
  request.on('end', () => {
    const recorded: Answer = [200, { addresses: [{ node_id: 'host-1', ip: '10.0.0.7', ports: [] }] }];
    const answer = request.method === 'GET' ? known : request.url === paths.addresses ? recorded : answerJoin();
    if (answer === 'lost') response.destroy();
    else response.writeHead(answer[0]).end(JSON.stringify(answer[1]));
  });
});

before(async () => {
  directory = await mkdtemp(join(tmpdir(), 'photoncloud-join-'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  api = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
});
after(async () => {
  server.closeAllConnections();
  server.close();
  await rm(directory, { recursive: true });
});
beforeEach(() => {
  asked = [];
  answers = [joined];
});

function joined({ csr_pem, node_id: name = 'host-1' }: JoinRequest): Answer {
  const { publicKey } = readCsr(csr_pem);
  const leaf = issueLeaf(authorities.issuing, {
    identity: { clusterId: 'demo', kind: 'node', name },
    publicKey,
    now: Date.now(),
  });
  const certificate = {
    cert_pem: leaf.certPem,
    chain_pem: authorities.issuing.certPem,
    bundle_pem: authorities.root.certPem,
  };
  const cluster = {
    cluster_id: 'demo',
    environment: 'prod',
    endpoints: ['http://10.0.0.1:2379'],
    controllers: ['https://10.0.0.2:8443'],
  };
  return [200, { node_id: name, ...certificate, ...cluster }];
}

/** Joins as `name`, with its own configuration and data directory. */
async function run(name: string, options: Partial<JoinOptions> = {}, found: Partial<FoundParts> = {}) {
  const said: string[] = [];
  const config = await joinCluster(
    {
      files: diskFiles,
      clock: systemClock,
      random: systemRandom,
      facts,
      findParts: () => Promise.resolve({ dockerSocket: undefined, caddy: undefined, meshAgent: undefined, ...found }),
      outwardAddress: (address) => Promise.resolve(address),
      checkWireguard: () => Promise.resolve(),
      say: (text) => said.push(text),
    },
    {
      apis: [api],
      token: 'id.secret',
      fingerprint,
      configFile: fileOf(name),
      nodeId: undefined,
      ip: undefined,
      dataDir: join(directory, name),
      ...options,
    },
    new AbortController().signal,
  );
  return { config, said: said.join('\n') };
}

const fileOf = (name: string): string => join(directory, `${name}.toml`);
const keysOf = (requests: readonly JoinRequest[]): string[] =>
  requests.map(({ csr_pem }) => publicKeyInfo(readCsr(csr_pem).publicKey).toString('hex'));
const explains = (words: RegExp) => (error: PhotonError) => {
  assert.match(error.explain(), words);
  return true;
};

test('a machine joins with the facts that it detects; the same command, run again, sends nothing', async () => {
  const { config, said } = await run('new', {}, { caddy: '/usr/bin/caddy', meshAgent: ['/opt/mesh-agent'] });
  const [{ csr_pem, ...request } = { csr_pem: '' }] = asked;
  const capacity = { cpu_millicores: 4000, memory_bytes: 2 ** 30 };
  assert.deepEqual(request, { token: 'id.secret', machine_id: 'm1', hostname: 'host-1', ip: '127.0.0.1', capacity });
  assert.match(csr_pem, /CERTIFICATE REQUEST/);
  assert.match(said, /joined, as host-1 of the cluster demo/);
  assert.deepEqual(
    { ...config.cluster },
    { cluster_id: 'demo', environment: 'prod', endpoints: ['http://10.0.0.1:2379'] },
  );
  assert.deepEqual(config.controller?.api, [api, 'https://10.0.0.2:8443']);
  assert.deepEqual(
    [config.node.node_id, config.docker.enabled, config.mesh.command],
    ['host-1', false, ['/opt/mesh-agent']],
  );
  assert.deepEqual([config.caddy.mode, config.caddy.command], ['managed', ['/usr/bin/caddy']]);

  const identity = join(directory, 'new/identity');
  const names = await readdir(identity);
  assert.equal(
    names.length,
    3,
    'one certificate, the bundle and its copy; the key that it joined with is in its place',
  );
  const own = join(identity, names.find((name) => name.length === 64) ?? '');
  const modes = [fileOf('new'), identity, own, join(own, 'key.pem')].map(async (path) =>
    ((await stat(path)).mode & 0o777).toString(8),
  );
  assert.deepEqual(await Promise.all(modes), ['600', '700', '700', '600']);

  assert.match((await run('new', { token: 'used.up' })).said, /has joined already, as host-1/);
  assert.equal(asked.length, 1);
  await writeFile(join(identity, 'bundle.pem'), '');
  assert.match((await run('new')).said, /has joined already, as host-1/, 'the copy of the roots is in its place');
  for (const file of ['bundle.pem', 'bundle.pem.copy']) await writeFile(join(identity, file), '');
  assert.match((await run('new')).said, /this machine has joined, as host-1/, 'without a trusted root it joins again');
});

test('a refused machine joins again with a new token, and keeps its certificate if the token is refused', async () => {
  await run('deleted');
  const names = async () => (await readdir(join(directory, 'deleted/identity'))).filter((name) => name.length === 64);
  const first = await names();
  known = [401, { message: 'denied' }];
  try {
    answers = [() => [403, { message: 'refused' }]];
    await assert.rejects(run('deleted'), { code: 'api_denied' });
    assert.deepEqual(await names(), first);
    assert.match((await run('deleted', { token: undefined })).said, /has joined already/);
    answers = [joined];
    assert.match(
      (await run('deleted', { token: 'new.one' })).said,
      /this machine has joined, as host-1 of the cluster demo$/,
    );
  } finally {
    known = [200, { endpoints: ['http://10.0.0.1:2379'] }];
  }
  const second = await names();
  assert.equal(second.length, 1);
  assert.notDeepEqual(second, first);
});

test('a controller with another root receives nothing, and the error names both fingerprints', async () => {
  const other = 'ab'.repeat(32);
  await assert.rejects(
    run('fooled', { fingerprint: other }),
    explains(new RegExp(`root CA sha256:${fingerprint}, so nothing was sent; expected sha256:${other}`)),
  );
  assert.deepEqual(asked, []);
  await assert.rejects(stat(join(directory, 'fooled')), { code: 'ENOENT' });
});

test('after a lost answer, the machine asks again with the same key, also in the next run', async () => {
  answers = [() => 'lost', () => [401, { message: 'denied', request_id: 'r1' }]];
  await assert.rejects(
    run('lost'),
    explains(/answered 401: denied \(request r1\)\. The token may be used, expired or revoked/),
  );
  answers = [joined];
  await run('lost');
  assert.equal(new Set(keysOf(asked)).size, 1);
  assert.equal(new Set(asked.map(({ csr_pem }) => csr_pem)).size, 3, 'a request is taken once');
});

test('without a token, the machine prints how to approve it, and waits for the operator', async () => {
  const waits = (): Answer => [202, { retry_after_s: 1, key_sha256: 'k'.repeat(64) }];
  answers = [waits, joined];
  const { said } = await run('waiting', { token: undefined });
  assert.match(said, /photoncloud-ctl node approve m1\n.*m1\n.*sha256:k{64}/);
  assert.equal(asked.length, 2);
  assert.equal('token' in (asked[0] ?? {}), false);
  answers = [() => [403, { message: 'refused' }]];
  await assert.rejects(
    run('rejected', { token: undefined }),
    explains(/answered 403: refused\. If photoncloud-ctl node list --pending/),
  );
});

test("a node id in use is reported with the controller's error and advice", async () => {
  answers = [
    () => [409, { code: 'identity_taken', message: 'a node host-1 lives', next: 'Give --node-id another name' }],
  ];
  await assert.rejects(run('taken'), (error: PhotonError) => {
    assert.deepEqual([error.code, error.exitCode, error.next], ['identity_taken', 4, 'Give --node-id another name']);
    return true;
  });
  await assert.rejects(stat(fileOf('taken')), { code: 'ENOENT' });
});

const existing = (name: string, cluster = 'demo'): string => `# mine
data_dir = "${join(directory, name)}"
[cluster]
cluster_id = "${cluster}"
endpoints = ["http://10.0.0.1:2379"]
[node]
node_id = "node-7"
[controller]
api = "${api}"
`;

test('an existing configuration is not changed: join only fetches the identity of its node', async () => {
  await writeFile(fileOf('kept'), existing('kept'));
  const { config } = await run('kept', { dataDir: undefined });
  assert.equal(asked[0]?.node_id, 'node-7');
  assert.equal(config.node.node_id, 'node-7');
  assert.equal(await readFile(fileOf('kept'), 'utf8'), existing('kept'));
  assert.equal((await readdir(join(directory, 'kept/identity'))).length, 3);
});

test('options that contradict the existing configuration are refused before anything is sent', async () => {
  await writeFile(fileOf('astray'), existing('astray', 'other'));
  await assert.rejects(
    run('astray'),
    explains(/astray\.toml: \$\.cluster\.cluster_id is other, but the root CA is of demo/),
  );
  await writeFile(fileOf('flags'), existing('flags'));
  await assert.rejects(
    run('flags', { nodeId: 'node-8' }),
    explains(/flags\.toml: --node-id is node-8, but \$\.node\.node_id is node-7/),
  );
  await diskFiles.write(
    join(directory, 'previous/state/identity.json'),
    '{"agent_uid":"u","cluster_id":"demo","node_id":"node-3"}',
    0o600,
  );
  await assert.rejects(
    run('previous', { nodeId: 'node-4' }),
    explains(/data_dir belongs to node node-3 of cluster demo; this is node node-4/),
  );
  assert.equal(asked.length, 0);
  await run('previous');
  assert.equal(asked[0]?.node_id, 'node-3', 'a machine that lost only its configuration requests its previous id');
});

test('on a node, another address is refused, and the same address is not', async () => {
  assert.match((await run('same', { ip: '10.0.0.8' })).said, /--ip had no effect: .* 10\.0\.0\.7.*edit node host-1/);
  assert.match((await run('same', { ip: '10.0.0.7' })).said, /has joined already.*\nthe token was not used/);
  await assert.rejects(run('same', { ip: '10.0.0.8' }), { code: 'invalid_argument', next: /edit node host-1/ });
});

test("join finds the installed programs and the machine's address for other machines", async () => {
  const bin = join(directory, 'bin');
  for (const [name, mode] of [
    ['caddy', 0o755],
    ['photoncloud-mesh-agent', 0o755],
    ['node', 0o644],
  ] as const)
    await diskFiles.write(join(bin, name), '', mode);
  const { PATH } = process.env;
  process.env['PATH'] = bin;
  try {
    const { caddy, meshAgent } = await findParts();
    // If the PATH has no `node`, the command starts with the one that runs this test.
    assert.deepEqual([caddy, meshAgent], [join(bin, 'caddy'), [process.execPath, join(bin, 'photoncloud-mesh-agent')]]);
  } finally {
    process.env['PATH'] = PATH;
  }
  assert.equal(await outwardAddress('10.1.2.3'), '10.1.2.3');
  assert.doesNotMatch((await outwardAddress('127.0.0.1')) ?? '', /^127\./);
});
