// The task `outdate`: marks copies that are no longer the current ones or sets them aside, and deletes them at the time
// that a user has set.
// Guarantees: deletes only named volumes that still have the mark `outdated` of the order that the controller names, or
// that it has emptied by setting their files aside.
import type { OrderHandler } from '#agent/volumes/orders/handler.ts';
import type { Copies } from '#agent/volumes/orders/copies.ts';
import type { Marks } from '#agent/volumes/orders/marks.ts';
import type { FindCopy } from '#agent/core/interfaces.ts';
import { isSameCopy } from '#plan/volumes/copy-ids.ts';

/**
 * Returns the handler of orders for this node's copies of volumes that are no longer current. The step `mark` marks
 * them as outdated, and as diverged if they may have writes that no other copy has. `commit` sets their files aside
 * once no app uses them, and removes the volumes. Any other step deletes the named volumes that the order has marked.
 */
export function outdateHandler(copies: Copies, marks: Marks, findCopy: FindCopy): OrderHandler {
  return {
    run: async (run) => {
      const { marked_by: markedBy, order_id: id, step, volumes } = run.order;
      if (step === 'commit') {
        for (const volume of volumes) {
          await copies.checkOwn(volume);
          await marks.set({ source: volume.source, state: 'outdated', order: id });
          await copies.unused(run, [volume]);
          await copies.setAside(volume, id);
          await copies.remove(volume.source);
        }
        return undefined;
      }
      if (step === 'mark') {
        for (const { copy, source } of volumes) {
          // A machine that returns with a new disk has nothing to lose. A disk that is not mounted may have the copy.
          const isDiverged =
            copy !== undefined &&
            (await findCopy(source, false).then(
              (found) => found && isSameCopy(copy, found),
              () => true,
            ));
          await marks.set({ source, state: 'outdated', order: id, ...(isDiverged && { is_diverged: true }) });
        }
        return undefined;
      }
      for (const { order, source, state } of marks.list())
        if (state === 'outdated' && order === (markedBy ?? id) && !source.startsWith('/')) await copies.remove(source);
      return undefined;
    },
  };
}
