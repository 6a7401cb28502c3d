// Deletes expired backups and frees their space, even at a target that accepts no further byte (ADR 52).
// Guarantees: restic decides what is deleted. The backups that stay can be restored after an interruption at any step.
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import PQueue from 'p-queue';
import { unfinishedTag } from '#model/backups/backups.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { ExpiredBackups } from '#model/core/generated.ts';
import {
  contentOf,
  listFolder,
  type RestRequest,
  type RestResponse,
  type RestServer,
} from '#platform/net/rest-relay.ts';
import { succeeds } from '#platform/promises.ts';
import type { Restic } from './restic.ts';

/** The index lists data that is deleted. A backup would refer to that data, instead of storing it again. */
export class IndexStale extends PhotonError {}

const done: RestResponse = { status: 200, body: [] };
/** As many as restic opens. */
const connections = 5;
/** Enough for about 5 TB of data. A node can forge an index of any size. */
const maxIndexBytes = 268_435_456;

/**
 * Deletes the snapshots in `forget`, the unfinished ones, and all data that no other snapshot needs. Throws `conflict`
 * if the repository lacks the backup `saved`, `IndexStale`, and as `Restic`.
 */
export async function deleteExpired(restic: Restic, { forget, saved }: ExpiredBackups): Promise<void> {
  const snapshots = await restic.snapshots();
  const surplus = snapshots.filter(({ id, tags }) => forget.includes(id) || tags.includes(unfinishedTag));
  const hasSaved = snapshots.some((snapshot) => snapshot.id === saved && !snapshot.isUnreadable);
  if (surplus.length > 0 && (!hasSaved || surplus.some(({ id }) => id === saved)))
    throw new PhotonError('conflict', `nothing was deleted: the target lacks the newest backup, ${saved}`);

  await restic.unlock();
  await restic.through(withOptionalLocks(restic.server())).forget(
    surplus.map(({ id }) => id),
    { keepsData: true },
  );
  await prune(restic, { repacks: false });

  // Packs that are partly in use need room for their copies. If it runs out, the copies are deleted again.
  if (!(await succeeds(prune(restic, { repacks: true })))) await prune(restic, { repacks: false });
}

/** Prunes the repository, and applies the changes of its index afterwards. */
async function prune(restic: Restic, { repacks }: { repacks: boolean }): Promise<void> {
  const change = new IndexChange(restic.server(), await listFolder(restic.server(), 'index'));
  const pruning = restic.through(withOptionalLocks(change.serve));
  await pruning.checkDuplicates();
  await pruning.prune({ repacks, signal: change.isRefused });
  await change.apply();
}

/**
 * Returns a server that lets restic continue if the target has no room for its lock. restic still sees the locks of
 * other programs, and the planner runs no other work on the repository.
 */
function withOptionalLocks(server: RestServer): RestServer {
  return async (request) => {
    if (!request.path.startsWith('/locks/') || !['POST', 'DELETE'].includes(request.method)) return server(request);
    await succeeds(send(server, request));
    return done;
  };
}

/** Sends a request that changes a file, and throws unless the target accepts it. */
async function send(server: RestServer, request: RestRequest): Promise<void> {
  const response = await server(request);
  await contentOf(response);
  const isAlreadyDeleted = request.method === 'DELETE' && response.status === 404;
  if (response.status !== 200 && !isAlreadyDeleted)
    throw new PhotonError('process_failed', `the target responded with ${response.status} to ${request.method}`);
}

/**
 * Holds back the new index of a prune, and the deletions that depend on it. restic writes the index first, which a full
 * target refuses.
 */
class IndexChange {
  readonly #server: RestServer;
  /** An upload may still be under way. restic must prune by the index files that it has checked. */
  readonly #listing: RestResponse;
  readonly #refused = new AbortController();
  /** By path. */
  readonly #newIndex = new Map<string, Buffer>();
  readonly #oldIndex: string[] = [];
  readonly #unusedPacks: string[] = [];
  #bytes = 0;
  #hasNewPacks = false;

  constructor(server: RestServer, listing: RestResponse) {
    this.#server = server;
    this.#listing = listing;
  }

  /** Fires if the target refuses a pack, which restic would retry for minutes. */
  get isRefused(): AbortSignal {
    return this.#refused.signal;
  }

  readonly serve: RestServer = async (request) => {
    const { body, method, path } = request;
    const [, folder] = path.split('/');
    // restic first deletes the packs that no index lists, as those of a failed backup.
    const hasBegun = this.#newIndex.size + this.#oldIndex.length > 0;

    if (path === '/index/') return this.#listing;
    const held = method === 'GET' ? this.#newIndex.get(path) : undefined;
    if (held) return { status: 200, headers: { 'content-length': String(held.length) }, body: [held] };

    if (folder === 'index' && body) this.#hold(path, await buffer(body));
    else if (folder === 'index' && method === 'DELETE') this.#oldIndex.push(path);
    else if (folder === 'data' && method === 'DELETE' && hasBegun) this.#unusedPacks.push(path);
    else if (folder === 'data' && body) await this.#addPack(request);
    else return this.#server(request);
    return done;
  };

  /**
   * Replaces the index and deletes the unused packs. If the target refuses the index, the packs make room for it.
   * Throws `IndexStale` if that fails too.
   */
  async apply(): Promise<void> {
    try {
      await this.#writeIndex();
    } catch (thrown) {
      // After a repack, the old index finds the data of the remaining backups only in the old packs.
      if (this.#hasNewPacks) throw thrown;
      // Also without unused packs: an interrupted run may have deleted them.
      return this.#applyPacksFirst();
    }
    await this.#delete(this.#oldIndex);
    await this.#delete(this.#unusedPacks);
  }

  async #applyPacksFirst(): Promise<void> {
    try {
      await this.#delete(this.#unusedPacks);
      await this.#writeIndex();
      await this.#delete(this.#oldIndex);
    } catch (thrown) {
      const problem = `could not replace the index after the deletion of old backups: ${asPhotonError(thrown).message}`;
      throw new IndexStale('process_failed', problem, {
        next: 'Free space at the target, whose snapshots or versions may keep deleted files',
      });
    }
  }

  #hold(path: string, content: Buffer): void {
    this.#bytes += content.length;
    if (this.#bytes > maxIndexBytes) throw new PhotonError('too_large', 'the index of the repository is too large');
    this.#newIndex.set(path, content);
  }

  async #addPack(request: RestRequest): Promise<void> {
    this.#hasNewPacks = true;
    try {
      await send(this.#server, request);
    } catch (thrown) {
      this.#refused.abort();
      throw thrown;
    }
  }

  /** Writes all files of the new index, or none: a part of it would list blobs twice. */
  async #writeIndex(): Promise<void> {
    try {
      for (const [path, content] of this.#newIndex) {
        const headers = { 'content-length': String(content.length) };
        await send(this.#server, { method: 'POST', path, headers, body: Readable.from([content]) });
      }
    } catch (thrown) {
      await this.#delete([...this.#newIndex.keys()]);
      throw thrown;
    }
  }

  async #delete(paths: readonly string[]): Promise<void> {
    const queue = new PQueue({ concurrency: connections });
    try {
      await queue.addAll(paths.map((path) => () => send(this.#server, { method: 'DELETE', path })));
    } finally {
      queue.clear();
    }
  }
}
