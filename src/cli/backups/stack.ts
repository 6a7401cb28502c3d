// backup run|verify|list|restore for a whole stack.
import { changingFilesNote } from '#model/backups/words.ts';
import { advise, commandFor, commandLine } from '#model/core/advice.ts';
import { bytesText } from '#model/core/bytes.ts';
import { age } from '#model/core/duration.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { ListedStackBackup } from '#ops/backups/stacks.ts';
import type { StackRestoreInput } from '#ops/stacks/restore.ts';
import { paint, visible } from '#platform/terminal.ts';
import { showActivities, showActivity } from '#cli/activities/show.ts';
import type { Context } from '#cli/core/context.ts';
import { findStackFirst } from '#cli/core/service-or-stack.ts';
import { type GrantFlags, withConfirmation, withConsent } from '#cli/output/host-access.ts';
import { printPreviousData } from '#cli/output/previous-data.ts';
import { showWait } from '#cli/output/wait.ts';
import { printResult, progressContext } from '#cli/output/result.ts';
import { renderTable } from '#cli/output/table.ts';

/** Backs up a stack, waits for the result, and returns the exit code. */
export async function backUpStack(context: Context, stack: string, pause: boolean): Promise<number> {
  const requested = await context.ops.runStackBackup({ stack, pause });
  printResult(context, requested, () => undefined);
  return showActivity(context, { kind: 'stack-backup', name: requested.backup });
}

/** Verifies each part of a stack's backup, by default of its newest complete one. Returns the exit code. */
export async function verifyStack(context: Context, stack: string, id: string | undefined): Promise<number> {
  const requests = await context.ops.verifyStackBackup({ stack, backup: id });
  printResult(context, requests, () => undefined);
  const ids = requests.map(({ request }) => ({ kind: 'backup-request', name: request }) as const);
  return showActivities(context, ids);
}

/** Prints the backups of a stack, and then the problems of its services' backups. */
export async function listOfStack(context: Context, stack: string): Promise<void> {
  const { colour, err, out } = context.terminal;
  const backups = await readBackups(context, stack);
  const slots = (await context.ops.listBackups({})).filter((slot) => slot.stack === stack);

  printResult(context, backups, () => {
    const head = ['ID', 'TIME', 'STATE', 'PARTS', 'INSTANT', 'SIZE', 'DEPLOYMENT', 'TRIGGER', 'CHECKED'];
    out(renderTable(head, backups.map(cellsOf), colour));
    err(changingFilesNote(slots));

    const newest = backups.find(({ state }) => state !== 'running');
    const problems = slots.flatMap((slot) => slot.problems);
    if (newest?.problem !== undefined) problems.unshift(`${newest.backup_id} is incomplete: ${newest.problem}`);
    if (newest?.why_apart !== undefined)
      problems.push(`${newest.backup_id} is not from one instant: ${newest.why_apart}`);
    for (const problem of problems) err(`${paint(visible(problem), 'warn', colour)}\n`);

    const single = new Set(
      slots.flatMap(({ service, snapshots }) => (snapshots.some(({ run }) => !run) ? service : [])),
    );
    for (const service of single)
      err(`note: ${service} also has backups of its own: ${commandLine('listBackups', { slots: service })}\n`);
  });
}

function cellsOf(backup: ListedStackBackup): string[] {
  return [
    backup.backup_id,
    backup.at,
    backup.state,
    `${backup.parts.filter(({ snapshot }) => snapshot).length}/${backup.parts.length}`,
    instantCellOf(backup),
    bytesText(backup.bytes),
    String(backup.deployment ?? '-'),
    backup.trigger,
    backup.is_checked ? 'yes' : 'no',
  ];
}

function instantCellOf({
  is_instant: isInstant,
  parts,
  spread_s: spreadS,
  why_apart: whyApart,
}: ListedStackBackup): string {
  if (isInstant) return 'yes';
  if (parts.length > 1) return `no, within ${age(1000 * Math.max(1, spreadS))}`;
  return whyApart === undefined ? '-' : 'no';
}

/** Returns the backups of a stack. Throws `not_found` if there are none. */
async function readBackups({ ops }: Context, stack: string): Promise<ListedStackBackup[]> {
  const found = await ops.listStackBackups({ stack });
  if (found.length > 0) return found;

  const problem = `there are no backups of the whole stack ${stack}`;
  if ((await ops.listBackupTargets()).length === 0)
    throw new PhotonError('not_found', `${problem}: the cluster has no backup target`, {
      next: advise`Add one: ${commandFor('addBackupTarget', { name: 'NAME', location: 'LOCATION' })}`,
    });
  throw new PhotonError('not_found', problem, {
    next: advise`To make one: ${commandFor('runStackBackup', { stack })}. For those of single services: ${commandFor('listBackups')}`,
  });
}

/**
 * Returns the stack that `backup restore NAME` means; undefined for a service. If the stack has a service of its own
 * name, the id of that service's backup or an option for services chooses the service. Throws `invalid_argument`.
 */
export async function stackToRestore(
  context: Context,
  name: string,
  id: string | undefined,
  needsService: boolean,
): Promise<string | undefined> {
  const stack = await findStackFirst(context, name, 'change');
  if (stack === undefined || (id === undefined && !needsService)) return stack;

  const slots = (await context.ops.listBackups({})).filter((slot) => slot.stack === stack);
  const owner = slots.find(({ snapshots }) => snapshots.some((snapshot) => id?.startsWith(snapshot.id)));
  if (!owner && !needsService) return stack;

  const { service } = await context.ops.resolveName({ name: stack });
  if (name === stack && service === `${stack}-${stack}` && service === (owner?.service ?? service)) return undefined;
  throw new PhotonError(
    'invalid_argument',
    `${owner ? `the backup ${id}` : 'this option'} is for a single service, and ${stack} is a stack`,
    {
      expected: `a service, such as ${(owner ?? slots[0])?.service ?? `${stack}-NAME`}`,
    },
  );
}

/** Restores a stack after a confirmation, waits until it runs, and returns the exit code. */
export async function restoreWhole(
  context: Context,
  input: StackRestoreInput,
  yes: boolean,
  flags: GrantFlags,
): Promise<number> {
  const { ops } = context;
  const { terminal } = progressContext(context);
  const code = await withConsent(context, { ...flags, isUnreviewed: true }, (consent) =>
    withConfirmation(context.terminal, yes, (confirm) =>
      showWait(context, ops.restoreStack({ ...input, ...consent, confirm }), 0),
    ),
  );
  if (code !== exitCodes.done) {
    if (input.withDeployment)
      terminal.err(
        'if its data is replaced already, the stack stays stopped until it has rolled back. The same command continues\n',
      );
    return code;
  }

  terminal.out(`stack/${input.stack} is restored\n`);
  for (const service of new Set(
    (await ops.listBackups({})).flatMap(({ service, stack }) => (stack === input.stack ? service : [])),
  ))
    await printPreviousData(context, service);
  return code;
}
