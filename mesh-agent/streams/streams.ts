// The TCP and UDP routes of an ingress node: ports that any client may call, and that lead to one service each.
// Guarantees: a change of one route touches no other; no port is shared with another program; the bytes of a client are
// never parsed.
import { createSocket } from 'node:dgram';
import { isIPv6, type Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { Duplex } from 'node:stream';
import { contain } from '#platform/exceptions.ts';
import type { BasePorts } from '#platform/ports.ts';
import { calledName, isUnspecified, senderOf } from '#model/core/address.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { streamName } from '#model/ingress/routes.ts';
import { afterFailure, type Backoff, backoffFor } from '#plan/core/backoff.ts';
import type { StreamConfig } from '#mesh-agent/config/config.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';
import { closeServer, createTcpServer, isFirstWorker, listenAt, listenForDatagrams } from '#mesh-agent/io/listen.ts';
import { resetStream } from '#mesh-agent/io/splice.ts';
import { RefusalLog } from '#mesh-agent/names/refusal-log.ts';
import { UdpFlows } from '#mesh-agent/names/udp-flows.ts';
import type { Outbound } from '#mesh-agent/outbound/listener.ts';
import { LocalConnections } from '#mesh-agent/outbound/local-connections.ts';
import type { MeshMetrics } from '#mesh-agent/telemetry/metrics.ts';
import { Admission } from './client-limits.ts';

export interface StreamsOptions extends BasePorts {
  /** The identity under which the routes call. */
  service: string;
  /** For the calls of one route, with limits of their own. */
  outboundFor: (route: string) => Outbound;
  limits: Limits;
  metrics: MeshMetrics;
}

interface Route {
  config: StreamConfig;
  outbound: Outbound;
  admits: (connection: Duplex, remote: string) => boolean;
  connections: LocalConnections;
  /** By address: what closes its socket. */
  sockets: Map<string, () => void>;
  /** Why a socket is missing: the system's error code. */
  problem: string | undefined;
  retry: Backoff | undefined;
}

const lookMs = 1000;
/** Below the limits of `Admission`, which also counts the flows that are ending. */
const maxFlows = { ofCaller: 64, inAll: 512 };
const pending = 'pending';

export class Streams {
  readonly #options: StreamsOptions;
  readonly #admission: Admission;
  readonly #refusals: RefusalLog;
  readonly #routes = new Map<string, Route>();
  readonly #ending = new Map<Route, Promise<void>>();
  #timer: { cancel(): void } | undefined;
  #listening: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(options: StreamsOptions) {
    this.#options = options;
    this.#admission = new Admission(options.limits, options.clock);
    this.#refusals = new RefusalLog(options);
  }

  /** Starts and ends routes to match the configuration. Resolves when each new port was tried. */
  apply(configs: readonly StreamConfig[]): Promise<void> {
    const desired = new Map(configs.map((config) => [JSON.stringify(config), config]));
    for (const [key, route] of this.#routes) if (!desired.has(key)) this.#end(key, route, this.#options.limits.drainMs);
    for (const [key, config] of desired)
      if (!this.#routes.has(key) && !this.#isClosed) this.#routes.set(key, this.#routeOf(config));
    return this.#listenInTurn();
  }

  /** Returns by `streamName` why routes do not listen at all their addresses; undefined if all do. */
  closed(configs: readonly StreamConfig[]): Record<string, string> | undefined {
    const closed = configs.flatMap((config) => {
      const { problem } = this.#routes.get(JSON.stringify(config)) ?? { problem: pending };
      return problem === undefined ? [] : [[streamName(config), problem] as const];
    });
    return closed.length > 0 ? Object.fromEntries(closed) : undefined;
  }

  /** Leaves the ports to the next process. Resolves when the last connection has closed. */
  async leave(withinMs: number): Promise<void> {
    await this.#stopListening();
    for (const route of this.#routes.values()) {
      closeSockets(route);
      route.outbound.leave(withinMs);
    }
    await Promise.all([...this.#routes.values()].map(({ connections }) => connections.closed()));
  }

  async close(drainMs: number): Promise<void> {
    await this.#stopListening();
    for (const [key, route] of this.#routes) this.#end(key, route, drainMs);
    await Promise.all(this.#ending.values());
  }

  #stopListening(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    return this.#listening;
  }

  /** Creates the state of a TCP or UDP route, which does not listen yet. */
  #routeOf(config: StreamConfig): Route {
    const name = streamName(config);
    const hasRoom = this.#admission.forRoute();
    const { outboundFor, service } = this.#options;
    const refusal = {
      service,
      reason: 'too_many_connections',
      message: `too many connections to the route at ${name}`,
    };
    const admits = (connection: Duplex, remote: string): boolean => {
      if (hasRoom(connection, remote)) return true;
      this.#refusals.note(remote, refusal);
      return false;
    };
    const connections = new LocalConnections();
    return {
      config,
      outbound: outboundFor(name),
      admits,
      connections,
      sockets: new Map(),
      problem: pending,
      retry: undefined,
    };
  }

  /** Removes a route: closes its listening sockets now, and lets its connections drain in the background. */
  #end(key: string, route: Route, drainMs: number): void {
    this.#routes.delete(key);
    closeSockets(route);
    const ended = route.connections
      .drain(this.#options.clock, drainMs, () => undefined)
      .finally(() => {
        route.outbound.close();
        this.#ending.delete(route);
      });
    this.#ending.set(route, ended);
  }

  #listenInTurn(): Promise<void> {
    const turn = this.#listening.then(() => this.#listen());
    this.#listening = turn.catch(() => undefined);
    return turn;
  }

  /** Opens the sockets of each TCP and UDP route, and repeats that regularly. */
  async #listen(): Promise<void> {
    const { clock } = this.#options;
    this.#timer?.cancel();
    if (this.#isClosed || this.#routes.size === 0) return;
    this.#timer = clock.after(
      lookMs,
      contain('configuration', undefined, () => this.#listenInTurn()),
    );
    let machineAddresses: string[] | undefined;
    for (const [key, route] of this.#routes) {
      const { addresses, protocol } = route.config;
      // '' is the wildcard address. UDP binds each address instead: a wildcard socket could respond from another
      // address than the client has called, and the client would discard that.
      const everywhere = protocol === 'udp' && addresses.length === 0 ? (machineAddresses ??= ownAddresses()) : [''];
      await this.#listenAt(route, addresses.length > 0 ? addresses : everywhere);
      if (this.#routes.get(key) !== route) closeSockets(route);
    }
  }

  /**
   * Opens the missing sockets of a route, and closes those at other addresses. '' means all addresses. After a failure,
   * notes the error code in `route.problem`, and backs off.
   */
  async #listenAt(route: Route, addresses: readonly string[]): Promise<void> {
    const { clock, log, random } = this.#options;
    closeSockets(route, addresses);
    if (clock.monotonic() < (route.retry?.retryAt ?? 0)) return;
    let problem: string | undefined;
    // One process has all connections of a route: to share its port, the others would need SO_REUSEPORT, and so would
    // any other program.
    for (const address of isFirstWorker ? addresses : []) {
      if (route.sockets.has(address)) continue;
      try {
        route.sockets.set(
          address,
          await (route.config.protocol === 'tcp' ? this.#accept(route, address) : this.#receive(route, address)),
        );
      } catch (thrown) {
        problem = (asPhotonError(thrown).cause as NodeJS.ErrnoException | undefined)?.code ?? 'unknown';
        if (problem !== route.problem)
          log.error({ err: thrown, route: streamName(route.config) }, 'could not listen for a route; retrying');
      }
    }
    route.problem = problem;
    // As for a published port: with frequent attempts, a route would take the port of a program that only restarts.
    route.retry =
      problem === undefined
        ? undefined
        : afterFailure(backoffFor('port_taken'), route.retry, clock.monotonic(), random.next());
  }

  /** Listens for the connections of a TCP route and carries them to its service. Returns a function that closes it. */
  async #accept({ admits, config, connections, outbound }: Route, host: string): Promise<() => void> {
    const take = (socket: Socket): Promise<void> | void => {
      socket.on('error', () => undefined);
      if (socket.remoteAddress === undefined || !admits(socket, socket.remoteAddress)) return resetStream(socket);
      connections.add(socket);
      return outbound.carry(socket, calledName(config));
    };
    const server = createTcpServer(take);
    const { listen: port } = config;
    await listenAt(server, { ...(host !== '' && { host }), port, exclusive: true }, { where: `route ${host}:${port}` });
    return () => void closeServer(server);
  }

  /** Listens for the datagrams of a UDP route and carries them to its service. Returns a function that closes it. */
  async #receive({ admits, config, outbound }: Route, host: string): Promise<() => void> {
    const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4');
    const flows = new UdpFlows(socket, calledName({ ...config, udp: true }), this.#options.clock, maxFlows);
    const carry = (stream: Duplex, target: string): Promise<void> => outbound.carry(stream, target);
    const take = (datagram: Buffer, from: { address: string; port: number }): void => {
      // The answer would go to loopback.
      if (isUnspecified(from.address)) return;
      flows.pass(
        datagram,
        { service: senderOf(from.address), admits: (stream) => admits(stream, from.address), carry },
        from,
      );
    };
    socket.on('message', contain('connection', undefined, take));
    await listenForDatagrams(socket, { host, port: config.listen });
    return () => {
      flows.close();
      socket.close();
    };
  }
}

function closeSockets({ sockets }: Route, except: readonly string[] = []): void {
  for (const [address, close] of sockets) {
    if (except.includes(address)) continue;
    sockets.delete(address);
    close();
  }
}

/**
 * Lists this machine's addresses, without link-local ones and those of containers' bridges, of which it may have
 * hundreds.
 */
function ownAddresses(): string[] {
  const interfaces = Object.entries(networkInterfaces()).filter(([name]) => !/^br-[0-9a-f]{12}$/.test(name));
  return [
    ...new Set(interfaces.flatMap(([, all = []]) => all.flatMap(({ address, scopeid }) => (scopeid ? [] : [address])))),
  ];
}
