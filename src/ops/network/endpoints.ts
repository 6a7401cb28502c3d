// Reads the addresses that nodes have outside the WireGuard mesh.
import type { OpContext } from '#ops/core/context.ts';
import { readRecords } from '#ops/store/read.ts';

/** Returns the addresses by node id. They are only for messages, so there are none if the caller may not read peers. */
export async function readEndpoints(context: OpContext): Promise<ReadonlyMap<string, string>> {
  const peers = await readRecords(context, 'peer').catch(() => []);
  return new Map(
    peers.flatMap(({ endpoint, name, type }) => (type === 'node' && endpoint !== undefined ? [[name, endpoint]] : [])),
  );
}
