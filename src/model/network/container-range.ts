// The network from which each node gets a range for its containers. Without I/O.
import { addressOfNumber, numberOfAddress } from '#model/core/address.ts';

/** `container_range` of a cluster without this field. Beside the other default networks, it has room for 52 nodes. */
export const defaultContainerRange = '10.208.0.0/12';

/**
 * 256 bridges of the default size, each for 61 containers. All ranges have one size, so that two keys never mean the
 * same address.
 */
export const nodeRangePrefix = 18;
export const nodeRangeSize = 2 ** (32 - nodeRangePrefix);

/** Returns the first address of the node's range that would contain an IPv4 address. */
export function rangeStartOf(address: string): string {
  const number = numberOfAddress(address);
  return addressOfNumber(number - (number % nodeRangeSize));
}
