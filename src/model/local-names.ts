// Host names that multicast DNS resolves on a local network (RFC 6762).

/** Each is in the record of the announcing node, and takes a second to probe. */
const mostLocalNames = 64;

export const isLocalName = (host: string): boolean => host.endsWith('.local');

/** The names of these routes that are announced, those of the oldest services first. Multicast DNS has no wildcards. */
export function announcedNames(routes: readonly { host: string; created_revision: number }[]): string[] {
  const local = routes.filter(({ host }) => isLocalName(host) && !host.startsWith('*'));
  return [...new Set(local.sort((a, b) => a.created_revision - b.created_revision).map(({ host }) => host))].slice(0, mostLocalNames);
}
