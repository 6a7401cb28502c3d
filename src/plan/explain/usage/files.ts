// Reads usage from the texts of files in /proc and /sys/fs/cgroup, version 1 or 2, and from Docker's answers. Pure.
// Guarantees: what a missing file would have stated is absent. Memory has no cache that the kernel can drop.
import type { MachineMemory } from '#plan/apps/instances/memory.ts';
import type { Usage } from './usage.ts';

type Text = string | undefined;

const ticksPerS = 100;
const sectorBytes = 512;

/** Files with the usage of a cgroup, by the controller that has them. Version 2 has one hierarchy, without a name. */
const files: Readonly<Record<string, readonly string[]>> = {
  '': ['cpu.stat', 'memory.current', 'memory.stat', 'io.stat'],
  cpuacct: ['cpuacct.usage'],
  memory: ['memory.usage_in_bytes', 'memory.stat'],
  blkio: ['blkio.throttle.io_service_bytes_recursive'],
};

/**
 * Returns the counter files of the cgroup with this name, below /sys/fs/cgroup. `text`: /proc/PID/cgroup of a process
 * in it, or in a group below it. None if the process is not in such a group.
 */
export function groupFiles(text: Text, name: string): string[] {
  return groupsNamed(text, name).flatMap(({ controllers, directory }) =>
    controllers.flatMap((controller) => files[controller] ?? []).map((file) => `${directory}/${file}`),
  );
}

/** Returns the directories that may list the processes of that cgroup. A hybrid system has version 2 in `unified`. */
export function groupDirectories(text: Text, name: string): string[] {
  return groupsNamed(text, name).flatMap(({ controllers, directory }) => {
    if (controllers.includes('')) return [directory, `unified/${directory}`];
    return controllers.includes('memory') || controllers.includes('pids') ? [directory] : [];
  });
}

/** Returns the files that may freeze that cgroup, that of version 1 first. */
export function freezerFiles(text: Text, name: string): string[] {
  const groups = groupsNamed(text, name);
  const directoriesOf = (controller: string): string[] =>
    groups.flatMap(({ controllers, directory }) => (controllers.includes(controller) ? directory : []));
  return [
    ...directoriesOf('freezer').map((directory) => `${directory}/freezer.state`),
    ...directoriesOf('').flatMap((directory) => [`${directory}/cgroup.freeze`, `unified/${directory}/cgroup.freeze`]),
  ];
}

/**
 * Finds in the `text` of /proc/PID/cgroup each hierarchy with a path segment that contains `name`. Returns its
 * controllers, and its directory below /sys/fs/cgroup up to that segment.
 */
function groupsNamed(text: Text, name: string): { controllers: string[]; directory: string }[] {
  return (text ?? '').split('\n').flatMap((line) => {
    const [, controllers = '', path = ''] = /^\d+:([^:]*):\/(.*)$/.exec(line) ?? [];
    const parts = path.split('/');
    const depth = parts.findIndex((part) => part.includes(name)) + 1;
    const directory = [...(controllers === '' ? [] : [controllers]), ...parts.slice(0, depth)].join('/');
    return depth === 0 ? [] : [{ controllers: controllers.split(','), directory }];
  });
}

/**
 * Reads a cgroup's counters from its files (`found`). A hybrid system has files of cgroup v1, and paths of both
 * versions.
 */
export function usageOfGroup(found: readonly (readonly [path: string, text: Text])[]): Usage {
  const readable = found.filter(([, text]) => text !== undefined);
  const texts: Record<string, Text> = Object.fromEntries(
    readable.map(([path, text]) => [path.slice(path.lastIndexOf('/') + 1), text]),
  );
  const memory = integer(texts['memory.current'] ?? texts['memory.usage_in_bytes']);
  const disk = texts['io.stat'] ?? texts['blkio.throttle.io_service_bytes_recursive'];
  return withoutUnknown({
    cpuS:
      texts['cpu.stat'] === undefined
        ? integer(texts['cpuacct.usage']) / 1e9
        : field(texts['cpu.stat'], 'usage_usec') / 1e6,
    memoryBytes: Math.max(0, memory - cacheOf(texts['memory.stat'])),
    readBytes: sumOf(disk, /(?: read |\brbytes=)(\d+)/gi),
    writtenBytes: sumOf(disk, /(?: write |\bwbytes=)(\d+)/gi),
  });
}

/**
 * Returns the bytes of reclaimable cache in `memory.stat`. In cgroup v1, only the fields with `total_` include child
 * groups.
 */
function cacheOf(stat: Text): number {
  const [inactive, active, slab] = ['inactive_file', 'active_file', 'slab_reclaimable'].map((name) => {
    const total = field(stat, `total_${name}`);
    return Number.isNaN(total) ? field(stat, name) : total;
  }) as [number, number, number];
  return inactive + active + (slab || 0);
}

/** The parts of Docker's answer to `GET /containers/ID/stats` that have the usage. */
export interface EngineStats {
  cpu_stats?: { cpu_usage?: { total_usage?: number } };
  memory_stats?: { usage?: number; stats?: object };
  blkio_stats?: { io_service_bytes_recursive?: readonly { op: string; value: number }[] | null };
  networks?: Readonly<Record<string, { rx_bytes: number; tx_bytes: number }>>;
}

/**
 * Returns the counters of a container, from Docker's `stats`. It converts them to the texts of cgroup files, to share
 * their parser.
 */
export function usageOfStats({
  blkio_stats: disk,
  cpu_stats: cpu,
  memory_stats: memory,
  networks,
}: EngineStats): Usage {
  const lines = (rows: readonly (readonly unknown[])[] | undefined): Text =>
    rows?.map((row) => row.join(' ')).join('\n');
  const traffic = Object.values(networks ?? {});
  return {
    ...usageOfGroup([
      ['cpuacct.usage', cpu?.cpu_usage?.total_usage?.toString()],
      ['memory.current', memory?.usage?.toString()],
      ['memory.stat', lines(Object.entries(memory?.stats ?? {}))],
      ['io.stat', lines(disk?.io_service_bytes_recursive?.map(({ op, value }) => ['disk', op, value]))],
    ]),
    ...withoutUnknown({
      receivedBytes: total(traffic.map(({ rx_bytes: bytes }) => bytes)),
      sentBytes: total(traffic.map(({ tx_bytes: bytes }) => bytes)),
    }),
  };
}

/** Returns the bytes that a network namespace received and sent. `text`: /proc/PID/net/dev of a process in it. */
export function networkUsageOf(text: Text, isCounted = (name: string): boolean => name !== 'lo'): Usage {
  // Captures the name of the interface, the received bytes and the sent bytes.
  const rows = [...(text ?? '').matchAll(/^ *(\S+): *(\d+)(?: +\d+){7} +(\d+)/gm)].filter(([, name = '']) =>
    isCounted(name),
  );
  return withoutUnknown({
    receivedBytes: total(rows.map((row) => Number(row[2]))),
    sentBytes: total(rows.map((row) => Number(row[3]))),
  });
}

interface Relative {
  pid: number;
  parent: number;
  session: number;
}

/** Returns the processes of a session, and their descendants. */
export function processesOfSession<P extends Relative>(all: readonly P[], session: number): P[] {
  const children = Map.groupBy(all, ({ parent }) => parent);
  const family = new Set(all.filter((candidate) => candidate.session === session));
  for (const member of family) for (const child of children.get(member.pid) ?? []) family.add(child);
  return [...family];
}

/**
 * Sums up the usage of related processes. `cpuS` and `io` (/proc/PID/io) include children that have ended. `status`:
 * /proc/PID/status. Memory that processes share is counted once: most likely all of them share the same.
 */
export function usageOfFamily(family: readonly { cpuS: number; status: Text; io: Text }[]): Usage {
  const memory = (name: string): number[] => family.map(({ status }) => (field(status, name) || 0) * 1024);
  return withoutUnknown({
    cpuS: total(family.map(({ cpuS }) => cpuS)),
    memoryBytes: total(memory('RssAnon')) + memory('RssShmem').reduce((max, bytes) => Math.max(max, bytes), 0),
    readBytes: total(family.map(({ io }) => field(io, 'read_bytes'))),
    writtenBytes: total(family.map(({ io }) => field(io, 'write_bytes'))),
  });
}

/** The texts from which a machine's usage is read. */
export interface MachineFiles {
  /** Files in /proc. */
  stat: Text;
  meminfo: Text;
  net: Text;
  diskstats: Text;
  /** Names of disks, without partitions. */
  disks: readonly string[];
  /**
   * Names of disks and network interfaces without hardware. Their traffic is also that of others, and would count
   * twice.
   */
  virtual: readonly string[];
}

/** Returns the counters of a machine, without virtual disks and interfaces. */
export function usageOfMachine({ disks, diskstats, meminfo, net, stat, virtual }: MachineFiles): Usage {
  const [user, nice, system, , , irq, softirq] = (/^cpu +(.*)/m.exec(stat ?? '')?.[1] ?? '').split(' ').map(Number);
  const isReal = (name: string): boolean => !virtual.includes(name);
  const traffic = networkUsageOf(net, isReal);
  // Captures the name of the disk, the sectors read and the sectors written.
  const rows = [...(diskstats ?? '').matchAll(/^ *\d+ +\d+ (\S+) \d+ \d+ (\d+) \d+ \d+ \d+ (\d+)/gm)].filter(
    ([, name = '']) => disks.includes(name) && isReal(name),
  );
  return {
    ...withoutUnknown({
      cpuS: total([user, nice, system, irq, softirq]) / ticksPerS,
      memoryBytes: (field(meminfo, 'MemTotal') - field(meminfo, 'MemAvailable')) * 1024,
      readBytes: total(rows.map((row) => Number(row[2]))) * sectorBytes,
      writtenBytes: total(rows.map((row) => Number(row[3]))) * sectorBytes,
    }),
    // In a system container, the only interface is a virtual one.
    ...(traffic.receivedBytes === undefined ? networkUsageOf(net, (name) => /^e(th|n)/.test(name)) : traffic),
  };
}

/** Returns the memory limit of a cgroup; undefined if it has none, which version 1 states as a huge number. */
export function limitOfGroup(text: Text): number | undefined {
  const bytes = integer(text);
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}

/**
 * Returns the total and available memory of a machine, including swap, and the number of OOM kills; undefined if
 * /proc/meminfo lacks a value. `group`: its topmost cgroup, if that has a limit.
 */
export function memoryOfMachine({
  group,
  meminfo,
  vmstat,
}: {
  meminfo: Text;
  vmstat: Text;
  group: { limitBytes: number; usedBytes: number } | undefined;
}): MachineMemory | undefined {
  const bytes = (name: string): number => field(meminfo, name) * 1024;
  const totalBytes = Math.min(bytes('MemTotal'), group?.limitBytes ?? Infinity) + bytes('SwapTotal');
  const inGroup = group ? Math.max(0, group.limitBytes - group.usedBytes) : Infinity;
  const availableBytes = Math.min(bytes('MemAvailable'), inGroup) + bytes('SwapFree');
  if (Number.isNaN(totalBytes + availableBytes)) return undefined;
  return { totalBytes, availableBytes, kills: field(vmstat, 'oom_kill') || 0 };
}

/** Returns the memory of a process, without that of files. `status`: /proc/PID/status. */
export function memoryOfProcess(status: Text): number {
  return (field(status, 'RssAnon') + field(status, 'RssShmem') || 0) * 1024;
}

/** Drops unknown values, which are NaN. */
function withoutUnknown(values: { [Name in keyof Usage]: number }): Usage {
  return Object.fromEntries(Object.entries(values).filter(([, value]) => Number.isFinite(value)));
}

function integer(text: Text): number {
  return Number.parseInt(text ?? '', 10);
}

function field(text: Text, name: string): number {
  return integer(new RegExp(`^${name}:?\\s+(\\d+)`, 'm').exec(text ?? '')?.[1]);
}

function sumOf(text: Text, pattern: RegExp): number {
  return text === undefined
    ? Number.NaN
    : [...text.matchAll(pattern)].reduce((sum, [, value]) => sum + Number(value), 0);
}

/** Sums up values; NaN if there is no value, or an unknown one. */
function total(values: readonly (number | undefined)[]): number {
  return values.length === 0 ? Number.NaN : values.reduce<number>((sum, value = Number.NaN) => sum + value, 0);
}
