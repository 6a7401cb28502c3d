// The part of a rotation of the master key that is in the store.
// Guarantees: a value is replaced only if it has not changed meanwhile, so any number of controllers may work at once, and stop anywhere.
import { encodeRecord, type Entry, parseEntry } from '#model/entry.ts';
import { PhotonError } from '#model/errors.ts';
import type { MasterKeys } from '#model/generated.ts';
import { keyOf, prefixOf } from '#model/keys.ts';
import { clusterScope } from '#model/secrets.ts';
import type { MasterKey } from '#pki/ca/master-keys.ts';
import type { Log, Store } from '#platform/ports.ts';
import type { Write } from '#store/commit.ts';
import { decrypt, encrypt } from './cipher.ts';

interface Place {
  store: Store;
  clusterId: string;
}

/** Undefined if the cluster has no master key. Throws `invalid_record`. */
export async function readMasterKeys({ clusterId, store }: Place, revision?: number): Promise<Entry<MasterKeys> | undefined> {
  const key = keyOf(clusterId, 'master-keys');
  const [kv] = (await store.list(key, revision === undefined ? {} : { revision })).kvs;
  const parsed = kv && parseEntry(clusterId, kv);
  if (!parsed || (parsed.ok && parsed.kind === 'master-keys')) return parsed?.entry;
  throw new PhotonError('invalid_record', 'the record is invalid', { where: key, next: 'Fix it: photoncloud-ctl edit master-keys' });
}

/**
 * Encrypts all values of `from` with `to`, which must be the current key: then no controller adds one. False if it has stopped early:
 * after `signal`, or because the record `entry` has changed.
 */
export async function encryptAgain(
  { clusterId, log, store }: Place & { log: Log },
  { entry, from, to }: { entry: Entry<MasterKeys>; from: MasterKey; to: MasterKey },
  signal: AbortSignal,
): Promise<boolean> {
  const fence = { key: entry.key, modRevision: entry.modRevision };
  const rewrite = async (key: string): Promise<boolean> => {
    const { kv } = await store.get(key);
    if (!kv?.value.includes(from.id)) return true;
    const parsed = parseEntry(clusterId, kv);
    const record = parsed?.ok && parsed.kind === 'secret-value' ? parsed.entry.record : undefined;
    if (record && record.key_id !== from.id) return true;
    const value =
      record && attempt(() => encodeRecord(encrypt(to, clusterId, record, decrypt(from, clusterId, record, record.ciphertext))));
    if (value === undefined) {
      log.warn({ key }, 'could not encrypt a value again: its record is damaged. Set the secret again');
      return true;
    }
    const { current, succeeded } = await store.transact([fence, { key, modRevision: kv.modRevision }], [{ type: 'put', key, value }]);
    return succeeded || (current.get(fence.key)?.modRevision === fence.modRevision && rewrite(key));
  };
  // One value at a time: each may have 500 KiB.
  for (const { key } of (await store.list(prefixOf(clusterId, 'secret-value'), { keysOnly: true })).kvs)
    if (signal.aborted || !(await rewrite(key))) return false;
  return true;
}

function attempt(convert: () => string): string | undefined {
  try {
    return convert();
  } catch {
    return undefined;
  }
}

/** Deletes the records of those of the cluster's own keys that none of `usable` decrypts, so that controllers create new ones. */
export async function lostOwnSecrets({ clusterId, store }: Place, usable: readonly string[]): Promise<Write[]> {
  const writes: Write[] = [];
  for (const kv of (await store.list(prefixOf(clusterId, 'secret', clusterScope))).kvs) {
    const parsed = parseEntry(clusterId, kv);
    if (!parsed?.ok || parsed.kind !== 'secret') continue;
    const { name, versions } = parsed.entry.record;
    const { kv: value } = await store.get(keyOf(clusterId, 'secret-value', clusterScope, name, versions[0]?.version ?? 'none'));
    if (!usable.some((id) => value?.value.includes(id))) writes.push({ key: kv.key, expect: kv.modRevision });
  }
  return writes;
}
