// Rules for the name, the networks, the aliases and the fixed addresses of a service in a stack.
import { addressKindOf } from '#model/core/address.ts';
import { joinedNetworksOf } from '#model/network/defaults.ts';
import { hasEveryPort } from '#model/network/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import type { Refuse } from '#model/core/problem.ts';

/** Refuses a name, aliases, networks and fixed addresses that do not fit the service's stack. */
export function checkStack(service: Service, refuse: Refuse): void {
  const { aliases, fixed_addresses: fixed = {}, name, networks, stack } = service;
  if (networks && stack === undefined)
    refuse('$.networks', networks, 'stack', 'connect stacks; set stack, or leave them out');
  if (stack !== undefined && !name.startsWith(`${stack}-`))
    refuse(
      '$.name',
      name,
      'stack',
      `must start with ${stack}-, because the service belongs to the stack ${stack}; found ${name}`,
    );
  if (aliases && stack === undefined)
    refuse('$.aliases', aliases, 'stack', 'are for the services of the same stack; set stack, or leave them out');
  for (const [network, address] of Object.entries(fixed)) {
    const refuseAddress = (why: string): void => refuse(`$.fixed_addresses.${network}`, address, 'network', why);
    if (!joinedNetworksOf(service).includes(network))
      refuseAddress('needs a service of a stack that joins this network');
    else if (addressKindOf(address) !== 'unicast')
      refuseAddress('must be an address that a container can have, such as 172.23.0.8');
    else if (!hasEveryPort({ ...service, kind: 'service' }))
      refuseAddress('needs a container with a sidecar and a network of its own, and no subsets');
  }
}

/** Checks the name of a stack, and throws `invalid_argument` if it is invalid. */
export function checkStackName(name: string): void {
  if (/^[a-z0-9]([a-z0-9-]{0,38}[a-z0-9])?$/.test(name)) return;
  throw new PhotonError('invalid_argument', `${JSON.stringify(name)} is not the name of a stack`, {
    expected: 'up to 40 lower-case letters, digits and hyphens, such as immich',
  });
}

/**
 * Returns the name under which the cluster keeps an environment variable of one service. No compose file can have that
 * name.
 */
export const serviceVariable = (service: string, name: string): string => `${service}:${name}`;

/** Checks whether a name is one of `serviceVariable`. */
export const isServiceVariable = (name: string): boolean => /^[a-z0-9-]{1,63}:[A-Za-z_][\w.-]{0,191}$/.test(name);

/** Checks whether a stack can have a variable of this name. With a dot or a hyphen, `${NAME}` can't name it. */
export const isVariableName = (name: string): boolean => /^[A-Za-z_][\w.-]{0,255}$/.test(name);
