import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { diskFiles } from '#platform/system/files.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { pathsOf } from '#agent/config/config.ts';
import { readStorePlace, writeStorePlace } from '#agent/store/persisted-state.ts';
import { openOwnStore } from './store.ts';
import type { AgentConfig } from '#agent/config/config.ts';
import { TlsPin } from '#store/tls-pin.ts';

test('the new address of a moved store is kept over restarts, until the configuration changes', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-agent-'));
  const read = (configured: string[]) =>
    readStorePlace(new StateFiles(diskFiles, new TestLog(), Date.now), pathsOf(dir), configured);
  try {
    const configured = ['http://10.0.0.1:2379', 'http://10.0.0.2:2379'];
    assert.deepEqual(await read(configured), configured);
    await writeStorePlace(diskFiles, pathsOf(dir), configured, ['https://10.0.0.1:2379']);
    assert.deepEqual(await read(configured), ['https://10.0.0.1:2379']);
    assert.deepEqual(await read(['http://10.0.0.9:2379']), ['http://10.0.0.9:2379']);
  } finally {
    await rm(dir, { recursive: true });
  }
});

test('without its saved state, an agent configured with http still uses TLS', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-agent-'));
  const plain = ['http://127.0.0.1:1'];
  const secure = ['https://127.0.0.1:1'];
  const log = new TestLog();
  const interfaces = { log, files: new StateFiles(diskFiles, log, Date.now) };
  const endpoints = async (): Promise<readonly string[]> => {
    const config = { data_dir: dir, cluster: { cluster_id: 'demo', endpoints: plain } } as unknown as AgentConfig;
    const { store, storeEndpoints } = await openOwnStore(
      config,
      () => Promise.reject(new Error('none')),
      undefined,
      interfaces,
    );
    await store.close();
    return storeEndpoints();
  };
  try {
    assert.deepEqual(await endpoints(), plain);
    new TlsPin(dir, 'demo').set();
    await writeStorePlace(diskFiles, pathsOf(dir), plain, secure);
    await rm(join(dir, 'state'), { recursive: true });
    assert.deepEqual(await endpoints(), secure);
  } finally {
    await rm(dir, { recursive: true });
  }
});
