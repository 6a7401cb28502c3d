// Allows one process at a time in a directory.
import { closeSync, constants, openSync, rmSync, statSync } from 'node:fs';
import { connect, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { fileError } from './files.ts';

/**
 * Locks the directory with a listening socket in it, which works across containers and ends with the process. Undefined
 * if another process has the lock. Throws PhotonError if the directory is not writable.
 */
export async function lockDirectory(dir: string, name: string): Promise<{ close(): void } | undefined> {
  // The path of a socket is limited to 108 bytes, that of a directory is not.
  const directory = openDirectory(dir);
  const path = `/proc/self/fd/${directory}/${name}`;
  const holder = createServer((socket) => socket.destroy()).unref();
  try {
    while (!(await listensAt(holder, path))) {
      const found = await probe(path);
      if (found === 'held') break;
      if (found === 'dead') await removeStale(path);
    }
  } catch (thrown) {
    closeSync(directory);
    throw fileError(join(dir, name), thrown);
  }
  if (!holder.listening) {
    closeSync(directory);
    return undefined;
  }
  // Closing removes the socket file, which needs the open directory.
  return { close: () => holder.close(() => closeSync(directory)) };
}

function openDirectory(dir: string): number {
  try {
    return openSync(dir, constants.O_RDONLY | constants.O_DIRECTORY);
  } catch (thrown) {
    throw fileError(dir, thrown);
  }
}

/** Starts to listen at a Unix socket. Returns false if a socket exists at this path. */
function listensAt(server: Server, path: string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const onError = (thrown: NodeJS.ErrnoException): void =>
      thrown.code === 'EADDRINUSE' ? resolve(false) : reject(thrown);
    server.once('error', onError);
    server.listen(path, () => {
      server.off('error', onError);
      resolve(true);
    });
  });
}

/**
 * Finds out whether a process listens at a socket. `dead` is the file of a killed process, which must be removed before
 * another can listen.
 */
function probe(path: string): Promise<'held' | 'dead' | 'none'> {
  return new Promise((resolve) => {
    const socket = connect(path, () => {
      socket.destroy();
      resolve('held');
    });
    socket.once('error', ({ code }: NodeJS.ErrnoException) =>
      resolve(code === 'ENOENT' ? 'none' : code === 'ECONNREFUSED' ? 'dead' : 'held'),
    );
  });
}

const maxRemovalMs = 10_000;

/**
 * Removes the socket of a killed process. Only one process does so at a time: a second one could remove the new socket
 * of the first.
 */
async function removeStale(path: string): Promise<void> {
  const mark = `${path}.removing`;
  try {
    closeSync(openSync(mark, 'wx', 0o600));
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code !== 'EEXIST') throw thrown;
    const since = statSync(mark, { throwIfNoEntry: false })?.mtimeMs ?? Date.now();
    // The process that created the mark was killed as well.
    if (Math.abs(Date.now() - since) > maxRemovalMs) rmSync(mark, { force: true });
    return void (await new Promise((resolve) => setTimeout(resolve, 10)));
  }
  try {
    if ((await probe(path)) === 'dead') rmSync(path, { force: true });
  } finally {
    rmSync(mark, { force: true });
  }
}
