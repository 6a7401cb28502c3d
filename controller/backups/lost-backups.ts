// Checks each hour that the S3 and SFTP targets still have the newest backup of each slot.
// Guarantees: only reads, and opens no repository. A target that does not respond keeps its last result.
import { prefixOf } from '#model/core/keys.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { newestOwnOf } from '#plan/backups/findings.ts';
import { isRemote, repositoryOf } from '#plan/backups/repository.ts';
import { validRecordsOf } from '#plan/core/entries.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import { repeatSpread } from '#platform/time/periodic.ts';
import type { Repositories } from './repositories.ts';

type Options = ClusterPorts & { repositories: Pick<Repositories, 'hasSnapshot'> };

const everyMs = 3_600_000;
/** The limit of the schema. */
const maxLost = 256;

/** Looks for lost backups at intervals, and calls `onChecked` after each round. `lost` has their ids. */
export function watchLostBackups(options: Options, onChecked: () => void): { lost: () => string[]; cancel(): void } {
  let lost: string[] = [];
  const check = async (): Promise<void> => {
    lost = await findLostBackups(options, lost);
    onChecked();
  };

  const timer = repeatSpread(options, everyMs, check, (err) =>
    options.log.debug({ err }, 'could not list the backups; retrying later'),
  );
  return { lost: () => lost, cancel: () => timer.cancel() };
}

/** Returns the ids of the slots' newest backups that their targets lack. `before`: the previous result. */
export async function findLostBackups(options: Options, before: readonly string[]): Promise<string[]> {
  const { clusterId, log, repositories, store } = options;
  const lists = await Promise.all(
    (['backup', 'backup-target'] as const).map((kind) => store.list(prefixOf(clusterId, kind))),
  );
  const entries = lists.flatMap(({ kvs }) => kvs).flatMap((kv) => parseEntry(clusterId, kv) ?? []);
  const targets = validRecordsOf(entries, 'backup-target').filter(isRemote);

  const lost: string[] = [];
  for (const record of validRecordsOf(entries, 'backup')) {
    const newest = newestOwnOf(record);
    const target = targets.find(({ name }) => name === newest?.target);
    if (!newest || !target) continue;

    try {
      if (!(await repositories.hasSnapshot(repositoryOf(record, target), newest.id))) lost.push(newest.id);
    } catch (err) {
      log.debug({ err, target: target.name }, 'could not list the backups at a target');
      if (before.includes(newest.id)) lost.push(newest.id);
    }
  }
  return lost.slice(0, maxLost);
}
