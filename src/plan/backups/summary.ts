// Says in one state how well the data of an app is backed up. Pure.
// Guarantees: an app counts as saved only if each of its included volumes has a backup on another machine, and is as old
// as the oldest.
import type { Backup, Service, Volume } from '#model/core/generated.ts';
import { isMachineFile } from '#model/volumes/mounts.ts';
import { agesOf, backupFindings } from './findings.ts';
import { isRemote } from './repository.ts';
import { backupSettingsOf, type SettingsTables } from './settings.ts';
import { sourcesOf, usedSourcesOf } from './slot-data.ts';
import { unsavedData } from './unsaved.ts';

/** The backups of all services of an app. */
export interface BackupSummary {
  /**
   * `local`: the latest backup of a volume is in a directory of its node. `pending`: a first backup is scheduled.
   * `unsaved`: no schedule covers a volume. `failed`: a backup or its check has failed, or is overdue. `excluded`: users
   * have opted out for all data.
   */
  state: 'no_data' | 'excluded' | 'saved' | 'local' | 'pending' | 'unsaved' | 'failed';
  /** Each included volume has a backup from this time, or a later one. */
  at?: string;
}

/** The records of a cluster that decide about its backups. */
export interface BackupRecords {
  services: readonly Service[];
  volumes: readonly Volume[];
  backups: readonly Backup[];
  settings: SettingsTables;
}

/** Returns a function that summarizes the backups of some services, and of the servers with their databases. */
export function backupSummarizer(
  { backups, services, settings, volumes }: BackupRecords,
  nowMs: number,
): (app: readonly Service[]) => BackupSummary {
  const unsaved = unsavedData(services, volumes, settings);
  const volumesByService = Map.groupBy(volumes, ({ service }) => service);
  const backupsBySlot = new Map(backups.map((backup) => [`${backup.service}/${backup.slot}`, backup]));

  const slotsOf = (service: Service) =>
    (volumesByService.get(service.name) ?? []).map((volume) => ({ service, volume }));
  const isUnsaved = ({ name }: Service) => unsaved.get(name)?.some(({ reason }) => reason !== 'recover_blocked');
  const hasData = ({ service, volume }: { service: Service; volume: Volume }) =>
    usedSourcesOf(volume, service).some((source) => !isMachineFile(source));

  const servicesByName = new Map(services.map((service) => [service.name, service]));
  const serversOf = ({ databases = [] }: Service) =>
    databases.flatMap(({ server }) => servicesByName.get(server) ?? []);
  const isLocal = ({ snapshots: [latest] }: Backup): boolean => {
    const target = latest && settings.backupTargets.get(latest.target)?.record;
    return target !== undefined && !isRemote(target);
  };

  return (own) => {
    const app = [...new Set([...own, ...own.flatMap(serversOf)])];
    const slots = app.flatMap(slotsOf);
    const included = slots
      .filter(({ service }) => service.kind !== 'job' && backupSettingsOf(service, settings).isEnabled)
      .flatMap((slot) => {
        const { node_id: node, service, slot: number } = slot.volume;
        const backup = backupsBySlot.get(`${service}/${number}`);
        return sourcesOf(settings, slot).map((source) => ({
          place: `${node} ${source}`,
          backup,
          contains: backup?.sources.includes(source) === true,
        }));
      });

    // Services may share a volume, and then the backup of one is enough.
    const backupsOfPlaces = [...Map.groupBy(included, ({ place }) => place).values()].map((writers) =>
      writers.flatMap(({ backup, contains }) => (backup && contains ? backup : [])),
    );
    const ages = backupsOfPlaces.map(agesOf);
    const hasLocalOnly = backupsOfPlaces.some((ofPlace) => ofPlace.filter(hasSnapshots).every(isLocal));
    const times = ages.flatMap(({ backup_at: time }) => time ?? []).sort();
    const at = times.length === ages.length ? times[0] : undefined;
    const hasFailed =
      ages.some((age) => age.has_backup_failed) ||
      included.some(({ backup }) => backup && backupFindings(backup, nowMs).some(isFailure));

    if (hasFailed) return { state: 'failed', ...(at && { at }) };
    if (app.some(isUnsaved)) return { state: 'unsaved', ...(at && { at }) };
    if (at !== undefined) return { state: hasLocalOnly ? 'local' : 'saved', at };
    if (included.length > 0) return { state: 'pending' };
    return { state: slots.some(hasData) ? 'excluded' : 'no_data' };
  };
}

const hasSnapshots = ({ snapshots }: Backup): boolean => snapshots.length > 0;

const isFailure = ({ reason }: { reason: string }): boolean => reason !== 'data_backup_warning';
