// Finds addresses that this machine already uses within the network of virtual addresses: as virtual ones, they would
// lead to itself.
// Guarantees: sends nothing; an unreadable file shows no conflict.
import { readFile } from 'node:fs/promises';
import { addressOfNumber } from '#model/core/address.ts';
import { isInServiceRange, parseServiceRange, type ServiceRange } from '#model/network/service-range.ts';
import { hostSubnets } from '#platform/net/host-subnets.ts';

/**
 * Finds a conflict with the range: a network of this machine, a DNS server, or the peer of an open connection, as to
 * the store.
 */
export async function conflictWith(text: string): Promise<string | undefined> {
  const range = parseServiceRange(text);
  if (!range) return undefined;
  const network = (await hostSubnets()).find((subnet) => isWithin(range, subnet));
  return network ? `${addressOfNumber(network.base)}/${network.prefix}` : peerIn(range);
}

/**
 * Checks whether a network is inside the range. Wider ones, such as that of a default route, do not use its addresses.
 */
function isWithin({ first, size }: ServiceRange, { base, prefix }: { base: number; prefix: number }): boolean {
  return 2 ** (32 - prefix) <= size && base >= first && base < first + size;
}

async function peerIn(range: ServiceRange): Promise<string | undefined> {
  const files = ['/etc/resolv.conf', '/proc/net/tcp', '/proc/net/tcp6'].map((path) =>
    readFile(path, 'utf8').catch(() => ''),
  );
  const [resolvers = '', ...tables] = await Promise.all(files);
  const servers = [...resolvers.matchAll(/^[ \t]*nameserver[ \t]+(\S+)/gm)].map(([, server = '']) => server);
  return [...servers, ...tables.flatMap((table) => peersIn(table, range))].find((address) =>
    isInServiceRange(range, address),
  );
}

const established = /: (?:0{16}FFFF0000)?([0-9A-F]{8}):[0-9A-F]{4} (?:0{16}FFFF0000)?([0-9A-F]{8}):[0-9A-F]{4} 01 /g;

/**
 * Lists the peers of open connections, except those from a virtual address, which another agent on this machine may
 * serve.
 */
function peersIn(table: string, range: ServiceRange): string[] {
  const addressOf = (hex: string): string => addressOfNumber(Buffer.from(hex, 'hex').readUInt32LE());
  return [...table.matchAll(established)].flatMap(([, own = '', peer = '']) =>
    isInServiceRange(range, addressOf(own)) ? [] : [addressOf(peer)],
  );
}
