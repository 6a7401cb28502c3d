// The volumes of this node: those that its agent has created, and those that its instances use.
// Guarantees: reads and deletes nothing else. Each deletion is in the audit log before it happens.
import { lstat } from 'node:fs/promises';
import { mountedVolumes, runOfSlot, shareableVolumes } from '#model/volumes/mounts.ts';
import { isScratchName } from '#model/volumes/orders.ts';
import { PhotonError } from '#model/core/errors.ts';
import { timestamp } from '#model/core/time.ts';
import type { VolumeReport } from '#api/protocol.ts';
import type { NodeVolume } from '#plan/volumes/report.ts';
import type { Clock, EngineVolume, VolumeStore } from '#platform/ports.ts';
import { isInTransit, type OrderTools } from '#agent/volumes/orders/handler.ts';
import { isEmptyDirectory } from '#agent/volumes/find-copy.ts';
import { checkMounted } from '#agent/grants/host-paths.ts';
import type { DirectorySizes } from './directory-sizes.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import { unlessMissing } from '#platform/system/files.ts';

export interface NodeVolumesOptions {
  clock: Clock;
  /** Undefined if no enabled driver has named volumes. */
  named: VolumeStore | undefined;
  sizes: DirectorySizes;
  /** Writes to the audit log, or throws. */
  report: (report: VolumeReport) => Promise<void>;
}

/** How long a user waits for new sizes. */
const patienceMs = 3000;
const maxVolumes = 10_000;

export class NodeVolumes implements Part {
  readonly #options: NodeVolumesOptions;
  #used: ReadonlySet<string> = new Set();
  /** Instances that should run, by volume. Their containers may not exist yet. */
  #expected: ReadonlyMap<string, string> = new Map();

  #orders: Pick<OrderTools, 'marks' | 'orderOf'> | undefined;

  constructor(options: NodeVolumesOptions) {
    this.#options = options;
  }

  useOrders(orders: Pick<OrderTools, 'marks' | 'orderOf'>): void {
    this.#orders = orders;
  }

  /**
   * Notes the volumes in use. Instances without a container or process do not count: the node's policy may refuse their
   * paths.
   */
  follow({ work }: Pick<PassResult, 'work'>): void {
    const running = work.filter(({ unit }) => !unit.known || unit.value !== undefined);
    this.#used = new Set(running.flatMap(({ assignment }) => shareableVolumes(assignment.run)).slice(0, maxVolumes));
    const expected = work.map(({ assignment }) => assignment).filter(({ desired }) => desired === 'running');
    this.#expected = new Map(
      expected.flatMap(({ instance_id: id, run, slot }) =>
        mountedVolumes(runOfSlot(run, slot)).map((source) => [source, id] as const),
      ),
    );
  }

  /**
   * Lists the volumes and bind mounts of this node with their sizes, and with the marks that moves and restores have
   * left on them, such as `outdated`. A marked volume is listed even if it is missing.
   */
  async list(): Promise<NodeVolume[]> {
    const { clock, named, sizes } = this.#options;
    const marks = this.#orders?.marks;
    const marked = marks?.list().map(({ source }) => source) ?? [];
    const sources = new Set([...this.#used, ...marked]);
    const directories = [...sources]
      .filter((source) => source.startsWith('/'))
      .map((path) => ({ name: path, isOwn: false, path }));
    const present: EngineVolume[] = [...((await named?.list(sources)) ?? []), ...directories];
    // The mark of a missing copy holds too, until a user deletes it.
    const missing = marked
      .filter((name) => !present.some((volume) => volume.name === name))
      .map((name) => ({ name, isOwn: true }));
    // A scratch volume is listed only if its order has left it behind.
    const isTemporary = (name: string): boolean =>
      isScratchName(name) && this.#orders !== undefined && isInTransit(this.#orders, name);
    const found: EngineVolume[] = [...present, ...missing]
      .filter(({ name }) => !isTemporary(name))
      .slice(0, maxVolumes);
    const paths = found.flatMap(({ path }) => path ?? []);
    const sizeByPath = await sizes.read(paths, patienceMs);
    // A size does not show this: it may be old, and a directory takes space itself.
    const empty = new Set<string>();
    for (const { isOwn, name, path } of found) if (isOwn && path && (await isEmptyDirectory(path))) empty.add(name);
    return found.map(({ isOwn, name, path = '', pool }) => {
      const { atMs, bytes } = sizeByPath.get(path) ?? { atMs: 0, bytes: undefined };
      const size = bytes !== undefined && {
        size_bytes: bytes,
        measured_at: timestamp(clock.now() + atMs - clock.monotonic()),
      };
      const mark = marks?.get(name)?.is_diverged ? 'diverged' : marks?.get(name)?.state;
      return {
        source: name,
        is_own: isOwn,
        ...(empty.has(name) && { is_empty: true }),
        ...(mark && { mark }),
        ...(pool && { pool }),
        ...size,
      };
    });
  }

  /** Returns a named volume; undefined if this node does not have it. */
  async find(name: string): Promise<EngineVolume | undefined> {
    return (await this.#options.named?.list(new Set([name])))?.find((volume) => volume.name === name);
  }

  /**
   * Deletes a volume for a user, after it has written that to the audit log, and removes its mark. Of a bind mount it
   * removes only the mark, once the directory is gone. Returns whether there was a volume or a mark. Throws `conflict`
   * if an instance, a move or a restore uses it.
   */
  async remove(user: string, name: string): Promise<boolean> {
    const { named, report } = this.#options;
    const instance = this.#expected.get(name);
    if (instance !== undefined) throw new PhotonError('conflict', `instance ${instance} uses the volume ${name}`);
    const orders = this.#orders;
    if (orders && isInTransit(orders, name))
      throw new PhotonError('conflict', `a move or a restore uses the volume ${name}`);
    const isMarked = orders?.marks.get(name) !== undefined;
    if (name.startsWith('/') && isMarked) await checkGone(name);
    const store = name.startsWith('/') ? undefined : named;
    const found = (await store?.list(new Set([name])))?.find((volume) => volume.name === name);
    if (found?.isOwn) await report({ user, volume: name });
    const isDeleted = await store?.remove(name);
    await orders?.marks.remove(name);
    return isDeleted === true || isMarked;
  }
}

async function checkGone(path: string): Promise<void> {
  await checkMounted({ field: 'volumes', path });
  const mayExist = await unlessMissing(lstat(path), false).catch(() => true);
  if (mayExist)
    throw new PhotonError(
      'conflict',
      `PhotonCloud never deletes the directory of a bind mount: delete ${path} there, and repeat the command`,
    );
}
