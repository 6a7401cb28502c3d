// Decides whether an old runc may mount what a container has (ADR 14), and whether Docker may read its users. Pure: the
// caller reads the links.
// Guarantees: follows links as runc does, through the container's own files and the mounts that come before. Accepts
// only targets that stay outside of /dev, /proc and /sys, where runc uses files as root, and that no running container
// can replace meanwhile.
import { isNetworkFile } from '#model/apps/joins.ts';
import { isRuntimePath, isWithin, normalizePath } from '#model/core/path.ts';

/** Anything that Docker mounts in a container. */
export interface TargetMount {
  /** As Docker has it; that of an image's volume may be relative. */
  target: string;
  /** Whether it is a path of the machine. Its target is then a part of a grant. */
  isGranted: boolean;
}

/**
 * What the decision needs to know of a container. `path` is relative to the mount, and has no link before its last
 * name.
 */
export interface ContainerFiles<Mount> {
  /**
   * Returns the target of a symlink; undefined for anything else. Without a mount, the path is in the container's own
   * files.
   */
  linkAt(mount: Mount | undefined, path: string): Promise<string | undefined>;
  /** Checks whether another container may be able to write to this mount. */
  isShared(mount: Mount): boolean;
}

interface Route {
  /** Where a path leads, without links. */
  place: string;
  /** Each path that runc looks at on the way there. */
  way: string[];
}

interface Placed<Mount> extends Route {
  mount: Mount;
}

const maxLinks = 40;

export const userFiles = ['/etc/passwd', '/etc/group'];

/**
 * Returns why a container must not start with an old runc; undefined if it may. It resolves each mount target through
 * symlinks, in Docker's order, and refuses one that is unsafe or depends on that order. `paths`: others that runc
 * resolves as root, such as the working directory.
 */
export async function targetProblem<Mount extends TargetMount>(
  mounts: readonly Mount[],
  files: ContainerFiles<Mount>,
  paths: readonly string[] = [],
): Promise<string | undefined> {
  for (const name of ['dev', 'proc', 'sys'])
    if ((await files.linkAt(undefined, name)) !== undefined) return `/${name} is a link`;
  const placed: Placed<Mount>[] = [];
  // Docker sorts mounts by the depth of their targets, and leaves the order open within one depth.
  const levels = Map.groupBy(
    mounts,
    ({ target }) => (target.startsWith('/') ? normalizePath(target) : target).split('/').length,
  );
  for (const [, level] of [...levels].sort(([a], [b]) => a - b)) {
    const placedInLevel: Placed<Mount>[] = [];
    for (const mount of level) {
      const resolved = await resolveTarget(mount, placed, files);
      if (typeof resolved === 'string') return `the mount at ${mount.target} ${resolved}`;
      if (resolved.place === '/') return `the mount at ${mount.target} leads into /`;
      const overlapping = placedInLevel.find(
        (mount) => passesThrough(mount, resolved) || passesThrough(resolved, mount),
      );
      if (overlapping)
        return `a symlink leads the mounts at ${overlapping.mount.target} and ${mount.target} into each other`;
      placedInLevel.push({ ...resolved, mount });
    }
    placed.push(...placedInLevel);
  }

  // Apps often work in a shared volume. Its symlinks can change after any check, so they are not read.
  const withoutSharedLinks: ContainerFiles<Mount> = {
    linkAt: async (mount, path) => (mount && files.isShared(mount) ? undefined : files.linkAt(mount, path)),
    isShared: () => false,
  };
  for (const path of paths) {
    const resolved = await resolveTarget({ target: normalizePath(path), isGranted: false }, placed, withoutSharedLinks);
    if (typeof resolved === 'string') return `${path} ${resolved}`;
  }
  return undefined;
}

/**
 * Returns why Docker must not open /etc/passwd or /etc/group of a stopped container, as it does as root at each start;
 * undefined if it may. `isHarmless`: whether nothing is at this path, which has no link, or a small regular file.
 */
export async function userFileProblem(
  linkAt: (path: string) => Promise<string | undefined>,
  isHarmless: (path: string) => Promise<boolean>,
): Promise<string | undefined> {
  for (const target of userFiles) {
    const found = await resolveWithoutMounts(target, linkAt);
    if (typeof found === 'string') return `${target} ${found}`;
    // `resolveTarget` reads no links below /dev, as runc does not see them. Docker does.
    if (found.way.some((path) => isWithin(path, '/dev'))) return `${target} leads into /dev`;
    if (!(await isHarmless(found.place))) return `${target} is not a regular file of a usual size`;
  }
  return undefined;
}

/**
 * Returns why a container's copy of /etc would not be the first mount there; undefined if it is. Docker may mount any
 * top-level target before it, and the app would then write its data to the copy.
 */
export async function etcCopyProblem(
  mounts: readonly TargetMount[],
  linkAt: (path: string) => Promise<string | undefined>,
): Promise<string | undefined> {
  if ((await linkAt('etc')) !== undefined) return '/etc is a symlink';
  for (const target of mounts.map((mount) => normalizePath(mount.target))) {
    if (target === '/etc' || target.lastIndexOf('/') > 0) continue;
    const place = await placeOf(target, linkAt);
    if (place !== undefined && isWithin(place, '/etc')) return `${target} is a symlink to ${place}`;
  }
  return undefined;
}

/** Returns where a path leads in a container's own files; undefined if it leaves them. */
export async function placeOf(
  target: string,
  linkAt: (path: string) => Promise<string | undefined>,
): Promise<string | undefined> {
  const found = await resolveWithoutMounts(target, linkAt);
  return typeof found === 'string' ? undefined : found.place;
}

function resolveWithoutMounts(
  target: string,
  linkAt: (path: string) => Promise<string | undefined>,
): Promise<Route | string> {
  return resolveTarget({ target, isGranted: false }, [], {
    linkAt: (_mount, path) => linkAt(path),
    isShared: () => false,
  });
}

/** Checks whether the first route visits the place where the second one ends, or a path below it. */
function passesThrough({ way }: Route, { place }: Route): boolean {
  return way.some((path) => isWithin(path, place));
}

/**
 * Resolves the target of a mount as runc does: name by name, through symlinks and the mounts before it. Returns where
 * it ends and the paths that it visited, or a text that says why it is unsafe.
 */
async function resolveTarget<Mount extends TargetMount>(
  mount: TargetMount,
  earlierMounts: readonly Placed<Mount>[],
  files: ContainerFiles<Mount>,
): Promise<Route | string> {
  const names = mount.target.split('/');
  // runc resolves it both before and after links.
  if (names.includes('..')) return 'has .. in its path';
  const way: string[] = [];
  let place = '/';
  let linkCount = 0;
  // Only a granted target that follows no symlink may be among the paths that runc itself uses.
  const isAllowed = (path: string): boolean => (mount.isGranted && linkCount === 0) || !isRuntimePath(path);
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    const path = normalizePath(`${place}/${name}`);
    if (path !== '/dev' && !isAllowed(path)) return `leads into ${path}`;
    const enclosing = earlierMounts.findLast((mount) => isWithin(path, mount.place));
    const relativePath = path.slice((enclosing?.place.length ?? 0) + 1);
    // runc has mounted its own file systems over those of the image.
    const mayBeSymlink = relativePath !== '' && (enclosing !== undefined || !/^\/(dev|proc|sys)(\/|$)/.test(path));
    // A joiner gets its network files from the container that it joins, where one may be a directory with links.
    if (mayBeSymlink && enclosing && isNetworkFile(enclosing.mount.target))
      return `is inside the file ${enclosing.mount.target}`;
    if (mayBeSymlink && enclosing && files.isShared(enclosing.mount))
      return `is inside the shared volume at ${enclosing.mount.target}, where another container can replace it with a symlink`;
    const link = mayBeSymlink ? await files.linkAt(enclosing?.mount, relativePath) : undefined;
    way.push(path);
    if (link === undefined) place = path;
    else if (++linkCount > maxLinks) return 'has too many symlinks';
    else {
      names.unshift(...link.split('/'));
      if (link.startsWith('/')) place = '/';
    }
  }
  return isAllowed(place) ? { place, way } : `leads into ${place}`;
}
