// Has a node pull the new image of a slot while the old instance still serves, if that instance must stop first.
// Guarantees: an update stops no serving instance for an image that its node cannot get. An order exists only while an
// instance waits for it.
import { abilitiesOf } from '#model/core/drivers.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { VolumeOrder } from '#model/core/generated.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { oldestFormat } from '#model/store/format.ts';
import { planAction, remove } from '#plan/core/cluster/context.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import { runOfRevision } from '#plan/grants/authors.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { InstanceView } from '#plan/apps/instances/instance-views.ts';
import type { InstanceSpec } from '#plan/apps/rollouts/spec.ts';
import { isBound, type ManagedService, requestFor } from './managed-service.ts';
import { refusedBy } from '#plan/placement/filters.ts';
import { hasRoom } from './start.ts';

/** The agents of an older format do not know the task, and would never report it. */
const firstFormatWithPulls = 4;

/**
 * Returns why a serving instance must not stop yet for its successor, and orders the pull that it waits for; undefined
 * if its node has the new image, or does not need it.
 */
export function pullWait(managed: ManagedService, view: InstanceView): Explained | undefined {
  const { context, decision } = managed;
  const { format = oldestFormat } = context.snapshot.tables.meta?.record ?? {};
  if (format < firstFormatWithPulls || !needsOtherImage(decision.target, view)) return undefined;

  const node = view.node.id;
  const pullKey = `${decision.target.service.name} ${decision.target.revision} ${node}`;
  const orderInThisPlan = context.pulls.get(pullKey);
  if (!orderInThisPlan && leavesNode(managed, view)) return undefined;
  const order = orderInThisPlan ?? findOrCreateOrder(context, decision.target, node);
  context.pulls.set(pullKey, order);

  const { attempt, problem, state } = order.status ?? {};
  if (state === 'done') return undefined;
  if (problem !== undefined) return explain('pull_failed', { node, problem, attempt });
  return explain('image_pulling', { node, image: decision.target.spec.run.image ?? '' });
}

/** Deletes the orders of pulls for which nothing in this plan has waited. */
export function endPulls(context: PlanContext): void {
  const kept = new Set([...context.pulls.values()].map(({ order_id: id }) => id));
  const ended = entriesOf(context.snapshot.tables.orders).filter(
    ({ record }) => record.task === 'pull' && !kept.has(record.order_id),
  );
  for (const entry of ended.sort((a, b) => (a.key < b.key ? -1 : 1)))
    planAction(context, 'pull_advance', entry.key, 'nothing waits for this pull', [remove(entry)]);
}

function needsOtherImage({ imageDigest, spec }: InstanceSpec, { assignment, node }: InstanceView): boolean {
  const image = imageDigest ?? spec.run.image;
  if (image === undefined || !abilitiesOf(spec.run).hasImage) return false;

  const current = assignment?.record.image_digest ?? assignment?.record.run?.image;
  return image !== current && !node.entry?.record.images?.includes(image);
}

/** Checks whether the successor will run elsewhere, because this node refuses the new revision. */
function leavesNode(managed: ManagedService, view: InstanceView): boolean {
  const slot = view.record.slot ?? 0;
  const use = managed.context.fleet().use(view.node.id);
  const request = { ...requestFor(managed, slot), ignoresIntent: true };
  const isRefused = use !== undefined && refusedBy('service', use, request, 0) !== undefined;
  return isRefused && !isBound(managed, view) && hasRoom(managed, slot);
}

/** Returns the node's order to pull the image of a revision, and writes it if there is none. */
function findOrCreateOrder(context: PlanContext, target: InstanceSpec, node: string): VolumeOrder {
  const owner = `revision/${target.service.name}/${target.revision}`;
  const stored = [...(context.snapshot.tables.orders.get(node)?.values() ?? [])].find(
    ({ record }) => record.task === 'pull' && record.owner === owner && record.app?.image_digest === target.imageDigest,
  );
  if (stored) return stored.record;

  const id = `pull-${sha256Hex(`${context.snapshot.nonce}/${owner}/${node}`).slice(0, 16)}`;
  const record: VolumeOrder = { node_id: node, order_id: id, owner, task: 'pull', volumes: [], app: appOf(target) };
  const key = context.key('volume-order', node, id);
  planAction(context, 'pull_advance', key, `the old instance of ${target.service.name} stops first`, [
    { key, record, expect: 0 },
  ]);
  return record;
}

/** Returns what a node needs to pull an image: its name, and the stack and the author for logins and policies. */
function appOf({ imageDigest, revision, service, spec }: InstanceSpec): NonNullable<VolumeOrder['app']> {
  const { by_deployer: isByDeployer, image = '' } = runOfRevision(service, spec);
  return {
    service: service.name,
    slot: 0,
    revision,
    run: { image, ...(isByDeployer && { by_deployer: true }) },
    ...(service.stack !== undefined && { stack: service.stack }),
    ...(imageDigest !== undefined && { image_digest: imageDigest }),
  };
}
