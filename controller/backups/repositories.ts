// Connects nodes with the repositories of their orders, and prunes and repairs for the planner. The keys of targets
// stay here.
// Guarantees: each request needs a valid certificate, and an order that the store has now. The work for each order is
// limited.
import { createServer } from 'node:http';
import type { Socket } from 'node:net';
import { hostname } from 'node:os';
import PQueue from 'p-queue';
import { repositoryProtocol } from '#api/protocol.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { BackupRepository, BackupTarget } from '#model/core/generated.ts';
import type { MaintenanceResult, Prune, PruneResult, RemoteMaintenance, TargetKeys } from '#model/backups/backups.ts';
import type { LoginTest } from '#model/secrets/secrets.ts';
import { isRemote, repositoryOf } from '#plan/backups/repository.ts';
import { type RestServer, serveRest } from '#platform/net/rest-relay.ts';
import type { Clock } from '#platform/ports.ts';
import { findProgram } from '#platform/system/exec.ts';
import { IndexStale } from '#platform/system/expired-backups.ts';
import { ResticDamaged, type ResticOptions, ResticUnfinished } from '#platform/system/restic.ts';
import { openRepository } from '#store/secrets/backups.ts';
import type { Vault } from '#store/secrets/vault.ts';
import type { SecretsApi } from '#controller/secrets/secrets-api.ts';
import { Rclones } from './rclone.ts';
import { Repository } from './repository.ts';

/** For each order. restic opens five connections. */
const requestLimits = { running: 5, waiting: 64 };
const keepAliveMs = 30_000;

interface RepositoriesOptions {
  clock: Clock;
  vault: Vault;
  secrets: Pick<SecretsApi, 'orderOf'>;
}

/** Returns the programs that S3 and SFTP targets need, and this machine lacks. */
export async function missingPrograms(): Promise<string[]> {
  return (await Promise.all(['rclone', 'restic'].map(async (name) => ((await findProgram(name)) ? [] : name)))).flat();
}

function statusOfOpen(error: PhotonError): number {
  if (error instanceof ResticUnfinished) return repositoryProtocol.unfinished;
  return error.code === 'not_found' ? repositoryProtocol.missing : 424;
}

export class Repositories {
  readonly #options: RepositoriesOptions;
  readonly #rclones: Rclones;
  readonly #closed = new AbortController();
  /** By node and order. */
  readonly #requests = new Map<string, PQueue>();
  /** Each restic needs about 100 MB, and all schedules may be due at once. */
  readonly #opening = new PQueue({ concurrency: 4 });
  readonly #pruning = new PQueue({ concurrency: 4 });
  /** An archive gets no WAL meanwhile, so it must not wait for the prunes of dumps. */
  readonly #pruningArchives = new PQueue({ concurrency: 4 });
  /** A repair reads a whole repository, so it must delay no prune. */
  readonly #maintaining = new PQueue({ concurrency: 2 });
  /** A target that does not respond must not delay backups. */
  readonly #testing = new PQueue({ concurrency: 2 });

  constructor(options: RepositoriesOptions) {
    this.#options = options;
    this.#rclones = new Rclones(options.clock);
  }

  /**
   * Returns a function that serves the order's repository on a connection. `nodeOf` authenticates that connection, or
   * throws.
   * Throws `api_denied`, `unsupported`, and as `Vault.value`.
   */
  async admit(nodeOf: () => string, orderId: string): Promise<(socket: Socket) => void> {
    const readOrder = () => this.#options.secrets.orderOf(nodeOf(), orderId);
    const order = await readOrder();
    if (!isRemote(order.repository)) throw new PhotonError('api_denied', 'the target is a directory of the node');
    const repository = await this.#repository(order.repository, { signal: this.#closed.signal });
    const server: RestServer = async (request) => {
      const { task } = await readOrder();
      if (request.path !== repositoryProtocol.open) return repository.answer(task, request);
      return this.#opening
        .add(() => repository.open(task))
        .then(
          () => ({ status: 200, body: [] }),
          (error: unknown) => {
            if (!(error instanceof PhotonError)) throw error;
            return {
              status: statusOfOpen(error),
              reason: error.explain(),
              body: [],
            };
          },
        );
    };
    const listener = createServer({ requestTimeout: 0, keepAliveTimeout: 0 }, (request, response) => {
      if (!this.#enqueue(`${order.node_id} ${orderId}`, () => serveRest(server, request, response)))
        request.socket.destroy();
    });
    return (socket) => {
      socket.setKeepAlive(true, keepAliveMs);
      socket.write(
        `HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: ${repositoryProtocol.name}\r\n\r\n`,
      );
      listener.emit('connection', socket);
    };
  }

  /** Prunes as `Repository.prune`. Damage is part of the result. */
  async prune(prune: Prune, signal: AbortSignal): Promise<PruneResult> {
    let isDamaged = false;
    const options = { signal: AbortSignal.any([signal, this.#closed.signal]), onDamage: () => (isDamaged = true) };
    try {
      const pruned = await (prune.keep ? this.#pruningArchives : this.#pruning).add(async () =>
        (await this.#repository(prune.repository, options)).prune(prune),
      );
      return { ...pruned, isDamaged };
    } catch (thrown) {
      if (!(thrown instanceof ResticDamaged)) throw thrown;
      return { problem: thrown.explain(), isDamaged: true };
    }
  }

  /** Does the work as `Repository.maintain`. Damage and a stale index are part of the result. */
  async maintain(maintenance: RemoteMaintenance, signal: AbortSignal): Promise<MaintenanceResult> {
    const options = { signal: AbortSignal.any([signal, this.#closed.signal]) };
    try {
      return await this.#maintaining.add(async () =>
        (await this.#repository(maintenance.repository, options)).maintain(maintenance),
      );
    } catch (thrown) {
      if (thrown instanceof IndexStale) return { problem: thrown.explain(), isIndexStale: true };
      if (thrown instanceof ResticDamaged) return { problem: thrown.explain(), isDamaged: true };
      throw thrown;
    }
  }

  /**
   * Tests an S3 or SFTP target as `Repository.test`, in a folder that has no backups. `keys`: in place of the stored
   * ones.
   */
  async test(target: BackupTarget, keys?: TargetKeys): Promise<LoginTest> {
    if (!isRemote(target)) return { warning: 'the target is a directory of each node' };
    const repository = repositoryOf({ repository: '_test' }, target);
    const { signal } = this.#closed;
    return this.#testing
      .add(async () => (await this.#repository(repository, { signal }, keys)).test())
      .catch((thrown: unknown) => ({ problem: asPhotonError(thrown).explain() }));
  }

  /** Checks whether a repository has a snapshot, as `Repository.hasSnapshot`. */
  async hasSnapshot(repository: BackupRepository, id: string): Promise<boolean> {
    return (await this.#repository(repository, { signal: this.#closed.signal })).hasSnapshot(id);
  }

  close(): void {
    this.#closed.abort();
    this.#rclones.close();
  }

  /** Opens a backup repository with its keys. Throws if this machine lacks a program for that. */
  async #repository(repository: BackupRepository, options: ResticOptions, keys?: TargetKeys): Promise<Repository> {
    if (options.signal?.aborted) throw new PhotonError('aborted', 'interrupted');
    const missing = await missingPrograms();
    if (missing.length > 0)
      throw new PhotonError('unsupported', `the controller on ${hostname()} lacks ${missing.join(' and ')}`, {
        next: `Install that there. On Debian 12 and 13: apt install ${missing.join(' ')}`,
      });
    return new Repository(
      this.#rclones,
      repository,
      await openRepository(this.#options.vault, repository, keys),
      options,
    );
  }

  /** Queues a request behind the others of its order. Returns false, and drops it, if too many wait. */
  #enqueue(order: string, serve: () => Promise<void>): boolean {
    const queue = this.#requests.get(order) ?? new PQueue({ concurrency: requestLimits.running });
    if (queue.size >= requestLimits.waiting) return false;
    void queue.add(serve);
    if (!this.#requests.has(order)) void queue.onIdle().then(() => this.#requests.delete(order));
    this.#requests.set(order, queue);
    return true;
  }
}
