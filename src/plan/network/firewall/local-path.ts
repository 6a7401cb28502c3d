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

/** Returns the state of a path after one more test packet. */
export function pathAfter(state: PathState, hasPassed: boolean): PathState {
  const failures = state.failures + (hasPassed ? 0 : 1);
  const isSettled = hasPassed !== state.isBlocked || state.doubts + 1 >= resultsForChange;
  return isSettled ? { isBlocked: !hasPassed, doubts: 0, failures } : { ...state, doubts: state.doubts + 1, failures };
}

/** Returns the least time until the next test packet. */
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
 * Returns a test packet that the current table forwards, for each node that has one; undefined if the table is unknown.
 * The next turn of a node has another stack, or else other containers: an app can spoil its own packets, and must not
 * decide for others.
 */
export function localProbesOf(
  snapshot: NodeSnapshot,
  work: readonly LocalInstance[],
  turnOf: (node: string) => number,
): Map<string, LocalProbe> | undefined {
  const { firewall } = snapshot;
  if (!firewall?.local || !firewall.view.known) return undefined;
  const { forwarding, table } = firewall.view.value;
  const calls =
    table === 'current' && forwarding === 'open' ? writtenRulesOf(snapshot)?.localCalls?.bridges : undefined;
  if (!calls) return undefined;
  const running = work.flatMap(({ assignment: { service, stack }, memory: { address = '' }, unit }) => {
    const pid = unit.known && unit.value?.state === 'running' ? unit.value.pid : undefined;
    const bridge = networkAt(firewall.lastNetworks ?? [], address)?.bridge;
    return pid === undefined || bridge === undefined ? [] : [{ service, stack, pid, bridge, address }];
  });
  const here = running.map(({ address, bridge, service }) => {
    return { node: snapshot.nodeId, service, address, allows: (from: string) => calls[bridge]?.callers.includes(from) };
  });
  const elsewhere = [...firewall.local.services].flatMap(([service, { instances }]) =>
    containersElsewhere(firewall, service)
      .filter(({ id }) => instances.some((instance) => instance.id === id && instance.phase === 'ready'))
      .map(({ address, node }) => ({
        node,
        service,
        address,
        allows: (from: string) => calls[from]?.remoteTargets.includes(address),
      })),
  );
  const probes = new Map<string, LocalProbe>();
  for (const [node, targets] of Map.groupBy([...here, ...elsewhere], (target) => target.node)) {
    const callers = running.filter(({ bridge }) => targets.some(({ allows }) => allows(bridge)));
    const stacks = [...Map.groupBy(callers, ({ service, stack }) => stack ?? service).values()];
    const round = Math.floor(turnOf(node) / stacks.length);
    const [source] = rotated(rotated(stacks, turnOf(node))[0] ?? [], round);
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

/** Returns the view of a machine whose Docker has the backend nftables. Chains of iptables are leftovers there. */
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
  const hasPairs = lastNetworks.filter(({ bridge }) => bridge !== undefined).length > 1;
  if (hasPairs && view.value.cannotForward) return reasonOf('local_calls_off', { cause: 'unsupported' });
  if (blockedNodes.includes(nodeId))
    return reasonOf('local_calls_off', { cause: hasNftablesBackend ? 'nftables' : 'dropped' });
  return blockedNodes.length === 0 ? undefined : reasonOf('remote_calls_off', { nodes: blockedNodes });
}
