// Reads the system and the kernels of this machine.
import { readdir } from 'node:fs/promises';
import { release } from 'node:os';
import { join } from 'node:path';
import { readPlatform } from './platform.ts';
import { newerKernel, type OsFacts } from '#plan/reboots/needs-reboot.ts';

/**
 * Reads the machine's operating system, its kernel, and whether it needs a reboot. Rejects if a directory can't be
 * read: a pending reboot is unknown then. `root`: the root directory of the machine.
 */
export async function readOs(root = '/', kernel = release()): Promise<OsFacts> {
  const list = (path: string): Promise<string[]> =>
    readdir(join(root, path)).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT' && error.code !== 'ENOTDIR') throw error;
      return [];
    });
  const installed = (await list('boot')).flatMap((name) => /^vmlinu[xz]-(\d.*)/.exec(name)?.[1] ?? []);
  // Some systems keep the image beside its modules. Modules alone may be left from a removed kernel.
  for (const name of await list('lib/modules'))
    if ((await list(`lib/modules/${name}`)).includes('vmlinuz')) installed.push(name);
  const { system } = await readPlatform(root);
  const newer = newerKernel(kernel, installed);
  const isFlagged = (await list('run')).includes('reboot-required');
  return {
    ...(system !== undefined && { system }),
    kernel,
    ...(newer !== undefined && { newer_kernel: newer }),
    is_flagged: isFlagged,
  };
}
