// Asks the store about itself, if the caller of an operation can.
import { advise, commandFor } from '#model/core/advice.ts';
import { isKnown, type Known } from '#plan/core/finding.ts';
import type { OpContext, StoreInspector } from '#ops/core/context.ts';
import { known } from './known.ts';

/** Returns the inspector's answer, or why there is none. */
export async function inspectStore<T>(
  { inspector }: OpContext,
  ask: (inspector: StoreInspector) => Promise<T>,
): Promise<Known<T>> {
  if (inspector) return known(() => ask(inspector));
  return {
    unknown: 'this connection reads only records',
    next: advise`run ${commandFor('diagnoseHere', { topics: ['store'] })} with direct access to the store`,
  };
}

/** Returns whether the store is known to be full. */
export async function isStoreFull(context: OpContext): Promise<boolean> {
  const state = await inspectStore(context, (store) => store.state());
  return isKnown(state) && state.value.isFull;
}
