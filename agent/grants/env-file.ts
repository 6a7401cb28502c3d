// Reads node-local files with secrets, and refuses files that users other than the owner can read.
// Guarantees: reads the file that it has checked.
import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { PhotonError } from '#model/core/errors.ts';
import type { Files, UnitSpec } from '#platform/ports.ts';
import { type Ceiling, type OpenPath, withHostPath } from './host-paths.ts';

const othersMayRead = 0o077;
/** Linux passes no larger environment to a program. */
const maxBytes = 2_097_152;

/** Refuses a file that is not regular, and a file with permissions for group or others. */
function checkPrivate({ real, stats }: OpenPath): void {
  if (!stats.isFile()) throw new PhotonError('process_failed', 'env_file is not a regular file', { where: real });
  if ((stats.mode & othersMayRead) === 0) return;
  throw new PhotonError('process_failed', `env_file has mode 0${(stats.mode & 0o777).toString(8)}`, {
    where: real,
    expected: 'mode 0600, so that only its owner can read it',
    next: `chmod 600 ${real}`,
  });
}

/**
 * Reads KEY=VALUE lines; skips empty lines and lines that begin with #. Values are used unchanged, with their quotes.
 * Throws as `withHostPath` and `checkPrivate` do.
 */
export async function readEnvFile(path: string, ceiling: Ceiling): Promise<Record<string, string>> {
  const bytes = await withHostPath({ kind: 'read', path, field: 'env_file' }, ceiling, (found) => {
    checkPrivate(found);
    return buffer(createReadStream(found.held, { end: maxBytes })).catch((cause: NodeJS.ErrnoException) => {
      throw new PhotonError('process_failed', `env_file can't be read: ${cause.code}`, { where: path, cause });
    });
  });
  if (bytes.length > maxBytes)
    throw new PhotonError('process_failed', 'env_file is larger than 2 MiB', { where: path });
  const env: Record<string, string> = {};
  const lines = bytes.toString().split('\n');
  for (const [at, raw] of lines.entries()) {
    const line = raw.endsWith('\r') ? raw.slice(0, -1) : raw;
    if (line.trim() === '' || line.trimStart().startsWith('#')) continue;
    const equals = line.indexOf('=');
    const key = line.slice(0, equals).trim();
    if (equals < 1 || !/^[A-Za-z_][A-Za-z0-9_.-]*$/.test(key)) {
      // The line may be a secret: report only its number.
      throw new PhotonError('process_failed', `line ${at + 1} of env_file is not KEY=VALUE`, { where: path });
    }
    env[key] = line.slice(equals + 1);
  }
  return env;
}

/**
 * Reads the variables that the agent never saves: those of `env_file` and of secrets. Throws `process_failed`, and as
 * `withHostPath`.
 */
export async function readSecretEnv(
  { envFile, secrets }: Pick<UnitSpec, 'envFile' | 'secrets'>,
  files: Pick<Files, 'read'>,
  ceiling?: Ceiling,
): Promise<Record<string, string>> {
  const text = secrets ? await files.read(secrets.variables) : '{}';
  if (text === undefined)
    throw new PhotonError('process_failed', 'the secrets of the instance are no longer in memory', {
      next: 'Wait: the agent writes them again',
    });
  return { ...(envFile && (await readEnvFile(envFile, ceiling))), ...(JSON.parse(text) as Record<string, string>) };
}
