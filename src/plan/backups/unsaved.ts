// Finds data that no schedule backs up, unless a user has opted out for it, and data for which `recover` would fail.
// Pure.
import { dataVolumes, isMachineFile } from '#model/volumes/mounts.ts';
import type { Service, Volume } from '#model/core/generated.ts';
import { volumePrefixOf } from '#model/volumes/slot-volumes.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { explain } from '#model/explain/reasons.ts';
import { copiesOf, databaseSuffix } from '#plan/volumes/copy-ids.ts';
import { isInternalJob } from '#plan/jobs/one-off.ts';
import type { ExplainedReason } from '#plan/core/explained-reason.ts';
import { backupSettingsOf, coverageOf, isSingleFile, networkDataOf, type SettingsTables } from './settings.ts';
import { sourcesOf, usedSourcesOf } from './slot-data.ts';

/**
 * Returns, by service name, the reasons why data has no scheduled backups, or why `recover` would fail for it. Data
 * that a user has excluded does not count, nor does a volume that the backups of another service contain.
 */
export function unsavedData(
  services: readonly Service[],
  volumes: readonly Volume[],
  tables: SettingsTables,
): Map<string, ExplainedReason[]> {
  const records = Map.groupBy(volumes, ({ service }) => service);
  const writers = services.flatMap((service) => {
    // The jobs of `run` and `db upgrade` use the volumes of a service.
    if (isInternalJob(service)) return [];

    // `place` identifies data: by node and source, or by source alone if no record names its node, as for a job.
    const jobSources = service.kind === 'job' ? dataVolumes(service.run).map(({ source }) => source) : [];
    const unplaced = [...jobSources, ...networkDataOf(service.run)].map((source) => ({ source, place: source }));
    const recorded = (records.get(service.name) ?? []).flatMap((volume) =>
      usedSourcesOf(volume, service).map((source) => ({ source, place: `${volume.node_id} ${source}` })),
    );
    const data = [...unplaced, ...recorded]
      .map((volume) => ({ ...volume, coverage: coverageOf(volume.source, service, tables) }))
      .filter(({ coverage, source }) => coverage !== 'excluded' && !isMachineFile(source));
    return data.length === 0 ? [] : [{ service, data, ...backupSettingsOf(service, tables) }];
  });

  const savedPlaces = new Set(
    writers
      .filter(({ schedule, service }) => schedule && service.kind !== 'job')
      .flatMap(({ data }) =>
        data.flatMap(({ coverage, place, source }) => (coverage === 'included' ? [place, source] : [])),
      ),
  );

  const reasonsByService = new Map<string, ExplainedReason[]>();
  for (const { data, isEnabled, schedule, service } of writers) {
    const sources = [...new Set(data.flatMap(({ place, source }) => (savedPlaces.has(place) ? [] : source)))];
    if (!isEnabled || sources.length === 0) continue;
    reasonsByService.set(
      service.name,
      schedule
        ? sources.map((source) => explain(whyUnsaved(service, source), { source }))
        : [explain('no_backup_target', { services: service.name })],
    );
  }

  for (const service of services.filter(({ recover }) => recover)) {
    const blockers = recoverBlockers(service, services, records, tables);
    if (blockers.length > 0)
      reasonsByService.set(service.name, [...(reasonsByService.get(service.name) ?? []), ...blockers]);
  }
  return reasonsByService;
}

/**
 * Returns why no schedule backs up the volume `source` of a node; undefined if one does. `consumers`: the services that
 * use it there.
 */
export function whyNoBackups(
  tables: SettingsTables & Pick<ClusterTables, 'instances' | 'services' | 'volumes'>,
  { node, source }: { node: string; source: string },
  consumers: readonly string[],
): string | undefined {
  const services = consumers.flatMap((name) => tables.services.get(name)?.record ?? []);
  if (services.length === 0) return 'no service uses it';
  if (services.every(({ kind }) => kind === 'job')) return 'only jobs use it';
  if (services.some(({ run }) => networkDataOf(run).includes(source))) return 'it is on a network file system';

  const writers = services.flatMap((service) =>
    [...(tables.volumes.get(service.name)?.values() ?? [])]
      .filter(({ record }) => record.node_id === node && usedSourcesOf(record, service).includes(source))
      .map(({ record: volume }) => ({
        service,
        volume,
        coverage: coverageOf(source, service, tables),
        ...backupSettingsOf(service, tables),
      })),
  );
  if (writers.some((writer) => writer.schedule && sourcesOf(tables, writer).includes(source))) return undefined;

  if (writers.length === 0) {
    const instances = services.flatMap(({ name }) => [...(tables.instances.get(name)?.values() ?? [])]);
    const isWritten = instances.some(
      ({ record }) => record.node_id === node && record.written_volumes?.includes(source),
    );
    // A volume of an image enters the record of its slot with its first file.
    if (volumePrefixOf(source) !== undefined && !isWritten) return 'its node has found no data in it yet';
    return 'it is only read, or is not the current copy of any service';
  }

  const writer = writers.find(({ coverage, isEnabled }) => isEnabled && coverage !== 'excluded');
  if (!writer) return 'it is excluded from backups';
  if (isMachineFile(source) || isSingleFile(source, writer.service.run)) return 'it is a single file';
  if (!writer.schedule) return 'the cluster has no backup target';
  return writer.coverage === 'undecided'
    ? 'it is a bind mount, which is backed up only on request'
    : 'slot 0 has the same data';
}

/** Returns the reason code for a volume that is not backed up, although its service has a backup schedule. */
function whyUnsaved({ kind, run }: Service, source: string) {
  if (networkDataOf(run).includes(source)) return 'network_volume_no_backup';
  if (isSingleFile(source, run)) return 'file_no_backup';
  return kind === 'job' ? 'job_volume_no_backup' : 'bind_mount_no_backup';
}

/**
 * Returns why a restore must not let a volume without backups start empty, or undefined if it may. It may only if a
 * user has excluded it from backups, it does not belong to the machine, and it never had a database.
 *
 * An entry in the cluster's `exclude` list may only acknowledge a problem, so it counts only after a `total` loss, when
 * no disk has the data. `records`: the volume records of the service.
 */
export function whyNotEmpty(
  tables: SettingsTables,
  { records, service }: { service: Service; records: readonly Volume[] },
  source: string,
  loss: 'node' | 'total',
): string | undefined {
  if (source.startsWith('/') || service.run?.volumes?.some((volume) => volume.external && volume.source === source))
    return 'belongs to the machine';
  if (records.some((record) => copiesOf(record).get(source)?.endsWith(databaseSuffix)))
    return 'has held a database, or a file such as *.db';

  const settingsToCheck = loss === 'total' ? [tables] : [tables, { ...tables, meta: undefined }];
  return settingsToCheck.every((settings) => coverageOf(source, service, settings) === 'excluded')
    ? undefined
    : `is not in backup.exclude of ${service.name}`;
}

/**
 * Returns a reason for each volume of `recovered` that its automatic restore (`recover`) would fail on after the loss
 * of its node. `services`: all services, as another one may back up a shared volume. `records`: the volume records by
 * service.
 */
function recoverBlockers(
  recovered: Service,
  services: readonly Service[],
  records: ReadonlyMap<string, readonly Volume[]>,
  tables: SettingsTables,
): ExplainedReason[] {
  const problems = new Map<string, string>();
  for (const volume of records.get(recovered.name) ?? []) {
    const writersOf = (source: string) =>
      services
        .map((service) => ({ service, records: records.get(service.name) ?? [] }))
        .filter((consumer) =>
          consumer.records.some(
            (other) => other.node_id === volume.node_id && usedSourcesOf(other, consumer.service).includes(source),
          ),
        );
    const sources = usedSourcesOf(volume, recovered).filter((source) => !isMachineFile(source));
    const unsaved = sources.filter(
      (source) => !writersOf(source).some(({ service }) => coverageOf(source, service, tables) === 'included'),
    );

    for (const source of sources)
      if (source.startsWith('/')) problems.set(source, 'is a bind mount, which only an operator restores');
      else if (unsaved.includes(source)) {
        const [why] = writersOf(source).flatMap((writer) => whyNotEmpty(tables, writer, source, 'node') ?? []);
        if (why !== undefined) problems.set(source, `is not backed up, and ${why}`);
        else if (unsaved.length === sources.length)
          problems.set(source, 'is not backed up, and the service has no other data to restore');
      }
  }
  return [...problems].map(([source, problem]) => explain('recover_blocked', { source, problem }));
}
