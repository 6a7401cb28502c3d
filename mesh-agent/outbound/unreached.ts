// Finds the instances on other nodes to which one service gets no connection.
// Guarantees: nothing is sent before a connection has failed. An instance counts only while it is ready, after further
// attempts have failed too, and until one succeeds, even if the app has stopped calling.
import { parseCalledName } from '#model/core/address.ts';
import type { UnreachedTarget } from '#model/network/sidecar-view.ts';
import type { Discovery } from '#mesh-agent/discovery/discovery.ts';
import { contain } from '#platform/exceptions.ts';
import type { Clock, Timer } from '#platform/ports.ts';
import type { Route } from './route-table.ts';

/** Where and how a connection is opened. */
export type Way = Pick<Route, 'address' | 'transport'>;

export interface UnreachedOptions {
  /** Checks whether an endpoint accepts a connection. Never rejects. */
  connects: (target: string, way: Way) => Promise<boolean>;
  discovery: Pick<Discovery, 'watched'>;
  /** Undefined without an agent, which would report the result. */
  nodeId: string | undefined;
  clock: Clock;
}

interface Suspect {
  target: string;
  way: Way;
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

  failed(target: string, way: Way): void {
    const suspect = { target, way, failures: 0 };
    if (this.#isClosed || this.#suspects.has(keyOf(way)) || this.#nodeOf(suspect) === undefined) return;
    this.#suspects.set(keyOf(way), suspect);
    this.#tryLater(suspect);
  }

  connected(way: Way): void {
    if (this.#suspects.size > 0) this.#forget(way);
  }

  list(): UnreachedTarget[] {
    return [...this.#suspects.values()].flatMap((suspect) => {
      const node = suspect.failures >= failuresForReport ? this.#nodeOf(suspect) : undefined;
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

  /** Returns the node of an endpoint; undefined if it is this one, or if the store shows why connections may fail. */
  #nodeOf({ target, way: { address } }: Suspect): string | undefined {
    const { discovery, nodeId } = this.#options;
    const endpoint = discovery
      .watched(target)
      ?.endpoints.find(({ ip, meshPort, port }) => ip === address.host && [meshPort, port].includes(address.port));
    if (!endpoint || endpoint.isLeaving || endpoint.isUnready) return undefined;
    return nodeId === undefined || endpoint.nodeId === nodeId ? undefined : endpoint.nodeId;
  }

  #tryLater(suspect: Suspect): void {
    const owner = { destroy: () => this.#forget(suspect.way) };
    const tryAgain = contain('unreached', owner, () => this.#try(suspect));
    suspect.timer = this.#options.clock.after(againMs, tryAgain);
  }

  async #try(suspect: Suspect): Promise<void> {
    const { target, way } = suspect;
    const isOver = this.#nodeOf(suspect) === undefined || (await this.#options.connects(target, way));
    if (this.#suspects.get(keyOf(way)) !== suspect) return;
    if (isOver) return this.#forget(way);
    suspect.failures++;
    this.#tryLater(suspect);
  }
}
