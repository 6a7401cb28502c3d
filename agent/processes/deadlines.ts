// Runs a command at a deadline, even if the agent is dead or hangs by then (ADR 70).
// Guarantees: the command never starts early, and at most two seconds late. A deadline outlasts a restart of the agent,
// whose successor can renew or disarm it, but no reboot. A renewal only writes a file.
// The caller must: not call `arm` or `disarm` for a name while another call for it runs.
import { spawn } from 'node:child_process';
import { mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { embed } from '#model/core/embed.ts';
import { PhotonError } from '#model/core/errors.ts';
import { withVariables } from '#model/core/shell-word.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { runProgram } from '#platform/system/exec.ts';
import { systemClock } from '#platform/time/clock.ts';
import { readOrEmpty } from './cgroups.ts';
import { commandLine } from './command-line.ts';

const watcherScript = embed(import.meta, './deadline.sh');
const startTimeoutMs = 30_000;
const pollMs = 10;

const unitProperties = [
  'Type=exec',
  'Restart=on-failure',
  'StartLimitIntervalSec=0',
  'OOMScoreAdjust=-1000',
  // At a shutdown, it must outlast the apps.
  'DefaultDependencies=no',
];

/** The deadlines of one agent, by names that are valid for files. */
export class Deadlines {
  readonly #directory: string;
  readonly #startsUnits: boolean;

  /** With `startsUnits`, systemd runs the watchers, and their files are in memory, where no disk can delay them. */
  constructor(dataDir: string, startsUnits: boolean) {
    this.#directory = startsUnits ? '/run/photoncloud-deadlines' : join(dataDir, 'deadlines');
    this.#startsUnits = startsUnits;
  }

  /**
   * Sets or renews a deadline, and resolves once a process watches it. With `isRepeated`, the command runs again each
   * second until the next call for this name. Throws `process_failed`, and the errors of the file system.
   */
  async arm(name: string, afterMs: number, command: readonly string[], { isRepeated = false } = {}): Promise<void> {
    const file = this.#fileOf(name);
    const values = { due_s: Math.ceil(uptimeS() + afterMs / 1000), is_repeated: isRepeated };
    const write = (watcher: string): void =>
      replaceFile(file, withVariables(`set -- ${commandLine(command)}\n`, { watcher, ...values }));

    const [, previous, previousDueS] = /^watcher=(\S+)\ndue_s=(\d+)/.exec(readOrEmpty(file)) ?? [];
    if (previous !== undefined && isWatched(file, previous)) {
      write(previous);
      // Otherwise that watcher may have read the previous deadline, and exit.
      if (uptimeS() < Number(previousDueS)) return;
    }

    const watcher = crypto.randomUUID();
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
    write(watcher);
    await this.#startWatcher(file, watcher);
  }

  /** Cancels a deadline, if it exists. A command that has started continues. */
  disarm(name: string): Promise<void> {
    const file = this.#fileOf(name);
    for (const path of [file, `${file}.pid`]) rmSync(path, { force: true });
    return Promise.resolve();
  }

  /** Lists the names that were armed and not disarmed, also by a previous agent. */
  list(): string[] {
    const files = unlessThrown(() => readdirSync(this.#directory)) ?? [];
    return files.flatMap((file) => /^(.+)\.deadline$/.exec(file)?.[1] ?? []);
  }

  #fileOf(name: string): string {
    return join(this.#directory, `${name}.deadline`);
  }

  /** Starts the process that watches a deadline, and waits until it runs. */
  async #startWatcher(file: string, watcher: string): Promise<void> {
    const script = join(this.#directory, 'watch.sh');
    replaceFile(script, watcherScript);

    const args = [script, file, watcher];
    const signal = AbortSignal.timeout(startTimeoutMs);
    if (this.#startsUnits) {
      const properties = unitProperties.map((property) => `--property=${property}`);
      const unit = `--unit=photoncloud-deadline-${watcher}`;
      await runProgram('systemd-run', ['--quiet', '--collect', unit, ...properties, '/bin/sh', ...args], { signal });
    } else {
      spawn('/bin/sh', args, { detached: true, stdio: 'ignore' })
        .on('error', () => undefined)
        .unref();
    }

    // If its deadline has passed already, the watcher exits at once.
    while (readOrEmpty(`${file}.pid`).split(' ')[0] !== watcher) {
      if (signal.aborted) throw new PhotonError('process_failed', `the watcher of ${file} did not start`);
      await systemClock.sleep(pollMs);
    }
  }
}

function uptimeS(): number {
  return Number.parseFloat(readOrEmpty('/proc/uptime'));
}

/** Checks whether the watcher with this id runs. */
function isWatched(file: string, watcher: string): boolean {
  const [, pid] = readOrEmpty(`${file}.pid`).trim().split(' ');
  return readOrEmpty(`/proc/${pid}/cmdline`).includes(watcher);
}

/** Writes a file so that a reader never sees a part of it. */
function replaceFile(path: string, content: string): void {
  writeFileSync(`${path}.new`, content, { mode: 0o600 });
  renameSync(`${path}.new`, path);
}
