// rebalance [SERVICE…]: moves instances to nodes that have joined or returned.
import { type Command, Option } from '@commander-js/extra-typings';
import { count } from '#model/core/count.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { RebalanceSteps } from '#ops/moves/rebalance.ts';
import { slotsOfStep } from '#plan/volumes/rebalance-step.ts';
import { waitFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { printResult, printText } from '#cli/output/result.ts';
import { renderTable } from '#cli/output/table.ts';
import { visible } from '#platform/terminal.ts';
import { showWait } from '#cli/output/wait.ts';
import { bandwidthFlag, deleteAfterFlag, moveInputOf, pathsFlag } from './volume-move.ts';

export function addRebalanceCommand(cluster: Command): void {
  cluster
    .command('rebalance')
    .argument('[services...]', 'move only these services')
    .addOption(new Option('--dry-run', 'show the steps, and change nothing').conflicts('wait'))
    .addOption(waitFlag())
    .option('--with-data', 'also move instances with data; each stops for the last pass')
    .addOption(pathsFlag())
    .addOption(bandwidthFlag())
    .addOption(deleteAfterFlag())
    .addOption(
      new Option('--cancel', 'cancel the rebalance').conflicts([
        'dryRun',
        'wait',
        'withData',
        'withPaths',
        'bandwidth',
        'deleteAfter',
      ]),
    )
    .run(async (context, names, { cancel, dryRun, wait, withData, ...flags }) => {
      if (cancel) return cancelAll(context, names);
      const services = await Promise.all(names.map((name) => context.ops.completeName({ name })));
      const input = { services, withData, ...moveInputOf(flags) };
      const result = await (dryRun ? context.ops.previewRebalance(input) : context.ops.startRebalance(input));
      printResult(context, result, () => printSteps(context, result, dryRun === true));
      if (wait === undefined || result.steps.length === 0) return exitCodes.done;
      return showWait(context, context.ops.waitRebalanced({ timeoutMs: wait }), wait);
    });
}

async function cancelAll(context: Context, names: readonly string[]): Promise<number> {
  if (names.length > 0)
    throw new PhotonError('invalid_argument', '--cancel ends the whole rebalance', { expected: 'no service' });
  printText(context, await context.ops.cancelRebalance(), ({ changed }) =>
    changed ? 'cancelled: instances that have moved stay on their new nodes\n' : 'there is nothing to cancel\n',
  );
  return exitCodes.done;
}

function printSteps(
  { terminal }: Context,
  { stays, steps, under_way: isUnderWay }: RebalanceSteps,
  isDryRun: boolean,
): void {
  const rows = steps.map((step) => [slotsOfStep(step).join(', '), step.from, step.to, step.data_of ? 'moves' : '']);
  if (rows.length > 0) terminal.out(renderTable(['SLOT', 'FROM', 'TO', 'DATA'], rows, terminal.colour));
  for (const { problem, service } of stays) terminal.out(`${service} stays: ${visible(problem)}\n`);
  const all = count(steps.length, 'step');
  if (isUnderWay) terminal.out(`a rebalance is under way already, with ${all} left\n`);
  else if (steps.length === 0) terminal.out('nothing to move\n');
  else terminal.out(isDryRun ? `${all}; nothing was changed\n` : `rebalancing in ${all}\n`);
}
