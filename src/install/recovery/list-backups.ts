// Lets the new machine's agent list the backups in directory targets, which may be newer than the restored store.
// Guarantees: a listing that fails is left out, and stops no restore.
import { asPhotonError } from '#model/core/errors.ts';
import type { SavedSnapshot, VolumeOrder } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { commitWrite, retryOnConflict } from '#ops/store/audited-commit.ts';
import { readValid } from '#ops/store/change.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { listingOrders, type Listings } from '#plan/install/recovery/stacks.ts';
import { lostStacks } from '#plan/install/recovery/total-loss.ts';
import type { InstallContext } from '#install/context.ts';
import { insist } from '#install/machine/admin.ts';

/** Lists the backups of the stacks that have lost data. Throws `aborted`. */
export async function listBackups(context: InstallContext, tables: ClusterTables, nodeId: string): Promise<Listings> {
  const listings = new Map<string, SavedSnapshot[]>();
  for (const [slot, order] of listingOrders(tables, lostStacks(tables), nodeId)) {
    context.terminal.err(`listing the backups of ${slot}\n`);
    try {
      listings.set(slot, await list(context, order));
    } catch (thrown) {
      if (asPhotonError(thrown).code !== 'timeout') throw thrown;
      // The other listings would take as long.
      break;
    }
  }
  return listings;
}

/** Writes an order, returns the backups that it finds, and deletes it. Throws `timeout` and `aborted`. */
async function list(context: InstallContext, order: VolumeOrder): Promise<SavedSnapshot[]> {
  const ids = [order.node_id, order.order_id];
  const key = keyOf(context.clusterId, 'volume-order', ...ids);
  // An interrupted run may have left it.
  await deleteOrder(context, key);
  await commitWrite(context, { key, value: encodeRecord(order), expect: 0 });
  try {
    return await insist(context.signal, 'a list of backups', async () => {
      const { state = 'running', snapshots = [] } = (await readValid(context, 'volume-order', ids)).record.status ?? {};
      return state === 'running' ? undefined : snapshots;
    });
  } finally {
    await deleteOrder(context, key);
  }
}

function deleteOrder(context: InstallContext, key: string): Promise<void> {
  return retryOnConflict(async () => {
    const { kv } = await context.store.get(key);
    if (kv) await commitWrite(context, { key, expect: kv.modRevision }, kv.value);
  });
}
