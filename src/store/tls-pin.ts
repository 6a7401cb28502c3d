// Remembers on disk that a program has used TLS with its store, so that it never returns to plaintext by itself.
// Guarantees: while the file exists, whatever it contains, every http endpoint becomes https. Only an operator deletes
// the file.
import { lstatSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { makeDirectory } from '#platform/system/files.ts';

const text = `The store uses TLS, so programs that find this file never use plaintext with it.
To allow plaintext again, delete this file and restart them.
`;

/** Whether this program must use TLS with one store. */
export class TlsPin {
  readonly #directory: string | undefined;
  readonly #file: string;
  readonly #isConfigured: boolean;
  /** TLS was used, but there is no directory, or it is not writable: applies until the program ends. */
  #isUnsaved = false;

  /**
   * `directory`: for files that must survive restarts. `store`: the cluster id, or the address of a store without one.
   * `configured`: the endpoints in the program's configuration; if they are https, no learned endpoint can be http.
   */
  constructor(directory: string | undefined, store: string, configured: readonly string[] = []) {
    this.#directory = directory;
    this.#file = join(directory ?? '', `store-requires-tls-${store}`);
    this.#isConfigured = configured.some((endpoint) => endpoint.startsWith('https:'));
  }

  /** Returns the endpoints to use instead of these. */
  secured(endpoints: readonly string[]): readonly string[] {
    return this.#isConfigured || this.#isSet()
      ? endpoints.map((endpoint) => endpoint.replace(/^http:/, 'https:'))
      : endpoints;
  }

  /** Remembers that the store uses TLS. Call after an answer over TLS. */
  set(): void {
    if (this.#isSet()) return;
    try {
      if (this.#directory === undefined) throw new Error('there is no directory');
      makeDirectory(this.#directory);
      writeFileSync(this.#file, text, { mode: 0o600, flush: true });
    } catch {
      this.#isUnsaved = true;
    }
  }

  /** Returns the advice for a store that no longer uses TLS; undefined if plaintext is allowed. */
  advice(): string | undefined {
    if (!this.#isSet()) return undefined;
    const act = this.#isUnsaved ? 'restart this program' : `delete ${this.#file} and restart this program`;
    return `The store used TLS before, so plaintext is refused: another program may answer in its place. If you have turned TLS off, ${act}`;
  }

  #isSet(): boolean {
    if (this.#isUnsaved) return true;
    if (this.#directory === undefined) return false;
    try {
      return lstatSync(this.#file, { throwIfNoEntry: false }) !== undefined;
    } catch (thrown) {
      // A program of this user can't have written there. After any other error, the file may exist.
      return !['EACCES', 'ENOTDIR'].includes((thrown as NodeJS.ErrnoException).code ?? '');
    }
  }
}
