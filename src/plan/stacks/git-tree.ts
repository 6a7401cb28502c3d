// The files of a commit, as `git ls-tree -r -t -l -z` lists them. Pure.
// Guarantees: a tree is what a checkout could be: each name occurs once, in a directory. No path and no symlink leads
// out of it.
import { bytesText } from '#model/core/bytes.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { repositoryRoot } from '#model/stacks/git.ts';

export interface TreeEntry {
  /** Absolute, below `repositoryRoot`. */
  path: string;
  /** The top directory of the repository that has it: `repositoryRoot`, or a submodule. */
  root: string;
  kind: 'file' | 'directory' | 'symlink' | 'submodule';
  isExecutable: boolean;
  /** Of its object; for a submodule, of its commit. */
  id: string;
  size: number;
}

/** By path. A directory comes before its entries. */
type GitTree = ReadonlyMap<string, TreeEntry>;

const maxEntries = 100_000;
const maxBytes = 2 ** 30;
/** As on Linux. */
const maxPathLength = 4095;
/** Parts of a path and of the targets of its symlinks together. */
const maxSteps = 256;
const kinds: Readonly<Record<string, TreeEntry['kind']>> = {
  '040000': 'directory',
  '120000': 'symlink',
  '160000': 'submodule',
};

const parentOf = (path: string): string => path.slice(0, path.lastIndexOf('/'));

/**
 * Adds the listing of a commit to a tree, as the directory `root`: the top of the repository, or one of its submodules.
 * Throws `too_large` for the whole tree, and `invalid_argument` for an entry that git would not check out.
 */
export function addListing(tree: Map<string, TreeEntry>, root: string, listing: string): void {
  const lines = listing.split('\0', maxEntries + 2).slice(0, -1);
  if (tree.size + lines.length > maxEntries)
    throw new PhotonError('too_large', `the commit has more than ${maxEntries} files and directories`);

  let bytes = tree.values().reduce((sum, { size }) => sum + size, 0);
  tree.set(root, { path: root, root, kind: 'directory', isExecutable: false, id: '0', size: 0 });
  for (const line of lines) {
    const [, mode = '', id = '', size = '', name = ''] = /^(\d+) \w+ (\w+) +(\d+|-)\t(.*)$/s.exec(line) ?? [];
    const path = `${root}/${name}`;
    const kind = kinds[mode] ?? 'file';
    const entry = { path, root, kind, isExecutable: mode === '100755', id, size: Number(size) || 0 };
    const isTooLong =
      Math.max(path.length - repositoryRoot.length - 1, kind === 'symlink' ? entry.size : 0) > maxPathLength;
    if (
      isTooLong ||
      /\/(\.{0,2}|\.git)$/i.test(path) ||
      tree.has(path) ||
      tree.get(parentOf(path))?.kind !== 'directory'
    )
      throw new PhotonError(
        'invalid_argument',
        `the commit has the invalid entry ${JSON.stringify(name.slice(0, 200))}`,
      );
    if ((bytes += entry.size) > maxBytes)
      throw new PhotonError('too_large', `the files of the commit exceed ${bytesText(maxBytes)}`);
    tree.set(path, entry);
  }
}

/**
 * Returns the entry that a normalized path leads to through symlinks, or the submodule that it enters. Undefined if it
 * is missing, leaves the tree, or has a loop.
 */
export async function findEntry(
  tree: GitTree,
  path: string,
  targetOf: (link: TreeEntry) => Promise<string>,
): Promise<TreeEntry | undefined> {
  if (!isWithin(path, repositoryRoot)) return undefined;
  const remainingParts = path.slice(repositoryRoot.length).split('/').reverse();
  let current = tree.get(repositoryRoot);
  for (let steps = 0; current?.kind === 'directory' && remainingParts.length > 0; steps++) {
    if (steps + remainingParts.length > maxSteps) return undefined;
    const name = remainingParts.pop() || '.';
    const next = name === '.' ? current : tree.get(name === '..' ? parentOf(current.path) : `${current.path}/${name}`);
    if (next?.kind === 'symlink') {
      const target = await targetOf(next);
      if (target === '' || target.startsWith('/')) return undefined;
      remainingParts.push(...target.split('/').reverse());
    } else current = next;
  }
  return remainingParts.length === 0 || current?.kind === 'submodule' ? current : undefined;
}

/**
 * Throws `invalid_argument` for a symlink that Docker can't unpack. `mounted`: the directory with it, if that becomes a
 * volume.
 */
export function checkLink(path: string, target: string, mounted: string | undefined): void {
  const name = `the symlink ${JSON.stringify(path)}`;
  if (target === '') throw new PhotonError('invalid_argument', `${name} is empty`);
  if (mounted === undefined || target.startsWith('/')) return;
  // The archive of a volume has one directory above it.
  if (!isWithin(normalizePath(`/archive/volume${parentOf(path).slice(mounted.length)}/${target}`), '/archive'))
    throw new PhotonError('invalid_argument', `${name} leads more than one level above the mounted directory`, {
      next: 'Remove it, or give it the absolute path that its target has in the container',
    });
}

/**
 * Checks whether a relative path matches a pattern. The first `*` in each of its parts matches any characters but a
 * slash.
 */
export function matchesPattern(path: string, pattern: string): boolean {
  const names = path.split('/');
  const parts = pattern.split('/');
  const matches = (name: string, at: number): boolean => {
    const part = parts[at] ?? '';
    const star = part.indexOf('*');
    if (star < 0) return name === part;
    return name.startsWith(part.slice(0, star)) && name.slice(star).endsWith(part.slice(star + 1));
  };
  return names.length === parts.length && names.every(matches);
}
