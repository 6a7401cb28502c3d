// Starts the restore of a backup, which the controller carries out as a move.
// Guarantees: the service returns to a revision only once all moves have switched, so a restore that fails or is
// cancelled leaves the revision as it is. If the service can't return, no move starts.
import { adviceIn, advise, asSentence } from '#model/core/advice.ts';
import { restoreToTimeCommand } from '#model/core/commands.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Move, Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { keyOf } from '#model/core/keys.ts';
import { parseRestoreTime } from '#ops/core/time-options.ts';
import type { OpContext } from '#ops/core/context.ts';
import { confirmedGrants } from '#ops/write/grants.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { forEverMs } from '#ops/jobs/runs.ts';
import { createMove, moveRows, type MoveStarted, refuseUnconfirmed, startedOf } from './moves.ts';
import { readValid, validated } from '#ops/store/change.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { checkDomains, readUndo, undoTarget, withRevision, writeUndo } from '#ops/apps/rollouts.ts';
import { checkVersions, readVersions } from '#ops/write/secret-versions.ts';
import { type Wait, waitRows } from '#ops/store/wait-rows.ts';
import { pointAfterDump } from '#plan/backups/archives.ts';
import { createContext } from '#plan/placement/context.ts';
import { recordedRevisions } from '#plan/apps/rollouts/requested-revision.ts';
import type { ClusterTables, ClusterSnapshot } from '#plan/core/cluster/snapshot.ts';
import { concerns, hasEnded, movesOf, slotName } from '#plan/volumes/move-record.ts';
import { describeBackups, whyNotNewest, withNewestBackups } from '#plan/moves/restore.ts';
import type { Obstacle } from '#plan/moves/group.ts';
import { kindOfImage } from '#plan/volumes/database-detection.ts';
import { backupOf, requestRestore, type RestoreRequest } from '#plan/moves/restore-request.ts';
import { slotsNamed } from '#ops/backups/backups.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';

export interface RestoreInput {
  /** `SERVICE` or `SERVICE/SLOT`. */
  slots: string;
  /** Default: the newest backup in the repository. */
  snapshot?: string | undefined;
  /** A time, a day, or a duration before now. */
  at?: string | undefined;
  /** Default: the target that has the backup. */
  target?: string | undefined;
  /** Default: the node with the data; if that is lost, another one. */
  to?: string | undefined;
  /** A new volume gets the data, and nothing stops. */
  as?: string | undefined;
  /** Leaves out the damaged files of the backup. */
  skipDamaged?: boolean | undefined;
  /** The load may give the apps of these databases the rights of the server's administrator. */
  trust?: string[] | undefined;
  /** The caller confirms that the machine of a lost node is off. */
  isMachineOff?: boolean | undefined;
  /** The caller confirms that older data replaces the data in use. */
  confirm?: boolean | undefined;
}

export interface RestoreStarted {
  service: string;
  moves: MoveStarted[];
  /** Whether the service has the image of a database server, or dumps among its backups. */
  is_database: boolean;
}

export interface RestoreRevisionInput extends Omit<RestoreInput, 'as' | 'snapshot'>, Consent {
  /** A number or id from `rolloutHistory`. */
  toRevision: string;
}

/**
 * Starts the restore of a backup. If the same restore is under way, changes nothing. Throws `not_found`,
 * `invalid_argument`, `unsupported` with what to do, and without `confirm` `unconfirmed` if it replaces data on a node
 * that reports. Once its move is done, `listPreviousData` returns the replaced data.
 * @role operator, changes
 */
export async function restoreBackup(context: OpContext, input: RestoreInput): Promise<RestoreStarted> {
  const { revision: _revision, ...started } = await startRestore(context, input);
  return started;
}

/**
 * Restores all slots of a service, returns it to a revision, and waits until it runs. If it is interrupted before that
 * return, restored slots stay stopped until the same call completes it. Throws as `restoreBackup` and `undoRollout`.
 * @role operator, changes
 */
export async function* restoreRevision(context: OpContext, input: RestoreRevisionInput): Wait {
  const { moves, revision, service } = await startRestore(context, input, input);
  const ids = moves.map(({ id }) => id);
  const switched = yield* waitRows(context, moveRows(context, ids, 'switched'), forEverMs);
  if (switched.outcome !== 'done') return switched;
  await writeUndo(context, await readUndo(context, { service, toRevision: revision }), input);
  return yield* waitRows(context, moveRows(context, ids), forEverMs);
}

type Undo = Pick<RestoreRevisionInput, 'toRevision'> & Consent;

/** Checks that the service can roll back to the requested revision, and returns its id. Throws as `undoRollout`. */
async function checkUndo(context: OpContext, tables: ClusterTables, before: Service, undo: Undo): Promise<string> {
  const revisions = recordedRevisions(tables, before.name);
  const target = undoTarget(before, revisions, undefined, undo.toRevision);
  const record = withRevision(before, target, revisions);
  checkDomains(record, target);
  checkVersions(record, await readVersions(context, [record]), target);
  const key = keyOf(context.clusterId, 'service', before.name);
  await confirmedGrants(context, [{ kind: 'service', key, record, before }], { ...undo, hasUntrustedInput: true });
  return target.revision;
}

/**
 * Checks a request, and creates a move for each slot to restore. With `undo`, the service also returns to a revision.
 */
async function startRestore(
  context: OpContext,
  input: RestoreInput,
  undo?: Undo,
): Promise<RestoreStarted & { revision: string | undefined }> {
  const { as, snapshot: backupId, target, to } = input;
  if (backupId !== undefined && input.at !== undefined)
    throw new PhotonError('invalid_argument', 'an id excludes --at');
  const at = input.at === undefined ? undefined : parseRestoreTime(input.at, context.clock.now());
  const { service: name, slot: namedSlot } = await slotsNamed(context, input.slots);
  if (to !== undefined) await readValid(context, 'node', [to]);
  if (target !== undefined) await readValid(context, 'backup-target', [target]);
  const { snapshot } = await readSnapshot(context);
  const { tables } = snapshot;

  const service = restorableService(tables, name);
  const wantsNewest = (backupId ?? at ?? as ?? undo) === undefined;
  if (wantsNewest && input.isMachineOff) refuseOutdatedDump(tables, name);
  const revision = undo && (await checkUndo(context, tables, service, undo));

  const requests = slotsOf(tables, service, namedSlot, revision !== undefined).map(
    (slot): RestoreRequest => ({
      service: name,
      slot,
      trigger: 'operator',
      as,
      at,
      revision,
      snapshot: backupId?.slice(0, 8),
      target,
      to,
      is_source_off: input.isMachineOff,
      skips_damaged: input.skipDamaged,
      trusted_databases: input.trust,
    }),
  );
  const planned = planMoves(snapshot, requests, wantsNewest);
  const needsConfirmation = as === undefined && !input.confirm;
  for (const { isNew, move } of planned)
    if (isNew && needsConfirmation)
      refuseUnconfirmed(tables, move, describeBackups(tables, move), 'restore with --as NAME');

  const moves: MoveStarted[] = [];
  for (const { isNew, move } of planned)
    moves.push(isNew ? await createMove(context, move) : startedOf(move, false, snapshot.revision));

  const hasDumps = planned.some(({ move }) =>
    backupOf(tables, move)?.snapshots.some(({ content }) => content === 'dump'),
  );
  return { service: name, moves, is_database: hasDumps || kindOfImage(service.run ?? {}) !== undefined, revision };
}

/** Returns the service whose data is restored. Throws `not_found` for a job, and for a service without `run`. */
function restorableService(tables: ClusterTables, name: string): Service {
  const service = tables.services.get(name)?.record;
  if (!service?.run || service.kind === 'job')
    throw new PhotonError(
      'not_found',
      'there is no such service with run, and a restore needs its image and its volumes',
      {
        where: `service/${name}`,
        next: 'Apply it first. With replicas: 0, it does not start before the restore',
      },
    );
  return service;
}

/** Throws `invalid_argument` if the archive of WAL has newer data than the last dump of a service. */
function refuseOutdatedDump(tables: ClusterTables, name: string): void {
  const later = pointAfterDump(tables, name)?.at;
  if (later !== undefined)
    throw new PhotonError(
      'invalid_argument',
      `its last dump lacks writes that its archive of WAL has, up to ${later}`,
      {
        where: `service/${name}`,
        next: advise`To restore them: ${restoreToTimeCommand(name, later, { isMachineOff: true })}. To restore a dump anyway, name its ID`,
      },
    );
}

/** Returns the move for each request: a new one, or the same restore if it is under way. Throws if one is refused. */
function planMoves(snapshot: ClusterSnapshot, requests: readonly RestoreRequest[], wantsNewest: boolean) {
  const { tables } = snapshot;
  const underWay = movesOf(tables).flatMap(({ record }) => (hasEnded(record) ? [] : record));
  const planning = createContext(snapshot);

  const planned: { move: Move; isNew: boolean }[] = [];
  for (const request of requests) {
    // Slots may share their volumes.
    if (planned.some(({ move }) => concerns(move, request))) continue;
    const runningMove = underWay.find((move) => isSameRestore(move, request));
    if (runningMove) {
      planned.push({ move: runningMove, isNew: false });
      continue;
    }

    const move = requestRestore(planning, request, underWay);
    if ('advice' in move) throw refusalOf(request, move);
    const notNewestReason = wantsNewest ? whyNotNewest(tables, move) : undefined;
    if (notNewestReason) throw refusalOf(request, notNewestReason);
    planned.push({ move: validated('move', withNewestBackups(tables, move)), isNew: true });
  }
  return planned;
}

function refusalOf(request: RestoreRequest, obstacle: Obstacle): PhotonError {
  const { problem } = obstacle;
  return new PhotonError('unsupported', `can't restore ${slotName(request)}: ${problem}`, {
    next: asSentence(adviceIn(obstacle)),
  });
}

/**
 * Returns the slots to restore: the named one, or the only one with data; for a replicated database slot 0 by default.
 * With `areAll` it returns all, since a previous revision must find no slot with newer data. Throws `invalid_argument`
 * if the choice is ambiguous, or a named slot contradicts `areAll`.
 */
function slotsOf(
  { backups, volumes }: ClusterTables,
  { name, run }: Service,
  namedSlot: string | undefined,
  areAll: boolean,
): number[] {
  if (replicatedVolumeOf(run) && Number(namedSlot ?? 0) === 0) return [0];
  const slotsWithData = [...((volumes.get(name) ?? backups.get(name))?.keys() ?? [])].map(Number).sort((a, b) => a - b);
  if (namedSlot !== undefined && !(areAll && slotsWithData.some((slot) => slot !== Number(namedSlot))))
    return [Number(namedSlot)];
  if (namedSlot === undefined && (areAll || slotsWithData.length <= 1))
    return slotsWithData.length > 0 ? slotsWithData : [0];
  throw new PhotonError('invalid_argument', `${name} has data in the slots ${slotsWithData.join(', ')}`, {
    expected: areAll
      ? `${name}, because --to-revision restores all slots`
      : `SERVICE/SLOT, such as ${name}/${slotsWithData[0]}`,
  });
}

/** Checks whether a move is the restore that this request asks for, so that a repeated request starts no second one. */
function isSameRestore({ desired, restore, service, slot, to }: Move, request: RestoreRequest): boolean {
  if (
    !restore ||
    restore.path ||
    desired === 'cancelled' ||
    service !== request.service ||
    slot !== request.slot ||
    (request.to ?? to) !== to
  )
    return false;
  const [{ snapshot, target } = {}] = restore.parts;
  const isSameBackup =
    snapshot === request.snapshot && restore.at === request.at && (request.target ?? target) === target;
  const isSameWay = restore.as === request.as && !restore.skips_damaged === !request.skips_damaged;
  const hasSameRights = sameJson(restore.trusted_databases ?? [], request.trusted_databases ?? []);
  return isSameBackup && isSameWay && hasSameRights && restore.revision === request.revision;
}
