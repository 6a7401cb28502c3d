// Keeps on disk what a restarted agent needs during an outage of the store: the desired state, and the outage's length.
// Guarantees: a failed write fails no pass. A full disk becomes a condition of the node.
import { asPhotonError } from '#model/core/errors.ts';
import { explain } from '#model/explain/reasons.ts';
import type { ConditionView } from '#plan/core/conditions.ts';
import type { Log } from '#platform/ports.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import type { DesiredStateReader } from './desired.ts';
import type { OutageTimer } from './store-outage.ts';

/** Loads both at the start, and saves them after each pass. */
export class SavedState implements Part {
  readonly desired: DesiredStateReader;
  readonly outage: OutageTimer;
  readonly #log: Log;
  #diskFull: string | undefined;

  constructor(desired: DesiredStateReader, outage: OutageTimer, log: Log) {
    this.desired = desired;
    this.outage = outage;
    this.#log = log;
  }

  async start(): Promise<void> {
    await this.desired.load();
    await this.outage.load();
  }

  /** Saves the desired state after a pass. A failure is logged, and a full disk is noted. */
  async follow({ snapshot, work }: PassResult): Promise<void> {
    try {
      await this.desired.settle(work, snapshot);
      await this.outage.keep(snapshot.assignments.some((assignment) => assignment.stop_after_s !== undefined));
      this.#diskFull = undefined;
    } catch (thrown) {
      const error = asPhotonError(thrown);
      // The agent continues without the file: it is only needed in a later outage.
      this.#log.warn({ err: error }, 'could not save the desired state');
      this.#diskFull = error.code === 'disk_full' ? error.explain() : undefined;
    }
  }

  /** Returns the condition `disk_full` if the last write failed for that reason. */
  conditions(): ConditionView[] {
    return this.#diskFull === undefined
      ? []
      : [{ type: 'disk_full', ...explain('disk_full', { problem: this.#diskFull }) }];
  }
}
