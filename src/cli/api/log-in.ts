// Logs in to the API of a cluster.
// Guarantees: sends no credential before the controller's CA is trusted. Saves only a login that the controller has accepted.
import { resolve } from 'node:path';
import { presentedRoot } from '#api/find-root.ts';
import { loginPaths, type PasswordLogin } from '#api/people-protocol.ts';
import { asPhotonError, exitCodes, PhotonError } from '#model/core/errors.ts';
import { parseSecret } from '#plan/access/credentials.ts';
import { confirm } from '#cli/output/host-access.ts';
import { type GlobalFlags, resolveSettings, timeoutOf } from '#cli/core/options.ts';
import { visible } from '#platform/terminal.ts';
import { type LoginHost, type Credential, deviceSecret, findLogin, type Login, saveLogin, useContext } from './logins.ts';
import { Connection, readText } from './connection.ts';
import { logInByDevice } from './device-login.ts';
import { askForCa, completeLogin, parseApiUrls, parseToken, withNamedCa } from './open.ts';

export type LoginFlags = GlobalFlags & { user?: string; tokenFile?: string; caFingerprint?: string };

export async function logIn(address: string, flags: LoginFlags, host: LoginHost): Promise<number> {
  const { env, signal, terminal } = host;
  const urls = parseApiUrls(address);
  const server = (await withNamedCa(urls, flags, env)) ?? (await askForCa(urls, (url) => confirmedCa(url, timeoutOf(flags, env), host)));
  const given = { ...server, credential: await credentialOf(server, flags, host) };
  const connection = new Connection(given, timeoutOf(flags, env));
  const login = await completeLogin(connection, given, signal).finally(() => connection.close());
  const url = login.answered;
  const name = flags.context ?? login.cluster_id;
  const before = await findLogin(env, name);
  // A server chooses the id of its cluster, and must not take the context of another.
  if (flags.context === undefined && before && ![...before.urls, ...before.controllers].includes(url))
    throw new PhotonError('already_exists', `the context ${name} leads to ${before.urls.join()}`, {
      next: 'Choose a name with --context NAME',
    });
  await saveLogin(env, name, login);
  await useContext(env, name);
  terminal.out(`${visible(`logged in to cluster ${login.cluster_id} at ${url}; commands now use the context ${name}`)}\n`);
  return exitCodes.done;
}

/** Ends the session of a login, if it has one. A failure is only a warning, so that the logout works without the cluster too. */
export async function endSessionOf(login: Login, flags: GlobalFlags, { env, signal, terminal }: LoginHost): Promise<void> {
  const { credential } = login;
  if (!credential || !('token' in credential) || parseSecret(credential.token)?.type !== 'session') return;
  const connection = new Connection(login, timeoutOf(flags, env));
  try {
    await connection.withServer(signal, (server) => connection.json(server, { path: loginPaths.logout, body: {}, signal }));
  } catch (thrown) {
    terminal.err(`could not end the session, so it lasts until it expires: ${visible(asPhotonError(thrown).message)}\n`);
  } finally {
    connection.close();
  }
}

/** Returns the controller's root once the user has confirmed it; undefined for a public CA. */
async function confirmedCa(url: string, timeoutMs: number, { terminal }: LoginHost): Promise<string | undefined> {
  const { fingerprint, isPublic, rootPem } = await presentedRoot(url, timeoutMs);
  if (isPublic) return undefined;
  terminal.err(`${url} presents the CA sha256:${fingerprint}\nAn admin sees the right one with: photoncloud-ctl get ca -o yaml\n`);
  if (await confirm(terminal, 'Is it the same?')) return rootPem;
  throw new PhotonError('invalid_argument', 'the CA is not confirmed, so nothing was sent', {
    next: 'Name it with --ca-fingerprint sha256:… or --ca-file FILE',
  });
}

/** Asks for a user's password and code, and returns a session. */
async function logInByPassword(server: Login, name: string, flags: LoginFlags, { env, signal, terminal }: LoginHost): Promise<Credential> {
  if (!terminal.ask)
    throw new PhotonError('invalid_argument', '--user asks for a password, and this is no terminal', {
      next: "Create a personal token on the dashboard's page Account, and give it with --token-file or PHOTONCLOUD_TOKEN",
    });
  const password = await terminal.ask('password: ', true);
  const code = await terminal.ask('code of your authenticator app, if you have set one up: ');
  const body: PasswordLogin = { name, password, code, device: await deviceSecret(env, server) };
  const anonymous = new Connection(server, timeoutOf(flags, env));
  try {
    const request = { path: loginPaths.passwordToken, body, signal };
    return parseToken((await anonymous.withServer(signal, (one) => anonymous.json<{ token: string }>(one, request))).token);
  } finally {
    anonymous.close();
  }
}

async function credentialOf(server: Login, flags: LoginFlags, host: LoginHost): Promise<Credential> {
  const { env, stdin, terminal } = host;
  const { tokenFile, user } = flags;
  if (user !== undefined) return logInByPassword(server, user, flags, host);
  if (tokenFile !== undefined) return parseToken(tokenFile === '-' ? Buffer.from(await stdin()).toString() : readText(tokenFile));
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
    return parseToken(await terminal.ask('token: ', true));
  }
  throw new PhotonError('invalid_argument', 'the credential is missing', {
    next: 'Give your name with --user, a token with --token-file or PHOTONCLOUD_TOKEN, or a certificate with --cert-file and --key-file',
  });
}
