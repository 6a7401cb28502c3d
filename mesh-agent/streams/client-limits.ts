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
  readonly #max: number;
  #tokens: number;
  #refilledAt: number;

  constructor(maxConnections: number, now: number) {
    this.#max = maxConnections;
    this.#tokens = maxConnections;
    this.#refilledAt = now;
  }

  /** Refills the token bucket for the elapsed time, and checks whether another connection may open. */
  hasRoom(now: number): boolean {
    this.#tokens = Math.min(this.#max, this.#tokens + ((now - this.#refilledAt) * this.#max) / refillMs);
    this.#refilledAt = now;
    return this.open < this.#max && this.#tokens >= 1;
  }

  isUnused(now: number): boolean {
    return this.open === 0 && now - this.#refilledAt >= refillMs;
  }

  take(connection: Duplex): void {
    this.open++;
    this.#tokens--;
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
    const routeShare = new Share(clientConnections / 4, sweptAt);
    const senders = new Map<string, Share>();
    return (connection, remote) => {
      const now = this.#clock.monotonic();
      if (now - sweptAt >= refillMs) {
        sweptAt = now;
        for (const [sender, share] of senders) if (share.isUnused(now)) senders.delete(sender);
      }
      const sender = senderOf(remote);
      const senderShare = senders.get(sender) ?? new Share(clientConnections / 16, now);
      const shares = [senderShare, routeShare, this.#all];
      if (!shares.every((share) => share.hasRoom(now))) return false;
      senders.set(sender, senderShare);
      for (const share of shares) share.take(connection);
      return true;
    };
  }
}
