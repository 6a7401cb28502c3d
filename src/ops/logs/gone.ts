// Finds instances that are gone: only their nodes still know them.
import PQueue from 'p-queue';
import { type GoneInstance, mostGoneNames } from '#api/agent-protocol.ts';
import { asPhotonError } from '#model/core/errors.ts';
import type { Agents, PlacedInstance, Unanswered } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import { listKind } from '#ops/store/read.ts';
import { keyIdsOf } from '#plan/core/entries.ts';

const nodesAtOnce = 32;

/** Asks all nodes for the instances with these names, and for those of the services with these names. */
export async function findGone(
  context: OpContext,
  agents: Agents,
  names: readonly string[],
): Promise<{ gone: (PlacedInstance & GoneInstance)[]; unanswered: Unanswered[] }> {
  const { signal } = context;
  const turns = new PQueue({ concurrency: nodesAtOnce });
  const nodes = (await listKind(context, 'node')).flatMap(keyIdsOf);
  const unanswered: Unanswered[] = [];
  const ask = async (node_id: string) => {
    const found: GoneInstance[][] = [];
    try {
      for (let at = 0; at < names.length; at += mostGoneNames)
        found.push(await agents.goneInstances(node_id, names.slice(at, at + mostGoneNames).join(), signal));
    } catch (thrown) {
      if (!signal.aborted)
        unanswered.push({ node_id, message: `could not ask ${node_id} for instances that are gone: ${asPhotonError(thrown).explain()}` });
    }
    return found.flat().map((one) => ({ ...one, node_id }));
  };
  const answers = await Promise.all(nodes.map((id) => turns.add(() => ask(id))));
  return { gone: answers.flat(), unanswered };
}
