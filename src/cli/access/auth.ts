// user whoami|can-i: shows the caller's name and roles, and whether they allow an operation.
import type { Command } from '@commander-js/extra-typings';
import { exitCodes } from '#model/core/errors.ts';
import { roleIn } from '#plan/access/principal.ts';
import { printText } from '#cli/output/result.ts';
import { renderTable } from '#cli/output/table.ts';
import { visible } from '#platform/terminal.ts';

export function addAuthCommands(users: Command): void {
  users.command('whoami').run(async (context) => {
    const principal = await context.ops.whoAmI();
    printText(context, principal, ({ name, roles }) => {
      const rows = roles.map(({ role, stack = '(all)' }) => [name, role, stack]);
      return renderTable(['NAME', 'ROLE', 'STACK'], rows, context.terminal.colour);
    });
    if (roleIn(principal) === 'operator' && (await context.ops.canI({ operation: 'inviteUser' })).allowed)
      context.terminal.err(
        "As root on a controller's machine, you are admin for user, token, session, passkey and dashboard\n",
      );
  });
  users
    .command('can-i <operation>')
    .option('--stack <stack>', 'for this stack')
    .run(async (context, operation, { stack }) => {
      const answer = await context.ops.canI({ operation, stack });
      printText(context, answer, ({ reason }) => (reason === undefined ? 'yes\n' : `no: ${visible(reason)}\n`));
      return answer.allowed ? exitCodes.done : exitCodes.failed;
    });
}
