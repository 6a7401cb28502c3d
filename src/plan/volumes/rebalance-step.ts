// Reads the steps of a rebalance. Pure.
import type { Rebalance } from '#model/core/generated.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';

export type RebalanceStep = Rebalance['steps'][number];

export function isOpen({ state }: RebalanceStep): boolean {
  return state === undefined || state === 'waiting' || state === 'moving';
}

/** Returns the slots that a step moves, as `SERVICE/SLOT`. */
export function slotsOfStep({ data_of: slots, service, slot }: RebalanceStep): string[] {
  return slots ?? [`${service}/${slot}`];
}

export function servicesOfStep(step: RebalanceStep): string[] {
  return slotsOfStep(step).map((name) => name.replace(/\/.*/, ''));
}

/** Explains an open step as a reason. */
export function explainStep(step: RebalanceStep): Explained {
  return explain('rebalancing', { slots: slotsOfStep(step), from: step.from, to: step.to, problem: step.problem });
}

/** Describes a step that is open, was skipped or has failed. */
export function describeStep(step: RebalanceStep): string {
  if (isOpen(step)) return explainStep(step).message;
  return `the rebalance did not move ${slotsOfStep(step).join(', ')} to ${step.to}: ${step.problem}`;
}
