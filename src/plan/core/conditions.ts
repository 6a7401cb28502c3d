// Merges the conditions of a record that several programs write, each with its own types. Pure.
// Guarantees: conditions of other writers keep their place. Existing conditions keep their place and their `since`. New
// ones come last. So writers agree on the order, and no write only changes it.
import type { Condition } from '#model/core/generated.ts';

export type ConditionView = Omit<Condition, 'since'>;

const maxConditions = 64;

/**
 * Replaces one writer's conditions in `existing` with those that it has `reported` now. `isWriterType` selects that
 * writer's types; all other conditions stay. A condition that continues keeps its position and its `since`. New ones
 * are appended in sorted order, as far as the limit allows.
 */
export function mergeConditions(
  existing: readonly Condition[],
  reported: readonly Condition[],
  isWriterType: (type: string) => boolean,
): Condition[] {
  const unmatched = [...reported].sort((a, b) => (identityOf(a) < identityOf(b) ? -1 : 1));
  const takeUnmatched = (test: (condition: Condition) => boolean): Condition | undefined => {
    const index = unmatched.findIndex(test);
    return index < 0 ? undefined : unmatched.splice(index, 1)[0];
  };

  // Several conditions can have one identity, so those with an unchanged message are paired first.
  const writerConditions = existing.filter(({ type }) => isWriterType(type));
  const successors = new Map<Condition, Condition | undefined>();
  for (const previous of writerConditions) {
    const successor = takeUnmatched(
      (current) => hasSameIdentity(current, previous) && current.message === previous.message,
    );
    successors.set(previous, successor);
  }
  for (const previous of writerConditions) {
    if (successors.get(previous)) continue;
    const successor = takeUnmatched((current) => hasSameIdentity(current, previous));
    successors.set(previous, successor);
  }

  const merged = existing.flatMap((previous) => {
    if (!isWriterType(previous.type)) return [previous];
    const successor = successors.get(previous);
    return successor ? [{ ...successor, since: previous.since }] : [];
  });
  return [...merged, ...unmatched.slice(0, Math.max(0, maxConditions - merged.length))];
}

/** Since when a condition has held, and since when it has been gone. */
export interface Seen {
  firstMs: number;
  goneMs?: number;
}

/**
 * Debounces conditions, so that short problems are not reported. `steady` has those of `current` that have lasted for
 * `afterMs`, or that the record has already (`recorded`). Pass the result's `seen` to the next call as
 * `previouslySeen`. A condition that returns within `afterMs` of the call that first missed it counts as continuous.
 */
export function steadyConditions<C extends ConditionIdentity>(
  current: readonly C[],
  recorded: readonly Condition[],
  previouslySeen: ReadonlyMap<string, Seen>,
  { nowMs, afterMs }: { nowMs: number; afterMs: number },
): { steady: C[]; seen: Map<string, Seen> } {
  // All count as gone at first; the second loop clears `goneMs` of those that still hold.
  const seen = new Map<string, Seen>();
  for (const [identity, { firstMs, goneMs = nowMs }] of previouslySeen)
    if (nowMs - goneMs < afterMs) seen.set(identity, { firstMs, goneMs });

  const recordedIdentities = new Set(recorded.map(identityOf));
  const steady: C[] = [];
  for (const condition of current) {
    const identity = identityOf(condition);
    const firstMs = seen.get(identity)?.firstMs ?? nowMs;
    seen.set(identity, { firstMs });
    if (recordedIdentities.has(identity) || nowMs - firstMs >= afterMs) steady.push(condition);
  }
  return { steady, seen };
}

type ConditionIdentity = Pick<Condition, 'type' | 'reason' | 'key' | 'path'>;

function hasSameIdentity(a: Condition, b: Condition): boolean {
  return identityOf(a) === identityOf(b);
}

function identityOf({ type, reason, key, path }: ConditionIdentity): string {
  return [type, reason, key ?? '', path ?? ''].join('\n');
}
