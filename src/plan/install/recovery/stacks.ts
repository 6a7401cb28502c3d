// Keeps the parts of a stack together after the loss of all machines, and says where that was not possible. Pure.
// Guarantees: to be from one run, no part goes back more than an hour behind its newest backup.
import { commandLine } from '#model/core/advice.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { age } from '#model/core/duration.ts';
import type { Backup, BackupTarget, Move, SavedSnapshot, VolumeOrder } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { isRemote, repositoryOf } from '#plan/backups/repository.ts';
import { backupSettingsOf } from '#plan/backups/settings.ts';
import { isUsable, newestWhole, type Part, partsOf, runOf } from '#plan/backups/stack-backups.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { backupOf, type ChosenBackup } from '#plan/moves/restore-request.ts';
import { concerns, movesOf, slotName } from '#plan/volumes/move-record.ts';

/** The backups that directory targets have, by `SERVICE/SLOT`, the newest first. The store may lack the later ones. */
export type Listings = ReadonlyMap<string, readonly SavedSnapshot[]>;

/** How much of a part's newer data is set aside, so that it matches the other parts. */
const maxSetAsideMs = 3_600_000;

interface OwnPart extends Part {
  record: Backup | undefined;
  target: BackupTarget | undefined;
}

/** Returns the parts of a stack without its servers. Those get their newest state, as they may serve other stacks. */
function ownPartsOf(tables: ClusterTables, stack: string): OwnPart[] {
  return partsOf(tables, stack).flatMap((part) => {
    const service = tables.services.get(part.service)?.record;
    if (part.databases || service?.stack !== stack) return [];
    return { ...part, record: backupOf(tables, part), target: backupSettingsOf(service, tables).target };
  });
}

/** Returns the orders with which a node lists the backups in directories, for the stacks that have several parts. */
export function listingOrders(tables: ClusterTables, stacks: Iterable<string>, node: string): Map<string, VolumeOrder> {
  const parts = [...stacks].map((stack) => ownPartsOf(tables, stack)).filter((own) => own.length > 1);
  const restoredAt = tables.meta?.record.restore?.restored_at;

  const orders = new Map<string, VolumeOrder>();
  for (const { record, target, ...part } of parts.flat()) {
    if (!record || !target || isRemote(target) || restoredAt === undefined) continue;
    orders.set(slotName(part), {
      node_id: node,
      order_id: `list-${sha256Hex(slotName(part)).slice(0, 12)}`,
      owner: 'cluster/restore',
      task: 'verify',
      volumes: [],
      repository: repositoryOf({ repository: record.previous_repository ?? record.repository }, target),
      maintenance: { work: 'list', damaged: [], restored_at: restoredAt },
    });
  }
  return orders;
}

/**
 * Returns the parts of a stack's newest run that has saved them all. Returns none, so that each slot gets its newest
 * backup, if that loses clearly less: a slot has a backup that is over an hour newer, or was saved alone since.
 */
export function chosenAfterLoss(tables: ClusterTables, stack: string | undefined, listings: Listings): ChosenBackup[] {
  if (stack === undefined) return [];
  const parts = ownPartsOf(tables, stack).map((part) => ({ ...part, snapshots: candidatesOf(part, listings) }));
  const runs = parts[0]?.snapshots.flatMap(({ run }) => run ?? []) ?? [];
  const run = runs.find((name) => parts.every(({ snapshots }) => snapshots.some((snapshot) => snapshot.run === name)));
  if (run === undefined) return [];

  const recorded = tables.stackBackups.get(stack)?.get(run.slice(stack.length + 1))?.record.parts;
  const chosen = parts.flatMap(({ record, service, slot, snapshots, sources: used }) => {
    const saved = record?.saved_sources?.length ? record.saved_sources : used;
    const sources = recorded?.find((part) => slotName(part) === slotName({ service, slot }))?.sources ?? saved;
    const snapshot = snapshots.find((candidate) => candidate.run === run);
    if (!snapshot || saved.some((source) => !sources.includes(source))) return [];

    const later = snapshots.slice(0, snapshots.indexOf(snapshot));
    const losesLess = later.some(
      (other) => other.run === undefined || timeOf(other) - timeOf(snapshot) > maxSetAsideMs,
    );
    return losesLess ? [] : { service, slot, sources, snapshot: snapshot.id };
  });
  return chosen.length === parts.length ? chosen : [];
}

const timeOf = ({ at }: { at: string }): number => parseTimestamp(at) ?? 0;

/** Returns the usable backups of a part, the newest first; none if its directory was not listed. */
function candidatesOf(part: OwnPart, listings: Listings): Pick<SavedSnapshot, 'at' | 'id' | 'run'>[] {
  const { record, target } = part;
  if (!record || !target) return [];
  if (isRemote(target)) return record.snapshots.filter((snapshot) => isUsable(record, snapshot));

  const unusable = new Set(record.snapshots.flatMap((snapshot) => (isUsable(record, snapshot) ? [] : snapshot.id)));
  return (listings.get(slotName(part)) ?? []).filter(({ id, lacks }) => lacks === undefined && !unusable.has(id));
}

/** Returns a warning for each restored stack whose data is from different runs, or that has left out newer parts. */
export function stackWarnings(tables: ClusterTables): string[] {
  const restoredAt = tables.meta?.record.restore?.restored_at ?? '';
  const moves = movesOf(tables).flatMap(({ record }) =>
    record.created_at >= restoredAt && record.restore?.snapshot ? record : [],
  );
  return [...tables.stacks.keys()].sort().flatMap((stack) => {
    const own = new Set(partsOf(tables, stack).flatMap((part) => moves.findLast((move) => concerns(move, part)) ?? []));
    return warningOn(tables, stack, [...own]) ?? [];
  });
}

function warningOn(tables: ClusterTables, stack: string, moves: readonly Move[]): string | undefined {
  const states = moves.map(({ restore, service, slot }) => ({
    id: { service, slot },
    at: (restore?.archive ? restore.at : restore?.snapshot?.at) ?? '',
    run: restore?.archive ? undefined : restore?.snapshot?.run,
  }));
  const [first] = states;
  if (!first || states.length < 2) return undefined;

  if (states.some(({ run }) => run === undefined || run !== first.run)) {
    const times = states.map(({ at }) => parseTimestamp(at) ?? 0);
    const spread = age(Math.max(1000, Math.max(...times) - Math.min(...times)));
    const whole = newestWhole(tables, stack);
    const advice = whole
      ? `. For its last complete one that the cluster knows, from ${whole.at}: ${commandLine('restoreStack', { stack, backup: whole.record.backup_id })}`
      : '';
    const list = states.map(({ at, id }) => `${slotName(id)} from ${at}`).join(', ');
    return `the stack ${stack} has data of different backups, ${spread} apart, because that loses least: ${list}${advice}`;
  }

  const whole = newestWhole(tables, stack);
  if (!whole || runOf(whole.record) !== first.run) return undefined;
  const newer = states.filter(({ id }) =>
    backupOf(tables, id)?.snapshots.some(
      ({ at, run }) => run !== first.run && at > whole.at && at < (tables.meta?.record.restore?.restored_at ?? ''),
    ),
  );
  return newer.length === 0
    ? undefined
    : `the stack ${stack} has its last complete backup, from ${whole.at}. Later ones are incomplete, but have ${newer.map(({ id }) => slotName(id)).join(', ')}`;
}
