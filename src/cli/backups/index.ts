// backup run|verify|list|delete|access: backs up the volumes of services, and shows their backups.
import type { Command } from '@commander-js/extra-typings';
import { advise, commandFor, commandLine } from '#model/core/advice.ts';
import { changingFilesNote, contentWords } from '#model/backups/words.ts';
import { bytesText } from '#model/core/bytes.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { BackupDeletion } from '#ops/backups/delete.ts';
import type { BackupRun, ListedBackups } from '#ops/backups/backups.ts';
import { yesFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { findStack } from '#cli/core/service-or-stack.ts';
import { followStack } from '#cli/output/stack.ts';
import { backupCells } from '#cli/output/backups.ts';
import { ageOf } from '#cli/output/columns.ts';
import { withConfirmation } from '#cli/output/host-access.ts';
import { printResult, printText } from '#cli/output/result.ts';
import { renderTable } from '#cli/output/table.ts';
import { paint, visible } from '#platform/terminal.ts';
import { addRestoreCommand } from './restore.ts';
import { addTargetCommands } from './target.ts';
import { showActivities, showActivity } from '#cli/activities/show.ts';

export function addBackupCommands(program: Command, stdin: () => Promise<Uint8Array>): void {
  const group = program.command('backup');
  addTargetCommands(group, stdin);
  group.command('run <service|stack>').run(async (context, name) => {
    const stack = await findStack(context, name, 'change');
    return stack === undefined ? run(context, { slots: name }) : runForStack(context, stack);
  });
  group.command('verify <service|stack> [id]').run(async (context, name, snapshot) => {
    const stack = await findStack(context, name, 'change');
    if (stack === undefined) return run(context, { slots: name, snapshot, task: 'verify' });
    if (snapshot !== undefined)
      throw new PhotonError('invalid_argument', `the id of a backup needs a service, and ${stack} is a stack`);
    return runForStack(context, stack, { task: 'verify' });
  });
  addRestoreCommand(group);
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

/** Returns the backups of the services of a stack. Throws `not_found` if there are none. */
async function listOfStack({ ops, terminal }: Context, stack: string): Promise<ListedBackups[]> {
  const services = await followStack(terminal, ops.selectServices({ stack }));
  const found = (await ops.listBackups({})).filter(({ service }) => services.some(({ name }) => name === service));
  if (found.length > 0) return found;

  const problem = `there are no backups of the stack ${stack}`;
  if ((await ops.listBackupTargets()).length === 0)
    throw new PhotonError('not_found', `${problem}: the cluster has no backup target`, {
      next: advise`Add one: ${commandFor('addBackupTarget', { name: 'NAME', location: 'LOCATION' })}`,
    });
  throw new PhotonError('not_found', problem, {
    next: advise`To see whether it has volumes, and whether they are backed up: ${commandFor('listVolumes')}`,
  });
}

/** Backs up or verifies each service of a stack that has backups, even if one of them fails. Returns the exit code. */
async function runForStack(context: Context, stack: string, options: Pick<BackupRun, 'task'> = {}): Promise<number> {
  const services = new Set((await listOfStack(context, stack)).map(({ service }) => service));
  const requests = await Promise.all([...services].map((slots) => context.ops.runBackup({ slots, ...options })));
  printResult(context, requests, () => undefined);

  const ids = requests.map(({ request }) => ({ kind: 'backup-request', name: request }) as const);
  return showActivities(context, ids);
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

/** Prints the backups of all services or of a stack, or the snapshots of one service, and then their problems. */
async function list(context: Context, name: string | undefined): Promise<void> {
  const { colour, err, out } = context.terminal;
  const stack = name === undefined ? undefined : await findStack(context, name, 'read');
  const slots = stack === undefined ? name : undefined;
  const listed = stack === undefined ? await context.ops.listBackups({ slots }) : await listOfStack(context, stack);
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
