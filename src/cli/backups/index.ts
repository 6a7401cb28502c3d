// backup run|verify|list|access: backs up the volumes of services, and shows their backups.
import type { Command } from '@commander-js/extra-typings';
import { changingFilesNote, contentWords } from '#model/backups/words.ts';
import { bytesText } from '#model/core/bytes.ts';
import type { BackupRun, ListedBackups } from '#ops/backups/backups.ts';
import { forEverMs } from '#ops/jobs/runs.ts';
import type { Context } from '#cli/core/context.ts';
import { backupCells } from '#cli/output/backups.ts';
import { ageOf } from '#cli/output/columns.ts';
import { printResult, printText } from '#cli/output/result.ts';
import { renderTable } from '#cli/output/table.ts';
import { paint, visible } from '#platform/terminal.ts';
import { showWait } from '#cli/output/wait.ts';
import { addRestoreCommand } from './restore.ts';
import { addTargetCommands } from './target.ts';

export function addBackupCommands(program: Command, stdin: () => Promise<Uint8Array>): void {
  const group = program.command('backup');
  addTargetCommands(group, stdin);
  group.command('run <service>').run((context, slots) => run(context, { slots }));
  group
    .command('verify <service> [id]')
    .run((context, slots, snapshot) => run(context, { slots, snapshot, task: 'verify' }));
  addRestoreCommand(group);
  group.command('include <name>').run((context, name) => include(context, name, true));
  group.command('exclude <name>').run((context, name) => include(context, name, false));
  group.command('list [service]').run((context, slots) => list(context, slots));
  group
    .command('access <service>')
    .option('--target <name>', 'in this target; by default that of the newest backup')
    .option('--wal', 'that of the base backups and the WAL of a PostgreSQL server')
    .run(async (context, slots, { target, wal }) => {
      printText(
        context,
        await context.ops.readBackupAccess({ slots, target, wal }),
        ({ password, repository }) => `RESTIC_REPOSITORY=${repository}\nRESTIC_PASSWORD=${password}\n`,
      );
    });
}

async function run(context: Context, input: BackupRun): Promise<number> {
  const requested = await context.ops.runBackup(input);
  printResult(context, requested, () => undefined);
  return showWait(context, context.ops.waitBackup(requested), forEverMs);
}

async function include(context: Context, name: string, isIncluded: boolean): Promise<void> {
  printResult(context, await context.ops.includeInBackups({ name, isIncluded }), ({ sources }) => {
    for (const source of sources)
      context.terminal.out(`${visible(source)} is ${isIncluded ? 'included in' : 'excluded from'} future backups\n`);
  });
}

async function list(context: Context, slots: string | undefined): Promise<void> {
  const { colour, err, out } = context.terminal;
  printResult(context, await context.ops.listBackups({ slots }), (found) => {
    const [head = [], ...rows] = (slots === undefined ? slotTable : snapshotTable)(found, context.clock.now());
    out(renderTable(head, rows, colour));
    err(changingFilesNote(found));
    for (const [why, some] of Map.groupBy(found, (one) => one.incomplete))
      if (why !== undefined)
        err(`${paint(`${some.map((one) => `${one.service}/${one.slot}`).join(', ')}: ${why}`, 'warn', colour)}\n`);
    for (const problem of found.flatMap((one) => one.problems)) err(`${paint(visible(problem), 'warn', colour)}\n`);
  });
}

function slotTable(found: readonly ListedBackups[], nowMs: number): string[][] {
  return [
    ['SLOT', 'NODE', 'BACKUPS', 'LAST', 'CONTENT', 'CHECKED', 'NEXT'],
    ...found.map((one) => [
      `${one.service}/${one.slot}`,
      one.node_id,
      String(one.snapshots.length),
      ...backupCells(one, nowMs),
      one.running ? `${one.running.task} runs` : (one.obstacle ?? one.due_at ?? ''),
    ]),
  ];
}

function snapshotTable(found: readonly ListedBackups[], nowMs: number): string[][] {
  const rows = found.flatMap(({ service, slot, snapshots }) =>
    snapshots.map(
      ({
        at,
        bytes,
        content = 'files',
        found_at: foundAt,
        id,
        readable_at: readableAt,
        target,
        verified_at: verifiedAt,
      }) => [
        id,
        `${service}/${slot}`,
        foundAt === undefined ? at : `${at} (unconfirmed)`,
        contentWords[content],
        bytesText(bytes),
        target,
        readableAt === undefined
          ? 'no'
          : `${verifiedAt === undefined ? 'readable' : 'verified'} ${ageOf(readableAt, nowMs)} ago`,
      ],
    ),
  );
  return [['ID', 'SLOT', 'TIME', 'CONTENT', 'SIZE', 'TARGET', 'CHECKED'], ...rows];
}
