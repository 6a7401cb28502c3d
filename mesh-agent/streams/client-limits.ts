// Limits what the clients of one TCP or UDP route may open.
// Guarantees: one sender gets only a part of a route, and all routes together leave half of the connections of
// `ingress` to Caddy.
import type { Duplex } from 'node:stream';
import type { Clock } from '#platform/ports.ts';
import { senderOf } from '#model/core/address.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';

/** A whole share can be opened once in this time. */
const refillMs = 4000;

/** What is open, and how many new connections are left for now: each costs the sidecars a handshake. */
class Share {
  open = 0;
  readonly #most: number;
  #left: number;
  #at: number;

  constructor(maxConnections: number, now: number) {
    this.#most = maxConnections;
    this.#left = maxConnections;
    this.#at = now;
  }

  hasRoom(now: number): boolean {
    this.#left = Math.min(this.#most, this.#left + ((now - this.#at) * this.#most) / refillMs);
    this.#at = now;
    return this.open < this.#most && this.#left >= 1;
  }

  isUnused(now: number): boolean {
    return this.open === 0 && now - this.#at >= refillMs;
  }

  take(connection: Duplex): void {
    this.open++;
    this.#left--;
    connection.once('close', () => this.open--);
  }
}

export class Admission {
  readonly #limits: Limits;
  readonly #clock: Clock;
  readonly #all: Share;

  constructor(limits: Limits, clock: Clock) {
    this.#limits = limits;
    this.#clock = clock;
    this.#all = new Share(limits.clientConnections / 2, clock.monotonic());
  }

  /** Returns the check for one route: whether a client may open a connection; if so, it counts until it closes. */
  forRoute(): (connection: Duplex, remote: string) => boolean {
    const { clientConnections } = this.#limits;
    let sweptAt = this.#clock.monotonic();
    const route = new Share(clientConnections / 4, sweptAt);
    const senders = new Map<string, Share>();
    return (connection, remote) => {
      const now = this.#clock.monotonic();
      if (now - sweptAt >= refillMs) {
        sweptAt = now;
        for (const [sender, share] of senders) if (share.isUnused(now)) senders.delete(sender);
      }
      const sender = senderOf(remote);
      const own = senders.get(sender) ?? new Share(clientConnections / 16, now);
      const shares = [own, route, this.#all];
      if (!shares.every((share) => share.hasRoom(now))) return false;
      senders.set(sender, own);
      for (const share of shares) share.take(connection);
      return true;
    };
  }
}
