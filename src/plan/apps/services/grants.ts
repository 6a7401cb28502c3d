// Keeps the instances of a service within its grant (ADR 13).
// Guarantees: no instance with host access is placed without a grant that covers it, and one that loses its grant ends.
// An invalid grant neither starts nor ends anything.
import { drainSecondsOf } from '#model/apps/defaults.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Assignment, Grant, Service } from '#model/core/generated.ts';
import { type Explained, explain, explainReason } from '#model/explain/reasons.ts';
import { withVersionsOf } from '#model/secrets/secrets.ts';
import {
  type GrantGap,
  grantMissing,
  isWithinPlacement,
  requestGap,
  runGap,
  type StartGap,
  type Workload,
  workloadOfAssignment,
  workloadOfService,
} from '#plan/grants/grants.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { invalidReason } from '#plan/core/cluster/status.ts';
import { isTagged } from '#plan/images/reference.ts';
import type { InstanceSpec } from '#plan/apps/rollouts/spec.ts';
import { drainAssignment, endInstance, mayEnd } from './ending.ts';
import { servicePartsOf } from '#plan/apps/instances/instance-views.ts';
import { requestedIn } from '#plan/apps/rollouts/requested-revision.ts';
import { imageOfRevision } from '#plan/apps/rollouts/revision-image.ts';
import { secretWait } from './secrets.ts';
import { clusterVolumesOf } from '#plan/grants/reserved.ts';
import { buildWait } from '#plan/apps/rollouts/builds.ts';

/**
 * Returns why a workload waits for its grant; undefined if it need not. `gapIn` gets undefined if the service has no
 * grant.
 */
export function grantWait(
  context: PlanContext,
  service: string,
  workload: Workload,
  gapIn = (grant: Grant | undefined): StartGap | undefined => runGap(grant, workload),
): Explained | undefined {
  if (workload.access.length === 0) return undefined;
  const { grants, invalid } = context.snapshot.tables;
  const broken = invalid.get(context.key('grant', service));
  if (broken) return explainReason(invalidReason(broken));
  const gap = gapIn(grants.get(service)?.record);
  return gap && explainReason(grantMissing(service, workload, gap));
}

/**
 * Returns why the revision that a service requests must not start; undefined if it may. Adds the image to a grant that
 * has none yet.
 */
export function admitRequest(context: PlanContext, { record: service }: Entry<Service>): Explained | undefined {
  const requested = workloadOfService(service, context.reserved);
  const wait = grantWait(context, service.name, requested, (grant) => requestGap(grant, service, requested));
  const { grants, revisions } = context.snapshot.tables;
  const grant = grants.get(service.name);
  const tag = service.run?.image;
  if (wait || !grant || requested.access.length === 0 || tag === undefined) return wait;
  const revision = requestedIn(context.snapshot.tables, service);
  // The id of a revision is short: a deployer can find another spec with the same one.
  const isRecordedWithOtherImage = (revisions.get(service.name)?.get(revision)?.record.spec.run.image ?? tag) !== tag;
  if (isRecordedWithOtherImage)
    return grantWait(context, service.name, requested, () => ({ lacks: 'image', access: requested.access }));
  const revisionImage = grant.record.later_revisions
    ? undefined
    : imageOfRevision(context, service, revision, servicePartsOf(context, service.name, 0).instances);
  if (!revisionImage) return undefined;
  const image = revisionImage.image_digest ?? tag;
  if (grant.record.image === undefined && isTagged(tag) && context.snapshot.memory.images)
    planAction(context, 'grant_pin', grant.key, `its service runs ${image}`, [
      replace(grant, { ...grant.record, image }),
    ]);
  const workload = { ...requested, image };
  return grantWait(context, service.name, workload, (granted) => requestGap(granted, service, workload));
}

/**
 * Returns why no instance of this revision may start, or undefined. It may be a previous revision, with the service's
 * current settings.
 */
export function startWait(context: PlanContext, from: InstanceSpec): Explained | undefined {
  const { imageDigest, service, spec } = from;
  const image = imageDigest ?? spec.run.image;
  const workload = { ...workloadOfService(service, context.reserved, spec), ...(image !== undefined && { image }) };
  const placementGap: GrantGap = { lacks: 'placement', access: workload.access };
  const wait = grantWait(context, service.name, workload, (grant) => {
    const gap = runGap(grant, workload);
    if (!gap) return grant && isWithinPlacement(grant, service) ? undefined : placementGap;
    const isPrevious = service.kind !== 'job' && workloadOfService(service, context.reserved).spec !== workload.spec;
    return isPrevious ? { ...gap, lacks: 'revision' } : gap;
  });
  const secretConsumer = { ...service, run: withVersionsOf(spec.run, service.run) };
  const sources = spec.run.volumes?.map(({ source }) => source) ?? [];
  return wait ?? secretWait(context, secretConsumer) ?? writerWait(context, sources) ?? buildWait(context, from);
}

/**
 * Returns why a start waits for an instance that lost a volume to a grant: that may take an hour to stop, and write to
 * it until then.
 */
function writerWait(context: PlanContext, sources: readonly string[]): Explained | undefined {
  const reserved = sources.filter((source) => context.reserved.volumes.includes(source));
  if (reserved.length === 0) return undefined;
  for (const assignments of context.snapshot.tables.assignments.values())
    for (const { record } of assignments.values()) {
      // Among the processes of another container, it has the files of that one too.
      const joined = record.run?.join?.pid
        ? context.snapshot.tables.assignments.get(record.run.join.service)
        : undefined;
      const runs = [record, ...[...(joined?.values() ?? [])].map((entry) => entry.record)].map(({ run = {} }) => run);
      const volume = runs.flatMap(clusterVolumesOf).find((volume) => reserved.includes(volume));
      if (volume !== undefined && context.nodes.get(record.node_id).health === 'alive' && isUngranted(context, record))
        return explain('ungranted_writer', { instance: record.instance_id, volume });
    }
  return undefined;
}

/** Checks whether the grant of its service is known not to cover an assignment. */
export function isUngranted(context: PlanContext, assignment: Assignment): boolean {
  return (
    grantWait(context, assignment.service, workloadOfAssignment(assignment, context.reserved))?.reason ===
    'grant_missing'
  );
}

/** A deployer chooses `drain_s`, and could keep a revoked instance running with it. */
const maxDrainS = drainSecondsOf({});

/**
 * Ends the managed instances that have lost their grant, and shortens a long drain of one that already ends. Returns
 * whether it planned anything.
 */
export function endUngranted(context: PlanContext, name: string): boolean {
  const { assignments, services } = context.snapshot.tables;
  const hasLostGrant = ({ record }: Entry<Assignment>): boolean => record.managed && isUngranted(context, record);
  if (![...(assignments.get(name)?.values() ?? [])].some(hasLostGrant)) return false;
  const actionsBefore = context.actions.length;
  const isDeleted = !services.has(name) && !context.invalid.services.has(name);
  for (const view of servicePartsOf(context, name, 0).instances) {
    const { assignment } = view;
    if (!assignment || !hasLostGrant(assignment)) continue;
    const drainS = assignment.record.drain_s ?? maxDrainS;
    const reason = 'no grant covers its access to the machine';
    // The instances of a deleted service end after its routes. The run of a task records its end on a failed node.
    if (mayEnd(view) && !isDeleted && !(view.record.job && view.failedWithNode))
      endInstance(context, view, reason, Math.min(drainS, maxDrainS));
    else if (view.isEnding && !view.gone && drainS > maxDrainS)
      planAction(context, 'instance_drain', view.entry.key, reason, [drainAssignment(context, assignment, maxDrainS)]);
  }
  return context.actions.length > actionsBefore;
}
