import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { test } from 'node:test';
import { freePort, waitFor } from '#testing/scratch.ts';
import type { Endpoint, Target } from '#mesh-agent/discovery/discovery.ts';
import { Mesh, MeshClock } from '#mesh-agent/testing/fixture.ts';
import { UnansweredConnections } from './unanswered.ts';
import { Unreached } from './unreached.ts';

const way = { address: { host: '192.0.2.2', port: 20_001 }, transport: 'mtls' } as const;
const reported = [{ target: 'db', node: 'far' }];

function duringCut(change: Partial<Endpoint> = {}) {
  const endpoint = { ip: way.address.host, port: 20_000, meshPort: 20_001, nodeId: 'far', isLeaving: false, ...change };
  const clock = new MeshClock();
  const path = { isCut: true, attempts: 0, tests: 0 };
  const unreached = new Unreached({
    clock,
    nodeId: 'near',
    discovery: { watched: () => ({ endpoints: [endpoint] }) as unknown as Target },
    reachesSidecar: async () => ++path.tests > 0 && !path.isCut,
    connects: async () => ++path.attempts > 0 && !path.isCut,
  });
  return { clock, endpoint, path, unreached };
}

/** A call to `db:5432` has just failed. */
function afterFailure(change: Partial<Endpoint> = {}) {
  const cut = duringCut(change);
  cut.unreached.failed('db:5432', way);
  return cut;
}

/** Two connections to `db:5432` are open, and `stream` is one of them. */
function withPool(change: Partial<Endpoint> = {}) {
  const { clock, path, unreached } = duringCut(change);
  const stream = { bytesRead: 10, bytesWritten: 10 };
  const open = new Map([stream, { ...stream }].map((counts) => [counts, { target: 'db:5432', way }]));
  new UnansweredConnections({ clock, open, onUnanswered: (found) => unreached.unanswered(found) }).watch();
  return { clock, path, stream, unreached };
}

test('an instance counts after three more attempts, and no longer after the cut, without a further call', async () => {
  const { clock, path, unreached } = afterFailure();
  await clock.advance(9000);
  assert.deepEqual(unreached.list(), []);
  await clock.advance(4000);
  assert.deepEqual(unreached.list(), reported);

  path.isCut = false;
  await clock.advance(60_000);
  assert.deepEqual([unreached.list(), path.attempts], [[], 4]);
});

test('a call that connects ends the attempts', async () => {
  const { clock, path, unreached } = afterFailure();
  unreached.connected(way);
  await clock.advance(60_000);
  assert.deepEqual([unreached.list(), path.attempts], [[], 0]);
});

test('an instance that is on this node, is not ready, or leaves is no sign of a cut', async () => {
  for (const change of [{ nodeId: 'near' }, { isUnready: true }, { isLeaving: true }] as const) {
    const early = afterFailure(change);
    await early.clock.advance(60_000);
    assert.deepEqual([early.unreached.list(), early.path.attempts], [[], 0]);

    const late = afterFailure();
    await late.clock.advance(60_000);
    Object.assign(late.endpoint, change);
    assert.deepEqual(late.unreached.list(), []);
  }
});

test('an open connection that gets no response shows a cut, and an idle or a slow one causes one test', async () => {
  const { clock, path, stream, unreached } = withPool();
  path.isCut = false;
  await clock.advance(60_000);
  assert.deepEqual([unreached.list(), path.tests, path.attempts], [[], 1, 0]);

  path.isCut = true;
  stream.bytesWritten++;
  await clock.advance(30_000);
  assert.deepEqual(unreached.list(), reported);
});

test('an open connection to an app without a sidecar causes no test', async () => {
  const { clock, path } = withPool({ port: way.address.port, meshPort: undefined });
  await clock.advance(60_000);
  assert.equal(path.tests, 0);
});

test('a sidecar reports a cut on a connection that has been open for half an hour', async (t) => {
  const clock = new MeshClock();
  const mesh = await Mesh.create('dev', clock);
  t.after(() => mesh.close());
  const far = createServer((socket) =>
    socket
      .on('error', () => undefined)
      .resume()
      .write('hello'),
  );
  await once(far.listen(0, '127.0.0.1'), 'listening');
  const port = await freePort('127.0.0.1');
  await mesh.service('db', { protocol: 'tcp', ports: { tcp: 5432 } });
  await mesh.instance('db', 'db-0', (far.address() as AddressInfo).port, { node_id: 'far' });
  await mesh.placeIdentity('app');
  await mesh.place({ name: 'app', nodeId: 'near', upstreams: [{ service: 'db', port }] });
  const agent = await clock.runDuring(mesh.start());

  const pooled = connect(port, '127.0.0.1');
  mesh.onClose(() => void pooled.resetAndDestroy());
  await clock.runDuring(once(pooled, 'data'), 10);
  await clock.advance(1_800_000);

  far.close();
  pooled.write('query');
  await clock.runUntil('the report', () => agent.services()[0]?.unreached, 1000);
  assert.deepEqual(agent.services()[0]?.unreached, reported);
});

test('a sidecar reports a path that drops the large packets of an open connection, and its test reaches no app', async (t) => {
  const clock = new MeshClock();
  const mesh = await Mesh.create('prod', clock);
  t.after(() => mesh.close());
  let appConnections = 0;
  const app = createServer((socket) => {
    appConnections++;
    socket
      .on('error', () => undefined)
      .resume()
      .write('hello');
  });
  const [port, meshPort] = [await freePort('127.0.0.1'), await freePort('127.0.0.1')];
  const path = { mtu: Infinity, ended: 0, stalled: new Set<unknown>() };
  const router = createServer((near) => {
    const far = connect(meshPort, '127.0.0.1');
    near.on('data', (bytes) => (bytes.length > path.mtu ? path.stalled.add(near.pause()) : far.write(bytes)));
    near.on('error', () => undefined).on('close', () => far.destroy() && path.ended++);
    far.on('error', () => undefined).pipe(near);
  });
  for (const server of [app, router]) {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.after(() => void server.close());
  }
  await mesh.service('db', { protocol: 'tcp', ports: { tcp: 5432 } });
  await mesh.access('app-db', 'app', 'db', 'allow');
  await mesh.instance('db', 'db-0', (router.address() as AddressInfo).port, { node_id: 'far' });
  for (const name of ['app', 'db']) await mesh.placeIdentity(name);
  const instances = [{ id: 'db-0', app: (app.address() as AddressInfo).port, mesh: meshPort }];
  await mesh.place({ name: 'db', nodeId: 'far', protocol: 'tcp', instances });
  await mesh.place({ name: 'app', nodeId: 'near', upstreams: [{ service: 'db', port }] });
  const agent = await clock.runDuring(mesh.start());
  const unreached = () => agent.services().find((service) => service.unreached)?.unreached;

  const pooled = connect(port, '127.0.0.1');
  mesh.onClose(() => void pooled.resetAndDestroy());
  pooled.write('query');
  await once(pooled, 'data');
  await clock.advance(10_000);
  await waitFor('the test of the idle connection', () => path.ended > 0);
  await clock.advance(60_000);
  assert.deepEqual([appConnections, unreached()], [1, undefined]);
  assert.doesNotMatch(await mesh.registry.metrics(), /handshake_timeout/);

  path.mtu = 1400;
  pooled.write(Buffer.alloc(4000));
  await waitFor('the loss of the data', () => path.stalled.size === 1);
  await clock.advance(5000);
  await waitFor('the loss of the test', () => path.stalled.size === 2);
  await clock.runUntil('the report', unreached, 10_000);
  assert.deepEqual(unreached(), reported);
});
