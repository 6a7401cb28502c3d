// Posts the status of a stack's commit to its git server, for the controller.
import { asPhotonError } from '#model/core/errors.ts';
import type { GitRemote } from '#model/stacks/git.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { DueStatus } from '#plan/stacks/commit-status.ts';
import { openRepository } from './repository.ts';
import { readControllerUrl, stackUrls } from './urls.ts';

/**
 * Posts a status. That of a deployed commit links to the app, and any other to the stack's page in the dashboard.
 * Returns why the server refuses it, if it does. Throws as `Repository` if a retry may succeed.
 */
export async function postCommitStatus(
  context: AgentsContext,
  { remote, stack }: { stack: string; remote: GitRemote },
  { commit, description, state }: DueStatus,
): Promise<string | undefined> {
  const appUrls = state === 'success' ? await stackUrls(context, { stack }) : [];
  const { isDashboardHost, url: dashboard } = await readControllerUrl(context);
  // Every reader of the repository sees the link, so it never has the address of a controller.
  const page = isDashboardHost ? `${dashboard}/stacks/${stack}` : undefined;
  const link = appUrls.find((url) => !url.includes('*')) ?? page;
  // Several stacks and clusters may deploy one commit, and each name has a status of its own.
  const name = `photoncloud/${context.clusterId}/${stack}`;

  const repository = await openRepository(context, { stack, remote });
  try {
    await repository.postStatus(commit, { context: name, description, state, target_url: link });
    return undefined;
  } catch (thrown) {
    const error = asPhotonError(thrown);
    if (error.code !== 'git_denied') throw thrown;
    return error.message;
  }
}
