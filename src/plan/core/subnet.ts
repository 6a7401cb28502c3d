// Arithmetic on IPv4 subnets. Pure.
import { addressOfNumber, numberOfAddress } from '#model/core/address.ts';

/** An IPv4 network. */
export interface Subnet {
  /** First address, as a number. */
  base: number;
  prefix: number;
}

/** Returns the number of addresses in a subnet with this prefix. */
export const addressCountOf = (prefix: number): number => 2 ** (32 - prefix);

/** Parses an IPv4 subnet in CIDR notation and clears its host bits; undefined if it is invalid. */
export function parseSubnet(cidr: string): Subnet | undefined {
  const [address, length] = cidr.split('/');
  const number = numberOfAddress(address ?? '');
  const prefix = Number(length);
  if (Number.isNaN(number) || !Number.isInteger(prefix) || prefix < 0 || prefix > 32) return undefined;
  return { base: number - (number % addressCountOf(prefix)), prefix };
}

/** Checks whether two subnets share an address. */
export function overlaps(a: Subnet, b: Subnet): boolean {
  return a.base < b.base + addressCountOf(b.prefix) && b.base < a.base + addressCountOf(a.prefix);
}

/** Returns a subnet in CIDR notation. */
export function subnetText(subnet: Subnet): string {
  return `${addressOfNumber(subnet.base)}/${subnet.prefix}`;
}

/** Returns the address of the bridge: the first host of the subnet. */
export function gatewayOf(subnet: Subnet): string {
  return addressOfNumber(subnet.base + 1);
}

/**
 * Checks whether the addresses of a route count as in use. Those of a very wide route do not: it is a default route, or
 * one of the two /1 routes with which a VPN replaces that.
 */
export const reservesAddresses = ({ prefix }: Subnet): boolean => prefix >= 8;

/** Returns the first of the machine's `networks` that overlaps `range` (CIDR), ignoring default routes and the like. */
export function networkIn(range: string, networks: readonly Subnet[]): Subnet | undefined {
  const subnet = parseSubnet(range);
  return subnet && networks.find((network) => reservesAddresses(network) && overlaps(network, subnet));
}
