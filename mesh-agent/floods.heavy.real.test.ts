// A flood over HTTP/2 ends the attacker's connection and affects no other caller. Heavy legitimate use is served. Runs
// the real program, on both of its ports, with other callers in the background.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect as connectHttp2,
  constants,
  createServer,
  type ServerHttp2Stream,
} from 'node:http2';
import { connect, type Socket } from 'node:net';
import { type Duplex, Readable } from 'node:stream';
import { after, before, describe, it } from 'node:test';
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls';
import { type RunningEtcd, startEtcd } from '#testing/etcd.ts';
import { freePort, waitFor } from '#testing/scratch.ts';
import { Mesh } from './testing/fixture.ts';
import { burdens, floods, requestFor } from './testing/floods.ts';
import {
  data,
  endHeaders,
  endStream,
  headers,
  magic,
  ping,
  preface,
  settings,
  windowUpdate,
} from './testing/frames.ts';
import { Neighbours } from './testing/neighbours.ts';
import { Peer } from './testing/peer.ts';
import { Program } from './testing/program.ts';

/** An idle process has 120 MB, waiting data may take 256; the rest is garbage that is not collected yet. */
const maxBytes = 800 * 1024 * 1024;
/** More than any caller needs, and the deadline for a port to end the connection. */
const flood = { frames: 300_000, bytes: 64_000_000, ms: 60_000 };

const atOnce = 1000;

let mesh: Mesh;
let etcd: RunningEtcd;
let program: Program;
let meshPort: number;
/** The client that causes the floods, and its neighbour. */
type Client = 'front' | 'neighbour';
const controls = new Map<Client, number>();
const identities = new Map<Client, SecureContext>();
let neighbours: Neighbours;

const tcp = (port: number): Duplex => connect({ port, host: '127.0.0.1', noDelay: true });
const doorsOf = (client: Client) => ({
  'the control port': () => tcp(controls.get(client) ?? 0),
  'the mesh port': () =>
    connectTls({ socket: tcp(meshPort), secureContext: identities.get(client), rejectUnauthorized: false }),
});
const doors = doorsOf('front');
type Open = () => Duplex;

before(async () => {
  [mesh, etcd] = await Promise.all([Mesh.create(), startEtcd()]);
  [mesh.endpoint = ''] = etcd.endpoints;
  const app = await startApp();
  meshPort = await freePort();
  await mesh.service('web');
  await mesh.instance('web', 'web-0', meshPort);
  await mesh.policy('all', '*', '*', 'strict', true);
  await mesh.placeIdentity('web');
  await mesh.place({ name: 'web', instances: [{ id: 'web-0', app, mesh: meshPort }] });
  for (const name of ['front', 'neighbour'] as const) {
    const control = await freePort();
    const { certPem: cert, keyPem: key } = await mesh.placeIdentity(name);
    controls.set(name, control);
    identities.set(name, createSecureContext({ cert, key }));
    await mesh.place({ name, control });
  }
  program = await Program.start(mesh);
  neighbours = new Neighbours(
    Object.values(doorsOf('neighbour')).map((open) => {
      const session = sessionOver(open);
      return () => answerOf(session.request(post()).end());
    }),
  );
  await waitFor('calls of the neighbours to succeed', () => neighbours.answered > 10);
});

after(async () => {
  await neighbours.end();
  await mesh.close();
  await etcd.stop();
});

/** An ordinary app, with the default limits of node's server except for memory. */
async function startApp(): Promise<number> {
  const server = createServer({ maxSessionMemory: 1000 });
  const large = Buffer.alloc(8_000_000);
  const together: ServerHttp2Stream[] = [];
  const answers: Record<string, (stream: ServerHttp2Stream) => void> = {
    '/never': () => undefined,
    '/large': (stream) => stream.end(large),
    '/empty': (stream) => stream.end(),
    '/echo': (stream) => stream.pipe(stream),
    '/together': (stream) => {
      if (together.push(stream) === atOnce * Object.keys(doors).length)
        for (const stream of together.splice(0)) stream.end('ok');
    },
  };
  server.on('stream', (stream: ServerHttp2Stream, { ':path': path = '' }) => {
    stream.on('error', () => undefined);
    if (path !== '/never') stream.respond();
    const answer = answers[path];
    if (answer) answer(stream);
    else stream.end('ok');
  });
  const sockets = new Set<Socket>();
  server.on('connection', (socket: Socket) => sockets.add(socket));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  mesh.onClose(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return (server.address() as { port: number }).port;
}

const post = (path = '/'): Record<string, string> => ({ ':method': 'POST', ':path': path });

/** A connection that must not be lost. */
function sessionOver(open: Open): ClientHttp2Session {
  const session = connectHttp2('http://web', { createConnection: open }).on('error', () => undefined);
  session.setMaxListeners(0);
  mesh.onClose(() => session.destroy());
  return session;
}

async function answerOf(stream: ClientHttp2Stream): Promise<string> {
  return Buffer.concat((await stream.toArray()) as Buffer[]).toString();
}

type Fate = 'ended' | 'served';

/** Sends frames until the port ends the connection or a limit is reached. */
async function rush(open: Open, make: (at: number) => Buffer): Promise<Fate> {
  const socket = open().on('error', () => undefined);
  socket.resume();
  const late = AbortSignal.timeout(flood.ms);
  const over = new Promise<void>((resolve) => {
    socket.once('close', resolve);
    late.addEventListener('abort', () => resolve());
  });
  socket.write(preface);
  for (let [at, bytes] = [0, 0]; at < flood.frames && bytes < flood.bytes && !socket.destroyed && !late.aborted;) {
    const frames = Buffer.concat(Array.from({ length: 200 }, () => make(at++)));
    bytes += frames.length;
    if (!socket.write(frames)) await Promise.race([over, new Promise((resolve) => socket.once('drain', resolve))]);
  }
  // The port may still have to read the last frames.
  await over;
  const fate = socket.destroyed ? 'ended' : 'served';
  socket.destroy();
  return fate;
}

/** Fails if a call of a neighbour fails during `run`, or if memory exceeds its limit. */
async function unharmed(run: () => Promise<void>, calls = 5): Promise<void> {
  let peak = 0;
  const watch = setInterval(() => {
    peak = Math.max(peak, program.memoryBytes());
  }, 20);
  try {
    await run();
    const { answered } = neighbours;
    await waitFor('further calls of the neighbours to succeed', () => neighbours.answered >= answered + calls);
  } finally {
    clearInterval(watch);
  }
  assert.ok(program.isRunning, program.said);
  assert.deepEqual(neighbours.failed.splice(0), []);
  assert.ok(peak < maxBytes, `${peak} bytes`);
}

describe('a flood ends its own connection, and affects no other', () => {
  for (const [name, make] of Object.entries(floods)) {
    it(name, () =>
      unharmed(async () => {
        const fates = await Promise.all(Object.values(doors).map((open) => rush(open, make)));
        assert.deepEqual(fates, ['ended', 'ended']);
      }),
    );
  }
});

describe('connections that cause load and read nothing affect no other', () => {
  for (const [name, bytes] of Object.entries(burdens)) {
    it(name, async () => {
      // A service may have 1,024 open calls to an instance.
      const { 'the control port': near, 'the mesh port': far } = doors;
      const sockets = [near, ...Array<Open>(6).fill(far)].map((open) => open().on('error', () => undefined));
      const pieces = Array.from({ length: Math.ceil(bytes.length / 65_536) }, (_, at) =>
        bytes.subarray(at * 65_536, (at + 1) * 65_536),
      );
      await unharmed(() => {
        for (const socket of sockets) Readable.from([preface, ...pieces]).pipe(socket);
        return Promise.resolve();
      }, 30);
      for (const socket of sockets) socket.destroy();
    });
  }
});

/** Runs on both ports at the same time. */
const legitimate: Record<string, (open: Open) => Promise<void>> = {
  async '3,600 calls that are cancelled within 7 s, with others in between'(open) {
    const session = sessionOver(open);
    const answers: Promise<string>[] = [];
    for (let round = 0; round < 200; round++) {
      const calls = Array.from({ length: 18 }, () => session.request(post('/never')).on('error', () => undefined));
      answers.push(answerOf(session.request(post()).end()));
      await new Promise((resolve) => setTimeout(resolve, 30));
      for (const call of calls) call.close(constants.NGHTTP2_CANCEL);
    }
    assert.deepEqual([...new Set(await Promise.all(answers))], ['ok']);
  },
  async '1,000 calls at once'(open) {
    const session = sessionOver(open);
    const answers = Array.from({ length: atOnce }, () => answerOf(session.request(post('/together')).end()));
    assert.deepEqual([...new Set(await Promise.all(answers))], ['ok']);
  },
  async '50 downloads that are cancelled after their first bytes, and then a call'(open) {
    const session = sessionOver(open);
    for (let count = 0; count < 50; count++) {
      const download = session.request(post('/large')).end();
      await once(
        download.on('error', () => undefined),
        'data',
      );
      download.close(constants.NGHTTP2_CANCEL);
    }
    assert.equal(await answerOf(session.request(post()).end()), 'ok');
  },
  async '12,000 calls without bodies that each extend a window'(open) {
    const peer = new Peer(open(), 'client');
    peer.send(magic, settings());
    const block = requestFor('/empty');
    for (let round = 0; round < 60; round++) {
      const streams = Array.from({ length: 200 }, (_, at) => 2 * (200 * round + at) + 1);
      peer.send(...streams.flatMap((stream) => [headers(stream, block), windowUpdate(stream, 1_000_000)]));
      await peer.whole(streams.at(-1) ?? 0);
      const answers = await Promise.all(streams.map((stream) => peer.whole(stream)));
      assert.ok(answers.every(({ ended }) => ended));
    }
    peer.close();
  },
  async 'downloads whose reader extends two windows for each 4 KB'(open) {
    const peer = new Peer(open(), 'client');
    peer.unread.add(0);
    peer.send(magic, settings());
    let read = 0;
    const length = (): number =>
      [...peer.messages.values()].flatMap(({ body }) => body).reduce((sum, { length: bytes }) => sum + bytes, 0);
    for (let stream = 1; stream < 10; stream += 2) {
      peer.send(headers(stream, requestFor('/large')));
      while (!peer.messages.get(stream)?.ended) {
        const more = await peer.hears('more', () => length() - read || peer.messages.get(stream)?.ended);
        if (more === true) break;
        read += more;
        const updates = Array.from({ length: Math.ceil(more / 4096) }, (_, at) => Math.min(4096, more - at * 4096));
        peer.send(...updates.flatMap((bytes) => [windowUpdate(0, bytes), windowUpdate(stream, bytes)]));
      }
    }
    assert.equal(read, 5 * 8_000_000);
    peer.close();
  },
  async '20,000 small messages both ways, with a ping for every ten'(open) {
    const peer = new Peer(open(), 'client');
    peer.send(magic, settings(), headers(1, requestFor('/echo'), endHeaders));
    const ten = [...Array<Buffer>(10).fill(data(1, 'small')), ping()];
    for (let count = 0; count < 2000; count++) {
      await peer.hears('room', () => peer.credit.left(1) >= 50);
      peer.send(...ten);
    }
    peer.send(data(1, '', endStream));
    const { body, ended } = await peer.whole(1);
    assert.deepEqual([Buffer.concat(body).length, ended, peer.faults], [100_000, true, []]);
    peer.close();
  },
};

describe('heavy but legitimate use of one connection', () => {
  for (const [name, use] of Object.entries(legitimate)) {
    it(name, () => unharmed(async () => void (await Promise.all(Object.values(doors).map(use)))));
  }
});
