// Joins the schedules of a stack's slots into runs of the whole stack (ADR 67). Pure.
// Guarantees: a scheduled run starts only for a slot that is due and can be saved, and stops an app only if that is due
// too. A slot is saved alone if it would otherwise wait for long.
import { sha256Hex } from '#model/core/digest.ts';
import type { Backup, StackBackup } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { hasOutcome } from '#model/stacks/deployments.ts';
import { type ClusterTables, entriesOf, type Schedule } from '#plan/core/cluster/snapshot.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { slotName } from '#plan/volumes/move-record.ts';
import { isFrequent } from './frequent.ts';
import { backupSettingsOf, type EffectiveBackup } from './settings.ts';
import type { Subject } from './slot-data.ts';
import { hasStackBackups, partsOf, requestStackBackup, runEntriesOf, stateOfPart } from './stack-backups.ts';

/** After so many failures in a row, a retry no longer saves other data again. */
export const maxIncompleteRetries = 4;

/** How long a slot that is due waits for an earlier run, or for its stack's deployment. */
const patienceMs = 900_000;

/** Returns, by `SERVICE/SLOT`, the oldest run whose part in that slot has yet to start. */
export function runsByWaitingSlot(tables: ClusterTables): Map<string, StackBackup> {
  const open = entriesOf(tables.stackBackups).filter(({ record }) => record.ended_at === undefined);
  const newestFirst = open.sort((a, b) => b.createRevision - a.createRevision || (a.key < b.key ? 1 : -1));
  return new Map(
    newestFirst.flatMap(({ record: run }) =>
      (run.parts ?? []).flatMap((part) => (stateOfPart(tables, run, part) === 'waits' ? [[slotName(part), run]] : [])),
    ),
  );
}

/**
 * Leaves the scheduled backup of a slot, which could start now, to a run of its stack, and requests that run unless one
 * is open. Returns false if the slot is saved alone.
 */
export function leaveToStack(context: PlanContext, { service: { stack }, settings }: Subject, record: Backup): boolean {
  const { nonce, nowMs, tables } = context.snapshot;
  if (stack === undefined || !tables.stacks.has(stack) || !hasStackBackups(tables)) return false;

  const slots = ownSlotsOf(tables, stack);
  if (!sameJson(settings.schedule, scheduleOf(tables, stack, slots))) return false;
  if (slots.length > 1 && (record.backup?.failures ?? 0) > maxIncompleteRetries) return false;

  const isRecent = (since: string | undefined): boolean => nowMs - (timeoutStartMs(context, since) ?? 0) < patienceMs;
  const runs = runEntriesOf(tables, stack);
  const open = runs.find((entry) => entry.record.ended_at === undefined);
  if (open) return isRecent(open.record.created_at);

  // A run that could not start has no parts, and the next one would fail in the same way.
  const last = runs.at(-1);
  if (last?.record.trigger === 'schedule' && !last.record.parts && isRecent(last.record.ended_at)) return false;

  // The other services of a new stack have no data yet.
  if (record.snapshots.length === 0 && isDeploying(tables, stack) && isRecent(record.created_at)) return true;

  // A part would wait for the verification of its slot, and be that much younger than the others.
  const awaitsVerification = ({ backup }: OwnSlot): boolean => {
    const { obstacle, verify, verify_due_at: dueAt = '' } = backup ?? {};
    const isDue = (parseTimestamp(dueAt) ?? Infinity) <= nowMs && isRecent(dueAt);
    return isDue && obstacle === undefined && verify?.problem === undefined;
  };
  const others = slots.filter(({ service, slot }) => service !== record.service || String(slot) !== record.slot);
  if (isFrequent(settings.schedule) && others.some(awaitsVerification)) return true;

  const stopsEarly = ({ backup, service, settings: { stops }, slot }: OwnSlot): boolean => {
    const isThisSlot = service === record.service && String(slot) === record.slot;
    const isDue = (parseTimestamp(backup?.due_at ?? '') ?? 0) <= nowMs && backup?.backup?.failures === undefined;
    return stops && !isThisSlot && !isDue;
  };
  if (slots.some(stopsEarly)) return false;

  // All slots of the stack choose the same id in one plan.
  const id = sha256Hex(`${nonce} ${stack} ${last?.key}`).slice(0, 8);
  requestStackBackup(context, { stack, backup_id: id, trigger: 'schedule' });
  return true;
}

type OwnSlot = ReturnType<typeof ownSlotsOf>[number];

/** Returns the parts of a stack that belong to its own services, with their settings and their backups. */
function ownSlotsOf(tables: ClusterTables, stack: string) {
  return partsOf(tables, stack).flatMap((part) => {
    const service = tables.services.get(part.service)?.record;
    const backup = tables.backups.get(part.service)?.get(String(part.slot))?.record;
    return service?.stack === stack ? { ...part, backup, settings: backupSettingsOf(service, tables) } : [];
  });
}

/**
 * Returns the schedule of a stack's runs: that of the slots whose backup stops an app, or else the one that all slots
 * share, or else that of the stack. There is none if the slots that stop disagree.
 */
function scheduleOf(tables: ClusterTables, stack: string, slots: readonly OwnSlot[]): Schedule | undefined {
  const stopping = slots.filter(({ settings }) => settings.stops);
  const [first, ...others] = (stopping.length > 0 ? stopping : slots).map(({ settings }) => settings.schedule);
  if (others.every((other) => sameJson(other, first))) return first;
  return stopping.length > 0 ? undefined : backupSettingsOf({ stack }, tables).schedule;
}

/** Returns the retention of a stack's runs: the one that all its slots share, or else that of the stack. */
export function keepOf(tables: ClusterTables, stack: string): EffectiveBackup['keep'] {
  const [first, ...others] = ownSlotsOf(tables, stack).map(({ settings }) => settings.keep);
  return first && others.every((other) => sameJson(other, first)) ? first : backupSettingsOf({ stack }, tables).keep;
}

function isDeploying({ deploymentStatuses, deployments, stacks }: ClusterTables, stack: string): boolean {
  const number = String(stacks.get(stack)?.record.deployment);
  return !!deployments.get(stack)?.has(number) && !hasOutcome(deploymentStatuses.get(stack)?.get(number)?.record);
}
