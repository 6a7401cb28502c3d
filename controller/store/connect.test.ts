import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { startChainfire } from '#chainfire/testing/subjects.ts';
import { keyOf, leaderKey } from '#model/core/keys.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { TlsPin } from '#store/tls-pin.ts';
import { openOwnStore } from './connect.ts';

test('a controller configured with http uses TLS, and names https endpoints to agents, once its store has used TLS', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'photoncloud-controller-'));
  const endpoints = async (): Promise<readonly string[]> => {
    const cluster = { cluster_id: 'demo', endpoints: ['http://127.0.0.1:1'] };
    const opened = openOwnStore(cluster, { authorities: undefined, directory, log: new TestLog() });
    await opened.users.close();
    await opened.store.close();
    return opened.endpoints();
  };
  try {
    assert.deepEqual(await endpoints(), ['http://127.0.0.1:1']);
    new TlsPin(directory, 'demo').set();
    assert.deepEqual(await endpoints(), ['https://127.0.0.1:1']);
  } finally {
    await rm(directory, { recursive: true });
  }
});

test('with a newer format, the store of a controller accepts only the record of that controller; with an older one, nothing', async (t) => {
  const server = await startChainfire();
  const cluster = { cluster_id: 'demo', endpoints: [server.url] };
  const { store, users } = openOwnStore(cluster, { authorities: undefined, directory: undefined, log: new TestLog() });
  const operator = openEtcd(cluster);
  t.after(async () => {
    await Promise.all([users.close(), store.close(), operator.close()]);
    await server.stop();
  });
  const put = (key: string) => store.transact([], [{ type: 'put', key, value: '{}' }]);
  await put(keyOf('demo', 'node', 'a'));
  await operator.transact([], [{ type: 'put', key: keyOf('demo', 'cluster'), value: '{"format":99}' }]);
  for (const key of [keyOf('demo', 'node', 'b'), leaderKey('demo')])
    await assert.rejects(put(key), { code: 'store_unsupported' });
  assert.ok((await put(keyOf('demo', 'controller', 'c-1'))).succeeded);
  await operator.transact([], [{ type: 'put', key: keyOf('demo', 'cluster'), value: '{"format":2}' }]);
  await assert.rejects(put(keyOf('demo', 'controller', 'c-1')), { code: 'store_unsupported' });
});
