// Deletes old join tokens, waiting machines, and the records of users' expired certificates and credentials. Every
// controller does so: each deletion is guarded by the revision that it read.
import type { ClusterPorts, Timer } from '#platform/ports.ts';
import { jittered } from '#platform/random.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { prefixOf } from '#model/core/keys.ts';
import { isExpired } from '#plan/access/credentials.ts';
import { isOldMachine, isOldToken } from '#plan/nodes/join-admission.ts';
import { commit, type WriteGroup } from '#store/commit.ts';

const everyMs = 3_600_000;

/** Deletes expired join tokens, waiting machines and certificates at intervals, until it is cancelled. */
export function startSweeping(options: ClusterPorts): { cancel(): void } {
  const { clock, random, log } = options;
  let timer: Timer | undefined;
  const arm = (): void => {
    timer = clock.after(jittered(random, everyMs, 0.5), () => {
      sweep(options).catch((error: unknown) =>
        log.warn(
          { err: error },
          'could not delete old join tokens, waiting machines and certificates yet; retrying later',
        ),
      );
      arm();
    });
  };
  arm();
  return { cancel: () => timer?.cancel() };
}

/** Returns the number of deleted records. */
export async function sweep({ store, clock, clusterId }: ClusterPorts): Promise<number> {
  const kinds = ['join-token', 'waiting-machine', 'client-certificate', 'credential'] as const;
  const lists = await Promise.all(kinds.map((kind) => store.list(prefixOf(clusterId, kind))));
  const expired = lists
    .flatMap(({ kvs }) => kvs)
    .filter((kv) => {
      const parsed = parseEntry(clusterId, kv);
      if (!parsed?.ok) return false;
      if (parsed.kind === 'join-token') return isOldToken(parsed.entry.record, clock.trustedNow());
      if (parsed.kind === 'client-certificate' || parsed.kind === 'credential')
        return isExpired(parsed.entry.record, clock.trustedNow());
      return parsed.kind === 'waiting-machine' && isOldMachine(parsed.entry.record, clock.trustedNow());
    });
  const outcomes = await commit(
    store,
    expired.map(({ key, modRevision }): WriteGroup => ({ writes: [{ key, expect: modRevision }] })),
  );
  return outcomes.filter(({ status }) => status === 'done').length;
}
