// What a container gets of its machine: paths, devices and named volumes.
// Guarantees: checks each of them when the container is created, and again at each start, and Docker mounts what was
// checked. The list is a label of the container, so it survives restarts of the agent, of Docker and of the machine.
import { existsSync } from 'node:fs';
import { chown, readdir, realpath, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type Docker from 'dockerode';
import {
  type Ceiling,
  isRealDevice,
  type OpenPath,
  type PathUse,
  withHostPath,
  withRegularFile,
} from '#agent/grants/host-paths.ts';
import { relabelPath } from '#agent/grants/relabel.ts';
import { singleFile } from '#api/agent-protocol.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { normalizePath } from '#model/core/path.ts';
import { isScratch, mountPointsIn } from '#plan/grants/new-directories.ts';
import { fileLabelOf } from '#plan/grants/relabel.ts';
import { type IdRemap, isRemappedUser, remappedOwner } from '#plan/volumes/id-remap.ts';
import type { Log, UnitSpec } from '#platform/ports.ts';
import { readMounts } from '#platform/system/fstab.ts';
import { readBootId } from '#platform/system/machine-id.ts';
import { isEmpty } from '#platform/system/files.ts';
import type { DataPlace } from './foreign-data.ts';
import { Pins, pinsDirectory, withLayers } from './pins.ts';
import type { DockerVolumes } from './volumes.ts';

const mountsLabel = 'photoncloud.mounts';

type Source = (
  | (PathUse & Pick<UnitSpec['volumes'][number], 'relabel'>)
  | { kind: 'volume'; name: string; isExternal: boolean; isFile?: boolean }
) & {
  /** The container writes to a layer of its own. */
  isPrivate?: true;
};

/** Precedes the name of a volume in that of its pin. */
const volumePinMark = '@';

/** Returns the volume whose private layer Docker has as this source; undefined for any other source. */
export function volumeOfPin(source: string): string | undefined {
  return source.startsWith(`${pinsDirectory}/`) ? basename(source).split(volumePinMark)[1] : undefined;
}

const filePinSuffix = '.file';

/** Checks whether Docker has this source for the file of a volume, which needs no grant. */
export function isFileOfVolume(source: string): boolean {
  return source.startsWith(`${pinsDirectory}/`) && source.endsWith(filePinSuffix);
}

/** The value of the label. `given`: what Docker has for each source. */
interface Mounted {
  sources: Source[];
  given: string[];
  /** The service has `mounts` in `run.sandbox.unconfined`. */
  isUnconfined?: boolean | undefined;
  /** The directories that a boot may delete, and the boot in which the container was created. */
  scratch?: { paths: string[]; bootId: string } | undefined;
}

function mountedOf(labels: Record<string, string>): Mounted {
  return JSON.parse(labels[mountsLabel] ?? '{"sources":[],"given":[]}') as Mounted;
}

/**
 * Checks whether a container with these labels has a grant to start with an old runc, even if the agent can't check its
 * mounts.
 */
export function mayStartUnchecked(labels: Record<string, string>): boolean {
  return mountedOf(labels).isUnconfined === true;
}

/**
 * Returns the volumes and paths of its service to which a container can write. Their `path` is valid during its start.
 */
export function writtenBy({ Config: config, Mounts: mounts }: Docker.ContainerInspectInfo): DataPlace[] {
  const { given, sources } = mountedOf(config.Labels);
  return sources.flatMap((source, at) => {
    const mount = mounts.find(({ Name, RW, Source }) => RW && (Name || Source) === given[at]);
    return mount
      ? { source: source.kind === 'volume' ? source.name : normalizePath(source.path), path: mount.Source }
      : [];
  });
}

/** Returns the directories of a container with these labels that a boot since its creation may have deleted. */
async function emptiedByBoot(labels: Record<string, string>): Promise<string[]> {
  const { scratch } = mountedOf(labels);
  return scratch && scratch.bootId !== (await readBootId()) ? scratch.paths : [];
}

/**
 * Returns the spec of a trial with a tmpfs for each directory that a boot has deleted. `labels`: those of the app's
 * container. Only its own start creates such a directory again, if it had no data.
 */
export async function withoutDeleted(trial: UnitSpec, labels: Record<string, string>): Promise<UnitSpec> {
  const emptied = await emptiedByBoot(labels);
  const deleted = trial.volumes.filter(({ source }) => emptied.includes(source) && !existsSync(source));
  if (deleted.length === 0) return trial;

  const tmpfs = [...(trial.container?.tmpfs ?? []), ...deleted.map(({ target }) => ({ path: normalizePath(target) }))];
  const volumes = trial.volumes.filter((volume) => !deleted.includes(volume));
  return { ...trial, volumes, container: { ...trial.container, tmpfs } };
}

export interface MountsOptions {
  /** A text that no other agent of this machine has. */
  owner: string;
  ceiling: Ceiling;
  volumes: DockerVolumes;
  readIdRemap: () => Promise<IdRemap | undefined>;
  log: Log;
}

export class ContainerMounts {
  readonly #options: MountsOptions;
  readonly #prefix: string;
  #cleaned: Promise<void> | undefined;

  constructor(options: MountsOptions) {
    this.#options = options;
    this.#prefix = `${sha256Hex(options.owner).slice(0, 12)}-`;
  }

  /** Removes the pins of a previous agent, once. Never rejects. */
  clean(): Promise<void> {
    return (this.#cleaned ??= Pins.removeAll(this.#prefix).catch((error: unknown) => this.#warn(error)));
  }

  /**
   * Checks the volumes, paths and devices of a spec, and calls `create` with a spec that has their checked sources. A
   * label records them for the same check at each start. A trial gets a private layer over each writable mount. Throws
   * `policy_refused` and `process_failed`.
   */
  forCreate<T>(spec: UnitSpec, create: (safe: UnitSpec) => Promise<T>): Promise<T> {
    const { container = {} } = spec;
    const volumes = spec.volumes.flatMap(withWholeVolume);
    const { devices = [] } = container;
    const sources = [
      ...volumes.map(({ isExternal = false, isFile, mustExist, readOnly, relabel, source }): Source => {
        const layer = spec.isTrial && !readOnly ? { isPrivate: true as const } : {};
        if (!source.startsWith('/'))
          return { ...layer, kind: 'volume', name: source, isExternal, ...(isFile && { isFile }) };
        return {
          ...layer,
          kind: readOnly ? 'read' : 'write',
          path: source,
          field: 'volumes',
          creates: !mustExist,
          ...(relabel && { relabel }),
        };
      }),
      ...devices.map(({ source }): Source => ({ kind: 'device', path: source, field: 'devices' })),
    ];
    return this.#hold(spec.labels.instance, sources, async (checkedPaths) => {
      const scratch = await scratchAmong(sources);
      const remainingPaths = [...checkedPaths];
      const withCheckedSources = <Mount>(mounts: Mount[]): Mount[] =>
        mounts.map((mount) => ({ ...mount, source: remainingPaths.shift() }));
      const isUnconfined = spec.sandbox.unconfined?.includes('mounts');
      // Also an empty list: otherwise the container would have the label of its image.
      const labels = {
        ...container.labels,
        [mountsLabel]: JSON.stringify({ sources, given: checkedPaths, isUnconfined, scratch } satisfies Mounted),
      };
      return create({
        ...spec,
        volumes: withCheckedSources(volumes),
        container: { ...container, devices: withCheckedSources(devices), labels },
      });
    });
  }

  /** Warns of file systems below a read-only path, for an engine that leaves them out. Never rejects. */
  async warnOfHidden({ labels: { instance }, volumes }: UnitSpec): Promise<void> {
    for (const { source } of volumes.filter((volume) => volume.readOnly && volume.source.startsWith('/'))) {
      const hidden = await mountsBelow(source).catch(() => []);
      if (hidden.length === 0) continue;
      this.#options.log.warn(
        { instance, path: source, hidden: hidden.slice(0, 10) },
        'the container does not see the file systems below a read-only path: that needs Docker 25 and Linux 5.12. Add each one as a volume',
      );
    }
  }

  /**
   * Labels the paths of a container that ask for it. Without SELinux, it has no `MountLabel`. Throws as `relabelPath`.
   */
  async relabel({ Config: config, MountLabel: mountLabel }: Docker.ContainerInspectInfo): Promise<void> {
    if (!mountLabel) return;
    for (const source of mountedOf(config.Labels).sources)
      if (source.kind !== 'volume' && source.relabel)
        await relabelPath(source.path, fileLabelOf(source.relabel, mountLabel), this.#options.ceiling);
  }

  /**
   * Checks the mounts in a container's labels again, and calls `start` if they still have the sources of its creation.
   * A directory that a boot has deleted is created again, unless it is among `usedCopies`, the volumes and paths with
   * data. Throws as `forCreate`, and `unit_broken` if only a new container is safe.
   */
  async forStart(
    instance: string,
    labels: Record<string, string>,
    usedCopies: readonly string[],
    start: () => Promise<void>,
  ): Promise<void> {
    const { given: pathsAtCreation, sources } = mountedOf(labels);
    const deleted = (await emptiedByBoot(labels)).filter((path) => !usedCopies.includes(path));
    // Any other directory that has vanished may have had data.
    const existing = sources.map((source) => ({
      ...source,
      creates: source.kind !== 'volume' && deleted.includes(source.path),
    }));
    return this.#hold(instance, existing, (checkedPaths) => {
      if (checkedPaths.every((source, at) => source === pathsAtCreation[at])) return start();
      throw new PhotonError(
        'unit_broken',
        `could not start ${instance}: a path that it mounts has moved since its creation`,
      );
    });
  }

  /** Calls `use` with the root directory of a stopped container, without its mounts. */
  withLayers<T>(id: string, layers: readonly string[], use: (root: string) => Promise<T>): Promise<T> {
    return withLayers(this.#prefix + id, layers, use);
  }

  /**
   * Checks the sources of an instance's mounts, and calls `use` with the paths to give to Docker. Meanwhile they are
   * pinned: bind-mounted where only root can replace them.
   */
  async #hold<T>(instance: string, sources: readonly Source[], use: (paths: string[]) => Promise<T>): Promise<T> {
    await this.clean();
    const pins = new Pins(this.#prefix + instance);
    const checkedPaths: string[] = [];
    try {
      for (const [at, source] of sources.entries()) checkedPaths.push(await this.#check(source, pins, String(at)));
      await pins.publish();
      return await use(checkedPaths).catch((error: unknown) =>
        Promise.reject(withoutPins(error, sources, checkedPaths)),
      );
    } finally {
      await pins.remove().catch((error: unknown) => this.#warn(error));
    }
  }

  /**
   * Checks one source of a mount, and returns what to give to Docker: a volume's name, a path that no app can replace,
   * or else the path of a new pin (a bind mount of the checked file) with this `name`.
   */
  async #check(source: Source, pins: Pins, name: string): Promise<string> {
    const { ceiling, volumes } = this.#options;
    if (source.kind === 'volume') {
      const directory = await volumes.checkUse(source.name, source.isExternal);
      if (source.isFile) return pinFile(pins, name + filePinSuffix, source, directory);
      if (directory !== undefined) await this.#giveToContainers(directory);
      if (!source.isPrivate) return source.name;
      // The directory of a volume with a driver or options is empty while Docker has not mounted it.
      return pinPrivate(pins, name + volumePinMark + source.name, source.name, await volumes.directoryOf(source.name));
    }
    return withHostPath(source, ceiling, async (found) => {
      if (source.kind === 'write') await this.#giveToContainers(found.held);
      if (source.isPrivate && (found.stats.isDirectory() || found.stats.isFile()))
        return pinPrivate(pins, name, source.path, found.held);
      const isDeviceDirectory = source.kind === 'device' && found.stats.isDirectory();
      if (source.kind === 'device' && !isDeviceDirectory && !(await isRealDevice(found))) throw noDevice(source);
      if (found.isFixed && !isDeviceDirectory) return normalizePath(source.path);
      if (!isDeviceDirectory) await pin(pins, name, found, source);
      else if ((await pinDevices(pins, name, found, source)) === 0) throw noDevice(source);
      return pins.pathOf(name);
    });
  }

  /**
   * If Docker remaps users, gives an empty directory the ids with which containers see its present owner. Other data
   * keeps its owner: the instance reports it as unwritable.
   */
  async #giveToContainers(directory: string): Promise<void> {
    const remap = await this.#options.readIdRemap();
    if (!remap) return;

    const stats = await stat(directory);
    const isWorldWritable = (stats.mode & 0o002) !== 0;
    if (!stats.isDirectory() || isWorldWritable || isRemappedUser(remap, stats.uid)) return;
    const { gid, uid } = remappedOwner(remap, stats);
    if (await isEmpty(directory)) await chown(directory, uid, gid);
  }

  #warn(error: unknown): void {
    this.#options.log.warn({ err: error }, `could not remove mounts below ${pinsDirectory}`);
  }
}

/**
 * Finds the directories that the agent may create, and that a boot may delete. A socket or a file must not return as a
 * directory.
 */
async function scratchAmong(sources: readonly Source[]): Promise<Mounted['scratch']> {
  const paths: string[] = [];
  for (const source of sources) {
    if (source.kind === 'volume' || !source.creates) continue;
    const real = await realpath(source.path).catch(() => source.path);
    if (isScratch(real, mountPointsIn(await readMounts())) && (await stat(real).catch(() => undefined))?.isDirectory())
      paths.push(source.path);
  }
  return paths.length === 0 ? undefined : { paths, bootId: await readBootId() };
}

/**
 * Adds a mount of the whole volume to that of its file. Otherwise Docker takes it for unused, and `docker volume prune`
 * deletes it.
 */
function withWholeVolume(volume: UnitSpec['volumes'][number], at: number): UnitSpec['volumes'] {
  const whole = { source: volume.source, target: `/.photoncloud-file-${at}`, readOnly: true, hidesImage: true };
  return volume.isFile ? [volume, whole] : [volume];
}

/**
 * Pins the file of a volume if it is a regular one: another container with the volume may have replaced it with a link.
 */
async function pinFile(
  pins: Pins,
  name: string,
  { isPrivate, name: volume }: Extract<Source, { kind: 'volume' }>,
  directory: string | undefined,
): Promise<string> {
  const use = (found: OpenPath): Promise<string> =>
    isPrivate
      ? pinPrivate(pins, name, volume, found.held)
      : pin(pins, name, found, { field: 'volumes', path: volume }).then(() => pins.pathOf(name));
  const fileResult = directory === undefined ? undefined : await withRegularFile(join(directory, singleFile), use);
  if (fileResult !== undefined) return fileResult;
  throw new PhotonError('process_failed', `volumes: the agent finds no regular file in the volume ${volume}`, {
    next: 'Run the agent as root on the machine of Docker, or mount the directory of the file',
  });
}

/**
 * Mounts `path` with a private layer that takes all writes, and returns that mount's path for Docker. Throws if the
 * container would not see the files that its app sees.
 */
async function pinPrivate(pins: Pins, name: string, source: string, path: string | undefined): Promise<string> {
  const failed = (why: string): PhotonError =>
    new PhotonError('process_failed', `could not put a private layer over ${source}: ${why}`);
  if (process.getuid?.() !== 0) throw failed('the agent is not root');
  if (path === undefined) throw failed('the agent does not see its files');
  if ((await mountsBelow(path)).length > 0) throw failed('it has other file systems below it');
  await pins.addPrivate(name, path).catch((error: Error) => Promise.reject(failed(error.message)));
  return pins.pathOf(name);
}

async function mountsBelow(path: string): Promise<string[]> {
  const [directory, table] = await Promise.all([realpath(path), readMounts()]);
  return mountPointsIn(table).filter((point) => point !== directory && point.startsWith(join(directory, '/')));
}

/** Pins an open path with a mount, which needs root. */
async function pin(
  pins: Pins,
  name: string,
  found: OpenPath,
  { field, path }: Pick<PathUse, 'field' | 'path'>,
): Promise<void> {
  const failed = (why: string, cause?: unknown): PhotonError =>
    new PhotonError('process_failed', `${field}: could not mount ${path} safely: ${why}`, {
      next: 'Run the agent as root and with the right to mount, or use a named volume or run.files',
      cause,
    });
  if (process.getuid?.() !== 0) throw failed('the agent is not root');
  await pins.add(name, found).catch((error: Error) => Promise.reject(failed(error.message, error)));
}

/**
 * Pins the real devices of a directory, and returns their number. Docker would also pass on those that a container has
 * created there.
 */
async function pinDevices(pins: Pins, name: string, directory: OpenPath, source: PathUse): Promise<number> {
  if (!`${directory.real}/`.startsWith('/dev/')) return 0;
  let count = 0;
  for (const entry of await readdir(directory.held, { withFileTypes: true })) {
    if (!entry.isDirectory() && !entry.isBlockDevice() && !entry.isCharacterDevice()) continue;
    const path = join(directory.real, entry.name);
    const below = join(name, entry.name);
    count += await withHostPath({ ...source, path }, undefined, async (found) => {
      if (found.real !== path) return 0;
      if (found.stats.isDirectory()) return pinDevices(pins, below, found, source);
      if (!(await isRealDevice(found))) return 0;
      await pin(pins, below, found, source);
      return 1;
    });
  }
  return count;
}

function noDevice({ path }: PathUse): PhotonError {
  return new PhotonError('process_failed', `devices: the kernel has no device at ${path}`, {
    next: 'Load its driver, or correct run.devices: name the device by its path below /dev',
  });
}

/** Replaces the pins in an error with the paths that the service names. */
function withoutPins(error: unknown, sources: readonly Source[], checkedPaths: readonly string[]): unknown {
  if (!(error instanceof PhotonError) || !error.message.includes(pinsDirectory)) return error;
  const message = error.message.replaceAll(new RegExp(`${pinsDirectory}/[^/]+/ready/\\d+`, 'g'), (found) => {
    const source = sources[checkedPaths.indexOf(found)];
    return source && source.kind !== 'volume' ? source.path : found;
  });
  if (!/bind source path does not exist|error gathering device information/.test(message))
    return new PhotonError(error.code, message, {
      cause: error,
      facts: error.facts,
      ...(error.next && { next: error.next }),
    });
  return new PhotonError('process_failed', `Docker does not see the mounts of the agent: ${message}`, {
    next: 'Run the agent on the machine of Docker, outside a container and without PrivateTmp, ProtectSystem or the like; or use a named volume',
    cause: error,
  });
}
