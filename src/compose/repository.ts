// Packs the compose files of a commit. The caller does not know which files they use, so it repeats this until none is
// missing. Pure.
// Guarantees: no path outside of the repository exists, and only the commit's id and the given variables are set.
// They are those of the cluster.
import { PhotonError } from '#model/core/errors.ts';
import { isWithin } from '#model/core/path.ts';
import { commitVariable, type RepositoryFile, repositoryRoot } from '#model/stacks/git.ts';
import { type ComposeBundle, contentOf, packBundle, usualFiles } from './bundle.ts';
import type { FoundFile } from './file/load.ts';

export interface RepositoryProject extends Pick<ComposeBundle, 'directory' | 'env_files' | 'profiles' | 'variables'> {
  /** Default: those that Docker Compose finds in the directory. */
  names: readonly string[] | undefined;
  stack: string | undefined;
  commit: string;
}

/**
 * Returns the bundle, or the paths that `known` lacks for it. In `known`, undefined means that a path does not exist.
 * Throws `invalid_argument` if there is no compose file.
 */
export function packRepository(
  { commit, names: requestedNames, stack, variables, ...request }: RepositoryProject,
  known: ReadonlyMap<string, RepositoryFile | undefined>,
): ReturnType<typeof packBundle> | { missing: string[] } {
  const missing = new Set<string>();
  const read = (path: string): FoundFile | undefined => {
    if (!known.has(path) && isWithin(path, repositoryRoot)) missing.add(path);
    const found = known.get(path);
    if (found?.kind !== 'file') return found && { kind: 'directory' };
    const content = found.base64 !== undefined && contentOf(Buffer.from(found.base64, 'base64'));
    return { kind: 'file', mode: found.is_executable ? '0755' : '0644', owner: '0:0', ...content };
  };
  const names = requestedNames ?? usualFiles((name) => read(`${request.directory}/${name}`) !== undefined);
  const machine = { home: '/root', variables: new Map([[commitVariable, commit]]), read };
  const packed = names && packBundle({ ...request, names }, machine, stack, variables);
  if (missing.size > 0) return { missing: [...missing] };
  if (packed) return packed;
  const where = request.directory.slice(repositoryRoot.length + 1) || 'the top directory';
  throw new PhotonError('invalid_argument', `there is no compose file in ${where} of the repository`, {
    next: 'Restore it, or name its directory with --path, or the file with -f. To deploy without one, connect the repository again',
  });
}
