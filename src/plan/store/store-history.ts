// The record that shows programs whether a store was restored from an older state. Pure.
// Guarantees: a mark stays recognisable as long as an entry of the same age exists. A state from before the mark does
// not have it, even if that store has grown since.
import type { StoreHistory } from '#model/core/generated.ts';
import type { Kind } from '#model/core/kinds.ts';
import { timestamp } from '#model/core/time.ts';

/** A point in the history of a store: its last entry at that time. */
export type HistoryMark = StoreHistory['leaders'][number];

/** The limit of the schema. */
const maxLeaders = 64;

/** Records that determine what programs do: a change of these needs a new mark. */
const decisive: ReadonlySet<Kind | undefined> = new Set<Kind>([
  'cluster',
  'service',
  'call-target',
  'grant',
  'assignment',
  'ingress',
  'policy',
  'ca',
  'master-keys',
  'revoked-certificate',
  'service-address',
]);

/** Checks whether a change of a record of this kind needs a new mark. */
export function isDecisive(kind: Kind | undefined): boolean {
  return decisive.has(kind);
}

/** Returns the mark of the latest leader; undefined before the first. */
export function latestMark(history: StoreHistory): HistoryMark | undefined {
  return history.leaders.at(-1);
}

/**
 * Checks whether the history has passed a mark. A mark older than every entry counts as passed: only the revision can
 * show more.
 */
export function hasMark({ leaders }: StoreHistory, mark: HistoryMark): boolean {
  const found = leaders.find(({ number }) => number === mark.number);
  if (found) return found.id === mark.id && found.changes >= mark.changes;
  return leaders.every(({ number }) => number > mark.number);
}

/**
 * Adds a new mark of this controller to the history. An unreadable record is replaced by a new history, which starts
 * with a number above all previous ones, so that earlier marks count as older than every entry. `known`: the latest
 * mark that the controller remembers; the clock may have been set back since.
 */
export function withNewMark(
  history: StoreHistory | 'absent' | 'invalid',
  controllerId: string,
  nowMs: number,
  known?: HistoryMark,
): StoreHistory {
  const leaders = typeof history === 'string' ? [] : history.leaders;
  const last = leaders.at(-1);
  const firstNumber = history === 'invalid' ? Math.max(Math.floor(nowMs / 1000), (known?.number ?? 0) + 1) : 1;
  const next =
    last?.id === controllerId
      ? [...leaders.slice(0, -1), { ...last, changes: last.changes + 1 }]
      : [...leaders, { number: last ? last.number + 1 : firstNumber, id: controllerId, changes: 1 }];
  return { changed_at: timestamp(nowMs), leaders: next.slice(-maxLeaders) };
}
