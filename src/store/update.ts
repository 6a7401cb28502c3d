// Guarded read-modify-write of one key.
// Guarantees: writes only if the key still has the value that `change` received; otherwise calls `change` again with
// the new value.
// Callers must: decide from `current` alone in `change`, as it may run several times.
import type { Guard, KeyValue, Store } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import { commitOne, type Outcome, type Write } from './commit.ts';

export type Decision = { put: string; lease?: string } | { delete: true } | { keep: true };

/** The result of an update. `changed` is false if nothing was written. */
export interface Updated {
  /** The value before the update: the last value that `change` received. */
  before: KeyValue | undefined;
  /** Revision of the write, or of the read if nothing was written. */
  revision: number;
  changed: boolean;
}

/** `fence`: further guards of the write, such as that of a leader. */
export interface UpdateOptions {
  fence?: readonly Guard[];
  /** Writes instead of `commit`, for example together with an audit record. `before`: the text to replace. */
  write?: (write: Write, before: string | undefined) => Promise<Outcome>;
}

const attempts = 16;

/**
 * Updates a key. Throws `conflict` if others kept changing it, `fenced` if the fence is broken, and errors of the store
 * or `change`.
 */
export async function updateRecord(
  store: Store,
  key: string,
  change: (current: KeyValue | undefined) => Decision,
  options: UpdateOptions = {},
): Promise<Updated> {
  const write = options.write ?? ((write) => commitOne(store, { writes: [write] }, ...(options.fence ?? [])));
  let { kv: before, revision } = await store.get(key);
  for (let attempt = 0; attempt < attempts; attempt++) {
    const decision = change(before);
    if ('keep' in decision || ('delete' in decision && !before)) return { before, revision, changed: false };
    const put = 'put' in decision && {
      value: decision.put,
      ...(decision.lease !== undefined && { lease: decision.lease }),
    };
    const outcome = await write({ key, expect: before?.modRevision ?? 0, ...put }, before?.value);
    switch (outcome.status) {
      case 'done':
        return { before, revision: outcome.revision, changed: true };
      case 'fenced':
        throw new PhotonError('fenced', 'not written: the writer is no longer the leader, or lost its session', {
          where: key,
        });
      case 'failed':
        throw outcome.error;
      case 'conflict':
        before = outcome.current.get(key);
        revision = before?.modRevision ?? revision;
    }
  }
  throw new PhotonError('conflict', `other clients changed the key during all ${attempts} attempts`, { where: key });
}
