// Chooses address ranges that the networks of a machine do not use.
import { defaultNetworkPool } from '#model/network/defaults.ts';
import { defaultServiceRange } from '#model/network/service-range.ts';
import { networkIn, type Subnet } from '#plan/core/subnet.ts';

/** For containers, best first. Each is in another block, as a site may route a whole one. */
export const networkPools = [defaultNetworkPool, '172.30.0.0/16', '198.18.0.0/16'] as const;
/** The same for virtual addresses. */
export const serviceRanges = [defaultServiceRange, '172.29.0.0/16', '198.19.0.0/16'] as const;

/** Returns the first of these ranges that is free; undefined if none is. */
export function freeRange(ranges: readonly string[], networks: readonly Subnet[]): string | undefined {
  return ranges.find((range) => !networkIn(range, networks));
}
