// Runs parsers in a process of their own. A thread would not do: one large allocation beyond its limit aborts the whole
// process.
// Guarantees: there is at most one worker, with one request at a time, in the order of their arrival. An input that
// exhausts the worker fails alone: the next request gets a new one.
// Callers must: call `close`.
import { type ChildProcess, spawn } from 'node:child_process';
import PQueue from 'p-queue';
import { killedFirst } from '#model/apps/oom-score.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Clock, Timer } from '#platform/ports.ts';
import { tooCostly } from './limits.ts';
import { workerProgram } from './program.ts';
import { type ParseAnswer, type ParseRequest, workerArgument } from './protocol.ts';

const heapMiB = 192;
/**
 * V8's limit covers neither buffers nor a single large string. About half of this one is reserved for code and stacks,
 * and never used.
 */
const dataMiB = 1152;
/** A core dump would contain the secrets of earlier inputs. */
const limited = `ulimit -c 0; ulimit -d ${dataMiB * 1024}; exec "$@"`;
/**
 * The worker limits its processor time itself. This ends one that hangs, and is long enough for a start on a busy
 * machine.
 */
const hungMs = 120_000;
const idleMs = 60_000;

export class ParserWorker {
  readonly #clock: Clock;
  readonly #queue = new PQueue({ concurrency: 1 });
  #child: ChildProcess | undefined;
  #idle: Timer | undefined;
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Runs a parser in the worker. Throws what the parser throws, `too_large` at a limit, and `aborted` after `close`.
   */
  async run(request: ParseRequest): Promise<unknown> {
    const answer = await this.#queue.add(() => this.#ask(request));
    if ('value' in answer) return answer.value;
    const { code, message, ...details } = answer.error;
    throw new PhotonError(code, message, details);
  }

  close(): void {
    this.#isClosed = true;
    this.#stop();
  }

  /**
   * Sends a request to the parser process, which it starts if needed. After a failure or a timeout, it stops the
   * process.
   */
  async #ask(request: ParseRequest): Promise<ParseAnswer> {
    if (this.#isClosed) throw stopping();
    this.#idle?.cancel();
    const child = (this.#child ??= this.#start());
    const { promise, resolve, reject } = Promise.withResolvers<ParseAnswer>();
    const onError = ({ message }: Error): void => reject(failed(message));
    const onExit = (code: number | null): void =>
      reject(
        this.#isClosed
          ? stopping()
          : code === null
            ? tooCostly('within its limit of memory')
            : failed(`it exited with code ${code}`),
      );
    child.on('message', resolve).on('error', onError).on('exit', onExit);
    const hung = this.#clock.after(hungMs, () => reject(tooCostly('in time')));
    try {
      // Without a process, the event `error` says why. If the worker exits while it reads, the event `exit` does.
      if (child.pid !== undefined) child.send(request, () => undefined);
      const answer = await promise;
      if (!this.#isClosed) this.#idle = this.#clock.after(idleMs, () => this.#stop());
      return answer;
    } catch (thrown) {
      this.#stop();
      throw thrown;
    } finally {
      hung.cancel();
      child.off('message', resolve).off('error', onError).off('exit', onExit);
    }
  }

  /** Starts the parser process, with limits on its memory and without environment variables. */
  #start(): ChildProcess {
    const command = [
      process.execPath,
      `--max-old-space-size=${heapMiB}`,
      '--max-semi-space-size=16',
      workerProgram,
      workerArgument,
    ];
    const child = spawn('/bin/sh', ['-c', limited, 'sh', ...killedFirst, ...command], {
      env: {},
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      serialization: 'advanced',
    });
    const forget = (): void => {
      if (this.#child === child) this.#child = undefined;
    };
    return child.on('error', forget).on('exit', forget);
  }

  #stop(): void {
    this.#idle?.cancel();
    this.#child?.kill('SIGKILL');
    this.#child = undefined;
  }
}

function stopping(): PhotonError {
  return new PhotonError('aborted', 'the controller is stopping');
}

function failed(why: string): PhotonError {
  return new PhotonError('internal', `could not run the worker that parses input: ${why}`);
}
