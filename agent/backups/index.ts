// The handlers of the tasks `backup`, `pause`, `verify`, `restore`, `archive`, `replay` and `replace`.
// Guarantees: the containers, secrets and scratch directories of an order are removed after its step, or by the next
// agent. Only the directories of a prepared restore stay, until its next step.
import type { Copies } from '#agent/volumes/orders/copies.ts';
import type { OrderHandler, OrderHandlers, OrderRun, OrderTools, Progress } from '#agent/volumes/orders/handler.ts';
import { replayInto, workOnArchive } from './archive.ts';
import { backUp } from './backup.ts';
import { maintainRepository, reportingDamage } from './maintenance.ts';
import { Pauses } from './pause.ts';
import { replaceDatabase } from './replace-database.ts';
import { commitRestore, prepareRestore, reportingCause, verify } from './restore.ts';
import { restorePath } from './restore-path.ts';
import { Scratch } from './scratch.ts';
import { type BackupContext, type BackupParts, cleanUp } from './session.ts';

const replay = (context: BackupContext, run: OrderRun): Promise<Progress> =>
  reportingCause(run, () => replayInto(context, run));

function verifyOrMaintain(context: BackupContext, run: OrderRun): Promise<Progress> {
  const { maintenance } = run.order;
  return maintenance ? maintainRepository(context, run, maintenance) : verify(context, run);
}

/** Creates the handlers of the orders that back up, verify, restore and archive. */
export function backupHandlers(parts: BackupParts, tools: OrderTools, copies: Copies): OrderHandlers {
  const pauses = new Pauses(parts, tools);
  const scratch = new Scratch(copies, tools.marks, parts.named);
  const context: BackupContext = { ...parts, ...tools, copies, pauses, scratch };
  const remove = async (isSelected: (orderId: string) => boolean): Promise<void> => {
    await cleanUp(context, isSelected);
    await context.scratch.remove(isSelected);
  };
  const removeLeftoversOf = ({ order }: OrderRun): Promise<void> => remove((id) => id === order.order_id);
  const withCleanup =
    (work: (context: BackupContext, run: OrderRun) => Promise<Progress>): OrderHandler['run'] =>
    async (run) => {
      await removeLeftoversOf(run);
      try {
        return await reportingDamage(work)(context, run);
      } finally {
        await removeLeftoversOf(run);
      }
    };
  const restore: OrderHandler['run'] = async (run) => {
    const { order_id: own, path, step } = run.order;
    if (path && step === 'prepare') return withCleanup(restorePath)(run);
    if (!path && step === 'commit') await commitRestore(context, run);
    await removeLeftoversOf(run);
    if (step !== 'prepare') return undefined;
    const preparing = reportingDamage(run.order.archive ? replay : prepareRestore)(context, run);
    const result = await preparing.catch((error: unknown) => removeLeftoversOf(run).then(() => Promise.reject(error)));
    await cleanUp(context, (id) => id === own);
    return result;
  };
  // An order may have begun since the list was made.
  const sweep = (ids: ReadonlySet<string>): Promise<void> => remove((id) => !ids.has(id) && !tools.orderOf(id));
  const archive = { run: withCleanup(workOnArchive) };
  return {
    backup: { run: withCleanup(backUp), sweep },
    pause: pauses,
    verify: { run: withCleanup(verifyOrMaintain) },
    restore: { run: restore },
    archive,
    replay: archive,
    replace: { run: withCleanup(replaceDatabase) },
  };
}
