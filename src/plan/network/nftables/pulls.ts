// Renders the rules that keep Docker from local addresses while it pulls. Pure.
// Guarantees: they refuse only new TCP connections of Docker's own cgroup, so containers and open connections continue.
import type { LocalPort } from '#plan/images/registry-addresses.ts';
import { chain, replacement, toPort } from './syntax.ts';
import { toMetadata } from './table.ts';
import { tablePrefix } from '#plan/network/firewall/table-names.ts';

const dnsPort = 53;

/**
 * Returns the name of the separate table for the rules during pulls: the agent replaces its main `table` as a whole.
 */
export function pullTableOf(table: string): string {
  return table.replace(tablePrefix, 'photoncloud-pulls_');
}

/** Renders the rules that accept connections to a port; without an address, at any loopback address. */
function acceptRules({ address, port }: LocalPort): string[] {
  const addresses = address === undefined ? ['127.0.0.0/8', '::1'] : [address];
  return addresses.map((destination) => `${toPort({ address: destination, port })} accept`);
}

/**
 * Renders a script that replaces `table` with rules that keep the Docker daemon from opening TCP connections to
 * loopback, link-local and cloud metadata addresses while it pulls an image. DNS and `allowedPorts` stay open. `cgroup`
 * is Docker's, below /sys/fs/cgroup.
 */
export function pullRules(table: string, cgroup: string, allowedPorts: readonly LocalPort[]): string {
  // The kernel has turned an unspecified address into loopback by now.
  const localDestinations = ['ip daddr 127.0.0.0/8', 'ip6 daddr { ::1, fe80::/10 }', ...toMetadata];
  const refusals = localDestinations.map((to) => `${to} meta l4proto tcp reject with tcp reset`);
  return replacement(table, [
    chain('docker', undefined, [
      `tcp dport ${dnsPort} accept`,
      ...new Set(allowedPorts.flatMap(acceptRules)),
      ...refusals,
    ]),
    // Before NAT, which leads a port that is published on loopback to its container.
    chain('output', 'filter hook output priority mangle', [
      `tcp flags & (syn | ack) == syn socket cgroupv2 level 2 "${cgroup}" jump docker`,
    ]),
  ]);
}

/**
 * Checks whether `sockets`, the output of `ss -Htunp`, has any connection of Docker. Each may be a pull, even one to a
 * local address: a deployer's registry can be local too.
 */
export function mayStillPull(sockets: string, program = 'dockerd'): boolean {
  return sockets.includes(`("${program}",`);
}
