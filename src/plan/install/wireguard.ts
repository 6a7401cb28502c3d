// Decides whether a machine can be part of a WireGuard mesh.
import { installPorts } from '#model/install/installation.ts';
import { wireguardPort } from '#model/network/wireguard.ts';
import type { Trouble } from '#plan/core/finding.ts';
import { networkIn, type Subnet, subnetText } from '#plan/core/subnet.ts';
import { otherPeersOf, type WireguardState } from '#plan/network/wireguard/peers.ts';
import { failure, warning } from './machine-checks.ts';

export interface WireguardFacts {
  /** A package that the machine lacks. */
  missing: string | undefined;
  /** Whether the kernel has no WireGuard, and wireguard-go could not open /dev/net/tun. */
  lacksTun?: boolean;
  /** From an earlier attempt, or an earlier membership. */
  hasInterface: boolean;
  isPortInUse: boolean;
}

/** Where a machine is in the mesh, and outside it. */
export interface MeshPlace {
  range: string;
  address: string;
  endpoint: string;
}

/** Lists what prevents WireGuard on this machine: a missing program or device, a used port, or an overlapping range. */
export function wireguardTroubles(facts: WireguardFacts, networks: readonly Subnet[], range: string): Trouble[] {
  const { hasInterface, isPortInUse, lacksTun = false, missing } = facts;
  // With an interface from an earlier attempt, the mesh itself uses the range and the port.
  const overlappingNetwork = hasInterface ? undefined : networkIn(range, networks);
  const troubles = [
    missing !== undefined &&
      failure(
        `${missing} is not installed, and the WireGuard mesh needs it`,
        `install the package ${missing}; with apt, add --no-install-recommends, or it may install another kernel`,
      ),
    lacksTun &&
      failure(
        "the kernel has no WireGuard, and wireguard-go can't open /dev/net/tun",
        'run modprobe wireguard; for an LXC container, run it on the host, or set lxc.mount.entry = /dev/net/tun dev/net/tun none bind,create=file',
      ),
    isPortInUse &&
      !hasInterface &&
      failure(`UDP port ${wireguardPort} is in use, and the WireGuard mesh needs it`, 'free that port'),
    overlappingNetwork !== undefined &&
      failure(
        `the WireGuard range ${range} overlaps the network ${subnetText(overlappingNetwork)} of this machine`,
        'change that network, or choose another --wireguard-range for the cluster',
      ),
  ];
  return troubles.filter((trouble) => trouble !== false);
}

/**
 * Warns if a new member of the store reaches other nodes only through another member: those paths fail with that
 * member.
 */
export function memberTroubles(state: WireguardState | undefined): Trouble[] {
  const relayed = (state ? otherPeersOf(state) : []).filter(
    ({ public_key: key, type }) => type === 'node' && state?.seen[key] === undefined,
  );
  if (relayed.length === 0) return [];
  const names = relayed.map(({ name }) => name).join(', ');
  return [
    warning(
      `it has no direct path to ${names}, and loses them with another member`,
      `let them dial its UDP port ${wireguardPort}`,
    ),
  ];
}

/**
 * Returns the `[api]` settings of a controller in the WireGuard mesh. It listens on all addresses, because new machines
 * join from outside the mesh. Its mesh address is the first name, which agents use.
 */
export function apiInMesh({ address, endpoint }: MeshPlace): { listen: string; names: string[] } {
  return { listen: `:${installPorts.controller}`, names: [address, endpoint] };
}
