// Says where the `.local` names of a service are announced, and why not. Pure.
// Guarantees: a name counts as announced only by a node whose agent lives and reports that.
import type { Node } from '#model/core/generated.ts';
import { isLocalName, localNamesOf } from '#model/ingress/local-names.ts';
import { explain, type Explained } from '#model/explain/reasons.ts';
import { ingressRole } from '#model/ingress/routes.ts';

/** Returns why no node can announce a host, if it is the name of a node that serves no routes. */
export function reservedLocalName(host: string, nodes: readonly Node[]): Explained | undefined {
  const owners = nodes.filter((node) => localNamesOf(node).includes(host));
  const serves = ({ local_names: names, roles }: Node): boolean =>
    roles?.includes(ingressRole) === true && (!names || !!names.lan);
  return owners[0] && !owners.some(serves)
    ? explain('local_name_reserved', { host, node: owners[0].node_id })
    : undefined;
}

/**
 * Returns a note that a wildcard `.local` host is not announced. It is only a note, because a DNS server may resolve
 * the host.
 */
export function wildcardNote(host: string): string | undefined {
  return /^\*.*\.local$/.test(host)
    ? `${host} is not announced: multicast DNS has no wildcards; add a route for each name`
    : undefined;
}

/**
 * Returns which of a service's `hosts` are announced by multicast DNS, and why the others are not. `liveness`: by node
 * id.
 */
export function localNameStates(
  hosts: readonly string[],
  nodes: readonly Node[],
  liveness: ReadonlyMap<string, unknown>,
): { announced: string[]; problems: Explained[] } {
  const announced: string[] = [];
  const problems: Explained[] = [];
  for (const host of hosts.filter(isLocalName)) {
    const ingress = nodes.filter(({ node_id: id, roles }) => roles?.includes(ingressRole) && liveness.has(id));
    const resultsBefore = announced.length + problems.length;
    for (const { local_names: { hosts: states, lan, problem } = {}, node_id: node } of ingress) {
      if (problem !== undefined) problems.push(explain('local_name_failed', { host, problem: `${node}: ${problem}` }));
      else if (states?.[host] === 'conflict') problems.push(explain('local_name_taken', { host, node }));
      else if (states?.[host] === 'announced' && lan)
        announced.push(`${host} is announced as ${lan.address} by ${node}`);
    }
    if (announced.length + problems.length > resultsBefore) continue;
    // No node has reported anything about this host.
    const lacksLan = ingress.every(({ local_names: names }) => names && !names.lan);
    const problem = 'no ingress node serves routes on a local network with private IPv4 addresses';
    const missing = lacksLan
      ? explain('local_name_failed', { host, problem })
      : explain('local_name_pending', { host });
    problems.push(reservedLocalName(host, nodes) ?? missing);
  }
  return { announced, problems };
}
