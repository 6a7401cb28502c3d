// Runs programs of the node on the files of an app or of a git repository.
// bubblewrap can't do this: it follows an app's symlink to the place of a nested volume (ADR 59). Neither can the sandbox
// of systemd: it mounts only paths, and it shows the variables of a unit, such as the key of a repository, to all users.
// Guarantees: such a program sees only the machine's programs and the given directories, and opens no device there. So
// no symlink of an app or of a snapshot leads it to another file. It starts only after every step has succeeded.
import { existsSync, lstatSync, realpathSync } from 'node:fs';
import { embed } from '#model/core/embed.ts';
import { isolated } from '#agent/processes/isolated.ts';
import type { OpenCopy } from '#agent/volumes/orders/copies.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isWithin } from '#model/core/path.ts';
import { runProgram } from '#platform/system/exec.ts';

/** A directory that the caller holds open while a program starts. */
export interface OpenVolume {
  /** Where the program sees it; normalized. */
  path: string;
  /** Where it is on the machine, without links. */
  real: string;
  /** A path below /proc that leads to the open directory. */
  held: string;
  isReadOnly: boolean;
}

/** A directory, and where a program sees it. */
export interface Shown {
  path: string;
  open: <T>(use: (copy: OpenCopy) => Promise<T>) => Promise<T | undefined>;
}

/** Opens all these directories, and calls `use` while they are open. Throws `process_failed` if one is missing. */
export async function withOpen<T>(
  shown: readonly Shown[],
  isReadOnly: boolean,
  use: (opened: OpenVolume[]) => Promise<T>,
): Promise<T> {
  const [first, ...rest] = shown;
  if (!first) return use([]);
  const found = await first.open(async (copy) => {
    const own: OpenVolume = { ...copy, path: first.path, isReadOnly };
    // The array distinguishes a result that is undefined from a missing directory.
    return [await withOpen(rest, isReadOnly, (others) => use([own, ...others]))] as const;
  });
  if (found) return found[0];
  throw new PhotonError('process_failed', `the directory for ${first.path} has vanished`);
}

export interface Sandbox {
  shown: readonly Shown[];
  signal: AbortSignal;
}

/**
 * Runs a command without a network, and with write access to `shown`. Its input has the paths, each followed by a null
 * byte. Returns its output.
 */
export function runOnPaths(command: string[], paths: readonly string[], { shown, signal }: Sandbox): Promise<string> {
  const inside = ['env', '-i', 'PATH=/usr/bin:/bin', ...command];
  // An abort sends SIGTERM, which ends this shell, and so its isolated child.
  const shell = ['--pdeathsig=KILL', 'sh', '-c', '"$@"; exit', 'sh'];
  return withOpen(shown, false, (opened) => {
    const child = ['setpriv', ...isolated(['--net', '--ipc'], confined(opened, '/bin/sh', inside))];
    const input = paths.map((path) => `${path}\0`).join('');
    return runProgram('setpriv', [...shell, ...child], { input, signal });
  });
}

/** Runs a script once for each path, as `runOnPaths` does. Returns the failures. */
export async function runOnEach(
  script: string,
  paths: readonly string[],
  sandbox: Sandbox,
): Promise<{ path: string; error: string }[]> {
  if (paths.length === 0) return [];
  const report = `said=$(sh -ec "$0" sh "$1" 2>&1); printf '%s %.200s\\0' $? "$said"`;
  const output = await runOnPaths(['xargs', '-0', '-n', '1', 'sh', '-c', report, script], paths, sandbox);
  const results = output.split('\0').map((result) => result.split(/[\s\p{Cc}]+/u).filter(Boolean));
  return paths.flatMap((path, at) => {
    const [code, ...words] = results[at] ?? [];
    return code === '0' ? [] : [{ path, error: words.join(' ') || `exit code ${code}` }];
  });
}

/**
 * Without these, root can still read and write all files that it sees, and can't leave them. No mknod: a node can forge
 * a snapshot.
 */
const capabilities = '-all,+chown,+dac_override,+fowner,+fsetid,+setfcap';

const systemDirectories = ['/usr', '/bin', '/sbin', '/lib', '/lib64'];
const settings = ['ld.so.cache', 'alternatives', 'passwd', 'group', 'localtime'].map((name) => `/etc/${name}`);
const devices = ['null', 'zero', 'random', 'urandom'].map((name) => `/dev/${name}`);
/** Apps may keep data there, which root could read. */
const localDirectory = '/usr/local';

const sandboxScript = embed(import.meta, './sandbox.sh');

/** What differs for a program that needs no privileges. */
interface Guest {
  /** Absent in a user namespace, which has only one user. */
  uid: number | undefined;
  /** More files of the machine. */
  shown: readonly string[];
  /** Texts by path below /etc. All users of the machine can read them. */
  written: Readonly<Record<string, string>>;
}

/**
 * Returns a command that runs `command` in the sandbox, where it sees only `volumes`, the system's programs and the
 * executable `program`. It has no /proc, which would show the keys of a repository. With `guest`, it has no
 * capabilities. With `userNamespace`, it is root of that one.
 */
export function confined(
  volumes: readonly OpenVolume[],
  program: string,
  command: string[],
  { guest, userNamespace }: { guest?: Guest; userNamespace?: string | undefined } = {},
): string[] {
  const steps = [...machineSteps(program, guest), ...volumeSteps(volumes), ...symlinkSteps()].flat();
  if (userNamespace !== undefined) steps.push('users', userNamespace);

  const user = guest?.uid === undefined ? [] : [`--reuid=${guest.uid}`, `--regid=${guest.uid}`, '--clear-groups'];
  const privileges = ['--no-new-privs', `--bounding-set=${guest ? '-all' : capabilities}`, '--inh-caps=-all', ...user];

  // A disk that the machine unmounts must not stay in use.
  const namespace = ['unshare', '--mount', '--propagation=slave'];
  return [...namespace, 'sh', '-ec', sandboxScript, 'sh', ...steps, '--', 'setpriv', ...privileges, ...command];
}

/** A step of `sandbox.sh`, with its arguments. */
type Step = string[];

const show = (path: string): Step => ['show', path, realpathSync(path)];
const isSymlink = (path: string): boolean => lstatSync(path).isSymbolicLink();

/** Returns the steps that show the machine's programs, their settings, and harmless devices. */
function machineSteps(program: string, guest: Guest | undefined): Step[] {
  const { shown = [], written = {} } = guest ?? {};
  const system = systemDirectories.filter(existsSync);
  const isHidden = (path: string): boolean =>
    isWithin(path, localDirectory) || !system.some((directory) => isWithin(path, directory));
  const programFiles = [...new Set([program, realpathSync(program)])].filter(isHidden);
  const keptSettings = settings.filter((path) => !(path in written) && existsSync(path));

  return [
    ...system.filter((path) => !isSymlink(path)).map(show),
    ['hide', localDirectory],
    ...[...keptSettings, ...programFiles, ...shown].map(show),
    ...Object.entries(written).map(([path, text]) => ['write', path, text]),
    ...devices.map((path) => ['device', path]),
  ];
}

/** Returns the steps that show the volumes, the outer ones first. */
function volumeSteps(volumes: readonly OpenVolume[]): Step[] {
  const sorted = volumes
    .toSorted((a, b) => a.path.length - b.path.length)
    .map((volume, at) => ({ ...volume, aside: `/.setup/${at}` }));

  return [
    // Before the first volume and the first symlink, so that these steps follow none of their symlinks.
    ...sorted.flatMap(({ path, aside }) => [path, aside]).map((path) => ['mkdir', path]),
    ...sorted.map(({ path, real, held, aside, isReadOnly }) => [
      'volume',
      path,
      real,
      held,
      aside,
      isReadOnly ? 'ro' : 'rw',
    ]),
  ];
}

/** Returns the steps for the system directories that are symlinks, such as /bin. */
function symlinkSteps(): Step[] {
  return systemDirectories.filter((path) => existsSync(path) && isSymlink(path)).map((path) => ['symlink', path]);
}
