// The leader compacts the store's history, so that it does not grow without limit.
// Guarantees: never compacts revisions younger than `keepMs`, so that a watch can resume after an interruption of that
// length.
import type { BasePorts, Store } from '#platform/ports.ts';
import { jittered } from '#platform/random.ts';
import { repeat } from '#platform/time/periodic.ts';
import { asPhotonError } from '#model/core/errors.ts';

export interface CompactionOptions extends BasePorts {
  store: Store;
  /** The latest known revision of the store. */
  revision: () => number;
  leads: () => boolean;
  everyMs?: number;
  keepMs?: number;
  sampleMs?: number;
}

/** Starts the leader's regular compaction of the store, which keeps the revisions of the last `keepMs`. */
export function startCompaction(options: CompactionOptions): { stop(): void } {
  const { clock, random, log, store, revision, leads } = options;
  const everyMs = options.everyMs ?? 3_600_000;
  const keepMs = options.keepMs ?? 900_000;
  const sampleMs = options.sampleMs ?? 60_000;
  let samples: { atMs: number; revision: number }[] = [];
  let nextMs = clock.monotonic() + jittered(random, everyMs, 0.1);
  let compacted = 0;
  const compact = async (): Promise<void> => {
    // Each sample is the store's revision at one time. The newest one that is older than `keepMs` is the limit.
    const aged = samples.filter((sample) => clock.monotonic() - sample.atMs >= keepMs);
    samples = samples.filter((sample) => !aged.includes(sample) || sample === aged.at(-1));
    const upTo = aged.at(-1)?.revision ?? 0;
    if (clock.monotonic() < nextMs || !leads() || upTo <= compacted) return;
    nextMs = clock.monotonic() + jittered(random, everyMs, 0.1);
    try {
      await store.compact(upTo);
      log.info({ revision: upTo }, 'compacted the store');
    } catch (thrown) {
      const error = asPhotonError(thrown);
      // Another client has already compacted further.
      if (error.code !== 'store_compacted') return log.warn({ err: error }, 'could not compact the store');
    }
    compacted = upTo;
  };
  const timer = repeat(clock, sampleMs, 'compaction', () => {
    samples.push({ atMs: clock.monotonic(), revision: revision() });
    return compact();
  });
  return { stop: () => timer.cancel() };
}
