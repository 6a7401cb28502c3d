// Identifies the installed build of a program, to notice upgrades.
import { stat } from 'node:fs/promises';
import { isAbsolute } from 'node:path';
import { findProgram } from '#platform/system/exec.ts';

/**
 * Returns a fingerprint of a command line's files, which changes when an upgrade replaces one. It covers the program
 * and each argument that is an absolute path, such as a script, by inode, size and modification time.
 */
export async function installedProgram([program = '', ...args]: readonly string[]): Promise<string> {
  const files = [isAbsolute(program) ? program : await findProgram(program), ...args.filter((arg) => isAbsolute(arg))];
  const stamps = files.map(async (file) => {
    const found = file === undefined ? undefined : await stat(file).catch(() => undefined);
    return found ? `${found.ino}-${found.size}-${Math.round(found.mtimeMs)}` : 'missing';
  });
  return (await Promise.all(stamps)).join(' ');
}
