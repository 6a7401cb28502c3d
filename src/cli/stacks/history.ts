// stack diff|export: shows the kept deployments of a stack.
import type { Command } from '@commander-js/extra-typings';
import { PhotonError } from '#model/core/errors.ts';
import { shellWord } from '#model/core/shell-word.ts';
import type { Compared } from '#ops/stacks/history.ts';
import { paint, type Terminal, visible } from '#platform/terminal.ts';
import { positiveNumber } from '#cli/core/command.ts';
import type { Environment } from '#cli/core/options.ts';
import { printResult, printText, printWarnings } from '#cli/output/result.ts';
import { composeOptions } from './compose.ts';

/** Adds these commands below `stack`. */
export function addStackHistory(stacks: Command, env: Environment): void {
  composeOptions(stacks.command('diff <stack>'))
    .argument('[from]', 'the number of a deployment; by default the one before the current one', positiveNumber)
    .argument('[to]', 'the number of another one; by default the current one', positiveNumber)
    .option(
      '--local',
      'compare the current deployment, or FROM, with the files in this directory; -f implies it',
      false,
    )
    .run(async (context, stack, from, to, { local, ...flags }) => {
      const isLocal = local || Object.values(flags).some(Array.isArray);
      if (isLocal && to !== undefined)
        throw new PhotonError('invalid_argument', 'local files can be compared with only one deployment');
      const { packLocal } = await import('./compose-bundle.ts');
      const bundle = isLocal
        ? packLocal(flags, env, stack, (await context.ops.readStackVariables({ stack })).values).bundle
        : undefined;
      printResult(context, await context.ops.compareDeployments({ stack, from, to, bundle }), (found) =>
        printCompared(context.terminal, found),
      );
    });
  stacks
    .command('export <stack> [dir]')
    .option('--deployment <number>', 'export this deployment instead of the current one', positiveNumber)
    .run(async (context, stack, directory, { deployment }) => {
      const { writeProject } = await import('./write-project.ts');
      const { number, ...project } = await context.ops.exportStack({ stack, number: deployment });
      const result = { number, ...(await writeProject(directory ?? stack, project)) };
      printWarnings(context, result);
      printText(context, result, ({ directory }) =>
        [
          `exported deployment ${number} of ${stack}, with its passwords and without the data of its volumes`,
          'Any deployer of the stack may have written these files: read them before you run or deploy them',
          `To run it: cd ${visible(shellWord(directory))} && docker compose up`,
          `On a node, stop the stack first: a project named ${stack} uses the same volumes\n`,
        ].join('\n'),
      );
    });
}

const toneOf = { '+': 'good', '-': 'bad', '@': 'dim' } as const;

/** Prints the differences between two deployments, or between one and the local files, as a coloured patch. */
function printCompared({ colour, out }: Terminal, { changes, commits = [], from, to }: Compared): void {
  const sides = `${from === undefined ? 'nothing' : `deployment ${from}`} → ${to === undefined ? 'local files' : `deployment ${to}`}`;
  out(`${sides}${changes.length === 0 ? ': the same files and variables' : ''}\n`);
  for (const commit of commits) out(`${visible(commit)}\n`);
  for (const { action, name, patch } of changes)
    for (const line of patch?.replace(/\n$/, '').split(/\r?\n/) ?? [`${name} ${action}`])
      out(`${paint(line.split('\t').map(visible).join('\t'), toneOf[line[0] as keyof typeof toneOf], colour)}\n`);
}
