// The connections of one service to others.
// Guarantees: each belongs to one instance and one identity, and is dropped if the instance disappears or the identity
// changes; a connection is reset if policies no longer allow it, if its instance has left the called subset, or if a
// certificate of either side was revoked. An instance that was called with mTLS gets a confirmation when it leaves the
// routes.
import type { Socket } from 'node:net';
import { parseCalledName } from '#model/core/address.ts';
import { contain } from '#platform/exceptions.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import type { Transport } from '#plan/network/policies/mtls-policy.ts';
import type { Refusals } from '#plan/network/policies/refusal-counts.ts';
import { type Dialled, type DialOptions, dial, openTcp } from './dial.ts';
import { Dials } from './dial-queue.ts';
import type { Discovery } from '#mesh-agent/discovery/discovery.ts';
import { thrownFailure } from '#mesh-agent/io/call-failure.ts';
import { Pool } from '#mesh-agent/http1/pool.ts';
import { Sessions } from '#mesh-agent/http2/sessions.ts';
import type { Address } from '#mesh-agent/config/config.ts';
import type { Identity } from '#mesh-agent/config/identity.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';
import type { MeshMetrics } from '#mesh-agent/telemetry/metrics.ts';
import { keyOfEndpoint, type Route, type Routing } from './route-table.ts';
import { leavingName, serverNameOfPart, watchingName } from '#mesh-agent/io/server-names.ts';
import { Silence } from '#mesh-agent/io/silence.ts';
import { resetStream } from '#mesh-agent/io/splice.ts';
import { UnansweredConnections } from './unanswered.ts';
import { PlainCalls } from './plain-calls.ts';
import type { Destination, Way } from './remote-endpoint.ts';
import { Unreached } from './unreached.ts';

export interface ConnectionsOptions extends Pick<ClusterPorts, 'clock' | 'clusterId' | 'log'> {
  service: string;
  nodeId: string | undefined;
  discovery: Discovery;
  identity: () => Identity | undefined;
  limits: Limits;
  metrics: MeshMetrics;
  refusals: Refusals;
}

export interface LiveConnection {
  target: string;
  /** Key of the endpoint. */
  endpoint: string;
  transport: Transport;
  /** Ms since 1970. */
  since: number;
}

interface Live extends LiveConnection, Destination {
  /** Fingerprints of the certificates that the server and this client presented. */
  serverFingerprint: string | undefined;
  ownFingerprint: string | undefined;
}

interface Kept {
  target: string;
  route: Route;
  dials: Dials;
  pool: Pool;
  sessions: Sessions;
  silence: Silence;
}

type OwnDialOptions = Pick<
  DialOptions,
  'hasPreamble' | 'identity' | 'instanceId' | 'namedPort' | 'onRefused' | 'revoked' | 'serverName'
>;

const strength = { plain: 0, tls: 1, mtls: 2 } as const satisfies Record<Transport, number>;

export class Connections {
  readonly unreached: Unreached;
  readonly plainCalls: PlainCalls;
  readonly #unanswered: UnansweredConnections<Destination>;
  readonly #options: ConnectionsOptions;
  readonly #routing: Routing;
  readonly #kept = new Map<string, Kept>();
  /** Faster lookup for current routes, which are replaced after any change. */
  readonly #byRoute = new WeakMap<Route, Kept>();
  readonly #live = new Map<Socket, Live>();

  constructor(options: ConnectionsOptions, routing: Routing) {
    this.#options = options;
    this.#routing = routing;
    this.unreached = new Unreached({
      ...options,
      reachesSidecar: (target, way) =>
        way.transport === 'plain' ? this.#listens(way) : this.#connects(target, way, watchingName),
      connects: (target, way) => this.#connects(target, way),
    });
    this.plainCalls = new PlainCalls(options);
    this.#unanswered = new UnansweredConnections<Destination>({
      clock: options.clock,
      open: this.#live,
      onUnanswered: (connections) => this.unreached.unanswered(connections),
    });
  }

  /** Returns the reusable connections to an endpoint. */
  keptFor(target: string, route: Route): Kept {
    const known = this.#byRoute.get(route);
    if (known) return known;
    const kept = this.#keptFor(target, route);
    this.#byRoute.set(route, kept);
    return kept;
  }

  /** Returns the connection pools for a route to a target, and creates them at the first use. */
  #keptFor(target: string, route: Route): Kept {
    const key = this.#keyOf(target, route);
    const found = this.#kept.get(key);
    if (found) return found;
    const { clock, limits } = this.#options;
    const connect = (): Promise<Socket> => this.open(target, route);
    const options = {
      connect,
      idleMs: limits.poolIdleMs,
      greetingMs: limits.lostMs,
      lostMs: limits.lostMs,
      clock,
      limits,
    };
    const pool = new Pool(options);
    const silence = new Silence({
      connect: () => openTcp(clock, route.address, limits.connectMs),
      onSilent: () => pool.dropIdle(),
      clock,
    });
    const kept = { target, route, dials: new Dials(), pool, sessions: new Sessions(options), silence };
    this.#kept.set(key, kept);
    return kept;
  }

  /** Opens a new connection. Throws CallFailure. */
  open(target: string, route: Route): Promise<Socket> {
    const open = (): Promise<Socket> => this.#open(target, route);
    return route.transport === 'plain' ? open() : this.keptFor(target, route).dials.take(open);
  }

  /** Opens a connection to an endpoint, and tracks it so that a later revocation or policy can close it. */
  async #open(target: string, route: Route): Promise<Socket> {
    const { discovery, clock, metrics, refusals, service, log } = this.#options;
    const identity = this.#options.identity();
    const { part, service: called } = parseCalledName(target);
    let dialled: Dialled;
    try {
      dialled = await this.#dial(target, route, {
        instanceId: route.instanceId,
        namedPort: route.namedPort,
        hasPreamble: route.hasPreamble,
        serverName: part === undefined ? undefined : serverNameOfPart(part),
        identity,
        // Uses the revocations at the end of the handshake, not at its start.
        revoked: { has: (fingerprint) => discovery.revoked().has(fingerprint) },
        onRefused: ({ reason, spiffeId }) => refusals.note(service, spiffeId, reason),
      });
    } catch (thrown) {
      const failure = thrownFailure(thrown);
      if (route.transport !== 'plain') metrics.handshakes.inc({ service, side: 'outbound', result: failure.code });
      if (failure.code === 'identity_mismatch') log.error({ target, endpoint: route.key }, failure.message);
      throw failure;
    }
    if (route.transport !== 'plain') metrics.handshakes.inc({ service, side: 'outbound', result: 'ok' });
    const { stream, fingerprintSha256: serverFingerprint } = dialled;
    const ownFingerprint = route.transport === 'mtls' ? identity?.fingerprintSha256 : undefined;
    const { key: endpoint, transport } = route;
    try {
      this.#track(stream, called, {
        target,
        way: route,
        endpoint,
        transport,
        since: clock.now(),
        serverFingerprint,
        ownFingerprint,
      });
    } catch (thrown) {
      // The caller does not have the connection yet, and so can't close it.
      this.#live.delete(stream);
      stream.destroy();
      throw thrown;
    }
    return stream;
  }

  /** Lists a connection to a service until it closes. */
  #track(stream: Socket, service: string, connection: Live): void {
    this.#live.set(stream, connection);
    this.#unanswered.watch();
    // Otherwise the instances of a service are forgotten while its only connections are old ones.
    const unpin = this.#options.discovery.pin(service);
    const forget = (): void => {
      this.#live.delete(stream);
      unpin();
    };
    stream.once('close', contain('connection', { destroy: forget }, forget));
  }

  /** Connects, and notes whether the endpoint was reached. Throws CallFailure. */
  async #dial(target: string, way: Way, more: OwnDialOptions): Promise<Dialled> {
    try {
      const dialled = await dial({ ...this.#dialOptions(target, way), ...more });
      this.unreached.connected(way);
      this.plainCalls.note({ target, way });
      return dialled;
    } catch (thrown) {
      if (thrownFailure(thrown).code === 'connect_failed') this.unreached.failed(target, way);
      throw thrown;
    }
  }

  /** Checks whether the endpoint accepts a TCP connection, and closes that at once. */
  #listens({ address }: Way): Promise<boolean> {
    const { clock, limits } = this.#options;
    return openTcp(clock, address, limits.connectMs).then(
      (socket) => Boolean(socket.destroy()),
      () => false,
    );
  }

  /**
   * Checks whether the endpoint is reachable, with a handshake as in a call: a network path that drops only large
   * packets would pass a bare TCP connection. An error of identity still counts as reachable. With `serverName`, the
   * sidecar serves the connection itself.
   */
  #connects(target: string, way: Way, serverName?: string): Promise<boolean> {
    const { discovery, identity } = this.#options;
    const own = { serverName, identity: identity(), revoked: discovery.revoked(), onRefused: () => undefined };
    return dial({ ...this.#dialOptions(target, way), ...own }).then(
      ({ stream }) => {
        this.#endUnused(stream);
        return true;
      },
      (thrown: unknown) => thrownFailure(thrown).code !== 'connect_failed',
    );
  }

  #dialOptions(target: string, { address, transport }: Way) {
    const { clock, clusterId, limits } = this.#options;
    const { connectMs, handshakeMs } = limits;
    return { address, transport, service: parseCalledName(target).service, clusterId, clock, connectMs, handshakeMs };
  }

  /**
   * Retires the pools of routes that no longer exist, confirms to their mTLS instances that no more calls will come,
   * and closes the open connections that are no longer allowed. Call after a change of discovery, policies, revocations
   * or the identity.
   */
  changed(): void {
    const currentKeys = new Set<string>();
    for (const target of new Set([...this.#kept.values()].map((kept) => kept.target)))
      for (const route of this.#routing.table(target)?.routes ?? []) currentKeys.add(this.#keyOf(target, route));
    // Several ports of an app may share a mesh port.
    const unrouted = new Map<string, Pick<Kept, 'route' | 'target'>>();
    for (const [key, { pool, route, sessions, target }] of this.#kept) {
      if (currentKeys.has(key)) continue;
      this.#kept.delete(key);
      pool.retire();
      sessions.retire();
      const isRouted = this.#routing.table(target)?.routes.some((candidate) => candidate.key === route.key);
      if (!isRouted && route.transport === 'mtls') unrouted.set(route.key, { route, target });
    }
    for (const { route, target } of unrouted.values()) this.#confirmLeaving(target, route).catch(() => undefined);
    for (const [stream, live] of this.#live) this.#recheck(stream, live);
  }

  /**
   * Confirms to the sidecar of a leaving instance that this caller has stopped using it, so that its drain can end
   * early. If this fails, the instance waits until no caller has connected for a while.
   */
  async #confirmLeaving(target: string, route: Route): Promise<void> {
    this.#endUnused(await this.openToSidecar(target, route.address, leavingName));
  }

  /** Ends a connection that has served its purpose with the handshake. */
  #endUnused(stream: Socket): void {
    const { clock, limits } = this.#options;
    // The peer closes the connection: a reset from this side could overtake the end of the handshake.
    const cancel = clock.deadline(limits.handshakeMs, () => stream.destroy());
    stream.once('close', cancel).resume().end();
  }

  /** Opens a connection that the sidecar of an instance serves itself. Throws CallFailure. */
  async openToSidecar(target: string, address: Address, serverName: string): Promise<Socket> {
    const { discovery, identity } = this.#options;
    const own = { serverName, identity: identity(), revoked: discovery.revoked(), onRefused: () => undefined };
    return (await this.#dial(target, { address, transport: 'mtls' }, own)).stream;
  }

  /** Closes idle connections now, and the others when they become idle. */
  retire(): void {
    for (const { pool, sessions } of this.#kept.values()) {
      pool.retire();
      sessions.retire();
    }
    this.#kept.clear();
  }

  /** Stops the background checks for unanswered connections and unreachable endpoints. */
  stopTests(): void {
    this.#unanswered.close();
    this.unreached.close();
  }

  /** Resets all open connections. */
  abort(): void {
    for (const stream of this.#live.keys()) resetStream(stream);
  }

  live(): LiveConnection[] {
    return [...this.#live.values()].map(({ target, endpoint, transport, since }) => ({
      target,
      endpoint,
      transport,
      since,
    }));
  }

  /**
   * Closes an open connection if a certificate is revoked, a policy now needs more, or its endpoint has left the
   * subset.
   */
  #recheck(stream: Socket, { target, endpoint, transport, serverFingerprint, ownFingerprint }: Live): void {
    const { discovery, identity, log } = this.#options;
    // Without a newer certificate the own one stays in use: refusing it is the server's task.
    const replacedOwnFingerprint = ownFingerprint === identity()?.fingerprintSha256 ? undefined : ownFingerprint;
    const isRevoked = [serverFingerprint, replacedOwnFingerprint].some(
      (fingerprint) => fingerprint !== undefined && discovery.revoked().has(fingerprint),
    );
    const { members, target: calledService } = this.#routing.table(target) ?? {};
    const hasMeshPort =
      transport !== 'plain' ||
      calledService?.endpoints.some(
        (candidate) => keyOfEndpoint(candidate) === endpoint && candidate.meshPort !== undefined,
      );
    const desired = calledService && this.#routing.dial(target, calledService, hasMeshPort === true);
    const violatesPolicy =
      desired !== undefined && ('refused' in desired || strength[desired.transport] > strength[transport]);
    if (!isRevoked && !violatesPolicy && members?.has(endpoint) !== false) return;
    log.warn(
      { target, endpoint, reason: isRevoked ? 'revoked' : violatesPolicy ? 'policy' : 'not_in_subset' },
      'closed an open connection to another service',
    );
    resetStream(stream);
  }

  #keyOf(target: string, { key, transport, address }: Route): string {
    const identity = transport === 'plain' ? '' : (this.#options.identity()?.version ?? '');
    return `${target}|${key}|${address.port}|${transport}|${identity}`;
  }
}
