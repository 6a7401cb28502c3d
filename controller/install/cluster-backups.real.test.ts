// The backups of a cluster and of its restored copy in one repository, with real restic.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { copyFileSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { type TestContext, test } from 'node:test';
import { startTestApi } from '#controller/api/users/testing/api.ts';
import { condaProgram } from '#testing/real-parts.ts';
import { createScratch } from '#testing/scratch.ts';
import { targetSecret } from '#model/backups/backups.ts';
import type { ClusterMeta } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { foldersAfterRestore } from '#plan/backups/repository.ts';
import { damages, flipByte } from '#platform/system/testing/damage.ts';
import { readClusterBackups, sendClusterBackup } from '#store/secrets/cluster-backups.ts';

async function targetOn(t: TestContext) {
  const api = await startTestApi();
  const scratch = await createScratch('cluster-backups');
  const path = process.env['PATH'];
  t.after(() => Promise.all([api.close(), scratch.close()]));
  t.after(() => (process.env['PATH'] = path));
  process.env['PATH'] = `${dirname(condaProgram('restic'))}:${path}`;
  const { clusterId, store } = api;
  const { vault } = api.apis[0] ?? assert.fail();
  const storage = { type: 'directory', location: `${scratch.dir}/far` } as const;
  mkdirSync(storage.location);
  await vault.put({ ...targetSecret('far'), value: Buffer.from('{}') }, 'operator', false);
  await api.put(keyOf(clusterId, 'backup-target', 'far'), { name: 'far', storage, created_at: timestamp(0) });

  const original: ClusterMeta = {
    cluster_id: clusterId,
    environment: 'dev',
    created_at: timestamp(0),
    uid: '5f0c1a2e',
  };
  const send = async (meta: ClusterMeta, text: string, { isDaily = true, disk = 'first' } = {}): Promise<void> => {
    await api.put(keyOf(clusterId, 'cluster'), meta);
    writeFileSync(`${scratch.dir}/file`, Buffer.concat([Buffer.from(`${text} `), randomBytes(200_000)]));
    const daily = isDaily && { daily: { keep: 7, savedFile: `${scratch.dir}/${disk}`, onKept: () => undefined } };
    await sendClusterBackup(
      { clusterId, store, vault, target: 'far', signal: t.signal, ...daily },
      `${scratch.dir}/file`,
    );
  };
  const read = async () => {
    const texts: string[] = [];
    const warnings: string[] = [];
    const options = { signal: t.signal, mayRepair: true, warn: (text: string) => void warnings.push(text) };
    for await (const { file, origin, rivals } of readClusterBackups(storage, {}, options))
      texts.push(`${String(file).split(' ')[0]} ${origin.slice(-8)} ${rivals.length}`);
    return { texts, warnings };
  };
  const cloneDisk = (): void => copyFileSync(`${scratch.dir}/first`, `${scratch.dir}/clone`);
  return { original, send, read, cloneDisk, dir: `${storage.location}/_cluster` };
}

function copyOf(meta: ClusterMeta, more: Partial<ClusterMeta['restore']> = {}): ClusterMeta {
  const now = timestamp(Date.now());
  const folders = foldersAfterRestore(meta, 'aaaaaaaa');
  return { ...meta, restore: { backup_at: now, restored_at: now, confirmed: true, ...folders, ...more } };
}

test('a restored copy deletes the backups of the original only on request, and never while that one runs', async (t) => {
  const { original, read, send } = await targetOn(t);
  await send(original, 'original');
  await send(copyOf(original), 'copy');
  assert.deepEqual((await read()).texts, ['copy 5f0c1a2e 1', 'original 5f0c1a2e 1']);

  const deleting = copyOf(original, { deletes_inherited: true });
  await send(original, 'later');
  await send(deleting, 'copy');
  assert.deepEqual((await read()).texts, ['copy 5f0c1a2e 1', 'later 5f0c1a2e 1']);

  await send(copyOf(original, { deletes_inherited: true }), 'alone');
  assert.deepEqual((await read()).texts, ['alone 5f0c1a2e 0']);
});

test('a clone of the machine has the same records, and each deletes only the backups that it has saved', async (t) => {
  const { cloneDisk, dir, original, send } = await targetOn(t);
  const snapshots = (): string[] => readdirSync(`${dir}/snapshots`);
  await send(original, 'common');
  cloneDisk();
  await send(original, 'original');
  const [ofOriginal = '', ...others] = snapshots();
  assert.deepEqual(others, []);

  await send(original, 'clone', { disk: 'clone' });
  await send(original, 'clone', { disk: 'clone' });
  assert.deepEqual([snapshots().length, snapshots().includes(ofOriginal)], [2, true]);
});

test('a damaged index stops neither a restore nor the next backup, and a damaged snapshot only itself', async (t) => {
  const { dir, original, read, send } = await targetOn(t);
  await send(original, 'first');
  damages['a flipped byte in an index'](dir);
  assert.deepEqual(await read(), { texts: ['first 5f0c1a2e 0'], warnings: [] });

  damages['a flipped byte in an index'](dir);
  damages['a flipped byte in a snapshot'](dir);
  await send(original, 'second');
  const { texts, warnings } = await read();
  assert.deepEqual([texts, warnings.length, readdirSync(`${dir}/snapshots`).length], [['second 5f0c1a2e 0'], 1, 2]);
});

test('after a flipped byte in the newest backup, a restore takes the previous one, and says so', async (t) => {
  const { dir, original, read, send } = await targetOn(t);
  const largePacks = (): string[] =>
    readdirSync(`${dir}/data`, { recursive: true, encoding: 'utf8' })
      .map((path) => `${dir}/data/${path}`)
      .filter((path) => statSync(path).size > 100_000);
  await send(original, 'first', { isDaily: false });
  const earlier = largePacks();
  await send(original, 'second');
  flipByte(largePacks().find((path) => !earlier.includes(path)) ?? assert.fail('no new pack'));

  const { texts, warnings } = await read();
  assert.deepEqual(texts, ['first 5f0c1a2e 0']);
  assert.match(warnings.join('\n'), /^the backup \w{8} of \S+ is damaged, and is skipped$/);
});
