// Checks that the cluster no longer needs a node.
import { advise, commandFor } from '#model/core/advice.ts';
import { isLoopback } from '#model/core/address.ts';
import { count } from '#model/core/count.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import { clusterPrefix, keyOf } from '#model/core/keys.ts';
import { lostMachineAdvice, releaseVolumeCommand } from '#model/core/commands.ts';
import type { OpContext } from '#ops/core/context.ts';
import { hostsOfUrls } from '#plan/network/wireguard/addresses.ts';
import { leftOnNodes } from '#plan/placement/drain.ts';
import { type ClusterTables, emptyTables, putParsed } from '#plan/core/cluster/snapshot.ts';
import { dataOn } from '#plan/volumes/placement.ts';
import { nameOf } from '#ops/store/kinds.ts';
import type { Found } from '#ops/store/read.ts';

/** Throws `unsupported` if the node still has instances or data. */
export async function refuseNodeInUse(context: OpContext, id: string, found: Found): Promise<void> {
  const tables = await readTables(context);
  const instanceCount = leftOnNodes(tables, new Set([id])).get(id)?.length ?? 0;
  const slotsWithData = dataOn(tables, id);
  const wouldWait = slotsWithData.some(
    (slot) => tables.services.get(slot.split('/')[0] ?? '')?.record.mode !== 'global',
  );
  if (instanceCount === 0 && slotsWithData.length > 0)
    throw new PhotonError(
      'unsupported',
      `the node has the data of ${slotsWithData.join(', ')}${wouldWait ? ', and the service would wait for it' : ''}`,
      {
        where: nameOf('node', [id]),
        next: advise`Release the data: ${releaseVolumeCommand(...slotsWithData)}; or use --force`,
      },
    );
  if (instanceCount === 0) return;
  const node = found.ok && found.kind === 'node' ? found.entry.record : undefined;
  // A drain needs the agent.
  const next =
    node?.state === 'failed' || !tables.liveness.has(id)
      ? advise`The node does not respond. ${lostMachineAdvice(id)}. Services with data on its disk keep waiting until you recover it, as ${commandFor('listProblems')} says`
      : advise`Drain it first: ${commandFor('drainNode', { node: id, wait: true })}; or use --force`;
  throw new PhotonError('unsupported', `the node has ${count(instanceCount, 'instance')}`, {
    where: nameOf('node', [id]),
    next,
  });
}

/** Throws `unsupported` if the node's machine has one of several members of the store, which would stay behind. */
export async function refuseStoreMember(context: OpContext, found: Found): Promise<void> {
  const node = found.ok && found.kind === 'node' ? found.entry.record : undefined;
  // An address that the node only states proves nothing, and all machines have the loopback addresses.
  if (!node || node.joined_from !== undefined || isLoopback(node.ip)) return;
  const store = await context.inspector?.state();
  const memberHosts = new Set(hostsOfUrls(store?.peerUrls ?? []));
  if (memberHosts.size < 2 || !memberHosts.has(node.ip)) return;

  const { node_id: id, ip } = node;
  const liveness = await context.store.get(keyOf(context.clusterId, 'liveness', id));
  const next = liveness.kv
    ? advise`First remove that member: ${commandFor('removeControlPlane', { machine: ip })}`
    : advise`If the machine is lost permanently, replace it, or omit HOST to only remove it: ${commandFor('replaceNode', { node: id, host: 'HOST' })}`;
  throw new PhotonError('unsupported', 'its machine has a member of the store, which would stay behind', {
    where: `node/${id}`,
    next: advise`${next}. With your own etcd, remove the member with etcdctl instead`,
  });
}

async function readTables({ clusterId, store }: OpContext): Promise<ClusterTables> {
  const tables = emptyTables(clusterId);
  for (const kv of (await store.list(clusterPrefix(clusterId))).kvs) {
    const parsed = parseEntry(clusterId, kv);
    if (parsed) putParsed(tables, parsed);
  }
  return tables;
}
