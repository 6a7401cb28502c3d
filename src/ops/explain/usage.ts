// Reads the usage, as the agents of all nodes report it.
// Guarantees: a node that does not respond is named, and delays the others by seconds at most.
import { commandLine } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { parseTime } from '#ops/core/time-options.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readValid } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';
import { checkExists, listKind } from '#ops/store/read.ts';
import {
  type HistoryQuery,
  type HistorySubject,
  type MergedHistory,
  mergeHistories,
  type NodeHistory,
  queryFor,
} from '#plan/explain/usage/history.ts';
import type { Series } from '#plan/explain/usage/requests.ts';
import { type Row, usageRowsOf, type Subject, subjects } from '#plan/explain/usage/rows.ts';
import type { NodeLoad } from '#plan/explain/usage/usage.ts';
import {
  type Agents,
  type AgentsContext,
  askEachNode,
  type Unanswered,
  type UnansweredEvent,
  withAgents,
  withTimeLimit,
} from '#ops/core/agents.ts';
import { keyIdsOf } from '#plan/core/entries.ts';

const everyMs = 2000;
/** Time limit of an answer. An agent needs two seconds if it has no recent measurement. */
const answerMs = 6000;
/** A busy node needs seconds to add up 30 days. One that is down fails earlier, as it sends no head of a response. */
const historyAnswerMs = 20_000;
/** In a watch, an answer that comes later is in the next event. */
const frameMs = 3000;

/** The usage at one time. `rows` has the busiest first, and lacks what runs on the `unanswered` nodes. */
export interface UsageEvent {
  type: 'usage';
  rows: Row[];
  unanswered: Unanswered[];
}

export interface UsageQuery {
  subject: Subject;
  /** Asks only this node. */
  node?: string | undefined;
}

/**
 * Returns the usage of services, nodes or instances, the busiest first; empty if the signal fires. Throws
 * `invalid_argument` and `api_denied`.
 * @role viewer for stacks
 */
export async function* listUsage(context: AgentsContext, query: UsageQuery): AsyncGenerator<UnansweredEvent, Row[]> {
  for await (const { rows, unanswered } of measure(context, query, answerMs)) {
    for (const node of unanswered) yield { type: 'unanswered', ...node };
    return rows;
  }
  return [];
}

/** Yields the usage every two seconds, until the signal fires. Throws as `listUsage`. @role viewer for stacks */
export function watchUsage(
  context: AgentsContext,
  { subject }: { subject: Subject },
): AsyncGenerator<UsageEvent, void> {
  return measure(context, { subject }, frameMs);
}

export interface UsageHistoryQuery {
  /** What the rows are. */
  subject: HistorySubject;
  /** A time, or a duration before now. Default: `1h`. */
  since?: string | undefined;
  /** Default: now. */
  until?: string | undefined;
  /** Only this stack, also its deleted services. */
  stack?: string | undefined;
  service?: string | undefined;
  /** Only the requests of this host name with its path, such as `example.com/`. */
  route?: string | undefined;
  /** Asks only this node. */
  node?: string | undefined;
}

/** It lacks what the `unanswered` nodes have recorded. */
export interface UsageHistory extends MergedHistory {
  unanswered: Unanswered[];
}

/**
 * Returns the usage, restarts and requests of a range within the last 30 days. The points have figures for a stack, a
 * service, or nodes. Throws `invalid_argument`, `not_found`, `invalid_record` and `api_denied`.
 * @role viewer for stacks
 */
export async function usageHistory(context: AgentsContext, input: UsageHistoryQuery): Promise<UsageHistory> {
  const { node, subject } = input;
  const nowMs = context.clock.now();
  const range = rangeOf(input, nowMs);
  await checkExists(context);
  const query = { ...range, ...(subject === 'nodes' ? { service: '' } : await seriesOf(context, input)) };
  // All of them: instances may have left a node, and the nodes of callers count the requests.
  const nodes = (await nodeIdsOf(context)).filter((id) => node === undefined || id === node);
  const answers = new Map<string, NodeHistory>();
  const unanswered: Unanswered[] = [];
  // If a node has only longer steps, they cover a wider range, which the other nodes must then add up too.
  for (let asked = nodes; ;) {
    const found = await askNodes(
      context,
      asked,
      (agents, id, signal) => agents.history(id, query, signal),
      historyAnswerMs,
    );
    for (const id of asked) answers.delete(id);
    for (const [id, history] of found.answers) answers.set(id, history);
    unanswered.push(...found.unanswered);
    const stepMs = Math.max(query.stepMs, ...[...answers.values()].map((answer) => answer.stepMs));
    if (stepMs === query.stepMs) return { ...mergeHistories(subject, query, answers, nowMs), unanswered };
    query.stepMs = stepMs;
    asked = [...answers].flatMap(([id, history]) => (history.stepMs < stepMs ? id : []));
  }
}

function rangeOf({ since = '1h', until }: UsageHistoryQuery, nowMs: number): HistoryQuery {
  const firstMs = parseTime(since, nowMs);
  const lastMs = until === undefined ? nowMs : parseTime(until, nowMs, '--until');
  if (firstMs >= lastMs)
    throw new PhotonError('invalid_argument', 'the time range is empty: its start is not before its end');
  const query = queryFor(firstMs, lastMs, nowMs);
  if (!query) throw new PhotonError('invalid_argument', 'the time range is too old: the nodes keep the last 30 days');
  return query;
}

/** Returns the route, stack and service whose figures a history query selects. */
async function seriesOf(context: OpContext, { route, service, stack }: UsageHistoryQuery): Promise<Partial<Series>> {
  const routeField = route === undefined ? {} : { route };
  if (service === undefined) return { ...routeField, ...(stack !== undefined && { stack }) };
  const { record } = await readValid(context, 'service', [idOf('service', service)]);
  return { ...routeField, stack: record.stack ?? '', service: record.name };
}

/** Asks the nodes at the same time. `answers`: by node. */
export async function askNodes<T>(
  context: AgentsContext,
  nodes: readonly string[],
  ask: (agents: Agents, nodeId: string, signal: AbortSignal) => Promise<T>,
  limitMs = answerMs,
): Promise<{ answers: Map<string, T>; unanswered: Unanswered[] }> {
  const { answers, errors } = await withAgents(context, (agents) =>
    askEachNode(context, nodes, { limitMs }, (id, signal) => ask(agents, id, signal)),
  );
  return { answers, unanswered: [...errors].map(([id, error]) => ({ node_id: id, message: failureOf(id, error) })) };
}

async function nodeIdsOf(context: OpContext): Promise<string[]> {
  return (await listKind(context, 'node')).map((entry) => keyIdsOf(entry)[0] ?? '');
}

/** Yields the current usage of a subject at intervals, until it is aborted. */
async function* measure(
  context: AgentsContext,
  { node, subject }: UsageQuery,
  patienceMs: number,
): AsyncGenerator<UsageEvent, void> {
  if (!subjects.includes(subject))
    throw new PhotonError('invalid_argument', `${JSON.stringify(subject)} has no usage`, {
      expected: `one of ${subjects.join(', ')}`,
    });
  await checkExists(context);
  const stop = new AbortController();
  const signal = AbortSignal.any([context.signal, stop.signal]);
  const agents = await context.openAgents();
  try {
    const nodes = new NodeLoads({ ...context, signal }, agents);
    while (!signal.aborted) {
      const { loads, unanswered } = await nodes.read(patienceMs, node);
      if (signal.aborted) return;
      yield { type: 'usage', rows: usageRowsOf(subject, loads), unanswered };
      await context.clock.sleep(everyMs, signal).catch(() => undefined);
    }
  } finally {
    stop.abort();
    await agents.close();
  }
}

class NodeLoads {
  readonly #context: OpContext;
  readonly #agents: Agents;
  #nodes: readonly string[] = [];
  /** The last answer of each node, or why there is none. */
  readonly #answers = new Map<string, NodeLoad | string>();
  readonly #pendingRequests = new Map<string, Promise<void>>();

  constructor(context: OpContext, agents: Agents) {
    this.#context = context;
    this.#agents = agents;
  }

  /**
   * Asks all nodes for their usage at the same time, or the node `only`, and waits at most `patienceMs`. A slower node
   * is reported with its previous answer, and its request continues for the next call.
   */
  async read(
    patienceMs: number,
    only?: string,
  ): Promise<{ loads: { nodeId: string; load: NodeLoad }[]; unanswered: Unanswered[] }> {
    const { clock, signal } = this.#context;
    this.#nodes = await nodeIdsOf(this.#context).then(
      (ids) => ids.filter((id) => only === undefined || id === only),
      (thrown: unknown) => {
        // While the store does not respond, the known nodes still do.
        if (this.#nodes.length > 0) return this.#nodes;
        throw thrown;
      },
    );
    for (const id of this.#nodes) if (!this.#pendingRequests.has(id)) this.#pendingRequests.set(id, this.#ask(id));
    const answered = new AbortController();
    const late = clock.sleep(patienceMs, AbortSignal.any([signal, answered.signal])).catch(() => undefined);
    await Promise.race([late, Promise.all(this.#pendingRequests.values())]);
    answered.abort();
    const answers = this.#nodes.map((nodeId) => ({
      nodeId,
      load: this.#answers.get(nodeId) ?? unresponsiveText(nodeId),
    }));
    return {
      loads: answers.flatMap(({ nodeId, load }) => (typeof load === 'string' ? [] : [{ nodeId, load }])),
      unanswered: answers.flatMap(({ nodeId, load }) =>
        typeof load === 'string' ? [{ node_id: nodeId, message: load }] : [],
      ),
    };
  }

  async #ask(nodeId: string): Promise<void> {
    const asked = withTimeLimit(this.#context, answerMs, (signal) => this.#agents.usage(nodeId, signal));
    const answer = await asked.catch((thrown: unknown) => failureOf(nodeId, thrown));
    this.#answers.set(nodeId, answer);
    this.#pendingRequests.delete(nodeId);
  }
}

function failureOf(nodeId: string, thrown: unknown): string {
  const { code, message } = asPhotonError(thrown);
  return code === 'api_unreachable' ? unresponsiveText(nodeId) : `${nodeId}: ${message}`;
}

function unresponsiveText(nodeId: string): string {
  return `${nodeId} does not respond; for the reason: ${commandLine('explainSubject', { subject: `node/${nodeId}` })}`;
}
