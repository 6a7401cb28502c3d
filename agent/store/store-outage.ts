// Measures how long no trusted store was reachable, also over restarts of the agent within one boot.
// Guarantees: counts from the last contact on the monotonic clock; the wall clock covers the time between two runs of
// the agent. The time is saved only if a service needs it (`disconnect.stop_after_s`), every ten seconds. After a
// crash, the outage may therefore seem up to ten seconds longer.
import { asJson, type StateFiles } from '#platform/system/state-files.ts';
import type { Clock } from '#platform/ports.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import type { Mirror } from '#store/mirror.ts';

const keepEveryMs = 10_000;

interface Kept {
  boot_id: string;
  /** Wall clock, ms. */
  at: number;
  for_ms: number;
}

export interface OutageTimerOptions {
  clock: Clock;
  files: StateFiles;
  path: string;
  bootId: string;
}

export class OutageTimer {
  readonly #options: OutageTimerOptions;
  #startedMs = 0;
  /** Last contact with a trusted store, monotonic ms; before the start of this run if a previous one had it. */
  #contactMs = 0;
  #trusted = false;
  #savedAtMs = Number.NEGATIVE_INFINITY;
  #savedAsTrusted: boolean | undefined;

  constructor(options: OutageTimerOptions) {
    this.#options = options;
  }

  /**
   * Continues the outage that a previous run of the agent has saved in this boot, including the time between the runs.
   */
  async load(): Promise<void> {
    const { clock, files, path, bootId } = this.#options;
    const kept = (await files.readAs(path, asJson)) as Partial<Kept> | null | undefined;
    this.#startedMs = clock.monotonic();
    this.#contactMs = this.#startedMs;
    if (kept?.boot_id !== bootId || typeof kept.at !== 'number' || typeof kept.for_ms !== 'number') return;
    this.#contactMs -= Math.max(0, kept.for_ms) + Math.max(0, clock.now() - kept.at);
  }

  /**
   * Notes whether a trusted store is reachable now, and returns the length of the outage: `forMs` since the last
   * contact, and `triedForMs` for the part of it in this run of the agent.
   */
  measure(trusted: boolean, mirror: Pick<Mirror, 'state' | 'lastContactAt'>): NodeSnapshot['storeOutage'] {
    const now = this.#options.clock.monotonic();
    if (trusted) this.#contactMs = now;
    // The mirror knows the time of the last contact, which may be before or after the last pass.
    else if (this.#trusted)
      this.#contactMs =
        mirror.state() === 'live' ? now : Math.max(this.#startedMs, Math.min(now, mirror.lastContactAt()));
    this.#trusted = trusted;
    if (trusted) return { forMs: 0, triedForMs: 0 };
    return { forMs: now - this.#contactMs, triedForMs: now - Math.max(this.#contactMs, this.#startedMs) };
  }

  /** Saves the outage's length for the next run if `isNeeded`: at intervals, and at once if the trust has changed. */
  async keep(isNeeded: boolean): Promise<void> {
    const { clock, files, path, bootId } = this.#options;
    const now = clock.monotonic();
    if (!isNeeded || (this.#savedAsTrusted === this.#trusted && now - this.#savedAtMs < keepEveryMs)) return;
    const trusted = this.#trusted;
    const kept: Kept = {
      boot_id: bootId,
      at: Math.round(clock.now()),
      for_ms: trusted ? 0 : Math.round(now - this.#contactMs),
    };
    await files.write(path, `${JSON.stringify(kept)}\n`, 0o600);
    this.#savedAtMs = now;
    this.#savedAsTrusted = trusted;
  }
}
