// Finds the instances on other nodes to which one service gets no connection.
// Guarantees: before a connection has failed, nothing is sent that reaches an app. An instance counts only while it is
// ready, after further attempts have failed too, and until one succeeds, even if the app has stopped calling.
import { parseCalledName } from '#model/core/address.ts';
import type { UnreachedTarget } from '#model/network/sidecar-view.ts';
import { contain } from '#platform/exceptions.ts';
import type { Clock, Timer } from '#platform/ports.ts';
import {
  type Destination,
  keyOfWay,
  type RemoteEndpointOptions,
  remoteEndpointOf,
  type Way,
} from './remote-endpoint.ts';

export interface UnreachedOptions extends RemoteEndpointOptions {
  /** Checks whether the sidecar of an endpoint is reached, without a connection to its app. Never rejects. */
  reachesSidecar: (target: string, way: Way) => Promise<boolean>;
  /** Checks whether a call gets a connection, with its handshake. Never rejects. */
  connects: (target: string, way: Way) => Promise<boolean>;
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
    if (this.#isClosed || this.#suspects.has(keyOfWay(way)) || !remoteEndpointOf(this.#options, suspect)) return;
    this.#suspects.set(keyOfWay(way), suspect);
    this.#tryLater(suspect);
  }

  /**
   * Tests with a new connection whether the endpoints of unanswered connections are still reachable. In a network
   * partition, TCP retransmits for 15 minutes, and an app with a pool opens no new connection meanwhile.
   */
  unanswered(connections: readonly Destination[]): void {
    const byWay = new Map(connections.map((connection) => [keyOfWay(connection.way), connection]));
    for (const [key, { target, way }] of byWay) {
      // A sidecar ignores an empty connection, while MariaDB blocks the caller after a hundred.
      const hasSidecar = remoteEndpointOf(this.#options, { target, way })?.meshPort === way.address.port;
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
      const node = suspect.failures >= failuresForReport ? remoteEndpointOf(this.#options, suspect)?.nodeId : undefined;
      return node === undefined ? [] : [{ target: parseCalledName(suspect.target).service, node }];
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const { way } of this.#suspects.values()) this.#forget(way);
  }

  #forget(way: Way): void {
    this.#suspects.get(keyOfWay(way))?.timer?.cancel();
    this.#suspects.delete(keyOfWay(way));
  }

  #tryLater(suspect: Suspect): void {
    const owner = { destroy: () => this.#forget(suspect.way) };
    const tryAgain = contain('unreached', owner, () => this.#try(suspect));
    suspect.timer = this.#options.clock.after(againMs, tryAgain);
  }

  /** Retries a connection. Forgets the suspect if it connects or no longer matters; otherwise tries again later. */
  async #try(suspect: Suspect): Promise<void> {
    const { target, way } = suspect;
    const isOver = !remoteEndpointOf(this.#options, suspect) || (await this.#options.connects(target, way));
    if (this.#suspects.get(keyOfWay(way)) !== suspect) return;
    if (isOver) return this.#forget(way);
    suspect.failures++;
    this.#tryLater(suspect);
  }
}
