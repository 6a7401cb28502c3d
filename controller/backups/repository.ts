// A repository at an S3 or SFTP target: what a node may do there, and how the controller deletes old backups (ADR 27).
// Guarantees: no request of a node changes the content of a file. Whatever a node has added, a prune deletes nothing
// that another backup needs.
import { createHash, randomBytes, randomUUID } from 'node:crypto';
import { open, rm } from 'node:fs/promises';
import { basename } from 'node:path';
import { Readable } from 'node:stream';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { BackupRepository, VolumeOrder } from '#model/core/generated.ts';
import { type Maintained, type Maintenance, type Prune, type Pruned, unfinishedTag } from '#model/backups/backups.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import type { LoginTest } from '#model/secrets/secrets.ts';
import { addsBackups, repositoryAccessOf } from '#plan/backups/node-access.ts';
import { folderIn } from '#plan/backups/repository.ts';
import { postdatedSnapshots, surplusOfArchive } from '#plan/backups/second-writer.ts';
import {
  contentOf,
  listFolder,
  maxListingBytes,
  type RestRequest,
  type RestResponse,
  type RestServer,
} from '#platform/net/rest-relay.ts';
import { maintain, stillInUse } from '#platform/system/maintenance.ts';
import { Restic, type ResticKeys, type ResticOptions, type Snapshot } from '#platform/system/restic.ts';
import { lastClusterBackupMs } from '#store/secrets/cluster-backups.ts';
import type { Rclones } from './rclone.ts';

/** restic aims at 16 MiB. The list of a huge directory is never split. */
const maxFileBytes = 134_217_728;
const done: RestResponse = { status: 200, body: [] };
const denied = (message: string): PhotonError => new PhotonError('api_denied', message);

export class Repository {
  readonly #restic: (options: ResticOptions) => Restic;
  readonly #appendOnly: RestServer;
  readonly #full: RestServer;
  /** For the cluster that has created this repository. */
  readonly #lastClusterBackupMs: () => Promise<number | undefined>;

  constructor(
    rclones: Rclones,
    repository: BackupRepository,
    { password, ...keys }: ResticKeys,
    options: ResticOptions = {},
  ) {
    this.#restic = (more) => new Restic(repository, { password, ...(!more.server && keys) }, { ...options, ...more });
    this.#appendOnly = rclones.serverOf(repository, keys, 'append-only');
    this.#full = rclones.serverOf(repository, keys, 'full');
    this.#lastClusterBackupMs = () => lastClusterBackupMs(repository, keys, folderIn(repository.path), options);
  }

  /** Checks that the repository opens. Creates a missing one for a backup. Throws as `Restic.open`. */
  async open(task: VolumeOrder['task']): Promise<void> {
    const restic = this.#restic({});
    await restic.open(addsBackups(task) ? 'write' : 'read');
    if (task === 'verify') await restic.unlock();
    await listFolder(this.#appendOnly, 'keys');
  }

  /**
   * Logs in with restic, and writes, reads and deletes a file with rclone: backups use both. Throws `process_failed`.
   */
  async test(): Promise<LoginTest> {
    await this.#restic({}).exists();
    const content = randomBytes(32);
    const path = `/locks/${randomBytes(32).toString('hex')}`;
    const send = async (request: Omit<RestRequest, 'path'>): Promise<Buffer> => {
      const response = await this.#full({ ...request, path });
      const body = await contentOf(response);
      if (response.status === 200) return body;
      throw new PhotonError(
        'process_failed',
        `the controller's rclone responded with ${response.status} to ${request.method} of a file`,
      );
    };
    await send({
      method: 'POST',
      headers: { 'content-length': String(content.length) },
      body: Readable.from([content]),
    });
    if (!content.equals(await send({ method: 'GET' })))
      throw new PhotonError('process_failed', 'the target has changed a file');
    return send({ method: 'DELETE' }).then(
      () => ({}),
      (thrown: unknown) => ({
        warning: `could not delete the file of the test, so old backups may stay too: ${asPhotonError(thrown).message}`,
      }),
    );
  }

  /** Checks whether the target has the file of a snapshot. Throws if it does not say. */
  async hasSnapshot(id: string): Promise<boolean> {
    const response = await listFolder(this.#appendOnly, 'snapshots');
    const listing = String(await contentOf(response, Infinity));
    return (JSON.parse(listing) as { name: string }[]).some(({ name }) => name.startsWith(id));
  }

  /** Responds to a node with an order of this task. Throws `api_denied`. */
  async answer(task: VolumeOrder['task'], request: RestRequest): Promise<RestResponse> {
    const access = repositoryAccessOf(task, request.method, request.path);
    if (access === 'refuse') throw denied('a node may only read its repository, and add to it during a backup');
    if (access === 'ignore') return done;
    // The lock of a controller that was lost during a prune would stop the WAL for half an hour. The planner orders the
    // two.
    if (task === 'archive' && request.path === '/locks/') return { status: 200, body: [Buffer.from('[]')] };
    return access === 'read' ? this.#appendOnly(request) : this.#add(request);
  }

  /**
   * Receives a node's file into a temporary one, and uploads it if its name is its SHA-256. An existing file of the
   * same size stays, and only a shorter one is replaced. rclone alone would let a slow upload overwrite a file that was
   * created meanwhile, and any file whose existence it cannot check.
   */
  async #add({ body, path }: RestRequest): Promise<RestResponse> {
    // /tmp may be in memory.
    const name = `/var/tmp/photoncloud-${randomUUID()}`;
    await using spool = await open(name, 'wx+', 0o600);
    await rm(name);
    const sum = createHash('sha256');
    let size = 0;
    for await (const chunk of (body ?? []) as AsyncIterable<Buffer>) {
      if ((size += chunk.length) > maxFileBytes) throw denied('the file is too large');
      sum.update(chunk);
      await spool.writeFile(chunk);
    }
    if (sum.digest('hex') !== basename(path)) throw denied('the name of the file is not its SHA-256');
    const existing = await this.#appendOnly({ method: 'HEAD', path });
    await contentOf(existing);
    const existingSize = existing.status === 200 ? Number(existing.headers?.['content-length']) : undefined;
    if (existingSize === size) return done;
    if (path.startsWith('/snapshots/')) await this.#checkShortId(basename(path));
    // Over SFTP, an interrupted upload leaves a part, which would break the repository.
    const server = (existingSize ?? size) < size ? this.#full : this.#appendOnly;
    const content = spool.createReadStream({ start: 0, highWaterMark: 1_048_576 });
    return await server({ method: 'POST', path, headers: { 'content-length': String(size) }, body: content }).finally(
      () => content.destroy(),
    );
  }

  /**
   * Throws if another snapshot has the same first eight digits: records and users name a backup by them, and a node
   * could match them.
   */
  async #checkShortId(id: string): Promise<void> {
    const listing = await contentOf(await listFolder(this.#appendOnly, 'snapshots'), maxListingBytes);
    const files = JSON.parse(String(listing)) as { name: string }[];
    if (files.some(({ name }) => name !== id && name.startsWith(id.slice(0, 8))))
      throw denied('another snapshot has this short id');
  }

  /**
   * Deletes the snapshots in `forget` (for a WAL archive, those that `keep` does not need), the unfinished and the
   * postdated ones, and their data. Deletes nothing unless the snapshot `saved` is finished and readable. Keeps the
   * data if another cluster writes here too. Returns the snapshots that stay.
   */
  async prune(work: Pick<Prune, 'forget' | 'saved'> & Partial<Prune>): Promise<Pruned> {
    const { forget, keep, recorded, saved, since = '' } = work;
    // An upload may still be under way, even at another controller. restic must prune by the index files that it has
    // checked.
    const indexes = await listFolder(this.#full, 'index');
    const restic = this.#restic({
      server: async (request) => (request.path === '/index/' ? indexes : this.#full(request)),
    });
    const snapshots = await restic.snapshots();
    const finished = snapshots.filter(({ tags }) => !tags.includes(unfinishedTag)).map(({ id }) => id);
    if (!finished.includes(saved) || snapshots.some(({ id, isUnreadable }) => id === saved && isUnreadable))
      return { staying: finished };

    const { hasSecondWriter, surplus } = keep
      ? surplusOfArchive(snapshots, { ...work, keep, since })
      : { surplus: forget, hasSecondWriter: work.second_writer_at === since };
    const postdated = await this.#postdated(snapshots, keep ?? recorded, since);
    const staying = finished.filter((id) => !surplus.includes(id) && !postdated.includes(id));
    if (staying.length === snapshots.length) return { staying, hasSecondWriter };

    await restic.unlock();
    await restic.checkDuplicates();
    const deleted = snapshots.map(({ id }) => id).filter((id) => !staying.includes(id));
    // Nodes take no locks, so restic would delete the data of the other cluster's running backup.
    await restic.forget(deleted, { keepsData: hasSecondWriter });
    return { staying, hasSecondWriter };
  }

  /**
   * Returns the ids that `postdatedSnapshots` finds. Reads the backups of the cluster only if a snapshot is ahead of
   * our own clock.
   */
  async #postdated(all: Snapshot[], recorded: readonly string[] | undefined, since: string): Promise<string[]> {
    if (!recorded || postdatedSnapshots(all, recorded, { since, clusterBackupMs: 0 }).length === 0) return [];
    return postdatedSnapshots(all, recorded, { since, clusterBackupMs: await this.#lastClusterBackupMs() });
  }

  /** Does the work as `maintain`. A repository that does not exist has no damaged backups. */
  async maintain(maintenance: Maintenance): Promise<Maintained> {
    if (!(await this.#restic({}).exists())) return { damaged: [] };
    if (maintenance.work === 'delete_inherited') await this.#refuseRunningCluster(maintenance);
    return maintain(this.#restic({ server: this.#full }), maintenance);
  }

  /** Throws `conflict` if the original cluster still runs. It saves itself daily, however rarely it saves this slot. */
  async #refuseRunningCluster({ restored_at: restoredAt = '' }: Maintenance): Promise<void> {
    const lastMs = (await this.#lastClusterBackupMs()) ?? 0;
    if (lastMs > (parseTimestamp(restoredAt) ?? 0))
      throw stillInUse(`it has saved a backup of the cluster at ${timestamp(lastMs)}`);
  }
}
