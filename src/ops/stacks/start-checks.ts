// Refuses a deployment that would stop a service for a revision that cannot start.
// Guarantees: writes nothing. Each refusal is an `invalid_argument`.
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { listKind, readRecords } from '#ops/store/read.ts';
import type { Change } from '#ops/write/change.ts';
import { keyIdsOf, recordIn } from '#plan/core/entries.ts';
import { dataVersionRefusal } from '#plan/stacks/data-versions.ts';
import { fixedPortsOf, type PortFacts, portRefusal } from '#plan/stacks/port-conflicts.ts';
import { runsDatabase } from '#plan/volumes/database-detection.ts';
import type { ConvertedFacts } from './convert-for-nodes.ts';

interface Changed {
  service: Service;
  stored: Service | undefined;
}

/** Throws if a changed service could not open its data, or get its published ports. */
export async function refuseUnstartable(
  context: OpContext,
  changes: readonly Change[],
  deleted: readonly Service[],
  facts: ConvertedFacts,
): Promise<void> {
  const changed = changes
    .filter(({ manifest, verdict }) => manifest.kind === 'service' && verdict !== 'unchanged')
    .map(({ base, isValid, record }) => ({
      service: record as Service,
      stored: isValid ? (base as Service) : undefined,
    }));
  for (const service of facts.conversion.services)
    if (changed.some((change) => change.service.name === service.name))
      await refuseDataVersion(context, service, facts);

  if (changed.every(({ service }) => fixedPortsOf(service).length === 0)) return;
  const portFacts = await readPortFacts(context, changed, deleted, facts);
  for (const { service, stored } of changed)
    refuse(service, await compute(context, () => portRefusal(service, stored, portFacts)));
}

function refuse({ name }: Service, refusal: { message: string; next: string } | undefined): void {
  if (!refusal) return;
  throw new PhotonError('invalid_argument', `${refusal.message}; nothing was written`, {
    where: `service/${name}`,
    next: refusal.next,
  });
}

/** Throws if a database's image does not suit the version of its existing data. */
async function refuseDataVersion(
  context: OpContext,
  service: Service,
  { conversion, volumeFacts }: ConvertedFacts,
): Promise<void> {
  if (!runsDatabase(service.run ?? {})) return;
  const facts = {
    volumes: volumeFacts.volumes.filter((volume) => volume.service === service.name),
    revisions: await readRecords(context, 'revision', [service.name]),
    instances: await readRecords(context, 'instance', [service.name]),
  };
  refuse(service, dataVersionRefusal(service, conversion.services, facts));
}

/** Reads the facts for the check of ports: the services after the deployment, the instances, and the ingress tables. */
async function readPortFacts(
  context: OpContext,
  changed: readonly Changed[],
  deleted: readonly Service[],
  { otherServices, services, volumeFacts }: ConvertedFacts,
): Promise<PortFacts> {
  const desired = changed.map(({ service }) => service);
  const replaced = new Set([...desired, ...deleted].map(({ name }) => name));
  const staying = [...services, ...otherServices].filter(({ name }) => !replaced.has(name));
  const tables = (await listKind(context, 'ingress')).flatMap((found) => {
    const table = recordIn(found);
    return table ? [[keyIdsOf(found)[0] ?? '', table] as const] : [];
  });
  return {
    services: [...staying, ...desired],
    nodes: volumeFacts.nodes,
    volumes: volumeFacts.volumes,
    instances: await readRecords(context, 'instance'),
    tables: new Map(tables),
  };
}
