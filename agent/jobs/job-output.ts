// Saves the last output of tasks in the store, so that operators can read it without access to the node.
// Guarantees: while a task runs, at most one write in five seconds, fewer with much output, and only for new output.
// After the task has ended, its last lines are saved before it is reported as gone. An earlier attempt never overwrites
// a later one. If the output can't be saved within 30 s, the agent logs a warning and the task ends without it. The
// task's secrets are hidden in it.
import { contain } from '#platform/exceptions.ts';
import type { Guard, NodePorts, Output, Timer } from '#platform/ports.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import { driverOf } from '#model/core/drivers.ts';
import type { Assignment, JobOutput } from '#model/core/generated.ts';
import { reportedKeyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import type { Engines } from '#agent/core/engines.ts';
import { commitOne } from '#store/commit.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import type { OutputRedactor } from '#agent/secrets/app-output.ts';
import { asPhotonError } from '#model/core/errors.ts';

export interface TaskOutputsOptions extends Omit<NodePorts, 'random'> {
  engines: Engines;
  redactor: OutputRedactor;
  /** The own session, while the store is trusted. */
  guard: () => Guard | undefined;
  /** Called when the last output of a task is saved, or can't be saved. */
  onKept: (name: string) => void;
}

const everyMs = 5000;
/** For running tasks, all together: the rest of the node's share is for the last output of ended ones. */
const runningBytesPerMs = 4;
const retryMs = 2000;
const giveUpMs = 30_000;

interface Followed {
  name: string;
  assignment: Assignment;
  unit: string;
  ended: boolean;
  kept: boolean;
  /** The text in the store, if this run of the agent wrote it. */
  text: string | undefined;
  modRevision: number | undefined;
  triedSinceMs: number | undefined;
  timer: Timer | undefined;
  busy: boolean;
}

/** Reads the output of each task on its own timer. */
export class TaskOutputs implements Part {
  readonly #options: TaskOutputsOptions;
  readonly #followed = new Map<string, Followed>();

  constructor(options: TaskOutputsOptions) {
    this.#options = options;
  }

  /** Returns the ended tasks whose output is saved, or can't be saved. */
  kept(): ReadonlySet<string> {
    return new Set([...this.#followed.values()].filter(({ kept }) => kept).map(({ name }) => name));
  }

  /** Follows exactly the tasks in `work` that have a unit. */
  follow({ work }: Pick<PassResult, 'work'>): void {
    const desired = new Set<string>();
    for (const instance of work) {
      const { name, assignment, unit, origin } = instance;
      if (!assignment.job || origin !== 'assigned') continue;
      // While the engine is unreachable, nothing changes.
      if (!unit.known) desired.add(name);
      else if (unit.value && unit.value.state !== 'created') {
        desired.add(name);
        this.#track(name, assignment, unit.value.id, unit.value.state === 'exited');
      }
    }
    for (const [name, followed] of this.#followed) if (!desired.has(name)) this.#drop(name, followed);
  }

  close(): void {
    for (const [name, followed] of this.#followed) this.#drop(name, followed);
  }

  #drop(name: string, followed: Followed): void {
    followed.timer?.cancel();
    this.#followed.delete(name);
  }

  /** Starts to follow the output of a job's instance, or updates it. When the job ends, its output is read at once. */
  #track(name: string, assignment: Assignment, unit: string, ended: boolean): void {
    const known = this.#followed.get(name);
    if (known) {
      const justEnded = ended && !known.ended;
      Object.assign(known, { assignment, ended });
      if (justEnded) this.#schedule(known, 0);
      return;
    }
    const common = {
      kept: false,
      text: undefined,
      modRevision: undefined,
      triedSinceMs: undefined,
      timer: undefined,
      busy: false,
    };
    const followed: Followed = { ...common, name, assignment, unit, ended };
    this.#followed.set(name, followed);
    this.#schedule(followed, ended ? 0 : everyMs);
  }

  #schedule(followed: Followed, delayMs: number): void {
    followed.timer?.cancel();
    const later = (): void => {
      followed.busy = false;
      this.#schedule(followed, retryMs);
    };
    followed.timer = this.#options.clock.after(
      delayMs,
      contain('job_output', { destroy: later }, () => this.#saveAndReschedule(followed)),
    );
  }

  /**
   * Saves the output of a task once, and schedules the next time. After the task has ended, it retries only for
   * `giveUpMs`.
   */
  async #saveAndReschedule(followed: Followed): Promise<void> {
    if (followed.busy || followed.kept) return;
    followed.busy = true;
    const isFinalSave = followed.ended;
    const problem = await this.#saveNewOutput(followed);
    followed.busy = false;
    if (this.#followed.get(followed.name) !== followed) return;
    const { clock, log, onKept } = this.#options;
    if (!isFinalSave) {
      const pauseMs = (this.#followed.size * Buffer.byteLength(followed.text ?? '')) / runningBytesPerMs;
      this.#schedule(followed, followed.ended ? 0 : Math.max(everyMs, pauseMs));
      return;
    }
    followed.triedSinceMs ??= clock.monotonic();
    const over = problem === undefined || clock.monotonic() - followed.triedSinceMs >= giveUpMs;
    if (!over) return this.#schedule(followed, retryMs);
    if (problem !== undefined)
      log.warn({ instance: followed.name, problem }, 'could not save the output of a task; the task ends without it');
    followed.kept = true;
    onKept(followed.name);
  }

  /** Writes new output. Returns why that failed, or undefined. */
  async #saveNewOutput(followed: Followed): Promise<string | undefined> {
    const driver = driverOf(followed.assignment);
    const engine = driver && this.#options.engines[driver];
    if (!engine) return 'its driver is disabled on this node';
    try {
      const output = await engine.output(followed.unit);
      const text = this.#options.redactor.outputOf(followed.assignment, output.text);
      if (text === '' || text === followed.text) return undefined;
      return await this.#write(followed, { ...output, text });
    } catch (thrown) {
      return asPhotonError(thrown).message;
    }
  }

  /**
   * Writes the output of a task to the store, unless a later attempt has done so. Returns why that failed, or
   * undefined.
   */
  async #write(followed: Followed, { text, cut }: Output): Promise<string | undefined> {
    const { store, clock, clusterId, nodeId } = this.#options;
    const { service, instance_id, job } = followed.assignment;
    const fence = this.#options.guard();
    if (!job) return undefined;
    if (!fence) return 'the agent does not follow the store';
    const key = reportedKeyOf(clusterId, nodeId, 'job-output', service, job.run_id, String(job.index));
    if (followed.modRevision === undefined) {
      const { kv } = await store.get(key);
      const before = parseRecord(clusterId, 'job-output', kv);
      if ((before?.attempt ?? 0) > job.attempt) return undefined;
      followed.modRevision = kv?.modRevision ?? 0;
      if (before?.instance_id === instance_id && before.text === text) {
        followed.text = text;
        return undefined;
      }
    }
    const record: JobOutput = {
      service,
      run_id: job.run_id,
      task: String(job.index),
      node_id: nodeId,
      instance_id,
      attempt: job.attempt,
      text,
      ...(cut && { cut }),
      written_at: timestamp(clock.now()),
    };
    const outcome = await commitOne(
      store,
      { writes: [{ key, value: encodeRecord(record), expect: followed.modRevision }] },
      fence,
    );
    if (outcome.status === 'done') {
      Object.assign(followed, { modRevision: outcome.revision, text });
      return undefined;
    }
    followed.modRevision = undefined;
    return outcome.status === 'failed'
      ? outcome.error.explain()
      : 'another program changed the record at the same time';
  }
}
