// Waits for the floating address.
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { floatingAddressOf } from '#model/ingress/floating-address.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readRecord } from '#ops/store/read.ts';
import { tableReader } from '#ops/store/snapshot.ts';
import { type Row, type Wait, waitRows } from '#ops/store/wait-rows.ts';
import { floatingProgressOf } from '#plan/ingress/floating-address.ts';

/**
 * Waits until one node holds the floating address, and the others can take over. Ends at once if the cluster has none,
 * or the `previous` one.
 * @role viewer
 */
export async function* waitFloatingAddress(
  context: OpContext,
  { previous, timeoutMs }: { previous?: string | undefined; timeoutMs: number },
): Wait {
  const { clock, clusterId } = context;
  const address = floatingAddressOf(await readRecord(context, 'cluster', []));
  if (address === undefined || address === previous) return { outcome: 'done' };
  const watched = [keyOf(clusterId, 'cluster'), prefixOf(clusterId, 'node'), prefixOf(clusterId, 'liveness')];
  const read = tableReader(clusterId, watched);
  const row: Row = { name: 'address', evaluate: (mirror) => floatingProgressOf(read(mirror), clock.now()) };
  return yield* waitRows(context, { rows: [row], watched }, timeoutMs);
}
