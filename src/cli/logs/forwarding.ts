// log-forwarding enable|status|disable: manages the receiver of all logs.
import { type Command, Option } from '@commander-js/extra-typings';
import { printText, printWarnings } from '#cli/output/result.ts';
import { exitCodes } from '#model/core/errors.ts';
import { visible } from '#platform/terminal.ts';

export function addLogForwardingCommands(cluster: Command, stdin: () => Promise<Uint8Array>): void {
  const group = cluster.command('log-forwarding');
  group
    .command('enable <url>')
    .option('--login <user>', 'use basic authentication; read the password from the terminal or stdin')
    .addOption(new Option('--bearer', 'use a bearer token; read it from the terminal or stdin').conflicts('login'))
    .option('--tenant <id>', 'tenant of Loki')
    .run(async (context, url, { bearer, login: user, tenant }) => {
      const read = async (prompt: string) =>
        (await context.terminal.ask?.(prompt, true)) ?? new TextDecoder().decode(await stdin()).trim();
      const password = bearer ? await read('Token: ') : user === undefined ? undefined : await read('Password: ');
      const enabled = await context.ops.enableLogForwarding({ url, user, password, tenant });
      printWarnings(context, enabled);
      printText(context, enabled, ({ host }) => `${host} accepted a test line, and is now the receiver of logs\n`);
    });
  group.command('status').run(async (context) => {
    const status = await context.ops.logForwardingStatus();
    printText(context, status, ({ problems, receiver }) => {
      const head = receiver ? `logs go to ${receiver.host} since ${receiver.since}` : 'logs are not forwarded';
      return [head, ...problems.map(({ message, node_id: id }) => `${id}: ${message}`)]
        .map((line) => `${visible(line)}\n`)
        .join('');
    });
    return status.problems.length > 0 ? exitCodes.failed : exitCodes.done;
  });
  group
    .command('disable')
    .run(async (context) =>
      printText(
        context,
        await context.ops.disableLogForwarding(),
        ({ changed }) => `logs are ${changed ? 'no longer' : 'not'} forwarded\n`,
      ),
    );
}
