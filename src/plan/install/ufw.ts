// Decides which machines ufw admits to the ports that are not public: those of the store, the agent and the sidecars.
// Pure.
// Guarantees: never changes a rule of the machine's owner. Deletes a rule only if the addresses of all nodes are known,
// and after the rules that replace it.
import { addressKindOf, normalizedIp } from '#model/core/address.ts';
import { portRangeOf } from '#model/nodes/defaults.ts';
import type { ClusterMeta, Controller, Node } from '#model/core/generated.ts';
import { installPorts } from '#model/install/installation.ts';
import { containerMeshOf, wireguardPort, wireguardRangeOf } from '#model/network/wireguard.ts';
import { parseSubnet, subnetText } from '#plan/core/subnet.ts';

/** Marks our rules in ufw. */
export const ufwComment = 'photoncloud';

/** Returns our rules in the output of `ufw show added`, without their comment. */
export function ownUfwRules(added: string): string[] {
  return [...added.matchAll(new RegExp(`^ufw (.+) comment '${ufwComment}'$`, 'gm'))].map(([, rule = '']) => rule);
}

/** Returns the rule that admits containers. Only from bridges: a neighbour can send with the same addresses. */
export const containersRule = (network: string): string => `allow in on br-+ from ${network}`;

/**
 * Returns the addresses from which a node connects. Until a controller has verified `ip`, it may be that of any
 * machine.
 */
export function sourceAddressesOf({ ip, joined_from: caller = ip, source_ip: source = caller }: Node): string[] {
  return [...new Set([caller, source])];
}

/** What a node knows of the machines that connect to it. */
export interface UfwFacts {
  meta: Pick<ClusterMeta, 'container_network' | 'network' | 'operator_networks' | 'wireguard_range'>;
  node: Pick<Node, 'port_range'>;
  controllers: readonly Pick<Controller, 'api' | 'endpoints' | 'node_addresses'>[];
  /** Absent if the agent serves no API. */
  apiPort: number | undefined;
  /** Whether this machine runs the store, or a member of it. */
  hasStore: boolean;
  isTrusted: boolean;
  /** The range of this node's containers, which call the sidecar. */
  range?: string | undefined;
  /** The nodes with which this one shares the floating address. */
  vrrpPeers?: readonly string[] | undefined;
}

/** Returns the arguments of each call of `ufw`, in order. `added`: the output of `ufw show added`. */
export function planUfw(facts: UfwFacts, added: string): string[][] {
  const own = ownUfwRules(added);
  // Release 2.0.0 admitted the addresses of containers from every interface.
  const openPools = own.flatMap((rule) => /^allow from (\S+)$/.exec(rule)?.[1] ?? []);
  const desired = [...desiredRules(facts), ...openPools.map(containersRule)];
  // ufw would replace a rule of the owner that differs only in its action or its comment.
  const present = new Set(
    [...added.matchAll(/^ufw \w+ (?:log\S* )?(.+?)(?: comment '.{0,1000}')?$/gm)].map(([, rest]) => `allow ${rest}`),
  );
  const isKnown = facts.isTrusted && facts.controllers.length > 0;
  const stale = isKnown ? own.filter((rule) => namesClosedPort(rule) && !desired.includes(rule)) : [];
  const replaced = openPools.filter((pool) => present.has(containersRule(pool)));
  return [
    ...desired.filter((rule) => !present.has(rule)).map((rule) => [...rule.split(' '), 'comment', ufwComment]),
    ...stale.map((rule) => ['delete', ...rule.split(' ')]),
    ...replaced.map((pool) => ['delete', 'allow', 'from', pool]),
  ];
}

/** Checks whether a rule is for a port that only some sources may reach. The other rules stay until `uninstall`. */
function namesClosedPort(rule: string): boolean {
  const { from, to } = portRangeOf({});
  const closed = [installPorts.store, installPorts.storePeers, installPorts.agent, `${from}:${to}`];
  return (
    rule.includes(' to any port ') ||
    rule.endsWith(' proto vrrp') ||
    closed.some((port) => rule === `allow ${port}/tcp`)
  );
}

/**
 * Returns the desired rules as `ufw show added` prints them. Those for controllers come first: each rule takes ufw a
 * moment.
 */
function desiredRules({ apiPort, controllers, hasStore, meta, node, range, vrrpPeers = [] }: UfwFacts): string[] {
  const { from, to } = portRangeOf(node);
  const ports = [
    ...(hasStore ? [installPorts.store] : []),
    ...(apiPort ? [apiPort] : []),
    from === to ? from : `${from}:${to}`,
  ];
  const rule = (source: string, open: readonly (number | string)[]): string =>
    `allow from ${source} to any port ${open.map(String).sort(byFirstPort).join()} proto tcp`;
  const hosts = controllers
    .flatMap(({ api, endpoints }) => [...api, ...endpoints])
    .map((url) => URL.parse(url)?.hostname ?? '');
  const addresses = [...hosts, ...controllers.flatMap((one) => one.node_addresses)]
    .flatMap((host) => normalizedIp(host.replace(/^\[|\]$/g, '')) ?? [])
    .filter((ip) => addressKindOf(ip) === 'unicast');
  // The table of the mesh keeps devices from these ports, and other networks from its addresses.
  const mesh = wireguardRangeOf(meta);
  const nodes = mesh === undefined ? addresses : spellingsOf(mesh);
  const networks = (meta.operator_networks ?? []).flatMap(spellingsOf);
  return [
    ...new Set([
      ...nodes.map((source) => rule(source, hasStore ? [...ports, installPorts.storePeers] : ports)),
      ...vrrpPeers.map((source) => `allow from ${source} proto vrrp`),
      ...networks.map((source) => rule(source, ports)),
      ...(range === undefined ? [] : [containersRule(range)]),
      ...(containerMeshOf(meta) === undefined ? [] : [`allow ${wireguardPort}/udp`]),
    ]),
  ];
}

const byFirstPort = (a: string, b: string): number => Number.parseInt(a) - Number.parseInt(b);

/**
 * Spells a network as ufw prints it. A network of all addresses becomes two halves, because ufw would print it without
 * its source.
 */
function spellingsOf(network: string): string[] {
  const [address = '', bits] = network.split('/');
  const isIpv6 = address.includes(':');
  if (bits === '0') return isIpv6 ? ['::/1', '8000::/1'] : ['0.0.0.0/1', '128.0.0.0/1'];
  const ip = normalizedIp(address) ?? address;
  if (bits === undefined || bits === (isIpv6 ? '128' : '32')) return [ip];
  const subnet = parseSubnet(network);
  return [subnet ? subnetText(subnet) : `${ip}/${bits}`];
}
