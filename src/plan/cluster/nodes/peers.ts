// Removes deleted nodes from the WireGuard mesh.
import { planAction, type PlanContext, remove } from '#plan/cluster/context.ts';

export function forgetPeers(context: PlanContext): void {
  const { nodes, peers } = context.snapshot.tables;
  const left = [...peers.values()].filter(({ record: { name, type } }) => type === 'node' && !nodes.has(name));
  for (const entry of left.sort((a, b) => (a.key < b.key ? -1 : 1))) {
    const { name } = entry.record;
    if (context.invalid.nodes.has(name)) continue;
    const guards = [{ key: context.key('node', name), modRevision: 0 }];
    planAction(context, 'peer_delete', entry.key, `the node ${name} is deleted`, [remove(entry)], guards);
  }
}
