import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { after, before, test } from 'node:test';
import { type FaultyProxy, startFaultyProxy } from './faulty-proxy.ts';
import { waitFor } from './scratch.ts';

let proxy: FaultyProxy;
const received: string[] = [];
const echo = createServer((socket) => {
  socket.on('error', () => {});
  socket.on('data', (chunk) => {
    received.push(chunk.toString());
    socket.write(chunk);
  });
});

before(async () => {
  await new Promise<void>((resolve) => echo.listen(0, '127.0.0.1', resolve));
  proxy = await startFaultyProxy(`http://127.0.0.1:${(echo.address() as { port: number }).port}`);
});
after(async () => {
  await proxy.close();
  echo.close();
});

async function open(): Promise<Socket> {
  const socket = connect(proxy.port, '127.0.0.1');
  socket.on('error', () => {});
  await once(socket, 'connect');
  return socket;
}

test('the proxy forwards data in both directions, with the configured delay', async () => {
  const socket = await open();
  socket.write('one');
  assert.equal(String((await once(socket, 'data'))[0]), 'one');
  proxy.delayMs = 60;
  const started = performance.now();
  socket.write('two');
  assert.equal(String((await once(socket, 'data'))[0]), 'two');
  assert.ok(performance.now() - started >= 115);
  proxy.delayMs = 0;
  socket.destroy();
  await waitFor('no connection', () => proxy.connections === 0);
});

test('a half-open proxy forwards nothing; after recovery it forwards all data in order', async () => {
  const socket = await open();
  let back = '';
  socket.on('data', (chunk) => (back += chunk.toString()));
  proxy.halfOpen(true);
  const before = received.length;
  socket.write('a');
  proxy.delayMs = 10;
  socket.write('b');
  proxy.delayMs = 0;
  // The proxy accepts a new connection, but forwards nothing either.
  const other = await open();
  assert.equal(received.length, before);
  proxy.halfOpen(false);
  await waitFor('the echo', () => back === 'ab');
  socket.destroy();
  other.destroy();
});

test('if the proxy holds an answer and cuts the connection, the request arrives and the answer is lost', async () => {
  const socket = await open();
  await waitFor('a connection', () => proxy.connections > 0);
  proxy.holdAnswers(true);
  let back = '';
  socket.on('data', (chunk) => (back += chunk.toString()));
  socket.write('request');
  await waitFor('the request', () => received.at(-1) === 'request');
  proxy.cut();
  await waitFor('its end', () => socket.destroyed);
  proxy.holdAnswers(false);
  assert.equal(back, '');
});

test('a refusing proxy resets existing and new connections', async () => {
  const existing = await open();
  await waitFor('a connection', () => proxy.connections > 0);
  proxy.refuse(true);
  await waitFor('its end', () => existing.destroyed);
  const fresh = connect(proxy.port, '127.0.0.1');
  fresh.on('error', () => {});
  await waitFor('its end', () => fresh.destroyed);
  proxy.refuse(false);
  const healed = await open();
  healed.write('x');
  await once(healed, 'data');
  healed.destroy();
});
