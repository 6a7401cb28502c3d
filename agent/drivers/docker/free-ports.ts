// Checks the ports of the machine before a container gets them.
// Docker forwards a port by rules of the firewall, which would take the packets of a program that listens there.
import type { HostConfig } from 'dockerode';
import { normalizedIp } from '#model/core/address.ts';
import type { MachinePort } from '#model/network/publish.ts';
import { checkPortFree } from '#agent/network/free-port.ts';

function portsOf({ PortBindings: bindings }: HostConfig): MachinePort[] {
  return Object.entries((bindings ?? {}) as Record<string, { HostIp: string; HostPort: string }[]>).flatMap(
    ([target, places]) =>
      places.map(({ HostIp: address, HostPort: port }) => ({
        addr: normalizedIp(address) ?? '0.0.0.0',
        port: Number(port),
        protocol: target.endsWith('/udp') ? 'udp' : 'tcp',
      })),
  );
}

/**
 * Throws `port_taken` if a port is in use. Docker reports other problems itself, and chooses the ports that have no
 * number.
 */
export async function checkPortsFree(config: HostConfig): Promise<void> {
  for (const port of portsOf(config)) if (port.port > 0) await checkPortFree(port);
}
