// Selects subnets for the bridges of services from the node's range, or from the pool. Pure.
import { createHash } from 'node:crypto';
import { PhotonError } from '#model/core/errors.ts';
import {
  overlaps,
  parseSubnet,
  addressCountOf,
  reservesAddresses,
  type Subnet,
  subnetText,
} from '#plan/core/subnet.ts';
import type { UnitNetwork } from '#plan/core/unit.ts';

/** Checks the pool and the prefix of its subnets. */
export function parsePool(pool: string, prefix: number): Subnet {
  const found = parseSubnet(pool);
  if (!found) {
    throw new PhotonError('invalid_config', `${pool} is not an IPv4 CIDR`, {
      where: 'docker.network_pool',
      expected: 'a subnet such as 10.210.0.0/16',
    });
  }
  if (!Number.isInteger(prefix) || prefix < found.prefix || prefix > 29) {
    throw new PhotonError('invalid_config', `/${prefix} does not fit into ${pool}`, {
      where: 'docker.network_prefix',
      expected: `a number from ${found.prefix} to 29`,
    });
  }
  return found;
}

/**
 * Returns the subnets of the pool that overlap nothing in use. The first one depends on `seed`, so that several agents
 * on one machine rarely try the same one.
 */
export function* freeSubnets(pool: Subnet, prefix: number, used: readonly Subnet[], seed: string): Generator<Subnet> {
  const count = 2 ** (prefix - pool.prefix);
  const start = createHash('sha256').update(seed).digest().readUInt32BE(0) % count;
  for (let step = 0; step < count; step++) {
    const candidate = { base: pool.base + ((start + step) % count) * addressCountOf(prefix), prefix };
    if (!used.some((other) => overlaps(candidate, other))) yield candidate;
  }
}

/**
 * Yields the free subnets for a new bridge: first those of the node's range, then those of the pool. Subnets of the
 * range that are listed in `last` are yielded after its others, in that order.
 */
export function* subnetsForBridge(
  {
    last = [],
    pool,
    prefix,
    range,
  }: { range: string | undefined; pool: Subnet; prefix: number; last?: readonly string[] },
  used: readonly Subnet[],
  seed: string,
): Generator<Subnet> {
  const nodeRange = parseSubnet(range ?? '');
  // A route that covers the whole range counts: the controller has chosen the range without knowing this machine's
  // networks.
  const inRange =
    nodeRange && nodeRange.prefix <= prefix
      ? [...freeSubnets(nodeRange, prefix, used.filter(reservesAddresses), seed)]
      : [];
  yield* inRange.sort((a, b) => last.indexOf(subnetText(a)) - last.indexOf(subnetText(b)));
  // Ignore routes that cover the whole pool, such as 10.0.0.0/8 of a VPN: no subnet would be left, and they do not use
  // these addresses.
  const taken = used.filter((subnet) => subnet.prefix > pool.prefix || !overlaps(subnet, pool));
  yield* freeSubnets(pool, prefix, taken, seed);
}

/**
 * Derives a subnet of unique local addresses (RFC 4193). All 56 free bits depend on `seed`, so in practice two seeds
 * never share one.
 */
export function ipv6SubnetOf(seed: string): NonNullable<UnitNetwork['ipv6']> {
  const bits = createHash('sha256').update(seed).digest('hex');
  // Without leading zeros, as the engine and the kernel write them.
  const groups = [`fd${bits.slice(0, 2)}`, bits.slice(2, 6), bits.slice(6, 10), bits.slice(10, 14)].map((hex) =>
    Number.parseInt(hex, 16).toString(16),
  );
  return { subnet: `${groups.join(':')}::/64`, gateway: `${groups.join(':')}::1` };
}
