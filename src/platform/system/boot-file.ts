// A file that a process leaves for its successor on the same boot.
// Guarantees: a write is atomic, and cheap because it flushes nothing. After a reboot or a power cut, the file is absent.
// Callers must: write one text at a time.
import { rename, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { diskFiles, makeDirectory } from './files.ts';

export interface BootFile {
  read(): Promise<string | undefined>;
  write(text: string): Promise<void>;
}

/** Returns a file whose content counts only during the boot in which it was written. */
export function bootFile(path: string, bootId: string): BootFile {
  const header = `${bootId}\n`;
  return {
    async read() {
      const content = await diskFiles.read(path);
      return content?.startsWith(header) ? content.slice(header.length) : undefined;
    },
    async write(text) {
      makeDirectory(dirname(path));
      await writeFile(`${path}.tmp`, header + text, { mode: 0o600 });
      await rename(`${path}.tmp`, path);
    },
  };
}
