// Observes the machine: engines, bridges, processes, sidecars and Caddy. The state of an unreachable program is
// unknown.
// Guarantees: only observes and decides nothing. An engine that hangs delays only one pass; until it answers, later
// passes treat it as unknown. Caddy delays a pass only briefly, and its late answer starts another pass. Sidecars delay
// only the first pass: later ones use the last answer while the next request runs, and a changed answer starts another
// pass.
import type { Clock, ObservedProcess, SidecarAdmin, Unit, UnitNetwork } from '#platform/ports.ts';
import { asPhotonError } from '#model/core/errors.ts';
import type { DriverName } from '#model/core/generated.ts';
import type { ProbedFeature } from '#model/ingress/caddy-features.ts';
import { failureOf } from '#model/explain/of-error.ts';
import type { NodeSnapshot, Observed, ServedView } from '#plan/core/node/snapshot.ts';
import { listEngines } from '#agent/core/engines.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';

const enginePatienceMs = 15_000;
const briefPatienceMs = 300;
/** A sidecar without an answer after this time is unknown. */
const sidecarPatienceMs = 5000;

/** Returns the answer, or the fallback after `patienceMs`. */
function within<T>(clock: Clock, patienceMs: number, answer: Promise<T>, fallback: T): Promise<T> {
  return new Promise((resolve) => {
    const timer = clock.after(patienceMs, () => resolve(fallback));
    void answer.then((value) => {
      timer.cancel();
      resolve(value);
    });
  });
}

/** Converts an error to an unknown observation. The error's next step replaces the usual advice. */
function unknownAfter(thrown: unknown): Observed<never> {
  const { facts, message } = failureOf(asPhotonError(thrown));
  return { known: false, reason: message, ...(facts.advice !== undefined && { advice: facts.advice }) };
}

interface RequestOptions<T> {
  clock: Clock;
  /** Name of the program, for messages. */
  what: string;
  ask: () => Promise<T>;
  /** Makes `answer` wait only briefly; called when a late answer has arrived. */
  onLate?: () => void;
  /** Without `onLate`: called when the program responds again after it has hung. */
  onBack?: () => void;
  /** Another request to the same program. While that hangs, this one is not sent. */
  needs?: SingleRequest<unknown> | undefined;
}

/** A request to one program. Only one is open at a time. */
class SingleRequest<T> {
  readonly #options: RequestOptions<T>;
  #open: Promise<Observed<T>> | undefined;
  #late: Observed<T> | undefined;
  #hangs = false;

  constructor(options: RequestOptions<T>) {
    this.#options = options;
  }

  /**
   * Asks the program, and returns an unknown observation if it does not respond in time. While one request is open, it
   * sends no other. With `onLate`, it waits only briefly, and the next call returns the late answer.
   */
  async answer(): Promise<Observed<T>> {
    const { clock, what, onBack, onLate, needs } = this.#options;
    const silence: Observed<T> = { known: false, reason: `${what} does not respond` };
    if (needs && needs.#hangs) return silence;
    if (this.#open && !onLate) return silence;
    const late = this.#late;
    this.#late = undefined;
    if (late) return late;
    const open = (this.#open ??= this.#ask());
    if (this.#hangs) return silence;
    const answer = await within(clock, onLate ? briefPatienceMs : enginePatienceMs, open, silence);
    this.#hangs = answer === silence && onBack !== undefined;
    if (answer === silence && onLate && this.#open === open) {
      void open.then((value) => {
        this.#late = value;
        onLate();
      });
    }
    return answer;
  }

  /** Asks the engine. If it had hung and now responds, `onBack` is called. */
  #ask(): Promise<Observed<T>> {
    const { ask, clock, onBack } = this.#options;
    const askedAtMs = clock.monotonic();
    const asked = ask().then((value): Observed<T> => ({ known: true, value }), unknownAfter);
    void asked.then(({ known }) => {
      this.#open = undefined;
      const hasTimedOut = !known && clock.monotonic() - askedAtMs >= enginePatienceMs / 2;
      if (!this.#hangs || hasTimedOut) return;
      this.#hangs = false;
      onBack?.();
    });
    return asked;
  }
}

/** The last answer of one program. Each call starts the next request. */
class LatestAnswer<T> {
  readonly #options: RequestOptions<T> & { onLate: () => void };
  #open: Promise<Observed<T>> | undefined;
  #last: { answer: Observed<T>; text: string } | undefined;
  #askedAtMs = 0;

  constructor(options: RequestOptions<T> & { onLate: () => void }) {
    this.#options = options;
  }

  /**
   * Starts a request unless one is open, and returns the last answer; without one, it waits briefly. The result is
   * unknown while a request hangs.
   */
  async answer(): Promise<Observed<T>> {
    const { clock, what } = this.#options;
    const silence: Observed<T> = { known: false, reason: `${what} does not respond` };
    const hangs = this.#open !== undefined && clock.monotonic() - this.#askedAtMs >= sidecarPatienceMs;
    const open = (this.#open ??= this.#ask());
    if (hangs) return silence;
    return this.#last?.answer ?? within(clock, briefPatienceMs, open, silence);
  }

  /** Asks again and keeps the answer. If it differs from the last one, `onLate` is called. */
  #ask(): Promise<Observed<T>> {
    this.#askedAtMs = this.#options.clock.monotonic();
    return this.#options
      .ask()
      .then(
        (value): Observed<T> => ({ known: true, value }),
        (thrown: unknown): Observed<T> => ({ known: false, reason: asPhotonError(thrown).explain() }),
      )
      .then((answer) => {
        this.#open = undefined;
        const text = JSON.stringify(answer);
        const changed = this.#last?.text !== text;
        this.#last = { answer, text };
        if (changed) this.#options.onLate();
        return answer;
      });
  }
}

export interface EngineWarnings {
  liveRestore: boolean;
  missingLimits: string[];
  hasUsernsRemap?: boolean;
}

export interface Machine {
  engines: NodeSnapshot['engines'];
  alive: NonNullable<NodeSnapshot['alive']>;
  networks: Observed<readonly UnitNetwork[]>;
  processes: Observed<readonly ObservedProcess[]>;
  caddy: Observed<unknown>;
  /** As of Caddy's last answer. */
  caddyFeatures: readonly ProbedFeature[];
  secondWriters: NodeSnapshot['secondWriters'];
}

export interface ObserverInterfaces
  extends Pick<AgentInterfaces, 'caddy' | 'clock' | 'engines' | 'processes' | 'sidecar'> {
  /** Called when an answer arrived too late for its pass: start another one. */
  onLate: () => void;
}

export class Observer {
  readonly #interfaces: ObserverInterfaces;
  readonly #engines: { driver: DriverName; units: SingleRequest<Unit[]>; info: SingleRequest<EngineWarnings> }[];
  readonly #networks: SingleRequest<UnitNetwork[]> | undefined;
  readonly #processes: SingleRequest<ObservedProcess[]>;
  readonly #caddy: SingleRequest<unknown>;
  #caddyFeatures: readonly ProbedFeature[] = [];
  readonly #sidecars = new Map<
    string,
    { admin: SidecarAdmin; services: LatestAnswer<Awaited<ReturnType<SidecarAdmin['services']>>> }
  >();

  constructor(interfaces: ObserverInterfaces) {
    const { clock, processes, caddy, onLate } = interfaces;
    this.#interfaces = interfaces;
    const engines = listEngines(interfaces.engines);
    this.#engines = engines.map((engine) => ({
      driver: engine.driver,
      units: new SingleRequest({ clock, what: engine.title, ask: () => engine.list(), onBack: onLate }),
      info: new SingleRequest({ clock, what: engine.title, ask: () => engine.info(), onLate }),
    }));
    const { driver, networks, title = '' } = engines.find((engine) => engine.networks) ?? {};
    const needs = this.#engines.find((engine) => engine.driver === driver)?.units;
    this.#networks =
      networks && new SingleRequest({ clock, what: title, ask: () => networks.list(), onBack: onLate, needs });
    this.#processes = new SingleRequest({ clock, what: 'the process starter', ask: () => processes.list() });
    const ask = async (): Promise<unknown> => {
      const config = await caddy?.config();
      this.#caddyFeatures = (await caddy?.features()) ?? [];
      return config;
    };
    this.#caddy = new SingleRequest({ clock, what: "Caddy's admin API", ask, onLate });
  }

  /**
   * Observes the engines, networks and processes once; with `caddy`, Caddy too. For an engine that does not respond,
   * `alive` has the containers that still have a process.
   */
  async observe(options: { caddy: boolean }): Promise<Machine> {
    const unasked: Observed<unknown> = { known: false, reason: 'Caddy was not asked' };
    const [engines, networks, processes, caddy] = await Promise.all([
      Promise.all(this.#engines.map(async ({ driver, units }) => [driver, await units.answer()] as const)),
      this.#networks?.answer() ?? ({ known: true, value: [] } as const),
      this.#processes.answer(),
      options.caddy && this.#interfaces.caddy ? this.#caddy.answer() : unasked,
    ]);
    const alive: Partial<Record<DriverName, ReadonlySet<string>>> = {};
    for (const [driver, { known }] of engines) {
      const ids = known ? undefined : await this.#interfaces.engines[driver]?.alive?.();
      if (ids) alive[driver] = ids;
    }
    const secondWriters = await listEngines(this.#interfaces.engines)
      .find((engine) => engine.secondWriters)
      ?.secondWriters?.list();
    return {
      engines: Object.fromEntries(engines),
      alive,
      secondWriters,
      networks,
      processes,
      caddy,
      caddyFeatures: this.#caddyFeatures,
    };
  }

  /** Returns the warnings of all engines together; undefined if one of them does not respond. */
  async engineWarnings(): Promise<EngineWarnings | undefined> {
    const answers = await Promise.all(this.#engines.map(({ info }) => info.answer()));
    const all = answers.flatMap((answer) => (answer.known ? answer.value : []));
    if (all.length < answers.length) return undefined;
    return {
      liveRestore: all.every((engine) => engine.liveRestore),
      missingLimits: [...new Set(all.flatMap((engine) => engine.missingLimits))],
      hasUsernsRemap: all.some((engine) => engine.hasUsernsRemap),
    };
  }

  /** Counts the open inbound connections of an instance; undefined if its sidecar does not respond. */
  inbound(socketPath: string, service: string, instanceId: string): Promise<number | undefined> {
    const asked = this.#sidecar(socketPath).admin.inboundConnections(service, instanceId);
    return within(this.#interfaces.clock, briefPatienceMs, asked, undefined);
  }

  /** Returns the services of the sidecars behind these sockets. `asked`: sockets that answered. */
  async served(socketPaths: ReadonlySet<string>): Promise<{ served: Map<string, ServedView>; asked: Set<string> }> {
    const served = new Map<string, ServedView>();
    const asked = new Set<string>();
    const answers = await Promise.all(
      [...socketPaths].map(async (path) => ({ path, answer: await this.#sidecar(path).services.answer() })),
    );
    for (const { path, answer } of answers) {
      if (!answer.known || !answer.value) continue;
      asked.add(path);
      for (const { service, ...view } of answer.value) served.set(service, view);
    }
    return { served, asked };
  }

  /** Returns the client of the sidecar at this socket, and creates it at the first use. */
  #sidecar(path: string) {
    const known = this.#sidecars.get(path);
    if (known) return known;
    const admin = this.#interfaces.sidecar(path);
    const { clock, onLate } = this.#interfaces;
    const made = {
      admin,
      services: new LatestAnswer({ clock, what: 'the sidecar', ask: () => admin.services(), onLate }),
    };
    this.#sidecars.set(path, made);
    return made;
  }
}
