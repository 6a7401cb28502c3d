// Bytes that wait in HTTP/1 and in forwarded connections: unread ones count for the client that caused them. On streams
// in memory, as the buffers of the kernel differ.
import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { after, test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { Backlog } from '#http2/backlog.ts';
import { defaultLimits } from '#mesh-agent/io/limits.ts';
import { splice } from '#mesh-agent/io/splice.ts';
import { writeRequestHead } from './message-head.ts';
import { Pool } from './pool.ts';
import { exchange } from './proxy-request.ts';
import { noneDropped } from './reserved-headers.ts';
import { Http1Front } from './server.ts';

const highWaterMark = 16_384;
const body = Buffer.alloc(50_000);

/** A connection whose peer reads nothing until `read` is called. */
class Unread extends Duplex {
  writtenBytes = 0;
  #waiting: (() => void) | undefined;
  #isRead = false;

  constructor() {
    super({ highWaterMark, allowHalfOpen: true });
    all.push(this);
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.writtenBytes += chunk.length;
    if (this.#isRead) done();
    else this.#waiting = done;
  }

  readAll(): void {
    this.#isRead = true;
    this.#waiting?.();
  }
}

const all: Unread[] = [];
after(() => {
  for (const connection of all) connection.destroy();
});

const clock = new SimulatedClock();
/** Streams in memory need no time, only turns of the event loop. */
const turn = (): Promise<void> => clock.advance(0);

/** An HTTP/1 request from `near` to `far`. */
async function ask(backlog: Backlog, head: string): Promise<{ near: Unread; far: Unread }> {
  const near = new Unread();
  const far = new Unread();
  const pool = new Pool({
    connect: () => Promise.resolve(far as unknown as Socket),
    idleMs: 1000,
    clock,
    limits: defaultLimits,
  });
  const front = new Http1Front(
    async (downstream, request) => {
      const options = {
        dropFromAnswer: noneDropped,
        closeAfter: () => false,
        headTimeoutMs: 60_000,
        splice: defaultLimits,
        clock,
      };
      await exchange({ ...options, downstream, request, head: writeRequestHead(request, request.target, ''), pool });
    },
    { clock, limits: defaultLimits, keepAliveMs: 60_000 },
  );
  front.take(near, backlog);
  near.push(head);
  await turn();
  return { near, far };
}

test('an unread request counts until the app reads it', async () => {
  const backlog = new Backlog(1_000_000, clock);
  const { near, far } = await ask(backlog, 'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 50000\r\n\r\n');
  near.push(body);
  await turn();
  assert.ok(backlog.bytes >= body.length, `${backlog.bytes} bytes`);
  far.readAll();
  await turn();
  assert.equal(backlog.bytes, 0);
  near.destroy();
});

test('an unread response counts until the client disconnects', async () => {
  const backlog = new Backlog(1_000_000, clock);
  const { near, far } = await ask(backlog, 'GET / HTTP/1.1\r\nHost: a\r\n\r\n');
  far.readAll();
  far.push(`HTTP/1.1 200 OK\r\nContent-Length: 50000\r\n\r\n${body.toString()}`);
  await turn();
  assert.ok(backlog.bytes >= body.length, `${backlog.bytes} bytes`);
  near.destroy();
  await turn();
  assert.equal(backlog.bytes, 0);
});

/** Returns a full TLS record with the start of a longer response. */
const firstRecord = (): string => 'HTTP/1.1 200 OK\r\ncontent-length: 900000\r\n\r\n'.padEnd(16_384, 'x');

test('full TLS records wait for the end of the turn, and for at most one read', async () => {
  const { near, far } = await ask(new Backlog(1_000_000, clock), 'GET / HTTP/1.1\r\nHost: a\r\n\r\n');
  near.readAll();
  far.push(firstRecord());
  assert.equal(near.writtenBytes, 0);
  await turn();
  assert.equal(near.writtenBytes, 16_384);

  for (let count = 0; count < 4; count++) far.push(Buffer.alloc(16_384));
  assert.equal(near.writtenBytes, 5 * 16_384);
  near.destroy();
});

test('a response that breaks off in the turn of its first record has begun for the client', async () => {
  const { near, far } = await ask(new Backlog(1_000_000, clock), 'GET / HTTP/1.1\r\nHost: a\r\n\r\n');
  near.readAll();
  far.push(firstRecord());
  far.destroy();
  await turn();
  assert.deepEqual([near.writtenBytes, near.destroyed], [16_384, true]);
});

test('after a switch of protocols whose head fills a TLS record, each byte is forwarded once', async () => {
  const upgrade = 'Connection: upgrade\r\nUpgrade: websocket\r\n';
  const { near, far } = await ask(new Backlog(1_000_000, clock), `GET / HTTP/1.1\r\nHost: a\r\n${upgrade}\r\n`);
  for (const side of [near, far]) side.readAll();
  far.push(`HTTP/1.1 101 Switching Protocols\r\n${upgrade}Padding: `.padEnd(16_384, 'x'));
  far.push('\r\n\r\n');
  await turn();

  for (const side of [near, far]) side.writtenBytes = 0;
  for (const side of [near, far]) side.push(body);
  await turn();
  assert.deepEqual([near.writtenBytes, far.writtenBytes], [body.length, body.length]);
  near.destroy();
});

test('above the limit of a client, a forwarded connection ends, and those of other clients stay', async () => {
  const whole = new Backlog(1_000_000, clock);
  const ended: string[] = [];
  const backlogs = ['greedy', 'honest'].map((client) => {
    const backlog = new Backlog(120_000, clock, whole);
    for (let count = 0; count < (client === 'greedy' ? 3 : 1); count++) {
      const near = new Unread();
      void splice(near, new Unread(), { ...defaultLimits, backlog, clock }).then(({ end }) =>
        ended.push(`${client} ${end}`),
      );
      near.push(body);
    }
    return backlog;
  });
  await turn();
  assert.deepEqual(ended, ['greedy reset']);
  assert.deepEqual(
    [...backlogs, whole].map(({ bytes }) => bytes),
    [100_000, 50_000, 150_000],
  );
});

test('a response may trickle for longer than idleMs, and is cut after idleMs without a byte', async () => {
  const { near, far } = await ask(new Backlog(1_000_000, clock), 'GET / HTTP/1.1\r\nHost: a\r\n\r\n');
  for (const connection of [near, far]) connection.readAll();
  for (const part of ['HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n', 'a', 'b']) {
    far.push(part);
    await clock.advance(defaultLimits.idleMs - 1);
  }
  assert.deepEqual([near.destroyed, far.destroyed], [false, false]);
  await clock.advance(1);
  assert.deepEqual([near.destroyed, far.destroyed], [true, true]);
});

test('a request may trickle for longer than idleMs, and is cut after idleMs without a byte', async () => {
  const { near, far } = await ask(
    new Backlog(1_000_000, clock),
    'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n',
  );
  far.readAll();
  for (const part of 'abc') {
    near.push(part);
    await clock.advance(defaultLimits.idleMs - 1);
  }
  assert.equal(far.destroyed, false);
  await clock.advance(1);
  assert.equal(far.destroyed, true);
});
