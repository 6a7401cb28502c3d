// Tests whether the containers of this node reach their sidecar, which another firewall may prevent.
// Guarantees: no pass waits for a test. The services take turns.
import type { SidecarFailure } from '#plan/core/node/network-view.ts';
import { failuresForReport, type SidecarProbe, sidecarProbesOf, testPauseMs } from '#plan/network/cuts/sidecar-path.ts';
import type { Clock, Firewall, Timer } from '#platform/ports.ts';
import type { Part, PassResult } from '#agent/core/part.ts';

export interface SidecarPathOptions {
  clock: Clock;
  firewall?: Pick<Firewall, 'probeSidecar'> | undefined;
  /** Called if the result has changed, or if the next test is due early: start a pass. */
  onChange: () => void;
}

export class SidecarPath implements Part {
  readonly #options: SidecarPathOptions;
  #tests = 0;
  /** In a row. */
  #failures = 0;
  #lastFailure: SidecarFailure | undefined;
  #isFailing = false;
  /** Infinite during a test. */
  #dueMs = -Infinity;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: SidecarPathOptions) {
    this.#options = options;
  }

  /** Returns the last failure, if the tests keep failing for all services. */
  failure(): SidecarFailure | undefined {
    return this.#isFailing ? this.#lastFailure : undefined;
  }

  /** Starts a test if one is due. Without a container to test, no call fails. */
  follow({ snapshot, work }: PassResult): void {
    if (this.#options.clock.monotonic() < this.#dueMs) return;
    const probes = sidecarProbesOf(snapshot, work);
    if (!probes) return;

    const probe = probes[this.#tests % probes.length];
    if (probe) void this.#test(probe, probes.length);
    else this.#note(undefined, 0);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  async #test({ dnsAddress, pid }: SidecarProbe, services: number): Promise<void> {
    const { clock, firewall, onChange } = this.#options;
    this.#dueMs = Infinity;
    this.#tests++;
    // A test that could not run, as after the exit of its container, shows nothing.
    await firewall?.probeSidecar(pid, dnsAddress).then(
      (failure) => this.#note(failure, services),
      () => undefined,
    );

    const pauseMs = testPauseMs(this.#failures);
    this.#dueMs = clock.monotonic() + pauseMs;
    if (this.#failures > 0 && !this.#isClosed) this.#timer = clock.after(pauseMs, onChange);
  }

  #note(failure: SidecarFailure | undefined, services: number): void {
    const wasFailing = this.#isFailing;
    this.#failures = failure ? this.#failures + 1 : 0;
    this.#isFailing = failure !== undefined && (wasFailing || this.#failures >= failuresForReport(services));
    this.#lastFailure = failure;
    if (wasFailing !== this.#isFailing && !this.#isClosed) this.#options.onChange();
  }
}
