// Finds the paths of the machine to which no container can write, because Docker has userns-remap.
// Guarantees: changes nothing, and follows no symlink that an app could have created.
import type { ReadIdRemap } from '#agent/core/engines.ts';
import { type Ceiling, type OpenPath, withHostPath } from '#agent/grants/host-paths.ts';
import type { UnwritablePath } from '#plan/core/unit.ts';
import { type IdRemap, letsContainersWrite } from '#plan/volumes/id-remap.ts';
import { runTool } from '#platform/system/exec.ts';
import { isEmpty } from '#platform/system/files.ts';

/** Returns those of `sources` that are unwritable; undefined if the engine does not respond. Never rejects. */
export async function findUnwritablePaths(
  sources: readonly string[],
  readIdRemap: ReadIdRemap,
  ceiling: Ceiling,
): Promise<UnwritablePath[] | undefined> {
  if (sources.length === 0) return [];
  const engine = await readIdRemap().then(
    (remap) => ({ remap }),
    () => undefined,
  );
  if (!engine) return undefined;
  const { remap } = engine;
  if (!remap) return [];

  const paths: UnwritablePath[] = [];
  for (const source of sources) {
    // If a path can't be opened, the start of its container says why.
    await withHostPath({ kind: 'write', path: source, field: 'volumes' }, ceiling, async (found) => {
      const { gid, uid } = found.stats;
      if (await isUnwritable(found, remap)) paths.push({ source, path: found.real, owner: { uid, gid }, remap });
    }).catch(() => undefined);
  }
  return paths;
}

async function isUnwritable({ held, stats }: OpenPath, remap: IdRemap): Promise<boolean> {
  if ((!stats.isDirectory() && !stats.isFile()) || letsContainersWrite(remap, stats)) return false;
  // The start of a container gives it an empty directory.
  if (stats.isDirectory() && (await isEmpty(held))) return false;

  // A machine without this program has no setfacl either.
  const acl = await runTool('getfacl', ['--numeric', held]).catch(() => undefined);
  return !letsContainersWrite(remap, stats, acl?.out) && (await isRefused(held, remap));
}

/** Asks the kernel whether root of the containers may write: a file server may ignore the owner and the mode. */
async function isRefused(path: string, { gid, uid }: IdRemap): Promise<boolean> {
  const asRootOfContainers = ['setpriv', `--reuid=${uid}`, `--regid=${gid}`, '--clear-groups'];
  // That user may not pass the directories above it, so it gets an open file.
  const withOpenFile = ['-c', 'exec "$@" 3<"$0"', path];
  const { status } = await runTool('sh', [...withOpenFile, ...asRootOfContainers, 'test', '-w', '/proc/self/fd/3']);
  return status !== 0;
}
