// Has the image of a revision with `run.build` built, and records its id (ADR 32).
// Guarantees: no instance starts on `run.image` alone. The builder is a node on which the service may run: one with its
// instances or its data if there is any, and never another one while it has data. An order exists only while something
// waits for its result.
import type { Node, Service, ServiceRevision, VolumeOrder } from '#model/core/generated.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { isWithoutInternet } from '#model/stacks/clones.ts';
import type { Entry } from '#model/store/entry.ts';
import { planAction, remove, replace } from '#plan/core/cluster/context.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import { runOfRevision } from '#plan/grants/authors.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import type { Reserved } from '#plan/grants/reserved.ts';
import { buildLimits } from '#plan/images/build-container.ts';
import { canSend, hasBuildFor, sendersOf } from '#plan/images/sources.ts';
import { lacksArchitecture } from '#model/nodes/architecture.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { refusedBy } from '#plan/placement/filters.ts';
import { Placer } from '#plan/placement/placer.ts';
import { type PlacementRequest, placementRequestOf } from '#plan/placement/request.ts';
import { movesOf } from '#plan/volumes/move-record.ts';
import type { InstanceSpec, RevisionSpec } from './spec.ts';
import { mayWrite } from '#plan/volumes/placement.ts';

/** A second node shows whether the first one is the cause of a failure. */
const maxBuilders = 2;
/**
 * A report changes with each attempt, and in a queue with each build before it. The margin is for the pause and the
 * cleanup.
 */
const silentMinutes = buildLimits.minutes + 10;

/**
 * Returns why a service can't have `run.build`: no operator has seen the result, and its builder would gain the access
 * on other nodes.
 */
export function buildRefusal(service: Service, reserved: Reserved, spec?: RevisionSpec): Explained | undefined {
  if (!(spec ?? service).run?.build) return undefined;
  const [access] = workloadOfService(service, reserved, spec).access;
  return access === undefined
    ? undefined
    : explain('build_refused', { service: service.name, access: access.slice(0, 1024) });
}

/** Checks whether a reason means that a build or a pull needs a user. */
export function isImageFailure(reason: string): boolean {
  return reason === 'build_failed' || reason === 'build_refused' || reason === 'pull_failed';
}

/**
 * Returns why a revision waits for its build, and orders that; undefined if it needs none, or if a node has the image.
 */
export function buildWait(
  context: PlanContext,
  { imageDigest, revision, service, spec }: InstanceSpec,
): Explained | undefined {
  if (!spec.run.build) return undefined;
  const { builds, reserved, snapshot } = context;
  const refusal = buildRefusal(service, reserved, spec);
  if (refusal) return refusal;
  const recorded = snapshot.tables.revisions.get(service.name)?.get(revision);
  if (!recorded) return sendersOf(snapshot.tables, imageDigest).length > 0 ? undefined : explain('image_building', {});
  if (hasBuildFor(snapshot.tables, recorded.record, service.stack)) return undefined;
  const build = builds.get(recorded.key) ?? advanceBuild(context, service, recorded);
  builds.set(recorded.key, build);
  return build.wait;
}

/** Deletes the orders of builds for which nothing in this plan has waited. */
export function endBuilds(context: PlanContext): void {
  const kept = new Set([...context.builds.values()].flatMap(({ orders }) => orders));
  const ended = entriesOf(context.snapshot.tables.orders).filter(
    ({ key, record }) => record.task === 'build' && !kept.has(key),
  );
  for (const entry of ended.sort((a, b) => (a.key < b.key ? -1 : 1)))
    planAction(context, 'build_advance', entry.key, 'nothing waits for this build', [remove(entry)]);
}

/**
 * Orders the build of a revision's image on a node, or follows the existing order. Returns why the revision waits, and
 * its orders.
 */
function advanceBuild(
  context: PlanContext,
  service: Service,
  recorded: Entry<ServiceRevision>,
): { wait: Explained; orders: string[] } {
  const { built_image: lostImage, image_architectures: architectures, revision, spec } = recorded.record;
  const affinities = context.affinitiesOf(service);
  const request = placementRequestOf(service, spec, { slot: 0, claims: context.disks, architectures, affinities });
  const owner = `revision/${service.name}/${revision}`;
  const entries = entriesOf(context.snapshot.tables.orders)
    .filter(({ record }) => record.owner === owner && mayBuild(context, request, record.node_id))
    .filter(({ record }) => lostImage === undefined || record.status?.image !== lostImage)
    .sort((a, b) => a.createRevision - b.createRevision);
  const orders = entries.map(({ key }) => key);
  const tried = entries.map((entry) => checkedOrder(context, entry));
  const withoutProblem = tried.filter(({ status }) => status?.problem === undefined);
  const currentOrder = withoutProblem.find(({ status }) => status?.image !== undefined) ?? withoutProblem[0];
  if (currentOrder) return { wait: followOrder(context, recorded, currentOrder), orders };
  const [failed] = tried.map(({ node_id: node, status }) =>
    explain('build_failed', { node, problem: status?.problem ?? '', attempt: status?.attempt }),
  );
  if (failed && tried.length >= maxBuilders) return { wait: failed, orders };
  const builderOrReason = chooseBuilder(context, request, tried);
  if (typeof builderOrReason !== 'string') return { wait: failed ?? builderOrReason, orders };
  orderBuild(context, service, recorded.record, { node_id: builderOrReason, owner });
  return { wait: explain('image_building', { node: builderOrReason }), orders };
}

/**
 * Returns a build order, marked as failed if the controller finds a problem that the builder does not report: it claims
 * an image that another node already has, or it has made no progress for too long.
 */
function checkedOrder({ snapshot }: PlanContext, { key, record }: Entry<VolumeOrder>): VolumeOrder {
  const { memory, monotonicMs, tables } = snapshot;
  const failed = (problem: string): VolumeOrder => ({ ...record, status: { state: 'failed', problem } });
  const holders = [...tables.nodes.values()].filter((node) => node.record.images?.includes(record.status?.image ?? ''));
  // No other node has a new image. By naming an existing one, the builder would get that from its nodes.
  if (holders.some((node) => node.record.node_id !== record.node_id))
    return failed('another node has the image that it reports as new');
  if (holders.length > 0 || record.status?.problem !== undefined) return record;
  const sinceMs = Math.max(memory.orderChangedMs.get(key) ?? monotonicMs, memory.leaderSinceMs);
  if (monotonicMs - sinceMs < silentMinutes * 60_000) return record;
  return failed(
    record.status?.image ? 'it does not have the image that it reports' : `no progress for ${silentMinutes} minutes`,
  );
}

function mayBuild(context: PlanContext, request: PlacementRequest, node: string): boolean {
  const use = context.fleet().use(node);
  if (!use || !canSend(use.node) || lacksArchitecture(use.node, request.architectures)) return false;
  return refusedBy('service', use, { ...request, ignoresIntent: true }, 0) === undefined;
}

/**
 * Returns the next node to build on, or why there is none. It prefers a node with the service's instances or data, then
 * any that can send the image to others.
 */
function chooseBuilder(
  context: PlanContext,
  request: PlacementRequest,
  tried: readonly VolumeOrder[],
): string | Explained {
  const { tables } = context.snapshot;
  const { run, service } = request;
  const fleet = context.fleet();
  const isUntried = (node: string): boolean => !tried.some(({ node_id: id }) => id === node);
  const withData = [
    ...movesOf(tables).flatMap(({ record }) => (record.service === service && !record.ended_at ? record.to : [])),
    ...[...(tables.volumes.get(service)?.values() ?? [])].map(({ record }) => record.node_id),
  ].sort();
  const withInstances = [...(tables.assignments.get(service)?.values() ?? [])]
    .map(({ record }) => record.node_id)
    .sort();
  const nodesOfService = [...withInstances, ...withData].filter(
    (node) => isUntried(node) && mayBuild(context, request, node),
  );
  const staying = nodesOfService.find((node) => context.nodes.get(node).intent !== 'draining');
  if (staying !== undefined) return staying;
  const place = (isAllowed: (node: Node) => boolean) => {
    const uses = fleet.uses.filter(({ node }) => isUntried(node.node_id) && isAllowed(node));
    return new Placer({ ...fleet, uses }, request).place({
      ...request,
      boundTo: mayWrite(run) ? withData[0] : undefined,
    });
  };
  const placed = place(canSend);
  if (placed.ok) return placed.use.view.id;
  // A draining node is the last choice: it may be turned off before another node has the image.
  if (nodesOfService[0] !== undefined) return nodesOfService[0];
  const placedAnywhere = place(() => true);
  if (!placedAnywhere.ok) return placedAnywhere.reason ?? explain('image_building', {});
  return explain('build_failed', {
    node: placedAnywhere.use.view.id,
    problem: 'no other node could get it, because agent_api is off there',
  });
}

/** Plans the order with which a node builds the image of a revision. */
function orderBuild(
  context: PlanContext,
  service: Service,
  known: ServiceRevision,
  at: Pick<VolumeOrder, 'node_id' | 'owner'>,
): void {
  const { name, stack } = service;
  const { image_digest: base, revision, spec } = known;
  // The script gets neither variables nor secrets of the service.
  const { build, by_deployer: isByDeployer, image, sandbox } = runOfRevision(service, spec);
  const isConfined = isWithoutInternet(context.snapshot.tables.stacks.get(stack ?? '')?.record);
  const run = {
    ...(image !== undefined && { image }),
    ...(build && { build }),
    ...(sandbox && { sandbox }),
    ...(isByDeployer && { by_deployer: true }),
    ...(isConfined && { internal: true, isolated: true }),
  };
  const app = {
    service: name,
    slot: 0,
    revision,
    run,
    ...(stack !== undefined && { stack }),
    ...(base !== undefined && { image_digest: base }),
  };
  const id = `build-${sha256Hex(`${context.snapshot.nonce}/${at.owner}`).slice(0, 16)}`;
  const key = context.key('volume-order', at.node_id, id);
  const record = { ...at, order_id: id, task: 'build' as const, volumes: [], app };
  planAction(context, 'build_advance', key, `no node has the image of ${at.owner}`, [{ key, record, expect: 0 }]);
}

/**
 * Returns the reason `image_building` for an order. Once its node reports the built image, also plans to record that in
 * the revision: any earlier, the next plan would count the image as lost.
 */
function followOrder(
  context: PlanContext,
  recorded: Entry<ServiceRevision>,
  { app, node_id: node, status }: VolumeOrder,
): Explained {
  const { image = '', output } = status ?? {};
  const builder = context.snapshot.tables.nodes.get(node)?.record;
  if (builder?.images?.includes(image)) {
    const { built_for: _previous, ...revisionRecord } = recorded.record;
    const built = {
      built_image: image,
      built_on: node,
      ...(builder.arch !== undefined && { image_architectures: [builder.arch] }),
    };
    planAction(context, 'build_advance', recorded.key, `${node} has built its image`, [
      replace(recorded, { ...revisionRecord, ...built, ...(app?.stack !== undefined && { built_for: app.stack }) }),
    ]);
  }
  return explain('image_building', { node, output });
}
