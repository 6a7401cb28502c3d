// The order that pulls the image of an update, before the controller stops the old instance.
// Guarantees: after a failure the order reports why, and tries again until the controller deletes it.
import type { NodePolicy } from '#model/core/generated.ts';
import { imagesOfOrder } from '#model/volumes/orders.ts';
import { authorRefusal } from '#plan/grants/node-policy.ts';
import type { Clock } from '#platform/ports.ts';
import { refused } from '#agent/core/policy.ts';
import type { OrderHandler, OrderRun, OrderTools, Progress } from '#agent/volumes/orders/handler.ts';
import { untilSuccess } from './attempts.ts';

/** Returns the handler of the task `pull`. */
export function pullHandler(
  clock: Clock,
  policy: NodePolicy,
  { pullImage }: Pick<OrderTools, 'pullImage'>,
): OrderHandler {
  const pull = async (run: OrderRun, show: (progress: Progress) => void): Promise<undefined> => {
    // The engine unpacks an image as root.
    const refusal = authorRefusal({ policy }, run.order.app ?? {});
    if (refusal) throw refused(refusal);
    for (const image of imagesOfOrder(run.order)) await pullImage(run, image, show);
  };
  return { run: (run) => untilSuccess(clock, run, (show) => pull(run, show)) };
}
