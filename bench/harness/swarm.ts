// Prepares a comparison with Swarm. The benchmarks use the endpoint mode `dnsrr`, which needs no IPVS.
import { spawnSync } from 'node:child_process';
import { waitFor } from '#testing/scratch.ts';
import type { Machine } from '#e2e/machines/machine.ts';

/** Replaces Swarm's name in a table if it cannot be measured. */
export function swarmLack(): string | undefined {
  const { status } = spawnSync('unshare', [
    '--net',
    'ip',
    'link',
    'add',
    'probe',
    'type',
    'vxlan',
    'id',
    '1',
    'dstport',
    '4789',
  ]);
  return status === 0 ? undefined : 'Swarm: not measured, the kernel lacks VXLAN';
}

/** Swarm mode refuses an engine with live restore. */
export async function allowSwarm(machine: Machine): Promise<void> {
  await machine.write('/etc/docker/daemon.json', '{ "live-restore": false }');
  await machine.must('systemctl reload docker');
  await waitFor(
    'Docker to reload',
    async () => (await machine.must("docker info -f '{{.LiveRestoreEnabled}}'")) === 'false\n',
  );
}
