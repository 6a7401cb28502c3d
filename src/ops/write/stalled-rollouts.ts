// Adds notes to the output of apply about rollouts that do not continue by themselves: paused, failed or rolled back.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import type { Change } from './change.ts';
import { updateSettingsOf } from '#model/apps/defaults.ts';
import type { Service } from '#model/core/generated.ts';
import { adviceOn } from '#model/explain/advice.ts';
import type { OpContext } from '#ops/core/context.ts';
import { listKind, readRecord } from '#ops/store/read.ts';
import { failedUpdateOf } from '#plan/apps/rollouts/requested-revision.ts';
import { keyIdsOf, recordIn } from '#plan/core/entries.ts';

/**
 * Adds a note to each updated service whose rollout is paused, and to each unchanged service whose last rollout has
 * failed or was rolled back. The note says how to continue.
 */
export async function noteStalledRollouts(context: OpContext, changes: readonly Change[]): Promise<void> {
  const services = changes.filter(({ manifest }) => manifest.kind === 'service');
  const isPaused = ({ record }: Change): boolean => updateSettingsOf(record as Service).paused;
  for (const change of services) {
    if (change.verdict === 'update' && isPaused(change))
      change.notes.push(advise`its rollout is paused; to resume it: ${resumeAdvice(change)}`);
  }
  const unchanged = services.filter(({ verdict }) => verdict === 'unchanged');
  if (unchanged.length === 0) return;
  const statuses = new Map(
    (await listKind(context, 'service-status')).map((found) => [keyIdsOf(found)[0], recordIn(found)]),
  );
  for (const change of unchanged) {
    const status = statuses.get(change.manifest.ids[0]);
    const state = status?.rollout?.state;
    if (!status || status.observed_mod_revision < change.readAt || (state !== 'failed' && state !== 'rolled_back'))
      continue;
    const update = failedUpdateOf(status);
    if (update) {
      change.notes.push(advise`nothing changes, and its update failed; ${adviceOn(update.type, {}, update.details)}`);
      continue;
    }
    const how = isPaused(change) ? resumeAdvice(change) : commandFor('restartService', { service: nameOf(change) });
    change.notes.push(
      advise`nothing changes, and its rollout ${state === 'failed' ? 'failed' : 'was rolled back'}; to retry: ${how}`,
    );
  }
}

/**
 * Adds a note to each change that builds on a revision whose rollout has failed: an automatic rollback leaves that in
 * the record.
 */
export async function noteFailedBases(context: OpContext, changes: readonly Change[]): Promise<void> {
  for (const change of changes.filter(({ manifest, verdict }) => manifest.kind === 'service' && verdict === 'update')) {
    const status = await readRecord(context, 'service-status', change.manifest.ids);
    const { from_revision: previous, state } = status?.rollout ?? {};
    if (previous === undefined || failedUpdateOf(status) || (state !== 'failed' && state !== 'rolled_back')) continue;
    const undo = commandFor('undoRollout', { service: nameOf(change) });
    change.notes.push(
      advise`its last rollout has failed, and this change builds on that revision; to remove what has failed: ${undo}`,
    );
  }
}

const nameOf = ({ manifest }: Change): string => manifest.ids.join('/');
const resumeAdvice = (change: Change): Advice => adviceOn('rollout_paused', { service: nameOf(change) });
