// Decisions after a restore from a backup, while the cluster is frozen. Pure.
// Guarantees: the cluster continues by itself only if that stops no app, and starts none without its data.
import type { Assignment, ClusterMeta, Node, Volume } from '#model/core/generated.ts';
import { nodeIdOf } from '#plan/nodes/join-admission.ts';

export type Restore = NonNullable<ClusterMeta['restore']>;
export type Workload = Pick<Assignment, 'service' | 'instance_id' | 'revision'>;

/** The restored records. */
export interface Restored {
  nodes: readonly Node[];
  assignments: readonly Assignment[];
  volumes: readonly Volume[];
}

/** What a machine says about itself. It may lie, but only keeps the cluster frozen by that, or loses its own apps. */
export interface NodeState {
  node_id: string;
  workloads: Workload[];
}

/**
 * Returns the node record that the machine which restores a cluster takes over, if any: the one with its machine id,
 * else the one with its verified address, else the backup's writer (`writerId`) if the host name matches. A host name
 * matches no other node, as those may still be running.
 */
export function nodeToTakeOver(
  nodes: readonly Node[],
  { hostname, ip, machineId }: { hostname: string; ip: string; machineId: string },
  writerId: string | undefined,
): Node | undefined {
  return (
    nodes.find((node) => node.machine_id === machineId) ??
    nodes.find((node) => node.ip === ip && (node.joined_from ?? ip) === ip) ??
    nodes.find(({ node_id: id }) => id === writerId && id === nodeIdOf(hostname))
  );
}

/**
 * Returns the id of the node whose volumes are lost after a restore: the node that was taken over, if it was another
 * machine before, and otherwise the node that wrote the backup. With etcd, those two may differ.
 */
export function lostNodeId(
  takenOverNode: Node | undefined,
  machineId: string,
  writerId: string | undefined,
): string | undefined {
  return takenOverNode && takenOverNode.machine_id !== machineId ? takenOverNode.node_id : writerId;
}

/** Returns the node's record with a new address. */
export function nodeAtAddress(node: Node, ip: string): Node {
  return { ...node, ip, ...(node.app_addr === node.ip && { app_addr: ip }) };
}

/**
 * Returns the record of a node after a machine has taken it over. A machine that is to serve no routes loses that role.
 */
export function takenOver(
  node: Node,
  { ip, isIngress, machineId }: { ip: string; isIngress: boolean; machineId: string },
): Node {
  const roles = isIngress ? undefined : node.roles?.filter((role) => role !== 'ingress');
  return { ...nodeAtAddress(node, ip), machine_id: machineId, ...(roles && { roles }) };
}

/**
 * Returns the workloads that a node runs, but that the restored assignments do not have running there at that revision,
 * each as `SERVICE/INSTANCE`. They stop if the restore is confirmed.
 */
export function unknownWorkloads(
  { assignments }: Pick<Restored, 'assignments'>,
  { node_id: nodeId, workloads }: NodeState,
): string[] {
  const keyOf = ({ instance_id: id, revision, service }: Workload): string => `${service}/${id} ${revision}`;
  const known = new Set(
    assignments.filter(({ desired, node_id: id }) => id === nodeId && desired === 'running').map(keyOf),
  );
  return workloads
    .filter((workload) => !known.has(keyOf(workload)))
    .map(({ instance_id: id, service }) => `${service}/${id}`);
}

/**
 * Lists the risks for which a user must confirm the restore; empty if there are none. `states`: of the machines that
 * were reached.
 */
export function restoreRisks(restored: Restored, { node_id: lostId }: Restore, states: readonly NodeState[]): string[] {
  const restoredIds = restored.nodes.map(({ node_id: id }) => id);
  const lostData = restored.volumes
    .filter(({ node_id: id }) => id === lostId)
    .map(({ service, slot }) => `${service}/${slot}`);
  const uncheckedIds = restoredIds.filter((id) => id !== lostId && !states.some((state) => state.node_id === id));
  return [
    ...states.flatMap((state) => {
      const unknown = unknownWorkloads(restored, state);
      return [
        ...(restoredIds.includes(state.node_id)
          ? []
          : [`node/${state.node_id} has joined after the backup, and needs its record again`]),
        ...(unknown.length === 0
          ? []
          : [`node/${state.node_id} runs instances that the backup does not know: ${unknown.join(', ')}`]),
      ];
    }),
    ...uncheckedIds.map((id) => `node/${id} was not checked`),
    ...(lostData.length === 0
      ? []
      : [`the volumes that ${lostData.join(', ')} had on node/${lostId} are not restored yet`]),
  ];
}

/**
 * Parses the node state in the last line of a machine's output; undefined if it is invalid. Its names are safe to
 * print.
 */
export function readNodeState(output: string): NodeState | undefined {
  const isName = (name: unknown): boolean => typeof name === 'string' && /^[\w.-]{1,253}$/.test(name);
  try {
    const state = JSON.parse(output.trim().split('\n').at(-1) ?? '') as NodeState;
    return isName(state.node_id) &&
      state.workloads.every((workload) => isName(workload.service) && isName(workload.instance_id))
      ? state
      : undefined;
  } catch {
    return undefined;
  }
}
