import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { dayMs, timestamp } from '#model/core/time.ts';
import { opContext, putAs } from '#ops/testing/context.ts';
import { deleteBackups } from './delete.ts';

test('a jump of the clock expires no backup of a deleted stack', async () => {
  const context = opContext();
  const at = timestamp(context.clock.now());
  await putAs(context, keyOf('demo', 'cluster'), { cluster_id: 'demo', environment: 'dev', created_at: at });
  await putAs(context, keyOf('demo', 'backup-target', 'far'), {
    name: 'far',
    storage: { type: 'directory', location: '/far' },
    min_retention_days: 0,
    created_at: at,
  });
  await putAs(context, keyOf('demo', 'backup', 'shop-db', '0'), {
    service: 'shop-db',
    slot: '0',
    stack: 'shop',
    node_id: 'home',
    repository: 'demo/shop/shop-db/0',
    sources: ['shop_db'],
    created_at: at,
    snapshots: ['00000002', '00000001'].map((id) => ({ id, target: 'far', at })),
  });

  context.clock.jumpWall(200 * dayMs);
  await assert.rejects(deleteBackups(context, { which: 'expired' }), { code: 'not_found' });
  context.clock.skip(0);
  await assert.rejects(deleteBackups(context, { which: 'expired' }), /deletes 1 of 2 backups of shop-db\/0/);
});
