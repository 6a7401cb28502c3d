// Metrics of the store. The metrics that dashboards and alerts for etcd need have etcd's names.
import { Gauge } from 'prom-client';
import { createRegistry } from '#platform/net/health-server.ts';
import type { Store } from './store.ts';

export type Metrics = ReturnType<typeof createRegistry>;

/** Creates the registry with the store's metrics. */
export function createMetrics(store: Store, connections: () => number): Metrics {
  const registry = createRegistry();
  const gauges: [name: string, help: string, read: () => number][] = [
    ['photoncloud_chainfire_revision', 'The newest revision of the store.', () => store.revision],
    [
      'photoncloud_chainfire_compacted_revision',
      'The oldest revision that can be read.',
      () => store.keyspace.compacted,
    ],
    ['photoncloud_chainfire_file_bytes', 'Size of the data file, in bytes.', () => store.fileBytes],
    [
      'photoncloud_chainfire_used_bytes',
      'Size of the data in the file, in bytes. `cluster store defrag` returns the rest to the disk.',
      () => store.usedBytes,
    ],
    ['photoncloud_chainfire_connections', 'Number of open connections from clients.', connections],
    ['photoncloud_chainfire_watches', 'Number of open watches.', () => store.watches.watches],
    ['photoncloud_chainfire_leases', 'Number of leases that have not expired.', () => store.leases.ids().length],
    ['etcd_server_has_leader', 'Always 1: the store has only one member.', () => 1],
    ['etcd_server_is_leader', 'Always 1: the store has only one member.', () => 1],
    [
      'etcd_server_quota_backend_bytes',
      'Size of the data file above which the store refuses new data, in bytes.',
      () => store.quotaBytes,
    ],
    ['etcd_mvcc_db_total_size_in_bytes', 'Size of the data file, in bytes.', () => store.fileBytes],
    [
      'etcd_mvcc_db_total_size_in_use_in_bytes',
      'Size of the data in the file, in bytes. `cluster store defrag` returns the rest to the disk.',
      () => store.usedBytes,
    ],
  ];
  for (const [name, help, read] of gauges) {
    const gauge: Gauge = new Gauge({ name, help, registers: [registry], collect: () => gauge.set(read()) });
  }
  return registry;
}
