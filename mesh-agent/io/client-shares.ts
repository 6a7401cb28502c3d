// What each client of this sidecar uses: a service of this machine, or a caller elsewhere.
// Guarantees: a client that leaves messages unread gets slower first; then its new calls are refused; at last it loses
// the connection with the most unread bytes. Other clients are not affected.
// The routes, and a caller elsewhere, are one client for each stack that they call: an app that hangs keeps its
// callers' connections open.
import type { Duplex } from 'node:stream';
import type { Clock } from '#platform/ports.ts';
import { Backlog } from '#http2/backlog.ts';
import { defaultLimits, type Http2Limits } from '#http2/limits.ts';
import { CallFailure } from './call-failure.ts';
import type { Limits } from './limits.ts';

type ClientLimits = Pick<Limits, 'clientBytes' | 'clientConnections' | 'clientCalls'>;

const bytesInMb = 1_000_000;

export class Client {
  readonly name: string;
  /** For its HTTP/2 connections, and those that carry its calls. */
  readonly http2: Http2Limits;
  readonly #limits: ClientLimits;
  readonly #connections = new Set<Duplex>();
  #calls = 0;

  constructor(name: string, limits: ClientLimits, backlog: Backlog) {
    this.name = name;
    this.#limits = limits;
    this.http2 = { ...defaultLimits, backlog };
  }

  get backlog(): Backlog {
    return this.http2.backlog;
  }

  /** Checks whether the client has no connection and no unread bytes, so that it can be forgotten. */
  get isGone(): boolean {
    return this.#connections.size === 0 && this.backlog.bytes === 0;
  }

  /** Counts a connection once, until it closes. False if the client has too many. */
  connect(socket: Duplex): boolean {
    if (this.#connections.has(socket)) return true;
    if (this.#connections.size >= this.#limits.clientConnections) return false;
    this.#connections.add(socket);
    socket.once('close', () => this.#connections.delete(socket));
    return true;
  }

  /** Counts a call until it ends. Throws CallFailure `overloaded` if the client may not begin another one. */
  async call<T>(run: () => Promise<T>): Promise<T> {
    const { bytes, isFull } = this.backlog;
    if (isFull)
      throw new CallFailure(
        'overloaded',
        `${Math.round(bytes / bytesInMb)} MB in calls of ${this.name} are still unread`,
      );
    if (this.#calls >= this.#limits.clientCalls)
      throw new CallFailure('overloaded', `${this.name} has ${this.#calls} open calls already`);
    this.#calls++;
    try {
      return await run();
    } finally {
      this.#calls--;
    }
  }
}

/** Clients that are remembered without an open connection: their idle connections to apps serve them again. */
const maxRemembered = 1024;
/** Unread bytes of all clients together. */
const maxUnreadBytes = 536_870_912;

export class Clients {
  readonly #limits: ClientLimits;
  readonly #clock: Clock;
  readonly #backlog: Backlog;
  readonly #byName = new Map<string, Client>();

  constructor(limits: ClientLimits, clock: Clock) {
    this.#limits = limits;
    this.#clock = clock;
    this.#backlog = new Backlog(maxUnreadBytes, clock);
  }

  /**
   * Returns the object that tracks a caller's usage against its limits, and creates it if needed. With `calledStack`,
   * the caller's calls to that stack are tracked separately. At `maxRemembered` clients, unused ones are dropped first.
   */
  of(caller: string, calledStack?: string): Client {
    const name = calledStack === undefined ? caller : `${caller} to ${calledStack}`;
    const found = this.#byName.get(name);
    if (found) return found;
    if (this.#byName.size >= maxRemembered)
      for (const [other, { isGone }] of this.#byName) if (isGone) this.#byName.delete(other);
    const client = new Client(name, this.#limits, new Backlog(this.#limits.clientBytes, this.#clock, this.#backlog));
    this.#byName.set(name, client);
    return client;
  }

  all(): Client[] {
    return [...this.#byName.values()];
  }
}
