// Checks that this node has the copies that an app or an order needs, and identifies the copies on which apps have
// started (ADR 28).
// Guarantees: each report of a started app names its copies, as `any` until their identities are read. No pass waits
// for a disk.
import type { FindCopy } from '#agent/core/interfaces.ts';
import { isMachineFile, runOfSlot } from '#model/volumes/mounts.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import {
  anyCopy,
  copiesOf,
  databaseSuffix,
  isIdentified,
  isSameCopy,
  refines,
  uncheckedCopy,
} from '#plan/volumes/copy-ids.ts';
import type { CopyIds } from '#plan/core/node/snapshot.ts';
import { harmlessFiles } from '#plan/grants/host-access.ts';
import { volumesWithData } from '#plan/volumes/unrecorded.ts';
import type { Log } from '#platform/ports.ts';

/**
 * Throws `copy_missing` unless this node has the expected data of each volume. `copies` maps a volume to the id of the
 * copy (its directory on one node) that the app last used. `next` is the error's advice. Throws the errors of `find`.
 */
export async function requireCopies(
  find: FindCopy | undefined,
  node: string,
  copies: CopyIds = {},
  next?: string,
): Promise<void> {
  const volumes: string[] = [];
  for (const [source, id] of Object.entries(copies))
    if (find && !isSameCopy(id, await find(source, false))) volumes.push(source);
  if (volumes.length === 0) return;
  const problem = `the data of ${volumes.join(', ')} is missing on node ${node}, or is not the copy that the app last used`;
  throw new PhotonError('copy_missing', problem, { facts: { volumes }, next });
}

interface StartedCopiesOptions {
  find: FindCopy;
  log: Log;
  /** Starts a pass. */
  onFound: () => void;
}

/**
 * An app creates its database after its start. For this long, the agent reads its copies again, with growing pauses.
 */
const watchMs = 600_000;

export class StartedCopies {
  readonly #options: StartedCopiesOptions;
  /** By instance and volume. An entry is absent after a failure, so that the next pass retries. */
  #read = new Map<string, { read: Map<string, string>; sinceMs: number; readAtAgeMs: number }>();

  constructor(options: StartedCopiesOptions) {
    this.#options = options;
  }

  /**
   * Returns, for each instance whose app has started, the id of this node's copy of each of its data volumes. The ids
   * are read in the background, and again with doubling pauses for the first minutes, as the app may create a database.
   */
  follow(work: readonly LocalInstance[], monotonicMs: number): Map<string, CopyIds> {
    const before = this.#read;
    const copies = new Map<string, CopyIds>();
    this.#read = new Map();
    for (const { assignment, name, unit: observed } of work) {
      const unit = observed.known ? observed.value : undefined;
      if (assignment.job || unit?.startedAt === undefined) continue;
      // A boot may empty /tmp, and an app must then not wait for its scratch directory. A directory of a stack is data
      // even there.
      const mounted = volumesWithData(runOfSlot(assignment.run, assignment.slot)).flatMap(({ origin, source }) =>
        source.startsWith('/tmp/') && origin === undefined ? [] : source,
      );
      const sources = [...mounted, ...(unit.imageVolumes ?? [])].filter(
        (source) => !isMachineFile(source) && !harmlessFiles.includes(source),
      );
      if (sources.length === 0) continue;
      const { read = new Map<string, string>(), readAtAgeMs = 0, sinceMs = monotonicMs } = before.get(name) ?? {};
      const ageMs = monotonicMs - sinceMs;
      const isRunning = unit.state === 'running';
      const isDue = isRunning && readAtAgeMs < watchMs && ageMs > 2 * readAtAgeMs + 1000;
      this.#read.set(name, { read, sinceMs, readAtAgeMs: isDue ? ageMs : readAtAgeMs });
      for (const source of sources)
        this.#followCopy(read, source, copiesOf(assignment).get(source), { isDue, isRunning });
      copies.set(name, Object.fromEntries(read));
    }
    return copies;
  }

  /**
   * Updates the id of one volume's copy in `copyIds`. The id from the assignment counts, unless the known one is a more
   * exact form of it. An unknown id is read in the background. If `isDue`, a copy without a database is checked for
   * one.
   */
  #followCopy(
    copyIds: Map<string, string>,
    source: string,
    assigned: string | undefined,
    when: { isDue: boolean; isRunning: boolean },
  ): void {
    if (isIdentified(assigned) && !refines(copyIds.get(source) ?? '', assigned)) copyIds.set(source, assigned);
    const id = copyIds.get(source);
    if (id === undefined) void this.#identify(copyIds, source, when.isRunning);
    else if (when.isDue && isIdentified(id) && id !== uncheckedCopy && !id.endsWith(databaseSuffix))
      void this.#findDatabase(copyIds, source, id);
  }

  /** Appends `databaseSuffix` to the id of a volume's copy if the volume now has the files of a database. */
  async #findDatabase(copyIds: Map<string, string>, source: string, id: string): Promise<void> {
    const found = await this.#options.find(source, true).catch(() => undefined);
    if (!found?.id.endsWith(databaseSuffix)) return;
    copyIds.set(source, id + databaseSuffix);
    this.#options.onFound();
  }

  /** Finds out which copy of a volume this node has, and notes its id in `copyIds`. */
  async #identify(copyIds: Map<string, string>, source: string, isRunning: boolean): Promise<void> {
    const { find, log, onFound } = this.#options;
    copyIds.set(source, anyCopy);
    try {
      // An agent in a container does not see the paths that the engine mounts.
      copyIds.set(source, (await find(source, true))?.id ?? (isRunning ? uncheckedCopy : anyCopy));
      onFound();
    } catch (err) {
      copyIds.delete(source);
      log.warn({ err, volume: source }, 'could not identify the copy of a volume; the agent retries');
    }
  }
}
