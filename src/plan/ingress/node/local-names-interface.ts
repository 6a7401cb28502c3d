// Chooses the interface of the local network, on which `.local` names are announced. Pure.
// Guarantees: only an interface that leads to other machines, and all of whose IPv4 addresses are private.
import { addressOfNumber, numberOfAddress } from '#model/core/address.ts';

export interface MachineInterface {
  name: string;
  /** IPv4, in the kernel's order, such as `192.168.1.5/24`. */
  cidrs: readonly string[];
  /** Ethernet or Wi-Fi with multicast, and not a tunnel. */
  isEthernet: boolean;
  /** A network card, or a VLAN, bond or bridge with one. */
  hasCard: boolean;
  hasDefaultRoute: boolean;
}

export interface Lan {
  name: string;
  address: string;
  subnet: string;
}

const privateRanges = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16'];
const addressOf = (cidr: string): string => cidr.replace(/\/.*/, '');

function subnetOf(address: string, cidr: string): string {
  const prefix = Number(cidr.split('/')[1]);
  const number = numberOfAddress(address);
  return `${addressOfNumber(number - (number % 2 ** (32 - prefix)))}/${prefix}`;
}

export const isInSubnet = (address: string, subnet: string): boolean => subnetOf(address, subnet) === subnet;

/**
 * Chooses a private interface: preferably that with the node's address, then that of the default route. `listen`:
 * Caddy's addresses.
 */
export function chooseLan(
  all: readonly MachineInterface[],
  nodeIp: string | undefined,
  listen: readonly string[],
): Lan | undefined {
  const isPrivate = (cidr: string): boolean => privateRanges.some((range) => isInSubnet(addressOf(cidr), range));
  const isServed = (address: string): boolean =>
    listen.some((listener) => ['', '0.0.0.0', '[::]', address].includes(listener.replace(/:\d+$/, '')));
  const rank = (device: MachineInterface): number =>
    device.cidrs.some((cidr) => addressOf(cidr) === nodeIp) ? 0 : device.hasDefaultRoute ? 1 : 2;
  return all
    .filter(
      ({ cidrs, hasCard, hasDefaultRoute, isEthernet }) =>
        isEthernet && (hasCard || hasDefaultRoute) && cidrs.every(isPrivate),
    )
    .sort((a, b) => rank(a) - rank(b))
    .flatMap(({ cidrs: [cidr], name }) =>
      cidr ? [{ name, address: addressOf(cidr), subnet: subnetOf(addressOf(cidr), cidr) }] : [],
    )
    .find(({ address }) => isServed(address));
}
