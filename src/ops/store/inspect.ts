// Asks the store about itself, if the caller of an operation can.
import type { Known } from '#plan/core/finding.ts';
import type { OpContext, StoreInspector } from '#ops/core/context.ts';
import { known } from './known.ts';

/** Returns the inspector's answer, or why there is none. */
export async function inspectStore<T>({ inspector }: OpContext, ask: (inspector: StoreInspector) => Promise<T>): Promise<Known<T>> {
  if (inspector) return known(() => ask(inspector));
  return { unknown: 'this connection reads only records', next: 'run photoncloud-ctl doctor store with direct access to the store' };
}
