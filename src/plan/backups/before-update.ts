// Backs up the data of a service before `update.follow` replaces its image: with all of its stack, if it has one,
// and else with the servers of its databases.
import { commandLine } from '#model/core/advice.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { Service } from '#model/core/generated.ts';
import { requestedDatabasesOf } from '#model/databases/requests.ts';
import { adviceOn } from '#model/explain/advice.ts';
import type { BackUpBeforeUpdate } from '#plan/apps/replicas/managed-service.ts';
import { type ClusterTables, currentDeploymentStatus } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { requestBackup } from './requests.ts';
import { backupSettingsOf, coverageOf, isBackedUp } from './settings.ts';
import { dataOf } from './slot-data.ts';
import {
  hasStackBackups,
  isProvided,
  mayHaveBackups,
  partsOf,
  requestStackBackup,
  whyIncomplete,
} from './stack-backups.ts';

type Progress = 'waits' | { at: string } | { problem: string };

/**
 * Requests the backup that precedes an image update, and returns its progress: `waits`, a problem with advice, or its
 * result. Data that is neither included in backups nor excluded is a problem.
 */
export const backUpBeforeUpdate: BackUpBeforeUpdate = (context, service, revision, digest) => {
  const { tables } = context.snapshot;
  const data = dataOf(service, tables).filter((source) => coverageOf(source, service, tables) !== 'excluded');
  const hasData = data.length > 0;
  if (!backupSettingsOf(service, tables).precedesUpdates) return { hasData };

  const description = `the backup before the update to ${digest}`;
  const undecided = data.find((source) => coverageOf(source, service, tables) === 'undecided');
  if (undecided !== undefined)
    return {
      problem: `${description} would lack ${undecided}`,
      advice: adviceOn('bind_mount_no_backup', {}, { source: undecided }).text,
    };

  const stack = stackToBackUp(tables, service, hasData);
  const servers = serversToBackUp(tables, service);
  const saved = stack === undefined ? [...(hasData ? [service.name] : []), ...servers] : [stack];
  if (saved.length === 0) return { hasData };

  const backups = saved.map((name) => ({
    name,
    progress:
      stack === undefined
        ? backUpSlots(context, name, revision, digest)
        : backUpStack(context, name, `${service.name}/${revision}`),
  }));
  const times: string[] = [];
  for (const { name, progress } of backups) {
    if (progress === 'waits') return progress;
    if ('problem' in progress)
      return {
        problem: `${description} failed${servers.includes(name) ? ` at ${name}` : ''}: ${progress.problem}`,
        advice: `fix that, and test it: ${commandLine('runBackup', { slots: name })}`,
      };
    times.push(progress.at);
  }

  const hasDatabaseInStack = stack !== undefined && (!hasData || service.databases !== undefined);
  return { hasData, at: times.sort().at(-1), databasesIn: hasDatabaseInStack ? [stack] : servers };
};

/** Returns the servers with backups that have the databases of a service outside any stack. */
function serversToBackUp(tables: ClusterTables, service: Service): string[] {
  if (service.stack !== undefined) return [];
  const provided = requestedDatabasesOf(service).filter((database) => isProvided(tables, database));
  return [...new Set(provided.map(({ server }) => server))].filter((server) => isBackedUp(tables, server)).sort();
}

/** Returns the stack of a service if its backup has the service's data, or a database that the service may use. */
function stackToBackUp(tables: ClusterTables, { name, stack }: Service, hasData: boolean): string | undefined {
  if (stack === undefined || !hasStackBackups(tables)) return undefined;

  if (hasData) return partsOf(tables, stack).some(({ service }) => service === name) ? stack : undefined;
  const isConsumer = currentDeploymentStatus(tables, stack)?.uses_data?.includes(name);
  return isConsumer && mayHaveBackups(tables, stack) ? stack : undefined;
}

function backUpStack(context: PlanContext, stack: string, update: string): Progress {
  const id = `update-${sha256Hex(update).slice(0, 8)}`;
  const backup = requestStackBackup(context, { stack, backup_id: id, trigger: 'update' });
  const at = backup?.record.ended_at;
  if (!backup || at === undefined) return 'waits';
  return backup.isComplete ? { at } : { problem: whyIncomplete(backup) };
}

function backUpSlots(context: PlanContext, name: string, revision: string, digest: string): Progress {
  const { ended_at: at, results = [] } =
    requestBackup(context, name, `update-${revision}`, `its tag names ${digest}`) ?? {};
  if (at === undefined) return 'waits';

  const failed = results.find(({ snapshot }) => snapshot === undefined);
  return results.length > 0 && !failed ? { at } : { problem: failed?.problem ?? 'it has saved nothing' };
}
