// Decides which nodes may hold the floating address, and what their keepalived must know. Pure.
// Guarantees: only ingress nodes with a verified address take part. The result does not depend on the health of nodes.
import type { IngressTable } from '#model/core/generated.ts';
import { floatingAddressOf } from '#model/ingress/floating-address.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { ownerOfAddress } from '#plan/ingress/floating-address.ts';
import { controllerPortOf, verifiedIpOf } from './dashboard.ts';

type Floating = NonNullable<IngressTable['floating']>;

/**
 * Returns, by ingress node, the settings of its keepalived for the floating address, such as its peers. Empty if the
 * cluster has no such address, or if it is a node's own. While the cluster's record is unreadable, each node keeps its
 * published settings.
 */
export function settleFloatingAddress(
  tables: ClusterTables,
  nodes: readonly NodeView[],
): ReadonlyMap<string, Floating | undefined> {
  const publishedOn = (id: string): Floating | undefined => tables.ingress.get(id)?.record.floating;
  if (!tables.meta) return new Map(nodes.map(({ id }) => [id, publishedOn(id)]));
  const address = floatingAddressOf(tables.meta.record);
  const records = [...tables.nodes.values()].map(({ record }) => record);
  if (address === undefined || ownerOfAddress(address, records) !== undefined) return new Map();
  // Once any node has held the address, it stays claimed: an agent then skips the check whether it is in use.
  const isClaimed = nodes.some(({ entry, id }) => {
    const published = publishedOn(id);
    const reported = entry?.record.floating;
    return (
      (published?.address === address && published.is_claimed) ||
      (reported?.address === address && reported.state === 'holding')
    );
  });
  // The keepalived of a node with an unreadable record still runs, and would take the address if its peers fell silent.
  const unreadableNodeIps = [...tables.ingress.keys()].flatMap((id) =>
    tables.nodes.has(id) ? [] : (publishedOn(id)?.ip ?? []),
  );
  const participantIps = [
    ...new Set([...nodes.flatMap(({ id }) => verifiedIpOf(tables, id) ?? []), ...unreadableNodeIps]),
  ].sort();
  return new Map(
    nodes.map(({ id, intent }) => {
      const ip = verifiedIpOf(tables, id);
      if (ip === undefined) return [id, undefined];
      const published = publishedOn(id);
      const port = controllerPortOf(tables, ip, published?.ip === ip ? published.controller_port : undefined);
      const floating: Floating = {
        address,
        ip,
        peers: participantIps.filter((other) => other !== ip),
        ...(port !== undefined && { controller_port: port }),
        ...(intent === 'draining' && { is_draining: true }),
        ...(isClaimed && { is_claimed: true }),
      };
      return [id, floating];
    }),
  );
}
