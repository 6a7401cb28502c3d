// One run of a seed: operations at random times with all laws checked, then a calm phase in which the cluster must
// converge and stay idle.
// Guarantees: the same seed and steps give the same trace. A skipped step takes the same time and does not affect the
// random choices of others.
import { Draw, type Scene } from './operations/scene.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { endFaults, operate, pauseOf } from './operations/operations.ts';
import { History } from '#e2e/sim/world/history.ts';
import { Laws, sameText } from './laws.ts';
import { JobLaws } from './operations/jobs.ts';
import { LifecycleLaws } from './operations/lifecycle.ts';
import { Machines } from '#e2e/sim/world/machines.ts';
import { edgePort, legacyPort, Operator } from '#e2e/sim/world/operator.ts';
import { missing } from './converged.ts';
import { World } from '#e2e/sim/world/world.ts';
import { StackUser } from './operations/stacks.ts';
import { DataLaws, missingOfStack, unsettled } from './stack-laws.ts';
import { maxStepMs } from '#model/stacks/deployments.ts';
import { answerMissing } from './operations/restores.ts';

export interface SimulationOptions {
  seed: number;
  steps?: number;
  /** Steps to execute. The others only take their time. Default: all. */
  only?: readonly number[];
  /** An additional law. Returns the current violations. A run with one has its own subject, and so no stack. */
  law?: (scene: Scene) => string[];
  /** Number of trace lines that a failure shows. */
  tail?: number;
}

export interface SimulationResult {
  seed: number;
  steps: number;
  digest: string;
  revisions: number;
  simulatedMs: number;
  /** Duration of the calm phase until the cluster converged. */
  convergedMs: number;
}

export const defaultSteps = 40;
const convergeWithinMs = 10 * 60_000;
/** The share of the steps that also change the stack. */
const stackShare = 0.3;
const stayMs = 60_000;
const idleMs = 8 * 60_000;
/** Default number of trace lines that a failure shows. */
export const tailLines = 30;

/** The command that repeats a run. */
export function replayOf(seed: number, steps: number, only?: readonly number[]): string {
  return `node e2e/sim/main.ts --seed ${seed} --steps ${steps}${only ? ` --only ${only.join(',')}` : ''}`;
}

interface Failure {
  options: SimulationOptions & { steps: number };
  /** Number of started steps. */
  begun: number;
  at: string;
  what: readonly string[];
  /** Description of each executed step. */
  done: readonly string[];
  trace: readonly string[];
}

export class SimulationFailure extends Error {
  readonly failure: Failure;

  constructor(failure: Failure) {
    const { options, at, what, trace } = failure;
    const replay = `replay: ${replayOf(options.seed, options.steps, options.only)}`;
    super(
      [`seed ${options.seed} failed at ${at}:`, ...what.map((line) => `  ${line}`), 'trace:', ...trace, replay].join(
        '\n',
      ),
    );
    this.name = 'SimulationFailure';
    this.failure = failure;
  }
}

export async function simulate(options: SimulationOptions): Promise<SimulationResult> {
  const simulation = new Simulation({ ...options, steps: options.steps ?? defaultSteps });
  try {
    return await simulation.run();
  } finally {
    simulation.close();
  }
}

class Simulation {
  readonly #options: Failure['options'];
  readonly #scene: Scene;
  readonly #laws: Laws;
  readonly #lifecycle: LifecycleLaws;
  readonly #jobs: JobLaws;
  readonly #data: DataLaws;
  readonly #user: StackUser;
  readonly #done: string[] = [];
  #begun = 0;
  #at = 'the start';

  constructor(options: Failure['options']) {
    this.#options = options;
    const world = new World(options.seed);
    const history = new History(world.clock);
    world.authority.isAssigned = (service, nodeId) => history.isAssigned(service, nodeId);
    world.data.isReady = (id) =>
      history
        .instancesOf(id.replace(/-\d+-\w+$/, ''))
        .some(({ record }) => record.instance_id === id && record.state === 'ready');
    this.#scene = { world, history, operator: new Operator(world, history), machines: new Machines(world) };
    this.#laws = new Laws(world, history, new Set([edgePort, legacyPort]));
    this.#lifecycle = new LifecycleLaws(this.#scene);
    this.#jobs = new JobLaws(this.#scene);
    this.#data = new DataLaws(this.#scene);
    this.#user = new StackUser(world);
  }

  async run(): Promise<SimulationResult> {
    const { world, history, operator, machines } = this.#scene;
    history.follow(world.store, (revision, events) => {
      const runs = new Map(events.map(({ key }) => [key, history.record('job-run', key)]));
      this.#laws.onRevision(revision, events);
      this.#lifecycle.onRevision(events);
      this.#jobs.onRevision(events, runs);
      this.#data.onRevision(events);
    });
    await machines.install();
    await operator.install();
    this.#jobs.start();
    world.data.start(world.clock);
    world.startAll();
    if (this.#hasStack()) world.clock.after(5000, () => this.#user.deployWorking(['front', 'api', 'db']));
    await this.#advance(30_000);
    for (let step = 1; step <= this.#options.steps; step++) await this.#takeStep(step);
    this.#at = 'the calm after the last step';
    await endFaults(this.#scene);
    this.#jobs.calm = true;
    world.trace.add('calm');
    if (this.#hasStack()) await this.#settleStack();
    const convergedMs = await this.#converge();
    await this.#beIdle();
    return {
      seed: this.#options.seed,
      steps: this.#options.steps,
      digest: world.trace.digest(),
      revisions: world.store.revision,
      simulatedMs: world.clock.monotonic(),
      convergedMs,
    };
  }

  close(): void {
    this.#scene.world.close();
  }

  async #takeStep(step: number): Promise<void> {
    const { world } = this.#scene;
    const { only } = this.#options;
    this.#at = `step ${step}`;
    this.#begun = step;
    world.beginStep(step);
    const pauseMs = pauseOf(world.random);
    if (!only || only.includes(step)) {
      const done = await operate(this.#scene);
      const draw = this.#hasStack() && this.#drawOfStack(step);
      const line = `step ${step}: ${done}${draw ? `; ${this.#user.operate(draw)}` : ''}`;
      this.#done.push(line);
      world.trace.add(line);
    }
    await this.#advance(pauseMs);
  }

  #hasStack(): boolean {
    const { law, only } = this.#options;
    return !law && (only?.some((step) => this.#drawOfStack(step)) ?? true);
  }

  /** Returns the choices of a step that changes the stack. They do not affect which other operation it chooses. */
  #drawOfStack(step: number): Draw | undefined {
    const draw = new Draw(this.#scene.world.randomOf('stack', step));
    return draw.chance(stackShare) ? draw : undefined;
  }

  /** Waits until the stack is wholly on one deployment, or has a lasting problem, which its user then fixes. */
  async #settleStack(): Promise<void> {
    const scene = this.#scene;
    const { clock } = scene.world;
    const startMs = clock.monotonic();
    for (let unsettledMs = startMs; clock.monotonic() - unsettledMs < stayMs;) {
      await answerMissing(scene);
      await this.#advance(5000);
      const reasons = unsettled(scene);
      if (reasons.length > 0) unsettledMs = clock.monotonic();
      else if (missingOfStack(scene).length === 0) return;
      if (clock.monotonic() - startMs >= 2 * maxStepMs) this.#failOn(reasons);
    }

    // Without `db`, whose data may be lost.
    this.#user.deployWorking(['front', 'api']);
  }

  async #advance(ms: number): Promise<void> {
    const { world, machines } = this.#scene;
    try {
      await world.clock.advance(ms);
    } catch (thrown) {
      this.#failOn([String(thrown)]);
    }
    machines.check();
    this.#lifecycle.check();
    this.#jobs.check();
    const calls = world.nodes.map((node) =>
      [...node.host.gate.counts].map(([call, times]) => `${call} ${times}`).sort(),
    );
    world.trace.add(`calls ${sha256Hex(JSON.stringify(calls)).slice(0, 16)}`);
    const further = [...world.data.violations, ...(this.#options.law?.(this.#scene) ?? [])];
    this.#failOn([
      ...this.#laws.violations,
      ...machines.violations,
      ...this.#lifecycle.violations,
      ...this.#jobs.violations,
      ...this.#data.violations,
      ...this.#user.violations,
      ...further,
    ]);
  }

  #failOn(what: readonly string[]): void {
    if (what.length === 0) return;
    const trace = this.#scene.world.trace.tail(this.#options.tail ?? tailLines);
    throw new SimulationFailure({
      options: this.#options,
      begun: this.#begun,
      at: this.#at,
      what,
      done: this.#done,
      trace,
    });
  }

  /**
   * Waits until the cluster has converged and stays so. Restarts rollouts that missed their deadline because of the
   * faults.
   */
  async #converge(): Promise<number> {
    const { world } = this.#scene;
    const startMs = world.clock.monotonic();
    let since: number | undefined;
    for (;;) {
      const now = world.clock.monotonic();
      const differences = missing(this.#scene);
      if (differences.length > 0) since = undefined;
      else since ??= now;
      if (since !== undefined && now - since >= stayMs) return since - startMs;
      if (now - startMs >= convergeWithinMs)
        this.#failOn(differences.length > 0 ? differences : ['the cluster does not stay converged']);
      await this.#retryRollouts();
      await answerMissing(this.#scene);
      await this.#advance(5000);
    }
  }

  async #retryRollouts(): Promise<void> {
    const { history, operator } = this.#scene;
    const stopped = [...history.records('service-status')].filter(({ record }) =>
      ['failed', 'rolled_back'].includes(record.rollout?.state ?? ''),
    );
    for (const { record, key } of stopped) {
      const name = key.slice(key.lastIndexOf('/') + 1);
      if (record.observed_mod_revision !== undefined && operator.services.has(name))
        await operator.newRevision(name, 'example/app:1');
    }
  }

  /** Checks that an idle cluster writes only heartbeats. */
  async #beIdle(): Promise<void> {
    this.#at = 'the idle phase';
    const { world, history } = this.#scene;
    const strip = (): Map<string, string> =>
      new Map(
        [...history.stored].map(([key, { value }]) => [key, value.replace(/("last_heartbeat":)"[^"]*"/, '$1""')]),
      );
    const before = strip();
    const writes = this.#laws.writes;
    const idleSinceMs = world.clock.now();
    await this.#advance(idleMs);
    const after = strip();
    // Repeated events may be written late. Such a write is allowed if the event occurred before the idle phase, or by a
    // clock that was ahead.
    const isLate = (key: string): boolean => {
      const atMs = parseTimestamp(history.record('event', key)?.last_at ?? '') ?? idleSinceMs;
      return atMs < idleSinceMs || atMs > world.clock.now();
    };
    const written = [...after].filter(([key, value]) => !sameText(before.get(key) ?? '', value) && !isLate(key));
    this.#failOn(written.map(([key]) => `${key} was written although nothing happened`));
    const perNode = (this.#laws.writes - writes) / world.nodes.length;
    const most = (idleMs / 60_000) * 2.5 + 2 * [...history.records('instance')].length;
    if (perNode > most) this.#failOn([`${this.#laws.writes - writes} writes in the idle phase`]);
    this.#failOn(missing(this.#scene));
  }
}
