// Decides how a writable volume gets the changed files of a repository or a template. Pure.
// Guarantees: replaces or removes only a file that has the content with which it was sent. Touches no file that the
// deployment does not change.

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
}

const maxKept = 3;

/** Returns the archives to keep after one has arrived. `isPrevious`: the volume got its files from that one. */
export function withArrival({ current, recent }: KeptArchives, sha256: string, isPrevious: boolean): KeptArchives {
  // If the node has received it before, it knows better whether the volume has got its files.
  const isCurrent = isPrevious && !recent.includes(sha256);
  return { current: isCurrent ? withFirst(sha256, current) : current, recent: withFirst(sha256, recent) };
}

/** Returns a list of kept archives with this one at its beginning, and without the oldest ones. */
export function withFirst(sha256: string, others: readonly string[]): string[] {
  return [...new Set([sha256, ...others])].slice(0, maxKept);
}
