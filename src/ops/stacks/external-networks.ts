// Asks the nodes which networks of a stack exist in their Docker.
// Guarantees: writes no record. A user who may not grant learns nothing of them, and keeps the attachments of an
// operator.
import type { AgentsContext } from '#ops/core/agents.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { escapeInvisible } from '#plan/grants/describe-access.ts';
import {
  type Attachments,
  decideAttachments,
  type NetworkFacts,
  nodesToAsk,
  undecidedOn,
} from '#plan/stacks/external-networks.ts';
import { ignoring, refusal } from '#plan/stacks/existing-data.ts';
import { askAll, isTurnedOff } from './existing.ts';

/**
 * Asks the nodes which of the stack's networks already exist in their Docker, and returns those that each service is
 * attached to. Yields notes and warnings. Throws as `decideAttachments`, and `invalid_argument` if a new service may
 * need a network of a node that does not respond.
 */
export async function* findAttachments(
  context: AgentsContext,
  facts: NetworkFacts,
): AsyncGenerator<MessageEvent, Attachments['attached']> {
  const { mayGrant, named: networksByService, present: deployedServices } = facts;
  const nodes = nodesToAsk(facts);
  const { answers, errors } = await askAll(context, mayGrant ? nodes : [], (agents, id, signal) =>
    agents.externalNetworks(id, signal),
  );
  const { attached, notes, warnings } = decideAttachments(facts, answers);
  const networkNames = [...new Set([...networksByService.values()].flat().map(({ name }) => name))].join(', ');
  for (const node of nodes) {
    const error = errors.get(node.node_id);
    if (!error) continue;
    const problem = `could not ask ${node.node_id} whether its Docker has ${networkNames ? `the network ${networkNames}` : 'shared networks'}: ${error.message}`;
    if (node === facts.replacedOn) throw refusal(problem, 'Deploy again when the node responds');
    if (!isTurnedOff(error) && undecidedOn(node, facts, attached))
      throw refusal(problem, `Deploy again when the node responds. If it has no such network, add ${ignoring([node])}`);
    warnings.push(`${problem}. The deployment continues without its response`);
  }
  if (!mayGrant && nodes.length > 0 && deployedServices.length === 0)
    notes.push(
      `The network ${networkNames} connects only stacks. If containers outside of the cluster use it, ask an operator to deploy the stack`,
    );
  for (const message of warnings) yield { type: 'warning', message: escapeInvisible(message) };
  for (const message of notes) yield { type: 'note', message };
  return attached;
}
