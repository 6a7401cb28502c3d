// Finds and ends everything that a test run has started outside its own process, even if the run is killed.
// Guarantees: the owner of a run is identified by its pid and start time. Each directory has its owner in a file; each
// process has the owner or the directory in its environment. Processes without either are never ended. When the owner
// ends, a guard process removes everything that is left. If the guard was killed too, the next run does so.
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { appendFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isAlive, kernelProcess, processesNaming } from '#platform/system/procfs.ts';

/** Prefixes of directory names, by kind. */
export const kinds = {
  run: 'photoncloud-run-',
  docker: 'photoncloud-docker-',
  machine: 'photoncloud-machine-',
  net: 'photoncloud-net-',
} as const;

const ownerVariable = 'PHOTONCLOUD_OWNER';
/** startProgram, a private Docker engine, agents and `photoncloud-ctl cluster dev` set these for all their children. */
const directoryVariables = ['PHOTONCLOUD_SCRATCH', 'PHOTONCLOUD_PROCESS', 'PHOTONCLOUD_DEV'];
const removeProgram = join(import.meta.dirname, '../../e2e/remove-abandoned.ts');

const self = `${process.pid} ${kernelProcess(process.pid)?.startTime}`;

export function isRunning(owner: string): boolean {
  const [pid, startTime = ''] = owner.split(' ');
  return isAlive(Number(pid), startTime);
}

/**
 * Waits until its input ends, which happens when this process ends. The grep avoids a start of Node.js if nothing is
 * left.
 */
const guardScript =
  'cat >/dev/null; grep -qsaF "$1" /proc/[0-9]*/environ "$TMPDIR"/photoncloud-*/owner && exec "$2" "$3" "$1"';
let guarded = false;

/** Marks all later children with this process as their owner, and starts the guard that ends them. */
export function guardChildren(): void {
  if (guarded) return;
  guarded = true;
  const env = {
    ...process.env,
    [ownerVariable]: undefined,
    PATH: `${process.env['PATH']}:/usr/bin:/bin`,
    TMPDIR: tmpdir(),
  };
  const args = ['-c', guardScript, 'guard', self, process.execPath, removeProgram];
  // The guard has its own session, because Ctrl-C in the terminal ends all processes of this one.
  const guard = spawn('/bin/sh', args, { stdio: ['pipe', 'ignore', 'ignore'], detached: true, env });
  guard.unref();
  (guard.stdin as typeof guard.stdin & { unref(): void }).unref();
  guard.stdin.on('error', () => undefined);
  guard.on('error', () => undefined);
  process.env[ownerVariable] = self;
}

let previousEnded: Promise<void> | undefined;

/** Creates a directory of this run. The first call also removes everything that killed runs have left. */
export async function ownDirectory(kind: keyof typeof kinds, name?: string): Promise<string> {
  guardChildren();
  await (previousEnded ??= endPrevious());
  const id = randomBytes(4).toString('hex');
  const dir = join(tmpdir(), `${kinds[kind]}${name === undefined ? '' : `${name}-`}${id}`);
  mkdirSync(dir, { mode: 0o755 });
  writeFileSync(join(dir, 'owner'), self);
  return dir;
}

/**
 * Removes everything that killed runs have left, in another process. A failure is reported, and does not stop this run.
 */
async function endPrevious(): Promise<void> {
  if (Object.values(kinds).every((prefix) => abandoned(prefix).length === 0) && processesOfAbandoned().length === 0)
    return;
  await new Promise<void>((resolve) => {
    const remover = spawn(process.execPath, [removeProgram], { stdio: ['ignore', 'ignore', 'inherit'] });
    remover.once('error', () => resolve());
    remover.once('close', () => resolve());
  });
}

/** Directories whose owner has ended. */
export function abandoned(prefix: string): string[] {
  const dirs = readdirSync(tmpdir()).flatMap((name) => (name.startsWith(prefix) ? [join(tmpdir(), name)] : []));
  return dirs.filter((dir) => {
    try {
      const owner = readFileSync(join(dir, 'owner'), 'utf8');
      return owner !== '' && !isRunning(owner);
    } catch {
      // Another process is creating or removing the directory.
      return false;
    }
  });
}

/** The random part of a directory's name, which related bridges, cgroups and containers have in their names too. */
export function idOf(dir: string): string {
  return dir.slice(-8);
}

/** Pids of processes whose owner has ended. */
export function processesOfAbandoned(): number[] {
  return processesNaming(ownerVariable).flatMap(({ process: { pid }, value }) => (isRunning(value) ? [] : [pid]));
}

const startedFile = 'started';

/** Saves the pid of a child in the directory, because some programs clear their environment. */
export function noteStarted(dir: string, pid: number): void {
  const startTime = kernelProcess(pid)?.startTime;
  if (startTime !== undefined) appendFileSync(join(dir, startedFile), `${pid} ${startTime}\n`);
}

function notedIn(dir: string): string[] {
  try {
    return readFileSync(join(dir, startedFile), 'utf8').split('\n').filter(Boolean);
  } catch {
    // No process was started for this directory.
    return [];
  }
}

/** Pids of running processes that were started for a directory, found by their saved pids or their environment. */
export function processesOf(dir: string): number[] {
  const noted = notedIn(dir).flatMap((line) => (isRunning(line) ? [Number(line.split(' ')[0])] : []));
  const marked = processesNaming(...directoryVariables).flatMap(({ process: { pid }, value }) =>
    `${value}/`.startsWith(`${dir}/`) ? [pid] : [],
  );
  return [...new Set([...noted, ...marked])];
}

const politeMs = 300;
const pollMs = 100;
const endWithinMs = 30_000;

/** Sends SIGTERM, and later SIGKILL, until `find` returns no process. */
export async function endProcesses(find: () => number[], what: string): Promise<void> {
  // On a busy machine, the search alone can take longer than the time for SIGTERM.
  for (let pids = find(), since = performance.now(); pids.length > 0; pids = find()) {
    const waitedMs = performance.now() - since;
    if (waitedMs > endWithinMs) throw new Error(`could not end the processes of ${what}: ${pids.join(', ')} still run`);
    for (const pid of pids) {
      try {
        process.kill(pid, waitedMs < politeMs ? 'SIGTERM' : 'SIGKILL');
      } catch {
        // The process has ended already.
      }
    }
    await new Promise((resolve) => setTimeout(resolve, waitedMs < politeMs ? politeMs : pollMs));
  }
}
