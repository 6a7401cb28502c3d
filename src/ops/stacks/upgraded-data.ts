// Gives the databases of compose files the volumes into which `db upgrade` has loaded their data.
// Guarantees: writes nothing.
import type { Move, Service, Volume } from '#model/core/generated.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { readRecords } from '#ops/store/read.ts';
import {
  lastDatabaseOf,
  upgradableServerOf,
  upgradedMajorOf,
  withUpgradedVolume,
} from '#plan/databases/compose-server.ts';
import { note } from '#plan/stacks/deployment-request.ts';
import { hasEnded } from '#plan/volumes/move-record.ts';
import type { StackRequest } from './stored-input.ts';

interface DataFacts {
  conversion: { services: readonly Service[] };
  services: readonly Service[];
  volumeFacts: { volumes: readonly Volume[] };
}

/** Returns a function that gives a converted service its upgraded volume, if it has one. */
export async function readUpgradedVolumes(
  context: OpContext,
  { basis }: StackRequest,
  services: readonly Service[],
  volumes: readonly Volume[],
): Promise<(converted: Service) => Service> {
  const moves = basis.type === 'rollback' ? await readRecords(context, 'move') : [];
  return (converted) =>
    withUpgradedVolume(converted, sourcesInUse(converted, storedOf(converted, services), volumes, moves));
}

/** Returns the converted services with their upgraded volumes. In a rollback, those keep the image of their upgrade. */
export async function* withUpgradedData(
  context: OpContext,
  request: StackRequest,
  { conversion, services, volumeFacts }: DataFacts,
): AsyncGenerator<MessageEvent, Service[]> {
  const withVolume = await readUpgradedVolumes(context, request, services, volumeFacts.volumes);

  const results: Service[] = [];
  for (const converted of conversion.services) {
    const service = withVolume(converted);
    const [upgraded] = sourcesOf(service).filter((source) => !sourcesOf(converted).includes(source));
    const [replaced] = sourcesOf(converted).filter((source) => !sourcesOf(service).includes(source));
    // The user may have a backup job for that directory.
    if (replaced?.startsWith('/'))
      yield note(`Since its upgrade, ${service.name} has its data in the volume ${upgraded}, and not in ${replaced}`);

    const keepsImage = request.basis.type === 'rollback' && upgraded !== undefined && isOlderThan(service, upgraded);
    const image = keepsImage ? storedOf(converted, services)?.run?.image : undefined;
    if (image !== undefined) yield note(`${service.name} keeps ${image}, because its data was upgraded`);
    results.push(image === undefined ? service : { ...service, run: { ...service.run, image } });
  }
  return results;
}

function storedOf(converted: Service, services: readonly Service[]): Service | undefined {
  return services.find(({ name }) => name === converted.name) ?? renamedServerOf(converted, services);
}

const sourcesOf = ({ run }: Service): string[] => dataVolumes(run).map(({ source }) => source);

/** Returns the service that has the upgraded volume of a server with a new name. */
function renamedServerOf(converted: Service, services: readonly Service[]): Service | undefined {
  if (!upgradableServerOf(converted)) return undefined;
  return services.find((other) => withUpgradedVolume(converted, sourcesOf(other)) !== converted);
}

/** Returns the volumes that a restore has filled for a rollback; else those that a service mounts, or had last. */
function sourcesInUse(
  { name }: Service,
  stored: Service | undefined,
  volumes: readonly Volume[],
  moves: readonly Move[],
): string[] {
  const restores = moves.filter((move) => !hasEnded(move) && move.restore?.held_deployment !== undefined);
  const restored = restores.flatMap(({ restore }) => restore?.parts ?? []).find(({ service }) => service === name);
  if (restored) return restored.sources;
  if (stored) return sourcesOf(stored);
  return volumes.flatMap((record) => (record.service === name && lastDatabaseOf(record)?.volume) || []);
}

function isOlderThan(service: Service, upgradedVolume: string): boolean {
  const [major = 0] = upgradableServerOf(service)?.version ?? [];
  return major < (upgradedMajorOf(upgradedVolume) ?? 0);
}
