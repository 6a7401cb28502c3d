// Writes many guarded changes in few transactions.
// Guarantees: a group is written as a whole, and only if all its keys have the expected revision and the fence holds; a
// stale group does not affect the others. After a lost response the same transaction is sent again: its guards prevent
// a second write, and the keys show whether the first one succeeded (an identical write of another client then counts
// as ours). The order of groups is arbitrary, except for groups that share a key.
import type { Guard, KeyValue, Operation, Store, TransactionResult } from '#platform/ports.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { guardBytes, limits, operationBytes } from './limits.ts';

/** A put or deletion of one key, guarded by the revision on which it was decided. */
export interface Write {
  key: string;
  /** Absent: delete. */
  value?: string;
  /** The expected mod_revision of the key; 0: absent. */
  expect: number;
  lease?: string;
}

/** Writes that succeed or fail together. */
export interface WriteGroup {
  writes: readonly Write[];
  /** Further conditions on keys that are only compared. */
  guards?: readonly Guard[];
}

export type Outcome =
  | { status: 'done'; revision: number }
  /** The current values of the group's keys. */
  | { status: 'conflict'; current: Map<string, KeyValue | undefined> }
  /** The fence does not hold: the writer is no longer the leader, or lost its session. */
  | { status: 'fenced' }
  | { status: 'failed'; error: PhotonError };

/** Below the store's limit, as the size is an estimate and etcd adds to a request. */
const batchBytes = 1_500_000;
const inFlight = 6;
/** Attempts per batch, while responses get lost or other clients change its keys. */
const attempts = 8;

interface Pending {
  at: number;
  group: WriteGroup;
  bytes: number;
}

/** Writes the groups, and returns one outcome for each, in their order. Never rejects. */
export async function commit(
  store: Store,
  groups: readonly WriteGroup[],
  options: { fence?: readonly Guard[] } = {},
): Promise<Outcome[]> {
  const fence = options.fence ?? [];
  const outcomes: Outcome[] = Array.from({ length: groups.length });
  let waiting: Pending[] = [];
  for (const [at, group] of groups.entries()) {
    const error = refuse(group, fence);
    if (error) outcomes[at] = { status: 'failed', error };
    else waiting.push({ at, group, bytes: bytesOf(group) });
  }
  while (waiting.length > 0) {
    const { batches, later } = pack(waiting, fence);
    waiting = later;
    // The parallel senders share this iterator, so each batch is sent once.
    const queue = batches.values();
    await Promise.all(
      Array.from({ length: Math.min(inFlight, batches.length) }, async () => {
        for (const batch of queue) await new Batch(store, batch, fence, outcomes).send();
      }),
    );
  }
  return outcomes;
}

/**
 * Writes one group as `commit` does, and returns its outcome. `fence`: a further condition, such as that of a leader.
 */
export async function commitOne(store: Store, group: WriteGroup, ...fence: Guard[]): Promise<Outcome> {
  const [outcome] = await commit(store, [group], { fence });
  return outcome as Outcome;
}

/** Returns an upper estimate of a group's size in a transaction. */
export function bytesOf(group: WriteGroup): number {
  let bytes = 0;
  for (const guard of guardsOf(group)) bytes += guardBytes(guard);
  for (const write of group.writes) bytes += operationBytes(operationOf(write));
  return bytes;
}

/** Returns why a group can never be written. */
export function refuse(group: WriteGroup, fence: readonly Guard[]): PhotonError | undefined {
  const where = group.writes[0]?.key ?? '';
  const maxWrites = limits.guards - fence.length - (group.guards?.length ?? 0);
  if (group.writes.length > maxWrites) {
    return new PhotonError('too_large', `${group.writes.length} writes in one group exceed the store's limit`, {
      where,
      expected: `at most ${maxWrites}`,
    });
  }
  const bytes = bytesOf(group);
  if (bytes > batchBytes) {
    return new PhotonError('too_large', `${bytes} bytes in one group exceed the store's limit`, {
      where,
      expected: `at most ${batchBytes} bytes`,
    });
  }
  if (new Set(group.writes.map((write) => write.key)).size !== group.writes.length) {
    return new PhotonError('invalid_argument', 'one group writes a key twice', {
      where,
      expected: 'each key at most once',
    });
  }
  return undefined;
}

/** Fills transactions. A group that shares a key with an earlier one waits for the next round. */
function pack(waiting: readonly Pending[], fence: readonly Guard[]): { batches: Pending[][]; later: Pending[] } {
  const batches: Pending[][] = [];
  const later: Pending[] = [];
  const writtenKeys = new Set<string>();
  const room = limits.guards - fence.length;
  let batch: Pending[] = [];
  let guardCount = 0;
  let bytes = 0;
  for (const pending of waiting) {
    const keys = pending.group.writes.map((write) => write.key);
    const size = keys.length + (pending.group.guards?.length ?? 0);
    const sharesKey = keys.some((key) => writtenKeys.has(key));
    // Deferred groups count too, so that no later group overtakes them.
    for (const key of keys) writtenKeys.add(key);
    if (sharesKey) {
      later.push(pending);
      continue;
    }
    if (guardCount + size > room || bytes + pending.bytes > batchBytes) {
      batches.push(batch);
      batch = [];
      guardCount = 0;
      bytes = 0;
    }
    batch.push(pending);
    guardCount += size;
    bytes += pending.bytes;
  }
  batches.push(batch);
  return { batches: batches.filter((batch) => batch.length > 0), later };
}

/** The groups of one transaction, which is sent until each has its outcome. */
class Batch {
  readonly #store: Store;
  readonly #fence: readonly Guard[];
  readonly #outcomes: Outcome[];
  #groups: Pending[];
  /** A response was lost: an apparent conflict may be our own write. */
  #responseLost = false;

  constructor(store: Store, groups: Pending[], fence: readonly Guard[], outcomes: Outcome[]) {
    this.#store = store;
    this.#groups = groups;
    this.#fence = fence;
    this.#outcomes = outcomes;
  }

  /**
   * Sends the transaction until each group is settled. It retries after a conflict or a lost response, a limited number
   * of times.
   */
  async send(): Promise<void> {
    for (let attempt = 1; this.#groups.length > 0; attempt++) {
      try {
        this.#settle(await this.#transact());
        if (attempt >= attempts) this.#fail(new PhotonError('conflict', 'other clients kept changing the same keys'));
      } catch (thrown) {
        const error = asPhotonError(thrown);
        const lost = error.code === 'store_timeout' || error.code === 'store_unreachable';
        if (!lost || attempt >= attempts) return this.#fail(error);
        this.#responseLost = true;
        const failure = await this.#awaitStore();
        if (failure) return this.#fail(failure);
      }
    }
  }

  #transact(): Promise<TransactionResult> {
    const all = mergeGroups(this.#groups.map(({ group }) => group));
    return this.#store.transact([...this.#fence, ...guardsOf(all)], all.writes.map(operationOf));
  }

  /** Waits for the store by a read, up to the deadline of a call, and returns its error, if any. */
  async #awaitStore(): Promise<PhotonError | undefined> {
    const key = this.#fence[0]?.key ?? this.#groups[0]?.group.writes[0]?.key ?? '';
    return this.#store.get(key).then(() => undefined, asPhotonError);
  }

  /**
   * Gives the groups their outcomes after a transaction. A group whose own guards hold remains for the next attempt.
   */
  #settle(result: TransactionResult): void {
    if (result.succeeded) return this.#recordOutcomes(() => ({ status: 'done', revision: result.revision }));
    const { current } = result;
    const fenced = this.#fence.some((guard) => !holds(guard, current.get(guard.key)));
    this.#recordOutcomes(({ group }) => {
      if (this.#responseLost && isWritten(group, current)) {
        return { status: 'done', revision: revisionOf(group, current, result.revision) };
      }
      return fenced ? { status: 'fenced' } : conflictOf(group, current);
    });
  }

  #fail(error: PhotonError): void {
    this.#recordOutcomes(() => ({ status: 'failed', error }));
  }

  /** Records the outcome of each group that has one. The others remain for the next attempt. */
  #recordOutcomes(outcomeOf: (pending: Pending) => Outcome | undefined): void {
    this.#groups = this.#groups.filter((pending) => {
      const outcome = outcomeOf(pending);
      if (outcome) this.#outcomes[pending.at] = outcome;
      return !outcome;
    });
  }
}

/** Checks whether a group was written; false if the caller must decide again. Throws the error of a failure. */
export function isDone(outcome: Outcome): boolean {
  if (outcome.status === 'failed') throw outcome.error;
  return outcome.status === 'done';
}

/** Returns one group with the writes of all, and each of their guards once. */
export function mergeGroups(groups: readonly WriteGroup[]): WriteGroup {
  const guards = new Map(groups.flatMap((group) => group.guards ?? []).map((guard) => [JSON.stringify(guard), guard]));
  return { writes: groups.flatMap(({ writes }) => writes), guards: [...guards.values()] };
}

/** Returns the conflict of a group with the current values; undefined if all its guards hold. */
export function conflictOf(group: WriteGroup, current: ReadonlyMap<string, KeyValue | undefined>): Outcome | undefined {
  const guards = guardsOf(group);
  if (guards.every((guard) => holds(guard, current.get(guard.key)))) return undefined;
  return { status: 'conflict', current: new Map(guards.map(({ key }) => [key, current.get(key)])) };
}

/** Returns all conditions of a group, with those of its writes. */
export function guardsOf(group: WriteGroup): Guard[] {
  return [...(group.guards ?? []), ...group.writes.map(guardOf)];
}

/** Returns the guard that holds while the key has the expected revision. */
export function guardOf(write: Write): Guard {
  return { key: write.key, modRevision: write.expect };
}

/** Returns the put, or the deletion if there is no value, without its guard. */
export function operationOf({ key, value, lease }: Write): Operation {
  return value === undefined
    ? { type: 'delete', key }
    : { type: 'put', key, value, ...(lease !== undefined && { lease }) };
}

/** Evaluates a guard as the store does. `kv`: undefined for an absent key, which has revision 0 and equals no value. */
export function holds(guard: Guard, kv: KeyValue | undefined): boolean {
  if ('modRevision' in guard) return (kv?.modRevision ?? 0) === guard.modRevision;
  if ('createRevision' in guard) return (kv?.createRevision ?? 0) === guard.createRevision;
  return kv?.value === guard.value;
}

/** Checks whether all keys have the values that the group writes, from one transaction. */
function isWritten(group: WriteGroup, current: ReadonlyMap<string, KeyValue | undefined>): boolean {
  const revisions = new Set<number>();
  for (const write of group.writes) {
    const kv = current.get(write.key);
    if (write.value === undefined ? kv !== undefined : !isWrittenBy(write, kv)) return false;
    if (kv) revisions.add(kv.modRevision);
  }
  return revisions.size <= 1;
}

function isWrittenBy(write: Write, kv: KeyValue | undefined): boolean {
  return (
    kv !== undefined && kv.modRevision > write.expect && kv.value === write.value && kv.lease === (write.lease ?? '0')
  );
}

function revisionOf(group: WriteGroup, current: ReadonlyMap<string, KeyValue | undefined>, now: number): number {
  const revisions = group.writes
    .map((write) => current.get(write.key)?.modRevision ?? 0)
    .filter((revision) => revision > 0);
  return revisions.length > 0 ? Math.max(...revisions) : now;
}
