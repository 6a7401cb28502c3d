// Includes data in backups, or excludes it. The choice is in the cluster's record, so that it survives each deployment.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import type { OpContext } from '#ops/core/context.ts';
import { changeRecord } from '#ops/store/change.ts';
import { checkExists } from '#ops/store/read.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { backupSettingsOf, coverageOf, isSingleFile, networkDataOf } from '#plan/backups/settings.ts';
import { dataOf } from '#plan/backups/slot-data.ts';

/**
 * Includes or excludes the volume or bind mount of this name, or else all those of the service of this name. Throws
 * `not_found`, `invalid_argument` for a single file or a network file system, and `conflict` if the settings of a
 * service prevent the change from taking effect.
 * @role operator, changes
 */
export async function includeInBackups(
  context: OpContext,
  input: { name: string; isIncluded: boolean },
): Promise<{ sources: string[] }> {
  await checkExists(context);
  const name = input.name.replace(/(^\/|[^/])\/+$/, '$1');
  const { isIncluded } = input;
  const { tables } = (await readSnapshot(context)).snapshot;
  const allDataOf = (service: Service): string[] => [...dataOf(service, tables), ...networkDataOf(service.run)];
  const writersOf = (source: string): Service[] =>
    [...tables.services.values()].flatMap(({ record }) => (allDataOf(record).includes(source) ? record : []));
  const namedService = tables.services.get(name)?.record;
  const selectedSources = writersOf(name).length > 0 ? [name] : namedService ? allDataOf(namedService) : [];
  if (selectedSources.length === 0)
    throw new PhotonError('not_found', `${name} is neither data that a service writes, nor a service with data`, {
      next: advise`Take the name from: ${commandFor('listVolumes')}`,
    });
  // Data that is only mounted from a network file system cannot be included.
  const sources = selectedSources.filter(
    (source) => !isIncluded || writersOf(source).some(({ run }) => !networkDataOf(run).includes(source)),
  );
  if (sources.length === 0)
    throw new PhotonError(
      'invalid_argument',
      `${selectedSources[0]} is on a network file system, which the cluster does not back up`,
      {
        next: 'Back it up on its server',
      },
    );
  const singleFile = sources.find((source) => writersOf(source).some(({ run }) => isSingleFile(source, run)));
  if (isIncluded && singleFile !== undefined)
    throw new PhotonError('invalid_argument', `${singleFile} is a single file, which no backup can contain`, {
      next: 'Mount its directory instead; or, if the app only reads it, add :ro',
    });
  await changeRecord(context, 'cluster', [], (meta) => {
    const updatedList = (entries: string[] | undefined, addsSources: boolean): string[] =>
      [...(entries ?? []).filter((entry) => !sources.includes(entry)), ...(addsSources ? sources : [])].sort();
    const { exclude, include } = meta.backup ?? {};
    const record = {
      ...meta,
      backup: { ...meta.backup, include: updatedList(include, isIncluded), exclude: updatedList(exclude, !isIncluded) },
    };
    // The settings of a service or its stack take precedence, so check that the new lists have the intended effect.
    for (const source of sources) {
      const backsUpSource = (service: Service): boolean =>
        service.kind !== 'job' &&
        backupSettingsOf(service, tables).isEnabled &&
        coverageOf(source, service, { ...tables, meta: { record } }) === 'included';
      const writers = writersOf(source);
      if (writers.some(backsUpSource) !== isIncluded)
        throw new PhotonError('conflict', `${source} would ${isIncluded ? 'still not' : 'still'} be backed up`, {
          next: `Check backup.enabled, backup.include and backup.exclude of ${writers.map((writer) => writer.name).join(', ')}, also in the record of their stack. A job has no backups`,
        });
    }
    return record;
  });
  return { sources };
}
