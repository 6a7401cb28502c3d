// The ports that a container publishes on its machine: `run.publish`.
import { isUnspecified, normalizedIp } from '#model/core/address.ts';
import type { Publication, Run } from '#model/core/generated.ts';

export type ResolvedPublication = Publication & Required<Pick<Publication, 'protocol'>>;

/**
 * Returns the published ports in a canonical form: sorted, with defaults, and with normalized addresses. So another
 * spelling of the same ports does not cause a new revision.
 */
export function publicationsOf(run: Pick<Run, 'publish'> | undefined): ResolvedPublication[] {
  const all = (run?.publish ?? []).map(({ address, host_port, port, protocol = 'tcp' }) => ({
    ...(address !== undefined && { address: normalizedIp(address) ?? address }),
    ...(host_port !== undefined && { host_port }),
    port,
    protocol,
  }));
  const sortKeyOf = ({ address = '', protocol }: ResolvedPublication): string => `${protocol} ${address}`;
  const compareTexts = (a: string, b: string): number => Number(a > b) - Number(a < b);
  return all.sort(
    (a, b) => compareTexts(sortKeyOf(a), sortKeyOf(b)) || (a.host_port ?? 0) - (b.host_port ?? 0) || a.port - b.port,
  );
}

/** A port of a machine. `addr` is 0.0.0.0 or :: for all addresses. */
export interface MachinePort {
  addr: string;
  port: number;
  protocol: 'tcp' | 'udp';
}

const machinePorts = new WeakMap<readonly Publication[], MachinePort[]>();

/** Returns the published ports that have a fixed number. */
export function machinePortsOf(run: Pick<Run, 'publish'> | undefined): readonly MachinePort[] {
  if (!run?.publish) return [];
  // The result is cached, because placement asks once for each node.
  const ports =
    machinePorts.get(run.publish) ??
    publicationsOf(run).flatMap(({ address: addr = '0.0.0.0', host_port: port, protocol }) =>
      port === undefined ? [] : [{ addr, port, protocol }],
    );
  machinePorts.set(run.publish, ports);
  return ports;
}

/** Checks whether two ports conflict, so that only one process can bind them. */
export function isSamePort(a: MachinePort, b: MachinePort): boolean {
  return (
    a.port === b.port &&
    a.protocol === b.protocol &&
    (a.addr === b.addr || isUnspecified(a.addr) || isUnspecified(b.addr))
  );
}
