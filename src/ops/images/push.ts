// Sends images to nodes, through their agents: from the user's machine, or from a node that has built them.
// Guarantees: sends nothing to a node that has the image. A node that fails or stalls does not stop the transfers to
// the others.
import PQueue from 'p-queue';
import { type ImageContent, type LocalImage, parseSizes } from '#api/image-protocol.ts';
import { advise, commandFor } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Node, Service } from '#model/core/generated.ts';
import type { OpContext } from '#ops/core/context.ts';
import { checkExists } from '#ops/store/read.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { stream, type WarningEvent } from '#ops/core/stream.ts';
import { mayPushImages } from '#plan/access/principal.ts';
import { allowsDeployers, ruleAgainstPushes } from '#plan/grants/node-policy.ts';
import { lacksDriver } from '#plan/placement/filters.ts';
import { lacksArchitecture } from '#model/nodes/architecture.ts';
import { driverOfRun } from '#model/core/drivers.ts';
import { sumOf } from '#plan/images/pushes.ts';
import { mayRun } from '#plan/stacks/built-images.ts';
import { type Agents, type AgentsContext, whenAborted, withAgents, withTimeLimit } from '#ops/core/agents.ts';
import { nodesWithImage } from './holders.ts';

/** The context of operations that send images. */
export interface ImagesContext extends AgentsContext {
  /** An image of the user's machine, by its name or id. Throws if there is none. */
  findImage: (name: string) => Promise<LocalImage>;
}

/** Progress of one transfer. `sending` comes every few seconds. */
export interface ImageEvent {
  type: 'sending' | 'sent';
  name: string;
  node_id: string;
  sent_bytes: number;
  total_bytes: number;
}

/** What became of an image on one node. */
export interface PushedImage {
  /** Its id. */
  image: string;
  node_id: string;
  action: 'sent' | 'unchanged' | 'failed';
  /** Why it has failed. */
  error?: string;
}

interface Transfer {
  image: LocalImage;
  node: Node;
  isAlive: boolean;
}

const atOnce = 4;
const answerMs = 120_000;
const progressEveryMs = 2000;
/** After the last byte, an engine needs minutes for a large image. */
const stallMs = 900_000;
const reportPatienceMs = 10_000;
const reportPollMs = 100;

/**
 * Sends an image to the named nodes; by default to all that accept it. Throws as `findImage`, `not_found` for a node,
 * `unsupported` if no node accepts it, and `api_denied`.
 * @role deployer for stacks, changes
 */
export async function* pushImage(
  context: ImagesContext,
  { image: name, nodes: named = [] }: { image: string; nodes?: readonly string[] | undefined },
): AsyncGenerator<ImageEvent, PushedImage[]> {
  await checkExists(context);
  const { liveness, nodes } = (await readSnapshot(context)).snapshot.tables;
  const unknown = named.find((id) => !nodes.has(id));
  if (unknown !== undefined)
    throw new PhotonError('not_found', `there is no node ${unknown}`, {
      next: advise`To see all nodes: ${commandFor('listNodes')}`,
    });
  const image = await context.findImage(name);
  const all = [...nodes.values()].map(({ record }) => record);
  const accepts = (node: Node): boolean =>
    canRun(node, image) && takesPushes(node) && mayPushImages(context.principal, node.policy?.deployers);
  const chosen = all.filter((node) => (named.length > 0 ? named.includes(node.node_id) : accepts(node)));
  if (chosen.length === 0) throw noNode(image, `no node${architectureText(image)} accepts pushed images`);
  return yield* transfer(
    context,
    chosen.map((node) => ({ image, node, isAlive: liveness.has(node.node_id) })),
  );
}

/** Checks whether a node runs containers, and has no policy against pushed or built images. */
function takesPushes(node: Node): boolean {
  return !lacksDriver(node, driverOfRun({})) && !ruleAgainstPushes(node.policy ?? {});
}

/** Checks whether a node has the architecture of the image. */
function canRun(node: Node, { arch }: LocalImage): boolean {
  return arch === undefined || !lacksArchitecture(node, [arch]);
}

function architectureText({ arch }: LocalImage): string {
  return arch === undefined ? '' : ` of the architecture ${arch}`;
}

function noNode({ name }: LocalImage, problem: string): PhotonError {
  return new PhotonError('unsupported', `could not send ${name}: ${problem}; nothing was written`, {
    next: 'A node needs Docker, no policy.registries and no policy.signed_by, and must match the placement. For a deployer, its policy.deployers must allow the stack. Otherwise use a registry',
  });
}

/**
 * Returns an image of a stack that is read from any of these nodes that responds. Throws `image_missing` if there is
 * none.
 */
function imageOnNodes(
  context: AgentsContext,
  holders: readonly Node[],
  image: { id: string; name: string; stack: string },
  stack: string,
): LocalImage {
  const { id, name } = image;
  if (holders.length === 0)
    throw new PhotonError(
      'image_missing',
      `no running node has the image ${name} that was built for ${stack}; nothing was written`,
      {
        next: 'Start a node that has it, or deploy the stack from its source, which builds it again',
      },
    );
  const openAt = async (node: string, signal: AbortSignal): Promise<ImageContent> => {
    const agents = await context.openAgents();
    void whenAborted(signal).then(() => agents.close().catch(() => undefined));
    const messages = agents.builds(node, stack, { type: 'image', id }, signal)[Symbol.asyncIterator]();
    const first = await messages.next();
    const sizes = first.done ? undefined : parseSizes(Buffer.from(first.value).toString());
    if (!sizes) throw new PhotonError('api_unreachable', `the agent of ${node} sent no valid response`);
    return { sizes, read: () => ({ [Symbol.asyncIterator]: () => messages }) };
  };
  const open = (signal = context.signal): Promise<ImageContent> => {
    // Try the nodes one after another, from a random one: a node that sends garbage must not be first in each retry.
    const first = Math.floor(context.random.next() * holders.length);
    return [...holders.slice(first), ...holders.slice(0, first)].reduce<Promise<ImageContent>>(
      (previousAttempt, { node_id: node }) => previousAttempt.catch(() => openAt(node, signal)),
      Promise.reject(new Error()),
    );
  };
  return { ...image, arch: holders[0]?.arch, open };
}

/**
 * Sends each built image to the nodes that may run one of its services. `built`: image ids by name. With `findImage`,
 * images come from the user's machine. Without it they come from a node, and one that only one node has also goes to a
 * spare node. Throws if a service would have no node with its image, or a node that runs it has not received it.
 */
export async function* sendBuiltImages(
  context: AgentsContext,
  {
    built,
    findImage,
    stack,
    builtFor = stack,
  }: {
    built: Readonly<Record<string, string>>;
    stack: string;
    /** The stack to which the images are private, if that is another one. */
    builtFor?: string | undefined;
    findImage: ImagesContext['findImage'] | undefined;
  },
  services: readonly Service[],
): AsyncGenerator<ImageEvent | WarningEvent> {
  const { instances, liveness, nodes } = (await readSnapshot(context)).snapshot.tables;
  const allNodes = [...nodes.values()].map(({ record }) => record);
  const running = allNodes.filter((node) => liveness.has(node.node_id));
  const transfers: Transfer[] = [];
  const spareTransfers: Transfer[] = [];
  for (const [id, name] of new Map(Object.entries(built).map(([imageName, imageId]) => [imageId, imageName]))) {
    const consumers = services.filter(({ run }) => run?.image === id);
    if (!findImage && consumers.length === 0) continue;
    const reporting = await nodesWithImage(context, id);
    const holders = running.filter((node) => reporting.includes(node.node_id));
    const image = findImage ? await findImage(name) : imageOnNodes(context, holders, { id, name, stack }, builtFor);
    if (image.id !== id)
      throw new PhotonError('conflict', `another build has replaced ${name}`, { next: 'Run the command again' });
    const compatibleNodes = allNodes.filter((node) => canRun(node, image));
    const unplaceable = consumers.find((service) => !compatibleNodes.some((node) => mayRun(node, service)));
    if (unplaceable)
      throw noNode(image, `no node${architectureText(image)} may run ${unplaceable.name} with a pushed image`);
    const targetNodes = compatibleNodes.filter((node) => consumers.some((service) => mayRun(node, service)));
    const maySpare = (node: Node): boolean => takesPushes(node) && allowsDeployers(node.policy?.deployers, stack);
    const spareNodes = running.filter(
      (node) => compatibleNodes.includes(node) && maySpare(node) && ![...holders, ...targetNodes].includes(node),
    );
    if (holders.length === 1) spareTransfers.push(...spareNodes.map((node) => ({ image, node, isAlive: true })));
    transfers.push(...targetNodes.map((node) => ({ image, node, isAlive: liveness.has(node.node_id) })));
  }
  const results = yield* transfer(context, transfers);
  // Try one spare node after the other, until a second node has the image.
  for (const spare of findImage ? [] : spareTransfers) {
    const isCopied = results.some(({ action, image }) => image === spare.image.id && action === 'sent');
    if (!isCopied) results.push(...(yield* transfer(context, [spare])));
  }
  const failed = results.filter(({ action }) => action === 'failed');
  for (const { error, image, node_id: node } of failed) {
    const name = [...transfers, ...spareTransfers].find((transfer) => transfer.image.id === image)?.image.name;
    yield { type: 'warning', message: `could not send ${name} to ${node}: ${error}` };
  }
  for (const service of services) {
    const serviceResults = results.filter(
      ({ image, node_id: id }) =>
        image === service.run?.image && allNodes.some((node) => node.node_id === id && mayRun(node, service)),
    );
    const failedNodes = serviceResults.filter((image) => failed.includes(image)).map(({ node_id: id }) => id);
    // Its data may bind an instance to its node.
    const instanceNodes = [...(instances.get(service.name)?.values() ?? [])]
      .map(({ record }) => record.node_id)
      .filter((id) => liveness.has(id));
    if (
      failedNodes.length > 0 &&
      (failedNodes.length === serviceResults.length || failedNodes.some((id) => instanceNodes.includes(id)))
    )
      throw new PhotonError(
        'api_unreachable',
        `${failedNodes.join(', ')} did not get the image of ${service.name}; nothing was written`,
        {
          next: 'Fix the cause, and run the command again',
        },
      );
  }
}

/** Sends images to nodes, a few at a time, and yields the progress. A failed transfer is a result, not an error. */
function transfer(context: AgentsContext, transfers: readonly Transfer[]): AsyncGenerator<ImageEvent, PushedImage[]> {
  return stream(context.signal, (emit, signal) =>
    withAgents(context, async (agents) => {
      const results = await new PQueue({ concurrency: atOnce }).addAll(
        transfers.map((transfer) => async (): Promise<PushedImage> => {
          const about = { image: transfer.image.id, node_id: transfer.node.node_id };
          try {
            return { ...about, action: await sendTo({ ...context, signal }, agents, transfer, emit) };
          } catch (thrown) {
            return { ...about, action: 'failed', error: asPhotonError(thrown).message };
          }
        }),
      );
      await untilReported({ ...context, signal }, results);
      if (signal.aborted) throw new PhotonError('aborted', 'stopped while sending images');
      return results;
    }),
  );
}

/** Sends an image to a node, unless the node has it already. It aborts a transfer that stalls. */
async function sendTo(
  context: OpContext,
  agents: Agents,
  { image, isAlive, node: { images: reportedImages, node_id: node } }: Transfer,
  emit: (event: ImageEvent) => void,
): Promise<'sent' | 'unchanged'> {
  const { clock } = context;
  const isThere = await withTimeLimit(context, answerMs, async (signal) => {
    if (!isAlive) throw new PhotonError('api_unreachable', 'its agent is not running');
    return agents.keepImage(node, { id: image.id, stack: image.stack }, signal);
  }).catch((thrown: unknown) => {
    // Without an answer, the node's last report counts.
    if (asPhotonError(thrown).code === 'api_unreachable' && reportedImages?.includes(image.id)) return true;
    throw thrown;
  });
  if (isThere) return 'unchanged';
  const stalled = new AbortController();
  const signal = AbortSignal.any([context.signal, stalled.signal]);
  let timer = clock.after(stallMs, () => stalled.abort());
  try {
    const content = await image.open(signal);
    const about = { name: image.name, node_id: node, total_bytes: sumOf(content.sizes) };
    let shownAtMs = Number.NEGATIVE_INFINITY;
    const onSent = (bytes: number): void => {
      if (clock.monotonic() - shownAtMs < progressEveryMs) return;
      shownAtMs = clock.monotonic();
      timer.cancel();
      timer = clock.after(stallMs, () => stalled.abort());
      emit({ type: 'sending', ...about, sent_bytes: bytes });
    };
    await agents.pushImage(node, { id: image.id, name: image.name, stack: image.stack, ...content }, onSent, signal);
    emit({ type: 'sent', ...about, sent_bytes: about.total_bytes });
    return 'sent';
  } finally {
    timer.cancel();
    stalled.abort();
  }
}

/**
 * Waits, for a limited time, until each node that received an image reports it. Otherwise the controller would place
 * all instances on the first node that does.
 */
export async function untilReported(context: OpContext, results: readonly PushedImage[]): Promise<void> {
  const { clock, signal } = context;
  const untilMs = clock.monotonic() + reportPatienceMs;
  while (!signal.aborted && clock.monotonic() < untilMs) {
    const holders = new Map<string, string[]>();
    for (const image of new Set(results.map((result) => result.image)))
      holders.set(image, await nodesWithImage(context, image));
    const isReported = ({ image, node_id: id }: PushedImage): boolean => holders.get(image)?.includes(id) === true;
    if (results.every((result) => result.action === 'failed' || isReported(result))) return;
    await clock.sleep(reportPollMs);
  }
}
