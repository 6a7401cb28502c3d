// Checks the kernel for Swarm's overlay network. The benchmarks use the endpoint mode `dnsrr`, which needs no IPVS.
import { spawnSync } from 'node:child_process';

/** Replaces Swarm's name in a table if it cannot be measured. */
export function swarmLack(): string | undefined {
  const { status } = spawnSync('unshare', ['--net', 'ip', 'link', 'add', 'probe', 'type', 'vxlan', 'id', '1', 'dstport', '4789']);
  return status === 0 ? undefined : 'Swarm: not measured, the kernel lacks VXLAN';
}
