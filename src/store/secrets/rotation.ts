// The part of a rotation of the master key that is in the store.
// Guarantees: a value is replaced only if it has not changed meanwhile, so any number of controllers may work at once,
// and stop anywhere.
import { advise, commandFor } from '#model/core/advice.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import type { Entry } from '#model/store/entry.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { parseEntry, parseRecord } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { MasterKeys } from '#model/core/generated.ts';
import { keyOf, parseKey, prefixOf } from '#model/core/keys.ts';
import { clusterScope, internalCa, proxyKey } from '#model/secrets/secrets.ts';
import { isCertificateSecret } from '#model/ingress/dns-certificates.ts';
import { defaultIn } from '#model/stacks/defaults.ts';
import type { MasterKey } from '#pki/ca/master-keys.ts';
import type { ClusterStore, KeyValue, Log } from '#platform/ports.ts';
import type { Write } from '#store/commit.ts';
import { decrypt, encrypt } from './cipher.ts';

/** Reads the record of the master keys; undefined if the cluster has none. Throws `invalid_record`. */
export async function readMasterKeys(
  { clusterId, store }: ClusterStore,
  revision?: number,
): Promise<Entry<MasterKeys> | undefined> {
  const key = keyOf(clusterId, 'master-keys');
  const [kv] = (await store.list(key, revision === undefined ? {} : { revision })).kvs;
  const parsed = kv && parseEntry(clusterId, kv);
  if (!parsed || (parsed.ok && parsed.kind === 'master-keys')) return parsed?.entry;
  throw new PhotonError('invalid_record', 'the record is invalid', {
    where: key,
    next: advise`Fix it: ${commandFor('readForEdit', { kind: 'master-keys' })}`,
  });
}

/**
 * Encrypts all values of `from` with `to`, which must be the current key: then no controller adds one. False if it has
 * stopped early: after `signal`, or because the record `entry` has changed.
 */
export async function encryptAgain(
  { clusterId, log, store }: ClusterStore & { log: Log },
  { entry, from, to }: { entry: Entry<MasterKeys>; from: MasterKey; to: MasterKey },
  signal: AbortSignal,
): Promise<boolean> {
  const fence = { key: entry.key, modRevision: entry.modRevision };
  // Returns false only if the record of the master keys has changed.
  const rewrite = async (key: string): Promise<boolean> => {
    const { kv } = await store.get(key);
    if (!kv?.value.includes(from.id)) return true;
    const record = parseRecord(clusterId, 'secret-value', kv);
    if (record && record.key_id !== from.id) return true;
    const value =
      record &&
      unlessThrown(() =>
        encodeRecord(encrypt(to, clusterId, record, decrypt(from, clusterId, record, record.ciphertext))),
      );
    if (value === undefined) {
      log.warn({ key }, 'could not encrypt a value again: its record is damaged. Set the secret again');
      return true;
    }
    const { current, succeeded } = await store.transact(
      [fence, { key, modRevision: kv.modRevision }],
      [{ type: 'put', key, value }],
    );
    return succeeded || (current.get(fence.key)?.modRevision === fence.modRevision && rewrite(key));
  };
  // One value at a time: each may have 500 KiB.
  for (const { key } of (await store.list(prefixOf(clusterId, 'secret-value'), { keysOnly: true })).kvs)
    if (signal.aborted || !(await rewrite(key))) return false;
  return true;
}

/**
 * The keys that controllers replace after a theft. The other secrets of their scope stay: users have set them, or, like
 * `backup-key`, they are the only way to existing data.
 */
const replaceableKeys = [internalCa.name, proxyKey.name, 'age-identity', 'challenge-key', 'login-key', 'version-key'];

/**
 * Returns the writes that delete the cluster's own keys after a theft, so that controllers create new ones.
 * They also order each certificate with a DNS challenge again.
 */
export async function stolenKeyDeletions(cluster: ClusterStore): Promise<Write[]> {
  const stored = await listClusterSecrets(cluster);
  const isReplaceable = (name: string): boolean =>
    replaceableKeys.includes(name) || isCertificateSecret({ scope: clusterScope, name });
  return stored.filter(({ name }) => isReplaceable(name)).map(deletionOf);
}

/**
 * Returns the writes that delete the secrets of the cluster that none of the master keys `kept` decrypts, so that
 * controllers create new keys. Defaults stay, like the secrets of stacks, until an operator sets them again.
 */
export async function lostKeyDeletions(cluster: ClusterStore, kept: readonly string[]): Promise<Write[]> {
  const stored = await listClusterSecrets(cluster);
  const usable = stored.filter(({ value }) => kept.some((id) => value.includes(id))).map(({ name }) => name);
  return stored.filter(({ name }) => !usable.includes(name) && defaultIn(name) === undefined).map(deletionOf);
}

/** Returns the records and the values of the scope `_cluster`, each with the name of its secret. */
async function listClusterSecrets({ clusterId, store }: ClusterStore): Promise<(KeyValue & { name: string })[]> {
  const list = async (kind: 'secret' | 'secret-value') =>
    (await store.list(prefixOf(clusterId, kind, clusterScope))).kvs;
  const stored = [...(await list('secret')), ...(await list('secret-value'))];
  return stored.map((kv) => ({ ...kv, name: parseKey(clusterId, kv.key)?.ids['name'] ?? '' }));
}

const deletionOf = ({ key, modRevision }: KeyValue): Write => ({ key, expect: modRevision });
