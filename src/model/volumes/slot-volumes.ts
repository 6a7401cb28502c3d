// The names of volumes that have none in a compose file, or that an image declares: `PREFIX.at.PATH_HASH`.
// Guarantees: a path has the same name in each revision. The name shows its prefix, so that a grant can reserve all
// volumes of an image.
import { slotSuffix } from './mounts.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { Run } from '#model/core/generated.ts';
import { isRuntimePath, normalizePath } from '#model/core/path.ts';
import { timestamp } from '#model/core/time.ts';

/** Returns the name of the anonymous volume that slot 0 mounts at `target`. */
export function volumeAt(prefix: string, target: string): string {
  const path = normalizePath(target);
  const words = path.slice(1).replaceAll(/[^a-zA-Z0-9_-]+/g, '_');
  return `${prefix}.at.${words.slice(0, 80)}_${sha256Hex(path).slice(0, 8)}`;
}

/** Returns the prefix in a name from `volumeAt`; undefined for any other name. */
export function volumePrefixOf(name: string): string | undefined {
  return /^([\w-]+)\.at\./.exec(name)?.[1];
}

export const outdatedSuffix = /\.outdated-\d{8}T\d+Z$/;

/** Returns the name or path of a copy that was set aside, because new data took its name. */
export function outdatedName(source: string, nowMs: number): string {
  const time = timestamp(nowMs).replaceAll(/[-:.]/g, '');
  return `${source.startsWith('/') ? source : source.slice(0, 220)}.outdated-${time}`;
}

/** Checks whether a volume belongs to the `image_volumes` of a slot. */
export function isImageVolume(
  name: string,
  { run, slot = 0 }: { run?: Pick<Run, 'image_volumes'> | undefined; slot?: number },
): boolean {
  const prefix = run?.image_volumes;
  if (outdatedSuffix.test(name)) return false;
  return (
    prefix !== undefined &&
    volumePrefixOf(name) === prefix &&
    (slotSuffix.exec(name)?.[0] ?? '.slot-0') === `.slot-${slot}`
  );
}

/** Returns the paths that an image declares, and at which nothing is mounted. */
export function unmountedPaths(declared: readonly string[], mounted: readonly string[]): string[] {
  const targets = mounted.map(normalizePath);
  return [...new Set(declared.map(normalizePath))].filter((path) => !targets.includes(path) && !isRuntimePath(path));
}

/** Of a volume record. */
export const maxSources = 32;
