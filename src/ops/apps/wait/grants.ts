// Ends a wait at once if a grant is missing: only an operator can change that.
import { parseRecord } from '#model/validation/parse-entry.ts';
import type { JobRun, ServiceStatus } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { RecordByKind } from '#model/core/kinds.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { requestGap, workloadOfService } from '#plan/grants/grants.ts';
import { accessBeyond } from '#plan/grants/host-access.ts';
import type { Mirror } from '#store/mirror.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import { isIndirect, nothingReserved } from '#plan/grants/reserved.ts';

const kinds = ['service', 'service-status', 'grant'] as const;

/** Returns the keys that `missingGrant` reads. */
export function grantKeys(clusterId: string, service: string): string[] {
  return kinds.map((kind) => keyOf(clusterId, kind, service));
}

/** Returns the failure of a service whose status waits for a grant; undefined if it does not. With `run`, only if that run waits too. */
export function missingGrant(clusterId: string, mirror: Mirror, name: string, run?: JobRun): Progress | undefined {
  if (run && (run.desired === 'stopped' || run.ending !== undefined || run.tasks?.some(({ state }) => state === 'running')))
    return undefined;
  const read = <K extends (typeof kinds)[number]>(kind: K): RecordByKind[K] | undefined =>
    parseRecord(clusterId, kind, mirror.get(keyOf(clusterId, kind, name)));
  const status: ServiceStatus | undefined = read('service-status');
  const blocked = status?.blocked.find(({ reason }) => reason === 'grant_missing');
  const [service, grant] = blocked ? [read('service'), read('grant')] : [];
  if (!blocked || !service) return undefined;
  // The status may be older than the service or the grant.
  const lacked = (blocked.details?.['access'] ?? []) as string[];
  const workload = workloadOfService(service, nothingReserved);
  const isOfRecord = status?.observed_mod_revision === mirror.get(keyOf(clusterId, 'service', name))?.modRevision;
  // What other records decide is known only from the status.
  const others = service.run ? lacked.filter((one) => isOfRecord && isIndirect(one)) : lacked;
  if (!requestGap(grant, service, workload) && accessBeyond(grant?.access ?? [], others).length === 0) return undefined;
  const { details, message, reason } = blocked;
  return { state: 'failed', text: `${reason}: ${message}`, advice: adviceOn(reason, {}, details) };
}
