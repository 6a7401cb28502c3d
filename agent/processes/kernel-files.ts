// Reads the kernel's files about usage, for the machine and for drivers.
// Guarantees: never rejects; what can't be read is absent. Reads in slices, so that the agent's own work continues.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { groupDirectories, groupFiles, usageOfGroup } from '#plan/explain/usage/files.ts';
import type { Usage } from '#plan/explain/usage/usage.ts';
import { type KernelProcess, kernelProcess } from '#platform/system/procfs.ts';
import { Slices } from '#platform/time/time-slices.ts';

const slices = new Slices();

/** Runs `work` in a time slice; undefined if it throws, as for a process that has ended. */
function inSlice<T>(work: () => T): Promise<T | undefined> {
  return slices.run(work).catch(() => undefined);
}

/** Returns the text of a file below /proc or /sys. */
export function readKernelFile(path: string): Promise<string | undefined> {
  return inSlice(() => readFileSync(path, 'utf8'));
}

/** Writes a file below /proc, if it exists and this process may. */
export function writeKernelFile(path: string, text: string): Promise<void> {
  return inSlice(() => writeFileSync(path, text));
}

/** Returns the names in a directory below /proc or /sys. */
export async function listKernelDirectory(path: string): Promise<string[]> {
  return (await inSlice(() => readdirSync(path))) ?? [];
}

/** Lists all processes of this machine. */
export async function kernelProcesses(): Promise<KernelProcess[]> {
  const pids = (await listKernelDirectory('/proc')).map(Number).filter(Number.isInteger);
  return (await Promise.all(pids.map((pid) => inSlice(() => kernelProcess(pid))))).filter(
    (observed) => observed !== undefined,
  );
}

/** Returns the usage of the control group of a process; empty unless `name` is in the group's path. */
export async function usageOfCgroup(pid: number, name: string): Promise<Usage> {
  const paths = groupFiles(await readKernelFile(`/proc/${pid}/cgroup`), name);
  const texts = await Promise.all(
    paths.map(async (path) => [path, await readKernelFile(`/sys/fs/cgroup/${path}`)] as const),
  );
  return usageOfGroup(texts);
}

/** Lists the processes in the control group of a process, and below it; empty unless `name` is in the group's path. */
export async function processesOfCgroup(pid: number, name: string): Promise<number[]> {
  for (const directory of groupDirectories(await readKernelFile(`/proc/${pid}/cgroup`), name)) {
    const group = `/sys/fs/cgroup/${directory}`;
    const files = (await inSlice(() => readdirSync(group, { recursive: true, encoding: 'utf8' }))) ?? [];
    const lists = files.filter((file) => file.endsWith('cgroup.procs'));
    const texts = await Promise.all(lists.map((file) => readKernelFile(`${group}/${file}`)));
    const pids = (texts.join().match(/\d+/g) ?? []).map(Number);
    if (pids.length > 0) return pids;
  }
  return [];
}
