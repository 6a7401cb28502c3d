// Defines which settings a container may have if it joins the namespaces of another service (`run.join`).
import type { Run } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import { secretPathOf } from '#model/secrets/secrets.ts';

/** Docker mounts these in every container. */
export const networkFiles = ['/etc/hostname', '/etc/hosts', '/etc/resolv.conf'];

/** Checks whether Docker mounts this file of a container into each container that joins its network, and writable. */
export function isNetworkFile(target: string): boolean {
  return networkFiles.includes(normalizePath(target));
}

/** Returns the network files, such as /etc/hosts, that a container replaces by its own mounts. */
export function networkFilesOf({ files = [], secrets = [], volumes = [] }: Run): string[] {
  const targets = [...volumes.map(({ target }) => target), ...files.map(({ path }) => path)];
  targets.push(...secrets.flatMap((use) => secretPathOf(use) ?? []));
  return targets.filter(isNetworkFile).map(normalizePath);
}
