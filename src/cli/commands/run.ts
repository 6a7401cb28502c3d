// run SERVICE [COMMAND…]: runs a command once in a new container of a service, as `docker compose run --rm` does.
import { type Command, InvalidArgumentError, Option } from '@commander-js/extra-typings';
import { splitWords } from '#compose/command-line.ts';
import { exitCodes, PhotonError } from '#model/errors.ts';
import { runOnce } from '#ops/jobs/one-off.ts';
import type { OneOff } from '#plan/stacks/one-off.ts';
import { type Action, idArgument, onService } from '#cli/command.ts';
import type { Context } from '#cli/context.ts';
import { allowFlag, withConsent } from '#cli/host-access.ts';
import type { Environment } from '#cli/options.ts';
import { follow, printWarnings } from '#cli/output/result.ts';
import { commandOptions } from './exec.ts';
import { exitCodeOfRun } from './job.ts';
import { LogPrinter } from './logs/print.ts';

export function addRunCommand(program: Command, action: Action, env: Environment): void {
  const command = program
    .command('run')
    .description('run COMMAND once with the image, variables and volumes of SERVICE; the exit code is that of COMMAND')
    .addArgument(idArgument('service', '<service>'))
    .argument('[command...]');
  commandOptions(command, env)
    .option('--entrypoint <command>', 'replace the entrypoint', parseEntrypoint)
    .option('--no-deps', 'do not wait for the services that SERVICE depends on')
    .addOption(new Option('--rm').hideHelp())
    .addOption(allowFlag())
    .action(
      onService(action)((context, service, words, { allowHostAccess, deps, entrypoint, env: lines = [], user, workdir }) => {
        const variables = Object.fromEntries(lines.map((line) => line.split(/=(.*)/s, 2) as [string, string]));
        const request = { id: context.random.hex(3), command: words, entrypoint, env: variables, user, workdir, noDeps: !deps };
        return run(context, { ...request, service }, allowHostAccess);
      }),
    );
}

function parseEntrypoint(text: string): string[] {
  const { isOpen, words } = splitWords(text);
  if (isOpen) throw new InvalidArgumentError('A quote is not closed.');
  return words;
}

async function run(context: Context, input: OneOff & { service: string }, allowHostAccess: boolean): Promise<number> {
  const printer = new LogPrinter(context);
  const ended = await withConsent(context.terminal, { allowHostAccess, isStored: true }, (consent) =>
    follow(runOnce(context, { ...input, ...consent }), (event) => {
      // There is one instance: its lines need no prefix.
      if (event.type === 'warning') printWarnings(context, { warnings: [event.message] });
      else if (event.type !== 'instance') printer.print(event);
    }),
  );
  if (!ended && context.signal.aborted) return exitCodes.interrupted;
  if (!ended) throw new PhotonError('not_found', 'the job of this command was deleted, or has lost its grant');
  if (ended.exit_code === undefined && ended.message !== undefined) printWarnings(context, { warnings: [ended.message] });
  return exitCodeOfRun(ended);
}
