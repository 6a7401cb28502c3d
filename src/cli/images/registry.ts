// registry login|list|test|logout: manages the cluster's logins for private registries.
import { type Command, Option } from '@commander-js/extra-typings';
import { loginTitle } from '#ops/images/registries.ts';
import { printResult, printTable, printText } from '#cli/output/result.ts';
import { visible } from '#platform/terminal.ts';

export function addRegistryCommands(cluster: Command, stdin: () => Promise<Uint8Array>): void {
  const group = cluster.command('registry');
  group
    .command('login <host>')
    .requiredOption('-u, --user <name>', 'user name at the registry')
    // Scripts for `docker login` have it.
    .addOption(new Option('--password-stdin').hideHelp())
    .option('--stack <stack>', 'only for the services of this stack')
    .run(async (context, registry, { stack, user: username }) => {
      const { terminal } = context;
      const typed = await terminal.ask?.(`password of ${username} at ${registry}: `, true);
      const password = typed ?? new TextDecoder().decode(await stdin()).replace(/\r?\n$/, '');
      const saved = await context.ops.loginRegistry({ registry, stack, username, password });
      if (saved.unchecked !== undefined) terminal.err(`could not check the login: ${visible(saved.unchecked)}\n`);
      const accepted = saved.unchecked === undefined ? 'accepted and ' : '';
      printResult(context, saved, () =>
        terminal.out(`login for ${loginTitle(saved)} ${accepted}${saved.changed ? 'saved' : 'unchanged'}\n`),
      );
    });
  group.command('list').run(async (context) => {
    const logins = await context.ops.listLogins();
    const header = ['REGISTRY', 'STACK', 'UPDATED', 'BY'];
    printTable(context, logins, header, (login) => [
      login.registry,
      login.stack ?? '(all)',
      login.updated_at,
      login.updated_by,
    ]);
  });
  group
    .command('test <host>')
    .option('--stack <stack>', 'the login of this stack')
    .run(async (context, registry, { stack }) => {
      printText(
        context,
        await context.ops.testLogin({ registry, stack }),
        (tested) => `login for ${loginTitle(tested)} accepted\n`,
      );
    });
  group
    .command('logout <host>')
    .option('--stack <stack>', 'the login of this stack')
    .run(async (context, registry, { stack }) => {
      const deleted = await context.ops.logoutRegistry({ registry, stack });
      printText(context, deleted, () => `login for ${loginTitle(deleted)} deleted\n`);
    });
}
