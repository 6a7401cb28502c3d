// Reads directories to which running programs write.
// Guarantees: a file or directory that vanishes meanwhile is left out. Any other error is thrown.
import { copyFileSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';

function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}

/** Returns the paths of all regular files below a directory. Throws if that directory itself is missing. */
export function filesBelow(dir: string): string[] {
  return readdirSync(dir, { withFileTypes: true }).flatMap((entry) => {
    const path = join(dir, entry.name);
    if (entry.isDirectory()) return unlessGone(() => filesBelow(path)) ?? [];
    return entry.isFile() ? path : [];
  });
}

/** Returns undefined if the file has vanished. */
export function contentOf(path: string): Buffer | undefined {
  return unlessGone(() => readFileSync(path));
}

/** Copies the regular files below a directory, with their modes. */
export function copyWhileInUse(from: string, to: string): void {
  for (const path of filesBelow(from)) {
    const copy = join(to, relative(from, path));
    mkdirSync(dirname(copy), { recursive: true, mode: 0o700 });
    unlessGone(() => copyFileSync(path, copy));
  }
}
