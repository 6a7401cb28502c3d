// Mounts that a service has without naming them: those of `volumes_from`, and the volumes that its image declares.
// Guarantees: as with Docker, its own mounts have precedence over those of other services, and these over those of the
// image. A volume without a name counts as one of the image, unless another service shares it.
import type { Run } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import { secretPathOf } from '#model/secrets/secrets.ts';
import { unmountedPaths } from '#model/volumes/slot-volumes.ts';
import { itemsOf, textOf } from './file/part.ts';
import { ownerOfHook } from './hooks.ts';
import { slotVolume, volumePrefix } from './mounts.ts';
import type { Piece, Scope } from './scope.ts';

interface Converted {
  scope: Scope;
  record: Piece;
}

/** What is known about the volumes of an image. */
export interface ImageVolumes {
  /** Undefined if the image could not be read. */
  paths: readonly string[] | undefined;
  /**
   * The services that have `run.image_volumes`. They keep it, or each change of the deploying machine would update
   * them.
   */
  keptBy?: readonly string[];
}

/**
 * Returns a run spec with its implied mounts. `declared`: the volumes of each image. `askers`: services that wait for
 * the result.
 */
export function withImpliedVolumes(
  { record, scope }: Converted,
  all: readonly Converted[],
  declared: ReadonlyMap<string, ImageVolumes>,
  askers: readonly string[] = [],
): Run {
  const { run = {} } = record;
  const { volumes: own = [], ...rest } = run;
  const volumes = [...own];
  const files = [...(run.files ?? [])];
  const secrets = [...(run.secrets ?? [])];
  const targets = (): string[] => [
    ...volumes.map(({ target }) => target),
    ...secrets.flatMap((secret) => secretPathOf(secret) ?? []),
    ...[...files, ...(run.tmpfs ?? [])].map(({ path }) => path),
  ];
  const isFree = (target: string): boolean => !targets().map(normalizePath).includes(normalizePath(target));
  const imageOf = ({ run: { image = '' } = {} }: Piece): ImageVolumes => declared.get(image) ?? { paths: [] };
  for (const item of itemsOf(scope.keys.get('volumes_from')).toReversed()) {
    const [name = '', mode] = textOf(item).split(':');
    const other = all.find((converted) => converted.scope.service === name);
    if (!other || [...askers, scope.service].includes(name)) {
      const why = other
        ? `${name} takes its volumes from this service`
        : `${textOf(item)} is not a service of the compose files`;
      scope.report('refused', item, 'volumes_from', why);
      continue;
    }
    if (!imageOf(other.record).paths && askers.length === 0) {
      const why = `the image of ${name} could not be read; pull or build it on this machine, or name the volumes in both services`;
      // Most images declare no volume that their hooks need.
      if (ownerOfHook(scope.keys) === undefined) scope.report('refused', item, 'volumes_from', why);
      else
        scope.report(
          'note',
          item,
          'its mounts',
          `the image of ${name} could not be read, so it gets only those that the file has`,
        );
    }
    const theirs = withImpliedVolumes(other, all, declared, [...askers, scope.service]);
    // All slots share the volume of the other service's first slot, and only that service labels its paths.
    for (const { per_slot: _perSlot, relabel: _relabel, ...volume } of theirs.volumes ?? [])
      if (isFree(volume.target)) volumes.push({ ...volume, ...(mode === 'ro' && { read_only: true }) });
    files.push(...(theirs.files ?? []).filter(({ path }) => isFree(path)));
    // Docker Compose mounts only those with a file.
    const isMount = (secret: string): boolean => scope.project.secrets.get(secret)?.path !== undefined;
    secrets.push(...(theirs.secrets ?? []).filter((secret) => isMount(secret.name) && isFree(secret.target ?? '')));
  }
  const { keptBy = [], paths } = imageOf(record);
  const wasKept = keptBy.includes(scope.project.names.get(scope.service)?.record ?? '');
  const unmounted = unmountedPaths(paths ?? [], targets());
  // Services run together only if their records name a common volume.
  const isLent = all.some((converted) =>
    itemsOf(converted.scope.keys.get('volumes_from')).some((item) => textOf(item).split(':')[0] === scope.service),
  );
  if (isLent) volumes.push(...unmounted.map((target) => slotVolume(target, scope)));
  const isUnnamed = ({ read_only: isReadOnly, source, target }: (typeof volumes)[number]): boolean =>
    !isLent && !isReadOnly && source === slotVolume(target, scope).source;
  const named = volumes.filter((volume) => !isUnnamed(volume));
  const added = volumes.filter(isUnnamed).map(({ target }) => target);
  const isKept = wasKept || !paths || unmounted.length + added.length > 0;
  return {
    ...rest,
    ...(named.length > 0 && { volumes: named }),
    ...(isKept && { image_volumes: volumePrefix(scope) }),
    ...(added.length > 0 && { volume_paths: [...(run.volume_paths ?? []), ...added] }),
    ...(files.length > 0 && { files }),
    ...(secrets.length > 0 && { secrets }),
  };
}
