// Checks the ports of the machine before a container gets them.
// Docker forwards a port by rules of the packet filter, which would take the packets of a program that listens there.
import type { HostConfig } from 'dockerode';
import { normalizedIp } from '#model/address.ts';
import { PhotonError } from '#model/errors.ts';
import { isSamePort, type MachinePort } from '#model/publish.ts';
import { nextStep } from '#model/reasons/advice.ts';
import { hostPort } from '#plan/node/service-addresses.ts';
import { boundPorts, processWithSocket } from '#platform/system/procfs.ts';

function portsOf({ PortBindings: bindings }: HostConfig): MachinePort[] {
  return Object.entries((bindings ?? {}) as Record<string, { HostIp: string; HostPort: string }[]>).flatMap(([target, places]) =>
    places.map(({ HostIp: address, HostPort: port }) => ({
      addr: normalizedIp(address) ?? '0.0.0.0',
      port: Number(port),
      protocol: target.endsWith('/udp') ? 'udp' : 'tcp',
    })),
  );
}

/** Throws `port_taken`, with the name of the program if the agent may see it. */
export function checkPortsFree(config: HostConfig): void {
  for (const [protocol, ports] of Map.groupBy(portsOf(config), (one) => one.protocol)) {
    for (const { address, inode, port } of boundPorts(protocol)) {
      if (!ports.some((one) => isSamePort(one, { addr: normalizedIp(address) ?? address, port, protocol }))) continue;
      const user = processWithSocket(inode);
      const facts = { address: hostPort(address, port), port };
      const name = user ? `${user.title} (pid ${user.pid})` : 'another process';
      throw new PhotonError('port_taken', `${facts.address}${protocol === 'udp' ? '/udp' : ''} is in use by ${name}`, {
        facts,
        next: nextStep('port_taken', {}, facts),
      });
    }
  }
}
