// Limits CPU and memory with cgroups, version 1 or 2.
// Guarantees: if requested limits can't be set, the process does not start. All processes of a group can be found and
// stopped. No process stays in the cgroup of the agent's unit, if the agent may move it.
import { type ChildProcess, spawn, type SpawnOptions } from 'node:child_process';
import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import type { Writable } from 'node:stream';
import { advise } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { nextStep } from '#model/explain/advice.ts';
import { inheritableDescriptors } from '#platform/system/procfs.ts';

/** Of a process together with its descendants; absent: no limit. */
export interface Limits {
  cpuMillicores?: number;
  memoryBytes?: number;
}

const parent = 'photoncloud';
const periodUs = 100_000;
/** The kernel rejects a quota below 1 ms. */
const minQuotaUs = 1_000;
const quotaUs = (millicores: number): number => Math.max(minQuotaUs, (millicores * periodUs) / 1_000);

type Layout = { version: 2; root: string } | { version: 1; cpu: string | undefined; memory: string | undefined };

type Controller = 'cpu' | 'memory';

function controllersOf({ cpuMillicores, memoryBytes }: Limits): Controller[] {
  return [
    ...(cpuMillicores === undefined ? [] : ['cpu' as const]),
    ...(memoryBytes === undefined ? [] : ['memory' as const]),
  ];
}

const isFrozen = (group: string): boolean => readOrEmpty(join(group, 'cgroup.freeze')).trim() === '1';

type Descriptor = 'ignore' | 'pipe' | number;

let inherited: { descriptors: number[]; nothing: number } | undefined;

/**
 * Replaces the descriptors that the agent has inherited with /dev/null: Node.js passes them on, and cannot close them
 * in a child.
 */
function withoutInherited(stdio: readonly Descriptor[]): Descriptor[] {
  const { descriptors, nothing } = (inherited ??= {
    descriptors: inheritableDescriptors(),
    nothing: openSync('/dev/null', 'r'),
  });
  const length = Math.max(stdio.length - 1, ...descriptors) + 1;
  return Array.from({ length }, (_, at) => stdio[at] ?? (descriptors.includes(at) ? nothing : 'ignore'));
}

/**
 * Starts a program that is in the cgroups from its first instruction. `groups`: their `cgroup.procs` files. A shell
 * waits on a pipe until its pid is in all groups, then executes the program. If that move fails, it exits with 126.
 */
export function spawnIn(
  groups: readonly string[],
  [file, ...args]: readonly [string, ...string[]],
  { stdio, ...options }: Omit<SpawnOptions, 'stdio'> & { stdio: readonly Descriptor[] },
): ChildProcess {
  if (groups.length === 0) return spawn(file, args, { ...options, stdio: withoutInherited(stdio) });
  const gateFd = stdio.length;
  const waitThenExec = `read -r _ <&${gateFd} || exit 126; exec "$@" ${gateFd}<&-`;
  const child = spawn('/bin/sh', ['-c', waitThenExec, 'sh', file, ...args], {
    ...options,
    stdio: withoutInherited([...stdio, 'pipe']),
  });
  if (child.pid === undefined) return child;
  const gatePipe = child.stdio[gateFd] as Writable;
  gatePipe.on('error', () => undefined);
  try {
    for (const group of groups) writeFileSync(group, String(child.pid));
    gatePipe.end('\n', () => gatePipe.destroy());
  } catch {
    gatePipe.destroy();
  }
  return child;
}

/** The control groups that limit this agent's processes. */
export class Cgroups {
  readonly #root: string;
  readonly #layout: Layout | undefined;
  /** The hierarchy of version 2, which machines with controllers of version 1 have too. */
  readonly #unified: string;

  constructor(root = '/sys/fs/cgroup') {
    this.#root = root;
    this.#layout = layoutOf(root);
    this.#unified = this.#layout?.version === 2 ? root : join(root, 'unified');
  }

  /** Creates the group with its limits. Returns its `cgroup.procs` files, for `spawnIn`. */
  prepare(name: string, limits: Limits): string[] {
    this.requireControllers(name, limits);
    // The order matters: in each hierarchy, the last group that a process enters is its own.
    return [...this.#groupsOutsideUnit(), ...this.#createLimitedGroups(name, limits)].map((group) =>
      join(group, 'cgroup.procs'),
    );
  }

  /** Throws `process_failed` if this machine lacks the controller for one of the limits. */
  requireControllers(name: string, limits: Limits): void {
    const missing = controllersOf(limits).filter((controller) => this.#rootOf(controller) === undefined);
    if (missing.length === 0) return;
    const problem = `this machine lacks the cgroup controller ${missing.join(' and ')}`;
    throw new PhotonError('process_failed', `could not set the resource limits of ${name}: ${problem}`, {
      next: advise`${nextStep('limits_off')}; or remove resources from the service`,
    });
  }

  /** Returns the hierarchy that has this controller. */
  #rootOf(controller: Controller): string | undefined {
    const layout = this.#layout;
    if (layout?.version !== 2) return layout?.[controller];
    return readOrEmpty(join(layout.root, 'cgroup.controllers')).split(/\s+/).includes(controller)
      ? layout.root
      : undefined;
  }

  /**
   * Creates and returns a shared cgroup in each hierarchy where the agent is in its systemd service. Apps go there, so
   * that the limits and the end of that service do not affect them. Skips a group that is not writable, and a frozen
   * one, in which the successor of a hung proxy would hang too.
   */
  #groupsOutsideUnit(): string[] {
    return readOrEmpty('/proc/self/cgroup')
      .split('\n')
      .flatMap((line) => {
        const controllers = /^\d+:(?:name=)?([^:]*):.*\/photoncloud-agent\.service$/.exec(line)?.[1];
        if (controllers === undefined) return [];
        const group = join(controllers === '' ? this.#unified : join(this.#root, controllers), parent, 'shared');
        if ([group, dirname(group)].some(isFrozen)) return [];
        try {
          mkdirSync(group, { recursive: true });
          accessSync(join(group, 'cgroup.procs'), constants.W_OK);
          return [group];
        } catch {
          return [];
        }
      });
  }

  /** Creates the cgroups that enforce the limits of a process, and returns their paths. Returns none without limits. */
  #createLimitedGroups(name: string, limits: Limits): string[] {
    if (limits.cpuMillicores === undefined && limits.memoryBytes === undefined) return [];
    const parents = this.#createParents(limits);
    if (typeof parents === 'string') {
      throw new PhotonError('process_failed', `could not set the resource limits of ${name}: ${parents}`, {
        next: 'Give the agent write access to the cgroup controllers cpu and memory, or remove resources from the service',
      });
    }
    try {
      const groups = new Set<string>();
      for (const [controller, directory] of Object.entries(parents)) {
        const group = join(directory, name);
        mkdirSync(group, { recursive: true });
        this.#writeLimit(group, controller, limits);
        groups.add(group);
      }
      return [...groups];
    } catch (error) {
      throw new PhotonError(
        'process_failed',
        `could not set the resource limits of ${name}: ${(error as Error).message}`,
        {
          cause: error,
        },
      );
    }
  }

  /** Writes the CPU or the memory limit of a cgroup, for cgroup v1 or v2. A memory limit allows no swap. */
  #writeLimit(group: string, controller: string, limits: Limits): void {
    const { cpuMillicores, memoryBytes } = limits;
    const v2 = this.#layout?.version === 2;
    if (controller === 'cpu' && cpuMillicores !== undefined) {
      if (v2) writeFileSync(join(group, 'cpu.max'), `${quotaUs(cpuMillicores)} ${periodUs}`);
      else {
        writeFileSync(join(group, 'cpu.cfs_period_us'), String(periodUs));
        writeFileSync(join(group, 'cpu.cfs_quota_us'), String(quotaUs(cpuMillicores)));
      }
    }
    if (controller !== 'memory' || memoryBytes === undefined) return;
    if (v2) {
      writeFileSync(join(group, 'memory.max'), String(memoryBytes));
      writeIfThere(join(group, 'memory.swap.max'), '0');
    } else {
      const swap = join(group, 'memory.memsw.limit_in_bytes');
      // The kernel rejects a memory limit above the limit of memory plus swap: first remove the second one.
      if (existsSync(swap)) writeFileSync(swap, '-1');
      writeFileSync(join(group, 'memory.limit_in_bytes'), String(memoryBytes));
      writeIfThere(swap, String(memoryBytes));
    }
  }

  /**
   * Creates the parent directory of groups for each required controller. Returns them by controller, or an error text.
   */
  #createParents(limits: Limits): Record<string, string> | string {
    const isV2 = this.#layout?.version === 2;
    const found: Record<string, string> = {};
    for (const controller of controllersOf(limits)) {
      const root = this.#rootOf(controller) ?? this.#root;
      const directory = join(root, parent);
      try {
        mkdirSync(directory, { recursive: true });
        if (isV2) for (const place of [root, directory]) enableController(place, controller);
      } catch (error) {
        return `${directory}: ${(error as Error).message}`;
      }
      found[controller] = directory;
    }
    return found;
  }

  #existingGroups(name: string): string[] {
    const layout = this.#layout;
    const roots = layout?.version === 1 ? [layout.cpu, layout.memory] : [layout?.root];
    return roots
      .flatMap((root) => (root === undefined ? [] : [join(root, parent, name)]))
      .filter((group) => existsSync(group));
  }

  /** Returns the `cgroup.procs` files of an existing group, for more processes. */
  entrances(name: string): string[] {
    return this.#existingGroups(name).map((group) => join(group, 'cgroup.procs'));
  }

  /** Returns the pids in the group. */
  members(name: string): number[] {
    return membersOf(this.#existingGroups(name));
  }

  /** Counts the processes of the group that the kernel has killed because memory was exhausted. */
  oomKills(name: string): number {
    return oomKillsIn(this.#existingGroups(name));
  }

  /** Removes the group, unless it still has processes. */
  remove(name: string): void {
    for (const group of this.#existingGroups(name)) {
      try {
        rmdirSync(group);
      } catch {
        // The group is still busy. An empty group is harmless, and the next start uses it again.
      }
    }
  }
}

/** Returns the pids in the directories of a group. */
export function membersOf(groups: readonly string[]): number[] {
  return [...new Set(groups.flatMap((group) => readOrEmpty(join(group, 'cgroup.procs')).match(/\d+/g) ?? []))].map(
    Number,
  );
}

/** Counts the processes that the kernel has killed for lack of memory, from the directories of a group. */
export function oomKillsIn(groups: readonly string[]): number {
  const files = groups.flatMap((group) => ['memory.events', 'memory.oom_control'].map((file) => join(group, file)));
  return Math.max(0, ...files.map((file) => Number(/^oom_kill (\d+)$/m.exec(readOrEmpty(file))?.[1] ?? 0)));
}

function enableController(directory: string, controller: string): void {
  const control = join(directory, 'cgroup.subtree_control');
  if (!readFileSync(control, 'utf8').split(/\s+/).includes(controller)) writeFileSync(control, `+${controller}`);
}

/** Reads a file; empty if it does not exist, or disappears during the read. */
export function readOrEmpty(path: string): string {
  return unlessThrown(() => readFileSync(path, 'utf8')) ?? '';
}

function writeIfThere(path: string, value: string): void {
  if (existsSync(path)) writeFileSync(path, value);
}

/**
 * Detects the version of the cgroup file system, and for v1 the directories of its controllers; undefined without one.
 */
function layoutOf(root: string): Layout | undefined {
  if (existsSync(join(root, 'cgroup.controllers'))) return { version: 2, root };
  if (!existsSync(root)) return undefined;
  // `cpu` may be a link to `cpu,cpuacct`, or only the latter exists.
  const names = readdirSync(root);
  const groupOf = (controller: string): string | undefined => {
    const name =
      names.find((entry) => entry === controller) ?? names.find((entry) => entry.split(',').includes(controller));
    const directory = name === undefined ? undefined : join(root, name);
    return directory !== undefined && existsSync(join(directory, 'cgroup.procs')) ? directory : undefined;
  };
  const cpu = groupOf('cpu');
  const memory = groupOf('memory');
  return cpu === undefined && memory === undefined ? undefined : { version: 1, cpu, memory };
}
