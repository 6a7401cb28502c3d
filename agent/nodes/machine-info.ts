// Reads the machine's ids, name, size and addresses.
// Guarantees: all agents on a machine get the same facts. Without /etc/machine-id, the machine id is derived from the
// boot id and changes with each boot.
import { createSocket } from 'node:dgram';
import { isIP } from 'node:net';
import { availableParallelism, hostname, totalmem } from 'node:os';
import { readBootId, readMachineId } from '#platform/system/machine-id.ts';
import { addressTowards, anywhere, hostSubnets } from '#platform/net/host-subnets.ts';
import type { MachineAddresses, MachineFacts } from '#agent/core/interfaces.ts';
import { readPlatform } from './platform.ts';
import { isLoopback } from '#model/core/address.ts';
import { PhotonError } from '#model/core/errors.ts';
import { wireguardInterface } from '#model/network/wireguard.ts';
import { checkLxc } from '#plan/install/machine-checks.ts';
import { readLxc } from '#platform/system/lxc.ts';
import { wireguardTroubles } from '#plan/install/wireguard.ts';
import { readWireguardFacts } from '#platform/system/wireguard.ts';

export async function machineFacts(): Promise<MachineFacts> {
  return {
    machineId: await readMachineId(),
    bootId: await readBootId(),
    hostname: hostname().toLowerCase(),
    cpuMillicores: availableParallelism() * 1000,
    memoryBytes: totalmem(),
    platform: readPlatform,
  };
}

/**
 * Returns the address at which other machines reach this one. If the controller runs here too, the default route
 * determines it.
 */
export async function outwardAddress(towardsController: string | undefined): Promise<string | undefined> {
  const isOutward = towardsController !== undefined && isIP(towardsController) !== 0 && !isLoopback(towardsController);
  return isOutward ? towardsController : addressTowards(anywhere);
}

/**
 * Throws `unsupported` if this machine is an LXC container whose settings would break a node, after it has printed each
 * of them.
 */
export async function refuseUnfitLxc(say: (text: string) => void): Promise<void> {
  const lxc = await readLxc();
  const troubles = lxc ? checkLxc(lxc) : [];
  for (const { advice, message } of troubles) say(`FAIL  ${message}\n      do: ${advice}`);
  if (troubles.length > 0)
    throw new PhotonError('unsupported', "this LXC container can't be a node yet; nothing was changed", {
      next: 'Change these settings, and run the same command again',
    });
}

/** Throws `unsupported` if this machine can't join a WireGuard mesh with this range. */
export async function checkWireguard(range: string): Promise<void> {
  const [trouble] = wireguardTroubles(await readWireguardFacts(), await hostSubnets(), range);
  if (trouble) throw new PhotonError('unsupported', trouble.message, { next: `To join, ${trouble.advice}` });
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
  networks: () => hostSubnets(wireguardInterface),
  async towards(hosts) {
    for (const host of [...hosts, anywhere]) {
      const address = await addressTowards(host);
      if (address !== undefined && !isLoopback(address)) return address;
    }
    return undefined;
  },
};
