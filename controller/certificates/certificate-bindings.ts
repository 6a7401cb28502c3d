// Records the latest certificate of each service. When 500 nodes renew at once, all would write the same key, so each
// controller writes only its newest certificate now and then, and no request waits for it.
// Guarantees: a newer certificate is never replaced by an older one, unless it is dated in the future; a failed
// write is retried.
import type { Clock, Log, Store, Timer } from '#platform/ports.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import type { CertificateBinding } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { backdateMs } from '#plan/certificates/lifetime.ts';
import { commit, type WriteGroup } from '#store/commit.ts';

const waitMs = 500;

export class LatestBindings {
  readonly #options: { store: Store; clock: Clock; log: Log; clusterId: string };
  #latest = new Map<string, CertificateBinding>();
  #timer: Timer | undefined;
  #closed = false;

  constructor(options: { store: Store; clock: Clock; log: Log; clusterId: string }) {
    this.#options = options;
  }

  note(service: string, binding: CertificateBinding): void {
    this.#latest.set(service, binding);
    this.#arm();
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#timer?.cancel();
    await this.#write();
  }

  #arm(): void {
    if (this.#closed) return;
    this.#timer ??= this.#options.clock.after(waitMs, () => {
      this.#timer = undefined;
      void this.#write();
    });
  }

  /** Writes the latest certificates of services to the store, and queues again those that fail. */
  async #write(): Promise<void> {
    const batch = [...this.#latest];
    this.#latest = new Map();
    if (batch.length === 0) return;
    const { store, log } = this.#options;
    try {
      const groups = await Promise.all(batch.map(([service, binding]) => this.#groupOf(service, binding)));
      const outcomes = await commit(store, groups);
      for (const [at, outcome] of outcomes.entries())
        if (outcome.status === 'failed') throw outcome.error;
        else if (outcome.status === 'conflict') this.#requeue([batch[at]]);
    } catch (thrown) {
      log.warn({ err: thrown }, 'could not write the latest certificates of services yet');
      this.#requeue(batch);
    }
  }

  #requeue(batch: readonly ([string, CertificateBinding] | undefined)[]): void {
    for (const entry of batch) if (entry && !this.#latest.has(entry[0])) this.#latest.set(entry[0], entry[1]);
    this.#arm();
  }

  /** Returns the write of a service's latest certificate, or no write if the store has a newer one. */
  async #groupOf(service: string, binding: CertificateBinding): Promise<WriteGroup> {
    const { clock, clusterId, store } = this.#options;
    const key = keyOf(clusterId, 'service-certificate', service);
    const { kv } = await store.get(key);
    const before = parseRecord(clusterId, 'service-certificate', kv);
    const recordedMs = parseTimestamp(before?.last_rotated_at ?? '') ?? 0;
    const isNewer = recordedMs > (parseTimestamp(binding.last_rotated_at) ?? 0);
    const isInFuture = recordedMs > clock.now() + backdateMs;
    if (isNewer && !isInFuture) return { writes: [] };

    return { writes: [{ key, value: encodeRecord({ ...before, ...binding }), expect: kv?.modRevision ?? 0 }] };
  }
}
