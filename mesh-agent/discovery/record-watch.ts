// The valid records below some keys, as the store last returned them while it was trusted.
// Guarantees: a record that becomes invalid keeps its previous content (unknown is not absent), and the problem is
// reported; a record that causes an exception counts as invalid and is retried. Deletions and new lists count only
// after the store was checked, so that an emptied, older or foreign store removes nothing. Records are saved on disk
// for a restart without the store.
// Callers must: call `close`.
import type { Change, ChangeSet } from '#store/follow.ts';
import { contain, noteException } from '#platform/exceptions.ts';
import type { ClusterPorts, Store } from '#platform/ports.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { keyOf } from '#model/core/keys.ts';
import type { AnyRecord, Kind } from '#model/core/kinds.ts';
import {
  laterMemory,
  parseStoreMemory,
  refusalText,
  type StoreMemory,
  type StoreRefusal,
  trustStore,
  viewOfStore,
} from '#plan/store/store-trust.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';
import type { StateFile } from './state-file.ts';

export interface KnownRecord {
  kind: Kind;
  ids: Record<string, string>;
  record: AnyRecord;
  /** The text in the store, for the saved file. */
  text: string;
}

/** What a sidecar knows of its store, shared by all of its records. */
export interface KnownStore {
  memory: StoreMemory | undefined;
  refusal: StoreRefusal | undefined;
}

export interface RecordsOptions extends ClusterPorts {
  known: KnownStore;
  /** Without the key of the cluster's meta, which is always included. */
  prefixes: readonly string[];
  file: StateFile;
  /** Records or problems changed, or the first ones are known. */
  onChange: () => void;
}

/** Content of a state file. */
interface SavedRecords {
  memory?: StoreMemory | undefined;
  /** When the store last confirmed the records, ms since 1970. */
  at?: number;
  records: { key: string; text: string }[];
}

const saveDelayMs = 500;
const checkAgainMs = 1000;
const what = 'record';

export class Records {
  readonly #options: RecordsOptions;
  readonly #metaKey: string;
  readonly #historyKey: string;
  readonly #known = new Map<string, KnownRecord>();
  readonly #broken = new Map<string, string>();
  #mirror: Mirror | undefined;
  #source: 'nothing' | 'file' | 'store' = 'nothing';
  #wasLive = false;
  /** When the store last confirmed the records, monotonic ms; for use while it is not followed. */
  #liveUntilMs = Number.NEGATIVE_INFINITY;
  #distrust: StoreRefusal | undefined;
  /**
   * Updates wait for a check. Later ones then wait too: callers must not see that an instance stops before they see the
   * one that replaces it.
   */
  #isBehind = false;
  #checking = false;
  #isCheckDue = false;
  #saveTimer: { cancel(): void } | undefined;
  #retryTimer: { cancel(): void } | undefined;
  #closed = false;

  constructor(options: RecordsOptions) {
    this.#options = options;
    this.#metaKey = keyOf(options.clusterId, 'cluster');
    this.#historyKey = keyOf(options.clusterId, 'history');
  }

  /** Reads the file, then starts to watch. Resolves when the file was read. */
  async open(): Promise<void> {
    const { store, known, prefixes, clock, random, log, file } = this.#options;
    const kept = (await file.read()) as SavedRecords | undefined;
    if (kept && !this.#closed) {
      known.memory = laterMemory(known.memory, parseStoreMemory(kept.memory));
      for (const { key, text } of kept.records) this.#take(key, text);
      this.#source = 'file';
      this.#liveUntilMs = clock.monotonic() - Math.max(0, clock.now() - (kept.at ?? clock.now()));
    }
    if (this.#closed) return;
    this.#mirror = openMirror(store, [this.#metaKey, ...prefixes], { clock, random, log, proof: this.#historyKey });
    this.#mirror.ready.catch(() => undefined);
    // After an exception all records are read again.
    const owner = { destroy: () => this.#check() };
    this.#mirror.onChange(contain(what, owner, (change: ChangeSet) => this.#changed(change)));
    this.#options.onChange();
  }

  /** Checks whether any records are known, perhaps from the file. */
  get isKnown(): boolean {
    return this.#source !== 'nothing';
  }

  /** Checks whether the store has not confirmed the saved records yet. */
  get isFromFile(): boolean {
    return this.#source === 'file';
  }

  get isLive(): boolean {
    return this.#source === 'store' && this.#distrust === undefined && this.#mirror?.state() === 'live';
  }

  /** Returns the maximum age of the records in ms: 0 while the store is followed, undefined if none are known. */
  staleMs(): number | undefined {
    if (!this.isKnown) return undefined;
    return this.isLive ? 0 : this.#options.clock.monotonic() - this.#liveUntilMs;
  }

  all(): Iterable<KnownRecord> {
    return this.#known.values();
  }

  get(key: string): KnownRecord | undefined {
    return this.#known.get(key);
  }

  /** Checks whether a key exists, but never had a valid record. */
  isBroken(key: string): boolean {
    return this.#broken.has(key) && !this.#known.has(key);
  }

  problems(): string[] {
    return [...(this.#distrust ? [refusalText(this.#distrust)] : []), ...this.#broken.values()];
  }

  /** Stops watching. With `keep`, writes the file even without changes, to record the current time. */
  async close({ keep = false } = {}): Promise<void> {
    this.#closed = true;
    this.#retryTimer?.cancel();
    this.#saveTimer?.cancel();
    // Close the mirror before waiting for the disk, so that watches do not accumulate.
    const saved = this.#saveTimer || (keep && this.isKnown) ? this.#save() : undefined;
    this.#mirror?.close();
    await saved;
  }

  /**
   * Applies changes from the mirror at once if the store is trusted. Anything doubtful, such as a deletion, first needs
   * a check of the store.
   */
  #changed(change: ChangeSet): void {
    if (this.#closed) return;
    this.#noteContact();
    const { known } = this.#options;
    const updates = change.changes.filter(({ after }) => after !== undefined);
    const hasDeletions = updates.length < change.changes.length;
    const isTrusted =
      !change.relisted && this.#source === 'store' && this.#distrust === undefined && known.refusal === undefined;
    if (
      this.#isBehind ||
      !isTrusted ||
      !updates.every((update) => update.key !== this.#metaKey && this.#isNextMark(update, change.revision))
    ) {
      this.#isBehind ||= change.relisted || updates.length > 0;
      if (change.relisted || change.changes.length > 0) void this.#check();
      return;
    }
    // Without a change, the revision is the mirror's, which may still be that of the store before a restore.
    if (known.memory && change.changes.length > 0)
      known.memory = { ...known.memory, revision: Math.max(known.memory.revision, change.revision) };
    const records = updates.filter(({ key }) => key !== this.#historyKey);
    for (const { key, after } of records) if (after) this.#take(key, after.value);
    if (records.length > 0) this.#options.onChange();
    if (updates.length > 0) this.#saveSoon();
    if (hasDeletions) void this.#check();
  }

  /**
   * Checks whether an update can be applied without asking the store. That holds for any record but the history, whose
   * new mark must continue the remembered one; it is then remembered.
   */
  #isNextMark({ key, after }: Change, revision: number): boolean {
    if (key !== this.#historyKey) return true;
    const { clusterId, known } = this.#options;
    const parsed = after && parseEntry(clusterId, after);
    if (!parsed?.ok || parsed.kind !== 'history') return false;
    // The remembered record of the cluster still holds.
    const trust = trustStore(known.memory, {
      revision: Math.max(revision, known.memory?.revision ?? 0),
      meta: 'invalid',
      history: parsed.entry.record,
    });
    if (trust.trusted) known.memory = trust.memory;
    return trust.trusted;
  }

  /** Notes when the records stopped being live, for `staleMs`. */
  #noteContact(): void {
    const mirror = this.#mirror;
    if (this.#wasLive && !this.isLive && mirror)
      this.#liveUntilMs = mirror.state() === 'live' ? this.#options.clock.monotonic() : mirror.lastContactAt();
    this.#wasLive = this.isLive;
  }

  /** Checks the store's identity before its deletions are trusted. */
  async #check(): Promise<void> {
    this.#isCheckDue = true;
    if (this.#checking) return;
    this.#checking = true;
    try {
      await this.#mirror?.ready;
      while (this.#isCheckDue && !this.#closed) {
        this.#isCheckDue = false;
        // The memory may advance during the read, which is at least as new as the memory before it.
        const { memory } = this.#options.known;
        const own = await Promise.all([this.#metaKey, this.#historyKey].map((key) => this.#options.store.get(key)));
        if (!this.#closed) this.#evaluate(memory, own);
      }
    } catch (thrown) {
      if (this.#closed) return;
      this.#options.log.debug({ err: thrown }, 'could not read the record of the cluster; retrying');
      this.#checkLater();
    } finally {
      this.#checking = false;
    }
  }

  #checkLater(): void {
    this.#retryTimer?.cancel();
    this.#retryTimer = this.#options.clock.after(
      checkAgainMs,
      contain(what, { destroy: () => this.#checkLater() }, () => this.#check()),
    );
  }

  /** Decides from the store's own records whether to trust it, and if so takes over all records of the mirror. */
  #evaluate(before: StoreMemory | undefined, identityReads: readonly Awaited<ReturnType<Store['get']>>[]): void {
    const { clusterId, known, log } = this.#options;
    const read = (key: string): ReturnType<typeof parseEntry> => {
      const kv = identityReads.find((entry) => entry.kv?.key === key)?.kv;
      return kv && parseEntry(clusterId, kv);
    };
    const trust = trustStore(
      before,
      viewOfStore(clusterId, Math.min(...identityReads.map(({ revision }) => revision)), read),
    );
    const refusal = trust.trusted ? undefined : trust.refusal;
    // All records of a sidecar use one store: log this once.
    if (refusal && refusal.code !== known.refusal?.code) log.error({ code: refusal.code }, refusalText(refusal));
    else if (!refusal && known.refusal) log.info({}, 'the store is trusted again');
    known.memory = laterMemory(known.memory, trust.memory);
    known.refusal = refusal;
    this.#distrust = refusal;
    if (trust.trusted) {
      this.#source = 'store';
      this.#rebuild();
    }
    this.#noteContact();
    // Do not save a file without records: it would mean that there are none.
    if (this.isKnown) this.#saveSoon();
    this.#options.onChange();
  }

  /** Replaces the known records with those of the mirror. */
  #rebuild(): void {
    const mirror = this.#mirror;
    if (!mirror) return;
    this.#isBehind = false;
    const seen = new Set<string>();
    for (const prefix of [this.#metaKey, ...this.#options.prefixes]) {
      for (const { key, value } of mirror.entries(prefix)) {
        seen.add(key);
        this.#take(key, value);
      }
    }
    for (const key of this.#known.keys()) if (!seen.has(key)) this.#known.delete(key);
    for (const key of this.#broken.keys()) if (!seen.has(key)) this.#broken.delete(key);
  }

  /** Reads a changed record. If it is invalid, it notes the problem and logs it once. */
  #take(key: string, text: string): void {
    if (this.#known.get(key)?.text === text) {
      // Fixed by restoring the previous content.
      this.#broken.delete(key);
      return;
    }
    let problem: string | undefined;
    try {
      problem = this.#parseAndStore(key, text);
    } catch (thrown) {
      noteException(what, thrown);
      problem = 'unreadable';
      this.#checkLater();
    }
    if (problem === undefined) return void this.#broken.delete(key);
    const message = `${key} is not a valid record: ${problem}`;
    if (this.#broken.get(key) !== message) this.#options.log.warn({ key }, message);
    this.#broken.set(key, message);
  }

  /** Parses a record, and stores it if it is valid. Otherwise returns what is wrong with it. */
  #parseAndStore(key: string, text: string): string | undefined {
    const parsed = parseEntry(this.#options.clusterId, {
      key,
      value: text,
      createRevision: 0,
      modRevision: 0,
      lease: '0',
    });
    if (parsed?.ok) this.#known.set(key, { kind: parsed.kind, ids: parsed.ids, record: parsed.entry.record, text });
    if (!parsed || parsed.ok) return undefined;
    const [problem] = parsed.invalid.problems;
    return problem ? `${problem.path} ${problem.message}` : 'unreadable';
  }

  #saveSoon(): void {
    const save = (): Promise<void> => {
      this.#saveTimer = undefined;
      return this.#save();
    };
    this.#saveTimer ??= this.#options.clock.after(saveDelayMs, contain(what, { destroy: save }, save));
  }

  /** Saves the known records on disk, for a restart without the store. A failure is only logged. */
  async #save(): Promise<void> {
    const records = [...this.#known].map(([key, { text }]) => ({ key, text }));
    const { clock, known } = this.#options;
    const kept: SavedRecords = { memory: known.memory, at: Math.round(clock.now() - (this.staleMs() ?? 0)), records };
    try {
      await this.#options.file.write(kept);
    } catch (thrown) {
      this.#options.log.warn(
        { err: thrown },
        'could not save the known records; after a restart without the store they would be missing',
      );
    }
  }
}
