// The floating address in the kernel of this machine, and on its LAN.
import { createSocket } from 'node:dgram';
import { isOwnAddress } from '#platform/net/host-subnets.ts';
import { runProgram } from '#platform/system/exec.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { FloatingNetwork } from '#agent/core/interfaces.ts';

/** The kernel sends an ARP request each second. */
const arpPatienceMs = 2500;

export const floatingNetwork: FloatingNetwork = {
  has: ({ address }) => isOwnAddress(address),
  async remove({ address, device }) {
    // With another prefix, it would be the machine's own.
    if ((await runProgram('ip', ['-oneline', 'address', 'show', 'to', address])).includes(` ${address}/32 `))
      await runProgram('ip', ['address', 'delete', `${address}/32`, 'dev', device]);
  },
  // A device answers ARP also behind its firewall.
  async isInUse({ address, device }) {
    if (await isOwnAddress(address)) return true;
    const neighbour = (verb: string): Promise<string> =>
      runProgram('ip', ['neighbour', verb, 'to', address, 'dev', device]);
    await neighbour('flush');
    const socket = createSocket('udp4').on('error', () => undefined);
    socket.send('', 9, address, () => socket.close());
    await systemClock.sleep(arpPatienceMs);
    return (await neighbour('show')).includes('lladdr');
  },
};
