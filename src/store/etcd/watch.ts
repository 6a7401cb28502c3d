// One watch of one range, with its own gRPC stream, which never resumes.
// Guarantees: whole revisions, in order, each once; `onEnd` once unless cancelled, and nothing after it. A stopped
// server, a half-open connection, a member that the others have left behind, and a store that was rolled back below
// `fromRevision` end the watch. etcd3's own watcher resumes from the header's revision, which can be far ahead of the
// events (mvcc/watcher_group.go), so it is not used.
import type { IEvent, IWatchRequest, IWatchResponse } from 'etcd3';
import type { WatchEvent, WatchHandlers } from '#platform/ports.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { type EtcdConnection, shortCallMs } from './connection.ts';
import { keyValue, rangeRequest, revisionNumber } from './convert.ts';
import { storeError } from './errors.ts';

/** At each tick the client asks the server for progress. At its third silent tick, a watch is lost. */
const tickMs = 5_000;
const maxSilentTicks = 3;
/** One stream can stall on a live connection. So after two minutes without a response, a watch asks out of turn. */
const maxQuietTicks = 24;

interface Stream {
  write(item: IWatchRequest): void;
  end(): void;
  cancel(): void;
  on(event: 'data', handler: (item: IWatchResponse) => void): unknown;
  on(event: 'error', handler: (error: Error) => void): unknown;
  on(event: 'end', handler: () => void): unknown;
}

/** The watch behind `Store.watch`. It reports failures to `onEnd`. */
export class EtcdWatch {
  /** The created watches, the next one to ask first. They share a timer, which wakes client and store once. */
  static readonly #all = new Set<EtcdWatch>();
  static #ticker: NodeJS.Timeout | undefined;

  readonly #connection: EtcdConnection;
  readonly #prefix: string;
  readonly #handlers: WatchHandlers;
  readonly #fromRevision: number;
  readonly #source: ReturnType<EtcdConnection['stream']>;
  /** Until the watch is created, an early tick would report a timeout. */
  readonly #ownTicker: NodeJS.Timeout;
  /** The last revision that was delivered, or that contains nothing for this watch. */
  #revision: number;
  #silentTicks = 0;
  /** Whether it waits for the response to its own request for progress. */
  #isAsking = false;
  /** Whether that response counts for the other watches of its client. */
  #hasTurn = false;
  /** The ticks since the last response on its own stream. */
  #ticksSinceOwnResponse = 0;
  #isCreated = false;
  #stream: Stream | undefined;
  #fragments: IEvent[] = [];
  #over = false;
  readonly #onOver: () => void;

  constructor(
    connection: EtcdConnection,
    prefix: string,
    fromRevision: number,
    handlers: WatchHandlers,
    onOver: () => void,
  ) {
    this.#connection = connection;
    this.#prefix = prefix;
    this.#handlers = handlers;
    this.#fromRevision = fromRevision;
    this.#revision = fromRevision - 1;
    this.#onOver = onOver;
    this.#source = connection.stream();
    this.#ownTicker = setInterval(() => this.#tick(true), tickMs);
    this.#open().catch((error: unknown) => this.#fail(error));
  }

  /**
   * Advances the timer of each watch, and lets some ask for progress. The watches of one client share its connection,
   * so they take turns to ask for progress: a sidecar has several for each service. After a missing response, each asks
   * for itself.
   */
  static #tickAll(): void {
    for (const watches of Map.groupBy(EtcdWatch.#all, (watch) => watch.#source.client).values()) {
      const isInDoubt = watches.some((watch) => watch.#silentTicks > 0);
      for (const [at, watch] of watches.entries()) {
        watch.#ticksSinceOwnResponse++;
        watch.#hasTurn = at === 0;
        watch.#tick(isInDoubt || watch.#hasTurn || watch.#ticksSinceOwnResponse >= maxQuietTicks);
        watch.#checkMember().catch((error: unknown) => watch.#fail(error));
        if (watch.#hasTurn && EtcdWatch.#all.delete(watch)) EtcdWatch.#all.add(watch);
      }
    }
  }

  cancel(): void {
    this.#finish();
  }

  /** Opens the stream, and asks etcd to watch the prefix from the start revision. */
  async #open(): Promise<void> {
    const stream = (await this.#source.client.watchClient.watch()) as Stream;
    // Add the listener first, even if the watch was cancelled: an unhandled error would end the program.
    stream.on('error', (error) => this.#fail(error));
    if (this.#over) return endStream(stream);
    this.#stream = stream;
    stream.on('data', (response) => this.#read(response));
    stream.on('end', () => this.#end('lost', 'etcd ended the watch'));
    stream.write({
      create_request: {
        ...rangeRequest(this.#prefix),
        start_revision: this.#fromRevision,
        progress_notify: true,
        fragment: true,
      },
    });
  }

  /** Handles one response of the watch stream. It collects fragments until the response is complete. */
  #read(response: IWatchResponse): void {
    if (this.#over) return;
    this.#silentTicks = 0;
    this.#ticksSinceOwnResponse = 0;
    if (this.#hasTurn) this.#confirmOthers();
    this.#hasTurn = false;
    this.#isAsking = false;
    if (this.#over) return;
    try {
      if (response.canceled) return this.#canceled(response);
      if (response.created) return this.#created(revisionNumber(response.header.revision));
      this.#fragments.push(...response.events);
      if (response.fragment) return;
      this.#deliver(response);
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Reports the response of the server to the watches of this client that have not asked in this tick. */
  #confirmOthers(): void {
    for (const watch of EtcdWatch.#all) {
      if (watch.#silentTicks === 0 || watch.#isAsking || watch.#source.client !== this.#source.client) continue;
      watch.#silentTicks = 0;
      try {
        watch.#handlers.onEvents([], watch.#revision);
      } catch (error) {
        watch.#fail(error);
      }
    }
  }

  /** Delivers the collected events that are new, and advances the watch's revision. */
  #deliver(response: IWatchResponse): void {
    const parts = this.#fragments;
    this.#fragments = [];
    const events = parts.map(eventOf).filter((event) => event.kv.modRevision > this.#revision);
    const last = events.at(-1);
    if (last) this.#revision = last.kv.modRevision;
    // A progress notification for this watch comes after all events up to its revision. A response to a progress
    // request (watch id -1) may overtake events before etcd 3.4.25 and 3.5.8: it only shows that the server is alive.
    else if (response.watch_id !== '-1')
      this.#revision = Math.max(this.#revision, revisionNumber(response.header.revision));
    this.#handlers.onEvents(events, this.#revision);
  }

  /** Handles etcd's confirmation of the watch. It ends the watch if the store is behind the revision to start from. */
  #created(revision: number): void {
    this.#isCreated = true;
    clearInterval(this.#ownTicker);
    // The first shared tick may come early.
    if (EtcdWatch.#all.size === 0) EtcdWatch.#ticker = setInterval(() => EtcdWatch.#tickAll(), tickMs);
    EtcdWatch.#all.add(this);
    this.#source.opened();
    if (revision >= this.#fromRevision - 1) return this.#handlers.onEvents([], this.#revision);
    // This member is behind a known revision. Either it lags, or the store was emptied or restored and would stay
    // silent for long.
    this.#readRevision().then(
      (now) => {
        if (this.#over) return;
        if (now >= this.#fromRevision - 1) return this.#handlers.onEvents([], this.#revision);
        this.#end(
          'compacted',
          `the store is at revision ${now}, behind ${this.#fromRevision - 1}: it was emptied or restored`,
        );
      },
      (error: unknown) => this.#fail(error),
    );
  }

  /** Ends the watch that etcd has cancelled, with the reason: a compaction, an expired session, or another. */
  #canceled(response: IWatchResponse): void {
    const compactRevision = revisionNumber(response.compact_revision);
    if (compactRevision > 0) {
      return this.#end(
        'compacted',
        `revision ${this.#fromRevision} is compacted, the oldest is ${compactRevision}`,
        compactRevision,
      );
    }
    const reason = response.cancel_reason;
    if (!/permission|auth/i.test(reason)) return this.#end('lost', reason || 'etcd cancelled the watch');
    // etcd reports an expired session as a missing permission. A read renews the session, and shows which it was.
    this.#readRevision().then(
      () => this.#end('lost', 'the session with etcd expired and is renewed'),
      (error: unknown) => this.#fail(error),
    );
  }

  async #readRevision(): Promise<number> {
    const options = { what: 'watch', where: this.#prefix, ...shortCallMs };
    const answer = await this.#connection.call(options, (client, limit) =>
      client.kv.range({ ...rangeRequest(this.#prefix), limit: 1, keys_only: true }, limit),
    );
    return revisionNumber(answer.header.revision);
  }

  /**
   * Counts one tick without a response, ends the watch after too many, and with `asks` requests progress. It counts
   * ticks, not time: a blocked event loop causes one tick only, and reads waiting responses first.
   */
  #tick(asks: boolean): void {
    if (this.#over) return;
    this.#silentTicks++;
    if (!this.#isCreated)
      this.#source.unreachable(new PhotonError('store_timeout', 'watch: timed out', { where: this.#source.endpoint }));
    if (this.#silentTicks >= maxSilentTicks) {
      this.#source.failed();
      this.#end('lost', `no response from ${this.#source.endpoint} for ${((maxSilentTicks - 1) * tickMs) / 1000} s`);
    } else if (asks) {
      this.#isAsking = true;
      this.#stream?.write({ progress_request: {} });
    }
  }

  /**
   * Ends the watch if its member is left behind by the others: such a member still responds to the requests for
   * progress.
   */
  async #checkMember(): Promise<void> {
    const isLeftBehind = await this.#source.isLeftBehind(rangeRequest(this.#prefix).key);
    if (!isLeftBehind || this.#over) return;
    this.#source.failed();
    this.#end('lost', `${this.#source.endpoint} serves no reads, but another member does`);
  }

  #fail(thrown: unknown): void {
    const error: PhotonError = this.#connection.closed.aborted
      ? asPhotonError(thrown)
      : storeError(thrown, 'watch', this.#prefix);
    this.#source.failed();
    if (!this.#over && error.code === 'store_unreachable') this.#source.unreachable(error);
    this.#end(
      error.code === 'store_denied' ? 'denied' : error.code === 'store_compacted' ? 'compacted' : 'lost',
      error.message,
    );
  }

  #end(reason: 'compacted' | 'lost' | 'denied', message: string, compactRevision?: number): void {
    if (!this.#finish()) return;
    this.#handlers.onEnd({ reason, message, ...(compactRevision !== undefined && { compactRevision }) });
  }

  /** Closes the watch, and returns whether it was still open. */
  #finish(): boolean {
    if (this.#over) return false;
    this.#over = true;
    clearInterval(this.#ownTicker);
    if (EtcdWatch.#all.delete(this) && EtcdWatch.#all.size === 0) clearInterval(EtcdWatch.#ticker);
    if (this.#stream) endStream(this.#stream);
    this.#fragments = [];
    this.#onOver();
    return true;
  }
}

/** Ends a stream before it cancels it: otherwise etcd3 treats its host as failed, and drops the other streams. */
function endStream(stream: Stream): void {
  stream.end();
  stream.cancel();
}

function eventOf(event: IEvent): WatchEvent {
  const kv = keyValue(event.kv);
  // The types say Put and Delete; etcd sends PUT and DELETE.
  return { type: event.type.toUpperCase() === 'PUT' ? 'put' : 'delete', key: kv.key, kv };
}
