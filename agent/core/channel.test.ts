import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { Socket } from 'node:net';
import { test } from 'node:test';
import type { WebSocket } from 'ws';
import { patienceMs } from '#testing/scratch.ts';
import { openHttpsListener } from '#platform/net/https-listener.ts';
import { openChannel } from '#api/agent-client.ts';
import { selfSigned } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { grantChannel } from './channel.ts';

test('a request whose connection has closed is refused at once', async () => {
  const socket = new Socket();
  await new Promise((resolve) => socket.destroy().once('close', resolve));
  await assert.rejects(grantChannel({ socket } as IncomingMessage), /the connection closed/);
});

/** Both sides of a websocket. `begin`: called with the agent's side when that is granted. */
async function open(begin: (granted: WebSocket) => void = () => undefined) {
  const { privateKey, privateKeyPem: keyPem } = generateKey();
  const { certPem, fingerprintSha256 } = selfSigned('test', { privateKey, now: Date.now(), lifetimeMs: 3_600_000 });
  const listener = await openHttpsListener({
    listen: '127.0.0.1:0',
    context: { cert: certPem, key: keyPem },
    timeoutMs: patienceMs,
    most: 10,
    onRequest: async (request) => {
      request.socket.cork();
      begin(await grantChannel(request));
      request.socket.uncork();
    },
    onDropped: () => undefined,
    next: '',
  });
  const server = {
    name: 'the agent',
    host: '127.0.0.1',
    port: listener.address.port,
    certificates: [fingerprintSha256],
  };
  const channel = await openChannel({
    server,
    own: { certPem, keyPem },
    path: '/',
    signal: new AbortController().signal,
  });
  return { channel, close: () => listener.close(0) };
}

test('a message that arrives together with the grant is not lost', async () => {
  const { channel, close } = await open((granted) => granted.on('message', () => granted.send('second')).send('first'));
  channel.send('?');
  const [data] = (await once(channel, 'message')) as [Buffer];
  assert.equal(data.toString(), 'first');
  channel.terminate();
  await close();
});

test('a client that does not read for half an hour, and still sends its pings, loses nothing', async () => {
  const pings = 90;
  const { promise: pinged, resolve: onPinged } = Promise.withResolvers<void>();
  const { channel, close } = await open((granted) => {
    let received = 0;
    granted.on('ping', () => ++received === pings && onPinged()).on('close', () => onPinged());
    for (let sent = 0; sent < 200; sent++) granted.send(Buffer.alloc(100_000));
    granted.send('last');
  });
  const last = new Promise((resolve) => {
    channel.on('message', (data: Buffer) => data.length === 4 && resolve('received'));
    channel.on('close', () => resolve('lost'));
  });
  await once(channel, 'message');
  channel.pause();
  for (let ping = 0; ping < pings; ping++) channel.ping();
  await pinged;
  channel.resume();
  assert.equal(await last, 'received');
  channel.terminate();
  await close();
});
