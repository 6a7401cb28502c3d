// The usage of a service over the last hour. Pure.
// Guarantees: a minute without an instance or a measurement has no value, never zero. No clock of a node counts: only the order of its minutes.
import type { Resources } from '#model/core/generated.ts';
import { sumOfLoads } from './rows.ts';
import { amountsIn, type NodeLoad } from './usage.ts';
import { resourceNames } from '#plan/placement/quotas.ts';

export const historyStepMs = 60_000;
export const historySteps = 60;

/** The usage of one service on one node: one entry for each step, the last one now. Null: no instance ran there. */
export type History = (Resources | null)[];

/** Returns the resources that each service uses on a node. */
export function usageByService({ instances }: NodeLoad): Map<string, Resources> {
  const groups = Map.groupBy(instances, ({ service }) => service);
  return new Map([...groups].map(([service, some]) => [service, amountsIn(sumOfLoads(some), resourceNames)]));
}

/** Parses the usage history from an agent, which may have sent anything. */
export function parseHistory({ history }: Readonly<Record<string, unknown>>): History {
  const entries: unknown[] = Array.isArray(history) ? history.slice(-historySteps - 1) : [];
  return entries.map((one) => (one === null ? null : amountsIn(one, resourceNames)));
}

/** Sums up the histories of all nodes, for each step of the last hour and for now. */
export function sumHistories(histories: readonly History[]): Resources[] {
  return Array.from({ length: historySteps + 1 }, (_, at) => {
    const some = histories.flatMap((history) => history.at(at - historySteps - 1) ?? []);
    return some.length === 0 ? {} : sumOfLoads(some);
  });
}
