// Finds the instances on other nodes to which one service gets no connection.
// Guarantees: before a connection has failed, nothing is sent that reaches an app. An instance counts only while it is
// ready, after further attempts have failed too, and until one succeeds, even if the app has stopped calling.
import { parseCalledName } from '#model/core/address.ts';
import type { UnreachedTarget } from '#model/network/sidecar-view.ts';
import type { Discovery, Endpoint } from '#mesh-agent/discovery/discovery.ts';
import { contain } from '#platform/exceptions.ts';
import type { Clock, Timer } from '#platform/ports.ts';
import type { Route } from './route-table.ts';

/** Where and how a connection is opened. */
export type Way = Pick<Route, 'address' | 'transport'>;

/** A called service, and the way to one of its instances. */
export interface Destination {
  target: string;
  way: Way;
}

export interface UnreachedOptions {
  /** Checks whether the sidecar of an endpoint is reached, without a connection to its app. Never rejects. */
  reachesSidecar: (target: string, way: Way) => Promise<boolean>;
  /** Checks whether a call gets a connection, with its handshake. Never rejects. */
  connects: (target: string, way: Way) => Promise<boolean>;
  discovery: Pick<Discovery, 'watched'>;
  /** Undefined without an agent, which would report the result. */
  nodeId: string | undefined;
  clock: Clock;
}

interface Suspect extends Destination {
  /** Of the further attempts. */
  failures: number;
  timer?: Timer;
}

const againMs = 4000;
/** The store shows a crashed instance, and a sidecar restarts, in less time than these attempts take. */
const failuresForReport = 3;

const keyOf = ({ address: { host, port } }: Way): string => `${host} ${port}`;

export class Unreached {
  readonly #options: UnreachedOptions;
  readonly #suspects = new Map<string, Suspect>();
  #isClosed = false;

  constructor(options: UnreachedOptions) {
    this.#options = options;
  }

  /** Notes a failed connection to a ready instance on another node, and starts to retry it in the background. */
  failed(target: string, way: Way): void {
    const suspect = { target, way, failures: 0 };
    if (this.#isClosed || this.#suspects.has(keyOf(way)) || !this.#endpointOf(suspect)) return;
    this.#suspects.set(keyOf(way), suspect);
    this.#tryLater(suspect);
  }

  /**
   * Tests with a new connection whether the endpoints of unanswered connections are still reachable. In a network
   * partition, TCP retransmits for 15 minutes, and an app with a pool opens no new connection meanwhile.
   */
  unanswered(connections: readonly Destination[]): void {
    const byWay = new Map(connections.map((connection) => [keyOf(connection.way), connection]));
    for (const [key, { target, way }] of byWay) {
      // A sidecar ignores an empty connection, while MariaDB blocks the caller after a hundred.
      const hasSidecar = this.#endpointOf({ target, way })?.meshPort === way.address.port;
      if (!hasSidecar || this.#suspects.has(key)) continue;
      void this.#options.reachesSidecar(target, way).then((isReached) => isReached || this.failed(target, way));
    }
  }

  connected(way: Way): void {
    if (this.#suspects.size > 0) this.#forget(way);
  }

  /** Lists the services, with their nodes, to which the background retries have failed `failuresForReport` times. */
  list(): UnreachedTarget[] {
    return [...this.#suspects.values()].flatMap((suspect) => {
      const node = suspect.failures >= failuresForReport ? this.#endpointOf(suspect)?.nodeId : undefined;
      return node === undefined ? [] : [{ target: parseCalledName(suspect.target).service, node }];
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const { way } of this.#suspects.values()) this.#forget(way);
  }

  #forget(way: Way): void {
    this.#suspects.get(keyOf(way))?.timer?.cancel();
    this.#suspects.delete(keyOf(way));
  }

  /** Returns the endpoint; undefined if it is on this node, or if the store shows why connections may fail. */
  #endpointOf({ target, way: { address } }: Destination): Endpoint | undefined {
    const { discovery, nodeId } = this.#options;
    const endpoint = discovery
      .watched(target)
      ?.endpoints.find(({ ip, meshPort, port }) => ip === address.host && [meshPort, port].includes(address.port));
    if (!endpoint || endpoint.isLeaving || endpoint.isUnready) return undefined;
    return nodeId === undefined || endpoint.nodeId === nodeId ? undefined : endpoint;
  }

  #tryLater(suspect: Suspect): void {
    const owner = { destroy: () => this.#forget(suspect.way) };
    const tryAgain = contain('unreached', owner, () => this.#try(suspect));
    suspect.timer = this.#options.clock.after(againMs, tryAgain);
  }

  /** Retries a connection. Forgets the suspect if it connects or no longer matters; otherwise tries again later. */
  async #try(suspect: Suspect): Promise<void> {
    const { target, way } = suspect;
    const isOver = !this.#endpointOf(suspect) || (await this.#options.connects(target, way));
    if (this.#suspects.get(keyOf(way)) !== suspect) return;
    if (isOver) return this.#forget(way);
    suspect.failures++;
    this.#tryLater(suspect);
  }
}
