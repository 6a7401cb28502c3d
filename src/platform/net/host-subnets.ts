// The subnets and addresses of this machine.
import { createSocket } from 'node:dgram';
import { readFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { parseSubnet, type Subnet } from '#plan/core/subnet.ts';

/** Returns the subnets that the host has routes to or addresses in, except on one interface. */
export async function hostSubnets(except?: string): Promise<Subnet[]> {
  const found: Subnet[] = [];
  for (const [name, addresses] of Object.entries(networkInterfaces())) {
    if (name === except) continue;
    for (const address of addresses ?? []) {
      const subnet = address.family === 'IPv4' && address.cidr ? parseSubnet(address.cidr) : undefined;
      if (subnet) found.push(subnet);
    }
  }
  const routes = await readFile('/proc/net/route', 'utf8').catch(() => '');
  for (const line of routes.split('\n').slice(1)) {
    const [name, destination, , , , , , mask] = line.split('\t');
    if (!destination || !mask || name === except) continue;
    const prefix = littleEndian(mask).toString(2).replaceAll('0', '').length;
    // The default route covers all addresses, but reserves none.
    if (prefix > 0) found.push({ base: littleEndian(destination), prefix });
  }
  return found;
}

function littleEndian(hex: string): number {
  return Buffer.from(hex.padStart(8, '0'), 'hex').readUInt32LE(0);
}

/**
 * Checks whether this machine has the address, perhaps as one of a whole network: the kernel then also uses it as
 * source. Sends nothing.
 */
export function isOwnAddress(address: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createSocket('udp4');
    const done = (isOwn: boolean): void => void socket.close(() => resolve(isOwn));
    socket.once('error', () => done(false));
    socket.connect(9, address, (failed?: Error) => done(!failed && socket.address().address === address));
  });
}

/** An address for documentation (RFC 5737). The route to it is the default route. */
export const anywhere = '192.0.2.1';

/** Returns this machine's own address on the route to another machine. */
export function addressTowards(address: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = createSocket(isIP(address) === 6 ? 'udp6' : 'udp4');
    const end = (found: string | undefined): void => {
      socket.close();
      resolve(found);
    };
    socket.on('error', () => end(undefined));
    // Connecting a UDP socket sends nothing: the kernel only selects the route.
    socket.connect(9, address, () => end(socket.address().address));
  });
}

/** Names of this machine's interfaces, also of those that are down. */
export async function interfaceNames(): Promise<ReadonlySet<string>> {
  const text = await readFile('/proc/net/dev', 'utf8').catch(() => '');
  return new Set(text.split('\n').flatMap((line) => /^\s*(\S+):/.exec(line)?.[1] ?? []));
}
