// Refuses a deployment that would stop a service for a revision that cannot start.
// Guarantees: writes nothing. Each refusal is an `invalid_argument`.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { listKind, readRecord, readRecords } from '#ops/store/read.ts';
import type { Change } from '#ops/write/change.ts';
import { keyIdsOf, recordIn } from '#plan/core/entries.ts';
import { explainChange } from '#plan/databases/change.ts';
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
  for (const converted of facts.conversion.services) {
    const change = changed.find(({ service }) => service.name === converted.name);
    if (!change || !runsDatabase(converted.run ?? {})) continue;
    await refuseDuringUpgrade(context, converted);
    await refuseDataVersion(context, converted, change, facts);
  }

  if (changed.every(({ service }) => fixedPortsOf(service).length === 0)) return;
  const portFacts = await readPortFacts(context, changed, deleted, facts);
  for (const { service, stored } of changed)
    refuse(service, await compute(context, () => portRefusal(service, stored, portFacts)));
}

function refuse({ name }: Service, refusal: { message: string; next: string | Advice } | undefined): void {
  if (!refusal) return;
  throw new PhotonError('invalid_argument', `${refusal.message}; nothing was written`, {
    where: `service/${name}`,
    next: refusal.next,
  });
}

/** Throws while `db upgrade` works on a server, whose record must wait for the load. */
async function refuseDuringUpgrade(context: OpContext, service: Service): Promise<void> {
  const change = await readRecord(context, 'database-change', [service.name]);
  if (!change || change.outcome !== undefined) return;
  const cancel = commandFor('cancelActivity', { kind: 'database-change', name: service.name });
  refuse(service, { message: explainChange(change).message, next: advise`Wait for its end, or cancel it: ${cancel}` });
}

/** Throws if a database's image does not suit the version of its existing data. */
async function refuseDataVersion(
  context: OpContext,
  converted: Service,
  { service: written, stored }: Changed,
  { conversion, volumeFacts }: ConvertedFacts,
): Promise<void> {
  // An edit keeps the image of an upgrade, which the files may still lack.
  const service = { ...converted, run: { ...converted.run, image: written.run?.image ?? '' } };
  const facts = {
    stored,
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
