// Runs other commands in this process as the administrator of this machine's cluster, whatever the caller has
// configured.
import { setTimeout as sleep } from 'node:timers/promises';
import { advise, commandFor } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { InstallHost } from '#install/context.ts';

/** Without a home, neither root's own configuration nor that of the user behind `sudo` is read. */
export const adminEnvironment = { HOME: '/root', XDG_CONFIG_HOME: '/nonexistent' };

/**
 * Returns the output of a command with `-o json`, with any exit code. `config`: its configuration file; absent: the
 * machine's.
 */
export async function runAsAdmin<T>(
  { execute, terminal }: InstallHost,
  args: readonly string[],
  config?: string,
): Promise<T> {
  const printed = { out: '', err: '' };
  await execute({
    args: ['-o', 'json', ...args],
    env: { ...adminEnvironment, ...(config !== undefined && { PHOTONCLOUD_CONFIG: config }) },
    terminal: {
      ...terminal,
      interactive: false,
      out: (text) => void (printed.out += text),
      err: (text) => void (printed.err += text),
    },
  });
  if (printed.out === '') throw new PhotonError('process_failed', printed.err.trim());
  return JSON.parse(printed.out) as T;
}

const patienceMs = 180_000;

/**
 * Repeats a step until it returns a value other than undefined. Errors are retried too, except those of invalid input.
 * After three minutes, throws its last error, or `timeout` with `what`.
 */
export async function insist<T>(signal: AbortSignal, what: string, step: () => Promise<T | undefined>): Promise<T> {
  const until = performance.now() + patienceMs;
  for (;;) {
    if (signal.aborted) throw new PhotonError('aborted', 'interrupted');
    const isLast = performance.now() > until;
    const found = await step().catch((thrown: unknown) => {
      if (isLast || asPhotonError(thrown).class === 'invalid') throw thrown;
    });
    if (found !== undefined) return found;
    if (isLast)
      throw new PhotonError('timeout', `timed out waiting for ${what}`, {
        next: advise`Run ${commandFor('clusterStatus')} and ${commandFor('diagnoseCluster')}`,
      });
    await sleep(250);
  }
}
