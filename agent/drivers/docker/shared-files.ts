// Keeps open the files that containers of all services may mount. Root in a container could otherwise take a lease on
// one (F_SETLEASE), and so block all its readers, also those of the machine. The kernel gives no such lease on a file
// that another process has open.
import { open } from 'node:fs';
import { stat } from 'node:fs/promises';
import { promisify } from 'node:util';

/** By device and inode. A file that was replaced stays open, because running containers still have it. */
const held = new Map<string, Promise<unknown>>();

/**
 * Opens those of the files that exist, until the agent ends. Waits for the end of a lease that was taken before. Never
 * rejects.
 */
export async function holdOpen(paths: readonly string[]): Promise<void> {
  const hold = async (path: string): Promise<void> => {
    const found = await stat(path);
    const key = `${found.dev} ${found.ino}`;
    if (found.isFile() && !held.has(key))
      held.set(
        key,
        promisify(open)(path, 'r').catch(() => held.delete(key)),
      );
    await held.get(key);
  };
  await Promise.allSettled(paths.map(hold));
}
