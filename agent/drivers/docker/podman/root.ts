// The root directory of a container of Podman that does not run.
// Guarantees: no symlink and no `..` leads out of it.
import { readlink } from 'node:fs/promises';
import { join } from 'node:path';
import { isWithin, normalizePath } from '#model/core/path.ts';
import type { Apis } from './requests.ts';

const maxLinks = 40;

/** Calls `use` with the root directory of a container, without its mounts. Works with every storage driver. */
export async function withRoot<T>({ libpod }: Apis, id: string, use: (root: string) => Promise<T>): Promise<T> {
  const root = String(await libpod({ method: 'POST', path: `/containers/${id}/mount` })).trim();
  try {
    return await use(root);
  } finally {
    await libpod({ method: 'POST', path: `/containers/${id}/unmount` });
  }
}

/**
 * Returns where a path leads for a process with this root directory; undefined if it has too many symlinks. The result
 * need not exist. `mounted`: directories whose content mounts will hide.
 */
export async function resolveIn(
  root: string,
  path: string,
  mounted: readonly string[] = [],
): Promise<string | undefined> {
  const names = path.split('/');
  let place = '/';
  let links = 0;
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    const next = normalizePath(`${place}/${name}`);
    const isHidden = mounted.some((target) => isWithin(next, target));
    const link = isHidden ? undefined : await linkAt(join(root, next));
    if (link === undefined) place = next;
    else if (++links > maxLinks) return undefined;
    else {
      names.unshift(...link.split('/'));
      if (link.startsWith('/')) place = '/';
    }
  }
  return place;
}

async function linkAt(path: string): Promise<string | undefined> {
  try {
    return await readlink(path);
  } catch (error) {
    if (['EINVAL', 'ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}
