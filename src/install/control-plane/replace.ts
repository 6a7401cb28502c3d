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
import type { Member } from '#plan/install/control-plane.ts';
import { checkSuccessor, type DeadMachine, findMachine, refuseAlive } from '#plan/install/replace.ts';
import { diskFiles } from '#platform/system/files.ts';
import { stateDirectory } from '#platform/user-directories.ts';
import { listMembers } from '#store/etcd/members.ts';
import type { InstallContext } from '#install/context.ts';
import { addNodes } from '#install/installer/add-nodes.ts';
import { type Destinations, openNodeShell } from '#install/ssh/destinations.ts';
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
}

/** A replacement that has begun. */
interface Progress {
  dead: DeadMachine;
  host: string | undefined;
  /** From then on, the node id and the address may belong to the new machine. */
  isRemoved: boolean;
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
  const file = join(stateDirectory(context.env), `replace-${context.clusterId}`, `${name}.json`);
  const members = await listMembers(context.connection);
  const progress = await findProgress(context, { name, host, file }, members);
  const { dead, isRemoved } = progress;

  if (!isRemoved) await checkDead(context, dead, members, options.sshUser);
  if (!isRemoved && dead.isMember && host !== undefined) checkSuccessor(members, dead.ip);
  const lostData = await slotsOn(context, dead.nodeId);

  let deleted: NodeDeleted | undefined;
  const remove = async (): Promise<void> => {
    if (!isRemoved) deleted = await removeDead(context, progress, file, options.sshUser);
  };
  if (host === undefined) await remove();
  else {
    const { nodeId: node, roles, labels } = dead;
    const asSuccessor = { ...options, env: context.env, node, roles, labels, replace: !isRemoved };
    // The dead machine is removed only once the new one has passed the first checks.
    const [added] = await addNodes(context, [host], asSuccessor, remove);
    if (!added?.added) throw unfinished(`could not add ${host}`);
    if (dead.isMember) await joinControlPlane(context, node, options);
  }

  await diskFiles.remove(file);
  return { node_id: dead.nodeId, was_member: dead.isMember, deleted, lost_data: lostData };
}

/** Removes the machine from the control plane, deletes its node, and saves that progress in `file`. */
async function removeDead(
  context: Context,
  progress: Progress,
  file: string,
  sshUser: string | undefined,
): Promise<NodeDeleted | undefined> {
  const { ip, isMember, nodeId } = progress.dead;
  const save = (isRemoved: boolean): Promise<void> =>
    diskFiles.write(file, JSON.stringify({ ...progress, isRemoved }), 0o600);

  const machines = new Machines(context, sshUser);
  try {
    const removal = isMember && (await checkRemoval(machines, await listMembers(context.connection), ip));
    await save(false);
    if (removal) await removeDeadMember(context, machines, removal);
  } finally {
    await machines.close();
  }

  const node = await readRecord(context, 'node', [nodeId]);
  const deleted = node && (await deleteNode(context, { node: nodeId, force: true }));
  await save(true);
  return deleted;
}

/** Returns the saved progress of the same command, or else the start of a new replacement. Throws `not_found`. */
async function findProgress(
  context: Context,
  { name, host, file }: { name: string; host: string | undefined; file: string },
  members: readonly Member[],
): Promise<Progress> {
  const text = await diskFiles.read(file);
  const saved = text === undefined ? undefined : (JSON.parse(text) as Progress);
  if (saved && saved.host === host) return saved;

  const found = findMachine(name, await readRecords(context, 'node'), members);
  // An interrupted command with another host may have removed the member already, or the node too.
  const dead = saved && (!found || !saved.isRemoved) ? saved.dead : found;
  if (dead) return { dead, host, isRemoved: false };
  throw new PhotonError('not_found', `${name} is neither a node nor a member of the control plane`, {
    next: `See ${commandLine('listNodes')}`,
  });
}

/** Throws `conflict` if the machine is alive. */
async function checkDead(
  context: Context,
  dead: DeadMachine,
  members: readonly Member[],
  sshUser: string | undefined,
): Promise<void> {
  const signs = {
    agent: (await readClaimedNode(context, dead.nodeId)).alive,
    controller: (await controllerHosts(context)).includes(dead.ip),
    ssh: false,
  };
  refuseAlive(dead, signs, members);

  // Last, because it waits for a timeout.
  context.terminal.err(`checking that ${dead.ip} is off\n`);
  const node = (await readRecord(context, 'node', [dead.nodeId])) ?? { node_id: dead.nodeId, ip: dead.ip };
  refuseAlive(dead, { ...signs, ssh: await respondsOverSsh(context, node, sshUser) }, members);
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
