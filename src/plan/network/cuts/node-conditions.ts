// Finds the other nodes that the calls of this node do not reach, through the sidecars or in the kernel. Pure.
// Guarantees: each named call was made, and its way was then tried several times without success.
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { callText } from '#model/network/failing-calls.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { containersElsewhere } from '#plan/network/firewall/containers.ts';
import { networkAt } from '#plan/network/firewall/local-connections.ts';

type Seen = Pick<NodeSnapshot, 'firewall'> & { mesh: Pick<NodeSnapshot['mesh'], 'served'> };

interface FailingCall {
  source: string;
  target: string;
  node: string;
}

/** A node has room for 64 conditions, and each for 64 texts. */
const maxNodes = 16;
const maxCalls = 64;

/** Returns one reason for each node that calls do not reach. */
export function unreachableNodes(snapshot: Seen): Reason<'node_unreachable'>[] {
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

/** Returns the calls that still take a blocked path: names lead to the sidecars then, but addresses do not. */
function failingInKernel({ firewall }: Seen): FailingCall[] {
  if (!firewall?.recentCalls) return [];
  const { blockedNodes = [], lastNetworks = [], local, recentCalls } = firewall;
  const blocked = new Map<string, Omit<FailingCall, 'source'>>();
  for (const target of local?.services.keys() ?? [])
    for (const { address, node } of containersElsewhere(firewall, target))
      if (blockedNodes.includes(node)) blocked.set(address, { target, node });

  return recentCalls.flatMap(({ caller, target }) => {
    const called = blocked.get(target);
    const source = called && networkAt(lastNetworks, caller)?.service;
    return called && source !== undefined ? [{ source, ...called }] : [];
  });
}
