// What an engine can't do with a container, from Docker's answer to `GET /info`.

/** A part of that answer. */
export interface EngineInfo {
  MemoryLimit?: boolean;
  CpuCfsQuota?: boolean;
  PidsLimit?: boolean;
  SecurityOptions?: string[];
}

/** Docker accepts these limits and ignores them. */
export function missingLimits({ MemoryLimit: memory, CpuCfsQuota: cpu, PidsLimit: processes }: EngineInfo): string[] {
  const known = { memory, CPU: cpu, processes };
  return Object.entries(known).flatMap(([name, enforced]) => (enforced === false ? [name] : []));
}

/** Whether containers can read a file in a private directory, whose label is not theirs. */
export function canReadPrivateFiles({ SecurityOptions: options = [] }: EngineInfo): boolean {
  return !options.some((option) => /^name=(selinux|userns)\b/.test(option));
}

/** Whether Docker filters system calls by its own profile. An operator's profile may be stricter than that of the agent. */
export function hasUsualSeccomp({ SecurityOptions: options = [] }: EngineInfo): boolean {
  return options.some((option) => /^name=seccomp,profile=(default|builtin)$/.test(option));
}
