// The network of the services' virtual addresses. Without I/O.
import { addressOfNumber, numberOfAddress } from '#model/core/address.ts';
import type { ClusterMeta } from '#model/core/generated.ts';

/** `service_range` of a cluster without this field. */
export const defaultServiceRange = '10.211.0.0/16';

/** A network as numbers: its first address, and how many it has. */
export interface ServiceRange {
  first: number;
  size: number;
}

/**
 * Parses a service range; undefined unless the text is the first address of an IPv4 network with a prefix of 8 to 28
 * bits.
 */
export function parseServiceRange(text: string): ServiceRange | undefined {
  const [, address = '', prefix = ''] = /^([0-9.]+)\/([1-9][0-9]?)$/.exec(text) ?? [];
  const bits = Number(prefix);
  const range = { first: numberOfAddress(address), size: 2 ** (32 - bits) };
  if (bits < 8 || bits > 28) return undefined;
  return range.first % range.size === 0 ? range : undefined;
}

/** Returns the service range of a cluster. Its meta record must be valid, or undefined while it is unknown. */
export function serviceRangeOf(meta: Pick<ClusterMeta, 'service_range'> | undefined): ServiceRange {
  return parseServiceRange(meta?.service_range ?? defaultServiceRange) ?? { first: 0, size: 0 };
}

/** Returns the address of the DNS server: the first usable address of the range. */
export function dnsAddressOf(range: string): string {
  const parsed = parseServiceRange(range);
  if (!parsed) throw new TypeError(`not a service range: ${range}`);
  return addressOfNumber(parsed.first + 1);
}

/**
 * Returns the loopback address at which the sidecar accepts DNS connections from a service's processes: the service's
 * virtual address, with 127 as its first number. The virtual address itself is for calls.
 */
export function dnsQueueOf(virtualAddress: string): string {
  return virtualAddress.replace(/^[0-9]+/, '127');
}

/**
 * DNS queries that one service may send on a node. At this rate they fill less than half of a small machine's table of
 * connections.
 */
export const dnsQueryRate = { perSecond: 1000, burst: 4000 };

/** Checks whether an IPv4 address is in the service range. */
export function isInServiceRange({ first, size }: ServiceRange, address: string): boolean {
  const number = numberOfAddress(address);
  return number >= first && number < first + size;
}
