// A scratch directory for one run, with all processes and containers that are started for it.
// Guarantees: close() ends these processes and containers, then removes the directory, but keeps a copy of its logs. If
// a run ends without close(), owned.ts removes everything.
import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { cpSync, globSync, mkdirSync, openSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type ListenOptions } from 'node:net';
import { dirname, join } from 'node:path';
import { namesPortRange } from '#agent/network/firewall/names-ports.ts';
import { memoryPrefixes, ownerFile } from '#agent/secrets/memory-directory.ts';
import { removeNoted } from './containers.ts';
import { endProcesses, noteStarted, ownDirectory, processesOf } from './owned.ts';
import { removeTables } from './firewall.ts';

export interface Scratch {
  dir: string;
  /** Adds a step that close() runs before it ends the processes. The last step runs first. */
  onClose(run: () => Promise<void> | void): void;
  close(): Promise<void>;
}

/** Variables that startProgram, a private Docker engine and the agents set for all their children. */
const marks = ['PHOTONCLOUD_SCRATCH=', 'PHOTONCLOUD_PROCESS='];

function isMarked(pid: number, text: string): boolean {
  const variables = readFileSync(`/proc/${pid}/environ`, 'latin1').split('\0');
  return variables.some((variable) => variable.includes(text) && marks.some((mark) => variable.startsWith(mark)));
}

/**
 * Pids of other processes with the text in their command line or in one of these variables. Other variables do not
 * count: an operator's shell may have a matching DOCKER_HOST.
 */
export function processesNaming(text: string): number[] {
  const found: number[] = [];
  for (const entry of readdirSync('/proc')) {
    const pid = Number(entry);
    if (!Number.isInteger(pid) || pid === process.pid) continue;
    try {
      if (readFileSync(`/proc/${pid}/cmdline`, 'latin1').includes(text) || isMarked(pid, text)) found.push(pid);
    } catch {
      // The process has ended, or belongs to another user, so the tests did not start it.
    }
  }
  return found;
}

/** Sends SIGKILL until `find` returns no process. */
export async function killAll(find: () => Promise<number[]>, what: string): Promise<void> {
  await waitFor(`${what} to end`, async () => {
    const pids = await find();
    for (const pid of pids) {
      try {
        process.kill(pid, 'SIGKILL');
      } catch {
        // The process has ended already.
      }
    }
    return pids.length === 0;
  });
}

/** Keeps the logs of the last run of each name, to explain failed tests. */
export const keptLogs = join(import.meta.dirname, '../../.work/logs');

function keepLogs(name: string, dir: string): void {
  const kept = join(keptLogs, name);
  rmSync(kept, { recursive: true, force: true });
  for (const path of readdirSync(dir, { recursive: true, encoding: 'utf8' })) {
    if (!path.endsWith('.log')) continue;
    mkdirSync(dirname(join(kept, path)), { recursive: true });
    cpSync(join(dir, path), join(kept, path));
  }
}

/** `name`: keeps the logs under this name; without it they are removed too. */
export async function removeScratch(dir: string, name?: string): Promise<void> {
  // End the agents first: a running agent would start removed containers again.
  await endProcesses(() => processesOf(dir), dir);
  await removeNoted(dir);
  await removeTables(dir);
  removeSecrets(dir);
  if (name !== undefined) keepLogs(name, dir);
  unmountBelow(dir);
  rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
}

/** What the agents of a directory have in memory. */
function removeSecrets(dir: string): void {
  for (const file of globSync(memoryPrefixes.map((prefix) => `${prefix}*/${ownerFile}`))) {
    try {
      if (readFileSync(file, 'utf8').startsWith(`${dir}/`)) rmSync(dirname(file), { recursive: true, force: true });
    } catch {
      // It belongs to another user, or another run has removed it.
    }
  }
}

/** A killed private Docker engine leaves its mounts. */
function unmountBelow(dir: string): void {
  const mounts = readFileSync('/proc/mounts', 'utf8')
    .split('\n')
    .map((line) => line.split(' ')[1] ?? '')
    .filter((path) => path.startsWith(`${dir}/`))
    .sort((a, b) => b.length - a.length);
  for (const path of mounts) spawn('umount', ['-l', path], { stdio: 'ignore' });
}

export async function createScratch(name: string): Promise<Scratch> {
  const dir = await ownDirectory('run', name);
  const steps: (() => Promise<void> | void)[] = [];
  let closed: Promise<void> | undefined;
  const close = async () => {
    for (const step of steps.reverse()) await step();
    await removeScratch(dir, name);
  };
  return {
    dir,
    onClose: (run) => void steps.push(run),
    close: () => (closed ??= close()),
  };
}

export interface Program {
  readonly name: string;
  readonly pid: number;
  readonly exited: Promise<number | string>;
  readonly logFile: string;
  running(): boolean;
  log(): string;
  signal(signal: NodeJS.Signals): void;
  /** Sends the signal and waits for the end. */
  stop(signal?: NodeJS.Signals): Promise<number | string>;
}

export interface ProgramSpec {
  name: string;
  command: string;
  args: string[];
  env?: Record<string, string>;
  logFile: string;
}

/** Starts a program, and appends its output to a file. The program's environment has the scratch directory. */
export function startProgram(scratch: Scratch, spec: ProgramSpec): Program {
  const out = openSync(spec.logFile, 'a');
  const child = spawn(spec.command, spec.args, {
    stdio: ['ignore', out, out],
    env: { ...process.env, ...spec.env, PHOTONCLOUD_SCRATCH: scratch.dir },
  });
  if (child.pid !== undefined) noteStarted(scratch.dir, child.pid);
  let running = true;
  const exited = new Promise<number | string>((resolve) => {
    child.once('exit', (code, signal) => {
      running = false;
      resolve(code ?? signal ?? 'unknown');
    });
    child.once('error', (error) => {
      running = false;
      resolve(error.message);
    });
  });
  return {
    name: spec.name,
    pid: child.pid ?? -1,
    exited,
    logFile: spec.logFile,
    running: () => running,
    log: () => readFileSync(spec.logFile, 'utf8'),
    signal: (signal) => void child.kill(signal),
    stop: async (signal = 'SIGTERM') => {
      if (running) child.kill(signal);
      return exited;
    },
  };
}

const firstPort = 10_000;
const portsInBlock = 100;
/** The blocks end below the ports that the firewall of another test's agent may close. */
const blocks = Math.floor((namesPortRange.first - firstPort) / portsInBlock);
let block: Promise<number> | undefined;
let given = 0;

/** Listens at an address until this process ends, as a lock among processes. Returns false if it is in use. */
export function reserve(address: ListenOptions): Promise<boolean> {
  return new Promise((resolve) => {
    const holder = createServer().unref();
    holder.once('error', () => resolve(false));
    holder.listen(address, () => resolve(true));
  });
}

/** Reserves a block of ports until this process ends, by listening on the one port that represents the block. */
async function takeBlock(): Promise<number> {
  for (let attempt = 0; attempt < 10 * blocks; attempt++) {
    const number = randomInt(blocks);
    if (await reserve({ host: '127.0.0.1', port: 9900 + number })) return number;
  }
  throw new Error(`all ${blocks} blocks of ports from ${firstPort} on are in use by other processes`);
}

/**
 * A free TCP port for a program that binds it later: no other test process gets it. The range is below the kernel's
 * ports for outgoing connections and below the clusters' own ports.
 */
export async function freePort(address = '127.0.0.1'): Promise<number> {
  const first = firstPort + (await (block ??= takeBlock())) * portsInBlock;
  for (let attempt = 0; attempt < portsInBlock; attempt++) {
    const port = first + (given++ % portsInBlock);
    if (await canListen(address, port)) return port;
  }
  throw new Error(`no free port on ${address} between ${first} and ${first + portsInBlock - 1}`);
}

function canListen(address: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, address, () => server.close(() => resolve(true)));
  });
}

/**
 * Default time limit of a wait: enough for a machine that is several times slower than expected. Successful waits end
 * earlier.
 */
export const patienceMs = 300_000;

/**
 * Waits until `look` returns a truthy value. After `timeoutMs` it throws an error with `what` and the last result.
 * Pauses grow to 100 ms, after 3 s to 500 ms, and further if `look` is slow, to leave the processor to the programs
 * under test.
 */
export async function waitFor<T>(
  what: string,
  look: () => Promise<T> | T,
  timeoutMs = patienceMs,
): Promise<Exclude<NonNullable<T>, false>> {
  const start = performance.now();
  const until = start + timeoutMs;
  let last: unknown;
  for (let pauseMs = 10; ; pauseMs = Math.min(1.5 * pauseMs, performance.now() - start < 3000 ? 100 : 500)) {
    const since = performance.now();
    try {
      const found = await look();
      if (found) return found as Exclude<NonNullable<T>, false>;
      last = found;
    } catch (error) {
      last = error;
    }
    const now = performance.now();
    if (now > until)
      throw new Error(
        `waited ${timeoutMs} ms for ${what}; last: ${last instanceof Error ? last.message : JSON.stringify(last)}`,
      );
    await new Promise((resolve) => setTimeout(resolve, Math.min(Math.max(pauseMs, 9 * (now - since)), 3000)));
  }
}
