// Turns the restore of a whole stack into moves that stop, switch and fail together (ADR 67). Pure.
// Guarantees: each move names its snapshots. A server that has a database of another stack is never replaced: only the
// stack's own databases are.
import { adviceFields, advise, commandFor } from '#model/core/advice.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { Move, StackBackup } from '#model/core/generated.ts';
import { marker } from '#model/databases/marker.ts';
import { partsOf, runOf, type WholeBackup } from '#plan/backups/stack-backups.ts';
import { runningDeploymentOf } from '#plan/backups/stack-runs.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { concerns, newMove, slotName } from '#plan/volumes/move-record.ts';
import type { Obstacle } from './group.ts';
import { type ChosenBackup, requestRestore, type Restore, type RestoreRequest } from './restore-request.ts';

type SavedPart = WholeBackup['parts'][number];

/** A backup of a stack, or without `backup_id` separate backups of its slots. */
export interface StackData {
  record: Pick<StackBackup, 'stack'> & Partial<Pick<StackBackup, 'backup_id'>>;
  parts: readonly SavedPart[];
}

export interface StackRestoreOptions
  extends Pick<RestoreRequest, 'trigger' | 'is_source_off' | 'needs_all' | 'trusted_databases'> {
  /** The revisions of the backup get the data, and the stack stays stopped until another deployment is written. */
  withDeployment?: boolean | undefined;
}

/**
 * Returns the moves that restore a stack, which must be created in one transaction, or what prevents them. An automatic
 * recovery leaves the databases on shared servers as they are. `others`: the moves that are under way.
 */
export function requestStackRestore(
  context: PlanContext,
  { parts, record: { backup_id: id, stack } }: StackData,
  { withDeployment, ...options }: StackRestoreOptions,
  others: readonly Move[],
): Move[] | Obstacle {
  const { nonce, nowMs, tables } = context.snapshot;
  const lacking = parts.find(({ snapshot }) => !snapshot);
  if (lacking)
    return {
      problem: `${slotName(lacking)} has no usable backup`,
      ...adviceFields(advise`restore the other services one by one: ${commandFor('listBackups')}`),
    };

  const chosen = parts.flatMap((part) =>
    isReplaced(tables, stack, part) ? chosenOf(tables, part, withDeployment) : [],
  );
  const moves: Move[] = [];
  for (const { service, slot, sources } of chosen) {
    // Without volume records, nothing shows that slots share their volumes.
    const isShared = (move: Move): boolean =>
      move.service !== service &&
      !tables.volumes.has(service) &&
      sources.every((source) => move.volumes?.includes(source));
    if (moves.some((move) => concerns(move, { service, slot }) || isShared(move))) continue;
    const move = requestRestore(context, { ...options, service, slot, chosen }, [...others, ...moves]);
    if ('advice' in move) return { ...move, problem: `${slotName({ service, slot })}: ${move.problem}` };
    moves.push(move);
  }

  const databaseMove = options.trigger === 'recover' ? undefined : requestDatabases(context, stack, parts);
  if (databaseMove && 'advice' in databaseMove) return databaseMove;
  if (databaseMove) moves.push(databaseMove);
  if (moves.length === 0)
    return { problem: 'no service of the backup still exists', advice: 'deploy the stack with these services first' };

  const shared: Partial<Restore> = { stack, together: sha256Hex(`${nonce} ${stack} ${nowMs}`).slice(0, 12) };
  if (options.trusted_databases) shared.trusted_databases = options.trusted_databases;
  if (id !== undefined) shared.run = runOf({ stack, backup_id: id });
  const { deployment } = runningDeploymentOf(tables, stack);
  if (withDeployment && deployment !== undefined) shared.held_deployment = deployment;
  return moves.map((move) => ({ ...move, restore: { parts: [], ...move.restore, ...shared } }));
}

/** Checks whether a restore replaces all data of a part: its service is still the stack's, and serves no other stack. */
function isReplaced(tables: ClusterTables, stack: string, { service }: SavedPart): boolean {
  return tables.services.get(service)?.record.stack === stack && !hasForeignDatabase(tables, stack, service);
}

/** Checks whether a stack's own server has a database of another stack, or of a service outside any stack. */
export function hasForeignDatabase({ services }: ClusterTables, stack: string, service: string): boolean {
  return services.values().some(({ record }) => {
    const [server, scope] = record.metadata?.[marker]?.split('/') ?? [];
    return record.stack === stack && server === service && scope !== undefined && scope !== stack;
  });
}

function chosenOf(tables: ClusterTables, part: SavedPart, withDeployment: boolean | undefined): ChosenBackup[] {
  const { service, slot, snapshot, sources } = part;
  if (!snapshot) return [];

  // No deployment changes a server of `db create`.
  const returns = withDeployment && tables.services.get(service)?.record.metadata?.[marker] === undefined;
  const isKept = tables.revisions.get(service)?.has(snapshot.revision ?? '');
  return [
    { service, slot, sources, snapshot: snapshot.id, revision: returns && isKept ? snapshot.revision : undefined },
  ];
}

/** Returns the databases of a part that a restore replaces one by one: those that the stack still has on that server. */
function databasesOf(tables: ClusterTables, stack: string, part: SavedPart): string[] {
  if (!part.databases || isReplaced(tables, stack, part)) return [];
  const attached = partsOf(tables, stack).find(({ service }) => service === part.service)?.databases ?? [];
  return part.databases.filter((name) => attached.includes(name));
}

/** Returns the move that replaces a stack's databases on shared servers, or its obstacle; undefined if it has none. */
function requestDatabases(
  context: PlanContext,
  stack: string,
  parts: readonly SavedPart[],
): Move | Obstacle | undefined {
  const { nonce, nowMs, tables } = context.snapshot;
  const databases: NonNullable<Restore['databases']> = [];
  for (const part of parts) {
    const { service: server, snapshot } = part;
    const names = databasesOf(tables, stack, part);
    if (!snapshot || names.length === 0) continue;

    if (snapshot.content !== 'dump')
      return {
        problem: `the backup of ${server} has no dump, and the server also has the databases of others`,
        advice: 'choose a backup from a time at which the server ran',
      };
    if (!tables.statuses.get(server)?.record.ready)
      return {
        problem: `${server}, which has its databases, does not run`,
        ...adviceFields(
          advise`start or restore that server first: ${commandFor('explainSubject', { subject: server })}`,
        ),
      };
    databases.push(...names.map((name) => ({ server, name, snapshot: snapshot.id, at: snapshot.at })));
  }

  const [first] = databases;
  const to = first && tables.volumes.get(first.server)?.get('0')?.record.node_id;
  const [consumer] = [...tables.services.values()]
    .flatMap(({ record }) => (record.stack === stack && record.databases ? record.name : []))
    .sort();
  if (to === undefined || consumer === undefined) return undefined;

  // It belongs to a consumer: a server whose slot has a move loads no database.
  const restore = { parts: [], databases };
  const request = { service: consumer, slot: 0, to, trigger: 'operator' as const, slots: [], volumes: [], restore };
  return newMove(request, `${nonce} databases`, nowMs);
}

/** Returns the data that a stack has now, and that the moves of its restore leave as it is, in words. */
export function unrestoredData(tables: ClusterTables, stack: string, moves: readonly Move[]): string[] {
  const databases = moves.flatMap(({ restore }) => restore?.databases ?? []);
  return partsOf(tables, stack).flatMap((part) => {
    if (isReplaced(tables, stack, part)) {
      const isRestored = (source: string): boolean =>
        moves.some((move) => concerns(move, part) && move.volumes?.includes(source));
      return part.sources.filter((source) => !isRestored(source)).map((source) => `${source} of ${slotName(part)}`);
    }
    const isRestored = (name: string): boolean =>
      databases.some((database) => database.server === part.service && database.name === name);
    return (part.databases ?? [])
      .filter((name) => !isRestored(name))
      .map((name) => `the database ${name} on ${part.service}`);
  });
}
