// Joins the schedules of a stack's slots into runs of the whole stack (ADR 67). Pure.
// Guarantees: a scheduled run starts only for a slot that is due and can be saved, and stops an app only if that is due
// too. A slot is saved alone if it would otherwise wait for long.
import { sha256Hex } from '#model/core/digest.ts';
import type { Backup, Service, StackBackup } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { marker } from '#model/databases/marker.ts';
import { hasOutcome } from '#model/stacks/deployments.ts';
import { type ClusterSnapshot, type ClusterTables, entriesOf, type Schedule } from '#plan/core/cluster/snapshot.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { slotName } from '#plan/volumes/move-record.ts';
import { frequentVerifyCron, verifiesBeside } from './frequent.ts';
import { reachInDays } from './retention.ts';
import { backupSettingsOf, type EffectiveBackup } from './settings.ts';
import type { Subject } from './slot-data.ts';
import {
  hasStackBackups,
  partsOf,
  requestStackBackup,
  runEntriesOf,
  servicesOf,
  stateOfPart,
} from './stack-backups.ts';

/** After so many failures in a row, a retry no longer saves other data again. */
export const maxIncompleteRetries = 4;

/** How long a slot that is due waits for an earlier run, or for its stack's deployment. */
const patienceMs = 900_000;

/** Of two schedules, the less frequent one needs longer for this many runs. */
const comparedRuns = 8;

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
  const { nowMs, tables } = context.snapshot;
  if (stack === undefined || !tables.stacks.has(stack) || !hasStackBackups(tables)) return false;

  const slots = ownSlotsOf(tables, stack);
  // A run would also save a slot whose stack or cluster has turned its backups off.
  if (slots.some((slot) => !slot.settings.isEnabled)) return false;
  if (!schedulesOf(context, stack, slots).some((schedule) => sameJson(schedule, settings.schedule))) return false;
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
  if (settings.isFrequent && !verifiesBeside(settings) && others.some(awaitsVerification)) return true;

  const stopsEarly = ({ backup, service, settings: { stops }, slot }: OwnSlot): boolean => {
    const isThisSlot = service === record.service && String(slot) === record.slot;
    const isDue = (parseTimestamp(backup?.due_at ?? '') ?? 0) <= nowMs && backup?.backup?.failures === undefined;
    return stops && !isThisSlot && !isDue;
  };
  if (slots.some(stopsEarly)) return false;

  requestScheduled(context, stack);
  return true;
}

/** Requests the next scheduled run of a stack. All its slots choose the same id in one plan. */
export function requestScheduled(context: PlanContext, stack: string): void {
  const { nonce, tables } = context.snapshot;
  const id = sha256Hex(`${nonce} ${stack} ${runEntriesOf(tables, stack).at(-1)?.key}`).slice(0, 8);
  requestStackBackup(context, { stack, backup_id: id, trigger: 'schedule' });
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
 * Returns the schedules at whose times a slot requests a run of its stack: those of the slots whose backup stops an
 * app, or else the one that `sharedScheduleOf` chooses.
 */
function schedulesOf(context: PlanContext, stack: string, slots: readonly OwnSlot[]): (Schedule | undefined)[] {
  const all = slots.map(({ settings }) => settings);
  const stopping = all.filter(({ stops }) => stops);
  return stopping.length > 0 ? stopping.map(({ schedule }) => schedule) : [sharedScheduleOf(context, stack, all)];
}

/** Returns the schedule of a stack if one of these settings has that, or else the least frequent one of theirs. */
export function sharedScheduleOf(
  { snapshot }: PlanContext,
  stack: string,
  settings: readonly EffectiveBackup[],
): Schedule | undefined {
  const schedules = settings.flatMap(({ schedule }) => schedule ?? []);
  const [first] = schedules;
  if (schedules.every((schedule) => sameJson(schedule, first))) return first;

  const ofStack = backupSettingsOf({ stack }, snapshot.tables).schedule;
  if (schedules.some((schedule) => sameJson(schedule, ofStack))) return ofStack;

  return schedules.toSorted((a, b) => intervalOf(snapshot, b) - intervalOf(snapshot, a))[0];
}

/** Returns the mean time between the runs of a schedule. It counts from a fixed time, so that all plans agree. */
function intervalOf({ schedules }: ClusterSnapshot, schedule: Schedule): number {
  const firstMs = schedules.nextRun(schedule, 0) ?? 0;
  let atMs = firstMs;
  for (let run = 0; run < comparedRuns; run++) atMs = schedules.nextRun(schedule, atMs) ?? atMs;
  return (atMs - firstMs) / comparedRuns;
}

/** Returns the settings of a stack's services that have a database on a server, unless their backups are off. */
export function consumerSettingsOf(tables: ClusterTables, stack: string): EffectiveBackup[] {
  return servicesOf(tables, stack)
    .filter(({ databases }) => databases?.length)
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map((service) => backupSettingsOf(service, tables))
    .filter(({ isEnabled }) => isEnabled);
}

/** Returns the backup settings for the slots of a service. A server is saved as often as the stacks of its databases. */
export function slotSettingsOf(tables: ClusterTables, name: string): EffectiveBackup {
  const service: Partial<Service> = tables.services.get(name)?.record ?? {};
  const settings = backupSettingsOf(service, tables);
  if (service.metadata?.[marker] !== 'server') return settings;

  // The jobs of its databases count, because a deployer can name any server in its own services.
  const stacks = servicesOf(tables, service.stack).flatMap(({ metadata }) => {
    const [server, stack] = metadata?.[marker]?.split('/') ?? [];
    return server === name && stack !== undefined ? stack : [];
  });
  const consumers = [...new Set(stacks)].flatMap((stack) => consumerSettingsOf(tables, stack));
  if (!consumers.some(({ isFrequent }) => isFrequent)) return settings;
  return { ...settings, isFrequent: true, verify: settings.verify ?? { cron: frequentVerifyCron, time_zone: 'UTC' } };
}

/**
 * Returns the retention of a stack's runs: the one that all its slots share, or without slots the consumers of its
 * databases, or else that of the stack.
 */
export function keepOf(tables: ClusterTables, stack: string): EffectiveBackup['keep'] {
  const [first, ...others] = settingsOfData(tables, stack).map(({ keep }) => keep);
  return first && others.every((other) => sameJson(other, first)) ? first : backupSettingsOf({ stack }, tables).keep;
}

function settingsOfData(tables: ClusterTables, stack: string): EffectiveBackup[] {
  const ofSlots = ownSlotsOf(tables, stack).map(({ settings }) => settings);
  return ofSlots.length > 0 ? ofSlots : consumerSettingsOf(tables, stack);
}

/** Returns how many days the longest retention of a stack or of its services reaches back, with its schedule. */
export function retentionDaysOf(context: PlanContext, stack: string): number {
  const { snapshot } = context;
  const settings = settingsOfData(snapshot.tables, stack);
  const schedule = sharedScheduleOf(context, stack, settings);
  const intervalMs = schedule ? intervalOf(snapshot, schedule) : 0;
  const keeps = [keepOf(snapshot.tables, stack), ...settings.map(({ keep }) => keep)];
  return Math.max(...keeps.map((keep) => reachInDays(keep, intervalMs)));
}

/** Checks whether a stack's deployment is under way. A paused one does not count, because it may wait without end. */
export function isDeploying({ deploymentStatuses, deployments, stacks }: ClusterTables, stack: string): boolean {
  const number = String(stacks.get(stack)?.record.deployment);
  const status = deploymentStatuses.get(stack)?.get(number)?.record;
  return !!deployments.get(stack)?.has(number) && !hasOutcome(status) && status?.state !== 'paused';
}
