// Decides which status of a commit the controller posts to GitHub or Gitea, and where their API is. Pure.
// Guarantees: a status has no text of an error or of the repository, as every reader of the repository sees it. A token
// goes only to the repository's own scheme, host and port; that of github.com goes to api.github.com.
import type { CommitAttempt, GitSource, PostedStatus, StackStatus } from '#model/core/generated.ts';
import type { CommitStatus, GitUrl } from '#model/stacks/git.ts';
import { shortCommit } from '#model/stacks/origin.ts';

/** A status that the git server should have. */
export interface DueStatus extends Pick<CommitStatus, 'description' | 'state'> {
  commit: string;
}

const statusOfState: Readonly<Record<CommitAttempt['state'], Omit<DueStatus, 'commit'>>> = {
  fetching: { state: 'pending', description: 'Deploying' },
  building: { state: 'pending', description: 'Deploying' },
  deploying: { state: 'pending', description: 'Deploying' },
  needs_grant: { state: 'pending', description: "Waiting for an operator's approval" },
  deployed: { state: 'success', description: 'Deployed' },
  failed: { state: 'failure', description: 'The deployment has failed' },
};

/** Returns the next status to post; undefined if the server has the current one, or has refused it. */
export function dueStatus({ paused, request }: GitSource, status: StackStatus | undefined): DueStatus | undefined {
  const { attempt, posted } = status ?? {};
  if (attempt?.request !== request) return undefined;

  // Otherwise the earlier commit would be pending forever.
  if (posted?.state === 'pending' && posted.problem === undefined && posted.commit !== attempt.commit)
    return { commit: posted.commit, state: 'error', description: `Replaced by commit ${shortCommit(attempt.commit)}` };

  const isStopped = paused !== undefined && ['fetching', 'building', 'needs_grant'].includes(attempt.state);
  const stopped = { state: 'error', description: 'Deployments are paused' } as const;
  const due = { commit: attempt.commit, ...(isStopped ? stopped : statusOfState[attempt.state]) };
  return isPosted(due, request, posted) ? undefined : due;
}

/** A new request may have brought a token with more rights, so it posts a refused status again. */
function isPosted({ commit, description }: DueStatus, request: string, posted: PostedStatus | undefined): boolean {
  return posted?.commit === commit && posted.description === description && posted.request === request;
}

/**
 * Returns the URLs to try for a resource of a repository's API: for a server other than github.com, that of Gitea and that of
 * GitHub Enterprise Server. Returns none without HTTPS, or if the path is not that of an owner and a repository.
 */
export function apiUrls({ host, path, port, scheme, url }: GitUrl, resource: string): string[] {
  const names = path.split('/').filter((name) => name !== '');
  if (scheme !== 'https' || names.length < 2) return [];

  const repository = names.slice(-2).join('/');
  const apiPath = `repos/${repository.replace(/\.git$/, '')}/${resource}`;
  if (host === 'github.com' && port === 443) return [`https://api.github.com/${apiPath}`];

  // Gitea may run below a path.
  const root = [new URL(url).origin, ...names.slice(0, -2)].join('/');
  return [`${root}/api/v1/${apiPath}`, `${root}/api/v3/${apiPath}`];
}

/** Returns why a server has refused a request, from its HTTP status for each of `apiUrls`. */
export function describeRefusal(statuses: readonly number[], access: 'read' | 'write'): string {
  const denial = statuses.find((status) => status === 401 || status === 403);
  if (denial !== undefined) return `the token may not ${access} them (the server responds with ${denial})`;
  return `the server is neither GitHub nor Gitea, or the token may not ${access} them (it responds with ${statuses[0]})`;
}
