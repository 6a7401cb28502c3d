// Asks the sidecars between the passes, as they do not report that an instance has changed its subset.
import type { Clock, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import type { Part, PassResult } from '#agent/core/part.ts';

const everyMs = 1000;

/**
 * Returns a part of the agent that calls `pollSidecars` every second with this node's services that have subsets, and
 * stops while there are none. `pollSidecars` must start a pass if the sidecars' response has changed.
 */
export function watchSubsets(clock: Clock, pollSidecars: (services: readonly string[]) => Promise<unknown>): Part {
  let timer: Timer | undefined;
  let services: string[] = [];
  const close = (): void => {
    timer?.cancel();
    timer = undefined;
  };
  const follow = ({ work }: PassResult): void => {
    services = work.flatMap(({ assignment }) => (assignment.subsets ? assignment.service : []));
    if (services.length === 0) close();
    else timer ??= repeat(clock, everyMs, 'probe', () => pollSidecars(services));
  };
  return { follow, close };
}
