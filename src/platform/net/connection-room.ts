// Limits the number of open connections, and shares them fairly between senders.
// Guarantees: over the limit, the sender with the most connections loses its oldest silent one, or else its oldest.

/** An open connection. The room calls `destroy` if it needs the place. */
export interface Guest {
  /** It waits for its handshake or for a request. */
  isSilent: boolean;
  destroy(): unknown;
}

/** Holds at most `max` connections. Callers must call `leave` when a connection closes. */
export class ConnectionRoom {
  readonly #max: number;
  readonly #senders = new Map<Guest, string>();
  /** By sender, the oldest connection first. */
  readonly #guests = new Map<string, Set<Guest>>();

  constructor(max: number) {
    this.#max = max;
  }

  /** Returns the number of the sender's connections. */
  enter(sender: string, guest: Guest): number {
    const own = this.#guests.get(sender) ?? new Set();
    this.#guests.set(sender, own.add(guest));
    this.#senders.set(guest, sender);
    if (this.#senders.size > this.#max) this.#makeRoom();
    return own.size;
  }

  /** Forgets a connection. A second call does nothing. */
  leave(guest: Guest): void {
    const sender = this.#senders.get(guest) ?? '';
    const own = this.#guests.get(sender);
    this.#senders.delete(guest);
    own?.delete(guest);
    if (own?.size === 0) this.#guests.delete(sender);
  }

  #makeRoom(): void {
    let largest = new Set<Guest>();
    for (const guests of this.#guests.values()) if (guests.size > largest.size) largest = guests;
    const guests = [...largest];
    const leaving = guests.find(({ isSilent }) => isSilent) ?? guests[0];
    if (!leaving) return;
    this.leave(leaving);
    leaving.destroy();
  }
}
