// delete KIND ID… [--force] [--wait[=TIMEOUT]]: deletes records, unless the cluster still needs them.
import type { Command } from '@commander-js/extra-typings';
import { exitCodes } from '#model/core/errors.ts';
import type { Written } from '#ops/store/written.ts';
import { splitKind, waitFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { finishRevocation } from '#cli/output/enforcement.ts';
import { showWait } from '#cli/output/wait.ts';
import { exitCodeOf, printDeleted } from '#cli/output/written.ts';

/** Adds `delete`. */
export function addDeleteCommand(program: Command): void {
  program
    .command('delete <kind> [ids...]')
    .option('--force', 'delete even records of controllers and agents, and records that the cluster still needs', false)
    .addOption(waitFlag())
    .run(async (context, kind, ids, { force, wait }) => {
      const deleted = await context.ops.deleteRecords({ ...splitKind(kind, ids), force });
      printDeleted(context, deleted);
      return finishDeletion(context, deleted, wait);
    });
}

/**
 * Returns the exit code of a deletion, once the nodes enforce the loss of access. With `timeoutMs`, also waits until the
 * instances of the deleted services are gone.
 */
export async function finishDeletion(
  context: Context,
  deleted: readonly Written[],
  timeoutMs?: number,
): Promise<number> {
  const enforced = await finishRevocation(context, deleted, timeoutMs);
  const code = exitCodeOf(deleted) || enforced;
  const services = deleted.flatMap(({ id, kind }) => (kind === 'service' ? [id] : []));
  if (code !== exitCodes.done || timeoutMs === undefined || services.length === 0) return code;
  return showWait(context, context.ops.waitGone({ services, timeoutMs }), timeoutMs);
}
