// Measures the usage of the machine, and asks the drivers for that of their units.
// Guarantees: never rejects; what can't be read is absent.
import { stat, statfs } from 'node:fs/promises';
import type { DriverName } from '#model/core/generated.ts';
import type { Driver } from '#agent/core/driver.ts';
import { isFull } from '#plan/volumes/disk-space.ts';
import type { DiskSpace, UnusableDisk } from '#plan/core/node/snapshot.ts';
import type { Unit } from '#plan/core/unit.ts';
import { usageOfMachine } from '#plan/explain/usage/files.ts';
import type { Usage } from '#plan/explain/usage/usage.ts';
import { listKernelDirectory as list, readKernelFile as read } from '#agent/processes/kernel-files.ts';
import { isReadOnly } from '#agent/volumes/low-disks.ts';

/** A unit, and the driver that measures it. */
export interface RunningUnit {
  driver: DriverName;
  unit: Unit;
}

/** Reads counters once. `UsageMeter` computes rates from them. */
export interface Measure {
  /** Measures the units, in their order. */
  units(units: readonly RunningUnit[]): Promise<Usage[]>;
  machine(): Promise<{ usage: Usage; disks: DiskSpace[] }>;
}

/** Reports the disks with `dataDir`, and with the drivers' storage. */
export function createMeasure(dataDir: string, drivers: readonly Driver[]): Measure {
  return {
    units: async (units) => {
      const measured = drivers.map(async (driver) => {
        const own = units.filter((unit) => unit.driver === driver.engine?.driver);
        const usages = await driver.measure(own.map(({ unit }) => unit));
        return own.map((unit, at) => [unit, usages[at]] as const);
      });
      const usages = new Map((await Promise.all(measured)).flat());
      return units.map((unit) => usages.get(unit) ?? {});
    },
    machine: async () => {
      const [usage, disks] = await Promise.all([measureMachine(), spaceOf([dataDir, ...storageOf(drivers)])]);
      return { usage, disks };
    },
  };
}

/** Returns the disk with the node's images; undefined if it is on another machine, or not known yet. */
export async function engineDiskOf(drivers: readonly Driver[]): Promise<DiskSpace | undefined> {
  return (await spaceOf(drivers.flatMap((driver) => driver.storageDirectories?.().images ?? [])))[0];
}

/** Returns the disks of `dataDir` and of the drivers' storage that are full or read-only. */
export async function unusableDisksOf(dataDir: string, drivers: readonly Driver[]): Promise<UnusableDisk[]> {
  const found: UnusableDisk[] = [];
  for (const path of [dataDir, ...storageOf(drivers)]) {
    if (await isReadOnly(path)) found.push({ path, problem: 'read_only' });
    else if (await statfs(path).then(isFull, () => false)) found.push({ path, problem: 'full' });
  }
  return found;
}

/** Returns the directories with the drivers' volumes and images. */
export function storageOf(drivers: readonly Driver[]): string[] {
  const all = drivers.map((driver) => driver.storageDirectories?.() ?? {});
  return [...new Set(all.flatMap(({ images, volumes }) => [volumes, images]))].filter((path) => path !== undefined);
}

async function measureMachine(): Promise<Usage> {
  const [stat, meminfo, net, diskstats] = await Promise.all(
    ['stat', 'meminfo', 'net/dev', 'diskstats'].map((name) => read(`/proc/${name}`)),
  );
  const disks = await list('/sys/block');
  const virtual = [...(await list('/sys/devices/virtual/block')), ...(await list('/sys/devices/virtual/net'))];
  return usageOfMachine({ stat, meminfo, net, diskstats, disks, virtual });
}

/** Returns the used and free space of the file systems with these directories. */
async function spaceOf(paths: readonly string[]): Promise<DiskSpace[]> {
  const found = new Map<number, DiskSpace>();
  for (const path of paths) {
    try {
      const [{ dev }, { bavail, bfree, blocks, bsize }] = await Promise.all([stat(path), statfs(path)]);
      if (!found.has(dev)) found.set(dev, { path, used_bytes: (blocks - bfree) * bsize, free_bytes: bavail * bsize });
    } catch {
      // Its usage stays unknown.
    }
  }
  return [...found.values()];
}
