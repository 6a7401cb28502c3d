// Decides which revision a service requests: that of its spec, or a later one with the same spec that `update.follow`
// has added. Pure.
// Guarantees: the result depends on records alone, and the controller changes it without a write to the service.
import { revisionOfStored } from '#model/apps/revision.ts';
import type { Condition, Service, ServiceRevision, ServiceStatus } from '#model/core/generated.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';

/** Returns the place of a revision among the requests of its service: the last requested one has the highest. */
export const orderOf = ({ number = 0, order = number }: ServiceRevision): number => order;

/** Returns the recorded revisions with the spec whose revision is `base`. */
export function revisionsOfSpec(revisions: readonly ServiceRevision[], base: string | undefined): ServiceRevision[] {
  return revisions.filter(({ followed, revision }) => (followed?.base ?? revision) === base);
}

/** Checks whether the controller has left this revision by itself, because its update failed. */
export function isAbandoned({ failed, followed }: ServiceRevision): boolean {
  return failed === true && followed?.from !== undefined && !followed.has_data;
}

/** Returns the revision that a service requests; undefined without `run`. `base`: the revision of its spec. */
export function requestedRevision(
  service: Service,
  revisions: readonly ServiceRevision[],
  status?: ServiceStatus,
  base = revisionOfStored(service),
): string | undefined {
  // Without this, a broken record would start an older image on newer data.
  if (
    base !== undefined &&
    status?.base_revision === base &&
    !revisions.some(({ revision }) => revision === status.revision)
  )
    return status.revision;

  // The target of `rollout undo` ranks above all revisions from before the undo, and below later ones.
  const { after_number: orderAtUndo = -1, revision: undoTarget } = service.returned_to ?? {};
  const rankOf = (revision: ServiceRevision): number => {
    if (revision.revision === undoTarget && orderOf(revision) <= orderAtUndo) return orderAtUndo + 0.5;
    return isAbandoned(revision) ? -1 : orderOf(revision);
  };
  const [newest] = revisionsOfSpec(revisions, base).sort((a, b) => rankOf(b) - rankOf(a));
  return newest?.revision ?? base;
}

export function recordedRevisions({ revisions }: Pick<ClusterTables, 'revisions'>, service: string): ServiceRevision[] {
  return [...(revisions.get(service)?.values() ?? [])].map(({ record }) => record);
}

/** Returns the revision that a service requests, reading its revisions and its status from the tables. */
export function requestedIn(tables: ClusterTables, service: Service, base = revisionOfStored(service) ?? ''): string {
  return (
    requestedRevision(
      service,
      recordedRevisions(tables, service.name),
      tables.statuses.get(service.name)?.record,
      base,
    ) ?? base
  );
}

/** Returns an order above those of all revisions, and above that of the last `rollout undo`. */
export function nextOrder(service: Service, revisions: readonly ServiceRevision[]): number {
  return 1 + Math.max(service.returned_to?.after_number ?? 0, ...revisions.map(orderOf));
}

/**
 * Returns the fields that place a new revision after the recorded ones: its `number`, its `order` among the requests if
 * that differs, and `based_on` if the last requested revision is not the one with the previous number.
 */
export function nextPlace(
  service: Service,
  revisions: readonly ServiceRevision[],
): Pick<ServiceRevision, 'based_on' | 'number' | 'order'> {
  const number = 1 + Math.max(0, ...revisions.map((revision) => revision.number ?? 0));
  const order = nextOrder(service, revisions);
  const last = revisions.toSorted((a, b) => orderOf(b) - orderOf(a))[0]?.number;
  return {
    number,
    ...(order !== number && { order }),
    ...(last !== undefined && last !== number - 1 && { based_on: last }),
  };
}

/** Returns the service with the permission for this revision to replace all instances. */
export function withPromotion(service: Service, revision: string, revisions: readonly ServiceRevision[]): Service {
  return { ...service, promoted: { revision, after_number: nextOrder(service, revisions) - 1 } };
}

/**
 * Checks whether a revision is promoted. That holds until the service requests another: if it returns later, it gets
 * canaries again.
 */
export function isPromoted({ promoted }: Service, revision: string, revisions: readonly ServiceRevision[]): boolean {
  return (
    promoted?.revision === revision &&
    revisions.every((candidate) => candidate.revision === revision || orderOf(candidate) <= promoted.after_number)
  );
}

/**
 * Returns the condition of a failed update that may have changed data. Its advice replaces the usual one: an undo would
 * harm.
 */
export function failedUpdateOf(status: ServiceStatus | undefined): Condition | undefined {
  return status?.conditions.find(({ type }) => type === 'update_failed');
}

/**
 * Returns the automatic update of a service whose backup may still be needed: one that has neither succeeded nor been
 * undone, or the last one, if the controller has rolled it back without its databases.
 */
export function openUpdateOf(tables: ClusterTables, service: string): ServiceRevision['followed'] {
  const [last] = recordedRevisions(tables, service).sort((a, b) => (b.number ?? 0) - (a.number ?? 0));
  if (last && isAbandoned(last)) return last.followed;

  const { revision = '', state } = tables.statuses.get(service)?.record.rollout ?? {};
  return state === 'complete' ? undefined : tables.revisions.get(service)?.get(revision)?.record.followed;
}
