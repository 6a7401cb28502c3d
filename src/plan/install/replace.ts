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
export function findMachine(name: string, nodes: readonly Node[], members: readonly Member[]): DeadMachine | undefined {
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

/** What still responds on a machine. */
export interface SignsOfLife {
  agent: boolean;
  controller: boolean;
  /** It responds over SSH, and still has its installation. */
  ssh: boolean;
}

/** Throws `conflict` if anything on the machine responds. */
export function refuseAlive(machine: DeadMachine, signs: SignsOfLife, members: readonly Member[]): void {
  const { ip, isMember, nodeId } = machine;
  // A member without a vote is not asked for its state.
  const etcdResponds = members.some(
    (member) => member.ip === ip && (isHealthy(member) || member.state === 'no_quorum'),
  );
  const responding = [
    signs.agent && 'its agent',
    isMember && signs.controller && 'its controller',
    isMember && etcdResponds && 'its member of the store',
    signs.ssh && 'its SSH server',
  ].filter((part) => part !== false);
  if (responding.length === 0) return;

  const leaveControlPlane = isMember ? advise`${commandFor('removeControlPlane', { machine: ip })}; then: ` : '';
  throw new PhotonError('conflict', `the machine is alive. Still responding: ${responding.join(', ')}`, {
    where: `node/${nodeId}`,
    next: advise`Nothing was changed. If it is broken, turn it off, and retry after a minute. To remove a working machine: ${leaveControlPlane}${commandFor('leaveNode', { node: nodeId })}`,
  });
}

/** Throws `invalid_argument` unless a new member can join once the member at `ip` is removed. */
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
