// Limits an exception to the connection, stream, request or record that caused it.
// Guarantees: if a callback throws, its owner is destroyed at once. Exceptions are counted, and the first ones of each
// kind are logged with their stacks. In a process that serves no others (a one-shot command, a test) the exception also
// reaches the process.
// Callers must: end everything that the callback works on in `destroy`, and use one of a few fixed names for `what`.
import type { Log } from './ports.ts';

/** A stream or another object with callbacks. `destroy` may be called more than once. */
export interface Owner {
  destroy(error: Error): unknown;
}

interface Tally {
  count: number;
  /** Logged exceptions in the current period. */
  logged: number;
  periodFrom: number;
}

const maxLogged = 5;
const periodMs = 10_000;

/**
 * More uncaught exceptions than this within a minute end the program, and its supervisor restarts it. Periodic work
 * that always fails exceeds the limit; an occasional fault in a request does not.
 */
const maxUncaught = 10;
const uncaughtWithinMs = 60_000;

const tallies = new Map<string, Tally>();
const uncaughtAt: number[] = [];
let servingLog: Log | undefined;

/** Lets the program continue after each later uncaught exception, and logs it to `log`. */
export function continueAfterExceptions(log: Log): void {
  servingLog = log;
}

/** Returns the number of exceptions so far, by `what`. */
export function exceptionCounts(): [what: string, count: number][] {
  return [...tallies].map(([what, { count }]) => [what, count]);
}

/**
 * Wraps the callback of an event or a timer, so that an exception or a rejected promise is logged and destroys only
 * `owner`, such as one connection. Without an owner nothing is destroyed, for work that repeats anyway. `what` names
 * the kind of work in the log and the counts. The callback gets at most four arguments.
 */
export function contain<A extends unknown[]>(
  what: string,
  owner: Owner | undefined,
  callback: (...args: A) => unknown,
): (...args: A) => void {
  const run = callback as unknown as (a: unknown, b: unknown, c: unknown, d: unknown) => unknown;
  // Rest parameters would allocate an array for each event.
  const contained = (a: unknown, b: unknown, c: unknown, d: unknown): void => {
    try {
      const result = run(a, b, c, d);
      if (result instanceof Promise) result.catch((thrown: unknown) => endOwner(what, owner, thrown));
    } catch (thrown) {
      endOwner(what, owner, thrown);
    }
  };
  return contained as unknown as (...args: A) => void;
}

/** Wraps a callback as `contain` does, if its first argument is the owner, as in a server's `connection` event. */
export function containEach<O extends { destroy(): unknown }, A extends unknown[]>(
  what: string,
  callback: (owner: O, ...rest: A) => unknown,
): (owner: O, ...rest: A) => void {
  return (owner, ...rest) => contain(what, { destroy: () => owner.destroy() }, callback)(owner, ...rest);
}

/**
 * Runs work that must not be skipped, such as decreasing a count. If it throws, the exception is logged, and the work
 * runs once more, so it must be safe to repeat. A second exception reaches the caller.
 */
export function retryOnce(what: string, work: () => void): void {
  try {
    work();
  } catch (thrown) {
    noteException(what, thrown);
    work();
  }
}

/** Logs an exception that the caller has caught, and destroys its owner, as `contain` does. */
export function endOwner(what: string, owner: Owner | undefined, thrown: unknown): void {
  noteException(what, thrown);
  try {
    owner?.destroy(thrown instanceof Error ? thrown : new Error(String(thrown)));
  } catch (another) {
    noteException(what, another);
  }
}

/**
 * Counts an exception under `what`, and logs at most `maxLogged` of that kind in a period. Unless
 * `continueAfterExceptions` was called, as in a one-shot command or a test, it is thrown again as an uncaught one.
 */
export function noteException(what: string, thrown: unknown): void {
  const now = performance.now();
  const tally = tallies.get(what) ?? { count: 0, logged: 0, periodFrom: now };
  tallies.set(what, tally);
  tally.count++;
  if (!servingLog) return process.nextTick(() => rethrow(thrown));
  if (now - tally.periodFrom > periodMs) {
    tally.logged = 0;
    tally.periodFrom = now;
  }
  if (tally.logged++ < maxLogged)
    servingLog.error({ err: thrown, what, count: tally.count }, 'caught an unexpected exception');
}

/**
 * Logs an uncaught exception, and returns whether the program may continue. It may not after more than `maxUncaught`
 * within `uncaughtWithinMs`, without memory, or if `continueAfterExceptions` was never called.
 */
export function continuesAfter(thrown: unknown): boolean {
  if (!servingLog) return false;
  noteException('program', thrown);
  const now = performance.now();
  while (uncaughtAt[0] !== undefined && now - uncaughtAt[0] > uncaughtWithinMs) uncaughtAt.shift();
  uncaughtAt.push(now);
  if (uncaughtAt.length <= maxUncaught && !isOutOfMemory(thrown)) return true;
  servingLog.error(
    { within_s: uncaughtWithinMs / 1000, count: uncaughtAt.length },
    'too many uncaught exceptions: the program exits',
  );
  return false;
}

/** Checks whether an exception means that no memory is left. */
function isOutOfMemory(thrown: unknown): boolean {
  if (!(thrown instanceof Error)) return false;
  return (
    ('code' in thrown && thrown.code === 'ERR_MEMORY_ALLOCATION_FAILED') ||
    thrown.message === 'Array buffer allocation failed'
  );
}

function rethrow(thrown: unknown): never {
  throw thrown;
}
