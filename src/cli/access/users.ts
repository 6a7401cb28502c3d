// user list|invite|set-roles|disable|delete: manages the users of the dashboard and the API.
import { type Command, InvalidArgumentError } from '@commander-js/extra-typings';
import type { Context } from '#cli/core/context.ts';
import { printResult, printTable, printText } from '#cli/output/result.ts';
import type { RemainingAccess } from '#ops/access/users.ts';
import { describeRoles } from '#plan/access/credentials.ts';
import { personRoles, type RoleBinding } from '#plan/access/person.ts';
import { visible } from '#platform/terminal.ts';
import { printList } from './credentials.ts';

const roleHelp = `${personRoles.join(', ')}; for one stack: deployer:STACK`;

export function addUserCommands(program: Command): void {
  const group = program.command('user').description('manage the users of the dashboard and the API');
  group
    .command('list')
    .description('list the users')
    .run(async (context) => {
      printTable(context, await context.ops.listUsers(), ['NAME', 'ROLES', 'STATE', 'LOGIN'], ({ methods, name, roles, state }) => [
        name,
        describeRoles(roles),
        state,
        methods.join(', '),
      ]);
    });
  group
    .command('invite <name>')
    .description('create a user, and print the link with which the user sets a passkey or a password')
    .option('--role <role>', `${roleHelp}; may be repeated`, addRole)
    .option('--reset', 'invite an existing or disabled user again; ends its password, passkeys, sessions and personal tokens', false)
    .run(async (context, name, { reset, role }) => {
      const { terminal } = context;
      printResult(context, await context.ops.inviteUser({ name, reset, roles: role }), ({ controllers, expires_at: end, roles, url }) => {
        terminal.err(`${name} is ${describeRoles(roles)}. Send this link only to ${name}; it works once, until ${end}:\n`);
        terminal.out(`${visible(url)}\n`);
        if (controllers.length > 0) terminal.err(`In place of its address, you can use: ${visible(controllers.join(' '))}\n`);
      });
    });
  group
    .command('set-roles <name>')
    .description("replace a user's roles, also in open sessions")
    .argument('<roles...>', roleHelp, addRole)
    .run(async (context, name, roles) => {
      printText(context, await context.ops.setUserRoles({ name, roles }), (user) => `${name} is ${describeRoles(user.roles)}\n`);
    });
  group
    .command('disable <name>')
    .description("end a user's login, sessions and personal tokens, and list the access that stays")
    .run(async (context, name) => {
      printResult(context, await context.ops.disableUser({ name }), (remaining) => printDisabled(context, name, remaining));
    });
  group
    .command('delete <name>')
    .description('delete a disabled user')
    .run(async (context, name) => printText(context, await context.ops.deleteUser({ name }), () => `user ${name} deleted\n`));
}

function addRole(text: string, before: RoleBinding[] = []): RoleBinding[] {
  const [, name, stack] = /^([^:]*)(?::(.*))?$/s.exec(text) ?? [];
  const role = personRoles.find((one) => one === name);
  if (!role) throw new InvalidArgumentError(`Expected ${roleHelp}.`);
  return [...before, { role, ...(stack !== undefined && { stack }) }];
}

function printDisabled(context: Context, name: string, { certificate, tokens }: RemainingAccess): void {
  const { out } = context.terminal;
  out(`user ${name} disabled; its sessions and personal tokens have ended\n`);
  if (certificate !== undefined)
    out(
      `Its certificate for the store stays valid. To revoke it: photoncloud-ctl store credentials --name ${visible(certificate)} --revoke\n`,
    );
  if (tokens.length === 0) return;
  out(`${name} has created these tokens of pipelines, which stay valid. To revoke one: photoncloud-ctl token revoke ID\n`);
  printList(context, tokens);
}
