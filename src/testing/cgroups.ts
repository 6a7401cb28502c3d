// Cgroups of tests: a name at the top of each hierarchy, with everything below it. Works with cgroup v1 and v2.
// They identify processes that have neither an owner in their environment nor a living parent, such as those of
// containers.
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { killAll, waitFor } from './scratch.ts';

/** Mount points: one for each controller in cgroup v1, a single one in v2. */
function hierarchies(): string[] {
  const mounts = readFileSync('/proc/mounts', 'utf8').matchAll(/^\S+ (\/sys\/fs\/cgroup\S*) cgroup2? /gm);
  return [...new Set([...mounts].map(([, path = '']) => path))];
}

/**
 * By default, the kernel gives a whole cgroup as much processor time as a single program outside: on a machine that is
 * busy with other tests, apps would not respond for seconds. These are eight times the defaults of v1 and v2.
 */
const shares = { 'cpu.shares': '8192', 'cpu.weight': '800' };

/** Creates the cgroup in each hierarchy, and returns the directories. */
export function createCgroups(name: string): string[] {
  return hierarchies().map((top) => {
    const group = join(top, name);
    mkdirSync(group, { recursive: true });
    for (const [file, share] of Object.entries(shares))
      if (existsSync(join(group, file))) writeFileSync(join(group, file), share);
    // In v1, a new cpuset has no processors, and so accepts no process.
    for (const file of ['cpuset.cpus', 'cpuset.mems'])
      if (existsSync(join(top, file)) && existsSync(join(group, file)))
        writeFileSync(join(group, file), readFileSync(join(top, file)));
    return group;
  });
}

/** The result of `read`, or nothing if the cgroup was removed in the meantime. */
function ifPresent<T>(read: () => T[]): T[] {
  try {
    return read();
  } catch (error) {
    if (['ENOENT', 'ENODEV'].includes((error as NodeJS.ErrnoException).code ?? '')) return [];
    throw error;
  }
}

/** Children come before their parent. */
function treeOf(group: string): string[] {
  return ifPresent(() => {
    const children = readdirSync(group, { withFileTypes: true }).filter((entry) => entry.isDirectory());
    return [...children.flatMap((child) => treeOf(join(group, child.name))), group];
  });
}

/** Directories of the cgroup and of all below it, in all hierarchies; empty if it does not exist. */
export const cgroupsOf = (name: string): string[] => hierarchies().flatMap((top) => treeOf(join(top, name)));

/** Pids of all processes in the cgroup and below it. */
export function cgroupPids(name: string): number[] {
  const lines = cgroupsOf(name).flatMap((group) =>
    ifPresent(() => readFileSync(join(group, 'cgroup.procs'), 'utf8').split('\n')),
  );
  // A process of a foreign PID namespace is listed as 0.
  return [...new Set(lines.map(Number))].filter((pid) => pid > 0);
}

/** Kills all processes in the cgroup and below it, and removes it. */
export async function removeCgroups(name: string): Promise<void> {
  // In v1, a paused container does not even end by SIGKILL.
  for (const state of cgroupsOf(name).map((group) => join(group, 'freezer.state')))
    if (existsSync(state)) writeFileSync(state, 'THAWED');
  await killAll(() => Promise.resolve(cgroupPids(name)), `processes in the cgroup ${name}`);
  await waitFor(`the removal of the cgroup ${name}`, () => {
    for (const group of cgroupsOf(name)) rmdirSync(group);
    return true;
  });
}
