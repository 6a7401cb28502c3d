// Reads the pull requests that the API of GitHub or Gitea lists. Pure.
// Guarantees: returns none whose commits a user without write access to the repository could choose.
import { isObject } from '#model/core/json.ts';
import { isPullRequest, type PullRequest } from '#model/stacks/git.ts';

const fieldOf = (value: unknown, name: string): unknown => (isObject(value) ? value[name] : undefined);

/** Returns the pull requests of a page whose head is a branch of the repository itself. */
export function ownPullRequests(items: readonly unknown[]): PullRequest[] {
  return items.flatMap((item) => {
    const head = fieldOf(item, 'head');
    const base = fieldOf(item, 'base');
    const headRepository = fieldOf(fieldOf(head, 'repo'), 'id');
    if (headRepository === undefined || headRepository !== fieldOf(fieldOf(base, 'repo'), 'id')) return [];

    const found = { number: fieldOf(item, 'number'), head: fieldOf(head, 'ref'), base: fieldOf(base, 'ref') };
    // In Gitea, any reader can open one by a push to `refs/for/BRANCH`. Its head is `refs/pull/NUMBER/head`.
    return isPullRequest(found) && !found.head.startsWith('refs/') ? found : [];
  });
}
