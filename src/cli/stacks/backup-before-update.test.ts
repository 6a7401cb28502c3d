// The flags for the backup before an update, and for the rollback that restores it.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { expect } from '#cli/testing/users.ts';
import { stackProject } from '#cli/testing/stack-project.ts';
import { keyOf } from '#model/core/keys.ts';
import { readRecord } from '#ops/store/read.ts';
import { putAs } from '#ops/testing/context.ts';

const filesOf = (version: number) => ({
  'compose.yaml': JSON.stringify({
    services: { web: { image: `localhost/web:${version}`, volumes: ['data:/data'] } },
    volumes: { data: null },
  }),
});

async function withTarget(t: TestContext) {
  const shop = await stackProject(t);
  const target = { name: 'far', storage: { type: 'directory', location: '/far' }, created_at: '2026-12-01T00:00:00Z' };
  await putAs(shop.context, keyOf('demo', 'backup-target', 'far'), target);
  await shop.deploy(filesOf(1));
  return shop;
}

test('--no-backup deploys and rolls back without a backup, and a rollback with data is then refused', async (t) => {
  const { context, deploy, service, stack } = await withTarget(t);
  await deploy(filesOf(2), '--no-backup');
  assert.equal((await service()).run?.image, 'localhost/web:2');

  await expect(stack(['rollback', '--with-data', '--yes']), 1, /no backup from before its last change/);
  await expect(stack(['rollout undo', '--no-backup']), 0);
  assert.equal((await readRecord(context, 'deployment', ['shop', '3']))?.backs_up, undefined);
});

test('by default, another image on data asks for a backup', async (t) => {
  const { context, deploy } = await withTarget(t);
  await deploy(filesOf(2));
  assert.deepEqual((await readRecord(context, 'deployment', ['shop', '2']))?.backs_up, ['shop-web']);
});
