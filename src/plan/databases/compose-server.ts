// The PostgreSQL of a compose file, as `db upgrade` and later deployments see it. Pure.
// Guarantees: the name of an upgraded volume shows which volume of the file it replaces, and its major version. So the
// file keeps its own name for the data, even after the previous volume or the stack was deleted.
import { sha256Hex } from '#model/core/digest.ts';
import type { Run, Service, Volume } from '#model/core/generated.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import { hostAccessOf } from '#plan/grants/host-access.ts';
import { parseServerImage, runsPostgres } from '#plan/volumes/database-detection.ts';
import { anyDatabase } from '#plan/volumes/database-ids.ts';
import { composePostgres } from './engines.ts';
import { isOfDatabase, type Server, serverOf, volumeNameOf } from './records.ts';

type Mount = NonNullable<Run['volumes']>[number];

const home = '/var/lib/postgresql';
const upgradedSuffix = /-pg(\d+)-[0-9a-f]{6}$/;

/** Returns a service as a server that `db upgrade` knows. `version` is empty for a tag such as `latest`. */
export function upgradableServerOf(service: Service | undefined): Server | undefined {
  if (!service?.run || isOfDatabase(service)) return serverOf(service);
  if (service.kind === 'job' || service.stack === undefined || !runsPostgres(service.run)) return undefined;

  const { image = '' } = service.run;
  return { service, image, engine: composePostgres, version: parseServerImage(image)?.version ?? [] };
}

/** Returns the mount that has the data: the one in PostgreSQL's home directory, or else the only one. */
export function composeDataVolumeOf({ run }: Service): Mount | undefined {
  const mounts = dataVolumes(run);
  const inHome = mounts.filter(({ target }) => isWithin(normalizePath(target), home));
  const [mount, other] = inHome.length > 0 ? inHome : mounts;
  return other ? undefined : mount;
}

/** Returns the start of the names of the volumes that replace this one. */
function baseOf(service: Service, source: string): string {
  if (source.startsWith(`${service.stack}_`)) return source.replace(upgradedSuffix, '');
  return volumeNameOf(service, `data-${sha256Hex(source).slice(0, 8)}`);
}

/** Returns the mount of an upgraded volume in place of `previous`. From version 18 on, the image mounts the home. */
function mountOf(source: string, previous: Mount): Mount {
  const { content: _content, origin: _origin, previous_content: _previousContent, ...fields } = previous;
  const movesUp = (upgradedMajorOf(source) ?? 0) >= 18 && isWithin(normalizePath(previous.target), home);
  return { ...fields, source, target: movesUp ? home : previous.target };
}

/** Returns the mount of the volume that the upgrade with this id fills. */
export function upgradedMountOf({ service, version }: Server, previous: Mount, id: string): Mount {
  return mountOf(`${baseOf(service, previous.source)}-pg${version[0]}-${id}`, previous);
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
  const previous = composeDataVolumeOf(service);
  if (!previous || upgradedSuffix.test(previous.source)) return service;

  const base = baseOf(service, previous.source);
  const source = sourcesInUse.find((name) => upgradedSuffix.test(name) && name.replace(upgradedSuffix, '') === base);
  if (source === undefined) return service;

  const volumes = (service.run?.volumes ?? []).map((mount) => (mount === previous ? mountOf(source, previous) : mount));
  return { ...service, run: { ...service.run, volumes } };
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
  const { name, replicas = 1, run = {} } = service;
  if (hostAccessOf(run).length > 0) return 'it has host access, which its jobs would lack';
  if (replicas > 1 || volumes.length > 1) return 'it has several instances';
  if (!/^(postgres|root|0)(:|$)/.test(run.user ?? 'root')) return `it runs as the user ${run.user}`;

  const source = composeDataVolumeOf(service)?.source;
  if (source === undefined || lastDatabaseOf(volumes[0])?.volume !== source)
    return 'its node has not seen its database in a volume of the compose file';
  const sharer = services.find(
    (other) =>
      other.name !== name && !isOfDatabase(other) && other.run?.volumes?.some((mount) => mount.source === source),
  );
  return sharer && `${sharer.name} mounts its volume too`;
}
