// Reports handshakes that the sidecars of this node refused to the controllers, as counts for the audit log.
// Guarantees: reports only new refusals, at most every few minutes. A repeated refusal is reported less and less often,
// but at least once a day, so that one failing client does not fill the audit log. If a report fails, its counts are
// kept for the next one, up to a limit.
import type { BasePorts, SidecarAdmin, Signer, Timer } from '#platform/ports.ts';
import { repeatSpread } from '#platform/time/periodic.ts';
import { type Refusal, Refusals } from '#plan/network/policies/refusal-counts.ts';
import type { Part } from '#agent/core/part.ts';

const everyMs = 180_000;
const maxPauseMs = 86_400_000;
/** Maximum number of refusals that a controller accepts per request. */
const maxAtOnce = 40;

export interface RefusalReportsOptions extends BasePorts {
  signer: Signer;
  /** The sidecars that are running now. */
  sidecars: () => Promise<SidecarAdmin[]>;
}

/** When a kind of refusal was last reported, and how long to wait before the next report. */
interface LastReport {
  atMs: number;
  pauseMs: number;
}

/** Asks the sidecars about every three minutes. */
export class RefusalReports implements Part {
  readonly #options: RefusalReportsOptions;
  readonly #unreported = new Refusals();
  readonly #reported = new Map<string, LastReport>();
  #timer: Timer | undefined;

  constructor(options: RefusalReportsOptions) {
    this.#options = options;
  }

  start(): void {
    const onFailure = (thrown: unknown): void =>
      this.#options.log.info({ err: thrown }, 'could not report refused handshakes to a controller; the agent retries');
    this.#timer = repeatSpread(this.#options, everyMs, () => this.#report(), onFailure);
  }

  close(): void {
    this.#timer?.cancel();
  }

  /**
   * Collects the refused handshakes of the sidecars, and reports those that are due. The others wait for the next call.
   */
  async #report(): Promise<void> {
    const { clock, signer, sidecars } = this.#options;
    for (const sidecar of await sidecars()) this.#addUnreported(await sidecar.takeRefusals());
    const now = clock.monotonic();
    // After this long without one, a refusal counts as new.
    for (const [key, { atMs }] of this.#reported) if (now - atMs > 2 * maxPauseMs) this.#reported.delete(key);
    const isDue = (row: Refusal): boolean => {
      const last = this.#reported.get(keyOf(row));
      return !last || now - last.atMs >= last.pauseMs;
    };
    const { due = [], early = [] } = Object.groupBy(this.#unreported.take(), (row) => (isDue(row) ? 'due' : 'early'));
    this.#addUnreported(early);
    try {
      while (due.length > 0) {
        const rows = due.slice(0, maxAtOnce);
        await signer.reportRefusals(rows);
        for (const row of rows) this.#reported.set(keyOf(row), { atMs: now, pauseMs: this.#pauseAfter(row) });
        due.splice(0, maxAtOnce);
      }
    } finally {
      // After a failure, the unsent rows wait for the next report.
      this.#addUnreported(due);
    }
  }

  /**
   * Returns the backoff, in ms, before this kind of refusal may be reported again: 0 after its first report, then
   * `everyMs`, doubling up to `maxPauseMs`.
   */
  #pauseAfter(row: Refusal): number {
    const last = this.#reported.get(keyOf(row));
    return last ? Math.min(maxPauseMs, Math.max(everyMs, 2 * last.pauseMs)) : 0;
  }

  #addUnreported(rows: readonly Refusal[]): void {
    for (const { service, peer, reason, count } of rows) this.#unreported.note(service, peer, reason, count);
  }
}

function keyOf({ service, peer, reason }: Refusal): string {
  return JSON.stringify([service, peer, reason]);
}
