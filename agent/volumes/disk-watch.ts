// Notices a disk that is almost full, or to which the agent or an engine can't write, before an action fails on it.
// Also finds the data that earlier instances have left in bind mounts, and the backups that a directory has lost.
// On mergerfs unions, it finds the apps that have lost their pool, or have a database there.
// With userns-remap, it finds the bind mounts to which containers can't write.
// Guarantees: a disk that hangs delays no pass. A file server that hangs blocks one of the agent's four threads for files.
import { sameJson } from '#model/core/json.ts';
import { dataVolumes, runOfSlot } from '#model/volumes/mounts.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { writableBindMounts } from '#plan/volumes/unwritable-mounts.ts';
import { KeyedMutex } from '#platform/keyed-mutex.ts';
import { keepRunning } from '#platform/time/periodic.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import { UnionWatch } from './union-watch.ts';

const everyMs = 10_000;
/** A backup target may be on a file server. */
const backupsEveryMs = 300_000;

type Finding = 'lostBackups' | 'lowDisks' | 'previousBindMounts' | 'unusableDisks' | 'unwritablePaths';
type DiskWatchOptions = Pick<AgentInterfaces, 'clock' | 'findCopy' | 'readMountinfo' | Finding> & {
  onChange: () => void;
};
type DiskView = Required<Pick<NodeSnapshot, Finding | 'lostPools' | 'unionDatabases'>>;

export class DiskWatch implements Part {
  readonly #options: DiskWatchOptions;
  readonly #closing = new AbortController();
  readonly #view: DiskView = {
    lostBackups: [],
    lostPools: [],
    lowDisks: [],
    previousBindMounts: [],
    unionDatabases: [],
    unusableDisks: [],
    unwritablePaths: undefined,
  };
  /** The looks that can reach a file server take turns. The others are apart, so that a hung one hides nothing else. */
  readonly #fileServers = new KeyedMutex();
  /** Undefined before the first pass. */
  #assignments: NodeSnapshot['assignments'] | undefined;
  #work: readonly LocalInstance[] = [];
  /** The writable bind mounts of containers; undefined before the first pass. */
  #containerMounts: string[] | undefined;

  constructor(options: DiskWatchOptions) {
    this.#options = options;
  }

  /** Starts to poll the disks, and reports each change. */
  start(): void {
    const { lostBackups, lowDisks, previousBindMounts, readMountinfo, unusableDisks, unwritablePaths } = this.#options;

    if (unusableDisks) this.#poll('unusableDisks', unusableDisks);
    if (lowDisks) this.#poll('lowDisks', () => this.#inTurn(() => lowDisks(this.#bindMounts())));
    if (lostBackups) this.#poll('lostBackups', () => this.#inTurn(lostBackups), backupsEveryMs);
    if (previousBindMounts)
      this.#poll('previousBindMounts', async () => (this.#assignments ? previousBindMounts(this.#bindMounts()) : []));
    if (unwritablePaths) this.#poll('unwritablePaths', () => this.#findUnwritable());
    if (!readMountinfo) return;

    const unions = new UnionWatch(this.#options);
    this.#poll('lostPools', () => unions.lostPools(this.#work));
    this.#poll('unionDatabases', () => this.#inTurn(() => unions.databases(this.#work)));
  }

  follow({ snapshot, work }: PassResult): void {
    this.#work = work;
    this.#assignments = snapshot.assignments;
    if (!this.#options.unwritablePaths) return;

    const mounts = [...new Set(snapshot.assignments.flatMap(writableBindMounts))].sort();
    if (sameJson(mounts, this.#containerMounts)) return;
    this.#containerMounts = mounts;
    // A deployment may end before the next poll.
    void this.#update('unwritablePaths', () => this.#findUnwritable());
  }

  view(): DiskView {
    return this.#view;
  }

  close(): void {
    this.#closing.abort();
  }

  /** Returns the paths of the machine to which apps write. */
  #bindMounts(): string[] {
    const runs = (this.#assignments ?? []).map(({ run, slot }) => runOfSlot(run, slot));
    const sources = runs.flatMap(dataVolumes).map(({ source }) => source);
    return [...new Set(sources.filter((source) => source.startsWith('/')))].sort();
  }

  #findUnwritable(): Promise<DiskView['unwritablePaths']> {
    return this.#inTurn(async () => this.#containerMounts && this.#options.unwritablePaths?.(this.#containerMounts));
  }

  #inTurn<T>(find: () => Promise<T>): Promise<T> {
    return this.#fileServers.take('file servers', find);
  }

  async #update<Field extends keyof DiskView>(field: Field, find: () => Promise<DiskView[Field]>): Promise<void> {
    const found = await find();
    if (sameJson(found, this.#view[field])) return;
    this.#view[field] = found;
    this.#options.onChange();
  }

  #poll<Field extends keyof DiskView>(field: Field, find: () => Promise<DiskView[Field]>, pauseMs = everyMs): void {
    const { clock } = this.#options;
    const { signal } = this.#closing;
    keepRunning(clock, signal, 'disks', async () => {
      for (;;) {
        await this.#update(field, find);
        await clock.sleep(pauseMs, signal);
      }
    });
  }
}
