// The facts for decisions about people with a role for stacks. All their requests share one copy, which the first one
// opens.
// Guarantees: no decision takes a service for absent that the store had at the revision of the request.
// The caller must: call `close`.
import { parseEntry } from '#model/validation/parse-entry.ts';
import { keyOf, parseKey, prefixOf } from '#model/core/keys.ts';
import type { AccessFacts } from '#plan/access/authorize.ts';
import { ownedKinds, Owners } from '#plan/access/owners.ts';
import type { Person } from '#plan/access/person.ts';
import type { KeyValue, Store } from '#platform/ports.ts';
import { type Mirror, type MirrorPorts, openMirror } from '#store/mirror.ts';

type Options = MirrorPorts & { store: Store; clusterId: string };

export class OwnerCache {
  readonly facts: AccessFacts;
  readonly #options: Options;
  #mirror: Mirror | undefined;
  /** All services of this revision are known. */
  #revision = 0;
  #nextCheck: Promise<void> | undefined;

  constructor(options: Options) {
    this.#options = options;
    this.facts = { clusterId: options.clusterId, owners: new Owners() };
  }

  /** Makes a decision about records up to this revision, or by default about the present. Throws `store_*`. */
  async decide<T>(
    person: Person,
    decision: (facts: AccessFacts) => T,
    revision = Number.POSITIVE_INFINITY,
  ): Promise<T> {
    if (person.roles.every(({ stack }) => stack === undefined)) return decision(this.facts);
    if (this.#mirror?.state() !== 'live') await this.#open();
    const { guesses } = this.facts.owners;
    const result = decision(this.facts);
    if (guesses === this.facts.owners.guesses || revision <= this.#revision) return result;
    await (this.#nextCheck ??= this.#check());
    return decision(this.facts);
  }

  close(): void {
    this.#mirror?.close();
  }

  async #open(): Promise<void> {
    const { clusterId, store } = this.#options;
    // A mirror would wait for an unreachable store.
    await store.get(keyOf(clusterId, 'cluster'));
    if (!this.#mirror) {
      const prefixes = ownedKinds.map((kind) => prefixOf(clusterId, kind));
      this.#mirror = openMirror(store, prefixes, this.#options);
      this.#mirror.onChange(({ changes, relisted }) => {
        // The store may have been restored.
        if (relisted) this.#revision = 0;
        for (const { after, key } of changes) this.#take(key, after);
      });
    }
    await this.#mirror.ready;
  }

  /** Reads the services that the mirror has not got yet. */
  async #check(): Promise<void> {
    const { clusterId, store } = this.#options;
    // The streams of one event share the check. A later caller needs a later one.
    await new Promise(setImmediate);
    this.#nextCheck = undefined;
    const { kvs, revision } = await store.list(prefixOf(clusterId, 'service'), { keysOnly: true });
    for (const { key, modRevision } of kvs) {
      const isBehind = (): boolean => (this.#mirror?.get(key)?.modRevision ?? 0) < modRevision;
      const kv = isBehind() ? (await store.get(key)).kv : undefined;
      if (kv && isBehind()) this.#take(key, kv);
    }
    this.#revision = Math.max(this.#revision, revision);
  }

  #take(key: string, kv: KeyValue | undefined): void {
    const { clusterId, owners } = this.facts;
    const [parsed, parsedKey] = [kv && parseEntry(clusterId, kv), parseKey(clusterId, key)];
    if (parsed) owners.put(parsed);
    else if (parsedKey) owners.delete(key, parsedKey);
  }
}
