// Gives the databases of compose files the volumes into which `db upgrade` has loaded their data.
// Guarantees: writes nothing. A service with a grant gets only an upgraded volume that this grant reserves.
import { advise, commandFor } from '#model/core/advice.ts';
import type { Grant, Move, Service, Stack, Volume } from '#model/core/generated.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { readRecords } from '#ops/store/read.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import {
  lastDatabaseOf,
  upgradableServerOf,
  upgradedMajorOf,
  withUpgradedVolume,
  withUpgradedVolumeAs,
} from '#plan/databases/compose-server.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import { parseAccess } from '#plan/grants/host-access.ts';
import { reservedBy } from '#plan/grants/reserved.ts';
import { note } from '#plan/stacks/deployment-request.ts';
import { refusal } from '#plan/stacks/existing-data.ts';
import { originalOf } from '#plan/stacks/fill-clone.ts';
import { hasEnded } from '#plan/volumes/move-record.ts';
import type { StackRequest } from './stored-input.ts';

interface DataFacts {
  conversion: { services: readonly Service[] };
  services: readonly Service[];
  volumeFacts: { grants: readonly Grant[]; volumes: readonly Volume[] };
}

/** Returns a function that gives a converted service its upgraded volume. That throws as `withGrantedVolume`. */
export async function readUpgradedVolumes(
  context: OpContext,
  { basis }: StackRequest,
  services: readonly Service[],
  { grants, volumes }: DataFacts['volumeFacts'],
): Promise<(converted: Service) => Service> {
  const moves = basis.type === 'rollback' ? await readRecords(context, 'move') : [];
  return (converted) => {
    const restored = restoredSources(converted, moves);
    if (restored) return withUpgradedVolume(converted, restored);

    const recorded = withUpgradedVolume(converted, sourcesInUse(converted, storedOf(converted, services), volumes));
    return withGrantedVolume(converted, recorded, grants);
  };
}

/**
 * Returns a service with the upgraded volume that its grant names, or `recorded` if no grant decides. A deployer can fill
 * any other volume, and write that into the records. Throws `invalid_argument` if only the grant has an upgraded volume.
 */
function withGrantedVolume(converted: Service, recorded: Service, grants: readonly Grant[]): Service {
  const { name } = converted;
  const grant = grants.find(({ service }) => service === name);
  if (grant?.spec_sha256 === undefined) return recorded;

  const reserved = grant.access.map(parseAccess).flatMap(({ kind, value }) => (kind === 'data' ? value : []));
  const granted = withUpgradedVolume(converted, reserved);
  if (workloadOfService(granted, reservedBy(grants)).access.length === 0) return recorded;

  // An interrupted upgrade leaves such records too, and then the granted volume is incomplete.
  const upgraded = addedSourceOf(granted, converted);
  if (upgraded !== undefined && recorded === converted)
    throw refusal(
      `the grant of ${name} is for the upgraded volume ${upgraded}, but its record has another one`,
      advise`To use the upgraded volume, give it that name in the file. To use the previous data, which a deployer may have changed, first run: ${commandFor('revokeGrant', { service: name })}`,
    );
  return granted;
}

/** Returns the converted services with their upgraded volumes. In a rollback, those keep the image of their upgrade. */
export async function* withUpgradedData(
  context: OpContext,
  request: StackRequest,
  { conversion, services, volumeFacts }: DataFacts,
): AsyncGenerator<MessageEvent, Service[]> {
  const withVolume = await readUpgradedVolumes(context, request, services, volumeFacts);

  const results: Service[] = [];
  for (const converted of conversion.services) {
    const service = withVolume(converted);
    const upgraded = addedSourceOf(service, converted);
    const replaced = addedSourceOf(converted, service);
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

/**
 * Returns the services of a clone that awaits its data. If that data was upgraded, a server gets a volume at the same path,
 * and the image of the upgrade in place of an older one.
 */
export async function withUpgradesOfOriginal(
  context: OpContext,
  record: Stack,
  services: Service[],
): Promise<Service[]> {
  if (!record.clone?.awaits_data) return services;

  const { tables } = (await readSnapshot(context)).snapshot;
  return services.map((converted) => {
    const original = originalOf(tables, record, converted.name);
    const service = original ? withUpgradedVolumeAs(converted, original) : converted;
    const upgraded = addedSourceOf(service, converted);
    const image = upgraded !== undefined && isOlderThan(service, upgraded) ? original?.run?.image : undefined;
    return image === undefined ? service : { ...service, run: { ...service.run, image } };
  });
}

function storedOf(converted: Service, services: readonly Service[]): Service | undefined {
  return services.find(({ name }) => name === converted.name) ?? renamedServerOf(converted, services);
}

const sourcesOf = ({ run }: Service): string[] => dataVolumes(run).map(({ source }) => source);

const addedSourceOf = (service: Service, other: Service): string | undefined =>
  sourcesOf(service).find((source) => !sourcesOf(other).includes(source));

/** Returns the service that has the upgraded volume of a server with a new name. */
function renamedServerOf(converted: Service, services: readonly Service[]): Service | undefined {
  if (!upgradableServerOf(converted)) return undefined;
  return services.find((other) => withUpgradedVolume(converted, sourcesOf(other)) !== converted);
}

/** Returns the volumes that a restore has filled for a rollback. */
function restoredSources({ name }: Service, moves: readonly Move[]): string[] | undefined {
  const restores = moves.filter((move) => !hasEnded(move) && move.restore?.held_deployment !== undefined);
  return restores.flatMap(({ restore }) => restore?.parts ?? []).find(({ service }) => service === name)?.sources;
}

/** Returns the volumes that a service mounts, or had last. */
function sourcesInUse({ name }: Service, stored: Service | undefined, volumes: readonly Volume[]): string[] {
  if (stored) return sourcesOf(stored);
  return volumes.flatMap((record) => (record.service === name && lastDatabaseOf(record)?.volume) || []);
}

function isOlderThan(service: Service, upgradedVolume: string): boolean {
  const [major = 0] = upgradableServerOf(service)?.version ?? [];
  return major < (upgradedMajorOf(upgradedVolume) ?? 0);
}
