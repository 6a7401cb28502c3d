// Deletes the devices of the WireGuard mesh that have ended with their owner. Nodes may not read users, so they learn
// of that only by the deletion.
import { PhotonError } from '#model/core/errors.ts';
import { prefixOf } from '#model/core/keys.ts';
import { parseEntry, parseRecords } from '#model/validation/parse-entry.ts';
import { peersIn } from '#plan/network/wireguard/addresses.ts';
import { hasEndedOwner } from '#plan/network/wireguard/device-owners.ts';
import type { ClusterStore } from '#platform/ports.ts';
import type { AuditChain } from '#store/audit/chain.ts';

type Options = ClusterStore & { audit: AuditChain };

const attempts = 8;

/** Deletes each device whose owner has ended, with an audit record. Throws `conflict`, and the `store_*` errors. */
export async function deleteEndedDevices(options: Options, actor: string): Promise<void> {
  for (let attempt = 0; attempt < attempts; attempt++) {
    const ended = await findEndedDevices(options);
    if (ended.length === 0) return;

    for (const { key, modRevision, record } of ended) {
      const reason = `${record.name}: the login of ${record.owner?.user} has ended`;
      const act = { actor, action: 'device_deleted', subject: `peer/${record.address}`, reason };
      const outcome = await options.audit.commit({ writes: [{ key, expect: modRevision }] }, [
        { ...act, result: 'done' },
      ]);
      if (outcome.status === 'failed') throw outcome.error;
    }
  }
  throw new PhotonError('conflict', 'could not delete the devices of a user: other clients kept changing them', {
    next: 'Try again',
  });
}

async function findEndedDevices(options: Options) {
  const { clusterId, store } = options;
  // Before the users are read, so that no device is newer than they are.
  const { kvs } = await store.list(prefixOf(clusterId, 'peer'));
  const owned = peersIn(kvs.map((kv) => parseEntry(clusterId, kv))).valid.filter(({ record }) => record.owner);
  if (owned.length === 0) return [];

  const prefix = prefixOf(clusterId, 'user');
  const stored = (await store.list(prefix)).kvs;
  const users = parseRecords(clusterId, 'user', stored);
  const names = stored.map(({ key }) => key.slice(prefix.length));
  const unknownUsers = names.filter((name) => !users.some((user) => user.name === name));
  return owned.filter(({ record }) => hasEndedOwner(record, users, unknownUsers));
}
