// stack previews: turns the previews of pull requests on or off, and lists them.
import { Argument, type Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { defaultPreviewLimit } from '#model/stacks/git.ts';
import { cloneLogin } from '#plan/stacks/clones.ts';
import { visible } from '#platform/terminal.ts';
import { positiveNumber } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { printResult, printText } from '#cli/output/result.ts';
import { renderTable } from '#cli/output/table.ts';

/** Adds `stack previews`. */
export function addPreviews(stacks: Command): void {
  stacks
    .command('previews <stack>')
    .addArgument(new Argument('[state]').choices(['on', 'off'] as const))
    .option(
      '--limit <number>',
      `with on: how many previews may exist; ${defaultPreviewLimit} by default`,
      positiveNumber,
    )
    .option('--data-from <stack>', "with on: start each preview with a copy of this stack's data and secrets")
    .run(async (context, stack, state, { dataFrom, limit }) => {
      if (state !== 'on' && (dataFrom ?? limit) !== undefined)
        throw new PhotonError('invalid_argument', '--limit and --data-from need the argument on');
      if (state === undefined) return list(context, stack);

      const result = await context.ops.setPreviews({ stack, state, limit, dataFrom });
      const next = `To list them: ${commandLine('listPreviews', { stack })}`;
      return printText(context, result, ({ summary }) => `${visible(summary)}. ${next}\n`);
    });
}

async function list(context: Context, stack: string): Promise<void> {
  const { terminal } = context;
  const result = await context.ops.listPreviews({ stack });
  printResult(context, result, () => {
    const rows = result.previews.map((preview) => [
      `#${preview.pull_request}`,
      preview.stack,
      preview.state,
      preview.url ?? '',
    ]);
    if (rows.length > 0) terminal.out(renderTable(['PULL REQUEST', 'STACK', 'STATE', 'URL'], rows, terminal.colour));
    for (const note of result.notes) terminal.err(`${visible(note)}\n`);
    const [newest] = result.previews;
    if (!newest) return;
    const showPassword = commandLine('showSecret', { name: cloneLogin.password, stack: newest.stack });
    terminal.err(`Each asks for the user ${cloneLogin.user}, and has its own password: ${visible(showPassword)}\n`);
  });
}
