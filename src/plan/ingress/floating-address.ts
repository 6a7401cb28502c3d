// Says where the floating address is, from what the nodes report. keepalived decides that (ADR 35). Pure.
// Guarantees: a node counts only while its agent lives. A node whose agent is absent may still hold the address.
import { adviceFields, commandFor, type WithActions } from '#model/core/advice.ts';
import type { ClusterMeta, Node } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { type Reason, reasonOf, sentenceOf } from '#model/explain/reasons.ts';
import { floatingAddressOf } from '#model/ingress/floating-address.ts';
import { ingressRole, routeProblems } from '#model/ingress/routes.ts';
import { intentOf, timingsOf } from '#model/nodes/defaults.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';

/** The floating address, and the nodes that serve it. */
export interface FloatingState {
  address: string;
  /** The nodes that hold it: one, unless something is wrong. */
  holders: string[];
  /** The nodes that can take it over. */
  standbys: string[];
}

type Alive = Pick<ReadonlySet<string>, 'has'>;

const idsOf = (nodes: readonly Node[]): string[] => nodes.map(({ node_id: id }) => id).sort();
const takenAtMs = ({ floating }: Node): number => parseTimestamp(floating?.since ?? '') ?? 0;

/** Checks whether a node reports a fault for which its keepalived lowers its priority below that of a draining node. */
const givesWay = ({ conditions = [] }: Node): boolean =>
  conditions.some(
    ({ reason, type }) =>
      ['floating_command_failed', 'sidecar_down'].includes(type) ||
      (type === 'sidecar_problem' && reason === 'port_taken'),
  );

/**
 * Returns the state of the floating address; undefined if the cluster has none. `alive`: the ids of the nodes whose
 * agent lives.
 */
export function floatingStateOf(
  meta: ClusterMeta | undefined,
  nodes: readonly Node[],
  alive: Alive,
  nowMs: number,
): FloatingState | undefined {
  const address = floatingAddressOf(meta);
  if (address === undefined) return undefined;
  const living = nodes.filter(({ floating, node_id: id }) => floating?.address === address && alive.has(id));
  const { holding = [], standby = [] } = Object.groupBy(living, ({ floating }) => floating?.state ?? 'waiting');
  const lastTakenMs = Math.max(...holding.map(takenAtMs));
  // Within two leases of a failover only the latest holder counts: the report of a dead one stays until its lease ends,
  // and an election in the store renews all leases.
  const leaseMs = 1000 * timingsOf(meta).lease_s;
  const wasJustTaken = Math.abs(nowMs - lastTakenMs) < 2 * leaseMs;
  const holders = idsOf(holding.filter((node) => !wasJustTaken || takenAtMs(node) === lastTakenMs));
  return { address, holders, standbys: idsOf(standby.filter((node) => !givesWay(node))) };
}

/** Returns the node whose own address this is. While there is one, no node takes it. */
export function ownerOfAddress(address: string, nodes: readonly Node[]): string | undefined {
  return nodes.find(({ ip, joined_from: caller }) => ip === address && caller === undefined)?.node_id;
}

/** Returns why the address has no holder or several; undefined if it has one, or may have one whose agent is absent. */
export function floatingProblemOf(
  { address, holders, standbys }: FloatingState,
  nodes: readonly Node[],
  alive: Alive,
): Reason | undefined {
  const owner = ownerOfAddress(address, nodes);
  if (owner !== undefined) return reasonOf('floating_of_node', { address, node: owner });
  if (holders.length > 0)
    return holders.length > 1 ? reasonOf('floating_split', { address, nodes: holders }) : undefined;
  // The report of an absent agent is outdated, except that its node is `outside` the address's subnet.
  const states = nodes.flatMap(({ floating, node_id: id }) =>
    floating?.address !== address ? [] : alive.has(id) || floating.state === 'outside' ? floating.state : 'unknown',
  );
  // A standby would take the address unless another node had it.
  if (standbys.length > 0 && states.includes('unknown') && !states.includes('moving')) return undefined;
  return reasonOf(
    states.length > 0 && states.every((state) => state === 'outside') ? 'floating_outside' : 'floating_unheld',
    { address },
  );
}

/** Describes the state in a sentence. */
export function describeFloating({ address, holders, standbys }: FloatingState): string {
  const held = holders.length > 0 ? `is held by ${holders.join(' and ')}` : 'has no known holder';
  return `${address} ${held}; ${standbys.length > 0 ? standbys.join(', ') : 'no other node'} can take over`;
}

/**
 * Returns how far the nodes are with a new address. It is done once one holds it, and each other one that takes part
 * can take over.
 */
export function floatingProgressOf(
  { liveness, meta, nodes }: ClusterTables,
  nowMs: number,
): { state: 'waiting' | 'done' | 'failed'; text: string; advice?: string } & WithActions {
  const all = [...nodes.values()].map(({ record }) => record);
  const state = floatingStateOf(meta?.record, all, liveness, nowMs);
  if (!state) return { state: 'failed', text: "the cluster's record no longer has it" };
  const { address, holders, standbys } = state;
  const ingress = all.filter(
    (node) => node.roles?.includes(ingressRole) && node.joined_from === undefined && liveness.has(node.node_id),
  );
  // Neither holder nor standby yet, although the address is in their subnet.
  const pendingNodes = ingress.filter(
    ({ floating, node_id: id }) =>
      ![...holders, ...standbys].includes(id) && !(floating?.address === address && floating.state === 'outside'),
  );
  const problem = floatingProblemOf(state, all, liveness);
  // Each node begins as a standby.
  const isElecting = problem?.code === 'floating_unheld' && standbys.length > 0;
  if (problem && !isElecting && (pendingNodes.length === 0 || problem.code === 'floating_of_node'))
    return { state: 'failed', text: sentenceOf(problem), ...adviceFields(adviceOn(problem.code)) };
  for (const { conditions = [], node_id: node } of pendingNodes) {
    const fault = conditions.find(({ reason, type }) => type.startsWith('floating_') || routeProblems.has(reason));
    if (fault)
      return { state: 'waiting', text: `${node}: ${fault.message}`, ...adviceFields(adviceOn(fault.reason, { node })) };
  }
  if (pendingNodes.length === 0 && holders.length === 1) return { state: 'done', text: describeFloating(state) };
  const holding = idsOf(
    ingress.filter(({ floating }) => floating?.address === address && floating.state === 'holding'),
  );
  if (holding.length > 1)
    return {
      state: 'waiting',
      text: `waiting until only one of ${holding.join(', ')} holds it`,
      ...adviceFields(adviceOn('floating_split')),
    };
  const text = `waiting for ${idsOf(pendingNodes).join(', ') || 'a holder'}`;
  return {
    state: 'waiting',
    text,
    ...adviceFields(commandFor('explainSubject', { subject: `node/${idsOf(pendingNodes)[0] ?? 'NODE'}` })),
  };
}

/**
 * Returns a warning for a change of the cluster's record after which each ingress node may be able to pose as the
 * dashboard.
 */
export function dashboardWarningOf(
  before: ClusterMeta | undefined,
  { dashboard_host: host, floating_address: address }: ClusterMeta,
): string | undefined {
  if (
    host === undefined ||
    address === undefined ||
    (host === before?.dashboard_host && address === before.floating_address)
  )
    return undefined;
  return `if ${host} points at ${address}, each ingress node can get the dashboard's certificate, and see sessions. Give the role ingress only to control-plane machines, or point that name at their own addresses`;
}

/** Checks whether keepalived runs on a node, and finds nothing wrong. */
export const mayHold = ({ floating }: Node): boolean =>
  ['holding', 'moving', 'standby'].includes(floating?.state ?? '');

/**
 * Checks whether the drain of a node must wait until another node holds the address. It does not if no other node can.
 */
export function awaitsFloatingAddress({ liveness, nodes }: ClusterTables, node: Node): boolean {
  if (!mayHold(node) || !liveness.has(node.node_id)) return false;
  const others = [...nodes.values()].flatMap(({ record }) =>
    record.node_id !== node.node_id && record.floating?.address === node.floating?.address ? record : [],
  );
  const hasMoved = node.floating?.state === 'standby' && others.some(({ floating }) => floating?.state === 'holding');
  return (
    !hasMoved &&
    others.some(
      (other) => mayHold(other) && !givesWay(other) && liveness.has(other.node_id) && intentOf(other) !== 'draining',
    )
  );
}
