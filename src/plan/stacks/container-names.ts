// Decides which services of a deployment get their `container_name` in Docker. The others keep it as an alias. Pure.
import type { Service } from '#model/core/generated.ts';
import { claimsContainerName } from '#plan/grants/container-names.ts';
import { mayRun, type PlaceFacts } from './paths.ts';

/** Returns the service without a name that it may not have, and a warning that says why. `others`: the services outside of the stack. */
export function withAllowedName(service: Service, facts: PlaceFacts, others: readonly Service[]): { service: Service; warning?: string } {
  const { container_name: name, ...run } = service.run ?? {};
  const stored = facts.present.find((one) => one.name === service.name);
  if (!claimsContainerName(stored, service)) return { service };
  const meets = (other: Service): boolean => facts.nodes.some((node) => mayRun(service, node, facts) && mayRun(other, node, facts));
  const rival = others.find((other) => other.run?.container_name === name && meets(other));
  if (facts.mayGrant && !rival) return { service };
  const why = facts.mayGrant ? `${rival?.name} has that name` : 'only an operator gives a name, or changes its placement';
  return { service: { ...service, run }, warning: `service/${service.name}: its container is not named ${name} in Docker, because ${why}` };
}
