// Keeps an old runc from mounting anything of an app over /dev, /proc or /sys of its container (ADR 14), and Docker
// from opening a device or a FIFO as its /etc/passwd.
// Guarantees: an agent that is root checks each start, with the files that the container has by then; if it can't read
// them, an old runc starts only a container with a grant for that. No other container with one of its volumes is
// created or started between the check and the end of the start.
import { existsSync } from 'node:fs';
import { lstat, mkdir, readlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type Docker from 'dockerode';
import { memoryPrefixes } from '#agent/secrets/memory-directory.ts';
import { advise, commandName } from '#model/core/advice.ts';
import { runtimeName } from '#model/nodes/container-engines.ts';
import { PhotonError } from '#model/core/errors.ts';
import { networkFiles } from '#model/apps/joins.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { isWithin } from '#model/core/path.ts';
import {
  type ContainerFiles,
  etcCopyProblem,
  type TargetMount,
  targetProblem,
  userFileProblem,
} from '#plan/grants/mount-targets.ts';
import { isRuncFixed, runcVersionOf } from '#plan/grants/runc.ts';
import type { Log, UnitSpec } from '#platform/ports.ts';
import { orderOf } from './container-spec.ts';
import { etcCopyOf, replaceDirectories, replaceLinkedUserFiles } from './etc-copy.ts';
import { failedTo } from '#agent/drivers/docker/api/errors.ts';
import { type ContainerMounts, isFileOfVolume, mayStartUnchecked, volumeOfPin } from './mounts.ts';
import { isNetworkVolume } from './network-volumes.ts';
import { joinedId } from './observed-unit.ts';
import { isLayerInUse } from './pins.ts';
import type { EngineStorage } from './storage.ts';
import type { DockerVolumes } from './volumes.ts';
import { harmlessFiles } from '#plan/grants/host-access.ts';

interface Mount extends TargetMount {
  /** Its content on this machine; absent if it begins empty. */
  source?: string;
  volume?: string | undefined;
  isShared?: boolean;
}

const initFile = '/sbin/docker-init';
/** Podman mounts files of its own there. */
const podmanFiles = ['/run/.containerenv', '/run/podman-init', '/run/secrets'];
/** Docker keeps a whole line of /etc/group in memory. */
const maxUserBytes = 16 * 1024 * 1024;

/** Has an empty file for each shared volume, and for each container that has shared a namespace. */
const sharedDirectory = '/run/photoncloud-shared-volumes';

export interface MountTargetsOptions {
  docker: Docker;
  mounts: ContainerMounts;
  volumes: DockerVolumes;
  storage: EngineStorage;
  filesDirectory: string;
  isPodman?: boolean | undefined;
  log: Log;
}

export class MountTargets {
  readonly #options: MountTargetsOptions;
  /** The last create or start, by the name of a volume. */
  readonly #turns = new Map<string, Promise<unknown>>();
  #hasWarned = false;

  constructor(options: MountTargetsOptions) {
    this.#options = options;
  }

  /**
   * Checks that the container's files can't redirect a mount or harm the runtime, and then calls `start`. It first
   * notes which volumes are shared, since another container could change those after the check. Without root, it checks
   * nothing. The container's pins (bind mounts of checked paths) must exist. Throws `process_failed` and `unit_broken`.
   */
  async forStart(found: Docker.ContainerInspectInfo, start: () => Promise<void>): Promise<void> {
    const mounts = this.#mountsOf(found);
    const volumes = mounts.flatMap(({ volume }) => volume ?? []);
    const etcCopy = etcCopyOf(found)?.Name;
    const hasAppMounts = mounts.some(({ target, volume }) =>
      volume ? volume !== etcCopy : !networkFiles.includes(target),
    );
    // Only root can read Docker's directories.
    if (process.getuid?.() !== 0) return start();
    // A hook has only the volumes of its app, and what the app has passed to it ends with it: it must not make them
    // shared for good.
    if (orderOf(found.Config.Labels) !== undefined && joinedId(found) !== undefined)
      return this.#inTurn(volumes, async () => {
        const shared = mounts.map((mount) => ({ ...mount, isShared: mount.volume !== undefined }));
        await this.#check(found, shared, true);
        await start();
      });
    await this.#noteJoined(found, volumes);
    // Without mounts, only a container with a common namespace can have changed its /dev. Podman also keeps the image's
    // links there.
    const hasTargets = this.#options.isPodman || hasAppMounts || existsSync(join(sharedDirectory, found.Id));
    return this.#inTurn(volumes, async () => {
      await this.#noteShared(found.Id, volumes);
      await this.#check(found, mounts, hasTargets);
      await start();
    });
  }

  /**
   * Calls `create` while no container with one of these volumes starts: an empty one gets files of the image, also
   * links.
   */
  forCreate<T>({ volumes }: UnitSpec, create: () => Promise<T>): Promise<T> {
    const names = volumes.map(({ source }) => source).filter((source) => !source.startsWith('/'));
    return this.#inTurn(names, create);
  }

  /** Runs `work` after all earlier work on any of these volumes has ended. */
  async #inTurn<T>(volumes: readonly string[], work: () => Promise<T>): Promise<T> {
    const turn = Promise.allSettled(volumes.flatMap((name) => this.#turns.get(name) ?? [])).then(work);
    for (const name of volumes) this.#turns.set(name, turn);
    try {
      return await turn;
    } finally {
      for (const name of volumes) if (this.#turns.get(name) === turn) this.#turns.delete(name);
    }
  }

  /**
   * Lists all that is mounted in a container: its volumes and paths, its tmpfs, and the files that Docker adds.
   * `isGranted` marks a path of the machine that needed an operator's grant.
   */
  #mountsOf({ HostConfig: host, Mounts: mounts }: Docker.ContainerInspectInfo): Mount[] {
    const own = [
      ...mounts.map(({ Destination: target, Name: name, Source: source }) => {
        const volume = name || volumeOfPin(source);
        const isOfApp =
          [`${this.#options.filesDirectory}/`, ...memoryPrefixes].some((prefix) => source.startsWith(prefix)) ||
          isFileOfVolume(source);
        return {
          target,
          isGranted: !volume && !isOfApp && !harmlessFiles.includes(source),
          source,
          volume,
          // Any machine may write to a share, and its files are not here before the start.
          isShared: volume !== undefined && isNetworkVolume(volume),
        };
      }),
      ...[...Object.keys(host.Tmpfs ?? {}), ...(host.Init ? [initFile] : [])].map((target) => ({
        target,
        isGranted: false,
      })),
    ];
    const others = networkFiles.filter((path) => !own.some(({ target }) => target === path));
    return [...own, ...others.map((target) => ({ target, isGranted: false }))];
  }

  /** Returns the version of runc if it is old. Asks each time, so that an update of runc needs no restart. */
  async #oldRunc(): Promise<string | undefined> {
    const answer = await this.#options.docker.version().catch(failedTo('read the version of runc'));
    const version = runcVersionOf(answer);
    return isRuncFixed(version) ? undefined : version;
  }

  /**
   * Throws if the mounts or the image of a container make its start unsafe. `hasTargets` says that the app can
   * influence where a mount ends up.
   */
  async #check(found: Docker.ContainerInspectInfo, mounts: Mount[], hasTargets: boolean): Promise<void> {
    const oldRunc = hasTargets || found.Config.WorkingDir ? await this.#oldRunc() : undefined;
    const layers = await this.#options.storage.layersOf(found);
    if (!layers) return this.#admitUnchecked(found, hasTargets ? oldRunc : undefined);
    const [upper, lower] = layers;
    // Through such a file, the other container could change the layer after the check.
    if (found.State.Status !== 'created' && upper && lower && (await isLayerInUse(upper, lower)))
      throw new PhotonError('unit_broken', 'could not start the container safely: another one keeps its files open');
    if (found.State.Status !== 'created' && oldRunc !== undefined) await unshareEtcCopy(found);
    const refusal = await this.#unsafeImageError(found, layers, mounts, oldRunc).catch((error: Error) =>
      unsafe(`the agent can't check its files: ${error.message}`, oldRunc),
    );
    if (refusal) throw refusal;
  }

  /** Throws unless a container whose files the agent can't read may start. */
  #admitUnchecked({ Config: config }: Docker.ContainerInspectInfo, oldRunc: string | undefined): void {
    const { isPodman, log } = this.#options;
    const cause = isPodman
      ? 'Podman does not use the storage driver overlay'
      : "Docker runs on another machine, uses neither the storage driver overlay2 nor overlayfs, or has a containerd that the agent can't reach";
    if (oldRunc !== undefined && !mayStartUnchecked(config.Labels))
      throw unsafe(
        `the agent can't check its files: ${cause}`,
        oldRunc,
        'If the app may become root on the node, add mounts to run.sandbox.unconfined, which needs a grant',
      );
    if (!this.#hasWarned)
      log.warn({ cause }, 'could not check /etc/passwd, /etc/group and the mounts of containers before their start');
    this.#hasWarned = true;
  }

  /**
   * Inspects the files of a container's image, and returns an error if they could redirect a mount or harm the runtime.
   * With Docker, it also replaces the user files that are links.
   */
  async #unsafeImageError(
    found: Docker.ContainerInspectInfo,
    layers: readonly string[],
    mounts: Mount[],
    oldRunc: string | undefined,
  ): Promise<PhotonError | undefined> {
    const copy = etcCopyOf(found);
    return this.#options.mounts.withLayers(found.Id, layers, async (root) => {
      const linkInRoot = (path: string): Promise<string | undefined> => linkAt(`${root}/${path}`);
      const copyProblem = copy && (await etcCopyProblem(mounts, linkInRoot));
      if (copyProblem !== undefined)
        return new PhotonError('process_failed', `could not mount a copy of /etc in the container: ${copyProblem}`, {
          next: 'Name the real path as the target of the mount, or correct the image',
        });
      const usersProblem = await userFilesProblem(root, copy?.Source);
      if (usersProblem !== undefined) return unsafe(`its ${usersProblem}`, undefined);
      const [upper] = layers;
      if (upper && !this.#options.isPodman) await replaceLinkedUserFiles(found, { root, upper }, linkInRoot);
      if (oldRunc === undefined) return undefined;
      // Docker mounts the directory in a pool at its own one only during the start.
      for (const mount of mounts) {
        const directory =
          mount.volume === undefined ? undefined : await this.#options.volumes.directoryOf(mount.volume);
        if (directory !== undefined) mount.source = directory;
      }
      const files: ContainerFiles<Mount> = {
        linkAt: async (mount, path) => {
          const directory = mount ? mount.source : root;
          return directory ? linkAt(`${directory}/${path}`) : undefined;
        },
        isShared: ({ isShared, volume }) =>
          isShared === true ||
          (volume !== undefined && volume !== copy?.Name && existsSync(join(sharedDirectory, volume))),
      };
      const paths = [found.Config.WorkingDir, ...(this.#options.isPodman ? podmanFiles : [])];
      const mountProblem = await targetProblem(mounts, files, paths);
      return mountProblem === undefined ? undefined : unsafe(mountProblem, oldRunc);
    });
  }

  /**
   * Marks the volumes as shared if another running container has one of them. Two containers with a common volume can
   * pass each other open directories of all their volumes, and from there to any third one. So a volume stays shared
   * until the machine boots again.
   */
  async #noteShared(id: string, volumes: readonly string[]): Promise<void> {
    if (volumes.length === 0) return;
    const running = await this.#options.docker
      .listContainers({ filters: { volume: [...volumes] } })
      .catch(failedTo('list the containers of a volume'));
    const others = running.filter(({ Id }) => Id !== id);
    if (others.length === 0) return;
    await markShared([...volumes, ...others.flatMap(volumesOf)]);
  }

  /**
   * Marks the volumes of containers with a common namespace as shared. Waits for a start that has checked one of them
   * already.
   */
  async #noteJoined(found: Docker.ContainerInspectInfo, volumes: readonly string[]): Promise<void> {
    const id = joinedId(found);
    if (id === undefined) return;
    const target = await this.#options.docker
      .getContainer(id)
      .inspect()
      .catch(failedTo('inspect the container to join'));
    const all = [...volumes, ...volumesOf(target)];
    await this.#inTurn(all, () => markShared([...all, found.Id, target.Id]));
  }
}

function unsafe(problem: string, oldRunc: string | undefined, remedy = 'Change the mounts or the image'): PhotonError {
  if (oldRunc === undefined)
    return new PhotonError('process_failed', `could not start the container safely: ${problem}`, {
      next: `Correct the image. If the app has changed the file, replace its container with ${commandName('restartService').text}`,
    });
  return new PhotonError(
    'process_failed',
    `could not start the container safely with ${runtimeName(oldRunc)}: ${problem}`,
    {
      next: advise`${remedy}, or ${adviceOn('runc_old', {}, { version: oldRunc })}`,
    },
  );
}

/**
 * If a stopped container's copy of /etc is marked as shared, replaces its directories, so that other containers that
 * still have them open can no longer change it.
 */
async function unshareEtcCopy(found: Docker.ContainerInspectInfo): Promise<void> {
  const copy = etcCopyOf(found);
  if (!copy?.Name || !existsSync(join(sharedDirectory, copy.Name))) return;
  await replaceDirectories(copy.Source).catch((error: Error) => {
    throw new PhotonError('unit_broken', `could not renew the container's copy of /etc: ${error.message}`);
  });
}

/**
 * Returns why /etc/passwd or /etc/group of a container is unsafe to open, if it is. It checks the files that Docker
 * opens, and then those in the copy of /etc, which an old runc opens.
 */
async function userFilesProblem(root: string, copy: string | undefined): Promise<string | undefined> {
  const problemWith = (etc: string): Promise<string | undefined> => {
    const locate = (path: string): string => (isWithin(path, '/etc') ? etc + path.slice('/etc'.length) : root + path);
    return userFileProblem(
      (path) => linkAt(locate(`/${path}`)),
      (path) => isHarmless(locate(path)),
    );
  };
  return (await problemWith(`${root}/etc`)) ?? (copy === undefined ? undefined : problemWith(copy));
}

async function isHarmless(path: string): Promise<boolean> {
  const found = await lstat(path).catch((error: unknown) => (isMissing(error) ? undefined : Promise.reject(error)));
  return !found || (found.isFile() && found.size <= maxUserBytes);
}

function isMissing(error: unknown): boolean {
  return ['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '');
}

function volumesOf({ Mounts: mounts }: { Mounts: readonly { Name?: string | undefined }[] }): string[] {
  return mounts.flatMap(({ Name: name }) => name || []);
}

async function markShared(volumes: readonly string[]): Promise<void> {
  await mkdir(sharedDirectory, { recursive: true, mode: 0o700 });
  for (const name of new Set(volumes)) await writeFile(join(sharedDirectory, name), '');
}

async function linkAt(path: string): Promise<string | undefined> {
  try {
    // With other bytes, the text would name another file than the link does.
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(await readlink(path, 'buffer'));
  } catch (error) {
    if (isMissing(error) || (error as NodeJS.ErrnoException).code === 'EINVAL') return undefined;
    throw error;
  }
}
