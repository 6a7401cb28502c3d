// Starts the processes of apps as transient units of systemd (ADR 25).
// Guarantees: a unit runs the same command line as a detached process. No text of a record reaches systemd, which shows
// the settings of units to all users: the command and the variables are a credential. If a limit can't be set, the
// program does not start. A unit removes itself after its end, and its exit code stays until the next boot. systemd
// never restarts it.
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, watch, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { embed } from '#model/core/embed.ts';
import { withVariables } from '#model/core/shell-word.ts';
import { commandLine } from './command-line.ts';
import { initialOomScore } from '#model/apps/oom-score.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { appJournal } from '#model/install/installation.ts';
import type { Clock, Launch, ProcessSpec } from '#platform/ports.ts';
import { runProgram } from '#platform/system/exec.ts';
import { kernelProcess } from '#platform/system/procfs.ts';
import { hasSystemd, systemctl } from '#platform/system/systemd.ts';
import { Cgroups, membersOf, oomKillsIn, readOrEmpty } from './cgroups.ts';

const directory = '/run/photoncloud-units';
const cgroupRoot = '/sys/fs/cgroup';
/** The first is that of a machine with only version 2. */
const hierarchies = ['', 'unified', 'systemd', 'cpu', 'cpuacct', 'memory', 'pids', 'blkio'];
/** The script of a unit writes this to its standard error just before the program starts. */
const doneLine = 'the program starts';
const startUnit = embed(import.meta, './start-unit.sh');
const stopUnit = embed(import.meta, './stop-unit.sh');
const setupTimeoutMs = 60_000;
const pollMs = 10;
const retryMs = 100;
const signalled = 128;
/** Of all credentials of a unit. */
const maxCredentialBytes = 2 ** 20;

const commonProperties = [
  'Type=exec',
  'CollectMode=inactive-or-failed',
  // At a shutdown, the agent drains and stops its apps first: see docker-scope.conf.
  'Before=network-online.target',
  // Otherwise their journal would end before them.
  `After=network.target systemd-journald@${appJournal}.service`,
  `SuccessExitStatus=${signalled + constants.signals.SIGTERM}`,
  `LogNamespace=${appJournal}`,
  'SyslogLevelPrefix=no',
  // The journal would drop lines.
  'LogRateLimitIntervalSec=1ms',
  // As for detached processes.
  'IgnoreSIGPIPE=no',
  'OOMPolicy=continue',
  // Set by systemd, it is also the lowest score that the app can give itself.
  `OOMScoreAdjust=${initialOomScore}`,
  'TasksMax=infinity',
  'NoNewPrivileges=yes',
  'LockPersonality=yes',
  'RestrictRealtime=yes',
];
/** As in the agent's own unit. */
const unsandboxedProperties = [
  'CapabilityBoundingSet=~CAP_SYS_MODULE CAP_SYS_BOOT CAP_SYS_TIME CAP_SYS_RAWIO CAP_WAKE_ALARM',
];
/** The capabilities are those that the script needs before it changes the user. */
const sandboxedProperties = [
  'CapabilityBoundingSet=CAP_DAC_OVERRIDE CAP_CHOWN CAP_SETUID CAP_SETGID',
  'RestrictNamespaces=yes',
  'SystemCallFilter=~@clock @cpu-emulation @module @obsolete @raw-io @reboot @swap bpf userfaultfd',
  'SystemCallErrorNumber=EPERM',
];

/**
 * Checks whether this process is the agent's own unit. Any other agent may have other namespaces than those in which
 * systemd starts units.
 */
export function isAgentUnit(): boolean {
  const isUnit = /^0::(\/[^/]+\.slice)+\/photoncloud-agent\.service$/m.test(readOrEmpty('/proc/self/cgroup'));
  return isUnit && process.getuid?.() === 0 && hasSystemd();
}

type Named = Pick<ProcessSpec, 'name'>;

/** How one run of a unit has ended. */
interface UnitEnd {
  exitCode?: number;
  endedAt: number;
  oomKills: number;
}

/** One run of a process. `exitFile`: for `keepExit`. */
interface UnitRun {
  spec: ProcessSpec;
  launch: Launch;
  token: string;
  exitFile: string;
}

/** The units of one state directory, by the names of their processes. */
export class TransientUnits {
  readonly #unitSuffix: string;
  readonly #clock: Clock;

  constructor(stateDirectory: string, clock: Clock) {
    this.#unitSuffix = `-${sha256Hex(stateDirectory).slice(0, 8)}.service`;
    this.#clock = clock;
  }

  unitOf(name: string): string {
    return `photoncloud-${name}${this.#unitSuffix}`;
  }

  /** Returns the directories of the unit's cgroup; empty once the unit has ended, and for a detached process. */
  groups(spec: Named): string[] {
    return hierarchies.map((hierarchy) => this.#group(hierarchy, spec)).filter((group) => existsSync(group));
  }

  oomKills(spec: Named): number {
    return oomKillsIn(this.groups(spec));
  }

  /**
   * Lists the app's processes, without the helpers that pass on its last output and save its exit code. `leader`: its
   * first process.
   */
  members(spec: Named, leader: number | undefined): number[] {
    const isOfRoot = (pid: number): boolean => /^Uid:\s+0\s/m.test(readOrEmpty(`/proc/${pid}/status`));
    return membersOf(this.groups(spec)).filter((pid) => {
      const found = kernelProcess(pid);
      return found !== undefined && (found.session === leader || !isOfRoot(pid));
    });
  }

  /** Returns how the run with this token ended; undefined unless it has ended in this boot. */
  endOf(name: string, token: string): UnitEnd | undefined {
    const path = this.#file(name, 'end');
    // The stop script writes the token's digest, the exit code or signal name, and the number of OOM kills.
    const [, tokenDigest, status = '', kills = '0'] = /^(\w+) (\w*) (\d*)\n$/.exec(readOrEmpty(path)) ?? [];
    const saved = tokenDigest === sha256Hex(token) ? statSync(path, { throwIfNoEntry: false }) : undefined;
    if (!saved) return undefined;
    const signal = (constants.signals as Partial<Record<string, number>>)[`SIG${status}`];
    const exitCode = signal === undefined ? Number.parseInt(status, 10) : signalled + signal;
    return {
      ...(!Number.isNaN(exitCode) && { exitCode }),
      endedAt: Math.round(saved.mtimeMs),
      oomKills: Number(kills),
    };
  }

  /** Starts a process in a transient unit of systemd, and returns its pid. Throws `process_failed`. */
  async start(run: UnitRun): Promise<number> {
    const { name } = run.spec;
    new Cgroups().requireControllers(name, run.spec);
    const script = this.#startScript(run);
    if (script.includes('\0') || Buffer.byteLength(script) > maxCredentialBytes)
      throw new PhotonError(
        'process_failed',
        `could not start ${name}: its command and its environment variables exceed 1 MiB, or have a zero byte`,
        {
          next: 'Pass such values as files',
        },
      );
    try {
      // An agent that was killed during the start may have left it.
      if (this.groups(run.spec).length > 0) await systemctl('stop', this.unitOf(name));
      this.forget(name);
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      writeFileSync(this.#file(name, 'start'), script, { mode: 0o600 });
      writeFileSync(this.#file(name, 'stop'), this.#stopScript(run), { mode: 0o600 });
      const properties = this.#properties(run.spec).map((property) => `--property=${property}`);
      // Not by its variable: systemd 252 saves a `$` with an escape that it can't read after a reload.
      const command = ['/bin/sh', `/run/credentials/${this.unitOf(name)}/start`];
      await this.#systemdRun(['--quiet', `--unit=${this.unitOf(name)}`, ...properties, '--', ...command]);
    } catch (thrown) {
      throw new PhotonError(
        'process_failed',
        `could not start the unit ${this.unitOf(name)}: ${asPhotonError(thrown).message}`,
        {
          next: "Read its journal. With process.systemd = false in the agent's configuration, processes start without systemd",
        },
      );
    } finally {
      rmSync(this.#file(name, 'start'), { force: true });
    }
    return this.#waitForSetup(run);
  }

  /** Removes the files of a unit that has ended. */
  forget(name: string): void {
    if (!existsSync(directory)) return;
    for (const ending of ['start', 'stop', 'setup', 'pipe', 'end']) rmSync(this.#file(name, ending), { force: true });
  }

  /** Calls `onEnd` with the name of each process whose unit ends. */
  subscribe(onEnd: (name: string) => void): { cancel(): void } {
    try {
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      const ending = `${this.#unitSuffix}.end`;
      const watcher = watch(directory, { persistent: false }, (_, file) => {
        if (file?.endsWith(ending)) onEnd(file.slice('photoncloud-'.length, -ending.length));
      });
      watcher.on('error', () => undefined);
      return { cancel: () => watcher.close() };
    } catch {
      // The machine has no watches left. The starter also checks its processes each second.
      return { cancel: () => undefined };
    }
  }

  /**
   * Calls systemd-run, and retries while systemd stops the journal namespace after its last app: it refuses new apps
   * until then.
   */
  async #systemdRun(args: readonly string[]): Promise<string> {
    for (const until = this.#clock.monotonic() + setupTimeoutMs; ; await this.#clock.sleep(retryMs)) {
      try {
        return await runProgram('systemd-run', args);
      } catch (thrown) {
        const isStopping = /systemd-journald\S{1,255} has 'stop' job queued/.test(asPhotonError(thrown).message);
        if (!isStopping || this.#clock.monotonic() >= until) throw thrown;
      }
    }
  }

  #file(name: string, ending: string): string {
    return join(directory, `${this.unitOf(name)}.${ending}`);
  }

  #group(hierarchy: string, spec: Named): string {
    return join(cgroupRoot, hierarchy, 'system.slice', this.unitOf(spec.name));
  }

  /** Returns the properties of the systemd unit that runs a process. */
  #properties(spec: ProcessSpec): string[] {
    const { cpuMillicores, isSandboxed, memoryBytes, name } = spec;
    // Node.js has raised this limit for the agent, and detached processes inherit it.
    const openFiles = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1] ?? 'infinity';
    return [
      `Description=PhotonCloud ${name}`,
      `SyslogIdentifier=${name}`,
      `LoadCredential=start:${this.#file(name, 'start')}`,
      `ExecStopPost=-/bin/sh ${this.#file(name, 'stop')}`,
      `LimitNOFILE=${openFiles}`,
      ...commonProperties,
      ...(isSandboxed ? sandboxedProperties : unsandboxedProperties),
      ...(cpuMillicores === undefined ? [] : [`CPUQuota=${cpuMillicores / 10}%`]),
      ...(memoryBytes === undefined ? [] : [`MemoryMax=${memoryBytes}`, 'MemorySwapMax=0']),
    ];
  }

  /** Returns `start-unit.sh` with its input. */
  #startScript({ exitFile, launch, spec }: UnitRun): string {
    return withVariables(startUnit, {
      command: commandLine([launch.command, ...launch.args]),
      variables: commandLine(Object.entries(launch.env).map((variable) => variable.join('='))),
      uid: spec.uid ?? 0,
      is_sandboxed: spec.isSandboxed,
      setup_file: this.#file(spec.name, 'setup'),
      done_line: doneLine,
      pipe: this.#file(spec.name, 'pipe'),
      exit_file: spec.keepExit && exitFile,
      has_cpu_limit: spec.cpuMillicores !== undefined,
      memory_bytes: spec.memoryBytes,
      cgroup: this.#group('', spec),
      cpu_cgroup: this.#group('cpu', spec),
      memory_cgroup: this.#group('memory', spec),
    });
  }

  /** Returns `stop-unit.sh` with its input. */
  #stopScript({ spec, token }: UnitRun): string {
    return withVariables(stopUnit, {
      token_digest: sha256Hex(token),
      end_file: this.#file(spec.name, 'end'),
      cgroup: this.#group('', spec),
      memory_cgroup: this.#group('memory', spec),
    });
  }

  /**
   * Waits until the process of a unit has finished its setup, and returns its pid. Throws `process_failed` if it exits
   * or times out.
   */
  async #waitForSetup({ spec, token }: UnitRun): Promise<number> {
    const { name } = spec;
    for (const until = this.#clock.monotonic() + setupTimeoutMs; ; await this.#clock.sleep(pollMs)) {
      const hasEnded = this.endOf(name, token) !== undefined || this.groups(spec).length === 0;
      const [pid, ...lines] = readOrEmpty(this.#file(name, 'setup')).split('\n');
      if (lines.includes(doneLine)) return Number(pid);
      if (!hasEnded && this.#clock.monotonic() < until) continue;
      const problem =
        lines.join('\n').trim() || (hasEnded ? `its unit ${this.unitOf(name)} has exited at once` : 'timed out');
      if (!hasEnded) await systemctl('kill', '--signal=KILL', this.unitOf(name));
      throw new PhotonError('process_failed', `could not start ${name}: ${problem}`);
    }
  }
}
