// Chooses the revision to which `rollout undo` rolls back.
import type { Service, ServiceRevision, ServiceStatus } from '#model/core/generated.ts';
import { orderOf, requestedRevision } from './requested-revision.ts';

/** Returns the previous revision of an incomplete rollout, else the last requested other one that did not fail. */
export function previousRevision(
  service: Service,
  revisions: readonly ServiceRevision[],
  status: ServiceStatus | undefined,
): ServiceRevision | undefined {
  const current = requestedRevision(service, revisions, status);
  const others = revisions.filter(({ revision }) => revision !== current).sort((a, b) => orderOf(b) - orderOf(a));
  const from = status?.rollout?.state === 'complete' ? undefined : status?.rollout?.from_revision;
  return others.find(({ revision }) => revision === from) ?? others.find(({ failed }) => !failed);
}
