// Sorts the volumes of a run spec: which have data, which belong to one slot, and which services can share.
import type * as t from '#model/core/generated.ts';

/**
 * Returns the writable local volumes. Only one instance of a slot at a time may use one, and its data stays on one
 * node.
 */
export function dataVolumes(run: Pick<t.Run, 'volumes'> | undefined): NonNullable<t.Run['volumes']> {
  return (run?.volumes ?? []).filter((volume) => !volume.read_only && volume.local !== false);
}

/** Returns the writable volumes on storage that all nodes see. */
export function networkVolumes(run: Pick<t.Run, 'volumes'> | undefined): NonNullable<t.Run['volumes']> {
  return (run?.volumes ?? []).filter(
    ({ local, read_only: isReadOnly, source }) => local === false && !isReadOnly && !isMachineFile(source),
  );
}

/** Checks whether an app writes to storage that all nodes see. */
export function writesSharedStorage(run: Pick<t.Run, 'volumes'> | undefined): boolean {
  return networkVolumes(run).length > 0;
}

/** Checks whether replicas write to a volume of the same name, which only those on one machine share. */
export function hasCommonVolume(run: Pick<t.Run, 'volumes'> | undefined): boolean {
  return dataVolumes(run).some(({ per_slot: isPerSlot }) => !isPerSlot);
}

/** Returns the volume whose data the instances replicate themselves. */
export function replicatedVolumeOf(
  run: Pick<t.Run, 'volumes'> | undefined,
): NonNullable<t.Run['volumes']>[number] | undefined {
  return run?.volumes?.find(({ replicated }) => replicated);
}

/** The end of the name of a volume that belongs to one slot. */
export const slotSuffix = /\.slot-\d+$/;

/** Returns the name of a `per_slot` volume for one slot. */
export function volumeOfSlot(source: string, slot = 0): string {
  return slot === 0 ? source : `${source}.slot-${slot}`;
}

/** Returns a run spec whose volumes have the names that this slot uses. */
export function runOfSlot<R extends Pick<t.Run, 'volumes'> | undefined>(run: R, slot = 0): R {
  if (slot === 0 || !run?.volumes) return run;
  return {
    ...run,
    volumes: run.volumes.map((volume) =>
      volume.per_slot ? { ...volume, source: volumeOfSlot(volume.source, slot) } : volume,
    ),
  };
}

/**
 * Checks whether a path belongs to the operating system of each machine, and so is no app data: the root, a socket,
 * /dev, /proc, /run, /sys, /var/run, and /tmp with its dot files. /run/media and other paths in /tmp can have data.
 */
export function isMachineFile(source: string): boolean {
  return /^\/((dev|proc|run(?!\/media(\/|$))|sys|tmp(?!\/[^.])|var\/run)(\/|$)|$)|\.sock$/.test(source);
}

/** Returns the names and paths of the volumes through which services can share data on a node. */
export function shareableVolumes(run: Pick<t.Run, 'volumes'> | undefined): string[] {
  const local = (run?.volumes ?? []).filter((volume) => volume.local !== false && !isMachineFile(volume.source));
  return [...new Set(local.map(({ source }) => source))];
}

/**
 * Returns the volumes on the node itself: all but shared paths and network volumes. The engine creates other named
 * volumes on the node.
 */
export function mountedVolumes(run: Pick<t.Run, 'volumes'> | undefined): string[] {
  const here = (run?.volumes ?? []).filter(
    ({ driver_opts: share, local, source }) => !share && (local !== false || !source.startsWith('/')),
  );
  return [...new Set(here.map(({ source }) => source))];
}
