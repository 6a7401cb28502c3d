// Lets a builder build the images of a commit or a directory, and reads the logs of its builds.
// Guarantees: checks and limits what a node answers.
import { plainText, type VolumeArchive } from '#api/agent-protocol.ts';
import { type BuildLogQuery, type ImageFacts, uploadVolume } from '#api/build-protocol.ts';
import { withImagePorts } from '#compose/generate/app.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isObject, ownField } from '#model/core/json.ts';
import { builderRole, type GitRemote } from '#model/stacks/git.ts';
import { isWithoutInternet } from '#model/stacks/clones.ts';
import { withDefaults } from '#model/stacks/defaults.ts';
import { checkStackName, isVariableName } from '#model/stacks/rules.ts';
import { type AgentsContext, askEachNode, withAgents } from '#ops/core/agents.ts';
import { follow, type WarningEvent } from '#ops/core/stream.ts';
import { untilReported } from '#ops/images/push.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import { isImageId } from '#plan/images/reference.ts';
import { checkBuild, isFaultOfBuilder } from '#plan/images/stack-builds.ts';
import { LineSplitter } from '#plan/logs/lines.ts';
import { succeeds } from '#platform/promises.ts';
import { findBuilders } from './builders.ts';
import { readStackRecord } from './record.ts';
import type { GitProject } from './repository.ts';

/** The input of `buildProject`. */
export interface BuildInput {
  stack: string;
  /** A repository, or the archive of a directory. The hash of that archive is its `commit`. */
  source: GitRemote | (Omit<VolumeArchive, 'volume'> & { read: () => AsyncIterable<Uint8Array> });
  project: Pick<GitProject, 'app' | 'builds' | 'bundle' | 'commit'>;
  /** Those of the cluster. */
  variables: Readonly<Record<string, string>>;
}

/** The input of `buildLog`. */
export interface BuildLogInput extends BuildLogQuery {
  stack: string;
}

/** One line of the log of a build. */
export interface BuildOutput {
  type: 'build_output';
  text: string;
}

/** Then the caller asks again, and may choose another builder. A build continues meanwhile. */
const patienceMs = 3_600_000;
const followMs = 24 * patienceMs;
const inspectMs = 60_000;
const logPollMs = 300;
const forgetMs = 20_000;

/**
 * Builds the images of a project, and returns its bundle with them; `deployStack` copies them to other nodes. A generated
 * app gets the ports of its image. A second call joins the build, or gets its result. Throws `process_failed`, `invalid_argument` or `too_large` if the commit
 * can't be built; after any other error, a retry may succeed.
 */
export async function buildProject(
  context: AgentsContext,
  { project, source, stack, variables }: BuildInput,
): Promise<Pick<GitProject, 'app' | 'bundle'>> {
  const { app, builds, bundle, commit } = project;
  if (builds.length === 0) return project;
  const checked = builds.map(checkBuild);
  // The builder gets only the variables that a build uses: as a secret, or within the value of an argument.
  const isUsed = ([name, value]: [string, string]): boolean =>
    isVariableName(name) &&
    checked.some(
      ({ args, secrets }) =>
        secrets.some((secret) => secret.name === name) || args.some(([, argument]) => argument.includes(value)),
    );
  const used = Object.fromEntries(Object.entries(withDefaults(variables)).filter(isUsed));
  const record = await readStackRecord(context, stack);
  const request = { commit, builds, variables: used, is_confined: isWithoutInternet(record) };

  const builders = await findBuilders(context, stack);
  const answer = await builders.answer({
    async *ask(agents, node, signal) {
      if ('read' in source) {
        const { bytes, read, sha256 } = source;
        await agents.sendArchive(node, { volume: uploadVolume(stack), sha256, bytes }, read, signal);
      }
      const remote = 'url' in source ? source : undefined;
      yield* agents.builds(node, stack, { type: 'build', remote, ...request }, signal);
    },
    limitMs: patienceMs,
  });
  const images = builds.map(({ image }) => {
    const found = ownField(answer, image);
    const id = isObject(found) ? found['id'] : undefined;
    const facts = imageFactsIn(found);
    return typeof id === 'string' && isImageId(id) && facts ? { image, id, ...facts } : builders.refuse();
  });
  // `deployStack` looks for the images in the builder's record, so wait until that lists them.
  await untilReported(
    context,
    images.map(({ id }) => ({ image: id, node_id: builders.node, action: 'sent' })),
  );
  const withImages = {
    ...bundle,
    built: Object.fromEntries(images.map(({ id, image }) => [image, id])),
    image_volumes: {
      ...bundle.image_volumes,
      ...Object.fromEntries(images.map(({ image, volumes }) => [image, volumes])),
    },
  };
  return app ? withImagePorts(app, withImages, images[0]?.ports ?? []) : { bundle: withImages };
}

/** Returns what a node says that an image declares; undefined if that is malformed. */
function imageFactsIn(answer: unknown): ImageFacts | undefined {
  const { ports = [], volumes } = isObject(answer) ? answer : {};
  const arePaths = Array.isArray(volumes) && volumes.every((volume) => typeof volume === 'string');
  const arePorts = Array.isArray(ports) && ports.length <= 100 && ports.every((port) => Number.isInteger(port));
  return arePaths && arePorts ? { volumes, ports } : undefined;
}

/**
 * Lets a builder ask the registry what an image declares, with the stack's login. Throws `image_missing` if it can't be
 * read, and as `findBuilders`.
 */
export async function inspectImage(context: AgentsContext, stack: string, image: string): Promise<ImageFacts> {
  const builders = await findBuilders(context, stack);
  const answer = await builders.answer({
    ask: (agents, node, signal) => agents.builds(node, stack, { type: 'inspect', image }, signal),
    limitMs: inspectMs,
  });
  return imageFactsIn(answer) ?? builders.refuse();
}

/** Runs a build, and passes the lines of its log to `print` meanwhile. A failure of the log is ignored. */
export async function withBuildLog<R>(
  context: AgentsContext,
  query: { stack: string; commit: string },
  print: (line: BuildOutput) => void,
  build: () => Promise<R>,
): Promise<R> {
  const building = build();
  const state = { isOver: false };
  void succeeds(building).then(() => (state.isOver = true));

  // The builder has no log until the directory has arrived, and only a saved one once the build has ended.
  const printLog = (running: boolean) =>
    succeeds(follow(buildLog(context, { ...query, follow: true, running }), print));
  let isPrinted = false;
  while (!isPrinted && !state.isOver) {
    await context.clock.sleep(logPollMs);
    isPrinted = await printLog(true);
  }
  if (!isPrinted && !(await succeeds(building))) await printLog(false);
  return building;
}

/**
 * Yields the log of the latest build of a stack, or of the commit that begins with these digits. Throws `not_found` if
 * no builder has such a build.
 * @role deployer for stacks
 */
export async function* buildLog(
  context: AgentsContext,
  { commit, failed, follow, running, stack }: BuildLogInput,
): AsyncGenerator<BuildOutput, void> {
  checkStackName(stack);
  if (!/^[0-9a-f]{0,64}$/.test(commit ?? ''))
    throw new PhotonError('invalid_argument', `${JSON.stringify(commit)} is not the id of a commit`, {
      expected: 'its first hexadecimal digits',
    });
  // Each builder knows only its own latest build, and another one may have taken over.
  const attempt = running ? undefined : (await readRecord(context, 'stack-status', [stack]))?.attempt;
  commit ??= attempt?.has_build_log ? attempt.commit : undefined;
  const splitter = new LineSplitter(0, false);
  const log = (await findBuilders(context, stack)).stream({
    ask: (agents, node, signal) => agents.builds(node, stack, { type: 'log', commit, failed, follow, running }, signal),
    limitMs: followMs,
    passesOn: (code) => code === 'not_found' || isFaultOfBuilder(code),
  });
  for await (const bytes of log)
    for (const { text } of splitter.push(Buffer.from(bytes))) yield { type: 'build_output', text: plainText(text) };
}

/** Lets all builders delete the cache and the logs of a stack, and warns of each that does not respond. */
export async function* forgetBuilds(context: AgentsContext, stack: string): AsyncGenerator<WarningEvent> {
  const builders = (await readRecords(context, 'node')).flatMap(({ node_id: id, roles }) =>
    roles?.includes(builderRole) ? id : [],
  );
  if (builders.length === 0) return;
  const { errors } = await withAgents(context, (agents) =>
    askEachNode(context, builders, { limitMs: forgetMs }, async (node, signal) => {
      for await (const _ of agents.builds(node, stack, { type: 'forget' }, signal)) break;
    }),
  );
  for (const [node, error] of errors)
    yield {
      type: 'warning',
      message: `${node} may keep the build cache and the build logs of ${stack}: ${error.message}`,
    };
}
