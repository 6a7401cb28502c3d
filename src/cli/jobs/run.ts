// job exec SERVICE [COMMAND…]: runs a command once in a new container of a service, as `docker compose run --rm` does.
import { type Command, InvalidArgumentError, Option } from '@commander-js/extra-typings';
import type { WebSocket } from 'ws';
import { splitWords } from '#compose/command-line.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { follow } from '#ops/core/stream.ts';
import { NotAttached, type OneOffInput } from '#ops/jobs/one-off.ts';
import { idArgument } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { allowFlag, withConsent } from '#cli/output/host-access.ts';
import type { Ports } from '#cli/core/operations.ts';
import type { Environment } from '#cli/core/options.ts';
import { printsData, printWarnings } from '#cli/output/result.ts';
import { converse, type Streams, terminalOf } from '#cli/apps/debug.ts';
import { commandOptions } from '#cli/apps/exec.ts';
import { exitCodeOfRun } from './job.ts';
import { LogPrinter } from '#cli/logs/print.ts';

/** Adds `exec` below `job`. */
export function addOneOffCommand(job: Command, { env, streams }: { env: Environment; streams: Streams }): void {
  const command = job.command('exec').addArgument(idArgument('service', '<service>')).argument('[command...]');
  commandOptions(command, env)
    .option('--entrypoint <command>', 'replace the entrypoint', parseEntrypoint)
    .option('--no-deps', 'do not wait for the services that SERVICE depends on')
    .addOption(new Option('--rm').hideHelp())
    .addOption(allowFlag())
    .runOnService(
      async (context, service, words, { allowHostAccess, deps, entrypoint, env: lines = [], tty, user, workdir }) => {
        const variables = Object.fromEntries(lines.map((line) => line.split(/=(.*)/s, 2) as [string, string]));
        const input = { service, command: words, entrypoint, env: variables, user, workdir, noDeps: !deps };
        const request = { attach: true, ...(tty && terminalOf(streams, env)) } as const;
        const attach = 'terminal' in request ? 'terminal' : 'pipes';
        const ports = { converse: (channel: WebSocket) => converse(channel, request, streams) };
        try {
          return await run(context, { ...input, ...(!printsData(context) && { attach }) }, allowHostAccess, ports);
        } catch (thrown) {
          if (!NotAttached.is(thrown)) throw thrown;
          printWarnings(context, {
            warnings: [`the command runs, but gets no input and no terminal: ${thrown.message}`],
          });
          return run(context, input, allowHostAccess);
        }
      },
    );
}

function parseEntrypoint(text: string): string[] {
  const { isOpen, words } = splitWords(text);
  if (isOpen) throw new InvalidArgumentError('A quote is not closed.');
  return words;
}

/** Runs a command as a one-off job, prints its output, and returns its exit code. */
async function run(
  context: Context,
  input: Omit<OneOffInput, 'id'>,
  allowHostAccess: boolean,
  ports?: Ports,
): Promise<number> {
  const id = context.random.hex(3);
  const printer = new LogPrinter(context);
  const result = await withConsent(context, { allowHostAccess, isUnreviewed: true }, (consent) =>
    follow(context.ops.runOnce({ ...input, ...consent, id }, ports), (event) => {
      // There is one instance: its lines need no prefix.
      if (event.type === 'warning') printWarnings(context, { warnings: [event.message] });
      else if (event.type !== 'instance') printer.print(event);
    }),
  );
  // A number is the exit code of an attached command; otherwise the result is the record of the run.
  if (typeof result === 'number') return result;
  if (!result && context.signal.aborted) return exitCodes.interrupted;
  if (!result)
    throw new PhotonError('not_found', 'the job of this command was deleted, or has lost its grant or its connection');
  if (result.exit_code === undefined && result.message !== undefined)
    printWarnings(context, { warnings: [result.message] });
  return exitCodeOfRun(result);
}
