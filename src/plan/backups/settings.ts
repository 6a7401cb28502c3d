// The effective backup settings of a service. Pure.
// Guarantees: each field of the service replaces that of the cluster. Those of a stack are in the records of its services.
import { dataVolumes } from '#model/defaults.ts';
import type { BackupSettings, BackupTarget, Service } from '#model/generated.ts';
import type { ClusterTables, Schedule } from '#plan/cluster/state/snapshot.ts';
import { kindOfImage } from './dumps.ts';

export interface EffectiveBackup {
  /** Undefined if only requests start backups. */
  schedule: Schedule | undefined;
  /** Undefined: after each backup. */
  verify: Schedule | undefined;
  /** The name that the settings give. */
  targetName: string | undefined;
  /** Undefined if it does not exist. */
  target: BackupTarget | undefined;
  keep: NonNullable<BackupSettings['keep']>;
  stops: boolean;
}

export function backupSettingsOf(service: Pick<Service, 'backup'>, tables: Pick<ClusterTables, 'backupTargets' | 'meta'>): EffectiveBackup {
  const ofCluster = tables.meta?.record.backup;
  const {
    enabled = true,
    dump = [],
    keep,
    schedule = '@daily',
    stop = false,
    target,
    time_zone = 'UTC',
    verify,
  } = {
    ...ofCluster,
    // A service that asks for backups gets them, unless it says otherwise itself.
    ...(service.backup && { enabled: true, ...service.backup }),
  };
  const targets = [...tables.backupTargets.values()].map(({ record }) => record);
  targets.sort((a, b) => (`${a.created_at} ${a.name}` < `${b.created_at} ${b.name}` ? -1 : 1));
  return {
    schedule: enabled && (service.backup ?? ofCluster) ? { cron: schedule, time_zone } : undefined,
    verify: verify === undefined ? undefined : { cron: verify, time_zone },
    targetName: target,
    target: targets.find(({ name }) => name === (target ?? name)),
    keep: keep ?? { last: 3, daily: 7, weekly: 4, monthly: 6 },
    stops: stop && dump.length === 0,
  };
}

/** Whether the scheduled backups of a service copy its files while they change, unless the agent finds a database in them. */
export function copiesChangingFiles(service: Service, meta: ClusterTables['meta']): boolean {
  const { backup, kind, run } = service;
  const { schedule, stops } = backupSettingsOf(service, { backupTargets: new Map(), meta });
  const hasDump = backup?.dump ? backup.dump.length > 0 : kindOfImage(run) !== undefined;
  return kind !== 'job' && dataVolumes(run).length > 0 && schedule !== undefined && !stops && !hasDump;
}
