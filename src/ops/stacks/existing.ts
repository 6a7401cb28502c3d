// Asks the nodes for data that the services of a stack already have there, as from Docker Compose.
// Guarantees: writes no record. A user who may not grant learns only whether a node has a project with the name of the
// stack.
import { advise, commandFor } from '#model/core/advice.ts';
import { driverOfRun } from '#model/core/drivers.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Node } from '#model/core/generated.ts';
import { type Agents, type AgentsContext, askEachNode, withAgents } from '#ops/core/agents.ts';
import { compute } from '#ops/core/context.ts';
import { escapeInvisible } from '#plan/grants/describe-access.ts';
import { lacksDriver } from '#plan/placement/filters.ts';
import {
  type Answers,
  decideExisting,
  type Existing,
  type ExistingFacts,
  hasRun,
  ignoring,
  refusal,
  searchFor,
} from '#plan/stacks/existing-data.ts';

/** How long a node may search. */
export const answerMs = 45_000;

/** Throws `invalid_argument` if an option names a node that does not exist. */
export function checkNamedNodes({ dataOn = [], ignoreDataOn = [], nodes }: ExistingFacts): void {
  const unknown = [...dataOn, ...ignoreDataOn].find((id) => !nodes.some((node) => node.node_id === id));
  if (unknown !== undefined)
    throw refusal(
      `there is no node ${unknown}`,
      advise`List the nodes: ${commandFor('getRecords', { kind: 'nodes' })}`,
    );
}

/**
 * Asks the nodes for existing data of the stack, such as from Docker Compose, and returns what the services adopt. A
 * caller that may not grant gets none, and an error if a node has a project of that name. The same holds for a commit,
 * even if approved: it chooses the names to search for. Throws as `warningsFor` and `decideExisting`.
 */
export async function findExisting(
  context: AgentsContext,
  baseFacts: ExistingFacts,
  isCommit = false,
): Promise<Existing & { warnings: string[] }> {
  const facts = { ...baseFacts, mayGrant: baseFacts.mayGrant && !isCommit };
  const { dataOn = [], desired, ignoreDataOn = [], mayGrant, project, stack } = facts;
  const search = await compute(context, () => searchFor(facts));
  const { services, sources } = search;
  // No agent has run on a node without a heartbeat.
  const nodes = facts.nodes
    .filter(({ last_heartbeat: seen, node_id: id }) => seen !== undefined && !ignoreDataOn.includes(id))
    .filter((node) => services.some(({ run = {} }) => !lacksDriver(node, driverOfRun(run))));
  const decide = (answers: Answers, errors: ReadonlyMap<string, PhotonError>) =>
    compute(context, () => ({
      warnings: warningsFor(errors, search, facts, isCommit),
      ...decideExisting(facts, answers),
    }));
  if (mayGrant) {
    const query = { sources, projects: [stack, project.name], directory: project.directory };
    const { answers, errors } = await askAll(context, nodes, (agents, id, signal) =>
      agents.findData(id, query, signal),
    );
    return decide(answers, errors);
  }
  const hasRunBefore = await compute(context, () => desired.some((service) => hasRun(service, facts)));
  const asked = hasRunBefore ? [] : nodes;
  const { answers, errors } = await askAll(context, asked, (agents, id, signal) =>
    agents.hasProject(id, stack, signal),
  );
  const nodesWithProject = nodes.filter(({ node_id: id }) => answers.get(id));
  if (nodesWithProject.length === 0 && dataOn.length > 0)
    throw refusal(
      'only an operator can give a stack the data of a node',
      'Ask an operator to deploy the stack, or leave out --data-on',
    );
  if (nodesWithProject.length === 0) return decide(new Map(), errors);
  throw refusal(
    `Docker Compose has data of a project ${stack} on ${nodesWithProject.map(({ node_id: id }) => id).join(', ')}, which only an operator can grant`,
    isCommit
      ? 'An operator deploys the stack once from local files, and then with --from and --prune. To deploy without that data, choose another name for the stack'
      : `Ask an operator to deploy the stack. To deploy without that data, choose another name for the stack; or rename its volumes, and add ${ignoring(nodesWithProject)}`,
  );
}

/** Returns the answers and the errors by node. */
export async function askAll<T>(
  context: AgentsContext,
  nodes: readonly Node[],
  ask: (agents: Agents, nodeId: string, signal: AbortSignal) => Promise<T>,
): Promise<{ answers: Map<string, T>; errors: Map<string, PhotonError> }> {
  if (nodes.length === 0) return { answers: new Map(), errors: new Map() };
  const ids = nodes.map(({ node_id: id }) => id);
  return withAgents(context, (agents) =>
    askEachNode(context, ids, { limitMs: answerMs, atOnce: 32 }, (id, signal) => ask(agents, id, signal)),
  );
}

/** Checks whether an error means that a node's policy or configuration refuses the request, so a retry cannot help. */
export function isTurnedOff(error: PhotonError | undefined): boolean {
  return error?.code === 'policy_refused' || error?.code === 'unsupported';
}

/**
 * Returns a warning for each node without an answer. If the answer is needed, and the node can give it later, it throws
 * `invalid_argument`; for a commit `api_unreachable`, so that it is retried.
 */
function warningsFor(
  errors: ReadonlyMap<string, PhotonError>,
  { needed, relevant }: ReturnType<typeof searchFor>,
  { dataOn = [], nodes }: ExistingFacts,
  isCommit: boolean,
): string[] {
  const describe = (...ids: string[]): string =>
    `could not ask ${ids.join(', ')} for existing data of the stack: ${errors.get(ids[0] ?? '')?.message}`;
  const isNamed = ({ node_id: id }: Node): boolean => dataOn.includes(id);
  const failedNodes = nodes.filter((node) => errors.has(node.node_id) && (relevant.includes(node) || isNamed(node)));
  const blockingNodes = failedNodes.filter((node) =>
    isNamed(node) ? relevant.includes(node) : needed.includes(node) && !isTurnedOff(errors.get(node.node_id)),
  );
  if (blockingNodes.length === 0)
    return failedNodes.map(({ node_id: id }) =>
      escapeInvisible(`${describe(id)}. The deployment continues without its response`),
    );
  const problem = describe(...blockingNodes.map(({ node_id: id }) => id));
  if (isCommit)
    throw new PhotonError('api_unreachable', escapeInvisible(problem), {
      next: 'Start the node, or exclude it with deploy.placement',
    });
  throw refusal(
    problem,
    `Deploy again when the node responds. If it has no such data, add ${ignoring(blockingNodes)}, or exclude it with deploy.placement`,
  );
}
