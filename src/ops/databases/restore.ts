// Requests the restore of a PostgreSQL server, or of one of its databases, to a point in time.
// Guarantees: a time that the archive does not have, or a restore that cannot start, is refused before anything is
// written.
import { type Advice, adviceIn, advise, asSentence, commandFor, replaceAction } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { DatabaseChange, Move } from '#model/core/generated.ts';
import { parseRestoreTime } from '#ops/core/time-options.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { prepareMove, refuseUnconfirmed, unconfirmedReplacement } from '#ops/moves/moves.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { archivesOf, describeWindow, msOf, outsideWindow, type Point, windowsOf } from '#plan/backups/archives.ts';
import { isRemote } from '#plan/backups/repository.ts';
import { hasVersionOf, whyNoArchive } from '#plan/databases/archive.ts';
import { recordsIn } from '#plan/databases/change.ts';
import { sqlNameOf } from '#model/databases/requests.ts';
import { databasesOn, newServer, type Server } from '#plan/databases/records.ts';
import {
  inheritedByCopy,
  keptNameOf,
  restoringSlotsOf,
  restorePointOf,
  warningsOn,
} from '#plan/databases/restore-steps.ts';
import { requestRestore } from '#plan/moves/restore-request.ts';
import { createContext, type PlanContext } from '#plan/placement/context.ts';
import { hasEnded, movesOf } from '#plan/volumes/move-record.ts';
import { readLastChange, requestChange, type RequestedChange } from './change.ts';
import { readServer, writeServer } from './servers.ts';
import { checkWritten } from './steps.ts';

export interface DatabaseRestoreInput {
  server: string;
  /** A time, or a duration before now, such as `10 minutes ago`. */
  at: string;
  /** A new server of this name gets the data, in the same stack. */
  as?: string | undefined;
  /** Only this database is restored, as `listDatabases` names it. */
  database?: string | undefined;
  /** May name only `database`. The superuser then loads that, and so runs the code of its app. */
  trust?: string[] | undefined;
  /** The caller confirms that the machine of a lost node is off. */
  isMachineOff?: boolean | undefined;
  /** The caller confirms that older data replaces the data in use. */
  confirm?: boolean | undefined;
}

/** The result of `startDatabaseRestore`. */
export interface StartedRestore extends RequestedChange {
  /** The server that gets the data, and has the activity. */
  server: string;
  at: string;
  /** With `database`: the new name of the one that it replaces. */
  kept_as?: string;
  warnings: string[];
}

/**
 * Makes the controller restore a PostgreSQL server, or one of its databases, to a point in time. The previous data
 * stays. Throws `invalid_argument`, `already_exists`, `conflict`, and without `confirm` `unconfirmed` if it replaces
 * data on a node that reports.
 * @role operator, changes
 */
export async function startDatabaseRestore(
  context: SecretsContext,
  input: DatabaseRestoreInput,
): Promise<StartedRestore> {
  const { as, database, isMachineOff } = input;
  if ([as, database, isMachineOff || undefined].filter((option) => option !== undefined).length > 1)
    throw new PhotonError('invalid_argument', '--as, --database and --machine-is-off exclude each other');
  if (input.trust?.some((trusted) => trusted !== database))
    throw new PhotonError('invalid_argument', '--trust must name the database of --database', {
      next: database ? `Use --trust ${database}` : 'A restore of the whole server loads no dump, and needs no --trust',
    });
  const at = parseRestoreTime(input.at, context.clock.now());
  const source = await readServer(context, input.server);
  const { name: from, resources = {}, stack } = source.service;
  const name = as === undefined ? from : stack === undefined ? as : `${stack}-${as}`;
  const isTrusted = Boolean(input.trust?.length);
  const restore = {
    at,
    ...(as !== undefined && { from }),
    ...(database !== undefined && { database }),
    ...(isTrusted && { is_trusted: true }),
  };
  const isSame = ({ restore: open }: DatabaseChange): boolean =>
    open?.at === at &&
    open.from === restore.from &&
    open.database === database &&
    open.is_trusted === restore.is_trusted;
  const last = await readLastChange(context, name, isSame);
  const resultOf = (change: RequestedChange, warnings: string[] = []): StartedRestore => ({
    ...change,
    warnings,
    server: name,
    at,
    ...(database !== undefined && { kept_as: keptNameOf(change.request_id, database) }),
  });
  if (last.change && last.change.outcome === undefined)
    return resultOf({ request_id: last.change.request_id, under_way: true });
  const { snapshot } = await readSnapshot(context);
  const { tables } = snapshot;
  const point = checkedPoint(createContext(snapshot), source, at, input);
  // A failed restore leaves its new server stopped, and without data.
  const reusesFailedServer =
    last.change?.restore?.from === from && !tables.volumes.has(name) && tables.services.get(name)?.record.stopped;
  const createsServer = as !== undefined && !reusesFailedServer;
  const inherited = inheritedByCopy(source.service);
  if (createsServer) {
    if (tables.services.has(name) || tables.volumes.has(name))
      throw new PhotonError('already_exists', 'exists already, or has left data', {
        where: `service/${name}`,
        next: advise`Choose another name, or delete the service and then its data: ${commandFor('deleteVolume', { name: 'NAME' })}`,
      });
    // The move is planned before the new server is written, so add that server to the local snapshot.
    const server = newServer({ name, ...(stack !== undefined && { stack }) }, point.base.image, resources);
    const record = server && { ...server.service, ...inherited };
    if (record)
      tables.services.set(name, { key: '', createRevision: 0, modRevision: 0, lease: '0', unknown: [], record });
  }
  const wholeServerMove =
    database === undefined
      ? prepareMove(context, moveOf(createContext(snapshot), name, point, isMachineOff))
      : undefined;
  if (as === undefined && !input.confirm) {
    const olderData = `its state of ${at}`;
    const alternative = 'restore with --as NAME';
    if (!wholeServerMove) throw unconfirmedReplacement(`the database ${database} of ${name}`, olderData, alternative);
    refuseUnconfirmed(tables, wholeServerMove.move, olderData, alternative);
  }
  if (createsServer)
    checkWritten(
      await writeServer(
        context,
        { image: point.base.image, name: as, stack, resources },
        { ...inherited, stopped: true },
      ),
    );
  const request = {
    request_id: context.random.hex(3),
    restore: { ...restore, ...(wholeServerMove && { move_id: wholeServerMove.move.move_id }) },
  };
  return resultOf(
    await requestChange(
      context,
      { ...source.service, name },
      last,
      request,
      wholeServerMove && [wholeServerMove.write],
    ),
    warningsOn(point),
  );
}

function refusalOf(name: string, at: string, why: string, next: string | Advice): PhotonError {
  return new PhotonError('invalid_argument', `could not restore it to ${at}: ${why}`, {
    where: `service/${name}`,
    next,
  });
}

/**
 * Returns the point of an archive from which a time is restored. Throws, with advice, if that restore is not possible.
 */
function checkedPoint(context: PlanContext, server: Server, at: string, { as, database }: DatabaseRestoreInput): Point {
  const { tables } = context.snapshot;
  const { image, service } = server;
  const refusal = (why: string, next: string | Advice): PhotonError => refusalOf(service.name, at, why, next);
  const point = restorePointOf(tables, service.name, at, restoringSlotsOf(context, service.name));
  const archives = archivesOf(tables, service.name);
  const windows = windowsOf(archives, tables);
  if (!point && windows.length === 0) {
    const hasFailed = archives.some(({ bases }) => bases.some((base) => base.has_failed));
    const why = whyNoArchive(server, tables) ?? (hasFailed ? outsideWindow : 'it has no base backup yet');
    throw refusal(why, advise`For its dumps: ${commandFor('listBackups', { slots: service.name })}`);
  }
  const lagHint =
    msOf(at) > msOf(windows.at(-1)?.until) ? '. The archive of a running server follows within a minute' : '';
  if (!point) throw refusal(outsideWindow, `Choose a time ${windows.map(describeWindow).join(', or ')}${lagHint}`);
  if (as !== undefined) return point;
  const asNew = 'Restore it as a new server, with --as NAME';
  if (!hasVersionOf(point.base, image)) throw refusal(`it ran ${point.base.image} at that time`, asNew);
  if (service.stopped) throw refusal('it is stopped', `Start it first. Or: ${asNew}`);
  if (database !== undefined && !databasesOn(service, recordsIn(tables.services)).map(sqlNameOf).includes(database))
    throw refusal(`it has no database ${database}`, advise`To list them: ${commandFor('listDatabases')}`);
  return point;
}

/**
 * Plans the move that restores one slot of a server from a WAL archive, if possible the slot that wrote the archive.
 * Other members then clone that slot. Throws, with advice, if the restore is not possible.
 */
function moveOf(
  context: PlanContext,
  service: string,
  { archive, at, target }: Point,
  isMachineOff: boolean | undefined,
): Move {
  const { tables } = context.snapshot;
  const slots = restoringSlotsOf(context, service);
  const slot = Number(slots.find((slot) => slot === archive.slot) ?? slots[0] ?? 0);
  const archivingNode = tables.volumes.get(archive.service)?.get(archive.slot)?.record.node_id;
  // If the backup target is a directory, a new server goes to the node that wrote it: other nodes may lack it.
  const to =
    service !== archive.service && !isRemote(target) && tables.liveness.has(archivingNode ?? '')
      ? archivingNode
      : undefined;
  const request = {
    service,
    slot,
    at,
    to,
    target: target.name,
    archive: { service: archive.service, slot: archive.slot },
  };
  const underWay = movesOf(tables).flatMap(({ record }) => (hasEnded(record) ? [] : record));
  const move = requestRestore(context, { ...request, trigger: 'operator', is_source_off: isMachineOff }, underWay);
  if ('advice' in move) {
    const advice = replaceAction(adviceIn(move), 'restoreBackup', ({ input }) =>
      commandFor('startDatabaseRestore', {
        server: service,
        at,
        isMachineOff: input['isMachineOff'] === true,
        as: input['as'] === undefined ? undefined : 'NAME',
      }),
    );
    const isCopy = service !== archive.service && tables.services.get(service)?.record.placement;
    const hint = isCopy ? `. It has the placement of ${archive.service}, which you can change first` : '';
    throw refusalOf(service, at, move.problem, advise`${asSentence(advice)}${hint}`);
  }
  if (move.volumes?.length !== 1)
    throw refusalOf(service, at, 'it has further volumes', 'Restore it as a new server, with --as NAME');
  return move;
}
