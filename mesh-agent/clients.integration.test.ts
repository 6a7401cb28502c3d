// One client of a sidecar uses as much as it can: its share is limited, and calls of another client succeed meanwhile.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import {
  type ClientHttp2Session,
  connect as connectHttp2,
  createServer,
  type IncomingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2';
import { connect, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { after, afterEach, before, describe, it, type TestContext } from 'node:test';
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls';
import { freePort, waitFor } from '#testing/scratch.ts';
import type { Store } from '#platform/ports.ts';
import { Mesh } from './testing/fixture.ts';
import { requestFor } from './testing/floods.ts';
import { data, endHeaders, headers, preface } from './testing/frames.ts';

const limits = { clientBytes: 16_000_000, clientConnections: 250, clientCalls: 1000 };
/** The services of one stack. */
const gang = Array.from({ length: 8 }, (_, at) => `gang-${at}` as const);
type Name = 'greedy' | 'honest' | (typeof gang)[number];

let mesh: Mesh;
const controls = new Map<Name, number>();
const identities = new Map<Name, SecureContext>();
let meshPort: number;
let store: Store;
/** Of the client that uses too much. */
const sockets: Duplex[] = [];

const tcp = (port = 0): Socket => connect({ port, host: '127.0.0.1', noDelay: true });
/** How a client reaches the services. */
const doors: Record<string, (name: Name) => Duplex> = {
  'a service of this machine': (name) => tcp(controls.get(name)),
  'a caller elsewhere': (name) =>
    connectTls({ socket: tcp(meshPort), secureContext: identities.get(name), rejectUnauthorized: false }),
};
type Open = (typeof doors)[string];

before(async () => {
  mesh = await Mesh.create();
  await mesh.policy('all', '*', '*', 'strict', true);
  meshPort = await freePort();
  await mesh.service('web');
  await mesh.instance('web', 'web-0', meshPort);
  await mesh.placeIdentity('web');
  await mesh.place({ name: 'web', instances: [{ id: 'web-0', app: await startApp(), mesh: meshPort }] });
  for (const name of ['greedy', 'honest'] as const) {
    const control = await freePort();
    controls.set(name, control);
    const { certPem: cert, keyPem: key } = await mesh.placeIdentity(name);
    identities.set(name, createSecureContext({ cert, key }));
    await mesh.place({ name, control });
  }
  for (const name of gang) {
    const control = await freePort();
    controls.set(name, control);
    await mesh.service(name, { stack: 'gang' });
    await mesh.place({ name, control });
  }
  store = mesh.memory.client('mesh');
  await mesh.start(limits, { store });
});

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await waitFor('all clients to be gone', () => mesh.agent.clients.all().every(({ backlog }) => backlog.bytes === 0));
});

after(() => mesh.close());

/** Answers all requests but those for `/never`, whose bodies it does not read. */
async function startApp(): Promise<number> {
  const server = createServer();
  server.on('stream', (stream: ServerHttp2Stream, { ':path': path }) => {
    stream.on('error', () => undefined);
    if (path !== '/never') stream.respond({ ':status': 200 }, { endStream: true });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  mesh.onClose(() => void server.close());
  return (server.address() as { port: number }).port;
}

function openGreedy(open: Open): Duplex {
  const socket = open('greedy').on('error', () => undefined);
  sockets.push(socket);
  return socket;
}

function sessionOf(open: Open, name: Name): ClientHttp2Session {
  const session = connectHttp2('http://web', { createConnection: () => open(name) }).on('error', () => undefined);
  session.on('connect', (_session, socket) => sockets.push(socket));
  return session;
}

/** The status of a new call, and the mesh's own error. */
async function call(open: Open, name: Name, target = 'web'): Promise<string> {
  const session = sessionOf(open, name);
  const [{ ':status': status, 'x-photoncloud-error': error }] = (await once(
    session.request({ ':path': '/', ':authority': target }),
    'response',
  )) as [IncomingHttpHeaders];
  session.destroy();
  return [status, error].filter((part) => part !== undefined).join(' ');
}

/** The most bytes that a client had in memory while `run` ran. */
async function peakDuring(run: () => Promise<void>): Promise<number> {
  let peak = 0;
  const watch = setInterval(() => {
    peak = Math.max(peak, ...mesh.agent.clients.all().map(({ backlog }) => backlog.bytes));
  }, 1);
  await run().finally(() => clearInterval(watch));
  return peak;
}

for (const [client, open] of Object.entries(doors)) {
  describe(`${client} affects no other client`, () => {
    it('with 40 connections of unread HTTP/2 bodies', async () => {
      const uploads = Array.from({ length: 20 }, (_, at) => [
        headers(2 * at + 1, requestFor('/never'), endHeaders),
        ...[16_384, 16_384, 16_384, 16_383].map((length) => data(2 * at + 1, Buffer.alloc(length))),
      ]);
      const bytes = Buffer.concat([preface, ...uploads.flat()]);
      const peak = await peakDuring(async () => {
        for (let count = 0; count < 40; count++) openGreedy(open).write(bytes);
        await waitFor('refusals', async () => {
          if ((await call(open, 'greedy')) === '503 overloaded') return true;
          // The app may have accepted a part of the bodies after the sidecar had refused the other requests.
          openGreedy(open).write(bytes);
          return false;
        });
        assert.equal(await call(open, 'honest'), '200');
      });
      assert.ok(peak > limits.clientBytes / 2 && peak <= limits.clientBytes, `${peak} bytes`);
    });

    it('with as many open calls as it can have', async () => {
      const sessions = [sessionOf(open, 'greedy'), sessionOf(open, 'greedy')];
      const begin = (session: ClientHttp2Session): unknown =>
        session.request({ ':path': '/never', ':method': 'POST' }, { endStream: false }).on('error', () => undefined);
      for (const session of sessions) for (let count = 0; count < limits.clientCalls / 2; count++) begin(session);
      await waitFor('refusals', async () => {
        if ((await call(open, 'greedy')) === '503 overloaded') return true;
        // The call above may have taken the place of another one.
        sessions.forEach(begin);
        return false;
      });
      assert.equal(await call(open, 'honest'), '200');
    });

    it('with as many connections as it can have', async () => {
      const all = Array.from({ length: limits.clientConnections + 10 }, () => openGreedy(open));
      for (const socket of all) socket.resume().write(preface);
      await waitFor('refusals', () => all.filter(({ destroyed }) => destroyed).length >= 10);
      assert.equal(await call(open, 'honest'), '200');
      const left = all.filter(({ destroyed }) => !destroyed).length;
      assert.ok(left <= limits.clientConnections && left > 0, `${left} connections`);
    });
  });
}

const atControl: Open = (name) => tcp(controls.get(name));

/** Keeps the store from responding about the names that begin with `unknown-`, until the test ends. */
function delayUnknownNames(t: TestContext): void {
  const listed = Promise.withResolvers<void>();
  t.after(() => listed.resolve());
  const list = store.list.bind(store);
  t.mock.method(store, 'list', async (...args: Parameters<typeof list>) => {
    if (args[0].includes('/unknown-')) await listed.promise;
    return list(...args);
  });
}

/** Begins calls to 90 new names, and resolves when the sidecar has them all. */
async function callUnknownNames(name: Name, round = 0): Promise<void> {
  const session = sessionOf(atControl, name);
  for (let at = 0; at < 90; at++)
    session.request({ ':path': '/', ':authority': `unknown-${name}-${round}-${at}` }).on('error', () => undefined);
  // Its response follows the requests before it.
  await once(session.request({ ':path': '/', ':authority': 'not.a.service' }), 'response');
}

it('a service that calls hundreds of unknown names leaves others room for a first call', async (t) => {
  delayUnknownNames(t);
  for (let round = 0; round < 10; round++) await callUnknownNames('greedy', round);
  assert.match(await call(atControl, 'honest', 'missing'), /unknown_service/);
});

it('eight services of a stack that call unknown names leave others room for a first call', async (t) => {
  delayUnknownNames(t);
  for (const name of gang) await callUnknownNames(name);
  assert.match(await call(atControl, 'honest', 'absent'), /unknown_service/);
});
