// Writes a mark into the store's history soon after a change, so that programs can recognise an older state of the
// store.
// Guarantees: at most one write in `everyMs`, and none without changes; only the leader writes, and never overwrites
// another controller's mark.
// Callers must: note every change set of the mirror, and call `mark` only while they trust the store.
import type { Change } from '#store/follow.ts';
import type { Clock, Guard, KeyValue, Log, Random, Store } from '#platform/ports.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { keyOf, parseKey } from '#model/core/keys.ts';
import { type HistoryMark, isDecisive, withNewMark } from '#plan/store/store-history.ts';

/** If the store loses only the changes of this time, programs recognise that by the revision alone. */
const everyMs = 10_000;
const retryMs = 1000;

export class HistoryWriter {
  readonly #ports: { store: Store; clock: Clock; log: Log };
  readonly #clusterId: string;
  readonly #controllerId: string;
  #isDue = true;
  #notBeforeMs = Number.NEGATIVE_INFINITY;

  constructor(ports: { store: Store; clock: Clock; log: Log; random: Random }, clusterId: string) {
    this.#ports = ports;
    this.#clusterId = clusterId;
    this.#controllerId = ports.random.hex(8);
  }

  note(changes: readonly Change[]): void {
    this.#isDue ||= changes.some(({ key }) => isDecisive(parseKey(this.#clusterId, key)?.kind));
  }

  /**
   * Writes a mark if one is due. `kv`: the current record; `known`: the latest remembered mark. Returns the
   * milliseconds until the next call, or undefined if no mark is due.
   */
  async mark(fence: Guard, kv: KeyValue | undefined, known: HistoryMark | undefined): Promise<number | undefined> {
    const { store, clock, log } = this.#ports;
    const parsed = kv && parseEntry(this.#clusterId, kv);
    const history = parsed ? (parsed.ok && parsed.kind === 'history' ? parsed.entry.record : 'invalid') : 'absent';
    if (!this.#isDue && history !== 'invalid') return undefined;
    const waitMs = this.#notBeforeMs - clock.monotonic();
    if (waitMs > 0) return waitMs;
    this.#isDue = false;
    const key = keyOf(this.#clusterId, 'history');
    const value = encodeRecord(withNewMark(history, this.#controllerId, clock.now(), known));
    const guard: Guard = kv ? { key, modRevision: kv.modRevision } : { key, createRevision: 0 };
    const isWritten = await store.transact([fence, guard], [{ type: 'put', key, value }]).then(
      ({ succeeded }) => succeeded,
      (thrown: unknown) => {
        log.warn({ err: thrown }, 'could not mark the last change in the history of the store');
        return false;
      },
    );
    this.#isDue ||= !isWritten;
    this.#notBeforeMs = clock.monotonic() + (isWritten ? everyMs : retryMs);
    return this.#isDue ? this.#notBeforeMs - clock.monotonic() : undefined;
  }
}
