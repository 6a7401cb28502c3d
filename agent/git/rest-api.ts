// Calls the API of GitHub or Gitea: posts the status of a commit, and lists pull requests.
// Guarantees: connects only to checked addresses, verifies the certificate, and follows no redirect. Of a body it
// returns only the numbers and branches of pull requests, so a URL shows no page of another server.
import type { IncomingMessage } from 'node:http';
import { urlToHttpOptions } from 'node:url';
import { PhotonError } from '#model/core/errors.ts';
import { parseJson } from '#model/core/json.ts';
import { type CommitStatus, type GitRemote, parseGitUrl, type PullRequest } from '#model/stacks/git.ts';
import { apiUrls, describeRefusal } from '#plan/stacks/commit-status.ts';
import { ownPullRequests } from '#plan/stacks/pull-requests.ts';
import { openResponse, readBody } from '#platform/net/http-request.ts';
import { trustedContext } from '#platform/net/machine-cas.ts';
import { findServer } from './server.ts';

/** With a `body`, it is a POST. `action` says what fails in an error. */
interface ApiRequest {
  action: string;
  resource: string;
  body?: string;
}

const timeoutMs = 20_000;
/** GitHub describes both repositories in each pull request. */
const maxPageBytes = 16 * 2 ** 20;
const maxPages = 40;

/**
 * Posts a status. Throws `git_denied` if the server refuses it, `git_unreachable` if a retry may succeed, and
 * `policy_refused` for the server's address.
 */
export async function postStatus(
  remote: GitRemote,
  commit: string,
  { context, description, state, target_url }: CommitStatus,
  signal: AbortSignal,
): Promise<void> {
  const body = JSON.stringify({ context, description, state, target_url });
  (await callApi(remote, { action: 'post the status', resource: `statuses/${commit}`, body }, signal)).destroy();
}

/** Lists all open pull requests, except those of forks. Throws as `postStatus`, and `too_large`. */
export async function listPullRequests(remote: GitRemote, signal: AbortSignal): Promise<PullRequest[]> {
  const action = 'list the pull requests';
  const found: PullRequest[] = [];

  // A server may send shorter pages than requested, so only an empty one ends the list.
  for (let page = 1; page <= maxPages; page++) {
    const resource = `pulls?state=open&per_page=100&limit=100&page=${page}`;
    const response = await callApi(remote, { action, resource }, signal);
    const text = await readBody(response, { timeoutMs, maxAnswerBytes: maxPageBytes }).catch(() => '');
    const items = parseJson(text);
    if (!Array.isArray(items)) throw new PhotonError('git_unreachable', `could not ${action}: the response is no list`);
    if (items.length === 0) return found;
    found.push(...ownPullRequests(items));
  }
  throw new PhotonError('too_large', `could not ${action}: the open ones fill more than ${maxPages} pages`);
}

/** Sends a request to each URL that the API may have, and returns the first response that accepts it. */
async function callApi({ token, url }: GitRemote, request: ApiRequest, signal: AbortSignal): Promise<IncomingMessage> {
  const urls = apiUrls(parseGitUrl(url), request.resource);
  if (token === undefined || urls.length === 0)
    throw new PhotonError('git_denied', 'that needs a token, and a URL such as https://HOST/OWNER/REPOSITORY');

  const isPost = request.body !== undefined;
  const refusals: number[] = [];
  for (const apiUrl of urls) {
    const response = await send(new URL(apiUrl), token, request, signal);
    const code = response.statusCode ?? 0;
    if (code === (isPost ? 201 : 200)) return response;

    response.destroy();
    if (code === 429 || code >= 500)
      throw new PhotonError('git_unreachable', `could not ${request.action}: the server responds with ${code}`);
    refusals.push(code);
  }
  throw new PhotonError('git_denied', describeRefusal(refusals, isPost ? 'write' : 'read'));
}

async function send(url: URL, token: string, { action, body }: ApiRequest, signal: AbortSignal) {
  const { addresses } = await findServer({ url: `${url.origin}/` });
  const checked = addresses.map((address) => ({ address, family: address.includes(':') ? 6 : 4 }));

  const { response } = await openResponse(
    {
      ...urlToHttpOptions(url),
      method: body === undefined ? 'GET' : 'POST',
      headers: { authorization: `token ${token}`, 'content-type': 'application/json', 'user-agent': 'photoncloud' },
      lookup: (_host, _options, done) => done(null, checked),
      secureContext: trustedContext(),
      signal,
    },
    timeoutMs,
    body,
  ).catch(({ code }: NodeJS.ErrnoException) => {
    throw new PhotonError('git_unreachable', `could not ${action} at ${url.host} (${code})`);
  });
  return response;
}
