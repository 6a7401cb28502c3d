// Decides whether a later change of a service has replaced an earlier one. Pure.
import { count } from '#model/core/count.ts';
import { isGlobal, replicasOf } from '#model/apps/defaults.ts';
import { revisionOf } from '#model/apps/revision.ts';
import type { Service, ServiceStatus } from '#model/core/generated.ts';

/** What a change requests of a service. */
export interface ServiceRequest {
  /** The revision of its spec; absent if the change is only about replicas. */
  revision?: string;
  /** Absent for a job and for a global service, unless it is stopped. */
  replicas?: number;
}

/** Returns the number of instances that a record requests; undefined if the nodes decide it. */
export function requestedReplicas(service: Service): number | undefined {
  return isGlobal(service) && !service.stopped ? undefined : replicasOf(service);
}

/** Returns what a record requests, which is nothing without `run`. */
export function requestIn(service: Service): ServiceRequest {
  const revision = revisionOf(service);
  if (revision === undefined) return {};
  const replicas = service.kind === 'job' && !service.stopped ? undefined : requestedReplicas(service);
  return { revision, ...(replicas !== undefined && { replicas }) };
}

/**
 * Names what has replaced a request; undefined if it still holds. A revision also holds with more or fewer replicas,
 * but not with none. `status` must not be older than the request. `now` describes the present record.
 */
export function replacementOf(
  request: ServiceRequest,
  status: ServiceStatus,
  now: { replicas?: number; isUnmanaged?: boolean },
): string | undefined {
  const { revision } = request;
  const { replicas } = now;
  if (revision !== undefined && now.isUnmanaged) return 'a service without run';
  // An image that `update.follow` has added belongs to the same spec.
  if (
    revision !== undefined &&
    status.revision !== undefined &&
    revision !== status.revision &&
    revision !== status.base_revision
  )
    return `revision ${status.revision}`;
  const mustMatchReplicas =
    revision === undefined ? request.replicas !== undefined : request.replicas === 0 || replicas === 0;
  if (!mustMatchReplicas || replicas === request.replicas) return undefined;
  return replicas === undefined ? 'a record without replicas' : `a change to ${count(replicas, 'replica')}`;
}
