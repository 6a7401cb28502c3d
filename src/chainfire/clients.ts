// What each client uses of the server, over all its connections: a client is a certificate's user at an address, or an
// address.
// Guarantees: a client that reaches a limit is refused, and others are not affected.
import { systemClock } from '#platform/time/clock.ts';
import { senderOf } from '#model/core/address.ts';
import { Backlog } from '#http2/backlog.ts';

export interface ClientLimits {
  /** Watches, and as many open requests. */
  count: number;
  /** Bytes of events and other responses that the client has not read. Above it, one of its connections ends. */
  unreadBytes: number;
}

/**
 * Enough for a node with a thousand services, each with its own sidecar. A watch in its own request takes about 6 KB.
 */
export const defaultLimits: ClientLimits = { count: 32_768, unreadBytes: 268_435_456 };
const maxConnections = 4096;
/** How long the requests of one client may take in a turn of the event loop: other clients wait meanwhile. */
const maxTurnMs = 10;

export class Client {
  readonly limits: ClientLimits;
  connections = 0;
  requests = 0;
  watches = 0;
  /** Bytes of incomplete requests, and of requests that are being answered. */
  readonly load = { incomplete: 0, complete: 0 };
  readonly backlog: Backlog;
  #turnMs = 0;

  constructor(limits: ClientLimits) {
    this.limits = limits;
    this.backlog = new Backlog(limits.unreadBytes, systemClock);
  }

  /** Its next requests have to wait for the next turn of the event loop. */
  get isTurnOver(): boolean {
    return this.#turnMs > maxTurnMs;
  }

  /** Runs a request, or its first step, and counts its time. */
  run(request: () => void): void {
    if (this.#turnMs === 0) setImmediate(() => (this.#turnMs = 0));
    const began = performance.now();
    request();
    this.#turnMs += performance.now() - began;
  }
}

export class Clients {
  readonly #limits: ClientLimits;
  readonly #known = new Map<string, Client>();

  constructor(limits: Partial<ClientLimits> = {}) {
    this.#limits = { ...defaultLimits, ...limits };
  }

  /**
   * Counts a connection. Undefined if the client has too many. The caller must call the returned function when the
   * connection ends.
   */
  connect(address: string, certificateNames: readonly string[]): { client: Client; leave: () => void } | undefined {
    // Sidecars of all nodes share a user.
    const id = `${certificateNames[0] ?? ''} ${senderOf(address)}`;
    const client = this.#known.get(id) ?? new Client(this.#limits);
    if (client.connections >= maxConnections) return undefined;
    client.connections++;
    this.#known.set(id, client);
    const leave = (): void => {
      if (--client.connections === 0) this.#known.delete(id);
    };
    return { client, leave };
  }
}
