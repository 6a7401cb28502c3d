// A simulated disk: files by absolute path, which survive a crash of the agent.
import { fileError } from '#platform/system/files.ts';
import type { Files, MemoryFiles } from '#platform/ports.ts';
import type { Gate, Life } from './gate.ts';

export class SimulatedFiles {
  readonly #files = new Map<string, { content: string; mode: number }>();
  /** Error code of reads, by path. */
  readonly #unreadable = new Map<string, 'EISDIR' | 'EACCES'>();

  port(gate: Gate, life: Life): Files {
    const pass = <T>(call: string, effect: () => T): Promise<T> => gate.pass(life, `files.${call}`, 'internal', effect);
    return {
      read: (path) => pass('read', () => this.#readable(path)),
      write: (path, content, mode) => pass('write', () => this.#write(path, content, mode)),
      remove: (path) => pass('remove', () => this.remove(path)),
      rename: (from, to) => pass('rename', () => this.#rename(from, to)),
      list: (path) => pass('list', () => this.list(path)),
    };
  }

  read(path: string): string | undefined {
    return this.#files.get(path)?.content;
  }

  /** Replaces a file with other text, a directory, or an unreadable file. */
  damage(path: string, by: { text: string } | 'directory' | 'rights'): void {
    this.#files.set(path, { content: typeof by === 'object' ? by.text : '', mode: 0o600 });
    if (typeof by === 'string') this.#unreadable.set(path, by === 'directory' ? 'EISDIR' : 'EACCES');
  }

  /** Paths of all files. */
  all(): string[] {
    return [...this.#files.keys()].sort();
  }

  #readable(path: string): string | undefined {
    const code = this.#unreadable.get(path);
    if (code !== undefined) throw fileError(path, Object.assign(new Error(code), { code }));
    return this.read(path);
  }

  #write(path: string, content: string, mode: number): void {
    if (this.#unreadable.get(path) === 'EISDIR')
      throw fileError(path, Object.assign(new Error('EISDIR'), { code: 'EISDIR' }));
    this.#unreadable.delete(path);
    this.#files.set(path, { content, mode });
  }

  #rename(from: string, to: string): void {
    const file = this.#files.get(from);
    if (file) this.#files.set(to, file);
    this.#files.delete(from);
    this.#unreadable.delete(from);
  }

  modeOf(path: string): number | undefined {
    return this.#files.get(path)?.mode;
  }

  /** Removes the file, or everything below the directory. */
  remove(path: string): void {
    for (const known of this.#files.keys()) {
      if (known !== path && !known.startsWith(`${path}/`)) continue;
      this.#files.delete(known);
      this.#unreadable.delete(known);
    }
  }

  list(path: string): string[] {
    const names = new Set<string>();
    const prefix = `${path}/`;
    for (const known of this.#files.keys())
      if (known.startsWith(prefix)) names.add(known.slice(prefix.length).split('/', 1)[0] ?? '');
    return [...names].sort();
  }
}

/** A boot empties it. */
export const memoryDirectory = '/run/memory';

export function simulatedMemory(files: Files, root: string): MemoryFiles {
  return {
    root,
    list: () => files.list(root),
    read: (path) => files.read(path),
    remove: (path) => files.remove(path),
    makeDirectory: () => Promise.resolve(),
    write: (path, content, { mode }) => files.write(path, content.toString(), mode),
  };
}
