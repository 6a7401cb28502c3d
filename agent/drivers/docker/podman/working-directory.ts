// Resolves and creates the working directory of a container, as Docker does. Podman 5.4 appends it to the path of the
// container's root, and then follows its symlinks and its `..` on the machine.
// Guarantees: a container starts only if that path has neither, or lies in a volume or a bind mount. Podman leaves such
// a path to the runtime, which resolves it inside the container.
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type Docker from 'dockerode';
import { PhotonError } from '#model/core/errors.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import type { Apis } from './requests.ts';
import { resolveIn, withRoot } from './root.ts';

type Container = Docker.ContainerInspectInfo;

/** Returns the working directory of a stopped container without symlinks; undefined if it has too many. */
export async function resolveWorkingDirectory(apis: Apis, found: Container): Promise<string | undefined> {
  const { WorkingDir: path } = found.Config;
  if (isLeftToRuntime(path, found)) return path;
  return withRoot(apis, found.Id, (root) => resolveIn(root, path, mountedIn(found)));
}

/**
 * Creates the working directory of a stopped container if it is missing. Throws `process_failed`, and `unit_broken` if
 * the app has put a symlink into its path.
 */
export async function prepareWorkingDirectory(apis: Apis, found: Container): Promise<void> {
  const { WorkingDir: path } = found.Config;
  if (isLeftToRuntime(path, found)) return;

  await withRoot(apis, found.Id, async (root) => {
    const resolved = await resolveIn(root, path, mountedIn(found));
    if (resolved === undefined) throw unusable(path, 'it has too many symlinks');
    if (resolved !== path)
      throw new PhotonError(
        'unit_broken',
        `could not start the container safely: its working directory ${path} now leads to ${resolved}`,
      );

    await mkdir(join(root, path), { recursive: true, mode: 0o755 }).catch(({ code }: NodeJS.ErrnoException) => {
      throw unusable(path, code === 'EEXIST' || code === 'ENOTDIR' ? 'a part of it is no directory' : String(code));
    });
  });
}

function isLeftToRuntime(path: string, found: Container): boolean {
  return path === '/' || (path === normalizePath(path) && mountedIn(found).some((target) => isWithin(path, target)));
}

/** Returns the targets of volumes and bind mounts. A tmpfs does not count: Podman moves its target along symlinks. */
function mountedIn({ Mounts: mounts }: Container): string[] {
  return mounts
    .filter(({ Destination: target, Type: type }) => ['bind', 'volume'].includes(type) && target.startsWith('/'))
    .map(({ Destination: target }) => normalizePath(target));
}

function unusable(path: string, why: string): PhotonError {
  return new PhotonError('process_failed', `could not create the working directory ${path}: ${why}`, {
    next: 'Correct working_dir, or the WORKDIR of the image',
  });
}
