// Finds addresses that this machine already uses within the network of virtual addresses: as virtual ones, they would
// lead to itself.
// Guarantees: sends nothing; an unreadable file shows no conflict.
import { readFile } from 'node:fs/promises';
import { addressOfNumber } from '#model/core/address.ts';
import { isInServiceRange, parseServiceRange, type ServiceRange } from '#model/network/service-range.ts';
import { hostSubnets } from '#platform/net/host-subnets.ts';

/**
 * Returns a subnet or address that this machine already uses inside the range of virtual addresses (a CIDR): one of its
 * networks, a DNS server, or the peer of an open connection, such as the store. Returns undefined if there is none, or
 * if the range is invalid.
 */
export async function conflictWith(cidr: string): Promise<string | undefined> {
  const range = parseServiceRange(cidr);
  if (!range) return undefined;
  const network = (await hostSubnets()).find((subnet) => isWithin(range, subnet));
  return network ? `${addressOfNumber(network.base)}/${network.prefix}` : findRemoteAddressIn(range);
}

/**
 * Checks whether a network is inside the range. Wider ones, such as that of a default route, do not use its addresses.
 */
function isWithin({ first, size }: ServiceRange, { base, prefix }: { base: number; prefix: number }): boolean {
  return 2 ** (32 - prefix) <= size && base >= first && base < first + size;
}

/** Returns the address of a DNS server or of a connected TCP peer that is inside the range, if there is one. */
async function findRemoteAddressIn(range: ServiceRange): Promise<string | undefined> {
  const files = ['/etc/resolv.conf', '/proc/net/tcp', '/proc/net/tcp6'].map((path) =>
    readFile(path, 'utf8').catch(() => ''),
  );
  const [resolvConf = '', ...socketTables] = await Promise.all(files);
  const nameservers = [...resolvConf.matchAll(/^[ \t]*nameserver[ \t]+(\S+)/gm)].map(([, server = '']) => server);
  const peers = socketTables.flatMap((socketTable) => connectedPeers(socketTable, range));
  return [...nameservers, ...peers].find((address) => isInServiceRange(range, address));
}

/**
 * Matches an established connection (state 01), and captures its local and remote IPv4 address in little-endian hex.
 */
const established = /: (?:0{16}FFFF0000)?([0-9A-F]{8}):[0-9A-F]{4} (?:0{16}FFFF0000)?([0-9A-F]{8}):[0-9A-F]{4} 01 /g;

/**
 * Lists the IPv4 peers of the established connections in the text of /proc/net/tcp or tcp6. Skips connections whose
 * local address is in the range of virtual addresses, which another agent on this machine may serve.
 */
function connectedPeers(socketTable: string, range: ServiceRange): string[] {
  const addressOf = (hex: string): string => addressOfNumber(Buffer.from(hex, 'hex').readUInt32LE());
  return [...socketTable.matchAll(established)].flatMap(([, local = '', peer = '']) =>
    isInServiceRange(range, addressOf(local)) ? [] : [addressOf(peer)],
  );
}
