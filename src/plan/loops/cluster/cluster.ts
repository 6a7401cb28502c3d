// Plans everything that the controller does: turns the records of a cluster into the actions that change them.
// Guarantees: pure; the order of the records does not matter; each action is safe on its own, even if others fail;
// nothing is deleted, stopped or moved in doubt; unchanged records are not written. If the planner fails for a service,
// that service stays as it is, its status reports the fault, and the other services are planned.
// The caller must: pass a snapshot of one revision, no older than the caller's own last write.
import { dependenciesOf } from '#model/apps/defaults.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Service } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { reservedService } from '#model/network/rules.ts';
import { type ClusterAction, clusterActionKinds } from '#plan/core/cluster/actions.ts';
import { planAuthorities } from '#plan/certificates/ca-rotation.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import { createContext, type PlanContext } from '#plan/placement/context.ts';
import { cycleConditions } from '#plan/apps/services/dependencies.ts';
import { admitRequest, endUngranted } from '#plan/apps/services/grants.ts';
import { planRunSpecs } from '#plan/apps/services/run-specs.ts';
import { sizeWait } from '#plan/placement/spec-size-limits.ts';
import { type IngressPlan, planIngress } from '#plan/ingress/cluster/routes.ts';
import { hasRuns, planPreviousJob, planJob } from '#plan/jobs/jobs.ts';
import { planManaged } from '#plan/apps/replicas/reconcile.ts';
import { backUpBeforeUpdate } from '#plan/backups/before-update.ts';
import { planNodes } from './node-status.ts';
import { forgetPeers } from '#plan/network/wireguard/deleted-peers.ts';
import { placementConditions } from '#plan/placement/misplaced-instances.ts';
import { ownAffinities } from '#plan/placement/constraints.ts';
import type { Plan } from '#plan/core/plan.ts';
import { upstreamsBeyondShare } from '#plan/apps/services/sync-assignments.ts';
import type { PlanCache } from './plan-cache.ts';
import { advanceRebalance } from '#plan/moves/rebalance/advance.ts';
import type { ClusterSnapshot } from '#plan/core/cluster/snapshot.ts';
import {
  reportStatus,
  type ServiceReport,
  sharedConditions,
  unknownFieldConditions,
} from '#plan/core/cluster/status.ts';
import { decideRegistrations } from '#plan/apps/services/registrations.ts';
import { planBroken, planUngranted, planUnmanaged, withdrawUngranted } from '#plan/apps/services/unmanaged.ts';
import { planRemoved } from './deleted-services.ts';
import { hasHeldInstance } from '#plan/volumes/holds.ts';
import { planMoves } from '#plan/moves/moves.ts';
import { planMaintenance } from '#plan/backups/maintenance.ts';
import { missingDatabaseConditions } from '#plan/databases/missing.ts';
import { planBackups } from '#plan/backups/schedule.ts';
import { planStackBackups } from '#plan/backups/stack-runs.ts';
import { forgetVolumes } from '#plan/volumes/placement.ts';
import { planArchives } from '#plan/databases/archive.ts';
import { endSearches } from '#plan/databases/archive-search.ts';
import { advanceDatabaseChanges } from '#plan/databases/advance.ts';
import { restoreStackDatabases } from '#plan/databases/of-restored-stack.ts';
import { advanceTakeovers } from '#plan/stacks/takeover-steps.ts';
import { prepareDeployments } from '#plan/stacks/deployment-pulls.ts';
import { advanceRollingReboot } from '#plan/reboots/advance.ts';
import { endPulls } from '#plan/apps/replicas/pull-first.ts';
import { endBuilds } from '#plan/apps/rollouts/builds.ts';
import { fillClones } from '#plan/stacks/fill-clone.ts';

/** A plan, and what the controller must remember for the next one. */
export interface ClusterPlan extends Plan<ClusterAction> {
  massLoss: boolean;
  /** Nodes that lost their agents. */
  lostCount: number;
  /** Images whose digests the next plans need. */
  images: Readonly<PlanContext['images']>;
  probes: Readonly<PlanContext['probes']>;
  prunes: Readonly<PlanContext['prunes']>;
  maintenance: Readonly<PlanContext['maintenance']>;
  timesAhead: ReadonlySet<number>;
  quorumWithout?: PlanContext['quorumWithout'];
}

/**
 * Plans one pass of the controller: returns the actions that bring the cluster's records to the desired state, sorted
 * by kind, and what is blocked. Without a cluster record it plans nothing. If planning a service throws, its actions
 * are dropped and its status reports the fault. `cache`: from previous plans of the same tables; it saves time and does
 * not change the plan.
 */
export function planCluster(snapshot: ClusterSnapshot, cache?: PlanCache): ClusterPlan {
  const context = createContext(snapshot, cache?.fleet);
  cache?.begin(context.nodes, snapshot, context.reserved);
  const { meta } = snapshot.tables;
  if (!meta && !context.invalid.meta) {
    const blocked = [{ key: context.key('cluster'), ...explain('no_meta') }];
    return {
      actions: [],
      blocked,
      massLoss: false,
      lostCount: 0,
      images: context.images,
      probes: context.probes,
      prunes: context.prunes,
      maintenance: context.maintenance,
      timesAhead: context.timesAhead,
    };
  }
  if (meta && meta.record.uid === undefined) {
    planAction(context, 'cluster_uid', meta.key, 'its record has no uid', [
      replace(meta, { ...meta.record, uid: snapshot.newUid }),
    ]);
  }
  planAuthorities(context);
  planMoves(context);
  advanceRebalance(context);
  planNodes(context, cache);
  advanceRollingReboot(context);
  forgetPeers(context);
  const ingress = planIngress(context);
  for (const name of serviceNames(context)) {
    const actionsBefore = context.actions.length;
    const blockedBefore = context.blocked.length;
    try {
      planService(context, cache, ingress, name);
    } catch (thrown) {
      context.actions.length = actionsBefore;
      context.blocked.length = blockedBefore;
      reportFault(context, name, thrown);
    }
  }
  advanceDatabaseChanges(context);
  restoreStackDatabases(context);
  advanceTakeovers(context);
  fillClones(context);
  prepareDeployments(context);
  planArchives(context);
  endSearches(context);
  planStackBackups(context);
  planBackups(context);
  planMaintenance(context);
  endBuilds(context);
  endPulls(context);
  forgetVolumes(context);
  planRunSpecs(context);
  context.actions.sort((a, b) => rank[a.kind] - rank[b.kind]);
  const { actions, blocked, images, nodes, probes, prunes, quorumWithout } = context;
  return {
    actions,
    blocked,
    massLoss: nodes.massLoss,
    lostCount: nodes.lostCount,
    images,
    probes,
    prunes,
    maintenance: context.maintenance,
    timesAhead: context.timesAhead,
    quorumWithout,
  };
}

const rank = Object.fromEntries(Object.keys(clusterActionKinds).map((kind, at) => [kind, at])) as Record<
  ClusterAction['kind'],
  number
>;

/** Returns the sorted names of all services that have any record, even an invalid one. */
function serviceNames(context: PlanContext): string[] {
  const { tables } = context.snapshot;
  const names = new Set<string>(tables.services.keys());
  for (const table of [
    tables.statuses,
    tables.instances,
    tables.assignments,
    tables.revisions,
    tables.jobRuns,
    context.invalid.services,
    context.invalid.partsOf,
  ]) {
    for (const name of table.keys()) names.add(name);
  }
  names.delete(reservedService);
  return [...names].sort();
}

/**
 * Plans one service, unless the cache knows it as settled and nothing outside its own records concerns it. A service
 * with nothing to do or to report is recorded as settled, if its plan depends only on its own records and its nodes.
 */
function planService(context: PlanContext, cache: PlanCache | undefined, ingress: IngressPlan, name: string): void {
  const dependsOnOthers =
    ingress.conflicts.has(name) ||
    context.unaddressed.has(name) ||
    context.failingCalls.has(name) ||
    context.failingRoutes.has(name) ||
    context.joinedWith(name).length > 0;
  const isHeldOrRebalancing = hasHeldInstance(context, name) || context.rebalancing.has(name);
  if (!dependsOnOthers && !isHeldOrRebalancing && cache?.isServiceSettled(context.snapshot.tables, name)) return;
  const { actions, blocked } = context;
  const countBefore = actions.length + blocked.length;
  // If one of these steps acts, the next plan does the rest, so that no two actions write the same instance.
  if (endUngranted(context, name) || decideRegistrations(context, name) || withdrawUngranted(context, name)) return;
  const report = planAndReport(context, ingress, name);
  const hasFindings = report === undefined || report.blocked.length > 0 || report.conditions.length > 0;
  if (!hasFindings && actions.length + blocked.length === countBefore && isSelfContained(context, name))
    cache?.noteService(context.snapshot, name);
}

/** Reports in a service's status that planning it has thrown, and keeps its previous counts. */
function reportFault(context: PlanContext, name: string, thrown: unknown): void {
  const problem = `the controller could not plan this service, and leaves it unchanged: ${String(thrown)}; please report this bug`;
  const fault = explain('internal', { problem });
  context.blocked.push({ key: context.key('service', name), ...fault });
  const before = context.snapshot.tables.statuses.get(name)?.record;
  reportStatus(context, name, before?.observed_mod_revision ?? 0, {
    revision: before?.revision,
    desired: before?.desired ?? 0,
    ready: before?.ready ?? 0,
    updated: before?.updated ?? 0,
    rollout: before?.rollout,
    imageDigest: before?.image_digest,
    blocked: [fault],
    conditions: [],
  });
}

/** Checks whether a service's plan depends only on its own records and its nodes. */
function isSelfContained(context: PlanContext, name: string): boolean {
  const service = context.snapshot.tables.services.get(name)?.record;
  if (
    service?.run === undefined ||
    service.kind === 'job' ||
    dependenciesOf(service).length > 0 ||
    service.databases !== undefined ||
    hasRuns(context, name)
  )
    return false;
  if (service.mode === 'global' || context.joinedWith(name).length > 0 || context.rebalancing.has(name)) return false;
  return ownAffinities(service).length === 0;
}

/**
 * Plans one service, whose record may be valid, invalid or deleted, and the write of its status. Returns the report for
 * that status; undefined if the service is deleted.
 */
function planAndReport(context: PlanContext, ingress: IngressPlan, name: string): ServiceReport | undefined {
  const entry = context.snapshot.tables.services.get(name);
  const broken = context.invalid.services.get(name);
  let report: ServiceReport;
  if (entry) report = planByKind(context, entry);
  else if (broken) report = planBroken(context, name, broken);
  else {
    planRemoved(context, name, ingress.isRouted(name));
    return undefined;
  }
  if (entry)
    report.conditions.push(
      ...unknownFieldConditions(entry),
      ...cycleConditions(context, name),
      ...placementConditions(context, entry.record),
      ...missingDatabaseConditions(context.snapshot.tables, entry.record),
    );
  if (entry) report.hosts = ingress.hostsOf(entry.record);
  report.conditions.push(...(ingress.conflicts.get(name) ?? []), ...sharedConditions(context, name));
  report.conditions.push(...upstreamsBeyondShare(context, name));
  reportStatus(context, name, entry?.modRevision ?? broken?.modRevision ?? 0, report);
  return report;
}

/**
 * Chooses the planner for a service: for a job, for one that still has runs from when it was a job, for one without
 * `run`, for one that must wait for its size limit or a grant, or for ordinary replicas.
 */
function planByKind(context: PlanContext, entry: Entry<Service>): ServiceReport {
  const { kind, name, run } = entry.record;
  if (kind === 'job') return planJob(context, entry);
  if (hasRuns(context, name)) return planPreviousJob(context, entry);
  if (!run) return planUnmanaged(context, entry);
  const wait = sizeWait(context.snapshot.tables, entry.record) ?? admitRequest(context, entry);
  return wait ? planUngranted(context, entry, wait) : planManaged(context, entry, backUpBeforeUpdate);
}
