// Decides which machines ufw admits to the ports that are not public: those of the store, the agent and the sidecars.
// Pure.
// Guarantees: never changes a rule of the machine's owner. Deletes a rule only if the addresses of all nodes are known,
// and after the rules that replace it.
import { addressKindOf, normalizedIp } from '#model/core/address.ts';
import { portRangeOf } from '#model/nodes/defaults.ts';
import type { ClusterMeta, Controller, Node } from '#model/core/generated.ts';
import { installPorts } from '#model/install/installation.ts';
import { defaultServiceRange } from '#model/network/service-range.ts';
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
  meta: Pick<ClusterMeta, 'container_network' | 'network' | 'operator_networks' | 'service_range' | 'wireguard_range'>;
  node: Pick<Node, 'port_range'>;
  controllers: readonly Pick<Controller, 'api' | 'endpoints' | 'node_addresses'>[];
  /** Absent if the agent serves no API. */
  apiPort: number | undefined;
  /** Whether this machine runs the store, or a member of it. */
  hasStore: boolean;
  isTrusted: boolean;
  /** The range of this node's containers, which call the sidecar. */
  range?: string | undefined;
  /** The bridges that lead to other machines. */
  uplinkBridges?: readonly string[] | undefined;
  /** The nodes with which this one shares the floating address. */
  vrrpPeers?: readonly string[] | undefined;
}

/**
 * Returns the arguments of each call of `ufw` that brings our rules up to date: additions first, then deletions. Stale
 * rules are deleted only while the store is trusted and a controller is known, and a rule that is too wide only once
 * its replacements exist. `added`: the output of `ufw show added`.
 */
export function planUfw(facts: UfwFacts, added: string): string[][] {
  const managedRules = ownUfwRules(added);
  const containers = containerRulesOf(facts, managedRules);
  const desired = [...desiredRules(facts), ...containers.flatMap((network) => network.desired)];
  // Each rule counts as `allow`, without its comment: ufw would replace a rule of the machine's owner that differs from
  // ours only in those.
  const present = new Set(
    [...added.matchAll(/^ufw \w+ (?:log\S* )?(.+?)(?: comment '.{0,1000}')?$/gm)].map(([, rest]) => `allow ${rest}`),
  );
  const areNodesKnown = facts.isTrusted && facts.controllers.length > 0;
  const stale = areNodesKnown ? managedRules.filter((rule) => namesClosedPort(rule) && !desired.includes(rule)) : [];
  const replaced = containers
    .filter((network) => network.desired.every((rule) => present.has(rule)))
    .flatMap((network) => network.tooWide.filter((rule) => managedRules.includes(rule)));
  return [
    ...desired.filter((rule) => !present.has(rule)).map((rule) => [...rule.split(' '), 'comment', ufwComment]),
    ...[...stale, ...replaced].map((rule) => ['delete', ...rule.split(' ')]),
  ];
}

/**
 * Returns the rules for each network of containers, and the wider ones that they replace. The networks are the node's
 * range, and the pools of the installer's rules.
 */
function containerRulesOf(
  facts: UfwFacts,
  managedRules: readonly string[],
): { desired: string[]; tooWide: string[] }[] {
  const parsedRules = managedRules
    .map((rule) => /^allow (?:in on br-\+ )?from (?<network>\S+)(?: to (?<target>[\d./]+))?$/.exec(rule)?.groups)
    .filter((groups) => groups !== undefined);
  const networks = new Set(
    [...parsedRules.map(({ network }) => network), facts.range].filter((cidr) => cidr !== undefined),
  );

  // If a bridge to other machines matches `br-+` too, containers may call only addresses that the agent's table closes
  // to that bridge: their gateways, and the virtual addresses. That stays so, as the bridge may only be down.
  const hasUplink = facts.uplinkBridges?.some((name) => name.startsWith('br-')) ?? false;
  const limitsTargets = hasUplink || parsedRules.some(({ target }) => target !== undefined);

  return [...networks].map((network) => {
    const fromBridges = containersRule(network);
    // The rule of release 2.0.0.
    const fromAnywhere = `allow from ${network}`;
    if (!limitsTargets) return { desired: [fromBridges], tooWide: [fromAnywhere] };

    const targets = [network, facts.meta.service_range ?? defaultServiceRange];
    return { desired: targets.map((target) => `${fromBridges} to ${target}`), tooWide: [fromAnywhere, fromBridges] };
  });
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
 * Returns the rules that admit other nodes, VRRP peers, the operators' networks and WireGuard, as `ufw show added`
 * prints them. Those for controllers come first, as each rule takes ufw a moment.
 */
function desiredRules({ apiPort, controllers, hasStore, meta, node, vrrpPeers = [] }: UfwFacts): string[] {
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
  const addresses = [...hosts, ...controllers.flatMap((controller) => controller.node_addresses)]
    .flatMap((host) => normalizedIp(host.replace(/^\[|\]$/g, '')) ?? [])
    .filter((ip) => addressKindOf(ip) === 'unicast');
  // The table of the mesh keeps devices from these ports, and other networks from its addresses.
  const meshRange = wireguardRangeOf(meta);
  const nodeSources = meshRange === undefined ? addresses : spellingsOf(meshRange);
  const operatorSources = (meta.operator_networks ?? []).flatMap(spellingsOf);
  return [
    ...new Set([
      ...nodeSources.map((source) => rule(source, hasStore ? [...ports, installPorts.storePeers] : ports)),
      ...vrrpPeers.map((source) => `allow from ${source} proto vrrp`),
      ...operatorSources.map((source) => rule(source, ports)),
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
