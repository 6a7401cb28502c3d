// Rebalances: the operations, the laws of their record, and what must be left of them in the end.
import type { Rebalance } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { planRebalance } from '#plan/moves/rebalance/plan.ts';
import { describeStep, isOpen, type RebalanceStep, servicesOfStep } from '#plan/volumes/rebalance-step.ts';
import { emptyMemory, emptyTables, putParsed } from '#plan/core/cluster/snapshot.ts';
import { cronSchedules } from '#platform/time/cron.ts';
import type { History } from '#e2e/sim/world/history.ts';
import { clusterId } from '#e2e/sim/world/world.ts';
import type { Operation, Scene } from './scene.ts';

const key = keyOf(clusterId, 'rebalance');

export const stepsOf = (history: History): RebalanceStep[] => history.record('rebalance', key)?.steps ?? [];

/** The steps that `rebalance --dry-run` shows now. */
export function plannedSteps({ history, world }: Scene, withData: boolean): RebalanceStep[] {
  const tables = emptyTables(clusterId);
  for (const { parsed } of history.stored.values()) if (parsed) putParsed(tables, parsed);
  const times = { nowMs: world.clock.now(), monotonicMs: world.clock.monotonic(), revision: world.store.revision };
  return planRebalance(
    { ...times, nonce: '', newUid: '', schedules: cronSchedules, tables, memory: emptyMemory() },
    { withData },
  ).steps;
}

/** Requests a rebalance as `rebalance` does, but also during a mass loss. */
export async function requestRebalance(scene: Scene, withData: boolean): Promise<string | undefined> {
  const steps = stepsOf(scene.history).some(isOpen) ? [] : plannedSteps(scene, withData);
  if (steps.length === 0) return undefined;
  await scene.operator.write(key, { requested_at: timestamp(scene.world.clock.now()), steps });
  return steps.map(describeStep).join('; ');
}

export const rebalanceOperations: readonly Operation[] = [
  { name: 'rebalance', weight: 8, run: (scene, draw) => requestRebalance(scene, draw.chance(0.5)) },
  {
    name: 'cancel rebalance',
    weight: 4,
    run: async ({ history, operator }) => {
      const record = history.record('rebalance', key);
      if (!record?.steps.some(isOpen) || record.cancelled) return undefined;
      await operator.write(key, { ...record, cancelled: true });
      return `${record.steps.filter(isOpen).length} steps`;
    },
  },
];

/** A controller only advances steps, and a service has one under way. `value`: the record that it writes. */
export function rebalanceViolations(history: History, value: string): string[] {
  const { steps } = JSON.parse(value) as Rebalance;
  const moving = steps.filter(({ state }) => state === 'moving').flatMap((step) => [...new Set(servicesOfStep(step))]);
  const reopened = stepsOf(history).filter((before, at) => !isOpen(before) && steps[at]?.state !== before.state);
  return [
    ...(new Set(moving).size < moving.length ? [`a service has two steps under way: ${moving.join()}`] : []),
    ...reopened.map(({ service, slot, state }) => `the step of ${service}/${slot} changed after it was ${state}`),
  ];
}

export function missingOfRebalance({ history }: Scene): string[] {
  return stepsOf(history).filter(isOpen).map(describeStep);
}
