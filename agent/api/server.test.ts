// The agent's API with clients that must get nothing, and with clients that misbehave.
import assert from 'node:assert/strict';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { createHash, hash } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import { after, before, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from 'node:tls';
import { PushedImages } from '#agent/images/pushed-images.ts';
import { noFunctions } from '#agent/testing/no-functions.ts';
import { silentLog } from '#platform/silent-log.ts';
import { systemRandom } from '#platform/random.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { systemClock } from '#platform/time/clock.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClientCertificate, NodePolicy } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { type AgentServer, openChannel, readItems, readUsage, readLines, readVolumes } from '#api/agent-client.ts';
import {
  type LogItem,
  usagePath,
  dataPath,
  projectPath,
  traefikPath,
  volumePath,
  volumesPath,
} from '#api/agent-protocol.ts';
import { sendArchive } from '#api/archive-client.ts';
import { buildsPath } from '#api/build-protocol.ts';
import { askGit } from '#api/git-protocol.ts';
import { imagePath, pushPath } from '#api/image-protocol.ts';
import { selfSigned } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { registerClient } from '#api/clients/register.ts';
import type { NodeLoad } from '#plan/explain/usage/usage.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import type { LogSource } from '#agent/logs/source.ts';
import { type AgentApi, openAgentApi } from './server.ts';

const store = new MemoryStore(systemClock).client('test');
const policy: NodePolicy = {};
const signal = new AbortController().signal;
let api: AgentApi;
let server: AgentServer;

function identity(change: Partial<ClientCertificate> = {}) {
  const { privateKey, privateKeyPem: keyPem } = generateKey();
  const { certPem, fingerprintSha256 } = selfSigned('test', { privateKey, now: Date.now(), lifetimeMs: 3_600_000 });
  const record = {
    fingerprint_sha256: fingerprintSha256,
    user: 'anna',
    role: 'operator' as const,
    expires_at: timestamp(Date.now() + 3_600_000),
  };
  return { certPem, keyPem, fingerprint: fingerprintSha256, record: { ...record, ...change } };
}

async function listed(change?: Partial<ClientCertificate>): Promise<ReturnType<typeof identity>> {
  const client = identity(change);
  await store.transact(
    [],
    [{ type: 'put', key: keyOf('demo', 'client-certificate', client.fingerprint), value: encodeRecord(client.record) }],
  );
  return client;
}

/** Numbers without an end, as fast as the client reads them. */
async function* numbers(gone: AbortSignal): AsyncGenerator<LogItem[]> {
  for (let at = 0; !gone.aborted; at += 100) {
    yield Array.from({ length: 100 }, (_, more) => ({
      time: timestamp(0),
      text: `${at + more} ${'\u001b'.repeat(20)}`,
      at: `${at + more}`,
    }));
    await pause(1);
  }
}

let silentReads = 0;

/** One line, then none. */
async function* silence(gone: AbortSignal): AsyncGenerator<LogItem[]> {
  silentReads++;
  yield [{ live: true }];
  if (!gone.aborted) await once(gone, 'abort');
}

const load: NodeLoad = {
  cpu_millicores: 250,
  resources: { cpu_millicores: 2000 },
  disks: [{ path: '/data', used_bytes: 1, free_bytes: 2 }],
  instances: [{ service: 'web', instance_id: 'web-0', memory_bytes: 50, resources: { memory_bytes: 100 } }],
};

const pushes = { audited: [] as string[], loaded: [] as string[], isAuditDown: false };
const images = new PushedImages({
  clock: systemClock,
  log: silentLog,
  disk: async () => undefined,
  report: async ({ name, user }) => {
    if (pushes.isAuditDown) throw new PhotonError('api_unreachable', 'no controller answers');
    pushes.audited.push(`${user}: ${name}`);
  },
  store: {
    listPushed: async () => pushes.loaded,
    adopt: async () => undefined,
    load: async (id, archive) => {
      for await (const _ of archive('tag'));
      pushes.loaded.push(id);
    },
  },
});

const deleted: string[] = [];
const sources: Record<string, (gone: AbortSignal) => AsyncGenerator<LogItem[]>> = { web: numbers, silent: silence };

before(async () => {
  const own = identity();
  const credentials = () => Promise.resolve({ certPem: own.certPem, keyPem: own.keyPem, bundlePem: '' });
  const options = {
    store,
    clock: systemClock,
    log: silentLog,
    clusterId: 'demo',
    listen: '127.0.0.1:0',
    credentials,
    policy: () => policy,
  };
  const logs: LogSource = {
    read: ({ service }, gone) => Promise.resolve(sources[service]?.(gone)),
    gone: () => Promise.resolve([]),
  };
  const volumes = {
    ...noFunctions.volumes,
    list: () => Promise.resolve([{ source: 'data', is_own: true, size_bytes: 5 }]),
    remove: (user: string, name: string) => {
      if (name === 'used') return Promise.reject(new PhotonError('conflict', 'a container uses the volume used'));
      deleted.push(`${user}: ${name}`);
      return Promise.resolve(name === 'data');
    },
  };
  api = await openAgentApi({
    ...options,
    ...noFunctions,
    images,
    saved: {
      open: async (id, _signal, use) =>
        use({ id, sizes: [2, 5], read: () => Readable.from(['{}', 'layer'].map((chunk) => Buffer.from(chunk))) }),
    },
    logs,
    volumes,
    usage: { ...noFunctions.usage, load: () => Promise.resolve(load) },
  });
  server = { name: 'the agent of node-1', host: '127.0.0.1', port: api.port, certificates: [own.fingerprint] };
});

after(() => api.close());

/** The texts of the first items. */
const first = (
  own: { certPem: string; keyPem: string },
  count: number,
  path = '/v1/logs/web/web-0?follow=true',
): Promise<string[]> => textsOf(readItems({ server, own, path, signal }), count, []);

async function textsOf(
  batches: AsyncIterable<LogItem[]>,
  count: number,
  earlier: readonly LogItem[],
): Promise<string[]> {
  const found = earlier.flatMap((item) => ('text' in item ? item.text : []));
  for await (const items of batches) {
    for (const item of items) if ('text' in item) found.push(item.text);
    if (found.length >= count) break;
  }
  return found;
}

const refused = (code: string, message: RegExp) => (error: PhotonError) =>
  error.code === code && message.test(error.message);

test('only certificates that the store lists get an answer', async () => {
  const revoked = await listed();
  const revocation = {
    subject: 'spiffe://photoncloud/demo/node/a',
    reason: 'stolen',
    revoked_at: timestamp(0),
    until: timestamp(9e12),
  };
  const value = encodeRecord({ ...revocation, fingerprint_sha256: revoked.fingerprint });
  await store.transact([], [{ type: 'put', key: keyOf('demo', 'revoked-certificate', revoked.fingerprint), value }]);
  for (const client of [identity(), revoked, await listed({ expires_at: timestamp(Date.now() - 1) })])
    await assert.rejects(first(client, 1), refused('api_denied', /401: this certificate is not accepted/));
  const status = await new Promise((resolve, reject) => {
    const asked = request({
      host: '127.0.0.1',
      port: api.port,
      path: '/v1/logs/web/web-0',
      rejectUnauthorized: false,
      agent: false,
    });
    asked.on('response', (response) => resolve(response.resume().statusCode)).on('error', reject);
    asked.end();
  });
  assert.equal(status, 401);
});

test('a client sends nothing to a server without the certificate of the node', async () => {
  const other = { ...server, certificates: [identity().fingerprint] };
  const reading = readItems({ server: other, own: await listed(), path: '/v1/logs/web/web-0', signal });
  await assert.rejects(reading.next(), refused('api_unreachable', /does not have the certificate of the node/));
});

test('the policy of the node switches logs off; unknown instances and invalid requests are refused', async () => {
  const own = await listed();
  await assert.rejects(first(own, 1, '/v1/logs/other/x'), refused('not_found', /no output/));
  await assert.rejects(first(own, 1, '/v1/logs/web/..'), refused('not_found', /known/));
  await assert.rejects(first(own, 1, '/v1/logs/web/web-0?tail=-1'), refused('api_unreachable', /400: tail is invalid/));
  policy.logs = false;
  await assert.rejects(first(own, 1), refused('policy_refused', /policy\.logs/));
  delete policy.logs;
  assert.ok((await first(own, 1)).length > 0);
});

test('a client gets the usage of the node, unless the policy of the node switches it off', async () => {
  const own = await listed();
  const read = async () => (await readUsage({ server, own, path: usagePath, signal }).next()).value;
  assert.deepEqual(await read(), load);
  policy.usage = false;
  await assert.rejects(read(), refused('policy_refused', /policy\.usage/));
  assert.ok((await first(own, 1)).length > 0, 'logs have a rule of their own');
  delete policy.usage;
});

test('of 50 followers, one that never reads delays no other', async () => {
  const own = await listed();
  const stopped = readItems({ server, own, path: '/v1/logs/web/web-0?follow=true', signal });
  await stopped.next();
  const followers = Array.from({ length: 49 }, () =>
    readItems({ server, own, path: '/v1/logs/web/web-0?follow=true', signal }),
  );
  // In turn: a request has a time limit, and would otherwise wait for the handshakes of all others.
  const reading: Promise<string[]>[] = [];
  for (const follower of followers) reading.push(textsOf(follower, 1000, (await follower.next()).value || []));
  for (const texts of await Promise.all(reading))
    assert.deepEqual(
      texts.map((text) => Number.parseInt(text, 10)),
      texts.map((_, at) => at),
    );
  await stopped.return(undefined);
});

test('the open requests of a client are limited, and do not count for another one', async () => {
  const own = await listed();
  const open = Array.from({ length: 128 }, () =>
    readItems({ server, own, path: '/v1/logs/silent/x?follow=true', signal }),
  );
  for (const follower of open) await follower.next();
  await assert.rejects(first(own, 1), refused('api_unreachable', /429: you have 128 open requests/));
  assert.ok((await first(await listed(), 1)).length > 0);
  await Promise.all(open.map((follower) => follower.return(undefined)));
});

test('an open request ends when the certificate is no longer listed, as after the end of a command', async () => {
  const options = { store, clock: systemClock, random: systemRandom, log: silentLog, clusterId: 'demo' };
  const own = await registerClient({ ...options, user: 'anna', role: 'operator' });
  const reading = readItems({ server, own, path: '/v1/logs/silent/x?follow=true', signal });
  assert.deepEqual((await reading.next()).value, [{ live: true }]);
  await own.close();
  await assert.rejects(reading.next(), refused('api_unreachable', /no response/));
  await assert.rejects(first(own, 1), refused('api_denied', /401/));
});

test('a certificate that is listed with a role below operator gets nothing', async () => {
  for (const role of ['viewer', 'deployer'])
    await assert.rejects(first(await listed({ role: role as never }), 1), refused('api_denied', /401/));
});

test('an unknown client gets 401 whatever it asks, and a known one learns the routes', async () => {
  const wrong = [
    { path: '/v1/nothing' },
    { path: '/v1/logs/%zz/a' },
    { path: '/v1/logs/WEB/a' },
    { path: volumePath('data'), method: 'DELETE', headers: { 'content-type': ';' } },
  ];
  for (const [{ certPem: cert, keyPem: key }, status] of [
    [identity(), 401],
    [await listed(), 404],
  ] as const) {
    for (const input of wrong) {
      const asked = request({ host: '127.0.0.1', port: api.port, rejectUnauthorized: false, cert, key, ...input });
      const [response] = (await once(asked.end(), 'response')) as [IncomingMessage];
      assert.equal(response.resume().statusCode, status, input.path);
    }
  }
});

test('a web page cannot use the certificate of a user in the browser', async () => {
  const { certPem: cert, keyPem: key } = await listed({ role: 'operator' });
  const headers = { connection: 'upgrade', upgrade: 'websocket', origin: 'https://evil.example' };
  const asked = request({
    host: '127.0.0.1',
    port: api.port,
    path: '/v1/debug/a/b',
    rejectUnauthorized: false,
    cert,
    key,
    headers,
  });
  const [response] = (await once(asked.end(), 'response')) as [IncomingMessage];
  assert.equal(response.resume().statusCode, 403);
});

test('a client that disappears while the store is asked about it leaves no reader', async (context) => {
  const own = await listed();
  const get = store.get.bind(store);
  const asked = Promise.withResolvers<void>();
  const answered = Promise.withResolvers<void>();
  context.mock.method(store, 'get', async (key: string) => {
    if (key.endsWith(own.fingerprint)) asked.resolve();
    await answered.promise;
    return get(key);
  });
  const closed = Promise.withResolvers<void>();
  const onRequest = (message: unknown): void =>
    void (message as { socket: Socket }).socket.once('close', () => closed.resolve());
  subscribe('http.server.request.start', onRequest);
  context.after(() => unsubscribe('http.server.request.start', onRequest));
  const before = silentReads;
  const gone = new AbortController();
  const reading = readItems({ server, own, path: '/v1/logs/silent/x?follow=true', signal: gone.signal });
  const ended = assert.rejects(reading.next());
  await asked.promise;
  gone.abort();
  await ended;
  await closed.promise;
  answered.resolve();
  // The agent admits this request after the previous one.
  await first(own, 1);
  assert.equal(silentReads, before);
});

test('a client sees the volumes, and deletes one only if the policy of the node allows it', async () => {
  const ask = async (own: { certPem: string; keyPem: string }, path: string, method?: 'DELETE') => {
    const found = [];
    for await (const some of readVolumes({ server, own, path, signal, method })) found.push(...some);
    return found;
  };
  const operator = await listed();
  assert.deepEqual(await ask(operator, volumesPath), [{ source: 'data', is_own: true, size_bytes: 5 }]);
  policy.volumes = false;
  await assert.rejects(ask(operator, volumePath('data'), 'DELETE'), refused('policy_refused', /policy\.volumes/));
  delete policy.volumes;
  await assert.rejects(ask(operator, volumePath('data')), refused('not_found', /known: GET/));
  assert.deepEqual(deleted, []);
  assert.deepEqual(await ask(operator, volumePath('data'), 'DELETE'), []);
  await assert.rejects(ask(operator, volumePath('other'), 'DELETE'), refused('not_found', /no volume other/));
  await assert.rejects(ask(operator, volumePath('used'), 'DELETE'), refused('conflict', /a container uses/));
  assert.deepEqual(deleted, ['anna: data', 'anna: other']);
});

test('a client searches for data and projects only if the policy of the node allows it', async (t) => {
  const ask = async (path: string) => {
    const found = [];
    for await (const lines of readLines({ server, own: await listed(), path, signal })) found.push(...lines);
    return found;
  };
  const paths = [
    dataPath({ sources: ['/srv/a b?'], projects: ['shop'], directory: '/' }),
    projectPath('shop'),
    traefikPath('shop'),
  ];
  assert.deepEqual(await Promise.all(paths.map(ask)), [[{ found: [] }], [{ found: false }], [{ found: [] }]]);
  t.after(() => delete policy.volumes);
  policy.volumes = false;
  for (const path of paths) await assert.rejects(ask(path), refused('policy_refused', /policy\.volumes/));
});

test('an image needs a policy without registries and signatures, a record in the audit log, and its id', async (t) => {
  const digestOf = (part: Buffer): string => `sha256:${createHash('sha256').update(part).digest('hex')}`;
  const layer = Buffer.alloc(500_000);
  const config = Buffer.from(JSON.stringify({ rootfs: { diff_ids: [digestOf(layer)] } }));
  const push = async (
    own: { certPem: string; keyPem: string },
    { id = digestOf(config), size = layer.length } = {},
  ): Promise<void> => {
    const sizes = [config.length, size];
    async function* read(): AsyncGenerator<Buffer> {
      yield config;
      for (let left = size; left > 0; left -= layer.length) yield layer;
    }
    await sendArchive(await openChannel({ server, own, path: pushPath({ id, name: 'app', sizes }), signal }), read);
  };
  const client = await listed();
  for (const rule of ['registries', 'signed_by'] as const) {
    t.after(() => delete policy[rule]);
    policy[rule] = [];
    await assert.rejects(push(client), refused('policy_refused', new RegExp(`policy.${rule}`)));
    delete policy[rule];
  }
  await assert.rejects(push(client, { size: 2 ** 40 }), refused('policy_refused', /too large/));
  pushes.isAuditDown = true;
  await assert.rejects(push(client), /no controller answers/);
  pushes.isAuditDown = false;
  // The refusal reaches a client that still has gigabytes to send.
  await assert.rejects(push(client, { id: digestOf(layer), size: 2 ** 34 }), /its configuration has another id/);
  assert.deepEqual(pushes.loaded, []);
  await push(client);
  assert.deepEqual([images.ids(), pushes.audited], [[digestOf(config)], ['anna: app', 'anna: app']]);
});

test('a built image is kept and sent only for its stack, and a node that is no builder builds nothing', async (t) => {
  const id = `sha256:${'1'.repeat(64)}`;
  const own = await listed();
  t.mock.method(images, 'keep', async (asked: string, stack?: string) => asked === id && stack === 'shop');
  const keep = (stack?: string) => first(own, 1, imagePath({ id, stack }));
  const ask = async (stack: string, question: object): Promise<string[]> => {
    const messages: string[] = [];
    for await (const chunk of askGit(await openChannel({ server, own, path: buildsPath(stack), signal }), question))
      messages.push(String(chunk));
    return messages;
  };
  await keep('shop');
  assert.deepEqual(await ask('shop', { type: 'image', id }), ['2,5', '{}', 'layer']);
  for (const other of [() => keep(), () => keep('blog'), () => ask('blog', { type: 'image', id })])
    await assert.rejects(other, { code: 'not_found' });
  await assert.rejects(ask('shop', { type: 'log', commit: '../other' }), { code: 'invalid_argument' });
  t.mock.method(noFunctions.repositories, 'admit', () =>
    Promise.reject(new PhotonError('policy_refused', 'it lacks the role')),
  );
  const build = {
    type: 'build',
    remote: { url: 'https://git.example/a' },
    commit: '1'.repeat(40),
    builds: [],
    variables: {},
  };
  await assert.rejects(ask('shop', build), { code: 'policy_refused' });
});

test('a renewed certificate is served within seconds', async (t) => {
  const clock = new SimulatedClock();
  let own = identity();
  const renewing = await openAgentApi({
    ...noFunctions,
    store,
    clock,
    log: silentLog,
    clusterId: 'demo',
    listen: '127.0.0.1:0',
    credentials: async () => ({ certPem: own.certPem, keyPem: own.keyPem, bundlePem: '' }),
    policy: () => policy,
  });
  t.after(() => renewing.close());

  own = identity();
  await clock.advance(5000);
  const socket = connect({ host: '127.0.0.1', port: renewing.port, rejectUnauthorized: false });
  t.after(() => socket.destroy());
  await once(socket, 'secureConnect');
  assert.equal(hash('sha256', socket.getPeerCertificate().raw), own.fingerprint);
});
