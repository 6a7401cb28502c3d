// Checks what the cluster adds to the services of a stack. Any deployer of the stack may have written it. Pure.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service, ServiceOverrides, Stack } from '#model/core/generated.ts';
import { ownField } from '#model/core/json.ts';
import { requestedDatabasesOf } from '#model/databases/requests.ts';
import { declaredPortsOf } from '#model/network/ports.ts';
import { isServiceVariable } from '#model/stacks/rules.ts';
import { jobNameOf } from '#plan/databases/records.ts';
import { hostAccessOf } from '#plan/grants/host-access.ts';

export type Overrides = NonNullable<Stack['overrides']>;

/** Returns what the cluster adds to one service. */
export const overridesOf = (overrides: Overrides | undefined, service: string) =>
  (ownField(overrides ?? {}, service) ?? {}) as ServiceOverrides;

/** Returns the overrides with others for one service, and without empty entries. */
export function overridesWith(
  overrides: Overrides | undefined,
  service: string,
  { databases = [], routes = [] }: ServiceOverrides,
): Overrides {
  const own = { ...(routes.length > 0 && { routes }), ...(databases.length > 0 && { databases }) };
  return Object.fromEntries(
    Object.entries({ ...overrides, [service]: own }).filter(([, overrides]) => Object.keys(overrides).length > 0),
  );
}

/**
 * Returns by name what the overrides add to these services: the new jobs of their databases, and services with only
 * their routes.
 */
export function addedByOverrides(
  overrides: Overrides,
  services: readonly Service[],
  isNew: (name: string) => boolean,
): Map<string, Service> {
  const jobs = services.flatMap((service) =>
    requestedDatabasesOf({ ...service, databases: overridesOf(overrides, service.name).databases ?? [] }).map(
      jobNameOf,
    ),
  );
  const added = services.flatMap((service) => {
    const { name, routes: all = [] } = service;
    if (jobs.includes(name)) return isNew(name) ? service : [];
    const routes = all.filter(({ host }) => overridesOf(overrides, name).routes?.some((route) => route.host === host));
    return routes.length > 0 ? ({ name, stack: service.stack, routes } as Service) : [];
  });
  return new Map(added.map((service) => [service.name, service]));
}

/**
 * Checks whether the overrides give a database to a service with host access. A deployer can choose its variable, and
 * the value.
 */
export function hasAddedDatabase(overrides: Overrides, desired: readonly Service[]): boolean {
  return desired.some(
    (service) => overridesOf(overrides, service.name).databases && hostAccessOf(service.run ?? {}).length > 0,
  );
}

/**
 * Checks whether the overrides give a service with host access a route to a port that is not open in its stored record.
 * A deployer can choose that port.
 */
export function hasAddedPort(overrides: Overrides, desired: readonly Service[], stored: readonly Service[]): boolean {
  return desired.some(({ name, run = {} }) => {
    const before = stored.find((service) => service.name === name);
    const open = before ? [...declaredPortsOf(before), ...(before.routes ?? []).map(({ port }) => port)] : [];
    const { routes = [] } = overridesOf(overrides, name);
    return hostAccessOf(run).length > 0 && routes.some(({ port }) => port !== undefined && !open.includes(port));
  });
}

/** Returns a warning for each of these hosts that lacks the access rules of another route. */
export function openHostWarnings({ routes = [] }: Service, hosts: readonly string[]): string[] {
  const protectedRoutes = routes.filter((route) => route.basic_auth ?? route.forward_auth ?? route.allow);
  const [first] = protectedRoutes;
  const openHosts = hosts.filter(
    (host) => first && !protectedRoutes.some((route) => route.host === host && (route.path ?? '/') === '/'),
  );
  return openHosts.map(
    (host) => `${host} is open to every client: it lacks the access rules of ${first?.host}${first?.path ?? ''}`,
  );
}

/** Returns `openHostWarnings` for the hosts that the overrides add to these services. */
export function openOverrideWarnings(overrides: Overrides, services: readonly Service[]): string[] {
  return services.flatMap((service) => {
    const added = overridesOf(overrides, service.name).routes?.map(({ host }) => host) ?? [];
    // A clone has other host names in place of the original's.
    const served = added.filter((host) => service.routes?.some((route) => route.host === host));
    return openHostWarnings(service, served);
  });
}

/** The services of a stack before a deployment, and those of its files. */
interface Services {
  present: readonly Service[];
  desired: readonly Service[];
  inactive: readonly string[];
}

/**
 * Returns warnings of what was given to a service that the files lack. `variables`: the names of those of the cluster.
 * Throws `invalid_argument` if a service with a database seems to be renamed, except in a rollback.
 */
export function overrideWarnings(
  { isRollback, overrides, variables }: { isRollback: boolean; overrides: Overrides; variables: readonly string[] },
  { desired, inactive, present }: Services,
): (string | Advice)[] {
  const isIn = (services: readonly Service[], name: string): boolean =>
    services.some((service) => service.name === name);
  const isMissing = (name: string): boolean => !isIn(desired, name) && !inactive.includes(name);
  const added = desired.find(({ name }) => !isIn(present, name));
  const overrideMessages = Object.entries(overrides).flatMap(([name, { databases = [], routes = [] }]) => {
    if (!isMissing(name)) return [];
    const hosts = routes.map(({ host }) => host);
    const [database] = databases;
    const detach = database && commandFor('detachDatabase', { service: name, env: database.env });
    if (database && added && isIn(present, name) && !isRollback)
      throw new PhotonError(
        'invalid_argument',
        `the files no longer have ${name}, and ${added.name} would start without its database; nothing was written`,
        {
          next: advise`Keep the name of the service. Or detach the database, and attach it to the new service under the same name: ${detach}`,
        },
      );
    const message = `The files do not have ${name}, so no service gets its ${[...hosts, ...databases.map(({ env }) => env)].join(', ')}`;
    return advise`${message}. To remove that: ${detach ?? commandFor('removeDomain', { service: name, host: hosts[0] ?? 'HOST' })}`;
  });
  const unused = variables.filter((variable) => isServiceVariable(variable) && isMissing(variable.replace(/:.*/, '')));
  return [
    ...overrideMessages,
    ...unused.map((name) => `The files do not have the service of the environment variable ${name}, so none gets it`),
  ];
}
