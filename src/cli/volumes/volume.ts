// volume list|show|bind|release|start-empty|start-unchecked|delete: shows where data is and what uses it, lets
// instances start without it, or deletes it.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { changingFilesNote } from '#model/backups/words.ts';
import { bytesText } from '#model/core/bytes.ts';
import { exitCodes } from '#model/core/errors.ts';
import { volumePrefixOf } from '#model/volumes/slot-volumes.ts';
import { follow } from '#ops/core/stream.ts';
import type { VolumeEvent } from '#ops/volumes/read.ts';
import type { VolumeRow } from '#plan/explain/usage/volume-rows.ts';
import { yesFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { backupCells } from '#cli/output/backups.ts';
import { ageOf } from '#cli/output/columns.ts';
import { withConfirmation } from '#cli/output/host-access.ts';
import { printResult, printText, printWarnings } from '#cli/output/result.ts';
import { renderTable } from '#cli/output/table.ts';
import { paint, visible } from '#platform/terminal.ts';
import { exitCodeOf, printDeleted } from '#cli/output/written.ts';
import { addMoveCommands } from '#cli/moves/volume-move.ts';

const anonymousNote =
  'note: NAME.at.PATH is an anonymous volume: the image declares a VOLUME at that path, or the compose file mounts one without a name. It keeps its data through updates, but is left behind if you rename the service, and is protected only from about 30 seconds after the first write. Use a named volume for data that matters; a new one starts empty, so copy the data into it\n';

export function addVolumeCommands(program: Command): void {
  const volume = program.command('volume');
  volume.command('list').run((context) => print(context, context.ops.listVolumes(), (rows) => tableOf(rows, context)));
  volume
    .command('show <name>')
    .run((context, name) =>
      print(context, context.ops.showVolume({ name }), (rows) =>
        rows.map((row) => textOf(row, context.clock.now())).join('\n'),
      ),
    );
  addMoveCommands(volume);
  volume
    .command('bind <slot> <node>')
    .option('--machine-is-off', 'state that the machine on which the cluster expects the data is off')
    .option('--force', 'bind even if the node cannot be asked, or has no data for a replica without a record')
    .run(async (context, slot, node, { force, machineIsOff }) => {
      const bound = await context.ops.bindVolume({ slot, node, machineIsOff, force });
      printText(context, bound, () => `volume/${slot} bound to ${node}\n`);
      printWarnings(context, bound);
    });
  volume.command('release <slots...>').run(async (context, slots) => {
    const released = await context.ops.releaseVolumes({ slots });
    printDeleted(context, released);
    return exitCodeOf(released);
  });
  volume.command('start-empty <slots>').run(async (context, slots) => {
    printResult(
      context,
      await context.ops.startEmpty({ slots }),
      ({ databases, last_backup: last, node_id: node, volumes }) => {
        if (databases)
          return context.terminal.out(
            `${slots} no longer waits for ${visible(databases.join(', '))}; its earlier backups expire as usual\n`,
          );
        const data =
          volumes.length === 0
            ? 'its new database; the files of the previous one stay'
            : `the files that are now in ${visible(volumes.join(', '))}, if any`;
        context.terminal.out(`${slots.startsWith('/') ? 'services' : slots} may start on ${node} with ${data}\n`);
        if (last !== undefined)
          context.terminal.out(
            `The last backup of the previous data is ${last}. Until it expires: ${commandLine('restoreBackup', { slots, snapshot: last })}\n`,
          );
      },
    );
  });
  volume.command('start-unchecked <slots>').run(async (context, slots) => {
    const allowed = await context.ops.startUnchecked({ slots });
    printText(context, allowed, () =>
      allowed.slots.map((slot) => `${slot} may now start even if its trial shows no database\n`).join(''),
    );
  });
  volume
    .command('delete <name>')
    .option('--node <node>', 'only on this node')
    .addOption(yesFlag())
    .run(async (context, name, { node, yes }) => {
      const deleting = withConfirmation(context.terminal, yes, (confirm) => {
        // Agents report no progress of a deletion.
        const notice = context.clock.after(5000, () =>
          context.terminal.err('waiting for the nodes; a large volume takes minutes\n'),
        );
        return context.ops.deleteVolume({ name, node, confirm }).finally(() => notice.cancel());
      });
      printResult(context, await deleting, (deleted) => {
        for (const { node_id: id } of deleted) context.terminal.out(`volume ${name} on ${id} deleted\n`);
      });
    });
}

/** Renders a table of volumes. It has columns for backups only if a volume has one. */
function tableOf(rows: readonly VolumeRow[], { clock, terminal: { colour } }: Context): string {
  const hasBackups = rows.some((row) => row.backup_at !== undefined);
  const header = [
    'VOLUME',
    'NODE',
    'SIZE',
    'SERVICES',
    'IN USE',
    ...(hasBackups ? ['BACKUP', 'CONTENT', 'CHECKED'] : []),
  ];
  const cells = rows.map((row) => {
    const state = row.mark ?? (row.in_use ? 'yes' : 'no');
    const backups = hasBackups ? backupCells(row, clock.now()) : [];
    return [row.volume, row.node_id, bytesText(row.size_bytes), row.services.join(','), state, ...backups];
  });
  return renderTable(header, cells, colour);
}

/** Formats the facts of a volume for `volume show`, one on each line. Facts that are undefined are left out. */
function textOf({ data_of: dataOf, in_use: isUsed, is_own: isOwn, ...row }: VolumeRow, nowMs: number): string {
  const knownCreator = isOwn ? 'PhotonCloud' : 'another program: PhotonCloud never deletes it';
  const creator = isOwn === undefined ? 'unknown' : knownCreator;
  const size =
    row.size_bytes === undefined
      ? 'unknown'
      : `${bytesText(row.size_bytes)}, measured ${ageOf(row.measured_at, nowMs)} ago`;
  const [age, content, checked] = backupCells(row, nowMs);
  const hasBackup = row.backup_at !== undefined;
  const lines = {
    Node: row.node_id,
    Pool: row.pool,
    State: row.mark && `${row.mark}: no app starts on this copy`,
    Size: size,
    Services: `${row.services.join(', ') || 'none'}${isUsed ? '' : '; no instance uses it now'}`,
    'Data of': dataOf.join(', ') || 'no service',
    Backup: hasBackup ? `from ${row.backup_at}, ${age} old: ${content}` : undefined,
    Schedule: row.backup_schedules?.join(', '),
    'No backups': row.no_backups,
    Checked: hasBackup ? checked || 'none' : undefined,
    'Created by': creator,
  };
  return Object.entries(lines)
    .map(([name, text]) => (text === undefined ? '' : `${`${name}:`.padEnd(12)}${visible(text)}\n`))
    .join('');
}

/**
 * Reads the rows of volumes and prints them, then the warnings from reading, which say why sizes are absent. Returns a
 * failing exit code if a node did not respond.
 */
async function print(
  context: Context,
  reading: AsyncGenerator<VolumeEvent, VolumeRow[]>,
  render: (rows: readonly VolumeRow[]) => string,
): Promise<number> {
  const { terminal } = context;
  const notes: VolumeEvent[] = [];
  printResult(context, await follow(reading, (event) => notes.push(event)), (rows) => {
    terminal.out(render(rows));
    terminal.err(changingFilesNote(rows));
    if (rows.some(({ volume }) => volumePrefixOf(volume) !== undefined)) terminal.err(anonymousNote);
  });
  for (const { message } of notes) terminal.err(`${paint(visible(message), 'warn', terminal.colour)}\n`);
  return notes.some(({ type }) => type === 'unanswered') ? exitCodes.failed : exitCodes.done;
}
