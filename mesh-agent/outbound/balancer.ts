// Chooses the endpoint of the next call: power of two choices by latency (a moving average) times open calls. Of two
// endpoints the cheaper one is chosen with a probability by their costs, so that equal endpoints share the load despite
// noise, and slow ones get few calls. Old measurements fade, so that a recovered endpoint is used again.
// Guarantees: a failure counts as a slow response; an endpoint with repeated failures is ejected for a growing time,
// but at least half of all endpoints stay in use.
import type { Clock, Random } from '#platform/ports.ts';
import type { ResolvedTraffic } from '#model/network/defaults.ts';

/** Measurements of one endpoint. */
export interface Load {
  /** Moving average in ms, as of `learntAt`. */
  latencyMs: number;
  /** Monotonic. */
  learntAt: number;
  underWay: number;
  /** Consecutive failures. */
  failures: number;
  /** Monotonic. */
  ejectedUntil: number;
}

/** An endpoint to choose from. */
export interface Candidate {
  key: string;
  isLocal: boolean;
}

/** The endpoints of a service, for a caller with a site. */
export interface SiteGroups<C> {
  canaries: readonly C[];
  /** All others. */
  replicas: readonly C[];
  /** The replicas at the caller's site. */
  near: readonly C[];
}

/** An endpoint with `max_requests` open calls gets no more. */
type Preference = Pick<ResolvedTraffic, 'max_requests' | 'prefer_local'>;

const smoothing = 0.3;
const startMs = 5;
/** Half-life of a deviation from the initial latency. */
const fadeMs = 5000;
/** A failure counts as a response this slow, or slower if the endpoint already was. */
const failureMs = 1000;
const maxLatencyMs = 30_000;
const ejectAfter = 3;
const ejectMs = 1000;
const maxEjectMs = 30_000;
/** Share of the endpoints that stay in use whatever they did. */
const floorShare = 0.5;

export class Balancer {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #loads = new Map<string, Load>();

  constructor(clock: Clock, random: Random) {
    this.#clock = clock;
    this.#random = random;
  }

  /**
   * Chooses the endpoint for a call; undefined if all have `max_requests` open calls. With `prefer_local`, healthy
   * endpoints on this node go first. Ejected endpoints (paused after failures) are used only if too few are healthy.
   */
  choose<C extends Candidate>(candidates: readonly C[], { max_requests, prefer_local }: Preference): C | undefined {
    const now = this.#clock.monotonic();
    const isGood = ({ key }: C): boolean => {
      const { underWay, ejectedUntil } = this.load(key);
      return underWay < max_requests && ejectedUntil <= now;
    };
    if (!prefer_local && candidates.every(isGood)) return this.#pickOneOfTwo(candidates);
    const free = candidates.filter(({ key }) => this.load(key).underWay < max_requests);
    const healthy = free.filter(({ key }) => !this.isEjected(key));
    const local = prefer_local ? healthy.filter(({ isLocal }) => isLocal) : [];
    return this.#pickOneOfTwo(
      local.length > 0 ? local : this.#fillUpWithEjected(Math.ceil(candidates.length * floorShare), healthy, free),
    );
  }

  /**
   * Chooses an endpoint at the caller's site (`near`) if a usable one there has no failure since its last success, and
   * otherwise any replica. Canaries get their share of the calls wherever they run.
   */
  chooseBySite<C extends Candidate>(
    { canaries, near, replicas }: SiteGroups<C>,
    preference: Preference,
  ): C | undefined {
    const isUsable = ({ key }: C): boolean => this.load(key).underWay < preference.max_requests && !this.isEjected(key);
    const isCanaryTurn = this.#random.next() * (canaries.length + replicas.length) < canaries.length;
    const canary = isCanaryTurn ? this.#pickOneOfTwo(canaries.filter(isUsable)) : undefined;
    if (canary) return canary;
    const usable = near.filter(isUsable);
    return this.choose(usable.some(({ key }) => this.load(key).failures === 0) ? usable : replicas, preference);
  }

  isEjected(key: string): boolean {
    return this.load(key).ejectedUntil > this.#clock.monotonic();
  }

  /** Returns the healthy candidates, and if they are too few, adds the ejected ones with the earliest return. */
  #fillUpWithEjected<C extends Candidate>(floor: number, healthy: C[], free: readonly C[]): readonly C[] {
    if (healthy.length >= floor) return healthy;
    const until = ({ key }: C): number => this.load(key).ejectedUntil;
    const others = free.filter((candidate) => !healthy.includes(candidate)).sort((a, b) => until(a) - until(b));
    return [...healthy, ...others.slice(0, floor - healthy.length)];
  }

  /** Draws two different candidates at random, and returns one: the lower its cost, the more likely. */
  #pickOneOfTwo<C extends Candidate>(pool: readonly C[]): C | undefined {
    if (pool.length < 2) return pool[0];
    const first = Math.floor(this.#random.next() * pool.length);
    const other = (first + 1 + Math.floor(this.#random.next() * (pool.length - 1))) % pool.length;
    const a = pool[first];
    const b = pool[other];
    if (a === undefined || b === undefined) return a ?? b;
    const costA = this.#cost(a.key);
    const costB = this.#cost(b.key);
    return this.#random.next() * (costA + costB) < costB ? a : b;
  }

  /** Returns the measurements of an endpoint, if it was called before. */
  known(key: string): Load | undefined {
    return this.#loads.get(key);
  }

  /** Returns the load of an endpoint, and creates it at the first use. */
  load(key: string): Load {
    let load = this.#loads.get(key);
    if (!load) {
      load = {
        latencyMs: startMs,
        learntAt: this.#clock.monotonic(),
        underWay: 0,
        failures: 0,
        ejectedUntil: Number.NEGATIVE_INFINITY,
      };
      this.#loads.set(key, load);
    }
    return load;
  }

  begin(key: string): void {
    this.load(key).underWay++;
  }

  /** Records the end of a call. `latencyMs` is undefined if it was cancelled and says nothing about the endpoint. */
  end(key: string, outcome: { ok: true; latencyMs: number | undefined } | { ok: false }): void {
    const load = this.load(key);
    if (outcome.ok) {
      load.failures = 0;
      load.ejectedUntil = Number.NEGATIVE_INFINITY;
      if (outcome.latencyMs !== undefined) this.#learn(load, outcome.latencyMs);
    } else this.#failed(load);
    // Last, as after an exception the caller reports the end again.
    load.underWay = Math.max(0, load.underWay - 1);
  }

  /** Counts a failure as a slow response. After repeated failures, ejects the endpoint for a time that doubles. */
  #failed(load: Load): void {
    load.failures++;
    this.#learn(load, Math.max(failureMs, this.#latency(load) * 2));
    if (load.failures >= ejectAfter) {
      load.ejectedUntil = this.#clock.monotonic() + Math.min(maxEjectMs, ejectMs * 2 ** (load.failures - ejectAfter));
    }
  }

  /** Deletes the measurements of endpoints that no longer exist. */
  keep(keys: ReadonlySet<string>): void {
    for (const [key, load] of this.#loads) if (!keys.has(key) && load.underWay === 0) this.#loads.delete(key);
  }

  #cost(key: string): number {
    const load = this.load(key);
    return this.#latency(load) * (load.underWay + 1);
  }

  /** Returns the average latency, which fades back to `startMs` as the last measurement gets older. */
  #latency(load: Load): number {
    const share = 0.5 ** ((this.#clock.monotonic() - load.learntAt) / fadeMs);
    return startMs + (load.latencyMs - startMs) * share;
  }

  /** Adds a measured latency to the moving average. */
  #learn(load: Load, sampleMs: number): void {
    const before = this.#latency(load);
    load.latencyMs = Math.min(maxLatencyMs, before + smoothing * (sampleMs - before));
    load.learntAt = this.#clock.monotonic();
  }
}
