// Finds the other nodes that the calls of this node do not reach, through the sidecars or in the kernel. Pure.
// Guarantees: each named call was made, and its way was then tried several times without success.
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { callText } from '#model/network/failing-calls.ts';
import { isInRange } from '#model/network/wireguard.ts';
import type { ContainerRanges } from '#plan/core/node/network-view.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { containersElsewhere } from '#plan/network/firewall/containers.ts';
import { type AddressPair, networkAt } from '#plan/network/firewall/local-connections.ts';

type CallsSnapshot = Pick<NodeSnapshot, 'firewall'> & { mesh: Pick<NodeSnapshot['mesh'], 'served'> };

interface FailingCall {
  source: string;
  target: string;
  node: string;
  /** Only its large packets get lost. */
  isLossy?: boolean;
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
  const failing: FailingCall[] = [...sidecarCalls, ...hangingInPlaintext(snapshot), ...failingInKernel(snapshot)];
  const byNode = Map.groupBy(failing, ({ node }) => node);
  return [...byNode]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .slice(0, maxNodes)
    .map(([peer, calls]) =>
      reasonOf('node_unreachable', {
        peer,
        calls: [...new Set(calls.map(callText))].sort().slice(0, maxCalls),
        ...(calls.some(({ isLossy }) => isLossy) && { cause: 'mtu' }),
      }),
    );
}

/** Returns the nodes whose containers these calls reach over WireGuard, sorted. */
export function calledNodes({ others }: ContainerRanges, calls: readonly AddressPair[]): string[] {
  const targets = [...new Set(calls.map(({ target }) => target))];
  const called = others.filter(({ isDirect, range }) => isDirect && targets.some((target) => isInRange(range, target)));
  return [...new Set(called.map(({ node }) => node))];
}

/** Returns the calls in plaintext through the sidecars to lossy nodes. With TLS, the handshake fails instead. */
function hangingInPlaintext({ firewall, mesh }: CallsSnapshot): FailingCall[] {
  return [...mesh.served].flatMap(([source, { plainCalls = [] }]) =>
    plainCalls
      .filter(({ node }) => firewall?.lossyNodes?.includes(node))
      .map(({ node, target }) => ({ source, target, node, isLossy: true })),
  );
}

/**
 * Returns the recent direct calls from containers here to containers on blocked nodes, which test packets do not reach.
 * Calls by name switch to the sidecars then, but calls to a container's IP address still take that path. The
 * calls to lossy nodes count too.
 */
function failingInKernel({ firewall }: CallsSnapshot): FailingCall[] {
  if (!firewall?.recentCalls) return [];
  const { blockedNodes = [], lastNetworks = [], local, lossyNodes = [], recentCalls } = firewall;
  const blockedByAddress = new Map<string, Omit<FailingCall, 'source'>>();
  for (const target of local?.services.keys() ?? [])
    for (const { address, node } of containersElsewhere(firewall, target))
      if (blockedNodes.includes(node)) blockedByAddress.set(address, { target, node });
      else if (lossyNodes.includes(node)) blockedByAddress.set(address, { target, node, isLossy: true });

  return recentCalls.flatMap(({ caller: callerAddress, target: targetAddress }) => {
    const callee = blockedByAddress.get(targetAddress);
    const source = callee && networkAt(lastNetworks, callerAddress)?.service;
    return callee && source !== undefined ? [{ source, ...callee }] : [];
  });
}
