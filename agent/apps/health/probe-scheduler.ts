// Probes the apps of this node, each on its own timer.
// Guarantees: one probe at a time per instance. After a restart of the unit, its probe state starts again. Leaving
// instances are not probed, and their late answers are ignored. An exception skips one probe, and so does the pause
// of a backup.
import { isLeaving, type LocalInstance } from '#plan/core/node/local-instance.ts';
import type { NodeSnapshot, ProbeState } from '#plan/core/node/snapshot.ts';
import { healthOf, type ResolvedHealth } from '#model/apps/defaults.ts';
import { driverOf } from '#model/core/drivers.ts';
import { contain } from '#platform/exceptions.ts';
import { asPhotonError } from '#model/core/errors.ts';
import type { BasePorts, Prober, ProbeResult, ProbeTarget, Timer } from '#platform/ports.ts';
import { jittered } from '#platform/random.ts';
import {
  afterProbe,
  firstProbeState,
  probePauseMs,
  runKey,
  sharedPauseMs,
} from '#plan/apps/health/readiness-and-crashes.ts';
import { checkProblem } from '#plan/apps/health/container-check.ts';
import { type CheckTarget, checkTargetOf, type EarlyCheckTarget, probeTargetOf } from '#plan/apps/health/probing.ts';
import { earlyCheckOf } from '#plan/apps/instances/beside.ts';
import { type Engines, listEngines } from '#agent/core/engines.ts';
import type { Part, PassResult } from '#agent/core/part.ts';

interface Probed {
  unit: string;
  /** When this run of the unit began, wall clock, ms; undefined if unknown. */
  startedAt: number | undefined;
  target: ProbeTarget | CheckTarget | EarlyCheckTarget;
  health: ResolvedHealth;
  state: ProbeState;
  timer?: Timer;
  ended: AbortController;
}

export interface ProbesOptions extends BasePorts {
  prober: Prober;
  /** They run health commands. */
  engines: Engines;
  /** Called when an app's readiness, or the reason for a failure, has changed. */
  onChange: (name: string) => void;
}

/** The time that a container beside an app gets for its start. */
const besideStartMs = 30_000;

/**
 * Returns what to probe of an instance; undefined if it has no probe, is leaving, or is known not to run. In the
 * result, `unit` identifies the run, so that a restart resets the probe; it is `elsewhere` for an app that the agent
 * does not run.
 */
function desiredOf(snapshot: NodeSnapshot, work: LocalInstance): Omit<Probed, 'state' | 'ended'> | undefined {
  const { assignment } = work;
  const health = healthOf({ health: assignment.health, protocol: assignment.protocol ?? 'tcp' });
  const found = work.unit.known ? work.unit.value : undefined;
  const target = checkTargetOf(work, health) ?? probeTargetOf(work, health) ?? earlyCheckOf(snapshot, work);
  if (!target || isLeaving(work)) return undefined;
  let unit = 'elsewhere';
  if (driverOf(assignment)) {
    if (work.unit.known && found?.state !== 'running') return undefined;
    unit = found ? runKey(found) : 'unknown';
  }
  return { unit, startedAt: found?.startedAt, target, health };
}

/** The probes of all instances, and their states. */
export class Probes implements Part {
  readonly #options: ProbesOptions;
  readonly #probed = new Map<string, Probed>();

  constructor(options: ProbesOptions) {
    this.#options = options;
  }

  /** Probes exactly the instances in `work`. While an engine is unreachable, existing probes continue. */
  follow({ snapshot, work }: Pick<PassResult, 'snapshot' | 'work'>): void {
    const known = new Map(work.map((instance) => [instance.name, instance]));
    for (const [name, probed] of this.#probed) {
      const instance = known.get(name);
      if (instance && !instance.unit.known && !isLeaving(instance)) continue;
      if (!instance || !desiredOf(snapshot, instance)) this.#drop(name, probed);
    }
    for (const instance of work) {
      if (!instance.unit.known && this.#probed.has(instance.name)) continue;
      const desired = desiredOf(snapshot, instance);
      if (desired) this.#follow(instance.name, desired);
    }
  }

  states(): Map<string, ProbeState> {
    return new Map([...this.#probed].map(([name, probed]) => [name, probed.state]));
  }

  close(): void {
    for (const [name, probed] of this.#probed) this.#drop(name, probed);
  }

  /** Starts to probe an instance. If it still has the same unit, only the settings of its probes are updated. */
  #follow(name: string, desired: Omit<Probed, 'state' | 'ended'>): void {
    const previous = this.#probed.get(name);
    if (previous?.unit === desired.unit) {
      previous.target = desired.target;
      previous.health = desired.health;
      return;
    }
    if (previous) this.#drop(name, previous);
    const { clock } = this.#options;
    const ageMs = desired.startedAt === undefined ? 0 : Math.max(0, clock.now() - desired.startedAt);
    const state = firstProbeState(desired.unit, false, clock.monotonic(), ageMs);
    const probed: Probed = { ...desired, state, ended: new AbortController() };
    this.#probed.set(name, probed);
    this.#begin(name, probed);
  }

  /** Starts one probe in the background. After an exception, the next one follows at the usual interval. */
  #begin(name: string, probed: Probed): void {
    const again = (): void => {
      if (this.#probed.get(name) === probed) this.#beginAfter(probed.health.interval_s * 1000, name, probed);
    };
    contain('probe', { destroy: again }, () => this.#probe(name, probed))();
  }

  #beginAfter(pauseMs: number, name: string, probed: Probed): void {
    probed.timer?.cancel();
    probed.timer = this.#options.clock.after(pauseMs, () => this.#begin(name, probed));
  }

  #drop(name: string, probed: Probed): void {
    probed.timer?.cancel();
    probed.ended.abort();
    this.#probed.delete(name);
  }

  /** Runs one probe: over the network, as a command in the instance, or as a command beside it. */
  async #ask({ ended, target }: Probed): Promise<ProbeResult> {
    const { engines, prober } = this.#options;
    if (target.type === 'beside') return this.#checkBeside(target, ended.signal);
    if (target.type !== 'command') return prober.probe(target, ended.signal);
    const engine = engines[target.driver];
    if (!engine?.check) return { ok: false, reason: `the driver ${target.driver} is off` };
    try {
      const failure = await engine.check(target.instance, target.command, target.timeoutMs);
      if (!failure) return { ok: true };
      return {
        ok: false,
        reason: checkProblem(failure),
        ...(failure.timeoutMs !== undefined && { timeoutMs: failure.timeoutMs }),
      };
    } catch (error) {
      return { ok: false, reason: checkProblem({ output: asPhotonError(error).message }) };
    }
  }

  /**
   * Runs a starting app's health check in a container beside it. Only success is informative: the engine's own checks
   * report the failures.
   */
  async #checkBeside({ driver, spec, timeoutMs }: EarlyCheckTarget, ended: AbortSignal): Promise<ProbeResult> {
    const { clock, engines, log } = this.#options;
    const late = new AbortController();
    const timer = clock.after(timeoutMs + besideStartMs, () => late.abort());
    const result = await engines[driver]
      ?.runBeside?.(spec, AbortSignal.any([ended, late.signal]))
      .catch((error: unknown) => {
        log.debug({ err: error, service: spec.labels.service }, 'could not run the health check beside the app');
      });
    timer.cancel();
    return result?.exitCode === 0 ? { ok: true } : { ok: false, reason: 'the health check has not passed yet' };
  }

  /** Runs one health check, schedules the next, and starts a pass if the result changes what the agent reports. */
  async #probe(name: string, probed: Probed): Promise<void> {
    const { clock, engines, random, log, onChange } = this.#options;
    const askedAtMs = clock.now();
    const result = await this.#ask(probed);
    if (this.#probed.get(name) !== probed) return;
    if (!result.ok && listEngines(engines).some(({ freezer }) => freezer?.wasFrozenSince(name, askedAtMs)))
      return this.#beginAfter(probed.health.interval_s * 1000, name, probed);

    const before = probed.state;
    const now = clock.monotonic();
    probed.state = afterProbe(before, result, probed.health, now);
    const pauseMs =
      probed.target.type === 'beside' ? probed.target.pauseMs : probePauseMs(probed.state, probed.health, now);
    this.#beginAfter(probed.state.ready ? sharedPauseMs(pauseMs, now) : jittered(random, pauseMs, 0.1), name, probed);
    if (probed.state.ready && !before.ready)
      log.debug(
        { instance: name, probes: probed.state.probes, duration_ms: Math.round(now - before.sinceMs) },
        'the probe succeeds',
      );
    const isFailureToReport =
      probed.state.failures > 0 &&
      (probed.state.reason !== before.reason || before.failures < probed.health.unhealthy_after);
    if (probed.state.ready !== before.ready || isFailureToReport || before.probes === 0) onChange(name);
  }
}
