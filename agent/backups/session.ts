// What the tasks `backup`, `verify` and `restore` share during one attempt: restic, and containers like the app's.
// Guarantees: restic sees only its repository and the given directories. The app's secrets are only in memory, and in
// no error.
import { lchown } from 'node:fs/promises';
import type { OneShots, OneShotStreams } from '#agent/core/driver.ts';
import type { ReadIdRemap } from '#agent/core/engines.ts';
import { withHostPath } from '#agent/grants/host-paths.ts';
import type { AgentConfig } from '#agent/config/config.ts';
import type { Copies } from '#agent/volumes/orders/copies.ts';
import type { OrderRun, OrderTools } from '#agent/volumes/orders/handler.ts';
import { noteTarget } from '#agent/volumes/low-disks.ts';
import { noteBackup } from '#agent/volumes/saved-backups.ts';
import { openUserNamespace } from '#agent/volumes/user-namespace.ts';
import { refused } from '#agent/core/policy.ts';
import { InstanceFiles } from '#agent/secrets/instance-files.ts';
import { ordersDirectory } from '#agent/secrets/memory-directory.ts';
import { openThroughController } from '#api/repository-client.ts';
import { unfinishedTag } from '#model/backups/backups.ts';
import { resolveRun } from '#model/apps/run.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { BackupRepository, SavedSnapshot } from '#model/core/generated.ts';
import { imagesOfOrder } from '#model/volumes/orders.ts';
import { secretScopeOf } from '#model/secrets/secrets.ts';
import { timestamp } from '#model/core/time.ts';
import { accessBeyond, hostAccessOf } from '#plan/grants/host-access.ts';
import { policyRefusal } from '#plan/grants/node-policy.ts';
import type { OrderApp } from '#plan/backups/dumps.ts';
import type { DatabaseKind } from '#plan/volumes/database-detection.ts';
import { type IdRemap, isRemappedUser } from '#plan/volumes/id-remap.ts';
import { isRemote } from '#plan/backups/repository.ts';
import { appSpecOf, type Described } from '#plan/backups/one-shots.ts';
import { Redactor } from '#plan/secrets/redactor.ts';
import { secretsDirectoryOf, secretFilesOf, variablesOf } from '#plan/secrets/files-and-variables.ts';
import type { RestServer } from '#platform/net/rest-relay.ts';
import type { MemoryFiles, UnitSpec, VolumeDirectories } from '#platform/ports.ts';
import { succeeds } from '#platform/promises.ts';
import { type OpenVolume, confined, type Shown, withOpen } from './sandbox.ts';
import { diskFiles } from '#platform/system/files.ts';
import {
  type BackupOptions,
  type FileOptions,
  Restic,
  type ResticKeys,
  type Snapshot,
} from '#platform/system/restic.ts';
import type { PauseParts, Pauses } from './pause.ts';
import type { Scratch } from './scratch.ts';

export interface BackupParts extends PauseParts {
  config: AgentConfig;
  memory: MemoryFiles;
  named: VolumeDirectories | undefined;
  oneShots: OneShots | undefined;
  readIdRemap?: ReadIdRemap;
  /** The password of the order's repository, and the secrets of its app. */
  askKeys: (orderId: string) => Promise<OrderKeys>;
  /** Leads to the order's repository at an S3 or SFTP target. */
  reachRepository: (orderId: string, signal: AbortSignal) => RestServer;
}

interface OrderKeys {
  keys: ResticKeys;
  secrets: { name: string; version: string; value: Buffer }[];
}

export interface BackupContext extends BackupParts, OrderTools {
  copies: Copies;
  scratch: Scratch;
  pauses: Pauses;
}

/** In a snapshot: the directory of the dump. */
export const dumpPath = '/dump';

export const sqliteFilePrefix = 'sqlite-file=';

const lacksPrefix = 'lacks=';
const runPrefix = 'run=';

export const tags = {
  unfinished: unfinishedTag,
  /** No app wrote meanwhile. */
  stopped: 'stopped',
  /** Its files are from within the pause of its stack, and so are the stack's databases in its dump. */
  paused: 'paused',
  /** It has a copy of each database of SQLite, and no live files of a database server. */
  sqlite: 'sqlite',
  /** Its copies of SQLite are from different moments. */
  sqliteApart: 'sqlite-apart',
  /** The file at this path of the snapshot is a database of SQLite, or was one in an earlier backup. */
  sqliteFile: (path: string): string => sqliteFilePrefix + sha256Hex(path).slice(0, 16),
  /** It is from a Docker with userns-remap, and has the owners that containers see. */
  containerIds: 'container-ids',
  /** Its dump is from a command of the user. */
  ownDump: 'own-dump',
  /** It is complete only after the load of its dump. */
  load: 'load',
  /** Its dump lacks databases, whose names have this digest. */
  lacks: (digest: string): string => lacksPrefix + digest.slice(0, 16),
  /** It is a part of this backup of a stack. */
  run: (run: string): string => runPrefix + run,
  /** The load needs a new server of this kind. */
  database: (kind: DatabaseKind): string => `database=${kind}`,
} as const;

/** Converts a snapshot for the report. Its content is what a restore uses, so a dump without a load does not count. */
export function toSaved({ atMs, id, tags: snapshotTags }: Snapshot): SavedSnapshot {
  const has = (tag: string): boolean => snapshotTags.includes(tag);
  const isInPause = has(tags.paused) && (has(tags.load) || has(tags.stopped));
  const fileContent = isInPause ? 'paused' : ([tags.stopped, tags.sqlite].find(has) ?? 'files');
  const lacks = snapshotTags.find((tag) => /^lacks=[0-9a-f]{16}$/.test(tag))?.slice(lacksPrefix.length);
  const run = snapshotTags.find((tag) => /^run=[a-z0-9-]{1,63}\/[a-z0-9-]{1,63}$/.test(tag))?.slice(runPrefix.length);
  return {
    id,
    at: timestamp(atMs),
    content: has(tags.load) ? 'dump' : fileContent,
    ...(lacks && { lacks }),
    ...(run && { run }),
    ...(isInPause && { in_pause: true }),
  };
}

/** The limit of a report. */
export const maxListed = 100;

export const isFinished = (snapshot: Snapshot): boolean => !snapshot.tags.includes(tags.unfinished);

/** Removes what the selected orders have left, except their scratch directories. */
export async function cleanUp(
  { memory, oneShots }: BackupParts,
  isSelected: (orderId: string) => boolean,
): Promise<void> {
  await oneShots?.remove(isSelected);
  const root = `${memory.root}/${ordersDirectory}`;
  for (const name of await diskFiles.list(root))
    if (isSelected(name.replace(/^.*_/, ''))) await memory.remove(`${root}/${name}`);
}

/** If Docker remaps users, gives a file that the agent has written for a container to its root. */
export async function giveToContainer({ readIdRemap }: BackupParts, path: string): Promise<void> {
  const remap = await readIdRemap?.();
  if (remap) await lchown(path, remap.uid, remap.gid);
}

export const cacheOf = ({ data_dir: directory }: AgentConfig): string => `${directory}/restic-cache`;

const minSecretLength = 4;

export class Session {
  readonly restic: Restic;
  readonly app: OrderApp;
  /** The controller removes old backups and locks then. */
  readonly isAppendOnly: boolean;
  readonly #context: BackupContext;
  readonly #run: OrderRun;
  readonly #repository: BackupRepository;
  readonly #keys: OrderKeys;
  readonly #cache: string | undefined;
  #secretTexts: string[] = [];
  #container: Promise<{ spec: UnitSpec; described: Described }> | undefined;

  /**
   * Creates the session of an order, and opens its repository. With `append` it skips that check, which costs more than
   * a small backup.
   */
  static async open(context: BackupContext, run: OrderRun, purpose: 'read' | 'write' | 'append'): Promise<Session> {
    const { app, order_id: id, repository, task } = run.order;
    if (!app || !repository)
      throw new PhotonError('invalid_record', `an order of the task ${task} needs an app and a repository`);
    // Only a backup has a cache: a verification must read the repository itself.
    const cache = purpose === 'read' ? undefined : cacheOf(context.config);
    const server = isRemote(repository) ? context.reachRepository(id, run.signal) : undefined;
    const session = new Session(context, run, { app, repository, keys: await context.askKeys(id), cache, server });
    // In the step `final`, the app is stopped, and the previous step has opened it.
    if (run.order.step === 'final' || purpose === 'append') return session;
    if (server) await openThroughController(server);
    else await session.#withTarget(() => session.#openDirectory(purpose), purpose === 'read');
    return session;
  }

  private constructor(context: BackupContext, run: OrderRun, { app, cache, keys, repository, server }: Opened) {
    this.restic = new Restic(repository, keys.keys, {
      signal: run.signal,
      clock: context.clock,
      server,
      onDamage: () => run.report({ is_damaged: true }),
      ...(cache && { cache }),
    });
    this.app = app;
    this.isAppendOnly = server !== undefined;
    this.#context = context;
    this.#run = run;
    this.#repository = repository;
    this.#keys = keys;
    this.#cache = cache;
  }

  async #openDirectory(purpose: 'read' | 'write'): Promise<void> {
    // The node's own full disk must not prevent a backup.
    await succeeds(noteTarget(this.#context.config.data_dir, this.#repository));
    await this.restic.open(purpose);
  }

  /** Lets the agent check from now on that a directory target still has this backup. Never rejects. */
  async watchBackup(id: string): Promise<void> {
    if (!isRemote(this.#repository)) await succeeds(noteBackup(this.#context.config.data_dir, this.#repository, id));
  }

  /** Saves these directories as one snapshot. */
  async save(shown: readonly Shown[], settings: BackupOptions): Promise<{ id: string; bytes: number }> {
    const remap = await this.#readIdRemap();
    const paths = shown.map(({ path }) => path);
    const snapshotTags = [...(settings.tags ?? []), ...(remap ? [tags.containerIds] : [])];
    return this.#inSandbox(shown, { isReadOnly: true, remap }, (options) =>
      this.restic.backup(paths, { ...options, ...settings, tags: snapshotTags }),
    );
  }

  /** Calls `use` with the options that let restic restore the snapshot `id` into these directories. */
  async showing<T>(shown: readonly Shown[], id: string, use: (options: FileOptions) => Promise<T>): Promise<T> {
    const remap = await this.#readIdRemap();
    const isTranslated = remap !== undefined && !(await this.#hasMachineIds(id, remap));
    return this.#inSandbox(shown, { isReadOnly: false, remap: isTranslated ? remap : undefined }, use);
  }

  async #readIdRemap(): Promise<IdRemap | undefined> {
    return abilitiesOf(this.app.run).isContainer ? this.#context.readIdRemap?.() : undefined;
  }

  /** Checks whether a snapshot has the ids of containers as this machine sees them, as release 2.0.0 has saved them. */
  async #hasMachineIds(id: string, remap: IdRemap): Promise<boolean> {
    const snapshot = (await this.restic.snapshots()).find((candidate) => candidate.id === id);
    if (!snapshot || snapshot.tags.includes(tags.containerIds)) return false;

    const owners = await this.restic.ownersAtTop(snapshot);
    return owners.some((uid) => isRemappedUser(remap, uid));
  }

  /**
   * Calls `use` with the options that run restic in a sandbox with only these directories, its repository and its
   * cache. If the directories are read-only, the repository is writable. With `remap`, restic sees the ids of containers.
   */
  async #inSandbox<T>(
    shown: readonly Shown[],
    { isReadOnly, remap }: { isReadOnly: boolean; remap: IdRemap | undefined },
    use: (options: FileOptions) => Promise<T>,
  ): Promise<T> {
    const program = await this.restic.program();
    const userNamespace = remap && (await openUserNamespace(remap));
    const cache =
      this.#cache === undefined ? [] : [{ path: this.#cache, real: this.#cache, held: this.#cache, isReadOnly: false }];
    const withAll = (target: OpenVolume[]): Promise<T> =>
      withOpen(shown, isReadOnly, (opened) =>
        use({
          confine: (command) => confined([...cache, ...target, ...opened], program, command, { userNamespace }),
          onProgress: this.#progress(),
        }),
      );
    return this.#withTarget(withAll, !isReadOnly);
  }

  /**
   * Calls `use` with the repository's directory if the backup target is a local one, else with an empty list. Like the
   * path of a service, it must be within the node's policy and mounted.
   */
  async #withTarget<T>(use: (target: OpenVolume[]) => Promise<T>, isReadOnly: boolean): Promise<T> {
    const { path: below, storage, target } = this.#repository;
    if (storage.type !== 'directory') return use([]);
    const asked = {
      kind: isReadOnly ? 'read' : 'write',
      path: storage.location,
      field: `the target ${target}`,
    } as const;
    return withHostPath(asked, this.#context.config.policy.host_access, ({ held, real }) =>
      use([{ path: `${storage.location}/${below}`, real: `${real}/${below}`, held: `${held}/${below}`, isReadOnly }]),
    );
  }

  #progress(): NonNullable<FileOptions['onProgress']> {
    const { clock } = this.#context;
    const sinceMs = clock.monotonic();
    return (bytes, total) =>
      this.#run.report({
        bytes,
        total_bytes: total,
        bytes_per_s: Math.round((1000 * bytes) / Math.max(1000, clock.monotonic() - sinceMs)),
      });
  }

  /** Returns the app's container, after its image is pulled and its secrets are written. Throws `policy_refused`. */
  container(): Promise<{ spec: UnitSpec; described: Described }> {
    return (this.#container ??= this.#prepare());
  }

  /**
   * Prepares the container for the app's commands: checks policy and grant, pulls the images, and writes the secrets.
   */
  async #prepare(): Promise<{ spec: UnitSpec; described: Described }> {
    const { config, grantOf, memory, pullImage } = this.#context;
    const { app } = this;
    const { node_id: nodeId, order_id: orderId } = this.#run.order;
    const refusal = policyRefusal(config.policy, app);
    if (refusal) throw refused(refusal);
    const grant = grantOf(app.service);
    const granted = [grant, ...(grant?.previous ?? [])].flatMap((terms) => terms?.access ?? []);
    const [lacking] = accessBeyond(granted, hostAccessOf(app.run));
    if (lacking !== undefined) throw new PhotonError('policy_refused', `${app.service} has no grant for ${lacking}`);
    for (const image of imagesOfOrder(this.#run.order)) await pullImage(this.#run, image);
    const root = `${memory.root}/${ordersDirectory}`;
    await this.#writeSecrets({ ...memory, root });
    const secretsDirectory = secretsDirectoryOf(root, `${app.service}/${orderId}`);
    const spec = appSpecOf(app, { clusterId: config.cluster.cluster_id, nodeId, orderId, secretsDirectory });
    return { spec, described: await this.#oneShots().describe(spec) };
  }

  /** Writes the app's secrets as files in memory, and notes their values, to hide them in output. */
  async #writeSecrets(memory: MemoryFiles): Promise<void> {
    const run = resolveRun(this.app.run);
    const uses = (run.secrets ?? []).map((use) => ({ ...use, version: use.version ?? '' }));
    if (uses.length === 0) return;
    const get = ({ name, version }: { name: string; version: string }): Buffer => {
      const found = this.#keys.secrets.find((secret) => secret.name === name && secret.version === version);
      if (!found)
        throw new PhotonError(
          'not_found',
          `the secret ${name} no longer has the version that ${this.app.service} uses`,
        );
      return found.value;
    };
    const values = uses.map((use) => ({ use, value: get(use) }));
    this.#secretTexts = [...values.map(({ value }) => value.toString()), ...Object.values(variablesOf(values))]
      .flatMap((text) => text.split('\n').map((line) => line.trim()))
      .filter((text) => text.length >= minSecretLength);
    const state = { revision: '', versions: [] };
    const about = {
      service: this.app.service,
      instance: this.#run.order.order_id,
      scope: secretScopeOf(this.app.stack),
    };
    await memory.makeDirectory(memory.root, 0o700);
    const write = {
      ...about,
      uses,
      files: secretFilesOf(run),
      isNew: true,
      isContainer: true,
      during: state,
      after: state,
    };
    await new InstanceFiles(memory, { get }, this.#context.readIdRemap).write(write);
  }

  /**
   * Runs a container, and throws `process_failed` unless it succeeds. `what`: such as `the dump`. If it exits with the
   * code `tolerated`, returns the last lines of its errors.
   */
  async runOnce(what: string, spec: UnitSpec, { signal, tolerated, ...streams }: RunOnce): Promise<string | undefined> {
    const { code, errors } = await this.#oneShots().run(spec, streams, signal);
    if (code === 0) return undefined;
    const safe = new Redactor(this.#secretTexts).redact(errors);
    const lines = safe.split('\n').map((line) => line.replaceAll(/[\s\p{Cc}]+/gu, ' ').trim());
    const lastErrorLines = lines.filter(Boolean).slice(-3).join('; ').slice(-500);
    if (code === tolerated) return lastErrorLines;
    throw new PhotonError(
      'process_failed',
      `${what} failed with exit code ${code}${lastErrorLines && `: ${lastErrorLines}`}`,
    );
  }

  #oneShots(): OneShots {
    if (this.#context.oneShots && this.app.run.image !== undefined) return this.#context.oneShots;
    throw new PhotonError(
      'unsupported',
      `dumps and hooks need a container, and ${this.app.service} has none on this node`,
    );
  }
}

interface RunOnce extends OneShotStreams {
  signal: AbortSignal;
  tolerated?: number;
}

interface Opened {
  app: OrderApp;
  repository: BackupRepository;
  keys: OrderKeys;
  cache: string | undefined;
  server: RestServer | undefined;
}
