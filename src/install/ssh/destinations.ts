// Remembers how this user reaches each node over SSH. Not in the store: names of hosts and users belong to a user's
// own configuration.
import { join } from 'node:path';
import { advise, commandFor } from '#model/core/advice.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Node } from '#model/core/generated.ts';
import { isOwnAddress } from '#platform/net/host-subnets.ts';
import { diskFiles } from '#platform/system/files.ts';
import { stateDirectory } from '#platform/user-directories.ts';
import { openShell, type RootShell, type ShellContext } from './shell.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readRecords } from '#ops/store/read.ts';

export interface Destinations {
  clusterId: string;
  env: NodeJS.ProcessEnv;
}

type Machine = Pick<Node, 'machine_id' | 'node_id'>;

/**
 * Returns the file of a destination. It depends on the machine id too: another machine may join under the same node id.
 */
const fileOf = ({ clusterId, env }: Destinations, node: Machine): string =>
  join(stateDirectory(env), `ssh-${clusterId}`, `${node.node_id}-${sha256Hex(node.machine_id ?? '').slice(0, 32)}`);

/**
 * Saves a destination. The machine must not have chosen the node id itself: later commands send that node's secrets
 * there.
 */
export function rememberDestination(destinations: Destinations, node: Machine, destination: string): Promise<void> {
  return diskFiles.write(fileOf(destinations, node), destination, 0o600);
}

export function rememberedDestination(destinations: Destinations, node: Machine): Promise<string | undefined> {
  return diskFiles.read(fileOf(destinations, node));
}

/** Reads the machine id. Compare all of it: a node may report any text as its own, also a part of another one. */
export async function machineIdOf(shell: RootShell): Promise<string> {
  // A login script may print lines first.
  return (await shell.run('echo; cat /etc/machine-id')).trim().split('\n').at(-1) ?? '';
}

/**
 * Opens a root shell on a node: locally if this machine has the node's address, else at the SSH destination that `node
 * add` used, else at the node's address as `sshUser`. Throws `conflict` if that address is unverified or has another
 * machine id, and `process_failed` if SSH fails.
 */
export async function openNodeShell(
  context: ShellContext & Destinations,
  node: Machine & Pick<Node, 'ip' | 'joined_from'>,
  sshUser?: string,
): Promise<RootShell> {
  // `joined_from` is the address from which the node has joined. It stays until a controller has verified `ip`.
  const { ip, joined_from: caller = ip, machine_id: machineId, node_id: nodeId } = node;
  const remembered = await rememberedDestination(context, node);
  if (caller !== ip && remembered === undefined)
    throw new PhotonError('conflict', `no controller has verified that node/${nodeId} is at ${ip}`, {
      next: advise`If it is, remove joined_from: ${commandFor('readForEdit', { kind: 'node', id: nodeId })}. Otherwise delete the node`,
    });
  const byAddress = sshUser === undefined ? ip : `${sshUser}@${ip}`;
  const isHere = caller === ip && (await isOwnAddress(ip));
  const shell = await openShell(context, isHere ? undefined : (remembered ?? byAddress));
  try {
    if (machineId === undefined || (await machineIdOf(shell)) === machineId) return shell;
    throw new PhotonError('conflict', `this is not the machine of node/${nodeId}: it has another machine id`, {
      where: shell.name,
      next: advise`If it was reinstalled: ${commandFor('addNodes', { hosts: ['HOST'], node: nodeId, replace: true })}`,
    });
  } catch (thrown) {
    await shell.close();
    throw thrown;
  }
}

/** Returns the nodes whose address a controller has verified. */
export async function verifiedNodes(context: OpContext): Promise<Node[]> {
  const nodes = await readRecords(context, 'node');
  return nodes.filter((node) => node.joined_from === undefined);
}
