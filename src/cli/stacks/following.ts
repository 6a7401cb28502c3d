// stack deploy --from, and stack pause|resume|approve|webhook|disconnect: stacks that follow a git repository.
import { type Command, Option } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { parseHostFlag } from '#compose/added-routes.ts';
import { asPhotonError, exitCodes, PhotonError } from '#model/core/errors.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { parseGitUrl } from '#model/stacks/git.ts';
import { follow } from '#ops/core/stream.ts';
import type { ConnectInput } from '#ops/stacks/following.ts';
import { type CommitRequest, pollEveryMs } from '#plan/stacks/following.ts';
import { visible } from '#platform/terminal.ts';
import { collect, type DeploymentFlags, deploymentFlags, waitFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { readSources } from '#cli/core/sources.ts';
import { allowFlag, type GrantFlags, laterFlag, withConsent } from '#cli/output/host-access.ts';
import { printResult, printText, progressContext } from '#cli/output/result.ts';
import { followCompose, printPublished, printStackEvent, printUnproven, printUrls } from '#cli/output/stack.ts';
import { followWait } from '#cli/output/wait.ts';
import type { ComposeFlags } from './compose-bundle.ts';
import { preview } from './deployment.ts';
import { offerTraefikRoutes } from './traefik.ts';

/** Longer than a build and a rollout. */
const defaultWaitMs = 2 * 3_600_000;
/** Only `stack approve` grants: a deployer may have chosen the stored ref, and the command names no commit. */
const localOnly = [
  'backup',
  'build',
  'keepImages',
  'takeOver',
  'dataOn',
  'ignoreDataOn',
  'allowHostAccess',
  'laterRevisions',
];

/** Adds the options of `stack deploy` for a repository. */
export function gitOptions<Arguments extends unknown[], Options extends Record<string, unknown>>(
  command: Command<Arguments, Options>,
) {
  return command
    .addOption(
      new Option('--from <url>', 'deploy from a git repository, wait for that, and deploy each new commit').conflicts(
        localOnly,
      ),
    )
    .option('--ref <ref>', 'with --from: the branch, tag or commit; by default the default branch')
    .option('--path <dir>', 'with --from: the directory of the compose files in the repository')
    .option(
      '--host <host[=service[:port]]>',
      'with --from, or without a compose file: route this host name, instead of earlier ones; may be given more than once',
      collect,
    )
    .option('--no-host', 'remove the routes of an earlier --host, and give a new app none')
    .option('--no-env-file', 'with --from: stop using the files of an earlier --env-file')
    .option('--token-file <file>', 'with --from: file with a token for HTTPS, or - for stdin')
    .option('--host-key <fingerprint>', 'with --from: the key that the SSH server must have, such as SHA256:…')
    .option('--new-key', 'with --from: replace the deploy key');
}

interface GitFlags extends Omit<ComposeFlags, 'envFile'> {
  envFile?: readonly string[] | false | undefined;
  ref?: string | undefined;
  path?: string | undefined;
  host?: string[] | false | undefined;
  tokenFile?: string | undefined;
  hostKey?: string | undefined;
  newKey?: boolean | undefined;
  dryRun?: boolean | undefined;
  prune: boolean;
  rehearse?: boolean | undefined;
  detach?: boolean | undefined;
  wait?: number | undefined;
}

/** Throws `invalid_argument` if a flag needs `--from`. */
export function refuseGitFlags<F extends Partial<GitFlags>>(flags: F): asserts flags is F & ComposeFlags {
  const { envFile, hostKey, newKey, path, ref, tokenFile } = flags;
  if (envFile === false) throw new PhotonError('invalid_argument', '--no-env-file needs --from URL');
  const [flag] =
    Object.entries({ 'host-key': hostKey, 'new-key': newKey, path, ref, 'token-file': tokenFile }).find(
      ([, value]) => value !== undefined,
    ) ?? [];
  if (flag !== undefined) throw new PhotonError('invalid_argument', `--${flag} needs --from URL`);
}

/**
 * Connects a stack to a repository, and waits for its first commit. On a terminal, asks for the credentials that are
 * missing.
 */
export async function deployFrom(
  context: Context,
  stack: string,
  url: string,
  flags: GitFlags,
  stdin: () => Promise<Uint8Array>,
): Promise<number> {
  const { envFile, file, host, hostKey: fingerprint, newKey = false, path, profile, prune, ref, tokenFile } = flags;
  const { terminal } = progressContext(context);
  const token = tokenFile === undefined ? undefined : (await readSources(tokenFile, stdin))[0]?.text.trim();
  if (token === '') throw new PhotonError('invalid_argument', 'the token is empty', { where: tokenFile });
  const lists = {
    files: file?.slice(),
    env_files: envFile === false ? [] : envFile?.slice(),
    profiles: profile?.slice(),
    routes: host === false ? [] : host?.map(parseHostFlag),
  };
  const input: ConnectInput = {
    stack,
    url,
    ref,
    path,
    ...lists,
    token,
    fingerprint,
    newKey,
    prune,
    rehearses: flags.rehearse,
  };
  if (flags.dryRun) return preview(context, context.ops.diffRepository(input));
  const connect = (connectInput: ConnectInput) =>
    follow(context.ops.connectStack(connectInput), (event) => printStackEvent(terminal, event));
  const request = await connect(input).catch(async (thrown: unknown) => {
    const error = asPhotonError(thrown);
    const { scheme } = parseGitUrl(url);
    if (error.code !== 'git_denied' || !terminal.ask || token !== undefined || scheme === 'http') throw thrown;
    terminal.err(`${visible(scheme === 'ssh' ? error.explain() : error.describe())}\n`);
    if (scheme === 'https')
      return connect({ ...input, token: (await terminal.ask(`token for ${url}: `, true)).trim() });
    await terminal.ask('Press Enter when you have added the key. ');
    return connect({ ...input, newKey: false });
  });
  terminal.err(
    `The cluster looks for a new commit every ${pollEveryMs / 1000} s. To deploy each push at once: ${commandLine('stackWebhook', { stack })}\n`,
  );
  if (flags.detach) return exitCodes.done;

  const code = await showCommit(context, stack, request, flags.wait);
  return code === exitCodes.done ? offerTraefikRoutes(context, stack, flags.wait ?? defaultWaitMs) : code;
}

/** Shows the build and the deployment of a commit, and returns the exit code. */
export async function showCommit(
  context: Context,
  stack: string,
  request: CommitRequest,
  wait = defaultWaitMs,
): Promise<number> {
  const { clock, ops } = context;
  const { terminal } = progressContext(context);
  const untilMs = clock.monotonic() + wait;
  const waitForCommit = ({ untilBuild }: { untilBuild: boolean }) =>
    followWait(
      context,
      ops.waitCommit({
        stack,
        ...request,
        untilBuild,
        timeoutMs: Math.max(1, Math.floor(untilMs - clock.monotonic())),
      }),
      wait,
    );
  let waitResult = await waitForCommit({ untilBuild: true });
  if (waitResult.outcome === 'done' && waitResult.attempt?.has_build_log) {
    await printBuild(context, stack, { ...request, commit: waitResult.attempt.commit }, untilMs);
    waitResult = await waitForCommit({ untilBuild: false });
  }
  const { attempt, code, outcome } = waitResult;
  printResult(context, attempt ?? null, () => undefined);
  if (attempt?.notes_version !== undefined) await printCommitNotes(context, stack);
  if (outcome === 'failed' && (attempt?.state === 'failed' || attempt?.state === 'needs_grant')) {
    const reason = attempt.state === 'failed' ? 'commit_failed' : 'commit_needs_grant';
    terminal.err(`to fix it: ${adviceOn(reason, {}, { stack, commit: attempt.commit }).text}\n`);
  }
  if (outcome !== 'done') return code;
  const states = await follow(ops.stackStatus({ stack }), () => undefined);
  printPublished(terminal, states);
  printUnproven(terminal, states);
  printUrls(terminal, stack, await ops.stackUrls({ stack }));
  return code;
}

/** Prints why the latest commit is refused or waits, and its warnings. A viewer only learns that there are some. */
export async function printCommitNotes({ ops, terminal }: Context, stack: string): Promise<void> {
  const notes = await ops.commitNotes({ stack }).catch((thrown: unknown) => {
    const error = asPhotonError(thrown);
    if (error.code.endsWith('_denied'))
      return ['The commit has errors or notes, which only a deployer of the stack may read'];
    return [`could not read the notes of the commit: ${error.explain()}`];
  });
  for (const note of notes) terminal.err(`${visible(note)}\n`);
}

/**
 * Prints the log of a commit's build until `untilMs`. Retries while the build has not begun, and prints the saved log
 * if it has already ended. Failures of the log are ignored: the caller's wait reports the outcome.
 */
async function printBuild(
  context: Context,
  stack: string,
  request: CommitRequest & { commit: string },
  untilMs: number,
): Promise<void> {
  const { clock, ops, terminal } = progressContext(context);
  const late = new AbortController();
  const timer = clock.after(untilMs - clock.monotonic(), () => late.abort());
  const signal = AbortSignal.any([context.signal, late.signal]);
  const print = ({ running }: { running: boolean }) =>
    follow(ops.buildLog({ stack, commit: request.commit, follow: true, running }, { signal }), ({ text }) =>
      terminal.out(`${visible(text)}\n`),
    ).then(() => undefined, asPhotonError);
  // Until the build has begun, the builder's log of this commit is that of an earlier attempt.
  while ((await print({ running: true }))?.code === 'not_found' && !signal.aborted) {
    const { attempt, outcome } = await follow(ops.waitCommit({ stack, ...request, timeoutMs: 1000 }), () => undefined);
    if (attempt?.commit === request.commit && attempt.state !== 'building') await print({ running: false });
    if (outcome !== 'timed_out' || attempt?.state !== 'building') break;
  }
  timer.cancel();
}

/** Approves a commit that waits for consent, and follows its deployment unless `detach` is set. */
async function approve(
  context: Context,
  stack: string,
  commit: string,
  flags: GrantFlags & DeploymentFlags,
): Promise<number> {
  const { terminal } = progressContext(context);
  const approved = await withConsent(context, { ...flags, isUnreviewed: true }, (consent) =>
    followCompose(terminal, context.ops.approveCommit({ stack, commit, ...consent }), consent.confirmed !== undefined),
  );
  if (!approved) return exitCodes.invalid;
  return flags.detach ? exitCodes.done : showCommit(context, stack, approved, flags.wait);
}

/** Adds these commands below `stack`. */
export function addFollowingCommands(stacks: Command): void {
  stacks.command('pause <stack>').run(async (context, stack) => {
    await context.ops.pauseStack({ stack });
    printText(context, { stack }, () => `${stack} is paused; to continue: ${commandLine('resumeStack', { stack })}\n`);
  });
  stacks
    .command('resume <stack>')
    .addOption(waitFlag())
    .run(async (context, stack, { wait }) => {
      const request = await context.ops.resumeStack({ stack });
      if (wait !== undefined) return showCommit(context, stack, request, wait);
      return printText(
        context,
        request,
        () => `${stack} follows its repository; to see the progress: ${commandLine('stackStatus', { stack })}\n`,
      );
    });
  deploymentFlags(stacks.command('approve <stack> <commit>'))
    .addOption(allowFlag())
    .addOption(laterFlag())
    .run((context, stack, commit, flags) => approve(context, stack, commit, flags));
  stacks
    .command('webhook <stack>')
    .option('--rotate', 'replace the secret', false)
    .run(async (context, stack, { rotate }) => {
      const webhook = await context.ops.stackWebhook({ stack, rotate });
      printText(context, webhook, ({ secret, url }) => `URL:    ${url}\nsecret: ${secret}\n`);
      const advice = `The git server must reach this address, and trust the CA that this prints: ${commandLine('printRoot')}
For a URL with a public certificate, point a name at an ingress node that runs a controller, and add the line "dashboard_host: NAME" with: ${commandLine('readForEdit', { kind: 'cluster' })}`;
      if (!webhook.is_dashboard_host) context.terminal.err(`${advice}\n`);
    });
  stacks.command('disconnect <stack>').run(async (context, stack) => {
    const changed = await context.ops.disconnectStack({ stack });
    if (!changed) throw new PhotonError('not_found', `the stack ${stack} follows no repository`);
    printText(context, { stack }, () => `${stack} is disconnected; revoke its token or deploy key at the git server\n`);
  });
}
