// Runs a request with an `Idempotency-Key` only once, whichever controllers get it.
// Guarantees: the store keeps neither the key nor a secret result, and only a bounded number of requests of each
// user.
import { advise, commandFor } from '#model/core/advice.ts';
import { canonicalJson, sha256Hex } from '#model/core/digest.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { ApiRequest } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { Principal } from '#plan/access/principal.ts';
import type { KeyValue, Store } from '#platform/ports.ts';

export interface KeyedRequest {
  /** The header's value. */
  key: unknown;
  /** From `accountOf`. A user can get other names and roles, so these do not divide its limit. */
  account: string;
  roles: Principal['roles'];
  operation: string;
  input: unknown;
  /** Input or result have a secret, so neither leaves a trace in the store. */
  isSecret: boolean;
}

const where = 'Idempotency-Key';
const keptS = 3600;
const maxPerUser = 128;
const maxResultBytes = 16_384;

/**
 * Returns the result of `run`, or of its earlier run. A run that has failed may be repeated. Throws `invalid_argument`
 * if the key is malformed or was used for another request, and `conflict` if the earlier result is unknown.
 */
export async function runOnlyOnce(
  store: Store,
  clusterId: string,
  request: KeyedRequest,
  run: () => Promise<unknown>,
): Promise<unknown> {
  const { account, input, isSecret, key: sentKey, operation, roles } = request;
  if (typeof sentKey !== 'string' || !/^[!-~]{16,200}$/.test(sentKey))
    throw new PhotonError('invalid_argument', 'is not valid', {
      where,
      expected: '16 to 200 random characters, such as a UUID',
    });
  const record: ApiRequest = {
    person_sha256: sha256Hex(account),
    key_sha256: sha256Hex(sentKey),
    // With the roles, so that a result is never shown to a user with fewer.
    request_sha256: sha256Hex(canonicalJson([sentKey, roles, operation, isSecret ? {} : input])),
    state: 'running',
  };
  const key = keyOf(clusterId, 'api-request', record.person_sha256, record.key_sha256);
  const claimed = await claim(store, key, prefixOf(clusterId, 'api-request', record.person_sha256), record).catch(
    (thrown: unknown) => {
      // The request may be the deletion that makes room.
      if (asPhotonError(thrown).code !== 'store_full') throw thrown;
      return undefined;
    },
  );
  // The store is full, so the request runs without protection against a repetition.
  if (!claimed) return run();
  if ('earlier' in claimed) return earlierResult(clusterId, claimed.earlier, record);
  const { lease, revision } = claimed;
  const result = await run().catch(async (thrown: unknown) => {
    await store.leaseRevoke(lease).catch(() => undefined);
    throw thrown;
  });
  const text = JSON.stringify(result ?? null);
  const isKept = !isSecret && Buffer.byteLength(text) <= maxResultBytes;
  const value = encodeRecord({ ...record, state: 'done', ...(isKept && { result: text }) });
  // The change is made: a failure here only leaves its state unknown to a repetition.
  await store.transact([{ key, modRevision: revision }], [{ type: 'put', key, value, lease }]).catch(() => undefined);
  return result;
}

/** Claims an idempotency key, and drops the user's oldest keys beyond the limit. If it is taken, returns its record. */
async function claim(
  store: Store,
  key: string,
  prefix: string,
  record: ApiRequest,
): Promise<{ lease: string; revision: number } | { earlier: KeyValue | undefined }> {
  const [lease, { kvs }] = await Promise.all([store.leaseGrant(keptS), store.list(prefix, { keysOnly: true })]);
  const { current, revision, succeeded } = await store.transact(
    [{ key, createRevision: 0 }],
    [{ type: 'put', key, value: encodeRecord(record), lease }],
  );
  const oldest = kvs.sort((a, b) => b.createRevision - a.createRevision).slice(maxPerUser - 1);
  // Each key has its own lease, whose revocation deletes it. After a failed claim, the new lease is unused.
  await Promise.allSettled(
    (succeeded ? oldest.map((kv) => kv.lease) : [lease]).map((leaseId) => store.leaseRevoke(leaseId)),
  );
  return succeeded ? { lease, revision } : { earlier: current.get(key) };
}

/**
 * Returns the result of the earlier request with the same key. Throws if that was another request, or has no result.
 */
function earlierResult(clusterId: string, kv: KeyValue | undefined, asked: ApiRequest): unknown {
  const earlier = parseRecord(clusterId, 'api-request', kv);
  if (earlier && earlier.request_sha256 !== asked.request_sha256)
    throw new PhotonError('invalid_argument', 'was used for another request', {
      where,
      next: 'Use a new key for each request',
    });
  if (earlier?.result !== undefined) return JSON.parse(earlier.result);
  const state =
    earlier?.state === 'done'
      ? 'has succeeded, but its result was not kept'
      : 'still runs, or its controller has stopped';
  throw new PhotonError('conflict', `the earlier request with this key ${state}`, {
    where,
    next: advise`See: ${commandFor('listAudit')}`,
  });
}
