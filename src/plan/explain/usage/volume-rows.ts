// All volumes of a cluster, by name and node: from the records, and from what the agents report about their own nodes.
import { compareTexts } from '#model/core/compare.ts';
import { mountedVolumes, runOfSlot, slotSuffix } from '#model/volumes/mounts.ts';
import type { Run } from '#model/core/generated.ts';
import { isImageVolume, outdatedSuffix, volumePrefixOf } from '#model/volumes/slot-volumes.ts';
import { agesOf, type BackupAges } from '#plan/backups/findings.ts';
import { backupSettingsOf, type SettingsTables } from '#plan/backups/settings.ts';
import { whyNoBackups } from '#plan/backups/unsaved.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { NodeVolume } from '#plan/volumes/report.ts';

/** One volume on one node. */
export interface VolumeRow
  extends BackupAges,
    Partial<Pick<NodeVolume, 'mark' | 'measured_at' | 'pool' | 'size_bytes'>> {
  /** Its name, or the path of a directory of the machine. */
  volume: string;
  node_id: string;
  /** Services that use it there, or would if they had instances. */
  services: string[];
  in_use: boolean;
  /** `service/slot` of the volume records. */
  data_of: string[];
  /** Whether the cluster has created it; absent if the agent has not responded. */
  is_own?: boolean;
  /** Why no schedule backs it up; absent if one does. */
  no_backups?: string;
  /** The schedules of its backups, each as a cron expression and its time zone. */
  backup_schedules?: string[];
}

type Tables = SettingsTables &
  Pick<ClusterTables, 'assignments' | 'backups' | 'instances' | 'revisions' | 'services' | 'statuses' | 'volumes'>;

/** Returns one row for each volume on each node. `reports`: by node; absent for a node that has not responded. */
export function volumeRows(tables: Tables, reports: ReadonlyMap<string, readonly NodeVolume[]>): VolumeRow[] {
  const rows = new Map<string, VolumeRow>();
  /** By `SERVICE VOLUME`: the nodes on which the service has that volume. */
  const nodesByServiceVolume = new Map<string, Set<string>>();
  const rowOf = (volume: string, nodeId: string): VolumeRow => {
    const key = `${nodeId} ${volume}`;
    const row = rows.get(key) ?? { volume, node_id: nodeId, services: [], in_use: false, data_of: [] };
    rows.set(key, row);
    return row;
  };
  const noteUse = (service: string, volume: string, node: string): void => {
    const key = `${service} ${withoutSlot(volume)}`;
    nodesByServiceVolume.set(key, (nodesByServiceVolume.get(key) ?? new Set()).add(node));
  };

  // Create the rows from the volume records, the assignments and the agents' reports.
  for (const { node_id: node, service, slot, sources } of recordsIn(tables.volumes))
    for (const source of sources) {
      rowOf(source, node).data_of.push(`${service}/${slot}`);
      noteUse(service, source, node);
    }
  for (const { node_id: node, run, service, slot } of recordsIn(tables.assignments))
    for (const source of mountedVolumes(runOfSlot(run, slot))) {
      rowOf(source, node).in_use = true;
      noteUse(service, source, node);
    }
  for (const [node, volumes] of reports)
    for (const { source, ...report } of volumes)
      if (report.is_own || report.mark || rows.has(`${node} ${source}`)) Object.assign(rowOf(source, node), report);

  // Volumes that an image declares are in no run spec, and are recognized by their names.
  const imageVolumeRows = [...rows.values()].filter(({ volume }) => volumePrefixOf(volume) !== undefined);
  for (const assignment of recordsIn(tables.assignments))
    for (const row of imageVolumeRows.filter(
      ({ node_id: node, volume }) => node === assignment.node_id && isImageVolume(volume, assignment),
    )) {
      row.in_use = true;
      noteUse(assignment.service, row.volume, row.node_id);
    }

  // Add the services that mount each volume, now or after a rollback.
  const volumesOf = (run: Run | undefined): string[] => [
    ...mountedVolumes(run),
    ...imageVolumeRows.map(({ volume }) => withoutSlot(volume)).filter((volume) => isImageVolume(volume, { run })),
  ];
  for (const [name, { record }] of tables.services)
    for (const source of new Set([record.run, runBefore(tables, name)].flatMap(volumesOf))) {
      const nodes = nodesByServiceVolume.get(`${name} ${source}`);
      // A service that has never run there may start beside the data.
      for (const row of rows.values())
        if (withoutSlot(row.volume) === source && (nodes?.has(row.node_id) ?? true)) row.services.push(name);
    }

  // Add the state of the backups.
  const backupsBySlot = new Map(
    recordsIn(tables.backups).map((record) => [`${record.service}/${record.slot}`, record]),
  );
  for (const row of rows.values()) {
    // A service without a record may start beside any other copy.
    if (isLeftBehind(row) && row.data_of.length === 0) row.services = [];
    row.services.sort();
    row.data_of.sort();
    const backups = row.data_of.flatMap((id) => backupsBySlot.get(id) ?? []);
    Object.assign(row, agesOf(backups.filter(({ sources }) => sources.includes(row.volume))));
    const noBackupsReason = whyNoBackups(tables, { node: row.node_id, source: row.volume }, row.services);
    if (noBackupsReason === undefined) row.backup_schedules = schedulesOf(tables, row);
    else row.no_backups = noBackupsReason;
  }
  return [...rows.values()].sort((a, b) => compareTexts(a.volume, b.volume) || compareTexts(a.node_id, b.node_id));
}

function schedulesOf(tables: Tables, { data_of: slots }: VolumeRow): string[] {
  const services = slots.flatMap((slot) => tables.services.get(slot.replace(/\/.*/, ''))?.record ?? []);
  const schedules = services.flatMap((service) => backupSettingsOf(service, tables).schedule ?? []);
  return [...new Set(schedules.map(({ cron, time_zone: zone }) => `${cron} (${zone})`))];
}

/** Returns whether a move or a restore has replaced this copy. */
export function isLeftBehind({ mark }: VolumeRow): boolean {
  return mark === 'outdated' || mark === 'diverged';
}

/** Returns the copies of a service's data that moves and restores have replaced. */
export function previousCopiesOf(rows: readonly VolumeRow[], service: string): VolumeRow[] {
  const own = new Set(
    rows.flatMap((row) => (row.data_of.some((slot) => slot.startsWith(`${service}/`)) ? row.volume : [])),
  );
  return rows.filter((row) => isLeftBehind(row) && own.has(row.volume.replace(outdatedSuffix, '')));
}

function withoutSlot(source: string): string {
  return source.startsWith('/') ? source : source.replace(slotSuffix, '');
}

/** Returns the run spec that the service rolls back to if its rollout fails. */
function runBefore({ revisions, statuses }: Tables, service: string): Run | undefined {
  const { from_revision: previous = '' } = statuses.get(service)?.record.rollout ?? {};
  return revisions.get(service)?.get(previous)?.record.spec.run;
}

function recordsIn<R>(table: ReadonlyMap<string, ReadonlyMap<string, { record: R }>>): R[] {
  return [...table.values()].flatMap((row) => [...row.values()].map(({ record }) => record));
}
