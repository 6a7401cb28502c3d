// node replace: removes a dead machine from the control plane and the cluster, and adds a new one in its roles.
// Guarantees: changes nothing before the first checks of both machines. Saves the roles in the user's state directory
// before it deletes their records, so that the same command continues after an interruption.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Node } from '#model/core/generated.ts';
import { etcdPaths } from '#model/install/installation.ts';
import { defaultConfigFile } from '#model/nodes/node-files.ts';
import { readClaimedNode } from '#ops/certificates/join-target.ts';
import { deleteNode, type NodeDeleted } from '#ops/nodes/delete.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import { type Member, requireQuorum, toleranceOf } from '#plan/install/control-plane.ts';
import {
  checkSuccessor,
  type DeadMachine,
  findReplacement,
  listResponding,
  type Progress,
  refuseAlive,
  type Replacement,
} from '#plan/install/replace.ts';
import { diskFiles } from '#platform/system/files.ts';
import { stateDirectory } from '#platform/user-directories.ts';
import { listMembers } from '#store/etcd/members.ts';
import type { InstallContext } from '#install/context.ts';
import { addNodes } from '#install/installer/add-nodes.ts';
import { insist } from '#install/machine/admin.ts';
import { type Destinations, openNodeShell, verifiedNodes } from '#install/ssh/destinations.ts';
import { addMembers, checkEtcdFile, checkRemoval, controllerHosts, removeDeadMember } from './change.ts';
import { Machines } from './machines.ts';

type Context = InstallContext & Destinations;

export interface ReplaceOptions {
  sshUser?: string;
  /** A program on this machine. */
  etcd?: string;
  /** Packages, for a machine of another architecture. */
  release?: string[];
  yes: boolean;
}

export interface Replaced {
  node_id: string;
  /** Whether the dead machine was in the control plane. */
  was_member: boolean;
  /** Absent if the node was deleted before this run. */
  deleted: NodeDeleted | undefined;
  /** The slots whose data was on the dead machine. */
  lost_data: string[];
  store: 'embedded' | 'etcd';
  /** How many members the store may lose now. */
  tolerated_losses: number;
}

/**
 * Removes the dead machine with this node id or address. With `host`, that machine gets its node id, roles and labels,
 * and its place in the control plane.
 */
export async function replaceNode(
  context: Context,
  name: string,
  host: string | undefined,
  options: ReplaceOptions,
): Promise<Replaced> {
  checkEtcdFile(options.etcd);
  const members = await listMembers(context.connection);
  requireQuorum(members);
  const { machine, stage } = await readReplacement(context, name, members);
  const { isMember, labels, nodeId, roles } = machine;

  // `stage` is how far an earlier, interrupted run has come.
  const responding = stage === 'removed' ? [] : await probe(context, machine, members, options.sshUser);
  // If the new machine of an earlier run has died too, it is replaced in turn.
  const hasSuccessor = stage === 'joined' && host !== undefined && responding.length > 0;
  const needsRemoval = stage !== 'removed' && !hasSuccessor;
  if (needsRemoval) refuseAlive(machine, responding);
  if (needsRemoval && isMember && host !== undefined) checkSuccessor(members, machine.ip);
  const lostData = await slotsOn(context, nodeId);

  let deleted: NodeDeleted | undefined;
  const remove = async (): Promise<void> => {
    if (needsRemoval) deleted = await removeDead(context, machine, options.sshUser);
  };
  if (host === undefined) await remove();
  else {
    const asSuccessor = { ...options, env: context.env, node: nodeId, roles, labels, replace: needsRemoval };
    // The dead machine is removed only once the new one has passed the first checks.
    const [added] = await addNodes(context, [host], asSuccessor, remove);
    if (!added?.added) throw unfinished(`could not add ${host}`);
    await awaitVerifiedAddress(context, nodeId);
    if (isMember) await joinControlPlane(context, nodeId, options);
  }

  const membersNow = await listMembers(context.connection);
  await diskFiles.remove(progressFile(context, nodeId));
  return {
    node_id: nodeId,
    was_member: isMember,
    deleted,
    lost_data: lostData,
    store: membersNow.some(({ isEmbedded }) => isEmbedded) ? 'embedded' : 'etcd',
    tolerated_losses: toleranceOf(membersNow),
  };
}

/** Removes the machine from the control plane, deletes its node, and saves that progress. */
async function removeDead(
  context: Context,
  dead: DeadMachine,
  sshUser: string | undefined,
): Promise<NodeDeleted | undefined> {
  const { ip, isMember, nodeId } = dead;
  const save = (progress: Progress): Promise<void> =>
    diskFiles.write(progressFile(context, nodeId), JSON.stringify(progress), 0o600);

  const machines = new Machines(context, sshUser);
  try {
    const members = await listMembers(context.connection);
    const removal = isMember && (await checkRemoval(machines, members, ip));
    // The machine may have returned while the command waited for the user's answer to a question.
    refuseAlive(dead, await readResponding(context, dead, members));
    await save({ dead, isRemoved: false });
    if (removal) await removeDeadMember(context, machines, removal);
  } finally {
    await machines.close();
  }

  const node = await readRecord(context, 'node', [nodeId]);
  const deleted = node && (await deleteNode(context, { node: nodeId, force: true }));
  await save({ dead, isRemoved: true });
  return deleted;
}

const progressDirectory = ({ clusterId, env }: Context): string => join(stateDirectory(env), `replace-${clusterId}`);
const progressFile = (context: Context, nodeId: string): string => join(progressDirectory(context), `${nodeId}.json`);

/** Returns the machine with this node id or address, and the stage of its replacement. Throws `not_found`. */
async function readReplacement(context: Context, name: string, members: readonly Member[]): Promise<Replacement> {
  const directory = progressDirectory(context);
  const saved: Progress[] = [];
  for (const file of await diskFiles.list(directory)) {
    const text = file.endsWith('.json') && (await diskFiles.read(join(directory, file)));
    if (text) saved.push(JSON.parse(text) as Progress);
  }

  const replacement = findReplacement(name, await readRecords(context, 'node'), members, saved);
  if (replacement) return replacement;
  throw new PhotonError('not_found', `${name} is neither a node nor a member of the control plane`, {
    next: `See ${commandLine('listNodes')}`,
  });
}

/** Names the daemons of a machine that the store shows as alive. */
async function readResponding(context: Context, machine: DeadMachine, members: readonly Member[]): Promise<string[]> {
  const agent = (await readClaimedNode(context, machine.nodeId)).alive;
  const controller = (await controllerHosts(context)).includes(machine.ip);
  return listResponding(machine, { agent, controller }, members);
}

/** Names what responds on a machine: its daemons, or else its SSH server. */
async function probe(
  context: Context,
  machine: DeadMachine,
  members: readonly Member[],
  sshUser: string | undefined,
): Promise<string[]> {
  const daemons = await readResponding(context, machine, members);
  if (daemons.length > 0) return daemons;

  // Last, because it waits for a timeout.
  const { ip, nodeId } = machine;
  context.terminal.err(`checking that ${ip} does not respond\n`);
  const node = (await readRecord(context, 'node', [nodeId])) ?? { node_id: nodeId, ip };
  return (await respondsOverSsh(context, node, sshUser)) ? ['its SSH server'] : [];
}

/**
 * Checks whether the machine of a node responds over SSH. A reinstalled machine does not count: it may have the same
 * address and machine id, but has no agent.
 */
async function respondsOverSsh(context: Context, node: Node, sshUser: string | undefined): Promise<boolean> {
  const shell = await openNodeShell(context, node, sshUser).catch(() => undefined);
  context.signal.throwIfAborted();
  if (!shell) return false;

  try {
    return (await shell.run(`[ ! -e ${defaultConfigFile} ] || echo installed`)).includes('installed');
  } finally {
    await shell.close();
  }
}

async function slotsOn(context: Context, nodeId: string): Promise<string[]> {
  const volumes = await readRecords(context, 'volume');
  return volumes.filter((volume) => volume.node_id === nodeId).map(({ service, slot }) => `${service}/${slot}`);
}

/** Waits until a controller has verified the node's address. Until then, it gets no instances, and is no member. */
async function awaitVerifiedAddress(context: Context, nodeId: string): Promise<void> {
  await insist(context.signal, `a controller to verify the address of node/${nodeId}`, async () =>
    (await verifiedNodes(context)).find((node) => node.node_id === nodeId),
  );
}

async function joinControlPlane(context: Context, nodeId: string, options: ReplaceOptions): Promise<void> {
  // The members need the same version, so the program of this member fits.
  const etcd = options.etcd ?? (existsSync(etcdPaths.program) ? etcdPaths.program : undefined);
  const controlPlane = await addMembers(context, [nodeId], { ...options, ...(etcd !== undefined && { etcd }) });
  if (!controlPlane) throw unfinished(`node/${nodeId} has joined the cluster, but cannot join the control plane yet`);
}

/** Returns the error after a step that has printed its own cause. */
function unfinished(message: string): PhotonError {
  return new PhotonError('process_failed', `the dead machine is removed; ${message}`, {
    next: 'Fix the cause above, then run the same command again',
  });
}
