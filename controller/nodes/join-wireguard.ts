// Gives a machine that joins its place in the WireGuard mesh.
// Guarantees: the address depends on nothing that the machine states. Its record is written with the node's, or not at
// all.
import type { JoinAnswer, JoinRequest } from '#api/protocol.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { isInRange } from '#model/network/wireguard.ts';
import { assignAddress, byAddress, peersIn } from '#plan/network/wireguard/addresses.ts';
import type { Store } from '#platform/ports.ts';
import type { Write } from '#store/commit.ts';

export interface Place {
  write: Write;
  answer: NonNullable<JoinAnswer['wireguard']>;
}

/** Chooses a node's place in the mesh. `endpoint`: the machine's own address. Throws `invalid_argument` and store_*. */
export async function placeInMesh(
  { clusterId, store }: { clusterId: string; store: Store },
  range: string,
  { nodeId, endpoint, key }: { nodeId: string; endpoint: string; key: NonNullable<JoinRequest['wireguard_key']> },
): Promise<Place> {
  if (isInRange(range, endpoint))
    throw new PhotonError('invalid_argument', `${endpoint} is in the range of the WireGuard mesh, ${range}`, {
      next: "Set --ip to the machine's address outside the mesh",
    });
  const peers = peersIn((await store.list(prefixOf(clusterId, 'peer'))).kvs.map((kv) => parseEntry(clusterId, kv)));
  const { record, expect } = assignAddress(range, peers, { type: 'node', name: nodeId, public_key: key, endpoint });
  const others = peers.valid.flatMap((entry) => (entry.record.address === record.address ? [] : [entry.record]));
  return {
    write: { key: keyOf(clusterId, 'peer', record.address), value: encodeRecord(record), expect },
    answer: { range, address: record.address, peers: [...others, record].sort(byAddress) },
  };
}
