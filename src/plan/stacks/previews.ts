// Decides which pull requests of a stack have a preview, and which disposable clones the controller deletes. Pure.
// Guarantees: a preview ends only with its pull request, its settings or its place within the limit; never because the
// git server or a record is unreadable. A stack has no more previews than its limit, also while some are being deleted.
import { canonicalJson, sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { GitSource, Stack, StackStatus } from '#model/core/generated.ts';
import type { PullRequest } from '#model/stacks/git.ts';

/** A stack's name has at most 40 characters, and those of its previews and its rehearsal need up to ten more. */
const maxParentNameLength = 30;
/** The limit of the schema. */
const maxWaiting = 20;

export const previewName = (stack: string, number: number): string => `${stack}-pr-${number}`;

/** Returns the stack whose pull request a preview shows; undefined for any other stack. */
export function previewedStackOf({ clone }: Stack): string | undefined {
  return clone?.pull_request === undefined ? undefined : clone.of;
}

/** Throws `invalid_argument` if a stack can't have disposable clones. */
export function refuseAsParent({ clone, stack }: Stack, feature: 'previews' | 'a rehearsal'): void {
  const refuse = (why: string, next: string): never => {
    throw new PhotonError('invalid_argument', `${stack} can't have ${feature}: ${why}; nothing was written`, { next });
  };
  if (clone?.is_disposable) refuse(`it is a disposable clone of ${clone.of}`, `Use ${clone.of} instead`);
  if (stack.length > maxParentNameLength)
    refuse(`its name has more than ${maxParentNameLength} characters`, 'Deploy the app under a shorter name');
}

/** Says which pull requests of a stack get a preview, and what that starts with. */
export function describePreviews({ previews, ref }: GitSource): string {
  if (!previews) return 'Pull requests get no previews';
  const { data_from: source, limit } = previews;
  const data = source === undefined ? 'without data or secrets' : `with a copy of the data and secrets of ${source}`;
  return `Each pull request into ${ref} gets a preview ${data}, at most ${limit} at a time`;
}

/** Returns the status of a stack with the reasons why pull requests have no preview. */
export function withPreviewStatus(
  { previews: _previous, ...status }: StackStatus,
  waiting: readonly number[],
  problem: string | undefined,
): StackStatus {
  const previews: NonNullable<StackStatus['previews']> = {};
  if (waiting.length > 0) previews.waiting = waiting.slice(0, maxWaiting);
  if (problem !== undefined) previews.problem = problem;
  return Object.keys(previews).length === 0 ? status : { ...status, previews };
}

/** Identifies the settings from which a stack's previews are made. With other ones, they are created again. */
export function previewSettingsOf({ env_files, files, path, previews, profiles, routes, url }: GitSource): string {
  const settings = { url, path, files, env_files, profiles, routes, data_from: previews?.data_from };
  return sha256Hex(canonicalJson(settings)).slice(0, 16);
}

/** Returns the source of a preview: the branch of its pull request, with the settings of its stack. */
export function previewSourceOf(parent: GitSource, { head }: PullRequest, request: string): GitSource {
  const { paused: _paused, previews: _previews, rehearses: _rehearses, ...settings } = parent;
  // A tag with the name of the branch must not count.
  return { ...settings, ref: `refs/heads/${head}`, request };
}

/** What the controller does for the previews of one stack. */
export interface PreviewPlan {
  /** Their previews are missing, or do not follow their branches yet. */
  toCreate: PullRequest[];
  toDelete: Stack[];
  /** The numbers of the pull requests beyond the limit. */
  waiting: number[];
}

/**
 * Plans the previews of a stack. A preview keeps its place, and a free one goes to the newest pull request.
 * `git`: undefined if the stack is deleted or disconnected. `open`: undefined while the pull requests are unknown.
 */
export function planPreviews(
  git: GitSource | undefined,
  previews: readonly Stack[],
  open: readonly PullRequest[] | undefined,
): PreviewPlan {
  const allExcept = (kept: readonly Stack[]): Stack[] => previews.filter((preview) => !kept.includes(preview));
  if (!git?.previews) return { toCreate: [], toDelete: allExcept([]), waiting: [] };

  // `cancelled` is the mark of a deletion that has begun.
  const settings = previewSettingsOf(git);
  const current = previews.filter(({ cancelled, clone }) => clone?.created_for === settings && !cancelled);
  if (!open) return { toCreate: [], toDelete: allExcept(current), waiting: [] };

  const { limit } = git.previews;
  const branch = git.ref.replace(/^refs\/heads\//, '');
  // A pull request is listed twice if it has moved to the next page meanwhile.
  const byNumber = new Map(open.filter(({ base }) => base === branch).map((pull) => [pull.number, pull]));
  const newestFirst = [...byNumber.values()].sort((a, b) => b.number - a.number);
  const previewOf = ({ number }: PullRequest, among: readonly Stack[] = current) =>
    among.find(({ clone }) => clone?.pull_request === number);

  const placed = [...newestFirst.filter((pull) => previewOf(pull)), ...newestFirst.filter((pull) => !previewOf(pull))];
  const chosen = placed.slice(0, limit);
  const unfinished = chosen.filter((pull) => {
    const preview = previewOf(pull);
    return preview && preview.source?.git?.ref !== `refs/heads/${pull.head}`;
  });
  const missing = chosen.filter((pull) => !previewOf(pull, previews)).slice(0, Math.max(0, limit - previews.length));

  return {
    toCreate: [...unfinished, ...missing],
    toDelete: allExcept(chosen.flatMap((pull) => previewOf(pull) ?? [])),
    waiting: placed.slice(limit).map(({ number }) => number),
  };
}
