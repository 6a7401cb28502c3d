// cluster dashboard, user token|session|passkey …: let users and pipelines log in to the API.
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { type Command, Option } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { NewPipelineToken } from '#ops/access/credentials.ts';
import type { CredentialSummary, RemainingAccess } from '#ops/access/logins.ts';
import type { RemovedUser } from '#ops/access/users.ts';
import { userRoles } from '#plan/access/principal.ts';
import { describeRoles } from '#plan/access/credentials.ts';
import { diskFiles, makeDirectory } from '#platform/system/files.ts';
import { collect, durationFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import type { Environment } from '#cli/core/options.ts';
import { stateDirectory } from '#platform/user-directories.ts';
import { printResult, printTable } from '#cli/output/result.ts';
import { visible } from '#platform/terminal.ts';

const groups = {
  token: {
    list: 'listApiTokens',
    verb: 'revoke',
    end: 'revokeApiToken',
    done: 'revoked',
  },
  session: { list: 'listSessions', verb: 'revoke', end: 'endSession', done: 'ended' },
  passkey: { list: 'listPasskeys', verb: 'delete', end: 'deletePasskey', done: 'deleted' },
} as const;

export function addDashboardCommand(cluster: Command, env: Environment): void {
  cluster.command('dashboard').run((context) => dashboard(context, env));
}

export function addCredentialCommands(users: Command): void {
  for (const [name, { done, end, list, verb }] of Object.entries(groups)) {
    const group = users.command(name);
    if (name === 'token') addCreateCommand(group);
    group.command('list').run(async (context) => printList(context, await context.ops[list]()));
    group.command(`${verb} <id>`).run(async (context, id) => {
      const ended: CredentialSummary & { remaining?: RemainingAccess } = await context.ops[end]({ id });
      printResult(context, ended, ({ remaining, user }) => {
        context.terminal.out(`${name} ${ended.id} ${done}\n`);
        if (!remaining) return;
        printRemaining(context, 'this token', remaining);
        printAuditHint(context, user);
      });
    });
  }
}

function addCreateCommand(group: Command): void {
  group
    .command('create')
    .addOption(new Option('--role <role>', 'its role (default with --personal: your roles)').choices(userRoles))
    .option('--stack <stack>', 'only for this stack; may be repeated (default: the whole cluster)', collect)
    .addOption(durationFlag('--ttl <duration>', 'how long the token is valid', '90d'))
    .option('--name <name>', 'its name in the audit log and in the list (default: made from its role)')
    .option(
      '--personal',
      'act as you, and expire if your user is disabled (default: a token for a pipeline, which stays)',
      false,
    )
    .run(async (context, { name, personal, role, stack: stacks, ttl: ttlMs }) => {
      const { ops, terminal } = context;
      const created: NewPipelineToken | undefined = personal
        ? await ops.createPersonalToken({ name, role, stacks, ttlMs })
        : role && (await ops.createApiToken({ name, role, stacks, ttlMs }));
      if (!created)
        throw new PhotonError('invalid_argument', 'a token for a pipeline needs --role', {
          expected: userRoles.join(', '),
        });
      printResult(
        context,
        created,
        ({ ends_with: source, expires_at: end, id, login_command: login, roles, token, user }) => {
          if (source !== undefined)
            terminal.err(
              `If the token ${visible(source)} that you use is ever revoked, this one ends too. For one that stays, log in as a user.\n`,
            );
          printLoginCommand(context, 'To log in on another machine', 'token', login);
          terminal.err(
            `token ${id} acts as ${visible(user)}, and is ${describeRoles(roles)} until ${end}. It is shown only now:\n`,
          );
          terminal.out(`${token}\n`);
        },
      );
    });
}

/**
 * Prints the command that asks for a secret. The secret is no argument of it, because other users can read the
 * arguments of a process.
 */
export function printLoginCommand(
  { terminal }: Context,
  purpose: string,
  secret: string,
  command: string | undefined,
): void {
  if (command !== undefined)
    terminal.err(
      `${purpose}, run this there, and enter the ${secret} (or add --token-file FILE):\n  ${visible(command)}\n`,
    );
}

/** Prints tokens, sessions or passkeys as a table. */
function printList(context: Context, all: CredentialSummary[]): void {
  printTable(context, all, ['ID', 'USER', 'ROLES', 'NAME', 'EXPIRES', 'CREATED BY'], (credential) => [
    credential.id,
    credential.user,
    describeRoles(credential.roles),
    credential.name ?? '',
    credential.expires_at ?? '',
    credential.created_by ?? '',
  ]);
}

/** Prints how to review what an actor did, once its access has ended. */
export function printAuditHint({ terminal }: Context, actor: string): void {
  const name = visible(actor);
  terminal.err(
    `To see what ${name} did, and which secrets to replace (secret_read): ${commandLine('listAudit', { actor: name })}\n`,
  );
}

/** Prints what the user or token `name` had created: first what was revoked with it, then the access that remains. */
export function printRemaining(context: Context, name: string, remaining: RemovedUser): void {
  const {
    certificate,
    ended_invitations: invitations,
    ended_tokens: revokedTokens,
    tokens: pipelineTokens,
    users,
  } = remaining;
  const printNames = (heading: string, names: string[]): void => {
    if (names.length > 0) context.terminal.out(`${heading}: ${visible(names.join(', '))}\n`);
  };
  printNames(`The tokens that ${name} has created are revoked`, revokedTokens);
  printNames(`The open invitations from ${name} are revoked. Invite these users again`, invitations);
  printNames(`${name} has invited these users, and so could have set their logins`, users);
  const { out } = context.terminal;
  if (remaining.revoked_certificate !== undefined) out('Its certificate for the store is revoked\n');
  if (certificate !== undefined)
    out(
      `Its certificate for the store stays valid. To revoke it: ${commandLine('storeCredentials', { name: visible(certificate), revoke: true })}\n`,
    );
  if (pipelineTokens.length === 0) return;
  out(
    `${name} has created these tokens of pipelines, which stay valid. To revoke one: ${commandLine('revokeApiToken', { id: 'ID' })}\n`,
  );
  printList(context, pipelineTokens);
}

/** Prints a login link or an invitation, and the other addresses at which it works. */
export function printLink(
  { terminal }: Context,
  heading: string,
  link: { url: string; controllers: string[]; expires_at: string },
): void {
  terminal.err(`${heading} once, until ${link.expires_at}:\n`);
  terminal.out(`${visible(link.url)}\n`);
  if (link.controllers.length > 0)
    terminal.err(`In place of its address, you can use: ${visible(link.controllers.join(' '))}\n`);
}

async function dashboard(context: Context, env: Environment): Promise<void> {
  await printResult(context, await context.ops.createLoginLink(), async (link) => {
    printLink(context, 'This link logs in', link);
    if (context.terminal.interactive && (env['DISPLAY'] || env['WAYLAND_DISPLAY'])) await openInBrowser(link.url, env);
  });
}

/** Opens a link in the browser through a private file, because other users can read the arguments of a process. */
async function openInBrowser(url: string, env: Environment): Promise<void> {
  if (!/^https:\/\/[\w.:[\]-]+\/login#\w+$/.test(url)) return;
  const directory = stateDirectory(env);
  const file = join(directory, 'login.html');
  makeDirectory(directory);
  await diskFiles.write(file, `<!doctype html><meta http-equiv="refresh" content="0; url=${url}">\n`, 0o600);
  // The link is printed, so a missing opener is no error.
  spawn('xdg-open', [file], { stdio: 'ignore', detached: true })
    .on('error', () => undefined)
    .unref();
}
