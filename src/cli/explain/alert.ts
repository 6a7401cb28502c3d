// alert add|list|test|delete: manages the channels that get alerts.
import { type Command, Option } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { collect, durationFlag, idArgument } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { printTable, printText } from '#cli/output/result.ts';
import { follow } from '#ops/core/stream.ts';
import { visible } from '#platform/terminal.ts';
import { defaultDelayS } from '#plan/explain/problems/alerts.ts';

export function addAlertCommands(cluster: Command, stdin: () => Promise<Uint8Array>): void {
  const group = cluster.command('alert');
  group
    .command('add <name>')
    .addOption(
      new Option('--format <format>', 'the kind of receiver')
        .choices(['json', 'slack', 'ntfy', 'email', 'heartbeat'] as const)
        .default('json' as const),
    )
    .option('--from <address>', 'sender of e-mails')
    .option('--to <address>', 'recipient of e-mails; repeat it for more', collect)
    .addOption(
      durationFlag(
        '--delay <time>',
        'time from the start of a lasting or returning problem to its alert, or between two heartbeats',
        `${defaultDelayS / 60}m`,
      ),
    )
    .run(async (context, name, { delay, format, from, to }) => {
      const url = (await context.terminal.ask?.('URL: ', true)) ?? new TextDecoder().decode(await stdin()).trim();
      const added = await context.ops.addAlertChannel({ name, format, url, from, to, delayS: Math.ceil(delay / 1000) });
      return done(
        context,
        added,
        added.tested
          ? 'accepted a test, and is saved'
          : `saved. To try it: ${commandLine('testAlertChannel', { name })}`,
      );
    });
  group.command('list').run((context) => list(context));
  const command = (name: string) => group.command(name).addArgument(idArgument('alert-channel', '<name>'));
  command('test').run(async (context, name) => {
    const tested = await follow(context.ops.testAlertChannel({ name }), ({ message }) =>
      context.terminal.err(`${visible(message)}\n`),
    );
    return done(context, tested, 'accepted the test');
  });
  command('delete').run(async (context, name) =>
    done(context, await context.ops.deleteAlertChannel({ name }), 'deleted'),
  );
}

function done(context: Context, result: { name: string }, text: string): void {
  printText(context, result, ({ name }) => `alert-channel/${name} ${text}\n`);
}

async function list(context: Context): Promise<void> {
  printTable(
    context,
    await context.ops.listAlertChannels(),
    ['NAME', 'FORMAT', 'TO', 'DELAY', 'OPEN', 'FAILURE'],
    (channel) => {
      const { delay_s: delayS, failure, format, host, name, open, to } = channel;
      return [name, format, to?.join(',') ?? host, `${delayS}s`, `${open}`, failure?.problem ?? ''];
    },
  );
}
