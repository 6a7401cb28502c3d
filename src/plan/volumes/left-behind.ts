// Finds what a change leaves behind: databases in any volume, and other data in volumes of images, which no service
// record names. Pure.
// Guarantees: data that an earlier change has left is not found again. An image that could not be read counts as having
// the same volumes.
import { isGlobal, replicasOf } from '#model/apps/defaults.ts';
import { dataVolumes, runOfSlot, volumeOfSlot } from '#model/volumes/mounts.ts';
import type { Run, Service, ServiceInstance, Volume } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import { isImageVolume, unmountedPaths, volumeAt, volumePrefixOf } from '#model/volumes/slot-volumes.ts';
import { copiesOf, isCopyOfDatabase } from './copy-ids.ts';

/** A service before and after a change. `declared`: the paths of the volumes of its new image, if that was read. */
export interface ServiceChange {
  before: Service | undefined;
  after: Service;
  declared?: readonly string[] | undefined;
}

export interface LeftData {
  source: string;
  record: Volume;
  isDatabase: boolean;
  /** If the volume stays mounted: the edit to undo, so that the app finds its data. */
  undo?: string;
}

/** Returns the names of a slot's volumes at these paths. */
const namesAt = (prefix: string, paths: readonly string[], slot: number): string[] =>
  paths.map((path) => volumeOfSlot(volumeAt(prefix, path), slot));

const targetsOf = ({ tmpfs = [], volumes = [] }: Run): string[] => [
  ...volumes.map(({ target }) => target),
  ...tmpfs.map(({ path }) => path),
];

function imageVolumesOf(run: Run, declared: readonly string[], slot: number): string[] {
  const { image_volumes: prefix, volume_paths: paths = [] } = run;
  return prefix === undefined ? [] : namesAt(prefix, unmountedPaths([...declared, ...paths], targetsOf(run)), slot);
}

/** Checks whether a slot mounts a volume, by its spec or its image. `declared`: the image's volume paths, if known. */
function mountsVolume({ run = {} }: Service, source: string, slot: number, declared?: readonly string[]): boolean {
  if (runOfSlot(run, slot).volumes?.some((volume) => volume.source === source)) return true;
  if (declared) return imageVolumesOf(run, declared, slot).includes(source);
  return (
    isImageVolume(source, { run, slot }) && !namesAt(run.image_volumes ?? '', targetsOf(run), slot).includes(source)
  );
}

/**
 * Returns the per-slot volumes and the databases in a slot's record that the service no longer mounts after a change.
 */
function unusedIn(record: Volume, { after, declared }: ServiceChange): LeftData[] {
  const slot = Number(record.slot);
  if (after.kind === 'job' || (!isGlobal(after) && slot >= Math.max(1, replicasOf(after)))) return [];
  // The directory of a project that has moved keeps its origin.
  const hasMoved = (source: string): boolean =>
    dataVolumes(after.run).some(({ origin }) => origin !== undefined && record.origins?.[origin] === source);
  return record.sources
    .filter((source) => volumePrefixOf(source) !== undefined || (isCopyOfDatabase(record, source) && !hasMoved(source)))
    .filter((source) => !mountsVolume(after, source, slot, declared))
    .map((source) => ({ source, record, isDatabase: isCopyOfDatabase(record, source) }));
}

const pathsOf = (service: Service | undefined, source: string, slot: number): string[] =>
  dataVolumes(runOfSlot(service?.run, slot)).flatMap((volume) =>
    volume.source === source ? normalizePath(volume.target) : [],
  );

/** Returns the databases that a service still mounts, but at another path. */
export function leftByPath({ after, before }: ServiceChange, volumes: readonly Volume[]): LeftData[] {
  if (!before) return [];
  return volumes
    .filter(({ service }) => service === after.name)
    .flatMap((record) =>
      record.sources.flatMap((source) => {
        const slot = Number(record.slot);
        const oldPaths = pathsOf(before, source, slot);
        const newPaths = pathsOf(after, source, slot);
        const isKept = [before, after].every((service) => mountsVolume(service, source, slot));
        if (!isKept || !isCopyOfDatabase(record, source)) return [];
        const hasMoved =
          oldPaths.length > 0 && newPaths.length > 0 && !oldPaths.some((path) => newPaths.includes(path));
        return hasMoved
          ? { source, record, isDatabase: true, undo: `mount it at ${oldPaths.join(' and ')} as before` }
          : [];
      }),
    );
}

/**
 * Checks whether a service only releases a named volume to which another of `services` writes, and gets nothing in its
 * place.
 */
export function isHandedOver(
  { record, source }: LeftData,
  { after, before }: ServiceChange,
  services: readonly Service[],
): boolean {
  const slot = Number(record.slot);
  const isReplaced = pathsOf(before, source, slot).some((path) =>
    after.run?.volumes?.some(({ target }) => normalizePath(target) === path),
  );
  const isWritten = services.some(
    (service) => service.name !== after.name && pathsOf(service, source, slot).length > 0,
  );
  return volumePrefixOf(source) === undefined && isWritten && !isReplaced;
}

/**
 * Returns the data that a service has used, and would no longer mount because of a new mount or another image.
 * `instances`: its own.
 */
export function leftByUpdate(
  change: ServiceChange,
  volumes: readonly Volume[],
  instances: readonly ServiceInstance[],
): LeftData[] {
  const { after, before, declared = [] } = change;
  const { name, run = {} } = after;
  // A record keeps the volumes of all previous revisions.
  const wasUsed = ({ record, source }: LeftData): boolean => {
    const slot = Number(record.slot);
    if (before && !mountsVolume(before, source, slot)) return false;
    const ready = instances.filter((instance) => instance.slot === slot && instance.state === 'ready');
    if (ready.length > 0) return ready.some((instance) => copiesOf(instance).has(source));
    const next = [
      ...dataVolumes(runOfSlot(run, slot)).map((volume) => volume.source),
      ...imageVolumesOf(run, declared, slot),
    ];
    return next.length === 0 || next.some((source) => !record.sources.includes(source));
  };
  return volumes.flatMap((record) => (record.service === name ? unusedIn(record, change).filter(wasUsed) : []));
}

/**
 * Returns the data that a new service of a stack had under another name: that of a service which the compose files no
 * longer have, with the same image in any version or, once it is deleted, with a volume at the same path. `names`: all
 * services of the files.
 */
export function leftByRename(
  change: ServiceChange,
  volumes: readonly Volume[],
  { names, present }: { names: readonly string[]; present: readonly Service[] },
): LeftData[] {
  const { after, before, declared = [] } = change;
  if (before || volumes.some(({ service }) => service === after.name)) return [];
  const repositoryOf = ({ run }: Service): string | undefined =>
    run?.image?.replace(/(^|\/)([^/:@]*)[:@][^/]*$/, '$1$2');
  const paths = [...declared, ...(after.run?.volume_paths ?? [])];
  const isAlike = ({ record, source }: LeftData): boolean => {
    const prefix = volumePrefixOf(source) ?? '';
    const slot = Number(record.slot);
    const previous = present.find(({ name }) => name === record.service);
    if (previous) return repositoryOf(previous) === repositoryOf(after) && mountsVolume(previous, source, slot);
    return prefix.startsWith(`${after.stack}_`) && namesAt(prefix, paths, slot).includes(source);
  };
  return volumes.flatMap((record) => (names.includes(record.service) ? [] : unusedIn(record, change).filter(isAlike)));
}
