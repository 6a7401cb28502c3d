// backup restore: restores a file, or the data of a service or a stack, and with it a previous revision or deployment.
import { type Command, Option } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { parseRestoreTime } from '#ops/core/time-options.ts';
import type { RestoreRevisionInput } from '#ops/moves/restore.ts';
import type { RestorePathInput } from '#ops/moves/restore-path.ts';
import { slotName } from '#plan/volumes/move-record.ts';
import { trustFlag, yesFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { findStackFirst, needsStack } from '#cli/core/service-or-stack.ts';
import { readingAdvice } from '#cli/output/backups.ts';
import { allowFlag, type GrantFlags, withConfirmation, withConsent } from '#cli/output/host-access.ts';
import { printPreviousData } from '#cli/output/previous-data.ts';
import { printResult, printsData, progressContext } from '#cli/output/result.ts';
import { showWait } from '#cli/output/wait.ts';
import { showActivity } from '#cli/activities/show.ts';
import { restoreWhole, stackToRestore } from './stack.ts';

const forRows = `For rows of a database: ${commandLine('explainTopic', { topic: 'restore-rows' })}\n`;

/** Adds `restore`, which restores a backup and follows the restore. */
export function addRestoreCommand(group: Command): void {
  group
    .command('restore <service|stack> [id]')
    .option('--at <time>', 'take the newest backup up to this time, or up to this long ago, such as 2h')
    .addOption(
      new Option(
        '--path <path>',
        'restore only this file or directory, by its path in the container; nothing stops',
      ).conflicts(['as', 'machineIsOff', 'skipDamaged', 'to', 'toRevision', 'trust', 'withDeployment']),
    )
    .option('--to <node>', 'restore on this node (default: the one with the data; if it is lost, another one)')
    .option('--as <volume>', 'restore into this new volume, and stop nothing')
    .option('--target <name>', 'read from this target (default: the one with the backup)')
    .option('--skip-damaged', 'restore the undamaged files of a damaged backup')
    .option('--machine-is-off', 'state that the machine of the lost node is off, so that no second instance runs')
    .option('--to-revision <revision>', 'also roll back to this revision, once the data is restored')
    .option('--with-deployment', 'for a stack: also roll back to the deployment that ran at the backup')
    .addOption(trustFlag())
    .addOption(allowFlag())
    .addOption(yesFlag())
    .option('--detach', 'do not wait', false)
    .run(
      async (
        context,
        slots,
        snapshot,
        {
          as,
          at,
          detach,
          machineIsOff,
          path,
          skipDamaged,
          target,
          to,
          toRevision,
          trust,
          withDeployment,
          yes,
          ...flags
        },
      ) => {
        if (snapshot?.startsWith('/')) throw pathAsId({ subject: slots, path: snapshot, at, target });
        const time = at === undefined ? undefined : parseRestoreTime(at, context.clock.now());
        if (path !== undefined)
          return restoreOnePath(context, { subject: slots, backup: snapshot, at: time, target, path }, yes, detach);

        const needsService = detach || [as, skipDamaged, target, to, toRevision].some(Boolean);
        const stack = await stackToRestore(context, slots, snapshot, needsService);
        if (stack !== undefined) {
          const choice = { stack, backup: snapshot, at: time, withDeployment, trust, isMachineOff: machineIsOff };
          return restoreWhole(context, choice, yes, flags);
        }
        if (withDeployment) throw needsStack('--with-deployment', slots);

        const input = { slots, at: time, target, to, isMachineOff: machineIsOff, skipDamaged, trust };
        if (toRevision !== undefined) {
          if (detach || (snapshot ?? as) !== undefined)
            throw new PhotonError('invalid_argument', '--to-revision excludes an id, --as and --detach');
          return withRevision(context, { ...input, toRevision }, yes, flags);
        }
        const started = await withConfirmation(context.terminal, yes, (confirm) =>
          context.ops.restoreBackup({ ...input, snapshot, as, confirm }),
        );
        printResult(context, started, ({ moves }) => {
          for (const { changed, move } of moves)
            context.terminal.out(
              `${changed ? 'restoring' : 'already restoring'} ${move.volumes?.join(', ')} of ${slotName(move)} on ${move.to}\n`,
            );
        });
        const [first] = started.moves;
        if (detach || !first) return exitCodes.done;
        const code = await showActivity(context, { kind: 'move', name: first.id });
        if (code !== exitCodes.done || printsData(context)) return code;
        if (as === undefined) await printPreviousData(context, started.service);
        else context.terminal.out(started.is_database ? readingAdvice + forRows : readingAdvice);
        return code;
      },
    );
}

function pathAsId(input: RestorePathInput): PhotonError {
  return new PhotonError('invalid_argument', `${input.path} is a path, not the id of a backup`, {
    next: `To restore only that: ${commandLine('restorePath', input)}`,
  });
}

/** Restores a file or a directory, and returns the exit code. */
async function restoreOnePath(
  context: Context,
  input: RestorePathInput,
  yes: boolean,
  detach: boolean,
): Promise<number> {
  const stack = await findStackFirst(context, input.subject, 'change');
  const subject = stack === undefined ? input.subject : `stack/${stack}`;
  const started = await withConfirmation(context.terminal, yes, (confirm) =>
    context.ops.restorePath({ ...input, subject, confirm }),
  );
  printResult(context, started, ({ move }) => {
    if (detach) context.terminal.out(`restoring ${input.path} of ${slotName(move)} on ${move.to}\n`);
  });
  return detach ? exitCodes.done : showActivity(context, { kind: 'move', name: started.id });
}

const ifNotReturned =
  'Run this command again only if rollout status shows that it has not: otherwise it restores once more';

/** Restores a backup together with a rollback to a revision, waits for both, and returns the exit code. */
async function withRevision(
  context: Context,
  input: RestoreRevisionInput,
  yes: boolean,
  flags: GrantFlags,
): Promise<number> {
  const code = await withConsent(context, { ...flags, isUnreviewed: true }, (consent) =>
    withConfirmation(context.terminal, yes, (confirm) =>
      showWait(context, context.ops.restoreRevision({ ...input, ...consent, confirm }), 0),
    ),
  );
  const { terminal } = progressContext(context);
  if (code === exitCodes.done) terminal.out(`${input.slots} has rolled back to revision ${input.toRevision}\n`);
  else
    terminal.err(`restored slots stay stopped until the service has rolled back to the revision. ${ifNotReturned}\n`);
  if (code === exitCodes.done) await printPreviousData(context, input.slots.replace(/\/.*/, ''));
  return code;
}
