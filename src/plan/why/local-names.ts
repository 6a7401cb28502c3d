// Says where the `.local` names of a service are announced, and why not. Pure.
// Guarantees: a name counts as announced only by a node whose agent reports that.
import type { Node } from '#model/generated.ts';
import { isLocalName } from '#model/local-names.ts';
import { explain, type Explained } from '#model/reasons.ts';
import { ingressRole } from '#plan/cluster/ingress.ts';

/** `hosts`: those of the service. `nodes`: those with a living agent. */
export function localNameStates(hosts: readonly string[], nodes: readonly Node[]): { announced: string[]; problems: Explained[] } {
  const announced: string[] = [];
  const problems: Explained[] = [];
  const ingress = nodes.filter(({ roles }) => roles?.includes(ingressRole));
  for (const host of hosts.filter((one) => isLocalName(one) && !one.startsWith('*'))) {
    const before = announced.length + problems.length;
    for (const { local_names: { hosts: states, lan, problem } = {}, node_id: node } of ingress) {
      if (problem !== undefined) problems.push(explain('local_name_failed', { host, problem: `${node}: ${problem}` }));
      else if (states?.[host] === 'conflict') problems.push(explain('local_name_taken', { host, node }));
      else if (states?.[host] === 'announced' && lan) announced.push(`${host} is announced as ${lan.address} by ${node}`);
    }
    if (announced.length + problems.length > before) continue;
    const lacksLan = ingress.every(({ local_names: names }) => names && !names.lan);
    const problem = 'no ingress node serves routes on a local network with private IPv4 addresses';
    problems.push(lacksLan ? explain('local_name_failed', { host, problem }) : explain('local_name_pending', { host }));
  }
  return { announced, problems };
}
