// Encrypts a master key with clevis, so that decrypting it needs the tang server of the OIDC settings.
// Guarantees: no key is encrypted for a server that serves a client without a login. Neither a key nor a token is in a
// file or an argument list, and tang never sees the key.
import { embed } from '#model/core/embed.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { parseJsonObject } from '#model/core/json.ts';
import { type MasterKey, masterKeyOf } from '#pki/ca/master-keys.ts';
import { exchange } from '#platform/net/http-request.ts';
import { hasTool, runProgram } from '#platform/system/exec.ts';
import { outsideRequestTo } from '#registry/client.ts';

const clevisScript = embed(import.meta, './clevis.sh');
const bounds = { timeoutMs: 10_000, maxAnswerBytes: 64 * 1024 };

/** Returns the key as a JWE. Throws `invalid_argument` if tang is unreachable, or has no proxy that demands a login. */
export async function bindToTang({ key }: MasterKey, url: string): Promise<string> {
  try {
    // The certificate of the server vouches for its keys, so `-y` needs no thumbprint.
    const jwe = await runClevis(['encrypt', 'tang', JSON.stringify({ url }), '-y'], key.toString('hex'), { url });
    await requireLogin(url, jwe);
    return jwe;
  } catch (cause) {
    throw new PhotonError('invalid_argument', `could not encrypt the key for ${url}: ${asPhotonError(cause).message}`, {
      next: 'Nothing was changed. Fix that, or remove unseal from OidcSettings to seal with shares only',
      cause,
    });
  }
}

/** Decrypts a key with tang, whose proxy gets the ID token. Throws `process_failed`. */
export async function recoverFromTang(jwe: string, url: string, token: string): Promise<MasterKey> {
  return masterKeyOf(Buffer.from(await runClevis(['decrypt', 'tang'], jwe, { url, token }), 'hex'));
}

async function runClevis(args: string[], input: string, tang: { url: string; token?: string }): Promise<string> {
  if (!(await hasTool('clevis')))
    throw new PhotonError('process_failed', "clevis is not installed on the controller's machine");

  const env = { TANG_URL: tang.url, TANG_TOKEN: tang.token ?? '' };
  return (await runProgram('bash', ['--norc', '-c', clevisScript, 'clevis', ...args], { input, env })).trim();
}

/** Throws unless the server refuses the request that decrypts this JWE, both without a token and with a false one. */
async function requireLogin(url: string, jwe: string): Promise<void> {
  const [header = ''] = jwe.split('.');
  const keyId = String(parseJsonObject(Buffer.from(header, 'base64url').toString())?.['kid']);
  const request = { ...outsideRequestTo(new URL(`${url}/rec/${keyId}`)), method: 'POST' };

  for (const headers of [{}, { authorization: 'Bearer false' }]) {
    const { status } = await exchange({ ...request, headers }, bounds, '{}');
    if (status !== 401 && status !== 403)
      throw new Error(
        `a request without a login got the status ${status} instead of 401, so a stolen disk might unseal the cluster`,
      );
  }
}
