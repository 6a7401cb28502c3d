// Starts the restore of one file or directory, which the controller carries out as a move.
import { adviceIn, advise, asSentence, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { normalizePath } from '#model/core/path.ts';
import { slotsNamed } from '#ops/backups/backups.ts';
import type { OpContext } from '#ops/core/context.ts';
import { parseRestoreTime } from '#ops/core/time-options.ts';
import { readValid } from '#ops/store/change.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { hasStackBackups } from '#plan/backups/stack-backups.ts';
import { type PathRequest, requestPathRestore } from '#plan/moves/restore-path.ts';
import { describeBackups } from '#plan/moves/restore.ts';
import { createContext } from '#plan/placement/context.ts';
import { hasEnded, movesOf, slotName } from '#plan/volumes/move-record.ts';
import { createMove, type MoveStarted } from './moves.ts';

/** The input of `restorePath`. */
export interface RestorePathInput {
  /** `stack/NAME`, `SERVICE` or `SERVICE/SLOT`. */
  subject: string;
  /** A file or a directory, as the container sees it. */
  path: string;
  /** The id of a backup of the stack or the service. Default: the newest one that has the path. */
  backup?: string | undefined;
  /** A time, a day, or a duration before now. Later backups are ignored. */
  at?: string | undefined;
  /** Default: the target that has the backup. */
  target?: string | undefined;
  /** The caller confirms that files of the backup replace different ones of the same name. */
  confirm?: boolean | undefined;
}

/**
 * Starts the restore of a file or a directory into the volume in use. Nothing stops, files that the backup lacks stay,
 * and replaced ones are kept in a new volume. Its activity fails if the backup lacks the path. Throws `not_found`,
 * `invalid_argument`, `unsupported` with what to do, and `unconfirmed` without `confirm`.
 * @role operator, changes
 */
export async function restorePath(context: OpContext, input: RestorePathInput): Promise<MoveStarted> {
  const request = await readRequest(context, input);
  const { snapshot } = await readSnapshot(context);
  const { tables } = snapshot;
  const failure = `can't restore ${request.path} of ${input.subject}`;
  // The programs of an earlier format know only the restore of whole volumes.
  if (!hasStackBackups(tables))
    throw new PhotonError('unsupported', `${failure}: the upgrade of the cluster is not finished`, {
      next: advise`Finish it, or copy the file out of the backup: ${commandFor('explainTopic', { topic: 'restore-files' })}`,
    });

  const underWay = movesOf(tables).flatMap(({ record }) => (hasEnded(record) ? [] : record));
  const move = requestPathRestore(createContext(snapshot), request, underWay);
  if ('advice' in move)
    throw new PhotonError('unsupported', `${failure}: ${move.problem}`, { next: asSentence(adviceIn(move)) });

  if (input.confirm) return createMove(context, move);
  const fallback = input.backup === undefined ? ', or from the newest earlier one that has it' : '';
  throw new PhotonError(
    'unconfirmed',
    `this restores ${request.path} of ${slotName(move)} from ${describeBackups(tables, move)}${fallback}. It replaces files that have changed since, and keeps those in a new volume`,
    { next: 'To confirm, add --yes' },
  );
}

/** Checks the input, and resolves its names and its time. */
async function readRequest(context: OpContext, input: RestorePathInput): Promise<PathRequest> {
  const { backup, path, subject, target } = input;
  if (backup !== undefined && input.at !== undefined) throw new PhotonError('invalid_argument', 'an id excludes --at');
  if (!path.startsWith('/'))
    throw new PhotonError('invalid_argument', `the path ${path} is relative`, {
      expected: 'the whole path as the container sees it, such as /data/uploads/logo.png',
    });
  const at = input.at === undefined ? undefined : parseRestoreTime(input.at, context.clock.now());
  if (target !== undefined) await readValid(context, 'backup-target', [target]);

  const [, stack] = /^stack\/(.*)$/.exec(subject) ?? [];
  const owner = stack === undefined ? await slotsNamed(context, subject) : { stack };
  if ('service' in owner) await readValid(context, 'service', [owner.service]);
  return { owner, path: normalizePath(path), backup, at, target };
}
