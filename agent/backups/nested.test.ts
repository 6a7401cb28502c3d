// Restores of directories of which one contains another, on real files. restic and sync are replaced.
import assert from 'node:assert/strict';
import {
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { Copies } from '#agent/volumes/orders/copies.ts';
import type { OrderRun } from '#agent/volumes/orders/handler.ts';
import { Marks } from '#agent/volumes/orders/marks.ts';
import type { VolumeOrder } from '#model/core/generated.ts';
import { snapshotPathOf } from '#plan/backups/one-shots.ts';
import { diskFiles } from '#platform/system/files.ts';
import { systemClock as clock } from '#platform/time/clock.ts';
import { commitRestore, prepareRestore } from './restore.ts';
import type { Shown } from './sandbox.ts';
import { Scratch } from './scratch.ts';
import { type BackupContext, Session } from './session.ts';

type Files = Record<string, string>;

function write(directory: string, files: Files): void {
  for (const [name, text] of Object.entries(files)) {
    const path = join(directory, name);
    mkdirSync(dirname(path), { recursive: true });
    if (text.startsWith('->')) symlinkSync(text.slice(2), path);
    else writeFileSync(path, text);
  }
}

/** `backups`: the files of each directory. `parts`: the directories of each order. */
function nodeWith(t: TestContext, backups: Record<string, Files>, parts: string[][], more: Partial<VolumeOrder> = {}) {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'photoncloud-nested-')));
  const programs = process.env['PATH'];
  t.after(() => {
    process.env['PATH'] = programs;
    rmSync(root, { recursive: true });
  });
  // The real one takes seconds on a busy disk.
  writeFileSync(join(root, 'sync'), '#!/bin/sh\n', { mode: 0o755 });
  process.env['PATH'] = `${root}:${programs}`;
  const shop = join(root, 'shop');
  const saved = new Map(Object.entries(backups).map(([name, files]) => [snapshotPathOf(join(shop, name)), files]));
  const app = { service: 'web', slot: 0, run: { image: 'built' } };
  const restic = {
    snapshots: async () => [{ id: '4bba301e', atMs: 0, tags: [], paths: [...saved.keys()] }],
    sizeOf: async () => 0,
  };
  const showing = async (shown: Shown[]): Promise<void> => {
    for (const file of shown) await file.open(async ({ real }) => write(real, saved.get(file.path) ?? {}));
  };
  t.mock.method(Session, 'open', async () => ({ app, restic, showing }));
  const orders = parts.map((names, at): VolumeOrder => {
    const volumes = names.map((name) => ({ source: join(shop, name), service: 'web' }));
    return { node_id: 'n1', order_id: `part-${at}`, owner: 'move/web/1', task: 'restore', volumes, app, ...more };
  });
  const marks = new Marks(diskFiles, join(root, 'marks'), () => undefined);
  const grantOf = () => ({ service: 'web', access: parts.flat().map((name) => `write:${join(shop, name)}`) });
  const copies = new Copies({
    clock,
    named: undefined,
    ceiling: undefined,
    isRoot: true,
    marks,
    usersOf: () => [],
    grantOf,
  });
  t.mock.method(copies, 'unused', async () => undefined);
  const scratch = new Scratch(copies, marks, undefined);
  const pullImage = t.mock.fn(async () => undefined);
  const tools: Partial<BackupContext> = { clock, copies, marks, scratch, pullImage, ordersOf: () => orders };
  const runs = orders.map((order): OrderRun => ({ order, signal: t.signal, report: () => undefined }));
  return {
    shop,
    pullImage,
    prepare: async () => {
      for (const run of runs) await prepareRestore(tools as BackupContext, run);
    },
    commit: () =>
      Promise.all(
        runs.map(async (run) => {
          await commitRestore(tools as BackupContext, run);
          await scratch.remove((id) => id === run.order.order_id);
        }),
      ),
    files: (): Files =>
      Object.fromEntries(
        globSync('**', { cwd: shop })
          .filter((name) => statSync(join(shop, name)).isFile())
          .map((name) => [name.replace(/\.outdated-[^/]+/, '.outdated'), readFileSync(join(shop, name), 'utf8')]),
      ),
  };
}

const backups = { data: { photo: 'web', 'db/pg/raw': 'web' }, 'data/db/pg': { rows: 'db' } };
const restored = { 'data/photo': 'web', 'data/db/pg/rows': 'db' };

for (const parts of [
  [['data'], ['data/db/pg']],
  [['data/db/pg'], ['data']],
  [['data', 'data/db/pg']],
  [['data/db/pg', 'data']],
]) {
  const which = parts.join(' and ');

  test(`with the orders ${which}, each directory gets its own backup, and the previous files stay`, async (t) => {
    const node = nodeWith(t, backups, parts);
    write(node.shop, { 'data/photo': 'old', 'data/db/pg/rows': 'old' });
    await node.prepare();
    await node.commit();
    // As after a crash before the report.
    await node.commit();
    assert.deepEqual(node.files(), { ...restored, 'data.outdated/photo': 'old', 'data.outdated/db/pg/rows': 'old' });
  });

  test(`with the orders ${which}, a new machine has no outer directory before the commit`, async (t) => {
    const node = nodeWith(t, { ...backups, data: { photo: 'web' } }, parts);
    await node.prepare();
    assert.deepEqual(globSync('data', { cwd: node.shop }), []);
    await node.commit();
    assert.deepEqual(node.files(), restored);
  });
}

test('an inner directory without a backup of its own keeps the files from the outer backup', async (t) => {
  const node = nodeWith(t, { data: backups.data }, [['data', 'data/db/pg']]);
  await node.prepare();
  await node.commit();
  assert.deepEqual(node.files(), { 'data/photo': 'web', 'data/db/pg/raw': 'web' });
});

test('an outer directory without a backup stays, even if no restore could rename it', async (t) => {
  const node = nodeWith(t, { 'data/pg': { rows: 'db' } }, [['data', 'data/pg']]);
  write(node.shop, { 'disk/photo': 'old', data: '->disk' });
  await node.prepare();
  await node.commit();
  assert.deepEqual(node.files(), { 'disk/photo': 'old', 'disk/pg/rows': 'db' });
});

test('a symlink on the way to an inner directory fails the restore before the commit', async (t) => {
  const node = nodeWith(t, { ...backups, data: { db: '->other', 'other/pg/file': 'web' } }, [['data'], ['data/db/pg']]);
  await assert.rejects(node.prepare(), /link/);
});

for (const more of [{}, { images: [] }])
  test(`an order ${more.images ? 'with an empty list of images pulls none' : "without a list of images pulls the app's"}`, async (t) => {
    const node = nodeWith(t, backups, [['data']], more);
    await node.prepare();
    assert.equal(node.pullImage.mock.callCount(), more.images ? 0 : 1);
  });
