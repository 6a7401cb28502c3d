// Observes which databases the apps of this node use (ADR 51).
// Guarantees: each run of an app is read for its first minutes, and until it serves. A pass waits only
// for the first read of an app that already runs, and only briefly: the disk may hang.
import type { CloseApp } from '#agent/core/interfaces.ts';
import type { Part } from '#agent/core/part.ts';
import { sameJson } from '#model/core/json.ts';
import { normalizePath } from '#model/core/path.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import { runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import { isLeaving, type LocalInstance } from '#plan/core/node/local-instance.ts';
import type { DatabaseView, FoundDatabase } from '#plan/core/node/snapshot.ts';
import { anyDatabase } from '#plan/volumes/database-ids.ts';
import {
  hasFurtherAddresses,
  isClosed,
  mayUseDatabase,
  whyHeld,
  whyStoppedForDatabase,
} from '#plan/volumes/new-database.ts';
import type { Engine, Timer, Unit } from '#platform/ports.ts';
import { DatabaseTrials, notStarted, type Trial, type TrialOptions, withView } from './database-trials.ts';

/** The pause between two reads is a share of the app's age. */
const pause = { share: 0.1, minMs: 50, maxMs: 60_000, maxClosedMs: 500 };
/** An app that has opened neither a database nor a port by then may be ready without them. */
const lateAfterMs = 30_000;
/** An app may start several databases. Later ones are its work, such as the tests that a CI server runs. */
const watchMs = 600_000;
const firstReadMs = 1000;

interface Watched {
  work: LocalInstance;
  /** Absent while the app does not run. */
  run?: string;
  /** Absent if the agent does not see the app's processes. */
  view: DatabaseView | undefined;
  timer?: Timer;
  /** Absent until this agent has set it: a previous agent may have closed the network. */
  isNetworkClosed?: boolean;
}

interface DatabaseWatchOptions extends TrialOptions {
  closeApp?: CloseApp | undefined;
  /** Called when the view of an instance has changed between two passes. */
  onChange: (name: string) => void;
}

/**
 * Returns the databases with the paths at which a server has opened them. If a directory is renamed while its server
 * serves it, the next start still looks at the previous path.
 */
function withOpenedPaths(inUse: readonly FoundDatabase[], before: DatabaseView | undefined): FoundDatabase[] {
  const served = before?.isServing ? before.inUse : [];
  return inUse.map((database) => ({
    ...database,
    path: (served.find(({ id }) => id === database.id) ?? database).path,
  }));
}

/**
 * Returns what is known of the databases of an app that does not run. The previous view stays for as long as it keeps
 * the app from starting. After a failed trial, `tried` is cleared when the retry is due, which allows the next trial.
 */
function stoppedViewOf(work: LocalInstance, unit: Unit | undefined, before: DatabaseView | undefined, nowMs: number) {
  if (!unit || !before) return notStarted;
  if (before.unchecked) return nowMs < before.unchecked.retryAtMs ? before : { ...before, tried: undefined };

  const isTried = before.tried === runKey(unit);
  const isHeld = (isTried ? whyHeld : whyStoppedForDatabase)(withView(work, before));
  if (isHeld) return before;
  return isTried ? { ...notStarted, tried: before.tried } : notStarted;
}

export class DatabaseWatch implements Part {
  readonly #options: DatabaseWatchOptions;
  readonly #watched = new Map<string, Watched>();
  readonly #trials: DatabaseTrials;

  constructor(options: DatabaseWatchOptions) {
    this.#options = options;
    this.#trials = new DatabaseTrials(options);
  }

  /** Watches exactly the apps in `work` that may use a database. Returns `work` with their views in its memory. */
  async observe(work: LocalInstance[]): Promise<LocalInstance[]> {
    if (!this.#options.findDatabases) return work;
    const watched = new Map(work.filter(({ assignment }) => mayUseDatabase(assignment)).map((app) => [app.name, app]));
    for (const name of this.#watched.keys()) if (!watched.has(name)) this.#unwatch(name);
    this.#trials.keepOnly(watched);

    const firstReads = [...watched.values()].flatMap((app) => this.#follow(app) ?? []);
    if (firstReads.length > 0) {
      const timedOut = Promise.withResolvers<void>();
      const timer = this.#options.clock.after(firstReadMs, timedOut.resolve);
      await Promise.race([timedOut.promise, Promise.all(firstReads)]);
      timer.cancel();
    }
    return work.map((app) => withView(app, this.#watched.get(app.name)?.view));
  }

  /** Runs the trial of a stopped app if it needs one, and notes the result. */
  async runTrial(engine: Engine, trial: Trial, signal: AbortSignal): Promise<void> {
    const name = `${trial.service}/${trial.instance}`;
    const work = this.#watched.get(name)?.work;
    if (!work) return;

    const isDesired = (): boolean => {
      const current = this.#watched.get(name)?.work;
      return !signal.aborted && current !== undefined && !isLeaving(current);
    };
    const view = await this.#trials.run(engine, trial, work, isDesired);
    const watched = this.#watched.get(name);
    if (view && watched && watched.run === undefined) watched.view = { ...view, tried: runKey(trial.unit) };
  }

  close(): void {
    for (const name of this.#watched.keys()) this.#unwatch(name);
  }

  /**
   * Updates the watch of an app: notes that it has stopped, or begins to read the databases of a new run. Returns the
   * promise of the first read only for an app that already ran when this agent first saw it, so that the pass can wait.
   */
  #follow(work: LocalInstance): Promise<void> | undefined {
    const { name, unit } = work;
    const before = this.#watched.get(name);
    if (before) before.work = work;
    if (!unit.known) return undefined;
    if (unit.value?.state !== 'running') {
      this.#unwatch(name);
      this.#watched.set(name, {
        work,
        view: stoppedViewOf(work, unit.value, before?.view, this.#options.clock.monotonic()),
      });
      return undefined;
    }

    const run = runKey(unit.value);
    if (before?.run === run) return undefined;
    this.#unwatch(name);
    // A database that ran before this agent keeps its calls.
    const watched: Watched = { work, run, view: before && notStarted };
    this.#watched.set(name, watched);
    const reading = this.#readDatabases(watched, unit.value);
    return before ? undefined : reading;
  }

  /**
   * Finds out which databases a running app uses, blocks or allows its calls accordingly, and saves the result as its
   * `view`. Repeats with growing pauses, until the app has started and run for `watchMs`, or must stop for its
   * database.
   */
  async #readDatabases(watched: Watched, unit: Unit): Promise<void> {
    const { clock, findDatabases, log, onChange } = this.#options;
    const { assignment, name } = watched.work;
    const { address, pid, startedAt = 0 } = unit;
    const before = watched.view;
    const ageMs = Math.abs(clock.now() - startedAt);
    // A database that has had calls for long is the one of its slot, even if an older one is beside it.
    const needsOlder = !assignment.databases && ageMs < watchMs;
    const searched = needsOlder ? dataVolumes(assignment.run).map(({ target }) => normalizePath(target)) : [];
    const found =
      pid === undefined
        ? undefined
        : await findDatabases?.({ address, pid, searched }).catch((err: unknown) => {
            log.warn({ err, instance: name }, 'could not read the database of an app; the agent retries');
            return before;
          });
    if (this.#watched.get(name) !== watched) return;

    // An entrypoint starts several servers, one after another.
    const older = before?.older.length ? before.older : found?.older;
    const decisions = before?.decisions ?? (assignment.databases ?? []).filter(({ id }) => id === anyDatabase);
    const inUse = withOpenedPaths(found?.inUse ?? [], before);
    const view = found && { ...found, inUse, older: older ?? [], decisions, isLate: ageMs >= lateAfterMs };
    // First, so that no app is ready while it is closed.
    const isApplied = pid === undefined || (await this.#applyClosing(watched, pid, view));
    if (this.#watched.get(name) !== watched) return;

    watched.view = view;
    if (!sameJson(before, watched.view)) onChange(name);
    const work = withView(watched.work, watched.view);
    const hasStarted = found?.isServing || found?.listens;
    if (whyStoppedForDatabase(work) || (hasStarted && isApplied && ageMs >= watchMs)) return;

    const maxMs = isClosed(work) ? pause.maxClosedMs : pause.maxMs;
    const pauseMs = Math.min(maxMs, Math.max(pause.minMs, ageMs * pause.share));
    watched.timer = clock.after(pauseMs, () => void this.#readDatabases(watched, unit));
  }

  /** Closes or opens the addresses of an app that the node's firewall does not see. Returns whether that has succeeded. */
  async #applyClosing(watched: Watched, pid: number, view: DatabaseView | undefined): Promise<boolean> {
    const { closeApp, log } = this.#options;
    const work = withView(watched.work, view);
    const closes = isClosed(work);
    try {
      if (hasFurtherAddresses(work.assignment) && closes !== watched.isNetworkClosed) await closeApp?.(pid, closes);
      watched.isNetworkClosed = closes;
      return true;
    } catch (err) {
      log.warn({ err, instance: work.name }, 'could not close or open an app for calls');
      return false;
    }
  }

  #unwatch(name: string): void {
    this.#watched.get(name)?.timer?.cancel();
    this.#watched.delete(name);
  }
}
