// The state of a managed service in one pass: what its record requests, its instances, and the revision that they
// should run.
// Guarantees: decides nothing about instances, and writes nothing.
import { isGlobal, replicasOf, updateSettingsOf } from '#model/apps/defaults.ts';
import { revisionOfStored } from '#model/apps/revision.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Service } from '#model/core/generated.ts';
import type { Explained } from '#model/explain/reasons.ts';
import { parseTimestamp } from '#model/core/time.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { type PlacementRequest, placementRequestOf } from '#plan/placement/request.ts';
import { Placer } from '#plan/placement/placer.ts';
import type { RebalanceStep } from '#plan/volumes/rebalance-step.ts';
import { hasWritableVolumes, mayWrite, tiesOf } from '#plan/volumes/placement.ts';
import { type Adoption, adoptManual, withAdopted } from './adopt.ts';
import { emptySubsetOf } from './empty-subset.ts';
import { globalSlots } from './global.ts';
import { type LastNodes, lastNodesOf } from './last-nodes.ts';
import { isPlaceable } from '#plan/nodes/node-health.ts';
import { type InstanceSpec, revisionSpecOf } from '#plan/apps/rollouts/spec.ts';
import { dependencyWait, upgradeWait } from '#plan/apps/services/dependencies.ts';
import { startWait } from '#plan/apps/services/grants.ts';
import {
  exists,
  hasReason,
  type InstanceView,
  servicePartsOf,
  type ServiceParts,
} from '#plan/apps/instances/instance-views.ts';
import { requestedIn } from '#plan/apps/rollouts/requested-revision.ts';
import { imageOfRevision, loginWait, type RevisionImage } from '#plan/apps/rollouts/revision-image.ts';
import { decideRollout } from '#plan/apps/rollouts/rollout.ts';
import type { Recording } from '#plan/apps/rollouts/revisions.ts';
import { buildWait } from '#plan/apps/rollouts/builds.ts';
import { imageToRun } from '#plan/images/reference.ts';
import { currentDeploymentStatus } from '#plan/core/cluster/snapshot.ts';
import { sendersFor } from '#plan/images/sources.ts';
import { lastJumpMs } from '#plan/core/cluster/timers.ts';
import { awaitsCloneData } from '#plan/volumes/holds.ts';

/**
 * Backs up the data of a service before it gets this revision and image. `at`: the end of the backup, if there
 * is one. `hasData`: the service has data of its own. `databasesIn`: as in the record of the revision.
 */
export type BackUpBeforeUpdate = (
  context: PlanContext,
  service: Service,
  revision: string,
  digest: string,
) =>
  | 'waits'
  | { hasData: boolean; at?: string | undefined; databasesIn?: string[] }
  | { problem: string; advice: string };

/** The result of `observeService`. */
export interface ManagedService extends Recording {
  service: Service;
  /** Instances that are not ending. */
  running: readonly InstanceView[];
  /** If `parts` has only the canaries: the other instances that are not ending. */
  beside: readonly InstanceView[];
  /** Instances that an operator wrote by hand; `parts` contains their adopted records. */
  adoptions: readonly Adoption[];
  /** Why the requested revision has no image, if that may take long: it needs a login, or its first build. */
  imageWait: Explained | undefined;
  replicas: number;
  /** Of a global service: the node of each slot. */
  slotNodes: ReadonlyMap<number, string> | undefined;
  /** Empty for a global service. */
  lastNodes: LastNodes;
  update: ReturnType<typeof updateSettingsOf>;
  /** How many more instances replicas and max_surge allow. */
  room: number;
  /** How much of `room` exists only because draining instances do not count. */
  overlap: number;
  /** Returns the service's placer, which is created when the first instance is placed. */
  placer(): Placer;
  /** Returns the grant or the dependencies that new instances wait for; evaluated at most once. */
  dependency(): Explained | undefined;
  backUp: BackUpBeforeUpdate;
}

/**
 * Gathers what the plan of a managed service depends on: its instances, its requested revision and image, the state of
 * its rollout, and how many more instances may start.
 */
export function observeService(
  context: PlanContext,
  entry: Entry<Service>,
  backUp: BackUpBeforeUpdate,
): ManagedService {
  const service = entry.record;
  const found = servicePartsOf(context, service.name, 1000 * updateSettingsOf(service).min_ready_s);
  const hasVolumes = ({ assignment, record }: InstanceView): boolean => {
    const run = assignment?.record.run;
    // After an automatic rollback, the service runs another revision than its record has.
    return (mayWrite(service.run) || run?.image_volumes !== undefined) && hasWritableVolumes(record, run);
  };
  const update = updateSettingsOf(service, found.instances.some(hasVolumes));
  const { tables, nowMs } = context.snapshot;
  const specRevision = revisionOfStored(service) ?? '';
  const revision = requestedIn(tables, service, specRevision);
  const image = imageOfRevision(context, service, revision, found.instances);
  const slotNodes = isGlobal(service) ? globalSlots(context, service, found, { revision, ...image }) : undefined;
  const replicas = slotNodes?.size ?? replicasOf(service);
  const running = found.instances.filter((view) => !view.isEnding && !view.gone);
  const existing = found.instances.filter(exists);
  // The limit keeps drains that never end from filling the cluster.
  const overlap =
    update.order === 'start-first' ? Math.min(replicas, existing.filter(({ isEnding }) => isEnding).length) : 0;
  const roomForStarts =
    replicas + update.max_surge + overlap - existing.length - found.orphans.length - found.broken.length;
  const imageWait = imageWaitOf(context, service, revision, image, replicas);
  const emptySubset = emptySubsetOf(found.instances);
  const meantToRun = [...running, ...found.orphans.filter(({ record }) => record.desired === 'running')];
  const deployment = currentDeploymentStatus(tables, service.stack);
  const decision = decideRollout({
    service: entry,
    replicas,
    revision,
    isFollowed: revision !== specRevision,
    usesData: deployment?.uses_data?.includes(service.name) === true,
    instancesBefore: deployment?.baseline?.instances[service.name]?.length,
    imageDigest: imageToRun(image),
    waitsForImage: imageWait !== undefined,
    awaitsData: awaitsCloneData(tables, service),
    status: tables.statuses.get(service.name),
    revisions: tables.revisions.get(service.name),
    isBroken: (revisionId) => tables.invalid.has(context.key('revision', service.name, revisionId)),
    running: revisionsOf(running),
    countRunning: (revisionId) => running.filter(({ record }) => record.revision === revisionId).length,
    hasLost: (revisionId) =>
      running.some(({ record }) => record.revision === revisionId && hasReason(record, 'node_lost')),
    mayHaveOld: found.broken.length > 0 || meantToRun.some(({ record }) => (record.revision ?? revision) !== revision),
    heldUpUntilMs: roomForStarts > overlap ? 0 : drainedByMs(found, nowMs),
    nowMs,
    lastJumpMs: lastJumpMs(context.snapshot),
    isComplete: isComplete(running, revision, replicas, update.max_unavailable) && emptySubset === undefined,
    emptySubset,
    available: new Set(
      running.flatMap(({ available, record }) => (available && record.revision === revision ? [record.slot] : [])),
    ).size,
  });
  const adoptions = adoptManual(context, decision.target, found);
  const parts = { ...found, instances: withAdopted(found.instances, adoptions) };
  const lastNodes: LastNodes = service.mode === 'global' ? new Map() : lastNodesOf(context, service, parts, replicas);
  return {
    backUp,
    context,
    entry,
    service,
    parts,
    running: withAdopted(running, adoptions),
    beside: [],
    adoptions,
    decision,
    base: specRevision,
    image,
    imageWait,
    replicas,
    slotNodes,
    lastNodes,
    update,
    room: roomForStarts,
    overlap,
    ...startsOf({ context, lastNodes }, decision.target, parts),
  };
}

/** Returns why a revision waits for its image: for a registry login, or for its first build. Otherwise undefined. */
function imageWaitOf(
  context: PlanContext,
  service: Service,
  revision: string,
  image: RevisionImage | undefined,
  replicas: number,
) {
  if (!image) return loginWait(context, service, revision);
  const spec = service.run?.build && image.built_image === undefined && replicas > 0 && revisionSpecOf(service);
  return spec ? buildWait(context, { service, revision, spec, imageDigest: undefined }) : undefined;
}

/** Returns the placer for instances of a revision, and what they wait for, both evaluated on first use. */
export function startsOf(
  { context, lastNodes }: Pick<ManagedService, 'context' | 'lastNodes'>,
  target: InstanceSpec,
  parts: ServiceParts,
): Pick<ManagedService, 'dependency' | 'placer'> {
  const { service, spec } = target;
  const slots = (): Map<number, string> => new Map([...returningNodes(context, lastNodes), ...stayingNodes(parts)]);
  return {
    placer: once(() => new Placer(context.fleet(), placementRequestOf(service, spec, { slot: 0 }), slots())),
    dependency: once(
      () => startWait(context, target) ?? dependencyWait(context, service) ?? upgradeWait(context, service, spec.run),
    ),
  };
}

function once<T>(evaluate: () => T): () => T {
  let found: { value: T } | undefined;
  return () => (found ??= { value: evaluate() }).value;
}

/** Checks whether a rollout is complete: enough slots are available with this revision, and no other revision runs. */
function isComplete(
  running: readonly InstanceView[],
  revision: string,
  replicas: number,
  maxUnavailable: number,
): boolean {
  const availableSlots = new Set<number>();
  const slotsOnLostNodes = new Set<number>();
  for (const { available, awaitsFence, failedWithNode, heldUntilMs, record } of running) {
    if ((heldUntilMs !== undefined || awaitsFence) && record.slot !== undefined) slotsOnLostNodes.add(record.slot);
    else if (record.revision === revision) {
      if (available && record.slot !== undefined) availableSlots.add(record.slot);
    } else if (!failedWithNode) return false;
  }
  // The rollout does not wait for instances on lost nodes, up to max_unavailable: they are updated or replaced later.
  return availableSlots.size + Math.min(slotsOnLostNodes.difference(availableSlots).size, maxUnavailable) >= replicas;
}

/** Returns the revisions of instances, the most frequent first. */
function revisionsOf(views: readonly InstanceView[]): string[] {
  const counts = new Map<string, number>();
  for (const { record } of views)
    if (record.revision !== undefined) counts.set(record.revision, (counts.get(record.revision) ?? 0) + 1);
  return [...counts]
    .sort(([a, count], [b, others]) => others - count || (a < b ? -1 : 1))
    .map(([revision]) => revision);
}

/** Returns when the drain of the last draining instance ends, by the wall clock; 0 if none drains. */
export function drainedByMs({ instances }: ServiceParts, nowMs: number): number {
  const draining = instances.flatMap(({ assignment, isEnding }) => (isEnding && assignment?.record) || []);
  const endsMs = draining.map(({ drain_deadline: deadline = '', drain_s: drainS = Infinity }) =>
    // A clock that was ahead does not make the drain longer.
    Math.min(parseTimestamp(deadline) ?? 0, nowMs + 1000 * drainS),
  );
  return Math.max(0, ...endsMs);
}

/** Returns the node of the instance that stays in each slot: the newest one that is not ending. */
function stayingNodes({ instances }: ServiceParts): Map<number, string> {
  const living = instances.filter((view) => !view.isEnding && !view.gone && !view.failedWithNode);
  living.sort((a, b) => a.entry.createRevision - b.entry.createRevision);
  return new Map(living.flatMap(({ node, record: { slot } }) => (slot === undefined ? [] : [[slot, node.id]])));
}

/**
 * Returns the node to which each vacant slot returns if it fits. It counts there already, so that no other slot takes
 * its place.
 */
function returningNodes({ nodes }: PlanContext, lastNodes: LastNodes): [number, string][] {
  return [...lastNodes].flatMap(([slot, { isVacant, node }]) =>
    isVacant && isPlaceable(nodes.get(node)) ? [[slot, node]] : [],
  );
}

/** Returns what the next instance of a slot needs from a node. */
export function requestFor(
  managed: ManagedService,
  slot: number,
  more: Pick<Partial<PlacementRequest>, 'boundTo' | 'isPatient' | 'isTied'> = {},
): PlacementRequest {
  const { beside, context, decision, parts, service, slotNodes } = managed;
  const replaced = (beside.length > 0 ? [...parts.instances, ...beside] : parts.instances).filter(
    (view) => view.record.slot === slot && exists(view) && !view.isEnding,
  );
  const request = placementRequestOf(service, decision.target.spec, {
    slot,
    claims: context.disks,
    affinities: context.affinitiesOf(service),
    architectures: architecturesOf(managed, decision.target.revision),
    replaces: replaced.map((view) => view.node.id),
    predecessors: parts.instances.flatMap(
      ({ assignment, record }) => (record.slot === slot && assignment?.record) || [],
    ),
    ...more,
    ...(slotNodes && { boundTo: slotNodes.get(slot), isPatient: false }),
  });
  const senders = sendersFor(context.snapshot.tables, service.name, request.run.image);
  return senders.length === 0 ? request : managed.placer().withSenders(request, senders);
}

/** Returns the architectures of a revision's image; undefined if they are unknown. */
export function architecturesOf(
  { context, decision, image, service }: ManagedService,
  revision = '',
): readonly string[] | undefined {
  const known =
    revision === decision.revision ? image : context.snapshot.tables.revisions.get(service.name)?.get(revision)?.record;
  return known?.image_architectures;
}

/** Checks whether only the operator may move an instance to another node. */
export function isBound({ context }: ManagedService, view: InstanceView): boolean {
  return view.record.pinned === true || tiesOf(context, view.assignment?.record).length > 0;
}

/** Returns the step of a rebalance that replaces an instance. */
export function rebalanceOf({ context, service }: ManagedService, view: InstanceView): RebalanceStep | undefined {
  const step = context.rebalancing.get(service.name);
  return step?.instance_id === view.id ? step : undefined;
}
