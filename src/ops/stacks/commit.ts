// Deploys one commit of the repository that a stack follows, for the controller and for an operator's approval.
import { withRoutes } from '#compose/added-routes.ts';
import { type GeneratedApp, isWebApp } from '#compose/generate/app.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { DeploymentOrigin, GitSource, Stack } from '#model/core/generated.ts';
import { gitSecret, type SecretId } from '#model/secrets/secrets.ts';
import type { GitRemote } from '#model/stacks/git.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { readRecord } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { plainText } from '#plan/explain/problems/alert-texts.ts';
import { buildProject } from './build.ts';
import { currentNumber } from '#plan/stacks/deployments.ts';
import { deployBundle } from './deploy.ts';
import type { StackContext } from './directories.ts';
import type { StackEvent } from './events.ts';
import { describeApp, overridesForApp } from './generated-app.ts';
import { changeStackRecord } from './record.ts';
import { openRepository, type Repository } from './repository.ts';
import type { Basis } from './stored-input.ts';

/** Stores a text as a secret, and returns its version. */
export async function putText(context: SecretsContext, id: SecretId, text: string): Promise<string> {
  return (await withSecrets(context, (secrets) => secrets.put({ ...id, value: Buffer.from(text) }))).version;
}

const noteLimits = { notes: 30, characters: 1000 };

/** Stores the findings, warnings and errors of a commit, and returns the version for its status. */
export function putCommitNotes(context: SecretsContext, stack: string, notes: readonly string[]): Promise<string> {
  const lines = notes.slice(0, noteLimits.notes).map((note) => plainText(note, noteLimits.characters));
  return putText(context, gitSecret(stack, 'notes'), lines.join('\n'));
}

/**
 * Returns why the latest commit is refused or waits, and its findings and warnings. They may quote variables: if there
 * are any, it needs the role `deployer`, and is audited. `version` selects those of an earlier commit, from its past
 * problem; it throws `not_found` if they are no longer kept.
 * @role viewer for stacks, secret
 */
export async function commitNotes(
  context: SecretsContext,
  { stack, version }: { stack: string; version?: string | undefined },
): Promise<string[]> {
  version ??= (await readRecord(context, 'stack-status', [stack]))?.attempt?.notes_version;
  if (version === undefined) return [];
  try {
    const { value } = await withSecrets(context, (secrets) => secrets.read(gitSecret(stack, 'notes'), version));
    return String(value).split('\n');
  } catch (thrown) {
    if (!(thrown instanceof PhotonError) || thrown.code !== 'not_found') throw thrown;
    throw new PhotonError('not_found', 'the details of this commit are no longer kept, as newer ones replaced them', {
      where: `stack/${stack}`,
    });
  }
}

export interface CommitInput extends Consent {
  /** As it was read: a later deployment is a conflict. */
  record: Stack;
  git: GitSource;
  remote: GitRemote;
  commit: string;
  /** Those of the cluster. */
  variables: Record<string, string>;
  /** Called before the builds, if the commit has any. */
  onBuild?: () => Promise<unknown>;
}

/** Reads the compose files of a commit with the settings of a source. Throws as `readProject`. */
export function readCommit(repository: Repository, git: GitSource, commit: string, variables: Record<string, string>) {
  const { env_files, files: names, generates, path, profiles } = git;
  return repository.readProject({ commit, path, names, env_files, profiles, generates, variables });
}

/** Returns the basis of a commit. If it is a new web app without `--host`, that gives it a name below the base domain. */
export async function* basisOfCommit(
  context: OpContext,
  record: Stack,
  git: GitSource,
  app: GeneratedApp | undefined,
): AsyncGenerator<MessageEvent, Basis> {
  if (!app) return { type: 'commit' };

  yield* describeApp(app);
  if (git.routes) return { type: 'commit' };
  return { type: 'commit', overrides: yield* overridesForApp(context, record, isWebApp(app), undefined) };
}

/** Reads a commit, builds its images, and deploys it. Throws as `readProject`, `buildProject` and `deployStack`. */
export async function* deployCommit(
  context: StackContext,
  { commit, git, onBuild, record, remote, variables, ...consent }: CommitInput,
): AsyncGenerator<StackEvent, Written[]> {
  const { stack } = record;
  const repository = await openRepository(context, { stack, remote });
  const project = await readCommit(repository, git, commit, variables);
  if (project.builds.length > 0) await onBuild?.();
  const built = await buildProject(context, { stack, source: remote, project, variables });
  const bundle = withRoutes(built.bundle, git.routes ?? []);
  const basis = yield* basisOfCommit(context, record, git, built.app);
  const origin: DeploymentOrigin = {
    type: 'commit',
    commit,
    author: project.author,
    subject: plainText(project.subject, 200),
  };
  // A retry, another leader and an approval all continue the same attempt.
  const attempt = (await readRecord(context, 'stack-status', [stack]))?.attempt;
  if (attempt?.commit === commit && attempt.started_at !== undefined) origin.started_at = attempt.started_at;

  const input = {
    ...consent,
    stack,
    bundle,
    origin,
    basedOn: currentNumber(record),
    prune: true,
    rehearse: git.rehearses,
  };
  const written = yield* deployBundle({ ...context, directories: repository.directories(commit) }, input, basis);
  if (git.generates && !project.app) await stopGenerating(context, stack, git);
  return written;
}

/** Records that a repository has a compose file now. Otherwise a commit that loses it would delete its services. */
async function stopGenerating(context: StackContext, stack: string, { request }: GitSource): Promise<void> {
  await changeStackRecord(context, stack, (record) => {
    const current = record.source?.git;
    if (current?.request !== request) return record;
    const { generates: _generates, ...git } = current;
    return { ...record, source: { git } };
  });
}
