// The status of a managed service for the operator, and the times when it changes without an event.
// Guarantees: the image digests that nodes report are compared, and decide nothing.
import { explain } from '#model/explain/reasons.ts';
import type { BlockedSlot, ReportedCondition, ServiceReport } from '#plan/core/cluster/status.ts';
import { secretWait } from '#plan/apps/services/secrets.ts';
import { emptySubsetOf } from './empty-subset.ts';
import { planFollow } from './follow-tag.ts';
import { storedNodesOf } from './last-nodes.ts';
import type { ManagedService } from './managed-service.ts';
import { risksOf } from './risks.ts';
import { withUnverified } from './verify.ts';
import { imageToRun } from '#plan/images/reference.ts';
import { awaitsCloneData } from '#plan/volumes/holds.ts';

/** Returns the status of the service. Also adds what blocks it, and its timers, to the plan. */
export function serviceReportOf(managed: ManagedService, blocked: BlockedSlot[]): ServiceReport {
  const { adoptions, context, decision, entry, replicas, running } = managed;
  const { revision } = decision;
  const ready = running.filter((view) => view.ready);
  const completed = ready.filter(({ record }) => record.state === 'completed').length;
  const noMatchingNode = managed.slotNodes?.size === 0 ? [explain('no_matching_node')] : [];
  const slotWaits = blocked.filter(({ message }) => message !== managed.imageWait?.message);
  const obstacles: BlockedSlot[] = [
    ...noMatchingNode,
    ...pausedRollout(managed),
    ...adoptions.flatMap((adoption) => adoption.blocked ?? []),
    ...slotWaits,
  ];
  // Even if no instance is due, or the rollout has failed because of it.
  const missingSecret = secretWait(context, entry.record);
  if (missingSecret && !obstacles.some(({ reason }) => reason === missingSecret.reason)) obstacles.push(missingSecret);
  for (const { slot: _slot, ...obstacle } of obstacles) context.blocked.push({ key: entry.key, ...obstacle });
  reportTimers(managed);
  const images = imagesOf(managed);
  const { conditions, follow } = planFollow(managed);
  const subset = emptySubsetOf(managed.parts.instances);
  const emptySubsetConditions =
    subset === undefined ? [] : [{ type: 'subset_empty', ...explain('subset_empty', { subset }) }];
  return {
    revision,
    ...(revision !== managed.base && { baseRevision: managed.base }),
    follow,
    desired: replicas,
    ready: ready.length - completed,
    completed,
    updated: ready.filter((view) => view.record.revision === revision).length,
    rollout: withUnverified(managed),
    imageDigest:
      imageToRun(context.snapshot.tables.revisions.get(entry.record.name)?.get(revision)?.record) ??
      (images.size === 1 ? [...images.values()][0]?.digest : undefined),
    blocked: obstacles,
    conditions: [
      ...emptySubsetConditions,
      ...risksOf(managed),
      ...(images.size > 1 && !entry.record.run?.build ? [differentImages([...images.values()])] : []),
      ...conditions,
    ],
    lastNodes: storedNodesOf(managed.lastNodes),
  };
}

interface RunningImage {
  digest: string;
  nodes: Set<string>;
}

/**
 * Returns the images that the instances of the requested revision run, by their digest without the name of the
 * repository.
 */
function imagesOf({ decision, running }: ManagedService): Map<string, RunningImage> {
  const images = new Map<string, RunningImage>();
  for (const { record } of running) {
    const { image_digest: digest, node_id: node, revision } = record;
    if (digest === undefined || revision !== decision.revision) continue;
    const name = digest.slice(digest.indexOf('@') + 1);
    const image = images.get(name) ?? { digest, nodes: new Set() };
    images.set(name, { ...image, nodes: image.nodes.add(node) });
  }
  return images;
}

function differentImages(images: readonly RunningImage[]): ReportedCondition {
  const found = images.map(({ digest, nodes }) => `${digest} on ${[...nodes].sort().join(', ')}`).sort();
  return { type: 'image_differs', ...explain('image_differs', { images: found }) };
}

/** Returns what a paused rollout waits for: its image, the promotion of its canaries, or `rollout resume`. */
function pausedRollout({ context, decision, imageWait, service }: ManagedService): BlockedSlot[] {
  if (imageWait) return [imageWait];
  // Each slot of such a clone reports its hold.
  if (awaitsCloneData(context.snapshot.tables, service)) return [];

  const { canary, from_revision: previous, revision, state } = decision.rollout;
  if (canary?.ready_at !== undefined) return [explain('canary_waiting', { service: service.name, revision, previous })];
  return state === 'paused' ? [explain('rollout_paused', { service: service.name, revision, previous })] : [];
}

/**
 * Requests a plan at the deadline of the rollout, and when a ready instance has been ready for long enough to count.
 */
function reportTimers({ context, decision, entry, running, update }: ManagedService): void {
  const { memory, monotonicMs, nowMs } = context.snapshot;
  const { deadlineMs } = decision;
  if (deadlineMs !== undefined)
    context.blocked.push({ key: entry.key, ...explain('rollout_deadline'), retryAt: deadlineMs });
  for (const view of running) {
    if (!view.ready || view.available) continue;
    const readyForMs = monotonicMs - (memory.readySinceMs.get(view.entry.key) ?? monotonicMs);
    const retryAt = nowMs + 1000 * update.min_ready_s - readyForMs;
    context.blocked.push({ key: view.entry.key, ...explain('min_ready', { after_s: update.min_ready_s }), retryAt });
  }
}
