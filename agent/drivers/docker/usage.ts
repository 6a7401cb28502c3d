// Measures containers: from the kernel if they run on this machine, otherwise from the engine.
import { processesOfCgroup, readKernelFile, usageOfCgroup } from '#agent/processes/kernel-files.ts';
import { networkUsageOf } from '#plan/explain/usage/files.ts';
import type { Usage } from '#plan/explain/usage/usage.ts';
import type { Unit } from '#platform/ports.ts';
import type { DockerStats } from './stats.ts';

/** Measures a container. Never rejects: what can't be read is absent. */
export async function usageOfContainer({ hasHostNetwork, id, pid }: Unit, stats: DockerStats): Promise<Usage> {
  // The name of the group has the container's id: a process of this machine with the same pid has another one.
  const usage = pid === undefined ? {} : await usageOfCgroup(pid, id);
  if (Object.keys(usage).length === 0) return stats.read(id);
  // Its counters are those of the whole machine.
  if (hasHostNetwork) return usage;
  return { ...usage, ...networkUsageOf(await readKernelFile(`/proc/${pid}/net/dev`)) };
}

/** Lists the processes of a container; none if it runs on another machine. */
export async function processesOfContainer({ id, pid }: Unit): Promise<number[]> {
  return pid === undefined ? [] : processesOfCgroup(pid, id);
}
