// Decides which address a node or a device gets in the WireGuard mesh. Pure.
// Guarantees: no peer chooses its address, and none gets the address or the key of another. An unreadable record keeps
// its address.
import { advise, commandFor } from '#model/core/advice.ts';
import { addressOfNumber, numberOfAddress } from '#model/core/address.ts';
import type { Entry, ParsedEntry } from '#model/store/entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Peer } from '#model/core/generated.ts';
import { parseServiceRange } from '#model/network/service-range.ts';

/** The records of all peers. */
export interface Peers {
  valid: Entry<Peer>[];
  /** Addresses with an unreadable record. */
  unreadable: string[];
}

/** Picks the WireGuard peers from a list of records. The valid ones are sorted by address. */
export function peersIn(all: readonly (ParsedEntry | undefined)[]): Peers {
  return {
    valid: all
      .flatMap((entry) => (entry?.ok && entry.kind === 'peer' ? [entry.entry] : []))
      .sort((a, b) => byAddress(a.record, b.record)),
    unreadable: all.flatMap((entry) =>
      entry?.ok === false && entry.invalid.kind === 'peer' ? [entry.invalid.ids['address'] ?? ''] : [],
    ),
  };
}

export const byAddress = (a: Pick<Peer, 'address'>, b: Pick<Peer, 'address'>): number =>
  numberOfAddress(a.address) - numberOfAddress(b.address);

/** Returns the first usable address of a range, which the first machine gets. */
export function firstAddressOf(range: string): string {
  return addressOfNumber((parseServiceRange(range)?.first ?? 0) + 1);
}

/**
 * Assigns a WireGuard address to a peer. Returns its record, and the mod_revision that the write must expect: 0 for a
 * new one. A peer with a known name keeps its address. A new node gets the lowest free one, and a device the highest: a
 * node with an outdated list must not mistake it for a deleted node. Throws `invalid_argument` if another peer has the
 * key, or the range is full.
 */
export function assignAddress(
  range: string,
  { unreadable, valid }: Peers,
  peer: Omit<Peer, 'address'>,
): { record: Peer; expect: number } {
  const existing = valid.find(({ record }) => record.type === peer.type && record.name === peer.name);
  // WireGuard knows a peer only by its key, and would give it the packets of both.
  if (valid.some((entry) => entry !== existing && entry.record.public_key === peer.public_key))
    throw new PhotonError('invalid_argument', 'another peer has this WireGuard key', { next: 'Create a new key' });
  if (existing) return { record: { address: existing.record.address, ...peer }, expect: existing.modRevision };

  const taken = new Set(
    [...unreadable, ...valid.flatMap(({ record }) => [record.address, record.via ?? record.address])].map(
      numberOfAddress,
    ),
  );
  const { first = 0, size = 0 } = parseServiceRange(range) ?? {};
  for (let step = 1; step < size - 1; step++) {
    const number = peer.type === 'node' ? first + step : first + size - 1 - step;
    if (!taken.has(number)) return { record: { address: addressOfNumber(number), ...peer }, expect: 0 };
  }
  throw new PhotonError('invalid_argument', `the WireGuard range ${range} has no free address`, {
    next: advise`Delete a node or a device that no longer exists: ${commandFor('listPeers')}`,
  });
}

/** Returns the hosts of URLs, without brackets. */
export function hostsOfUrls(urls: readonly string[]): string[] {
  return urls.flatMap((url) => URL.parse(url)?.hostname.replace(/^\[|\]$/g, '') ?? []);
}
