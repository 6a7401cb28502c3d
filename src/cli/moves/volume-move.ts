// volume move|choose|copy: moves data to another node, or uses a marked copy.
import { type Command, InvalidArgumentError, Option } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { parseBytes } from '#model/core/bytes.ts';
import { parseDuration } from '#model/core/duration.ts';
import { exitCodes } from '#model/core/errors.ts';
import type { MoveInput } from '#ops/moves/moves.ts';
import { slotName } from '#plan/volumes/move-record.ts';
import { yesFlag } from '#cli/core/command.ts';
import { readingAdvice } from '#cli/output/backups.ts';
import { withConfirmation } from '#cli/output/host-access.ts';
import { printResult, printText } from '#cli/output/result.ts';
import { showActivity } from '#cli/activities/show.ts';

export function pathsFlag() {
  return new Option('--with-paths', 'also move bind mounts and external volumes');
}

export function bandwidthFlag() {
  return new Option(
    '--bandwidth <size>',
    'copy at most this much per second while the services run, such as 20M',
  ).argParser((text) => {
    const bytes = parseBytes(text) ?? 0;
    if (bytes < 1024) throw new InvalidArgumentError('Expected a size from 1K, such as 20M.');
    return bytes;
  });
}

export function deleteAfterFlag() {
  return new Option(
    '--delete-after <time>',
    'delete the outdated copy this long after the move; by default it stays',
  ).argParser((text) => {
    // A number without a unit would mean seconds, but users mean days.
    if (Number(text) > 0) throw new InvalidArgumentError('Expected a time with its unit, such as 7d.');
    return parseDuration(text, '--delete-after');
  });
}

export function moveInputOf(flags: { withPaths?: boolean; bandwidth?: number; deleteAfter?: number }): MoveInput {
  return { withPaths: flags.withPaths, maxBytesPerS: flags.bandwidth, deleteAfterMs: flags.deleteAfter };
}

export function addMoveCommands(volume: Command): void {
  volume
    .command('move <name>')
    .requiredOption('--to <node>', 'the node that gets the data')
    .addOption(pathsFlag())
    .addOption(bandwidthFlag())
    .addOption(deleteAfterFlag())
    .addOption(
      new Option(
        '--machine-is-off',
        'state that the machine with the data is off, and use the outdated copy on the target, without the later writes',
      ).conflicts(['withPaths', 'bandwidth', 'deleteAfter']),
    )
    .option('--detach', 'do not wait', false)
    .run(async (context, name, { detach, machineIsOff, to, ...flags }) => {
      const started = await context.ops.moveVolume({ name, to, machineIsOff, ...moveInputOf(flags) });
      printResult(context, started, ({ changed, move: { from, slots = [], volumes = [] } }) => {
        const what = `${volumes.join(', ') || name} from ${from} to ${to}, with ${slots.map(slotName).join(', ')}`;
        context.terminal.out(`${changed ? 'moving' : 'already moving'} ${what}\n`);
        if (machineIsOff) context.terminal.out(`${to} uses its outdated copy; the later writes stay on ${from}\n`);
      });
      return detach ? exitCodes.done : showActivity(context, { kind: 'move', name: started.id });
    });
  addCopyCommands(volume);
}

/** Adds the commands `volume choose` and `volume copy`, which use a node's copy of a volume. */
function addCopyCommands(volume: Command): void {
  volume
    .command('choose <name>')
    .requiredOption('--node <node>', 'the node with that copy')
    .addOption(yesFlag())
    .run(async (context, name, { node, yes }) => {
      const started = await withConfirmation(context.terminal, yes, (confirm) =>
        context.ops.chooseVolume({ name, node, confirm }),
      );
      printText(
        context,
        started,
        ({ move: { from, volumes = [] } }) =>
          `switching to ${volumes.join(', ')} on ${node}; the writes that it lacks stay on ${from}\n`,
      );
      return showActivity(context, { kind: 'move', name: started.id });
    });
  volume
    .command('copy <name> <new-name>')
    .requiredOption('--node <node>', 'the node with that copy')
    .run(async (context, name, newName, { node }) => {
      const started = await context.ops.copyVolume({ name, as: newName, node });
      const mountAdvice = `to mount ${newName}, name it in a service, then run: ${commandLine('bindVolume', { slot: 'SERVICE/0', node })}`;
      printText(context, started, () => `${mountAdvice}\n${readingAdvice}`);
      return showActivity(context, { kind: 'move', name: started.id });
    });
}
