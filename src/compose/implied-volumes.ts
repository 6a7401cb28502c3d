// Mounts that a service has without naming them: those of `volumes_from`, and the volumes that its image declares.
// Guarantees: as with Docker, its own mounts have precedence over those of other services, and these over those of the image.
import type { Run } from '#model/generated.ts';
import { isRuntimePath, normalizePath } from '#model/path.ts';
import { itemsOf, textOf } from './file/part.ts';
import { slotVolume } from './mounts.ts';
import type { Piece, Scope } from './scope.ts';

interface Converted {
  scope: Scope;
  record: Piece;
}

/** The run spec of a service with its implied mounts. `declared`: the volumes of images, by image. `askers`: services that wait for the result. */
export function withImpliedVolumes(
  { record, scope }: Converted,
  all: readonly Converted[],
  declared: ReadonlyMap<string, readonly string[]>,
  askers: readonly string[] = [],
): Run {
  const { run = {} } = record;
  const [volumes, files] = [[...(run.volumes ?? [])], [...(run.files ?? [])]];
  const isFree = (target: string): boolean =>
    ![...volumes, ...(run.secret_files ?? []), ...[...files, ...(run.tmpfs ?? [])].map(({ path }) => ({ target: path }))].some(
      (one) => normalizePath(one.target) === normalizePath(target),
    );
  for (const item of itemsOf(scope.keys.get('volumes_from')).toReversed()) {
    const [name = '', mode] = textOf(item).split(':');
    const other = all.find((one) => one.scope.service === name);
    if (!other || [...askers, scope.service].includes(name)) {
      const why = other ? `${name} takes its volumes from this service` : `${textOf(item)} is not a service of the compose files`;
      scope.report('refused', item, 'volumes_from', why);
      continue;
    }
    const theirs = withImpliedVolumes(other, all, declared, [...askers, scope.service]);
    // All slots share the volume of the other service's first slot.
    for (const { per_slot: _perSlot, ...volume } of theirs.volumes ?? [])
      if (isFree(volume.target)) volumes.push({ ...volume, ...(mode === 'ro' && { read_only: true }) });
    files.push(...(theirs.files ?? []).filter(({ path }) => isFree(path)));
  }
  for (const target of declared.get(run.image ?? '') ?? [])
    if (isFree(target) && !isRuntimePath(target)) volumes.push(slotVolume(normalizePath(`/${target}`), scope));
  return { ...run, ...(volumes.length > 0 && { volumes }), ...(files.length > 0 && { files }) };
}
