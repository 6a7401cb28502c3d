// Shows and sets the backup schedule and the `recover` of a stack, without a change of its files.
import { messageFields } from '#model/core/advice.ts';
import { span } from '#model/core/duration.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Stack } from '#model/core/generated.ts';
import { withoutUndefined } from '#model/core/json.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { follow } from '#ops/core/stream.ts';
import { checkChange } from '#ops/store/change.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import type { Written } from '#ops/store/written.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { scheduleProblems } from '#ops/write/schedule-check.ts';
import { servicesOf } from '#plan/backups/stack-backups.ts';
import {
  outdatedRecoverWarnings,
  planBackupOverrides,
  recoverWarnings,
  type ScheduleChange,
  scheduleWarnings,
  settingsOfStack,
} from '#plan/stacks/backup-overrides.ts';
import type { ChangeEvent, DryRun } from './events.ts';
import { readContent, recordOrEmpty } from './record.ts';
import { findStack } from './records.ts';
import { redeploy, subjectOf } from './redeploy.ts';

/** When a stack is backed up, and whether it is restored automatically. */
export interface BackupSchedule {
  /** Absent if its scheduled backups are off. Without `target`, no backup runs. */
  schedule?: { cron: string; time_zone: string };
  /** The name of the target that gets its backups. */
  target?: string;
  /** The services that have `recover`. */
  recover: { service: string; max_age_s: number }[];
  /** What `setBackupSchedule` has set. All else is from its files or from the cluster's settings. */
  overrides: NonNullable<Stack['backup_overrides']>;
}

/**
 * Returns the backup schedule of a stack, and its services with `recover`. Throws `not_found`.
 * @role viewer for stacks
 */
export async function readBackupSchedule(context: OpContext, { stack }: { stack: string }): Promise<BackupSchedule> {
  const record = await recordOrEmpty(context, stack);
  await follow(findStack(context, stack), () => undefined);
  const { tables } = (await readSnapshot(context)).snapshot;

  const { desiredSchedule: schedule, target } = settingsOfStack(tables, record);
  return withoutUndefined<BackupSchedule>({
    schedule,
    target: target?.name,
    recover: servicesOf(tables, stack).flatMap(({ name, recover }) => (recover ? { service: name, ...recover } : [])),
    overrides: record.backup_overrides ?? {},
  });
}

/**
 * Sets or removes the backup schedule and the `recover` of a stack, and deploys its current deployment with them. They
 * replace those at the top of its files, and later deployments keep them. Returns as `deployStack`. Throws
 * `invalid_argument` if `recover` could not work, and as `editStack`.
 * @role deployer for stacks, changes, secret
 */
export async function* setBackupSchedule(
  context: AgentsContext & SecretsContext,
  { maxAge, noRecover, recover, schedule, ...input }: { stack: string } & ScheduleChange & Consent & DryRun,
): AsyncGenerator<ChangeEvent, Written[]> {
  const { stack } = input;
  if (schedule !== undefined && schedule !== 'default') checkSchedule(stack, schedule);

  yield* findStack(context, stack);
  const record = await recordOrEmpty(context, stack);
  const { content, deployment } = await readContent(context, record);
  const { snapshot } = await readSnapshot(context);
  const backupOverrides = planBackupOverrides(snapshot, record, { maxAge, noRecover, recover, schedule });
  checkChange('stack', [stack], { ...record, backup_overrides: backupOverrides });

  const warnings = [
    ...scheduleWarnings(snapshot.tables, record),
    ...outdatedRecoverWarnings(snapshot, record, backupOverrides),
  ];
  if (backupOverrides.max_age_s !== undefined) warnings.push(...recoverWarnings(snapshot, stack));
  for (const warning of warnings) yield { type: 'warning', ...messageFields(warning) };

  const origin = { type: 'overrides', subject: subjectOf(describe(backupOverrides)) } as const;
  const deployInput = { ...input, bundle: content.bundle, basedOn: deployment.number, origin };
  return yield* redeploy(context, content, deployInput, { type: 'edit', seen: {}, changed: [], backupOverrides });
}

function checkSchedule(stack: string, schedule: string): void {
  const [problem] = scheduleProblems({ stack, backup: { schedule } });
  if (problem)
    throw new PhotonError('invalid_argument', `${JSON.stringify(schedule)} is no schedule: ${problem.message}`, {
      expected: 'a cron expression in quotes, such as "0 3 * * *" or @hourly; or default',
    });
}

function describe({ max_age_s: maxAgeS, schedule = 'default' }: BackupSchedule['overrides']): string[] {
  const recover = maxAgeS === undefined ? [] : [`recover with backups up to ${span(1000 * maxAgeS)} old`];
  return [`backup schedule ${schedule}`, ...recover];
}
