// The status of each service, for the operator.
// Guarantees: unchanged statuses are not written; `since` stays the same while a condition or a blocked slot exists.
import { frozenReason } from '#plan/core/frozen.ts';
import type { Entry, InvalidRecord } from '#model/store/entry.ts';
import type { Condition, ServiceStatus } from '#model/core/generated.ts';
import { explain, type Explained, explainReason, type Reason, reasonOf } from '#model/explain/reasons.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { planAction, type CoreContext } from './context.ts';
import { sameJson } from '#model/core/json.ts';

/** With `since` if the condition is known to be older than its first report. */
export type ReportedCondition = Omit<Condition, 'since'> & Partial<Pick<Condition, 'since'>>;

/** What the planner of a service found; `reportStatus` writes it. */
export interface ServiceReport {
  revision: string | undefined;
  /** That of the spec, if it is another one. */
  baseRevision?: string;
  follow?: ServiceStatus['follow'];
  desired: number;
  ready: number;
  completed?: number;
  updated: number;
  rollout: ServiceStatus['rollout'] | undefined;
  imageDigest: string | undefined;
  /** `retryAt`: wall clock, ms. */
  blocked: (Explained & { slot?: number; retryAt?: number })[];
  conditions: ReportedCondition[];
  /** When the next scheduled run of a job starts. */
  nextRunAt?: string;
  /** Absent: unknown, so the service keeps its host names. */
  hosts?: NonNullable<ServiceStatus['hosts']>;
  /** Absent: unknown, so the slots keep their nodes. */
  lastNodes?: NonNullable<ServiceStatus['last_nodes']>;
}

/** A part of a service that waits, as in its status. */
export type BlockedSlot = ServiceReport['blocked'][number];

/**
 * Plans to write the status of the service `name` from `report`, unless the stored one is the same.
 * `observedModRevision` is the mod_revision of the service record that the report describes. Blocked slots and
 * conditions that the previous status has too keep their `since`. Hosts and last nodes that the report lacks are kept
 * too.
 */
export function reportStatus(
  context: CoreContext,
  name: string,
  observedModRevision: number,
  report: ServiceReport,
): void {
  const key = context.key('service-status', name);
  const before = context.snapshot.tables.statuses.get(name);
  const now = timestamp(context.snapshot.nowMs);
  const hosts = report.hosts ?? before?.record.hosts;
  const lastNodes = report.lastNodes ?? before?.record.last_nodes;
  const isSameRevision = report.revision === before?.record.revision;
  const baseRevision = report.baseRevision ?? (isSameRevision ? before?.record.base_revision : undefined);
  const blocked: ServiceStatus['blocked'] = limitBlocked(report.blocked).map(({ retryAt, ...blocker }) => {
    const previous = before?.record.blocked.find(
      ({ reason, slot }) => slot === blocker.slot && reason === blocker.reason,
    );
    const retry = retryAt === undefined ? {} : { retry_at: stableTimestamp(previous?.retry_at, retryAt) };
    return { ...blocker, message: truncateMessage(blocker.message), since: previous?.since ?? now, ...retry };
  });

  const status: ServiceStatus = {
    ...unknownFieldsOf(before),
    observed_mod_revision: observedModRevision,
    ...(report.revision !== undefined && { revision: report.revision }),
    ...(baseRevision !== undefined && { base_revision: baseRevision }),
    desired: report.desired,
    ready: report.ready,
    ...(report.completed ? { completed: report.completed } : {}),
    updated: report.updated,
    blocked,
    ...(report.blocked.length > maxBlocked && { unlisted: countByReason(report.blocked.slice(maxBlocked)) }),
    conditions: keepSince(before?.record.conditions ?? [], report.conditions, now).slice(0, 64),
    ...(report.rollout && { rollout: report.rollout }),
    ...(report.imageDigest !== undefined && { image_digest: report.imageDigest }),
    ...(report.nextRunAt !== undefined && { next_run_at: report.nextRunAt }),
    ...(report.follow && { follow: report.follow }),
    ...(hosts?.names.length && { hosts }),
    ...(lastNodes?.length && { last_nodes: lastNodes }),
  };
  if (before && sameJson(before.record, status)) return;

  const broken = context.snapshot.tables.invalid.get(key);
  const expect = before?.modRevision ?? broken?.modRevision ?? 0;
  planAction(context, 'status_write', key, before ? 'it changed' : 'it is new', [{ key, record: status, expect }]);
}

/**
 * Characters of the details of blocked entries: a record may have 1.5 MB, and every watcher receives each change of it.
 */
const maxDetails = 250_000;
const maxBlocked = 200;

function countByReason(blocked: ServiceReport['blocked']): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { reason } of blocked) counts[reason] = (counts[reason] ?? 0) + 1;
  return counts;
}

/**
 * Cuts the list of blocked slots so that it fits into a record: at most `maxBlocked` of them, and without `details`
 * from the point at which all details together exceed `maxDetails` characters.
 */
function limitBlocked(blocked: ServiceReport['blocked']): ServiceReport['blocked'] {
  let detailsLength = 0;
  return blocked.slice(0, maxBlocked).map((entry) => {
    const { details, ...rest } = entry;
    detailsLength += JSON.stringify(details ?? {}).length;
    return detailsLength <= maxDetails ? entry : rest;
  });
}

/** Retry times with a smaller difference are equal: they depend on two clocks that are read one after the other. */
const steadyMs = 2000;

/** Formats `ms` as a timestamp, but returns `previous` if that is nearly the same time, which saves a write. */
function stableTimestamp(previous: string | undefined, ms: number): string {
  if (previous === undefined) return timestamp(ms);
  const previousMs = parseTimestamp(previous);
  return previousMs !== undefined && Math.abs(previousMs - ms) < steadyMs ? previous : timestamp(ms);
}

const knownFields: ReadonlySet<string> = new Set([
  'observed_mod_revision',
  'revision',
  'desired',
  'ready',
  'completed',
  'updated',
  'blocked',
  'unlisted',
  'conditions',
  'rollout',
  'image_digest',
  'next_run_at',
  'base_revision',
  'follow',
  'hosts',
  'last_nodes',
]);

/** Returns the fields of a stored status that this version does not know, so that the next write keeps them. */
function unknownFieldsOf(before: Entry<ServiceStatus> | undefined): Partial<ServiceStatus> {
  if (!before || before.unknown.length === 0) return {};
  return Object.fromEntries(Object.entries(before.record).filter(([name]) => !knownFields.has(name)));
}

/** Returns one explanation for each slot (a replica's number) that had to leave the node to which it was bound. */
export function leftNodesOf(status: ServiceStatus | undefined): (Explained & { slot: number; since: string })[] {
  return (status?.last_nodes ?? []).flatMap(({ left, node_id: to, slot }) =>
    left ? { ...explain('left_node', { ...left, slot, to }), slot, since: left.at } : [],
  );
}

/**
 * Returns the `current` conditions, each with a `since` and a message of limited length. `since` is that of the same
 * condition in `previous`, else the condition's own, else `defaultSince`.
 */
export function keepSince(
  previous: readonly Condition[],
  current: readonly ReportedCondition[],
  defaultSince: string,
): Condition[] {
  return current.map((condition) => {
    const same = previous.find(
      (other) =>
        other.type === condition.type &&
        other.reason === condition.reason &&
        other.key === condition.key &&
        other.path === condition.path,
    );
    const since = same?.since ?? condition.since ?? defaultSince;
    return { ...condition, message: truncateMessage(condition.message), since };
  });
}

function truncateMessage(message: string): string {
  return message.length > 1000 ? `${message.slice(0, 999)}…` : message;
}

/** Returns the condition that reports a broken record in the status of each affected service. */
export function invalidCondition(broken: InvalidRecord): ReportedCondition {
  const [problem] = broken.problems;
  const path = problem && { path: problem.path.slice(0, 512) };
  return { type: 'invalid_record', ...explainReason(invalidReason(broken)), key: broken.key, ...path };
}

/** Returns the reason for an invalid record: its first problem, or `record_frozen` if it only counts as invalid. */
export function invalidReason(broken: InvalidRecord): Reason {
  const [problem] = broken.problems;
  const details = { key: broken.key, path: problem?.path, problem: problem?.message ?? 'does not match its key' };
  return frozenReason(broken) ?? reasonOf('invalid_record', details);
}

/** Returns one condition for each field that the record's schema does not have. */
export function unknownFieldConditions(entry: Entry<unknown>): ReportedCondition[] {
  return entry.unknown.map(({ path, nearest }) => ({
    type: 'unknown_field',
    ...explain('unknown_field', { path, nearest }),
    key: entry.key,
    path: path.slice(0, 512),
  }));
}

/**
 * Returns the conditions of a service that do not follow from its own record: invalid records that belong to it (such
 * as instances), invalid records of its nodes, a missing virtual address, failing calls or routes, and the loss of many
 * nodes.
 */
export function sharedConditions(context: CoreContext, name: string): ReportedCondition[] {
  const { invalid } = context;
  const conditions: ReportedCondition[] = [];
  const parts = invalid.partsOf.get(name);
  if (parts) {
    for (const broken of parts) {
      if (broken.kind !== 'service-status') conditions.push(invalidCondition(broken));
    }
  }
  if (invalid.nodes.size > 0) conditions.push(...brokenNodeConditions(context, name));
  const unaddressed = context.unaddressed.get(name);
  if (unaddressed) conditions.push({ type: 'no_address', ...unaddressed });
  const failingCall = context.failingCalls.get(name);
  const failingRoute = context.failingRoutes.get(name);
  // A network partition also makes routes fail, and the failing call explains more.
  if (failingCall) conditions.push({ type: 'calls_fail', ...failingCall });
  else if (failingRoute) conditions.push({ type: 'route_fails', ...failingRoute });
  const massLoss = massLossCondition(context);
  if (massLoss) conditions.push(massLoss);
  return conditions;
}

/** Returns one condition for each node with an invalid record on which the service has an instance. */
function brokenNodeConditions({ invalid, snapshot }: CoreContext, name: string): ReportedCondition[] {
  const nodes = new Set<string>();
  for (const { record } of snapshot.tables.instances.get(name)?.values() ?? []) nodes.add(record.node_id);
  const broken = [...invalid.nodes].filter(([id]) => nodes.has(id));
  return broken.map(([, record]) => invalidCondition(record));
}

/** Returns the condition `mass_loss` if so many nodes are lost that the controller moves nothing. */
export function massLossCondition(context: CoreContext): ReportedCondition | undefined {
  if (!context.nodes.massLoss) return undefined;
  return { type: 'mass_loss', ...explain('mass_loss', { nodes: context.nodes.lostCount }) };
}
