// The PostgreSQL of a compose file, as `db upgrade` and later deployments see it. Pure.
// Guarantees: the name of an upgraded volume shows which mount of the file it replaces, and its major version. So the
// file keeps its own name for the data, even after the previous volume or the stack was deleted.
import { sha256Hex } from '#model/core/digest.ts';
import type { Run, Service, Volume } from '#model/core/generated.ts';
import { withoutUndefined } from '#model/core/json.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import { volumeAt, volumePrefixOf } from '#model/volumes/slot-volumes.ts';
import { parseServerImage, runsPostgres } from '#plan/volumes/database-detection.ts';
import { anyDatabase } from '#plan/volumes/database-ids.ts';
import { composePostgres } from './engines.ts';
import { isOfDatabase, type Server, serverOf, volumeNameOf } from './records.ts';

type Mount = NonNullable<Run['volumes']>[number];

const home = '/var/lib/postgresql';
/** Where the image has its volume before version 18. */
const earlyDataPath = `${home}/data`;
const upgradedSuffix = /-pg(\d+)-(?:[0-9a-f]{6}|[0-9a-f]{12})$/;

/** Returns a service as a server that `db upgrade` knows. `version` is empty for a tag such as `latest`. */
export function upgradableServerOf(service: Service | undefined): Server | undefined {
  if (!service?.run || isOfDatabase(service)) return serverOf(service);
  if (service.kind === 'job' || service.stack === undefined || !runsPostgres(service.run)) return undefined;

  const { image = '' } = service.run;
  return { service, image, engine: composePostgres, version: parseServerImage(image)?.version ?? [] };
}

export const isInHome = (path: string): boolean => isWithin(normalizePath(path), home);

/**
 * Returns the mount in which a slot has used its last database, even if only the image declares that volume. Returns
 * undefined if the service no longer has it, or if another mount has a part of the data, or is at the home directory.
 */
export function composeDataVolumeOf({ run = {} }: Service, slot: Volume | undefined): Mount | undefined {
  const { path = home, volume } = lastDatabaseOf(slot) ?? {};
  const mounts = dataVolumes(run);
  const { image_volumes: prefix } = run;
  const anonymous = prefix ? [earlyDataPath, home].map((target) => ({ source: volumeAt(prefix, target), target })) : [];
  const mount = [...mounts, ...anonymous].find(({ source }) => source === volume);
  if (!mount) return undefined;

  const otherTargets = mounts.filter((other) => other !== mount).map(({ target }) => normalizePath(target));
  return otherTargets.some((target) => [home, mount.target].includes(target) || isWithin(target, path))
    ? undefined
    : mount;
}

/** Returns the start of the names of the volumes that replace the anonymous one of a server. */
const anonymousBaseOf = (service: Service): string => volumeNameOf(service, 'anonymous');

/** Returns the start of the names of the volumes that replace a mount. It follows from what the file says. */
function baseOf(service: Service, { origin, source, target }: Mount): string {
  const prefix = `${service.stack}_`;
  // A relative path, and a volume that is taken over from Docker Compose, have an origin.
  const name = origin?.slice(`${service.stack}:`.length) ?? source;
  const isAnonymous = volumePrefixOf(name) !== undefined || name.startsWith(`${service.name}:`);
  if (isAnonymous && isInHome(target)) return anonymousBaseOf(service);
  if (name.startsWith(prefix) && !isAnonymous) return name.replace(upgradedSuffix, '');
  return `${prefix}data-${sha256Hex(name).slice(0, 8)}`;
}

/** Returns the mount of an upgraded volume in place of `previous`. From version 18 on, the image mounts the home. */
function mountOf(source: string, { per_slot, pool, size_bytes, target }: Omit<Mount, 'source'>): Mount {
  const movesUp = (upgradedMajorOf(source) ?? 0) >= 18 && isInHome(target);
  return withoutUndefined<Mount>({ source, target: movesUp ? home : target, per_slot, pool, size_bytes });
}

/** Returns a run spec with the mount `next` in place of `previous`, which may be an anonymous volume. */
export function withMount({ volume_paths: paths = [], volumes = [], ...run }: Run, previous: Mount, next: Mount): Run {
  const index = volumes.indexOf(previous);
  const otherPaths = paths.filter((path) => ![previous.target, next.target].includes(normalizePath(path)));
  return {
    ...run,
    volumes: index === -1 ? [...volumes, next] : volumes.with(index, next),
    ...(otherPaths.length > 0 && { volume_paths: otherPaths }),
  };
}

/** Returns the mount of the volume that the upgrade with this id fills. */
export function upgradedMountOf({ service, version }: Server, previous: Mount, id: string): Mount {
  return mountOf(`${baseOf(service, previous)}-pg${version[0]}-${id}`, previous);
}

/** Returns the major version for which an upgrade has filled a volume; undefined for any other volume. */
export function upgradedMajorOf(source: string): number | undefined {
  const major = upgradedSuffix.exec(source)?.[1];
  return major === undefined ? undefined : Number(major);
}

/** Returns the database that a slot has used last. */
export const lastDatabaseOf = (record: Volume | undefined) =>
  record?.databases?.findLast(({ id }) => id !== anyDatabase);

/** Returns a converted service with the volume among `sourcesInUse` into which an upgrade has loaded its data. */
export function withUpgradedVolume(service: Service, sourcesInUse: readonly string[]): Service {
  for (const source of sourcesInUse.filter((name) => upgradedSuffix.test(name))) {
    const base = source.replace(upgradedSuffix, '');
    const previous = replaceableMountsOf(service).find((mount) => baseOf(service, mount) === base);
    if (previous) return { ...service, run: withMount(service.run ?? {}, previous, mountOf(source, previous)) };
  }
  return service;
}

/** Returns the converted service of a clone with its own upgraded volume, at the path where the original has one. */
export function withUpgradedVolumeAs(service: Service, original: Service): Service {
  const upgraded = dataVolumes(original.run).find(({ source }) => upgradedSuffix.test(source));
  if (!upgraded) return service;

  const { source, target } = upgraded;
  const previous = replaceableMountsOf(service).find((mount) => mountOf(source, mount).target === target);
  const suffix = source.slice(source.search(upgradedSuffix));
  return previous ? withUpgradedVolume(service, [baseOf(service, previous) + suffix]) : service;
}

/** Returns the mounts of a converted service that an upgraded volume can replace, also the anonymous one of its image. */
function replaceableMountsOf(service: Service): Mount[] {
  const mounts = dataVolumes(service.run);
  const hasHome = mounts.some(({ target }) => [home, earlyDataPath].includes(normalizePath(target)));
  const anonymous = hasHome ? [] : [{ source: anonymousBaseOf(service), target: earlyDataPath }];
  return [...mounts, ...anonymous].filter(({ source }) => !upgradedSuffix.test(source));
}

/** What decides whether the server of a compose file can be upgraded. */
export interface ComposeServerFacts {
  /** Of its slots. */
  volumes: readonly Volume[];
  /** All services, or at least those of its stack. */
  services: readonly Service[];
}

/** Returns why `db upgrade` cannot move the data of a compose file's server to a new volume. */
export function whyNotUpgradable(service: Service, { services, volumes }: ComposeServerFacts): string | undefined {
  const { name, replicas = 1 } = service;
  if (replicas > 1 || volumes.length > 1) return 'it has several instances';

  const source = composeDataVolumeOf(service, volumes[0])?.source;
  if (source === undefined) return 'its node has not seen its whole database in one of its mounts';
  const sharer = services.find(
    (other) =>
      other.name !== name && !isOfDatabase(other) && other.run?.volumes?.some((mount) => mount.source === source),
  );
  return sharer && `${sharer.name} mounts its volume too`;
}
