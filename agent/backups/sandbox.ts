// Runs programs of the node on the files of an app or of a git repository.
// The sandbox of systemd can't do this: it mounts only paths, in which an app may swap
// a link, and it shows the variables of a unit, such as the key of a repository, to all users.
// Guarantees: such a program sees only the machine's programs and the given directories, and opens no device there. So
// no symlink of an app or of a snapshot leads it to another file. It starts only after every step has succeeded.
import { realpathSync, lstatSync, statSync } from 'node:fs';
import { killedFirst } from '#model/apps/oom-score.ts';
import { commandLine } from '#agent/processes/command-line.ts';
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
  open<T>(use: (copy: OpenCopy) => Promise<T>): Promise<T | undefined>;
}

/** Calls `use` while all these directories are open. Throws `process_failed` if one is missing. */
export async function withOpen<T>(
  shown: readonly Shown[],
  isReadOnly: boolean,
  use: (opened: OpenVolume[]) => Promise<T>,
): Promise<T> {
  const [first, ...rest] = shown;
  if (!first) return use([]);
  const found = await first.open(async (copy) => {
    const own: OpenVolume = { ...copy, path: first.path, isReadOnly };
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
  // unshare ignores SIGTERM, so it ends with a shell.
  const isolate = 'setpriv --pdeathsig=KILL unshare --net --ipc --pid --kill-child "$@"; exit';
  const starter = ['--pdeathsig=KILL', ...killedFirst, 'sh', '-c', isolate, 'sh'];
  return withOpen(shown, false, (opened) =>
    runProgram('setpriv', [...starter, ...confined(opened, '/bin/sh', inside)], {
      input: paths.map((path) => `${path}\0`).join(''),
      signal,
    }),
  );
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
/** Any directory without volumes: only the sandbox sees a change there. */
const root = '/sys';
const readOnly = 'bind,ro,nosuid,nodev';

const mount = (options: string, source: string, target: string): string =>
  commandLine(['mount', '-n', '--no-canonicalize', '-o', options, source, root + target]);

/** What differs for a program that needs no privileges. */
interface Guest {
  /** Absent in a user namespace, which has only one user. */
  uid: number | undefined;
  /** More files of the machine. */
  shown: readonly string[];
  /** Texts by path below /etc. All users of the machine can read them. */
  written: Readonly<Record<string, string>>;
}

/** Returns a command that runs `command` in the sandbox. It has no /proc, which would show the keys of a repository. */
export function confined(volumes: readonly OpenVolume[], program: string, command: string[], guest?: Guest): string[] {
  const { shown = [], uid, written = {} } = guest ?? {};
  const user = uid === undefined ? '' : ` --reuid=${uid} --regid=${uid} --clear-groups`;
  const system = systemDirectories.filter((path) => statSync(path, { throwIfNoEntry: false }));
  const links = system.filter((path) => lstatSync(path).isSymbolicLink());
  const isHidden = (path: string): boolean =>
    isWithin(path, localDirectory) || !system.some((directory) => isWithin(path, directory));
  const ofProgram = [...new Set([program, realpathSync(program)])].filter(isHidden);
  const files = [
    ...settings.filter((path) => !(path in written) && statSync(path, { throwIfNoEntry: false })),
    ...ofProgram,
    ...shown,
  ];
  const steps = [
    'umask 022',
    `mount -n -t tmpfs -o mode=755,nosuid,nodev tmpfs ${root}`,
    `mkdir -m 1777 ${root}/tmp`,
    ...system.flatMap((path) => (links.includes(path) ? [] : show(path, readOnly))),
    `[ ! -d ${root}${localDirectory} ] || mount -n -t tmpfs -o mode=755 tmpfs ${root}${localDirectory}`,
    ...files.flatMap((path) => show(path, readOnly)),
    ...Object.entries(written).map(([path, text]) => `${commandLine(['printf', '%s', text])} >${root}${path}`),
    ...devices.flatMap((path) => show(path, 'bind')),
    // Before the first volume and the first link, so that this step follows none of their links.
    commandLine([
      'mkdir',
      '-p',
      `${root}/.setup`,
      ...volumes.flatMap(({ path }, at) => [root + path, `${root}/.setup/${at}`]),
    ]),
    ...volumes.toSorted((a, b) => a.path.length - b.path.length).flatMap(placeVolume),
    ...links.map((path) => `cp -P ${path} ${root}`),
    `exec chroot ${root} setpriv --no-new-privs --bounding-set=${guest ? '-all' : capabilities} --inh-caps=-all${user} "$@"`,
  ];
  // A disk that the machine unmounts must not stay in use.
  return [
    'unshare',
    '--mount',
    '--propagation=slave',
    'sh',
    '-ec',
    `PATH=$PATH:/usr/sbin:/sbin\n${steps.join('\n')}`,
    'sh',
    ...command,
  ];
}

/** Returns the steps that show a file or directory of the machine at its own path. */
function show(path: string, options: string): string[] {
  const create = statSync(path).isDirectory() ? ['mkdir', '-p'] : ['install', '-D', '/dev/null'];
  return [commandLine([...create, root + path]), mount(options, realpathSync(path), path)];
}

/**
 * Returns the steps that show a volume. The kernel mounts no open file of another namespace, so they mount its path
 * aside, and compare.
 */
function placeVolume({ held, isReadOnly, path, real }: OpenVolume, at: number): string[] {
  const fail = (problem: string): string =>
    `{ ${commandLine(['printf', '%s\\n', `${path} ${problem}`])} >&2; exit 1; }`;
  const aside = `/.setup/${at}`;
  const target = commandLine([root + path]);
  return [
    mount(isReadOnly ? readOnly : 'bind,nosuid,nodev', real, aside),
    `[ ${root}${aside} -ef ${commandLine([held])} ] || ${fail('was replaced during the start')}`,
    `cd -P ${target} && [ "$PWD" = ${target} ] || ${fail('is a link inside of another directory')}`,
    `mount -n --no-canonicalize --bind ${root}${aside} .`,
  ];
}
