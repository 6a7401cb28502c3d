// Reports which services call those of this node, for suggested policies.
// Guarantees: writes only what nextReport decides, which is rarely anything, and only with the own session. While a sidecar does not
// answer, nothing is reported, as its callers are unknown; sidecars remember them for a day.
import type { Clock, Guard, Log, Random, SidecarAdmin, Store, Timer } from '#platform/ports.ts';
import { repeatSpread } from '#platform/time/periodic.ts';
import { encodeRecord, parseEntry } from '#model/entry.ts';
import type { SeenCalls } from '#model/generated.ts';
import { keyOf } from '#model/keys.ts';
import type { CallView } from '#model/sidecar-view.ts';
import { nextReport } from '#plan/security/seen-calls.ts';
import { commit } from '#store/commit.ts';
import type { Part } from '#agent/part.ts';

/** A sidecar that crashes forgets the callers of this time. */
const everyMs = 60_000;

export interface CallReportsOptions {
  store: Store;
  clock: Clock;
  random: Random;
  log: Log;
  clusterId: string;
  nodeId: string;
  /** The sidecars that are running now. */
  sidecars: () => Promise<SidecarAdmin[]>;
  /** The callers whose calls stay in the kernel. */
  localCalls: () => Promise<CallView[]>;
  /** The own session, while the store is trusted. */
  guard: () => Guard | undefined;
}

interface Reported {
  record: SeenCalls | undefined;
  modRevision: number;
}

/** Asks the sidecars about once a minute. */
export class CallReports implements Part {
  readonly #options: CallReportsOptions;
  /** The record in the store; undefined if it must be read. */
  #reported: Reported | undefined;
  #timer: Timer | undefined;

  constructor(options: CallReportsOptions) {
    this.#options = options;
  }

  start(): void {
    const onFailure = (thrown: unknown): void =>
      this.#options.log.info({ err: thrown }, 'could not report the callers of this node; the agent retries');
    this.#timer = repeatSpread(this.#options, everyMs, () => this.#report(), onFailure);
  }

  close(): void {
    this.#timer?.cancel();
  }

  async #report(): Promise<void> {
    const { store, clock, clusterId, nodeId, sidecars, localCalls, guard } = this.#options;
    // Also without the store, as the kernel notes a call only for minutes.
    const local = await localCalls();
    if (!guard()) return;
    const answers = await Promise.all((await sidecars()).map((sidecar) => sidecar.seenCalls()));
    const seen = answers.filter((answer) => answer !== undefined);
    if (seen.length < answers.length) return;
    const key = keyOf(clusterId, 'calls', nodeId);
    const { record: before, modRevision: expect } = (this.#reported ??= await this.#read(key));
    const record = nextReport(nodeId, before, [...seen.flat(), ...local], clock.now());
    const fence = guard();
    if (!record || !fence) return;
    this.#reported = undefined;
    const [outcome] = await commit(store, [{ writes: [{ key, value: encodeRecord(record), expect }] }], { fence: [fence] });
    if (outcome?.status === 'failed') throw outcome.error;
    if (outcome?.status === 'done') this.#reported = { record, modRevision: outcome.revision };
  }

  /** An unreadable record is replaced. */
  async #read(key: string): Promise<Reported> {
    const { kv } = await this.#options.store.get(key);
    const parsed = kv && parseEntry(this.#options.clusterId, kv);
    return { record: parsed?.ok && parsed.kind === 'calls' ? parsed.entry.record : undefined, modRevision: kv?.modRevision ?? 0 };
  }
}
