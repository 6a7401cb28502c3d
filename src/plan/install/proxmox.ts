// Checks what a node can break on a host of Proxmox VE, for `install` and for `doctor`.
// Guarantees: only advises. The policy of a firewall may be the owner's choice.
import type { Trouble } from '#plan/core/finding.ts';
import type { MachineFacts, ProxmoxFacts } from './facts.ts';

/** Docker leaves the policy of FORWARD alone if forwarding is on before it starts. */
const turnOnForwarding = 'echo net.ipv4.ip_forward=1 >/etc/sysctl.d/90-photoncloud.conf; sysctl net.ipv4.ip_forward=1';
const guide = 'See docs/guides/lxc.md#run-a-node-on-a-proxmox-host';

/** Returns what a node breaks on this host. `isIngress`: the node listens at port 80. */
export function checkProxmox(facts: ProxmoxFacts, isIngress: boolean): Trouble[] {
  const troubles: Trouble[] = [];
  if (dropsGuests(facts))
    troubles.push({
      result: 'warn',
      message: 'the chain FORWARD drops the packets of guests on the bridges of Proxmox VE: Docker sets that policy',
      advice: `run: ${turnOnForwarding}; iptables -P FORWARD ACCEPT. ${guide}`,
    });
  if (isIngress && ordersByPort80(facts.settings))
    troubles.push({
      result: 'warn',
      message: 'Proxmox VE needs port 80 to renew its own certificate, and routes use that port',
      advice: `let its ACME domains use a DNS plugin, or serve routes on another node. ${guide}`,
    });
  return troubles;
}

/** Checks a machine before an install, which may start Docker. Empty unless it is a host of Proxmox VE. */
export function checkProxmoxInstall({ docker, proxmox }: MachineFacts, isIngress: boolean): Trouble[] {
  if (!proxmox) return [];
  const troubles = checkProxmox(proxmox, isIngress);
  if (docker && !docker.api && !proxmox.isForwarding)
    troubles.push({
      result: 'fail',
      message: 'a start of Docker could cut off the guests of Proxmox VE, because IP forwarding is off',
      advice: `run: ${turnOnForwarding}. ${guide}`,
    });
  return troubles;
}

/** Checks whether bridged packets meet a policy that drops them, and the owner has no rule that accepts them. */
function dropsGuests({ filtersBridges, rules }: ProxmoxFacts): boolean {
  const lines = rules.split('\n');
  const acceptsGuests = (line: string): boolean =>
    /^-A (FORWARD|DOCKER-USER) /.test(line) && / vmbr|--physdev-is-bridged/.test(line) && line.endsWith(' ACCEPT');
  return filtersBridges && lines.includes('-P FORWARD DROP') && !lines.some(acceptsGuests);
}

/** Checks whether the host has an ACME domain that Proxmox VE validates with a web server of its own. */
function ordersByPort80(settings: string): boolean {
  return settings.split('\n').some((line) => {
    if (line.startsWith('acme:')) return line.includes('domains=');
    const plugin = /plugin=([\w.-]+)/.exec(line)?.[1] ?? 'standalone';
    return line.startsWith('acmedomain') && plugin === 'standalone';
  });
}
