// The usage of instances and nodes: processor time, memory, network and disks. Pure.
// Guarantees: an unknown value is absent, never zero.
import type { Resources } from '#model/core/generated.ts';
import type { DiskSpace } from '#plan/core/node/snapshot.ts';
import { resourceNames } from '#plan/placement/quotas.ts';

const counters = ['cpuS', 'receivedBytes', 'sentBytes', 'readBytes', 'writtenBytes'] as const;
type Counter = (typeof counters)[number];

/** Memory now, and counters since the start of an instance or of the machine. */
export type Usage = Partial<Record<Counter | 'memoryBytes', number>>;

/** The counters of one unit at one time. */
export interface Reading {
  /** Identifies the run of a container or process, whose counters begin at zero. */
  run: string;
  read: Usage;
  /** As `read`, but its counters never fall during a run. */
  usage: Usage;
}

/** A reading, with the instance that it belongs to. */
export interface InstanceReading extends Reading {
  service: string;
  instanceId: string;
  resources: Resources;
  /** The time since the start of its run. */
  ageMs?: number;
  /** It uses the network of another container, whose counters began before this run. */
  sharesNetwork?: boolean;
}

/** The usage of a node at one moment. */
export interface Sample {
  /** Monotonic time. */
  atMs: number;
  node: Reading;
  disks: readonly DiskSpace[];
  instances: ReadonlyMap<string, InstanceReading>;
}

/**
 * Adds a new measurement to the totals of a run of a container or process, so that they never fall. The raw counters of
 * a process fall if a child exits and its parent does not wait for it. A new run starts from its measurement.
 */
export function continueReading(before: Reading | undefined, run: string, measured: Usage): Reading {
  const usage = { ...measured };
  if (before?.run !== run) return { run, read: measured, usage };
  for (const name of counters) {
    const total = before.usage[name];
    const last = before.read[name];
    const now = measured[name];
    if (total !== undefined && last !== undefined && now !== undefined) usage[name] = total + Math.max(0, now - last);
  }
  return { run, read: measured, usage };
}

/** Each rate, with its counter and the factor between their units. */
const rates = {
  cpu_millicores: ['cpuS', 1000],
  network_received_bytes_per_s: ['receivedBytes', 1],
  network_sent_bytes_per_s: ['sentBytes', 1],
  disk_read_bytes_per_s: ['readBytes', 1],
  disk_written_bytes_per_s: ['writtenBytes', 1],
} as const satisfies Record<string, readonly [Counter, number]>;
type Rate = keyof typeof rates;

/** Memory now, and the average of the last seconds. */
export type Load = Partial<Record<Rate | 'memory_bytes', number>>;

export const rateNames = Object.keys(rates) as Rate[];
export const loadNames = [...rateNames, 'memory_bytes'] as const;

/** The usage of one instance between two samples. */
export interface InstanceLoad extends Load {
  service: string;
  instance_id: string;
  /** Its limits. */
  resources: Resources;
}

/** What an agent reports. */
export interface NodeLoad extends Load {
  /** The capacity of the machine. */
  resources: Resources;
  disks: readonly DiskSpace[];
  instances: readonly InstanceLoad[];
}

/** Computes the load between two readings. A rate is unknown unless both are of the same run. */
function loadBetween(before: Reading | undefined, after: Reading, elapsedMs: number): Load {
  const { memoryBytes } = after.usage;
  const load: Load = memoryBytes === undefined ? {} : { memory_bytes: memoryBytes };
  if (before?.run !== after.run || elapsedMs <= 0) return load;
  for (const name of rateNames) {
    const [counter, factor] = rates[name];
    const used = (after.usage[counter] ?? Number.NaN) - (before.usage[counter] ?? Number.NaN);
    if (used >= 0) load[name] = Math.round((used * factor * 1000) / elapsedMs);
  }
  return load;
}

/** Returns the rates between two samples, for the node and each instance of the later one. */
export function nodeLoadBetween(before: Sample, after: Sample, resources: Resources): NodeLoad {
  const elapsedMs = after.atMs - before.atMs;
  const instances = [...after.instances].map(([name, instance]) => ({
    service: instance.service,
    instance_id: instance.instanceId,
    resources: instance.resources,
    ...loadBetween(before.instances.get(name), instance, elapsedMs),
  }));
  return { ...loadBetween(before.node, after.node, elapsedMs), resources, disks: after.disks, instances };
}

/** Limits the rates of a run that has just begun, as its start time is not exact. */
export const minRunMs = 1000;

/** The usage of an instance while it ran. */
export interface RunLoad extends Load {
  service: string;
  /** The part of the time between two samples in which it ran, up to 1. */
  share: number;
}

/**
 * Returns the usage of each instance of the later sample; for a run that began after the earlier one, since its start.
 * Leaves out an instance that could not be measured, so that it lowers no average.
 */
export function runsBetween(before: Sample, after: Sample): RunLoad[] {
  const elapsedMs = after.atMs - before.atMs;
  return [...after.instances].flatMap(([name, instance]) => {
    const earlier = before.instances.get(name);
    const ageMs = Math.max(instance.ageMs ?? Infinity, minRunMs);
    // Twice the time: the agent may have seen the start only after the earlier sample.
    const isNew = earlier?.run !== instance.run && ageMs < 2 * elapsedMs;
    // Counters begin at zero, except those of a network that is shared with an older container.
    const network = instance.sharesNetwork ? {} : { receivedBytes: 0, sentBytes: 0 };
    const zeroReading = { ...instance, usage: { cpuS: 0, readBytes: 0, writtenBytes: 0, ...network } };
    const load = isNew ? loadBetween(zeroReading, instance, ageMs) : loadBetween(earlier, instance, elapsedMs);
    const isMeasured = (instance.usage.cpuS === undefined ? load.memory_bytes : load.cpu_millicores) !== undefined;
    return isMeasured
      ? [{ ...load, service: instance.service, share: isNew ? Math.min(1, ageMs / elapsedMs) : 1 }]
      : [];
  });
}

type Fields = Readonly<Record<string, unknown>>;

const isName = (value: unknown): value is string => typeof value === 'string' && /^[a-z0-9-]{1,63}$/.test(value);

/**
 * Parses the load from an agent, which may have sent anything: drops values of a wrong type, and names that no record
 * can have.
 */
export function parseNodeLoad(answer: Fields): NodeLoad {
  return {
    ...amountsIn(answer, loadNames),
    resources: amountsIn(answer['resources'], resourceNames),
    disks: listIn(answer['disks']).flatMap((disk) => {
      const { used_bytes, free_bytes } = amountsIn(disk, ['used_bytes', 'free_bytes']);
      const { path } = disk;
      return typeof path === 'string' && used_bytes !== undefined && free_bytes !== undefined
        ? [{ path, used_bytes, free_bytes }]
        : [];
    }),
    instances: listIn(answer['instances']).flatMap((instance) => {
      const { instance_id, service } = instance;
      if (!isName(instance_id) || !isName(service)) return [];
      return [
        {
          service,
          instance_id,
          resources: amountsIn(instance['resources'], resourceNames),
          ...amountsIn(instance, loadNames),
        },
      ];
    }),
  };
}

function listIn(value: unknown): Fields[] {
  return Array.isArray(value) ? value.filter((value) => typeof value === 'object' && value !== null) : [];
}

/** Picks the named fields that are finite, non-negative numbers from an untrusted value. */
export function amountsIn<Name extends string>(value: unknown, names: readonly Name[]): Partial<Record<Name, number>> {
  const fields = (value ?? {}) as Fields;
  const known = names.filter((name) => Number.isFinite(fields[name]) && (fields[name] as number) >= 0);
  return Object.fromEntries(known.map((name) => [name, fields[name]])) as Partial<Record<Name, number>>;
}
