// Finds instances that are gone: only their nodes still know them.
import { type GoneInstance, goneNamesOf, maxGoneNames } from '#api/agent-protocol.ts';
import { type Agents, askEachNode, type PlacedInstance, type Unanswered } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import { listKind } from '#ops/store/read.ts';
import { keyIdsOf } from '#plan/core/entries.ts';

const limits = { atOnce: 32, limitMs: 30_000 };

/**
 * Asks all nodes for deleted instances whose output they keep. Each of `names` is the name of an instance or a service,
 * or `stack/NAME`. Also returns the nodes that did not respond.
 */
export async function findGone(
  context: OpContext,
  agents: Agents,
  names: readonly string[],
): Promise<{ gone: (PlacedInstance & GoneInstance)[]; unanswered: Unanswered[] }> {
  const nodes = (await listKind(context, 'node')).flatMap(keyIdsOf);
  const asked = new Set(names);
  const { answers, errors } = await askEachNode(context, nodes, limits, async (node_id, signal) => {
    const found: GoneInstance[][] = [];
    for (let at = 0; at < names.length; at += maxGoneNames)
      found.push(await agents.goneInstances(node_id, names.slice(at, at + maxGoneNames).join(), signal));
    return found
      .flat()
      .flatMap((instance) => (goneNamesOf(instance).some((name) => asked.has(name)) ? { ...instance, node_id } : []));
  });
  const unanswered = [...(context.signal.aborted ? [] : errors)].map(([node_id, error]) => ({
    node_id,
    message: `could not ask ${node_id} for removed instances: ${error.explain()}`,
  }));
  return { gone: nodes.flatMap((id) => answers.get(id) ?? []), unanswered };
}
