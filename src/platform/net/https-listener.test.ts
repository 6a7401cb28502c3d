import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { connect as connectTcp } from 'node:net';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'node:tls';
import { patienceMs } from '#testing/scratch.ts';
import { selfSigned } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { openHttpsListener } from './https-listener.ts';

const { privateKey, privateKeyPem: key } = generateKey();
const { certPem: cert } = selfSigned('test', { privateKey, now: Date.now(), lifetimeMs: 3_600_000 });

test('a change of the protocol with an incomplete body ends the connection, and reaches no handler', async () => {
  let requests = 0;
  const listener = await openHttpsListener({
    listen: '127.0.0.1:0',
    context: { cert, key },
    timeoutMs: 2 * patienceMs,
    most: 10,
    onRequest: async (_, response) => {
      requests++;
      response.destroy();
    },
    onDropped: () => undefined,
    next: '',
  });
  const client = connect({ host: '127.0.0.1', port: listener.address.port, rejectUnauthorized: false });
  const closed = new Promise((resolve) => client.on('error', () => undefined).once('close', resolve));
  client
    .resume()
    .write('POST / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: x\r\nContent-Length: 9\r\n\r\nab');
  await closed;
  await listener.close(0);
  assert.equal(requests, 0);
});

test('a refused change of the protocol ends the connection, even if the client keeps its side open', async () => {
  const { promise: answered, resolve } = Promise.withResolvers<ServerResponse>();
  const listener = await openHttpsListener({
    listen: '127.0.0.1:0',
    context: { cert, key },
    timeoutMs: 2 * patienceMs,
    most: 10,
    onRequest: async (_, response) => {
      resolve(response.writeHead(404).end('no'));
    },
    onDropped: () => undefined,
    next: '',
  });
  const client = connect({
    host: '127.0.0.1',
    port: listener.address.port,
    rejectUnauthorized: false,
    allowHalfOpen: true,
  } as object);
  client.on('error', () => undefined).write('GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n');
  await once(await answered, 'close', { signal: AbortSignal.timeout(patienceMs) });
  assert.match(String(client.read() ?? (await once(client, 'data'))[0]), /^HTTP\/1\.1 404/);
  client.destroy();
  await listener.close(0);
});

test('handshakes continue after the wall clock is set back', async (t) => {
  const listener = await openHttpsListener({
    listen: '127.0.0.1:0',
    context: { cert, key },
    timeoutMs: 2 * patienceMs,
    most: 100,
    onRequest: async () => undefined,
    onDropped: () => undefined,
    next: '',
  });
  t.after(() => listener.close(0));
  const shakeHands = async (): Promise<void> => {
    const client = connect({ host: '127.0.0.1', port: listener.address.port, rejectUnauthorized: false });
    await once(client, 'secureConnect', { signal: AbortSignal.timeout(patienceMs) }).finally(() => client.destroy());
  };

  const nowMs = Date.now();
  const now = t.mock.method(Date, 'now', () => nowMs);
  await shakeHands();
  // Lets the queue become idle.
  await sleep(50);
  now.mock.mockImplementation(() => nowMs - 3_600_000);
  await Promise.all(Array.from({ length: 12 }, shakeHands));
});

test('closing ends a connection whose handshake is not complete', async (t) => {
  const listener = await openHttpsListener({
    listen: '127.0.0.1:0',
    context: { cert, key },
    timeoutMs: 2 * patienceMs,
    most: 10,
    onRequest: async () => undefined,
    onDropped: () => undefined,
    next: '',
  });
  const early = connectTcp(listener.address.port, '127.0.0.1').on('error', () => undefined);
  t.after(() => early.destroy());
  await once(early, 'connect');
  // The server accepts in order, so it has the first connection once the second one is secure.
  const later = connect({ host: '127.0.0.1', port: listener.address.port, rejectUnauthorized: false });
  t.after(() => later.destroy());
  await once(later, 'secureConnect');
  later.on('error', () => undefined);

  await Promise.all([listener.close(0), once(early.resume(), 'close', { signal: AbortSignal.timeout(patienceMs) })]);
});
