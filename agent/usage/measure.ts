// Measures the usage of containers, processes and the machine.
// Guarantees: never rejects; what can't be read is absent. Reads files of the kernel in slices, so that the agent's own work continues.
import { readdirSync, readFileSync } from 'node:fs';
import { stat, statfs } from 'node:fs/promises';
import { appProcessPrefix } from '#model/unit-names.ts';
import type { Driver, Unit } from '#plan/shared/unit.ts';
import { familyOf, groupFiles, trafficOf, usageOfFamily, usageOfGroup, usageOfMachine } from '#plan/usage/files.ts';
import type { DiskSpace, Usage } from '#plan/usage/usage.ts';
import { type KernelProcess, kernelProcess } from '#platform/system/procfs.ts';
import { Slices } from '#platform/time/time-slices.ts';
import type { DockerStats } from '#agent/drivers/docker/stats.ts';

export interface RunningUnit {
  driver: Driver;
  unit: Unit;
}

export interface Measure {
  /** In the order of the units. */
  units(units: readonly RunningUnit[]): Promise<Usage[]>;
  machine(): Promise<{ usage: Usage; disks: DiskSpace[] }>;
}

const slices = new Slices();

const read = (path: string): Promise<string | undefined> => inSlice(() => readFileSync(path, 'utf8'));
const list = async (path: string): Promise<string[]> => (await inSlice(() => readdirSync(path))) ?? [];

/** Undefined if it throws, as for a process that has ended. */
function inSlice<T>(work: () => T): Promise<T | undefined> {
  return slices.run(work).catch(() => undefined);
}

/** `docker`: absent if the driver is disabled. */
export function createMeasure(dataDir: string, docker: DockerStats | undefined): Measure {
  return {
    units: async (units) => {
      const processes = units.some(({ driver }) => driver === 'process') ? await allProcesses() : [];
      return Promise.all(units.map(({ driver, unit }) => (driver === 'process' ? ofProcess(unit, processes) : ofContainer(unit, docker))));
    },
    machine: async () => {
      const [usage, disks] = await Promise.all([ofMachine(), spaceOf([dataDir, docker?.directory()])]);
      return { usage, disks };
    },
  };
}

async function allProcesses(): Promise<KernelProcess[]> {
  const pids = (await list('/proc')).map(Number).filter(Number.isInteger);
  return (await Promise.all(pids.map((pid) => inSlice(() => kernelProcess(pid))))).filter((one) => one !== undefined);
}

async function ofGroup(pid: number, name: string): Promise<Usage> {
  const paths = groupFiles(await read(`/proc/${pid}/cgroup`), name);
  const texts = await Promise.all(paths.map(async (path) => [path, await read(`/sys/fs/cgroup/${path}`)] as const));
  return usageOfGroup(texts);
}

async function ofContainer({ id, pid }: Unit, docker: DockerStats | undefined): Promise<Usage> {
  // The name of the group has the container's id: a process of this machine with the same pid has another one.
  const usage = pid === undefined ? {} : await ofGroup(pid, id);
  if (Object.keys(usage).length === 0) return (await docker?.read(id)) ?? {};
  return { ...usage, ...trafficOf(await read(`/proc/${pid}/net/dev`)) };
}

/** A process has a group only if it has limits, and with version 1 only for the controllers of these limits. */
async function ofProcess({ id, labels }: Unit, processes: readonly KernelProcess[]): Promise<Usage> {
  const leader = processes.find(({ pid, startTime }) => id === `${pid}:${startTime}`);
  if (!leader) return {};
  const family = familyOf(processes, leader.pid).map(async ({ cpuS, pid }) => {
    const [status, io] = await Promise.all([read(`/proc/${pid}/status`), read(`/proc/${pid}/io`)]);
    return { cpuS, status, io };
  });
  return { ...usageOfFamily(await Promise.all(family)), ...(await ofGroup(leader.pid, `-${appProcessPrefix}${labels.instance}`)) };
}

async function ofMachine(): Promise<Usage> {
  const [stat, meminfo, net, diskstats] = await Promise.all(
    ['stat', 'meminfo', 'net/dev', 'diskstats'].map((name) => read(`/proc/${name}`)),
  );
  const disks = await list('/sys/block');
  const virtual = [...(await list('/sys/devices/virtual/block')), ...(await list('/sys/devices/virtual/net'))];
  return usageOfMachine({ stat, meminfo, net, diskstats, disks, virtual });
}

/** Of the file systems with these directories. */
export async function spaceOf(paths: readonly (string | undefined)[]): Promise<DiskSpace[]> {
  const found = new Map<number, DiskSpace>();
  for (const path of paths) {
    if (path === undefined) continue;
    try {
      const [{ dev }, { bavail, bfree, blocks, bsize }] = await Promise.all([stat(path), statfs(path)]);
      if (!found.has(dev)) found.set(dev, { path, used_bytes: (blocks - bfree) * bsize, free_bytes: bavail * bsize });
    } catch {
      // Its usage stays unknown.
    }
  }
  return [...found.values()];
}
