// Reports which services call those of this node, for suggested policies.
// Guarantees: writes only what nextReport decides, which is rarely anything, and only with the own session. While a
// sidecar does not respond, nothing is reported, as its callers are unknown; sidecars remember them for a day.
import type { BasePorts, SidecarAdmin, Timer } from '#platform/ports.ts';
import { repeatSpread } from '#platform/time/periodic.ts';
import type { CallView } from '#model/network/sidecar-view.ts';
import { nextReport, type RefusedCall } from '#plan/network/policies/seen-calls.ts';
import type { Part } from '#agent/core/part.ts';
import { OwnReport, type OwnReportOptions } from '#agent/core/own-report.ts';

/** A sidecar that crashes forgets the callers of this time. */
const everyMs = 60_000;

export interface CallReportsOptions extends BasePorts, OwnReportOptions {
  /** The sidecars that are running now. */
  sidecars: () => Promise<SidecarAdmin[]>;
  /** The callers whose calls stay in the kernel, and the calls that it has refused. */
  localCalls: () => Promise<{ seen: CallView[]; refused: RefusedCall[] }>;
}

/** Asks the sidecars about once a minute. */
export class CallReports implements Part {
  readonly #options: CallReportsOptions;
  readonly #record: OwnReport<'calls'>;
  #timer: Timer | undefined;

  constructor(options: CallReportsOptions) {
    this.#options = options;
    this.#record = new OwnReport(options, 'calls');
  }

  start(): void {
    const onFailure = (thrown: unknown): void =>
      this.#options.log.info({ err: thrown }, 'could not report the callers of this node; the agent retries');
    this.#timer = repeatSpread(this.#options, everyMs, () => this.#report(), onFailure);
  }

  close(): void {
    this.#timer?.cancel();
  }

  /** Adds the calls that the sidecars and the kernel have seen to the node's record, if every sidecar has responded. */
  async #report(): Promise<void> {
    const { clock, nodeId, sidecars, localCalls, guard: currentSession } = this.#options;
    // This comes before the check of the session, as it saves calls that the kernel remembers only for minutes.
    const local = await localCalls();
    if (!currentSession()) return;
    const answers = await Promise.all((await sidecars()).map((sidecar) => sidecar.seenCalls()));
    const seen = answers.filter((answer) => answer !== undefined);
    if (seen.length < answers.length) return;
    await this.#record.update((before) =>
      Promise.resolve(nextReport(nodeId, before, [...seen.flat(), ...local.seen], clock.now(), local.refused)),
    );
  }
}
