// Changes the number of instances of services.
import { hasCommonVolume, replicasOf } from '#model/defaults.ts';
import { PhotonError } from '#model/errors.ts';
import type { Service } from '#model/generated.ts';
import { checkQuotas } from './apply/admission.ts';
import type { OpContext } from './context.ts';
import { type Changed, changeRecord, checkChange, readValid } from './records/change.ts';

/** A scaled service. */
export interface Scaled extends Changed {
  /** What the person may not expect. */
  note?: string;
}

const apart =
  'replicas on different machines do not share a volume; to keep them together, set placement (deploy.placement in a compose file)';

/** `replicas`: by service. Starts a stopped service too. Checks all before it writes one; throws `not_found` and `invalid_*`. */
export async function scaleServices(context: OpContext, { replicas }: { replicas: Record<string, number> }): Promise<Scaled[]> {
  const requests = Object.entries(replicas);
  const noted = new Set<string>();
  const planned = [];
  for (const [name, count] of requests) {
    const { key, record } = await readValid(context, 'service', [name]);
    checkChange('service', [name], scaled(record, count));
    planned.push({ kind: 'service' as const, key, before: record, record: scaled(record, count) });
    if (count > Math.max(1, replicasOf(record)) && hasCommonVolume(record.run) && !isOnOneNode(record)) noted.add(name);
  }
  await checkQuotas(context, planned);
  const results: Scaled[] = [];
  for (const [name, count] of requests) {
    const changed = await changeRecord(context, 'service', [name], (service) => scaled(service, count));
    results.push({ ...changed, ...(noted.has(name) && { note: apart }) });
  }
  return results;
}

function isOnOneNode({ placement }: Service): boolean {
  return placement?.constraints?.some((one) => /^node\.id ?==/.test(one)) === true;
}

function scaled({ stopped: _stopped, ...service }: Service, replicas: number): Service {
  const reasons = { 'has no run': !service.run, 'is a job': service.kind === 'job', 'has mode: global': service.mode === 'global' };
  const [why] = Object.entries(reasons).find(([, holds]) => holds) ?? [];
  if (why) throw new PhotonError('invalid_argument', `has no replicas, because it ${why}`, { where: `service/${service.name}` });
  return replicasOf(service) === replicas ? service : { ...service, replicas };
}
