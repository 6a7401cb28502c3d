// The leader limits the number of events in the store.
// Guarantees: deletes only above the limit, and then the oldest events of the writers with the most, so that no node
// pushes out the events of others; never delays a plan.
// Callers must: apply every change set of a mirror of the cluster, in order, and call `stop`.
import type { ChangeSet } from '#store/follow.ts';
import { contain } from '#platform/exceptions.ts';
import type { ClusterPorts, Guard, Timer } from '#platform/ports.ts';
import { parseKey } from '#model/core/keys.ts';
import { commit } from '#store/commit.ts';

export interface EventBoundOptions extends Omit<ClusterPorts, 'random'> {
  /** Guard of the deletions; undefined while this controller does not lead. */
  fence: () => Guard | undefined;
  most?: number;
}

/** Deletes a tenth more than necessary, so that the next event does not exceed the limit again. */
const roomShare = 0.1;
const pauseMs = 5000;

export class EventBound {
  readonly #options: EventBoundOptions;
  readonly #maxEvents: number;
  /** Key → mod_revision. */
  readonly #events = new Map<string, number>();
  #timer: Timer | undefined;
  #stopped = false;

  constructor(options: EventBoundOptions) {
    this.#options = options;
    this.#maxEvents = options.most ?? 5000;
  }

  apply({ changes }: ChangeSet): void {
    for (const { key, after } of changes) {
      if (parseKey(this.#options.clusterId, key)?.kind !== 'event') continue;
      if (after) this.#events.set(key, after.modRevision);
      else this.#events.delete(key);
    }
    if (this.#events.size > this.#maxEvents && !this.#timer) this.#trimLater();
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  #trimLater(): void {
    if (this.#stopped) return;
    const owner = { destroy: () => this.#trimLater() };
    this.#timer = this.#options.clock.after(
      pauseMs,
      contain('event_bound', owner, () => this.#trim()),
    );
  }

  /** Deletes events if the store has too many, starting with the oldest of the nodes that have the most. */
  async #trim(): Promise<void> {
    const { clusterId, fence, log, store } = this.#options;
    const guard = fence();
    const surplus = this.#events.size - this.#maxEvents;
    if (guard && surplus > 0) {
      const count = surplus + Math.ceil(this.#maxEvents * roomShare);
      const newestFirst = [...this.#events].sort(([, a], [, b]) => b - a);
      // `newer` counts the newer events of the same node, so the highest values are the oldest of the busiest nodes.
      const oldest = [...Map.groupBy(newestFirst, ([key]) => parseKey(clusterId, key)?.ids['node_id']).values()]
        .flatMap((own) => own.map(([key, expect], newer) => ({ key, expect, newer })))
        .sort((a, b) => b.newer - a.newer)
        .slice(0, count);
      await commit(
        store,
        oldest.map(({ key, expect }) => ({ writes: [{ key, expect }] })),
        { fence: [guard] },
      );
      log.info(
        { deleted: oldest.length },
        `the store had more than ${this.#maxEvents} events: deleted those with the oldest updates`,
      );
    }
    this.#timer = undefined;
    if (surplus > 0) this.#trimLater();
  }
}
