// backup restore: restores the data of a service, and with it a previous revision.
import type { Command } from '@commander-js/extra-typings';
import { exitCodes, PhotonError } from '#model/errors.ts';
import type { RestoreStarted } from '#ops/backups/restore.ts';
import { slotName } from '#plan/volumes/moves/move.ts';
import type { Action } from '#cli/command.ts';
import type { Context } from '#cli/context.ts';
import { allowFlag, type GrantFlags, withConsent } from '#cli/host-access.ts';
import { printResult, progressContext } from '#cli/output/result.ts';
import { showWait } from '#cli/output/wait.ts';

export function addRestoreCommand(group: Command, action: Action): void {
  group
    .command('restore <service> [id]')
    .description('restore a backup of SERVICE or SERVICE/SLOT, by default the newest one; the data that it replaces is kept')
    .option('--at <time>', 'take the newest backup up to this time, or up to this long ago, such as 2h')
    .option('--to <node>', 'restore on this node (default: the one with the data; if it is lost, another one)')
    .option('--as <volume>', 'restore into this new volume, and stop nothing')
    .option('--target <name>', 'read from this target (default: the one with the backup)')
    .option('--machine-is-off', 'confirm that the machine of the lost node is off')
    .option('--to-revision <revision>', 'also return to this revision, once the data is restored')
    .addOption(allowFlag())
    .option('--detach', 'do not wait', false)
    .action(
      action(async (context, slots, snapshot, { as, at, detach, machineIsOff, target, to, toRevision, ...flags }) => {
        if (detach && toRevision !== undefined)
          throw new PhotonError('invalid_argument', '--to-revision must wait, so it excludes --detach');
        const started = await context.ops.restoreBackup({ slots, snapshot, as, at, target, to, toRevision, isMachineOff: machineIsOff });
        printResult(context, started, ({ moves }) => {
          for (const { changed, move } of moves)
            context.terminal.out(
              `${changed ? 'restoring' : 'already restoring'} ${move.volumes?.join(', ')} of ${slotName(move)} on ${move.to}\n`,
            );
        });
        return detach ? exitCodes.done : finish(context, started, flags);
      }),
    );
}

async function finish(context: Context, { moves, revision, service }: RestoreStarted, flags: GrantFlags): Promise<number> {
  const waitForAll = async (untilSwitched: boolean): Promise<number> => {
    for (const { id } of moves) {
      const code = await showWait(context, context.ops.waitMove({ move: id, untilSwitched }), 0);
      if (code !== exitCodes.done) return code;
    }
    return exitCodes.done;
  };
  if (revision === undefined) return waitForAll(false);
  const { terminal } = progressContext(context);
  const code = await waitForAll(true);
  if (code !== exitCodes.done) {
    terminal.err(`service/${service} keeps its revision, and restored slots stay stopped. To continue, run this command again\n`);
    return code;
  }
  await withConsent(context, { ...flags, isStored: true }, (consent) =>
    context.ops.undoRollout({ service, toRevision: revision, ...consent }),
  );
  terminal.out(`service/${service} returns to revision ${revision}\n`);
  return waitForAll(false);
}
