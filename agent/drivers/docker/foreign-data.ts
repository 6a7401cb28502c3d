// Finds the data of other programs on this machine, and the containers that write to it.
// Guarantees: changes nothing, reads no file, and reports nothing beyond the node's policy.
import { resolve } from 'node:path';
import type Docker from 'dockerode';
import { hasDatabaseFiles, isEmptyDirectory } from '#agent/volumes/find-copy.ts';
import { type Ceiling, withHostPath } from '#agent/grants/host-paths.ts';
import type { PhotonError } from '#model/core/errors.ts';
import { normalizePath } from '#model/core/path.ts';
import { builtInNetworks } from '#model/network/defaults.ts';
import { isNetworkType } from '#model/volumes/network-volumes.ts';
import { beyondCeiling } from '#plan/grants/node-policy.ts';
import { isTraefik } from '#plan/stacks/traefik.ts';
import {
  type ComposeContainer,
  type DataQuery,
  type ForeignData,
  isSystemPath,
  sharingLabel,
} from '#plan/volumes/outside-writers.ts';
import { refuseStart } from '#plan/volumes/refuse-start.ts';
import { runTool } from '#platform/system/exec.ts';
import { labelsOf } from './container-spec.ts';
import { failedTo } from '#agent/drivers/docker/api/errors.ts';
import { isPlain } from './volumes.ts';

/** `source`: the name of a volume, or a path. `path`: where its files are. */
export interface DataPlace {
  source: string;
  path: string;
}

interface ForeignMount extends DataPlace {
  use: ForeignData['uses'][number];
  /** Of its project. */
  directory: string | undefined;
  isWritable: boolean;
  mayWrite: boolean;
}

const compose = 'com.docker.compose';

export class ForeignDataFinder {
  readonly #docker: Docker;
  readonly #clusterId: string;
  readonly #ceiling: Ceiling;

  constructor(docker: Docker, { ceiling, clusterId }: { ceiling?: Ceiling; clusterId: string }) {
    this.#docker = docker;
    this.#clusterId = clusterId;
    this.#ceiling = ceiling;
  }

  /**
   * Describes the volumes and paths in `sources`, and those that the selected Compose projects mount: whether each is
   * empty, which containers write to it, and where they mount it. Leaves out missing ones, and those that the node's
   * policy hides. Throws engine_*.
   */
  async find({ directory, projects, sources }: DataQuery): Promise<ForeignData[]> {
    const [mounts, volumes] = await Promise.all([this.#mounts(true), this.#volumes()]);
    const used = mounts.filter(
      (mount) => mount.use.service !== '' && (projects.includes(mount.use.project) || mount.directory === directory),
    );
    const places = [...new Set([...sources, ...used.map(({ source }) => source)])].flatMap((source) => {
      const volume = volumes.find(({ Name }) => Name === source);
      if (beyondCeiling(this.#ceiling ?? ['read', 'volume'], [`${volume ? 'volume' : 'read'}:${source}`]) !== undefined)
        return [];
      return volume || source.startsWith('/') ? { source, volume, path: volume?.Mountpoint ?? source } : [];
    });
    const writersOf = await findWriters(places, mounts);
    const found: ForeignData[] = [];
    for (const { path, source, volume } of places) {
      const content = volume
        ? { is_empty: isPlain(volume) && (await isEmptyDirectory(path)) }
        : await this.#contentOfPath(path);
      const uses = used.filter((mount) => mount.source === source).map(({ use }) => use);
      if (content) found.push({ source, ...content, writers: writersOf({ source, path }), uses });
    }
    return found;
  }

  /**
   * Describes the containers of the Compose projects with these names or this working directory, for a takeover. Of
   * their compose and env files, it lists those that exist as regular files. Throws engine_*.
   */
  async containers({ directory, projects }: DataQuery): Promise<ComposeContainer[]> {
    const found: ComposeContainer[] = [];
    const networks = await this.#docker.listNetworks().catch(failedTo('list the networks'));
    const shares = (await this.#volumes()).filter(({ Options }) => isNetworkType(Options?.['type']));
    const devices = new Map(shares.map(({ Name, Options }) => [Name, { device: Options?.['device'] ?? '' }]));
    for (const listed of await this.#docker.listContainers({ all: true }).catch(failedTo('list the containers'))) {
      const { container: name, directory: projectDirectory, project, service } = placeInCompose(listed);
      if (service === '' || (projectDirectory !== directory && !projects.includes(project))) continue;
      const { Config, HostConfig, Id, Image, NetworkSettings, State } = await this.#docker
        .getContainer(listed.Id)
        .inspect()
        .catch(failedTo(`inspect container ${name}`));
      const image = await this.#docker
        .getImage(Image)
        .inspect()
        .catch(failedTo(`inspect the image of container ${name}`));
      // Docker keeps a binding that it ignores, as on the host network.
      const bindings = Object.entries<{ HostPort?: string }[] | null>(HostConfig.PortBindings ?? {}).flatMap(
        ([port, bindings]) => (NetworkSettings.Ports?.[port]?.length ? (bindings ?? []) : []),
      );
      // The default bridge gets a new id at each boot, and is found by its name. Podman reports names as ids.
      const [missingNetwork] =
        Object.entries(NetworkSettings.Networks ?? {}).find(
          ([key, { NetworkID: id }]) =>
            id &&
            !builtInNetworks.includes(key) &&
            !networks.some((network) => network.Id === id || network.Name === id),
        ) ?? [];
      found.push({
        id: Id,
        name,
        project,
        service,
        is_here: projectDirectory === directory,
        is_running: State.Running,
        restart: restartOf(HostConfig),
        image: Config.Image,
        image_id: image.Id,
        digests: image.RepoDigests ?? [],
        written: mountsOf(listed).flatMap(({ isWritable, source, use: { target } }) =>
          isWritable ? { source, target, ...devices.get(source) } : [],
        ),
        files: filesOf(listed, this.#ceiling),
        ports: [...new Set(bindings.map(({ HostPort }) => Number(HostPort)).filter((port) => port > 0))],
        ...(missingNetwork !== undefined && { lacks_network: missingNetwork }),
      });
    }
    const inodes = await inodesOf(found.flatMap(({ files }) => files));
    return found.map((container) => ({
      ...container,
      files: container.files.filter((path) => !inodes || inodes.get(path)?.startsWith('-')),
    }));
  }

  /** Checks whether a project of Docker Compose has a volume, or a container that mounts data. Throws engine_*. */
  async hasProject(name: string): Promise<boolean> {
    const [mounts, volumes] = await Promise.all([this.#mounts(true), this.#volumes()]);
    return (
      mounts.some(({ use }) => use.project === name) ||
      volumes.some(({ Labels }) => Labels?.[`${compose}.project`] === name)
    );
  }

  /** Returns the networks of the running Traefiks of other programs. Throws engine_*. */
  async traefikNetworks(): Promise<string[]> {
    const found = (await this.#containers(false)).filter(({ Command, Image, Labels, Mounts, Names }) =>
      isTraefik({
        image: Image,
        names: [...Names, Labels?.[`${compose}.service`] ?? '', Labels?.['org.opencontainers.image.title'] ?? ''],
        words: (Command ?? '').split(' '),
        hasSocket: (Mounts ?? []).some(({ Source }) => Source?.endsWith('.sock')),
      }),
    );
    return [...new Set(found.flatMap(({ NetworkSettings }) => Object.keys(NetworkSettings?.Networks ?? {})))];
  }

  /**
   * Throws if a container of another program writes to one of these volumes or paths, as `refuseStart` decides. Sharing
   * may continue on `usedCopies`, on which the app has already run, if they have no database files. Also throws
   * engine_*.
   */
  async refuseWriters(places: readonly DataPlace[], service: string, usedCopies: readonly string[]): Promise<void> {
    if (places.length === 0) return;
    const mounts = await this.#mounts(false);
    const writersOf = await findWriters(places, mounts);
    const used = new Set(usedCopies.map((source) => (source.startsWith('/') ? normalizePath(source) : source)));
    for (const place of places.filter((place) => writersOf(place).length > 0)) {
      const mayShare = used.has(place.source) && (await hasDatabaseFiles(place.path)) === false;
      refuseStart(
        service,
        { source: place.source, writers: writersOf(place), uses: mounts.map(({ use }) => use) },
        mayShare,
      );
    }
  }

  /**
   * Checks whether a file or directory is empty; undefined if it is missing, refused by the policy, a socket or a
   * device. What can't be opened, as on a disk that is not mounted, may have data.
   */
  #contentOfPath(path: string): Promise<Pick<ForeignData, 'is_empty' | 'is_unreadable'> | undefined> {
    return withHostPath({ kind: 'read', path, field: 'volumes' }, this.#ceiling, async ({ held, stats }) => {
      if (stats.isDirectory()) return { is_empty: await isEmptyDirectory(held) };
      return stats.isFile() ? { is_empty: stats.size === 0 } : undefined;
    }).catch(({ cause, code }: PhotonError) =>
      code === 'policy_refused' || (cause as NodeJS.ErrnoException | undefined)?.code === 'ENOENT'
        ? undefined
        : { is_empty: false, is_unreadable: true },
    );
  }

  async #volumes(): Promise<Docker.VolumeInspectInfo[]> {
    const { Volumes } = await this.#docker.listVolumes().catch(failedTo('list the volumes'));
    return Volumes.filter(({ Labels }) => labelsOf(Labels).cluster !== this.#clusterId);
  }

  /** Lists the mounts of other programs' containers. `all`: also those of stopped ones. */
  async #mounts(all: boolean): Promise<ForeignMount[]> {
    return (await this.#containers(all)).flatMap(mountsOf);
  }

  async #containers(all: boolean): Promise<Docker.ContainerInfo[]> {
    const listed = await this.#docker.listContainers({ all }).catch(failedTo('list the containers'));
    return listed.filter(({ Labels }) => labelsOf(Labels).cluster !== this.#clusterId);
  }
}

/** Returns the restart policy of a container, as for `docker run --restart`. */
export function restartOf({ RestartPolicy: policy }: Docker.HostConfig): string {
  return policy?.MaximumRetryCount ? `${policy.Name}:${policy.MaximumRetryCount}` : policy?.Name || 'no';
}

/**
 * Returns the name of a container, and its place in Docker Compose. `service` is empty if it has none, or is an app of
 * a cluster.
 */
export function placeInCompose({ Id: id, Labels: labels, Names: names }: Docker.ContainerInfo) {
  // Links add further names, as /app/db.
  const container = names.map((name) => name.replace(/^\//, '')).find((name) => !name.includes('/')) ?? id;
  const label = (name: string): string | undefined => labels?.[`${compose}.${name}`];
  // Containers also inherit the project and the service from an image that Docker Compose has built.
  const isOfService = label('container-number') && label('oneoff') !== 'True' && labelsOf(labels).cluster === '';
  const [project = '', service = ''] = isOfService ? [label('project'), label('service')] : [];
  return { container, project, service, directory: label('project.working_dir') };
}

/** Returns the containers that write to one of these places of a running container. */
export async function writersAmong(
  listed: readonly Docker.ContainerInfo[],
  places: readonly DataPlace[],
): Promise<Docker.ContainerInfo[]> {
  // The `path` of a directory is valid only while its container starts.
  const lasting = places.map(({ path, source }) => ({ source, path: source.startsWith('/') ? source : path }));
  const names = lasting.flatMap(await findWriters(lasting, listed.flatMap(mountsOf)));
  return listed.filter((container) => names.includes(placeInCompose(container).container));
}

/**
 * Returns the files with which Docker Compose has created a container, as far as the node's policy lets a grant read
 * them.
 */
function filesOf({ Labels: labels }: Docker.ContainerInfo, ceiling: Ceiling): string[] {
  const label = (name: string): string => labels?.[`${compose}.project.${name}`] ?? '';
  const named = [label('config_files'), label('environment_file')].flatMap((list) => list.split(',')).filter(Boolean);
  const paths = named.map((file) => resolve('/', label('working_dir'), file));
  return paths.filter((path) => beyondCeiling(ceiling ?? ['read'], [`read:${path}`]) === undefined);
}

/**
 * Returns the mode, device and inode of each path that exists, such as `drwxr-xr-x 2049:12`; undefined if `stat` fails.
 */
async function inodesOf(paths: readonly string[]): Promise<Map<string | undefined, string> | undefined> {
  if (paths.length === 0) return new Map();
  // In a process of its own: a network file system may hang.
  const args = ['--dereference', '--cached=always', '--printf=%n\\0%A %d:%i\\0', '--', ...new Set(paths)];
  const parts = (await runTool('stat', args).catch(() => undefined))?.out.split('\0');
  return parts && new Map(parts.flatMap((part, at) => (at % 2 === 1 ? [[parts[at - 1], part] as const] : [])));
}

/** Lists the volumes and data directories that a container mounts, and whether it may be writing to them. */
function mountsOf(listed: Docker.ContainerInfo): ForeignMount[] {
  const { Labels: labels, Mounts: mounts, State: state } = listed;
  const { directory, ...place } = placeInCompose(listed);
  const isWriter = ['running', 'paused', 'restarting'].includes(state) && labels?.[sharingLabel] !== 'true';
  return (mounts ?? [])
    .filter(({ Name, Source }) => Name || (Source && !isSystemPath(Source)))
    .map(({ Destination, Name, RW, Source }) => ({
      source: Name || normalizePath(Source),
      path: Source,
      use: { ...place, target: normalizePath(Destination) },
      directory,
      isWritable: RW,
      mayWrite: isWriter && RW,
    }));
}

/**
 * Returns a function that lists the containers that may write to a volume or path. It compares names and inodes, as a
 * symlink or a mount gives data another path. A directory above or below does not count: file managers mount those.
 */
async function findWriters(
  places: readonly DataPlace[],
  mounts: readonly ForeignMount[],
): Promise<(place: DataPlace) => string[]> {
  const written = mounts.filter(({ mayWrite }) => mayWrite);
  if (written.length === 0) return () => [];
  // Without inodes, the names are still compared.
  const inodes = await inodesOf([...places, ...written].map(({ path }) => path));
  return ({ path, source }) => {
    const inode = inodes?.get(path);
    // Only directories and regular files hold data.
    if (inode !== undefined && !/^[d-]/.test(inode)) return [];
    const matchingMounts = written.filter(
      (mount) => mount.source === source || (inode !== undefined && inodes?.get(mount.path) === inode),
    );
    return [...new Set(matchingMounts.map(({ use }) => use.container))].sort();
  };
}
