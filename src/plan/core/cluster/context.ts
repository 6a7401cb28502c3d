// The state of one plan: the snapshot, what follows from it, and the actions so far.
import type { Entry } from '#model/store/entry.ts';
import type { AnyRecord, Kind } from '#model/core/kinds.ts';
import type { Explained } from '#model/explain/reasons.ts';
import type { ServiceRange } from '#model/network/service-range.ts';
import type { Timings } from '#model/nodes/defaults.ts';
import type { Blocked } from '#plan/core/plan.ts';
import type { ClusterAction, ClusterActionKind, RecordWrite } from './actions.ts';
import type { InvalidIndex } from './invalid-records.ts';
import type { NodeView, NodeViews } from './node-view.ts';
import type { ClusterSnapshot } from './snapshot.ts';

/**
 * Shared by all parts of the cluster planner, which add their actions to it. `PlanContext` adds what placement needs.
 */
export interface CoreContext {
  snapshot: ClusterSnapshot;
  timings: Timings;
  serviceRange: ServiceRange;
  invalid: InvalidIndex;
  nodes: NodeViews;
  /** Services without a virtual address, and why. */
  unaddressed: ReadonlyMap<string, Explained>;
  /** The services with calls that do not get from one node to another. */
  failingCalls: ReadonlyMap<string, Explained>;
  /** The services with a route that keeps responding with server errors. */
  failingRoutes: ReadonlyMap<string, Explained>;
  actions: ClusterAction[];
  blocked: Blocked[];
  /** The recorded starts of timeouts that a wrong clock has put into the future, in ms since 1970. */
  timesAhead: Set<number>;
  /** Returns the key of a record of this cluster. */
  key(kind: Kind, ...ids: string[]): string;
}

/**
 * Adds one transaction to the plan. Actions with the same `key` run one after another. `guards` are further keys whose
 * revisions must be unchanged for the transaction to succeed.
 */
export function planAction(
  context: CoreContext,
  kind: ClusterActionKind,
  key: string,
  reason: string,
  writes: RecordWrite[],
  guards: ClusterAction['guards'] = [],
): void {
  context.actions.push({ kind, key, reason, writes, guards });
}

/** Returns the keys that the actions so far write. */
export function writtenKeys({ actions }: Pick<CoreContext, 'actions'>): Set<string> {
  return new Set(actions.flatMap(({ writes }) => writes.map(({ key }) => key)));
}

/** Returns the write that replaces a record, unless it has changed since the snapshot. */
export function replace<R extends AnyRecord>(entry: Entry<R>, record: R): RecordWrite {
  return { key: entry.key, record, expect: entry.modRevision };
}

/** Returns the write that deletes a record, unless it has changed since the snapshot. */
export function remove(entry: Entry<AnyRecord>): RecordWrite {
  return { key: entry.key, expect: entry.modRevision };
}

/** Returns the guard that fails an action if the node's agent has a liveness key again. */
export function agentAbsentGuard(context: CoreContext, node: NodeView): ClusterAction['guards'] {
  return [{ key: context.key('liveness', node.id), modRevision: 0 }];
}

/** Returns the stack of a service, even if it is frozen or has an invalid expression. */
export function stackOfService({ invalid, snapshot }: CoreContext, name: string): string | undefined {
  const broken = invalid.services.get(name);
  return snapshot.tables.services.get(name)?.record.stack ?? broken?.stack ?? broken?.service?.stack;
}
