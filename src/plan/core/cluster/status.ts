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
 * Plans the write of a service's status if it has changed. `observed`: the mod_revision of the service that it
 * describes.
 */
export function reportStatus(context: CoreContext, name: string, observed: number, report: ServiceReport): void {
  const key = context.key('service-status', name);
  const before = context.snapshot.tables.statuses.get(name);
  const since = timestamp(context.snapshot.nowMs);
  const hosts = report.hosts ?? before?.record.hosts;
  const lastNodes = report.lastNodes ?? before?.record.last_nodes;
  const base =
    report.baseRevision ?? (report.revision === before?.record.revision ? before?.record.base_revision : undefined);
  const status: ServiceStatus = {
    ...unknownFieldsOf(before),
    observed_mod_revision: observed,
    ...(report.revision !== undefined && { revision: report.revision }),
    ...(base !== undefined && { base_revision: base }),
    desired: report.desired,
    ready: report.ready,
    ...(report.completed ? { completed: report.completed } : {}),
    updated: report.updated,
    blocked: withinRecord(report.blocked).map(({ retryAt, ...entry }) => {
      const same = before?.record.blocked.find((other) => other.slot === entry.slot && other.reason === entry.reason);
      const retry = retryAt === undefined ? {} : { retry_at: steadyTime(same?.retry_at, retryAt) };
      return { ...entry, message: short(entry.message), since: same?.since ?? since, ...retry };
    }),
    ...(report.blocked.length > maxBlocked && { unlisted: countByReason(report.blocked.slice(maxBlocked)) }),
    conditions: keepSince(before?.record.conditions ?? [], report.conditions, since).slice(0, 64),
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
 * Cuts the blocked slots to the size of a record. Once their details are too long, the following ones keep only their
 * message.
 */
function withinRecord(blocked: ServiceReport['blocked']): ServiceReport['blocked'] {
  let length = 0;
  return blocked.slice(0, maxBlocked).map((entry) => {
    const { details, ...rest } = entry;
    length += JSON.stringify(details ?? {}).length;
    return length <= maxDetails ? entry : rest;
  });
}

/** Retry times with a smaller difference are equal: they depend on two clocks that are read one after the other. */
const steadyMs = 2000;

function steadyTime(before: string | undefined, ms: number): string {
  const beforeMs = before === undefined ? undefined : parseTimestamp(before);
  return before !== undefined && beforeMs !== undefined && Math.abs(beforeMs - ms) < steadyMs ? before : timestamp(ms);
}

const ownFields: ReadonlySet<string> = new Set([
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

/** Returns the fields of a status that another version wrote: they stay. */
function unknownFieldsOf(before: Entry<ServiceStatus> | undefined): Partial<ServiceStatus> {
  if (!before || before.unknown.length === 0) return {};
  return Object.fromEntries(Object.entries(before.record).filter(([name]) => !ownFields.has(name)));
}

/** Explains each move of a slot that was bound to its previous node. */
export function leftNodesOf(status: ServiceStatus | undefined): (Explained & { slot: number; since: string })[] {
  return (status?.last_nodes ?? []).flatMap(({ left, node_id: to, slot }) =>
    left ? { ...explain('left_node', { ...left, slot, to }), slot, since: left.at } : [],
  );
}

/** Returns the conditions, each with the time since when it exists. */
export function keepSince(before: readonly Condition[], now: readonly ReportedCondition[], since: string): Condition[] {
  return now.map((condition) => {
    const same = before.find(
      (other) =>
        other.type === condition.type &&
        other.reason === condition.reason &&
        other.key === condition.key &&
        other.path === condition.path,
    );
    return { ...condition, message: short(condition.message), since: same?.since ?? condition.since ?? since };
  });
}

function short(message: string): string {
  return message.length > 1000 ? `${message.slice(0, 999)}…` : message;
}

/** Returns the condition that reports a broken record in the status of each affected service. */
export function invalidCondition(broken: InvalidRecord): ReportedCondition {
  const [problem] = broken.problems;
  const path = problem && { path: problem.path.slice(0, 512) };
  return { type: 'invalid_record', ...explainReason(invalidReason(broken)), key: broken.key, ...path };
}

/** Returns the reason for an invalid record, with its first problem. */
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
 * Returns the conditions that do not depend on the service's own record: broken parts, broken nodes, no virtual
 * address, mass loss.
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
  const failing = context.failingCalls.get(name);
  const failingRoute = context.failingRoutes.get(name);
  // A cut between nodes also fails routes, and says why.
  if (failing) conditions.push({ type: 'calls_fail', ...failing });
  else if (failingRoute) conditions.push({ type: 'route_fails', ...failingRoute });
  const massLoss = massLossCondition(context);
  if (massLoss) conditions.push(massLoss);
  return conditions;
}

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
