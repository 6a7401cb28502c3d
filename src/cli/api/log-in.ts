// Logs in to the API of a cluster.
// Guarantees: sends no credential before the controller's CA is trusted. Saves only a login that the controller has
// accepted.
import { resolve } from 'node:path';
import { commandLine } from '#model/core/advice.ts';
import { presentedRoot } from '#api/find-root.ts';
import {
  type Account,
  accountPaths,
  loginPaths,
  type NewPassword,
  passwordLength,
  type PasswordLogin,
} from '#api/user-protocol.ts';
import { asPhotonError, exitCodes, PhotonError } from '#model/core/errors.ts';
import { parseSecret } from '#plan/access/credentials.ts';
import { confirm } from '#cli/output/host-access.ts';
import { type GlobalFlags, resolveSettings, timeoutOf } from '#cli/core/options.ts';
import { visible } from '#platform/terminal.ts';
import {
  type LoginHost,
  type Credential,
  deviceSecret,
  findLogin,
  type Login,
  saveLogin,
  useContext,
} from './logins.ts';
import { type ApiRequest, Connection, readText } from './connection.ts';
import { logInByDevice } from './device-login.ts';
import { askForCa, completeLogin, parseApiUrls, parseToken, withNamedCa } from './open.ts';

export type LoginFlags = GlobalFlags & { user?: string; tokenFile?: string; caFingerprint?: string };

/** Logs in to the API at an address or with an invitation link, and saves the login as the current context. */
export async function logIn(address: string, flags: LoginFlags, host: LoginHost): Promise<number> {
  const { env, signal, terminal } = host;
  const invitationUrl = invitationIn(address) && URL.parse(address);
  const urls = parseApiUrls(invitationUrl ? invitationUrl.origin : address);
  const server =
    (await withNamedCa(urls, flags, env)) ??
    (await askForCa(urls, (url) => confirmedCa(url, timeoutOf(flags, env), host)));
  const enteredCredential = invitationUrl ? parseToken(address) : await credentialOf(server, flags, host);
  const invitation = 'token' in enteredCredential ? invitationIn(enteredCredential.token) : undefined;
  const newLogin = {
    ...server,
    credential: invitation ? await acceptInvitation(server, invitation, flags, host) : enteredCredential,
  };
  const connection = new Connection(newLogin, timeoutOf(flags, env));
  const login = await completeLogin(connection, newLogin, signal).finally(() => connection.close());
  const url = login.answered;
  const name = flags.context ?? login.cluster_id;
  const existingLogin = await findLogin(env, name);
  // A server chooses the id of its cluster, and must not take the context of another.
  if (
    flags.context === undefined &&
    existingLogin &&
    ![...existingLogin.urls, ...existingLogin.controllers].includes(url)
  )
    throw new PhotonError('already_exists', `the context ${name} leads to ${existingLogin.urls.join()}`, {
      next: 'Choose a name with --context NAME',
    });
  await saveLogin(env, name, login);
  await useContext(env, name);
  terminal.out(
    `${visible(`logged in to cluster ${login.cluster_id} at ${url}; commands now use the context ${name}`)}\n`,
  );
  return exitCodes.done;
}

/**
 * Ends the session of a login, if it has one. A failure is only a warning, so that the logout works without the cluster
 * too.
 */
export async function endSessionOf(login: Login, flags: GlobalFlags, host: LoginHost): Promise<void> {
  const { credential } = login;
  if (!credential || !('token' in credential) || parseSecret(credential.token)?.type !== 'session') return;
  try {
    await send(login, { path: loginPaths.logout, body: {} }, flags, host);
  } catch (thrown) {
    host.terminal.err(
      `could not end the session, so it lasts until it expires: ${visible(asPhotonError(thrown).message)}\n`,
    );
  }
}

/** Returns the controller's root once the user has confirmed it; undefined for a public CA. */
async function confirmedCa(url: string, timeoutMs: number, { terminal }: LoginHost): Promise<string | undefined> {
  const { fingerprint, isPublic, rootPem } = await presentedRoot(url, timeoutMs);
  if (isPublic) return undefined;
  terminal.err(
    `${url} presents the CA sha256:${fingerprint}\nAn admin sees the right one with: ${commandLine('getRecords', { kind: 'ca', output: 'yaml' })}\n`,
  );
  if (await confirm(terminal, 'Is it the same?')) return rootPem;
  throw new PhotonError('invalid_argument', 'the CA is not confirmed, so nothing was sent', {
    next: 'Name it with --ca-fingerprint sha256:… or --ca-file FILE',
  });
}

/** Asks for a user's password and code, and returns a session. */
async function logInByPassword(server: Login, name: string, flags: LoginFlags, host: LoginHost): Promise<Credential> {
  const { terminal } = host;
  if (!terminal.ask)
    throw new PhotonError('invalid_argument', '--user asks for a password, and this is no terminal', {
      next: `A script uses an API token: give it with --token-file FILE, --token-file - for stdin, or PHOTONCLOUD_TOKEN. Create one on the dashboard's page Account, or after a login in a terminal: ${commandLine('createPersonalToken')}`,
    });
  const password = await terminal.ask('password: ', true);
  const code = await terminal.ask('code of your authenticator app, if you have set one up: ');
  return startSession(server, { name, password, code }, flags, host);
}

/**
 * Returns the secret of an invitation's link, even of one that was cut short: the controller explains what is wrong
 * with it.
 */
function invitationIn(text: string): string | undefined {
  return /(?:^|#)(photoncloud_invitation_\w*)$/.exec(text)?.[1];
}

/** Sets the password of an invited user, as the invitation's page does, and returns a session. */
async function acceptInvitation(server: Login, token: string, flags: LoginFlags, host: LoginHost): Promise<Credential> {
  const { env, terminal } = host;
  if (!terminal.ask)
    throw new PhotonError(
      'invalid_argument',
      'could not accept the invitation: it asks for a new password, and this is no terminal',
      {
        next: `Run the command in a terminal. A script needs an API token instead: ${commandLine('createApiToken', { role: 'ROLE' })}`,
      },
    );
  const invited = { ...server, credential: { token } };
  const { name } = await send<Account>(invited, { path: accountPaths.account }, flags, host);
  const password = await terminal.ask(
    `new password for ${visible(name)} (at least ${passwordLength.min} characters): `,
    true,
  );
  if (password !== (await terminal.ask('repeat the password: ', true)))
    throw new PhotonError('invalid_argument', 'the passwords differ, so none was set', {
      next: 'Run the command again',
    });
  const body: NewPassword = { password, device: await deviceSecret(env, server), no_session: true };
  await send(invited, { path: accountPaths.password, body }, flags, host);
  const again = visible(commandLine('login', { url: server.urls.join(), user: name }));
  terminal.err(`Your password is set. When the session has expired, log in with: ${again}\n`);
  return startSession(server, { name, password }, flags, host);
}

async function startSession(
  server: Login,
  login: PasswordLogin,
  flags: LoginFlags,
  host: LoginHost,
): Promise<Credential> {
  const body: PasswordLogin = { ...login, device: await deviceSecret(host.env, server) };
  return parseToken(
    (await send<{ token: string }>(server, { path: loginPaths.passwordToken, body }, flags, host)).token,
  );
}

function send<T>(
  login: Login,
  request: Omit<ApiRequest, 'signal'>,
  flags: GlobalFlags,
  { env, signal }: LoginHost,
): Promise<T> {
  const connection = new Connection(login, timeoutOf(flags, env));
  return connection
    .withServer(signal, (server) => connection.json<T>(server, { ...request, signal }))
    .finally(() => connection.close());
}

/**
 * Returns the credential for a login: from a password, a token or a certificate, or else by asking. Throws if there is
 * none.
 */
async function credentialOf(server: Login, flags: LoginFlags, host: LoginHost): Promise<Credential> {
  const { env, stdin, terminal } = host;
  const { tokenFile, user } = flags;
  if (user !== undefined) return logInByPassword(server, user, flags, host);
  if (tokenFile !== undefined)
    return parseToken(tokenFile === '-' ? Buffer.from(await stdin()).toString() : readText(tokenFile));
  if (env['PHOTONCLOUD_TOKEN'] && flags.certFile === undefined) return parseToken(env['PHOTONCLOUD_TOKEN']);
  // The certificate of the default configuration may be that of another cluster.
  if ((flags.certFile ?? flags.config ?? env['PHOTONCLOUD_CERT_FILE']) !== undefined) {
    const { cert_file: cert, key_file: key } = await resolveSettings(flags, env);
    if (cert !== undefined && key !== undefined) return { cert_file: resolve(cert), key_file: resolve(key) };
  }
  const anonymous = new Connection(server, timeoutOf(flags, env));
  const session = await logInByDevice(anonymous, host).finally(() => anonymous.close());
  if (session !== undefined) return parseToken(session);
  if (terminal.ask) {
    terminal.err('To log in with a password instead, add --user NAME.\n');
    return parseToken(await terminal.ask('token or invitation link: ', true));
  }
  throw new PhotonError('invalid_argument', 'the credential is missing', {
    next: 'Give your name with --user, a token with --token-file or PHOTONCLOUD_TOKEN, or a certificate with --cert-file and --key-file',
  });
}
