// Finds the data that a service of a stack would begin to write to, beside a service that its compose files do not
// have. Pure.
// Guarantees: services of the same files, read-only mounts and system paths are never found.
import { replicasOf } from '#model/apps/defaults.ts';
import { dataVolumes, runOfSlot } from '#model/volumes/mounts.ts';
import type { Service, Volume } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import { isImageVolume } from '#model/volumes/slot-volumes.ts';
import { isCopyOfDatabase } from './copy-ids.ts';
import { isSystemPath } from './outside-writers.ts';
import type { ServiceChange } from './left-behind.ts';

/** `writer`: the service of the record; undefined once it is deleted. */
export interface WrittenData {
  source: string;
  record: Volume;
  writer: Service | undefined;
}

/**
 * Returns the databases of other services, and the data that a leftover of the stack has at the same target, as after a
 * rename.
 * `names`: all services of the files. `stored`: those of the cluster.
 */
export function writtenByOthers(
  { after, before }: ServiceChange,
  volumes: readonly Volume[],
  { names, stored }: { names: readonly string[]; stored: readonly Service[] },
): WrittenData[] {
  const had = before && replicasOf(before) > 0 ? dataVolumes(before.run).map(({ source }) => source) : [];
  const added = dataVolumes(after.run).filter(({ source }) => !had.includes(source) && !isSystemPath(source));
  return added.flatMap(({ source, target }) =>
    volumes.flatMap((record) => {
      if (names.includes(record.service) || !record.sources.includes(source)) return [];
      const writer = stored.find(({ name }) => name === record.service);
      const slot = Number(record.slot);
      const mounts = dataVolumes(runOfSlot(writer?.run, slot)).filter((volume) => volume.source === source);
      // A record keeps the volumes of all previous revisions.
      if (
        writer &&
        (writer.kind === 'job' || (mounts.length === 0 && !isImageVolume(source, { run: writer.run, slot })))
      )
        return [];
      const isReplaced =
        writer?.stack === after.stack && mounts.some((mount) => normalizePath(mount.target) === normalizePath(target));
      return isReplaced || isCopyOfDatabase(record, source) ? { source, record, writer } : [];
    }),
  );
}
