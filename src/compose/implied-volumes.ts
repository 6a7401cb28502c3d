// Mounts that a service has without naming them: those of `volumes_from`, and the volumes that its image declares.
// Guarantees: as with Docker, its own mounts have precedence over those of other services, and these over those of the
// image. A volume without a name counts as one of the image, unless another service shares it.
import type { Run } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import { secretPathOf } from '#model/secrets/secrets.ts';
import { unmountedPaths } from '#model/volumes/slot-volumes.ts';
import { itemsOf, type Part, textOf } from './file/part.ts';
import { ownerOfHook } from './hooks.ts';
import { passwordsOf } from './network-volumes.ts';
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

/** What a service mounts, while its `volumes_from` is resolved. */
type Mounts = Required<Pick<Run, 'files' | 'secrets' | 'tmpfs' | 'volumes'>>;

/**
 * Returns a service's run spec with the mounts of `volumes_from` and the volumes of its image. `declared` has the
 * volumes of each image. `askers` are the services whose `volumes_from` led here, to detect a cycle.
 */
export function withImpliedVolumes(
  converted: Converted,
  all: readonly Converted[],
  declared: ReadonlyMap<string, ImageVolumes>,
  askers: readonly string[] = [],
): Run {
  const { record, scope } = converted;
  const { volumes: _volumes, ...run } = record.run ?? {};
  const mounts = mountsOf(converted, all, declared, askers);
  const { files, volumes } = mounts;
  const secrets = [...mounts.secrets, ...passwordsOf(volumes, scope)];

  // A volume of the image gets a name if another service takes it: services run together only if their records name a
  // common volume.
  const { keptBy = [], paths } = imageOf(record, declared);
  const unmounted = unmountedPaths(paths ?? [], targetsOf(mounts));
  const isSharedWithOthers = all.some((other) => takesVolumesFrom(other, scope.service));
  if (isSharedWithOthers) volumes.push(...unmounted.map((target) => slotVolume(target, scope)));

  const isUnnamed = ({ read_only: isReadOnly, source, target }: Mounts['volumes'][number]): boolean =>
    !isSharedWithOthers && !isReadOnly && source === slotVolume(target, scope).source;
  const named = volumes.filter((volume) => !isUnnamed(volume));
  const unnamedPaths = volumes.filter(isUnnamed).map(({ target }) => target);
  const hadImageVolumes = keptBy.includes(scope.project.names.get(scope.service)?.record ?? '');
  const needsImageVolumes = hadImageVolumes || !paths || unmounted.length + unnamedPaths.length > 0;

  const result: Run = run;
  if (named.length > 0) result.volumes = named;
  if (needsImageVolumes) result.image_volumes = volumePrefix(scope);
  if (unnamedPaths.length > 0) result.volume_paths = [...(run.volume_paths ?? []), ...unnamedPaths];
  if (files.length > 0) result.files = files;
  if (secrets.length > 0) result.secrets = secrets;
  return result;
}

/** Returns the mounts of a service: its own, and those that it takes with `volumes_from`. Reports a wrong entry. */
function mountsOf(
  { record, scope }: Converted,
  all: readonly Converted[],
  declared: ReadonlyMap<string, ImageVolumes>,
  askers: readonly string[],
): Mounts {
  const { files = [], secrets = [], tmpfs = [], volumes = [] } = record.run ?? {};
  const mounts: Mounts = { files: [...files], secrets: [...secrets], tmpfs, volumes: [...volumes] };
  const waiting = [...askers, scope.service];

  // The first mount at a path stays, so the last entry takes precedence.
  for (const item of itemsOf(scope.keys.get('volumes_from')).toReversed()) {
    const [name = '', mode] = textOf(item).split(':');
    const lender = all.find((converted) => converted.scope.service === name);
    if (!lender) {
      scope.report('refused', item, 'volumes_from', `${textOf(item)} is not a service of the compose files`);
      continue;
    }
    if (waiting.includes(name)) {
      scope.report('refused', item, 'volumes_from', `${name} takes its volumes from this service`);
      continue;
    }

    if (!imageOf(lender.record, declared).paths && askers.length === 0) reportUnreadImage(scope, item, name);
    addFreeMounts(mounts, withImpliedVolumes(lender, all, declared, waiting), mode === 'ro', scope);
  }
  return mounts;
}

/** Adds each mount of another service whose path is still free. */
function addFreeMounts(mounts: Mounts, lent: Run, isReadOnly: boolean, { project }: Scope): void {
  const isFree = (target: string): boolean => !targetsOf(mounts).map(normalizePath).includes(normalizePath(target));

  // All slots share the volume of the other service's first slot, and only that service labels its paths.
  for (const { per_slot: _perSlot, relabel: _relabel, ...volume } of lent.volumes ?? [])
    if (isFree(volume.target)) mounts.volumes.push(isReadOnly ? { ...volume, read_only: true } : volume);

  mounts.files.push(...(lent.files ?? []).filter(({ path }) => isFree(path)));

  // Docker Compose mounts only the secrets that have a file.
  const isMount = (secret: string): boolean => project.secrets.get(secret)?.path !== undefined;
  mounts.secrets.push(...(lent.secrets ?? []).filter((secret) => isMount(secret.name) && isFree(secret.target ?? '')));
}

/** Reports that the volumes of a lender's image are unknown. A hook gets only a note, as most need none of them. */
function reportUnreadImage(scope: Scope, item: Part, lender: string): void {
  const problem = `the image of ${lender} could not be read`;
  if (ownerOfHook(scope.keys) !== undefined) {
    scope.report('note', item, 'its mounts', `${problem}, so it gets only those that the file has`);
    return;
  }
  const next = 'pull or build it on this machine, or name the volumes in both services';
  scope.report('refused', item, 'volumes_from', `${problem}; ${next}`);
}

function targetsOf({ files, secrets, tmpfs, volumes }: Mounts): string[] {
  return [
    ...volumes.map(({ target }) => target),
    ...secrets.flatMap((secret) => secretPathOf(secret) ?? []),
    ...[...files, ...tmpfs].map(({ path }) => path),
  ];
}

function imageOf({ run }: Piece, declared: ReadonlyMap<string, ImageVolumes>): ImageVolumes {
  return declared.get(run?.image ?? '') ?? { paths: [] };
}

function takesVolumesFrom({ scope }: Converted, lender: string): boolean {
  return itemsOf(scope.keys.get('volumes_from')).some((item) => textOf(item).split(':')[0] === lender);
}
