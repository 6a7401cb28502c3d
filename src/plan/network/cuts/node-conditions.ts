// Finds the other nodes that the calls of this node do not reach, through the sidecars or in the kernel. Pure.
// Guarantees: each named call was made, and its way was then tried several times without success.
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { callText } from '#model/network/failing-calls.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { containersElsewhere } from '#plan/network/firewall/containers.ts';
import { networkAt } from '#plan/network/firewall/local-connections.ts';

type CallsSnapshot = Pick<NodeSnapshot, 'firewall'> & { mesh: Pick<NodeSnapshot['mesh'], 'served'> };

interface FailingCall {
  source: string;
  target: string;
  node: string;
}

/** A node has room for 64 conditions, and each for 64 texts. */
const maxNodes = 16;
const maxCalls = 64;

/**
 * Returns one reason for each other node that calls from this node do not reach, through the sidecars or directly
 * between containers, with the list of those calls. Nodes and calls are sorted, and cut to what a record can hold.
 */
export function unreachableNodes(snapshot: CallsSnapshot): Reason<'node_unreachable'>[] {
  const sidecarCalls = [...snapshot.mesh.served].flatMap(([source, { unreached = [] }]) =>
    unreached.map((call) => ({ source, ...call })),
  );
  const byNode = Map.groupBy([...sidecarCalls, ...failingInKernel(snapshot)], ({ node }) => node);
  return [...byNode]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .slice(0, maxNodes)
    .map(([peer, calls]) =>
      reasonOf('node_unreachable', { peer, calls: [...new Set(calls.map(callText))].sort().slice(0, maxCalls) }),
    );
}

/**
 * Returns the recent direct calls from containers here to containers on blocked nodes, which test packets do not reach.
 * Calls by name switch to the sidecars then, but calls to a container's IP address still take that path.
 */
function failingInKernel({ firewall }: CallsSnapshot): FailingCall[] {
  if (!firewall?.recentCalls) return [];
  const { blockedNodes = [], lastNetworks = [], local, recentCalls } = firewall;
  const blockedByAddress = new Map<string, Omit<FailingCall, 'source'>>();
  for (const target of local?.services.keys() ?? [])
    for (const { address, node } of containersElsewhere(firewall, target))
      if (blockedNodes.includes(node)) blockedByAddress.set(address, { target, node });

  return recentCalls.flatMap(({ caller: callerAddress, target: targetAddress }) => {
    const callee = blockedByAddress.get(targetAddress);
    const source = callee && networkAt(lastNetworks, callerAddress)?.service;
    return callee && source !== undefined ? [{ source, ...callee }] : [];
  });
}
