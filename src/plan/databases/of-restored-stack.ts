// Replaces the databases of a stack on shared servers, for the restore of that stack (ADR 67). Pure.
// Guarantees: a database is replaced only while the whole stack is stopped, and after all volumes are copied.
import { sha256Hex } from '#model/core/digest.ts';
import type { Move } from '#model/core/generated.ts';
import type { Entry } from '#model/store/entry.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import { planAction, replace, writtenKeys } from '#plan/core/cluster/context.ts';
import { hasStackStopped, whyAbandoned } from '#plan/moves/together.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { movesOf } from '#plan/volumes/move-record.ts';
import { databaseRestoreFrom } from './from-backup.ts';
import { sqlNameOf } from '#model/databases/requests.ts';
import { keptNameOf } from './restore-steps.ts';

type Database = NonNullable<NonNullable<Move['restore']>['databases']>[number];

/** Advances the next database of each stack's restore. Must run after `planMoves`, which ends a move that has failed. */
export function restoreStackDatabases(context: PlanContext): void {
  for (const entry of movesOf(context.snapshot.tables))
    if (entry.record.restore?.databases && entry.record.phase === 'stopping') advance(context, entry);
}

function advance(context: PlanContext, entry: Entry<Move>): void {
  const { record: move } = entry;
  const { databases = [], parts = [] } = move.restore ?? {};
  const database = databases.find(({ kept_as: keptAs }) => keptAs === undefined);
  if (!database || database.problem !== undefined) return;

  const step = nextStep(context, move, database);
  if (!step) return;
  const restore = { ...move.restore, parts, databases: databases.with(databases.indexOf(database), step.database) };
  const writes = [replace(entry, { ...move, restore }), ...(step.writes ?? [])];
  const written = writtenKeys(context);
  if (!writes.some(({ key }) => written.has(key)))
    planAction(context, 'move_advance', entry.key, `restore the database ${database.name}`, writes);
}

/** Requests the change that replaces a database, or records its outcome. Returns undefined while it waits. */
function nextStep(
  context: PlanContext,
  move: Move,
  database: Database,
): { database: Database; writes?: RecordWrite[] } | undefined {
  const { nonce, nowMs, tables } = context.snapshot;
  const { at, name, request_id: id, server: serverName, snapshot } = database;
  const server = tables.services.get(serverName)?.record;
  const stack = move.restore?.stack;
  const change = tables.databaseChanges.get(serverName);
  const failure = (problem: string, failed = database) => ({
    database: { ...failed, problem: problem.slice(0, 1000) },
  });
  if (!server || stack === undefined) return failure(`${serverName} is deleted or invalid`);
  const sqlName = sqlNameOf({ stack, name });

  if (id !== undefined) {
    const keptAs = keptNameOf(id, sqlName);
    if (change?.record.request_id !== id)
      return failure(
        `the result for ${name} is unknown. It was replaced only if ${serverName} has the database ${keptAs}`,
      );
    const { outcome, problem = 'no reason is recorded', restore } = change.record;
    if (outcome === undefined) return undefined;
    if (outcome === 'done') return { database: { ...database, kept_as: keptAs } };
    return failure(problem, restore?.may_be_replaced ? database : { ...database, is_unchanged: true });
  }

  const isServerBusy = change !== undefined && change.record.outcome === undefined;
  if (isServerBusy || !hasStackStopped(context, move) || whyAbandoned(tables, move) !== undefined) return undefined;

  const requestId = sha256Hex(`${nonce} ${move.move_id} ${sqlName}`).slice(0, 6);
  const from = { service: serverName, database: sqlName, snapshot: { id: snapshot, at } };
  const key = context.key('database-change', serverName);
  const trusted = move.restore?.trusted_databases;
  const record = databaseRestoreFrom({ server, database: sqlName, from, trusted }, requestId, nowMs);
  const expect = change?.modRevision ?? tables.invalid.get(key)?.modRevision ?? 0;
  return { database: { ...database, request_id: requestId }, writes: [{ key, record, expect }] };
}
