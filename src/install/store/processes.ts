// Starts and stops the processes of a `dev` cluster: its programs, and the processes of its services.
// Guarantees: one `dev` at a time uses a directory. When it ends, it ends all processes that it started, including
// those of services, even if it is interrupted several times. If it is killed, the next run ends the remaining
// processes. It finds its processes by the directory in their environment, and never touches others.
import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { lockDirectory } from '#platform/system/directory-lock.ts';
import { diskFiles } from '#platform/system/files.ts';
import { type KernelProcess, listensAt, processesNaming, processesWith } from '#platform/system/procfs.ts';
import { needsFullPackage } from '#model/install/installation.ts';
import { findBeside } from '#platform/system/exec.ts';
import { PhotonError } from '#model/core/errors.ts';

const readyWithinMs = 30_000;
const endWithinMs = 10_000;

/** Environment variable with the directory of the cluster, set for each program. */
const mark = 'PHOTONCLOUD_DEV';
/** The only variable of PhotonCloud that programs inherit from the shell: others may belong to another cluster. */
const passphrase = 'PHOTONCLOUD_CA_PASSPHRASE';

async function programNamed(name: string): Promise<string> {
  const found = await findBeside(name);
  if (found !== undefined) return found;
  throw new PhotonError('not_found', `could not find ${name} next to this program or in the PATH`, {
    next: `${needsFullPackage}. In the source tree, run: make build`,
  });
}

export class Machine {
  readonly #dir: string;
  readonly #signal: AbortSignal;
  readonly #children = new Map<string, ChildProcess>();
  #lock: { close(): void } | undefined;

  constructor(dir: string, signal: AbortSignal) {
    this.#dir = dir;
    this.#signal = signal;
  }

  /** Locks the directory and ends the processes that a killed `dev` left there. Returns their number. */
  async takeOver(): Promise<number> {
    const file = path.join(this.#dir, 'dev.pid');
    this.#lock = await lockDirectory(this.#dir, 'dev.socket');
    if (!this.#lock) {
      const pid = (await diskFiles.read(file))?.trim() ?? 'PID';
      throw new PhotonError('already_exists', `this cluster runs already, as process ${pid}`, {
        where: this.#dir,
        next: `Use it, or stop it with: kill ${pid}. To start another cluster, use --dir`,
      });
    }
    await diskFiles.write(file, `${process.pid}\n`, 0o600);
    // Ends the agent first: it would restart the processes of services.
    return (await endAll(() => processesWith(mark, this.#dir))) + (await this.#endAgentsProcesses());
  }

  /** Starts a program in the background, with its output in its log file. */
  async start(name: string, args: readonly string[]): Promise<void> {
    const program = await programNamed(name);
    const log = openSync(this.logOf(name), 'a', 0o600);
    // A separate process group: Ctrl-C reaches only this process, which then ends the others in order.
    const child = spawn(process.execPath, [program, ...args], {
      stdio: ['ignore', log, log],
      env: this.#environment(),
      detached: true,
    });
    closeSync(log);
    child.on('error', () => undefined);
    this.#children.set(name, child);
  }

  /** Runs a program and returns its output. */
  async run(name: string, args: readonly string[], input = ''): Promise<string> {
    const program = await programNamed(name);
    return new Promise((done, failed) => {
      const child = spawn(process.execPath, [program, ...args], { stdio: 'pipe', env: this.#environment() });
      let out = '';
      let errorOutput = '';
      child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
      child.stderr.setEncoding('utf8').on('data', (text: string) => (errorOutput += text));
      child.stdin.on('error', () => undefined).end(input);
      child.once('error', failed);
      child.once('close', (code) =>
        code === 0 ? done(out) : failed(new PhotonError('process_failed', errorOutput.trim() || out, { where: name })),
      );
    });
  }

  /** Waits until a program listens at this port. Throws if it ends, or takes too long. */
  async untilListening(name: string, port: number): Promise<void> {
    const until = performance.now() + readyWithinMs;
    while (!listensAt(this.#children.get(name)?.pid ?? 0, port)) {
      await this.#throwIfExited(name);
      if (performance.now() > until)
        throw new PhotonError('timeout', `${name} does not listen after ${readyWithinMs / 1000} s`, {
          where: this.logOf(name),
          next: 'Read this log',
        });
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }

  /** Resolves when the operator stops the cluster. Throws if a program ends by itself. */
  async untilOver(): Promise<void> {
    while (!this.#signal.aborted) {
      for (const name of this.#children.keys()) await this.#throwIfExited(name);
      await new Promise((resolve) => setTimeout(resolve, 200));
    }
  }

  /** Ends the programs in reverse order, and the processes of services, which outlive the agent. */
  async end(): Promise<void> {
    for (const child of [...this.#children.values()].reverse()) {
      if (child.exitCode !== null || child.signalCode !== null || child.pid === undefined) continue;
      const ended = new Promise((resolve) => child.once('exit', resolve));
      child.kill('SIGTERM');
      const timer = setTimeout(() => child.kill('SIGKILL'), endWithinMs);
      await ended;
      clearTimeout(timer);
      if (child === this.#children.get('photoncloud-agent')) await this.#endAgentsProcesses();
    }
    this.#lock?.close();
  }

  #environment(): NodeJS.ProcessEnv {
    const others = Object.entries(process.env).filter(
      ([name]) => !name.startsWith('PHOTONCLOUD_') || name === passphrase,
    );
    return { ...Object.fromEntries(others), [mark]: this.#dir };
  }

  async #throwIfExited(name: string): Promise<void> {
    if (this.#signal.aborted) throw new PhotonError('aborted', 'interrupted');
    const child = this.#children.get(name);
    if (child?.exitCode === null && child.signalCode === null && child.pid !== undefined) return;
    const log = await readFile(this.logOf(name), 'utf8').catch(() => '');
    throw new PhotonError('process_failed', `${name} has ended: ${log.trimEnd().split('\n').at(-1) ?? ''}`, {
      where: this.logOf(name),
    });
  }

  logOf(name: string): string {
    return path.join(this.#dir, `${name.replace('photoncloud-', '')}.log`);
  }

  /** Ends the processes that the agent started: services, sidecars and Caddy. */
  #endAgentsProcesses(): Promise<number> {
    const place = path.join(this.#dir, 'node/processes/');
    return endAll(() =>
      processesNaming('PHOTONCLOUD_PROCESS').flatMap((found) => (found.value.startsWith(place) ? [found.process] : [])),
    );
  }
}

/** Sends SIGTERM until all processes have ended, and SIGKILL after a timeout. Returns their number. */
async function endAll(find: () => KernelProcess[]): Promise<number> {
  const until = performance.now() + endWithinMs;
  const ended = new Set<number>();
  for (let running = find(); running.length > 0; running = find()) {
    for (const { pid } of running) {
      ended.add(pid);
      try {
        process.kill(pid, performance.now() > until ? 'SIGKILL' : 'SIGTERM');
      } catch {
        // The process has just ended.
      }
    }
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  return ended.size;
}
