// Asks the store about itself, if the caller of an operation can.
import type { ParsedEntry } from '#model/store/entry.ts';
import { isKnown, type Known } from '#plan/core/finding.ts';
import { withoutOverdue } from '#plan/nodes/silent.ts';
import type { OpContext, StoreInspector } from '#ops/core/context.ts';
import { known } from './known.ts';

/** Returns the inspector's answer, or why there is none. */
export async function inspectStore<T>({ inspector }: OpContext, ask: (inspector: StoreInspector) => Promise<T>): Promise<Known<T>> {
  if (inspector) return known(() => ask(inspector));
  return { unknown: 'this connection reads only records', next: 'run photoncloud-ctl doctor store with direct access to the store' };
}

/** Returns the entries as `withoutOverdue` does, unless the store is full: it then takes no heartbeats. */
export async function withoutSilent(context: OpContext, all: ParsedEntry[]): Promise<ParsedEntry[]> {
  const current = withoutOverdue(all, context.clock.now());
  if (current.length === all.length) return all;
  const state = await inspectStore(context, (store) => store.state());
  return isKnown(state) && state.value.isFull ? all : current;
}
