// Merges the conditions of a record that several programs write, each with its own types. Pure.
// Guarantees: conditions of other writers keep their place. Existing conditions keep their place and their `since`. New
// ones come last. So writers agree on the order, and no write only changes it.
import type { Condition } from '#model/core/generated.ts';

export type ConditionView = Omit<Condition, 'since'>;

const maxConditions = 64;

/** Replaces the conditions of one writer with `mine`. Only new conditions use the `since` of `mine`. */
export function mergeConditions(
  existing: readonly Condition[],
  mine: readonly Condition[],
  isOwn: (type: string) => boolean,
): Condition[] {
  const unmatched = [...mine].sort((a, b) => (identityOf(a) < identityOf(b) ? -1 : 1));
  const take = (test: (condition: Condition) => boolean): Condition | undefined => {
    const at = unmatched.findIndex(test);
    return at < 0 ? undefined : unmatched.splice(at, 1)[0];
  };
  const own = existing.filter(({ type }) => isOwn(type));
  const successors = new Map(own.map((was) => [was, take((now) => isSame(now, was) && now.message === was.message)]));
  for (const was of own)
    if (!successors.get(was))
      successors.set(
        was,
        take((now) => isSame(now, was)),
      );
  const merged = existing.flatMap((was) => {
    if (!isOwn(was.type)) return [was];
    const now = successors.get(was);
    return now ? [{ ...now, since: was.since }] : [];
  });
  return [...merged, ...unmatched.slice(0, Math.max(0, maxConditions - merged.length))];
}

/** Since when a condition has held, and since when it has been gone. */
export interface Seen {
  firstMs: number;
  goneMs?: number;
}

/**
 * Returns the conditions that have lasted for `afterMs`, and when each was seen, so that short problems are not
 * reported. A condition that returns within `afterMs` counts as continuous, however rarely this is called. Recorded
 * conditions stay as long as they hold.
 */
export function steadyConditions<C extends ConditionIdentity>(
  now: readonly C[],
  recorded: readonly Condition[],
  before: ReadonlyMap<string, Seen>,
  { nowMs, afterMs }: { nowMs: number; afterMs: number },
): { steady: C[]; seen: Map<string, Seen> } {
  const known = new Set(recorded.map(identityOf));
  const gone = [...before].map(([identity, { firstMs, goneMs = nowMs }]) => [identity, { firstMs, goneMs }] as const);
  const seen = new Map<string, Seen>(gone.filter(([, { goneMs }]) => nowMs - goneMs < afterMs));
  const steady = now.filter((condition) => {
    const identity = identityOf(condition);
    const firstMs = seen.get(identity)?.firstMs ?? nowMs;
    seen.set(identity, { firstMs });
    return known.has(identity) || nowMs - firstMs >= afterMs;
  });
  return { steady, seen };
}

type ConditionIdentity = Pick<Condition, 'type' | 'reason' | 'key' | 'path'>;

function isSame(a: Condition, b: Condition): boolean {
  return identityOf(a) === identityOf(b);
}

function identityOf({ type, reason, key, path }: ConditionIdentity): string {
  return [type, reason, key ?? '', path ?? ''].join('\n');
}
