// Renders the rules that refuse new TCP connections to apps whose database the agent has not accepted (ADR 51). Pure.
// Guarantees: an app still reaches itself, as an entrypoint does while it creates a database.
import type { FirewallRules } from '#plan/core/node/firewall-rules.ts';
import { inCgroup } from './host-network.ts';
import { chain, list, replacement } from './syntax.ts';

/** Bit of the packet mark for the connections of a closed app on the host network. */
const selfCallMark = '0x10000000';
/** Test packets go to port 0, and pass. */
const newConnection = 'tcp dport != 0 tcp flags & (syn | ack) == syn';
const reset = 'reject with tcp reset';

/**
 * Renders the chains that reset new TCP connections to closed apps, which may get no calls until their database is
 * accepted. A container on a bridge is matched by its address, one on the host network by its cgroup. The latter can
 * still call itself: its own packets get a mark, which the input chain lets pass.
 */
export function closedChains({ closedApps }: FirewallRules): string[] {
  const { addresses = [], cgroups = [] } = closedApps ?? {};
  const toAddress = addresses.length === 0 ? [] : [`ip daddr ${list(addresses)} ${newConnection} ${reset}`];
  const appMatches = cgroups.map((path) => `${newConnection} ${inCgroup({ path })}`);
  const hooks = {
    forward: toAddress,
    output: [
      ...toAddress,
      ...appMatches.map((from) => `oifname "lo" ${from} meta mark set meta mark | ${selfCallMark}`),
    ],
    input: appMatches.map((to) => `meta mark & ${selfCallMark} == 0 ${to} ${reset}`),
  };
  return Object.entries(hooks).flatMap(([hook, rules]) =>
    rules.length === 0 ? [] : chain(`closed_${hook}`, `filter hook ${hook} priority -4`, rules),
  );
}

/**
 * Renders an nftables script for the network namespace of a container. With `isClosed`, it resets new TCP connections
 * on all interfaces except loopback; otherwise it removes that rule.
 */
export function closedNetworkScript(isClosed: boolean): string {
  const input = chain('input', 'filter hook input priority -4', [`iifname != "lo" ${newConnection} ${reset}`]);
  return replacement('photoncloud_closed', isClosed ? [input] : []);
}
