// Turns the previews of a stack's pull requests on or off, and lists them. The controller creates and deletes them.
// Guarantees: they are turned on only after a builder has listed the pull requests with the stack's token.
import { advise, commandFor } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { CommitAttempt, GitSource, Stack } from '#model/core/generated.ts';
import { listed } from '#model/core/phrases.ts';
import { defaultPreviewLimit, type PullRequest } from '#model/stacks/git.ts';
import type { OpContext } from '#ops/core/context.ts';
import { validated } from '#ops/store/change.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import { describePreviews, previewedStackOf, refuseAsParent } from '#plan/stacks/previews.ts';
import type { StackContext } from './directories.ts';
import { changeGit, gitOf } from './following.ts';
import { remoteOf } from './git-logins.ts';
import { readContent, recordOrEmpty } from './record.ts';
import { openRepository } from './repository.ts';
import { refuseOldFormat } from './store.ts';
import { stackUrls } from './urls.ts';

/** The input of `setPreviews`. */
export interface PreviewsInput {
  stack: string;
  state: 'on' | 'off';
  /** How many previews may exist. Default: 3. */
  limit?: number | undefined;
  /** Each preview starts with a copy of this stack's data and secrets. Default: it has none. */
  dataFrom?: string | undefined;
}

/**
 * Gives each pull request into the stack's branch a preview, or deletes all previews with their data. Other settings
 * than before replace the previews, except for the limit. Throws `not_found` unless the stack follows a repository, and
 * `git_denied` unless its token may list the pull requests.
 * @role deployer, changes
 */
export async function setPreviews(
  context: StackContext,
  { dataFrom, limit = defaultPreviewLimit, stack, state }: PreviewsInput,
): Promise<{ summary: string }> {
  const record = await recordOrEmpty(context, stack);
  const git = gitOf(stack, record);
  if (state === 'off') {
    await changeGit(context, stack, ({ previews: _previews, ...settings }) => settings);
    return { summary: `The pull requests of ${stack} get no previews, and the cluster deletes those that exist` };
  }

  const previews = { limit, ...(dataFrom !== undefined && { data_from: dataFrom }) };
  validated('stack', { stack, source: { git: { ...git, previews } } });
  refuseAsParent(record, 'previews');
  await refuseOldFormat(context);
  // Throws unless that stack has a deployment to clone.
  if (dataFrom !== undefined) await readContent(context, await recordOrEmpty(context, dataFrom));
  await listPullRequests(context, stack, git).catch((thrown: unknown) => {
    const { code, message } = asPhotonError(thrown);
    if (code !== 'git_denied') throw thrown;
    throw new PhotonError(code, `could not list the pull requests: ${message}; nothing was written`, {
      next: advise`Connect the stack over HTTPS, with a token that may read pull requests and write statuses: ${commandFor('connectStack', { stack, url: 'URL', tokenFile: 'FILE' })}`,
    });
  });

  await changeGit(context, stack, (current) => ({ ...current, previews }));
  return { summary: describePreviews({ ...git, previews }) };
}

/** Lists the open pull requests of a stack's repository, except those of forks. Throws as `Repository`. */
async function listPullRequests(context: StackContext, stack: string, git: GitSource): Promise<PullRequest[]> {
  const remote = await remoteOf(context, stack, git);
  return (await openRepository(context, { stack, remote })).listPullRequests();
}

/** The preview of a pull request. */
export interface PullRequestPreview {
  pull_request: number;
  /** Its name. */
  stack: string;
  /** `creating`, or the state of its latest commit. */
  state: 'creating' | CommitAttempt['state'];
  url?: string;
}

/**
 * Lists the previews of a stack, the newest first. `notes` have its settings, and why a pull request has no preview.
 * Throws `not_found` unless the stack follows a repository.
 * @role viewer
 */
export async function listPreviews(
  context: OpContext,
  { stack }: { stack: string },
): Promise<{ previews: PullRequestPreview[]; notes: string[] }> {
  const git = gitOf(stack, await recordOrEmpty(context, stack));
  const records = (await readRecords(context, 'stack')).filter((record) => previewedStackOf(record) === stack);
  const previews = await Promise.all(records.map((record) => readPreview(context, record)));

  const { problem, waiting = [] } = (await readRecord(context, 'stack-status', [stack]))?.previews ?? {};
  const notes = [describePreviews(git)];
  if (waiting.length > 0) notes.push(`Waiting for a free place: ${listed(waiting.map((number) => `#${number}`))}`);
  if (problem !== undefined) notes.push(problem);
  return { previews: previews.sort((a, b) => b.pull_request - a.pull_request), notes };
}

async function readPreview(context: OpContext, { clone, stack }: Stack): Promise<PullRequestPreview> {
  const state = (await readRecord(context, 'stack-status', [stack]))?.attempt?.state ?? 'creating';
  const [url] = await stackUrls(context, { stack });
  return { pull_request: clone?.pull_request ?? 0, stack, state, ...(url !== undefined && { url }) };
}
