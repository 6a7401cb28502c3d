// Identifies the installed build of a program, to notice upgrades.
import { stat } from 'node:fs/promises';
import { isAbsolute } from 'node:path';
import { findProgram } from '#platform/system/exec.ts';

/**
 * Returns a different text after the program, or a script among its arguments, was replaced. Scripts need an absolute
 * path.
 */
export async function installedProgram([program = '', ...args]: readonly string[]): Promise<string> {
  const files = [isAbsolute(program) ? program : await findProgram(program), ...args.filter((arg) => isAbsolute(arg))];
  const stamps = files.map(async (file) => {
    const found = file === undefined ? undefined : await stat(file).catch(() => undefined);
    return found ? `${found.ino}-${found.size}-${Math.round(found.mtimeMs)}` : 'missing';
  });
  return (await Promise.all(stamps)).join(' ');
}
