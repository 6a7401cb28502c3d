// Connects a stack to a git repository, and controls how the controller follows it.
// Guarantees: a source and its token are stored only after a builder has read the ref with them. A pinned host key
// changes only if the user names the fingerprint of the new one.
import { withRoutes } from '#compose/added-routes.ts';
import { type Advice, advise, commandFor, messageFields } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { CommitAttempt, GitSource, Service, Stack } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { gitSecret, gitSecretKinds } from '#model/secrets/secrets.ts';
import { isCommitId, parseGitUrl, webhookPath } from '#model/stacks/git.ts';
import { checkStackName } from '#model/stacks/rules.ts';
import { shortCommit } from '#model/stacks/origin.ts';
import { routePrefixes } from '#ops/apps/wait/routes-served.ts';
import { describeObstacle } from '#ops/apps/wait/services.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { hasSecret, readValid, validated } from '#ops/store/change.ts';
import { mirroredEntry } from '#ops/store/mirrored-records.ts';
import { readOne, readRecord } from '#ops/store/read.ts';
import { type Row, type WaitEvent, type WaitResult, waitRows } from '#ops/store/wait-rows.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { createDeployKey } from '#pki/deploy-key.ts';
import { recordIn } from '#plan/core/entries.ts';
import { type CommitRequest, commitProgress, describeDeployed, followingObstacles } from '#plan/stacks/following.ts';
import { lineageOf } from '#plan/stacks/deployments.ts';
import { refuseAsParent } from '#plan/stacks/previews.ts';
import { listAccess } from '#model/grants/access-names.ts';
import { diffBundle } from './deploy.ts';
import { basisOfCommit, deployCommit, putText, readCommit } from './commit.ts';
import { readDeployKey, readText, remoteOf } from './git-logins.ts';
import { stackRows } from './wait.ts';
import type { StackContext } from './directories.ts';
import type { DryRun, StackEvent, StackPreview } from './events.ts';
import { unbuiltImagesOf, withoutDefaultHost } from './generated-app.ts';
import {
  findContent,
  changeStackRecord,
  readHistory,
  readStackRecord,
  readVariables,
  recordOrEmpty,
} from './record.ts';
import { readStack } from './records.ts';
import { storeVariables } from './redeploy.ts';
import { openRepository } from './repository.ts';
import { readControllerUrl } from './urls.ts';

/** The input of `connectStack`. An absent setting stays as it is. */
export interface ConnectInput {
  stack: string;
  url: string;
  /** Default: the default branch of the repository. */
  ref?: string | undefined;
  path?: string | undefined;
  files?: string[] | undefined;
  env_files?: string[] | undefined;
  profiles?: string[] | undefined;
  routes?: GitSource['routes'] | undefined;
  /** Each commit is first deployed to a clone, as with `rehearse` of `deployStack`. */
  rehearses?: boolean | undefined;
  /** For HTTPS. */
  token?: string | undefined;
  /** Of the SSH server's key, such as `SHA256:…`. Without it, the key of the first contact is pinned. */
  fingerprint?: string | undefined;
  /** Replaces the deploy key. */
  newKey?: boolean;
  /** They become variables of the cluster before the first commit is deployed. */
  variables?: Record<string, string> | undefined;
  /** Confirms that the repository replaces the services that the stack has from other files. */
  prune?: boolean;
}

/** Returns the repository that a stack follows. Throws `not_found` if there is none. */
export function gitOf(stack: string, record: Stack | undefined): GitSource {
  if (record?.source?.git) return record.source.git;
  throw new PhotonError('not_found', `the stack ${stack} follows no repository`, {
    next: advise`To connect one: ${commandFor('connectStack', { stack, url: 'URL' })}`,
  });
}

/** Changes the repository's settings in the record of a stack. Throws as `gitOf`. */
export async function changeGit(
  context: OpContext,
  stack: string,
  change: (git: GitSource) => GitSource,
): Promise<void> {
  await changeStackRecord(context, stack, (record) => ({ ...record, source: { git: change(gitOf(stack, record)) } }));
}

/**
 * Makes a stack follow a repository, and returns the input of `waitCommit`. Throws `git_denied` if the server refuses
 * the credentials; for SSH, the error has the deploy key that it must accept. Throws `host_key_changed`, and as
 * `openRepository`.
 * @role deployer for stacks, changes, secret
 */
export async function* connectStack(
  context: StackContext,
  input: ConnectInput,
): AsyncGenerator<MessageEvent, CommitRequest> {
  const { stack, token, url, variables = {} } = input;
  const { before, commit, git } = yield* openSource(context, input, false);
  if (Object.keys(variables).length > 0) await storeVariables(context, await recordOrEmpty(context, stack), variables);
  if (token !== undefined) await putText(context, gitSecret(stack, 'token'), `${url}\n${token}`);
  const baseDomain = (await readRecord(context, 'cluster', []))?.base_domain;
  const replacesDefaultHost = git.generates && git.routes && !before?.routes;
  await changeStackRecord(context, stack, (record) => ({
    ...(replacesDefaultHost ? withoutDefaultHost(record, baseDomain) : record),
    source: { git },
  }));
  yield { type: 'note', message: describeSource(stack, git) };
  for (const { host } of before?.routes ?? [])
    if (git.routes?.length && !git.routes.some((route) => route.host === host))
      yield {
        type: 'warning',
        message: `This deployment removes the route for ${host}. To keep it, run the command again with each --host`,
      };
  return { request: git.request, commit };
}

/**
 * Returns what the latest commit would change after `connectStack`. Builds and writes nothing, so for SSH the stack
 * must have its deploy key already. Throws as `connectStack` and `deployStack`.
 * @role deployer for stacks, secret
 */
export async function* diffRepository(
  context: StackContext,
  { showValues = false, ...input }: ConnectInput & Pick<DryRun, 'showValues'>,
): AsyncGenerator<StackEvent, StackPreview> {
  const { stack, variables: setVariables = {} } = input;
  const { commit, git, repository } = yield* openSource(context, input, true);
  const variables = { ...(await readVariables(context, await readStackRecord(context, stack))), ...setVariables };
  const { app, builds, bundle, subject } = await readCommit(repository, git, commit, variables);
  yield { type: 'note', message: `The latest commit is ${shortCommit(commit)}: ${subject}`, is_quote: true };
  const basis = yield* basisOfCommit(context, await recordOrEmpty(context, stack), git, app);
  const deployment = {
    stack,
    bundle: withRoutes({ ...bundle, built: unbuiltImagesOf(builds) }, git.routes ?? []),
    setVariables,
    showValues,
    prune: true,
  };
  const preview = yield* diffBundle({ ...context, directories: repository.directories(commit) }, deployment, basis);
  // A commit gets host access only by `approveCommit`, so its requests become warnings here.
  const { host_access: requests, refusal, warnings, ...rest } = preview;
  return {
    ...rest,
    ...(refusal && requests.length === 0 && { refusal }),
    // No node has the images yet, so the next steps are unknown.
    ...(builds.length > 0 && { actions: [], blocked: [] }),
    changes: rest.changes.filter(({ kind }) => kind !== 'grant'),
    host_access: [],
    warnings: [
      ...warnings,
      ...requests.map(
        ({ access, service }) =>
          `The commit waits for an operator's approval: ${service} asks for ${listAccess(access)}`,
      ),
    ],
  };
}

/**
 * Merges the input with the stack's previous git settings, and checks that a builder can read the repository and its
 * files. Returns the old and the new settings, the latest commit, and the repository. Writes only a deploy key, and
 * with `isDryRun` not even that.
 */
async function* openSource(context: StackContext, input: ConnectInput, isDryRun: boolean) {
  const { fingerprint, newKey, prune, stack, token, url, variables: _variables, ...settings } = input;
  checkStackName(stack);
  const { scheme, user } = parseGitUrl(url);
  const isSsh = scheme === 'ssh';
  if (isSsh ? token !== undefined : fingerprint !== undefined || newKey === true)
    throw new PhotonError(
      'invalid_argument',
      isSsh ? 'a token needs a URL with https' : 'a host key and a deploy key need a URL for SSH',
    );
  const record = await readStackRecord(context, stack);
  const before = record?.source?.git;
  const hasServices = (yield* readStack(context, stack)).services.length > 0;
  if (!before && prune !== true && hasServices)
    throw new PhotonError('invalid_argument', `the stack ${stack} has services from other files; nothing was written`, {
      next: advise`To replace them with those of the repository, add --prune. Set the values of your local .env first: ${commandFor('setStackVariable', { stack, name: 'NAME' })}`,
    });
  const { host_key: _pinned, paused: _paused, generates, ...previousSettings } = before ?? {};
  const givenSettings = Object.fromEntries(Object.entries(settings).filter(([, value]) => value !== undefined));
  const git: GitSource = { ref: 'HEAD', ...previousSettings, ...givenSettings, url, request: context.random.hex(8) };
  validated('stack', { stack, source: { git } });
  if (git.rehearses) refuseAsParent(record ?? { stack }, 'a rehearsal');
  if (isSsh) git.host_key = yield* pinHostKey(context, input, before);
  if (isSsh && isDryRun && (newKey || !(await readDeployKey(context, stack))))
    throw new PhotonError('git_denied', 'could not read the repository: the stack has no deploy key yet', {
      next: 'The deployment creates the key, and names it',
    });
  const publicKey = isSsh ? await ensureDeployKey(context, stack, newKey === true) : undefined;
  const remote = { ...(await remoteOf(context, stack, git)), ...(token !== undefined && { token }) };
  // A user in the URL without a separate token may itself be a token, as GitHub allows, and viewers can read the URL.
  if (!isSsh && user !== undefined && (remote.token ?? user) === user)
    throw new PhotonError('invalid_argument', 'the URL has a user or a token; nothing was written', {
      next: 'Remove it, and give the token with --token-file. A user belongs into the URL only together with a token',
    });
  const repository = await openRepository(context, { stack, remote });
  const { commit, ref } = await repository.resolve(settings.ref ?? before?.ref).catch((thrown: unknown) => {
    if (!(thrown instanceof PhotonError && thrown.code === 'git_denied')) throw thrown;
    const next = isSsh
      ? `Check the URL, and add this read-only deploy key in the settings of the repository: ${publicKey}`
      : 'Check the URL, and give a token that may read the repository: --token-file FILE';
    throw new PhotonError(thrown.code, thrown.describe(), { next, facts: publicKey ? { deployKey: publicKey } : {} });
  });
  if (settings.path !== undefined) await repository.checkDirectory(commit, settings.path);
  await repository.checkFiles(commit, git);

  const isGenerated = generates ?? (record && (await findContent(context, record))?.bundle.is_generated);
  const hasComposeFile = hasServices && !isGenerated;
  const { env_files, files: names, path, profiles } = git;
  const app = await repository.readApp({ commit, path, names, env_files, profiles, generates, hasComposeFile });
  if (app && hasComposeFile && prune !== true)
    throw new PhotonError('invalid_argument', 'the repository has no compose file there; nothing was written', {
      next: `Check --ref and --path. To replace the services of ${stack} with ${app.app.description}, add --prune`,
    });
  return { before, commit, git: { ...git, ref, ...(app && { generates: true }) }, repository };
}

/**
 * Returns the SSH host key of a repository's server. Throws `host_key_changed` unless it is the expected or the pinned
 * one.
 */
async function* pinHostKey(
  context: StackContext,
  { fingerprint: expected, stack, url }: ConnectInput,
  before: GitSource | undefined,
): AsyncGenerator<MessageEvent, string> {
  const { host, port } = parseGitUrl(url);
  const previous = before && parseGitUrl(before.url);
  const pinned = previous?.host === host && previous.port === port ? before?.host_key : undefined;
  const { fingerprint, host_key: key } = await (
    await openRepository(context, { stack, remote: { url } })
  ).scanHostKey();
  // Without a fingerprint from the user or a pinned key, the first key is trusted.
  const isOtherKey = expected === undefined ? (pinned ?? key) !== key : expected !== fingerprint;
  if (isOtherKey)
    throw new PhotonError(
      'host_key_changed',
      `${host} has the host key ${fingerprint}, not ${expected ?? 'the pinned one'}`,
      {
        next: 'Ask the operator of the server for its fingerprint, and give it with --host-key',
      },
    );
  if (key !== pinned)
    yield { type: 'note', message: `${host} has the host key ${fingerprint}; no other is accepted from now on` };
  return key;
}

/** Creates the deploy key of a stack unless it has one, and returns its public part. */
async function ensureDeployKey(context: SecretsContext, stack: string, replacesKey: boolean): Promise<string> {
  const found = replacesKey ? undefined : await readDeployKey(context, stack);
  if (found) return found.public_key;
  // Without a record, `stack delete` would not find the key.
  await changeStackRecord(context, stack, (record) => ({ source: {}, ...record }));
  const key = createDeployKey(`${stack}@${context.clusterId}`);
  await putText(context, gitSecret(stack, 'key'), JSON.stringify(key));
  return key.public_key;
}

/**
 * Describes the repository, the files and the hosts that a stack follows. A route of the compose files has precedence
 * over one of `--host`, so a deployed host may only redirect.
 */
function describeSource(
  stack: string,
  { env_files = [], files = [], path, ref, routes = [], url }: GitSource,
  services: readonly Service[] = [],
): string {
  const hosts = routes.map(({ host }) => {
    const deployed = services.flatMap((service) => service.routes ?? []).filter((route) => route.host === host);
    return `host ${host}${deployed.length > 0 && deployed.every(({ redirect }) => redirect) ? ' (only a redirect)' : ''}`;
  });
  const parts = [url, ...(path ? [`directory ${path}`] : []), ...files, ...env_files, ...hosts];
  return `the stack ${stack} follows ${ref} of ${parts.join(', ')}`;
}

/** Says which repository a stack follows, which commit it has, and what is waiting. Says nothing if it follows none. */
export async function* describeFollowing(
  context: OpContext,
  stack: string,
  services: readonly Service[],
): AsyncGenerator<MessageEvent> {
  const found = await readOne(context, 'stack', [stack]);
  const git = recordIn(found)?.source?.git;
  if (!found?.ok || !git) return;
  const { modRevision: revision, record } = found.entry;
  const status = await readRecord(context, 'stack-status', [stack]);
  const note = (message: string | Advice) => ({ type: 'note', ...messageFields(message) }) as const;
  yield note(describeSource(stack, git, services));
  const history = await readHistory(context, record);
  yield note(describeDeployed(history, lineageOf(record, history)[0]));
  for (const { details, message, reason } of followingObstacles(stack, git, status)) {
    yield note(message);
    yield note(advise`  do: ${adviceOn(reason, {}, details)}`);
  }
  if (!git.paused) {
    const { state, text } = commitProgress({ record, revision, status }, git);
    if (state === 'waiting') yield note(text);
  }
  if (status?.posted?.request === git.request && status.posted.problem !== undefined)
    yield note(`commits get no status at the git server: ${status.posted.problem}`);
  if (status?.previews?.problem !== undefined) yield note(status.previews.problem);
  if (status?.webhook_at !== undefined) yield note(`last webhook: ${status.webhook_at}`);
}

/** Stops the deployment of new commits. Throws `not_found`. @role deployer for stacks, changes */
export function pauseStack(context: OpContext, { stack }: { stack: string }): Promise<void> {
  const paused = { by: context.operator, at: timestamp(context.clock.now()), cause: 'pause' } as const;
  return changeGit(context, stack, (git) => ({ paused, ...git }));
}

/**
 * Deploys the latest commit, even if it has failed before, and follows the ref again. Returns the input of
 * `waitCommit`. Throws `not_found`.
 * @role deployer for stacks, changes
 */
export async function resumeStack(context: OpContext, { stack }: { stack: string }): Promise<CommitRequest> {
  const request = context.random.hex(8);
  await changeGit(context, stack, ({ paused: _paused, ...git }) => ({ ...git, request }));
  return { request };
}

/**
 * Stops following for good, and deletes the credentials. The services stay. Returns whether it changed anything.
 * @role deployer for stacks, changes
 */
export async function disconnectStack(context: SecretsContext, { stack }: { stack: string }): Promise<boolean> {
  let isChanged = (await readRecord(context, 'stack', [stack]))?.source?.git !== undefined;
  if (isChanged) await changeStackRecord(context, stack, ({ source: _source, ...record }) => record);
  for (const id of gitSecretKinds.map((kind) => gitSecret(stack, kind))) {
    if (!(await hasSecret(context, id))) continue;
    await withSecrets(context, (secrets) => secrets.delete(id));
    isChanged = true;
  }
  return isChanged;
}

/** What a git server needs to send webhooks. */
export interface Webhook {
  url: string;
  secret: string;
  /** False if the URL is that of a controller, whose certificate is from the cluster's own CA. */
  is_dashboard_host: boolean;
}

/**
 * Returns the webhook of a stack, and creates its secret at first, or with `rotate`. Throws `not_found`.
 * @role deployer for stacks, changes, secret
 */
export async function stackWebhook(
  context: SecretsContext,
  { rotate, stack }: { stack: string; rotate?: boolean },
): Promise<Webhook> {
  // Throws unless the stack follows a repository.
  gitOf(stack, await readStackRecord(context, stack));
  const id = gitSecret(stack, 'webhook');
  const secret = (rotate === true ? undefined : await readText(context, id)) ?? context.random.hex(32);
  await putText(context, id, secret);
  const { isDashboardHost, url } = await readControllerUrl(context);
  return { url: url + webhookPath(stack), secret, is_dashboard_host: isDashboardHost };
}

/**
 * Deploys the commit that waits for host access, and grants it. `commit`: its whole id, because a pusher can make two
 * commits with the same prefix. Throws `invalid_argument` for a prefix, `conflict` if another commit waits, or none,
 * and as `deployStack`.
 * @role operator, changes
 */
export async function* approveCommit(
  context: StackContext,
  { commit, stack, ...consent }: { stack: string; commit: string } & Consent,
): AsyncGenerator<StackEvent, CommitRequest> {
  if (!isCommitId(commit))
    throw new PhotonError(
      'invalid_argument',
      'an approval needs the whole id of the commit: another commit may begin with the same digits',
      {
        next: 'Give the id of the commit that you have reviewed, as git rev-parse prints it',
      },
    );
  const { modRevision, record } = await readValid(context, 'stack', [stack]);
  const git = gitOf(stack, record);
  const attempt = (await readRecord(context, 'stack-status', [stack]))?.attempt;
  // The controller has checked exactly these settings and variables against the rights of a deployer.
  const isWaiting = attempt?.state === 'needs_grant' && attempt.stack_revision === modRevision;
  if (!isWaiting || commit !== attempt.commit)
    throw new PhotonError('conflict', `${isWaiting ? `commit ${attempt.commit}` : 'no commit'} waits for a grant now`, {
      where: `stack ${stack}`,
      next: advise`See: ${commandFor('stackStatus', { stack })}`,
    });
  const remote = await remoteOf(context, stack, git);
  const variables = await readVariables(context, record);
  yield* deployCommit(context, { ...consent, record, git, remote, variables, commit });
  return { request: git.request, commit };
}

/**
 * Waits until the commit of a request is deployed, and then, with a row for each, until all services of the stack are
 * ready. With `untilBuild` it ends when a build has begun. Fails if the commit does, needs a grant, or is replaced by a
 * later one. Returns its attempt too.
 * @role viewer for stacks
 */
export async function* waitCommit(
  context: OpContext,
  {
    stack,
    timeoutMs,
    untilBuild,
    ...request
  }: CommitRequest & { stack: string; timeoutMs: number; untilBuild?: boolean },
): AsyncGenerator<WaitEvent, WaitResult & { attempt?: CommitAttempt }> {
  const { clock, clusterId } = context;
  const untilMs = clock.monotonic() + timeoutMs;
  let attempt: CommitAttempt | undefined;
  const evaluate: Row['evaluate'] = (mirror) => {
    const status = mirroredEntry(clusterId, mirror, 'stack-status', stack)?.record;
    attempt = status?.attempt?.request === request.request ? status.attempt : undefined;
    if (untilBuild === true && attempt?.has_build_log)
      return { state: 'done', text: `commit ${shortCommit(attempt.commit)}: building` };
    const entry = mirroredEntry(clusterId, mirror, 'stack', stack);
    const progress = commitProgress(entry && { record: entry.record, revision: entry.modRevision, status }, request);
    const deploymentNumber =
      progress.state === 'waiting' && attempt?.state === 'deploying' ? attempt.deployment : undefined;
    if (deploymentNumber === undefined) return progress;

    const deployment = mirroredEntry(clusterId, mirror, 'deployment-status', stack, String(deploymentNumber))?.record;
    const servicesBeingVerified = deployment?.state === 'verifying' ? (deployment.services ?? []) : [];
    const [obstacle = deployment?.message] = servicesBeingVerified.flatMap(
      (name) => describeObstacle(clusterId, mirror, name) ?? [],
    );
    return obstacle === undefined ? progress : { ...progress, text: `${progress.text}; ${obstacle}` };
  };
  const servicePrefixes = [
    prefixOf(clusterId, 'deployment-status', stack),
    prefixOf(clusterId, 'instance'),
    ...routePrefixes(clusterId),
  ];
  const watched = [keyOf(clusterId, 'stack', stack), keyOf(clusterId, 'stack-status', stack), ...servicePrefixes];
  let result = yield* waitRows(context, { rows: [{ name: stack, evaluate }], watched }, timeoutMs);
  // The controller waits only for the changed services: the others are no reason to roll back.
  if (result.outcome === 'done' && !(untilBuild === true && attempt?.has_build_log))
    result = yield* waitRows(context, await stackRows(context, { stack }), Math.max(1, untilMs - clock.monotonic()));
  return { ...result, ...(attempt && { attempt }) };
}
