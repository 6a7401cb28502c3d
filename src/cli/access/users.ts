// user list|invite|set-roles|disable|delete: manages the users of the dashboard and the API.
import { type Command, InvalidArgumentError } from '@commander-js/extra-typings';
import type { Context } from '#cli/core/context.ts';
import { finishRevocation } from '#cli/output/enforcement.ts';
import { confirm } from '#cli/output/host-access.ts';
import { printResult, printsData, printTable } from '#cli/output/result.ts';
import { commandLine } from '#model/core/advice.ts';
import type { RemovedUser } from '#ops/access/users.ts';
import type { EndedDevices } from '#ops/network/devices.ts';
import { describeRoles } from '#plan/access/credentials.ts';
import { userRoles, type RoleBinding } from '#plan/access/principal.ts';
import { printAuditHint, printLink, printLoginCommand, printRemaining } from './credentials.ts';

const roleHelp = `${userRoles.join(', ')}; for one stack: deployer:STACK`;
const revokeHelp = 'also revoke the pipeline tokens that the user has created, and its certificate for the store';

export function addUserCommands(users: Command): void {
  users.command('list').run(async (context) => {
    printTable(
      context,
      await context.ops.listUsers(),
      ['NAME', 'ROLES', 'STATE', 'LOGIN'],
      ({ methods, name, roles, state }) => [name, describeRoles(roles), state, methods.join(', ')],
    );
  });
  users
    .command('invite <name>')
    .option('--role <role>', `${roleHelp}; may be repeated`, addRole)
    .option(
      '--reset',
      'invite an existing or disabled user again; ends its password, passkeys, sessions, personal tokens and devices',
      false,
    )
    .run(async (context, name, { reset, role }) => {
      const invited = await context.ops.inviteUser({ name, reset, roles: role });
      printResult(context, invited, (invitation) => {
        printLink(
          context,
          `${name} is ${describeRoles(invitation.roles)}. Send this link only to ${name}; it works`,
          invitation,
        );
        printLoginCommand(context, 'To accept it on a laptop without a browser', 'link', invitation.login_command);
        // A script takes the link from the standard output.
        const { terminal } = context;
        if (invitation.remaining)
          printRemaining({ ...context, terminal: { ...terminal, out: terminal.err } }, name, invitation.remaining);
      });
      return finishDevices(context, invited);
    });
  users
    .command('set-roles <name>')
    .argument('<roles...>', roleHelp, addRole)
    .run(async (context, name, roles) => {
      printResult(context, await context.ops.setUserRoles({ name, roles }), (user) => {
        context.terminal.out(`${name} is ${describeRoles(user.roles)}\n`);
        printRemaining(context, name, user.remaining);
      });
    });
  users
    .command('disable <name>')
    .option('--revoke-created', revokeHelp)
    .run(async (context, name, { revokeCreated }) => {
      const disabled = await context.ops.disableUser({ name, revokeCreated });
      printRemoved(context, name, disabled, 'disabled; its sessions and personal tokens are revoked');
      await offerRevocation(context, 'disableUser', name, disabled);
      if (!printsData(context)) {
        context.terminal.err('Accounts in your apps, such as Samba, stay valid. Remove them there.\n');
        printAuditHint(context, name);
      }
      return finishDevices(context, disabled);
    });
  users
    .command('delete <name>')
    .option('--revoke-created', revokeHelp)
    .run(async (context, name, { revokeCreated }) => {
      const deleted = await context.ops.deleteUser({ name, revokeCreated });
      printRemoved(context, name, deleted, 'deleted');
      await offerRevocation(context, 'deleteUser', name, deleted);
    });
}

function printRemoved(context: Context, name: string, removed: RemovedUser, outcome: string): void {
  printResult(context, removed, () => {
    context.terminal.out(`user ${name} ${outcome}\n`);
    printRemaining(context, name, removed);
  });
}

/** Asks whether to revoke the tokens and the certificate that a user has left. Without a terminal, names the command. */
async function offerRevocation(
  context: Context,
  operation: 'deleteUser' | 'disableUser',
  name: string,
  { certificate, tokens }: RemovedUser,
): Promise<void> {
  if (printsData(context) || (tokens.length === 0 && certificate === undefined)) return;

  const input = { name, revokeCreated: true };
  const credentials = [
    ...(tokens.length > 0 ? ['these tokens'] : []),
    ...(certificate === undefined ? [] : ['the certificate for the store']),
  ].join(' and ');
  const effect = tokens.length > 0 ? ' Pipelines that use the tokens stop working.' : '';
  if (!(await confirm(context.terminal, `Revoke ${credentials}?${effect}`)))
    return context.terminal.err(`To revoke ${credentials}: ${commandLine(operation, input)}\n`);

  const revoked = await context.ops[operation](input);
  printRemaining(context, name, { ...revoked, users: [], ended_invitations: [] });
}

/** Names the VPN devices that have ended with a user, and waits until the nodes drop them. Returns the exit code. */
function finishDevices(context: Context, ended: EndedDevices): Promise<number> {
  if (ended.ended_devices) context.terminal.err(`deleted its VPN devices: ${ended.ended_devices.join(', ')}\n`);
  return finishRevocation(context, [ended]);
}

function addRole(text: string, before: RoleBinding[] = []): RoleBinding[] {
  const [, name, stack] = /^([^:]*)(?::(.*))?$/s.exec(text) ?? [];
  const role = userRoles.find((role) => role === name);
  if (!role) throw new InvalidArgumentError(`Expected ${roleHelp}.`);
  return [...before, { role, ...(stack !== undefined && { stack }) }];
}
