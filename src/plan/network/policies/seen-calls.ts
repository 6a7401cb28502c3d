// Decides what a node reports about the callers of its services. `policy suggest` makes policies from it.
// Guarantees: a new caller, and a change of the refused addresses, is reported at once, anything else every few hours;
// the report is bounded.
import type { SeenCalls } from '#model/core/generated.ts';
import type { CallView } from '#model/network/sidecar-view.ts';
import { sameJson } from '#model/core/json.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';

/** Callers are remembered for this long. */
export const dayMs = 86_400_000;
/** Limit of the record. */
export const maxCalls = 4000;
/** Time between reports without a new caller. */
export const reportEveryMs = 3 * 3_600_000;
/** After this long without a report, calls may be missing. */
export const silentMs = 2 * reportEveryMs;

/**
 * Returns the latest sighting of each pair of services, the latest first, at most `maxCalls`. Allowed and denied calls
 * of a pair count separately.
 */
export function latestCalls(calls: readonly CallView[]): CallView[] {
  const latest = new Map<string, CallView>();
  for (const call of calls.toSorted((a, b) => b.last_seen - a.last_seen)) {
    const key = pairOf(call);
    if (!latest.has(key)) latest.set(key, call);
  }
  return [...latest.values()].slice(0, maxCalls);
}

/** A call of a service to the address of a container, which the firewall has refused. */
export type RefusedCall = NonNullable<SeenCalls['refused']>[number];

/** Limit of the record. */
const maxRefused = 100;

/**
 * Returns the next report of a node about the calls of the last day: those of the previous report (`before`) and those
 * `seen` since, with the calls that the firewall has refused. Returns undefined, for no write, if the previous report
 * is recent, has all callers, and has the same refused calls. `since` is the start of the gapless record: it is reset
 * after a long silence, or if the list is full.
 */
export function nextReport(
  nodeId: string,
  before: SeenCalls | undefined,
  seen: readonly CallView[],
  nowMs: number,
  refusedCalls: readonly RefusedCall[] = [],
): SeenCalls | undefined {
  const byPair = new Map(refusedCalls.map((call) => [`${call.address} ${call.source}`, call]));
  const refused = [...byPair]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .slice(0, maxRefused)
    .map(([, call]) => call);
  const reported = (before?.calls ?? []).map((call) => ({
    ...call,
    last_seen: Math.min(parseTimestamp(call.last_seen) ?? 0, nowMs),
  }));
  const calls = latestCalls([...reported, ...seen]).filter((call) => nowMs - call.last_seen < dayMs);
  const reportedPairs = new Set(reported.map(pairOf));
  // Negative if the clock was set back.
  const ageMs = nowMs - (parseTimestamp(before?.updated_at ?? '') ?? Number.NEGATIVE_INFINITY);
  const isSame = calls.every((call) => reportedPairs.has(pairOf(call))) && sameJson(refused, before?.refused ?? []);
  if (ageMs >= 0 && ageMs < reportEveryMs && isSame) return undefined;

  const now = timestamp(nowMs);
  const isGapless = ageMs < silentMs && calls.length < maxCalls;
  return {
    node_id: nodeId,
    since: (isGapless ? before?.since : undefined) ?? now,
    updated_at: now,
    calls: calls.map((call) => ({ ...call, last_seen: timestamp(call.last_seen) })),
    ...(refused.length > 0 && { refused }),
  };
}

function pairOf({ denied = false, source, target }: Omit<CallView, 'last_seen'>): string {
  return `${source}|${target}|${denied}`;
}
