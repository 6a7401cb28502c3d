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

interface Changed {
  service: Service;
  stored: Service | undefined;
}

/**
 * Throws if a changed service could not open its data, or get its published ports. `converted`: the services of the
 * compose files, with their environment variables in plaintext. `deleted`: those that the deployment deletes.
 */
export async function refuseUnstartable(
  context: OpContext,
  changes: readonly Change[],
  converted: readonly Service[],
  deleted: readonly Service[],
): Promise<void> {
  const changed = changes
    .filter(({ manifest, verdict }) => manifest.kind === 'service' && verdict !== 'unchanged')
    .map(({ base, isValid, record }) => ({
      service: record as Service,
      stored: isValid ? (base as Service) : undefined,
    }));
  for (const service of converted)
    if (changed.some((change) => change.service.name === service.name))
      await refuseDataVersion(context, service, converted);

  if (changed.every(({ service }) => fixedPortsOf(service).length === 0)) return;
  const facts = await readPortFacts(context, changed, deleted);
  for (const { service, stored } of changed)
    refuse(service, await compute(context, () => portRefusal(service, stored, facts)));
}

function refuse({ name }: Service, refusal: { message: string; next: string } | undefined): void {
  if (!refusal) return;
  throw new PhotonError('invalid_argument', `${refusal.message}; nothing was written`, {
    where: `service/${name}`,
    next: refusal.next,
  });
}

async function refuseDataVersion(context: OpContext, service: Service, stack: readonly Service[]): Promise<void> {
  if (!runsDatabase(service.run ?? {})) return;
  const facts = {
    volumes: await readRecords(context, 'volume', [service.name]),
    revisions: await readRecords(context, 'revision', [service.name]),
    instances: await readRecords(context, 'instance', [service.name]),
  };
  refuse(service, dataVersionRefusal(service, stack, facts));
}

async function readPortFacts(
  context: OpContext,
  changed: readonly Changed[],
  deleted: readonly Service[],
): Promise<PortFacts> {
  const desired = changed.map(({ service }) => service);
  const replaced = new Set([...desired, ...deleted].map(({ name }) => name));
  const staying = (await readRecords(context, 'service')).filter(({ name }) => !replaced.has(name));
  const tables = (await listKind(context, 'ingress')).flatMap((found) => {
    const table = recordIn(found);
    return table ? [[keyIdsOf(found)[0] ?? '', table] as const] : [];
  });
  return {
    services: [...staying, ...desired],
    nodes: await readRecords(context, 'node'),
    volumes: await readRecords(context, 'volume'),
    instances: await readRecords(context, 'instance'),
    tables: new Map(tables),
  };
}
