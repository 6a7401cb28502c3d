// Decides which machine `node replace` removes, and whether it may.
// Guarantees: refuses a machine with any sign of life, and a new member that the control plane would not accept.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Labels, Node } from '#model/core/generated.ts';
import { isHealthy, type Member, planRemove } from './control-plane.ts';

/** What a dead machine was in the cluster, and what its successor becomes. */
export interface DeadMachine {
  nodeId: string;
  ip: string;
  roles: string[];
  labels: Labels;
  /** Whether it was in the control plane. */
  isMember: boolean;
}

/** Returns the machine with this node id or address. A member may have lost its node: it is then named by its address. */
function findMachine(name: string, nodes: readonly Node[], members: readonly Member[]): DeadMachine | undefined {
  // A node can state any address, so only a verified one connects it with a member.
  const isVerified = (node: Node): boolean => node.joined_from === undefined;
  const hasMember = (ip: string): boolean => members.some((member) => member.ip === ip);

  const node =
    nodes.find((node) => node.node_id === name) ?? nodes.find((node) => node.ip === name && isVerified(node));
  if (node) {
    const { node_id: nodeId, ip, roles = [], labels = {} } = node;
    return { nodeId, ip, roles, labels, isMember: isVerified(node) && hasMember(ip) };
  }

  if (!hasMember(name)) return undefined;
  return { nodeId: `node-${name.replaceAll(/\W/g, '-')}`, ip: name, roles: [], labels: {}, isMember: true };
}

/** An unfinished replacement, as the command saves it. */
export interface Progress {
  dead: DeadMachine;
  /** From then on, the node id and the address may belong to the new machine. */
  isRemoved: boolean;
}

export interface Replacement {
  machine: DeadMachine;
  /** `removed`: no machine has the node id now. `joined`: another machine has got it since the removal. */
  stage: 'present' | 'removed' | 'joined';
}

/**
 * Returns the machine with this node id or address, and how far its replacement has come; undefined if it is unknown.
 * `unfinished` has the saved progress of interrupted runs, which still knows a machine that was removed already.
 */
export function findReplacement(
  name: string,
  nodes: readonly Node[],
  members: readonly Member[],
  unfinished: readonly Progress[],
): Replacement | undefined {
  const inCluster = findMachine(name, nodes, members);
  const saved = unfinished.find(
    ({ dead }) => dead.nodeId === (inCluster?.nodeId ?? name) || (!inCluster && dead.ip === name),
  );
  if (!saved) return inCluster && { machine: inCluster, stage: 'present' };

  const current = inCluster ?? findMachine(saved.dead.nodeId, nodes, members);
  if (!current) return { machine: saved.dead, stage: saved.isRemoved ? 'removed' : 'present' };

  // The old machine may have left etcd already, or the new one may not have joined it yet.
  const machine = { ...current, isMember: current.isMember || saved.dead.isMember };
  return { machine, stage: saved.isRemoved ? 'joined' : 'present' };
}

/** What still responds on a machine. */
export interface SignsOfLife {
  agent: boolean;
  controller: boolean;
}

/** Names the daemons of a machine that the store shows as alive. */
export function listResponding(
  { ip, isMember }: DeadMachine,
  signs: SignsOfLife,
  members: readonly Member[],
): string[] {
  // A member without a vote is not asked for its state.
  const etcdResponds = members.some(
    (member) => member.ip === ip && (isHealthy(member) || member.state === 'no_quorum'),
  );
  return [
    signs.agent && 'its agent',
    isMember && signs.controller && 'its controller',
    isMember && etcdResponds && 'its member of the store',
  ].filter((part) => part !== false);
}

/** Throws `conflict` if anything on the machine responds. */
export function refuseAlive({ ip, isMember, nodeId }: DeadMachine, responding: readonly string[]): void {
  if (responding.length === 0) return;

  const leaveControlPlane = isMember ? advise`${commandFor('removeControlPlane', { machine: ip })}; then: ` : '';
  throw new PhotonError('conflict', `the machine is alive. Still responding: ${responding.join(', ')}`, {
    where: `node/${nodeId}`,
    next: advise`Nothing was changed. If it is broken, turn it off, and retry after a minute. To remove a working machine: ${leaveControlPlane}${commandFor('leaveNode', { node: nodeId })}`,
  });
}

/**
 * Throws `invalid_argument` unless replacing the member at `ip` gives a control plane of three or five healthy members.
 */
export function checkSuccessor(members: readonly Member[], ip: string): void {
  const staying = planRemove(members, ip);
  const size = staying.length + 1;
  if (staying.every(isHealthy) && (size === 3 || size === 5)) return;

  throw new PhotonError(
    'invalid_argument',
    'one new machine would not give the control plane three or five healthy members',
    {
      next: advise`Nothing was changed. First only remove each dead machine: ${commandFor('replaceNode', { node: ip })}. Then add new ones: docs/guides/control-plane.md`,
    },
  );
}
