// Keeps the results of tests since the latest whole run began, in a file for each clone. The file is outside the clone,
// so `make clean` keeps it.
import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import type { Outcome } from './progress.ts';

export class TestRecord {
  readonly #file: string;

  /** `settings`: as `settingsOf` returns them. Runs with other settings have other records. */
  constructor(clone: string, settings: string, dir = '/var/cache/photoncloud-tests') {
    this.#file = join(dir, `${encodeURIComponent(`${resolve(clone)} ${settings}`.trim())}.jsonl`);
  }

  /** Begins a whole run, and forgets all results. */
  begin(): void {
    mkdirSync(dirname(this.#file), { recursive: true });
    writeFileSync(this.#file, '');
  }

  hasBegun(): boolean {
    return existsSync(this.#file);
  }

  /** Adds a result, if a whole run has begun. */
  add(outcome: Outcome): void {
    // The leading line break ends a line that a crash has cut.
    if (this.hasBegun()) appendFileSync(this.#file, `\n${JSON.stringify(outcome)}`);
  }

  /** Returns the results, oldest first. Throws unless a whole run has begun. */
  outcomes(): Outcome[] {
    const lines = readFileSync(this.#file, 'utf8').split('\n');
    return lines.filter((line) => line.endsWith('}')).map((line) => JSON.parse(line) as Outcome);
  }
}
