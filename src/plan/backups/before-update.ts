// Backs up the data of a service before `update.follow` replaces its image.
import { commandLine } from '#model/core/advice.ts';
import { adviceOn } from '#model/explain/advice.ts';
import type { BackUpBeforeUpdate } from '#plan/apps/replicas/managed-service.ts';
import { requestBackup } from './requests.ts';
import { coverageOf } from './settings.ts';
import { dataOf } from './slot-data.ts';

/** Requests the backup that precedes an update, and returns its progress. */
export const backUpBeforeUpdate: BackUpBeforeUpdate = (context, service, revision, digest) => {
  const { tables } = context.snapshot;
  const { name } = service;
  const data = dataOf(service, tables).filter((source) => coverageOf(source, service, tables) !== 'excluded');
  if (data.length === 0) return {};
  const backup = `the backup before the update to ${digest}`;
  const source = data.find((source) => coverageOf(source, service, tables) === 'undecided');
  if (source !== undefined)
    return { problem: `${backup} would lack ${source}`, advice: adviceOn('bind_mount_no_backup', {}, { source }).text };
  const { ended_at: at, results = [] } =
    requestBackup(context, name, `update-${revision}`, `its tag names ${digest}`) ?? {};
  if (at === undefined) return 'waits';
  const failed = results.find(({ snapshot }) => snapshot === undefined);
  if (results.length > 0 && !failed) return { at };
  return {
    problem: `${backup} failed: ${failed?.problem}`,
    advice: `fix that, and test it: ${commandLine('runBackup', { slots: name })}`,
  };
};
