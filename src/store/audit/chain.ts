// Writes changes together with audit records of their author, as one signed chain per writer.
// Guarantees: a change and its audit records are written in one transaction, or neither is; concurrent changes share
// transactions, and a stale one does not affect the others. Processes with the same key share a chain. If the end of a
// chain was removed, forged or rolled back, the chain continues after the existing records and reports it: it never
// signs or overwrites foreign records.
// Callers must: call `close`.
import { randomUUID, type KeyObject, sign } from 'node:crypto';
import { existsSync } from 'node:fs';
import { link, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { StateFiles } from '#platform/system/state-files.ts';
import type { Clock, ClusterStore, KeyValue } from '#platform/ports.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import { makeDirectory } from '#platform/system/files.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { AuditHead } from '#model/core/generated.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { readSecretFile, writeNew } from '#pki/ca/authority.ts';
import { generateKey, publicKeyInfo, readPrivateKey } from '#pki/x509/keys.ts';
import {
  appendActs,
  formatSeq,
  isSigned,
  maxAgeMs,
  maxRecords,
  noRecord,
  signedText,
  writerIdOf,
} from '#plan/access/audit/chain.ts';
import type { Act } from '#plan/core/cluster/actions.ts';
import {
  bytesOf,
  commitOne,
  conflictOf,
  guardOf,
  guardsOf,
  holds,
  mergeGroups,
  type Outcome,
  refuse,
  type Write,
  type WriteGroup,
} from '#store/commit.ts';
import { limits } from '#store/limits.ts';

/** Writes audited changes for one writer. */
export interface AuditChain {
  /** Writes the group and the records of its acts, or neither. Concurrent calls share transactions. Never rejects. */
  commit(group: WriteGroup, acts: readonly Act[]): Promise<Outcome>;
  /** Waits for writes in progress. */
  close(): Promise<void>;
}

/** `key`: the private key that signs the records, and so identifies the chain. */
export interface AuditChainOptions extends ClusterStore {
  clock: Clock;
  /** Program and host, for users. */
  name: string;
  key: KeyObject;
  /** Removes records only for their number. For a program that runs too briefly to notice a jump of its clock. */
  ignoresAge?: boolean;
}

const pruneEveryMs = 3_600_000;
/** Records removed per transaction. */
const pruneBatch = 60;
/** Attempts per batch, while other processes with the same key extend the chain. */
const attempts = 32;
/** Limits per transaction, besides the head: below the store's own. */
const batchLimits = { keys: limits.guards - 2, bytes: 1_400_000 };
/** Upper estimate of a record's size without its act. */
const recordBytes = 1000;

interface Pending {
  group: WriteGroup;
  acts: readonly Act[];
  settle: (outcome: Outcome) => void;
}

/** The end of the chain, on which the next record builds. */
interface Tip {
  first: number;
  seq: number;
  sha256: string;
  /** mod_revision of the head. */
  expect: number;
}

/** Returns at once, without waiting for the store. The caller must call `close`. */
export function openAuditChain(options: AuditChainOptions): AuditChain {
  return new Chain(options);
}

class Chain implements AuditChain {
  readonly #options: AuditChainOptions;
  readonly #publicKey: Buffer;
  readonly #writer: string;
  readonly #headKey: string;
  #waiting: Pending[] = [];
  #running: Promise<void> | undefined;
  /** Undefined: must be read from the store. */
  #tip: Tip | undefined;
  /** Number of the newest record known to exist. A head with a lower number was rolled back. */
  #lastKnownSeq = 0;
  /** When to check the oldest records again. */
  #pruneMs = Number.NEGATIVE_INFINITY;

  constructor(options: AuditChainOptions) {
    this.#options = options;
    this.#publicKey = publicKeyInfo(options.key);
    this.#writer = writerIdOf(this.#publicKey);
    this.#headKey = keyOf(options.clusterId, 'audit-head', this.#writer);
  }

  async commit(group: WriteGroup, acts: readonly Act[]): Promise<Outcome> {
    const error = refuse(group, []);
    if (error) return { status: 'failed', error };
    if (acts.length === 0) return commitOne(this.#options.store, group);
    const { promise, resolve: settle } = Promise.withResolvers<Outcome>();
    this.#waiting.push({ group, acts, settle });
    this.#running ??= this.#run();
    return promise;
  }

  async close(): Promise<void> {
    await this.#running;
  }

  /** Writes the waiting records in batches until none is left, and prunes the chain after each batch. */
  async #run(): Promise<void> {
    // Calls in the same event-loop turn join the first transaction.
    await Promise.resolve();
    while (this.#waiting.length > 0) {
      const { batch, later } = pack(this.#waiting);
      this.#waiting = later;
      await this.#write(batch).catch((thrown: unknown) => {
        this.#tip = undefined;
        for (const { settle } of batch) settle({ status: 'failed', error: asPhotonError(thrown) });
      });
      await this.#prune().catch(() => {
        // The next write tries again.
        this.#tip = undefined;
      });
    }
    this.#running = undefined;
  }

  /** Settles every entry of the batch, or throws why the rest cannot be written. */
  async #write(batch: readonly Pending[]): Promise<void> {
    let unwritten = batch;
    for (let attempt = 0; unwritten.length > 0; attempt++) {
      if (attempt === attempts)
        throw new PhotonError('conflict', 'other writers kept changing the audit chain', { where: this.#headKey });
      const tip = (this.#tip ??= await this.#readTip());
      const acts = unwritten.flatMap((pending) => pending.acts);
      const records = this.#recordsOf(tip, acts);
      const end = {
        first: tip.first,
        seq: tip.seq + records.length,
        sha256: sha256Hex(records.at(-1)?.value ?? ''),
      };
      const head = this.#headOf(end, tip.expect);
      const all = mergeGroups([...unwritten.map(({ group }) => group), { writes: [...records, head] }]);
      const outcome = await commitOne(this.#options.store, all);
      if (outcome.status === 'done') {
        this.#tip = { ...end, expect: outcome.revision };
        this.#lastKnownSeq = end.seq;
        for (const { settle } of unwritten) settle(outcome);
        return;
      }
      if (outcome.status !== 'conflict')
        throw outcome.status === 'failed' ? outcome.error : new PhotonError('internal', 'no outcome');
      unwritten = this.#settleConflict(unwritten, tip, records, head, outcome.current);
    }
  }

  /** Settles the entries that were written or are stale after a conflict, and returns the rest for another attempt. */
  #settleConflict(
    batch: readonly Pending[],
    tip: Tip,
    records: readonly Write[],
    head: Write,
    current: ReadonlyMap<string, KeyValue | undefined>,
  ): readonly Pending[] {
    const firstRecordInStore = records[0] && current.get(records[0].key);
    const headUnchanged = holds(guardOf(head), current.get(head.key));
    if (firstRecordInStore || !headUnchanged) this.#tip = undefined;
    const batchWrites = batch.flatMap(({ group }) => group.writes);
    if (
      firstRecordInStore &&
      !headUnchanged &&
      firstRecordInStore.value === records[0]?.value &&
      batchWrites.every((write) => isWrittenSince(write, current, firstRecordInStore.modRevision))
    ) {
      // The transaction succeeded, but its response was lost and other writers have continued the chain.
      for (const { settle } of batch) settle({ status: 'done', revision: firstRecordInStore.modRevision });
      return [];
    }
    // A record exists after the end that the head names: the head was rolled back.
    if (firstRecordInStore && headUnchanged) this.#lastKnownSeq = tip.seq + 1;
    return batch.filter(({ group, settle }) => {
      const conflict = conflictOf(group, current);
      if (conflict) settle(conflict);
      return !conflict;
    });
  }

  #recordsOf(tip: Tip, acts: readonly Act[]): Write[] {
    const { clock, clusterId } = this.#options;
    return appendActs(this.#writer, tip, acts, clock.now()).map((value, at) => ({
      key: keyOf(clusterId, 'audit-record', this.#writer, formatSeq(tip.seq + 1 + at)),
      value,
      expect: 0,
    }));
  }

  /** Returns the write of the chain's signed head. */
  #headOf({ first, seq, sha256 }: Omit<Tip, 'expect'>, expect: number): Write {
    const { clusterId, key, name } = this.#options;
    const ends = { writer: this.#writer, first_seq: formatSeq(first), seq: formatSeq(seq), sha256 };
    const signature = sign('sha256', signedText(clusterId, ends), key).toString('base64url');
    const head: AuditHead = {
      ...ends,
      name: name.slice(0, 256),
      public_key: this.#publicKey.toString('base64url'),
      signature,
    };
    return { key: this.#headKey, value: encodeRecord(head), expect };
  }

  /** Reads the end of this writer's audit chain: from its signed head, or else from the keys of its records. */
  async #readTip(): Promise<Tip> {
    const { store, clusterId } = this.#options;
    const { kv } = await store.get(this.#headKey);
    const expect = kv?.modRevision ?? 0;
    const head = parseRecord(clusterId, 'audit-head', kv);
    if (head && isSigned(clusterId, head) && Number(head.seq) >= this.#lastKnownSeq)
      return { first: Number(head.first_seq ?? 1), seq: Number(head.seq), sha256: head.sha256, expect };
    const { kvs } = await store.list(prefixOf(clusterId, 'audit-record', this.#writer), { keysOnly: true });
    const existing = kvs.map(({ key }) => Number(key.slice(-10)));
    const seq = Math.max(this.#lastKnownSeq, existing.at(-1) ?? 0);
    return { first: existing[0] ?? seq + 1, seq, sha256: noRecord, expect };
  }

  /** Removes records that are too old or too many. */
  async #prune(): Promise<void> {
    const { store, clusterId, clock, ignoresAge } = this.#options;
    const tip = this.#tip;
    if (!tip || (clock.monotonic() < this.#pruneMs && tip.seq - tip.first < maxRecords)) return;
    const deletions: Write[] = [];
    let firstKept = tip.first;
    let expiredCount = 0;
    for (let seq = tip.first; seq < Math.min(tip.seq, tip.first + pruneBatch); seq++) {
      const { kv } = await store.get(keyOf(clusterId, 'audit-record', this.#writer, formatSeq(seq)));
      if (kv) deletions.push({ key: kv.key, expect: kv.modRevision });
      const record = parseRecord(clusterId, 'audit-record', kv);
      // An unreadable record counts as old as the next readable one.
      if (!record) continue;
      const ageMs = clock.trustedNow() - (parseTimestamp(record.at) ?? 0);
      if ((ignoresAge || ageMs < maxAgeMs) && tip.seq - seq < maxRecords) break;
      firstKept = seq + 1;
      expiredCount = deletions.length;
    }
    this.#pruneMs = firstKept - tip.first < pruneBatch ? clock.monotonic() + pruneEveryMs : Number.NEGATIVE_INFINITY;
    if (firstKept === tip.first) return;
    const head = this.#headOf({ ...tip, first: firstKept }, tip.expect);
    const outcome = await commitOne(store, { writes: [...deletions.slice(0, expiredCount), head] });
    this.#tip = outcome.status === 'done' ? { ...tip, first: firstKept, expect: outcome.revision } : undefined;
  }
}

/**
 * Checks whether a key was written at or after a revision: another process with our key may have made the same change.
 */
function isWrittenSince(
  { key, value }: Write,
  current: ReadonlyMap<string, KeyValue | undefined>,
  revision: number,
): boolean {
  const kv = current.get(key);
  return kv ? kv.modRevision >= revision : value === undefined;
}

/** Fills one transaction. A group that shares a written key with another one waits for the next. */
function pack(waiting: readonly Pending[]): { batch: Pending[]; later: Pending[] } {
  const batch: Pending[] = [];
  const later: Pending[] = [];
  const writtenKeys = new Set<string>();
  const guardedKeys = new Set<string>();
  let keys = 0;
  let bytes = 0;
  for (const pending of waiting) {
    const { group, acts } = pending;
    const writes = group.writes.map(({ key }) => key);
    const guards = guardsOf(group);
    const sharesKey = writes.some((key) => guardedKeys.has(key)) || guards.some(({ key }) => writtenKeys.has(key));
    // Deferred groups count too, so that no later group overtakes them.
    for (const key of writes) writtenKeys.add(key);
    for (const { key } of guards) guardedKeys.add(key);
    keys += guards.length + acts.length;
    bytes += bytesOf(group);
    for (const act of acts) bytes += recordBytes + Buffer.byteLength(JSON.stringify(act));
    // A group too large for any transaction is sent alone, and refused.
    if (batch.length > 0 && (sharesKey || keys > batchLimits.keys || bytes > batchLimits.bytes)) later.push(pending);
    else batch.push(pending);
  }
  return { batch, later };
}

/**
 * Returns the P-256 key of a chain, from a file that is created if it is missing; without a path, a key for this
 * process only. With `files`, a damaged file is set aside and a new chain begins.
 */
export async function auditKey(path: string | undefined, files?: StateFiles): Promise<KeyObject> {
  if (path === undefined) return generateKey().privateKey;
  await files?.readAs(path, (text) => readPrivateKey(text));
  if (!existsSync(path)) await createKeyFile(path);
  return readPrivateKey(await readSecretFile(path, 4096, 'Move the file away, and a new audit chain begins'));
}

/** Creates the file atomically; of two concurrent callers, one succeeds. */
async function createKeyFile(path: string): Promise<void> {
  makeDirectory(dirname(path));
  const temporary = `${path}.${randomUUID()}.tmp`;
  await writeNew(temporary, generateKey().privateKeyPem, 0o600);
  try {
    await link(temporary, path);
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code !== 'EEXIST') throw thrown;
  } finally {
    await rm(temporary);
  }
}
