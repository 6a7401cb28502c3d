// The backups of whole stacks: which slots are their parts, and which backups those have (ADR 67). Pure.
// Guarantees: a backup is complete only if a controller has recorded an undamaged snapshot of each part in that run.
import type { Backup, Service, StackBackup } from '#model/core/generated.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { requestedDatabasesOf, sqlNameOf } from '#model/databases/requests.ts';
import { marker } from '#model/databases/marker.ts';
import { secretScopeOf } from '#model/secrets/secrets.ts';
import { firstFormatWithDeployments } from '#model/stacks/deployments.ts';
import type { Entry } from '#model/store/entry.ts';
import { planAction } from '#plan/core/cluster/context.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { slotName } from '#plan/volumes/move-record.ts';
import { isDamaged } from './damage.ts';
import type { Snapshot } from './retention.ts';
import { backupSettingsOf, isBackedUp, type SettingsTables } from './settings.ts';
import { sourcesOf } from './slot-data.ts';

export type Part = NonNullable<StackBackup['parts']>[number];

export interface WholeBackup {
  record: StackBackup;
  /** The time of its oldest part. */
  at: string;
  isComplete: boolean;
  /** `snapshot` is absent unless the part is saved and usable. */
  parts: (Part & { snapshot?: Snapshot })[];
}

/** Returns the name by which snapshots, orders and activities refer to the backup of a stack. */
export const runOf = ({ backup_id: id, stack }: Pick<StackBackup, 'backup_id' | 'stack'>): string => `${stack}/${id}`;

/** Checks whether the store's format has backups of stacks. */
export function hasStackBackups({ meta }: Pick<SettingsTables, 'meta'>): boolean {
  return (meta?.record.format ?? firstFormatWithDeployments) >= firstFormatWithDeployments;
}

/** The services of some tables by stack, and their `changes` then. At midnight, one plan needs those of each stack. */
const lastGrouped = new WeakMap<ClusterTables, { changes: number; byStack: Map<string | undefined, Service[]> }>();

export function servicesOf(tables: ClusterTables, stack: string | undefined): readonly Service[] {
  let grouped = lastGrouped.get(tables);
  if (grouped?.changes !== tables.changes) {
    const services = tables.services.values().map(({ record }) => record);
    grouped = { changes: tables.changes, byStack: Map.groupBy(services, (service) => service.stack) };
    lastGrouped.set(tables, grouped);
  }
  return grouped.byStack.get(stack) ?? [];
}

/**
 * Returns the slots that a backup of a stack saves now: those of its services, and of the servers that have its
 * databases. Jobs are left out, and so is a service that has turned its own backups off.
 */
export function partsOf(tables: ClusterTables, stack: string): Part[] {
  const own = servicesOf(tables, stack);
  const requested = own.flatMap(requestedDatabasesOf).filter((database) => isProvided(tables, database));
  const databasesByServer = Map.groupBy(requested, ({ server }) => server);
  const servers = [...databasesByServer.keys()].flatMap((name) => tables.services.get(name)?.record ?? []);

  const saved = [...new Set([...own, ...servers])].filter(
    ({ backup, kind }) => kind !== 'job' && backup?.enabled !== false,
  );
  return saved
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .flatMap((service) => {
      const names = databasesByServer.get(service.name)?.map(({ name }) => name);
      return slotsOf(tables, service).map((part) =>
        names ? { ...part, databases: [...new Set(names)].sort() } : part,
      );
    });
}

/** Returns why `partsOf` may lack data of a stack, or undefined: a record that says where it is cannot be read. */
export function whyPartsUnknown(tables: ClusterTables, stack: string): string | undefined {
  const own = servicesOf(tables, stack);
  const requested = own.flatMap(requestedDatabasesOf);
  const missing = requested.filter((database) => !isProvided(tables, database));
  const withData = [...own.map(({ name }) => name), ...requested.map(({ server }) => server)];

  for (const { ids, kind } of tables.invalid.values()) {
    const name = ids['service'] ?? ids['name'] ?? '';
    if (kind === 'volume' && withData.includes(name)) return `a record of the volumes of ${name} is invalid`;
    if (kind !== 'service') continue;

    const isOwn = name.startsWith(`${stack}-`) && tables.volumes.has(name);
    const isServerOrJob = missing.some(({ server }) => name === server || name.startsWith(`${server}-`));
    if (isOwn || isServerOrJob) return `the record of the service ${name} is invalid`;
  }
  return undefined;
}

/** Checks whether a stack has data that gets backups, or may have some, as a record is invalid. */
export function mayHaveBackups(tables: ClusterTables, stack: string): boolean {
  const parts = partsOf(tables, stack);
  if (parts.some(({ service }) => isBackedUp(tables, service))) return true;

  const hasInvalidTarget = tables.invalid.values().some(({ kind }) => kind === 'backup-target');
  if (tables.backupTargets.size === 0 && !hasInvalidTarget) return false;
  const isEnabled = (service: string): boolean =>
    backupSettingsOf(tables.services.get(service)?.record ?? {}, tables).isEnabled;
  return parts.some(({ service }) => isEnabled(service)) || whyPartsUnknown(tables, stack) !== undefined;
}

/** Checks whether a server has the job of a database. A deployer can name any server in its own services. */
export function isProvided(
  tables: ClusterTables,
  { name, server, stack }: ReturnType<typeof requestedDatabasesOf>[number],
): boolean {
  const service = tables.services.get(server)?.record;
  if (service?.metadata?.[marker] !== 'server') return false;
  return servicesOf(tables, service.stack).some(
    ({ metadata }) => metadata?.[marker] === `${server}/${secretScopeOf(stack)}/${name}`,
  );
}

function slotsOf(tables: ClusterTables, service: Service): Part[] {
  const parts = [...(tables.volumes.get(service.name)?.values() ?? [])].map(({ record: volume }) => ({
    service: service.name,
    slot: Number(volume.slot),
    sources: sourcesOf(tables, { service, volume }),
  }));
  return parts.filter(({ sources }) => sources.length > 0).sort((a, b) => a.slot - b.slot);
}

/** Returns the records of a stack's backups, the oldest first. The store's order counts, as a clock may be wrong. */
export function runEntriesOf(
  { stackBackups }: Pick<ClusterTables, 'stackBackups'>,
  stack: string,
): Entry<StackBackup>[] {
  return [...(stackBackups.get(stack)?.values() ?? [])].sort(
    (a, b) =>
      a.createRevision - b.createRevision || (a.record.created_at + a.key < b.record.created_at + b.key ? -1 : 1),
  );
}

/** Returns a stack's backup with the snapshots of its parts. */
export function wholeBackupOf({ backups }: Pick<ClusterTables, 'backups'>, record: StackBackup): WholeBackup {
  const run = runOf(record);
  const parts: WholeBackup['parts'] = (record.parts ?? []).map((part) => {
    const slot = backups.get(part.service)?.get(String(part.slot))?.record;
    if (!slot) return part.saved ? { ...part, snapshot: part.saved } : part;

    const snapshot = slot.snapshots.find((candidate) => candidate.run === run && isUsableForRun(slot, candidate));
    return snapshot ? { ...part, snapshot } : part;
  });

  const [oldestAt] = parts.flatMap(({ snapshot }) => snapshot?.at ?? []).sort();
  const hasSucceeded = record.ended_at !== undefined && record.problem === undefined;
  return {
    record,
    at: oldestAt ?? record.started_at ?? record.created_at,
    isComplete: hasSucceeded && parts.length > 0 && parts.every(({ snapshot }) => snapshot),
    parts,
  };
}

/** Returns the backups of a stack, the newest first, including those that run or have failed. */
export function stackBackupsOf(tables: Pick<ClusterTables, 'backups' | 'stackBackups'>, stack: string): WholeBackup[] {
  return runEntriesOf(tables, stack)
    .reverse()
    .map(({ record }) => wholeBackupOf(tables, record));
}

/** Returns the newest complete backup of a stack; with `at`, of those that have no later part. */
export function newestWhole(tables: ClusterTables, stack: string, at?: string): WholeBackup | undefined {
  return stackBackupsOf(tables, stack).find(
    ({ isComplete, parts }) => isComplete && parts.every(({ snapshot }) => snapshot && isUpTo(snapshot, at)),
  );
}

/** Checks whether a controller has recorded a snapshot, and nothing has found it incomplete or damaged. */
export function isUsable(slot: Backup, snapshot: Snapshot): boolean {
  return (snapshot.found_at ?? snapshot.lacks ?? snapshot.failed_at) === undefined && !isDamaged(slot, snapshot);
}

function isUsableForRun(slot: Backup, snapshot: Snapshot): boolean {
  return snapshot.serves_run ? snapshot.found_at === undefined && !isDamaged(slot, snapshot) : isUsable(slot, snapshot);
}

/**
 * Checks whether the backup of a stack is complete without these databases of a server. The stack's own server may be
 * restored as a whole, so there it needs all databases except those of other stacks.
 */
export function isCompleteWithout(
  tables: ClusterTables,
  run: string | undefined,
  { service, slot }: Backup,
  missing: readonly string[] | undefined,
): boolean {
  const [stack = '', id = ''] = run?.split('/') ?? [];
  const parts = tables.stackBackups.get(stack)?.get(id)?.record.parts;
  const needed = parts?.find((part) => slotName(part) === `${service}/${slot}`)?.databases;
  const server = tables.services.get(service)?.record;
  if (!missing?.length || !needed || !server) return false;
  if (server.stack !== stack) return needed.every((name) => !missing.includes(sqlNameOf({ name, stack })));

  const ofOthers = servicesOf(tables, stack).flatMap(({ metadata, run: job }) => {
    const [serverName, scope] = metadata?.[marker]?.split('/') ?? [];
    return serverName === service && scope !== stack ? (job?.env?.['DATABASE'] ?? []) : [];
  });
  return missing.every((name) => ofOthers.includes(name));
}

/** Users see times in whole seconds. */
function isUpTo(snapshot: Snapshot, limit: string | undefined): boolean {
  return limit === undefined || (parseTimestamp(snapshot.at) ?? 0) < (parseTimestamp(limit) ?? 0) + 1000;
}

/**
 * Returns the id of a slot's part in the stack's backup of which another slot has begun the verification that is due,
 * or else in the newest complete one. Otherwise each slot would verify its part of another frequent backup. Returns
 * undefined if the slot has verified that part, or has none.
 */
export function partToVerify(tables: ClusterTables, record: Backup): string | undefined {
  const { service, slot, snapshots, verify_due_at: dueAt = '' } = record;
  // A server is saved by the runs of other stacks.
  const [stack = ''] = snapshots.find(({ found_at: foundAt, run }) => run && !foundAt)?.run?.split('/') ?? [];
  const checked = new Set(
    entriesOf(tables.orders).map(({ record: order }) => order.task === 'verify' && order.snapshot),
  );
  const isBegun = ({ parts }: WholeBackup): boolean =>
    parts.some(({ snapshot }) => snapshot && (checked.has(snapshot.id) || (snapshot.readable_at ?? '') >= dueAt));

  const complete = stackBackupsOf(tables, stack).filter(({ isComplete }) => isComplete);
  const backup = complete.find(isBegun) ?? complete[0];
  const own = backup?.parts.find((part) => slotName(part) === `${service}/${slot}`)?.snapshot;
  return own?.readable_at === undefined ? own?.id : undefined;
}

function timesOf({ parts }: Pick<WholeBackup, 'parts'>): number[] {
  return parts.flatMap(({ snapshot }) => parseTimestamp(snapshot?.at ?? '') ?? []);
}

/**
 * Returns the backup of a stack with this id. If there is none, it plans its creation and returns undefined. It has
 * ended once its record has `ended_at`, and has then succeeded if it is complete.
 */
export function requestStackBackup(
  context: PlanContext,
  request: Pick<StackBackup, 'stack' | 'backup_id' | 'trigger' | 'before'>,
): WholeBackup | undefined {
  const { nowMs, tables } = context.snapshot;
  const found = tables.stackBackups.get(request.stack)?.get(request.backup_id)?.record;
  if (found) return wholeBackupOf(tables, found);

  const key = context.key('stack-backup', request.stack, request.backup_id);
  const record: StackBackup = { ...request, created_at: timestamp(nowMs) };
  if (!context.actions.some((action) => action.key === key))
    planAction(context, 'backup_request', key, `its trigger is: ${request.trigger}`, [
      { key, record, expect: tables.invalid.get(key)?.modRevision ?? 0 },
    ]);
  return undefined;
}

/** Returns how far a part of a run is, by the record of its slot. */
export function stateOfPart(
  { backups }: Pick<ClusterTables, 'backups'>,
  record: StackBackup,
  part: Part,
): 'waits' | 'runs' | 'saved' | { problem: string } {
  if (part.problem !== undefined) return { problem: part.problem };
  if (part.saved) return 'saved';

  const run = runOf(record);
  const { backup: attempt, running, snapshots = [] } = backups.get(part.service)?.get(String(part.slot))?.record ?? {};
  if (running?.run === run) return 'runs';
  if (snapshots.some((snapshot) => snapshot.run === run && snapshot.serves_run)) return 'saved';
  if (attempt?.run === run) return attempt.problem === undefined ? 'saved' : { problem: attempt.problem };
  return snapshots.some((snapshot) => snapshot.run === run && snapshot.found_at === undefined) ? 'saved' : 'waits';
}

/** Returns how long after its first part the last part of a backup began, in seconds. */
export function spreadOf(backup: Pick<WholeBackup, 'parts'>): number {
  const times = timesOf(backup);
  return times.length === 0 ? 0 : Math.ceil((Math.max(...times) - Math.min(...times)) / 1000);
}

/** Returns why a backup that has ended is not complete. */
export function whyIncomplete({ parts, record }: WholeBackup): string {
  const lost = parts.filter(({ snapshot }) => !snapshot).map(slotName);
  return record.problem ?? `its part ${lost.join(', ')} is deleted, damaged or has failed its verification`;
}

/**
 * Returns the newest usable backup of each slot of a stack, up to `at`, for a stack without a complete backup. They may
 * be far apart.
 */
export function newestParts(tables: ClusterTables, stack: string, at?: string): WholeBackup['parts'] {
  return partsOf(tables, stack).map((part) => {
    const slot = tables.backups.get(part.service)?.get(String(part.slot))?.record;
    const isOwn = slot?.stack === tables.services.get(part.service)?.record.stack;
    const snapshot = slot?.snapshots.find((candidate) => isOwn && isUsable(slot, candidate) && isUpTo(candidate, at));
    return snapshot ? { ...part, snapshot } : part;
  });
}
