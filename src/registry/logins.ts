// Finds the login for a registry: that of the cluster, or else that in the Docker configuration of this program's user.
// Guarantees: reads the configuration each time and never rejects. If the configuration or its credential helper fails,
// the caller continues without a login. A helper that hangs is killed with all its children.
import { spawn } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { tryKill } from '#platform/system/exec.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { ClusterLogin } from '#platform/ports.ts';
import { type FoundLogin, helperLogin, savedLogin, serverAddressOf } from './login-for-image.ts';

const helperMs = 10_000;
/** Maximum length of a helper's output; a token has a few thousand characters. */
const maxAnswerLength = 65_536;
/** A helper's output if it has no login: the image may be public. */
const notFound = /credentials not found/i;

/** Returns Docker's directory of settings: DOCKER_CONFIG, or else ~/.docker. It may be missing. */
export function dockerConfigDirectory(): string {
  return process.env['DOCKER_CONFIG'] || join(homedir(), '.docker');
}

/**
 * Finds the login for a registry: the cluster's, or else that of config.json in `directory`. `signal` ends a running
 * credential helper. Never rejects.
 */
export async function findLogin(
  host: string,
  clusterLogin: ClusterLogin,
  directory: string,
  signal: AbortSignal,
): Promise<FoundLogin> {
  const registry = serverAddressOf(host);
  if (clusterLogin.login) return { login: { ...clusterLogin.login, serveraddress: registry } };
  const file = join(directory, 'config.json');
  let text: string;
  try {
    text = await readFile(file, 'utf8');
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    return code === 'ENOENT' ? {} : { problem: `can't read ${file}: ${message}` };
  }
  const saved = savedLogin(text, registry);
  if (!saved || 'login' in saved) return saved ?? {};
  if ('problem' in saved) return { problem: `${file}: ${saved.problem}` };
  const { ended, output } = await askHelper(`docker-credential-${saved.helper}`, registry, signal);
  const login = ended === undefined ? helperLogin(output, registry) : undefined;
  if (login) return { login };
  if (notFound.test(output)) return {};
  return { problem: `docker-credential-${saved.helper}, which ${file} names, ${ended ?? 'returned no valid login'}` };
}

/** Runs a credential helper of Docker, and returns its output. `ended` says why there is no response. */
function askHelper(
  command: string,
  registry: string,
  signal: AbortSignal,
): Promise<{ ended?: string; output: string }> {
  return new Promise((resolve) => {
    // Its own process group allows the agent to kill the helper with its children.
    const child = spawn(command, ['get'], { stdio: ['pipe', 'pipe', 'ignore'], detached: true });
    let output = '';
    const finish = (ended?: string): void => {
      cancelDeadline();
      signal.removeEventListener('abort', stop);
      resolve({ output, ...(ended !== undefined && { ended }) });
    };
    const kill = (why: string): void => {
      child.stdout.destroy();
      if (child.pid !== undefined) tryKill(-child.pid);
      finish(why);
    };
    const stop = (): void => kill('was stopped');
    const cancelDeadline = systemClock.deadline(helperMs, () => kill(`did not respond within ${helperMs / 1000} s`));
    if (signal.aborted) stop();
    else signal.addEventListener('abort', stop, { once: true });
    child.once('error', (error: NodeJS.ErrnoException) =>
      finish(
        error.code === 'ENOENT' ? 'is not in the PATH of the program that reads it' : `can't be run: ${error.message}`,
      ),
    );
    child.once('close', (code) =>
      finish(code === 0 ? undefined : code === null ? 'was killed by a signal' : `failed with code ${code}`),
    );
    child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
      output += chunk;
      if (output.length > maxAnswerLength) kill('returned no valid login');
    });
    // A helper may answer without reading its input.
    child.stdin.on('error', () => undefined);
    child.stdin.end(registry);
  });
}
