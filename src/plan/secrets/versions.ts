// Decides which versions of a secret are kept. Pure.
import type { Secret } from '#model/generated.ts';

type Versions = Secret['versions'];

/** So many versions are kept, and all that are in use. */
export const keptVersions = 10;

/** The versions after `next` has become the current one, and those whose values are deleted. */
export function nextVersions(
  previous: Versions,
  next: Versions[number],
  inUse: ReadonlySet<string>,
): { kept: Versions; dropped: string[] } {
  const all = [next, ...previous.filter(({ version }) => version !== next.version)];
  // A transaction is limited: the next change drops the rest.
  const dropped = all
    .slice(keptVersions)
    .flatMap(({ version }) => (inUse.has(version) ? [] : [version]))
    .slice(-keptVersions);
  return { kept: all.filter(({ version }) => !dropped.includes(version)), dropped };
}
