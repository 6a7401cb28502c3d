// Divides a service whose rollout awaits its promotion into two groups, which the same steps plan: the replicas, and
// the canaries.
// Guarantees: a canary never fills the place of a replica, so replicas that are missing or move keep the previous
// revision. Together the groups have the budget of the service, plus one instance for each canary. No canary starts on
// the data of another instance.
import { type Explained, explain } from '#model/explain/reasons.ts';
import { revisionSpecOf } from '#plan/apps/rollouts/spec.ts';
import { exists, type InstanceView, type ServiceParts } from '#plan/apps/instances/instance-views.ts';
import { type Budget, isKnownToWork } from './budget.ts';
import { type ManagedService, startsOf } from './managed-service.ts';
import { sharesData } from './start.ts';
import { imageToRun } from '#plan/images/reference.ts';

/** Splits a service into its replicas and its canaries. Without `canaries`, `replicas` is the whole service. */
export function splitOffCanaries(managed: ManagedService): { replicas: ManagedService; canaries?: ManagedService } {
  const { decision, image, imageWait, parts, service, update } = managed;
  const { revision, rollout } = decision;
  const spec = rollout.canary && revisionSpecOf(service);
  if (!rollout.canary || !spec) return { replicas: managed };
  const replicaGroup = membersOf(managed, (revisionId) => revisionId !== revision);
  const canaryGroup = membersOf(managed, (revisionId) => revisionId === revision);
  const { instances: requestedCanaries } = rollout.canary;
  // A pause keeps the canaries that run, and adds none.
  const canaryCount =
    update.paused || imageWait
      ? Math.min(requestedCanaries, new Set(canaryGroup.running.map(({ record }) => record.slot)).size)
      : requestedCanaries;
  const missingCanaries = Math.max(
    0,
    canaryCount - canaryGroup.parts.instances.filter(exists).length - canaryGroup.parts.orphans.length,
  );
  const replicas = {
    ...managed,
    ...replicaGroup,
    ...startsOf(managed, decision.target, replicaGroup.parts),
    room: managed.room + canaryCount - missingCanaries,
  };
  const target = { service, revision, spec, imageDigest: imageToRun(image) };
  const { dependency, placer } = startsOf(managed, target, parts);
  const canaries: ManagedService = {
    ...managed,
    ...canaryGroup,
    parts: { ...canaryGroup.parts, broken: [] },
    beside: replicaGroup.running,
    decision: { ...decision, target, unreadable: undefined, isOutdated: () => false },
    replicas: canaryCount,
    // A broken record may be that of a canary.
    room: parts.broken.length > 0 ? Number.NEGATIVE_INFINITY : missingCanaries,
    placer,
    dependency: () => whyImpossible(canaries, replicaGroup.parts) ?? dependency(),
  };
  return { replicas, canaries };
}

function membersOf(
  { parts, running }: ManagedService,
  has: (revision?: string) => boolean,
): Pick<ManagedService, 'parts' | 'running'> {
  const isMember = ({ record }: { record: { revision?: string } }): boolean => has(record.revision);
  return {
    parts: { ...parts, instances: parts.instances.filter(isMember), orphans: parts.orphans.filter(isMember) },
    running: running.filter(isMember),
  };
}

/**
 * Returns why canaries can't run, from what `apply` can't know: the volumes of an image, and the records of other
 * services.
 */
function whyImpossible(canaries: ManagedService, previous: ServiceParts): Explained | undefined {
  const { context, service } = canaries;
  const writer = previous.instances.find((view) => sharesData(canaries, view));
  if (writer)
    return explain('canary_impossible', {
      service: service.name,
      problem: `${writer.id} may write to the same volume`,
    });
  if (context.joinedWith(service.name).length === 0) return undefined;
  return explain('canary_impossible', { service: service.name, problem: 'another service shares their namespaces' });
}

/** Returns the budget of the canaries: their own instances, and what the replicas have left or lack. */
export function canaryBudget({ room, running }: ManagedService, remaining: Budget): Budget {
  const count = (counts: (view: InstanceView) => boolean): number => running.filter(counts).length;
  return {
    starts: remaining.starts + room,
    serving: remaining.serving + count(({ mayServe }) => mayServe),
    ready: remaining.ready + count(({ ready }) => ready),
    available: remaining.available + count(({ available }) => available),
    working: remaining.working + count(isKnownToWork),
  };
}
