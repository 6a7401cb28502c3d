// Measures processes, each with its descendants.
import { kernelProcesses, processesOfCgroup, readKernelFile, usageOfCgroup } from '#agent/processes/kernel-files.ts';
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
async function usageOfProcess(unit: Unit, processes: readonly KernelProcess[]): Promise<Usage> {
  const leader = leaderOf(unit, processes);
  if (!leader) return {};
  const family = processesOfSession(processes, leader.session).map(async ({ cpuS, pid }) => {
    const [status, io] = await Promise.all([readKernelFile(`/proc/${pid}/status`), readKernelFile(`/proc/${pid}/io`)]);
    return { cpuS, status, io };
  });
  return { ...usageOfFamily(await Promise.all(family)), ...(await usageOfCgroup(leader.pid, groupOf(unit))) };
}

/** Lists the pids of each unit, in their order: those of its cgroup, or else those of its session. */
export async function listProcesses(units: readonly Unit[]): Promise<number[][]> {
  const processes = units.length > 0 ? await kernelProcesses() : [];
  return Promise.all(
    units.map(async (unit) => {
      const leader = leaderOf(unit, processes);
      if (!leader) return [];
      const members = await processesOfCgroup(leader.pid, groupOf(unit));
      return members.length > 0 ? members : processesOfSession(processes, leader.session).map(({ pid }) => pid);
    }),
  );
}

/** Finds the main process of a unit. */
function leaderOf({ id, pid: main }: Unit, processes: readonly KernelProcess[]): KernelProcess | undefined {
  const isExisting = isExistingUnit(id);
  return processes.find(({ pid, startTime }) => (isExisting ? pid === main : id === `${pid}:${startTime}`));
}

/** Returns a part of the name of the unit's cgroup. */
function groupOf({ id, labels }: Unit): string {
  return isExistingUnit(id) ? '.service' : `-${appProcessPrefix}${labels.instance}`;
}
