// Posts the status of a commit to the API of its git server.
// Guarantees: connects only to checked addresses, verifies the certificate, and follows no redirect. Reads no body, so
// a URL shows no page of another server.
import { urlToHttpOptions } from 'node:url';
import { PhotonError } from '#model/core/errors.ts';
import { type CommitStatus, type GitRemote, parseGitUrl } from '#model/stacks/git.ts';
import { describeRefusal, statusUrls } from '#plan/stacks/commit-status.ts';
import { openResponse } from '#platform/net/http-request.ts';
import { trustedContext } from '#platform/net/machine-cas.ts';
import { findServer } from './server.ts';

const timeoutMs = 20_000;

/**
 * Posts a status. Throws `git_denied` if the server refuses it, `git_unreachable` if a retry may succeed, and
 * `policy_refused` for the server's address.
 */
export async function postStatus(
  { token, url }: GitRemote,
  commit: string,
  status: CommitStatus,
  signal: AbortSignal,
): Promise<void> {
  const urls = statusUrls(parseGitUrl(url), commit);
  if (token === undefined || urls.length === 0)
    throw new PhotonError('git_denied', 'that needs a token, and a URL such as https://HOST/OWNER/REPOSITORY');

  const refusals: number[] = [];
  for (const apiUrl of urls) {
    const code = await post(new URL(apiUrl), token, status, signal);
    if (code === 201) return;
    if (code === 429 || code >= 500)
      throw new PhotonError('git_unreachable', `could not post the status: the server responds with ${code}`);
    refusals.push(code);
  }
  throw new PhotonError('git_denied', describeRefusal(refusals));
}

/** Sends one request, and returns the HTTP status of its response. */
async function post(
  url: URL,
  token: string,
  { context, description, state, target_url }: CommitStatus,
  signal: AbortSignal,
): Promise<number> {
  const { addresses } = await findServer({ url: `${url.origin}/` });
  const checked = addresses.map((address) => ({ address, family: address.includes(':') ? 6 : 4 }));

  const { response } = await openResponse(
    {
      ...urlToHttpOptions(url),
      method: 'POST',
      headers: { authorization: `token ${token}`, 'content-type': 'application/json', 'user-agent': 'photoncloud' },
      lookup: (_host, _options, done) => done(null, checked),
      secureContext: trustedContext(),
      signal,
    },
    timeoutMs,
    JSON.stringify({ context, description, state, target_url }),
  ).catch(({ code }: NodeJS.ErrnoException) => {
    throw new PhotonError('git_unreachable', `could not post the status to ${url.host} (${code})`);
  });
  response.destroy();
  return response.statusCode ?? 0;
}
