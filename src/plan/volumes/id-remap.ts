// Docker's userns-remap: the users of containers have other ids on the machine, and so have their files.
import type { Run } from '#model/core/generated.ts';

/** The ids that root in a container has on the machine. Those of the other users and groups follow them. */
export interface IdRemap {
  uid: number;
  gid: number;
}

/** How many users, and how many groups, Docker gives to containers by default. */
const remappedIds = 65_536;

/** Checks whether Docker has any remapping, by its response to `GET /info`. */
export const hasUsernsRemap = (info: { SecurityOptions?: string[] }): boolean =>
  info.SecurityOptions?.includes('name=userns') === true;

/** Returns a setting of a container that needs rights or namespaces of the machine, which a remapped one can't have. */
export function settingAgainstRemap(run: Pick<Run, 'ipc' | 'network' | 'pid' | 'privileged'>): string | undefined {
  if (run.privileged) return 'run.privileged';
  const shared = (['network', 'pid', 'ipc'] as const).find((field) => run[field] === 'host');
  return shared && `run.${shared}: host`;
}

/**
 * Returns the remapping from Docker's response to `GET /info`, whose data directory then ends with the ids of root.
 * Returns undefined without one, and if root becomes a login user: the other ids then do not follow it.
 */
export function idRemapOf(info: { DockerRootDir?: string; SecurityOptions?: string[] }): IdRemap | undefined {
  if (!hasUsernsRemap(info)) return undefined;
  const [, uid = 0, gid = 0] = (/\/(\d+)\.(\d+)$/.exec(info.DockerRootDir ?? '') ?? []).map(Number);
  return uid >= remappedIds && gid >= remappedIds ? { uid, gid } : undefined;
}

const isInRange = (root: number, id: number): boolean => id >= root && id < root + remappedIds;

/** Checks whether a user of the machine is one of the containers. */
export const isRemappedUser = (remap: IdRemap, uid: number): boolean => isInRange(remap.uid, uid);

/**
 * Returns the ids that containers see as those of this owner of a file. An id that no container can have becomes that
 * of root.
 */
export function remappedOwner(remap: IdRemap, owner: IdRemap): IdRemap {
  const shift = (root: number, id: number): number => {
    if (isInRange(root, id)) return id;
    return id < remappedIds ? root + id : root;
  };
  return { uid: shift(remap.uid, owner.uid), gid: shift(remap.gid, owner.gid) };
}

/**
 * Checks whether the permissions of a file let any user of the containers write. `acl`: what `getfacl --numeric`
 * prints.
 */
export function letsContainersWrite(remap: IdRemap, { gid, mode, uid }: IdRemap & { mode: number }, acl = ''): boolean {
  if (isRemappedUser(remap, uid) || (mode & 0o002) !== 0) return true;
  // With an ACL, this bit is the mask of all its entries.
  if ((mode & 0o020) === 0) return false;

  const writers = acl.matchAll(/^(user|group):(\d+):.w/gm);
  return (
    isInRange(remap.gid, gid) ||
    writers.some(([, kind, id]) => isInRange(kind === 'user' ? remap.uid : remap.gid, Number(id)))
  );
}

/**
 * Returns a uid_map or gid_map in which the ids of containers, from `root` on, change places with the machine's first
 * ones. It has all the `total` ids of the machine, so that its root can use every file, and no owner is lost.
 */
export function swappedIdMap(root: number, total: number): string {
  const end = root + remappedIds;
  const ranges = [
    { inside: 0, outside: root, count: remappedIds },
    { inside: remappedIds, outside: remappedIds, count: root - remappedIds },
    { inside: root, outside: 0, count: remappedIds },
    { inside: end, outside: end, count: total - end },
  ];
  return ranges
    .filter(({ count }) => count > 0)
    .map(({ inside, outside, count }) => `${inside} ${outside} ${count}\n`)
    .join('');
}
