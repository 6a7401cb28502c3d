// Prepares a deployment: its nodes pull the new images before any service changes. Pure.
// Guarantees: a node that is not alive blocks no deployment. An order exists only while a deployment waits for it.
import { adviceFields, advise, commandFor } from '#model/core/advice.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import { age } from '#model/core/duration.ts';
import type {
  DeploymentPull,
  DeploymentStatus,
  Node,
  Service,
  ServiceInstance,
  VolumeOrder,
} from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import { hasOutcome, maxStepMs, statusAfter, statusBytesPerMs, type StatusChange } from '#model/stacks/deployments.ts';
import type { Entry } from '#model/store/entry.ts';
import { requestedReplicas } from '#plan/apps/rollouts/replaced-change.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import { isImageId, pinnedDigestOf } from '#plan/images/reference.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { mayRun } from './built-images.ts';
import { backUpDeployment } from './deployment-backup.ts';
import { stateAfter } from './preparation.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';

interface PullFacts {
  services: ReadonlyMap<string, Service>;
  /** Those that are to keep running. */
  instances: readonly ServiceInstance[];
  nodes: readonly Node[];
}

/** Returns the pulls that must succeed before these services are written. */
export function pullsBefore(changed: readonly Service[], facts: PullFacts): DeploymentPull[] {
  const pulls = changed.flatMap((service) => pullsOf(service, facts));
  return [...new Map(pulls.map((pull) => [`${pull.image_digest ?? pull.image} ${pull.nodes.join()}`, pull])).values()];
}

/**
 * Returns the pulls that a new image of a service needs: one on each node that runs it, or else one on any eligible
 * node.
 */
function pullsOf(service: Service, { instances, nodes, services }: PullFacts): DeploymentPull[] {
  const { name, run } = service;
  // The operation has sent the images that were built.
  if (run?.image === undefined || run.build || isImageId(run.image) || !abilitiesOf(run).hasImage) return [];
  const stored = services.get(name)?.run;
  if (stored?.image === run.image && stored.pinned_image === run.pinned_image) return [];
  if (requestedReplicas(service) === 0) return [];

  const digest = pinnedDigestOf(run);
  const image = {
    service: name,
    image: run.image,
    ...(digest !== undefined && { image_digest: digest }),
    ...(run.by_deployer && { by_deployer: true }),
  };
  const eligible = nodes.filter((node) => mayRun(node, service)).map(({ node_id: id }) => id);
  const inUse = eligible.filter((id) =>
    instances.some((instance) => instance.service === name && instance.node_id === id),
  );
  if (inUse.length > 0) return inUse.map((id) => ({ ...image, nodes: [id] }));
  // Its node is not chosen yet. Unless a registry has confirmed the image, any node can show that it exists.
  return digest === undefined && eligible.length > 0 ? [{ ...image, nodes: eligible }] : [];
}

/** How long the pull of an image that a pipeline may still be pushing is retried. */
const awaitedImageMs = 600_000;
/** A status that needs a shorter pause costs little more than the report that changes it. */
const minPauseMs = 500;

/** Orders the pulls and the backup that deployments wait for, and ends each of these states with its work. */
export function prepareDeployments(context: PlanContext): void {
  const { deploymentStatuses, stacks } = context.snapshot.tables;
  // The controller is about to supersede or cancel any other, which must not write its records first.
  const isCurrent = ({ number, stack }: DeploymentStatus): boolean => {
    const { cancelled = 0, deployment } = stacks.get(stack)?.record ?? {};
    return number === deployment && number > cancelled;
  };
  const current = entriesOf(deploymentStatuses).filter(({ record }) => !hasOutcome(record) && isCurrent(record));
  for (const entry of current.sort((a, b) => (a.key < b.key ? -1 : 1))) {
    if (entry.record.state === 'preparing') prepare(context, entry);
    if (entry.record.state === 'backing_up') backUpDeployment(context, entry);
  }
}

/**
 * Orders and follows the pulls of a deployment, and lets it continue when all have succeeded. If a pull times out, or
 * fails for an image that no pipeline is still pushing, the deployment rolls back.
 */
function prepare(context: PlanContext, entry: Entry<DeploymentStatus>): void {
  const { key, record: status } = entry;
  const { nowMs } = context.snapshot;
  const advance = (change: StatusChange): void => {
    const next = statusAfter({ ...status, status }, change, nowMs);
    planAction(context, 'deployment_advance', key, 'its pulls have ended', [replace(entry, next)]);
  };
  const unfinished = (status.pulls ?? [])
    .map((pull) => ({ pull, orders: ensureOrders(context, status, pull) }))
    .filter(({ orders }) => orders.length > 0 && !orders.some((order) => order.status?.state === 'done'));
  const [first] = unfinished;
  const deployment = context.snapshot.tables.deployments.get(status.stack)?.get(String(status.number))?.record;
  if (!first) return advance(stateAfter(deployment ?? {}, 'pulls'));

  const failed = unfinished.find(({ orders }) => orders.every((order) => order.status?.problem !== undefined));
  const { orders, pull } = failed ?? first;
  // The agent's own advice promises retries, which end with the order.
  const problem = failed && (orders[0]?.status?.cause ?? orders[0]?.status?.problem);
  const node = orders.map(({ node_id: id }) => id).join(', ');
  const retryAt = (timeoutStartMs(context, status.since) ?? 0) + (failed ? awaitedImageMs : maxStepMs);
  if ((failed && !pull.is_awaited) || nowMs >= retryAt) {
    const cause = problem ?? `the pull of ${pull.image} took ${age(maxStepMs)}`;
    const advice = advise`check the name and the tag of the image, and that the node reaches its registry; then deploy again. To add a login: ${commandFor('loginRegistry', { registry: 'HOST', username: 'USER' })}`;
    // Nothing is written yet, so this only points the stack at its previous deployment.
    return advance({
      state: 'rolling_back',
      failure: { message: `${pull.service} on ${node}: ${cause}` },
      ...adviceFields(advice),
    });
  }

  context.blocked.push({ key, ...explain('image_pulling', { node, image: pull.image }), retryAt });
  const message = `pulling ${pull.image} on ${node}${failed ? `; retrying: ${problem}` : ''}`.slice(0, 1000);
  const next = withProgress(status, { message, ...pulledBy(orders) }, nowMs);
  if (next) planAction(context, 'deployment_advance', key, message, [replace(entry, next)]);
}

/** Returns the status with the progress of its pulls; undefined if it has that, or was written too recently. */
function withProgress(
  status: DeploymentStatus,
  progress: Pick<DeploymentStatus, 'message' | 'pulled'>,
  nowMs: number,
): DeploymentStatus | undefined {
  const { pulled: _previous, ...kept } = status;
  const next = { ...kept, ...progress };
  if (sameJson(next, status)) return undefined;

  const pauseMs = JSON.stringify(status).length / statusBytesPerMs;
  if (pauseMs < minPauseMs) return next;
  // The clock may have been set back.
  const elapsedMs = Math.abs(nowMs - (parseTimestamp(status.progress_at ?? '') ?? 0));
  return elapsedMs < pauseMs ? undefined : { ...next, progress_at: timestamp(nowMs) };
}

/** Returns the progress of the order that has downloaded most; nothing before its first bytes. */
function pulledBy(orders: readonly VolumeOrder[]): Pick<DeploymentStatus, 'pulled'> {
  const reported = orders.flatMap(({ status }) =>
    status?.total_bytes
      ? { bytes: Math.min(status.bytes ?? 0, status.total_bytes), total_bytes: status.total_bytes }
      : [],
  );
  const [pulled] = reported.sort((a, b) => b.bytes - a.bytes);
  return pulled ? { pulled } : {};
}

/** Returns the orders of a pull on those of its nodes that are alive, and writes the missing ones. */
function ensureOrders(context: PlanContext, status: DeploymentStatus, pull: DeploymentPull): VolumeOrder[] {
  const { by_deployer: isByDeployer, image, image_digest: digest, service } = pull;
  const { number, stack, uid } = status;
  const app = {
    service,
    stack,
    slot: 0,
    revision: sha256Hex(uid).slice(0, 16),
    run: { image, ...(isByDeployer && { by_deployer: true }) },
    ...(digest !== undefined && { image_digest: digest }),
  };

  // A new leader doubts all nodes at first, which must not let a deployment pass unchecked.
  const alive = pull.nodes.filter((id) => ['alive', 'doubt'].includes(context.nodes.get(id).health));
  return alive.map((node) => {
    const id = `pull-${sha256Hex(`${stack}/${number}/${status.started_at}/${service}/${node}`).slice(0, 16)}`;
    const stored = context.snapshot.tables.orders.get(node)?.get(id)?.record;
    const owner = `deployment/${stack}/${number}`;
    const record: VolumeOrder = stored ?? { node_id: node, order_id: id, owner, task: 'pull', volumes: [], app };
    const key = context.key('volume-order', node, id);
    if (!stored) planAction(context, 'pull_advance', key, `${owner} needs ${image}`, [{ key, record, expect: 0 }]);
    context.pulls.set(id, record);
    return record;
  });
}
