// Reads the steps of a rebalance. Pure.
import type { Rebalance } from '#model/core/generated.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';

export type RebalanceStep = Rebalance['steps'][number];

export function isOpen({ state }: RebalanceStep): boolean {
  return state === undefined || state === 'waiting' || state === 'moving';
}

/** As `SERVICE/SLOT`. */
export function slotsOf({ data_of: slots, service, slot }: RebalanceStep): string[] {
  return slots ?? [`${service}/${slot}`];
}

export function servicesOf(step: RebalanceStep): string[] {
  return slotsOf(step).map((name) => name.replace(/\/.*/, ''));
}

/** An open step as a reason. */
export function explainStep(step: RebalanceStep): Explained {
  return explain('rebalancing', { slots: slotsOf(step), from: step.from, to: step.to, problem: step.problem });
}

/** A step that is open, was skipped or has failed, in words. */
export function describeStep(step: RebalanceStep): string {
  if (isOpen(step)) return explainStep(step).message;
  return `the rebalance did not move ${slotsOf(step).join(', ')} to ${step.to}: ${step.problem}`;
}
