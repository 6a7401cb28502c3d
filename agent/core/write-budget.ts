// Keeps the agent within its node's share of the store, whatever its apps do: a controller suspends a node that writes
// more.
// Guarantees: each part of the share has its own budget; liveness and deletions are never refused; only successful
// writes count.
import { PhotonError } from '#model/core/errors.ts';
import { type SharePart, shareBytes, shareOf, WriteMeter, writeBytes } from '#plan/store/share-limits.ts';
import type { Clock, Operation, Store } from '#platform/ports.ts';
import { withTransact } from '#store/overriding.ts';

/**
 * Of each part: what may be written at once, and in each window. A restarted agent begins again, so both leave room.
 */
const fraction = { atOnce: 1 / 3, perWindow: 1 / 2 };

/**
 * Wraps the store so that a transaction throws `store_full` while the node has used up its write budget for one of the
 * kinds of records (`part`) that it writes. Deletions and liveness records are free.
 */
export function withWriteBudget(store: Store, clock: Clock): Store {
  const meters = new Map<SharePart, WriteMeter>();
  const costOf = (operation: Operation): { part: SharePart; meter: WriteMeter; bytes: number }[] => {
    const part = shareOf(operation.key)?.part;
    if (operation.type !== 'put' || part === undefined || part === 'liveness') return [];
    const meter = meters.get(part) ?? new WriteMeter(shareBytes[part] * fraction.perWindow);
    meters.set(part, meter);
    return [{ part, meter, bytes: writeBytes(operation.key, operation.value) }];
  };
  return withTransact(store, async (guards, operations) => {
    const costs = operations.flatMap(costOf);
    const overBudget = costs.find(
      ({ meter, part }) => meter.bytes(clock.monotonic()) > shareBytes[part] * fraction.atOnce,
    );
    if (overBudget)
      throw new PhotonError(
        'store_full',
        `this node has written too much to the store (${overBudget.part}), and waits`,
      );
    // Counts before the answer, as many writes may be under way.
    for (const { meter, bytes } of costs) meter.add(bytes, clock.monotonic());
    let isWritten = false;
    try {
      const result = await store.transact(guards, operations);
      isWritten = result.succeeded;
      return result;
    } finally {
      if (!isWritten) for (const { meter, bytes } of costs) meter.add(-bytes, clock.monotonic());
    }
  });
}
