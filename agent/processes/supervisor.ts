// Starts and stops detached processes, which continue without the agent. The next agent finds them again.
// Guarantees:
// - A process is identified by pid and start time within one boot, so a reused pid never gets a signal.
// - Before the fork, the intent is saved with a token that the child has in its environment. A crash between the two
//   leaves neither an orphan nor a second copy.
// - Limits apply from the child's first instruction, or the process does not start. Output goes to a file with a size
//   limit, which applies while there is a subscriber. The program gets no other open files of the agent.
// - If a state file is damaged, the token finds the process again. A process that has exited counts as exited, never as
//   not started.
// - stop and remove end the whole family: the process group, the cgroup, and all processes with the token.
// - An app whose output is in a file stays a detached process. With `startsUnits`, any other app starts as a unit of
//   systemd, with the same state file.
// The caller must: run one agent per state directory, and cancel its subscriptions.
import type { ChildProcess, ChildProcessWithoutNullStreams } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { closeSync, existsSync, fchownSync, lstatSync, mkdirSync, openSync, rmSync, statSync } from 'node:fs';
import { constants as osConstants } from 'node:os';
import { basename, dirname, join } from 'node:path';
import type { LogItem, LogQuery } from '#api/agent-protocol.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { appJournal } from '#model/install/installation.ts';
import { systemClock } from '#platform/time/clock.ts';
import { contain } from '#platform/exceptions.ts';
import type { Clock, Launch, ObservedProcess, Output, ProcessSpec, ProcessStarter, Timer } from '#platform/ports.ts';
import type { CheckFailure } from '#plan/core/unit.ts';
import { Cgroups, readOrEmpty, spawnIn } from './cgroups.ts';
import { runCheck } from './health-check.ts';
import { type JournalSource, outputOfJournal, readJournal, syncJournal } from './journal.ts';
import { defaultPath, launchOf, type Variables } from './launch.ts';
import { LogFiles } from './log-file.ts';
import { outputOfFile } from './output.ts';
import { TransientUnits } from './transient-units.ts';
import { tryKill } from '#platform/system/exec.ts';
import type { StateFiles } from '#platform/system/state-files.ts';
import {
  bootId,
  isAlive,
  type KernelProcess,
  kernelProcess,
  leavingTitle,
  oldestChildOf,
  processesNaming,
  processesWith,
  startedAtMs,
} from '#platform/system/procfs.ts';
import { KeyedMutex } from '#platform/keyed-mutex.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { succeeds } from '#platform/promises.ts';

/** Where the starter keeps the state and the logs of its processes. */
export interface ProcessStarterOptions {
  /** State and log files are in `{dataDir}/processes`. */
  dataDir: string;
  files: StateFiles;
  clock?: Clock;
  /** The output of these processes, for readers. */
  logs?: LogFiles;
  /** Default /sys/fs/cgroup. */
  cgroupRoot?: string;
  /** New apps start as units of systemd. Those that run as units are found in any case. */
  startsUnits?: boolean;
}

interface Prepared {
  intent: StateFile;
  launch: Launch;
  /** `cgroup.procs` files, for `spawnIn`. */
  groups: string[];
}

/** The saved state of one process. Without a pid it is an intent. */
interface StateFile {
  name: string;
  token: string;
  spec: ProcessSpec;
  boot: string;
  pid?: number;
  startTime?: string;
  startedAt?: number;
  endedAt?: number;
  exitCode?: number;
  oomKills?: number;
  /** The previous file was damaged, so `spec` is unknown. */
  isRebuilt?: boolean;
  /** The process that this one replaces or has replaced. It may still be finishing its work. */
  previous?: StateFile;
}

type Started = StateFile & Required<Pick<StateFile, 'pid' | 'startTime'>>;

function started(intent: StateFile, pid: number, startedAt: number): Started {
  return { ...intent, pid, startTime: kernelProcess(pid)?.startTime ?? '', startedAt };
}

function parseState(text: string): StateFile | undefined {
  const state = JSON.parse(text) as Partial<StateFile> | null;
  return state?.name !== undefined && state.token !== undefined && state.spec && state.boot !== undefined
    ? (state as StateFile)
    : undefined;
}

const tokenVariable = 'PHOTONCLOUD_PROCESS';
const namePattern = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,199}$/;
/** File name endings of the output of a process and its shell. The last file says that the output is in the journal. */
const outputs = ['log', 'log.1', 'times', 'exit', 'unit'];
const pollMs = 50;
/** How often to check processes that this agent did not start. */
const watchMs = 1_000;
const killTimeoutMs = 10_000;
const forgottenGraceMs = 5_000;
const signalled = 128;

/** A process whose input and output the agent passes on. */
export interface AttachedProcess {
  child: ChildProcessWithoutNullStreams;
  /** Exit code. */
  exited: Promise<number>;
  /** Ends the process, and everything that it has started. The exit of the process does so too. */
  end: () => Promise<void>;
}

function asksForReplacement(pid: number): boolean {
  return kernelProcess(pid)?.title.startsWith(leavingTitle) ?? false;
}

/** The starter of a real machine. It also finds the processes that previous agents have started with this `dataDir`. */
export class LocalStarter implements ProcessStarter {
  readonly #dir: string;
  readonly #files: StateFiles;
  readonly #clock: Clock;
  readonly #cgroups: Cgroups;
  readonly #logs: LogFiles;
  readonly #units: TransientUnits;
  readonly #startsUnits: boolean;
  /** One operation at a time per name. */
  readonly #mutex = new KeyedMutex();
  /** Tokens of this agent's own children until their exit event: the exit code arrives shortly after the exit. */
  readonly #runningChildTokens = new Set<string>();
  /** The last exit of this agent's own children, by name. It is known here before it is on disk. */
  readonly #ends = new Map<string, { token: string; exitCode: number; endedAt: number; oomKills: number }>();
  readonly #subscribers = new Set<(name: string) => void>();
  /** Processes that were running at the last check and did not ask for a replacement. */
  #lastRunning = new Map<string, { pid: number; startTime: string }>();
  #watch: Timer | undefined;

  constructor(options: ProcessStarterOptions) {
    this.#dir = join(options.dataDir, 'processes');
    this.#files = options.files;
    this.#clock = options.clock ?? systemClock;
    this.#cgroups = new Cgroups(options.cgroupRoot);
    this.#logs = options.logs ?? new LogFiles(this.#dir, this.#clock);
    this.#units = new TransientUnits(this.#dir, this.#clock);
    this.#startsUnits = options.startsUnits ?? false;
  }

  /**
   * Stops processes of this state directory whose state file is missing, as after the directory was emptied: they would
   * keep their ports. Returns their names.
   */
  async endForgotten(): Promise<string[]> {
    const forgotten = this.#findForgotten();
    const tokens = new Map(forgotten.map(({ name, token }) => [token, name]));
    const seen = forgotten.map(({ process: found }) => found);
    for (const { pid } of seen) kill(pid, 'SIGTERM');
    const until = this.#clock.monotonic() + forgottenGraceMs;
    while (this.#findForgotten().length > 0 && this.#clock.monotonic() < until) await this.#clock.sleep(pollMs);
    for (const [token, name] of tokens) await this.#killFamily({ name, token, boot: bootId() }, seen);
    return [...tokens.values()].sort();
  }

  /** Starts a process for a user. It has no state file, so that it is not listed, and `endForgotten` ends it. */
  async attach(spec: ProcessSpec): Promise<AttachedProcess> {
    const prepared = await this.#prepared(spec, {});
    const child = fork(prepared, ['pipe', 'pipe', 'pipe']) as ChildProcessWithoutNullStreams;
    let group = child.pid;
    const end = async (): Promise<void> => {
      // Only once, at the exit or before it: later, the id may belong to another process group.
      if (group !== undefined) tryKill(-group);
      group = undefined;
      await this.#killFamily(prepared.intent);
      this.#cgroups.remove(this.#cgroupName(spec.name));
    };
    const exited = new Promise<number>((resolve) =>
      child.once('exit', (code, signal) => resolve(exitCodeOf(code, signal))),
    );
    try {
      await waitForPid(child, spec.command);
    } catch (error) {
      await end();
      throw error;
    }
    // Otherwise its output would not end before that of its children.
    void exited.then(end).catch(() => undefined);
    return { child, exited, end };
  }

  /** Finds the processes whose token names a state file of this directory that does not exist. */
  #findForgotten(): { process: KernelProcess; token: string; name: string }[] {
    const dataDir = dirname(this.#dir);
    return processesNaming(tokenVariable).flatMap(({ process: found, value: token }) => {
      const file = token.slice(0, token.lastIndexOf('#'));
      if (dirname(file) !== this.#dir || lstatSync(file, { throwIfNoEntry: false })) return [];
      // In another container, the same path is a different directory.
      const isSameDirectory = directoryId(`/proc/${found.pid}/root${dataDir}`) === directoryId(dataDir);
      return isSameDirectory ? [{ process: found, token, name: basename(file, '.json') }] : [];
    });
  }

  /**
   * Lists the processes that have a state file. Also kills what is left in the unit of a main process that has exited.
   */
  async list(): Promise<ObservedProcess[]> {
    const names = (await this.#files.list(this.#dir))
      .filter((file) => file.endsWith('.json'))
      .map((file) => file.slice(0, -'.json'.length));
    const found: ObservedProcess[] = [];
    for (const name of names.sort()) {
      const state = await this.#peek(name);
      const observed = state && this.#observed(state);
      if (observed) found.push(observed);
      // systemd would wait for them, while the app counts as running.
      if (state && observed?.state === 'running' && !this.#running(state))
        for (const pid of this.#units.members(state.spec, state.pid)) tryKill(pid);
    }
    this.#lastRunning = new Map(
      found
        .filter(({ state, isLeaving }) => state === 'running' && !isLeaving)
        .map((observed) => [observed.name, observed]),
    );
    return found;
  }

  /** Starts a process, unless one of this name is running. It first ends what an earlier one has left. */
  async start(spec: ProcessSpec, secretEnv: Record<string, string> = {}): Promise<ObservedProcess> {
    if (!namePattern.test(spec.name)) {
      throw new PhotonError('process_failed', `${spec.name} is not a valid process name`, {
        expected: 'letters, digits, "-", "_" and "."',
      });
    }
    return this.#mutex.take(spec.name, async () => {
      const previous = await this.#read(spec.name);
      if (previous) {
        const observed = this.#observed(previous);
        if (observed?.state === 'running') return previous.isRebuilt ? this.#adopt(previous, spec) : observed;
        // Processes left by the crash could still use the port.
        await this.#killFamily(previous);
      }
      return this.#launch(spec, secretEnv);
    });
  }

  /** Replaces a running process with a successor that `handOver` launches. After a failure, the previous one stays. */
  async replace(spec: ProcessSpec, handOver: (launch: Launch) => Promise<void>): Promise<ObservedProcess> {
    return this.#mutex.take(spec.name, async () => {
      const previous = await this.#read(spec.name);
      if (!previous || !this.#running(previous))
        throw new PhotonError('process_failed', `could not replace process ${spec.name}: it is not running`);
      const { uid: _uid, gid: _gid, ...inheriting } = spec;
      // Only root can change users: the successor of another user's process inherits that user.
      const isRoot = statSync(`/proc/${previous.pid}`).uid === 0;
      const prepared = await this.#prepared(isRoot ? spec : inheriting, {});
      const intent = { ...prepared.intent, spec };
      await this.#write({ ...intent, previous: this.#withoutEnded(previous) });
      try {
        await handOver(prepared.launch);
      } catch (thrown) {
        await this.#killFamily(intent);
        await this.#write(previous);
        throw asPhotonError(thrown);
      }
      return this.#observedNow((await this.#read(spec.name)) ?? previous);
    });
  }

  /** Returns the state without the process that it has replaced, unless that process or a descendant still runs. */
  #withoutEnded({ previous, ...state }: StateFile): StateFile {
    return previous && processesWith(tokenVariable, previous.token).length > 0 ? { ...state, previous } : state;
  }

  /** Saves the spec of a running process whose state file had to be rebuilt without one. */
  async #adopt({ isRebuilt: _, ...previous }: StateFile, spec: ProcessSpec): Promise<ObservedProcess> {
    const state = { ...previous, spec };
    await this.#write(state);
    return this.#observedNow(state);
  }

  async signal(name: string, signal: string): Promise<void> {
    await this.#mutex.take(name, async () => {
      const state = await this.#read(name);
      if (state?.pid === undefined || !this.#running(state))
        throw new PhotonError('process_failed', `could not signal process ${name}: it is not running`);
      const pid = state.spec.keepExit ? oldestChildOf(state.pid) : state.pid;
      if (pid === undefined)
        throw new PhotonError('process_failed', `could not signal process ${name}: its program is not running`);
      kill(pid, signal);
    });
  }

  /**
   * Runs a health command with the environment and in the cgroups of a running process. Returns its failure, if any.
   */
  async check(
    { keepExit: _keepExit, ...spec }: ProcessSpec,
    [command = '', ...args]: readonly string[],
    timeoutMs: number,
    secretEnv: Record<string, string> = {},
  ): Promise<CheckFailure | undefined> {
    const state = await this.#peek(spec.name);
    if (!state || !this.#running(state)) return { output: 'the app does not run' };
    // With the token, the check ends with the app.
    const { env, marks } = variablesOf(spec, secretEnv, state.token);
    const launch = (mark: Variables['marks']): Launch =>
      launchOf({ ...spec, command, args }, { env, marks: { ...marks, ...mark } });
    const unitProcs = this.#units.groups(spec).map((group) => join(group, 'cgroup.procs'));
    return runCheck(launch, [...this.#cgroups.entrances(this.#cgroupName(spec.name)), ...unitProcs], timeoutMs);
  }

  /** Sends a process the signal, waits up to `timeoutS`, and then kills it with all its descendants. */
  async stop(name: string, signal: string, timeoutS: number): Promise<void> {
    await this.#mutex.take(name, async () => {
      const state = await this.#read(name);
      if (!state) return;
      if (state.pid !== undefined && this.#running(state) && timeoutS > 0) {
        kill(-state.pid, signal);
        const until = this.#clock.monotonic() + timeoutS * 1000;
        while (this.#running(state) && this.#clock.monotonic() < until) await this.#clock.sleep(pollMs);
        // A process of a previous agent has no exit event, and its children may have dropped the token.
        tryKill(-state.pid);
      }
      await this.#killFamily(state);
    });
    this.#notify(name);
  }

  /** Removes the state, cgroup and output of a process that has ended. Throws if it is running. */
  async remove(name: string): Promise<void> {
    await this.#mutex.take(name, async () => {
      const state = await this.#read(name);
      if (!state) return;
      if (this.#running(state))
        throw new PhotonError('process_failed', `could not remove process ${name}: it is running`, {
          next: 'Stop it first',
        });
      await this.#killFamily(state);
      this.#cgroups.remove(this.#cgroupName(name));
      await this.#files.remove(this.#file(name, 'json'));
      this.#ends.delete(name);
      if (existsSync(this.#file(name, 'unit'))) this.#units.forget(name);
      await this.#setAsideBadOutputs(name);
      for (const ending of outputs) rmSync(this.#file(name, ending), { force: true });
      this.#logs.forget(name);
    });
    this.#notify(name);
  }

  async output(name: string): Promise<Output> {
    const source = await this.#journalOf(name);
    return source ? outputOfJournal(source) : outputOfFile(this.#file(name, 'log'), this.#file(name, 'log.1'));
  }

  /** Returns the output of a process, from its file or from the journal; undefined if it has none. */
  async readLogs(name: string, query: LogQuery, signal: AbortSignal): Promise<AsyncGenerator<LogItem[]> | undefined> {
    const source = await this.#journalOf(name);
    return source ? readJournal(source, query, this.#clock, signal) : this.#logs.read(name, query, signal);
  }

  /**
   * Returns the journal source of a process whose output is there. After the end of the process, the journal has all of
   * it.
   */
  async #journalOf(name: string): Promise<JournalSource | undefined> {
    const isRemoved = (): boolean => !existsSync(this.#file(name, 'unit'));
    if (isRemoved() || existsSync(this.#file(name, 'log'))) return undefined;
    const state = await this.#peek(name);
    if (!state || !this.#running(state)) await syncJournal(appJournal);
    return { unit: this.#units.unitOf(name), namespace: appJournal, isRemoved };
  }

  /** Calls `onChange` when a process changes. The processes are polled only while there is a subscriber. */
  subscribe(onChange: (name: string) => void): { cancel(): void } {
    this.#subscribers.add(onChange);
    this.#watch ??= this.#clock.after(watchMs, () => void this.#pollProcesses());
    const ends = this.#startsUnits ? this.#units.subscribe(onChange) : undefined;
    return {
      cancel: () => {
        ends?.cancel();
        this.#subscribers.delete(onChange);
        if (this.#subscribers.size > 0) return;
        this.#watch?.cancel();
        this.#watch = undefined;
      },
    };
  }

  /** Checks regularly whether processes have exited: the kernel reports that only to the parent. */
  async #pollProcesses(): Promise<void> {
    const before = this.#lastRunning;
    try {
      // The state files cost much more to read than /proc.
      if (
        before.size === 0 ||
        ![...before.values()].every(({ pid, startTime }) => isAlive(pid, startTime) && !asksForReplacement(pid))
      )
        await this.list();
      for (const name of before.keys()) if (!this.#lastRunning.has(name)) this.#notify(name);
      for (const name of this.#lastRunning.keys()) await this.#logs.look(name);
    } catch {
      // The disk is unreadable. The agent's next pass reports that.
    }
    if (this.#subscribers.size > 0) this.#watch = this.#clock.after(watchMs, () => void this.#pollProcesses());
  }

  /** Sets aside a directory or an unreadable file in the place of an output file, which would prevent the start. */
  async #setAsideBadOutputs(name: string): Promise<void> {
    for (const path of outputs.map((ending) => this.#file(name, ending))) {
      try {
        if (statSync(path, { throwIfNoEntry: false })?.isDirectory())
          await this.#files.setAside(path, 'a directory is in its place');
      } catch (thrown) {
        await this.#files.setAside(path, `it can't be read (${(thrown as NodeJS.ErrnoException).code})`);
      }
    }
  }

  #notify(name: string): void {
    for (const tell of this.#subscribers) tell(name);
  }

  #file(name: string, ending: string): string {
    return join(this.#dir, `${name}.${ending}`);
  }

  /**
   * Returns the name of a process's cgroup. It has a hash of the state directory, as cgroups belong to the whole
   * machine.
   */
  #cgroupName(name: string): string {
    return `${sha256Hex(this.#dir).slice(0, 12)}-${name}`;
  }

  #write(state: StateFile): Promise<void> {
    return this.#files.write(this.#file(state.name, 'json'), JSON.stringify(state), 0o600);
  }

  /**
   * Reads the state without waiting for a running operation, such as a slow stop. While a replacement starts, it
   * returns the previous process.
   */
  async #peek(name: string): Promise<StateFile | undefined> {
    if (!this.#mutex.isTaken(name)) return this.#mutex.take(name, () => this.#read(name));
    const state = await this.#stored(name);
    return state?.pid === undefined ? state?.previous : state;
  }

  /**
   * Reads a process's state. A state without a pid is an intent, saved before an interrupted start: if a session leader
   * has its token, the state is completed and saved. Otherwise the replaced process's state is restored, or the file is
   * removed.
   */
  async #read(name: string): Promise<StateFile | undefined> {
    const state = await this.#stored(name);
    if (!state || state.pid !== undefined) return state;
    const leader =
      state.boot === bootId()
        ? processesWith(tokenVariable, state.token).find((found) => found.session === found.pid)
        : undefined;
    if (!leader) {
      if (state.previous) await this.#write(state.previous);
      else await this.#files.remove(this.#file(name, 'json'));
      return state.previous;
    }
    const { pid, startTime } = leader;
    const found = { ...state, pid, startTime, startedAt: startedAtMs(startTime) };
    await this.#write(found);
    return found;
  }

  /** Reads a process's state file. A damaged one is rebuilt from the running process, and saved. */
  async #stored(name: string): Promise<StateFile | undefined> {
    return this.#files.readAs(this.#file(name, 'json'), parseState, async () => {
      const state = this.#rebuilt(name);
      await this.#write(state);
      return state;
    });
  }

  /** Rebuilds the state from the running process. Its spec is unknown until the next start. */
  #rebuilt(name: string): StateFile {
    const file = this.#file(name, 'json');
    const family = processesNaming(tokenVariable).filter(({ value }) => value.startsWith(`${file}#`));
    // A replaced process may still be running: the newest one counts.
    const leader = family.findLast(({ process: found }) => found.session === found.pid);
    const token = (leader ?? family[0])?.value ?? `${file}#`;
    const keepExit = existsSync(this.#file(name, 'exit'));
    const spec = { name, command: '', args: [], env: {}, ...(keepExit && { keepExit }) };
    const state = { name, token, spec, boot: bootId(), isRebuilt: true };
    // The name replaces the start time, so that ids stay unique.
    if (!leader) return { ...state, pid: 0, startTime: name };
    const { pid, startTime } = leader.process;
    return { ...state, pid, startTime, startedAt: startedAtMs(startTime) };
  }

  #running({ token, pid, startTime, boot }: Omit<StateFile, 'spec'>): boolean {
    if (pid === undefined || startTime === undefined) return false;
    return this.#runningChildTokens.has(token) || (boot === bootId() && isAlive(pid, startTime));
  }

  /** Combines a state file with what the kernel and systemd know of its process; undefined if it was never started. */
  #observed(state: StateFile): ObservedProcess | undefined {
    const isMainAlive = this.#running(state);
    // First the cgroup: systemd removes it after the end is saved.
    const hasUnit = !isMainAlive && state.boot === bootId() && this.#units.groups(state.spec).length > 0;
    const unitEnd = isMainAlive ? undefined : this.#units.endOf(state.name, state.token);
    // A unit counts as running until its end is saved, even after its main process has exited.
    const running = isMainAlive || (hasUnit && !unitEnd);
    const childEnd = this.#ends.get(state.name);
    const merged = {
      ...state,
      ...unitEnd,
      ...(running ? {} : this.#writtenEnd(state)),
      ...(childEnd?.token === state.token ? childEnd : {}),
    };
    const { name, pid, startTime, startedAt, endedAt, exitCode, oomKills, spec } = merged;
    if (pid === undefined || startTime === undefined) return undefined;
    return {
      name,
      pid,
      startTime,
      state: running ? 'running' : 'exited',
      ...(running && asksForReplacement(pid) && { isLeaving: true }),
      ...(state.boot !== bootId() && { isOfLastBoot: true }),
      startedAt: startedAt ?? 0,
      ...(running || endedAt === undefined ? {} : { endedAt }),
      ...(running || exitCode === undefined ? {} : { exitCode }),
      ...((!running || spec.memoryBytes !== undefined) && { oomKills: oomKills ?? this.#oomKills(spec) }),
      spec,
    };
  }

  #oomKills(spec: ProcessSpec): number {
    return this.#cgroups.oomKills(this.#cgroupName(spec.name)) || this.#units.oomKills(spec);
  }

  #observedNow(state: StateFile): ObservedProcess {
    const observed = this.#observed(state);
    if (!observed) throw new PhotonError('internal', `process ${state.name} has no pid`);
    return observed;
  }

  /** Reads the exit code that the shell wrote while the process had no parent. */
  #writtenEnd({ name, exitCode, spec }: StateFile): { exitCode: number; endedAt: number } | undefined {
    if (!spec.keepExit || exitCode !== undefined) return undefined;
    const path = this.#file(name, 'exit');
    // If the process was killed together with its shell, its exit code is unknown.
    const found = /^(\d{1,3})\n$/.exec(readOrEmpty(path));
    return found
      ? unlessThrown(() => ({ exitCode: Number(found[1]), endedAt: Math.round(statSync(path).mtimeMs) }))
      : undefined;
  }

  /**
   * Prepares a start: creates the token that identifies the process, its command line, and its cgroups unless systemd
   * runs it. Returns them with the state to save before the fork (`intent`).
   */
  async #prepared(spec: ProcessSpec, secretEnv: Record<string, string>, isUnit = false): Promise<Prepared> {
    const { name } = spec;
    // The path in the token identifies the state directory to other programs.
    const token = `${this.#file(name, 'json')}#${randomBytes(16).toString('hex')}`;
    const launch = launchOf(spec, variablesOf(spec, secretEnv, token));
    if (spec.cwd !== undefined && !existsSync(spec.cwd)) {
      throw new PhotonError('process_failed', `the working directory of ${name} is missing`, { where: spec.cwd });
    }
    await this.#setAsideBadOutputs(name);
    await this.#logs.look(name);
    const groups = isUnit ? [] : this.#cgroups.prepare(this.#cgroupName(name), spec);
    return { intent: { name, token, spec, boot: bootId() }, launch, groups };
  }

  /** Starts a process, as a systemd unit or detached. It saves the intent first, and cleans up after a failure. */
  async #launch(spec: ProcessSpec, secretEnv: Record<string, string>): Promise<ObservedProcess> {
    const { name } = spec;
    // A group left by a crash has an old count of killed processes.
    this.#cgroups.remove(this.#cgroupName(name));
    const isUnit = this.#startsUnits && spec.isApp === true && !existsSync(this.#file(name, 'log'));
    const prepared = await this.#prepared(spec, secretEnv, isUnit);
    const { intent } = prepared;
    await this.#write(intent);
    try {
      const state = await (isUnit ? this.#startUnit(prepared) : this.#startDetached(prepared));
      await this.#write(state);
      this.#lastRunning.set(name, state);
      return this.#observedNow(state);
    } catch (error) {
      await this.#killFamily(intent);
      await this.#files.remove(this.#file(name, 'json'));
      throw asPhotonError(error);
    }
  }

  async #startDetached(prepared: Prepared): Promise<Started> {
    const { intent } = prepared;
    const child = this.#fork(prepared);
    const state = started(intent, await waitForPid(child, intent.spec.command), this.#clock.now());
    this.#onExit(child, state);
    return state;
  }

  async #startUnit({ intent, launch }: Prepared): Promise<Started> {
    const { name, spec, token } = intent;
    await this.#files.write(this.#file(name, 'unit'), `${this.#units.unitOf(name)}\n`, 0o600);
    const startedAt = this.#clock.now();
    return started(
      intent,
      await this.#units.start({ spec, launch, token, exitFile: this.#file(name, 'exit') }),
      startedAt,
    );
  }

  /** Starts a child process that outlives the agent, with its output in its log file. */
  #fork(prepared: Prepared): ChildProcess {
    const { spec } = prepared.intent;
    mkdirSync(this.#dir, { recursive: true, mode: 0o700 });
    const log = openSync(this.#file(spec.name, 'log'), 'a', 0o600);
    const exit = spec.keepExit ? openSync(this.#file(spec.name, 'exit'), 'w', 0o600) : undefined;
    try {
      // Programs that open /dev/stdout again need the permission.
      if (spec.uid !== undefined && spec.gid !== undefined) fchownSync(log, spec.uid, spec.gid);
      const child = fork(prepared, ['ignore', log, log, ...(exit === undefined ? [] : [exit])]);
      child.unref();
      return child;
    } finally {
      closeSync(log);
      if (exit !== undefined) closeSync(exit);
    }
  }

  /** Saves the exit code for the next agent: only the parent receives it. */
  #onExit(child: ChildProcess, state: StateFile): void {
    const ended = (code: number | null, signal: NodeJS.Signals | null): void => {
      const { name, pid, token } = state;
      // Later, the id may belong to another process group.
      if (pid !== undefined) tryKill(-pid);
      const end = {
        exitCode: exitCodeOf(code, signal),
        endedAt: this.#clock.now(),
        oomKills: this.#cgroups.oomKills(this.#cgroupName(name)),
      };
      this.#ends.set(name, { token, ...end });
      this.#runningChildTokens.delete(token);
      const record = this.#mutex.take(name, async () => {
        const current = await this.#read(name);
        if (current?.token === token) await this.#write({ ...current, ...end });
      });
      void succeeds(record).then(() => this.#notify(name));
    };
    this.#runningChildTokens.add(state.token);
    // Otherwise the process would count as running forever, and never start again.
    const forget = (): void => void this.#runningChildTokens.delete(state.token);
    child.once('exit', contain('process', { destroy: forget }, ended));
  }

  /**
   * Sends SIGKILL to the process, its group, its cgroup and all processes with its token until none is left, then does
   * the same for the process that it replaced. `tracked`: processes already found by the token. Throws after a timeout.
   */
  async #killFamily(
    state: Omit<StateFile, 'spec'> & Partial<StateFile>,
    tracked: readonly KernelProcess[] = [],
  ): Promise<void> {
    if (state.boot !== bootId()) return;
    const until = this.#clock.monotonic() + killTimeoutMs;
    for (;;) {
      if (state.pid !== undefined && this.#running(state)) kill(-state.pid, 'SIGKILL');
      // A process that exits loses its token with its memory, and its ports only after that.
      const exiting = tracked.filter(({ pid, startTime }) => isAlive(pid, startTime));
      tracked = [
        ...new Map(
          [...exiting, ...processesWith(tokenVariable, state.token)].map((found) => [found.pid, found]),
        ).values(),
      ];
      const unit = state.spec ?? state;
      const members = [...this.#cgroups.members(this.#cgroupName(state.name)), ...this.#units.members(unit, state.pid)];
      const survivors = [...tracked.map(({ pid }) => pid), ...members];
      for (const pid of survivors) if (kernelProcess(pid)?.state !== 'Z') kill(pid, 'SIGKILL');
      const hasEnded = survivors.length === 0 && !this.#running(state) && this.#units.groups(unit).length === 0;
      if (hasEnded) return state.previous && this.#killFamily(state.previous);
      if (this.#clock.monotonic() >= until)
        throw new PhotonError(
          'process_failed',
          `process ${state.name} still runs ${killTimeoutMs / 1000} s after SIGKILL`,
        );
      await this.#clock.sleep(pollMs);
    }
  }
}

function variablesOf(spec: ProcessSpec, secretEnv: Record<string, string>, token: string): Variables {
  return {
    env: { PATH: process.env['PATH'] ?? defaultPath, ...spec.env, ...secretEnv },
    marks: { [tokenVariable]: token },
  };
}

function fork(
  { launch: { command, args, ...options }, groups }: Prepared,
  stdio: ('ignore' | 'pipe' | number)[],
): ChildProcess {
  return spawnIn(groups, [command, ...args], { ...options, detached: true, stdio });
}

/** Resolves with the pid, or rejects if the start failed. */
function waitForPid(child: ChildProcess, command: string): Promise<number> {
  return new Promise((resolve, reject) => {
    child.once('error', (error) =>
      reject(new PhotonError('process_failed', `could not start ${command}: ${error.message}`, { cause: error })),
    );
    if (child.pid !== undefined) resolve(child.pid);
  });
}

/** Identifies a directory independently of its path; undefined if it does not exist. */
function directoryId(path: string): string | undefined {
  const found = unlessThrown(() => statSync(path));
  return found && `${found.dev}:${found.ino}`;
}

function kill(pid: number, signal: string): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ESRCH') return;
    throw new PhotonError('process_failed', `could not send ${signal} to process ${pid}: ${message}`, { cause: error });
  }
}

function exitCodeOf(code: number | null, signal: NodeJS.Signals | null): number {
  return code ?? signalled + (signal === null ? 0 : (osConstants.signals[signal] ?? 0));
}
