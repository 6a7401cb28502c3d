// Finds the services of stacks by the names that their compose files give them. Pure.
import type { Service } from '#model/core/generated.ts';
import { isNamedAfter } from '#model/stacks/names.ts';

/**
 * Returns the services that a name means: the one with this name, else those of every stack that has it: `shop-my-db`
 * for `my_db`.
 */
export function servicesNamed<S extends Pick<Service, 'name' | 'stack'>>(
  services: readonly S[],
  requested: string,
): S[] {
  const exact = services.filter(({ name }) => name === requested);
  return exact.length > 0
    ? exact
    : services.filter(({ name, stack }) => stack !== undefined && isNamedAfter(name, stack, requested));
}
