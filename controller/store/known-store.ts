// Remembers the identity of the store, so that the controller notices another or an older store.
// Guarantees: with a file, the identity survives restarts; the controller fails at its start if it can't write that
// file.
import type { HistoryMark } from '#plan/store/store-history.ts';
import type { StateFiles } from '#platform/system/state-files.ts';
import { PhotonError } from '#model/core/errors.ts';
import {
  parseStoreMemory,
  type StoreMemory,
  type StoreTrust,
  type StoreView,
  trustStore,
} from '#plan/store/store-trust.ts';

interface Kept {
  clusterId: string;
  memory: StoreMemory | undefined;
}

export class StoreIdentity {
  readonly #files: StateFiles;
  readonly #clusterId: string;
  readonly #path: string | undefined;
  #memory: StoreMemory | undefined;
  #saved: { text: string; memory: StoreMemory | undefined } | undefined;

  /** Without a path, the identity is lost when the process ends. */
  constructor(files: StateFiles, clusterId: string, path: string | undefined) {
    this.#files = files;
    this.#clusterId = clusterId;
    this.#path = path;
  }

  /**
   * Reads the saved identity. Without a readable one the controller starts as on a new machine: agents have their own
   * copy, and stop no app for a store that they do not trust.
   */
  async load(): Promise<void> {
    if (this.#path === undefined) return;
    const kept = await this.#files.readAs(this.#path, parseKept);
    if (!kept) return;
    if (kept.clusterId !== this.#clusterId) {
      throw new PhotonError('invalid_config', `this file belongs to the cluster ${kept.clusterId}`, {
        where: this.#path,
        expected: `a file of the cluster ${this.#clusterId}`,
        next: 'Configure a separate state directory for each cluster',
      });
    }
    this.#memory = kept.memory;
  }

  get isKnown(): boolean {
    return this.#memory !== undefined;
  }

  /** Returns the latest mark of the store's history that was seen. */
  get mark(): HistoryMark | undefined {
    return this.#memory?.mark;
  }

  trust(view: StoreView): StoreTrust {
    const trust = trustStore(this.#memory, view);
    this.#memory = trust.memory;
    return trust;
  }

  /** Saves the identity, unless only the revision has changed, by less than `everyRevisions`. */
  async save(everyRevisions = 0): Promise<void> {
    if (this.#path === undefined) return;
    const memory = this.#memory;
    const text = `${JSON.stringify({ cluster_id: this.#clusterId, ...memory })}\n`;
    if (text === this.#saved?.text) return;
    const before = this.#saved?.memory;
    if (before && memory && isSameButRevision(before, memory) && memory.revision - before.revision < everyRevisions)
      return;
    await this.#files.write(this.#path, text, 0o600);
    this.#saved = { text, memory };
  }
}

function isSameButRevision(before: StoreMemory, after: StoreMemory): boolean {
  return JSON.stringify({ ...before, revision: 0 }) === JSON.stringify({ ...after, revision: 0 });
}

function parseKept(text: string): Kept | undefined {
  const value = JSON.parse(text) as { cluster_id?: unknown } | null;
  if (typeof value?.cluster_id !== 'string') return undefined;
  return { clusterId: value.cluster_id, memory: parseStoreMemory(value) };
}
