// Finds what an engine can't do with a container, from Docker's response to `GET /info`.
import { resolveRun } from '#model/apps/run.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import type { Service } from '#model/core/generated.ts';
import { idRemapOf } from '#plan/volumes/id-remap.ts';

/** A part of that answer. */
export interface EngineInfo {
  MemoryLimit?: boolean;
  CpuCfsQuota?: boolean;
  PidsLimit?: boolean;
  CPUSet?: boolean;
  SecurityOptions?: string[];
  DockerRootDir?: string;
}

/** Returns the limits that the engine's machine can't enforce, because it lacks their cgroup controller. */
export function missingLimits({
  MemoryLimit: memory,
  CpuCfsQuota: cpu,
  PidsLimit: processes,
  CPUSet: cpuset,
}: EngineInfo): string[] {
  const known = { memory, CPU: cpu, processes, cpuset };
  return Object.entries(known).flatMap(([name, enforced]) => (enforced === false ? [name] : []));
}

/** Returns those of the `missingLimits` that the containers of a service have. */
export function ignoredLimits(
  { resources, run }: Pick<Service, 'resources' | 'run'>,
  missing: readonly string[],
): string[] {
  if (missing.length === 0 || !run || !abilitiesOf(run).isContainer) return [];
  const limits: Record<string, unknown> = {
    memory: resources?.memory_bytes ?? run.memory_reservation_bytes,
    CPU: resources?.cpu_millicores ?? run.cpu_shares,
    processes: resolveRun(run).sandbox.pids_limit,
    cpuset: run.cpuset,
  };
  return missing.filter((name) => limits[name] !== undefined);
}

/**
 * Checks whether containers can read a file that the agent writes for them. With SELinux its label is not theirs, and
 * with remapped users the agent must know their ids.
 */
export function canReadPrivateFiles(info: EngineInfo): boolean {
  const has = (pattern: RegExp): boolean => info.SecurityOptions?.some((option) => pattern.test(option)) === true;
  return !has(/^name=selinux\b/) && (!has(/^name=userns\b/) || idRemapOf(info) !== undefined);
}

/**
 * Checks whether Docker filters system calls by its own profile. An operator's profile may be stricter than that of the
 * agent.
 */
export function hasUsualSeccomp({ SecurityOptions: options = [] }: EngineInfo): boolean {
  return options.some((option) => /^name=seccomp,profile=(default|builtin)$/.test(option));
}
