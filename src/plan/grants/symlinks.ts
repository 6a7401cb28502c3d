// Decides which symbolic links the agent follows on the way to a path that a service names. Pure.
// Guarantees: a link is followed only if its author gains nothing by it. The link's owner proves nothing, because a
// container's root creates links that root owns.
import { isWithin } from '#model/core/path.ts';

/** A directory on the way to a path. */
export interface Directory {
  /** Without links. */
  path: string;
  /** Whether only root and the agent's user can change its entries. */
  isClosed: boolean;
}

/**
 * A workload that may write to one of these has full control of the machine anyway. Their subdirectories do not count.
 */
const systemDirectories = ['/', '/dev', '/etc', '/run', '/usr', '/usr/lib', '/var', '/var/lib'];

/** Where distributions keep the harmless files. */
const publicDirectories = ['/usr/share/zoneinfo', '/etc/pki/ca-trust/extracted', '/etc/ca-certificates/extracted'];

/** Checks whether no workload and no other user can replace an entry of this directory. */
export function isSystemDirectory({ isClosed, path }: Directory): boolean {
  return isClosed && systemDirectories.includes(path);
}

/**
 * Decides whether to follow a symlink in `directory` to `target`, an absolute path without `..`. Each further one is
 * decided alone.
 */
export function mayFollow(directory: Directory, target: string, isReadOnly: boolean): boolean {
  if (!directory.isClosed) return false;
  // The author of a link that stays below its directory could also rename the target.
  if (isSystemDirectory(directory) || isWithin(target, directory.path)) return true;
  return isReadOnly && publicDirectories.some((directory) => isWithin(target, directory));
}
