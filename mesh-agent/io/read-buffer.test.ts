import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { reusedReadBuffer } from './read-buffer.ts';

test('a connection gets a large buffer only after a large message', async (t) => {
  const server = createServer((peer) => peer.pipe(peer));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => void server.close());
  const onread = reusedReadBuffer(() => socket);
  const socket: Socket = connect({ host: '127.0.0.1', port: (server.address() as AddressInfo).port, onread });
  t.after(() => socket.destroy());
  const bufferBytes = (): number => (onread.buffer as () => Uint8Array)().length;

  socket.write('ping');
  await once(socket, 'readable');
  assert.deepEqual([String(socket.read()), bufferBytes()], ['ping', 4096]);

  const message = Buffer.alloc(1_000_000, 'large');
  assert.ok(message.equals(await buffer(socket.end(message))));
  assert.equal(bufferBytes(), 65_536);
});
