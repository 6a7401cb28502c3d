// Keeps the leases of a daemon on a thread of their own while long work on a user's input blocks the main one (ADR 49).
// Guarantees: the thread renews a lease only during such work, and only until its deadline. So a daemon that hangs,
// there or anywhere else, still loses its leases. The thread exists only for a minute after long work.
// Callers must: call `close`.
import { MessageChannel, type MessagePort, receiveMessageOnPort, type Worker } from 'node:worker_threads';
import type { Log, Timer } from '#platform/ports.ts';
import { systemClock } from '#platform/time/clock.ts';
import { runWithin, tryWithin } from '#platform/time/time-limit.ts';
import type { OnRenewed } from '#store/lease.ts';
import type { StoreOptions } from '#store/options.ts';
import { startThread } from './program.ts';
import { type Renewal, type RenewalRequest, sharedNowMs } from './protocol.ts';

/** Work that ends within this time needs no thread: a quarter of the shortest lease. */
const briefMs = 500;
/** For one piece of work, on the wall clock. With the default lease, a daemon that hangs there loses it after 45 s. */
const defaultDeadlineMs = 30_000;
const idleMs = 60_000;

export class LeaseThread {
  readonly #options: StoreOptions;
  readonly #log: Log;
  readonly #deadlineMs: number;
  readonly #leases = new Map<string, OnRenewed>();
  #thread: { worker: Worker; port: MessagePort } | undefined;
  #idleTimer: Timer | undefined;

  constructor(options: StoreOptions, log: Log, deadlineMs = defaultDeadlineMs) {
    this.#options = options;
    this.#log = log;
    this.#deadlineMs = deadlineMs;
  }

  /** Renews this lease during long work, until the returned function is called. */
  keep(lease: string, onRenewed: OnRenewed): () => void {
    this.#leases.set(lease, onRenewed);
    return () => void this.#leases.delete(lease);
  }

  /**
   * Runs synchronous work with a limit on its CPU time, as `runWithin` does, and keeps the leases alive meanwhile. To
   * avoid starting a thread, it first tries the work for up to `briefMs` without one, and repeats it if that was too
   * short. That try is skipped if the thread runs already and the work may take longer.
   */
  readonly runWithin: typeof runWithin = (maxMs, work, onTimeout) => {
    if (this.#leases.size === 0) return runWithin(maxMs, work, onTimeout);
    // On the wall clock, as the leases expire: on a busy machine, work may take long to get any processor time.
    const skipsBriefTry = this.#thread !== undefined && maxMs > briefMs;
    const briefTry = skipsBriefTry ? undefined : tryWithin(Math.min(Math.ceil(maxMs), briefMs), work);
    if (briefTry) return briefTry.result;
    return this.#whileRenewing(() => runWithin(maxMs, work, onTimeout));
  };

  close(): void {
    this.#leases.clear();
    this.#stop();
  }

  /**
   * Runs synchronous work while a worker thread renews the leases, for `deadlineMs` at most, so that a daemon that
   * hangs still loses them. Long work extends the life of that thread.
   */
  #whileRenewing<T>(work: () => T): T {
    const port = this.#thread?.port ?? this.#start();
    const request = this.#request();
    const beginMs = sharedNowMs();
    port.postMessage({ ...request, untilMs: beginMs + this.#deadlineMs } satisfies RenewalRequest);
    try {
      return work();
    } finally {
      // A deadline of 0 stops the renewals.
      port.postMessage({ ...request, untilMs: 0 } satisfies RenewalRequest);
      // At once: the timers that the work has delayed would take the leases for expired.
      this.#takeRenewals(port);
      if (sharedNowMs() - beginMs >= briefMs) this.#stopLater();
    }
  }

  #request(): Omit<RenewalRequest, 'untilMs'> {
    const { currentEndpoints, endpoints, identity, tls } = this.#options;
    const current = currentEndpoints?.() ?? endpoints;
    return {
      leases: [...this.#leases.keys()],
      endpoints: tls?.secured(current) ?? current,
      identity: identity?.() ?? {},
    };
  }

  /**
   * Reports the thread's queued renewals to the holders of the leases, with their times on this thread's monotonic
   * clock.
   */
  #takeRenewals(port: MessagePort): void {
    for (let next = receiveMessageOnPort(port); next; next = receiveMessageOnPort(port)) {
      const { lease, sentAtMs, ttlS } = next.message as Renewal;
      this.#leases.get(lease)?.(systemClock.monotonic() - (sharedNowMs() - sentAtMs), ttlS);
    }
  }

  /** Starts the thread that renews leases, and returns its port. */
  #start(): MessagePort {
    const { caFile, certFile, keyFile, passwordFile, username } = this.#options;
    const options = { caFile, certFile, keyFile, passwordFile, username };
    const { port1: port, port2 } = new MessageChannel();
    const worker = startThread({ workerData: { options, port: port2 }, transferList: [port2] });
    worker.on('error', (err) => this.#log.error({ err }, 'could not renew the leases during long work'));
    worker.on('exit', () => {
      if (this.#thread?.worker === worker) this.#stop();
    });
    this.#thread = { worker, port };
    this.#stopLater();
    return port;
  }

  #stopLater(): void {
    this.#idleTimer?.cancel();
    this.#idleTimer = systemClock.after(idleMs, () => this.#stop());
  }

  #stop(): void {
    this.#idleTimer?.cancel();
    this.#thread?.port.close();
    void this.#thread?.worker.terminate();
    this.#thread = undefined;
  }
}
