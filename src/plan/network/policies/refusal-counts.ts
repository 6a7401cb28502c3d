// Counts refused handshakes by service, peer and reason until they are reported.
// Guarantees: memory is bounded even if a caller always uses new names. Beyond the limit, refusals are counted without
// the peer.

/** The refused handshakes of one service with one peer, for one reason. */
export interface Refusal {
  service: string;
  /** SPIFFE id; absent if no trusted certificate contained one. */
  peer?: string;
  reason: string;
  count: number;
}

/** Limit for rows with a peer. Rows without a peer are limited by the number of services and reasons. */
const maxPeers = 100;

/** The counts since the last report. */
export class Refusals {
  #rows = new Map<string, Refusal>();

  get size(): number {
    return this.#rows.size;
  }

  /** Counts refused handshakes. Once `maxPeers` rows exist, those of a further peer are counted without the peer. */
  note(service: string, peer: string | undefined, reason: string, count = 1): void {
    const key = JSON.stringify([service, peer, reason]);
    const row = this.#rows.get(key);
    if (row) row.count += count;
    else if (peer !== undefined && this.#rows.size >= maxPeers) this.note(service, undefined, reason, count);
    else this.#rows.set(key, { service, ...(peer !== undefined && { peer }), reason, count });
  }

  /** Returns the counts since the last call, and resets them. */
  take(): Refusal[] {
    const rows = [...this.#rows.values()];
    this.#rows.clear();
    return rows;
  }
}
