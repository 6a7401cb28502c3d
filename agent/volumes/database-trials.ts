// Runs the trial of a stopped app, which shows the database that its start would open (ADR 51).
// Guarantees: only a trial that has opened a database of the slot counts as passed. If the trial is required, any other
// end keeps the app stopped.
import type { FindDatabases, FindStoredDatabases } from '#agent/core/interfaces.ts';
import { lastOutputLine } from '#plan/apps/health/last-output.ts';
import { isTrialRequired, missingDatabaseOf, trialLimitMs } from '#plan/apps/instances/trial.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { DatabaseView, FailedTrial, FoundDatabase, NodeAction } from '#plan/core/node/snapshot.ts';
import { databasePlacesOf, isClosed, replacesDatabase } from '#plan/volumes/new-database.ts';
import type { Clock, Engine, Log, RunningTrial } from '#platform/ports.ts';

const readPauseMs = 25;
/** A trial has no other address. */
const trialAddress = '127.0.0.1';
/** The pause before a required trial is repeated, as a multiple of its duration. */
const retry = { factor: 5, minMs: 30_000 };

export const notStarted: DatabaseView = { inUse: [], older: [], listens: false, isServing: false };

export type Trial = Extract<NodeAction, { kind: 'try_unit' }>;

/** `opened`: the databases of a trial in which one is new. */
type Result = { passed: true } | { opened: readonly FoundDatabase[] } | { failed: FailedTrial; isTimeout?: true };

export interface TrialOptions {
  clock: Clock;
  log: Log;
  findDatabases?: FindDatabases | undefined;
  findStoredDatabases?: FindStoredDatabases | undefined;
}

export function withView(work: LocalInstance, view: DatabaseView | undefined): LocalInstance {
  const { databases: _previous, ...memory } = work.memory;
  return { ...work, memory: view ? { ...memory, databases: view } : memory };
}

export class DatabaseTrials {
  readonly #options: TrialOptions;
  /** By instance: the unit whose trial has timed out. Unless it is required, another one would only delay restarts. */
  readonly #timedOut = new Map<string, string>();

  constructor(options: TrialOptions) {
    this.#options = options;
  }

  /** Forgets all other instances. */
  keepOnly(names: ReadonlyMap<string, unknown>): void {
    for (const name of this.#timedOut.keys()) if (!names.has(name)) this.#timedOut.delete(name);
  }

  /**
   * Runs a trial if a stopped app needs one: a start that no caller can reach, to see which database the app opens.
   * Returns `notStarted` if the app may start. Otherwise the view says why it must stay stopped: it opened a new
   * database, or a required trial failed. Returns undefined if `isDesired` has become false.
   */
  async run(
    engine: Engine,
    trial: Trial,
    work: LocalInstance,
    isDesired: () => boolean,
  ): Promise<DatabaseView | undefined> {
    const { clock, log } = this.#options;
    const { assignment, name } = work;
    const { unit } = trial;
    // How callers could reach the app before the agent has checked its database. If they can't, it needs no trial.
    const exposure = trial.exposure ?? ((await engine.sharesVolumes?.(unit.id)) ? 'mount' : undefined);
    if (exposure === undefined) return notStarted;

    const stored = await this.#findStored(work);
    // Without a record, the slot's databases are those that its volumes have now, and that no other server uses.
    const older = assignment.databases ? [] : (stored ?? []).filter(({ isOpen }) => !isOpen);
    if (!assignment.databases && older.length === 0) return notStarted;

    const isRequired = isTrialRequired(assignment, { exposure, stored, unit });
    if (!isRequired && this.#timedOut.get(name) === unit.id) return notStarted;

    const beganMs = clock.monotonic();
    const result = await this.#runContainer(engine, trial, async (running) => {
      const endMs = clock.monotonic() + trialLimitMs(assignment, isRequired);
      return this.#watchTrial(withView(work, { ...notStarted, older }), running, endMs, isDesired);
    });
    if (!isDesired()) return undefined;
    if ('passed' in result) return notStarted;
    // Not `isServing`: no report may name a database that ends with the trial.
    if ('opened' in result) return { ...notStarted, inUse: result.opened, older, isLate: true };

    log.warn({ instance: name, problem: result.failed.problem, isRequired }, 'the trial of an app showed no database');
    if (result.isTimeout) this.#timedOut.set(name, unit.id);
    if (!isRequired) return notStarted;
    const pauseMs = Math.max(retry.minMs, (clock.monotonic() - beganMs) * retry.factor);
    const missing = missingDatabaseOf(assignment, stored);
    return { ...notStarted, older, unchecked: { ...result.failed, missing, retryAtMs: clock.monotonic() + pauseMs } };
  }

  /** Returns the databases where the app should have one; undefined if the agent can search none of the places. */
  async #findStored(work: LocalInstance): Promise<FoundDatabase[] | undefined> {
    const { findStoredDatabases, log } = this.#options;
    const places = databasePlacesOf(work);
    if (!places || !findStoredDatabases) return undefined;

    const found = await Promise.all(
      places.map((place) =>
        findStoredDatabases(place).catch((err: unknown) => {
          log.warn({ err, instance: work.name, volume: place.source }, 'could not search a volume for databases');
          return undefined;
        }),
      ),
    );
    const isUnknown = places.length > 0 && found.every((databases) => databases === undefined);
    return isUnknown ? undefined : found.flatMap((databases) => databases ?? []);
  }

  /** Runs a trial container and returns what `read` finds. A failure becomes a result. */
  async #runContainer(
    engine: Engine,
    { spec, unit }: Trial,
    read: (running: RunningTrial) => Promise<Result>,
  ): Promise<Result> {
    let result: Result | undefined;
    try {
      await engine.runTrial?.(unit.id, spec, async (running) => {
        result = await read(running);
      });
    } catch (error) {
      // The result of a trial also counts if its removal has failed.
      result ??= { failed: { problem: (error as Error).message } };
    }
    return result ?? { failed: { problem: 'its container was removed' } };
  }

  /** Watches a trial until it has opened a database, has exited, or `endMs` has come. */
  async #watchTrial(
    work: LocalInstance,
    running: RunningTrial,
    endMs: number,
    isDesired: () => boolean,
  ): Promise<Result> {
    const { clock, findDatabases } = this.#options;
    const limitS = Math.round((endMs - clock.monotonic()) / 1000);
    const older = work.memory.databases?.older ?? [];
    const failed = (problem: string): FailedTrial => ({
      problem,
      output: lastOutputLine(running.output()) || undefined,
    });

    for (; clock.monotonic() < endMs && isDesired(); await clock.sleep(readPauseMs)) {
      const app = { address: trialAddress, pid: running.pid, searched: [] };
      const found = (await findDatabases?.(app).catch(() => undefined)) ?? notStarted;
      // An app may listen before it opens its database, and no call reaches a trial.
      const seen = withView(work, { ...found, older, listens: false });
      if (replacesDatabase(seen)) return { opened: found.inUse };
      if (!isClosed(seen)) return { passed: true };
      if (running.exited.aborted) return { failed: failed('it exited') };
    }
    return { failed: failed(`it timed out after ${limitS} s`), isTimeout: true };
  }
}
