// Rules for the name, the networks and the aliases of a service in a stack.
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import type { Refuse } from '#model/core/problem.ts';

export function checkStack({ aliases, name, networks, stack }: Service, refuse: Refuse): void {
  if (networks && stack === undefined) refuse('$.networks', networks, 'stack', 'connect stacks; set stack, or leave them out');
  if (stack !== undefined && !name.startsWith(`${stack}-`))
    refuse('$.name', name, 'stack', `must start with ${stack}-, because the service belongs to the stack ${stack}; found ${name}`);
  if (aliases && stack === undefined)
    refuse('$.aliases', aliases, 'stack', 'are for the services of the same stack; set stack, or leave them out');
}

/** Checks the name of a stack, and throws `invalid_argument` if it is invalid. */
export function checkStackName(name: string): void {
  if (/^[a-z0-9]([a-z0-9-]{0,38}[a-z0-9])?$/.test(name)) return;
  throw new PhotonError('invalid_argument', `${JSON.stringify(name)} is not the name of a stack`, {
    expected: 'up to 40 lower-case letters, digits and hyphens, such as immich',
  });
}
