// Removes deleted nodes from the WireGuard mesh.
// Guarantees: a machine stays while its controller runs, as all nodes may need it to reach the store.
import { planAction, type CoreContext, remove } from '#plan/core/cluster/context.ts';
import { hostsOfUrls } from './addresses.ts';

/**
 * Plans to delete the WireGuard peers of deleted nodes. A peer stays while a controller runs at its address, as all
 * nodes may need it to reach the store, and while its node's record is only unreadable.
 */
export function forgetPeers(context: CoreContext): void {
  const { controllers, nodes, peers } = context.snapshot.tables;
  const orphans = [...peers.values()].filter(({ record: { name, type } }) => type === 'node' && !nodes.has(name));
  for (const entry of orphans.sort((a, b) => (a.key < b.key ? -1 : 1))) {
    const { address, name } = entry.record;
    const hasController = [...controllers.values()].some(({ record }) => hostsOfUrls(record.api).includes(address));
    if (hasController || context.invalid.nodes.has(name)) continue;
    const guards = [{ key: context.key('node', name), modRevision: 0 }];
    planAction(context, 'peer_delete', entry.key, `the node ${name} is deleted`, [remove(entry)], guards);
  }
}
