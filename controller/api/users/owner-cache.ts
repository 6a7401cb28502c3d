// The facts for decisions about users with a role for stacks. All their requests share one copy, which the first one
// opens.
// Guarantees: no decision takes a service for absent that the store had at the revision of the request. Writes that
// are in progress count for the share of their stack.
// The caller must: call `close`.
import { parseEntry } from '#model/validation/parse-entry.ts';
import { keyOf, parseKey, prefixOf } from '#model/core/keys.ts';
import type { AccessFacts } from '#plan/access/authorize.ts';
import { ownedKinds, Owners } from '#plan/access/owners.ts';
import { type Principal, stacksWith } from '#plan/access/principal.ts';
import { countedKinds, type RecordChange, StoreUsage } from '#plan/access/store-usage.ts';
import type { KeyValue, Store } from '#platform/ports.ts';
import { type Mirror, type MirrorPorts, openMirror } from '#store/mirror.ts';

type Options = MirrorPorts & { store: Store; clusterId: string };

export class OwnerCache {
  readonly facts: AccessFacts;
  readonly #options: Options;
  readonly #usage: StoreUsage;
  /** The keys that count with a value that the mirror has not got yet. */
  readonly #expected = new Set<string>();
  #mirror: Mirror | undefined;
  /** All services of this revision are known. */
  #revision = 0;
  #nextCheck: Promise<void> | undefined;

  constructor(options: Options) {
    this.#options = options;
    this.facts = { clusterId: options.clusterId, owners: new Owners() };
    this.#usage = new StoreUsage(options.clusterId, this.facts.owners);
  }

  /**
   * Runs an access check with the facts of which stack owns which record. If the check had to guess the owner of an
   * unknown service, and the cache may be older than `revision`, it catches up and runs the check again. Throws
   * `store_*`.
   */
  async decide<T>(
    principal: Principal,
    decision: (facts: AccessFacts) => T,
    revision = Number.POSITIVE_INFINITY,
  ): Promise<T> {
    if (principal.roles.every(({ stack }) => stack === undefined)) return decision(this.facts);
    if (this.#mirror?.state() !== 'live') await this.#open();
    const { guesses } = this.facts.owners;
    const result = decision(this.facts);
    if (guesses === this.facts.owners.guesses || revision <= this.#revision) return result;
    await (this.#nextCheck ??= this.#catchUp());
    return decision(this.facts);
  }

  /** Throws `too_large` if the changes would exceed the share of a stack. The caller must have called `decide`. */
  checkShares(principal: Principal, changes: readonly RecordChange[]): void {
    const refusal = this.#usage.refusal(changes, stacksWith(principal, 'deployer'));
    if (refusal) throw refusal;
  }

  /**
   * Runs a write, unless its changes exceed a stack's share of the store: then it throws `too_large`. Growing records
   * count from the start of the write, so that parallel writes can't exceed the share together. A failure undoes that.
   */
  async withinShares<T>(
    principal: Principal,
    changes: readonly RecordChange[],
    write: () => Promise<T>,
    isWritten: (result: T) => boolean,
  ): Promise<T> {
    this.checkShares(principal, changes);
    // Other changes make room only once the mirror has them: their write may fail.
    const growing = changes.filter((change) => this.#usage.grows(change));
    for (const { after, key } of growing) {
      this.#usage.set(key, after);
      this.#expected.add(key);
    }

    let hasFailed = true;
    try {
      const result = await write();
      hasFailed = !isWritten(result);
      return result;
    } finally {
      if (hasFailed) for (const { key } of growing) this.#countAsMirrored(key);
    }
  }

  close(): void {
    this.#mirror?.close();
  }

  /** Starts the mirror of the records that have owners, if it is not running, and waits until it is ready. */
  async #open(): Promise<void> {
    const { clusterId, store } = this.#options;
    // A mirror would wait for an unreachable store.
    await store.get(keyOf(clusterId, 'cluster'));
    if (!this.#mirror) {
      const prefixes = [...new Set([...ownedKinds, ...countedKinds])].map((kind) => prefixOf(clusterId, kind));
      this.#mirror = openMirror(store, prefixes, this.#options);
      this.#mirror.onChange(({ changes, relisted }) => {
        // The store may have been restored.
        if (relisted) this.#revision = 0;
        for (const { after, key } of changes) this.#updateOwner(key, after);
        for (const { key } of changes) this.#countAsMirrored(key);
        // A new list lacks what was written and deleted since the last one.
        if (relisted) for (const key of this.#expected) this.#countAsMirrored(key);
      });
    }
    await this.#mirror.ready;
  }

  /** Reads the services that the mirror has not got yet. */
  async #catchUp(): Promise<void> {
    const { clusterId, store } = this.#options;
    // The streams of one event share the check. A later caller needs a later one.
    await new Promise(setImmediate);
    this.#nextCheck = undefined;
    const { kvs, revision } = await store.list(prefixOf(clusterId, 'service'), { keysOnly: true });
    for (const { key, modRevision } of kvs) {
      const isBehind = (): boolean => (this.#mirror?.get(key)?.modRevision ?? 0) < modRevision;
      const kv = isBehind() ? (await store.get(key)).kv : undefined;
      if (kv && isBehind()) this.#updateOwner(key, kv);
    }
    this.#revision = Math.max(this.#revision, revision);
  }

  #updateOwner(key: string, kv: KeyValue | undefined): void {
    const { clusterId, owners } = this.facts;
    const parsedKey = parseKey(clusterId, key);
    if (!parsedKey || !ownedKinds.some((kind) => kind === parsedKey.kind)) return;
    const parsed = kv && parseEntry(clusterId, kv);
    if (parsed) owners.put(parsed);
    else owners.delete(key, parsedKey);
  }

  /** Counts a key as the mirror has it. */
  #countAsMirrored(key: string): void {
    this.#usage.set(key, this.#mirror?.get(key)?.value);
    this.#expected.delete(key);
  }
}
