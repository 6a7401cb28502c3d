// The files that a program keeps for its next run.
// Guarantees: a damaged or unreadable file is renamed, reported and treated as missing, and the reader may rebuild it;
// nothing else is lost. A directory in the place of a file is renamed too.
import { asPhotonError } from '#model/core/errors.ts';
import type { BrokenFile } from '#plan/core/event.ts';
import type { Files, Log } from '#platform/ports.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';

/** Errors of the file itself, not of the disk or the process: a retry would fail as well. */
const damageCodes: ReadonlySet<string | undefined> = new Set(['EISDIR', 'EACCES', 'EPERM', 'ELOOP', 'EIO', 'EUCLEAN']);

function codeOf(thrown: unknown): string | undefined {
  return ((asPhotonError(thrown).cause ?? {}) as NodeJS.ErrnoException).code;
}

/** Parses JSON, as a parser for `readAs`. */
export const asJson = (text: string): unknown => JSON.parse(text);

/** `Files` that treats a damaged file as missing, and reports it through `takeBroken`. */
export class StateFiles implements Files {
  readonly #files: Files;
  readonly #log: Pick<Log, 'warn'>;
  readonly #now: () => number;
  #broken: BrokenFile[] = [];
  /** Files that could not be renamed, so that each is reported once. */
  readonly #stuck = new Set<string>();

  /** `now`: wall clock, ms. */
  constructor(files: Files, log: Pick<Log, 'warn'>, now: () => number) {
    this.#files = files;
    this.#log = log;
    this.#now = now;
  }

  read(path: string): Promise<string | undefined> {
    return this.readAs(path, (text) => text);
  }

  /**
   * Reads and parses a state file, or returns undefined if it is missing. A damaged one is set aside. `parse` throws or
   * returns undefined if the text is damaged. `rebuild` returns the content that the file should have had.
   */
  async readAs<T>(
    path: string,
    parse: (text: string) => T | undefined,
    rebuild?: () => Promise<T | undefined>,
  ): Promise<T | undefined> {
    let problem: string;
    try {
      const text = await this.#files.read(path);
      if (text === undefined) return undefined;
      const parsed = parsedBy(parse, text);
      if ('value' in parsed) return parsed.value;
      ({ problem } = parsed);
    } catch (thrown) {
      const code = codeOf(thrown);
      if (!damageCodes.has(code)) throw thrown;
      problem = code === 'EISDIR' ? 'a directory is in its place' : `it can't be read (${code})`;
    }
    await this.setAside(path, problem);
    return rebuild?.();
  }

  async write(path: string, content: string, mode: number, group?: number): Promise<void> {
    try {
      await this.#files.write(path, content, mode, group);
    } catch (thrown) {
      if (codeOf(thrown) !== 'EISDIR') throw thrown;
      await this.setAside(path, 'a directory is in its place');
      await this.#files.write(path, content, mode, group);
    }
  }

  remove(path: string): Promise<void> {
    return this.#files.remove(path);
  }

  rename(from: string, to: string): Promise<void> {
    return this.#files.rename(from, to);
  }

  list(path: string): Promise<string[]> {
    return this.#files.list(path);
  }

  /** Returns the files that were set aside since the last call. */
  takeBroken(): BrokenFile[] {
    return this.#broken.splice(0);
  }

  /** Renames and reports a damaged file that the caller reads or writes by other means. */
  async setAside(path: string, problem: string): Promise<void> {
    const aside = `${path}.broken-${Math.round(this.#now())}`;
    try {
      await this.#files.rename(path, aside);
    } catch (thrown) {
      // Another reader has renamed it already.
      if (codeOf(thrown) === 'ENOENT' || this.#stuck.has(path)) return;
      this.#stuck.add(path);
      this.#log.warn(
        { path, problem, err: thrown },
        'could not read a state file, nor rename it: it is treated as missing',
      );
      this.#broken.push({ path, problem });
      return;
    }
    this.#log.warn({ path, problem, aside }, 'could not read a state file: it was renamed and is treated as missing');
    this.#broken.push({ path, problem, aside });
  }
}

/** Returns the parsed content, or what is wrong with it. */
function parsedBy<T>(parse: (text: string) => T | undefined, text: string): { value: T } | { problem: string } {
  const problem = text === '' ? 'it is empty' : 'it is truncated, or was changed';
  const value = unlessThrown(() => parse(text));
  return value === undefined ? { problem } : { value };
}
