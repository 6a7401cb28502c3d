// Checks what the cluster adds to the services of a stack, at each deployment. Any deployer of the stack may have written it.
import type { Conversion } from '#compose/convert.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service, Stack } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { isServiceVariable } from '#model/stacks/rules.ts';
import type { WarningEvent } from '#ops/core/stream.ts';
import type { Basis } from './stored-input.ts';

type Overrides = NonNullable<Stack['overrides']>;

/** Checks whether the overrides have a host name or a database that its service lacks so far. */
export function hasUnappliedOverrides({ overrides = {} }: Stack, present: readonly Service[], desired: readonly Service[]): boolean {
  return Object.entries(overrides).some(([name, { databases = [], routes = [] }]) => {
    const service = present.find((one) => one.name === name);
    const isApplied =
      routes.every(({ host }) => service?.routes?.some((one) => one.host === host)) &&
      databases.every((database) => service?.databases?.some((one) => sameJson(one, database)));
    return !isApplied && desired.some((one) => one.name === name);
  });
}

/** Checks whether the overrides give a service a database. A deployer can choose the name of its variable, and the value. */
export function hasAddedDatabase(overrides: Overrides, desired: readonly Service[]): boolean {
  return Object.entries(overrides).some(([name, { databases }]) => databases && desired.some((one) => one.name === name));
}

/** Warns of each of these hosts that lacks the access rules of another route. */
export function* warnOfOpenHosts({ routes = [] }: Service, hosts: readonly string[]): Generator<WarningEvent> {
  const guarded = routes.filter((route) => route.basic_auth ?? route.forward_auth ?? route.allow);
  for (const host of hosts)
    if (guarded[0] && !guarded.some((one) => one.host === host && (one.path ?? '/') === '/'))
      yield {
        type: 'warning',
        message: `${host} is open to every client: it lacks the access rules of ${guarded[0].host}${guarded[0].path ?? ''}`,
      };
}

/**
 * Warns of open hosts, and of what was given to a service that the files lack. Throws `invalid_argument` if a service with a database seems
 * to be renamed, except in a rollback.
 */
export function* remarkOverrides(
  { basis, clusterVariables, overrides }: { basis: Basis; clusterVariables: Record<string, string>; overrides: Overrides },
  { inactive, services: desired }: Conversion,
  present: readonly Service[],
): Generator<WarningEvent> {
  const isIn = (services: readonly Service[], name: string): boolean => services.some((one) => one.name === name);
  const isMissing = (name: string): boolean => !isIn(desired, name) && !inactive.includes(name);
  const added = desired.find(({ name }) => !isIn(present, name));
  for (const [name, { databases = [], routes = [] }] of Object.entries(overrides)) {
    const [service, hosts] = [desired.find((one) => one.name === name), routes.map(({ host }) => host)];
    if (service) yield* warnOfOpenHosts(service, hosts);
    if (!isMissing(name)) continue;
    const [database] = databases;
    const detach = database && `photoncloud-ctl db detach ${name} --env ${database.env}`;
    if (database && added && isIn(present, name) && basis.type !== 'rollback')
      throw new PhotonError(
        'invalid_argument',
        `the files no longer have ${name}, and ${added.name} would start without its database; nothing was written`,
        {
          next: `Keep the name of the service. Or detach the database, and attach it to the new service under the same name: ${detach}`,
        },
      );
    const message = `The files do not have ${name}, so no service gets its ${[...hosts, ...databases.map(({ env }) => env)].join(', ')}`;
    yield { type: 'warning', message: `${message}. To remove that: ${detach ?? `photoncloud-ctl domain remove ${name} ${hosts[0]}`}` };
  }
  for (const name of Object.keys(clusterVariables).filter((one) => isServiceVariable(one) && isMissing(one.replace(/:.*/, ''))))
    yield { type: 'warning', message: `The files do not have the service of the variable ${name}, so none gets it` };
}
