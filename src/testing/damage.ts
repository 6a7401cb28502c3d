// Damages a file like a power cut, a full disk or an operator's mistake.
import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';

/** By name. `unreadable` is a link to itself, because root can read a file with any permissions. */
export const damages: Readonly<Record<string, (path: string) => void>> = {
  empty: (path) => writeFileSync(path, ''),
  half: (path) => {
    const text = readFileSync(path);
    writeFileSync(path, text.subarray(0, text.length / 2));
  },
  'a directory': (path) => {
    rmSync(path);
    mkdirSync(path);
    writeFileSync(`${path}/inside`, '');
  },
  unreadable: (path) => {
    rmSync(path);
    symlinkSync(path, path);
  },
};
