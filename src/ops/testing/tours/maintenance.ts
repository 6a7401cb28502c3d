import assert from 'node:assert/strict';
import { putWebOn } from '#ops/testing/agents.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, context) => {
  await putWebOn(context, 'n1');
  const input = { schedule: '0 4 * * 0', timeZone: 'Asia/Tokyo' };
  for (const wrong of [{ schedule: 'sunday' }, { timeZone: 'Mars/Olympus' }, { durationMs: 4000 }])
    await assert.rejects(ops.setMaintenanceWindow(context, { ...input, ...wrong }), { code: 'invalid_argument' });
  assert.deepEqual(await ops.showMaintenanceWindow(context), { nodes: [], warnings: [] });

  const status = await ops.setMaintenanceWindow(context, input);
  assert.equal(status.window?.duration_s, 4 * 3600);
  assert.match(status.next_at ?? '', /T19:00:00/);
  assert.match(status.warnings.join('\n'), /does not update n1: .*names no updater.*\nyou get no alert/);
  assert.deepEqual(await ops.showMaintenanceWindow(context), status);

  assert.deepEqual(await ops.unsetMaintenanceWindow(context), { changed: true });
  assert.deepEqual(await ops.unsetMaintenanceWindow(context), { changed: false });
};
