// Asks the agents about their systems, and lets them try the paths to each other.
// Guarantees: a node without a usable answer is unknown, and delays the others for a limited time.
import { commandFor } from '#model/core/advice.ts';
import { desiredOf } from '#model/apps/defaults.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { checkMeshPath } from '#model/network/reasons.ts';
import { readEndpoints } from '#ops/network/endpoints.ts';
import { type Agents, type AgentsContext, askEachNode, withAgents } from '#ops/core/agents.ts';
import { listKind, readRecords } from '#ops/store/read.ts';
import type { Known, Unknown } from '#plan/core/finding.ts';
import type { OsFacts } from '#plan/reboots/needs-reboot.ts';
import { choosePeers, type PairFacts } from '#plan/explain/doctor/pairs.ts';
import { keyIdsOf } from '#plan/core/entries.ts';

const atOnce = 32;
/** A search for the MTU waits a second for each size that is lost. */
const answerMs = 90_000;

/** Asks each node about its system. Throws `api_denied`. */
export function readSystems(context: AgentsContext, nodes: readonly string[]): Promise<Map<string, Known<OsFacts>>> {
  return askEach(context, nodes, (agents, node, signal) => agents.system(node, signal));
}

/**
 * Lets each live node connect to the API of its peers, and to the mesh port of one of their instances. Returns the
 * peers and the results by node; those of a node without an agent are unknown. Throws `api_denied`.
 */
export async function tryPairs(context: AgentsContext, nodes: readonly string[]): Promise<PairFacts> {
  const alive = new Set((await listKind(context, 'liveness')).flatMap(keyIdsOf));
  const peersByNode = choosePeers(nodes.filter((node) => alive.has(node)));
  const instanceByNode = new Map<string, string>();
  for (const instance of await readRecords(context, 'instance')) {
    if (instance.state === 'ready' && desiredOf(instance) === 'running' && instance.mesh_port !== undefined)
      instanceByNode.set(instance.node_id, `${instance.node_id}/${instance.service}/${instance.instance_id}`);
  }
  const answers = await askEach(context, [...peersByNode.keys()], async (agents, node, signal) => {
    const peers = (peersByNode.get(node) ?? []).map((peer) => instanceByNode.get(peer) ?? peer);
    return peers.length === 0 ? [] : agents.tryPaths(node, peers, signal);
  });
  const wireguardEndpoints = await readEndpoints(context);
  const absent = (node: string): Unknown =>
    wireguardEndpoints.has(node)
      ? { unknown: `the agent of ${node} does not run, or does not reach the store`, next: checkMeshPath }
      : { unknown: `${node} has no running agent`, next: commandFor('explainSubject', { subject: `node/${node}` }) };
  return new Map(
    nodes.map((node) => [node, { peers: peersByNode.get(node) ?? [], paths: answers.get(node) ?? absent(node) }]),
  );
}

/** Asks the agent of each node, a few at a time. The answer of one that fails is unknown. */
async function askEach<T>(
  context: AgentsContext,
  nodes: readonly string[],
  ask: (agents: Agents, node: string, signal: AbortSignal) => Promise<T>,
): Promise<Map<string, Known<T>>> {
  const { answers, errors } = await withAgents(context, (agents) =>
    askEachNode(context, nodes, { atOnce, limitMs: answerMs }, (id, signal) => ask(agents, id, signal)),
  );
  return new Map(
    nodes.map((id) => [id, errors.has(id) ? unknownOf(id, errors.get(id)) : { value: answers.get(id) as T }]),
  );
}

function unknownOf(node: string, thrown: unknown): Unknown {
  const { code, message } = asPhotonError(thrown);
  const next =
    code === 'policy_refused'
      ? 'allow it in node-agent.toml of the node'
      : commandFor('explainSubject', { subject: `node/${node}` });
  return { unknown: `${node}: ${message}`, next };
}
