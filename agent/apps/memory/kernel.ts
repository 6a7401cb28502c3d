// Reads the memory of the machine and of apps from the kernel, and sets their `oom_score_adj`.
// Guarantees: never rejects. Changes only processes of this node's units, and none that root has protected.
import type { Driver } from '#agent/core/driver.ts';
import { readKernelFile, writeKernelFile } from '#agent/processes/kernel-files.ts';
import type { DriverName } from '#model/core/generated.ts';
import type { MachineMemory } from '#plan/apps/instances/memory.ts';
import type { Unit } from '#plan/core/unit.ts';
import { limitOfGroup, memoryOfMachine, memoryOfProcess, usageOfGroup } from '#plan/explain/usage/files.ts';

/** The processes of a unit, and their memory. */
export interface UnitMemory {
  pids: number[];
  bytes: number;
  largestProcessBytes: number;
}

/** What `MemoryWatch` needs of the kernel. */
export interface KernelMemory {
  machine(): Promise<MachineMemory | undefined>;
  /** Measures the units, in their order; undefined for one without a process on this machine. */
  units(units: readonly { driver: DriverName; unit: Unit }[]): Promise<(UnitMemory | undefined)[]>;
  setScore(pids: readonly number[], score: number): Promise<void>;
}

/** The files of the topmost cgroup, in version 2 and 1. In a system container, it has the machine's limit. */
const topGroups = [
  { directory: '/sys/fs/cgroup', limit: 'memory.max', usage: 'memory.current' },
  { directory: '/sys/fs/cgroup/memory', limit: 'memory.limit_in_bytes', usage: 'memory.usage_in_bytes' },
];

/** Creates the interface that measures the memory of the machine and of units, and sets their OOM scores. */
export function createKernelMemory(drivers: readonly Driver[]): KernelMemory {
  return {
    machine: readMachine,
    units: async (units) => {
      const found = new Map<Unit, UnitMemory>();
      for (const driver of drivers) {
        const own = units.filter((unit) => unit.driver === driver.engine?.driver).map(({ unit }) => unit);
        for (const [unit, memory] of await measureUnits(driver, own)) found.set(unit, memory);
      }
      return units.map(({ unit }) => found.get(unit));
    },
    setScore: async (pids, score) => {
      await Promise.all(pids.map((pid) => setScore(pid, score)));
    },
  };
}

async function readMachine(): Promise<MachineMemory | undefined> {
  const [meminfo, vmstat, group] = await Promise.all([
    readKernelFile('/proc/meminfo'),
    readKernelFile('/proc/vmstat'),
    readTopGroup(),
  ]);
  return memoryOfMachine({ meminfo, vmstat, group });
}

/** Reads the memory limit and usage of the topmost cgroup; undefined if it has no limit. */
async function readTopGroup(): Promise<{ limitBytes: number; usedBytes: number } | undefined> {
  for (const { directory, limit, usage } of topGroups) {
    const limitBytes = limitOfGroup(await readKernelFile(`${directory}/${limit}`));
    if (limitBytes === undefined) continue;

    const read = async (file: string) => [file, await readKernelFile(`${directory}/${file}`)] as const;
    const { memoryBytes: usedBytes } = usageOfGroup(await Promise.all([read(usage), read('memory.stat')]));
    if (usedBytes !== undefined) return { limitBytes, usedBytes };
  }
  return undefined;
}

/** Measures the memory of each unit that has processes on this machine. */
async function measureUnits(driver: Driver, units: readonly Unit[]): Promise<[Unit, UnitMemory][]> {
  const listed = await driver.listProcesses(units);
  const local = units.map((unit, at) => ({ unit, pids: listed[at] ?? [] })).filter(({ pids }) => pids.length > 0);
  const usages = await driver.measure(local.map(({ unit }) => unit));
  return Promise.all(
    local.map(async ({ pids, unit }, at): Promise<[Unit, UnitMemory]> => {
      const sizes = await Promise.all(
        pids.map(async (pid) => memoryOfProcess(await readKernelFile(`/proc/${pid}/status`))),
      );
      // Without the cgroup controller, only the processes have a size.
      const bytes = usages[at]?.memoryBytes ?? sizes.reduce((sum, size) => sum + size, 0);
      return [unit, { pids, bytes, largestProcessBytes: sizes.reduce((max, size) => Math.max(max, size), 0) }];
    }),
  );
}

/** Sets the `oom_score_adj` of a process, unless its current score is negative. */
async function setScore(pid: number, score: number): Promise<void> {
  const file = `/proc/${pid}/oom_score_adj`;
  const current = Number(await readKernelFile(file));
  // Only root of the machine can have set a negative one, as in an existing unit of systemd.
  if (current >= 0 && current !== score) await writeKernelFile(file, String(score));
}
