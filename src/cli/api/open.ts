// Opens the context of a command that works through the API.
import { commandLine } from '#model/core/advice.ts';
import { isUntrusted } from '#api/client.ts';
import { findRoot } from '#api/find-root.ts';
import { type ClusterAccess, controllersPath } from '#api/user-protocol.ts';
import { PhotonError } from '#model/core/errors.ts';
import { sameJson } from '#model/core/json.ts';
import { fingerprintSha256, readCertificates } from '#pki/x509/certificate.ts';
import { systemRandom } from '#platform/random.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { Context } from '#cli/core/context.ts';
import { type Environment, type GlobalFlags, timeoutOf } from '#cli/core/options.ts';
import { ApiClient } from './client.ts';
import { Connection, readText } from './connection.ts';
import { findLogin, type Login, readLogin, type SavedLogin, saveLogin } from './logins.ts';

type Host = Pick<Context, 'signal' | 'terminal'> & { env: Environment };

/**
 * Returns the origins of addresses that are separated by commas. Throws `invalid_argument`, without the text: it may
 * have a password.
 */
export function parseApiUrls(text: string): string[] {
  const originOf = (address: string): string => {
    const url = URL.parse(address.includes('://') ? address : `https://${address}`);
    if (url?.protocol === 'https:' && url.href === `${url.origin}/`) return url.origin;
    throw new PhotonError('invalid_argument', 'the address of the API is not valid', {
      expected: 'https://HOST or https://HOST:PORT; several are separated by commas',
    });
  };
  return [...new Set(text.split(',').map((address) => originOf(address.trim())))];
}

/**
 * Asks the addresses in turn for their CA, and puts the one that has answered first. If none has, throws the most
 * telling error.
 */
export async function askForCa(
  urls: readonly string[],
  ask: (url: string) => Promise<string | undefined>,
): Promise<Login> {
  const errors: PhotonError[] = [];
  for (const url of urls) {
    try {
      return { ca_pem: await ask(url), urls: [...new Set([url, ...urls])] };
    } catch (thrown) {
      // Another server may have the address of a lost machine.
      if (!(thrown instanceof PhotonError) || !['api_unreachable', 'certificate_invalid'].includes(thrown.code))
        throw thrown;
      errors.push(thrown);
    }
  }
  throw errors.find(({ code }) => code === 'certificate_invalid') ?? errors[0];
}

/**
 * Returns the addresses with the CA of a file or of a fingerprint; undefined if the user has named none. Throws as
 * `findRoot`.
 */
export async function withNamedCa(
  urls: string[],
  flags: GlobalFlags & { caFingerprint?: string },
  env: Environment,
): Promise<Login | undefined> {
  const file = flags.caFile ?? env['PHOTONCLOUD_CA_FILE'];
  const fingerprint = flags.caFingerprint ?? env['PHOTONCLOUD_CA_FINGERPRINT'];
  if (!fingerprint) return file ? { urls, ca_pem: readText(file) } : undefined;
  const hex = /^(?:sha256:)?([0-9a-f]{64})$/.exec(fingerprint.toLowerCase())?.[1];
  if (hex) return askForCa(urls, async (url) => (await findRoot(url, [hex], timeoutOf(flags, env))).rootPem);
  throw new PhotonError('invalid_argument', 'the fingerprint of the CA is not valid', {
    expected: 'sha256: and 64 hexadecimal digits',
  });
}

/** Parses a token. Throws `invalid_argument`, without the text. */
export function parseToken(text: string): { token: string } {
  if (/^[!-~]{1,4096}$/.test(text.trim())) return { token: text.trim() };
  throw new PhotonError('invalid_argument', 'the token is empty or not valid', {
    next: `An admin creates one: ${commandLine('createApiToken')}`,
  });
}

/**
 * Asks the API for the cluster's id, controllers and root CAs, and returns the login with these. This also checks the
 * credential. `answered` is the URL that has responded.
 */
export async function completeLogin(
  connection: Connection,
  login: Login & Partial<SavedLogin>,
  signal: AbortSignal,
): Promise<SavedLogin> {
  const access = await connection.withServer(signal, (server) =>
    connection.json<ClusterAccess>(server, { path: controllersPath, signal }),
  );
  const fingerprintsOf = (pem = ''): string[] =>
    readCertificates(pem).map((certificate) => fingerprintSha256(certificate));
  const roots = fingerprintsOf(access.roots_pem);
  // The cluster's own CA is followed through a rotation.
  const usesClusterCa = fingerprintsOf(login.ca_pem).some((fingerprint) => roots.includes(fingerprint));
  const { cluster_id, controllers, roots_pem } = access;
  const answered = connection.servers[0]?.url ?? '';
  return { ...login, answered, cluster_id, controllers, roots_pem, ...(usesClusterCa && { ca_pem: roots_pem }) };
}

/**
 * Connects to the API of a saved context or of PHOTONCLOUD_URL, and returns the context for a command. A saved login is
 * refreshed in the background. The caller must call `close`.
 */
export async function openApi(
  chosen: { context: string } | { url: string },
  flags: GlobalFlags,
  { env, signal, terminal }: Host,
): Promise<Context & { close: () => Promise<void> }> {
  const saved = 'context' in chosen ? { name: chosen.context, login: await readLogin(env, chosen.context) } : undefined;
  const initialLogin = saved?.login ?? (await loginOfEnvironment(flags, env));
  if (!initialLogin.credential)
    throw new PhotonError('api_denied', 'you have logged out', {
      next: `Log in: ${commandLine('login', { url: initialLogin.urls.join(), context: saved?.name })}`,
    });
  const connection = new Connection(initialLogin, timeoutOf(flags, env));
  const closed = new AbortController();
  const refreshedLogin = completeLogin(connection, initialLogin, AbortSignal.any([signal, closed.signal]));
  // With a saved login, the refresh runs beside the command; only an operation that changes something waits for it.
  const saving = refreshedLogin
    .then((login) => (saved ? update(env, saved.name, saved.login, login) : undefined))
    .catch(() => undefined);
  const login =
    saved?.login ?? (await refreshedLogin.catch((thrown: unknown) => explainMissingCa(initialLogin, thrown)));
  connection.learn(login);
  const ports = { clock: systemClock, random: systemRandom, signal, terminal };
  const { channels, ops } = new ApiClient(connection, { ...ports, probed: refreshedLogin.catch(() => undefined) });
  const close = (): Promise<void> => {
    closed.abort();
    connection.close();
    return saving;
  };
  const openAgents = () => Promise.resolve(channels);
  return {
    ...ports,
    ops,
    openAgents,
    clusterId: login.cluster_id,
    endpoints: [],
    output: flags.output ?? 'table',
    close,
  };
}

async function loginOfEnvironment(flags: GlobalFlags, env: Environment): Promise<Login> {
  const urls = parseApiUrls(env['PHOTONCLOUD_URL'] ?? '');
  const token = env['PHOTONCLOUD_TOKEN'];
  if (!token) throw new PhotonError('invalid_config', 'PHOTONCLOUD_URL is set, but PHOTONCLOUD_TOKEN is not');
  return { credential: parseToken(token), ...((await withNamedCa(urls, flags, env)) ?? { urls }) };
}

/** Rethrows an error; with advice on naming the CA, if the server is untrusted and the user has named none. */
function explainMissingCa({ ca_pem: ca }: Login, thrown: unknown): never {
  if (ca !== undefined || !(thrown instanceof PhotonError) || !isUntrusted(thrown.cause)) throw thrown;
  throw new PhotonError('invalid_config', `this machine does not trust the certificate of ${thrown.where}`, {
    next: `Set PHOTONCLOUD_CA_FINGERPRINT or PHOTONCLOUD_CA_FILE. An operator prints the file with: ${commandLine('printRoot')}`,
  });
}

/** Saves a changed login, except after a logout or another login meanwhile. */
async function update(env: Environment, name: string, before: SavedLogin, after: SavedLogin): Promise<void> {
  if (!sameJson(before, after) && sameJson(await findLogin(env, name), before)) await saveLogin(env, name, after);
}
