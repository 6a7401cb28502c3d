// Decides what a change of environment variables, domains and databases makes of one service. Pure.
// Guarantees: no message has the value of an environment variable.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { ownField } from '#model/core/json.ts';
import { requestedDatabasesOf, shortNameOf, urlSecretOf } from '#model/databases/requests.ts';
import { streamsOf } from '#model/ingress/routes.ts';
import { declaredPortsOf, protocolAt } from '#model/network/ports.ts';
import { isServiceVariable, serviceVariable } from '#model/stacks/rules.ts';
import { isOfDatabase, jobNameOf } from '#plan/databases/records.ts';

type Route = NonNullable<Service['routes']>[number];

/** What changes. Null removes an entry. */
export interface Changes {
  variables?: Record<string, string | null> | undefined;
  /** By host name. Default of `port`: that of the service's other domains, or its only one. */
  domains?: Record<string, { port?: number | undefined } | null> | undefined;
  /** By the environment variable that gets the URL. */
  databases?: Record<string, { server: string; name?: string | undefined } | null> | undefined;
}

export type AllChanges = { [Field in keyof Changes]-?: NonNullable<Changes[Field]> };

const removedIn = (changes: Readonly<Record<string, unknown>>): string[] =>
  Object.keys(changes).filter((key) => changes[key] === null);
const isRoot = ({ path = '/' }: Route): boolean => path === '/';

/** Returns the jobs of the databases that the changes add. */
export function chosenJobs(service: Service, { databases }: AllChanges): string[] {
  return requestedDatabasesOf(service).flatMap((database) =>
    ownField(databases, database.env) ? jobNameOf(database) : [],
  );
}

/** Returns the error for a change that can't be made. */
export function refusal({ name }: Pick<Service, 'name'>, problem: string, next?: string | Advice): PhotonError {
  return new PhotonError('invalid_argument', `${problem}; nothing was written`, { where: `service/${name}`, next });
}

/** Throws `invalid_argument` if a service can't get the changes. */
export function checkChanges(service: Service, { databases, domains, variables }: AllChanges): void {
  const { name, routes = [], run } = service;
  if (isOfDatabase(service)) throw refusal(service, 'it belongs to a managed database');
  if (!run && Object.keys({ ...variables, ...databases }).length > 0)
    throw refusal(service, 'it has no run, so no environment variables');
  if (!Object.keys(variables).every((key) => isServiceVariable(serviceVariable(name, key))))
    throw refusal(
      service,
      'the name of an environment variable has only letters, digits, underscores, dots and hyphens',
    );
  for (const { env = '', name: secret } of run?.secrets ?? [])
    if (typeof ownField(variables, env) === 'string' && ownField(databases, env) !== null)
      throw refusal(
        service,
        `${env} comes from the secret ${secret}`,
        'Change that secret, or take the database from the service',
      );
  for (const { env, name: present, server } of requestedDatabasesOf(service)) {
    const asked = ownField(databases, env) as AllChanges['databases'][string];
    if (asked && (asked.server !== server || (asked.name ?? shortNameOf(service)) !== present))
      throw refusal(
        service,
        `${env} has the database ${present} on ${server}, which the app would lose`,
        advise`Choose another environment variable, or first detach it: ${commandFor('detachDatabase', { service: name, env })}`,
      );
  }
  for (const [host, domain] of Object.entries(domains)) {
    if (domain && service.kind === 'job') throw refusal(service, 'a job has no domains');
    if (domain && routes.some((route) => route.host === host && isRoot(route)))
      throw refusal(service, `it has the domain ${host} already`);
  }
}

/**
 * Returns the new domains of a service of compose files, with a port if neither its files nor its other domains have
 * one. `listening`: the ports at which its instances listen, if any are known. Throws `invalid_argument` if no port or
 * several come into question, or if the app does not listen at the chosen one.
 */
export function withDomainPorts(
  service: Service,
  listening: readonly number[],
  domains: AllChanges['domains'],
): AllChanges['domains'] {
  const declared = declaredPortsOf(service);
  const hasOtherDomain = service.routes?.some((route) => route.host !== undefined && isRoot(route));
  const hasHttpPort = declared.some((port) => protocolAt(service, port) === 'http');
  const streamPorts = streamsOf(service).map(({ stream }) => stream.port ?? declared[0]);
  const candidates = declared.filter((port) => !streamPorts.includes(port));
  const hasDefault = hasOtherDomain || hasHttpPort || (declared.length > 0 && candidates.length <= 1);

  const entries = Object.entries(domains).map(([host, domain]) => {
    if (!domain || (domain.port === undefined && hasDefault)) return [host, domain];

    const port = domain.port ?? (declared.length === 0 && listening.length === 1 ? listening[0] : undefined);
    const next = 'Name the port of the app that speaks HTTP, with --port';
    const found = listening.length === 0 ? '' : `; it listens at ${listening.join(', ')}`;
    const choice = declared.length === 0 ? `declares none${found}` : `has the ports ${candidates.join(', ')}`;
    if (port === undefined) throw refusal(service, `${host} needs a port, and the service ${choice}`, next);
    if (listening.length > 0 && !listening.includes(port) && !declared.includes(port))
      throw refusal(service, `the app does not listen at port ${port}${found}`, next);
    return [host, { port }];
  });
  return Object.fromEntries(entries);
}

/**
 * Returns the routes and databases of a record, or of its overrides, after the changes. `before` is `service` itself
 * for a record. Empty lists are left out.
 */
export function changedLists(
  service: Service | undefined,
  before: Pick<Service, 'databases' | 'routes'>,
  { databases, domains }: AllChanges,
) {
  const firstRootRoute = service?.routes?.find((route) => route.host !== undefined && isRoot(route));
  const usualRoute = before.routes?.find(({ host }) => host === firstRootRoute?.host);
  const mainPort = service?.ports[service.protocol];
  const lists = {
    routes: [
      ...(before.routes ?? []).filter(({ host = '' }) => ownField(domains, host) !== null),
      ...Object.entries(domains).flatMap(([host, domain]) => {
        const port = domain?.port ?? usualRoute?.port;
        // In a record, a route names only an extra port.
        return domain ? { host, ...(port !== undefined && (before !== service || port !== mainPort) && { port }) } : [];
      }),
    ],
    databases: [
      ...(before.databases ?? []).filter(({ env }) => !Object.hasOwn(databases, env)),
      ...Object.entries(databases).flatMap(([env, database]) =>
        database ? { server: database.server, env, ...(database.name && { name: database.name }) } : [],
      ),
    ],
  };
  return Object.fromEntries(Object.entries(lists).filter(([, list]) => list.length > 0)) as Partial<typeof lists>;
}

/** Returns the first entry that the changes remove, but that is not there. */
export function firstMissing(
  { databases = [], routes = [] }: Pick<Service, 'databases' | 'routes'>,
  names: readonly string[],
  changes: AllChanges,
) {
  const missing = (what: string, removed: Readonly<Record<string, unknown>>, present: readonly unknown[]): string[] =>
    removedIn(removed).flatMap((key) => (present.includes(key) ? [] : `the ${what} ${key}`));
  return [
    ...missing('variable', changes.variables, names),
    ...missing(
      'domain',
      changes.domains,
      routes.map(({ host }) => host),
    ),
    ...missing(
      'database of',
      changes.databases,
      databases.map(({ env }) => env),
    ),
  ][0];
}

/** Returns the record of a service without compose files after the changes. Throws `invalid_argument`. */
export function changedRecord(service: Service, changes: AllChanges): Service {
  const { after = [], databases: _databases, routes: _routes, run, ...others } = service;
  const missing = firstMissing(service, Object.keys(run?.env ?? {}), changes);
  if (missing !== undefined) throw refusal(service, `it does not have ${missing}`);
  const { env, secrets, ...rest } = run ?? {};
  // `planDatabases` adds these again for the databases that stay.
  const changedDatabases = requestedDatabasesOf(service).filter((database) =>
    Object.hasOwn(changes.databases, database.env),
  );
  const keptSecrets =
    secrets?.filter(
      (use) => !changedDatabases.some((request) => request.env === use.env && urlSecretOf(request).name === use.name),
    ) ?? [];
  const keptDependencies = after.filter((job) => !changedDatabases.some((request) => jobNameOf(request) === job));
  const variableEntries = Object.entries({ ...env, ...changes.variables }).filter(
    (entry): entry is [string, string] => entry[1] !== null && !ownField(changes.databases, entry[0]),
  );
  return {
    ...others,
    ...changedLists(service, service, changes),
    ...(keptDependencies.length > 0 && { after: keptDependencies }),
    ...(run && {
      run: {
        ...rest,
        ...(variableEntries.length > 0 && { env: Object.fromEntries(variableEntries) }),
        ...(keptSecrets.length > 0 && { secrets: keptSecrets }),
      },
    }),
  };
}
