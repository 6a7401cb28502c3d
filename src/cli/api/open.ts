// Opens the context of a command that works through the API.
import { isUntrusted } from '#api/client.ts';
import { findRoot } from '#api/find-root.ts';
import { type ClusterAccess, controllersPath } from '#api/people-protocol.ts';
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

/** Returns the origin of an address. Throws `invalid_argument`, without the text: it may have a password. */
export function parseApiUrl(text: string): string {
  const url = URL.parse(text.includes('://') ? text : `https://${text}`);
  if (url?.protocol === 'https:' && url.href === `${url.origin}/`) return url.origin;
  throw new PhotonError('invalid_argument', 'the address of the API is not valid', { expected: 'https://HOST or https://HOST:PORT' });
}

/** Returns the CA of a file or of a fingerprint; undefined if the person has named none. Throws as `findRoot`. */
export async function namedCa(url: string, flags: GlobalFlags & { caFingerprint?: string }, env: Environment): Promise<string | undefined> {
  const file = flags.caFile ?? env['PHOTONCLOUD_CA_FILE'];
  const fingerprint = flags.caFingerprint ?? env['PHOTONCLOUD_CA_FINGERPRINT'];
  if (!fingerprint) return file ? readText(file) : undefined;
  const hex = /^(?:sha256:)?([0-9a-f]{64})$/.exec(fingerprint.toLowerCase())?.[1];
  if (hex) return (await findRoot(url, [hex], timeoutOf(flags, env))).rootPem;
  throw new PhotonError('invalid_argument', 'the fingerprint of the CA is not valid', { expected: 'sha256: and 64 hexadecimal digits' });
}

/** Parses a token. Throws `invalid_argument`, without the text. */
export function parseToken(text: string): { token: string } {
  if (/^[!-~]{1,4096}$/.test(text.trim())) return { token: text.trim() };
  throw new PhotonError('invalid_argument', 'the token is empty or not valid', {
    next: 'An admin creates one: photoncloud-ctl token create',
  });
}

/** Asks for the cluster's controllers and CAs, which also checks the credential. */
export async function completeLogin(connection: Connection, login: Login & Partial<SavedLogin>, signal: AbortSignal): Promise<SavedLogin> {
  const access = await connection.withServer(signal, (server) => connection.json<ClusterAccess>(server, { path: controllersPath, signal }));
  const fingerprintsOf = (pem = ''): string[] => readCertificates(pem).map((one) => fingerprintSha256(one));
  const roots = fingerprintsOf(access.roots_pem);
  // The cluster's own CA is followed through a rotation.
  const isOwn = fingerprintsOf(login.ca_pem).some((one) => roots.includes(one));
  const { cluster_id, controllers, roots_pem } = access;
  return { ...login, cluster_id, controllers, roots_pem, ...(isOwn && { ca_pem: roots_pem }) };
}

/** Opens the context of a login or a URL. The caller must call `close`. */
export async function openApi(
  chosen: { context: string } | { url: string },
  flags: GlobalFlags,
  { env, signal, terminal }: Host,
): Promise<Context & { close: () => Promise<void> }> {
  const saved = 'context' in chosen ? { name: chosen.context, login: await readLogin(env, chosen.context) } : undefined;
  const given = saved?.login ?? (await loginOfEnvironment(flags, env));
  if (!given.credential)
    throw new PhotonError('api_denied', 'you have logged out', {
      next: `Log in: photoncloud-ctl login ${given.url} --context ${saved?.name}`,
    });
  const connection = new Connection(given, timeoutOf(flags, env));
  const closed = new AbortController();
  const learned = completeLogin(connection, given, AbortSignal.any([signal, closed.signal]));
  // With a saved login it runs beside the command, and never delays it.
  const saving = learned.then((login) => (saved ? update(env, saved.name, saved.login, login) : undefined)).catch(() => undefined);
  const login = saved?.login ?? (await learned.catch((thrown: unknown) => explainMissingCa(given, thrown)));
  connection.learn(login);
  const outside = { clock: systemClock, random: systemRandom, signal, terminal };
  const { channels, ops } = new ApiClient(connection, outside);
  const close = (): Promise<void> => {
    closed.abort();
    connection.close();
    return saving;
  };
  const openAgents = () => Promise.resolve(channels);
  return { ...outside, ops, openAgents, clusterId: login.cluster_id, endpoints: [], output: flags.output ?? 'table', close };
}

async function loginOfEnvironment(flags: GlobalFlags, env: Environment): Promise<Login> {
  const url = parseApiUrl(env['PHOTONCLOUD_URL'] ?? '');
  const token = env['PHOTONCLOUD_TOKEN'];
  if (!token) throw new PhotonError('invalid_config', 'PHOTONCLOUD_URL is set, but PHOTONCLOUD_TOKEN is not');
  return { url, credential: parseToken(token), ca_pem: await namedCa(url, flags, env) };
}

function explainMissingCa({ ca_pem: ca, url }: Login, thrown: unknown): never {
  if (ca !== undefined || !(thrown instanceof PhotonError) || !isUntrusted(thrown.cause)) throw thrown;
  throw new PhotonError('invalid_config', `this machine does not trust the certificate of ${url}`, {
    next: 'Set PHOTONCLOUD_CA_FINGERPRINT or PHOTONCLOUD_CA_FILE. An operator prints the file with: photoncloud-ctl cert root',
  });
}

/** Saves a changed login, except after a logout or another login meanwhile. */
async function update(env: Environment, name: string, before: SavedLogin, after: SavedLogin): Promise<void> {
  if (!sameJson(before, after) && sameJson(await findLogin(env, name), before)) await saveLogin(env, name, after);
}
