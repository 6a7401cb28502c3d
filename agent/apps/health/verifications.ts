// Sends the requests of the verify probes of this node.
// Guarantees: an app gets one request at a time, only while it is otherwise ready, and none after it has passed. If it
// restarts before that, or the probe changes, its failures count from the beginning.
import type { Part, PassResult } from '#agent/core/part.ts';
import { sameJson } from '#model/core/json.ts';
import type { ProbeTarget } from '#plan/apps/health/probing.ts';
import { afterVerify, hasOwnCheck, type VerifyProbe, verifyPauseMs, verifyTargetOf } from '#plan/apps/health/verify.ts';
import { isReadyHere } from '#plan/apps/instances/report.ts';
import { isLeaving } from '#plan/core/node/local-instance.ts';
import type { VerifyState } from '#plan/core/node/snapshot.ts';
import { contain } from '#platform/exceptions.ts';
import type { Clock, Prober } from '#platform/ports.ts';

export interface VerificationsOptions {
  clock: Clock;
  prober: Pick<Prober, 'probe'>;
  /** Called when the result of an instance, or its problem, has changed. */
  onChange: (name: string) => void;
}

interface Verification {
  probe: VerifyProbe;
  state: VerifyState;
  ended: AbortController;
}

/** The verify probes, by `service/instance`. */
export class Verifications implements Part {
  readonly #options: VerificationsOptions;
  readonly #all = new Map<string, Verification>();

  constructor(options: VerificationsOptions) {
    this.#options = options;
  }

  states(): Map<string, VerifyState> {
    return new Map([...this.#all].map(([name, { state }]) => [name, state]));
  }

  /**
   * Runs the verify probe of each ready instance whose assignment has one, until it passes, and ends all others. An
   * instance with a health check of its own needs none. While an engine is unreachable, probes continue.
   */
  follow({ snapshot, work }: Pick<PassResult, 'snapshot' | 'work'>): void {
    const asked = work.filter(
      (instance) => instance.assignment.verify && !isLeaving(instance) && !hasOwnCheck(instance.unit),
    );
    const names = new Set(asked.map(({ name }) => name));
    for (const name of this.#all.keys()) if (!names.has(name)) this.#drop(name);

    for (const instance of asked) {
      const current = this.#all.get(instance.name);
      if (current?.state.result === 'passed' || !instance.unit.known) continue;

      const probe = instance.assignment.verify;
      const target = isReadyHere(snapshot, instance) ? verifyTargetOf(instance) : undefined;
      if (!probe || !target) this.#drop(instance.name);
      else if (!sameJson(current?.probe, probe)) this.#begin(instance.name, probe, target);
    }
  }

  close(): void {
    for (const name of this.#all.keys()) this.#drop(name);
  }

  /** Starts to verify an instance with this probe, in place of any earlier verification. */
  #begin(name: string, probe: VerifyProbe, target: ProbeTarget): void {
    // The controller changes the probe because of its result, so that must not vanish until the next response.
    const { problem, result } = this.#all.get(name)?.state ?? {};
    const state: VerifyState = result && problem !== undefined ? { result: 'failing', problem } : {};
    this.#drop(name);

    const verification = { probe, state, ended: new AbortController() };
    this.#all.set(name, verification);
    // After an exception, the next pass begins again.
    const owner = { destroy: () => this.#drop(name) };
    contain('probe', owner, () => this.#repeat(name, verification, target))();
  }

  #drop(name: string): void {
    this.#all.get(name)?.ended.abort();
    this.#all.delete(name);
  }

  /** Probes an instance until it succeeds or the verification ends, and reports each change of the result. */
  async #repeat(name: string, verification: Verification, target: ProbeTarget): Promise<void> {
    const { clock, onChange, prober } = this.#options;
    const { signal } = verification.ended;
    for (let failures = 0; !signal.aborted; failures++) {
      const answer = await prober.probe(target, signal);
      if (signal.aborted) return;

      const before = verification.state;
      const state = afterVerify(before, answer, verification.probe, clock.monotonic());
      verification.state = state;
      if (failures === 0 || state.result !== before.result || state.problem !== before.problem) onChange(name);
      if (answer.ok) return;

      await clock.sleep(verifyPauseMs(state, failures), signal).catch(() => undefined);
    }
  }
}
