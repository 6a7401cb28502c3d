// Requests between two services of one process, in `prod`: Caddy's port leads to `web` without a connection to its mesh
// port.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type RequestListener, type ServerResponse } from 'node:http';
import { connect as connectHttp2, createServer as createHttp2 } from 'node:http2';
import { test, type TestContext } from 'node:test';
import { WebSocket, WebSocketServer } from 'ws';
import { freePort, waitFor } from '#testing/scratch.ts';
import type { Service } from '#model/core/generated.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';
import { Mesh, type ServiceFile } from '#mesh-agent/testing/fixture.ts';

const caller = 'spiffe://photoncloud/demo/service/ingress';
const callee = 'spiffe://photoncloud/demo/service/web';

/** Starts `web` with one instance for each port of an app. */
async function start(t: TestContext, appPorts: number[], record: Partial<Service> = {}, limits: Partial<Limits> = {}) {
  const mesh = await Mesh.create('prod');
  t.after(() => mesh.close());
  const port = await freePort();
  const instances: NonNullable<ServiceFile['instances']> = [];
  for (const app of appPorts) instances.push({ id: `web-${instances.length}`, app, mesh: await freePort() });

  await mesh.service('web', record);
  for (const instance of instances) await mesh.instance('web', instance.id, instance.mesh);
  await mesh.access('route', 'ingress', 'web', 'allow');
  const issued = { ingress: await mesh.placeIdentity('ingress'), web: await mesh.placeIdentity('web') };
  await mesh.place({ name: 'web', instances, protocol: record.protocol === 'grpc' ? 'grpc' : 'http' });
  await mesh.place({ name: 'ingress', upstreams: [{ service: 'web', port }] });
  const agent = await mesh.start(limits);
  await waitFor('the sidecar', () => agent.unready() === undefined);

  const url = `http://127.0.0.1:${port}`;
  const transports = (): string[] => [...new Set(agent.live('web').map(({ transport }) => transport))];
  const shown = (): string[] => agent.endpoints('web').ways.map(({ transport }) => transport);
  return { agent, instances, issued, mesh, shown, transports, url };
}

type Cluster = Awaited<ReturnType<typeof start>>;

async function startApp(t: TestContext, listener: RequestListener = (_req, res) => res.end('ok')): Promise<number> {
  const server = createServer(listener);
  new WebSocketServer({ server }).on('connection', (socket) => {
    socket.on('error', () => undefined).on('message', (message) => socket.send(message));
  });
  const port = await freePort();
  await once(server.listen(port, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  return port;
}

async function get(url: string, init: RequestInit = {}): Promise<string> {
  const response = await fetch(url, init);
  const text = await response.text();
  return `${response.status} ${response.headers.get('x-photoncloud-error') ?? text}`;
}

async function openWebSocket(url: string): Promise<WebSocket> {
  const socket = new WebSocket(url).on('error', () => undefined);
  await once(socket, 'open');
  return socket;
}

test('a local request needs no handshake, names its caller to the app, and counts for route and instance', async (t) => {
  let headers: IncomingHttpHeaders = {};
  const app = await startApp(t, (req, res) => {
    headers = req.headers;
    res.writeHead(req.url === '/fail' ? 500 : 200, { 'x-photoncloud-error': 'forged' }).end('app');
  });
  const { agent, mesh, transports, url } = await start(t, [app]);

  const sent = { headers: { 'x-photoncloud-peer': 'forged', 'x-photoncloud-route': 'r1' } };
  assert.deepEqual([await get(url, sent), await get(`${url}/fail`, sent)], ['200 app', '500 app']);

  assert.deepEqual([headers['x-photoncloud-peer'], headers['x-photoncloud-route']], [caller, undefined]);
  assert.deepEqual(transports(), ['local']);
  assert.doesNotMatch(await mesh.registry.metrics(), /forged|result="ok"/);
  assert.deepEqual(agent.connections('web', 'web-0'), { inbound: 1, accepting: true, calls: 2, failed: 1 });
  const counted = agent.takeRequests().map(({ route, sums }) => [route, sums.requests, sums.errors]);
  assert.deepEqual(counted, [['r1', 2, 1]]);
  assert.deepEqual(
    agent.seenCalls().map(({ source }) => source),
    ['ingress'],
  );
});

test('HTTP/2 takes the shortcut, and a gRPC app gets the caller only if it asks for it', async (t) => {
  const server = createHttp2((req, res) => res.end(String(req.headers['x-photoncloud-peer'])));
  const app = await freePort();
  await once(server.listen(app, '127.0.0.1'), 'listening');
  t.after(() => void server.close());

  for (const wantsPeer of [true, false]) {
    const record = { protocol: 'grpc', ports: { grpc: 8080 }, traffic: { peer_id: wantsPeer } } as const;
    const { transports, url } = await start(t, [app], record);
    const session = connectHttp2(url);
    const body = await session.request({ 'x-photoncloud-peer': 'forged' }).setEncoding('utf8').toArray();
    session.close();
    assert.deepEqual([body.join(''), transports()], [wantsPeer ? caller : 'undefined', ['local']]);
  }
});

test('a forged identity reaches no app in a spelling that PHP or CGI reads as the real one, by HTTP/1 and HTTP/2', async (t) => {
  const forged = { 'x.photoncloud.peer': 'forged', 'x_photoncloud~peer': 'forged', 'x.other': 'kept' };
  const namesIn = (headers: object): string =>
    Object.keys(headers)
      .filter((name) => name.startsWith('x'))
      .join();

  const http1 = await start(t, [await startApp(t, (req, res) => res.end(namesIn(req.headers)))]);
  const overHttp1 = await get(http1.url, { headers: forged });

  const server = createHttp2((req, res) => res.end(namesIn(req.headers)));
  const app = await freePort();
  await once(server.listen(app, '127.0.0.1'), 'listening');
  t.after(() => void server.close());
  const session = connectHttp2((await start(t, [app], { protocol: 'grpc', ports: { grpc: 8080 } })).url);
  const overHttp2 = await session.request(forged).setEncoding('utf8').toArray();
  session.close();

  assert.deepEqual([overHttp1, overHttp2.join('')], ['200 x.other,x-photoncloud-peer', 'x.other']);
});

const changes: [string, (cluster: Cluster) => Promise<void>, RegExp][] = [
  ['a strict policy', ({ mesh }) => mesh.policy('strict', 'ingress', 'web', 'strict', true), /^200 ok$/],
  ['mtls_required', ({ mesh }) => mesh.service('web', { mtls_required: true }), /^200 ok$/],
  ['a denial', ({ mesh }) => mesh.access('route', 'ingress', 'web', 'deny'), /^403 access_denied$/],
  ["the caller's revocation", ({ issued, mesh }) => mesh.revoke(issued.ingress.fingerprint, caller), /^50/],
  ["the target's revocation", ({ issued, mesh }) => mesh.revoke(issued.web.fingerprint, callee), /^50/],
];

test('a denial, a revocation or a demand for TLS ends open local connections, and new requests go to the mesh port', async (parent) => {
  for (const [name, change, expected] of changes) {
    await parent.test(name, async (t) => {
      const cluster = await start(t, [await startApp(t)]);
      const socket = await openWebSocket(cluster.url);
      assert.deepEqual(
        [await get(cluster.url), cluster.transports(), cluster.shown()],
        ['200 ok', ['local'], ['local']],
      );

      await Promise.all([new Promise((resolve) => socket.once('close', resolve)), change(cluster)]);

      assert.match(await get(cluster.url), expected);
      assert.ok(!cluster.transports().includes('local'));
      assert.deepEqual(cluster.shown(), ['mtls']);
    });
  }
});

test('a demand for TLS lets an open local request finish', async (t) => {
  const held = Promise.withResolvers<ServerResponse>();
  const app = await startApp(t, (req, res) => (req.url === '/slow' ? held.resolve(res) : res.end('ok')));
  const { mesh, shown, url } = await start(t, [app], {}, { drainMs: 60_000 });
  const slow = get(`${url}/slow`, { method: 'POST' });
  const response = await held.promise;

  await mesh.policy('strict', 'ingress', 'web', 'strict', true);
  await waitFor('new requests to use mTLS', () => shown().join() === 'mtls');
  response.end('finished');

  assert.equal(await slow, '200 finished');
});

test("a record that names another service's instance and port does not lead to that app", async (t) => {
  const { agent, instances, mesh } = await start(t, [await startApp(t)]);
  const port = await freePort();
  await mesh.service('bank');
  await mesh.instance('bank', 'web-0', instances[0]?.mesh);
  await mesh.place({ name: 'ingress', upstreams: [{ service: 'bank', port }] });
  await agent.reload();

  assert.match(await get(`http://127.0.0.1:${port}`), /identity_mismatch/);
});

test('a draining instance serves until its caller has left, and counts its open requests', async (t) => {
  const held = Promise.withResolvers<ServerResponse>();
  const app = await startApp(t, (req, res) => (req.url === '/slow' ? held.resolve(res) : res.end('ok')));
  const { agent, instances, mesh, url } = await start(t, [app]);
  const socket = await openWebSocket(url);
  const slow = get(`${url}/slow`);
  const response = await held.promise;
  assert.equal(await get(url), '200 ok');

  await mesh.place({ name: 'web', instances: instances.map((instance) => ({ ...instance, draining: true })) });
  await agent.reload();
  assert.equal(await get(url), '200 ok');

  await mesh.instance('web', 'web-0', instances[0]?.mesh, { state: 'draining', desired: 'stopped' });
  const isDrainedTo = (open: number) => (): boolean => {
    const { accepting, inbound } = agent.connections('web', 'web-0') ?? {};
    return accepting === false && inbound === open;
  };
  await waitFor('only the request and the websocket to be open', isDrainedTo(2));
  socket.send('still here');
  assert.equal(String((await once(socket, 'message'))[0]), 'still here');
  response.end('late');
  assert.equal(await slow, '200 late');
  socket.close();
  await waitFor('the end of the drain', isDrainedTo(0));
});

test('a removed instance loses its open local connections', async (t) => {
  const { agent, mesh, url } = await start(t, [await startApp(t)]);
  const socket = await openWebSocket(url);

  await mesh.place({ name: 'web' });
  await Promise.all([new Promise((resolve) => socket.once('close', resolve)), agent.reload()]);
});

test('a request with a body goes to another instance if the app does not listen', async (t) => {
  const app = await startApp(t, (req, res) => req.pipe(res));
  const { agent, url } = await start(t, [await freePort(), app]);

  await waitFor('an attempt at the closed port', async () => {
    assert.equal(await get(url, { method: 'POST', body: 'order' }), '200 order');
    return agent.connections('web', 'web-0')?.failed;
  });
});

test('a request that breaks or blocks the only app reaches it once', async (t) => {
  const paths: unknown[] = [];
  const app = await startApp(t, (req, res) => {
    paths.push(req.url);
    if (req.url === '/crash') req.socket.destroy();
    if (req.url === '/') res.end('ok');
  });
  const { mesh, url } = await start(t, [app]);

  assert.equal(await get(`${url}/crash`), '502 upstream_failed');
  assert.equal(await get(url), '200 ok');
  await mesh.service('web', { traffic: { timeout_ms: 1000, retries: 0 } });
  assert.equal(await get(`${url}/block`), '504 timeout');
  assert.deepEqual(paths, ['/crash', '/', '/block']);
});

test('a request that is repeated on a new connection keeps its deadline', async (t) => {
  let attempts = 0;
  const app = await startApp(t, (req, res) => {
    if (req.url === '/') return void res.end('ok');
    const isFirst = attempts++ === 0;
    setTimeout(() => (isFirst ? req.socket.destroy() : res.end('late')), 700);
  });
  const { url } = await start(t, [app], { traffic: { timeout_ms: 1000, retries: 0 } });
  await waitFor('an idle connection', async () => (await get(url)) === '200 ok');

  assert.equal(await get(`${url}/slow`), '504 timeout');
});

test('large responses and messages arrive unchanged, also at a client that pauses', async (t) => {
  const sent = randomBytes(32 * 1024 * 1024);
  const { agent, url } = await start(t, [await startApp(t, (_req, res) => res.end(sent))]);

  const response = await fetch(url);
  await waitFor('a write that waits for the client', () => agent.clients.of('ingress').backlog.bytes > 0);
  assert.ok(sent.equals(await response.bytes()));

  const socket = await openWebSocket(url);
  socket.send(sent);
  const [echo] = (await once(socket, 'message')) as [Buffer];
  socket.close();
  assert.ok(sent.equals(echo));
});

test('a request waits for an instance, and then takes the shortcut', async (t) => {
  const { agent, instances, mesh, transports, url } = await start(t, [await startApp(t)], {
    traffic: { queue_ms: 30_000 },
  });
  assert.equal(await get(url), '200 ok');
  await mesh.instance('web', 'web-0', instances[0]?.mesh, { state: 'starting' });
  await waitFor('no endpoint', () => agent.endpoints('web').endpoints.length === 0);

  const waiting = get(url);
  assert.equal(await Promise.race([waiting, new Promise((resolve) => setTimeout(resolve, 200, 'waits'))]), 'waits');
  await mesh.instance('web', 'web-0', instances[0]?.mesh);

  assert.deepEqual([await waiting, transports()], ['200 ok', ['local']]);
});
