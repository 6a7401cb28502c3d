// stack convert: prints the records for compose files.
import { type Command, Option } from '@commander-js/extra-typings';
import { exitCodes } from '#model/core/errors.ts';
import { collect } from '#cli/core/command.ts';
import type { Terminal } from '#platform/terminal.ts';
import type { Environment, GlobalFlags } from '#cli/core/options.ts';
import { printResult, renderData } from '#cli/output/result.ts';
import { followCompose } from '#cli/output/stack.ts';

/** Adds the options that name compose files, as those of Docker Compose do. */
export function composeOptions<Arguments extends unknown[]>(command: Command<Arguments>) {
  // Both fill one list, so that the order of the files stays.
  const asInSwarm = Object.assign(new Option('-c, --compose-file <file>', 'the same as --file'), {
    attributeName: () => 'file',
  });
  return command
    .option(
      '-f, --file <file>',
      'compose file; may be given more than once, and later ones override earlier ones',
      collect,
    )
    .addOption(asInSwarm.argParser(collect))
    .option(
      '--env-file <file>',
      'file with environment variables, instead of .env beside the compose file; may be given more than once',
      collect,
    )
    .option('--profile <name>', 'also use the services of this profile; may be given more than once', collect);
}

/** Adds `convert` below `stack`. It needs no store. */
export function addConvertCommand(stacks: Command, { env, terminal }: { env: Environment; terminal: Terminal }): void {
  composeOptions(stacks.command('convert'))
    .option('--stack <name>', 'print the records of this stack, with the names that stack deploy gives them')
    .runAlone(async ({ stack, ...flags }) => {
      // Loaded on demand: the schema of compose files is large.
      const [{ collectBundle }, { convertBundle }] = await Promise.all([
        import('./compose-bundle.ts'),
        import('#ops/stacks/convert.ts'),
      ]);
      const bundle = await collectBundle(flags, env, stack);
      const documents = await followCompose(terminal, convertBundle({}, { bundle, stack }));
      const { output = 'table' }: GlobalFlags = stacks.optsWithGlobals();
      if (documents) printResult({ output, terminal }, documents, () => terminal.out(renderData('yaml', documents)));
      return documents ? exitCodes.done : exitCodes.invalid;
    });
}
