// Decides what `backup schedule` sets for a stack, and says what would keep it from working. Pure.
// Guarantees: a stack gets `recover` only with backups that outlast its machine, and are frequent enough for it.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { age, parseDuration } from '#model/core/duration.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service, Stack } from '#model/core/generated.ts';
import { withoutUndefined } from '#model/core/json.ts';
import { marker } from '#model/databases/marker.ts';
import { requestedDatabasesOf } from '#model/databases/requests.ts';
import { dataVolumes, isMachineFile, replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { isFrequent } from '#plan/backups/frequent.ts';
import { isRemote } from '#plan/backups/repository.ts';
import { backupSettingsOf, type EffectiveBackup } from '#plan/backups/settings.ts';
import { servicesOf } from '#plan/backups/stack-backups.ts';
import type { ClusterSnapshot, ClusterTables, Schedule } from '#plan/core/cluster/snapshot.ts';
import { machineOf } from '#plan/nodes/node-health.ts';

type Facts = Pick<ClusterSnapshot, 'isPartial' | 'nowMs' | 'schedules' | 'tables'>;
type BackupOverrides = NonNullable<Stack['backup_overrides']>;

/** What a user changes. An absent field stays as it is. */
export interface ScheduleChange {
  /** A cron expression. `default` removes the schedule that was set in the cluster. */
  schedule?: string | undefined;
  /** Turns `recover` on. Unless the stack was given a schedule in the cluster, it gets a backup each minute. */
  recover?: boolean | undefined;
  /** Removes the `recover` that was set in the cluster. */
  noRecover?: boolean | undefined;
  /** For `recover`, such as `10m`. Default: twice the time between two backups, and at least five minutes. */
  maxAge?: string | undefined;
}

const eachMinute = '* * * * *';
const minDefaultAgeMs = 300_000;
const hourMs = 3_600_000;
/** How many backups are examined for the longest time between two. Hourly ones then span more than a week. */
const examinedRuns = 200;

const addTarget = (): Advice => commandFor('addBackupTarget', { name: 'NAME', location: 'LOCATION' });

/** Returns the backup settings of a stack with this record, for its services that have none of their own. */
export function settingsOfStack(tables: ClusterTables, record: Stack): EffectiveBackup {
  const { stack } = record;
  return backupSettingsOf({ stack }, { ...tables, stacks: new Map([[stack, { record }]]) });
}

/** Returns the stack's overrides after a change with a valid schedule. Throws `invalid_argument` and `not_found`. */
export function planBackupOverrides(facts: Facts, record: Stack, change: ScheduleChange): BackupOverrides {
  const { backup_overrides: before = {}, stack } = record;
  const recovers = change.recover === true || (before.max_age_s !== undefined && !change.noRecover);
  refuseChange(facts.tables, record, change);
  if (change.maxAge !== undefined && !recovers) throw refusal(stack, 'a maximum age needs recover', 'Add --recover');

  const requested = change.schedule ?? before.schedule ?? impliedSchedule(facts.tables, stack, change);
  const overrides = withoutUndefined<BackupOverrides>({ schedule: requested === 'default' ? undefined : requested });
  if (!recovers) return overrides;

  const { schedule, target } = settingsOfStack(facts.tables, { ...record, backup_overrides: overrides });
  if (!target || !isRemote(target))
    throw refusal(
      stack,
      `recover needs backups on S3 or SFTP, and its target is ${target ? `the directory ${target.name}` : 'missing'}`,
      advise`Add such a target, and name no other one in its settings: ${addTarget()}`,
    );
  if (!schedule) throw refusal(stack, 'recover needs scheduled backups, and they are off', 'Give it a schedule');

  const gapMs = longestGapMs(facts, schedule);
  const keptMs = before.max_age_s === undefined ? Math.max(minDefaultAgeMs, 2 * gapMs) : 1000 * before.max_age_s;
  const maxAgeMs = change.maxAge === undefined ? keptMs : parseDuration(change.maxAge, 'the maximum age');
  if (maxAgeMs <= gapMs)
    throw refusal(
      stack,
      `its backups are up to ${age(gapMs)} apart, and recover would restore none that is older than ${age(maxAgeMs)}`,
      'Give it a more frequent schedule, or a longer --max-age',
    );
  return { ...overrides, max_age_s: Math.ceil(maxAgeMs / 1000) };
}

/** Returns the schedule that `recover` gives a stack without one. Throws if that would keep stopping a service. */
function impliedSchedule(tables: ClusterTables, stack: string, { recover }: ScheduleChange): string | undefined {
  if (!recover) return undefined;
  const stopping = servicesOf(tables, stack).find((service) => stopsAtStackSchedule(tables, service));
  if (!stopping) return eachMinute;
  throw refusal(
    stack,
    `${stopping.name} stops for each backup, and would do so each minute`,
    'Name a schedule, such as @hourly, or replace backup.stop with backup.pause',
  );
}

function stopsAtStackSchedule(tables: ClusterTables, service: Service): boolean {
  const { backup, kind, metadata, run } = service;
  const followsStack = backup?.enabled !== false && backup?.schedule === undefined && metadata?.[marker] !== 'server';
  return followsStack && kind !== 'job' && dataVolumes(run).length > 0 && backupSettingsOf(service, tables).stops;
}

function refusal(stack: string, problem: string, next: string | Advice): PhotonError {
  return new PhotonError('invalid_argument', `${problem}; nothing was written`, { where: `stack ${stack}`, next });
}

/** Throws for a clone, for a contradiction, and for the removal of a `recover` that only the files have. */
function refuseChange(tables: ClusterTables, record: Stack, { noRecover, recover }: ScheduleChange): void {
  const { backup_overrides: before, clone, stack } = record;
  if (clone) throw refusal(stack, 'a clone has no scheduled backups', `Change those of ${clone.of}`);
  if (recover && noRecover) throw refusal(stack, 'recover cannot be both on and off', 'Choose one');
  if (noRecover && before?.max_age_s === undefined && servicesOf(tables, stack).some((service) => service.recover))
    throw new PhotonError('not_found', 'its recover was not set in the cluster; nothing was written', {
      where: `stack ${stack}`,
      next: advise`Remove it from the compose file: ${commandFor('editStackFile', { stack })}`,
    });
}

/** Returns the longest time between two backups. If a frequent schedule skips hours, that is rounded up to hours. */
function longestGapMs(facts: Facts, schedule: Schedule): number {
  if (!isFrequent(schedule)) return examinedGapMs(facts, schedule);

  // The examined runs of a frequent schedule may end before its pause at night or on the weekend.
  const hourlyGapMs = examinedGapMs(facts, { ...schedule, cron: schedule.cron.replace(/\S+/, '0') });
  return hourlyGapMs > hourMs ? hourlyGapMs : examinedGapMs(facts, schedule);
}

function examinedGapMs({ nowMs, schedules }: Facts, schedule: Schedule): number {
  let longestMs = 0;
  let lastMs = schedules.nextRun(schedule, nowMs);
  for (let run = 0; run < examinedRuns && lastMs !== undefined; run++) {
    const nextMs = schedules.nextRun(schedule, lastMs);
    longestMs = Math.max(longestMs, (nextMs ?? lastMs) - lastMs);
    lastMs = nextMs;
  }
  return longestMs;
}

/** Returns what keeps the schedule of a stack from covering all its data, and the services that it stops. */
export function scheduleWarnings(tables: ClusterTables, record: Stack): (string | Advice)[] {
  if (tables.backupTargets.size === 0) return [advise`No backup runs until the cluster has a target: ${addTarget()}`];

  return servicesOf(tables, record.stack).flatMap((service) => {
    const { backup, name } = service;
    if (stopsAtStackSchedule(tables, service)) return `${name} stops for each backup`;
    if (backup?.enabled === false) return `${name} has turned its own backups off`;
    return backup?.schedule === undefined ? [] : `${name} keeps its own schedule, ${backup.schedule}`;
  });
}

/** Warns of each service whose `recover` from the files needs more frequent backups than the new overrides give it. */
export function outdatedRecoverWarnings(facts: Facts, record: Stack, overrides: BackupOverrides): string[] {
  const { schedule } = settingsOfStack(facts.tables, { ...record, backup_overrides: overrides });
  if (!schedule || overrides.max_age_s !== undefined) return [];

  const gapMs = longestGapMs(facts, schedule);
  return servicesOf(facts.tables, record.stack).flatMap(({ backup, name, recover }) => {
    const isFromFiles = recover && recover.max_age_s !== record.backup_overrides?.max_age_s;
    if (!isFromFiles || backup?.schedule !== undefined || 1000 * recover.max_age_s > gapMs) return [];
    return `The backups are up to ${age(gapMs)} apart, which is too long for the recover.max_age_s of ${name}`;
  });
}

/** Returns the price of `recover` for a stack, and what would keep it from restoring all its data. */
export function recoverWarnings({ isPartial, tables }: Facts, stack: string): string[] {
  const services = servicesOf(tables, stack).filter(({ kind }) => kind !== 'job');
  const jobs = servicesOf(tables, stack).filter(({ kind }) => kind === 'job');
  const warnings = ['With recover, an outage of the store stops the app, so that two copies of it never run'];

  const machines = new Set(tables.liveness.keys().map((node) => machineOf(tables, node)));
  if (!isPartial && machines.size < 2) warnings.push('No second machine is up, so recover has none to restore it on');

  for (const { name, run } of services)
    for (const { source } of dataVolumes(run)) {
      const obstacle = whyNotRestored(source, jobs);
      if (obstacle !== undefined) warnings.push(`recover cannot restore ${name}: ${obstacle}`);
    }

  for (const { backup: { target: own } = {}, name } of services) {
    const target = tables.backupTargets.get(own ?? '')?.record;
    if (target && !isRemote(target)) warnings.push(`${name} keeps its own target, ${own}, which is not on S3 or SFTP`);
  }

  const attached = services.flatMap(requestedDatabasesOf).map(({ server }) => server);
  const ownServers = services.filter(({ metadata }) => metadata?.[marker] === 'server').map(({ name }) => name);
  for (const name of new Set([...attached, ...ownServers]))
    if (!survivesItsNode(tables.services.get(name)?.record))
      warnings.push(`This does not cover the database server ${name}, which needs replicas or its own recover`);
  return warnings;
}

/** Returns why the controller would not restore a volume by itself, or undefined. */
function whyNotRestored(source: string, jobs: readonly Service[]): string | undefined {
  if (isMachineFile(source)) return undefined;
  if (source.startsWith('/')) return `${source} is a bind mount. Use a named volume instead`;
  const writer = jobs.find(({ run }) => dataVolumes(run).some((volume) => volume.source === source));
  return writer && `the job ${writer.name} writes to ${source} too. Mount it read-only there`;
}

function survivesItsNode(server: Service | undefined): boolean {
  return server !== undefined && (server.recover !== undefined || Boolean(replicatedVolumeOf(server.run)));
}
