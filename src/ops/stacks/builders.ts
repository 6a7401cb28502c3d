// Asks the builders of a stack, or those of catalogs.
// Guarantees: a stack has the same builder while that node runs and is able, so its caches are used. Each answer is
// limited in time.
import { maxContent } from '#api/git-protocol.ts';
import { advise } from '#model/core/advice.ts';
import { bytesText } from '#model/core/bytes.ts';
import { editCommand } from '#model/core/commands.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { parseJsonObject } from '#model/core/json.ts';
import { builderRole } from '#model/stacks/git.ts';
import type { Agents, AgentsContext } from '#ops/core/agents.ts';
import { readEntries, readRecords } from '#ops/store/read.ts';
import { isFaultOfBuilder } from '#plan/images/stack-builds.ts';

export interface Question {
  ask: (agents: Agents, node: string, signal: AbortSignal) => AsyncIterable<Uint8Array>;
  limitMs: number;
  /** Whether the next builder is asked after this error. */
  passesOn?: (code: PhotonError['code']) => boolean;
}

/** An agent fills its messages. Each costs memory, however short it is. */
const maxMessages = 64;

/**
 * Finds the running builders. Throws `unsupported` if the cluster has none, and `api_unreachable` if none is running.
 */
export async function findBuilders(context: AgentsContext, stack = ''): Promise<Builders> {
  const [nodes, livenessEntries] = await Promise.all([readRecords(context, 'node'), readEntries(context, 'liveness')]);
  const builders = nodes
    .filter(({ policy, roles }) => roles?.includes(builderRole) && policy?.git !== false)
    .map((node) => node.node_id);
  if (builders.length === 0)
    throw new PhotonError('unsupported', `no node has the role ${builderRole} and a policy that allows git`, {
      next: advise`An operator adds ${builderRole} to the roles of a node: ${editCommand('node', nodes[0]?.node_id ?? 'NODE')}`,
    });
  const running = builders.filter((id) => livenessEntries.some(({ key }) => key.endsWith(`/${id}`)));
  // Rendezvous hashing: a stack keeps its first builder, and so its cache, while that node runs.
  running.sort((a, b) => (sha256Hex(`${stack} ${a}`) < sha256Hex(`${stack} ${b}`) ? -1 : 1));
  if (running.length > 0) return new Builders(context, running);
  throw new PhotonError('api_unreachable', `no builder is running (${builders.join(', ')})`, {
    next: `Start one, or give another node the role ${builderRole}`,
  });
}

export class Builders {
  /** The one that was asked last. */
  node = '';
  readonly #context: AgentsContext;
  readonly #nodes: readonly string[];

  constructor(context: AgentsContext, nodes: readonly string[]) {
    this.#context = context;
    this.#nodes = nodes;
  }

  /**
   * Asks one builder after another, and yields the bytes of the response. It continues with the next builder after an
   * error that `passesOn` accepts, and throws the first such error if all fail. Throws `too_large` beyond `maxBytes`.
   */
  async *stream(
    { ask, limitMs, passesOn = isFaultOfBuilder }: Question,
    maxBytes = Infinity,
  ): AsyncGenerator<Uint8Array> {
    const { clock, openAgents, signal } = this.#context;
    const agents = await openAgents();
    const timeout = new AbortController();
    const timer = clock.after(limitMs, () => timeout.abort());
    let bytes: number = 0;
    let firstError: unknown = undefined;
    try {
      for (const node of this.#nodes) {
        this.node = node;
        try {
          for await (const chunk of ask(agents, node, AbortSignal.any([signal, timeout.signal]))) {
            if ((bytes += chunk.length) > maxBytes)
              throw new PhotonError('too_large', `the files have more than ${bytesText(maxBytes)}`);
            yield chunk;
          }
          return;
        } catch (thrown) {
          if (!passesOn(asPhotonError(thrown).code)) throw thrown;
          firstError ??= thrown;
        }
      }
      throw firstError;
    } finally {
      timer.cancel();
      await agents.close();
    }
  }

  /**
   * Returns a builder's whole response as a JSON object. Throws as `stream`, and `api_unreachable` if it is malformed.
   */
  async answer(question: Question): Promise<Record<string, unknown>> {
    const chunks: Uint8Array[] = [];
    for await (const chunk of this.stream(question, 2 * maxContent))
      if (chunks.push(chunk) > maxMessages) this.refuse();
    return parseJsonObject(Buffer.concat(chunks).toString()) ?? this.refuse();
  }

  /** Throws `api_unreachable`, because the builder that was asked last has sent an invalid response. */
  refuse(): never {
    throw new PhotonError('api_unreachable', `the agent of ${this.node} sent no valid response`);
  }
}
