// Reads the machine's ids, name, size and addresses.
// Guarantees: all agents on a machine get the same facts. Without /etc/machine-id, the machine id is derived from the boot id and changes
// with each boot.
import { createSocket } from 'node:dgram';
import { isIP } from 'node:net';
import { availableParallelism, hostname, totalmem } from 'node:os';
import { readBootId, readMachineId } from '#platform/system/machine-id.ts';
import type { MachineAddresses, MachineFacts } from '#agent/interfaces.ts';
import { isLoopback } from '#model/address.ts';

export async function machineFacts(): Promise<MachineFacts> {
  return {
    machineId: await readMachineId(),
    bootId: await readBootId(),
    hostname: hostname().toLowerCase(),
    cpuMillicores: availableParallelism() * 1000,
    memoryBytes: totalmem(),
  };
}

/** An address for documentation (RFC 5737). The route to it is the default route. */
const anywhere = '192.0.2.1';

/** This machine's own address on the route to another machine. */
function addressTowards(address: string): Promise<string | undefined> {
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

/** The address at which other machines reach this one. If the controller runs here too, the default route determines it. */
export async function outwardAddress(towardsController: string | undefined): Promise<string | undefined> {
  const isOutward = towardsController !== undefined && isIP(towardsController) !== 0 && !isLoopback(towardsController);
  return isOutward ? towardsController : addressTowards(anywhere);
}

export const machineAddresses: MachineAddresses = {
  // Binds the address instead of listing interfaces, which would miss addresses in a local range such as 127.0.0.0/8.
  has: (address) =>
    new Promise((resolve) => {
      const socket = createSocket(isIP(address) === 6 ? 'udp6' : 'udp4');
      const end = (isHere: boolean): void => {
        socket.close();
        resolve(isHere);
      };
      socket.on('error', ({ code }: NodeJS.ErrnoException) => end(code !== 'EADDRNOTAVAIL'));
      socket.bind({ address, port: 0, exclusive: true }, () => end(true));
    }),
  async towards(hosts) {
    for (const host of [...hosts, anywhere]) {
      const address = await addressTowards(host);
      if (address !== undefined && !isLoopback(address)) return address;
    }
    return undefined;
  },
};
