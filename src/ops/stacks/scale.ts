// Changes the number of instances of services.
import { replicasOf } from '#model/apps/defaults.ts';
import { hasCommonVolume } from '#model/volumes/mounts.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { checkQuotas, checkServers } from '#ops/write/admission.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { recordScaling } from './record-scaling.ts';
import { scaledDatabaseNote } from '#ops/write/database-guards.ts';
import { type Changed, changeRecord, checkChange, readValid } from '#ops/store/change.ts';

/** A scaled service. */
export interface Scaled extends Changed {
  /** What the user may not expect. */
  note?: string;
}

const unsharedVolumeNote =
  'replicas on different machines do not share a volume; to keep them together, set placement (deploy.placement in a compose file)';

/**
 * Sets the number of replicas of services. `replicas`: by service. Starts a stopped service too. Checks all before it
 * writes one; throws `not_found` and `invalid_*`. A stack gets a deployment for it, unless its current one is under
 * way or has failed.
 * @role deployer for stacks, changes
 */
export async function scaleServices(
  context: SecretsContext,
  { replicas }: { replicas: Record<string, number> },
): Promise<Scaled[]> {
  const requests = Object.entries(replicas);
  const notes = new Map<string, string | undefined>();
  const planned = [];
  for (const [name, count] of requests) {
    const { key, record } = await readValid(context, 'service', [name]);
    checkChange('service', [name], scaled(record, count));
    planned.push({ kind: 'service' as const, key, before: record, record: scaled(record, count) });
    const maySplitVolume =
      count > Math.max(1, replicasOf(record)) && hasCommonVolume(record.run) && !isOnOneNode(record);
    notes.set(
      name,
      (await scaledDatabaseNote(context, record, scaled(record, count))) ??
        (maySplitVolume ? unsharedVolumeNote : undefined),
    );
  }
  await checkServers(context, planned);
  await checkQuotas(context, planned);
  const results: Scaled[] = [];
  for (const [name, count] of requests) {
    const changed = await changeRecord(context, 'service', [name], (service) => scaled(service, count));
    const note = notes.get(name);
    results.push({ ...changed, request: { replicas: count }, ...(note !== undefined && { note }) });
  }

  const changed = planned.filter((_service, index) => results[index]?.changed).map(({ record }) => record);
  for (const [stack, services] of Map.groupBy(changed, (service) => service.stack)) {
    const names = services.map(({ name }) => name);
    if (stack !== undefined) await recordScaling(context, stack, names);
  }
  return results;
}

function isOnOneNode({ placement }: Service): boolean {
  return placement?.constraints?.some((constraint) => /^node\.id ?==/.test(constraint)) === true;
}

/** Returns the service with this number of replicas, and no longer stopped. Throws if it can't have replicas. */
function scaled({ stopped: _stopped, ...service }: Service, replicas: number): Service {
  const reasons = {
    'has no run': !service.run,
    'is a job': service.kind === 'job',
    'has mode: global': service.mode === 'global',
  };
  const [why] = Object.entries(reasons).find(([, holds]) => holds) ?? [];
  if (why)
    throw new PhotonError('invalid_argument', `has no replicas, because it ${why}`, {
      where: `service/${service.name}`,
    });
  return replicasOf(service) === replicas ? service : { ...service, replicas };
}
