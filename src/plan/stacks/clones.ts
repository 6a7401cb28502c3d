// Confines the services of a clone, which has the data and the secrets of another stack (ADR 69). Pure.
// Guarantees: whatever its compose files say, a confined service shares no volume, network, host name, port or database
// server with another stack, and starts nothing on a schedule. What cannot be made harmless is refused.
import { shortened } from '#model/apps/unit-names.ts';
import type { Run, Service, Stack } from '#model/core/generated.ts';
import { withoutUndefined } from '#model/core/json.ts';
import { defaultHostOf } from '#model/ingress/base-domain.ts';
import { requestedDatabasesOf, sqlNameOf } from '#model/databases/requests.ts';
import { defaultIn } from '#model/stacks/defaults.ts';
import { nameInStack } from '#model/stacks/names.ts';
import { isServiceVariable } from '#model/stacks/rules.ts';
import { dataOf } from '#plan/backups/slot-data.ts';
import type { Part } from '#plan/backups/stack-backups.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { isOfDatabase, maxServerNameLength } from '#plan/databases/records.ts';
import { hostAccessOf } from '#plan/grants/host-access.ts';
import { type Overrides, overridesOf } from './overrides.ts';

type Route = NonNullable<Service['routes']>[number];

/** The secrets of a clone with the account for its routes, and with the password of that account. */
export const cloneLogin = { user: 'clone', accounts: 'clone-login', password: 'clone-password' } as const;

const maxLabelLength = 63;

/** What the cluster has. `ownServers`: the names of the database servers in the clone's stack. */
interface CloneFacts {
  baseDomain: string | undefined;
  ownServers: readonly string[];
}

/** The result of `confineClone`. */
export interface Confined {
  services: Service[];
  /** By the name of each database server that the clone lacks: the server that it replaces. */
  servers: Map<string, string>;
  /** A sentence for each thing that a clone cannot have. */
  refusals: string[];
}

/** Returns the services of a clone's compose files as the clone may run them. */
export function confineClone(record: Stack, services: readonly Service[], facts: CloneFacts): Confined {
  const names = services.map(({ name }) => name);
  const hosts = hostsOf(record, services, facts.baseDomain);
  const serverFor = (server: string): string =>
    facts.ownServers.includes(server) ? server : serverNameOf(record, server);

  const confined = services.map((service) => {
    const { after, after_started: afterStarted, databases, routes = [] } = service;
    const ownRoutes = routes.flatMap((route) => confineRoute(route, hosts, names) ?? []);
    return withoutUndefined<Service>({
      ...confineService(record, service),
      after: after?.filter((name) => names.includes(name)),
      after_started: afterStarted?.filter((name) => names.includes(name)),
      databases: databases?.map((database) => ({ ...database, server: serverFor(database.server) })),
      routes: ownRoutes.length > 0 ? ownRoutes : undefined,
    });
  });

  const requested = services.flatMap(({ databases = [] }) => databases.map(({ server }) => server));
  const missing = requested.filter((server) => !facts.ownServers.includes(serverFor(server)));
  const servers = new Map(missing.map((server) => [serverFor(server), server]));
  const clashes = names.filter((name) => servers.has(name));
  const refusals = [
    ...confined.flatMap((service) => refusalsOf(service, names)),
    ...clashes.map((name) => `${name} has the name that its own database server needs`),
  ];
  return { services: confined, servers, refusals };
}

/** Returns a service with its own volumes and networks, and without what acts by itself or leads to its machine. */
export function confineService(record: Stack, service: Service): Service {
  const { stack } = record;
  const { extra_ports: extraPorts, fixed_addresses: addresses, networks, run = {}, schedule, update } = service;
  const renamedAddresses = Object.entries(addresses ?? {}).map(([network, ip]) => [ownName(stack, network), ip]);

  return withoutUndefined<Service>({
    ...service,
    run: confineRun(record, run),
    networks: networks?.map((network) => ownName(stack, network)),
    fixed_addresses: addresses && Object.fromEntries(renamedAddresses),
    extra_ports: extraPorts?.map(({ host_port: _fixed, ...port }) => port),
    schedule: schedule && { ...schedule, paused: true },
    update: update && withoutUndefined({ ...update, follow: undefined }),
    recover: undefined,
  });
}

function confineRun({ clone, stack }: Stack, run: Run): Run {
  const { image_volumes: prefix, join, network, volumes } = run;
  const hasBridge = network === undefined && !join?.network;
  const ownVolumes = volumes?.map((volume) =>
    volume.external || volume.source.startsWith('/') ? volume : { ...volume, source: ownName(stack, volume.source) },
  );

  return withoutUndefined<Run>({
    ...run,
    volumes: ownVolumes,
    image_volumes: prefix && ownName(stack, prefix),
    isolated: hasBridge || undefined,
    internal: (hasBridge && !clone?.allows_internet) || run.internal,
    publish: undefined,
    host_port: undefined,
    container_name: undefined,
    // A Traefik on the machine would send it the requests for the original.
    labels: undefined,
  });
}

/** Returns a name for a volume or a network that only this stack uses. */
function ownName(stack: string, name: string): string {
  return name.startsWith(`${stack}_`) ? name : `${stack}_of_${name}`;
}

/** Returns the name of the server that a clone has in place of this one. */
function serverNameOf({ clone, stack }: Stack, server: string): string {
  const prefix = `${clone?.of}-`;
  const short = server.startsWith(prefix) ? server.slice(prefix.length) : server;
  return `${stack}-${shortened(short, Math.max(18, maxServerNameLength - stack.length - 1))}`;
}

/** Lists what a confined service still has that would reach beyond its clone. `names`: of the clone's services. */
function refusalsOf({ name, run = {}, upstreams = [] }: Service, names: readonly string[]): string[] {
  const shared = (run.volumes ?? []).filter(({ external, local }) => external || local === false);
  const access = hostAccessOf({ ...run, volumes: run.volumes?.filter((volume) => !shared.includes(volume)) ?? [] });
  const joined = run.join && !names.includes(run.join.service) ? [run.join.service] : [];
  return [
    ...shared.map(({ source }) => `${name} has the external or network volume ${source}`),
    ...access.map((needed) => `${name} needs the host access ${needed}`),
    ...joined.map((other) => `${name} joins ${other}`),
    ...(upstreams.length > 0 ? [`${name} has upstreams, which are ports of its machine`] : []),
  ];
}

/**
 * Returns the clone's host name for each one of its routes. The shortest gets the name of the clone, and the others
 * that name with their first label. Only those that a user has added to the clone itself stay.
 */
function hostsOf(record: Stack, services: readonly Service[], baseDomain: string | undefined): Map<string, string> {
  const { clone, overrides, stack } = record;
  const added = services
    .flatMap(({ name }) => overridesOf(overrides, name).routes ?? [])
    .flatMap(({ host }) => (clone?.replaced_hosts?.includes(host) ? [] : host));
  const all = services.flatMap(({ routes = [] }) =>
    routes.flatMap(({ host, redirect }) => (redirect ? [] : (host ?? []))),
  );
  const originals = [...new Set(all)].filter((host) => !added.includes(host));

  const hosts = new Map(added.map((host) => [host, host]));
  for (const [index, host] of originals.sort((a, b) => a.length - b.length || (a < b ? -1 : 1)).entries()) {
    const [label = ''] = host.replace('*', 'any').split('.');
    const nameFor = (suffix: string): string => {
      const first = shortened(`${stack}${suffix}`, maxLabelLength);
      return defaultHostOf(first, baseDomain) ?? `${first}.${parentOf(host)}`;
    };
    const isSubdomain = parentOf(host) !== host;
    const preferred = nameFor((baseDomain === undefined ? isSubdomain : index > 0) ? `-${label}` : '');
    const isTaken = hosts.values().some((taken) => taken === preferred) || originals.includes(preferred);
    hosts.set(host, isTaken ? nameFor(`-${label}-${index}`) : preferred);
  }
  return hosts;
}

/** Returns the domain in which a clone gets a name if the cluster has no base domain. */
function parentOf(host: string): string {
  const [, ...rest] = host.split('.');
  return rest.length > 1 || rest[0] === 'local' ? rest.join('.') : host;
}

/** Returns a route at the clone's host name, behind its login; undefined for a redirect, and for TCP and UDP. */
function confineRoute(route: Route, hosts: ReadonlyMap<string, string>, names: readonly string[]): Route | undefined {
  const { forward_auth: forwardAuth, redirect, request_headers: headers = {}, tls } = route;
  const host = hosts.get(route.host ?? '');
  if (host === undefined || redirect) return undefined;

  // An app with accounts of its own would refuse the clone's login as a wrong password.
  const setsLogin = Object.keys(headers).some((name) => name.toLowerCase() === 'authorization');
  return withoutUndefined<Route>({
    ...route,
    host,
    basic_auth: cloneLogin.accounts,
    request_headers: setsLogin ? headers : { ...headers, Authorization: '' },
    forward_auth: forwardAuth && names.includes(forwardAuth.service) ? forwardAuth : undefined,
    tls: tls === 'off' || tls === 'internal' ? tls : undefined,
    tls_secret: undefined,
  });
}

/** Two stacks with the same compose files. `names`: by service of the first, that of the second, if they are known. */
interface Renaming {
  from: string;
  to: string;
  names?: ReadonlyMap<string, string>;
}

/**
 * Returns the names that a service may have in another stack, the usual one first. A record does not repeat the name of
 * its stack, so the compose service `immich-server` is `immich-server` in one stack and `test-immich-server` in another.
 */
export function cloneNamesOf(service: string, { from, to }: Renaming): string[] {
  const short = service.slice(from.length + 1);
  return [nameInStack(to, short), nameInStack(to, service), ...(short.startsWith(`${to}-`) ? [short] : [])];
}

/**
 * Returns the overrides and the variables of a stack for the services of its clone. A clone inherits nothing, so the
 * defaults of the cluster among the variables become its own.
 */
export function renamedSettings(
  renaming: Renaming,
  { overrides, variables }: { overrides: Overrides; variables: Record<string, string> },
): { overrides: Overrides; variables: Record<string, string> } {
  const rename = (service: string): string => renaming.names?.get(service) ?? cloneNamesOf(service, renaming)[0] ?? '';
  const { inherited = [], own = [] } = Object.groupBy(Object.entries(variables), ([name]) =>
    defaultIn(name) === undefined ? 'own' : 'inherited',
  );
  const renamedVariables = [
    ...inherited.map(([name, value]) => [defaultIn(name), value]),
    ...own.map(([name, value]) => [isServiceVariable(name) ? name.replace(/^[^:]+/, rename) : name, value]),
  ];
  return {
    overrides: Object.fromEntries(Object.entries(overrides).map(([service, added]) => [rename(service), added])),
    variables: Object.fromEntries(renamedVariables),
  };
}

/**
 * Names the volumes and the databases of a stack that are in none of these parts of a backup. It leaves out the databases
 * on a server that the user's role hides.
 */
export function unclonedData(tables: ClusterTables, stack: string, parts: readonly Part[]): string[] {
  const services = [...tables.services.values()].flatMap(({ record }) =>
    record.stack === stack && !isOfDatabase(record) ? record : [],
  );
  const volumes = services
    .flatMap((service) => [...dataOf(service, tables), ...readOnlyVolumesOf(service)])
    .filter((volume) => !parts.some(({ sources }) => sources.includes(volume)));
  const databases = services
    .flatMap(requestedDatabasesOf)
    .filter(({ server }) => tables.services.has(server))
    .filter(({ name, server }) => !parts.some((part) => part.service === server && part.databases?.includes(name)));
  return [...new Set([...volumes, ...databases.map((database) => `the database ${sqlNameOf(database)}`)])];
}

/** Returns the named volumes that a service only reads, except those that a deployment fills. */
function readOnlyVolumesOf({ run }: Service): string[] {
  const readOnly = (run?.volumes ?? []).filter(({ origin, read_only: isReadOnly }) => isReadOnly && !origin);
  return readOnly.map(({ source }) => source).filter((source) => !source.startsWith('/'));
}
