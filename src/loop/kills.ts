// Remembers across restarts which work on a user's input was in progress when the daemon was killed or crashed (ADR 49).
// Guarantees: work that was in progress at two kills is frozen for five minutes, and four times as long after each
// further kill. A normal stop of the daemon, a reboot and a power cut forget all kills. A disk that is full or hangs
// fails no work.
// Callers must: call `close`, so that a normal stop is no kill.
import { isObject, parseJsonObject } from '#model/core/json.ts';
import { PhotonError } from '#model/core/errors.ts';
import { timestamp } from '#model/core/time.ts';
import type { BasePorts } from '#platform/ports.ts';
import type { BootFile } from '#platform/system/boot-file.ts';

type KillPorts = Pick<BasePorts, 'clock' | 'log'>;

interface Tally {
  count: number;
  /** Of the last kill, on the wall clock. */
  atMs: number;
}

const killsToFreeze = 2;
const firstFreezeMs = 300_000;
const maxFreezeMs = 86_400_000;
/** From the end of a freeze, or from a single kill. */
const forgetAfterMs = 3_600_000;
const maxWaitForDiskMs = 1000;
/** In characters. Even quadratic work on a smaller input ends before systemd kills a hung daemon. */
const largeInput = 65_536;
const emptyText = JSON.stringify({ running: [], tallies: {} });

/** Checks whether an input is large enough to be suspected of a kill that interrupts other work too. */
export const isLarge = (input: unknown): boolean => JSON.stringify(input).length > largeInput;

function freezeMsOf({ count }: Tally): number {
  return count < killsToFreeze ? 0 : Math.min(maxFreezeMs, firstFreezeMs * 4 ** (count - killsToFreeze));
}

const isTally = (value: unknown): value is Tally =>
  isObject(value) && typeof value['count'] === 'number' && typeof value['atMs'] === 'number';

/** Work has a name, such as `commit shop 3f2a…`. Another version of its input must have another name. */
export class Kills {
  readonly #ports: KillPorts;
  readonly #file: BootFile | undefined;
  readonly #tallies = new Map<string, Tally>();
  readonly #running = new Set<readonly string[]>();
  #savedText = emptyText;
  #saving = Promise.resolve();
  #isDiskSlow = false;
  #isClosed = false;

  /** Without a file, it remembers nothing. */
  constructor(ports: KillPorts, file?: BootFile) {
    this.#ports = ports;
    this.#file = file;
  }

  /** Counts a kill for all work that the previous process has not ended. Ignores an unreadable file. */
  static async load(ports: KillPorts, file: BootFile | undefined): Promise<Kills> {
    const kills = new Kills(ports, file);
    const text = await file?.read().catch(() => undefined);
    if (text) await kills.#restoreFrom(text);
    return kills;
  }

  /** Loads the saved counts of kills, and adds one for each work that the previous process left unfinished. */
  async #restoreFrom(text: string): Promise<void> {
    const { clock, log } = this.#ports;
    const { running, tallies } = parseJsonObject(text) ?? {};
    for (const [name, tally] of Object.entries(isObject(tallies) ? tallies : {})) {
      // The clock may have been set back.
      if (isTally(tally) && Math.abs(clock.now() - tally.atMs) < freezeMsOf(tally) + forgetAfterMs)
        this.#tallies.set(name, tally);
    }

    const interrupted = Array.isArray(running) ? running.map(String) : [];
    for (const name of interrupted)
      this.#tallies.set(name, { count: (this.#tallies.get(name)?.count ?? 0) + 1, atMs: clock.now() });
    if (interrupted.length > 0)
      log.warn({ work: interrupted.slice(0, 20) }, 'the previous process was killed or has crashed during this work');
    this.#savedText = text;
    await this.#save();
  }

  wasInterrupted(name: string): boolean {
    return this.#tallies.has(name);
  }

  /**
   * Returns why work must not run for now, after repeated crashes during it; undefined if it may run. The text
   * continues a sentence whose subject is the work's input.
   */
  whyFrozen(name: string): string | undefined {
    const tally = this.#tallies.get(name);
    if (!tally || Math.abs(this.#ports.clock.now() - tally.atMs) >= freezeMsOf(tally)) return undefined;
    const until = timestamp(tally.atMs + freezeMsOf(tally));
    return `was in progress at ${tally.count} kills or crashes of the daemon, and is frozen until ${until}`;
  }

  /** Runs work unless it is frozen: then throws `too_large`. `what`: its input, for the message. */
  async unlessFrozen<T>(name: string, what: string, work: () => Promise<T>): Promise<T> {
    const why = this.whyFrozen(name);
    if (why === undefined) return this.during([name], work);
    throw new PhotonError('too_large', `${what} ${why}`, {
      next: 'Try again after that time, or ask an operator to restart the daemon',
    });
  }

  /** Runs work. If the process dies meanwhile, that counts for each of these names. */
  async during<T>(names: readonly string[], work: () => Promise<T>): Promise<T> {
    if (names.length === 0) return work();
    const entry = [...names];
    this.#running.add(entry);
    try {
      await this.#save();
      return await work();
    } finally {
      this.#running.delete(entry);
      void this.#save();
    }
  }

  /** Forgets the kills of work that has succeeded since. */
  forget(names: ReadonlySet<string>): void {
    const known = names.intersection(this.#tallies);
    for (const name of known) this.#tallies.delete(name);
    if (known.size > 0) void this.#save();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#save();
  }

  /** Saves the present state in the file, but waits only briefly for the disk. Never rejects. */
  async #save(): Promise<void> {
    const file = this.#file;
    if (!file) return;
    this.#saving = this.#saving.then(() => this.#write(file));
    if (this.#isDiskSlow) return;

    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.#ports.clock.after(maxWaitForDiskMs, () => {
      this.#isDiskSlow = true;
      resolve();
    });
    await Promise.race([this.#saving, promise]);
    timer.cancel();
  }

  async #write(file: BootFile): Promise<void> {
    const state = { running: [...new Set([...this.#running].flat())], tallies: Object.fromEntries(this.#tallies) };
    const text = this.#isClosed ? emptyText : JSON.stringify(state);
    try {
      if (text !== this.#savedText) await file.write(text);
      this.#savedText = text;
    } catch (thrown) {
      this.#ports.log.warn({ err: thrown }, 'could not save which work is in progress');
    }
    this.#isDiskSlow = false;
  }
}
