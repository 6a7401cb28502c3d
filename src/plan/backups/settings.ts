// The effective backup settings of a service, and the time limit of its hooks. Pure.
// Guarantees: each field of the service replaces that of its stack, and that replaces the field of the cluster.
import { dataVolumes, isMachineFile, slotSuffix } from '#model/volumes/mounts.ts';
import { marker } from '#model/databases/marker.ts';
import type { ParsedEntry } from '#model/store/entry.ts';
import type { BackupSettings, BackupTarget, ClusterMeta, Service, Stack } from '#model/core/generated.ts';
import type { ClusterTables, Schedule } from '#plan/core/cluster/snapshot.ts';
import { validRecordsOf } from '#plan/core/entries.ts';
import { kindOfImage } from '#plan/volumes/database-detection.ts';
import { isFrequent, withFrequentDefaults } from './frequent.ts';
import { isRemote } from './repository.ts';

/** What the settings depend on, besides the service. */
export interface SettingsTables {
  meta: { record: ClusterMeta } | undefined;
  stacks: ReadonlyMap<string, { record: Stack }>;
  backupTargets: ReadonlyMap<string, { record: BackupTarget }>;
}

export interface EffectiveBackup {
  /** False if a user has opted out. */
  isEnabled: boolean;
  /** Undefined if only requests start backups, or the cluster has no target. */
  schedule: Schedule | undefined;
  /** The schedule that applies once the cluster has a target. */
  desiredSchedule: Schedule | undefined;
  /** It gets several scheduled backups in an hour. */
  isFrequent: boolean;
  /** Undefined: after each backup. */
  verify: Schedule | undefined;
  /** The name that the settings give. */
  targetName: string | undefined;
  /** Undefined if it does not exist. */
  target: BackupTarget | undefined;
  keep: NonNullable<BackupSettings['keep']>;
  stops: boolean;
  /** Its whole stack is paused for the last pass. */
  pauses: boolean;
  precedesUpdates: boolean;
  /** Counts only for a PostgreSQL server of `db create`. */
  archives: boolean;
}

/** Returns the settings of a stack, with the schedule that a user has set in the cluster. */
function stackSettingsOf(record: Stack | undefined): Stack['backup'] {
  const schedule = record?.backup_overrides?.schedule;
  return schedule === undefined ? record?.backup : { ...record?.backup, enabled: true, schedule };
}

/** Returns the settings of a service over those of its stack; undefined if neither has any. A clone has no backups. */
export function ownSettingsOf(
  { backup, metadata, stack = '' }: Pick<Service, 'backup' | 'metadata' | 'stack'>,
  { stacks }: Pick<SettingsTables, 'stacks'>,
): Service['backup'] {
  if (stacks.get(stack)?.record.clone) return { ...backup, enabled: false, point_in_time: false };

  // A compose file does not describe a server of `db create`, so it must not end its backups.
  const stackSettings = metadata?.[marker] === 'server' ? undefined : stackSettingsOf(stacks.get(stack)?.record);
  return stackSettings ? { ...stackSettings, ...backup } : backup;
}

/**
 * Returns the backup settings in effect for a service. Its own come first, then those of its stack, those of the
 * cluster, and the defaults.
 */
export function backupSettingsOf(
  service: Pick<Service, 'backup' | 'metadata' | 'stack'>,
  tables: SettingsTables,
): EffectiveBackup {
  const clusterSettings = tables.meta?.record.backup;
  const serviceSettings = ownSettingsOf(service, tables);
  const merged = {
    ...clusterSettings,
    // A service that asks for backups gets them, unless it says otherwise itself.
    ...(serviceSettings && { enabled: true, ...serviceSettings }),
  };
  const { keep, verify } = withFrequentDefaults(merged);
  const {
    before_update: precedesUpdates = true,
    enabled = true,
    dump = [],
    pause = false,
    point_in_time: archives = true,
    schedule = '@daily',
    stop = false,
    target: targetName,
    time_zone = 'UTC',
  } = merged;

  const targets = [...tables.backupTargets.values()].map(({ record }) => record);
  // The default target is the oldest remote one. Directories come last, because they are lost with their machine.
  const rankOf = (target: BackupTarget): string => `${isRemote(target) ? 0 : 1} ${target.created_at} ${target.name}`;
  targets.sort((a, b) => (rankOf(a) < rankOf(b) ? -1 : 1));
  const desiredSchedule = enabled ? { cron: schedule, time_zone } : undefined;
  const scheduled = (targetName ?? targets[0]) ? desiredSchedule : undefined;

  return {
    isEnabled: enabled,
    schedule: scheduled,
    desiredSchedule,
    isFrequent: isFrequent(scheduled),
    verify: verify === undefined ? undefined : { cron: verify, time_zone },
    targetName,
    target: targets.find(({ name }) => name === (targetName ?? name)),
    keep,
    stops: stop && dump.length === 0,
    pauses: pause,
    precedesUpdates,
    archives,
  };
}

/** Checks whether the service of this name gets backups without a request: it has not opted out, and has a target. */
export function isBackedUp(tables: SettingsTables & Pick<ClusterTables, 'services'>, name: string): boolean {
  const service = tables.services.get(name)?.record;
  return service !== undefined && backupSettingsOf(service, tables).schedule !== undefined;
}

/** Returns the tables that these records of a cluster give. */
export function settingsTablesOf(all: readonly ParsedEntry[]): SettingsTables {
  const [meta] = validRecordsOf(all, 'cluster');
  return {
    meta: meta && { record: meta },
    stacks: new Map(validRecordsOf(all, 'stack').map((record) => [record.stack, { record }])),
    backupTargets: new Map(validRecordsOf(all, 'backup-target').map((record) => [record.name, { record }])),
  };
}

/**
 * Returns whether the backups of a service contain one of its volumes, by the `include` and `exclude` lists of the
 * service and the cluster; `include` wins. Without an entry, a volume or a directory of the stack is included, and
 * another bind mount is `undecided`, as it may hold terabytes.
 *
 * No backup can contain the bind mount of a single file, or a network file system. They are `undecided` until excluded.
 */
export function coverageOf(
  source: string,
  service: Pick<Service, 'backup' | 'run' | 'stack'>,
  tables: Pick<SettingsTables, 'meta' | 'stacks'>,
): 'included' | 'excluded' | 'undecided' {
  const { run, stack } = service;
  const { meta } = tables;
  const backup = ownSettingsOf(service, tables);
  const name = source.replace(slotSuffix, '');
  const { origin } = dataVolumes(run).find((volume) => volume.source === name) ?? {};

  // The service's lists may also use the short name that the volume has in its stack.
  const matchesFullName = (listed: string): boolean => listed === source || listed === name;
  const matchesAnyName = (listed: string): boolean =>
    matchesFullName(listed) || `${stack}_${listed}` === name || `${stack}:${listed}` === origin;
  const isIn = (list: 'include' | 'exclude') =>
    backup?.[list]?.some(matchesAnyName) || meta?.record.backup?.[list]?.some(matchesFullName);

  if (isSingleFile(source, run) || networkDataOf(run).includes(name)) return isIn('exclude') ? 'excluded' : 'undecided';
  if (isIn('include')) return 'included';
  if (isIn('exclude')) return 'excluded';
  return !source.startsWith('/') || origin !== undefined ? 'included' : 'undecided';
}

/** Returns the volumes with `local: false` that a service writes. No record says on which node to back them up. */
export function networkDataOf(run: Service['run']): string[] {
  const written = (run?.volumes ?? []).filter(({ local, read_only: isReadOnly }) => local === false && !isReadOnly);
  return [...new Set(written.map(({ source }) => source))].filter((source) => !isMachineFile(source));
}

/** Returns whether a source is the bind mount of a single file. */
export function isSingleFile(source: string, run: Service['run']): boolean {
  return source.startsWith('/') && dataVolumes(run).some((volume) => volume.source === source && volume.file);
}

/**
 * Checks whether scheduled backups copy a service's files while they change (unless the agent finds a database in
 * them).
 */
export function copiesChangingFiles(service: Service, tables: SettingsTables): boolean {
  const { backup, kind, run } = service;
  const { pauses, schedule, stops } = backupSettingsOf(service, tables);
  const hasDump = backup?.dump ? backup.dump.length > 0 && backup.load !== undefined : kindOfImage(run) !== undefined;
  const hasData = dataVolumes(run).some(({ source }) => coverageOf(source, service, tables) === 'included');
  return kind !== 'job' && hasData && schedule !== undefined && !stops && !pauses && !hasDump;
}

/** Returns why the cluster must neither write nor delete backups, if it is a drill. */
export function whyReadOnly(meta: ClusterMeta | undefined): string | undefined {
  return meta?.restore?.is_drill
    ? 'this cluster is a drill, and only reads the backups of the original one'
    : undefined;
}

/** The time limit of each of the hooks `before` and `after`. */
export const hookMs = 600_000;
