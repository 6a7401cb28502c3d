// Reads the cluster once as a controller sees it, so that operations can run the planner without writing.
import { cronSchedules } from '#platform/time/cron.ts';
import type { KeyValue } from '#platform/ports.ts';
import type { Entry, ParsedEntry } from '#model/store/entry.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import type { Event } from '#model/core/generated.ts';
import { clusterPrefix, leaderKey } from '#model/core/keys.ts';
import { type ClusterSnapshot, type ClusterTables, emptyTables, putParsed } from '#plan/core/cluster/snapshot.ts';
import { withFrozenRecords } from '#plan/core/frozen.ts';
import { memoryOfRecords } from '#plan/explain/findings/memory.ts';
import { holdCluster, type OpContext } from '#ops/core/context.ts';
import { parseAll } from './read.ts';

/** Reads all records of the cluster, as they are stored and parsed. A frozen record is valid only in `unfrozen`. */
export function readCluster(
  context: OpContext,
): Promise<{ kvs: KeyValue[]; revision: number; all: ParsedEntry[]; unfrozen: ParsedEntry[] }> {
  return holdCluster(context, async () => {
    const { kvs, revision } = await context.store.list(clusterPrefix(context.clusterId));
    const unfrozen = await parseAll(context, kvs);
    return { kvs, revision, all: withFrozenRecords(unfrozen), unfrozen };
  });
}

/**
 * Reads the cluster as the planner's snapshot. `leader`: the value of the leader key. `select`: chooses the entries
 * that count.
 */
export async function readSnapshot(
  context: OpContext,
  select = (all: ParsedEntry[], _nowMs: number): ParsedEntry[] => all,
): Promise<{ all: ParsedEntry[]; snapshot: ClusterSnapshot; events: Entry<Event>[]; leader: string | undefined }> {
  const { clock, clusterId } = context;
  const { all: stored, kvs, revision } = await readCluster(context);
  const all = select(stored, clock.now());
  const tables = emptyTables(clusterId);
  const events: Entry<Event>[] = [];
  for (const parsed of all) {
    if (parsed.ok && parsed.kind === 'event') events.push(parsed.entry);
    else putParsed(tables, parsed);
  }
  const leader = kvs.find(({ key }) => key === leaderKey(clusterId));
  const snapshot = snapshotOf(context, { tables, events, revision, term: leader?.createRevision, nowMs: clock.now() });
  return { all, snapshot, events, leader: leader?.value };
}

/** Returns the planner's snapshot of some tables. `term`: the revision at which the leader was elected. */
export function snapshotOf(
  { clock, stacks }: OpContext,
  loaded: {
    tables: ClusterTables;
    events: readonly Entry<Event>[];
    revision: number;
    term: number | undefined;
    nowMs: number;
  },
): ClusterSnapshot {
  const { events, nowMs, revision, tables, term } = loaded;
  const monotonicMs = clock.monotonic();
  return {
    revision,
    nowMs,
    monotonicMs,
    nonce: 'why',
    newUid: 'preview0',
    schedules: cronSchedules,
    tables,
    memory: memoryOfRecords(tables, events, term, { nowMs, monotonicMs }),
    isPartial: stacks !== undefined,
  };
}

/** Returns a function that builds the planner's tables from a mirror. It parses a record again only after a change. */
export function tableReader(
  clusterId: string,
  prefixes: readonly string[],
): (mirror: { entries(prefix: string): Iterable<KeyValue> }) => ClusterTables {
  let previousCache = new Map<string, { modRevision: number; parsed: ParsedEntry | undefined }>();
  return (mirror) => {
    const tables = emptyTables(clusterId);
    const nextCache: typeof previousCache = new Map();
    for (const prefix of prefixes) {
      for (const kv of mirror.entries(prefix)) {
        const before = previousCache.get(kv.key);
        const entry =
          before?.modRevision === kv.modRevision
            ? before
            : { modRevision: kv.modRevision, parsed: parseEntry(clusterId, kv) };
        nextCache.set(kv.key, entry);
        if (entry.parsed) putParsed(tables, entry.parsed);
      }
    }
    previousCache = nextCache;
    return tables;
  };
}
