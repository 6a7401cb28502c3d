// Queries the sidecars of this machine over their admin sockets.
import { readdir } from 'node:fs/promises';
import { commandLine } from '#model/core/advice.ts';
import { exchange } from '#platform/net/http-request.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { pathsOf } from '#model/nodes/node-files.ts';

const bounds = { timeoutMs: 5000, maxAnswerBytes: 64 * 1024 * 1024 };

/**
 * Returns the answer of each sidecar to a GET request. Throws `not_found` if no sidecar runs, or the error of a failed
 * request.
 */
export async function askSidecars<T>(dataDir: string, path: string): Promise<T[]> {
  const { mesh } = pathsOf(dataDir);
  const names = await readdir(mesh).catch((cause: unknown) => {
    throw new PhotonError('not_found', `could not find the sidecars of this machine: ${asPhotonError(cause).message}`, {
      where: mesh,
      next: 'Run the command on a node, as root or as the user of the agent',
    });
  });
  const sockets = names.filter((name) => /^admin.*\.sock$/.test(name)).map((name) => `${mesh}/${name}`);
  const answers = await Promise.all(sockets.map((socketPath) => ask<T>(socketPath, path)));
  const found = answers.filter((answer) => answer !== undefined);
  if (found.length > 0) return found;
  throw new PhotonError('not_found', 'no sidecar is running on this machine', {
    where: mesh,
    next: `Check whether the agent runs: ${commandLine('diagnoseCluster', { topics: ['machine'] })}`,
  });
}

/** Asks one sidecar; undefined if no process listens on the socket any more. */
async function ask<T>(socketPath: string, path: string): Promise<T | undefined> {
  try {
    const { status, text } = await exchange({ socketPath, method: 'GET', path, headers: { host: 'sidecar' } }, bounds);
    if (status !== 200)
      throw new PhotonError('internal', `the sidecar answered ${status}: ${text.slice(0, 200)}`, { where: socketPath });
    return JSON.parse(text) as T;
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === 'ECONNREFUSED') return undefined;
    throw thrown;
  }
}
