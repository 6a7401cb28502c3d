// Keeps the parts of a stack together after the loss of all machines, and says where that was not possible. Pure.
import { commandLine } from '#model/core/advice.ts';
import { age } from '#model/core/duration.ts';
import type { Move } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { isRemote } from '#plan/backups/repository.ts';
import { newestWhole, partsOf, runOf } from '#plan/backups/stack-backups.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { backupOf, type ChosenBackup } from '#plan/moves/restore-request.ts';
import { concerns, movesOf, slotName } from '#plan/volumes/move-record.ts';

/**
 * Returns the parts of a stack's newest complete backup. Returns none, so that each slot gets its newest backup, if a
 * slot was saved alone since, or if the target is a directory, which may have backups that the store lacks. A server
 * gets its own newest state, as it may have the databases of others.
 */
export function chosenAfterLoss(tables: ClusterTables, stack: string | undefined): ChosenBackup[] {
  const backup = stack === undefined ? undefined : newestWhole(tables, stack);
  const own =
    backup?.parts.filter(
      ({ databases, service }) => !databases && tables.services.get(service)?.record.stack === stack,
    ) ?? [];

  const chosen = own.flatMap(({ service, slot, snapshot, sources }) => {
    const target = tables.backupTargets.get(snapshot?.target ?? '')?.record;
    const { saved_sources: saved = sources, snapshots = [] } = backupOf(tables, { service, slot }) ?? {};
    if (!snapshot || !target || !isRemote(target)) return [];

    const later = snapshots.slice(0, snapshots.indexOf(snapshot));
    const isOutdated = later.some(({ run }) => run === undefined) || saved.some((source) => !sources.includes(source));
    return isOutdated ? [] : { service, slot, sources, snapshot: snapshot.id };
  });
  return chosen.length === own.length ? chosen : [];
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
      ? `. For its last complete one, from ${whole.at}: ${commandLine('restoreStack', { stack, backup: whole.record.backup_id })}`
      : '';
    const list = states.map(({ at, id }) => `${slotName(id)} from ${at}`).join(', ');
    return `the stack ${stack} has data of different backups, ${spread} apart: ${list}${advice}`;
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
