// Tests whether the containers of this node reach their sidecar, which another firewall may prevent.
// Guarantees: no pass waits for a test. The services take turns.
import { sameJson } from '#model/core/json.ts';
import type { SidecarFailure } from '#plan/core/node/network-view.ts';
import {
  failingForReportMs,
  failuresForReport,
  type SidecarProbe,
  sidecarProbesOf,
  testPauseMs,
} from '#plan/network/cuts/sidecar-path.ts';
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
  /** How many take turns. */
  #services = 0;
  /** In a row. */
  #failures = 0;
  #lastFailure: SidecarFailure | undefined;
  #isFailing = false;
  /** The services whose last test has failed. `sinceMs`: the first failure in a row, by the monotonic clock. */
  readonly #suspects = new Map<string, { sinceMs: number; isConfirmed: boolean }>();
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

  /** Returns the sorted services whose tests keep failing while those of others pass. */
  cutOffServices(): string[] {
    if (this.#isFailing || this.#failures >= this.#services) return [];
    return [...this.#suspects].flatMap(([service, { isConfirmed }]) => (isConfirmed ? service : [])).sort();
  }

  /** Starts a test if one is due. Without a container to test, no call fails. */
  follow({ snapshot, work }: PassResult): void {
    if (this.#options.clock.monotonic() < this.#dueMs) return;
    const probes = sidecarProbesOf(snapshot, work);
    if (!probes) return;

    this.#change(() => this.#setServices(probes));
    const probe = probes[this.#tests % probes.length];
    if (probe) void this.#test(probe);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  async #test({ dnsAddress, pid, service }: SidecarProbe): Promise<void> {
    const { clock, firewall, onChange } = this.#options;
    this.#dueMs = Infinity;
    this.#tests++;
    const note = (failure: SidecarFailure | undefined): void => {
      this.#noteForService(service, failure);
      this.#noteForNode(failure);
    };
    // A test that could not run, as after the exit of its container, shows nothing.
    await firewall?.probeSidecar(pid, dnsAddress).then(
      (failure) => this.#change(() => note(failure)),
      () => undefined,
    );

    const isUrgent = this.#isFailing || this.#suspects.values().some(({ isConfirmed }) => !isConfirmed);
    const pauseMs = testPauseMs(isUrgent);
    this.#dueMs = clock.monotonic() + pauseMs;
    if (this.#suspects.size > 0 && !this.#isClosed) this.#timer = clock.after(pauseMs, onChange);
  }

  /** Makes a change, and starts a pass if the result differs afterwards. */
  #change(apply: () => void): void {
    const before = [this.#isFailing, this.cutOffServices()];
    apply();
    if (!sameJson(before, [this.#isFailing, this.cutOffServices()]) && !this.#isClosed) this.#options.onChange();
  }

  #setServices(probes: readonly SidecarProbe[]): void {
    this.#services = probes.length;
    for (const service of this.#suspects.keys())
      if (!probes.some((probe) => probe.service === service)) this.#suspects.delete(service);
    if (probes.length === 0) this.#noteForNode(undefined);
  }

  #noteForService(service: string, failure: SidecarFailure | undefined): void {
    if (!failure) return void this.#suspects.delete(service);
    const nowMs = this.#options.clock.monotonic();
    const sinceMs = this.#suspects.get(service)?.sinceMs ?? nowMs;
    this.#suspects.set(service, { sinceMs, isConfirmed: nowMs - sinceMs >= failingForReportMs });
  }

  #noteForNode(failure: SidecarFailure | undefined): void {
    // What has failed for all services has probably ended for all.
    if (!failure && (this.#isFailing || this.#failures >= this.#services)) this.#suspects.clear();
    this.#failures = failure ? this.#failures + 1 : 0;
    this.#isFailing = failure !== undefined && (this.#isFailing || this.#failures >= failuresForReport(this.#services));
    this.#lastFailure = failure;
  }
}
