// Says where the floating address is, from what the nodes report. keepalived decides that (ADR 31). Pure.
// Guarantees: a node counts only while its agent lives. A node whose agent is absent may still hold the address.
import type { ClusterMeta, Node } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { floatingAddressOf } from '#model/ingress/floating-address.ts';
import { intentOf } from '#model/nodes/defaults.ts';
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
const timeOf = (text = ''): number => parseTimestamp(text) ?? 0;

/** Returns the state of the floating address; undefined if the cluster has none. `alive`: the ids of the nodes whose agent lives. */
export function floatingStateOf(meta: ClusterMeta | undefined, nodes: readonly Node[], alive: Alive): FloatingState | undefined {
  const address = floatingAddressOf(meta);
  if (address === undefined) return undefined;
  const living = nodes.filter(({ floating, node_id: id }) => floating?.address === address && alive.has(id));
  const { holding = [], standby = [] } = Object.groupBy(living, ({ floating }) => floating?.state ?? 'waiting');
  const takenAtMs = Math.max(...holding.map(({ floating }) => timeOf(floating?.since)));
  // The report of a dead holder stays until its lease ends. It counts only if the node has repeated it since the last takeover.
  const holders = holding.filter(({ floating, last_heartbeat: at }) => Math.max(timeOf(at), timeOf(floating?.since)) >= takenAtMs);
  return { address, holders: idsOf(holders), standbys: idsOf(standby) };
}

/** Returns why the address has no holder or several; undefined if it has one, or may have one whose agent is absent. */
export function floatingProblemOf({ address, holders, standbys }: FloatingState, nodes: readonly Node[], alive: Alive): Reason | undefined {
  if (holders.length > 1) return reasonOf('floating_split', { address, nodes: holders });
  const reporting = nodes.filter(({ floating }) => floating?.address === address);
  const mayHold = reporting.some(({ floating, node_id: id }) => !alive.has(id) && floating?.state !== 'outside');
  // A standby takes the address unless another node has it.
  if (holders.length === 1 || (standbys.length > 0 && mayHold)) return undefined;
  const isOutside = reporting.length > 0 && reporting.every(({ floating }) => floating?.state === 'outside');
  return reasonOf(isOutside ? 'floating_outside' : 'floating_unheld', { address });
}

/** Describes the state in a sentence. */
export function describeFloating({ address, holders, standbys }: FloatingState): string {
  const held = holders.length > 0 ? `is held by ${holders.join(' and ')}` : 'has no known holder';
  return `${address} ${held}; ${standbys.length > 0 ? standbys.join(', ') : 'no other node'} can take over`;
}

/** Checks whether the drain of a node must wait until another node holds the address. It does not if no other node can. */
export function awaitsFloatingAddress({ liveness, meta, nodes: entries }: ClusterTables, { floating, node_id: id }: Node): boolean {
  if (floating?.state !== 'holding' && floating?.state !== 'standby') return false;
  const nodes = [...entries.values()].map(({ record }) => record);
  const state = floatingStateOf(meta?.record, nodes, liveness);
  if (!state || !liveness.has(id)) return false;
  const others = nodes.filter((node) => node.node_id !== id && node.floating?.address === state.address);
  const hasMoved = !state.holders.includes(id) && others.some((node) => node.floating?.state === 'holding');
  const able = new Set([...state.holders, ...state.standbys]);
  return !hasMoved && others.some((node) => able.has(node.node_id) && intentOf(node) !== 'draining');
}
