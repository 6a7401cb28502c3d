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
 * Returns why the container must not start with an old runc; undefined if it may. `paths`: others that runc resolves as
 * root, such as the working directory.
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
    const next: Placed<Mount>[] = [];
    for (const mount of level) {
      const found = await follow(mount, placed, files);
      if (typeof found === 'string') return `the mount at ${mount.target} ${found}`;
      if (found.place === '/') return `the mount at ${mount.target} leads into /`;
      const other = next.find((mount) => passes(mount, found) || passes(found, mount));
      if (other) return `a symlink leads the mounts at ${other.mount.target} and ${mount.target} into each other`;
      next.push({ ...found, mount });
    }
    placed.push(...next);
  }

  // Apps often work in a shared volume. Its symlinks can change after any check, so they are not read.
  const steady: ContainerFiles<Mount> = {
    linkAt: async (mount, path) => (mount && files.isShared(mount) ? undefined : files.linkAt(mount, path)),
    isShared: () => false,
  };
  for (const path of paths) {
    const found = await follow({ target: normalizePath(path), isGranted: false }, placed, steady);
    if (typeof found === 'string') return `${path} ${found}`;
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
    const found = await followUnmounted(target, linkAt);
    if (typeof found === 'string') return `${target} ${found}`;
    // There `follow` reads no links, as runc does not see them. Docker does.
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
  const found = await followUnmounted(target, linkAt);
  return typeof found === 'string' ? undefined : found.place;
}

function followUnmounted(
  target: string,
  linkAt: (path: string) => Promise<string | undefined>,
): Promise<Route | string> {
  return follow({ target, isGranted: false }, [], { linkAt: (_mount, path) => linkAt(path), isShared: () => false });
}

function passes({ way }: Route, { place }: Route): boolean {
  return way.some((path) => isWithin(path, place));
}

/** Returns where a mount ends up, or its problem. */
async function follow<Mount extends TargetMount>(
  mount: TargetMount,
  before: readonly Placed<Mount>[],
  files: ContainerFiles<Mount>,
): Promise<Route | string> {
  const names = mount.target.split('/');
  // runc resolves it both before and after links.
  if (names.includes('..')) return 'has .. in its path';
  const way: string[] = [];
  let place = '/';
  let links = 0;
  const isAllowed = (path: string): boolean => (mount.isGranted && links === 0) || !isRuntimePath(path);
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    const path = normalizePath(`${place}/${name}`);
    if (path !== '/dev' && !isAllowed(path)) return `leads into ${path}`;
    const outer = before.findLast((mount) => isWithin(path, mount.place));
    const inside = path.slice((outer?.place.length ?? 0) + 1);
    // runc has mounted its own file systems over those of the image.
    const isEntry = inside !== '' && (outer !== undefined || !/^\/(dev|proc|sys)(\/|$)/.test(path));
    // That of a joiner comes from its target, where it may be a directory with links.
    if (isEntry && outer && isNetworkFile(outer.mount.target)) return `is inside the file ${outer.mount.target}`;
    if (isEntry && outer && files.isShared(outer.mount))
      return `is inside the shared volume at ${outer.mount.target}, where another container can replace it with a symlink`;
    const link = isEntry ? await files.linkAt(outer?.mount, inside) : undefined;
    way.push(path);
    if (link === undefined) place = path;
    else if (++links > maxLinks) return 'has too many symlinks';
    else {
      names.unshift(...link.split('/'));
      if (link.startsWith('/')) place = '/';
    }
  }
  return isAllowed(place) ? { place, way } : `leads into ${place}`;
}
