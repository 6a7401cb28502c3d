// Gives the files of a bind mount an SELinux label. The engine would open the path again by its name, which an app can
// redirect.
// Guarantees: changes only the opened path and what is below it, follows no symlink there, and stays within the node's
// ceiling for writes.
import { PhotonError } from '#model/core/errors.ts';
import { mayRelabel } from '#plan/grants/relabel.ts';
import { runProgram } from '#platform/system/exec.ts';
import { type Ceiling, withHostPath } from './host-paths.ts';

const relabelMs = 600_000;

/** Labels a path of `run.volumes`, and all below it. Throws `process_failed`, and as `withHostPath`. */
export function relabelPath(path: string, label: string, ceiling: Ceiling): Promise<void> {
  const failed = (why: string): PhotonError =>
    new PhotonError('process_failed', `volumes: could not relabel ${path}: ${why}`, {
      next: 'Remove z or Z (relabel) from the mount, and label its files on the node',
    });
  return withHostPath({ kind: 'write', path, field: 'volumes' }, ceiling, async ({ held, real, stats }) => {
    if (!mayRelabel(real)) throw failed(`the machine needs the labels of ${real}`);
    // `held` is a symlink itself, which -P would not follow.
    const args = stats.isDirectory() ? ['--recursive', '-P', '--', label, `${held}/.`] : ['--', label, held];
    await runProgram('chcon', args, { signal: AbortSignal.timeout(relabelMs) }).catch(({ message }: Error) => {
      // As Docker does, accept a file system without labels, such as NFS.
      if (!message.endsWith('Operation not supported'))
        throw failed(message.replaceAll(`${held}/.`, path).replaceAll(held, path));
    });
  });
}
