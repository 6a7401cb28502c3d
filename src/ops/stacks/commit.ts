// Deploys one commit of the repository that a stack follows, for the controller and for an operator's approval.
// Guarantees: a token is sent only to the URL for which a user gave it.
import { withRoutes } from '#compose/added-routes.ts';
import type { GitSource, Stack } from '#model/core/generated.ts';
import { gitSecret, type SecretId } from '#model/secrets/secrets.ts';
import { type GitRemote, parseGitUrl } from '#model/stacks/git.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import { runsOf } from '#ops/jobs/runs.ts';
import { hasSecret } from '#ops/store/change.ts';
import { readEntries, readRecord } from '#ops/store/read.ts';
import type { Wait } from '#ops/store/wait-rows.ts';
import type { Written } from '#ops/store/written.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import type { DeployKey } from '#pki/deploy-key.ts';
import { requestIn } from '#plan/apps/rollouts/replaced-change.ts';
import { lastRun } from '#plan/apps/services/dependencies.ts';
import { plainText } from '#plan/explain/problems/alert-texts.ts';
import { isOneOff } from '#plan/jobs/one-off.ts';
import { awaitedOf } from '#plan/stacks/deploy.ts';
import { buildProject } from './build.ts';
import { deployBundle, waitDeployed } from './deploy.ts';
import type { StackContext } from './directories.ts';
import type { StackEvent } from './events.ts';
import { openRepository, type Repository } from './repository.ts';

/** Returns the text of a secret; undefined if it does not exist. */
export async function readText(context: SecretsContext, id: SecretId): Promise<string | undefined> {
  return (await hasSecret(context, id))
    ? String((await withSecrets(context, (secrets) => secrets.read(id))).value)
    : undefined;
}

/** Stores a text as a secret, and returns its version. */
export async function putText(context: SecretsContext, id: SecretId, text: string): Promise<string> {
  return (await withSecrets(context, (secrets) => secrets.put({ ...id, value: Buffer.from(text) }))).version;
}

const most = { notes: 30, characters: 1000 };

/** Stores the findings, warnings and errors of a commit, and returns the version for its status. */
export function putCommitNotes(context: SecretsContext, stack: string, notes: readonly string[]): Promise<string> {
  const lines = notes.slice(0, most.notes).map((note) => plainText(note, most.characters));
  return putText(context, gitSecret(stack, 'notes'), lines.join('\n'));
}

/**
 * Returns why the latest commit is refused or waits, and its findings and warnings. They may quote variables: if there
 * are any, it needs the role `deployer`, and is audited.
 * @role viewer for stacks, secret
 */
export async function commitNotes(context: SecretsContext, { stack }: { stack: string }): Promise<string[]> {
  const version = (await readRecord(context, 'stack-status', [stack]))?.attempt?.notes_version;
  if (version === undefined) return [];
  return String(
    (await withSecrets(context, (secrets) => secrets.read(gitSecret(stack, 'notes'), version))).value,
  ).split('\n');
}

export async function readDeployKey(context: SecretsContext, stack: string): Promise<DeployKey | undefined> {
  const text = await readText(context, gitSecret(stack, 'key'));
  return text === undefined ? undefined : JSON.parse(text);
}

/** Returns the repository of a stack with the credentials that are stored for it. */
export async function remoteOf(
  context: SecretsContext,
  stack: string,
  git: Pick<GitSource, 'host_key' | 'url'>,
): Promise<GitRemote> {
  const { host_key: hostKey, url } = git;
  if (parseGitUrl(url).scheme === 'ssh') {
    const key = await readDeployKey(context, stack);
    return { url, ...(key && { private_key: key.private_key }), ...(hostKey !== undefined && { host_key: hostKey }) };
  }
  const text = (await readText(context, gitSecret(stack, 'token'))) ?? '';
  return text.startsWith(`${url}\n`) ? { url, token: text.slice(url.length + 1) } : { url };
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
  const { env_files, files: names, path, profiles } = git;
  return repository.readProject({ commit, path, names, env_files, profiles, variables });
}

/** Reads a commit, builds its images, and deploys it. Throws as `readProject`, `buildProject` and `deployStack`. */
export async function* deployCommit(
  context: StackContext,
  { commit, git, onBuild, record: { deployments, stack }, remote, variables, ...consent }: CommitInput,
): AsyncGenerator<StackEvent, Written[]> {
  const repository = await openRepository(context, { stack, remote });
  const project = await readCommit(repository, git, commit, variables);
  if (project.builds.length > 0) await onBuild?.();
  const bundle = withRoutes(await buildProject(context, { stack, remote, project, variables }), git.routes ?? []);
  const origin = { type: 'commit', commit, author: project.author, subject: plainText(project.subject, 200) } as const;
  const input = { ...consent, stack, bundle, origin, basedOn: deployments?.[0]?.number ?? 0, prune: true };
  return yield* deployBundle({ ...context, directories: repository.directories(commit) }, input, { type: 'commit' });
}

/**
 * Waits as `waitDeployed` for the present records of a stack, or of these of its services, and for the runs that it has
 * started.
 */
export async function* waitStack(
  context: OpContext,
  {
    services,
    stack,
    ...input
  }: { stack: string; services?: readonly string[]; leaving?: readonly string[]; timeoutMs: number },
): Wait {
  const deployed: Written[] = [];
  for (const { key, modRevision, record } of await readEntries(context, 'service')) {
    const { name } = record;
    if (
      record.stack !== stack ||
      isOneOff(record) ||
      services?.includes(name) === false ||
      input.leaving?.includes(name)
    )
      continue;
    deployed.push({
      kind: 'service',
      id: name,
      key,
      action: 'unchanged',
      mod_revision: modRevision,
      request: requestIn(record),
    });
    const run = awaitedOf(record) === 'run' ? lastRun(await runsOf(context, name)) : undefined;
    if (run) deployed.push({ kind: 'job-run', id: `${name}/${run.run_id}`, key, action: 'unchanged' });
  }
  return yield* waitDeployed(context, { ...input, deployed });
}
