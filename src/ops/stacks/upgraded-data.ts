// Gives the databases of compose files the volumes into which `db upgrade` has loaded their data.
// Guarantees: writes nothing.
import type { Move, Service, Volume } from '#model/core/generated.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { readRecords } from '#ops/store/read.ts';
import {
  composeDataVolumeOf,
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

/** Returns the converted services with their upgraded volumes. In a rollback, those keep the image of their upgrade. */
export async function* withUpgradedData(
  context: OpContext,
  { basis }: StackRequest,
  { conversion, services, volumeFacts }: DataFacts,
): AsyncGenerator<MessageEvent, Service[]> {
  const isRollback = basis.type === 'rollback';
  const moves = isRollback ? await readRecords(context, 'move') : [];

  const results: Service[] = [];
  for (const converted of conversion.services) {
    const stored = services.find(({ name }) => name === converted.name) ?? renamedServerOf(converted, services);
    const service = withUpgradedVolume(converted, sourcesInUse(converted, stored, volumeFacts.volumes, moves));
    const image = isRollback && service !== converted && isOlderThanData(service) ? stored?.run?.image : undefined;
    if (image !== undefined) yield note(`${service.name} keeps ${image}, because its data was upgraded`);
    results.push(image === undefined ? service : { ...service, run: { ...service.run, image } });
  }
  return results;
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

function isOlderThanData(service: Service): boolean {
  const [major = 0] = upgradableServerOf(service)?.version ?? [];
  return major < (upgradedMajorOf(composeDataVolumeOf(service)?.source ?? '') ?? 0);
}
