// Decides what a node may do in the repository of its order (ADR 27). Pure.
// Guarantees: no path leaves the repository. Only a backup adds files, and never a key, the configuration or a lock.
// Nothing is deleted.
import type { VolumeOrder } from '#model/core/generated.ts';
import { parseRepositoryPath } from './repository.ts';

export const addsBackups = (task: VolumeOrder['task']): boolean => task === 'backup' || task === 'archive';

/**
 * Decides how to handle a node's HTTP request to a restic repository, by the task of the node's order. Each task may
 * read, and only a backup or an archive may add files. A write of a lock gets `ignore`: it succeeds without an effect,
 * because a node's lock could block all later backups, and the planner already serializes them.
 */
export function repositoryAccessOf(
  task: VolumeOrder['task'],
  method: string,
  path: string,
): 'read' | 'add' | 'ignore' | 'refuse' {
  const parsed = parseRepositoryPath(path);
  if (!parsed) return 'refuse';
  const { folder, name } = parsed;
  if (method === 'GET' || (method === 'HEAD' && !path.endsWith('/'))) return 'read';
  if (name === undefined || folder === 'keys') return 'refuse';
  if (folder === 'locks') return 'ignore';
  return method === 'POST' && addsBackups(task) ? 'add' : 'refuse';
}
