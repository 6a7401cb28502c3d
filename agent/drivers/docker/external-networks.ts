// Lists the networks of other programs, and attaches containers to them before each start.
// Guarantees: attaches to no network of a cluster, and to none that Docker has built in. The bridge of its service
// stays a container's default route, and so the way of its published ports and of its calls to services. Creates and
// removes no network.
import type Docker from 'dockerode';
import { PhotonError } from '#model/core/errors.ts';
import { builtInNetworks } from '#model/network/defaults.ts';
import { failedTo } from '#agent/drivers/docker/api/errors.ts';
import type { Ceiling } from '#agent/grants/host-paths.ts';
import { beyondCeiling } from '#plan/grants/node-policy.ts';
import type { ExternalNetwork } from '#plan/stacks/external-networks.ts';
import { type Attached, attachedOf, labelsOf } from './container-spec.ts';
import { placeInCompose } from './foreign-data.ts';

type Network = Docker.NetworkInspectInfo;

function refusal(problem: string, next: string): PhotonError {
  return new PhotonError('process_failed', problem, { next });
}

export class ExternalNetworks {
  readonly #docker: Docker;
  readonly #options: { ceiling?: Ceiling; isPodman?: boolean | undefined };

  constructor(docker: Docker, options: { ceiling?: Ceiling; isPodman?: boolean | undefined }) {
    this.#docker = docker;
    this.#options = options;
  }

  /**
   * Lists the Docker networks of other programs that the node's policy allows services to join, each with the foreign
   * containers on it. Podman has none. Throws engine_*.
   */
  async list(): Promise<ExternalNetwork[]> {
    const { ceiling, isPodman } = this.#options;
    if (isPodman) return [];
    const [networks, all] = await Promise.all([
      this.#all(),
      this.#docker.listContainers({ all: true }).catch(failedTo('list the containers')),
    ]);
    // A stopped container that belongs to no service is a leftover of `docker run`.
    const foreign = all.filter(
      (container) =>
        labelsOf(container.Labels).cluster === '' &&
        (container.State === 'running' || placeInCompose(container).service !== ''),
    );
    return networks
      .filter(
        (network) =>
          isAttachable(network) &&
          beyondCeiling(ceiling ?? ['docker_network'], [`docker_network:${network.Name}`]) === undefined,
      )
      .map(({ EnableIPv6, Internal, Name }) => ({
        name: Name,
        has_ipv6: EnableIPv6,
        is_internal: Internal,
        containers: foreign
          .filter(({ NetworkSettings }) => Object.hasOwn(NetworkSettings?.Networks ?? {}, Name))
          .map(placeInCompose)
          .map(({ container, project, service }) => ({ container, project, service })),
      }));
  }

  /**
   * Attaches a stopped container to its networks, also to one that was created again since its last start. Throws
   * `process_failed` if a network can't be used, and engine_*.
   */
  async attach(container: Docker.ContainerInspectInfo): Promise<void> {
    const desired = attachedOf(container.Config.Labels);
    if (desired.length === 0) return;
    if (this.#options.isPodman)
      throw refusal(
        'Podman attaches no container to an external network',
        'Choose a node with Docker, or remove run.external_networks',
      );
    const networks = await this.#all();
    const serviceNetwork = networks.find(({ Name }) => Name === container.HostConfig.NetworkMode);
    for (const attached of desired) {
      // Docker would also take a name for the start of another network's id.
      const network = checkNetwork(
        attached.name,
        networks.find(({ Name }) => Name === attached.name),
      );
      if (serviceNetwork) checkDefaultRoute(serviceNetwork, network);
      await this.#checkAddress(network, attached);
      await this.#connect(container, network, attached);
    }
  }

  #all(): Promise<Network[]> {
    return this.#docker.listNetworks().catch(failedTo('list the networks'));
  }

  /** Throws if another container has the address. Docker's own error would not say on which of the networks. */
  async #checkAddress({ Id: id }: Network, { address, name }: Attached): Promise<void> {
    if (address === undefined) return;
    const { Containers: running = {} } = await this.#docker
      .getNetwork(id)
      .inspect()
      .catch(failedTo(`inspect network ${name}`));
    const holder = Object.values(running).find(({ IPv4Address: cidr }) => cidr.startsWith(`${address}/`))?.Name;
    if (holder !== undefined)
      throw refusal(
        `the container ${holder} has the address ${address} on the network ${name}`,
        'Stop it, or choose another ipv4_address',
      );
  }

  /** Attaches a container to an external network, in place of an earlier network of the same name. */
  async #connect(
    container: Docker.ContainerInspectInfo,
    { Id: id }: Network,
    { address, aliases, name }: Attached,
  ): Promise<void> {
    const endpoint = container.NetworkSettings.Networks[name];
    if (endpoint?.NetworkID === id) return;
    const failed = failedTo(`attach container ${container.Id.slice(0, 12)} to network ${name}`);
    if (endpoint)
      await this.#docker.getNetwork(name).disconnect({ Container: container.Id, Force: true }).catch(failed);
    const config = { Aliases: aliases, ...(address !== undefined && { IPAMConfig: { IPv4Address: address } }) };
    await this.#docker.getNetwork(id).connect({ Container: container.Id, EndpointConfig: config }).catch(failed);
  }
}

function isAttachable({ Labels: labels, Name: name }: Network): boolean {
  return !builtInNetworks.includes(name) && labelsOf(labels).cluster === '';
}

/** Returns the network with this name. Throws if it is missing, or not that of another program. */
function checkNetwork(name: string, network: Network | undefined): Network {
  if (!network)
    throw refusal(
      `Docker on this node has no network ${name}`,
      `Start the project that creates it, or run docker network create ${name}. To run without it, deploy the stack again`,
    );
  if (isAttachable(network)) return network;
  throw refusal(
    `the network ${name} belongs to Docker itself, or to a cluster`,
    'Remove it from run.external_networks',
  );
}

/**
 * Throws if the network would get the default route. Docker prefers one with IPv6, even against `GwPriority`, and then
 * the first name.
 */
function checkDefaultRoute(
  serviceNetwork: Network,
  { EnableIPv6: hasIpv6, Internal: isInternal, Name: name }: Network,
): void {
  const keepsRoute = serviceNetwork.EnableIPv6 === hasIpv6 ? serviceNetwork.Name < name : serviceNetwork.EnableIPv6;
  if (isInternal || keepsRoute) return;

  const rename = serviceNetwork.Name.startsWith('0')
    ? 'Give the network a name that begins with a letter'
    : 'Run stack stop, and then stack start';
  const remedy = hasIpv6 && !serviceNetwork.EnableIPv6 ? 'Deploy the stack again, or set run.ipv6' : rename;
  throw refusal(`the network ${name} would take the default route, and calls to services would fail`, remedy);
}
