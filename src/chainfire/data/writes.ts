// Groups writes: all that arrive in one turn of the event loop share one transaction of the database and one flush to
// disk.
// Guarantees: writes run one after another, each completely or not at all; a write is answered after it is on disk; no
// client reads data that is not on disk, because the event loop waits for the flush; if a write fails, the others of
// its transaction still succeed. However many writes a client sends at once, those of others take turns with them. A
// long write takes one transaction for each step. Other requests are answered in between, but no other write runs. If
// it fails, or the process ends, before the last step, `undoSome` removes what the previous steps have written.
import { StatusError } from './errors.ts';
import { type Steps, turn } from './sliced-work.ts';
import type { Data } from './database.ts';

type Stepper = Pick<Steps<unknown>, 'next'>;

interface Job {
  /** Undefined: the store itself. */
  client: object | undefined;
  /** If the write is refused, the first step throws, before it writes anything. */
  run: () => Stepper;
  done: (answer: unknown) => void;
  failed: (reason: unknown) => void;
}

/** A write that is incomplete after its first step. */
interface Unfinished {
  job: Job;
  steps: Stepper;
}

/**
 * The most writes in one transaction, and the time after which it takes no more, so that other requests are answered
 * soon.
 */
const maxAtOnce = 1000;
const maxMs = 50;

export interface WritesOptions {
  data: Data;
  /** Called within the transaction, after all its writes. */
  onCommit: () => void;
  /** Called when the transaction is on disk, before its requests are answered. */
  onDurable: () => void;
  /**
   * A whole transaction was rolled back: callers must read their state in memory from the database again. Returns the
   * error for its requests, or undefined to retry them.
   */
  onFailure: (reason: unknown) => Error | undefined;
  /** Something failed outside the transaction: the state in memory may differ from the disk. */
  onBroken: (reason: unknown) => void;
  /**
   * Called within a transaction: removes a part of what an incomplete write has written. Returns whether there may be
   * more.
   */
  undoSome: () => boolean;
}

export class Writes {
  readonly #options: WritesOptions;
  #waiting: Job[] = [];
  #isDue = false;
  #isHeld = false;
  #isUnfinished = false;

  constructor(options: WritesOptions) {
    this.#options = options;
  }

  /** Queues a write, and resolves with its result. Rejects with what `run` throws. */
  run<T>(run: () => T, client?: object): Promise<T> {
    return this.#add(() => ({ next: () => ({ done: true, value: run() }) }), client);
  }

  /** Queues a write that runs in steps, as it may be long. It may run again from the start if the disk was full. */
  doSteps<T>(run: () => Steps<T>, client?: object): Promise<T> {
    return this.#add(run, client);
  }

  #add<T>(run: Job['run'], client: object | undefined): Promise<T> {
    return new Promise<T>((done, failed) => {
      this.#waiting.push({ client, run, done: done as Job['done'], failed });
      this.#schedule();
    });
  }

  /** No write runs for now. */
  get isHeld(): boolean {
    return this.#isHeld;
  }

  /** Runs the function while no write runs; new writes wait. */
  async alone(run: () => Promise<void>): Promise<void> {
    while (this.#isHeld || this.#isUnfinished) await new Promise((resolve) => setTimeout(resolve, 10));
    this.#isHeld = true;
    try {
      await run();
    } finally {
      this.#isHeld = false;
      this.#schedule();
    }
  }

  /** Schedules a transaction for the waiting writes, unless one is due or writes are held. */
  #schedule(): void {
    if (this.#isDue || this.#isHeld || this.#isUnfinished || this.#waiting.length === 0) return;
    this.#isDue = true;
    // Writes that arrive in this turn join the same transaction.
    setImmediate(() => {
      this.#isDue = false;
      try {
        if (!this.#isHeld) this.#transact(this.#takeSome());
      } catch (thrown) {
        this.#options.onBroken(thrown);
      }
      this.#schedule();
    });
  }

  /** Takes the next writes. Each client has the same share, and those with few writes come first. */
  #takeSome(): Job[] {
    const jobsByClient = [...Map.groupBy(this.#waiting, ({ client }) => client).values()];
    if (jobsByClient.length === 1) return this.#waiting.splice(0, maxAtOnce);
    const share = Math.ceil(maxAtOnce / jobsByClient.length);
    const taken = jobsByClient
      .sort((client, other) => client.length - other.length)
      .flatMap((jobs) => jobs.slice(0, share));
    const takenSet = new Set(taken);
    this.#waiting = this.#waiting.filter((job) => !takenSet.has(job));
    return taken;
  }

  /** Commits these writes for up to `maxMs`, and puts those that remain back at the front of the queue. */
  #transact(all: readonly Job[]): void {
    const until = performance.now() + maxMs;
    let jobs = all;
    do jobs = this.#tryTransaction(jobs, until);
    while (jobs.length > 0 && !this.#isUnfinished && performance.now() < until);
    this.#waiting.unshift(...jobs);
  }

  /**
   * Runs writes in one transaction until the time `until`, or until one needs further steps, and then responds to them.
   * Returns the writes that still have to run. If one throws, the transaction is rolled back, and only that write
   * fails; if the commit itself fails, all do. If `onFailure` returns no error, all are retried.
   */
  #tryTransaction(jobs: readonly Job[], until: number): readonly Job[] {
    const responders: (() => void)[] = [];
    let runningJob: Job | undefined;
    let unfinished: Unfinished | undefined;
    let handled = 0;
    try {
      this.#commit(() => {
        for (const job of jobs) {
          if (handled > 0 && performance.now() > until) break;
          runningJob = job;
          handled++;
          const steps = job.run();
          const respond = firstStep(job, steps);
          if (respond) responders.push(respond);
          else {
            unfinished = { job, steps };
            break;
          }
        }
        runningJob = undefined;
      });
    } catch (thrown) {
      const error = this.#options.onFailure(thrown);
      if (!error) return jobs;
      for (const job of runningJob ? [runningJob] : jobs) job.failed(error);
      return runningJob ? jobs.filter((job) => job !== runningJob) : [];
    }
    this.#options.onDurable();
    for (const respond of responders) respond();
    if (unfinished) void this.#finish(unfinished);
    return jobs.slice(handled);
  }

  #commit<T>(write: () => T): T {
    const { data, onCommit } = this.#options;
    return data.root.transactionSync(() => {
      data.checkOwner();
      const result = write();
      onCommit();
      return result;
    });
  }

  /** Finishes a write that takes several steps, responds to it, and lets the next writes run. */
  async #finish(unfinished: Unfinished): Promise<void> {
    this.#isUnfinished = true;
    try {
      const answer = await this.#doRest(unfinished);
      if (answer) this.#options.onDurable();
      answer?.();
    } catch (thrown) {
      this.#options.onBroken(thrown);
    }
    this.#isUnfinished = false;
    this.#schedule();
  }

  /**
   * Runs the remaining steps of a write, each in its own transaction, and returns a function that responds to it. After
   * an error it undoes the earlier steps, fails or requeues the write, and returns undefined.
   */
  async #doRest({ job, steps }: Unfinished): Promise<(() => void) | undefined> {
    try {
      for (;;) {
        await turn();
        const step = this.#commit(() => steps.next());
        if (step.done) return () => job.done(step.value);
      }
    } catch (thrown) {
      const error = thrown instanceof StatusError ? thrown : this.#options.onFailure(thrown);
      do await turn();
      while (this.#commit(this.#options.undoSome));
      if (error) job.failed(error);
      else this.#waiting.unshift(job);
      return undefined;
    }
  }
}

/**
 * Runs the first step of a write. Returns a function that responds with its result or refusal; undefined if it has more
 * steps.
 */
function firstStep({ done, failed }: Job, steps: Stepper): (() => void) | undefined {
  try {
    const step = steps.next();
    return step.done ? () => done(step.value) : undefined;
  } catch (thrown) {
    if (!(thrown instanceof StatusError)) throw thrown;
    return () => failed(thrown);
  }
}
