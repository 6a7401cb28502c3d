// Checks what the cluster adds to the services of a stack, at each deployment. Any deployer of the stack may have written it.
import type { Conversion } from '#compose/convert.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service, ServiceOverrides, Stack } from '#model/core/generated.ts';
import { ownField } from '#model/core/json.ts';
import { requestedDatabasesOf } from '#model/databases/requests.ts';
import { isServiceVariable } from '#model/stacks/rules.ts';
import type { WarningEvent } from '#ops/core/stream.ts';
import type { Change } from '#ops/write/change.ts';
import { jobNameOf } from '#plan/databases/records.ts';
import { hostAccessOf } from '#plan/grants/host-access.ts';
import { isService } from './claim.ts';
import type { Basis } from './stored-input.ts';

type Overrides = NonNullable<Stack['overrides']>;

const overridesOf = (overrides: Overrides, { name }: Service) => (ownField(overrides, name) ?? {}) as ServiceOverrides;

/** Returns what the overrides add to these changes: the jobs that create their databases, and services with only their routes. */
export function addedByOverrides(overrides: Overrides, changes: readonly Change[]): Change[] {
  const services = changes.filter(isService).map((change) => ({ change, service: change.record as Service }));
  const jobs = services.flatMap(({ service }) =>
    requestedDatabasesOf({ ...service, databases: overridesOf(overrides, service).databases ?? [] }).map(jobNameOf),
  );
  return services.flatMap(({ change, service }) => {
    const { name, routes: all = [] } = service;
    if (jobs.includes(name)) return change.verdict === 'create' ? change : [];
    const routes = all.filter(({ host }) => overridesOf(overrides, service).routes?.some((one) => one.host === host));
    return routes.length > 0 ? { ...change, record: { name, stack: service.stack, routes } as Service } : [];
  });
}

/** Checks whether the overrides give a database to a service with host access. A deployer can choose its variable, and the value. */
export function hasAddedDatabase(overrides: Overrides, desired: readonly Service[]): boolean {
  return desired.some((one) => overridesOf(overrides, one).databases && hostAccessOf(one.run ?? {}).length > 0);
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
