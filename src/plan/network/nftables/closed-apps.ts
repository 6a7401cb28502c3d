// Renders the rules that refuse new TCP connections to apps whose database the agent has not accepted (ADR 51). Pure.
// Guarantees: an app still reaches itself, as an entrypoint does while it creates a database.
import type { FirewallRules } from '#plan/core/node/firewall-rules.ts';
import { inCgroup } from './host-network.ts';
import { chain, list, replacement } from './syntax.ts';

/** Bit of the packet mark for the connections of a closed app on the host network. */
const ownMark = '0x10000000';
/** Test packets go to port 0, and pass. */
const opening = 'tcp dport != 0 tcp flags & (syn | ack) == syn';
const reset = 'reject with tcp reset';

/** Renders the chains for the node's table. */
export function closedChains({ closedApps }: FirewallRules): string[] {
  const { addresses = [], cgroups = [] } = closedApps ?? {};
  const toAddress = addresses.length === 0 ? [] : [`ip daddr ${list(addresses)} ${opening} ${reset}`];
  const appMatches = cgroups.map((path) => `${opening} ${inCgroup({ path })}`);
  const hooks = {
    forward: toAddress,
    output: [...toAddress, ...appMatches.map((from) => `oifname "lo" ${from} meta mark set meta mark | ${ownMark}`)],
    input: appMatches.map((to) => `meta mark & ${ownMark} == 0 ${to} ${reset}`),
  };
  return Object.entries(hooks).flatMap(([hook, rules]) =>
    rules.length === 0 ? [] : chain(`closed_${hook}`, `filter hook ${hook} priority -4`, rules),
  );
}

/** Renders a script for the network namespace of a container, which closes or opens all its interfaces. */
export function closedNetworkScript(isClosed: boolean): string {
  const input = chain('input', 'filter hook input priority -4', [`iifname != "lo" ${opening} ${reset}`]);
  return replacement('photoncloud_closed', isClosed ? [input] : []);
}
