// Finds data that no schedule backs up, unless a user has opted out for it. Pure.
import { dataVolumes, isMachineFile } from '#model/defaults.ts';
import type { Service, Volume } from '#model/generated.ts';
import { explain } from '#model/reasons.ts';
import { marker } from '#plan/databases/records.ts';
import { isOneOff } from '#plan/stacks/one-off.ts';
import type { ExplainedReason } from '#plan/why/explained-reason.ts';
import { backupSettingsOf, coverageOf, isSingleFile, type SettingsTables } from './settings.ts';
import { usedSourcesOf } from './subject.ts';

/** Returns, by the name of each service with such data, why it has no backups. */
export function unsavedData(
  services: readonly Service[],
  volumes: readonly Volume[],
  tables: SettingsTables,
): Map<string, ExplainedReason[]> {
  const records = Map.groupBy(volumes, ({ service }) => service);
  const writers = services.flatMap((service) => {
    // No record shows where a job has written. Those of `run` and `db upgrade` use the volumes of a service.
    const ofJob =
      service.kind === 'job' && !isOneOff(service) && !service.metadata?.[marker]
        ? dataVolumes(service.run).map(({ source }) => ({ source, place: source }))
        : [];
    const recorded = (records.get(service.name) ?? []).flatMap((volume) =>
      usedSourcesOf(volume, service).map((source) => ({ source, place: `${volume.node_id} ${source}` })),
    );
    const data = [...ofJob, ...recorded]
      .map((one) => ({ ...one, coverage: coverageOf(one.source, service, tables) }))
      .filter(({ coverage, source }) => coverage !== 'excluded' && !isMachineFile(source));
    return data.length === 0 ? [] : [{ service, data, ...backupSettingsOf(service, tables) }];
  });
  const saved = new Set(
    writers
      .filter(({ schedule, service }) => schedule && service.kind !== 'job')
      .flatMap(({ data }) => data.flatMap(({ coverage, place, source }) => (coverage === 'included' ? [place, source] : []))),
  );
  const found = new Map<string, ExplainedReason[]>();
  for (const { data, isEnabled, schedule, service } of writers) {
    const sources = [...new Set(data.flatMap(({ place, source }) => (saved.has(place) ? [] : source)))];
    if (!isEnabled || sources.length === 0) continue;
    const reason = service.kind === 'job' ? 'job_volume_no_backup' : 'bind_mount_no_backup';
    found.set(
      service.name,
      schedule
        ? sources.map((source) => explain(isSingleFile(source, service.run) ? 'file_no_backup' : reason, { source }))
        : [explain('no_backup_target', { services: service.name })],
    );
  }
  return found;
}
