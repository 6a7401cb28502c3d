// Prometheus metrics: the usage of instances and of the node's disks.
// Guarantees: a scrape gets a measurement of the last seconds. Series of instances that are gone disappear, and unknown
// values have none.
import { Counter, Gauge, type Registry } from 'prom-client';
import type { InstanceReading, Sample } from '#plan/explain/usage/usage.ts';
import type { DiskSpace } from '#plan/core/node/snapshot.ts';

/** The part of Counter and Gauge that is used here. */
interface Metric {
  reset(): void;
  inc(labels: Readonly<Record<string, string>>, value: number): void;
}

type Series = readonly [labels: Record<string, string>, value: number | undefined];

/** Returns the definition of a metric that takes its values from the current sample at each scrape. */
function metric(
  sample: () => Promise<Sample>,
  [name, help]: [string, string],
  labelNames: string[],
  seriesOf: (all: Sample) => Series[],
) {
  return {
    name,
    help,
    labelNames,
    registers: [],
    async collect(this: Metric): Promise<void> {
      const all = seriesOf(await sample());
      this.reset();
      for (const [labels, value] of all) if (value !== undefined) this.inc(labels, value);
    },
  };
}

/** Registers the metrics of the usage of the instances and of the node's disks. */
export function createUsageMetrics(registry: Registry, sample: () => Promise<Sample>): void {
  // Not `instance`: Prometheus sets this label to the address of the agent.
  const instanceMetric = (name: string, help: string, valueOf: (instance: InstanceReading) => number | undefined) =>
    metric(sample, [`photoncloud_instance_${name}`, help], ['service', 'instance_id'], ({ instances }) =>
      [...instances.values()].map((instance) => [
        { service: instance.service, instance_id: instance.instanceId },
        valueOf(instance),
      ]),
    );
  const diskMetric = (name: string, help: string, valueOf: (disk: DiskSpace) => number) =>
    metric(sample, [`photoncloud_node_disk_${name}`, help], ['path'], ({ disks }) =>
      disks.map((disk) => [{ path: disk.path }, valueOf(disk)]),
    );
  const counters = [
    instanceMetric(
      'cpu_seconds_total',
      'Seconds of processor time that an instance has used.',
      ({ usage }) => usage.cpuS,
    ),
    instanceMetric(
      'network_received_bytes_total',
      'Number of bytes that a container has received.',
      ({ usage }) => usage.receivedBytes,
    ),
    instanceMetric(
      'network_sent_bytes_total',
      'Number of bytes that a container has sent.',
      ({ usage }) => usage.sentBytes,
    ),
    instanceMetric(
      'disk_read_bytes_total',
      'Number of bytes that an instance has read from disks.',
      ({ usage }) => usage.readBytes,
    ),
    instanceMetric(
      'disk_written_bytes_total',
      'Number of bytes that an instance has written to disks.',
      ({ usage }) => usage.writtenBytes,
    ),
  ];
  const gauges = [
    instanceMetric('cpu_limit_cores', 'Number of processor cores that an instance may use.', ({ resources }) =>
      resources.cpu_millicores === undefined ? undefined : resources.cpu_millicores / 1000,
    ),
    instanceMetric(
      'memory_bytes',
      'Memory of an instance, in bytes, without cache that the kernel can drop.',
      ({ usage }) => usage.memoryBytes,
    ),
    instanceMetric(
      'memory_limit_bytes',
      'Memory that an instance may use, in bytes.',
      ({ resources }) => resources.memory_bytes,
    ),
    diskMetric(
      'used_bytes',
      'Space in use, in bytes, where the agent or Docker keeps data.',
      (disk) => disk.used_bytes,
    ),
    diskMetric('free_bytes', 'Free space, in bytes, where the agent or Docker keeps data.', (disk) => disk.free_bytes),
  ];
  for (const counter of counters) registry.registerMetric(new Counter(counter));
  for (const gauge of gauges) registry.registerMetric(new Gauge(gauge));
}
