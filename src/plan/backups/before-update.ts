// Backs up the data of a service before `update.follow` replaces its image.
import { commandLine } from '#model/core/advice.ts';
import { adviceOn } from '#model/explain/advice.ts';
import type { BackUpBeforeUpdate } from '#plan/apps/replicas/managed-service.ts';
import { requestBackup } from './requests.ts';
import { coverageOf } from './settings.ts';
import { dataOf } from './slot-data.ts';

/**
 * Requests the backup that precedes an image update, and returns its progress: `waits`, its end time `at`, a problem
 * with advice, or `{}` if there is no data to back up. Data that is neither included in backups nor excluded is a
 * problem.
 */
export const backUpBeforeUpdate: BackUpBeforeUpdate = (context, service, revision, digest) => {
  const { tables } = context.snapshot;
  const { name } = service;
  const data = dataOf(service, tables).filter((source) => coverageOf(source, service, tables) !== 'excluded');
  if (data.length === 0) return {};

  const description = `the backup before the update to ${digest}`;
  const undecided = data.find((source) => coverageOf(source, service, tables) === 'undecided');
  if (undecided !== undefined)
    return {
      problem: `${description} would lack ${undecided}`,
      advice: adviceOn('bind_mount_no_backup', {}, { source: undecided }).text,
    };

  const { ended_at: at, results = [] } =
    requestBackup(context, name, `update-${revision}`, `its tag names ${digest}`) ?? {};
  if (at === undefined) return 'waits';
  const failed = results.find(({ snapshot }) => snapshot === undefined);
  if (results.length > 0 && !failed) return { at };
  return {
    problem: `${description} failed: ${failed?.problem}`,
    advice: `fix that, and test it: ${commandLine('runBackup', { slots: name })}`,
  };
};
