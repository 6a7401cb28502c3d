// backup run|verify|list|delete|access: backs up the volumes of services, and shows their backups.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { changingFilesNote, contentWords } from '#model/backups/words.ts';
import { bytesText } from '#model/core/bytes.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { BackupDeletion } from '#ops/backups/delete.ts';
import type { BackupRun, ListedBackups } from '#ops/backups/backups.ts';
import { yesFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { findStackFirst } from '#cli/core/service-or-stack.ts';
import { backupCells } from '#cli/output/backups.ts';
import { ageOf } from '#cli/output/columns.ts';
import { withConfirmation } from '#cli/output/host-access.ts';
import { printResult, printText } from '#cli/output/result.ts';
import { renderTable } from '#cli/output/table.ts';
import { paint, visible } from '#platform/terminal.ts';
import { addRestoreCommand } from './restore.ts';
import { addScheduleCommand } from './schedule.ts';
import { backUpStack, listOfStack, verifyStack } from './stack.ts';
import { addTargetCommands } from './target.ts';
import { showActivities, showActivity } from '#cli/activities/show.ts';

export function addBackupCommands(program: Command, stdin: () => Promise<Uint8Array>): void {
  const group = program.command('backup');
  addTargetCommands(group, stdin);
  group
    .command('run <service|stack>')
    .option('--pause', 'pause the stack briefly, so that all its data is from one instant', false)
    .run(async (context, name, { pause }) => {
      const stack = await findStackFirst(context, name, 'change');
      if (stack !== undefined) return backUpStack(context, stack, pause);
      if (pause) throw new PhotonError('invalid_argument', `--pause needs a stack, and ${name} is none`);
      return run(context, { slots: name });
    });
  group.command('verify <service|stack> [id]').run(async (context, name, snapshot) => {
    const stack = await findStackFirst(context, name, 'change');
    if (stack === undefined) return run(context, { slots: name, snapshot, task: 'verify' });
    return verifyStack(context, stack, snapshot);
  });
  addRestoreCommand(group);
  addScheduleCommand(group);
  group.command('include <name>').run((context, name) => include(context, name, true));
  group.command('exclude <name>').run((context, name) => include(context, name, false));
  group.command('list [service|stack]').run((context, slots) => list(context, slots));
  group
    .command('delete [service]')
    .option('--expired', 'delete the backups that the retention no longer keeps, even if the target is full')
    .option('--damaged', 'delete the backups that a repair has found damaged')
    .option('--inherited', 'delete the backups from before the last restore of the cluster')
    .option('--keep-files', 'only remove inherited backups from the lists of this cluster')
    .addOption(yesFlag())
    .run((context, slots, options) => {
      const [which, another] = (['expired', 'damaged', 'inherited'] as const).filter((flag) => options[flag]);
      if (which === undefined || another !== undefined)
        throw new PhotonError('invalid_argument', 'give one of --expired, --damaged and --inherited');
      return deleteBackups(context, { slots, which, keepFiles: options.keepFiles }, options.yes);
    });
  group
    .command('access <service> [id]')
    .option('--target <name>', 'in this target; by default that of the newest backup')
    .option('--wal', 'that of the base backups and the WAL of a PostgreSQL server')
    .run(async (context, slots, snapshot, { target, wal }) => {
      printText(
        context,
        await context.ops.readBackupAccess({ slots, snapshot, target, wal }),
        ({ password, repository }) => `RESTIC_REPOSITORY=${repository}\nRESTIC_PASSWORD=${password}\n`,
      );
    });
}

async function run(context: Context, input: BackupRun): Promise<number> {
  const requested = await context.ops.runBackup(input);
  printResult(context, requested, () => undefined);
  return showActivity(context, { kind: 'backup-request', name: requested.request });
}

/** Deletes backups after a confirmation, and waits for the deletion unless their files stay. */
async function deleteBackups(context: Context, input: BackupDeletion, yes: boolean): Promise<number> {
  const { ops, terminal } = context;
  const started = await withConfirmation(terminal, yes, (confirm) => ops.deleteBackups({ ...input, confirm }));
  printResult(context, started, ({ includes_cluster: includesCluster }) => {
    if (input.keepFiles) terminal.out('the inherited backups are no longer listed; their files stay\n');
    if (includesCluster)
      terminal.out(
        'the controller deletes the inherited backups of the cluster itself after the next cluster backup\n',
      );
  });
  if (input.keepFiles) return exitCodes.done;

  const ids = started.repositories.map((name) => ({ kind: 'backup-deletion', name }) as const);
  return showActivities(context, ids);
}

async function include(context: Context, name: string, isIncluded: boolean): Promise<void> {
  printResult(context, await context.ops.includeInBackups({ name, isIncluded }), ({ sources }) => {
    for (const source of sources)
      context.terminal.out(`${visible(source)} is ${isIncluded ? 'included in' : 'excluded from'} future backups\n`);
  });
}

/** Prints the backups of all services, of a stack or of one service, and then their problems. */
async function list(context: Context, slots: string | undefined): Promise<void> {
  const { colour, err, out } = context.terminal;
  const stack = slots === undefined ? undefined : await findStackFirst(context, slots, 'read');
  if (stack !== undefined) return listOfStack(context, stack);

  const listed = await context.ops.listBackups({ slots });
  printResult(context, listed, (found) => {
    const [head = [], ...rows] = (slots === undefined ? slotTable : snapshotTable)(found, context.clock.now());
    out(renderTable(head, rows, colour));
    err(changingFilesNote(found));
    if (found.some(({ snapshots }) => snapshots.some(({ repository }) => repository !== undefined)))
      err(`note: inherited backups do not expire. To delete them: ${commandLine('deleteInheritedBackups')}\n`);
    for (const [why, slots] of Map.groupBy(found, (backups) => backups.incomplete))
      if (why !== undefined)
        err(
          `${paint(`${slots.map((backups) => `${backups.service}/${backups.slot}`).join(', ')}: ${why}`, 'warn', colour)}\n`,
        );
    for (const problem of found.flatMap((backups) => backups.problems))
      err(`${paint(visible(problem), 'warn', colour)}\n`);
  });
}

/** Returns a table with a row for the backups of each slot. */
function slotTable(found: readonly ListedBackups[], nowMs: number): string[][] {
  return [
    ['SLOT', 'NODE', 'BACKUPS', 'LAST', 'CONTENT', 'CHECKED', 'NEXT'],
    ...found.map((backups) => [
      `${backups.service}/${backups.slot}`,
      backups.node_id,
      String(backups.snapshots.length),
      ...backupCells(backups, nowMs),
      backups.running ? `${backups.running.task} runs` : (backups.obstacle ?? backups.due_at ?? ''),
    ]),
  ];
}

/** Returns a table with a row for each backup. */
function snapshotTable(found: readonly ListedBackups[], nowMs: number): string[][] {
  const rows = found.flatMap(({ service, slot, snapshots }) =>
    snapshots.map((snapshot) => [
      snapshot.id,
      `${service}/${slot}`,
      snapshot.found_at === undefined ? snapshot.at : `${snapshot.at} (unconfirmed)`,
      snapshot.lacks === undefined ? contentWords[snapshot.content ?? 'files'] : 'incomplete dump',
      bytesText(snapshot.bytes),
      snapshot.repository === undefined ? snapshot.target : `${snapshot.target} (inherited)`,
      checkOf(snapshot, nowMs),
    ]),
  );
  return [['ID', 'SLOT', 'TIME', 'CONTENT', 'SIZE', 'TARGET', 'CHECKED'], ...rows];
}

/** Describes the last restore test of a backup: failed, readable, verified (its databases have opened too), or `no`. */
function checkOf(backup: ListedBackups['snapshots'][number], nowMs: number): string {
  const { failed_at: failedAt, readable_at: readableAt, verified_at: verifiedAt } = backup;
  if (failedAt !== undefined) return `failed ${ageOf(failedAt, nowMs)} ago`;
  if (readableAt === undefined) return 'no';
  return `${verifiedAt === undefined ? 'readable' : 'verified'} ${ageOf(readableAt, nowMs)} ago`;
}
