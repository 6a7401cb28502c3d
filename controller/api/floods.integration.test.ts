// Floods of connections and of invented machines, on the real API with a store in memory.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { request, type RequestOptions } from 'node:https';
import { connect, type Socket } from 'node:net';
import { after, before, test } from 'node:test';
import { text } from 'node:stream/consumers';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { ownDirectory } from '#testing/owned.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { silentLog } from '#platform/silent-log.ts';
import { openHttpsListener } from '#platform/net/https-listener.ts';
import { systemRandom } from '#platform/random.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { WaitingMachine } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { type Authorities, createAuthorities, saveAuthorities } from '#pki/ca/authority.ts';
import { CaDirectory } from '#pki/ca/ca-directory.ts';
import { readItems } from '#api/agent-client.ts';
import { relayPath } from '#api/agent-protocol.ts';
import { issueLeaf, selfSigned } from '#pki/ca/issue.ts';
import { createCsr } from '#pki/x509/csr.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { auditKey, openAuditChain } from '#store/audit/chain.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { type Api, createApi } from './server.ts';

const clusterId = 'demo';
const memory = new MemoryStore(systemClock);
const store = memory.client('controller');
let dir: string;
let authorities: Authorities;
let caDirectory: CaDirectory;
let api: Api;

before(async () => {
  dir = await ownDirectory('run', 'api');
  authorities = createAuthorities({ clusterId, now: Date.now() });
  await saveAuthorities(dir, authorities);
  const ports = { store, clock: systemClock, random: systemRandom, log: silentLog, clusterId };
  caDirectory = await CaDirectory.open({ ...ports, caDir: dir });
  const cluster = { cluster_id: clusterId, environment: 'test', created_at: timestamp(Date.now()) };
  await put(keyOf(clusterId, 'cluster'), cluster);
  const audit = openAuditChain({ ...ports, name: 'test', key: await auditKey(undefined) });
  api = await createApi({
    ...ports,
    authorities: caDirectory,
    audit,
    listen: '127.0.0.1:0',
    endpoints: () => ['http://127.0.0.1:1'],
    // Longer than the test, so that no silent connection ends by itself.
    requestTimeoutMs: 300_000,
  });
});

after(async () => {
  await api.close();
  caDirectory.close();
  await store.close();
  await rm(dir, { recursive: true, force: true });
});

const put = (key: string, record: object) => store.transact([], [{ type: 'put', key, value: JSON.stringify(record) }]);

async function ask(options: RequestOptions, body?: object): Promise<number | undefined> {
  const sent = request({
    host: '127.0.0.1',
    port: api.address.port,
    ca: authorities.root.certPem,
    agent: false,
    ...options,
  });
  sent.end(body && JSON.stringify(body));
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  await text(response);
  return response.statusCode;
}

/** Connections that send nothing. */
async function silent(count: number, addresses = 3): Promise<Socket[]> {
  const { port } = api.address;
  const sockets = Array.from({ length: count }, (_, at) =>
    connect({ host: '127.0.0.1', port, localAddress: `127.0.0.${2 + (at % addresses)}` }).on('error', () => undefined),
  );
  await Promise.all(sockets.map((socket) => once(socket, 'connect')));
  return sockets;
}

test('thousands of silent connections from three addresses lock out neither a node, nor a new machine, nor a caller at their own addresses', async () => {
  const { privateKey, privateKeyPem: key } = generateKey();
  const identity = { clusterId, kind: 'node', name: 'node-1' } as const;
  const { certPem } = issueLeaf(authorities.issuing, { identity, publicKey: privateKey, now: Date.now() });
  const node = { key, cert: certPem + authorities.issuing.certPem, path: '/v1/cluster' };
  await waitFor('the cluster to be known', async () => (await ask(node)) === 200);
  const flood = await silent(2200);
  try {
    assert.equal(await ask({ path: '/v1/ca' }), 200, 'a new machine');
    assert.equal(await ask({ path: '/v1/ca', localAddress: '127.0.0.2' }), 200, 'a caller at an address of the flood');
    assert.equal(await ask({ ...node, localAddress: '127.0.0.3' }), 200, 'a node at an address of the flood');
  } finally {
    for (const socket of flood) socket.destroy();
  }
});

test('silent connections from hundreds of addresses end no request of a user', async () => {
  const { privateKey, privateKeyPem: keyPem } = generateKey();
  const { certPem, fingerprintSha256: fingerprint_sha256 } = selfSigned('test', {
    privateKey,
    now: Date.now(),
    lifetimeMs: 3_600_000,
  });
  const live = '{"live":true}\n';
  const responses: ServerResponse[] = [];
  const agent = await openHttpsListener({
    listen: '127.0.0.1:0',
    context: { cert: certPem, key: keyPem },
    timeoutMs: patienceMs,
    most: 100,
    onRequest: async (_, response) => {
      responses.push(response);
      response.write(live);
    },
    onDropped: () => undefined,
    next: '',
  });
  const expires_at = timestamp(Date.now() + 3_600_000);
  const binding = {
    subject: 'spiffe://photoncloud/demo/node/n',
    ca_id: '0123456789abcdef',
    last_rotated_at: timestamp(0),
  };
  await put(keyOf(clusterId, 'node', 'n'), { node_id: 'n', ip: '127.0.0.1', api_port: agent.address.port });
  await put(keyOf(clusterId, 'node-certificate', 'n'), { ...binding, expires_at, fingerprint_sha256 });
  await put(keyOf(clusterId, 'client-certificate', fingerprint_sha256), {
    fingerprint_sha256,
    user: 'anna',
    role: 'operator',
    expires_at,
  });
  const server = {
    name: 'a controller',
    host: '127.0.0.1',
    port: api.address.port,
    certificates: { rootPem: authorities.root.certPem },
  };
  const path = relayPath('n', '/v1/logs/web/web-0?follow=true');
  const gone = new AbortController();
  const open = Array.from({ length: 30 }, () =>
    readItems({ server, own: { certPem, keyPem }, path, signal: gone.signal }),
  );
  let flood: Socket[] = [];
  try {
    await Promise.all(open.map((follower) => follower.next()));
    flood = await silent(2200, 200);
    // The API accepts this connection after those of the flood.
    assert.equal(await ask({ path: '/v1/ca', localAddress: '127.0.1.1' }), 200);
    for (const response of responses) response.write(live);
    for (const follower of open) assert.deepEqual((await follower.next()).value, [{ live: true }]);
  } finally {
    gone.abort();
    for (const socket of flood) socket.destroy();
    await agent.close(0);
  }
});

test('a thousand invented machines do not keep an honest one out of the list', async () => {
  const invented = (at: number): WaitingMachine => ({
    machine_id: `invented-${at}`,
    hostname: 'node-7',
    ip: '10.0.0.7',
    remote_ip: `10.6.6.${at % 20}`,
    key_sha256: String(at).padStart(64, '0'),
    announced_at: timestamp(Date.now()),
  });
  for (let at = 0; at < 1000; at++) await put(keyOf(clusterId, 'waiting-machine', `invented-${at}`), invented(at));
  const machine = { machine_id: 'honest', hostname: 'node-7', csr_pem: createCsr(generateKey().privateKey) };
  assert.equal(await ask({ path: '/v1/join', method: 'POST' }, machine), 202);
  const { kvs } = await store.list(prefixOf(clusterId, 'waiting-machine'));
  const listed = kvs.map(({ value }) => JSON.parse(value) as WaitingMachine);
  assert.equal(listed.find(({ machine_id }) => machine_id === 'honest')?.remote_ip, '127.0.0.1');
  assert.equal(listed.length, 1000);
});
