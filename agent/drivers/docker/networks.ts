// Manages the bridge of each service on this node.
// Guarantees: one network per service, cluster and node, and a second one for containers with IPv6. Their subnets are
// in the node's range or in the pool, and overlapped no subnet of this host or engine at their creation. Only networks
// with this node's labels are removed.
import type Docker from 'dockerode';
import { PhotonError } from '#model/core/errors.ts';
import { hostSubnets, interfaceNames, isOwnAddress } from '#platform/net/host-subnets.ts';
import type { NetworkStore, UnitNetwork } from '#platform/ports.ts';
import { restoreDockerChains } from '#platform/system/local-calls.ts';
import { chainMissing, engineError, failedTo, messageOf, statusOf } from '#agent/drivers/docker/api/errors.ts';
import { labelNames, networkName } from './container-spec.ts';
import { gatewayOf, parseSubnet, type Subnet, subnetText } from '#plan/core/subnet.ts';
import type { RecentList } from './recent-list.ts';
import { ipv6SubnetOf, parsePool, subnetsForBridge } from './subnets.ts';

export interface NetworkOptions {
  clusterId: string;
  nodeId: string;
  networkPool: string;
  networkPrefix: number;
  isPodman?: boolean | undefined;
}

/** Number of subnets to try if the engine rejects one that looked free. */
const attempts = 64;

type Listed = Docker.NetworkInspectInfo;

/** Returns the name of a network's bridge, if this machine has that interface. */
function bridgeOf(
  network: Pick<Listed, 'Id' | 'Options'>,
  hostInterfaces: ReadonlySet<string>,
): Pick<UnitNetwork, 'bridge'> {
  const bridge = bridgeNameOf(network);
  return hostInterfaces.has(bridge) ? { bridge } : {};
}

/** Returns the name of a network's bridge. The engine derives it from the id, unless the network sets it. */
function bridgeNameOf({ Id: id, Options: options }: Pick<Listed, 'Id' | 'Options'>): string {
  return options?.['com.docker.network.bridge.name'] ?? `br-${id.slice(0, 12)}`;
}

function subnetsOf(network: Listed): Subnet[] {
  return (network.IPAM?.Config ?? [])
    .map((config) => parseSubnet(config.Subnet ?? ''))
    .filter((subnet) => subnet !== undefined);
}

interface Endpoint {
  IPAddress: string;
  IPPrefixLen: number;
}

/**
 * Returns the container's address that is reachable from this host. The bridges of a rootless or remote engine are not.
 */
export function reachableAddress(endpoints: readonly Endpoint[], host: readonly Subnet[]): string | undefined {
  const isHere = ({ IPAddress, IPPrefixLen }: Endpoint): boolean => {
    const subnet = parseSubnet(`${IPAddress}/${IPPrefixLen}`);
    return host.some(({ base, prefix }) => base === subnet?.base && prefix === subnet.prefix);
  };
  return endpoints.find((endpoint) => endpoint.IPAddress !== '' && isHere(endpoint))?.IPAddress;
}

export class DockerNetworks implements NetworkStore {
  readonly #docker: Docker;
  readonly #options: NetworkOptions;
  readonly #pool: Subnet;
  readonly #recent: RecentList<UnitNetwork> | undefined;
  readonly #making = new Map<string, Promise<UnitNetwork>>();
  /** Ids. The engine still lists them for a moment without a bridge, like networks of a remote engine. */
  readonly #leaving = new Set<string>();
  /**
   * The last service of each subnet that was freed, oldest first. A node whose agent is stopped still sends that
   * service's calls there.
   */
  readonly #freed = new Map<string, string>();

  constructor(docker: Docker, options: NetworkOptions, recent?: RecentList<UnitNetwork>) {
    this.#recent = recent;
    this.#docker = docker;
    this.#options = options;
    this.#pool = parsePool(options.networkPool, options.networkPrefix);
  }

  /** Returns the network of a service, and creates it if it is missing. Concurrent calls return the same one. */
  ensure(service: string, hasIpv6 = false, range?: string): Promise<UnitNetwork> {
    const { clusterId, nodeId } = this.#options;
    const name = networkName(clusterId, nodeId, hasIpv6 ? `${service}_ipv6` : service);
    const running = this.#making.get(name);
    if (running) return running;
    const created = this.#ensure(name, service, hasIpv6, range).finally(() => {
      this.#making.delete(name);
      this.#recent?.forget();
    });
    this.#making.set(name, created);
    return created;
  }

  async list(): Promise<UnitNetwork[]> {
    return this.#recent ? [...(await this.#recent.get(() => this.#list()))] : this.#list();
  }

  async #list(): Promise<UnitNetwork[]> {
    const networks = await this.#ours();
    // Only after the engine's answer: a new network would seem to have no bridge here, and its containers would get no
    // DNS server.
    const hostInterfaces = await interfaceNames();
    for (const id of this.#leaving) if (!networks.some((network) => network.Id === id)) this.#leaving.delete(id);
    const staying = networks.filter(({ Id: id }) => !this.#leaving.has(id));
    return staying
      .map((network) => this.#described(network, hostInterfaces))
      .filter((network) => network !== undefined);
  }

  /** Removes one of this node's networks, if it exists, and notes which service has freed its subnet. */
  async remove(name: string): Promise<void> {
    const found = (await this.#ours()).find((network) => network.Name === name);
    this.#recent?.forget();
    if (!found) return;
    this.#leaving.add(found.Id);
    try {
      await this.#docker.getNetwork(found.Id).remove();
      const { service = '', subnet = '' } = this.#described(found, new Set()) ?? {};
      this.#freed.delete(subnet);
      this.#freed.set(subnet, service);
    } catch (error) {
      this.#leaving.delete(found.Id);
      if (statusOf(error) !== 404) throw engineError(error, `remove network ${name}`);
    } finally {
      this.#recent?.forget();
    }
  }

  #ours(): Promise<Listed[]> {
    const { clusterId, nodeId } = this.#options;
    const label = [`${labelNames.cluster}=${clusterId}`, `${labelNames.node}=${nodeId}`];
    return this.#docker.listNetworks({ filters: { label } }).catch(failedTo('list the networks'));
  }

  /** Converts a network of the engine. Returns undefined if it lacks a service's label or an IPv4 subnet. */
  #described(network: Listed, hostInterfaces: ReadonlySet<string>): UnitNetwork | undefined {
    const configs = network.IPAM?.Config ?? [];
    const config = configs.find(({ Subnet: cidr = '' }) => !cidr.includes(':'));
    const ipv6Config = configs.find(({ Subnet: cidr = '' }) => cidr.includes(':'));
    const service = network.Labels?.[labelNames.service];
    if (!config?.Subnet || !service) return undefined;
    const subnet = parseSubnet(config.Subnet);
    const gateway = config.Gateway ?? (subnet ? gatewayOf(subnet) : undefined);
    if (!gateway) return undefined;
    const ipv6 =
      ipv6Config?.Subnet && ipv6Config.Gateway
        ? { ipv6: { subnet: ipv6Config.Subnet, gateway: ipv6Config.Gateway } }
        : {};
    return {
      name: network.Name,
      service,
      subnet: config.Subnet,
      gateway,
      ...ipv6,
      ...bridgeOf(network, hostInterfaces),
    };
  }

  async #existing(name: string): Promise<UnitNetwork | undefined> {
    const found = (await this.#ours()).find((network) => network.Name === name);
    return found && this.#described(found, await interfaceNames());
  }

  /**
   * Returns the network of a service, and creates it in a free subnet if it is missing. Subnets that other services
   * have freed are tried last, because other nodes may still send those services' calls there.
   */
  async #ensure(name: string, service: string, hasIpv6: boolean, range: string | undefined): Promise<UnitNetwork> {
    const { networkPrefix } = this.#options;
    const existing = await this.#existing(name);
    if (existing) return existing;
    const used = await hostSubnets();
    try {
      for (const network of await this.#docker.listNetworks()) used.push(...subnetsOf(network));
    } catch (error) {
      throw engineError(error, 'list the networks');
    }
    let tried = 0;
    const freedByOthers = [...this.#freed].flatMap(([subnet, last]) => (last === service ? [] : subnet));
    for (const subnet of subnetsForBridge(
      { range, pool: this.#pool, prefix: networkPrefix, last: freedByOthers },
      used,
      name,
    )) {
      // Containers among the virtual addresses of services would be unreachable.
      if (await isOwnAddress(gatewayOf(subnet))) continue;
      if (tried++ === attempts) break;
      // The engine does not say which of the two subnets is in use.
      const ipv6 = hasIpv6 ? { ipv6: ipv6SubnetOf(`${name} ${tried}`) } : {};
      const created = await this.#create({
        name,
        service,
        subnet: subnetText(subnet),
        gateway: gatewayOf(subnet),
        ...ipv6,
      });
      if (created) return created;
    }
    throw new PhotonError('engine_failed', `no free subnet of /${networkPrefix} is left for service ${service}`, {
      where: `docker.network_pool ${this.#options.networkPool}`,
      next: "Set a higher docker.network_prefix in the agent's configuration, or a larger docker.network_pool if it has one",
    });
  }

  /**
   * Creates a network, or returns the existing one of that name. Returns undefined if the engine reports that the
   * subnet is in use, as when another agent has just taken it.
   */
  async #create(network: UnitNetwork): Promise<UnitNetwork | undefined> {
    const { clusterId, nodeId } = this.#options;
    const { ipv6, name, service } = network;
    const subnets = [network, ipv6].filter((family) => family !== undefined);
    try {
      const { id } = await this.#docker.createNetwork({
        Name: name,
        CheckDuplicate: true,
        Driver: 'bridge',
        ...(ipv6 && { EnableIPv6: true }),
        IPAM: {
          Driver: 'default',
          Config: subnets.map(({ gateway, subnet }) => ({ Subnet: subnet, Gateway: gateway })),
        },
        Labels: { [labelNames.cluster]: clusterId, [labelNames.node]: nodeId, [labelNames.service]: service },
      });
      // Podman's bridge is not named after the id.
      if (this.#options.isPodman) return await this.#existing(name);
      return { ...network, ...bridgeOf({ Id: id }, await interfaceNames()) };
    } catch (error) {
      if (/overlap|conflicts with network|already in use/i.test(messageOf(error))) return undefined;
      const existing = statusOf(error) === 409 ? await this.#existing(name) : undefined;
      if (existing) return existing;
      // After a flush that no agent has seen. The next attempt then succeeds.
      if (chainMissing.test(messageOf(error))) await restoreDockerChains().catch(() => undefined);
      const failure = engineError(error, `create network ${name}`);
      throw ipv6 && failure.code === 'engine_failed' ? withIpv6Advice(failure) : failure;
    }
  }
}

/** Adds advice to an error about IPv6: the engine's message names a file or a kernel module, but not what to do. */
function withIpv6Advice(failure: PhotonError): PhotonError {
  const advice =
    'Check that the kernel of this node has IPv6 (no ipv6.disable=1 in /proc/cmdline), choose another node with placement, or remove run.ipv6';
  return new PhotonError(failure.code, failure.message, {
    cause: failure.cause,
    next: advice,
    facts: { ...failure.facts, advice },
  });
}
