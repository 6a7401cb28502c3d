// The requests of a route while the only instance of their service is replaced.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import { connect, createServer as createHttp2Server } from 'node:http2';
import type { Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort, waitFor } from '#testing/scratch.ts';
import type { Service, ServiceInstance } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { reasonFields, reasonOf } from '#model/explain/reasons.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';
import { clusterId, Mesh, MeshClock } from '#mesh-agent/testing/fixture.ts';

interface Options {
  caller?: string;
  service?: Partial<Service>;
  limits?: Partial<Limits>;
  /** Whether calls pass the mesh port, as those from another machine do. */
  isRemote?: boolean;
}

const draining = { desired: 'draining' } as const;
const starting = { state: 'starting' } as const;
/** The pause of a held request. */
const checkMs = 250;

/** Starts `web` with the instances `old` and `new`, which have no records yet. Their apps repeat the request's body. */
async function start(t: TestContext, { caller = 'ingress', isRemote = false, limits, service }: Options = {}) {
  const clock = new MeshClock();
  const mesh = await Mesh.create('dev', clock);
  t.after(() => mesh.close());

  const protocol = service?.protocol ?? 'http';
  const seen: string[] = [];
  const startApp = async (id: string) => {
    const respond = (incoming: IncomingMessage, response: ServerResponse): void => {
      seen.push(`${id} ${incoming.url}`);
      if (id === 'old' && incoming.url === '/slow') return;
      const delayMs = incoming.url === '/late' ? 900 : 0;
      void text(incoming).then((body) => clock.advance(delayMs).then(() => response.end(`${id}${body}`)));
    };
    const server = protocol === 'grpc' ? createHttp2Server(respond as () => void) : createServer(respond);
    const sockets: Socket[] = [];
    server.on('connection', (socket: Socket) => sockets.push(socket));
    const ports = { app: await freePort(), mesh: await freePort() };
    await once(server.listen(ports.app, '127.0.0.1'), 'listening');
    const stop = (): void => {
      server.close();
      for (const socket of sockets) socket.destroy();
    };
    mesh.onClose(stop);
    const report = (fields: Partial<ServiceInstance> = {}) => mesh.instance('web', id, ports.mesh, fields);
    return { id, ...ports, stop, report };
  };
  const previous = await startApp('old');
  const next = await startApp('new');

  const port = await freePort();
  await mesh.service('web', service);
  for (const name of [caller, 'web']) await mesh.placeIdentity(name);
  await mesh.place({ name: 'web', protocol, instances: [previous, next] });
  await mesh.place({ name: caller, upstreams: [{ service: 'web', port }] });
  await mesh.start(limits, { hasLocalCalls: !isRemote });

  const send = (path = '/', body?: string) =>
    request({ host: '127.0.0.1', port, path, method: body ? 'POST' : 'GET', agent: false }).end(body);
  const ask = async (path?: string, body?: string): Promise<string> => {
    const [response] = (await once(send(path, body), 'response')) as [IncomingMessage];
    const content = await text(response);
    return String(response.headers['x-photoncloud-error'] ?? content);
  };
  const untilHeld = () => clock.runUntil('a held request', () => clock.hasTimer(checkMs), 10);
  return { ask, clock, mesh, next, port, previous, seen, send, untilHeld };
}

for (const isRemote of [false, true]) {
  const where = isRemote ? 'on another machine' : 'on its machine';

  test(`a route holds requests from the drain until the successor ${where} is ready`, async (t) => {
    const { ask, clock, mesh, next, previous, untilHeld } = await start(t, { isRemote });
    await previous.report(draining);
    const answers = Promise.all([ask(), ask('/', ' posted')]);
    await untilHeld();
    await clock.advance(10_000);
    await mesh.remove(keyOf(clusterId, 'instance', 'web', 'old'));
    await next.report(starting);
    await clock.advance(10_000);
    await next.report();
    assert.deepEqual(await clock.runDuring(answers, 10), ['new', 'new posted']);
  });

  test(`if the app ${where} stops before the route knows of it, a POST reaches the successor`, async (t) => {
    const { ask, clock, mesh, next, previous, untilHeld } = await start(t, { isRemote });
    await previous.report();
    assert.equal(await ask(), 'old');
    previous.stop();
    await sleep(50);

    const body = 'x'.repeat(20_000);
    const answers = Promise.all(Array.from({ length: 8 }, () => ask('/', body)));
    const refusals = () => mesh.logLines.filter(({ code, endpoint }) => code === 'app_unreachable' && endpoint);
    await waitFor('the refusals', () => refusals().length >= 8);
    await previous.report(draining);
    await untilHeld();
    await next.report();
    assert.deepEqual(new Set(await clock.runDuring(answers, 10)), new Set([`new${body}`]));
  });

  test(`if the app ${where} stops before the route knows of it, a gRPC call reaches the successor`, async (t) => {
    const service = { protocol: 'grpc', ports: { grpc: 8080 } } as const;
    const { clock, mesh, next, port, previous, untilHeld } = await start(t, { isRemote, service });
    const session = connect(`http://127.0.0.1:${port}`);
    mesh.onClose(() => session.destroy());
    const call = () => text(session.request({ ':method': 'POST', 'content-type': 'application/grpc' }).end(' called'));
    await previous.report();
    assert.equal(await call(), 'old called');
    previous.stop();
    await sleep(50);

    const answer = call();
    await waitFor('the refusal', () => mesh.logLines.some(({ code, endpoint }) => code && endpoint));
    await previous.report(draining);
    await untilHeld();
    await next.report();
    assert.equal(await clock.runDuring(answer, 10), 'new called');
  });

  test(`if the stop of the app ${where} ends a GET, the successor gets it, but not a POST`, async (t) => {
    const { ask, clock, next, previous, seen, untilHeld } = await start(t, { isRemote });
    await previous.report();
    const answers = Promise.all([ask('/slow'), ask('/slow', 'posted')]);
    await waitFor('both requests', () => seen.length === 2);
    await previous.report(draining);
    await clock.advance(1000);
    previous.stop();
    await untilHeld();
    await next.report();
    assert.deepEqual(await clock.runDuring(answers, 10), ['new', 'upstream_failed']);
  });
}

test('the time of a hold does not count for timeout_ms', async (t) => {
  const { ask, clock, next, untilHeld } = await start(t, { service: { traffic: { timeout_ms: 2000 } } });
  await next.report(starting);
  const answer = ask('/late');
  await untilHeld();
  await clock.advance(30_000);
  await next.report();
  assert.equal(await answer, 'new');
});

test('an outage holds requests for a minute, and the next outage again', async (t) => {
  const { ask, clock, next, untilHeld } = await start(t);
  await next.report(starting);
  const first = ask();
  await untilHeld();
  await clock.advance(50_000);
  const heldAt = clock.monotonic();
  assert.deepEqual(await clock.runDuring(Promise.all([first, ask()]), 500), ['no_endpoint', 'no_endpoint']);
  assert.ok(clock.monotonic() - heldAt < 20_000);

  await next.report();
  assert.equal(await clock.runDuring(ask(), 10), 'new');
  await next.report(draining);
  await clock.advance(10);
  const later = ask();
  await untilHeld();
  await next.report();
  assert.equal(await later, 'new');
});

const missingImage = reasonFields(reasonOf('start_failed', { problem: 'no such image' }));
const unheld: [string, Options, Partial<ServiceInstance>][] = [
  ['an app that has crashed', {}, { ...starting, restarts: 1 }],
  ['an unhealthy app', {}, { state: 'unhealthy' }],
  ['a failed start', {}, { ...starting, ...missingImage }],
  ['a stopped service', { service: { replicas: 0, run: { image: 'web:1' } } }, draining],
  ['a service with a short queue_ms', { service: { traffic: { queue_ms: 1000 } } }, starting],
  ['another app', { caller: 'front' }, starting],
];
for (const [name, options, fields] of unheld)
  test(`with ${name}, a request fails without a hold`, async (t) => {
    const { ask, clock, next } = await start(t, options);
    await next.report(fields);
    const askedAt = clock.monotonic();
    assert.equal(await clock.runDuring(ask(), 100), 'no_endpoint');
    assert.ok(clock.monotonic() - askedAt < 10_000);
  });

for (const limits of [{ maxWaiting: 1 }, { clientConnections: 2 }])
  test(`with ${JSON.stringify(limits)}, one request is held; if its client leaves, the next gets its place`, async (t) => {
    const { ask, clock, mesh, next, seen, send, untilHeld } = await start(t, { limits });
    await next.report(starting);
    const abandoned = send('/abandoned', 'posted').on('error', () => undefined);
    await untilHeld();
    assert.equal(await ask(), 'no_endpoint');

    abandoned.destroy();
    await clock.runUntil('its end', () => mesh.logLines.some((line) => JSON.stringify(line).includes('client left')));
    const answer = ask('/kept');
    await untilHeld();
    await next.report();
    assert.deepEqual([await answer, seen], ['new', ['new /kept']]);
  });
