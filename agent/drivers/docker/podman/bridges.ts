// Podman's networks, with bridges that exist as long as the network does. Podman has one only while a container runs on
// it, but the firewall and the sidecar need it before the first start.
// Guarantees: no network of an agent is listed without its bridge. Changes only interfaces that are named after such a
// network, and turns forwarding on, as Podman would.
import { writeFile } from 'node:fs/promises';
import type Docker from 'dockerode';
import PQueue from 'p-queue';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { interfaceNames } from '#platform/net/host-subnets.ts';
import { runTool } from '#platform/system/exec.ts';
import { diskFiles } from '#platform/system/files.ts';
import type { Apis, Request } from './requests.ts';

interface Network {
  name: string;
  id: string;
  network_interface?: string;
  labels?: Record<string, string>;
  subnets?: { subnet: string; gateway: string }[];
}

/** Podman keeps a bridge that has a port. This one is down, and its other end too. */
const keeperPrefix = 'pk-';
const changes = new PQueue({ concurrency: 1 });

/** Returns what follows `br-` in the name of a bridge, as Docker names them. */
const suffixOf = (name: string): string => sha256Hex(name).slice(0, 12);

/** Lists Podman's networks that have the requested labels, in Docker's format. */
export async function listNetworks(apis: Apis, { options = {} }: Request): Promise<object[]> {
  const { label: required = [] } = (options['filters'] ?? {}) as { label?: string[] };
  const hasLabels = ({ labels = {} }: Network): boolean =>
    required.every((label) => Object.entries(labels).some((pair) => pair.join('=') === label));
  return (await syncBridges(apis))
    .filter(hasLabels)
    .map(({ id, labels, name, network_interface: bridge, subnets = [] }) => ({
      Id: id,
      Name: name,
      Labels: labels,
      Options: { 'com.docker.network.bridge.name': bridge },
      IPAM: { Config: subnets.map(({ gateway, subnet }) => ({ Subnet: subnet, Gateway: gateway })) },
    }));
}

/** Creates a Podman network and its bridge from Docker's request. */
export async function createNetwork(apis: Apis, { options }: Request): Promise<{ Id: string }> {
  const { EnableIPv6, IPAM, Labels, Name } = options as object as Docker.NetworkCreateOptions;
  const network = {
    name: Name,
    driver: 'bridge',
    network_interface: `br-${suffixOf(Name)}`,
    labels: Labels,
    ipv6_enabled: EnableIPv6,
    // The sidecar answers for names, and the agent's rules separate the bridges.
    dns_enabled: false,
    subnets: IPAM?.Config?.map(({ Gateway, Subnet }) => ({ subnet: Subnet, gateway: Gateway })),
  };
  const { id } = await apis.libpod<Network>({ method: 'POST', path: '/networks/create', options: { _body: network } });
  await syncBridges(apis);
  return { Id: id };
}

export async function removeNetwork(apis: Apis, request: Request, id: string): Promise<void> {
  const network = (await syncBridges(apis)).find((bridge) => bridge.id === id);
  await apis.docker(request);
  await syncBridges(apis);
  if (network) await removeRules(network);
}

/**
 * Returns all networks, after it has added the bridges that are missing, as after a boot, and removed those without a
 * network. It finds the agent's bridges by their keepers: idle ports that keep Podman from deleting a bridge.
 */
function syncBridges({ libpod }: Apis): Promise<Network[]> {
  return changes.add(async () => {
    // Read first: another process creates a network before its bridge.
    const keepers = [...(await interfaceNames())].filter((name) =>
      new RegExp(`^${keeperPrefix}[0-9a-f]{12}$`).test(name),
    );
    const withoutNetwork = new Set(keepers.map((name) => name.slice(keeperPrefix.length)));
    const networks = await libpod<Network[]>({ method: 'GET', path: '/networks/json' });
    for (const network of networks) {
      const suffix = suffixOf(network.name);
      if (network.network_interface === `br-${suffix}` && !withoutNetwork.delete(suffix))
        await addBridge(suffix, network);
    }
    for (const suffix of withoutNetwork) await ip([`link delete br-${suffix}`, `link delete ${keeperPrefix}${suffix}`]);
    return networks;
  });
}

/** Runs all commands, even after a failure: another process may do the same. */
const ip = (commands: readonly string[]) => runTool('ip', ['-force', '-batch', '-'], `${commands.join('\n')}\n`);

/** Creates the bridge of a Podman network, with its gateway addresses and a port that keeps it in existence. */
async function addBridge(suffix: string, { name, subnets = [] }: Network): Promise<void> {
  const bridge = `br-${suffix}`;
  const keeper = keeperPrefix + suffix;
  const addresses = subnets.map(({ gateway, subnet }) => {
    const address = `${gateway}/${subnet.split('/')[1]} ${gateway.includes(':') ? 'nodad' : 'broadcast +'}`;
    return `address replace ${address} dev ${bridge}`;
  });
  const { error } = await ip([
    // Without an address of its own, a bridge takes that of a port, and containers keep the previous one in their
    // caches.
    `link add ${bridge} address 02${suffix.slice(2).replaceAll(/../g, ':$&')} type bridge`,
    ...addresses,
    `link set ${bridge} up`,
    `link add ${keeper} master ${bridge} type veth peer name pl-${suffix}`,
  ]);
  if ((await diskFiles.list(`/sys/class/net/${bridge}/brif`)).includes(keeper))
    return enableForwarding(bridge, subnets);
  throw new PhotonError('engine_failed', `could not create the bridge of network ${name}: ${error.split('\n')[0]}`, {
    next: 'Run the agent as root, on the machine of Podman',
  });
}

/**
 * Turns forwarding on; a current netavark does so only for a bridge that it creates itself. Without it, containers
 * reach nothing outside their machine, and a port that is published on loopback does not respond.
 */
async function enableForwarding(bridge: string, subnets: readonly { subnet: string }[]): Promise<void> {
  const ipv6Settings = { [`ipv6/conf/${bridge}/accept_ra`]: '0', 'ipv6/conf/all/forwarding': '1' };
  const ipv4Settings = { [`ipv4/conf/${bridge}/route_localnet`]: '1', 'ipv4/ip_forward': '1' };
  const settings = { ...ipv4Settings, ...(subnets.some(({ subnet }) => subnet.includes(':')) && ipv6Settings) };
  for (const [name, value] of Object.entries(settings)) await writeFile(`/proc/sys/net/${name}`, value);
}

/**
 * Removes the firewall rules of a network, which Podman does only together with its bridge. If they stay, they do no
 * harm.
 */
async function removeRules(network: Network): Promise<void> {
  await removeFromNftables(network);
  await removeFromIptables(network);
}

/**
 * Deletes the rules of a network. netavark names its chains after the start of its id, and its bridge or a subnet in
 * each other rule.
 */
async function removeFromNftables({ id, network_interface: bridge, subnets = [] }: Network): Promise<void> {
  const table = 'inet netavark';
  const { out } = await runTool('nft', ['--handle', `list table ${table}`]).catch(() => ({ out: '' }));
  const chainPrefix = `nv_${id.slice(0, 8)}_`;
  const marks = [` ${chainPrefix}`, `"${bridge}"`, ...subnets.map(({ subnet }) => ` ${subnet} `)];
  const rules: string[] = [];
  const chains: string[] = [];
  for (const [, chain = '', body = ''] of out.matchAll(/^\tchain (\S+) .*\n((?:\t\t.*\n|\n)*)\t}/gm)) {
    if (chain.startsWith(chainPrefix)) chains.push(`delete chain ${table} ${chain}`);
    for (const [rule, handle] of body.matchAll(/^.* # handle (\d+)$/gm))
      if (marks.some((mark) => rule.includes(mark))) rules.push(`delete rule ${table} ${chain} handle ${handle}`);
  }
  if (chains.length > 0) await runTool('nft', ['--file', '-'], `${[...rules, ...chains].join('\n')}\n`);
}

/** Deletes the rules and chains that Podman's netavark has created in iptables for the subnets of a network. */
async function removeFromIptables({ subnets = [] }: Network): Promise<void> {
  for (const { subnet } of subnets) {
    const iptables = (...args: string[]) =>
      runTool(subnet.includes(':') ? 'ip6tables' : 'iptables', ['--wait', '2', ...args]);
    for (const [table, chain] of Object.entries({ filter: 'NETAVARK_FORWARD', nat: 'POSTROUTING' })) {
      const { out } = await iptables('-t', table, '-S', chain).catch(() => ({ out: '' }));
      for (const rule of out.split('\n').filter((line) => line.includes(` ${subnet} `) && line.includes('NETAVARK'))) {
        await iptables('-t', table, '-D', ...rule.split(' ').slice(1));
        const [own] = /NETAVARK-[0-9A-F]+$/.exec(rule) ?? [];
        if (own) for (const verb of ['-F', '-X']) await iptables('-t', table, verb, own);
      }
    }
  }
}
