// Turns the secrets of an instance into files and variables. Pure.
// Guarantees: every path stays in the directory of the instance, whatever a target says. No error contains a value.
import type { ResolvedRun } from '#model/apps/run.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { SecretUse } from '#model/core/generated.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { listedVariables, secretPathOf, secretsDirectory } from '#model/secrets/secrets.ts';
import type { SecretFile } from '#plan/core/node/snapshot.ts';
import type { UnitSecrets } from '#plan/core/unit.ts';

/** Below the directory of an instance: what its app sees as /run/secrets, and its variables as JSON. */
const shown = 'files';
export const variablesFile = 'variables.json';

/**
 * Returns the directory for an instance's secrets. It is unique, because names of services and instances have no `_`.
 */
export function secretsDirectoryOf(root: string, instanceName: string): string {
  return `${root}/${instanceName.replace('/', '_')}`;
}

/**
 * Checks whether secrets are mounted as one directory. Only there can a file change atomically, but it has no place for
 * other mounts. So a container gets the directory only if a secret in it has `on_change`.
 */
function mountsDirectory(run: ResolvedRun): boolean {
  if (!abilitiesOf(run).isContainer) return true;
  const { files = [], secrets = [], tmpfs = [], volume_paths: paths = [], volumes } = run;
  const otherMountPaths = [
    ...volumes.map(({ target }) => target),
    ...[...files, ...tmpfs].map(({ path }) => path),
    ...paths,
  ];
  const isInSecretsDirectory = (path: string): boolean =>
    [secretsDirectory, `/var${secretsDirectory}`].some((directory) => isWithin(path, directory));
  const hasConflictingMount =
    otherMountPaths.map(normalizePath).some(isInSecretsDirectory) ||
    secrets.some((use) => secretPathOf(use)?.startsWith('/var/run/secrets/'));
  return (
    !hasConflictingMount &&
    secrets.some((use) => use.on_change !== undefined && isInSecretsDirectory(secretPathOf(use) ?? '/'))
  );
}

/** Lists the secrets that are files. Each is in the directory that is mounted as a whole, or has its own mount. */
export function secretFilesOf(run: ResolvedRun): SecretFile[] {
  const hasDirectory = mountsDirectory(run);
  return (run.secrets ?? []).flatMap((use, at) => {
    const target = secretPathOf(use);
    if (target === undefined) return [];
    const isMounted = !hasDirectory || !target.startsWith(`${secretsDirectory}/`);
    return [{ at, target, isMounted, path: isMounted ? `file-${at}` : shown + target.slice(secretsDirectory.length) }];
  });
}

/**
 * Returns the file of environment variables and the mounts by which an engine passes on the secrets in this directory.
 */
export function unitSecretsOf(run: ResolvedRun, directory: string): UnitSecrets {
  const files = secretFilesOf(run);
  const whole = files.some(({ isMounted }) => !isMounted) ? [{ path: shown, target: secretsDirectory }] : [];
  const mounts = [...whole, ...files.filter(({ isMounted }) => isMounted)];
  return {
    variables: `${directory}/${variablesFile}`,
    mounts: mounts.map(({ path, target }) => ({ source: `${directory}/${path}`, target })),
  };
}

/** Returns the environment variables that these secrets set. Throws `process_failed` for a value that none can have. */
export function variablesOf(secrets: readonly { use: SecretUse; value: Buffer }[]): Record<string, string> {
  return Object.fromEntries(
    secrets.flatMap(({ use, value }) =>
      use.env === undefined ? listedVariables(use, value) : [[use.env, textOf(use, value)]],
    ),
  );
}

function textOf({ name }: SecretUse, value: Buffer): string {
  const text = value.toString();
  if (!text.includes('\0') && Buffer.from(text).equals(value)) return text;
  throw new PhotonError(
    'process_failed',
    `the secret ${name} can't be an environment variable: its value is not text`,
    {
      next: 'Use it as a file, or set it again in base64',
    },
  );
}

/**
 * Checks whether a tenth of a file system's space stays free after a write, and of its inodes, which directories of
 * targets use up.
 */
export function hasRoom(
  stats: Record<'bavail' | 'blocks' | 'bsize' | 'ffree' | 'files', number>,
  bytes: number,
): boolean {
  return stats.bavail - bytes / stats.bsize >= stats.blocks / 10 && stats.ffree >= stats.files / 10;
}
