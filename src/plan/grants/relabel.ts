// Decides which SELinux label the files of a bind mount get. Pure.
import { isWithin } from '#model/core/path.ts';

/** The machine would stop working with other labels there. Docker refuses to relabel most of them too. */
const systemPaths = [
  ...'/ /bin /etc /etc/passwd /etc/pki /etc/shadow /etc/ssh /home /lib /lib64 /media /mnt /opt /root /run /sbin /srv /tmp'.split(
    ' ',
  ),
  ...'/usr /usr/bin /usr/lib /usr/lib64 /usr/sbin /var /var/home /var/lib /var/log'.split(' '),
];
const systemTrees = ['/boot', '/dev', '/proc', '/sys'];

/** Checks whether the agent may relabel a path. It must be without links. */
export function mayRelabel(real: string): boolean {
  return !systemPaths.includes(real) && !systemTrees.some((tree) => isWithin(real, tree));
}

/**
 * Returns the label for the files. `mountLabel`: that of the container's own files, whose categories no other container
 * has.
 */
export function fileLabelOf(relabel: 'shared' | 'private', mountLabel: string): string {
  return relabel === 'private' ? mountLabel : [...mountLabel.split(':', 3), 's0'].join(':');
}
