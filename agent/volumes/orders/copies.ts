// This node's copies of volumes, for the handlers of orders: named volumes, and directories of the machine.
// Guarantees: a path, or a volume that this agent did not create, needs the grant of its service and must be within the
// node's policy. Setting a copy aside is a rename. Only named volumes of this agent are deleted.
import { constants } from 'node:fs';
import { lstat, mkdir, open, opendir, rename, stat } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { type Ceiling, withHostPath } from '#agent/grants/host-paths.ts';
import type { ReadIdRemap } from '#agent/core/engines.ts';
import { refused } from '#agent/core/policy.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { OrderVolume } from '#model/volumes/orders.ts';
import { isRuntimePath, normalizePath } from '#model/core/path.ts';
import { outdatedName } from '#model/volumes/slot-volumes.ts';
import { accessBeyond, parseAccess } from '#plan/grants/host-access.ts';
import { beyondCeiling } from '#plan/grants/node-policy.ts';
import type { Clock, VolumeDirectories } from '#platform/ports.ts';
import { replaceIfMissing } from '#agent/volumes/find-copy.ts';
import { openUserNamespace } from '#agent/volumes/user-namespace.ts';
import type { OrderRun, OrderTools } from './handler.ts';
import { processUsing } from './directory-in-use.ts';

export interface CopiesOptions extends Pick<OrderTools, 'grantOf' | 'marks' | 'usersOf'> {
  clock: Clock;
  /** Undefined if no enabled driver has named volumes. */
  named: VolumeDirectories | undefined;
  ceiling: Ceiling;
  readIdRemap?: ReadIdRemap;
  /** Whether the agent runs as root. Only root can read all files of an app, and keep their owners. */
  isRoot: boolean;
}

/** A directory that is open. */
export interface OpenCopy {
  /** A path below /proc that leads to it while it is open. Give programs this one. */
  held: string;
  /** Where it was found; an app may have changed that since, if it is a path of the machine. */
  real: string;
}

const checkEveryMs = 50;
/** For a program that the cluster does not run. */
const foreignPatienceMs = 20_000;

export class Copies {
  readonly #options: CopiesOptions;

  constructor(options: CopiesOptions) {
    this.#options = options;
  }

  /**
   * Calls `use` with the directory of a copy; resolves with undefined if there is none. Throws `policy_refused` and
   * `mount_missing`.
   */
  async withDirectory<T>(volume: OrderVolume, use: (copy: OpenCopy) => Promise<T>): Promise<T | undefined> {
    const { source } = volume;
    if (!this.#options.isRoot) throw unusable(source, 'the agent is not root');
    if (source.startsWith('/')) return this.#withPath(volume, false, use);
    const found = await this.#findNamedVolume(source);
    if (!found) return undefined;
    if (!found.isOwn) this.#requireGrant(volume, `volume:${source}`);
    const real = await this.#volumeDirectories(source).directoryOf(source);
    if (real === undefined) throw unusable(source, 'it is no directory on the machine of the agent');
    // An interrupted `setAside` has renamed it.
    await replaceIfMissing(real);
    await using handle = await open(real, constants.O_DIRECTORY | constants.O_NOFOLLOW);
    return await use({ real, held: `/proc/${process.pid}/fd/${handle.fd}` });
  }

  /**
   * Returns the user namespace that shows a copy with the owners that containers see; undefined if the agent's does. The
   * directory of an app that is no container has the owners of the machine.
   */
  async userNamespaceOf({ service, source }: OrderVolume): Promise<string | undefined> {
    const granted = source.startsWith('/') ? (this.#options.grantOf(service)?.access ?? []) : [];
    const isOfProcess = granted.some((access) => ['process', 'unit', 'wasi'].includes(parseAccess(access).kind));
    const remap = isOfProcess ? undefined : await this.#options.readIdRemap?.();
    return remap && openUserNamespace(remap);
  }

  /** Checks whether a copy exists and has any entry. */
  async hasData(volume: OrderVolume): Promise<boolean> {
    const hasEntry = await this.withDirectory(volume, async ({ held }) => {
      for await (const { name } of await opendir(held))
        if (name !== 'lost+found' || !volume.source.startsWith('/')) return true;
      return false;
    });
    return hasEntry ?? false;
  }

  /** Checks whether a copy is the volume of an image to which no app has written. */
  async hasOnlyImageFiles({ source }: OrderVolume): Promise<boolean> {
    return (
      !source.startsWith('/') &&
      (await this.#volumeDirectories(source).withData((name) => name === source)).length === 0
    );
  }

  /** Creates an empty copy, unless there is one. */
  async create(volume: OrderVolume): Promise<void> {
    const { pool, source } = volume;
    if (source.startsWith('/')) return this.#withPath(volume, true, async () => undefined);
    await this.#volumeDirectories(source).create(source, pool);
    await this.checkOwn(volume);
  }

  /**
   * Throws `conflict` if the name belongs to a volume that this agent did not create, such as that of another agent of
   * this machine.
   */
  async checkOwn({ source }: Pick<OrderVolume, 'source'>): Promise<void> {
    if (source.startsWith('/') || (await this.#findNamedVolume(source))?.isOwn !== false) return;
    throw new PhotonError('conflict', `the machine has a volume ${source} that this agent did not create`, {
      next: 'Choose another node',
    });
  }

  /**
   * Moves the files of this node's copy of a volume to a new volume or directory, `NAME.outdated-TIME`, and leaves the
   * copy empty or missing. The caller must have marked the copy, and waited for `unused`. The new mark names the order
   * that may delete those files later: this one, or an earlier one that has already marked the copy as outdated.
   */
  async setAside(volume: OrderVolume, order: string): Promise<void> {
    const { clock, marks } = this.#options;
    if (!(await this.hasData(volume))) return;
    const { source } = volume;
    const before = marks.get(source);
    const aside = outdatedName(source.startsWith('/') ? normalizePath(source) : source, clock.now());
    await marks.set({
      source: aside,
      state: 'outdated',
      order: before?.state === 'outdated' ? before.order : order,
      ...(before?.is_diverged && { is_diverged: true }),
    });
    if (source.startsWith('/'))
      return this.#renamePath(normalizePath(source), aside).catch(async (error: NodeJS.ErrnoException) => {
        await marks.remove(aside);
        throw unusable(
          source,
          `it can't be renamed to ${aside}: ${error.code === 'EBUSY' ? 'it is a mount point' : error.message}`,
        );
      });
    const named = this.#volumeDirectories(source);
    await named.create(aside, (await this.#findNamedVolume(source))?.pool);
    const [from, to] = await Promise.all([named.directoryOf(source), named.directoryOf(aside)]);
    if (from === undefined || to === undefined)
      throw unusable(source, 'it is no directory on the machine of the agent');
    await rename(from, to);
    await mkdir(from, { mode: 0o755 });
  }

  /** Deletes a named volume, and then its mark. Throws as `VolumeStore.remove`. */
  async remove(name: string): Promise<void> {
    await this.#options.named?.remove(name);
    await this.#options.marks.remove(name);
  }

  /**
   * Waits until no instance, container or process uses the copies. Mark them first, so that no app starts. Throws
   * `conflict` if a program that the cluster does not run keeps one in use.
   */
  async unused(run: OrderRun, volumes: readonly OrderVolume[]): Promise<void> {
    const { clock, usersOf } = this.#options;
    for (const volume of volumes)
      for (let sinceMs = clock.monotonic(); ; await clock.sleep(checkEveryMs, run.signal)) {
        const instances = usersOf(volume.source);
        if (instances?.length) run.report({ problem: `waits for the end of ${instances.join(', ')}` });
        // Also waits while the instances are unknown. The time limit applies only to other programs.
        if (instances?.length !== 0) {
          sinceMs = clock.monotonic();
          continue;
        }
        const foreignProcess = await this.withDirectory(volume, processUsing);
        if (foreignProcess === undefined) break;
        const problem = `${foreignProcess} uses ${volume.source} on ${run.order.node_id}`;
        if (clock.monotonic() - sinceMs > foreignPatienceMs)
          throw new PhotonError('conflict', problem, { next: 'Stop it, and try again' });
        run.report({ problem });
      }
  }

  async #findNamedVolume(name: string) {
    await this.#options.named?.adopt(name);
    return (await this.#options.named?.list(new Set([name])))?.find((volume) => volume.name === name);
  }

  #volumeDirectories(source: string): VolumeDirectories {
    if (this.#options.named) return this.#options.named;
    throw unusable(source, 'no enabled driver has named volumes');
  }

  /** Throws `policy_refused` unless the service's grant, or a previous one, and the node's policy allow this access. */
  #requireGrant({ service }: OrderVolume, access: string): void {
    const { ceiling, grantOf } = this.#options;
    const grant = grantOf(service);
    const granted = [grant, ...(grant?.previous ?? [])].flatMap((terms) => terms?.access ?? []);
    if (accessBeyond(granted, [access]).length > 0)
      throw new PhotonError('policy_refused', `${service} has no grant for ${access}`);
    const value = ceiling && beyondCeiling(ceiling, [access]);
    if (value !== undefined) throw refused({ rule: 'host_access', value });
  }

  /** Calls `use` with the host directory of a volume, if a grant allows it. Returns undefined if it is missing. */
  async #withPath<T>(
    volume: OrderVolume,
    creates: boolean,
    use: (copy: OpenCopy) => Promise<T>,
  ): Promise<T | undefined> {
    const path = normalizePath(volume.source);
    this.#requireGrant(volume, `write:${path}`);
    let isOpen = false;
    return withHostPath(
      { kind: 'write', path, field: 'volumes', creates },
      this.#options.ceiling,
      ({ held, real, stats }) => {
        isOpen = true;
        if (!stats.isDirectory() || real === '/' || isRuntimePath(real))
          throw unusable(path, 'it is no directory with data');
        return use({ held, real });
      },
    ).catch((error: Error) => {
      if (isOpen || creates || (error.cause as NodeJS.ErrnoException | undefined)?.code !== 'ENOENT') throw error;
      return undefined;
    });
  }

  #renamePath(path: string, aside: string): Promise<void> {
    return withHostPath({ kind: 'write', path: dirname(path), field: 'volumes' }, undefined, async ({ held }) => {
      if (!(await lstat(`${held}/${basename(path)}`)).isDirectory()) throw new Error('it is a symbolic link');
      await rename(`${held}/${basename(path)}`, `${held}/${basename(aside)}`);
    });
  }
}

export function unusable(source: string, why: string): PhotonError {
  return new PhotonError('process_failed', `could not use ${source}: ${why}`);
}

/**
 * Identifies a directory. Two nodes get the same result only if they see the same one, on one machine or a network file
 * system.
 */
export async function identityOf({ held }: OpenCopy): Promise<string> {
  const { birthtimeNs, ino } = await stat(held, { bigint: true });
  return `${ino} ${birthtimeNs}`;
}
