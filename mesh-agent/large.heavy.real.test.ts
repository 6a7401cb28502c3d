// Large messages for slow readers, through the real program: they arrive complete, and are not buffered on the way.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, get, type IncomingMessage } from 'node:http';
import { connect, createServer as createHttp2 } from 'node:http2';
import type { Server } from 'node:net';
import { type Readable, Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type RunningEtcd, startEtcd } from '#testing/etcd.ts';
import { freePort, patienceMs } from '#testing/scratch.ts';
import { apps } from './testing/apps.ts';
import { clients } from './testing/clients.ts';
import { Mesh } from './testing/fixture.ts';
import { Program } from './testing/program.ts';
import { Wire } from './testing/wire.ts';

/** More than the program may buffer. LARGE_MB=1024 is the long form. */
const size = Number(process.env['LARGE_MB'] ?? 256) * 1024 * 1024;
const part = Buffer.alloc(256 * 1024, 7);
/** The buffers of a few dozen connections, and uncollected garbage. */
const maxMore = 150 * 1024 * 1024;
/** A reader is slow at first, and then reads everything. */
const slowBytesPerS = 50_000;
const slowMs = 1500;

let mesh: Mesh;
let etcd: RunningEtcd;
let program: Program;
let control: number;
/** To the control port. */
let wire: Wire;

function* parts(): Generator<Buffer> {
  for (let sent = 0; sent < size; sent += part.length) yield part;
}

async function serve(name: string, protocol: 'http' | 'grpc', app: number): Promise<void> {
  const port = await freePort();
  await mesh.service(name, { protocol, ports: { [protocol]: 1 }, traffic: { peer_id: true } });
  // Without a policy, the program passes a request once, without mTLS.
  if (!name.startsWith('local-')) await mesh.policy(name, '*', name, 'strict', true);
  await mesh.instance(name, `${name}-0`, port);
  await mesh.placeIdentity(name);
  await mesh.place({ name, protocol, instances: [{ id: `${name}-0`, app, mesh: port }] });
}

before(async () => {
  [mesh, etcd] = await Promise.all([Mesh.create(), startEtcd()]);
  [mesh.endpoint = ''] = etcd.endpoints;
  const http1: Server = createServer(
    (_req, res) => void pipeline(parts, res.writeHead(200, { 'content-length': size })),
  );
  const http2: Server = createHttp2((_req, res) => void pipeline(parts, res.stream));
  for (const [name, server] of Object.entries({ http1, http2 })) {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    mesh.onClose(() => void server.close());
    const { port } = server.address() as { port: number };
    for (const service of [name, `local-${name}`]) await serve(service, 'http', port);
  }
  const grpc = await apps.grpc();
  mesh.onClose(grpc.close);
  await serve('grpc', 'grpc', grpc.port);
  control = await freePort();
  await mesh.placeIdentity('front');
  await mesh.place({ name: 'front', control });
  wire = await Wire.to(control);
  mesh.onClose(() => wire.close());
  program = await Program.start(mesh);
});

after(async () => {
  await mesh.close();
  await etcd.stop();
});

/** Resolves to the largest growth of the program's memory. */
async function growthDuring(run: () => Promise<void>): Promise<number> {
  const before = program.memoryBytes();
  let most = before;
  const watch = setInterval(() => {
    most = Math.max(most, program.memoryBytes());
  }, 50);
  await run().finally(() => clearInterval(watch));
  return most - before;
}

async function count(body: Readable): Promise<number> {
  const fastAt = performance.now() + slowMs;
  let counted = 0;
  const counter = new Writable({
    write: (bytes: Buffer, _encoding, done) => {
      counted += bytes.length;
      if (performance.now() > fastAt) done();
      else setTimeout(done, (bytes.length / slowBytesPerS) * 1000);
    },
  });
  await pipeline(body, counter);
  return counted;
}

test('a large body for a slow reader arrives complete, with limited memory', async () => {
  for (const host of ['http1', 'local-http1']) {
    const more = await growthDuring(async () => {
      const req = get({ host: '127.0.0.1', port: control, headers: { host }, agent: false });
      assert.equal(await count(((await once(req, 'response')) as [IncomingMessage])[0]), size);
    });
    assert.ok(more < maxMore, `${host}: ${more} bytes more`);
  }
});

test('a large body for a slow reader over HTTP/2: the same', async () => {
  for (const host of ['http2', 'local-http2']) {
    const session = connect(`http://127.0.0.1:${control}`);
    const more = await growthDuring(async () =>
      assert.equal(await count(session.request({ ':authority': host })), size),
    );
    session.destroy();
    assert.ok(more < maxMore, `${host}: ${more} bytes more`);
  }
});

test('twenty gRPC messages of a megabyte for slow readers, twice: complete, with limited memory', async () => {
  const ask = { port: wire.port, service: 'grpc', framing: '', deadlineMs: patienceMs };
  for (let round = 0; round < 2; round++) {
    wire.answers = { kind: 'drip', bytesPerS: slowBytesPerS, pause: sleep };
    const faster = setTimeout(() => {
      wire.answers = { kind: 'pass' };
    }, slowMs);
    const more = await growthDuring(async () => {
      const seen = await Promise.all(Array.from({ length: 20 }, () => clients.grpcUnary(ask)));
      assert.deepEqual([...new Set(seen)], ['whole']);
    });
    clearTimeout(faster);
    assert.ok(more < maxMore, `${more} bytes more`);
  }
});
