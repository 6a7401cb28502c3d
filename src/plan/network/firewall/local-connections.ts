// Reads the calls that stay in the kernel from its table of connections. Pure.
import { oncePer } from '#model/core/once-per.ts';
import { overlaps, parseSubnet } from '#plan/core/subnet.ts';
import type { UnitNetwork } from '#plan/core/unit.ts';

/** Bit of the connection mark: the firewall of an agent forwards this call. */
export const localMark = '0x40000000';

/** The addresses of two containers. */
export interface AddressPair {
  caller: string;
  target: string;
}

/** An open TCP connection, or a UDP flow, between two containers. */
export interface LocalConnection extends AddressPair {
  protocol: 'tcp' | 'udp';
  callerPort: number;
  targetPort: number;
  /** `ADDRESS:PORT` of the caller, as the target sees it. */
  peer: string;
}

const conntrackLine =
  /\b(tcp|udp) +\d+ \d+ (?:([A-Z_\d]+) )?src=(\S+) dst=\S+ sport=(\d+) .{0,100}? src=(\S+) dst=(\S+) sport=(\d+) dport=(\d+) .{0,100}?\bmark=(\d+)/;
/** In the last two, one side may still send. */
const openStates = new Set(['SYN_RECV', 'ESTABLISHED', 'FIN_WAIT', 'CLOSE_WAIT']);

/**
 * Parses /proc/net/nf_conntrack, or the output of `conntrack -L`, and returns the open TCP connections and the UDP
 * flows that an agent's firewall forwards between containers, which have `localMark`.
 */
export function parseLocalConnections(listing: string): LocalConnection[] {
  return listing.split('\n').flatMap((line): LocalConnection[] => {
    // The target and the peer are taken from the reply direction, which has the addresses after NAT.
    const [, protocol, state = '', caller = '', callerPort, target = '', peerAddress, targetPort, peerPort, mark] =
      conntrackLine.exec(line) ?? [];
    const hasLocalMark = (Number(mark) & Number(localMark)) !== 0;
    if (!hasLocalMark || (protocol === 'tcp' && !openStates.has(state))) return [];

    const ports = { callerPort: Number(callerPort), targetPort: Number(targetPort) };
    return [
      { protocol: protocol === 'tcp' ? 'tcp' : 'udp', caller, target, ...ports, peer: `${peerAddress}:${peerPort}` },
    ];
  });
}

const subnetOf = oncePer(({ subnet }: UnitNetwork) => parseSubnet(subnet));

/** Returns the network that has this address. */
export function networkAt(networks: readonly UnitNetwork[], address: string): UnitNetwork | undefined {
  const host = parseSubnet(`${address}/32`);
  return networks.find((network) => {
    const parsed = subnetOf(network);
    return host !== undefined && parsed !== undefined && overlaps(parsed, host);
  });
}

/**
 * Returns the connections from or to these networks, with their services. A container on another node has its address
 * as its name.
 */
export function withServices(
  networks: readonly UnitNetwork[],
  connections: readonly LocalConnection[],
): { source: string; target: string; connection: LocalConnection }[] {
  return connections.flatMap((connection) => {
    const [source, target] = [connection.caller, connection.target].map(
      (address) => networkAt(networks, address)?.service,
    );
    // It belongs to another agent of the machine.
    if (source === undefined && target === undefined) return [];
    return [{ source: source ?? connection.caller, target: target ?? connection.target, connection }];
  });
}
