// Changes the number of instances of services.
import { replicasOf } from '#model/defaults.ts';
import { PhotonError } from '#model/errors.ts';
import type { Service } from '#model/generated.ts';
import type { OpContext } from './context.ts';
import { type Changed, changeRecord, checkChange, readValid } from './records/change.ts';

/** `replicas`: by service. Starts a stopped service too. Checks all before it writes one; throws `not_found` and `invalid_*`. */
export async function scaleServices(context: OpContext, { replicas }: { replicas: Record<string, number> }): Promise<Changed[]> {
  const requests = Object.entries(replicas);
  for (const [name, count] of requests) checkChange('service', [name], scaled((await readValid(context, 'service', [name])).record, count));
  const results: Changed[] = [];
  for (const [name, count] of requests) results.push(await changeRecord(context, 'service', [name], (service) => scaled(service, count)));
  return results;
}

function scaled({ stopped: _stopped, ...service }: Service, replicas: number): Service {
  const reasons = { 'has no run': !service.run, 'is a job': service.kind === 'job', 'has mode: global': service.mode === 'global' };
  const [why] = Object.entries(reasons).find(([, holds]) => holds) ?? [];
  if (why) throw new PhotonError('invalid_argument', `has no replicas, because it ${why}`, { where: `service/${service.name}` });
  if (service.mode === 'global')
    throw new PhotonError('invalid_argument', 'has no replicas, because its mode is global', {
      where: `service/${service.name}`,
      next: 'Choose its nodes with placement',
    });
  return replicasOf(service) === replicas ? service : { ...service, replicas };
}
