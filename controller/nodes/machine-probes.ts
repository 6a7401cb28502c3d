// Finds out whether the machines of lost nodes still answer: their apps may run on after the agent has died.
// Guarantees: a machine counts as silent only from the first to the last of an unbroken series of attempts without an
// answer.
import type { Task } from '#loop/planned-tasks.ts';
import type { AgentAddress } from '#plan/nodes/stated-address.ts';
import type { Clock } from '#platform/ports.ts';
import type { NodeNetwork } from './address-checks.ts';

const pauseMs = 3000;

/** As a value of `ClusterMemory.silentForMs`. */
export type Silence = number | 'answers';

/** Returns the task that probes a machine until it is aborted. */
export function probeTask({ clock, network }: { clock: Clock; network?: NodeNetwork }): Task<AgentAddress, Silence> {
  return async (address, signal, report) => {
    if (!network) return;
    let sinceMs: number | undefined;
    for (;;) {
      const startedMs = clock.monotonic();
      const answers = await network.machineAnswers(address);
      sinceMs = answers ? undefined : (sinceMs ?? startedMs);
      report(sinceMs === undefined ? 'answers' : clock.monotonic() - sinceMs);
      await clock.sleep(pauseMs, signal);
    }
  };
}
