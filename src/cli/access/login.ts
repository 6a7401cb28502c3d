// login URL, user logout, and user context list|use|delete: chooses the cluster whose API commands use.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import {
  chooseApi,
  currentContext,
  deleteLogin,
  direct,
  listContexts,
  type LoginHost,
  readLogin,
  saveLogin,
  useContext,
} from '#cli/api/logins.ts';
import type { GlobalFlags } from '#cli/core/options.ts';
import { printResult } from '#cli/output/result.ts';
import { renderTable } from '#cli/output/table.ts';

/** Adds `login` to the program, and the other commands below `user`. */
export function addLoginCommands(program: Command<[], GlobalFlags>, users: Command, host: LoginHost): void {
  const { env, terminal } = host;
  program
    .command('login <url>')
    .option('--user <name>', 'log in as this user, with a password')
    .option('--token-file <file>', 'file with an API token or an invitation link, or - for stdin (PHOTONCLOUD_TOKEN)')
    .option('--ca-fingerprint <sha256>', "fingerprint of the cluster's root CA (PHOTONCLOUD_CA_FINGERPRINT)")
    .runAlone(async (url, options) =>
      (await import('#cli/api/log-in.ts')).logIn(url, { ...program.opts(), ...options }, host),
    );
  users.command('logout').action(async () => {
    const chosen = await chooseApi(program.opts(), env);
    if (!chosen || 'url' in chosen)
      throw new PhotonError('invalid_argument', 'no context is in use', { next: 'Name one with --context NAME' });
    const login = await readLogin(env, chosen.context);
    await (await import('#cli/api/log-in.ts')).endSessionOf(login, program.opts(), host);
    await saveLogin(env, chosen.context, { ...login, credential: undefined });
    terminal.out(`logged out of ${login.urls.join()}\n`);
  });
  const contexts = users.command('context');
  contexts.command('list').action(() => list(host, program.opts()));
  contexts.command('use <context>').action(async (name) => {
    if (name !== direct) await readLogin(env, name);
    await useContext(env, name);
    terminal.out(`commands now use ${name === direct ? 'the store directly' : `the context ${name}`}\n`);
  });
  contexts.command('delete <context>').action(async (name) => {
    await readLogin(env, name);
    await deleteLogin(env, name);
    const wasCurrent = (await currentContext(env)) === name;
    if (wasCurrent) await useContext(env, direct);
    terminal.out(`context ${name} deleted${wasCurrent ? '; commands now use the store directly' : ''}\n`);
  });
}

/** Prints the saved contexts, and marks the current one. */
async function list({ env, terminal }: LoginHost, { output = 'table' }: GlobalFlags): Promise<void> {
  const current = await currentContext(env);
  const contexts = await Promise.all(
    (await listContexts(env)).map(async (name) => {
      const { cluster_id: cluster, credential, urls } = await readLogin(env, name);
      return {
        name,
        current: name === current,
        cluster,
        urls,
        credential: credential ? ('token' in credential ? 'token' : 'certificate') : 'none',
      };
    }),
  );
  printResult({ output, terminal }, contexts, () => {
    const rows = contexts.map((context) => [
      context.name,
      context.current ? '*' : '',
      context.cluster,
      context.urls.join(),
      context.credential,
    ]);
    if (rows.length === 0)
      terminal.err(`there is no context; to create one: ${commandLine('login', { url: 'URL' })}\n`);
    else terminal.out(renderTable(['NAME', 'CURRENT', 'CLUSTER', 'URL', 'CREDENTIAL'], rows, terminal.colour));
  });
}
