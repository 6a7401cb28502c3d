// Asks the nodes for data that the services of a stack already have there, as from Docker Compose.
// Guarantees: writes no record. A user who may not grant learns only whether a node has a project with the name of the stack.
import PQueue from 'p-queue';
import { driverOfRun } from '#model/drivers.ts';
import { asPhotonError } from '#model/errors.ts';
import type { Node } from '#model/generated.ts';
import { type Agents, type AgentsContext, withAgents, withTimeLimit } from '#ops/agents/context.ts';
import { lacksDriver } from '#plan/cluster/placement/filters.ts';
import { decideExisting, type Existing, type ExistingFacts, hasRun, ignoring, refusal, searchFor } from '#plan/stacks/existing.ts';

const answerMs = 45_000;
const nodesAtOnce = 32;

/** Returns the data that the services get. Throws `invalid_argument` if a node that may have some gives no answer, and as `decideExisting`. */
export async function findExisting(context: AgentsContext, facts: ExistingFacts): Promise<Existing> {
  const { dataOn = [], desired, ignoreDataOn = [], mayGrant, project, stack } = facts;
  const unknown = [...dataOn, ...ignoreDataOn].find((id) => !facts.nodes.some((node) => node.node_id === id));
  if (unknown !== undefined) throw refusal(`there is no node ${unknown}`, 'List the nodes: photoncloud-ctl get nodes');
  const { needed, services, sources } = searchFor(facts);
  // No agent has run on a node without a heartbeat.
  const nodes = facts.nodes
    .filter(({ last_heartbeat: seen, node_id: id }) => seen !== undefined && !ignoreDataOn.includes(id))
    .filter((node) => services.some(({ run = {} }) => !lacksDriver(node, driverOfRun(run))));
  if (mayGrant) {
    const query = { sources, projects: [stack, project.name], directory: project.directory };
    return decideExisting(facts, await askAll(context, nodes, needed, (agents, id, signal) => agents.findData(id, query, signal)));
  }
  const asked = desired.some((service) => hasRun(service, facts)) ? [] : nodes;
  const answers = await askAll(context, asked, needed, (agents, id, signal) => agents.hasProject(id, stack, signal));
  const found = nodes.filter(({ node_id: id }) => answers.get(id));
  if (found.length === 0) return decideExisting(facts, new Map());
  throw refusal(
    `Docker Compose has data of a project ${stack} on ${found.map(({ node_id: id }) => id).join(', ')}, which only an operator can grant`,
    `Ask an operator to deploy the stack. To deploy without that data, add ${ignoring(found)}`,
  );
}

/** Returns the answers by node. Throws `invalid_argument` if one of `needed` is missing. */
async function askAll<T>(
  context: AgentsContext,
  nodes: readonly Node[],
  needed: readonly Node[],
  ask: (agents: Agents, nodeId: string, signal: AbortSignal) => Promise<T>,
): Promise<Map<string, T>> {
  const [answers, problems] = [new Map<string, T>(), new Map<string, string>()];
  if (nodes.length === 0) return answers;
  const askOne = (agents: Agents, id: string): Promise<unknown> =>
    withTimeLimit(context, answerMs, (signal) => ask(agents, id, signal)).then(
      (answer) => answers.set(id, answer),
      (thrown: unknown) => problems.set(id, asPhotonError(thrown).message),
    );
  await withAgents(context, (agents) =>
    new PQueue({ concurrency: nodesAtOnce }).addAll(nodes.map((node) => () => askOne(agents, node.node_id))),
  );
  const silent = nodes.filter((node) => problems.has(node.node_id) && needed.includes(node));
  if (silent.length === 0) return answers;
  const ids = silent.map(({ node_id: id }) => id);
  throw refusal(
    `could not ask ${ids.join(', ')} for existing data of the stack: ${problems.get(ids[0] ?? '')}`,
    `Deploy again when the node responds. If it has no such data, add ${ignoring(silent)}, or exclude it with deploy.placement`,
  );
}
