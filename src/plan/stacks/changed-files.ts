// Decides how a writable volume gets the changed files of a repository or a template. Pure.
// Guarantees: replaces or removes only a file that has the content with which it was sent. Touches no file that the
// deployment does not change. A service whose record has not changed changes no file.
import type { Service, ServiceInstance } from '#model/core/generated.ts';
import { desiredOf } from '#model/apps/defaults.ts';

/** A file, a symlink or a directory of an archive. */
export interface SentEntry {
  /** `directoryId`, or else its kind with the hash of its content. */
  id: string;
  mode: number;
  size: number;
}

/** By relative path. Each directory above an entry is an entry too. */
export type SentFiles = ReadonlyMap<string, SentEntry>;

export const directoryId = 'directory';

/** `previous`: the archives whose files the volume may have. There are several after an interrupted update. */
export interface FileVersions {
  previous: readonly SentFiles[];
  desired: SentFiles;
}

/** What to do in a volume. Each list has relative paths. */
export interface FileUpdate {
  /** A directory comes after its entries. */
  remove: string[];
  /** A directory comes before its entries. They replace what is there. */
  write: string[];
  /** The deployment changes them, but the app has done so too. */
  kept: string[];
}

/** Returns the directory of a relative path; an empty text for the top. */
export const parentOf = (path: string): string => path.slice(0, Math.max(0, path.lastIndexOf('/')));

/** Returns the paths that a deployment changes, and the directories that they need. A directory comes first. */
export function changedPaths({ desired, previous }: FileVersions): string[] {
  const changed = new Set(previous.length === 0 ? desired.keys() : []);
  for (const files of previous)
    for (const path of [...files.keys(), ...desired.keys()]) {
      const before = files.get(path);
      const after = desired.get(path);
      if (before?.id !== after?.id || before?.mode !== after?.mode) changed.add(path);
    }

  // The loop also visits the paths that it adds.
  for (const path of changed) if (desired.has(path) && parentOf(path) !== '') changed.add(parentOf(path));
  return [...changed].sort();
}

/** Plans an update. `found`: the id of what the volume has at each of `changedPaths`, unless that is missing. */
export function planFileUpdate(versions: FileVersions, found: ReadonlyMap<string, string>): FileUpdate {
  const update: FileUpdate = { remove: [], write: [], kept: [] };
  const blocked = new Set<string>();
  for (const path of changedPaths(versions)) {
    const actual = found.get(path);
    const desired = versions.desired.get(path);
    const isAsSent = actual !== undefined && versions.previous.some((files) => files.get(path)?.id === actual);

    if (!desired) {
      if (isAsSent) update.remove.push(path);
    } else if (blocked.has(parentOf(path))) {
      blocked.add(path);
    } else if (actual === desired.id) {
      if (actual !== directoryId && changesMode(versions, path)) update.write.push(path);
    } else if (actual === undefined || isAsSent) {
      update.write.push(path);
    } else {
      update.kept.push(path);
      blocked.add(path);
    }
  }
  update.remove.reverse();
  return update;
}

/** Checks whether a deployment changes the mode of a file. Otherwise the mode that the app has given it stays. */
export function changesMode({ desired, previous }: FileVersions, path: string): boolean {
  return previous.some((files) => files.has(path) && files.get(path)?.mode !== desired.get(path)?.mode);
}

/** The archives that a node keeps for one volume, by their SHA-256. */
export interface KeptArchives {
  /** Those whose files the volume may have. */
  current: string[];
  /** The last ones that have arrived, for the next container and for rollbacks. The newest is first. */
  recent: string[];
  /** The one from which this node has filled the volume. It is not kept. */
  filled?: string;
  /** By service: the one that its last container had. It is empty during an update. */
  started?: Record<string, string>;
  /** The first paths that the last update has left as the app had changed them. */
  conflicts?: string[];
}

/** Checks whether the node has the file of an archive. */
export function hasArchive({ current, recent }: KeptArchives, sha256: string): boolean {
  return current.includes(sha256) || recent.includes(sha256);
}

/** The volume of a container that is about to be created. `needsUpdate`: its mount has `previous_content`. */
export interface StartingMount {
  service: string;
  content: string;
  needsUpdate: boolean;
}

/**
 * Decides whether a volume gets the files of a mount, or the container waits for them, or starts as the volume is.
 * `unchanged`: the last container of this service had them too, so another service may have brought newer ones.
 */
export function stepBeforeStart(
  archives: KeptArchives,
  { content, needsUpdate, service }: StartingMount,
): 'unchanged' | 'start' | 'update' | 'wait' {
  const { recent, started = {} } = archives;
  if (started[service] === content) return 'unchanged';

  // A service is unknown if it is new, or if the volume was moved or restored together with its files.
  const isKnown = Object.hasOwn(started, service);
  if (!hasArchive(archives, content)) return isKnown && needsUpdate ? 'wait' : 'start';
  return isKnown || needsUpdate || recent[0] === content ? 'update' : 'start';
}

/** Returns the paths that lack the change of an archive; undefined if the volume has not got that archive at all. */
export function unappliedPaths(
  { conflicts = [], current, filled }: KeptArchives,
  sha256: string,
): string[] | undefined {
  const applied = current.length > 0 ? current.join() : filled;
  return applied === sha256 ? conflicts : undefined;
}

const maxKept = 3;

/** Returns the archives to keep after one has arrived. `isPrevious`: the volume got its files from that one. */
export function withArrival(archives: KeptArchives, sha256: string, isPrevious: boolean): KeptArchives {
  const { current, recent, started = {} } = archives;
  // The controller also sends a change that the volume has already, if an instance waits for any files.
  const running = new Set(Object.values(started));
  if (!isPrevious && running.size === 1 && running.has(sha256))
    return { ...archives, current: [sha256], recent: withFirst(sha256, recent) };

  // If the node has received it before, it knows better whether the volume has got its files.
  const isCurrent = isPrevious && !recent.includes(sha256);
  return { ...archives, current: isCurrent ? withFirst(sha256, current) : current, recent: withFirst(sha256, recent) };
}

/** Returns a list of kept archives with this one at its beginning, and without the oldest ones. */
export function withFirst(sha256: string, others: readonly string[]): string[] {
  return [...new Set([sha256, ...others])].slice(0, maxKept);
}

/**
 * Returns the archive that a change replaces, and those that earlier changes have replaced before it.
 * `deployed`: the services of all deployments of the stack.
 */
export function replacedArchives(deployed: readonly Service[], volume: string, previous: string): string[] {
  const mounts = deployed.flatMap(({ run }) => run?.volumes ?? []).filter(({ source }) => source === volume);
  const archives = new Set([previous]);
  // The loop also visits the archives that it adds.
  for (const sha256 of archives)
    for (const { content, previous_content: replaced } of mounts)
      if (content === sha256 && replaced !== undefined) archives.add(replaced);
  return [...archives];
}

/** A volume whose files a deployment has changed, and the nodes on which an app runs with it. */
export interface UpdatedVolume {
  volume: string;
  sha256: string;
  /** The relative path of the compose file. */
  name: string;
  isFile: boolean;
  nodes: string[];
  /** An earlier deployment has brought the change, and has not succeeded. The volume may have moved since. */
  isRepeated: boolean;
}

/**
 * Returns the volumes that must have got changed files. `previous`: the services before the deployment. `succeeded`:
 * those of the last deployment that has succeeded.
 */
export function findUpdatedVolumes(
  desired: readonly Service[],
  { previous, succeeded }: { previous: readonly Service[]; succeeded: readonly Service[] },
  instances: readonly ServiceInstance[],
): UpdatedVolume[] {
  const hasOtherFiles = (services: readonly Service[], volume: string, sha256: string): boolean =>
    services.some(({ run }) => run?.volumes?.some(({ content, source }) => source === volume && content !== sha256));
  const ready = instances.filter((instance) => instance.state === 'ready' && desiredOf(instance) === 'running');

  const updated = new Map<string, UpdatedVolume>();
  // A run of a job may have begun before the deployment.
  for (const service of desired.filter(({ kind }) => kind !== 'job'))
    for (const { content: sha256, file, origin = '', previous_content, source: volume } of service.run?.volumes ?? []) {
      if (sha256 === undefined || previous_content === undefined) continue;
      const isRepeated = !hasOtherFiles(previous, volume, sha256);
      if (isRepeated && !hasOtherFiles(succeeded, volume, sha256)) continue;

      const own = ready.filter((instance) => instance.service === service.name).map(({ node_id: id }) => id);
      const nodes = [...new Set([...(updated.get(volume)?.nodes ?? []), ...own])];
      updated.set(volume, {
        volume,
        sha256,
        name: origin.slice(origin.indexOf(':') + 1),
        isFile: file === true,
        nodes,
        isRepeated,
      });
    }
  return [...updated.values()];
}
