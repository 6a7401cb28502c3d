// Reads node-local files with secrets, and refuses files that users other than the owner can read.
import { readFile, stat } from 'node:fs/promises';
import { PhotonError } from '#model/errors.ts';

const othersMayRead = 0o077;

/** Refuses a missing file, a file that is not regular, and a file with permissions for group or others. */
export async function checkPrivateFile(path: string, field: string): Promise<void> {
  let found;
  try {
    found = await stat(path);
  } catch (error) {
    throw new PhotonError('process_failed', `${field} can't be read: ${(error as Error).message}`, {
      where: path,
      next: 'Put the file on this node, with mode 0600',
      cause: error,
    });
  }
  if (!found.isFile()) throw new PhotonError('process_failed', `${field} is not a regular file`, { where: path });
  if ((found.mode & othersMayRead) === 0) return;
  throw new PhotonError('process_failed', `${field} has mode 0${(found.mode & 0o777).toString(8)}`, {
    where: path,
    expected: 'mode 0600, so that only its owner can read it',
    next: `chmod 600 ${path}`,
  });
}

/** Reads KEY=VALUE lines; skips empty lines and lines that begin with #. Values are used unchanged, with their quotes. */
export async function readEnvFile(path: string): Promise<Record<string, string>> {
  await checkPrivateFile(path, 'env_file');
  const env: Record<string, string> = {};
  const lines = (await readFile(path, 'utf8')).split('\n');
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
