// Confines a process: namespaces of its own for files, processes and IPC, with the machine's programs, its volumes and nothing else.
// Guarantees: the program starts only after every step has succeeded. A volume is the file that the agent has opened. The first process of
// the namespace is a shell of root, which the program cannot change: all its processes end with that shell.
import type { ChildProcess } from 'node:child_process';
import { closeSync, openSync, realpathSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { commandLine } from './command-line.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isWithin } from '#plan/grants/host-access.ts';
import { normalizePath } from '#model/core/path.ts';
import type { OpenVolume, ProcessSpec } from '#platform/ports.ts';
import { isAlive } from '#platform/system/procfs.ts';
import { systemClock } from '#platform/time/clock.ts';
import { type MachineFile, machineFiles } from './machine-files.ts';
import { systemCalls } from './socket-families.ts';

const devices = ['null', 'zero', 'full', 'random', 'urandom', 'tty'].map((name) => `/dev/${name}`);
const deviceLinks = { fd: '/proc/self/fd', stdin: 'fd/0', stdout: 'fd/1', stderr: 'fd/2', ptmx: 'pts/ptmx' };
/** Only root can enter it. */
const setup = '.setup';
const readOnly = 'ro,nosuid,nodev';
/** The script writes this to its standard error just before the program starts. */
export const doneLine = 'the program starts';
export const setupTimeoutMs = 60_000;

/** An expression for Perl: whether Landlock can close abstract sockets, which it can from its version 6 in Linux 6.12. */
export const hasSocketScopes = 'syscall(444, 0, 0, 1) >= 6';

/**
 * A program for Perl, which every Debian has, and which can make system calls that util-linux lacks. Abstract sockets belong to the network
 * and not to files; only Landlock closes them. It then runs its arguments.
 */
export const closeAbstractSockets = [
  'my ($create, $restrict, $scope) = (444, 446, pack("Q3", 0, 0, 1));',
  `!(${hasSocketScopes}) or syscall($restrict, syscall($create, $scope, 24, 0), 0) == 0`,
  'or die "could not close the abstract sockets of the machine: $!\\n";',
  'exec { $ARGV[0] } @ARGV; die "could not start $ARGV[0]: $!\\n";',
].join(' ');

/** Whether a process with these volumes sees a file that exists. */
export function isVisible(path: string, { volumes }: NonNullable<ProcessSpec['confinement']>): boolean {
  const listed = [...machineFiles().map((one) => one.path), ...volumes];
  const isListed = (one: string): boolean => listed.some((directory) => isWithin(one, directory));
  const real = realpathSync(path);
  const isInside = (directory: string): boolean =>
    statSync(directory, { throwIfNoEntry: false }) !== undefined && isWithin(real, realpathSync(directory));
  return isListed(normalizePath(path)) && listed.some(isInside);
}

/**
 * A shell script for the first process of new namespaces. It builds the root directory, runs its arguments, and exits with their code.
 * `place`: any directory without volumes; only the script sees a change there. Throws `process_failed` for a volume that it cannot mount.
 */
export function setupScript(place: string, opened: readonly OpenVolume[]): string {
  const files = machineFiles().filter(({ path }) => !opened.some((volume) => isWithin(path, volume.path)));
  const isShown = ({ kind, path, isReadOnly }: OpenVolume): boolean =>
    kind === 'file' && isReadOnly && files.some((one) => isWithin(path, one.path));
  const volumes = opened.filter((one) => !isShown(one)).sort((a, b) => a.path.length - b.path.length);
  for (const [at, volume] of volumes.entries()) refuseUnsafe(volume, [...files, ...volumes.slice(0, at)]);
  const table = [
    ...files.flatMap(rowsOf),
    ...devices.map((path) => [path, `.${path}`, 'none', 'bind']),
    ['devpts', 'dev/pts', 'devpts', 'newinstance,ptmxmode=666,mode=600,nosuid,noexec'],
    ['proc', 'proc', 'proc', 'nosuid,nodev,noexec'],
    ...volumes.map(({ isReadOnly, real }, at) => [real, `${setup}/${at}`, 'none', isReadOnly ? `bind,${readOnly}` : 'bind']),
  ];
  const steps = [
    'umask 022',
    commandLine(['mount', '-n', '-t', 'tmpfs', '-o', 'mode=755,nosuid,nodev', 'tmpfs', place]),
    commandLine(['cd', '-P', place]),
    'root=$PWD',
    ...mountPoints(files, volumes),
    `${commandLine(['printf', '%s\\n', ...table.map((row) => row.map(asField).join(' '))])} >${setup}/table`,
    `mount -n --no-canonicalize --all --fstab ${setup}/table`,
    ...volumes.flatMap(placeVolume),
    // After Debian 13, the program pivot_root is in a package that few machines have.
    commandLine(['perl', '-e', `syscall(${systemCalls().pivotRoot}, @ARGV) == 0 or die "pivot_root: $!\\n"`, '.', `${setup}/machine`]),
    `umount -n --no-canonicalize --lazy /${setup}/machine`,
  ];
  // The agent may have ended, and with it the reader of the last line.
  return ['set -e', '(', ...steps, ')', `( (echo ${doneLine} >&2) || :; exec "$@" 2>&1 )`, 'exit'].join('\n');
}

function refuseUnsafe({ kind, path }: OpenVolume, earlier: readonly { path: string }[]): void {
  if (path === '/')
    throw new PhotonError('process_failed', 'volumes: a confined process cannot get the whole file system', {
      next: 'List the directories that it needs, or set run.user',
    });
  // A shell can hold a directory against a swap for a link, but no file.
  const outer = kind === 'directory' ? undefined : earlier.find((one) => isWithin(path, one.path));
  if (outer)
    throw new PhotonError('process_failed', `volumes: ${path} is a single file below ${outer.path}, which the process sees already`, {
      next: `Use its directory as the volume: ${dirname(path)}`,
    });
}

/** Rows of fstab. A socket that is seen through an overlay is another one, without a listener. */
function rowsOf({ kind, path, real }: MachineFile): string[][] {
  if (kind === 'overlay') return [['overlay', `.${path}`, 'overlay', `${readOnly},lowerdir=${real}:${setup}/empty`]];
  return kind === 'link' ? [] : [[real, `.${path}`, 'none', `bind,${readOnly}`]];
}

function asField(text: string): string {
  return text.replaceAll(/[\t-\r \\#]/g, (sign) => `\\${sign.charCodeAt(0).toString(8).padStart(3, '0')}`);
}

/** Links come last, so that no step follows one out of the new root. */
function mountPoints(files: readonly MachineFile[], volumes: readonly OpenVolume[]): string[] {
  const points = [
    ...files,
    ...devices.map((path) => ({ path, kind: 'file' })),
    ...volumes.flatMap(({ kind, path }, at) => [path, `/${setup}/${at}`].map((one) => ({ path: one, kind }))),
  ].map(({ kind, path }) => ({ path: `.${path}`, kind, isDirectory: kind === 'directory' || kind === 'overlay' }));
  const directories = points.map(({ isDirectory, path }) => (isDirectory ? path : dirname(path)));
  const links = [
    ...files.filter(({ kind }) => kind === 'link').map(({ path, real }) => [real, `.${path}`]),
    ...Object.entries(deviceLinks).map(([name, target]) => [target, `dev/${name}`]),
  ];
  return [
    `mkdir -m 700 ${setup}`,
    'mkdir -p -m 1777 tmp var/tmp dev/shm',
    commandLine(['mkdir', '-p', 'proc', 'dev/pts', `${setup}/empty`, `${setup}/machine`, ...new Set(directories)]),
    ...points.filter(({ isDirectory, kind }) => !isDirectory && kind !== 'link').map(({ path }) => `: >${commandLine([path])}`),
    ...links.map((link) => commandLine(['ln', '-s', '-T', ...link])),
  ];
}

/** The kernel mounts no open file of another namespace. So the script mounts the path out of sight, and compares. */
function placeVolume({ held, kind, path }: OpenVolume, at: number): string[] {
  const fail = (problem: string): string => `{ ${commandLine(['printf', '%s\\n', `volumes: ${path} ${problem}`])} >&2; exit 1; }`;
  const bind = `mount -n --no-canonicalize --bind "$root/${setup}/${at}"`;
  const target = `"$root"${commandLine([path])}`;
  const steps = [
    `cd -P ${target} && [ "$PWD" = ${target} ] || ${fail('is a link inside of another directory of the process; name its real path')}`,
    `${bind} .`,
    'cd "$root"',
  ];
  return [
    `[ ${setup}/${at} -ef ${held} ] || ${fail('was replaced during the start')}`,
    ...(kind === 'directory' ? steps : [`${bind} ${target}`]),
  ];
}

/** Waits for the script, whose standard error is a pipe. Rejects with `process_failed` and its output if the program does not start. */
export async function confined({ stderr }: ChildProcess, name: string): Promise<void> {
  const giveUp = systemClock.deadline(setupTimeoutMs, () => stderr?.destroy(new Error('timed out')));
  let output = '';
  try {
    for await (const chunk of stderr?.setEncoding('utf8') ?? []) {
      output += chunk as string;
      if (output.split('\n').includes(doneLine)) return;
    }
  } catch (error) {
    output += (error as Error).message;
  } finally {
    giveUp();
  }
  throw confinementFailure(name, output);
}

/** The error for the output of a script that has not started its program. */
export function confinementFailure(name: string, output: string): PhotonError {
  const problem = output.trim().replaceAll(/\s+/g, ' ') || 'its helper was killed';
  return new PhotonError('process_failed', `could not confine process ${name}: ${problem}`, {
    next: "Check run.volumes, and that the agent may create namespaces and overlay mounts. Processes run unconfined with process.user in the agent's configuration",
  });
}

/** The open namespaces of a confined process. */
export interface Namespaces {
  /** Of `nsenter`. */
  flags: string[];
  close(): void;
}

/** Holds the namespaces of a process that the script has confined: its pid could be reused. Throws `process_failed` if it has ended. */
export function namespacesOf(pid: number, startTime: string): Namespaces {
  const descriptors: number[] = [];
  const close = (): void => {
    for (const descriptor of descriptors.splice(0)) closeSync(descriptor);
  };
  try {
    const flags = Object.entries({ mount: 'mnt', pid: 'pid_for_children', ipc: 'ipc' }).map(([flag, name]) => {
      descriptors.push(openSync(`/proc/${pid}/ns/${name}`, 'r'));
      return `--${flag}=/proc/${process.pid}/fd/${descriptors.at(-1)}`;
    });
    // Before its last steps, the script still has the machine's root.
    statSync(`/proc/${pid}/root/${setup}/table`);
    if (!isAlive(pid, startTime)) throw new Error('it has ended');
    return { flags, close };
  } catch (error) {
    close();
    throw new PhotonError('process_failed', 'could not start a command beside the app: it does not run, or is not confined yet', {
      cause: error,
    });
  }
}
