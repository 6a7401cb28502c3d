// Opens a path of this machine that a service names, although workloads and other users may change the directories on
// its way.
// Guarantees: each step starts at the open directory of the previous one, and the kernel follows no link. The caller
// gets the file that was checked, whatever its name leads to later. Opening reads nothing and never waits, also not for
// a FIFO.
import { constants, type Stats } from 'node:fs';
import { type FileHandle, mkdir, open, readFile, readlink, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { harmlessFiles, parseAccess } from '#plan/grants/host-access.ts';
import { normalizePath } from '#model/core/path.ts';
import { poolOfPath } from '#model/volumes/pool-paths.ts';
import { type Directory, isSystemDirectory, mayFollow } from '#plan/grants/symlinks.ts';
import { mayCreate } from '#plan/grants/new-directories.ts';
import { beyondCeiling } from '#plan/grants/node-policy.ts';
import { missingMountAbove, missingMountOf, readMounts } from '#platform/system/fstab.ts';
import { refused } from '#agent/core/policy.ts';

/** `policy.host_access`; undefined allows everything. */
export type Ceiling = readonly string[] | undefined;

/** What a service does with a path. */
export interface PathUse {
  kind: 'read' | 'write' | 'device';
  path: string;
  /** The field of `run` that names it, for messages. */
  field: string;
  /** Creates a missing path as a directory, as Docker does. */
  creates?: boolean;
}

/** An open file, directory, socket or device. */
export interface OpenPath {
  /** Where it was found, without links. Only for messages and comparisons: it may lead elsewhere by now. */
  real: string;
  /** A path below /proc that leads to it while it is open, also for tools that the agent runs. */
  held: string;
  stats: Stats;
  /** Whether the path that the service names passes only directories that no workload can change. */
  isFixed: boolean;
  /**
   * Whether only root and the agent's user can change the directories that this path passes. A container may run as
   * root.
   */
  isClosed: boolean;
}

type Step = Pick<OpenPath, 'real' | 'held' | 'stats'>;

/** O_PATH, which Node.js does not name. */
const withoutContent = 0o10_000_000;
const maxLinks = 40;
const othersMayWrite = 0o022;

/**
 * Opens a regular file in a directory that only root can replace, calls `use`, and closes it. Undefined if it is
 * anything else.
 */
export async function withRegularFile<T>(
  path: string | Buffer,
  use: (found: OpenPath) => Promise<T>,
): Promise<T | undefined> {
  await using handle = await open(path, withoutContent | constants.O_NOFOLLOW).catch(() => undefined);
  if (!handle) return undefined;
  const stats = await handle.stat();
  const held = `/proc/${process.pid}/fd/${handle.fd}`;
  return stats.isFile() ? await use({ real: String(path), held, stats, isFixed: false, isClosed: false }) : undefined;
}

/**
 * Opens a path, calls `use`, and closes it. Throws `policy_refused` if it leads beyond the ceiling, `mount_missing` if
 * its file system is not mounted, and `process_failed` if it is missing or passes a link that a workload or another
 * user may have made.
 */
export async function withHostPath<T>(
  asked: PathUse,
  ceiling: Ceiling,
  use: (found: OpenPath) => Promise<T>,
): Promise<T> {
  const handles: FileHandle[] = [];
  try {
    const found = await walk(asked, ceiling, handles).catch((error: Error) => {
      throw error instanceof PhotonError ? error : unreadable(asked, error);
    });
    await checkCeiling(asked, found.real, ceiling);
    return await use(found);
  } finally {
    await Promise.all(handles.map((handle) => handle.close()));
  }
}

/**
 * Opens a path one component at a time, and adds each open handle to `handles`. It follows a symlink only if no app or
 * other user could have made it, and creates missing directories if `asked.creates`. `held` is a path through an open
 * descriptor, and `real` the location without symlinks.
 */
async function walk(asked: PathUse, ceiling: Ceiling, handles: FileHandle[]): Promise<OpenPath> {
  const step = async (path: string, real: string): Promise<Step> => {
    const flags = withoutContent | constants.O_NOFOLLOW;
    // Only with O_DIRECTORY does the kernel mount a file system that is mounted on demand.
    const handle = await open(path, flags | constants.O_DIRECTORY).catch(() => open(path, flags));
    handles.push(handle);
    return { real, held: `/proc/${process.pid}/fd/${handle.fd}`, stats: await handle.stat() };
  };
  const mounts = await readMounts();
  const checkMount = async (real: string): Promise<void> => {
    const point = await missingMountAbove([normalizePath(asked.path), real], mounts);
    if (point !== undefined) throw mountMissing(asked, point);
  };
  const root = await step('/', '/');
  let current = root;
  let names = namesOf(asked.path);
  let links = 0;
  let isFixed = true;
  let isClosed = true;
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    const directory = directoryOf(current);
    isFixed &&= isSystemDirectory(directory);
    isClosed &&= directory.isClosed;
    const held = `${current.held}/${name}`;
    const real = join(current.real, name);
    const wholePath = join(real, ...names);
    const next = await step(held, real).catch(async (error: NodeJS.ErrnoException) => {
      await checkMount(wholePath);
      if (error.code !== 'ENOENT' || !asked.creates || !mayCreate(asked.path, wholePath)) throw error;
      await createDirectory(asked, ceiling, held, wholePath);
      return step(held, real);
    });
    if (next.stats.isSymbolicLink()) {
      const target = resolve(current.real, await readlink(held));
      const isTrusted = mayFollow(directory, target, asked.kind === 'read') || (await isDeviceLink(next.real, target));
      if (!isTrusted) throw untrustedLink(asked, next.real, join(target, ...names));
      if (++links > maxLinks) throw new Error('too many symbolic links');
      current = root;
      names = [...namesOf(target), ...names];
    } else current = next;
  }
  await checkMount(current.real);
  if (!isClosed && !current.stats.isDirectory()) await checkOnlyName(asked, current);
  return { ...current, isFixed, isClosed };
}

/**
 * Creates `held`, one directory on the way to `whole`. The kernel follows no link that has taken its name meanwhile.
 */
async function createDirectory({ field, path }: PathUse, ceiling: Ceiling, held: string, whole: string): Promise<void> {
  await checkCeiling({ kind: 'write', path, field }, whole, ceiling);
  await mkdir(held, { mode: 0o755 }).catch((cause: NodeJS.ErrnoException) => {
    if (cause.code === 'EEXIST') return;
    throw new PhotonError('process_failed', `${field}: could not create ${path}: ${cause.message.split(',')[0]}`, {
      next: `Create it on the node, or correct ${settingOf(field)}`,
      cause,
    });
  });
}

/** Throws `mount_missing` if a path lacks its mount. It is for paths that the agent does not open itself. */
export async function checkMounted(asked: Pick<PathUse, 'field' | 'path'>): Promise<void> {
  const point = await missingMountOf(asked.path);
  if (point !== undefined) throw mountMissing(asked, point);
}

function mountMissing({ field, path }: Pick<PathUse, 'field' | 'path'>, point: string): PhotonError {
  const pool = poolOfPath(point);
  const next =
    pool === undefined
      ? `Mount it on the node: mount ${point}. The agent then starts the app. If the mount is obsolete, remove it from /etc/fstab, or remove its unit`
      : advise`Connect the missing disk of the pool. The agent then starts the app. To see which one it is, or to unlock it, run as root on the node: ${commandFor('mountPool', { name: pool })}`;
  return new PhotonError('mount_missing', `${field}: ${path} is on ${point}, which is not mounted`, {
    next,
    facts: { path: point },
  });
}

function namesOf(path: string): string[] {
  return normalizePath(path).split('/').filter(Boolean);
}

function directoryOf({ real, stats }: Pick<OpenPath, 'real' | 'stats'>): Directory {
  return { path: real, isClosed: [0, process.getuid?.()].includes(stats.uid) && (stats.mode & othersMayWrite) === 0 };
}

/**
 * Throws if a file has a hard link, which another user may have made to a file of root. A container can't: they do not
 * cross mounts.
 */
async function checkOnlyName({ field, path }: PathUse, { held, real, stats }: Step): Promise<void> {
  // A link that was removed after the open no longer counts, but the kernel then marks its name as deleted.
  if (stats.nlink === 1 && (await readlink(held)) === real) return;
  throw new PhotonError(
    'process_failed',
    `${field}: ${path} has another name (a hard link), and other users can write to its directories`,
    {
      next: 'Replace it with a copy, or move it to a directory that only root can write to',
    },
  );
}

/**
 * Throws `policy_refused` unless `ceiling`, the node's `policy.host_access`, allows this access to the real path. The
 * policy may also name it by a trusted symlink, such as /var/run/docker.sock.
 */
async function checkCeiling({ kind, path }: PathUse, real: string, ceiling: Ceiling): Promise<void> {
  const needed = [`${kind}:${real}`];
  if (!ceiling || (kind === 'read' && harmlessFiles.includes(path)) || beyondCeiling(ceiling, needed) === undefined)
    return;
  const resolved = ceiling.map(async (entry) => {
    const { kind: allowed, value } = parseAccess(entry);
    if (!value.startsWith('/')) return entry;
    const use: PathUse = { kind: allowed === 'read' ? 'read' : 'write', path: value, field: 'policy.host_access' };
    return withHostPath(use, undefined, (found) => Promise.resolve(`${allowed}:${found.real}`)).catch(() => entry);
  });
  const value = beyondCeiling(await Promise.all(resolved), needed);
  if (value !== undefined) throw refused({ rule: 'host_access', value });
}

/** Returns `MAJOR:MINOR` of a device; undefined for other files. */
function deviceNumber(stats: Stats): string | undefined {
  if (!stats.isBlockDevice() && !stats.isCharacterDevice()) return undefined;
  const { rdev } = stats;
  return `${(rdev >>> 8) & 0xfff}:${(rdev & 0xff) | ((rdev >>> 12) & 0xfff00)}`;
}

async function hasLine(file: string, line: string): Promise<boolean> {
  return (await readFile(file, 'utf8').catch(() => '')).split('\n').includes(line);
}

/**
 * Checks whether the kernel has this device under this name. A container that may write to a directory can create any
 * device there.
 */
export async function isRealDevice({ real, stats }: Pick<OpenPath, 'real' | 'stats'>): Promise<boolean> {
  const number = deviceNumber(stats);
  const [, name] = /^\/dev\/(.+)$/.exec(real) ?? [];
  if (number === undefined || name === undefined) return false;
  const type = stats.isBlockDevice() ? 'block' : 'char';
  // The kernel lists tun only after its first use.
  if (!name.includes('/') || `${name} ${type} ${number}` === 'net/tun char 10:200') return true;
  return hasLine(`/sys/dev/${type}/${number}/uevent`, `DEVNAME=${name}`);
}

/** Checks whether udev has made this link for this device, as it does below /dev/serial/by-id. */
async function isDeviceLink(link: string, target: string): Promise<boolean> {
  const stats =
    link.startsWith('/dev/') && target.startsWith('/dev/') ? await stat(target).catch(() => undefined) : undefined;
  if (!stats || !(await isRealDevice({ real: target, stats }))) return false;
  return hasLine(
    `/run/udev/data/${stats.isBlockDevice() ? 'b' : 'c'}${deviceNumber(stats)}`,
    `S:${link.slice('/dev/'.length)}`,
  );
}

function untrustedLink({ field }: PathUse, link: string, real: string): PhotonError {
  return new PhotonError(
    'process_failed',
    `${field}: ${link} is a symbolic link that an app or another user may have made`,
    {
      next: `If you created the symlink, name the real path in the service: ${real}. Otherwise remove the link, and check the apps that can write there`,
    },
  );
}

/** Orders name their paths in words, such as `the target local`; all others are fields of `run`. */
function settingOf(field: string): string {
  return field.includes(' ') ? field : `run.${field}`;
}

function unreadable({ field, path }: PathUse, error: NodeJS.ErrnoException): PhotonError {
  const isMissing = error.code === 'ENOENT';
  // The message of the system ends with a path below /proc.
  const problem = isMissing ? 'does not exist on this node' : `can't be opened: ${error.message.split(',')[0]}`;
  return new PhotonError('process_failed', `${field}: ${path} ${problem}`, {
    next: `${isMissing ? 'Create' : 'Check'} it on the node, or correct ${settingOf(field)}`,
    cause: error,
  });
}
