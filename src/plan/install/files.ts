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
