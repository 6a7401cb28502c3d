// Decides which services of a deployment get their `container_name` in Docker. The others keep it as an alias. Pure.
import type { Service } from '#model/core/generated.ts';
import { claimsContainerName } from '#plan/grants/container-names.ts';
import { mayRun, type PlaceFacts } from './paths.ts';

/**
 * Who may have a name already: the services that the deployment leaves as they are, and the containers of Docker
 * Compose, by name.
 */
interface Holders {
  services: readonly Service[];
  containers: readonly string[];
}

/**
 * Removes a newly claimed `container_name` from a service, with a warning, if the user is no operator or another
 * container may have that name. Otherwise it returns the service unchanged.
 */
export function withAllowedName(
  service: Service,
  facts: PlaceFacts,
  holders: Holders,
): { service: Service; warning?: string } {
  const { container_name: name = '', ...run } = service.run ?? {};
  const stored = facts.present.find((candidate) => candidate.name === service.name);
  if (!claimsContainerName(stored, service)) return { service };
  const mayShareNode = (other: Service): boolean =>
    facts.nodes.some((node) => mayRun(service, node, facts) && mayRun(other, node, facts));
  const rival = holders.services.find((other) => other.run?.container_name === name && mayShareNode(other));
  const why = [
    !facts.mayGrant && 'only an operator gives a name, or changes its placement',
    rival && `${rival.name} has that name`,
    holders.containers.includes(name) &&
      'a container of Docker Compose has that name. Rename or remove that, and deploy again',
  ].find(Boolean);
  if (!why) return { service };
  return {
    service: { ...service, run },
    warning: `service/${service.name}: its container is not named ${name} in Docker, because ${why}`,
  };
}
