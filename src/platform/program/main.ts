// The entry point of every long-running program: signals, exit codes, the final error message.
// Guarantees: the first SIGTERM or SIGINT fires the signal; the process ends at once after the second, or `graceMs`
// after the first. A failure is reported on stderr with its exit code. An uncaught exception ends the program; if the
// program serves others, only without memory or if exceptions recur.
// Callers must: let `run` resolve soon after its signal fires, and call `continueAfterExceptions` once a serving
// program has started.
import { asPhotonError, exitCodes } from '#model/core/errors.ts';
import { continuesAfter } from '#platform/exceptions.ts';
import { flushLogs } from '#platform/log-output.ts';
import { sourceStack } from '#platform/source-stack.ts';
import { asFileError } from '#platform/system/files.ts';
import { collectWhenIdle } from './idle-gc.ts';

/** A program, and how signals end it. */
export interface MainOptions {
  name: string;
  /** Resolves to an exit code, or to nothing for 0. After the signal, `takeTime` cancels the forced end. */
  run: (signal: AbortSignal, takeTime: () => void) => Promise<number | void>;
  /** Time from the first signal to the forced end; 30 s by default. */
  graceMs?: number;
  /** A second signal does not end the program at once, as it must stop its children first. */
  hasChildren?: boolean;
  /**
   * The parent process ends this one with SIGINT. SIGTERM has no effect, as an operator may send it to all processes at
   * once.
   */
  isWorker?: boolean;
}

function reportFailure(name: string, thrown: unknown): number {
  const error = asPhotonError(asFileError(thrown));
  // The reason must be the last line.
  flushLogs();
  process.stderr.write(`${name}: ${error.explain()}\n`);
  if (error.code === 'internal' && error.cause instanceof Error) process.stderr.write(`${sourceStack(error.cause)}\n`);
  return error.exitCode;
}

/**
 * Runs the program, then ends the process with its exit code. Call it once: it installs handlers for the whole process.
 */
export async function runMain(options: MainOptions): Promise<never> {
  // Node's deprecation warnings address developers: an operator cannot act on them.
  process.noDeprecation = true;
  const stop = new AbortController();
  let forcedEnd: NodeJS.Timeout | undefined;
  const onSignal = (signal: NodeJS.Signals): void => {
    if (stop.signal.aborted) {
      if (options.hasChildren) return;
      process.exit(exitCodes.failed);
    }
    stop.abort(new Error(`received ${signal}`));
    forcedEnd = setTimeout(() => {
      process.stderr.write(`${options.name}: still running after ${signal} and the grace period: ending now\n`);
      process.exit(exitCodes.failed);
    }, options.graceMs ?? 30_000).unref();
  };
  process.on('SIGTERM', options.isWorker ? () => undefined : onSignal);
  process.on('SIGINT', onSignal);
  // Sent when a terminal closes; a program without children may continue without one.
  if (options.hasChildren) process.on('SIGHUP', onSignal);
  // Rejected promises arrive here too. Every program of ours can be restarted safely.
  process.on('uncaughtException', (thrown) => {
    if (!continuesAfter(thrown)) process.exit(reportFailure(options.name, thrown));
  });
  // Keeps the process alive while it only waits for its signal; process.exit ends the timer too.
  setInterval(() => undefined, 3_600_000);
  collectWhenIdle();
  try {
    const code = await options.run(stop.signal, () => clearTimeout(forcedEnd));
    process.exit(code ?? exitCodes.done);
  } catch (thrown) {
    if (stop.signal.aborted && asPhotonError(thrown).code === 'aborted') process.exit(exitCodes.done);
    process.exit(reportFailure(options.name, thrown));
  }
}
