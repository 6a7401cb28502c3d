// Finds out which volumes of images have data, in the background.
// Guarantees: an instance whose container is removed stays pending until its volumes were checked again, so its last
// report has all its data.
import { isImageVolume } from '#model/volumes/slot-volumes.ts';
import { isLeaving, type LocalInstance } from '#plan/core/node/local-instance.ts';
import type { Clock, Log, VolumeStore } from '#platform/ports.ts';

const minPauseMs = 10_000;
/** The disk is busy with checks for at most a fiftieth of the time. */
const pauseFactor = 50;

export class WrittenVolumes {
  /** By the name of their instance. */
  readonly found = new Map<string, string[]>();
  readonly #options: { store: VolumeStore; clock: Clock; log: Log; onFound: () => void };
  /** The state of each instance at the beginning of its last check. */
  #checked = new Map<string, string>();
  #dueMs = 0;
  #isRunning = false;
  /** An instance has changed during the check. */
  #isBehind = false;

  /** `onFound`: start a pass. */
  constructor(options: { store: VolumeStore; clock: Clock; log: Log; onFound: () => void }) {
    this.#options = options;
  }

  /**
   * Starts a background check for data in the volumes that images declare, if an instance has changed or a check is
   * due. Returns the instances that may be reported now: all but those whose container was removed since their last
   * check.
   */
  follow(work: readonly LocalInstance[]): LocalInstance[] {
    const watched = work.filter(isWatched);
    for (const name of this.found.keys()) if (!work.some((instance) => instance.name === name)) this.found.delete(name);
    const changed = watched.filter((instance) => this.#checked.get(instance.name) !== phaseKey(instance));
    if (this.#isRunning) this.#isBehind ||= changed.length > 0;
    else if (changed.length > 0 || (watched.length > 0 && this.#options.clock.monotonic() >= this.#dueMs))
      void this.#check(watched);
    return work.filter((instance) => !(changed.includes(instance) && isRemoved(instance)));
  }

  /** Finds the volumes of images into which these instances have written, and schedules the next check. */
  async #check(watched: readonly LocalInstance[]): Promise<void> {
    const { clock, log, onFound, store } = this.#options;
    this.#isRunning = true;
    this.#isBehind = false;
    const startMs = clock.monotonic();
    const before = JSON.stringify([[...this.#checked], [...this.found]]);
    const states = new Map(watched.map((instance) => [instance.name, phaseKey(instance)]));
    try {
      const written = await store.withData((volume) =>
        watched.some(({ assignment }) => isImageVolume(volume, assignment)),
      );
      for (const { assignment, name } of watched)
        this.found.set(name, written.filter((volume) => isImageVolume(volume, assignment)).sort());
      this.#checked = states;
      if (this.#isBehind || JSON.stringify([[...states], [...this.found]]) !== before) onFound();
    } catch (error) {
      log.warn({ err: error }, 'could not check the volumes of images; the agent retries');
    }
    this.#dueMs = clock.monotonic() + Math.max(minPauseMs, pauseFactor * (clock.monotonic() - startMs));
    this.#isRunning = false;
  }
}

function isWatched(instance: LocalInstance): boolean {
  const { assignment, unit } = instance;
  if (assignment.run?.image_volumes === undefined || assignment.job || !unit.known) return false;
  return isRemoved(instance) || unit.value?.imageVolumes !== undefined;
}

function isRemoved(instance: LocalInstance): boolean {
  return isLeaving(instance) && instance.unit.known && instance.unit.value === undefined;
}

/** Returns a text that changes with the state and readiness of an instance: most apps write before they are ready. */
function phaseKey({ memory, unit }: LocalInstance): string {
  return `${unit.known && unit.value?.state} ${memory.probe?.ready}`;
}
