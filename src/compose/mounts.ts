// Volumes and tmpfs of compose files.
import { relativePath } from '#model/core/path.ts';
import type { Run } from '#model/core/generated.ts';
import { shortened } from '#model/apps/unit-names.ts';
import { isNetworkType } from '#model/volumes/network-volumes.ts';
import { volumeAt } from '#model/volumes/slot-volumes.ts';
import { harmlessFiles } from '#plan/grants/host-access.ts';
import type { FoundFile } from './file/load.ts';
import { fieldsOf, isOn, itemsOf, type Part, textOf } from './file/part.ts';
import { parseMount } from './file/normalize.ts';
import { shareOf, withoutPassword } from './network-volumes.ts';
import { bytesOf, joinRuns, type Piece, type Project, type Rule, type Scope } from './scope.ts';
import { bytesOfFile, isPrivate, privateFile } from './secrets.ts';

type Volume = NonNullable<Run['volumes']>[number];

interface Mount {
  type: string;
  source: string;
  target: string;
  isReadOnly: boolean;
  mustExist?: boolean;
  relabel?: Volume['relabel'];
}

const relabels = new Map<string, Volume['relabel']>([
  ['z', 'shared'],
  ['Z', 'private'],
]);

export const volumes: Rule = (part, scope) => joinRuns(itemsOf(part).map((item) => volumeOf(item, scope)));

/** Returns the prefix of the names that a service's anonymous volumes get. */
export function volumePrefix({ project, service }: Scope): string {
  return shortened(`${project.name}_${service}`.replaceAll(/[^a-zA-Z0-9_-]+/g, '_'), 110);
}

/** Returns the per-slot volume for an anonymous volume at `target`. */
export function slotVolume(target: string, scope: Scope): Volume {
  return { source: volumeAt(volumePrefix(scope), target), target, per_slot: true };
}

/** Parses an entry of `volumes`, in its short or its long form, and reports the options without effect. */
function mountOf(item: Part, { report }: Scope): Mount {
  const keys = fieldsOf(item);
  if (keys.size === 0) {
    const { modes, source = '', target } = parseMount(textOf(item));
    for (const mode of modes)
      if (mode !== 'ro' && mode !== 'rw' && !relabels.has(mode))
        report('ignored', item, `the mode ${mode} of ${target}`, 'the mount has the defaults of the engine');
    const relabel = relabels.get(modes.findLast((mode) => relabels.has(mode)) ?? '');
    return {
      type: /^[./~]/.test(source) ? 'bind' : 'volume',
      source,
      target,
      isReadOnly: modes.includes('ro'),
      relabel,
    };
  }
  const mount = {
    source: textOf(keys.get('source')),
    target: textOf(keys.get('target')),
    isReadOnly: isOn(keys.get('read_only')),
  };
  const type = textOf(keys.get('type'));
  for (const kind of ['bind', 'volume'])
    for (const [name, option] of fieldsOf(keys.get(kind)))
      if (name !== 'create_host_path' && name !== 'selinux' && !name.startsWith('x-'))
        report(
          name === 'subpath' ? 'refused' : 'ignored',
          option,
          `volumes.${kind}.${name}`,
          `${mount.target} gets the whole ${kind} without it`,
        );
  const creates = fieldsOf(keys.get('bind')).get('create_host_path');
  const relabel = relabels.get(textOf(fieldsOf(keys.get('bind')).get('selinux')));
  return { ...mount, type, mustExist: creates !== undefined && !isOn(creates), relabel };
}

/** Converts an entry of `volumes`, with the pool and size of its `x-photoncloud` if it mounts a named volume. */
function volumeOf(item: Part, scope: Scope): Run {
  const run = mountedBy(item, scope);
  const disk = diskOf(item, scope);
  const [volume] = run.volumes ?? [];
  if (Object.keys(disk).length === 0) return run;
  if (volume && !volume.source.startsWith('/')) return { volumes: [{ ...volume, ...disk }] };
  scope.report('ignored', item, 'x-photoncloud of a mount', 'only a volume has a pool and a size');
  return run;
}

/** Converts an entry of `volumes` to a bind mount, a tmpfs or a named volume. */
function mountedBy(item: Part, scope: Scope): Run {
  const mount = mountOf(item, scope);
  const { source, target, type } = mount;
  const access = mount.isReadOnly ? { read_only: true } : {};
  if (type === 'bind') return bindOf(item, mount, scope);
  if (type === 'tmpfs') {
    const size = fieldsOf(fieldsOf(item).get('tmpfs')).get('size');
    const mode = fieldsOf(fieldsOf(item).get('tmpfs')).get('mode');
    const octal = typeof mode?.value === 'number' ? mode.value.toString(8) : textOf(mode);
    const options = [...(mount.isReadOnly ? ['ro'] : []), ...(mode ? [`mode=${octal}`] : [])];
    const bytes = size && { size_bytes: bytesOf(size, 'volumes.tmpfs.size', scope) };
    return { tmpfs: [{ path: target, ...bytes, ...(options.length > 0 && { options }) }] };
  }
  if (type !== 'volume') {
    scope.report('refused', item, 'volumes', `mounts of the type ${type} are not supported`);
    return {};
  }
  if (source === '') return { volumes: [{ ...slotVolume(target, scope), ...access }] };
  const device = boundDirectoryOf(fieldsOf(fieldsOf(scope.project.model).get('volumes')).get(source));
  if (device) return bindOf(device, { ...mount, source: textOf(device), mustExist: true }, scope);
  return { volumes: [{ ...namedVolume(source, item, scope), target, ...access }] };
}

/** Returns the `device` of a top-level volume that is only another name for a directory. */
export function boundDirectoryOf(volume: Part | undefined): Part | undefined {
  const keys = fieldsOf(volume);
  const options = fieldsOf(keys.get('driver_opts'));
  const isBind = /^(rw,)?r?bind(,rw)?$/.test(textOf(options.get('o')));
  return isBind && ['', 'local'].includes(textOf(keys.get('driver'))) ? options.get('device') : undefined;
}

/** Converts a mount of a top-level volume. The volume gets the same name as with Docker Compose. */
function namedVolume(name: string, item: Part, scope: Scope): Omit<Volume, 'target'> {
  const { project, report } = scope;
  const declaredVolumes = fieldsOf(project.model).get('volumes');
  const found = fieldsOf(declaredVolumes).get(name);
  if (!found) report('refused', item, `the volume ${name}`, 'it is not in the top-level volumes');
  const keys = fieldsOf(found);
  const explicitName = textOf(keys.get('name')) || textOf(fieldsOf(keys.get('external')).get('name'));
  const isExternal = isOn(keys.get('external')) || fieldsOf(keys.get('external')).size > 0;
  const options = fieldsOf(keys.get('driver_opts'));
  const source = explicitName || (isExternal ? name : `${project.name}_${name}`);
  const share = isExternal ? undefined : shareOf(found);
  if (share) return { source, local: false, driver_opts: withoutPassword(share, source, scope) };

  // The operator creates the volumes with other drivers and options.
  const isPlain = options.size === 0 && ['', 'local'].includes(textOf(keys.get('driver')));
  return {
    source,
    ...((isExternal || !isPlain) && { external: true }),
    // All machines see the data of a network file system.
    ...(isNetworkType(textOf(options.get('type'))) && { local: false }),
    ...diskOf(found, scope),
  };
}

/** Returns the pool and size in `x-photoncloud` of a top-level volume, or of a mount in the long syntax. */
function diskOf(part: Part | undefined, scope: Scope): Pick<Volume, 'pool' | 'size_bytes'> {
  const extension = fieldsOf(part).get('x-photoncloud');
  const keys = fieldsOf(extension);
  if (extension && (keys.size === 0 || [...keys.keys()].some((key) => key !== 'pool' && key !== 'size_bytes')))
    scope.report('refused', extension, 'x-photoncloud of a volume', 'it may have pool and size_bytes');
  const pool = keys.get('pool');
  const size = keys.get('size_bytes');
  return {
    ...(pool && { pool: textOf(pool) }),
    ...(size && { size_bytes: bytesOf(size, 'x-photoncloud.size_bytes', scope) }),
  };
}

/**
 * Converts a bind mount. A read-only file below the compose file's directory is copied into the record or a secret,
 * unless the deployment has chosen a place (a source on the nodes) for it. Other relative paths are noted in
 * `project.relative`, so that a deployment can choose their places.
 */
function bindOf(item: Part, { isReadOnly, mustExist, relabel, source, target }: Mount, scope: Scope): Run {
  const { files, isDeployment, places } = scope.project;
  const path = files.resolve(item.source.directory, source);
  if (harmlessFiles.includes(path)) {
    if (!isReadOnly)
      scope.report('note', item, `the mount of ${path}`, 'it becomes read-only, so that it needs no grant');
    return { volumes: [{ source: path, target, read_only: true }] };
  }
  const found = files.read(path);
  const isInProject = path.startsWith(`${files.resolve(item.source.directory, '.')}/`);
  const isRelative = source.startsWith('.') || (isInProject && found?.kind === 'file');
  const place = isRelative ? places?.get(path) : undefined;
  const isNotSent = isRelative && places !== undefined && !place;
  const copy = found && isInProject && !place && isReadOnly ? copyOf(found, path, target, scope) : undefined;
  // A deployment converts the files again once it has decided the places.
  if (copy && (!isDeployment || places)) return copy;
  if (isRelative) addRelative(path, found, { isWritten: !isReadOnly, mayBeCopied: copy !== undefined }, scope.project);
  if (isNotSent)
    scope.report('note', item, `the file ${source}`, `it is not sent; each machine that runs the app needs ${path}`);
  const { constraint: _constraint, ...placed } = { source: path, ...place };
  // The agent would create a directory in place of a file.
  const mustExistOnNode = placed.source.startsWith('/') && (mustExist || found?.kind === 'file');
  const access = isReadOnly ? { read_only: true } : mustExistOnNode && found?.kind === 'file' && { file: true };
  // The engine labels named volumes by itself.
  const label = relabel && placed.source.startsWith('/') && { relabel };
  return { volumes: [{ ...placed, target, ...access, ...(mustExistOnNode && { must_exist: true }), ...label }] };
}

/**
 * Copies a file into a secret if it is private, and else, as text, into the record. Undefined if neither is possible.
 */
function copyOf(found: FoundFile, path: string, target: string, scope: Scope): Run | undefined {
  const { mode, text } = found;
  const value = isPrivate(found) && bytesOfFile(found);
  if (value)
    return {
      secrets: [
        { ...privateFile({ ...found, path, relative: relativeName(path, scope.project) }, value, scope), target },
      ],
    };
  return text === undefined
    ? undefined
    : { files: [{ path: target, content: text, ...(mode !== undefined && { mode }) }] };
}

function relativeName(path: string, { directory }: Project): string {
  const way = relativePath(directory, path);
  return /^\.\.?(\/|$)/.test(way) ? way : `./${way}`;
}

/** Notes a use of a relative path in the project, merged with its earlier uses. */
function addRelative(
  path: string,
  found: FoundFile | undefined,
  use: { isWritten: boolean; mayBeCopied: boolean },
  project: Project,
): void {
  const { relative } = project;
  const { isWritten = false, mayBeCopied = true } = relative.get(path) ?? {};
  const uses = { isWritten: isWritten || use.isWritten, mayBeCopied: mayBeCopied && use.mayBeCopied };
  relative.set(path, {
    path,
    name: relativeName(path, project),
    ...(found && { kind: found.kind }),
    ...(found?.linked && { isLinked: true }),
    ...uses,
  });
}

/** Adds the constraints that keep a service on the machine that has its relative paths. */
export function withConstraints(piece: Piece, { places }: Project): Piece {
  const used = [...(places?.values() ?? [])].filter(({ origin }) =>
    piece.run?.volumes?.some((volume) => volume.origin === origin),
  );
  const added = used.flatMap(({ constraint }) => constraint ?? []);
  if (added.length === 0) return piece;
  return {
    ...piece,
    placement: { ...piece.placement, constraints: [...new Set([...(piece.placement?.constraints ?? []), ...added])] },
  };
}

/** Converts Compose's `tmpfs` into paths with their sizes and options. */
export const tmpfs: Rule = (part, scope) => ({
  run: {
    tmpfs: itemsOf(part).map((item) => {
      const { modes, source, target } = parseMount(`${textOf(item)}:`);
      const options = [target, ...modes].filter(Boolean).flatMap((option) => option.split(','));
      const isSize = (option: string): boolean => /^size=[^%]*$/.test(option);
      const size = options.findLast(isSize)?.slice('size='.length);
      const others = options.filter((option) => !isSize(option));
      return {
        path: source?.replace(/(^\/|[^/])\/+$/, '$1') ?? '',
        ...(size !== undefined && { size_bytes: bytesOf({ ...item, value: size }, 'tmpfs', scope) }),
        ...(others.length > 0 && { options: others }),
      };
    }),
  },
});
