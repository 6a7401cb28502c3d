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
 * Returns the node that the new first machine takes over: its own, else the node with its address, else the lost one if
 * it has its host name. `writerId`: the node that wrote the backup. Other nodes may be running, whatever their names.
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
 * Returns the node whose volumes are lost: the one taken over by another machine, else the backup's writer. With etcd
 * they may differ.
 */
export function lostNodeId(
  taken: Node | undefined,
  machineId: string,
  writerId: string | undefined,
): string | undefined {
  return taken && taken.machine_id !== machineId ? taken.node_id : writerId;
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

/** Returns the workloads that stop if the restore is confirmed, each as `SERVICE/INSTANCE`. */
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
  const ids = restored.nodes.map(({ node_id: id }) => id);
  const lostData = restored.volumes
    .filter(({ node_id: id }) => id === lostId)
    .map(({ service, slot }) => `${service}/${slot}`);
  const unseen = ids.filter((id) => id !== lostId && !states.some((state) => state.node_id === id));
  return [
    ...states.flatMap((state) => {
      const unknown = unknownWorkloads(restored, state);
      return [
        ...(ids.includes(state.node_id)
          ? []
          : [`node/${state.node_id} has joined after the backup, and needs its record again`]),
        ...(unknown.length === 0
          ? []
          : [`node/${state.node_id} runs instances that the backup does not know: ${unknown.join(', ')}`]),
      ];
    }),
    ...unseen.map((id) => `node/${id} was not checked`),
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
