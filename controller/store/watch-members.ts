// Asks the members of the store whether they work, so that `problems` and alerts never wait for one that hangs.
import type { StoreInspector } from '#ops/core/context.ts';
import { downMembersOf } from '#plan/reboots/impact.ts';
import type { BasePorts, Timer } from '#platform/ports.ts';
import { repeatSpread } from '#platform/time/periodic.ts';

const everyMs = 10_000;

export interface MemberWatch extends Timer {
  /** Returns the hosts of the members that were down at the last check. */
  down: () => string[];
}

/** Checks the members until it is cancelled, and calls `onChange` when `down` has changed. */
export function watchMembers(
  ports: BasePorts & { inspector?: Pick<StoreInspector, 'voters'> },
  onChange: () => void,
): MemberWatch {
  let down: string[] = [];

  const check = async (): Promise<void> => {
    const found = downMembersOf((await ports.inspector?.voters()) ?? []);
    if (!found || found.join() === down.join()) return;
    down = found;
    onChange();
  };
  const timer = repeatSpread(ports, everyMs, check, (err) =>
    ports.log.debug({ err }, 'could not list the members of the store; retrying'),
  );

  return { down: () => down, cancel: () => timer.cancel() };
}
