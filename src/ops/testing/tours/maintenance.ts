import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { readMeta } from '#ops/network/meta.ts';
import { putWebOn } from '#ops/testing/agents.ts';
import { putAs } from '#ops/testing/context.ts';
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
  assert.match(
    status.warnings.join('\n'),
    /updates no machine\n.*does not update n1: .*names no updater.*\nyou get no alert/,
  );
  assert.deepEqual(await ops.showMaintenanceWindow(context), status);

  // The run of a window waits for its next machine, and an operator's reboot replaces it.
  const since = status.window?.since;
  const step = { node_id: 'n1', boot_id: 'boot', down: [], stops_store: false };
  const meta = { ...(await readMeta(context)), last_maintenance: { opened_at: since, settled_until: since } };
  const steps = ['n0', 'n1'].map((id) => ({ ...step, node_id: id, update: since }));
  const window = { ends_at: since, admitted: 1 };
  await putAs(context, keyOf('demo', 'cluster'), meta);
  await putAs(context, keyOf('demo', 'reboot'), { steps, timeout_s: 60, done: 1, since, window });
  await ops.startReboot(context, { steps: [step], timeoutMs: 1000 });
  assert.match((await ops.showMaintenanceWindow(context)).last?.result ?? '', /another reboot or update had not ended/);

  // An omitted option keeps its value.
  await ops.setMaintenanceWindow(context, { schedule: '@weekly', durationMs: 7_200_000 });
  await putAs(context, keyOf('demo', 'node', 'n2'), { node_id: 'n2', ip: '10.0.0.2', os_update: { updater: 'rauc' } });
  const changed = await ops.setMaintenanceWindow(context, { schedule: '@daily' });
  assert.partialDeepStrictEqual(changed.window, { cron: '@daily', time_zone: 'Asia/Tokyo', duration_s: 7200 });
  assert.match(changed.warnings.join('\n'), /does not update n2: .*RAUC.*node update-os n2/);

  assert.deepEqual(await ops.unsetMaintenanceWindow(context), { changed: true });
  assert.deepEqual(await ops.unsetMaintenanceWindow(context), { changed: false });
};
