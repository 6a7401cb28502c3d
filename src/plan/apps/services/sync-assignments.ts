// Updates the assignments of running instances in place if their service changes without a new revision.
// Guarantees: an assignment that is up to date is not evaluated again until it, its service or its node's address
// changes.
import { portsTaken } from '#plan/placement/ports.ts';
import { hasEveryPort } from '#model/network/ports.ts';
import { meshModeOf } from '#model/network/defaults.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Assignment, Service } from '#model/core/generated.ts';
import {
  endingOf,
  healthNow,
  withInPlaceChanges,
  managedAssignment,
  refreshedAssignment,
  withLocalPorts,
  withRequestedVersions,
} from './assignments.ts';
import { type InstanceSpec, revisionSpecOf } from '#plan/apps/rollouts/spec.ts';
import { allocateSidecar } from '#plan/placement/sidecar-ports.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import { volumeWrites } from '#plan/volumes/placement.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { exceededPorts } from '#plan/placement/node-shares.ts';
import type { ReportedCondition } from '#plan/core/cluster/status.ts';
import { explain } from '#model/explain/reasons.ts';
import { sameJson } from '#model/core/json.ts';
import { workloadOfAssignment } from '#plan/grants/grants.ts';
import { authorRefusal } from '#plan/grants/node-policy.ts';
import { needsSidecars } from '#plan/network/policies/local-calls.ts';
import { expectingCopies } from '#plan/volumes/copies.ts';
import { grantWait } from './grants.ts';
import type { InstanceView, ServiceParts } from '#plan/apps/instances/instance-views.ts';
import type { RolloutDecision } from '#plan/apps/rollouts/rollout.ts';
import { secretWait } from './secrets.ts';
import { imageToRun } from '#plan/images/reference.ts';

interface Checked {
  service: Entry<Service>;
  instance: InstanceView['entry'];
  ip: string;
  appAddr: string | undefined;
  digest: string | undefined;
  avoided: unknown;
}

const knownUpToDate = new WeakMap<Entry<Assignment>, Checked>();

/** Plans the assignments of all running instances of a service: writes missing ones again, and refreshes the others. */
export function keepUpToDate(
  context: PlanContext,
  entry: Entry<Service>,
  parts: ServiceParts,
  decision: RolloutDecision | undefined,
): void {
  for (const view of parts.instances) {
    if (view.isEnding || view.gone || view.staysAsIs || view.failedWithNode || !view.node.entry) continue;
    if (!view.assignment) assignAgain(context, view, decision);
    else if (!passVersions(context, entry.record, view.assignment)) refresh(context, entry, view, view.assignment);
  }
}

function lacksUpstreams({ upstreams = [] }: Service, { desired, managed, mesh }: Assignment): boolean {
  return managed && desired === 'running' && mesh.mode === 'agent' && (mesh.upstreams ?? []).length < upstreams.length;
}

/** Returns a condition if an instance gets no port for an upstream, because its stack has its share of the node. */
export function upstreamsBeyondShare(context: PlanContext, name: string): ReportedCondition[] {
  const { assignments, services } = context.snapshot.tables;
  const service = services.get(name)?.record;
  if (!service?.upstreams) return [];
  const lacking = [...(assignments.get(name)?.values() ?? [])].filter(({ record }) => lacksUpstreams(service, record));
  for (const node of lacking.map(({ record }) => record.node_id).sort()) {
    const use = context.fleet().use(node);
    const share = use && exceededPorts(use, service.stack, 1);
    const what = `a port for each of its upstreams on ${node}`;
    if (share) return [{ type: 'share_exceeded', ...explain('share_exceeded', { ...share, what }) }];
  }
  return [];
}

/** Plans to update the assignment of a running instance after a change of its service or its node. */
function refresh(context: PlanContext, entry: Entry<Service>, view: InstanceView, assignment: Entry<Assignment>): void {
  const { record } = assignment;
  const node = view.node.entry?.record;
  if (!node) return;
  const digest = record.revision === undefined ? undefined : digestOf(context, entry.record.name, record.revision);
  const avoided = context.snapshot.memory.avoidedPorts.get(view.node.machine);
  const before = knownUpToDate.get(assignment);
  if (
    // Nothing has changed since an earlier plan found the assignment up to date.
    before?.service === entry &&
    before.instance === view.entry &&
    before.ip === node.ip &&
    before.appAddr === node.app_addr &&
    before.digest === digest &&
    before.avoided === avoided
  )
    return;
  if (record.mesh.mode !== meshModeOf(entry.record)) return;
  const desired = desiredAssignment(context, entry, view, assignment, digest);
  const next = desired && withinGrant(context, entry.record, desired, record);
  if (!next || sameJson(next, record)) {
    const writes = portsWrite(view, record);
    // An operator may have written the record without its local ports.
    if (writes.length > 0)
      planAction(context, 'instance_ports', view.entry.key, 'its assignment has these ports', writes);
    // What the grant or the stack's share holds back is due when that changes.
    else if (next === desired && !lacksUpstreams(entry.record, record))
      knownUpToDate.set(assignment, {
        service: entry,
        instance: view.entry,
        ip: node.ip,
        appAddr: node.app_addr,
        digest,
        avoided,
      });
    return;
  }
  // `recover` relies on the limit that a lost agent knows.
  if (view.node.health !== 'alive' && next.stop_after_s !== record.stop_after_s) return;
  const reason = `its service or its node changed: ${changedFields(record, next)}`;
  planAction(context, 'assignment_write', assignment.key, reason, [
    replace(assignment, next),
    ...portsWrite(view, next),
  ]);
}

/**
 * Plans the versions of secrets that change without a rollout, if they exist and the grant covers them. Returns whether
 * it does.
 */
export function passVersions(context: PlanContext, service: Service, assignment: Entry<Assignment>): boolean {
  const next = withRequestedVersions(service, assignment.record);
  if (next === assignment.record || secretWait(context, next) || isAuthorRefused(context, service, next)) return false;
  // A grant covers the versions together with the hooks and the probe that were applied with them.
  const candidates = [next, withInPlaceChanges(service, assignment.record)];
  const granted = candidates.find(
    (candidate) => !grantWait(context, service.name, workloadOfAssignment(candidate, context.reserved)),
  );
  if (granted)
    planAction(context, 'assignment_write', assignment.key, 'a secret has another version', [
      replace(assignment, granted),
    ]);
  return granted !== undefined;
}

/** Plans another control port for a task that can't start with its own. Returns whether it does. */
export function replaceTakenControl(context: PlanContext, view: InstanceView): boolean {
  const { assignment, node, record: instance } = view;
  const taken = assignment?.record.mesh.control;
  const use = taken !== undefined && portsTaken(instance).includes(taken) ? context.fleet().use(node.id) : undefined;
  if (!assignment || !use) return false;
  const { mesh, run, service } = assignment.record;
  const { control = taken } = allocateSidecar(use, { name: service }, undefined, run);
  if (control === undefined || control === taken) return false;
  const next = { ...assignment.record, mesh: { ...mesh, control } };
  planAction(context, 'assignment_write', assignment.key, `port ${taken} is in use`, [
    replace(assignment, next),
    ...portsWrite(view, next),
  ]);
  return true;
}

/**
 * Limits an update to the grant: an instance with host access keeps its probe, hooks and open ports unless the new ones
 * are covered. So does one whose node refuses their author.
 */
function withinGrant(
  context: PlanContext,
  service: Service,
  desired: Assignment,
  { backup, health, mesh, pre_stop }: Assignment,
): Assignment {
  const isCovered = !grantWait(context, desired.service, workloadOfAssignment(desired, context.reserved));
  if (isCovered && !isAuthorRefused(context, service, desired)) return desired;
  const { backup: _commands, pre_stop: _hook, ...rest } = desired;
  const { every_port: _ports, ...sidecar } = desired.mesh;
  return {
    ...rest,
    health,
    mesh: { ...sidecar, ...(mesh.every_port && { every_port: true }) },
    ...(pre_stop && { pre_stop }),
    ...(backup && { backup }),
  };
}

function isAuthorRefused({ nodes }: PlanContext, service: Service, { node_id: node }: Assignment): boolean {
  return authorRefusal(nodes.get(node).entry?.record ?? {}, service) !== undefined;
}

/** Returns the write of the instance record, if its local ports change with its assignment. */
function portsWrite(view: InstanceView, assignment: Assignment): RecordWrite[] {
  const noted = withLocalPorts(view.record, assignment);
  return noted === view.record ? [] : [replace(view.entry, noted)];
}

/** Returns the updated assignment; undefined if a cheap test shows that it is up to date. */
function desiredAssignment(
  context: PlanContext,
  entry: Entry<Service>,
  view: InstanceView,
  { record }: Entry<Assignment>,
  digest: string | undefined,
): Assignment | undefined {
  // The calls of an instance with subsets pass its sidecar until its end.
  const service = record.subsets ? { ...entry.record, subsets: record.subsets } : entry.record;
  const isRunning = record.desired === 'running' && record.drain_deadline === undefined;
  const hasNoUpstreams = (service.upstreams ?? []).length === 0 && (record.mesh.upstreams ?? []).length === 0;
  const hasSameSidecarNeed = (record.mesh.needs_sidecars ?? false) === needsSidecars(service);
  const isMeshCurrent =
    record.mesh.mode === 'none' ||
    (hasNoUpstreams && hasSameSidecarNeed && record.mesh.control !== undefined && record.mesh.bind !== undefined);
  const hasAvoidedPorts = (context.snapshot.memory.avoidedPorts.get(view.node.machine)?.size ?? 0) > 0;
  const hasDigest = record.image_digest !== undefined || digest === undefined;
  const ending = record.managed ? endingOf(service) : {};
  const { after, after_started, backup, pre_stop, stop_after_s } = record;
  const hasSameEnding = sameJson({ after, after_started, backup, pre_stop, stop_after_s }, ending);
  if (
    isRunning &&
    isMeshCurrent &&
    !hasAvoidedPorts &&
    hasDigest &&
    hasSameEnding &&
    (record.mesh.every_port ?? false) === (record.run !== undefined && hasEveryPort({ ...service, run: record.run })) &&
    record.drain_s === (service.drain_s ?? 30) &&
    sameJson(record.health, healthNow(service, record))
  )
    return undefined;
  const use = context.fleet().use(view.node.id);
  if (!use) return undefined;
  const { drain_deadline: _over, ...rest } = record;
  return refreshedAssignment(use, service, { ...rest, desired: 'running' }, digest);
}

function changedFields(before: Assignment, after: Assignment): string {
  const names = [...new Set([...Object.keys(before), ...Object.keys(after)])] as (keyof Assignment)[];
  return names.filter((name) => !sameJson(before[name], after[name])).join(', ');
}

function digestOf(context: PlanContext, service: string, revision: string): string | undefined {
  return imageToRun(context.snapshot.tables.revisions.get(service)?.get(revision)?.record);
}

/** Restores an assignment that an operator deleted. */
function assignAgain(context: PlanContext, view: InstanceView, decision: RolloutDecision | undefined): void {
  const { record } = view;
  if (!decision || record.revision === undefined || view.node.health !== 'alive') return;
  const { service } = decision.target;
  const known = context.snapshot.tables.revisions.get(service.name)?.get(record.revision)?.record;
  const spec = known?.spec ?? (record.revision === decision.revision ? revisionSpecOf(service) : undefined);
  const use = context.fleet().use(view.node.id);
  if (!spec || !use) return;
  const from: InstanceSpec = { service, revision: record.revision, spec, imageDigest: imageToRun(known) };
  const assignment = expectingCopies(context.snapshot.tables, managedAssignment(use, from, record));
  const key = context.key('assignment', record.node_id, record.service, record.instance_id);
  planAction(context, 'assignment_write', key, 'the assignment of this instance is missing', [
    { key, record: assignment, expect: 0 },
    ...portsWrite(view, assignment),
    ...volumeWrites(context, assignment),
  ]);
}
