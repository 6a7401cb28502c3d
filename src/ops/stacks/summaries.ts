// The latest deployment and the backups of each app. An app is a stack, or a service outside of any.
import type { DeploymentStatus, Service } from '#model/core/generated.ts';
import { parseKey, prefixOf } from '#model/core/keys.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { type Found, listKind, parseAll, readRecords } from '#ops/store/read.ts';
import type { KeyValue } from '#platform/ports.ts';
import { settingsTablesOf } from '#plan/backups/settings.ts';
import { type BackupSummary, backupSummarizer } from '#plan/backups/summary.ts';
import { keyIdsOf, recordIn, recordsIn, validRecordsOf } from '#plan/core/entries.ts';
import { isInternalJob } from '#plan/jobs/one-off.ts';
import { type LatestDeployment, latestDeploymentOf, rolloutAsDeployment } from '#plan/stacks/latest-deployment.ts';
import { existsWithoutServices } from '#model/stacks/existence.ts';

/** A stack, or a service outside of any. */
export interface AppSummary {
  kind: 'stack' | 'service';
  name: string;
  deployment?: LatestDeployment;
  backup: BackupSummary;
}

/**
 * Returns the latest deployment and the state of the backups of each app, or of this stack. Asks no node.
 * @role viewer for stacks
 */
export async function summarizeApps(context: OpContext, only: { stack?: string }): Promise<AppSummary[]> {
  const [services, volumes, backups, attempts, statuses, serviceStatuses, ...settingRecords] = await Promise.all([
    readRecords(context, 'service'),
    readRecords(context, 'volume'),
    readRecords(context, 'backup'),
    readRecords(context, 'stack-status'),
    readLatestStatuses(context),
    only.stack === undefined ? listKind(context, 'service-status') : [],
    listKind(context, 'cluster'),
    listKind(context, 'stack'),
    listKind(context, 'backup-target'),
  ]);
  const settings = settingsTablesOf(settingRecords.flat());
  const attemptsByStack = new Map(attempts.map(({ attempt, stack }) => [stack, attempt]));
  const rollouts = new Map(serviceStatuses.map((found) => [keyIdsOf(found)[0], recordIn(found)?.rollout]));

  const shown = services.filter((service) => !isInternalJob(service));
  const servicesByStack = Map.groupBy(shown, ({ stack }) => stack);
  const emptyStacks = validRecordsOf(settingRecords.flat(), 'stack').filter(existsWithoutServices);
  const stacks = new Set([...shown, ...emptyStacks].flatMap(({ stack }) => stack ?? []));

  return compute(context, () => {
    const summarizeBackups = backupSummarizer({ services, volumes, backups, settings }, context.clock.now());
    const summarizeStack = (name: string): AppSummary => {
      const record = settings.stacks.get(name)?.record;
      const deployment = record && latestDeploymentOf(record, statuses.get(name), attemptsByStack.get(name));
      const backup = summarizeBackups(servicesByStack.get(name) ?? []);
      return { kind: 'stack', name, ...(deployment && { deployment }), backup };
    };
    if (only.stack !== undefined) return stacks.has(only.stack) ? [summarizeStack(only.stack)] : [];

    const summarizeService = (service: Service): AppSummary => {
      const rollout = rollouts.get(service.name);
      const deployment = rollout && rolloutAsDeployment(rollout);
      return {
        kind: 'service',
        name: service.name,
        ...(deployment && { deployment }),
        backup: summarizeBackups([service]),
      };
    };
    const singles = (servicesByStack.get(undefined) ?? []).map(summarizeService);
    return [...[...stacks].sort().map(summarizeStack), ...singles];
  });
}

/** Returns the status with the highest number of each stack. Parses only those: a stack keeps 20. */
async function readLatestStatuses(context: OpContext): Promise<Map<string, DeploymentStatus>> {
  const { clusterId, store } = context;
  const latest = new Map<string, { number: number; kv: KeyValue }>();
  for (const kv of (await store.list(prefixOf(clusterId, 'deployment-status'))).kvs) {
    const parsed = parseKey(clusterId, kv.key);
    if (parsed?.kind !== 'deployment-status') continue;
    const { stack = '' } = parsed.ids;
    const number = Number(parsed.ids['number']);
    if (number > (latest.get(stack)?.number ?? 0)) latest.set(stack, { number, kv });
  }

  const kvs = [...latest.values()].map(({ kv }) => kv);
  const found = (await parseAll(context, kvs)) as Found<'deployment-status'>[];
  return new Map(recordsIn(found).map((status) => [status.stack, status]));
}
