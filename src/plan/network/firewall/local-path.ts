// Decides from test packets whether calls to the containers of a node stay in the kernel, or pass the sidecars (ADR
// 15). Pure.
// Guarantees: a single result changes no path.
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import { type NodeSnapshot, writtenRulesOf } from '#plan/core/node/snapshot.ts';
import type { FirewallView } from '#plan/core/node/network-view.ts';
import { containersElsewhere } from './containers.ts';
import { networkAt } from './local-connections.ts';

/** What the test packets to one node have shown so far. */
export interface PathState {
  /**
   * At first calls take the kernel path: one that began in a sidecar would have the address of a gateway for as long as
   * it lasts.
   */
  isBlocked: boolean;
  /** How many results in a row have contradicted that. */
  doubts: number;
  /**
   * Counts the failures. It selects the pair of containers, so that an app with a firewall of its own does not decide
   * for the node.
   */
  failures: number;
}

const resultsForChange = 3;
/** Less than the time between two passes of an idle agent. */
const probeEveryMs = 10_000;
const doubtEveryMs = 1000;

/**
 * Returns the state of the network path to a node after one more test packet. `isBlocked` flips only after
 * `resultsForChange` results in a row have contradicted it; `doubts` counts those.
 */
export function pathAfter(state: PathState, hasPassed: boolean): PathState {
  const failures = state.failures + (hasPassed ? 0 : 1);
  const confirmsState = hasPassed !== state.isBlocked;
  const isSettled = confirmsState || state.doubts + 1 >= resultsForChange;
  return isSettled ? { isBlocked: !hasPassed, doubts: 0, failures } : { ...state, doubts: state.doubts + 1, failures };
}

/** Returns the least time until the next test packet: shorter while recent results contradict the path's state. */
export function probePauseMs({ doubts }: PathState): number {
  return doubts > 0 ? doubtEveryMs : probeEveryMs;
}

/** A test packet from a running container of `source` to a container of `target`. */
export interface LocalProbe {
  source: string;
  target: string;
  pid: number;
  address: string;
}

/**
 * Chooses one test packet for each node, including this one: from a running container here to a container there that
 * the firewall lets it call. Nodes without such a pair are left out. Returns undefined unless the agent's rules are in
 * effect and Docker forwards between bridges.
 * Each increment of `rotationOf(node)` selects a caller from the next stack, and after all stacks other containers: an
 * app can drop its own packets, and must not decide for others. A target in the caller's stack is preferred.
 */
export function localProbesOf(
  snapshot: NodeSnapshot,
  localInstances: readonly LocalInstance[],
  rotationOf: (node: string) => number,
): Map<string, LocalProbe> | undefined {
  const { firewall } = snapshot;
  if (!firewall?.local || !firewall.view.known) return undefined;
  const { forwarding, table } = firewall.view.value;
  const callsByBridge =
    table === 'current' && forwarding === 'open' ? writtenRulesOf(snapshot)?.localCalls?.bridges : undefined;
  if (!callsByBridge) return undefined;

  const running = localInstances.flatMap(({ assignment: { service, stack }, memory: { address = '' }, unit }) => {
    const pid = unit.known && unit.value?.state === 'running' ? unit.value.pid : undefined;
    const bridge = networkAt(firewall.lastNetworks ?? [], address)?.bridge;
    return pid === undefined || bridge === undefined ? [] : [{ service, stack, pid, bridge, address }];
  });
  const localTargets = running.map(({ address, bridge, service }) => {
    return {
      node: snapshot.nodeId,
      service,
      address,
      allows: (from: string) => callsByBridge[bridge]?.callers.includes(from),
    };
  });
  const remoteTargets = [...firewall.local.services].flatMap(([service, { instances }]) =>
    containersElsewhere(firewall, service)
      .filter(({ id }) => instances.some((instance) => instance.id === id && instance.phase === 'ready'))
      .map(({ address, node }) => ({
        node,
        service,
        address,
        allows: (from: string) => callsByBridge[from]?.remoteTargets.includes(address),
      })),
  );

  const probes = new Map<string, LocalProbe>();
  for (const [node, targets] of Map.groupBy([...localTargets, ...remoteTargets], (target) => target.node)) {
    const callers = running.filter(({ bridge }) => targets.some(({ allows }) => allows(bridge)));
    const callersByStack = [...Map.groupBy(callers, ({ service, stack }) => stack ?? service).values()];
    const round = Math.floor(rotationOf(node) / callersByStack.length);
    const [stackCallers = []] = rotated(callersByStack, rotationOf(node));
    const [source] = rotated(stackCallers, round);
    const allowed = rotated(targets, round).filter(({ allows }) => source && allows(source.bridge));
    const target = allowed.find(({ service }) => service.startsWith(`${source?.stack}-`)) ?? allowed[0];
    if (source && target)
      probes.set(node, { source: source.service, target: target.service, pid: source.pid, address: target.address });
  }
  return probes;
}

const rotated = <T>(all: readonly T[], by: number): T[] => [
  ...all.slice(by % all.length),
  ...all.slice(0, by % all.length),
];

/**
 * Corrects the firewall's view for a Docker with the nftables backend, where Docker's iptables chains are only
 * leftovers: ignores what they showed, and counts forwarding between bridges as open if the machine can forward at all.
 */
export function withoutDockerChains({
  isDockerFlushed: _flushed,
  forwarding: _forwarding,
  ...view
}: FirewallView): FirewallView {
  return view.cannotForward ? view : { ...view, forwarding: 'open' };
}

/** Returns why calls of this node's containers pass the sidecars, although its policy allows the kernel path. */
export function localCallsProblem({
  nodeId,
  firewall,
  policy,
}: NodeSnapshot): Extract<Reason, { code: 'local_calls_off' | 'remote_calls_off' }> | undefined {
  if (!firewall?.view.known || policy.local_calls === false) return undefined;
  const { blockedNodes = [], hasNftablesBackend, lastNetworks = [], view } = firewall;
  const hasSeveralBridges = lastNetworks.filter(({ bridge }) => bridge !== undefined).length > 1;
  if (hasSeveralBridges && view.value.cannotForward) return reasonOf('local_calls_off', { cause: 'unsupported' });
  if (blockedNodes.includes(nodeId))
    return reasonOf('local_calls_off', { cause: hasNftablesBackend ? 'nftables' : 'dropped' });
  return blockedNodes.length === 0 ? undefined : reasonOf('remote_calls_off', { nodes: blockedNodes });
}
