// Ends a wait early: if a grant is missing, if a registry requires a login, if a build or a pull fails, or if an
// instance keeps failing to start.
import { adviceFields } from '#model/core/advice.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import type { JobRun, ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { RecordByKind } from '#model/core/kinds.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { requestGap, workloadOfService } from '#plan/grants/grants.ts';
import { accessBeyond } from '#plan/grants/host-access.ts';
import type { Mirror } from '#store/mirror.ts';
import { failedProgressOf, type Progress } from '#plan/apps/rollouts/progress.ts';
import { isIndirect, nothingReserved } from '#plan/grants/reserved.ts';
import { chooseLogin } from '#plan/secrets/registry-logins.ts';
import { registryHostOf } from '#plan/images/reference.ts';
import { mirroredEntries, mirroredEntry } from '#ops/store/mirrored-records.ts';
import type { SecretId } from '#model/secrets/secrets.ts';
import { findFailedStarts } from '#plan/apps/rollouts/failed-starts.ts';
import { hasNoBackup } from '#plan/backups/findings.ts';
import { missingCopies } from '#plan/volumes/copies.ts';
import { copiesOf } from '#plan/volumes/copy-ids.ts';
import { desiredOf } from '#model/apps/defaults.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { isImageFailure } from '#plan/apps/rollouts/builds.ts';

const kinds = ['service', 'service-status', 'grant'] as const;

/** Returns the keys that `missingGrant` reads. */
export function grantKeys(clusterId: string, service: string): string[] {
  return kinds.map((kind) => keyOf(clusterId, kind, service));
}

/**
 * Returns the failure of a wait for a service that is blocked by a missing grant; undefined if it is not blocked, or if
 * the grant has been given since its status was written. With a job's `run`, only if that run still waits to start.
 */
export function missingGrant(clusterId: string, mirror: Mirror, name: string, run?: JobRun): Progress | undefined {
  if (
    run &&
    (run.desired === 'stopped' || run.ending !== undefined || run.tasks?.some(({ state }) => state === 'running'))
  )
    return undefined;
  const read = <K extends (typeof kinds)[number]>(kind: K): RecordByKind[K] | undefined =>
    parseRecord(clusterId, kind, mirror.get(keyOf(clusterId, kind, name)));
  const status: ServiceStatus | undefined = read('service-status');
  const blocked = status?.blocked.find(({ reason }) => reason === 'grant_missing');
  const [service, grant] = blocked ? [read('service'), read('grant')] : [];
  if (!blocked || !service) return undefined;
  // The status may be older than the service or the grant.
  const missingAccess = (blocked.details?.['access'] ?? []) as string[];
  const workload = workloadOfService(service, nothingReserved);
  const isStatusCurrent = status?.observed_mod_revision === mirror.get(keyOf(clusterId, 'service', name))?.modRevision;
  // Access that depends on other records cannot be derived from the service, so it is taken from the status.
  const accessFromStatus = service.run
    ? missingAccess.filter((source) => isStatusCurrent && isIndirect(source))
    : missingAccess;
  if (!requestGap(grant, service, workload) && accessBeyond(grant?.access ?? [], accessFromStatus).length === 0)
    return undefined;
  const { details, message, reason } = blocked;
  return { state: 'failed', text: `${reason}: ${message}`, ...adviceFields(adviceOn(reason, {}, details)) };
}

/** Returns the prefix that `missingLogin` reads besides the service and its status. */
export const loginPrefix = (clusterId: string): string => prefixOf(clusterId, 'secret');

/**
 * Returns the failure of a wait for a service that is blocked by a missing or refused registry login; undefined if it
 * is not blocked, or if the service or the login has changed since.
 */
export function missingLogin(clusterId: string, mirror: Mirror, name: string): Progress | undefined {
  const status = mirroredEntry(clusterId, mirror, 'service-status', name)?.record;
  const blocked = status?.blocked.find(({ reason }) => reason === 'login_needed');
  const service = blocked && mirroredEntry(clusterId, mirror, 'service', name);
  // The status may be older than the service or the login.
  if (!blocked || !service || service.modRevision !== status?.observed_mod_revision) return undefined;
  const { run, stack } = service.record;
  const currentVersion = (id: SecretId) =>
    mirroredEntry(clusterId, mirror, 'secret', id.scope, id.name)?.record.versions[0]?.version;
  const { secret } = chooseLogin(registryHostOf(run?.image ?? ''), stack, currentVersion);
  const { details, message, reason } = blocked;
  if (secret?.version !== details?.['version']) return undefined;
  return { state: 'failed', text: `${reason}: ${message}`, ...adviceFields(adviceOn(reason, {}, details)) };
}

/** Returns the prefixes that `missingData` reads. */
export function dataPrefixes(clusterId: string): string[] {
  return [prefixOf(clusterId, 'volume'), prefixOf(clusterId, 'backup'), keyOf(clusterId, 'cluster')];
}

/** Returns the failure of a wait if an awaited one of a service's instances lacks its data. */
export function missingData(
  clusterId: string,
  mirror: Mirror,
  instances: readonly ServiceInstance[],
  isAwaited: (instance: ServiceInstance) => boolean,
): Progress | undefined {
  // The report may be older than `volume start-empty`.
  const isRecordedOnNode = (source: string, node: string): boolean =>
    mirroredEntries(clusterId, mirror, 'volume').some(
      ({ record }) => record.node_id === node && copiesOf(record).has(source),
    );
  const desiredInstances = instances.filter((instance) => desiredOf(instance) === 'running');
  const lacking = desiredInstances.find(
    (instance) =>
      isAwaited(instance) && missingCopies(instance).some((source) => isRecordedOnNode(source, instance.node_id)),
  );
  if (!lacking) return undefined;

  // A member of a replicated database needs no operator: it clones its primary, which may run an older revision.
  const { service, slot } = lacking;
  const { run } = mirroredEntry(clusterId, mirror, 'service', service)?.record ?? {};
  if (
    replicatedVolumeOf(run) &&
    desiredInstances.some((instance) => instance.state === 'ready' && instance.slot !== slot)
  )
    return undefined;

  const meta = mirroredEntry(clusterId, mirror, 'cluster')?.record;
  const backups = mirroredEntries(clusterId, mirror, 'backup').map(({ record }) => record);
  return failedProgressOf(lacking, 'not started', { hasNoBackup: hasNoBackup(meta, backups, service) });
}

/**
 * Returns the check whether the build of a service has failed, or the pull before its update. An attempt from before
 * the wait does not count: its cause may be fixed.
 */
export function imageChecker(clusterId: string, name: string): (mirror: Mirror) => Progress | undefined {
  let attemptBeforeWait: unknown;
  return (mirror) => {
    const status = mirroredEntry(clusterId, mirror, 'service-status', name)?.record;
    const blocked = status?.blocked.find(({ reason }) => isImageFailure(reason));
    const attempt = blocked?.details?.['attempt'];
    // The first attempt seen predates the wait. Once the status has shown no attempt, 0 makes each later one count.
    attemptBeforeWait = attempt === undefined ? 0 : (attemptBeforeWait ?? attempt);
    if (attempt === attemptBeforeWait) return undefined;
    if (!blocked || status?.observed_mod_revision !== mirror.get(keyOf(clusterId, 'service', name))?.modRevision)
      return undefined;
    const { details, message, reason } = blocked;
    return { state: 'failed', text: `${reason}: ${message}`, ...adviceFields(adviceOn(reason, {}, details)) };
  };
}

/**
 * Returns a check that fails a wait if an instance keeps failing to start. The check remembers its previous call, so it
 * needs all instances of the service each time; `isAwaited` selects those that the wait is for.
 */
export function startChecker(): (
  instances: readonly ServiceInstance[],
  isAwaited: (instance: ServiceInstance) => boolean,
) => Progress | undefined {
  let earlier: ReadonlySet<string> | undefined;
  return (instances, isAwaited) => {
    const starts = findFailedStarts(instances, earlier);
    ({ earlier } = starts);
    const found = starts.failed.find(isAwaited);
    return found && failedProgressOf(found, `not started after ${Number(found.reason_details?.['attempts'])} attempts`);
  };
}
