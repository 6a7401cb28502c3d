// Reads documents from files, directories and stdin.
import { isUtf8 } from 'node:buffer';
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { PhotonError } from '#model/core/errors.ts';
import type { Source } from '#ops/write/manifest.ts';

/** Reads a file, all .yaml, .yml and .json files below a directory in alphabetical order, or stdin for `-`. */
export async function readSources(path: string, stdin: () => Promise<Uint8Array>): Promise<Source[]> {
  if (path === '-') return [{ file: 'stdin', text: decode(await stdin(), 'stdin') }];
  try {
    if (!(await stat(path)).isDirectory()) return [{ file: path, text: await readText(path) }];
    const names = (await readdir(path, { recursive: true }))
      .filter((name) => /\.(yaml|yml|json)$/.test(name) && !/(^|\/)\./.test(name))
      .sort();
    if (names.length === 0)
      throw new PhotonError('invalid_argument', 'contains no manifest', {
        where: path,
        expected: 'files that end in .yaml, .yml or .json',
      });
    return await Promise.all(
      names.map(async (name) => ({ file: join(path, name), text: await readText(join(path, name)) })),
    );
  } catch (thrown) {
    throw unreadable(path, thrown);
  }
}

/** Reads the text of a file, or of stdin for `-`. Throws `invalid_argument`, and `invalid_record` unless it is UTF-8. */
export async function readSource(path: string, stdin: () => Promise<Uint8Array>): Promise<string> {
  if (path === '-') return decode(await stdin(), 'stdin');
  return readText(path).catch((thrown: unknown) => {
    throw unreadable(path, thrown);
  });
}

function unreadable(path: string, thrown: unknown): PhotonError {
  if (thrown instanceof PhotonError) return thrown;
  const code = (thrown as NodeJS.ErrnoException).code ?? String(thrown);
  return new PhotonError('invalid_argument', `can't be read (${code})`, { where: path, cause: thrown });
}

async function readText(path: string): Promise<string> {
  return decode(await readFile(path), path);
}

function decode(bytes: Uint8Array, where: string): string {
  if (isUtf8(bytes)) return new TextDecoder().decode(bytes);
  throw new PhotonError('invalid_record', 'is not UTF-8 text', { where });
}
