// What findings are made from: the records of a cluster at one revision, and the few facts that no record has.
import type { ClusterMeta, Event, ServiceStatus } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { timingsOf } from '#model/nodes/defaults.ts';
import type { Entry, ParsedEntry } from '#model/store/entry.ts';
import type { StoreFacts as EtcdFacts } from '#plan/access/etcd-caveats.ts';
import { indexInvalid } from '#plan/core/cluster/invalid-records.ts';
import type { NodeViews } from '#plan/core/cluster/node-view.ts';
import { type ClusterTables, emptyTables, putParsed } from '#plan/core/cluster/snapshot.ts';
import type { EventKind } from '#plan/core/event.ts';
import { viewNodes } from '#plan/nodes/node-health.ts';
import { silentNodes } from '#plan/nodes/silent.ts';
import type { ShareUsage } from '#plan/store/share-limits.ts';
import { memoryOfRecords } from './memory.ts';

/** What the store says about its space. */
export interface StoreSpace {
  /** It accepts no writes. */
  isFull: boolean;
  /** The embedded store accepts no writes of deployers. */
  isAlmostFull?: boolean;
  /** The shares in the embedded store that are more than half used. */
  crowded?: readonly ShareUsage[];
}

/** `isOn`: etcd authenticates clients. */
export interface StoreAccessFacts extends EtcdFacts, StoreSpace {
  isOn: boolean;
}

/** The cluster at one revision of its store. */
export interface ProblemFacts {
  clusterId: string;
  leader: string | undefined;
  /** The revision of the store at which the leader was elected. */
  term: number | undefined;
  nowMs: number;
  all: readonly ParsedEntry[];
  /** Keys below the cluster's prefix that belong to no record. */
  strays: string[];
  /** Number of machines that wait for an approval. */
  waiting: number;
  /** The previous valid version of the meta record, if the store still has it. */
  previousMeta: ClusterMeta | undefined;
  /** Undefined if the store does not report it. */
  access: StoreAccessFacts | undefined;
  /** Set if the reader sees only these stacks: other records are unknown, not absent. */
  stacks?: readonly string[] | undefined;
  /** The problems that a controller's history has as open, with the time when it first saw each. */
  history?: readonly { subject: string; reason: string; since: string }[] | undefined;
  /** By id: the last output of instances, as just read from their nodes. */
  outputs?: ReadonlyMap<string, string>;
  /** By stack: the error of its failed build, as just read from the log for a deployer. */
  buildErrors?: ReadonlyMap<string, string>;
}

/** The facts with the look-ups that all subjects share. */
export interface IndexedFacts extends ProblemFacts {
  tables: ClusterTables;
  events: readonly Entry<Event>[];
  /** By `KIND/ID` of their subject. */
  eventsBySubject: ReadonlyMap<string, Event[]>;
  nodes: NodeViews;
  /** The nodes whose agents have stopped reporting. */
  silent: ReadonlySet<string>;
}

/** Sorts the records into tables, in linear time. */
export function indexFacts(facts: ProblemFacts): IndexedFacts {
  const { all, clusterId, nowMs, term } = facts;
  const tables = emptyTables(clusterId);
  const events: Entry<Event>[] = [];
  for (const parsed of all) {
    if (parsed.ok && parsed.kind === 'event') events.push(parsed.entry);
    else putParsed(tables, parsed);
  }

  const eventsBySubject = Map.groupBy(
    events.map(({ record }) => record),
    ({ id, kind }) => `${kind}/${id}`,
  );
  const memory = memoryOfRecords(tables, events, term, { nowMs, monotonicMs: 0 });
  const snapshot = { tables, memory, monotonicMs: 0 };
  const nodes = viewNodes(snapshot, indexInvalid(tables.invalid), timingsOf(tables.meta?.record));
  return { ...facts, tables, events, eventsBySubject, nodes, silent: silentNodes(all) };
}

/** Returns the records of a table, or of one row of a nested table. */
export function recordsOf<R>(table: ReadonlyMap<string, Entry<R>> | undefined): R[] {
  return [...(table?.values() ?? [])].map(({ record }) => record);
}

/** Returns when the event last occurred, in ms since 1970. */
export function eventTimeMs(event: Event): number {
  return parseTimestamp(event.last_at) ?? 0;
}

/** Returns the latest event of a subject with one of the codes. */
export function lastEvent(facts: IndexedFacts, kind: EventKind, id: string, ...reasons: string[]): Event | undefined {
  const events = facts.eventsBySubject.get(`${kind}/${id}`) ?? [];
  const matching = events.filter(({ reason }) => reasons.includes(reason));
  return matching.sort((a, b) => eventTimeMs(b) - eventTimeMs(a))[0];
}

/** Returns the earliest of some timestamps; undefined if there is none. */
export function earliest(times: readonly (string | undefined)[]): string | undefined {
  const known = times.filter((time) => time !== undefined);
  return known.sort((a, b) => (parseTimestamp(a) ?? 0) - (parseTimestamp(b) ?? 0))[0];
}

/**
 * Returns a service's status without the ready instances on nodes whose agents have stopped reporting (`silent`). A
 * controller may still count those.
 */
export function withoutUnknown({ silent, tables }: IndexedFacts, name: string, status: ServiceStatus): ServiceStatus {
  if (silent.size === 0) return status;
  const ready = recordsOf(tables.instances.get(name)).filter(
    ({ desired = 'running', state }) => state === 'ready' && desired === 'running',
  );
  const confirmedReady = ready.filter(({ node_id: id }) => !silent.has(id)).length;
  if (confirmedReady === ready.length) return status;
  return {
    ...status,
    ready: Math.min(status.ready, confirmedReady),
    updated: Math.min(status.updated, confirmedReady),
  };
}
