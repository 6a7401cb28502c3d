// Clients that violate the protocol or send too much: the server continues, its memory is limited, and other clients
// are not affected. FUZZ_S sets how long random input is sent.
import assert from 'node:assert/strict';
import { connect, type Socket } from 'node:net';
import { after, before, test } from 'node:test';
import { seed } from '#model/testing/seed.ts';
import { createScratch, freePort, type Program, type Scratch } from '#testing/scratch.ts';
import { readFileSync } from 'node:fs';
import { Client } from './testing/client.ts';
import { answering, startChainfireProgram } from './testing/subjects.ts';
import { frame, frameHead, frameTypes, headLength, preface } from '#http2/frames.ts';
import { headerBlock } from '#http2/hpack.ts';
import * as wire from './wire/etcd.ts';
import type { Message } from './wire/protobuf.ts';

const fuzzS = Number(process.env['FUZZ_S'] ?? 3);

let scratch: Scratch;
let program: Program;
let port: number;
let neighbour: Client;

before(async () => {
  scratch = await createScratch('chainfire-hostile');
  port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  program = startChainfireProgram(scratch, url);
  neighbour = await answering(url);
});

after(async () => {
  neighbour.close();
  await scratch.close();
});

/** The server's own memory in MiB. Pages of its database file do not count: the kernel decides how many stay mapped. */
function memory(): number {
  const status = readFileSync(`/proc/${program.pid}/status`, 'utf8');
  return Number(/^RssAnon:\s+(\d+)/m.exec(status)?.[1]) / 1024;
}

/** Another client is answered while the hostile connections are open. */
async function checkOthers(): Promise<void> {
  await neighbour.call('KV/Put', wire.PutRequest, wire.PutResponse, { key: Buffer.from('a') });
  assert.ok(program.running(), program.log().slice(-2000));
}

/** A raw connection that ignores errors. */
function open(): Socket {
  const socket = connect(port, '127.0.0.1');
  socket.on('error', () => undefined);
  return socket;
}

/** Random numbers in [0, 1), the same for the same seed. */
function numbers(from: number): () => number {
  let state = from;
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return state / 2 ** 32;
  };
}

test(`random bytes and invalid frames for ${fuzzS} s`, async () => {
  const next = numbers(seed);
  const below = (most: number): number => Math.floor(next() * most);
  const noise = (length: number): Buffer => Buffer.from(Array.from({ length }, () => below(256)));
  const block = headerBlock({ ':method': 'POST', ':path': '/etcdserverpb.KV/Txn', 'content-type': 'application/grpc' });
  const randomFrame = (): Buffer => {
    const payload = next() < 0.4 ? block : noise(below(200));
    const bytes = frame(below(12), below(256), next() < 0.5 ? 2 * below(8) + 1 : below(2 ** 31), payload.length);
    payload.copy(bytes, headLength);
    // Some frames claim to be longer than they are.
    if (next() < 0.1) bytes.writeUIntBE(below(2 ** 24), 0, 3);
    return bytes;
  };
  // Counts rounds, about 30 a second, so that a seed gives the same input on every machine.
  for (let round = 0; round < 30 * fuzzS; round++) {
    const sockets = Array.from({ length: 20 }, () => {
      const socket = open();
      if (next() < 0.9) socket.write(preface);
      for (let at = below(30); at > 0; at--) socket.write(next() < 0.8 ? randomFrame() : noise(below(3000)));
      return socket;
    });
    await checkOthers();
    for (const socket of sockets) socket.destroy();
  }
  assert.ok(memory() < 350, `${memory()} MiB`);
});

/** A frame with a block of header fields. */
function headers(
  id: number,
  flags: number,
  fields: Record<string, string> = { ':method': 'POST', ':path': '/etcdserverpb.KV/Put' },
): Buffer {
  const block = headerBlock(fields);
  const bytes = frame(frameTypes.headers, flags, id, block.length);
  block.copy(bytes, headLength);
  return bytes;
}

test('floods of pings, settings and resets, and endless header blocks', async () => {
  const floods: ((at: number) => Buffer)[] = [
    () => frame(frameTypes.ping, 0, 0, 8),
    () => frame(frameTypes.settings, 0, 0, 0),
    (at) => Buffer.concat([headers(2 * at + 1, 4), frame(frameTypes.reset, 0, 2 * at + 1, 4)]),
    (at) => (at === 0 ? headers(1, 0) : frame(frameTypes.continuation, 0, 1, 100)),
  ];
  for (const flood of floods) {
    const socket = open();
    socket.write(preface);
    // A client that floods the server reads nothing.
    socket.pause();
    for (let at = 0; at < 50_000 && !socket.destroyed; at += 1000) {
      socket.write(Buffer.concat(Array.from({ length: 1000 }, (_, offset) => flood(at + offset))));
      await checkOthers();
    }
    socket.destroy();
  }
  assert.ok(memory() < 350, `${memory()} MiB`);
});

test('a request with several end flags is done once and leaves nothing behind', async () => {
  for (let round = 0; round < 3; round++) {
    const socket = open();
    const body = Buffer.alloc(900_000);
    body.writeUInt32BE(2_000_000, 1);
    const begin = headers(1, 4, { ':method': 'POST', ':path': '/etcdserverpb.Watch/Watch' });
    socket.write(Buffer.concat([preface, frame(frameTypes.settings, 0, 0, 0), begin]));
    for (let at = 0; at < body.length; at += 16_000) {
      const piece = body.subarray(at, at + 16_000);
      socket.write(Buffer.concat([frameHead(frameTypes.data, 0, 1, piece.length), piece]));
    }
    socket.end(Buffer.concat(Array.from({ length: 400 }, () => headers(1, 5, { x: 'y' }))));
    await new Promise((resolve) => socket.once('close', resolve).resume());
  }
  const large = { key: Buffer.from('large'), value: Buffer.alloc(1_000_000) };
  for (let at = 0; at < 40; at++) await neighbour.call('KV/Put', wire.PutRequest, wire.PutResponse, large);
});

test('a thousand connections, ten thousand watches, and a client that never reads', async () => {
  const watcher = new Client(`http://127.0.0.1:${port}`);
  const all = watcher.open('Watch/Watch', wire.WatchRequest, wire.WatchResponse);
  for (let at = 0; at < 10_000; at++) all.send({ create_request: { key: Buffer.from(`watched/${at % 100}`) } });
  for (let at = 0; at < 10_000; at++) assert.ok((await all.next()).created);
  const deaf = new Client(`http://127.0.0.1:${port}`);
  const unread = deaf.open('Watch/Watch', wire.WatchRequest, wire.WatchResponse);
  unread.send({ create_request: { key: Buffer.from('large') } });
  await unread.next();
  unread.stream.pause();
  const idle = Array.from({ length: 1000 }, () => open());
  for (const socket of idle) socket.write(preface);
  for (let at = 0; at < 200; at++) {
    await neighbour.call('KV/Put', wire.PutRequest, wire.PutResponse, {
      key: Buffer.from('large'),
      value: Buffer.alloc(1_000_000, at),
    });
  }
  await neighbour.call('KV/Put', wire.PutRequest, wire.PutResponse, { key: Buffer.from('watched/7') });
  for (let at = 0; at < 100; at++) assert.equal((await all.next()).events.length, 1);
  await checkOthers();
  assert.ok(memory() < 310, `${memory()} MiB`);
  // The client reads again: no event was lost in the meantime.
  unread.stream.resume();
  for (let seen = 0; seen < 200;) seen += (await unread.next()).events.length;
  for (const socket of idle) socket.destroy();
  watcher.close();
  deaf.close();
});

test('a response of 280 MB takes little memory, and a response that is longer than clients accept is refused', async () => {
  const asking = new Client(`http://127.0.0.1:${port}`);
  const key = Buffer.from('large');
  await asking.call('KV/Put', wire.PutRequest, wire.PutResponse, { key, value: Buffer.alloc(1_400_000) });
  const hundred = { request_txn: { success: Array.from({ length: 100 }, () => ({ request_range: { key } })) } };
  const ask = (hundreds: number) =>
    asking.call('KV/Txn', wire.TxnRequest, wire.TxnResponse, {
      success: Array.from({ length: hundreds }, () => hundred),
    });
  const before = memory();
  let most = 0;
  const looking = setInterval(() => (most = Math.max(most, memory())), 10);
  try {
    assert.equal((await ask(2)).responses.length, 2);
    assert.ok(most < before + 300, `${before} MiB, then ${most} MiB`);
    await assert.rejects(ask(16), /^Error: 8: grpc: trying to send message larger than max/);
    assert.ok(most < before + 300, `${before} MiB, then ${most} MiB`);
  } finally {
    clearInterval(looking);
    asking.close();
  }
});

test('a transaction with a million fields or endless nesting is refused before it is decoded completely', async () => {
  const raw = (bytes: Buffer): Message<object> => ({
    ...wire.Nothing,
    write: (_, writer) => void writer.uint32(0x12).bytes(bytes),
  });
  const ask = (op: Buffer) => neighbour.call('KV/Txn', raw(op), wire.TxnResponse, {});
  await assert.rejects(ask(Buffer.alloc(2_000_000, '0a00', 'hex')), /^Error: 13: .*the message has too many fields/);
  await assert.rejects(ask(Buffer.alloc(2_000_000, 0x7b)), /^Error: 13: .*maximum nesting depth exceeded/);
  await checkOthers();
});

test('the built program keeps all 64 bits of a lease id', async () => {
  const ID = 2n ** 63n - 15n;
  assert.equal(
    (await neighbour.call('Lease/LeaseGrant', wire.LeaseGrantRequest, wire.LeaseGrantResponse, { ID, TTL: 600 })).ID,
    ID,
  );
});
