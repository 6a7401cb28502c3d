// Observes the machine: engines, bridges, processes, sidecars and Caddy. The state of an unreachable program is unknown.
// Guarantees: only observes and decides nothing. An engine that hangs delays only one pass; until it answers, later passes treat it as
// unknown. Caddy delays a pass only briefly, and its late answer starts another pass. Sidecars delay only the first pass: later ones use
// the last answer while the next request runs, and a changed answer starts another pass.
import type { CaddyAdmin, Clock, Engine, ObservedProcess, ProcessStarter, SidecarAdmin, Unit, UnitNetwork } from '#platform/ports.ts';
import { asPhotonError } from '#model/errors.ts';
import { failureOf } from '#model/reasons/of-error.ts';
import type { Observed, ServedView } from '#plan/node/snapshot.ts';

const enginePatienceMs = 15_000;
const briefPatienceMs = 300;
/** A sidecar without an answer after this time is unknown. */
const sidecarPatienceMs = 5000;

/** The answer, or the fallback after `patienceMs`. */
function within<T>(clock: Clock, patienceMs: number, answer: Promise<T>, fallback: T): Promise<T> {
  return new Promise((resolve) => {
    const timer = clock.after(patienceMs, () => resolve(fallback));
    void answer.then((value) => {
      timer.cancel();
      resolve(value);
    });
  });
}

/** The operator's next step replaces the usual advice. */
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
}

/** A request to one program. Only one is open at a time. */
class SingleRequest<T> {
  readonly #options: RequestOptions<T>;
  #open: Promise<Observed<T>> | undefined;
  #late: Observed<T> | undefined;

  constructor(options: RequestOptions<T>) {
    this.#options = options;
  }

  async answer(): Promise<Observed<T>> {
    const { clock, what, onLate } = this.#options;
    const silence: Observed<T> = { known: false, reason: `${what} does not answer` };
    if (this.#open && !onLate) return silence;
    const late = this.#late;
    this.#late = undefined;
    if (late) return late;
    const open = (this.#open ??= this.#ask());
    const answer = await within(clock, onLate ? briefPatienceMs : enginePatienceMs, open, silence);
    if (answer === silence && onLate && this.#open === open) {
      void open.then((value) => {
        this.#late = value;
        onLate();
      });
    }
    return answer;
  }

  #ask(): Promise<Observed<T>> {
    const asked = this.#options.ask().then((value): Observed<T> => ({ known: true, value }), unknownAfter);
    void asked.then(() => {
      this.#open = undefined;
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

  async answer(): Promise<Observed<T>> {
    const { clock, what } = this.#options;
    const silence: Observed<T> = { known: false, reason: `${what} does not answer` };
    const hangs = this.#open !== undefined && clock.monotonic() - this.#askedAtMs >= sidecarPatienceMs;
    const open = (this.#open ??= this.#ask());
    if (hangs) return silence;
    return this.#last?.answer ?? within(clock, briefPatienceMs, open, silence);
  }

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
}

export interface Machine {
  docker: Observed<readonly Unit[]> | undefined;
  process: Observed<readonly Unit[]> | undefined;
  networks: Observed<readonly UnitNetwork[]>;
  processes: Observed<readonly ObservedProcess[]>;
  caddy: Observed<unknown>;
}

export interface ObserverInterfaces {
  clock: Clock;
  docker?: Engine;
  process?: Engine;
  processes: ProcessStarter;
  caddy?: CaddyAdmin;
  sidecar: (socketPath: string) => SidecarAdmin;
  /** Called when an answer arrived too late for its pass: start another one. */
  onLate: () => void;
}

export class Observer {
  readonly #interfaces: ObserverInterfaces;
  readonly #docker: SingleRequest<Unit[]> | undefined;
  readonly #process: SingleRequest<Unit[]> | undefined;
  readonly #networks: SingleRequest<UnitNetwork[]>;
  readonly #processes: SingleRequest<ObservedProcess[]>;
  readonly #caddy: SingleRequest<unknown>;
  readonly #info: SingleRequest<EngineWarnings> | undefined;
  readonly #sidecars = new Map<string, { admin: SidecarAdmin; services: LatestAnswer<Awaited<ReturnType<SidecarAdmin['services']>>> }>();

  constructor(interfaces: ObserverInterfaces) {
    const { clock, docker, process, processes, caddy } = interfaces;
    this.#interfaces = interfaces;
    const dockerName = { clock, what: 'the Docker engine' };
    this.#docker = docker && new SingleRequest({ ...dockerName, ask: () => docker.list() });
    this.#networks = new SingleRequest({ ...dockerName, ask: () => docker?.networks() ?? Promise.resolve([]) });
    this.#info = docker && new SingleRequest({ ...dockerName, ask: () => docker.info(), onLate: interfaces.onLate });
    this.#process = process && new SingleRequest({ clock, what: 'the process engine', ask: () => process.list() });
    this.#processes = new SingleRequest({ clock, what: 'the process starter', ask: () => processes.list() });
    const ask = (): Promise<unknown> => caddy?.config() ?? Promise.resolve(undefined);
    this.#caddy = new SingleRequest({ clock, what: "Caddy's admin API", ask, onLate: interfaces.onLate });
  }

  /** Observes once. `caddy`: whether to ask Caddy too. */
  async observe(options: { caddy: boolean }): Promise<Machine> {
    const unasked: Observed<unknown> = { known: false, reason: 'Caddy was not asked' };
    const [docker, process, networks, processes, caddy] = await Promise.all([
      this.#docker?.answer(),
      this.#process?.answer(),
      this.#networks.answer(),
      this.#processes.answer(),
      options.caddy && this.#interfaces.caddy ? this.#caddy.answer() : unasked,
    ]);
    return { docker, process, networks, processes, caddy };
  }

  /** Docker's warnings; undefined if Docker is disabled or does not answer. */
  async engineWarnings(): Promise<EngineWarnings | undefined> {
    const answer = await this.#info?.answer();
    return answer?.known ? answer.value : undefined;
  }

  /** Open inbound connections of an instance; undefined if its sidecar does not answer. */
  inbound(socketPath: string, service: string, instanceId: string): Promise<number | undefined> {
    const asked = this.#sidecar(socketPath).admin.inboundConnections(service, instanceId);
    return within(this.#interfaces.clock, briefPatienceMs, asked, undefined);
  }

  /** Services of the sidecars behind these sockets. `asked`: sockets that answered. */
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

  #sidecar(path: string) {
    const known = this.#sidecars.get(path);
    if (known) return known;
    const admin = this.#interfaces.sidecar(path);
    const made = {
      admin,
      services: new LatestAnswer({
        clock: this.#interfaces.clock,
        what: 'the sidecar',
        ask: () => admin.services(),
        onLate: this.#interfaces.onLate,
      }),
    };
    this.#sidecars.set(path, made);
    return made;
  }
}
