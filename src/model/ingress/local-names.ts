// Host names that multicast DNS resolves on a local network (RFC 6762).
import type { Node } from '#model/core/generated.ts';

/**
 * Checks whether a host is a valid `.local` name: multicast DNS has no wildcards, and a label has at most 63
 * characters.
 */
export const isLocalName = (host: string): boolean => host.endsWith('.local') && !/^\*|[^.]{64}/.test(host);

/** Returns the `.local` names of the machine itself, from its node id and its host name. */
export function localNamesOf({ hostname, node_id: id }: Pick<Node, 'hostname' | 'node_id'>): string[] {
  return [id, hostname ?? id].map((name) => `${name.replace(/\..*/, '').toLowerCase()}.local`);
}
