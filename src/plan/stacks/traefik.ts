// Decides whether a Traefik can reach a service that has labels for it. Pure.
// Guarantees: in doubt, a container counts as a Traefik, so that no warning is false.
import { machineUseOf } from '#model/apps/machine-use.ts';
import type { Service } from '#model/core/generated.ts';
import { joinedNetworksOf } from '#model/network/defaults.ts';
import { referenceOf } from '#plan/images/reference.ts';

/** A container of the cluster, or of another program. */
interface Program {
  image: string;
  /** Of the container, its service, or the program in its image. */
  names: readonly string[];
  /** Its command with the arguments. */
  words: readonly string[];
  hasSocket: boolean;
}

/** Docker's name for the host network, from which a Traefik reaches every container. */
export const hostNetwork = 'host';

/** Checks whether a container is a Traefik. Images such as `traefik/whoami` and `traefik-forward-auth` are none. */
export function isTraefik({ hasSocket, image, names, words }: Program): boolean {
  const all = [referenceOf(image).name, ...names, words[0] ?? ''];
  const isNamed = all.some(
    (name) => /(^|[/_-])traefik([_-]?v?\d+)?$/i.test(name) || (hasSocket && /traefik/i.test(name)),
  );
  return isNamed || words.some((word) => /--providers\.(docker|swarm)/i.test(word));
}

/** Returns the networks of a service; if it shares the network of another service, those of that one. */
function networksOf(service: Service, all: readonly Service[]): readonly string[] {
  const { join, network } = service.run ?? {};
  const others = all.filter((candidate) => candidate !== service);
  const target = join?.network ? others.find(({ name }) => name === join.service) : undefined;
  if (target) return networksOf(target, others);
  return network === 'host' ? [hostNetwork] : joinedNetworksOf(service);
}

/** Returns the networks of the services that are a Traefik. */
export function traefikNetworksOf(services: readonly Service[]): string[] {
  return services.flatMap((service) => {
    const { args = [], command = [], image = '', volumes = [] } = service.run ?? {};
    const hasSocket = machineUseOf({ volumes }) !== undefined;
    return isTraefik({ image, names: [service.name], words: [...command, ...args], hasSocket })
      ? networksOf(service, services)
      : [];
  });
}

/** Checks whether a Traefik of the cluster on one of these networks reaches a service. */
export function mayReach(networks: readonly string[], service: Service, all: readonly Service[]): boolean {
  const own = networksOf(service, all);
  return (
    networks.length > 0 && ([...networks, ...own].includes(hostNetwork) || own.some((name) => networks.includes(name)))
  );
}

/**
 * Checks whether another program's Traefik reaches a service, which needs a network of Docker. `isPartial`: a node has
 * not responded.
 */
export function mayReachFromOutside(
  networks: readonly string[],
  isPartial: boolean,
  service: Service,
  all: readonly Service[],
): boolean {
  const attached = all.flatMap(
    ({ name, run }) => ([service.name, service.run?.join?.service].includes(name) && run?.external_networks) || [],
  );
  const shared = networks.filter((network) => network === hostNetwork || attached.some(({ name }) => name === network));
  if (networksOf(service, all).includes(hostNetwork)) return isPartial || networks.length > 0;
  return shared.length > 0 || (isPartial && attached.length > 0);
}
