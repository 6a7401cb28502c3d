// Records the revisions of a service, for rollbacks and for new instances of a previous revision.
// Guarantees: a revision in use is never deleted; a revision keeps its number, and the last requested one has the
// highest order.
import type { Entry } from '#model/store/entry.ts';
import type { Service, ServiceRevision } from '#model/core/generated.ts';
import { withVersionsOf } from '#model/secrets/secrets.ts';
import { timestamp } from '#model/core/time.ts';
import { revisionSpecOf } from './spec.ts';
import { planAction, remove, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { ServiceParts } from '#plan/apps/instances/instance-views.ts';
import { nextOrder, nextPlace, orderOf } from './requested-revision.ts';
import type { RevisionImage } from './revision-image.ts';
import type { RolloutDecision, RolloutState } from './rollout.ts';
import { verifiedRouteOf } from './verify-request.ts';

/**
 * Updates the order of a revision, whether it failed or is proven, and the versions of secrets that change without a
 * rollout.
 */
function updateRevision(
  context: PlanContext,
  recorded: Entry<ServiceRevision>,
  { order, rollout, service }: { order: number; rollout: RolloutState; service: Service },
): void {
  const { from_revision: previous, state } = rollout;
  const becomesProven = recorded.record.is_unproven === true && state === 'complete' && previous === undefined;
  const failed = state === 'failed' || state === 'rolled_back';
  const { failed: wasFailed, ...stored } = recorded.record;
  const isRequestedAgain = order > orderOf(stored);
  const run = withVersionsOf(stored.spec.run, service.run);
  const isSameResult = (wasFailed ?? false) === failed;
  if (!isRequestedAgain && isSameResult && !becomesProven && run === stored.spec.run) return;
  const request = isRequestedAgain && { order, requested_again_at: timestamp(context.snapshot.nowMs) };
  const next: ServiceRevision = { ...stored, ...request, spec: { ...stored.spec, run }, ...(failed && { failed }) };
  if (becomesProven) delete next.is_unproven;
  // The backup and the previous revision belong to its first rollout.
  if (isRequestedAgain && stored.followed)
    next.followed = { base: stored.followed.base, ...(stored.followed.has_data && { has_data: true }) };
  // An automatic update of a service with data is rolled back only if it has not run on that.
  else if (state === 'rolled_back' && stored.followed?.has_data && stored.followed.from !== undefined)
    next.followed = { base: stored.followed.base, from: stored.followed.from };
  const resultReason = failed ? 'its rollout missed the deadline' : 'its rollout starts again';
  const otherReason = becomesProven ? 'its rollout is complete' : 'a secret has another version';
  const why = isSameResult ? otherReason : resultReason;
  planAction(context, 'revision_record', recorded.key, isRequestedAgain ? 'the service asks for it again' : why, [
    replace(recorded, next),
  ]);
}

export const keptRevisions = 10;

/** The input for recording and deleting the revisions of a service. */
export interface Recording {
  context: PlanContext;
  entry: Entry<Service>;
  parts: ServiceParts;
  decision: RolloutDecision;
  /** The revision of its spec. With `update.follow`, it may request a later one. */
  base: string;
  /** What the requested revision runs; undefined until the registry has responded. */
  image: RevisionImage | undefined;
}

/** Records the revision of the service and whether it failed, and deletes the oldest ones. */
export function recordRevisions(recording: Recording): void {
  const { base, context, decision, entry, image, parts } = recording;
  const { revision, rollout } = decision;
  const service = entry.record;
  const known = context.snapshot.tables.revisions.get(service.name);
  const key = context.key('revision', service.name, revision);
  const recorded = known?.get(revision);
  const spec = revisionSpecOf(entry.record);
  const others = [...(known?.values() ?? [])].flatMap((other) => (other === recorded ? [] : other.record));
  if (!recorded && spec && image && !context.snapshot.tables.invalid.has(key)) {
    const created_at = timestamp(context.snapshot.nowMs);
    const record: ServiceRevision = {
      service: service.name,
      revision,
      ...nextPlace(service, others),
      created_at,
      ...image,
      spec,
    };
    if (verifiedRouteOf(context.snapshot.tables, service)) record.is_unproven = true;
    // Its record was deleted by hand.
    if (revision !== base) record.followed = { base, has_data: true };
    planAction(context, 'revision_record', key, 'the service asks for this revision', [{ key, record, expect: 0 }]);
  } else if (recorded) updateRevision(context, recorded, { order: nextOrder(service, others), rollout, service });
  markAborted(recording);
  const isUsed = (revisionId: string): boolean =>
    revisionId === revision ||
    revisionId === rollout.from_revision ||
    parts.instances.some((view) => view.record.revision === revisionId);
  deleteOldRevisions(context, service.name, isUsed);
}

/**
 * Marks a revision as failed if its canaries end without a promotion, so that a second `rollout undo` does not roll
 * back to it.
 */
function markAborted({ context, decision, entry }: Recording): void {
  const { revisions, statuses } = context.snapshot.tables;
  const { canary, revision = '' } = statuses.get(entry.record.name)?.record.rollout ?? {};
  const abandoned =
    canary && revision !== decision.revision ? revisions.get(entry.record.name)?.get(revision) : undefined;
  if (!abandoned || abandoned.record.failed || abandoned.record.followed) return;
  planAction(context, 'revision_record', abandoned.key, 'its canaries were not promoted', [
    replace(abandoned, { ...abandoned.record, failed: true }),
  ]);
}

/** Deletes the oldest revisions that are not in use, if there are many. */
export function deleteOldRevisions(context: PlanContext, service: string, isUsed: (revision: string) => boolean): void {
  const known = context.snapshot.tables.revisions.get(service);
  if (!known || known.size <= keptRevisions) return;
  const idle = [...known.values()].filter(({ record }) => !isUsed(record.revision));
  idle.sort(
    (a, b) => orderOf(a.record) - orderOf(b.record) || a.createRevision - b.createRevision || (a.key < b.key ? -1 : 1),
  );
  for (const unused of idle.slice(0, known.size - keptRevisions))
    planAction(context, 'revision_delete', unused.key, 'it is unused, and newer revisions are kept', [remove(unused)]);
}
