// Records events in the store for a limited time.
// Guarantees: `note` neither waits nor throws; the queue is bounded, and dropped events are counted and logged; a key
// is written at most once per window, with a count of its events; events expire with a few shared leases; nothing is
// written while nothing happens. Writes are guarded by revision and fence, so that a deposed writer writes none. Times
// are the writer's.
// Callers must: use codes from closed tables, as they become keys, and call `close`.
import type { ClusterPorts, Files, Guard, KeyValue, Timer } from '#platform/ports.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Event } from '#model/core/generated.ts';
import { keyOf, reportedKeyOf } from '#model/core/keys.ts';
import { isAhead, parseTimestamp, timestamp } from '#model/core/time.ts';
import type { EventNote } from '#plan/core/event.ts';
import { commit, type Outcome, type WriteGroup } from './commit.ts';

/** The writer of the events, and how long the store keeps them. */
export interface EventOptions extends Omit<ClusterPorts, 'random'> {
  /** The program's name, for users. */
  by: string;
  /** The node below whose reports an agent writes its events; absent for controllers. */
  nodeId?: string;
  /** Guard of every write; undefined while the program must not write. */
  fence: () => Guard | undefined;
  /** How long to keep an event after its last occurrence; up to a quarter more. */
  ttlS: () => number;
  /** File that keeps the lease over restarts; without it, each run that writes takes a new lease. */
  kept?: { files: Files; path: string } | undefined;
  /** Receives the number of written and dropped events, for metrics. */
  onOutcome?: ((outcome: EventOutcome, count: number) => void) | undefined;
}

export type EventOutcome = 'written' | 'dropped';

/** Events within this time share a write. */
const gatherMs = 500;
/**
 * Pause between two writes of one key. It grows while the message stays the same, so that an endless loop of events
 * costs little.
 */
const windowMs = { first: 10_000, most: 300_000 };
/** Pause while the program must not write, or the store refuses. */
const retryMs = 5000;
const closeMs = 2000;
const dropLogEveryMs = 60_000;
/** Keys in the queue, and keys per write: two transactions. */
const maxPending = 1000;
const batchSize = 250;
/** Limit of cached keys; for others, a conflict shows the current value. */
const maxCached = 2000;
const attempts = 4;

interface Pending {
  note: EventNote;
  count: number;
  firstMs: number;
  lastMs: number;
  /** Monotonic. */
  dueMs: number;
}

interface Known {
  event: Event | undefined;
  modRevision: number;
  /** Monotonic. */
  writtenMs: number;
  windowMs: number;
}

/**
 * Queues events and writes them in the background; a full queue drops events. The caller must call `close`, which
 * writes the rest of the queue.
 */
export class EventRecorder {
  readonly #options: EventOptions;
  #pending = new Map<string, Pending>();
  /** In the order of their last write. */
  readonly #known = new Map<string, Known>();
  #lease: { id: string; untilMs: number } | undefined;
  #resumed = false;
  #timer: Timer | undefined;
  #flushing: Promise<void> | undefined;
  #notBeforeMs = 0;
  /** Counts calls of `forget`, so that a failed write is not queued again after one. */
  #forgotten = 0;
  #dropped = 0;
  #dropLoggedMs = Number.NEGATIVE_INFINITY;
  #closed = false;

  constructor(options: EventOptions) {
    this.#options = options;
  }

  /** Queues events for a later write, and merges repeats of the same event. Drops them if the queue is full. */
  note(notes: readonly EventNote[]): void {
    if (notes.length === 0 || this.#closed) return;
    const { clock, clusterId, nodeId } = this.#options;
    const now = clock.now();
    const monotonic = clock.monotonic();
    for (const note of notes) {
      const ids = [note.kind, note.id, note.reason];
      const key =
        nodeId === undefined ? keyOf(clusterId, 'event', ...ids) : reportedKeyOf(clusterId, nodeId, 'event', ...ids);
      const before = this.#pending.get(key);
      if (before) this.#pending.set(key, { ...before, note, count: before.count + 1, lastMs: now });
      else if (this.#pending.size >= maxPending) this.#drop(1, 'the queue is full');
      else {
        const known = this.#known.get(key);
        const dueMs = Math.max(monotonic + gatherMs, known ? known.writtenMs + known.windowMs : 0);
        this.#pending.set(key, { note, count: 1, firstMs: now, lastMs: now, dueMs });
      }
    }
    this.#schedule();
  }

  /** Discards the queue: the caller may no longer report it. */
  forget(): void {
    this.#forgotten++;
    this.#drop(this.#pending.size, 'this program may no longer report them');
    this.#pending.clear();
    this.#known.clear();
  }

  /** Writes the queue, for at most two seconds. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#timer?.cancel();
    const { clock } = this.#options;
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = clock.after(closeMs, resolve);
    const written = (this.#flushing ?? Promise.resolve()).then(() => this.#flush(true));
    await Promise.race([written, promise]);
    timer.cancel();
  }

  /** Sets the timer that writes the pending events when the first is due. */
  #schedule(): void {
    if (this.#flushing || this.#closed || this.#pending.size === 0) return;
    const { clock } = this.#options;
    // The newest event may be due before the timer.
    this.#timer?.cancel();
    let dueMs = Number.POSITIVE_INFINITY;
    for (const pending of this.#pending.values()) dueMs = Math.min(dueMs, pending.dueMs);
    this.#timer = clock.after(Math.max(0, Math.max(dueMs, this.#notBeforeMs) - clock.monotonic()), () => {
      this.#timer = undefined;
      this.#flushing = this.#flush(false).finally(() => {
        this.#flushing = undefined;
        this.#schedule();
      });
    });
  }

  /**
   * Writes a batch of the due events, or with `all` of any, and queues those again that it could not write. Never
   * rejects.
   */
  async #flush(all: boolean): Promise<void> {
    if (this.#pending.size === 0) return;
    const fence = this.#options.fence();
    if (!fence) return this.#delayNextFlush();
    const unwritten = this.#takeDue(all);
    const forgotten = this.#forgotten;
    try {
      const lease = await this.#leaseNow();
      const error = await this.#write(unwritten, lease, fence);
      if (error) throw error;
    } catch (thrown) {
      const error = asPhotonError(thrown);
      if (error.code === 'lease_lost') this.#lease = undefined;
      this.#options.log.debug({ err: error }, 'could not write events; they will be retried');
    }
    if (unwritten.size === 0) return;
    if (forgotten === this.#forgotten) this.#requeue(unwritten);
    else for (const { count } of unwritten.values()) this.#drop(count, 'this program may no longer report them');
    this.#delayNextFlush();
  }

  #delayNextFlush(): void {
    this.#notBeforeMs = this.#options.clock.monotonic() + retryMs;
  }

  #takeDue(all: boolean): Map<string, Pending> {
    const now = this.#options.clock.monotonic();
    const taken = new Map<string, Pending>();
    for (const [key, pending] of this.#pending) {
      if (!all && pending.dueMs > now) continue;
      taken.set(key, pending);
      if (taken.size === batchSize) break;
    }
    for (const key of taken.keys()) this.#pending.delete(key);
    return taken;
  }

  /** Queues events again. Newer ones of the same key replace the message and add to the count. */
  #requeue(unwritten: ReadonlyMap<string, Pending>): void {
    const newer = this.#pending;
    this.#pending = new Map(unwritten);
    for (const [key, pending] of newer) {
      const before = this.#pending.get(key);
      if (before) this.#pending.set(key, { ...pending, count: pending.count + before.count, firstMs: before.firstMs });
      else if (this.#pending.size < maxPending) this.#pending.set(key, pending);
      else this.#drop(pending.count, 'the queue is full');
    }
  }

  /**
   * Writes events, and retries after conflicts. Removes each written or dropped key from `unwritten`, and returns the
   * error that prevented the others.
   */
  async #write(unwritten: Map<string, Pending>, lease: string, fence: Guard): Promise<PhotonError | undefined> {
    const { store } = this.#options;
    for (let attempt = 0; attempt < attempts && unwritten.size > 0; attempt++) {
      const batch = [...unwritten].map(([key, pending]) => ({ key, pending, event: this.#eventOf(key, pending) }));
      const groups = batch.map(({ key, event }): WriteGroup => {
        return { writes: [{ key, value: encodeRecord(event), expect: this.#known.get(key)?.modRevision ?? 0, lease }] };
      });
      const outcomes = await commit(store, groups, { fence: [fence] });
      let error: PhotonError | undefined;
      for (const [at, { key, pending, event }] of batch.entries()) {
        const outcome = outcomes[at];
        if (outcome && this.#isSettled(key, pending, event, outcome)) unwritten.delete(key);
        if (outcome?.status === 'fenced')
          error ??= new PhotonError('fenced', 'the writer is no longer the leader, or lost its session');
        else if (outcome?.status === 'failed') error ??= outcome.error;
      }
      if (error && unwritten.size > 0) return error;
    }
    // Other writers keep reporting the same event, so this one adds nothing.
    for (const { count } of unwritten.values()) this.#drop(count, 'other writers kept changing them');
    unwritten.clear();
    return undefined;
  }

  /** Handles the outcome of a write, and returns whether its key needs no further attempt. */
  #isSettled(key: string, { count }: Pending, event: Event, outcome: Outcome): boolean {
    switch (outcome.status) {
      case 'done':
        this.#cache(key, this.#writtenNow(key, event, outcome.revision));
        this.#options.onOutcome?.('written', count);
        return true;
      case 'conflict':
        this.#cache(key, knownOf(this.#options.clusterId, outcome.current.get(key)));
        return false;
      case 'fenced':
        return false;
      case 'failed':
        if (outcome.error.class !== 'invalid') return false;
        // A retry would be refused again.
        this.#options.log.warn({ key, err: outcome.error }, 'dropped an invalid event');
        this.#drop(count, 'the store refused them');
        return true;
    }
  }

  /**
   * Returns what to remember of a written event. If its message keeps repeating, the pause before its next write
   * doubles.
   */
  #writtenNow(key: string, event: Event, modRevision: number): Known {
    const writtenMs = this.#options.clock.monotonic();
    const before = this.#known.get(key);
    const hasSameMessage = before?.event?.message === event.message;
    const keepsRepeating = hasSameMessage && writtenMs - before.writtenMs < 2 * before.windowMs;
    return {
      event,
      modRevision,
      writtenMs,
      windowMs: keepsRepeating ? Math.min(windowMs.most, 2 * before.windowMs) : windowMs.first,
    };
  }

  #cache(key: string, known: Known): void {
    this.#known.delete(key);
    this.#known.set(key, known);
    if (this.#known.size <= maxCached) return;
    const [oldest] = this.#known.keys();
    if (oldest !== undefined) this.#known.delete(oldest);
  }

  /** Returns the record for a pending event, whose count and first time continue those of the stored one. */
  #eventOf(key: string, { note, count, firstMs, lastMs }: Pending): Event {
    const before = this.#known.get(key)?.event;
    // Ids of instances are unique within a service only.
    const continued = before && before.service === note.service ? before : undefined;
    const recordedMs = parseTimestamp(continued?.first_at ?? '') ?? firstMs;
    const beganMs = isAhead(recordedMs, lastMs) ? lastMs : recordedMs;
    return {
      kind: note.kind,
      id: note.id,
      ...(note.service !== undefined && { service: note.service }),
      reason: note.reason,
      ...(note.details && { details: note.details }),
      message: short(note.message, 1000),
      ...(note.cause !== undefined && { cause: short(note.cause, 500) }),
      count: (continued?.count ?? 0) + count,
      first_at: timestamp(beganMs),
      // The clock may have been set back since.
      last_at: timestamp(Math.max(beganMs, lastMs)),
      by: short(this.#options.by, 128),
    };
  }

  /** Returns the current lease if it lives long enough for an event, else a new one. */
  async #leaseNow(): Promise<string> {
    const { clock, log, kept, store } = this.#options;
    const ttlS = this.#options.ttlS();
    if (!this.#lease && !this.#resumed) {
      this.#resumed = true;
      this.#lease = await this.#resume();
    }
    const now = clock.monotonic();
    if (this.#lease && this.#lease.untilMs - now >= ttlS * 1000) return this.#lease.id;
    const lifeS = Math.ceil(ttlS * 1.25);
    const id = await store.leaseGrant(lifeS);
    this.#lease = { id, untilMs: now + lifeS * 1000 };
    await kept?.files
      .write(kept.path, `${id}\n`, 0o600)
      .catch((error: unknown) => log.debug({ err: error }, "could not save the events' lease"));
    return id;
  }

  async #resume(): Promise<{ id: string; untilMs: number } | undefined> {
    const { clock, kept, store } = this.#options;
    const id = (await kept?.files.read(kept.path).catch(() => undefined))?.trim();
    if (id === undefined || !/^[1-9]\d{0,19}$/.test(id)) return undefined;
    const lifetime = await store.leaseTimeToLive(id);
    return lifetime && lifetime.ttlS > 0 ? { id, untilMs: clock.monotonic() + lifetime.ttlS * 1000 } : undefined;
  }

  #drop(count: number, why: string): void {
    if (count === 0) return;
    const { clock, log, onOutcome } = this.#options;
    onOutcome?.('dropped', count);
    this.#dropped += count;
    if (clock.monotonic() - this.#dropLoggedMs < dropLogEveryMs) return;
    this.#dropLoggedMs = clock.monotonic();
    log.warn({ dropped: this.#dropped }, `dropped events: ${why}`);
    this.#dropped = 0;
  }
}

function knownOf(clusterId: string, kv: KeyValue | undefined): Known {
  const event = parseRecord(clusterId, 'event', kv);
  return { event, modRevision: kv?.modRevision ?? 0, writtenMs: Number.NEGATIVE_INFINITY, windowMs: windowMs.first };
}

function short(text: string, maxLength: number): string {
  return text.length > maxLength ? `${text.slice(0, maxLength - 1)}…` : text;
}
