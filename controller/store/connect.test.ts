import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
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
