import assert from 'node:assert/strict';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { PhotonError } from '#model/core/errors.ts';
import { startListening } from './listen.ts';

test('an address in use is port_taken, with the address and the advice', async (t) => {
  const first = createServer();
  const second = createServer();
  t.after(() => first.close());
  await startListening(first, { host: '127.0.0.1', port: 0 }, { where: 'first' });
  const { port } = first.address() as AddressInfo;
  await assert.rejects(
    startListening(second, { host: '127.0.0.1', port }, { where: 'here', next: 'Free it' }),
    (thrown: PhotonError) => {
      assert.ok(thrown instanceof PhotonError);
      assert.deepEqual([thrown.code, thrown.where, thrown.next], ['port_taken', 'here', 'Free it']);
      return true;
    },
  );
});

test('a failed accept without file descriptors does not end the server', async (t) => {
  const server = createServer();
  t.after(() => server.close());
  await startListening(server, { host: '127.0.0.1', port: 0 }, {});
  server.emit('error', Object.assign(new Error('accept EMFILE'), { code: 'EMFILE' }));
  assert.ok(server.listening);
});
