// Observes which databases the apps of this node use, and which ones their trials open (ADR 51).
// Guarantees: each run of an app is read for its first minutes, and until it serves. A pass waits only
// for the first read of an app that already runs, and only briefly: the disk may hang.
import type { CloseApp, FindDatabases } from '#agent/core/interfaces.ts';
import type { Part } from '#agent/core/part.ts';
import { sameJson } from '#model/core/json.ts';
import { normalizePath } from '#model/core/path.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import { runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { DatabaseView, NodeAction } from '#plan/core/node/snapshot.ts';
import { anyDatabase } from '#plan/volumes/database-ids.ts';
import {
  hasFurtherAddresses,
  isClosed,
  mayUseDatabase,
  replacesDatabase,
  whyHeld,
  whyStoppedForDatabase,
} from '#plan/volumes/new-database.ts';
import type { Clock, Engine, Log, Timer, Unit } from '#platform/ports.ts';

/** The pause between two reads is a share of the app's age. */
const pause = { share: 0.1, minMs: 50, maxMs: 60_000, maxClosedMs: 500 };
/** An app that has opened neither a database nor a port by then may be ready without them. */
const lateAfterMs = 30_000;
/** An app may start several databases. Later ones are its work, such as the tests that a CI server runs. */
const watchMs = 600_000;
const firstReadMs = 1000;
const trialPauseMs = 25;
/** A trial has no other address. */
const trialAddress = '127.0.0.1';

const notStarted: DatabaseView = { inUse: [], older: [], listens: false, isServing: false };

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

type Trial = Extract<NodeAction, { kind: 'try_unit' }>;

interface DatabaseWatchOptions {
  clock: Clock;
  log: Log;
  findDatabases?: FindDatabases | undefined;
  closeApp?: CloseApp | undefined;
  /** Called when the view of an instance has changed between two passes. */
  onChange: (name: string) => void;
}

function withView(work: LocalInstance, view: DatabaseView | undefined): LocalInstance {
  const { databases: _previous, ...memory } = work.memory;
  return { ...work, memory: view ? { ...memory, databases: view } : memory };
}

/** Returns the view of an app that does not run. It keeps a new database for as long as that holds the app. */
function stoppedViewOf(work: LocalInstance, unit: Unit | undefined, before: DatabaseView | undefined): DatabaseView {
  if (!unit || !before) return notStarted;
  const isTried = before.tried === runKey(unit);
  const isHeld = (isTried ? whyHeld : whyStoppedForDatabase)(withView(work, before));
  if (isHeld) return before;
  return isTried ? { ...notStarted, tried: before.tried } : notStarted;
}

export class DatabaseWatch implements Part {
  readonly #options: DatabaseWatchOptions;
  readonly #watched = new Map<string, Watched>();
  /** By instance: the unit whose trial has timed out. Another trial would only delay its restarts. */
  readonly #timedOut = new Map<string, string>();

  constructor(options: DatabaseWatchOptions) {
    this.#options = options;
  }

  /** Watches exactly the apps in `work` that may use a database. Returns `work` with their views in its memory. */
  async observe(work: LocalInstance[]): Promise<LocalInstance[]> {
    if (!this.#options.findDatabases) return work;
    const watched = new Map(work.filter(({ assignment }) => mayUseDatabase(assignment)).map((app) => [app.name, app]));
    for (const name of this.#watched.keys()) if (!watched.has(name)) this.#drop(name);
    for (const name of this.#timedOut.keys()) if (!watched.has(name)) this.#timedOut.delete(name);

    const firstReads = [...watched.values()].flatMap((app) => this.#follow(app) ?? []);
    if (firstReads.length > 0) {
      const late = Promise.withResolvers<void>();
      const timer = this.#options.clock.after(firstReadMs, late.resolve);
      await Promise.race([late.promise, Promise.all(firstReads)]);
      timer.cancel();
    }
    return work.map((app) => withView(app, this.#watched.get(app.name)?.view));
  }

  /** Runs a trial if it is needed, and notes the result. If it can't run, the app starts, and is watched as any other. */
  async runTrial(engine: Engine, trial: Trial, signal: AbortSignal): Promise<void> {
    const { instance, isExposed, service, spec, unit } = trial;
    const name = `${service}/${instance}`;
    const isNeeded = this.#timedOut.get(name) !== unit.id && (isExposed || (await engine.sharesVolumes?.(unit.id)));

    let view = notStarted;
    try {
      if (isNeeded)
        await engine.runTrial?.(unit.id, spec, async (pid, exited) => {
          view = await this.#readTrial(name, trial, pid, AbortSignal.any([signal, exited]));
        });
    } catch (err) {
      this.#options.log.warn({ err, instance: name }, 'could not try which database an app opens before its start');
    }

    const watched = this.#watched.get(name);
    if (watched && watched.run === undefined) watched.view = { ...view, tried: runKey(unit) };
  }

  /** Returns a view that holds the app if its trial opens a new database, and otherwise `notStarted`. */
  async #readTrial(name: string, { limitMs, unit }: Trial, pid: number, ended: AbortSignal): Promise<DatabaseView> {
    const { clock, findDatabases, log } = this.#options;
    for (const endMs = clock.monotonic() + limitMs; clock.monotonic() < endMs; await clock.sleep(trialPauseMs)) {
      const found = await findDatabases?.({ address: trialAddress, pid, searched: [] }).catch(() => undefined);
      const watched = this.#watched.get(name);
      if (!watched) return notStarted;

      // An app may listen before it opens its database, and no call reaches a trial.
      const work = withView(watched.work, { ...(found ?? notStarted), listens: false });
      // Not `isServing`: no report may name a database that ends with the trial.
      if (found && replacesDatabase(work)) return { ...notStarted, inUse: found.inUse, isLate: true };
      if (ended.aborted || !isClosed(work)) return notStarted;
    }
    log.warn({ instance: name, limitMs }, 'the trial of an app has opened no database in time; the app starts');
    this.#timedOut.set(name, unit.id);
    return notStarted;
  }

  close(): void {
    for (const name of this.#watched.keys()) this.#drop(name);
  }

  /** Returns the first read of an app that the agent finds running. */
  #follow(work: LocalInstance): Promise<void> | undefined {
    const { name, unit } = work;
    const before = this.#watched.get(name);
    if (before) before.work = work;
    if (!unit.known) return undefined;
    if (unit.value?.state !== 'running') {
      this.#drop(name);
      this.#watched.set(name, { work, view: stoppedViewOf(work, unit.value, before?.view) });
      return undefined;
    }

    const run = runKey(unit.value);
    if (before?.run === run) return undefined;
    this.#drop(name);
    // A database that ran before this agent keeps its calls.
    const watched: Watched = { work, run, view: before && notStarted };
    this.#watched.set(name, watched);
    const read = this.#read(watched, unit.value);
    return before ? undefined : read;
  }

  async #read(watched: Watched, unit: Unit): Promise<void> {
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
    const view = found && { ...found, older: older ?? [], decisions, isLate: ageMs >= lateAfterMs };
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
    watched.timer = clock.after(pauseMs, () => void this.#read(watched, unit));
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

  #drop(name: string): void {
    this.#watched.get(name)?.timer?.cancel();
    this.#watched.delete(name);
  }
}
