// Decides which files of a machine belong to its installation.
import { etcdPaths, installPaths } from '#model/install/installation.ts';
import { defaultDataDir } from '#model/nodes/node-files.ts';

const dataDirs: string[] = [
  defaultDataDir,
  installPaths.store,
  installPaths.controller,
  installPaths.exports,
  etcdPaths.data,
];

/** The files that mark the directory of the embedded store as incomplete. */
export const storeMarks = { creating: '.creating', restoring: '.restoring' } as const;
export type StoreMark = (typeof storeMarks)[keyof typeof storeMarks];

/** Is part of the name under which data is set aside. */
export type AsideReason = 'old' | 'before-restore';

/** What a file system may have for its repair, its snapshots and its quotas. */
const ofFileSystem = /^(lost\+found|\.snapshots?|\.zfs|aquota\.(user|group))$/;

/**
 * Checks whether a name in a data directory is data: not what a new file system has, a mark, or earlier data that was
 * set aside.
 */
export function isData(name: string): boolean {
  const isSetAside = /^(old|before-restore)-\d+$/.test(name);
  return !ofFileSystem.test(name) && !isSetAside && !Object.values<string>(storeMarks).includes(name);
}

/** Checks whether a name in the directory of settings can be a key or a certificate that `init` has created. */
export function isKeyFile(name: string): boolean {
  return /^(ca|config\.toml|.*\.(key|crt))$/.test(name);
}

/**
 * Checks whether `uninstall --purge` deletes a directory: also the copies that a move or a restore has renamed.
 * A directory that the operator has chosen may have other files too, and stays.
 */
export function isPurged(path: string): boolean {
  return dataDirs.includes(path.replace(/\.(new|(old|before-restore)-\d+)$/, ''));
}
