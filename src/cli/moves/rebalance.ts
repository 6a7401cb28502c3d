// rebalance [SERVICE…]: moves instances to nodes that have joined or returned.
import { type Command, Option } from '@commander-js/extra-typings';
import { count } from '#model/core/count.ts';
import { exitCodes } from '#model/core/errors.ts';
import type { RebalanceSteps } from '#ops/moves/rebalance.ts';
import { slotsOfStep } from '#plan/volumes/rebalance-step.ts';
import { waitFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { printResult } from '#cli/output/result.ts';
import { renderTable } from '#cli/output/table.ts';
import { visible } from '#platform/terminal.ts';
import { bandwidthFlag, deleteAfterFlag, moveInputOf, pathsFlag } from './volume-move.ts';
import { showActivity } from '#cli/activities/show.ts';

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
    .run(async (context, names, { dryRun, wait, withData, ...flags }) => {
      const services = await Promise.all(names.map((name) => context.ops.completeName({ name })));
      const input = { services, withData, ...moveInputOf(flags) };
      const result = await (dryRun ? context.ops.previewRebalance(input) : context.ops.startRebalance(input));
      printResult(context, result, () => printSteps(context, result, dryRun === true));
      if (wait === undefined || result.steps.length === 0) return exitCodes.done;
      return showActivity(context, { kind: 'rebalance' }, wait);
    });
}

/** Prints the steps of a rebalance, the services that stay, and a summary. */
function printSteps(
  { terminal }: Context,
  { stays, steps, under_way: isUnderWay }: RebalanceSteps,
  isDryRun: boolean,
): void {
  const rows = steps.map((step) => [slotsOfStep(step).join(', '), step.from, step.to, step.data_of ? 'moves' : '']);
  if (rows.length > 0) terminal.out(renderTable(['SLOT', 'FROM', 'TO', 'DATA'], rows, terminal.colour));
  for (const { problem, service } of stays) terminal.out(`${service} stays: ${visible(problem)}\n`);
  const stepCount = count(steps.length, 'step');
  if (isUnderWay) terminal.out(`a rebalance is under way already, with ${stepCount} left\n`);
  else if (steps.length === 0) terminal.out('nothing to move\n');
  else terminal.out(isDryRun ? `${stepCount}; nothing was changed\n` : `rebalancing in ${stepCount}\n`);
}
