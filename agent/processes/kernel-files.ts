// Reads the kernel's files about usage, for the machine and for drivers.
// Guarantees: never rejects; what can't be read is absent. Reads in slices, so that the agent's own work continues.
import { readdirSync, readFileSync } from 'node:fs';
import { groupFiles, usageOfGroup } from '#plan/explain/usage/files.ts';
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

/** Returns the names in a directory below /proc or /sys. */
export async function listKernelDirectory(path: string): Promise<string[]> {
  return (await inSlice(() => readdirSync(path))) ?? [];
}

/** Lists all processes of this machine. */
export async function kernelProcesses(): Promise<KernelProcess[]> {
  const pids = (await listKernelDirectory('/proc')).map(Number).filter(Number.isInteger);
  return (await Promise.all(pids.map((pid) => inSlice(() => kernelProcess(pid))))).filter((one) => one !== undefined);
}

/** Returns the usage of the control group of a process; empty unless `name` is in the group's path. */
export async function usageOfCgroup(pid: number, name: string): Promise<Usage> {
  const paths = groupFiles(await readKernelFile(`/proc/${pid}/cgroup`), name);
  const texts = await Promise.all(
    paths.map(async (path) => [path, await readKernelFile(`/sys/fs/cgroup/${path}`)] as const),
  );
  return usageOfGroup(texts);
}
