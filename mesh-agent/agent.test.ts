// The whole agent: configuration changes under load, discovery with and without the store, policies, fixed ports,
// CONNECT, stop.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { rename, rm, writeFile } from 'node:fs/promises';
import { Agent, createServer as createHttpServer, request, type Server } from 'node:http';
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2';
import { Agent as TlsAgent } from 'node:https';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { freePort, waitFor } from '#testing/scratch.ts';
import { callService } from '#client/index.ts';
import { reasonFields, reasonOf } from '#model/explain/reasons.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { serveAdmin } from './admin.ts';
import { defaultLimits } from './io/limits.ts';
import { Handover } from './handover.ts';
import { clusterId, Mesh, MeshClock } from './testing/fixture.ts';

let clock: MeshClock;
let mesh: Mesh;
let control: number;

interface App {
  port: number;
  mesh: number;
  server: Server;
  hits: number;
}

beforeEach(async () => {
  clock = new MeshClock();
  mesh = await Mesh.create('dev', clock);
  control = await freePort();
  await mesh.placeIdentity('apigateway');
  await mesh.place({ name: 'apigateway', control });
});

afterEach(() => mesh.close());

/** An app that answers with the id of its instance. */
async function startApp(id: string): Promise<App> {
  const app: App = { port: await freePort(), mesh: await freePort(), hits: 0, server: createHttpServer() };
  app.server.on('request', (_req, res) => {
    app.hits++;
    // As long as the balancer expects of an unused instance. Without any latency, the first one would get all calls.
    void clock.advance(5).then(() => res.end(id));
  });
  await new Promise<void>((resolve) => app.server.listen(app.port, '127.0.0.1', resolve));
  mesh.onClose(() => {
    app.server.closeAllConnections();
    app.server.close();
  });
  return app;
}

async function startCredit(ids: string[]): Promise<App[]> {
  const apps = await Promise.all(ids.map(startApp));
  await mesh.service('creditservice');
  await mesh.placeIdentity('creditservice');
  await mesh.place({
    name: 'creditservice',
    instances: ids.map((id, at) => ({ id, app: apps[at]?.port ?? 0, mesh: apps[at]?.mesh ?? 0 })),
  });
  for (const [at, id] of ids.entries()) await mesh.instance('creditservice', id, apps[at]?.mesh);
  return apps;
}

const url = (): string => `http://127.0.0.1:${control}`;

async function get(service = 'creditservice'): Promise<string> {
  return (await callService(service, '/', { mesh: url() })).text();
}

/** A POST whose connection is kept if the response allows it. */
function post(to: {
  host: string;
  port: number;
  agent: Agent;
  protocol?: string;
}): Promise<{ status: number; reused: boolean; connection: string }> {
  return new Promise((resolve, reject) => {
    const req = request({ ...to, method: 'POST', path: '/' }, (res) => {
      res.resume();
      res.once('end', () =>
        resolve({
          status: res.statusCode ?? 0,
          reused: req.reusedSocket,
          connection: res.headers.connection ?? 'keep-alive',
        }),
      );
    });
    req.once('error', reject);
    req.end('x');
  });
}

function failure(service: string): Promise<string> {
  return get(service).then(
    (text) => `answered ${text}`,
    (error: unknown) => (error instanceof PhotonError ? `${error.code}: ${error.message}` : String(error)),
  );
}

it('is not ready before its services are known and served', async () => {
  const started = mesh.start();
  assert.equal(mesh.agent.unready(), 'starting');
  await started;
  await waitFor('the agent to be ready', () => mesh.agent.unready() === undefined);
});

it('an unreadable key is reported as a problem while it is unreadable', async () => {
  await mesh.start();
  const key = join(mesh.dir, 'apigateway.key');
  await rename(key, `${key}.moved`);
  await clock.runUntil('the problem', () =>
    mesh.agent.problemsOf('apigateway').some((problem) => problem.includes('apigateway.key')),
  );
  await rename(`${key}.moved`, key);
  await clock.runUntil('the end of the problem', () => mesh.agent.problemsOf('apigateway').length === 0);
});

it("uses the service's certificate at the store, and follows a store that moves, without closing connections", async () => {
  await mesh.start();
  const [opened] = mesh.opened;
  const socket = connect(control, '127.0.0.1');
  mesh.onClose(() => void socket.destroy());
  await new Promise((resolve) => socket.once('connect', resolve));
  const renewed = await mesh.placeIdentity('apigateway');
  await clock.runUntil('the new certificate', () => opened?.identity().cert === renewed.certPem);
  await mesh.place({ name: 'apigateway', control, endpoint: 'https://127.0.0.1:2' });
  await clock.runUntil('the new endpoints', () => opened?.currentEndpoints().join() === 'https://127.0.0.1:2');
  // Longer than a replaced service would keep its connections.
  await clock.advance(defaultLimits.drainMs);
  socket.write('GET http://nosuch/ HTTP/1.1\r\nHost: nosuch\r\nConnection: close\r\n\r\n');
  assert.match((await socket.toArray()).join(''), /^HTTP\/1\.1 404 /);
  assert.equal(mesh.opened.length, 1);
});

describe('discovery', () => {
  it('balances over ready instances, and drops a draining one', async () => {
    const [a, b] = await startCredit(['credit-0', 'credit-1']);
    await mesh.start();
    assert.ok(a && b);
    await waitFor('both instances to be called', async () => {
      await get();
      return a.hits > 5 && b.hits > 5;
    });
    await mesh.instance('creditservice', 'credit-1', b.mesh, { desired: 'draining' });
    await waitFor(
      'the endpoint to disappear',
      () => (mesh.agent.endpoints('creditservice') as { endpoints: unknown[] }).endpoints.length === 1,
    );
    // Pooled connections to the instance are closed, so that its drain can end.
    await waitFor(
      'all connections to the instance to be closed',
      () => (mesh.agent.connections('creditservice', 'credit-1') as { inbound: number }).inbound === 0,
    );
    const before = b.hits;
    for (let n = 0; n < 20; n++) await get();
    assert.equal(b.hits, before);
  });

  it('a draining instance accepts data on idle connections, and new callers that do not know of the drain, until none arrives', async () => {
    const [a] = await startCredit(['credit-0']);
    assert.ok(a);
    await mesh.policy('open', '*', 'creditservice', 'disabled', false);
    await mesh.start();
    const { drainLateMs, drainOpenMs } = defaultLimits;
    const place = async (draining: boolean): Promise<void> => {
      await mesh.place({ name: 'creditservice', instances: [{ id: 'credit-0', app: a.port, mesh: a.mesh, draining }] });
      await mesh.agent.reload();
    };
    const caller = { port: a.mesh, host: '127.0.0.1', agent: new Agent({ keepAlive: true, maxSockets: 1 }) };
    mesh.onClose(() => caller.agent.destroy());
    await waitFor('an accepted call', async () => (await post(caller)).status === 200);
    const other = { ...caller, agent: new Agent({ keepAlive: true }) };
    mesh.onClose(() => other.agent.destroy());
    assert.equal((await post(other)).status, 200);
    const delayed = { ...caller, agent: new Agent({ keepAlive: true }) };
    mesh.onClose(() => delayed.agent.destroy());
    assert.equal((await post(delayed)).status, 200);

    await place(true);
    const drainedAt = clock.monotonic();
    const seen = () => mesh.agent.connections('creditservice', 'credit-0') as { inbound: number; accepting: boolean };
    assert.partialDeepStrictEqual(seen(), { inbound: 3, accepting: true }, 'no connection was closed while in use');
    const last = await post(caller);
    assert.deepEqual(
      [last.status, last.reused, last.connection],
      [200, true, 'close'],
      'the response closes the connection',
    );
    for (let round = 1; round <= 3; round++) {
      assert.equal((await post(caller)).status, 200);
      await clock.advance(drainedAt + round * drainOpenMs - clock.monotonic());
    }
    await clock.advance(drainOpenMs - 1);
    assert.equal(seen().accepting, true);
    await clock.advance(1);
    assert.equal(seen().accepting, false);
    await clock.advance(drainLateMs - 1);
    const late = await post(delayed);
    assert.deepEqual(
      [late.status, late.reused, late.connection],
      [200, true, 'close'],
      'a request that the network has delayed',
    );
    await clock.advance(1);
    await waitFor('idle connections to be closed', () => seen().inbound === 0);
    await assert.rejects(post(caller), { code: 'ECONNREFUSED' });

    await place(false);
    assert.equal(seen().accepting, true);
    assert.equal((await post(caller)).status, 200);
  });

  it('a draining instance listens until its caller has confirmed the drain, and not for a fixed time', async () => {
    const apps = await startCredit(['credit-0', 'credit-1']);
    await mesh.policy('mtls', '*', 'creditservice', 'strict', true);
    await mesh.start();
    await waitFor('both instances to be called', async () => (await get()) && apps.every(({ hits }) => hits > 0));
    const drain = async (ids: readonly number[]): Promise<void> => {
      const instances = apps.map((app, at) => ({
        id: `credit-${at}`,
        app: app.port,
        mesh: app.mesh,
        draining: ids.includes(at),
      }));
      await mesh.place({ name: 'creditservice', instances });
      await mesh.agent.reload();
    };
    const seen = (at: number) => mesh.agent.connections('creditservice', `credit-${at}`);
    await drain([0, 1]);
    assert.deepEqual([seen(0)?.accepting, seen(1)?.accepting], [true, true], 'the caller does not know of the drain');
    const hits = apps[0]?.hits;
    await mesh.instance('creditservice', 'credit-0', apps[0]?.mesh ?? 0, { desired: 'draining' });
    // The clock does not advance.
    await waitFor('the drain to end', () => seen(0)?.accepting === false && seen(0)?.inbound === 0);
    assert.deepEqual([apps[0]?.hits, seen(1)?.accepting], [hits, true]);
    await drain([]);
    await drain([0]);
    assert.equal(seen(0)?.accepting, false, 'a confirmation before the drain counts');
  });

  it('a slow header section fails at its deadline, however steadily it arrives', async () => {
    const [a] = await startCredit(['credit-0']);
    await mesh.start();
    const { requestHeadMs } = defaultLimits;
    for (const port of [control, a?.mesh ?? 0]) {
      const socket = connect({ port, host: '127.0.0.1', noDelay: true });
      const answer = socket.toArray();
      socket.write('GET / HTTP/1.1\r\nHost: creditservice\r\nX-Long: ');
      await clock.started(requestHeadMs);
      for (let step = 0; step < 10; step++) {
        assert.equal(socket.bytesRead, 0);
        socket.write('x');
        await clock.advance(requestHeadMs / 10);
      }
      assert.match((await answer).join(''), /^HTTP\/1\.1 400 [^]*the request did not arrive in time\n$/);
    }
    assert.equal(a?.hits, 0);
  });

  it('at the connection limit, silent connections make room for active ones', async () => {
    const [a] = await startCredit(['credit-0']);
    await mesh.start({ maxInbound: 20 });
    const silent = Array.from({ length: 60 }, () => connect(a?.mesh ?? 0, '127.0.0.1').on('error', () => undefined));
    await waitFor(
      'most silent connections to be closed',
      () => silent.filter(({ destroyed }) => destroyed).length >= 40,
    );
    assert.equal(await get(), 'credit-0');
    for (const socket of silent) socket.destroy();
  });

  it('a dead instance fails no call: after a connection error the call goes to another instance', async () => {
    const [a] = await startCredit(['credit-0']);
    await mesh.instance('creditservice', 'credit-dead', await freePort());
    await mesh.start();
    for (let n = 0; n < 20; n++) assert.equal(await get(), 'credit-0');
    assert.equal(a?.hits, 20);
  });

  it('after a long pause, the first call uses the current instances, even if it is the only one', async () => {
    const [a, b] = await startCredit(['credit-0', 'credit-1']);
    await mesh.remove(keyOf(clusterId, 'instance', 'creditservice', 'credit-1'));
    await mesh.start();
    assert.equal(await get(), 'credit-0');
    a?.server.closeAllConnections();
    a?.server.close();
    await mesh.remove(keyOf(clusterId, 'instance', 'creditservice', 'credit-0'));
    await mesh.instance('creditservice', 'credit-1', b?.mesh);
    await waitFor('the new endpoints', () =>
      mesh.agent.endpoints('creditservice').endpoints.some(({ instance_id }) => instance_id === 'credit-1'),
    );
    assert.equal(await (await callService('creditservice', '/', { mesh: url(), method: 'POST' })).text(), 'credit-1');
  });

  it('an instance with a broken app is skipped, even for a request that must not be repeated', async () => {
    const [a, b] = await startCredit(['credit-0', 'credit-1']);
    await mesh.start();
    b?.server.closeAllConnections();
    await new Promise((resolve) => b?.server.close(resolve));
    for (let n = 0; n < 20; n++) {
      const answer = await callService('creditservice', '/', { mesh: url(), method: 'POST' });
      assert.equal(await answer.text(), 'credit-0');
    }
    assert.equal(a?.hits, 20);
  });

  it('without a ready instance, those on lost nodes and slow ones are used, else 503', async () => {
    const [a, b] = await startCredit(['credit-0', 'credit-1']);
    const use = (id: string, port: number | undefined, fields: object) =>
      mesh.instance('creditservice', id, port, { state: 'unhealthy', ...fields });
    await use('credit-0', a?.mesh, reasonFields(reasonOf('node_lost', { node: 'node-1' })));
    await use('credit-1', b?.mesh, reasonFields(reasonOf('probe_failed', { problem: 'GET / answered 503' })));
    await mesh.start();
    for (let n = 0; n < 10; n++) assert.equal(await get(), 'credit-0');
    await use(
      'credit-1',
      b?.mesh,
      reasonFields(reasonOf('probe_failed', { problem: 'no response within 2000 ms', timeout_ms: 2000 })),
    );
    await use('credit-0', a?.mesh, { reason: 'probe_failed' });
    await waitFor('the slow instance', async () => (await get()) === 'credit-1');
    await use('credit-1', b?.mesh, { reason: 'probe_failed' });
    await waitFor(
      'no endpoint to be left',
      () => (mesh.agent.endpoints('creditservice') as { endpoints: unknown[] }).endpoints.length === 0,
    );
    assert.match(
      await clock.runDuring(failure('creditservice')),
      /^mesh_no_endpoint: no instance of creditservice is ready$/,
    );
  });

  it('a restart without the store uses the saved records', async () => {
    await startCredit(['credit-0']);
    await mesh.policy('all', '*', '*', 'strict', true);
    const first = await mesh.start();
    assert.equal(await get(), 'credit-0');
    await clock.runDuring(first.stop());
    mesh.agents.length = 0;
    const client = mesh.memory.client('cut off');
    client.setPartition('refused');
    const second = await mesh.start({}, { store: client });
    // Until then, calls wait for the store.
    await clock.advance(defaultLimits.discoveryMs);
    assert.equal(await get(), 'credit-0');
    assert.deepEqual(
      second.policies('*').policies.map(({ policy_id }) => policy_id),
      ['all'],
    );
  });

  it('without store and saved records all callers are refused, and calls report the reason', async () => {
    const [a] = await startCredit(['credit-0']);
    const client = mesh.memory.client('cut off');
    client.setPartition('refused');
    await mesh.start({}, { store: client });
    assert.match(
      await clock.runDuring(failure('creditservice'), 1000),
      /^mesh_no_endpoint: the record of apigateway is not loaded from the store yet/,
    );
    const plain = connect(a?.mesh ?? 0, '127.0.0.1');
    plain.on('error', () => undefined);
    plain.write('GET / HTTP/1.1\r\nhost: x\r\n\r\n');
    assert.deepEqual(await plain.toArray().catch(() => []), []);
    assert.equal(a?.hits, 0);
  });

  it('an instance accepts calls only after the record of its service is loaded', async () => {
    const store = mesh.memory.client('mesh');
    const agent = await mesh.start({}, { store });
    await waitFor('the policies', () => agent.unready() === undefined);
    store.setPartition('refused');
    await startCredit(['credit-0']);
    const accepting = async () => (await agent.reload()).find(({ service }) => service === 'creditservice')?.instances;
    assert.deepEqual(await accepting(), []);
    store.setPartition('none');
    await clock.runUntil('the record', () => agent.unready() === undefined);
    assert.deepEqual(await accepting(), ['credit-0']);
  });

  it('broken records are reported and change nothing', async () => {
    await startCredit(['credit-0']);
    await mesh.policy('all', '*', '*', 'strict', true);
    const agent = await mesh.start();
    assert.equal(await get(), 'credit-0');
    await mesh.put(keyOf(clusterId, 'policy', 'all'), '{"mode":"disab');
    await mesh.put(keyOf(clusterId, 'call-target', 'creditservice'), '[]');
    await mesh.put(keyOf(clusterId, 'instance', 'creditservice', 'credit-0'), 'no');
    await mesh.instance('creditservice', 'marker', undefined, { state: 'starting' });
    await waitFor(
      'the warnings',
      () => mesh.logLines.filter(({ msg }) => /is not a valid record/.test(String(msg))).length >= 3,
    );
    assert.equal(agent.policies('*').policies[0]?.mode, 'strict');
    assert.equal(await get(), 'credit-0');
  });

  it('an emptied store removes nothing', async () => {
    await startCredit(['credit-0']);
    await mesh.policy('all', '*', '*', 'strict', true);
    const agent = await mesh.start();
    assert.equal(await get(), 'credit-0');
    const { kvs } = await mesh.store.list('');
    await mesh.store.transact(
      [],
      kvs.map(({ key }) => ({ type: 'delete', key })),
    );
    await waitFor('the log line about the untrusted store', () =>
      mesh.logLines.some(({ msg }) => /not trusted: the store has no meta record/.test(String(msg))),
    );
    await clock.advance(defaultLimits.discoveryMs);
    assert.equal(await get(), 'credit-0');
    assert.equal(agent.policies('*').policies.length, 1);
  });
});

describe('policies for outgoing calls', () => {
  it('uses the transport of the policy, changes it at once, and never falls back to plaintext after a failed mTLS', async () => {
    const seen: number[] = [];
    const port = await freePort();
    const sink = createServer((socket: Socket) => {
      socket.on('error', () => undefined);
      socket.once('data', (bytes: Buffer) => {
        seen.push(bytes[0] ?? 0);
        socket.destroy();
      });
    });
    await new Promise<void>((resolve) => sink.listen(port, '127.0.0.1', resolve));
    mesh.onClose(() => void sink.close());
    await mesh.service('sink', { traffic: { queue_ms: 0 } });
    await mesh.instance('sink', 'sink-0', port);
    await mesh.policy('sink', '*', 'sink', 'strict', true);
    await mesh.start();
    assert.match(await failure('sink'), /^mesh_upstream_failed: TLS handshake with sink-0 failed/);
    assert.ok(seen.length > 0 && seen.every((byte) => byte === 0x16), seen.join());
    seen.length = 0;
    await mesh.policy('sink', '*', 'sink', 'disabled', false);
    await waitFor('the policy', () => mesh.agent.policies('*').policies[0]?.mode === 'disabled');
    await failure('sink');
    assert.equal(seen[0], 'G'.charCodeAt(0));
  });

  it('refuses another service at the address of the called one', async () => {
    const [a] = await startCredit(['credit-0']);
    await mesh.policy('all', '*', '*', 'strict', true);
    await mesh.service('iam');
    await mesh.instance('iam', 'iam-0', a?.mesh);
    await mesh.start();
    assert.match(
      await failure('iam'),
      /^mesh_upstream_failed: iam-0 is not iam: .*creditservice is not the service iam/,
    );
    assert.equal(a?.hits, 0);
  });

  it('a service with mesh_mode none is called in plaintext at its own port, unless the policy is strict', async () => {
    const app = await startApp('outside');
    await mesh.service('outside', { mesh_mode: 'none' });
    await mesh.instance('outside', 'outside-0', undefined, { port: app.port });
    await mesh.start();
    assert.equal(await get('outside'), 'outside');
    await mesh.policy('strict', '*', 'outside', 'strict', true);
    await waitFor('the policy', () => mesh.agent.policies('*').policies.length === 1);
    assert.match(
      await failure('outside'),
      /^mesh_denied: could not call outside: the target has mesh_mode none, and policy strict/,
    );
  });

  it('MTLS_FORCE_DISABLED uses plaintext, and logs a warning', async () => {
    const [a] = await startCredit(['credit-0']);
    await mesh.policy('all', '*', '*', 'strict', true);
    const agent = await mesh.start({}, { forceDisabled: true });
    assert.equal(await get(), 'credit-0');
    assert.equal(a?.hits, 1);
    assert.match(agent.problemsOf('creditservice').join(), /MTLS_FORCE_DISABLED/);
    assert.ok(mesh.logLines.some(({ condition }) => condition === 'mtls_force_disabled'));
  });
});

describe('revocation', () => {
  it("after a called service's certificate is revoked, its pooled and forwarded connections close, and it is refused until it has another", async () => {
    const [app] = await startCredit(['credit-0']);
    const revoked = await mesh.placeIdentity('creditservice');
    await mesh.policy('all', '*', '*', 'strict', true);
    await mesh.start();
    assert.equal(await get(), 'credit-0');
    const tunnel = connect(control, '127.0.0.1');
    tunnel.on('error', () => undefined);
    tunnel.write('CONNECT creditservice:80 HTTP/1.1\r\nHost: creditservice:80\r\n\r\n');
    await new Promise((resolve) => tunnel.once('data', resolve));
    const closed = new Promise((resolve) => tunnel.once('close', resolve));
    const inbound = (): number => (mesh.agent.connections('creditservice', 'credit-0') as { inbound: number }).inbound;
    assert.equal(inbound(), 2);

    await mesh.revoke(revoked.fingerprint, 'spiffe://photoncloud/demo/service/creditservice');
    await closed;
    await waitFor('the pooled connection to be closed', () => inbound() === 0);
    const hits = app?.hits;
    assert.match(
      await failure('creditservice'),
      /is not creditservice: the certificate [0-9a-f]{64} of .* is revoked$/,
    );
    assert.equal(app?.hits, hits);
    const reported = {
      service: 'apigateway',
      peer: 'spiffe://photoncloud/demo/service/creditservice',
      reason: 'revoked',
      count: 1,
    };
    assert.deepEqual(mesh.agent.takeRefusals(), [reported]);

    await mesh.placeIdentity('creditservice');
    await clock.runUntil(
      'the service to be called with the new certificate',
      async () => (await failure('creditservice')) === 'answered credit-0',
    );
  });

  it('after a renewal an HTTP connection closes with its next response: none is left when the old certificate is revoked', async () => {
    const [a] = await startCredit(['credit-0']);
    assert.ok(a);
    const { certPem: cert, keyPem: key } = mesh.issue('apigateway');
    const agent = new TlsAgent({ keepAlive: true, maxSockets: 1, cert, key, rejectUnauthorized: false });
    mesh.onClose(() => agent.destroy());
    await mesh.start();
    const ask = () => post({ port: a.mesh, host: '127.0.0.1', agent, protocol: 'https:' });
    await ask();
    assert.deepEqual(await ask(), { status: 200, reused: true, connection: 'keep-alive' });
    await mesh.placeIdentity('creditservice');
    await mesh.agent.reload();
    assert.deepEqual(await ask(), { status: 200, reused: true, connection: 'close' });
    assert.deepEqual(await ask(), { status: 200, reused: false, connection: 'keep-alive' });
  });

  it('without the store the last revocations stay in effect, even after a restart, and their age is reported', async () => {
    const [a] = await startCredit(['credit-0']);
    const caller = mesh.issue('apigateway');
    await mesh.policy('all', '*', '*', 'strict', true);
    await mesh.revoke(caller.fingerprint, 'spiffe://photoncloud/demo/service/apigateway');
    const first = await mesh.start();
    await waitFor('the agent to be ready', () => first.unready() === undefined);
    await clock.runDuring(first.stop());
    mesh.agents.length = 0;
    const client = mesh.memory.client('cut off');
    client.setPartition('refused');
    const second = await mesh.start({}, { store: client });
    await clock.runUntil('the age to be reported', () =>
      /^the store is unreachable; policies and revocations are [12] s old$/.test(second.unready() ?? ''),
    );
    const socket = connectTls({
      port: a?.mesh ?? 0,
      host: '127.0.0.1',
      cert: caller.certPem,
      key: caller.keyPem,
      rejectUnauthorized: false,
    });
    socket.on('error', () => undefined);
    socket.resume();
    await new Promise((resolve) => socket.once('close', resolve));
    assert.ok(mesh.refusals().includes('revoked'));
  });
});

describe('tries', () => {
  it('a single instance is tried again if its connection broke, however late', async () => {
    const app = await startApp('credit-0');
    await mesh.service('creditservice', { traffic: { queue_ms: 0 } });
    await mesh.instance('creditservice', 'credit-0', app.port);
    await mesh.start();
    const answers = app.server.listeners('request') as ((...args: unknown[]) => void)[];
    app.server.removeAllListeners('request').once('request', (req) => {
      for (const answer of answers) app.server.on('request', answer);
      void clock.advance(5000).then(() => req.socket.destroy());
    });
    assert.equal(await get(), 'credit-0');
  });

  it('the first call to a service waits for its starting instance', async () => {
    const app = await startApp('credit-0');
    await mesh.service('creditservice', { traffic: { queue_ms: 20_000 } });
    await mesh.instance('creditservice', 'credit-0', app.port, { state: 'starting' });
    await mesh.start();
    const becomeReady = async (): Promise<void> => {
      // When this later call has its answer, the first one has found no ready instance.
      assert.match(await failure('missing'), /^mesh_unknown_service/);
      await mesh.instance('creditservice', 'credit-0', app.port);
    };
    const [answer] = await Promise.all([get(), becomeReady()]);
    assert.equal(answer, 'credit-0');
  });

  it('if an instance is still starting after queue_ms, the call fails', async () => {
    await mesh.service('creditservice', { traffic: { queue_ms: 50 } });
    await mesh.instance('creditservice', 'credit-0', await freePort(), { state: 'starting' });
    await mesh.start();
    assert.match(await clock.runDuring(failure('creditservice')), /^mesh_no_endpoint/);
  });

  it('of many unreachable endpoints, only a few are tried', async () => {
    await mesh.service('creditservice', { traffic: { queue_ms: 0 } });
    for (let at = 0; at < 6; at++) await mesh.instance('creditservice', `credit-${at}`, await freePort());
    await mesh.start();
    assert.match(await failure('creditservice'), /ECONNREFUSED/);
    assert.equal(
      mesh.logLines.filter(({ code, endpoint }) => code === 'connect_failed' && endpoint !== undefined).length,
      3,
    );
  });
});

describe('other ways to call', () => {
  it('an instance that arrives before the record of its service is called with mTLS', async () => {
    await startCredit(['credit-0']);
    await mesh.remove(keyOf(clusterId, 'call-target', 'creditservice'));
    await mesh.start();
    assert.equal(await get(), 'credit-0');
    assert.deepEqual(
      mesh.agent.endpoints('creditservice').ways.map(({ transport }) => transport),
      ['mtls'],
    );
  });

  it('CONNECT passes bytes to the service', async () => {
    await startCredit(['credit-0']);
    await mesh.policy('all', '*', '*', 'strict', true);
    await mesh.start();
    const socket = connect(control, '127.0.0.1');
    socket.write(
      'CONNECT creditservice:80 HTTP/1.1\r\nHost: creditservice:80\r\n\r\nGET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n',
    );
    const answer = (await socket.toArray()).join('');
    assert.match(answer, /^HTTP\/1\.1 200 Connection established\r\n\r\nHTTP\/1\.1 200 .*credit-0/s);
    const missing = connect(control, '127.0.0.1');
    missing.write('CONNECT nosuch:80 HTTP/1.1\r\nHost: nosuch:80\r\n\r\n');
    assert.match((await missing.toArray()).join(''), /^HTTP\/1\.1 404 .*x-photoncloud-error: unknown_service/s);
  });

  it('plaintext HTTP/2 passes unchanged, also to a service with protocol http', async () => {
    const port = await freePort();
    const bind = await freePort();
    const h2 = createHttp2Server((_req, res) => void res.end('over h2'));
    await new Promise<void>((resolve) => h2.listen(port, '127.0.0.1', resolve));
    mesh.onClose(() => void h2.close());
    await mesh.service('creditservice');
    await mesh.placeIdentity('creditservice');
    await mesh.place({ name: 'creditservice', instances: [{ id: 'credit-0', app: port, mesh: bind }] });
    await mesh.instance('creditservice', 'credit-0', bind);
    await mesh.policy('all', '*', '*', 'strict', true);
    await mesh.start();
    const tunnel = connect(control, '127.0.0.1');
    tunnel.write('CONNECT creditservice:80 HTTP/1.1\r\nHost: creditservice:80\r\n\r\n');
    assert.match(String(await new Promise((resolve) => tunnel.once('data', resolve))), /^HTTP\/1\.1 200 /);
    const session = connectHttp2('http://creditservice', { createConnection: () => tunnel });
    const stream = session.request({ ':path': '/' });
    assert.equal((await stream.toArray()).join(''), 'over h2');
    session.destroy();
  });

  it('a fixed port balances the requests of one connection, and passes bytes to a service that is not HTTP', async () => {
    const apps = await startCredit(['credit-0', 'credit-1']);
    const echoPort = await freePort();
    const echoMesh = await freePort();
    const echo = createServer({ allowHalfOpen: true }, (socket) => socket.pipe(socket));
    await new Promise<void>((resolve) => echo.listen(echoPort, '127.0.0.1', resolve));
    mesh.onClose(() => void echo.close());
    await mesh.service('echo', { protocol: 'tcp', ports: { tcp: 7 } });
    await mesh.instance('echo', 'echo-0', echoMesh);
    await mesh.placeIdentity('echo');
    await mesh.place({ name: 'echo', protocol: 'tcp', instances: [{ id: 'echo-0', app: echoPort, mesh: echoMesh }] });
    const http = await freePort();
    const tcp = await freePort();
    await mesh.place({
      name: 'apigateway',
      control,
      upstreams: [
        { service: 'creditservice', port: http },
        { service: 'echo', port: tcp },
      ],
    });
    await mesh.policy('all', '*', '*', 'strict', true);
    await mesh.start();
    const socket = connect(http, '127.0.0.1');
    const request = 'GET / HTTP/1.1\r\nHost: public.example\r\n\r\n';
    socket.write(request.repeat(19) + request.replace('\r\n\r\n', '\r\nConnection: close\r\n\r\n'));
    const answers = (await socket.toArray()).join('').match(/credit-\d/g) ?? [];
    assert.equal(answers.length, 20);
    assert.ok(apps.every(({ hits }) => hits > 0));
    const raw = connect({ port: tcp, host: '127.0.0.1', allowHalfOpen: true });
    raw.end('bytes');
    assert.equal((await raw.toArray()).join(''), 'bytes');
  });

  it('a peer from outside the allowed subnets is refused', async () => {
    await startCredit(['credit-0']);
    const host = '0.0.0.0';
    const outside = await externalAddress();
    await mesh.place({ name: 'apigateway', control, controlHost: host, allow: ['2001:db8::/32'] });
    await mesh.start();
    const answer = (address: string): Promise<number> =>
      new Promise((resolve, reject) => {
        const req = request({ host: address, port: control, path: 'http://creditservice/', agent: false }, (res) =>
          resolve(res.resume().statusCode ?? 0),
        );
        req.on('error', reject);
        req.end();
      });
    assert.equal(await answer('127.0.0.1'), 200);
    assert.equal(await answer(outside), 403);
    assert.ok(mesh.refusals().includes('control_peer'));
  });
});

/** An address of this machine that is not loopback. */
async function externalAddress(): Promise<string> {
  const { networkInterfaces } = await import('node:os');
  const found = Object.values(networkInterfaces())
    .flatMap((list) => list ?? [])
    .find(({ internal, family }) => !internal && family === 'IPv4');
  assert.ok(found, 'this test needs a network interface besides loopback');
  return found.address;
}

describe('configuration', () => {
  it('a change of one service leaves the connections of another alone; a broken file keeps its previous content', async () => {
    await startCredit(['credit-0']);
    const agent = await mesh.start();
    const socket = connect(control, '127.0.0.1');
    const got: string[] = [];
    socket.on('data', (chunk: Buffer) => got.push(chunk.toString()));
    const ask = async (): Promise<void> => {
      got.length = 0;
      socket.write('GET http://creditservice/ HTTP/1.1\r\nHost: creditservice\r\n\r\n');
      await waitFor('the response', () => got.join('').endsWith('credit-0'));
    };
    await ask();
    const extra = await freePort();
    await mesh.place({ name: 'other', control: extra });
    await mesh.placeIdentity('other');
    await agent.reload();
    await ask();
    const before = (agent.services() as { service: string; config_digest: string }[]).find(
      ({ service }) => service === 'apigateway',
    );
    await writeFile(join(mesh.dir, 'mtls-agent.d', 'apigateway.toml'), '[service\n');
    await agent.reload();
    const now = (agent.services() as { service: string; config_digest: string; problems: string[] }[]).find(
      ({ service }) => service === 'apigateway',
    );
    assert.equal(now?.config_digest, before?.config_digest);
    assert.match(now?.problems.join() ?? '', /apigateway\.toml:1/);
    await ask();
    await mesh.place({ name: 'apigateway', control, allow: ['192.0.2.0/24'] });
    await clock.runUntil(
      'the repaired file, found by watching',
      () =>
        (agent.services() as { service: string; config_digest: string; problems: string[] }[]).find(
          ({ service }) => service === 'apigateway',
        )?.problems.length === 0,
    );
    await ask();
    socket.destroy();
  });

  it('a removed service is no longer served, and its port is free again', async () => {
    await startCredit(['credit-0']);
    const agent = await mesh.start();
    assert.equal(await get(), 'credit-0');
    await rm(join(mesh.dir, 'mtls-agent.d', 'apigateway.toml'));
    await agent.reload();
    assert.deepEqual(
      (agent.services() as { service: string }[]).map(({ service }) => service),
      ['creditservice'],
    );
    const probe = createServer();
    await waitFor(
      'the port to be free',
      async () =>
        new Promise<boolean>((resolve) => {
          probe.once('error', () => resolve(false));
          probe.listen(control, '127.0.0.1', () => resolve(true));
        }),
    );
    await new Promise((resolve) => probe.close(resolve));
  });

  it('an instance that returns while its port still closes is served at that port again', async () => {
    const [app] = await startCredit(['credit-0']);
    assert.ok(app);
    const agent = await mesh.start();
    const slow = Promise.withResolvers<() => void>();
    app.server.removeAllListeners('request');
    app.server.on('request', (_req, res) => slow.resolve(() => res.end('last')));
    const answer = get();
    const finish = await slow.promise;
    for (const instances of [[], [{ id: 'credit-0', app: app.port, mesh: app.mesh }]]) {
      await mesh.place({ name: 'creditservice', instances });
      await agent.reload();
    }
    assert.deepEqual(agent.problemsOf('creditservice'), []);
    finish();
    assert.equal(await answer, 'last');
  });

  it('a port in use is reported, and used later when it is free', async () => {
    const squatter = createServer();
    await new Promise<void>((resolve) => squatter.listen(control, '127.0.0.1', resolve));
    await startCredit(['credit-0']);
    const agent = await mesh.start();
    assert.match(agent.problemsOf('apigateway').join(), /EADDRINUSE/);
    const served = agent.services().find(({ service }) => service === 'apigateway');
    assert.deepEqual(
      [served?.taken, served?.instances],
      [[`127.0.0.1:${control}`], []],
      'its instances are not ready without the port',
    );
    await new Promise((resolve) => squatter.close(resolve));
    await clock.runUntil('the port to be opened', () => agent.problemsOf('apigateway').length === 0);
    assert.equal(await get(), 'credit-0');
  });

  it('on stop, an open response may finish', async () => {
    const [app] = await startCredit(['credit-0']);
    app?.server.removeAllListeners('request');
    let finish: (() => void) | undefined;
    app?.server.on('request', (_req, res) => {
      res.write('first ');
      finish = () => res.end('last');
    });
    const drainMs = 3000;
    const agent = await mesh.start({ drainMs });
    const answer = await callService('creditservice', '/', { mesh: url() });
    await waitFor('the request to reach the app', () => finish !== undefined);
    const stopped = agent.stop();
    await waitFor('new calls to be refused', () =>
      failure('creditservice').then((text) => text.includes('ECONNREFUSED')),
    );
    await clock.advance(drainMs - 1);
    finish?.();
    assert.equal(await answer.text(), 'first last');
    await clock.runDuring(stopped);
    mesh.agents.length = 0;
  });

  it('on stop, a response that is still open after drainMs is cut', async () => {
    const [app] = await startCredit(['credit-0']);
    app?.server.removeAllListeners('request').on('request', (_req, res) => void res.write('first '));
    const drainMs = 2500;
    const agent = await mesh.start({ drainMs });
    const socket = connect(control, '127.0.0.1');
    socket.write('GET http://creditservice/ HTTP/1.1\r\nHost: creditservice\r\n\r\n');
    await once(socket, 'data');
    const cut = assert.rejects(once(socket, 'close'), { code: 'ECONNRESET' });
    await Promise.all([agent.stop(), clock.expire(drainMs), cut]);
    mesh.agents.length = 0;
  });

  it('the admin socket answers the node agent', async () => {
    await startCredit(['credit-0']);
    const agent = await mesh.start();
    const path = join(mesh.dir, 'admin.sock');
    const admin = await serveAdmin(path, new Handover(agent, clock));
    mesh.onClose(() => admin.close());
    const ask = (method: string, target: string): Promise<{ status: number; body: unknown }> =>
      new Promise((resolve, reject) => {
        const req = request({ socketPath: path, method, path: target, agent: false }, (res) => {
          res.toArray().then(
            (chunks) =>
              resolve({
                status: res.statusCode ?? 0,
                body: JSON.parse(Buffer.concat(chunks as Buffer[]).toString()),
              }),
            reject,
          );
        });
        req.on('error', reject);
        req.end();
      });
    await get();
    const { body } = await ask('GET', '/services');
    const [, credit] = body as {
      service: string;
      config_digest: string;
      fingerprint_sha256: string;
      problems: string[];
    }[];
    assert.equal(credit?.service, 'creditservice');
    assert.match(credit.config_digest, /^[0-9a-f]{64}$/);
    assert.match(credit.fingerprint_sha256, /^[0-9a-f]{64}$/);
    assert.partialDeepStrictEqual((await ask('GET', '/connections?service=creditservice&instance=credit-0')).body, {
      inbound: 1,
      accepting: true,
    });
    assert.equal((await ask('GET', '/connections?service=creditservice&instance=nosuch')).status, 404);
    assert.equal((await ask('POST', '/reload')).status, 200);
    assert.equal((await ask('GET', '/nosuch')).status, 404);
    await assert.rejects(serveAdmin(path, new Handover(agent, clock)), /another process serves/);
  });
});
