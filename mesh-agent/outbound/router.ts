// Calls from one service to others: chooses endpoints and retries.
// Guarantees: uses the transport that policies require at the time of the call; an unsent request goes to another
// endpoint; a request that may have arrived is repeated only if it is idempotent, and reaches at most one more
// instance, never the last working one unless a machine is silent; a call waits for an instance only for a limited
// time, in a limited queue; a call ends by its deadline, which does not count the time of a hold (holds.ts).
import type { Duplex } from 'node:stream';
import PQueue from 'p-queue';
import { retryOnce } from '#platform/exceptions.ts';
import type { BasePorts } from '#platform/ports.ts';
import { calledName, type CalledPort, parseCalledName } from '#model/core/address.ts';
import { oncePer } from '#model/core/once-per.ts';
import { type ResolvedTraffic, trafficSettingsOf } from '#model/network/defaults.ts';
import { reservedService } from '#model/network/rules.ts';
import type { Field } from '#http2/field.ts';
import type { PairView, CallPathView, PlainCall, UnreachedTarget } from '#model/network/sidecar-view.ts';
import { describeRule, type Transport } from '#plan/network/policies/mtls-policy.ts';
import { Balancer } from './balancer.ts';
import { Connections, type ConnectionsOptions, type LiveConnection } from './connections.ts';
import type { Target } from '#mesh-agent/discovery/discovery.ts';
import { asCallFailure, CallFailure } from '#mesh-agent/io/call-failure.ts';
import { exchange, type ExchangeOptions, type ExchangeResult } from '#mesh-agent/http1/proxy-request.ts';
import { isRepeatable } from '#mesh-agent/http1/message-head.ts';
import { relay } from '#mesh-agent/http2/relay.ts';
import type { Http2Request } from '#mesh-agent/http2/request.ts';
import { noneDropped, ownInAnswers } from '#mesh-agent/http1/reserved-headers.ts';
import { keyOfEndpoint, type Route, Routing, type RoutingOptions } from './route-table.ts';
import { Holds } from './holds.ts';
import { Waiting } from './request-queue.ts';
import { SubsetWatches } from './subset-watches.ts';
import { firstSubset, watchingName } from '#mesh-agent/io/server-names.ts';
import type { LocalPorts, Shortcut } from './shortcut.ts';
import { type Session, sessionOf } from './sticky.ts';

export interface CallsOptions extends BasePorts, ConnectionsOptions, RoutingOptions {
  /** Replaces another process, which may have seen instances until now. */
  takesOver?: boolean;
  localPorts: LocalPorts;
}

export type HttpCall = Pick<ExchangeOptions, 'closeAfter' | 'downstream' | 'head' | 'request'>;

/** The result of a call whose response has begun. */
export interface Carried {
  result: Extract<ExchangeResult, { end: 'answered' | 'cut' }>;
  instanceId: string;
  transport: Transport | 'local';
}

/** The state of one call. */
interface PendingCall {
  target: string;
  traffic: ResolvedTraffic;
  /** Monotonic. */
  startedAt: number;
  deadline: number;
  /** Endpoints that failed for this call. */
  tried: Set<string>;
  /** Number of waits so far. */
  rounds: number;
  /** Checks whether the client has left. Absent for a whole connection, which is never held. */
  hasLeft?: () => boolean;
  /** Set once it was held: for how long. */
  heldMs?: number;
  session?: Session | undefined;
}

interface Carrier {
  repeatable: boolean;
  session?: Session | undefined;
  hasLeft: () => boolean;
  run: (attempt: Attempt) => Promise<ExchangeResult>;
}

interface Attempt {
  route: Route;
  shortcut: Shortcut | undefined;
  headTimeoutMs: number;
  mayMove: (isSilent: boolean) => boolean;
}

type Unanswered = Extract<ExchangeResult, { end: 'unanswered' }>;

/** A call waits for a service that had an instance this recently. */
const recentMs = 10_000;
const firstPauseMs = 50;
/** How an unsent call fails if its app has stopped. A sidecar that does not parse gRPC just closes the connection. */
const stoppedApp: ReadonlySet<string> = new Set(['connect_failed', 'app_unreachable', 'upstream_failed']);
/** An app chooses the names, and each takes one of the watches that all apps share until the store has responded. */
const maxNewTargets = 64;

/** The routers of all services get the same targets. */
const endpointKeysOf = oncePer(
  (targets: ReadonlyMap<string, Target>) =>
    new Set([...targets.values()].flatMap(({ endpoints }) => endpoints.map(keyOfEndpoint))),
);

export class Calls {
  readonly #options: CallsOptions;
  readonly #balancer: Balancer;
  readonly #routing: Routing;
  readonly #connections: Connections;
  readonly #subsets: SubsetWatches;
  readonly #waiting: Waiting;
  /** Only for the calls of routes. */
  readonly #holds: Holds | undefined;
  readonly #newTargets = new PQueue({ concurrency: maxNewTargets });
  readonly #underWay = new Map<string, number>();
  /** When each service last had an endpoint. */
  readonly #seenAt = new Map<string, number>();
  /** The same for services that this process has not called yet. */
  readonly #defaultSeenAt: number;
  #budget: number;
  #budgetAt: number;

  constructor(options: CallsOptions) {
    const { clock, random, limits } = options;
    this.#options = options;
    this.#balancer = new Balancer(clock, random);
    this.#routing = new Routing(options, (service, id) => this.#subsets.membershipOf(service, id));
    this.#connections = new Connections(options, this.#routing);
    this.#subsets = new SubsetWatches({
      ...options,
      connect: (service, address) => this.#connections.openToSidecar(service, address, watchingName),
      onChange: () => this.changed(),
    });
    this.#waiting = new Waiting(clock, limits.maxWaiting);
    const targetOf = (name: string): Target | undefined => this.#routing.table(name)?.target;
    if (options.service === reservedService)
      this.#holds = new Holds({ clock, limits, waiting: this.#waiting, targetOf });
    this.#budget = limits.retryFloor;
    this.#budgetAt = clock.monotonic();
    this.#defaultSeenAt = options.takesOver ? this.#budgetAt : Number.NEGATIVE_INFINITY;
  }

  /**
   * Returns the current knowledge of a target. Throws CallFailure overloaded, discovery_unavailable, unknown_service or
   * no_port.
   */
  find(target: string): Target | Promise<Target> {
    const found = this.#options.discovery.current(target);
    return found?.exists && found.hasPort ? found : this.#waitForTarget(target);
  }

  /**
   * Returns the target name for a service and port: with the port if it is an extra port, otherwise the service alone.
   * If the service needs an exact port (`isExact`, as in stacks), any other port fails. Throws like `find`.
   */
  nameOf({ port, service }: CalledPort): string | Promise<string> {
    if (port === undefined) return service;
    const name = calledName({ service, port });
    const nameIn = ({ extra, isExact }: Target): string => {
      if (extra.has(port)) return name;
      if (isExact) throw new CallFailure('no_port', `no instance of ${service} listens at port ${port}`);
      return service;
    };
    const found = this.#options.discovery.current(service);
    return found?.exists ? nameIn(found) : this.#waitForService(service).then(nameIn);
  }

  async #waitForTarget(target: string): Promise<Target> {
    const found = await this.#waitForService(target);
    if (found.hasPort) return found;
    const next = found.isExact ? 'name the port in the call' : 'set its protocol and ports';
    throw new CallFailure('no_port', `the service ${target} has no port, so it can't be called; ${next}`);
  }

  /** Waits until discovery has loaded a service, and returns it. Throws CallFailure if it can't, or there is none. */
  async #waitForService(target: string): Promise<Target> {
    const { discovery, limits, service } = this.#options;
    const load = (): Promise<Target | undefined> => discovery.targetKnown(target, limits.discoveryMs, service);
    const found = await (discovery.watched(target) ? load() : this.#newTargets.add(load));
    if (!found) throw new CallFailure('overloaded', 'this sidecar already watches too many services');
    if (!discovery.isKnown || !found.known)
      throw new CallFailure('discovery_unavailable', `${target} is not loaded from the store yet`);
    if (!found.exists) throw new CallFailure('unknown_service', `the service ${target} does not exist in this cluster`);
    return found;
  }

  /** Opens a separate connection for bytes. The caller must call `finish` at its end. Throws CallFailure. */
  open(target: string): Promise<{ stream: Duplex; finish: () => void; instanceId: string; transport: Transport }> {
    return this.#counted(target, async () => {
      const call = await this.#begin(target);
      for (;;) {
        const route = await this.#waitForRoute(call);
        this.#balancer.begin(route.key);
        const startedAt = this.#options.clock.monotonic();
        try {
          const stream = await this.#connections.open(target, route);
          const latencyMs = this.#options.clock.monotonic() - startedAt;
          const finish = (): void => this.#end(target, route, { ok: true, latencyMs });
          return { stream, finish, instanceId: route.instanceId, transport: route.transport };
        } catch (thrown) {
          retryOnce('call', () => this.#end(target, route, { ok: false }));
          await this.#tryAnother(call, route, asCallFailure(thrown));
        }
      }
    });
  }

  /**
   * Makes one HTTP/1 request. Resolves when the response is complete or truncated; throws CallFailure if none has
   * begun.
   */
  request(target: string, { closeAfter, downstream, head, request }: HttpCall): Promise<Carried> {
    const { clock, limits: splice } = this.#options;
    const session = sessionOf(target, request.fields);
    if (this.#holds && request.body !== 0) downstream.keepBody();
    // If the peer could not reach its app and the body can be replayed, the request counts as not sent.
    const unsentBy = (code: string): CallFailure | undefined => {
      const failure = appUnreachable(code);
      return failure && (request.body === 0 || downstream.rewind()) ? failure : undefined;
    };
    return this.#carry(target, {
      repeatable: isRepeatable(request),
      session,
      hasLeft: () => downstream.hasLeft,
      run: ({ headTimeoutMs, mayMove, route, shortcut }) => {
        const addToAnswer = session?.cookieFor(route);
        const options = { downstream, request, head, closeAfter, addToAnswer, headTimeoutMs, splice, clock };
        if (shortcut) return shortcut.exchange(options);
        const { pool, silence } = this.#connections.keptFor(target, route);
        return exchange({ ...options, dropFromAnswer: droppedFrom(route), mayMove, pool, silence, unsentBy });
      },
    });
  }

  /** Forwards a request over HTTP/2. */
  relay(target: string, request: Http2Request, head: readonly Field[]): Promise<Carried> {
    const options = { request, head, clock: this.#options.clock };
    return this.#carry(target, {
      repeatable: false,
      hasLeft: () => request.stream.isOver,
      run: ({ headTimeoutMs, route, shortcut }) => {
        if (shortcut) return shortcut.relay({ ...options, headTimeoutMs });
        const { sessions } = this.#connections.keptFor(target, route);
        return relay({ ...options, dropFromAnswer: droppedFrom(route), headTimeoutMs, sessions });
      },
    });
  }

  /** Updates routes and connections. Call after a change of discovery, policies, revocations or the identity. */
  changed(): void {
    this.#subsets.changed();
    this.#routing.changed();
    this.#connections.changed();
    const targets = this.#options.discovery.targets();
    this.#balancer.keep(endpointKeysOf(targets));
    for (const target of this.#seenAt.keys()) if (!targets.has(target)) this.#seenAt.delete(target);
    this.#holds?.changed();
    this.#waiting.wakeAll();
  }

  close(): void {
    this.#connections.retire();
  }

  /** Stops following subsets and testing endpoints, and closes. Call it after the last connection has closed. */
  stop(): void {
    this.#subsets.close();
    this.#connections.stopTests();
    this.close();
  }

  /** Resets all open connections. */
  abort(): void {
    this.#connections.abort();
  }

  live(): LiveConnection[] {
    return this.#connections.live();
  }

  unreached(): UnreachedTarget[] {
    return this.#connections.unreached.list();
  }

  plainCalls(): PlainCall[] {
    return this.#connections.plainCalls.list();
  }

  /** Returns the measurements of a called service's endpoints, for the balancing. */
  ways(target: string): CallPathView[] {
    const now = this.#options.clock.monotonic();
    return (this.#routing.table(target)?.routes ?? []).flatMap((route) => {
      const load = this.#balancer.known(route.key);
      if (!load) return [];
      const { latencyMs, underWay, failures, ejectedUntil } = load;
      return {
        source: this.#options.service,
        endpoint: route.key,
        transport: this.#findShortcut(route) ? 'local' : route.transport,
        latency_ms: Math.round(latencyMs * 10) / 10,
        under_way: underWay,
        failures,
        left_out_ms: Math.max(0, Math.round(ejectedUntil - now)),
      };
    });
  }

  /** Returns how calls to each called service are secured. */
  pairs(): PairView[] {
    const services = [...this.#options.discovery.targets()].filter(
      ([name]) => parseCalledName(name).port === undefined,
    );
    return services.map(([service, target]) => {
      const { speaks, rule } = this.#routing.resolution(service, target);
      return {
        source: this.#options.service,
        target: service,
        side: 'outbound',
        transports: [speaks],
        rule: describeRule(rule),
      };
    });
  }

  /**
   * Sends a request to an endpoint of the target. A request that was not sent goes to another endpoint. One that may
   * have arrived is repeated only if it is `repeatable`, and only once. Throws CallFailure.
   */
  #carry(target: string, { hasLeft, repeatable, run, session }: Carrier): Promise<Carried> {
    return this.#counted(target, async () => {
      const call = await this.#begin(target);
      call.session = session;
      call.hasLeft = hasLeft;
      let mayRetry = repeatable && call.traffic.retries > 0;
      let instanceId: string | undefined;

      try {
        for (;;) {
          // Usually an endpoint is available at once, and the call awaits nothing here.
          const available = this.#mayHold(call) ? undefined : this.#choose(call);
          const route = available ?? (await this.#waitForRoute(call));
          instanceId = route.instanceId;

          const headTimeoutMs = this.#headTimeoutMs(call);
          const mayMove = (isSilent: boolean): boolean => mayRetry && this.#hasAlternative(call, route, isSilent);
          const shortcut = this.#shortcutTo(target, route);
          const result = await this.#attempt(target, route, () => run({ route, shortcut, headTimeoutMs, mayMove }));

          if (result.end === 'answered' || result.end === 'cut')
            return { result, instanceId, transport: shortcut ? 'local' : route.transport };
          if (result.end === 'unsent') {
            await this.#tryAnother(call, route, asCallFailure(result.error));
            continue;
          }

          // The app may have received the request, and has not responded.
          if (!mayRetry) throw this.#noResponseError(target, result);
          const wasStoppedForReplacement = !result.timedOut && this.#mayHold(call);
          if (!wasStoppedForReplacement) return await this.#retry(call, route, result, run);
          // The request has not crashed the app, so the next round waits for its successor. That is the one retry.
          mayRetry = false;
        }
      } catch (thrown) {
        if (thrown instanceof CallFailure) thrown.instanceId = instanceId;
        throw thrown;
      }
    });
  }

  /** Returns how long the next attempt of a call waits for the head of the response. */
  #headTimeoutMs({ deadline, rounds, traffic }: PendingCall): number {
    // The first attempt gets the whole timeout, because Node.js handles timers of the same length more cheaply.
    const leftMs = rounds === 0 ? traffic.timeout_ms : deadline - this.#options.clock.monotonic();
    return Math.max(1, Math.min(traffic.try_timeout_ms, leftMs));
  }

  /** Checks whether a request that `route` has not answered could go elsewhere: to a successor, or a spare endpoint. */
  #hasAlternative(call: PendingCall, route: Route, isSilent: boolean): boolean {
    if (!isSilent && this.#mayHold(call)) return true;
    return this.#spareRoutes(call, route, isSilent).length > 0;
  }

  /**
   * Sends a request once more that `first` may have received: to a spare endpoint, or else to `first` again, unless its
   * machine is silent or its app has failed. Never waits for an endpoint, as that may be the restarted app. Throws
   * CallFailure.
   */
  async #retry(call: PendingCall, first: Route, failed: Unanswered, run: Carrier['run']): Promise<Carried> {
    const { deadline, target, traffic, tried } = call;
    const isSilent = failed.isSilent === true;
    // Other idle connections may be broken too: the next attempt opens a new one.
    this.#connections.keptFor(target, first).pool.dropIdle();
    tried.delete(first.key);
    for (;;) {
      const firstAgain =
        isSilent || failed.hasAppFailed ? undefined : this.#untried(call).find(({ key }) => key === first.key);
      const route = this.#balancer.choose(this.#spareRoutes(call, first, isSilent), traffic) ?? firstAgain;
      const leftMs = deadline - this.#options.clock.monotonic();
      if (!route || leftMs <= 0 || !this.#takeRetry(target)) throw this.#noResponseError(target, failed);
      const shortcut = this.#shortcutTo(target, route);
      const headTimeoutMs = Math.min(traffic.try_timeout_ms, leftMs);
      const attempt = { route, shortcut, headTimeoutMs, mayMove: () => false };
      const result = await this.#attempt(target, route, () => run(attempt));
      if (result.end === 'answered' || result.end === 'cut')
        return { result, instanceId: route.instanceId, transport: shortcut ? 'local' : route.transport };
      if (result.end === 'unanswered') throw this.#noResponseError(target, result);
      tried.add(route.key);
    }
  }

  /**
   * Returns the other endpoints that may get a request which `first` may have received. The request may crash its app,
   * so one whose last call has not failed must remain. That does not hold after a silent machine: the kernel of a
   * crashed app still responds.
   */
  #spareRoutes(call: PendingCall, first: Route, isSilent: boolean): readonly Route[] {
    const others = this.#untried(call).filter(({ key }) => key !== first.key);
    if (isSilent) return others;
    const working = others.filter(({ key }) => this.#balancer.load(key).failures === 0);
    return others.filter((route) => working.some((candidate) => candidate !== route));
  }

  /** Returns the in-process path to an instance that this same process serves; undefined if there is none. */
  #shortcutTo(target: string, route: Route): Shortcut | undefined {
    const shortcut = this.#findShortcut(route);
    // An endpoint without kept connections would get no confirmation when it leaves the routes.
    if (shortcut) this.#connections.keptFor(target, route);
    return shortcut;
  }

  #findShortcut({ localPort, transport }: Route): Shortcut | undefined {
    const { identity, localPorts, service } = this.#options;
    const port = localPort === undefined ? undefined : localPorts.get(localPort);
    return port?.shortcutFor({ service, transport, identity: identity() });
  }

  #untried({ target, tried }: PendingCall): readonly Route[] {
    return this.#routing.table(target)?.routes.filter(({ key }) => !tried.has(key)) ?? [];
  }

  #noResponseError(target: string, { error, timedOut }: Unanswered): CallFailure {
    return new CallFailure(
      timedOut ? 'timeout' : 'upstream_failed',
      `${target} did not respond: ${error.message}${this.#tcpHint(target)}`,
    );
  }

  #tcpHint(target: string): string {
    const { discovery, service } = this.#options;
    const isTcp = service !== reservedService && discovery.current(target)?.protocol === 'tcp';
    return isTcp ? `. Its protocol is tcp: call it through an upstream of this service, or with CONNECT` : '';
  }

  /** Counts the call as open at the endpoint until it ends. */
  async #attempt(target: string, route: Route, run: () => Promise<ExchangeResult>): Promise<ExchangeResult> {
    this.#balancer.begin(route.key);
    let result: ExchangeResult | undefined;
    try {
      result = await run();
      return result;
    } finally {
      retryOnce('call', () => this.#recordAttempt(target, route, result));
    }
  }

  /** Finds the target and creates the state of a call; synchronously if the target is already known. */
  #begin(target: string): PendingCall | Promise<PendingCall> {
    const found = this.find(target);
    return found instanceof Promise ? found.then((late) => this.#newCall(target, late)) : this.#newCall(target, found);
  }

  #newCall(target: string, found: Target): PendingCall {
    const traffic = trafficSettingsOf(found);
    if (found.subset !== undefined) {
      this.#subsets.follow(parseCalledName(target).service);
      // The first call waits for the responses of the instances.
      traffic.queue_ms = Math.max(traffic.queue_ms, this.#options.limits.discoveryMs);
    }
    const startedAt = this.#options.clock.monotonic();
    return { target, traffic, startedAt, deadline: startedAt + traffic.timeout_ms, tried: new Set(), rounds: 0 };
  }

  /** Runs a call while counting it as open. Throws `overloaded` if too many calls to the target are open. */
  async #counted<T>(target: string, run: () => Promise<T>): Promise<T> {
    const count = this.#underWay.get(target) ?? 0;
    if (count >= this.#options.limits.maxOutbound)
      throw new CallFailure('overloaded', `${count} calls to ${target} are already open`);
    this.#underWay.set(target, count + 1);
    this.#refillRetryBudget();
    try {
      return await run();
    } finally {
      const remaining = (this.#underWay.get(target) ?? 1) - 1;
      if (remaining > 0) this.#underWay.set(target, remaining);
      else this.#underWay.delete(target);
    }
  }

  /** Returns the endpoint for the next attempt, or undefined if none can be called now. */
  #choose({ session, target, tried, traffic }: PendingCall): Route | undefined {
    const table = this.#routing.table(target);
    const routes = table?.routes ?? [];
    const untried = tried.size === 0 ? routes : routes.filter(({ key }) => !tried.has(key));
    const stickyRoute = session && untried.find((route) => session.isAt(route) && !this.#balancer.isEjected(route.key));
    // A session waits for its instance if that is at its limit.
    if (stickyRoute) return this.#balancer.choose([stickyRoute], traffic);
    // A retry may go to any site: a call has only a few attempts, and a whole site may have failed.
    const routeBySite = table?.bySite && tried.size === 0 && this.#balancer.chooseBySite(table.bySite, traffic);
    if (routeBySite) return routeBySite;
    // If every endpoint has failed for this call, all are candidates again.
    return this.#balancer.choose(untried.length > 0 ? untried : routes, traffic);
  }

  /**
   * Checks whether the request may wait for the replacement of its target's only instance. Only requests of routes may.
   */
  #mayHold({ hasLeft, heldMs = 0, target }: PendingCall): boolean {
    return hasLeft !== undefined && this.#holds !== undefined && this.#holds.leftMs(target, heldMs) > 0;
  }

  /**
   * Makes a request wait while its target's only instance is replaced, and extends its deadline by that time. Throws
   * CallFailure.
   */
  async #hold(call: PendingCall): Promise<void> {
    const { clock } = this.#options;
    const heldAt = clock.monotonic();
    await this.#holds?.hold(call.target, call.heldMs ?? 0, () => call.hasLeft?.() === true);

    const heldMs = clock.monotonic() - heldAt;
    call.heldMs = (call.heldMs ?? 0) + heldMs;
    call.deadline += heldMs;
    // If the hold ended in time, the call may still wait as usual: the successor may be unreachable for a moment.
    if (!this.#routing.table(call.target)?.target.isReplaced) call.startedAt += heldMs;
    call.tried.clear();
  }

  /** Returns the endpoint for the next attempt, and waits for one if it is likely to appear. Throws CallFailure. */
  async #waitForRoute(call: PendingCall): Promise<Route> {
    for (;;) {
      if (this.#mayHold(call)) await this.#hold(call);
      const route = this.#choose(call);
      if (route) return route;
      const { failure, mayChange } = this.#whyNoRoute(call);
      if (!mayChange || !(await this.#wait(call))) throw failure;
      // An endpoint that was unreachable may be back.
      call.tried.clear();
    }
  }

  /** Returns why no endpoint can be called now, and whether waiting may help. */
  #whyNoRoute(call: PendingCall): { failure: CallFailure; mayChange: boolean } {
    const { target } = call;
    const table = this.#routing.table(target);
    if (table?.refused !== undefined)
      return {
        failure: new CallFailure('policy_refused', `could not call ${target}: ${table.refused}`),
        mayChange: false,
      };
    if (table && table.routes.length > 0)
      return {
        failure: new CallFailure('overloaded', `every instance of ${target} is at its limit of open calls`),
        mayChange: true,
      };
    const subset = table?.target.subset;
    if (subset !== undefined) {
      const name = subset === firstSubset ? 'its first subset' : `the subset ${subset}`;
      return {
        failure: new CallFailure('no_endpoint', `no instance of ${parseCalledName(target).service} is in ${name}`),
        mayChange: true,
      };
    }
    // The caller can learn of a ready instance before this watch does, as after `apply --wait`.
    const mayChange = this.#isRecent(call) || table?.target.isStarting === true;
    return { failure: new CallFailure('no_endpoint', `no instance of ${target} is ready`), mayChange };
  }

  /** Checks whether the target had an instance a moment ago, or was about to get one. */
  #isRecent({ heldMs, target }: PendingCall): boolean {
    const seenAt = this.#seenAt.get(target) ?? this.#defaultSeenAt;
    return heldMs !== undefined || this.#options.clock.monotonic() - seenAt < recentMs;
  }

  /**
   * Notes that an endpoint has failed for this call, and resolves when the caller may try again. If no attempt or
   * endpoint is left, waits for a change if that may help, and otherwise throws `failure`.
   */
  async #tryAnother(call: PendingCall, { key }: Route, failure: CallFailure): Promise<void> {
    const { target, tried } = call;
    const { limits, log, metrics, service, discovery } = this.#options;
    tried.add(key);
    log.debug({ target, endpoint: key, code: failure.code }, failure.message);

    const routes = this.#routing.table(target)?.routes ?? [];
    if (this.#mayHold(call)) return;
    if (tried.size >= limits.maxAttempts || routes.every((route) => tried.has(route.key))) {
      // Endpoints with repeated failures are down, unless the list of endpoints is outdated.
      const isDown = !(discovery.staleMs() ?? 0) && routes.every((route) => this.#balancer.isEjected(route.key));
      const mayRecover = !isDown && (failure.code === 'connect_failed' || failure.code === 'app_unreachable');
      // The app may have stopped for a replacement that discovery is about to show.
      const mayBeHeld = this.#holds !== undefined && this.#isRecent(call) && stoppedApp.has(failure.code);
      if (!(mayRecover || mayBeHeld) || !(await this.#wait(call))) throw failure;
      tried.clear();
    }
    metrics.retries.inc({ source: service, target });
  }

  /** Waits for a change; false if the call has waited long enough, or the queue is full. */
  async #wait(call: PendingCall): Promise<boolean> {
    const { clock, limits } = this.#options;
    const { target, traffic, startedAt, deadline } = call;
    const leftMs = Math.min(startedAt + traffic.queue_ms, deadline) - clock.monotonic();
    if (leftMs <= 0 || !this.#waiting.hasRoom(target)) return false;
    await this.#waiting.wait(target, Math.min(leftMs, limits.connectMs, firstPauseMs * 2 ** call.rounds++));
    return true;
  }

  /** Ends an attempt, and records from its result whether the endpoint works and how fast. */
  #recordAttempt(target: string, route: Route, result: ExchangeResult | undefined): void {
    switch (result?.end) {
      // An exception in this program says nothing about the endpoint.
      case undefined:
        return this.#end(target, route, { ok: true, latencyMs: undefined });
      case 'answered':
        return this.#end(
          target,
          route,
          result.status >= 500 && result.code !== undefined ? { ok: false } : { ok: true, latencyMs: result.headMs },
        );
      case 'cut':
        return this.#end(target, route, result.by === 'upstream' ? { ok: false } : { ok: true, latencyMs: undefined });
      case 'unanswered':
        // A closed idle connection says nothing about the endpoint.
        return this.#end(
          target,
          route,
          result.reused && !result.timedOut ? { ok: true, latencyMs: undefined } : { ok: false },
        );
      case 'unsent':
        return this.#end(target, route, { ok: false });
    }
  }

  /** Reports the end of an attempt to the balancer, and wakes one call that waits for a free endpoint. */
  #end(target: string, { key }: Route, outcome: Parameters<Balancer['end']>[1]): void {
    if (outcome.ok) this.#seenAt.set(target, this.#options.clock.monotonic());
    // Before the update, as the woken call runs after it.
    this.#waiting.wakeOne(target);
    this.#balancer.end(key, outcome);
  }

  /** Adds `retryShare` for a new call, and `retryFloor` per elapsed second, to the retry budget, up to a limit. */
  #refillRetryBudget(): void {
    const { limits, clock } = this.#options;
    const now = clock.monotonic();
    const earned = limits.retryShare + (limits.retryFloor * (now - this.#budgetAt)) / 1000;
    this.#budget = Math.min(limits.retryFloor * 10, this.#budget + earned);
    this.#budgetAt = now;
  }

  /** Takes one retry from the budget; returns false if it is used up. */
  #takeRetry(target: string): boolean {
    if (this.#budget < 1) return false;
    this.#budget--;
    this.#options.metrics.retries.inc({ source: this.#options.service, target });
    return true;
  }
}

/**
 * Returns the fields to drop from a response. Only a sidecar reports failures of the mesh: an app could cause retries
 * without limit.
 */
const droppedFrom = ({ hasSidecar }: Route) => (hasSidecar ? noneDropped : ownInAnswers);

/** Returns a failure if the called mesh agent could not reach its app: another instance may work. */
function appUnreachable(code: string): CallFailure | undefined {
  return code === 'app_unreachable'
    ? new CallFailure(code, "the instance's mesh agent could not reach the app")
    : undefined;
}
