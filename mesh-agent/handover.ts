// Hands over from one mesh agent to another without losing a connection, for example after an upgrade.
// Guarantees: this process starts the next one, which listens on the same sockets before this one stops accepting; if
// the next one does not serve in time, it is ended, and this one continues; the admin socket reports both until this
// one has ended.
import { type ChildProcess, spawn } from 'node:child_process';
import type { Clock, Launch } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { CallView, ConnectionView } from '#model/network/sidecar-view.ts';
import type { CountedRequests } from '#plan/explain/usage/requests.ts';
import type { Refusal } from '#plan/network/policies/refusal-counts.ts';
import { latestCalls } from '#plan/network/policies/seen-calls.ts';
import { type AdminAnswers, countedTogether, type InboundCount, type ServedService } from './admin.ts';
import { openLine } from '#mesh-agent/io/process-messages.ts';
import { type Listening, workerVariable } from '#mesh-agent/io/listen.ts';
import { succeeds } from '#platform/promises.ts';

/** The serving part of the program: one process or several. */
export interface Serving extends AdminAnswers {
  start(): void | Promise<void>;
  /** Returns why part of the work is not done, or undefined. */
  unready(): string | undefined | Promise<string | undefined>;
  /** Checks whether it serves as well as the previous process. Resolves when its configuration is in effect. */
  hasBegun(): Promise<boolean>;
  /** Ignores configuration changes while the next process starts. */
  hold(isHeld: boolean): Promise<void>;
  /**
   * Leaves new connections to the next process. Open ones close within this time; resolves when the last one has
   * closed.
   */
  leave(withinMs: number): Promise<void>;
  stop(): Promise<void>;
  /** Returns the listening socket of this process, or of the worker with this number. */
  listeningAt(where: string, worker: number): Listening | Promise<Listening>;
}

const successorVariable = 'PHOTONCLOUD_MESH_TAKES_OVER';

/** Whether another process serves until this one is ready. */
export const takesOver = process.env[successorVariable] !== undefined;

/** Connection to the previous process, while that still has clients. */
const previous = takesOver && process.env[workerVariable] === undefined ? openLine(process, {}) : undefined;

const startMs = 60_000;
/** Longer than a process needs to end its connections. */
const endMs = 20_000;

async function askPrevious<T>(question: string, ...args: unknown[]): Promise<T | undefined> {
  return (await previous?.ask(question, ...args))?.answer as T | undefined;
}

/** Returns the listening socket of the previous process, or of its worker with this number. */
export function listeningBefore(where: string, worker = 0): Promise<Listening> {
  return askPrevious('listeningAt', where, worker);
}

export class Handover implements AdminAnswers {
  readonly #serving: Serving;
  readonly #clock: Clock;
  #asked = Promise.withResolvers<void>();
  readonly #replaced = Promise.withResolvers<void>();
  #next: Promise<{ pid: number }> | undefined;
  /** Those that the previous process had seen when this one took over. */
  #seenBefore: CallView[] = [];

  constructor(serving: Serving, clock: Clock) {
    this.#serving = serving;
    this.#clock = clock;
  }

  /** Resolves when the next process serves. */
  get replaced(): Promise<void> {
    return this.#replaced.promise;
  }

  /**
   * Waits up to `withinMs` for a successor to be started, and returns whether it has taken over. If it fails, the wait
   * begins again.
   */
  async isReplacedSoon(withinMs: number): Promise<boolean> {
    for (;;) {
      await Promise.race([this.#asked.promise, this.#clock.sleep(withinMs)]);
      if (!this.#next) return false;
      if (await succeeds(this.#next)) return true;
    }
  }

  /** Makes the previous process stop accepting, as this one serves now. */
  async takeOver(): Promise<void> {
    await askPrevious('takeOver', await this.#serving.services());
    this.#seenBefore = (await askPrevious<CallView[]>('seenCalls')) ?? [];
  }

  /**
   * Starts the next process. Throws PhotonError if it does not serve in time: then it was ended, and nothing has
   * changed.
   */
  handOver(launch: Launch): Promise<{ pid: number }> {
    this.#asked.resolve();
    this.#next ??= this.#begin(launch).catch((thrown: unknown) => {
      this.#next = undefined;
      this.#asked = Promise.withResolvers();
      throw thrown;
    });
    return this.#next;
  }

  services = (): ReturnType<AdminAnswers['services']> => this.#serving.services();
  endpoints = (service: string): ReturnType<AdminAnswers['endpoints']> => this.#serving.endpoints(service);
  policies = (service: string): ReturnType<AdminAnswers['policies']> => this.#serving.policies(service);
  recordTexts = (keys: readonly string[]): ReturnType<AdminAnswers['recordTexts']> => this.#serving.recordTexts(keys);
  reload = (): ReturnType<AdminAnswers['reload']> => this.#serving.reload();

  async connections(service: string, instance: string | undefined): Promise<InboundCount | undefined> {
    const before = askPrevious<InboundCount>('connections', service, instance);
    return countedTogether([await this.#serving.connections(service, instance), await before]);
  }

  async live(service: string): Promise<ConnectionView[]> {
    const before = askPrevious<ConnectionView[]>('live', service);
    return [...(await this.#serving.live(service)), ...((await before) ?? [])];
  }

  async takeRefusals(): Promise<Refusal[]> {
    const before = askPrevious<Refusal[]>('takeRefusals');
    return [...(await this.#serving.takeRefusals()), ...((await before) ?? [])];
  }

  async takeRequests(): Promise<CountedRequests[]> {
    const before = askPrevious<CountedRequests[]>('takeRequests');
    return [...(await this.#serving.takeRequests()), ...((await before) ?? [])];
  }

  async seenCalls(): Promise<CallView[]> {
    const before = askPrevious<CallView[]>('seenCalls');
    return latestCalls([...(await this.#serving.seenCalls()), ...((await before) ?? this.#seenBefore)]);
  }

  /** Starts the next sidecar, and waits until it serves. If it fails, this ends it and continues to serve. */
  async #begin({ command, args, env, cwd }: Launch): Promise<{ pid: number }> {
    await this.#serving.hold(true);
    const options = { detached: true, env: { ...env, [successorVariable]: '1' }, ...(cwd !== undefined && { cwd }) };
    const child = spawn(command, args, { ...options, stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
    try {
      await this.#waitUntilServing(child);
    } catch (thrown) {
      await stopChild(child, this.#clock);
      await this.#serving.hold(false);
      throw thrown;
    }
    this.#replaced.resolve();
    return { pid: child.pid ?? 0 };
  }

  /**
   * Waits until the next sidecar serves every service of this one. Rejects if it exits, lacks one, or takes too long.
   */
  #waitUntilServing(child: ChildProcess): Promise<void> {
    return new Promise((resolve, reject) => {
      const failed = (why: string): void =>
        reject(
          new PhotonError('process_failed', `the next sidecar does not serve: ${why}`, {
            next: 'Check its log. The current sidecar continues',
          }),
        );
      const cancelDeadline = this.#clock.deadline(startMs, () => failed(`timed out after ${startMs / 1000} s`));
      openLine(child, {
        listeningAt: (where: string, worker: number) => this.#serving.listeningAt(where, worker),
        connections: (service: string, instance: string | undefined) => this.connections(service, instance),
        live: (service: string) => this.live(service),
        takeRefusals: () => this.takeRefusals(),
        takeRequests: () => this.takeRequests(),
        seenCalls: () => this.seenCalls(),
        takeOver: async (next: ServedService[]) => {
          const missing = missingIn(next, await this.#serving.services());
          if (missing.length > 0) return failed(`it lacks ${missing.join(', ')}`);
          cancelDeadline();
          resolve();
        },
      });
      child.once('error', ({ message }) => failed(message));
      child.once('exit', (code, signal) => failed(`it exited (${signal ?? `exit code ${code}`})`));
    });
  }
}

/**
 * Lists the services and instances that only the previous process serves: an older program may not understand a newer
 * configuration.
 */
function missingIn(next: readonly ServedService[], previous: readonly ServedService[]): string[] {
  const served = new Map(
    next.filter((service) => service.config_digest !== '').map((service) => [service.service, service.instances]),
  );
  return previous.flatMap(({ service, config_digest, instances }) => {
    const found = served.get(service);
    if (!found) return config_digest === '' ? [] : [service];
    return instances.filter((id) => !found.includes(id));
  });
}

/** Ends a process and its children. It may already have accepted connections, which get some time to finish. */
async function stopChild(child: ChildProcess, clock: Clock): Promise<void> {
  const { pid } = child;
  if (pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
  const exit = new Promise<void>((resolve) => child.once('exit', () => resolve()));
  child.kill('SIGINT');
  const cancelDeadline = clock.deadline(endMs, () => process.kill(-pid, 'SIGKILL'));
  await exit;
  cancelDeadline();
}
