// Measures processes, each with its descendants.
import { kernelProcesses, readKernelFile, usageOfCgroup } from '#agent/processes/kernel-files.ts';
import { appProcessPrefix } from '#model/apps/unit-names.ts';
import { processesOfSession, usageOfFamily } from '#plan/explain/usage/files.ts';
import type { Usage } from '#plan/explain/usage/usage.ts';
import type { Unit } from '#platform/ports.ts';
import type { KernelProcess } from '#platform/system/procfs.ts';
import { isExistingUnit } from './existing-units.ts';

/** Measures each unit, in their order. Never rejects: what can't be read is absent. */
export async function usageOfProcesses(units: readonly Unit[]): Promise<Usage[]> {
  const processes = units.length > 0 ? await kernelProcesses() : [];
  return Promise.all(units.map((unit) => usageOfProcess(unit, processes)));
}

/**
 * Measures a process with its descendants. A detached one has a cgroup only if it has limits; with version 1, only for
 * those limits.
 */
async function usageOfProcess({ id, labels, pid: main }: Unit, processes: readonly KernelProcess[]): Promise<Usage> {
  const isExisting = isExistingUnit(id);
  const leader = processes.find(({ pid, startTime }) => (isExisting ? pid === main : id === `${pid}:${startTime}`));
  if (!leader) return {};
  const family = processesOfSession(processes, leader.session).map(async ({ cpuS, pid }) => {
    const [status, io] = await Promise.all([readKernelFile(`/proc/${pid}/status`), readKernelFile(`/proc/${pid}/io`)]);
    return { cpuS, status, io };
  });
  const group = isExisting ? '.service' : `-${appProcessPrefix}${labels.instance}`;
  return { ...usageOfFamily(await Promise.all(family)), ...(await usageOfCgroup(leader.pid, group)) };
}
