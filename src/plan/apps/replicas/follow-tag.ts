// `update.follow`: asks the registry on a schedule, and records a new revision if the tag has moved
// (requested-revision.ts).
// Guarantees: no update of a service with data without a backup that has just succeeded, none beyond a grant, and none
// to an image that has failed. A check that is due waits for the end of a rollout. An image that a user has undone
// stays undone until the tag moves again.
import { commandLine } from '#model/core/advice.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { Service, ServiceRevision, ServiceStatus } from '#model/core/generated.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { workloadOfService } from '#plan/grants/grants.ts';
import { planAction } from '#plan/core/cluster/context.ts';
import { isAbandoned, nextPlace, recordedRevisions, revisionsOfSpec } from '#plan/apps/rollouts/requested-revision.ts';
import { architecturesIn, imageQuestionOf } from '#plan/apps/rollouts/revision-image.ts';
import type { ImageAnswer } from '#plan/core/cluster/snapshot.ts';
import type { ReportedCondition, ServiceReport } from '#plan/core/cluster/status.ts';
import { verifiedRouteOf } from '#plan/apps/rollouts/verify-request.ts';
import type { ManagedService } from './managed-service.ts';
import { oldestFirst } from '#plan/core/entries.ts';

/** After a longer pause, a restore of the backup would lose too much. */
const backupLastsMs = 600_000;

type Follow = NonNullable<ServiceStatus['follow']>;
/** `done`: the tag has not moved. `waits`: the check stays due. */
type Outcome = 'done' | 'waits' | { problem: string; advice: string };

/**
 * Plans `update.follow`: if the scheduled check is due, asks the registry whether the image's tag has moved. Returns
 * the fields of the status: the time of the next check, and conditions for a skipped or failed update.
 */
export function planFollow(managed: ManagedService): Pick<ServiceReport, 'conditions' | 'follow'> {
  const { context, entry, service } = managed;
  const { nowMs, schedules, tables } = context.snapshot;
  const conditions = failuresOf(managed);
  if (!service.update?.follow) return { conditions };
  const { schedule: cron, time_zone = 'UTC' } = service.update.follow;
  const nextMs = schedules.nextRun({ cron, time_zone }, nowMs);
  if (nextMs === undefined) {
    const problem = schedules.problem({ cron, time_zone })?.message ?? 'has no next time';
    return {
      conditions: [
        ...conditions,
        conditionOf(
          explain('update_skipped', {
            problem: `update.follow ${problem}`,
            advice: 'correct its schedule or time_zone',
          }),
        ),
      ],
    };
  }
  const previousFollow = tables.statuses.get(service.name)?.record.follow;
  const isDue = previousFollow !== undefined && (parseTimestamp(previousFollow.next_check_at) ?? 0) <= nowMs;
  const outcome = isDue ? checkTag(managed, previousFollow.next_check_at) : previousFollow?.skipped;
  // While the check waits, it stays due and keeps the reason of the last skip.
  const skipped = outcome === 'waits' ? previousFollow?.skipped : outcome === 'done' ? undefined : outcome;
  const follow: Follow = {
    next_check_at: previousFollow && outcome === 'waits' ? previousFollow.next_check_at : timestamp(nextMs),
    ...(skipped && { skipped }),
  };
  if (outcome !== 'waits') context.blocked.push({ key: entry.key, ...explain('schedule'), retryAt: nextMs });
  return { follow, conditions: [...conditions, ...(skipped ? [conditionOf(explain('update_skipped', skipped))] : [])] };
}

function conditionOf(explained: Explained): ReportedCondition {
  return { type: explained.reason, ...explained };
}

/** Returns the revision with the image that the tag named last. */
function newestRevisionOf({ base, context, service }: ManagedService): ServiceRevision | undefined {
  const revisions = oldestFirst(context.snapshot.tables.revisions.get(service.name)?.values());
  return revisionsOfSpec(revisions, base).at(-1);
}

/** Returns the condition for an automatic update of the image that has failed or was rolled back, if there is one. */
function failuresOf(managed: ManagedService): ReportedCondition[] {
  const { context, decision, service } = managed;
  const { followed, image_digest: image = '' } =
    context.snapshot.tables.revisions.get(service.name)?.get(decision.revision)?.record ?? {};
  if (
    decision.rollout.state === 'failed' &&
    followed?.has_data &&
    followed.from !== undefined &&
    followed.backup_at !== undefined
  )
    return [
      conditionOf(
        explain('update_failed', {
          service: service.name,
          image,
          at: followed.backup_at,
          previous: followed.from,
          ...databasesOf(service, followed),
        }),
      ),
    ];
  const newest = service.update?.follow && newestRevisionOf(managed);
  if (!newest || !isAbandoned(newest)) return [];

  const details = { image: newest.image_digest ?? '', at: newest.followed?.backup_at };
  return [conditionOf(explain('update_returned', { ...details, ...databasesOf(service, newest.followed) }))];
}

/** Returns the details of a reason that say which backups have the databases from before an update. */
function databasesOf(
  { stack }: Service,
  followed: ServiceRevision['followed'],
): { servers?: string[]; stack?: string } {
  const names = followed?.databases_in;
  if (!names) return {};
  return stack === undefined ? { servers: names } : { stack };
}

/**
 * Asks the registry whether a followed tag has moved, and if so plans the update. It waits while a rollout is
 * unfinished.
 */
function checkTag(managed: ManagedService, due: string): Outcome {
  const { context, decision, image, replicas, service, update } = managed;
  if (decision.rollout.state !== 'complete' || replicas === 0 || update.paused) return 'waits';
  const { memory, tables } = context.snapshot;
  const asked = imageQuestionOf(context, service, decision.revision);
  const key = `${asked.key} ${due}`;
  context.images.set(key, asked.question);
  const answer = memory.images?.get(key);
  if (!answer) return waits(managed);
  if ('refusal' in answer)
    return skip(
      answer.refusal,
      answer.advice ?? `add a login: ${commandLine('loginRegistry', { registry: 'HOST', username: 'USER' })}`,
    );
  if ('problem' in answer)
    return skip(answer.problem, 'check the registry and run.image; the controller asks again on schedule');
  const { digest } = answer;
  const failed = recordedRevisions(tables, service.name).filter((revision) => revision.followed && revision.failed);
  if ([image, newestRevisionOf(managed), ...failed].some((image) => image?.image_digest === digest)) return 'done';
  if (
    workloadOfService(service, context.reserved).access.length > 0 &&
    !tables.grants.get(service.name)?.record.later_revisions
  )
    return skip(
      `the tag names ${digest}, but the grant holds only for the running image`,
      `as an operator: ${commandLine('restartService', { service: service.name })}; or apply it with --allow-host-access --later-revisions`,
    );
  return updateTo(managed, answer, sha256Hex(`${decision.revision} ${digest} ${due}`).slice(0, 16));
}

/** Records a new revision with the image that the tag now names, after a backup of the data if one is needed. */
function updateTo(
  managed: ManagedService,
  answer: Extract<ImageAnswer, { digest: string }>,
  revision: string,
): Outcome {
  const { digest } = answer;
  const { base, context, decision, entry, service } = managed;
  const { nowMs, tables } = context.snapshot;
  const { name } = service;
  const backup = managed.backUp(context, service, revision, digest);
  if (backup === 'waits') return waits(managed);
  if ('problem' in backup) return skip(backup.problem, backup.advice);
  const { at: backupAt, databasesIn = [], hasData } = backup;
  // The backup is too old for this update, so this check ends without one.
  if (backupAt !== undefined && nowMs - (parseTimestamp(backupAt) ?? 0) > backupLastsMs) return 'done';
  const record: ServiceRevision = {
    service: name,
    revision,
    ...nextPlace(service, recordedRevisions(tables, name)),
    created_at: timestamp(nowMs),
    image_digest: digest,
    ...architecturesIn(answer),
    followed: {
      base,
      from: decision.revision,
      ...(hasData && { has_data: true }),
      ...(backupAt !== undefined && { backup_at: backupAt }),
      ...(databasesIn.length > 0 && { databases_in: databasesIn }),
    },
    spec: decision.target.spec,
  };
  if (verifiedRouteOf(tables, service)) record.is_unproven = true;
  const key = context.key('revision', name, revision);
  const guards = [{ key: entry.key, modRevision: entry.modRevision }];
  planAction(context, 'revision_record', key, `its tag names ${digest}`, [{ key, record, expect: 0 }], guards);
  return 'waits';
}

/** Records that the service waits for its schedule, so that it does not count as settled. */
function waits({ context, entry }: ManagedService): Outcome {
  context.blocked.push({ key: entry.key, ...explain('schedule') });
  return 'waits';
}

function skip(problem: string, advice: string): Outcome {
  return { problem: problem.slice(0, 1000), advice: advice.slice(0, 1000) };
}
