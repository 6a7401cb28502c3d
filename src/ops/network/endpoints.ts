// Reads the addresses that nodes have outside the WireGuard mesh.
import type { Peer } from '#model/core/generated.ts';
import type { OpContext } from '#ops/core/context.ts';
import { entryOf, listKind } from '#ops/store/read.ts';

/** Returns the addresses by node id. They are only for messages, so there are none if the caller may not read peers. */
export async function readEndpoints(context: OpContext): Promise<ReadonlyMap<string, string>> {
  const peers = (await listKind(context, 'peer').catch(() => [])).flatMap((found) => (entryOf(found)?.record as Peer | undefined) ?? []);
  return new Map(peers.flatMap(({ endpoint, name, type }) => (type === 'node' && endpoint !== undefined ? [[name, endpoint]] : [])));
}
