import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2';
import { connect as connectTcp } from 'node:net';
import { Duplex } from 'node:stream';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { selfSigned } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { maxStreams } from './http2-sessions.ts';
import { type HttpsOptions, openHttpsListener } from './https-listener.ts';

const { privateKey, privateKeyPem: key } = generateKey();
const { certPem: cert } = selfSigned('test', { privateKey, now: Date.now(), lifetimeMs: 3_600_000 });
const ignore = (): void => undefined;
const closed = (emitter: ClientHttp2Session | ClientHttp2Stream | TLSSocket) =>
  new Promise((resolve) => emitter.once('close', resolve));

/** A listener that answers nothing by itself. */
async function start(t: TestContext, options: Partial<HttpsOptions> = {}) {
  const asked: { request: IncomingMessage; response: ServerResponse }[] = [];
  const listener = await openHttpsListener({
    listen: '127.0.0.1:0',
    context: { cert, key },
    timeoutMs: 2 * patienceMs,
    most: 10_000,
    offersHttp2: true,
    onRequest: async (request, response) => void asked.push({ request, response }),
    onDropped: ignore,
    next: '',
    ...options,
  });
  t.after(() => listener.close(0));
  const dial = (more: object = {}): TLSSocket => {
    const socket = connectTls({
      ...listener.address,
      rejectUnauthorized: false,
      ALPNProtocols: ['h2'],
      cert,
      key,
      ...more,
    });
    t.after(() => socket.destroy());
    return socket.on('error', ignore);
  };
  const open = (more?: object) => connect('https://test', { createConnection: () => dial(more) }).on('error', ignore);
  return { listener, asked, dial, open, nth: (at: number) => waitFor(`request ${at}`, () => asked[at]) };
}

const ask = (session: ClientHttp2Session, headers = {}) =>
  session.request({ ':path': '/', ...headers }).on('error', ignore);

function frame(type: number, flags: number, stream: number, payload: number[] = []): Buffer {
  const head = Buffer.from([0, 0, payload.length, type, flags, 0, 0, 0, 0]);
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, Buffer.from(payload)]);
}

const preface = Buffer.concat([Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'), frame(4, 0, 0)]);
/** `GET https://a/`, or a POST whose body follows. */
const headers = (stream: number, isPost = false) =>
  frame(1, isPost ? 4 : 5, stream, [isPost ? 0x83 : 0x82, 0x87, 0x84, 0x01, 1, 0x61]);
const streamIds = (count: number) => Array.from({ length: count }, (_, at) => 2 * at + 1);

test('a destroyed response is an error for its client, and other streams continue', async (t) => {
  const { nth, open } = await start(t);
  const session = open();
  const cut = ask(session);
  const whole = ask(session);
  const first = await nth(0);
  const second = await nth(1);
  first.response.write('half');
  await once(cut, 'response');
  first.response.destroy();
  await assert.rejects(text(cut), /INTERNAL_ERROR/);
  second.response.end('all');
  assert.equal(await text(whole), 'all');
});

test('after a reset, the body is an error, and the request still has its address and certificate', async (t) => {
  const { dial, nth } = await start(t);
  const client = dial();
  client.write(Buffer.concat([preface, headers(1, true), frame(0, 0, 1, [0x31])]));
  const { request, response } = await nth(0);
  client.write(frame(3, 0, 1, [0, 0, 0, 8]));
  await Promise.all([assert.rejects(text(request), /aborted/), once(response, 'close')]);
  assert.deepEqual([response.destroyed, request.socket.remoteAddress], [true, '127.0.0.1']);
  assert.ok((request.socket as TLSSocket).getPeerCertificate().raw);
});

test('a flood of reset requests ends the session', async (t) => {
  const { asked, dial } = await start(t);
  let received = Buffer.alloc(0);
  const client = dial().on('data', (chunk: Buffer) => (received = Buffer.concat([received, chunk])));
  client.write(
    Buffer.concat([preface, ...streamIds(900).flatMap((id) => [headers(id), frame(3, 0, id, [0, 0, 0, 8])])]),
  );
  await waitFor('GOAWAY', () => received.includes(frame(7, 0, 0).subarray(3)));
  assert.ok(asked.length < 900, `${asked.length} requests`);
});

test('a client that ignores the limit of streams gets no more', async (t) => {
  const { asked, dial, nth } = await start(t);
  const client = dial().resume();
  client.write(Buffer.concat([preface, ...streamIds(maxStreams + 50).map((id) => headers(id))]));
  await nth(maxStreams - 1);
  await closed(client.end());
  assert.equal(asked.length, maxStreams);
});

test('large headers are refused', async (t) => {
  const { asked, open } = await start(t);
  const session = open();
  await once(session, 'remoteSettings');
  await new Promise((resolve) => session.ping(resolve));
  await closed(ask(session, { large: 'a'.repeat(9000) }));
  assert.equal(asked.length, 0);
});

test('a slow body ends its stream, a long response does not, and pings keep no idle connection open', async (t) => {
  const dropped: string[] = [];
  const { dial, nth, open } = await start(t, { timeoutMs: patienceMs, onDropped: (_, reason) => dropped.push(reason) });
  // Collects the listener's timers, to fire them early.
  const timers: (() => void)[] = [];
  const real = setTimeout;
  t.mock.method(globalThis, 'setTimeout', (callback: () => void, ms: number) => {
    if (ms === patienceMs) timers.push(callback);
    return real(callback, ms);
  });
  const busy = open();
  const pinging = dial({ allowHalfOpen: true });
  const slow = ask(busy, { ':method': 'POST' });
  const long = ask(busy, { ':method': 'POST' }).end('body');
  const { request, response } = await nth(1);
  await Promise.all([text(request), once(pinging, 'data')]);
  pinging.write(preface);
  for (const fire of timers.splice(0)) for (const _ of [1, 2]) fire();
  await closed(slow);
  assert.equal(dropped[0], 'request_timeout');
  await waitFor(
    'the idle connection to end',
    () => pinging.destroyed || void pinging.write(frame(6, 0, 0, [0, 0, 0, 0, 0, 0, 0, 0])),
  );
  response.end('late');
  assert.equal(await text(long), 'late');
});

test('a handshake that ends after its time gets no session, and its connection is closed', async (t) => {
  const timedOut = Promise.withResolvers<string>();
  const { listener } = await start(t, { timeoutMs: 200, onDropped: (_, reason) => timedOut.resolve(reason) });
  const line = connectTcp(listener.address).on('error', ignore);
  let writes = 0;
  // Passes the ClientHello at once, and holds the rest of the handshake back.
  const slow = new Duplex({
    read: ignore,
    write: (chunk: Buffer, _, done) => {
      void Promise.resolve(writes++ > 0 && timedOut.promise).then(() => line.write(chunk));
      done();
    },
  });
  line.on('data', (chunk: Buffer) => slow.push(chunk));
  let received = '';
  const client = connectTls({ socket: slow, rejectUnauthorized: false, ALPNProtocols: ['h2'] }).on('error', ignore);
  client.on('data', (chunk: Buffer) => (received += chunk.toString()));
  await new Promise((resolve) => line.once('close', resolve));
  assert.deepEqual([await timedOut.promise, received], ['ERR_TLS_HANDSHAKE_TIMEOUT', '']);
});

test('streams take room as connections do, and those of strangers do not displace those of a known client', async (t) => {
  const { listener, nth, open } = await start(t, { most: 10 });
  const known = open();
  const streams = Array.from({ length: 8 }, () => ask(known));
  const { request, response } = await nth(7);
  listener.know(request.socket, 'anna');
  const stranger = open({ localAddress: '127.0.0.2' });
  for (let at = 0; at < 10; at++) ask(stranger);
  await closed(stranger);
  response.end('still here');
  assert.equal(await text(streams[7] ?? assert.fail()), 'still here');
});

test('closing lets open requests end, and ends the rest after the grace', async (t) => {
  const patient = await start(t);
  const session = patient.open();
  const stream = ask(session);
  const { response } = await patient.nth(0);
  const closing = patient.listener.close(2 * patienceMs);
  await once(session, 'goaway');
  response.end('done');
  assert.equal(await text(stream), 'done');
  await closing;
  const hasty = await start(t);
  ask(hasty.open());
  const { response: unfinished } = await hasty.nth(0);
  await Promise.all([once(unfinished, 'close'), hasty.listener.close(0)]);
});
