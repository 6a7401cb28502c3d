// The ports that a compose file declares for a service. In a stack, its name also leads to all others.
import { hasEveryPort } from '#model/network/ports.ts';
import type { ExtraPort, Service } from '#model/core/generated.ts';
import { isHttpRoute, streamsOf } from '#model/ingress/routes.ts';
import { routesFile } from '#model/stacks/added-files.ts';
import { fieldsOf, itemsOf, textOf } from './file/part.ts';
import { publishedPorts } from './publish.ts';
import type { Scope } from './scope.ts';

/** The extra ports that a service can have, and its main one. */
const maxPorts = 33;

/**
 * Lists the ports of `80` or `80-89`; empty without a number. A range that is too long is cut one port past the limit.
 */
function portsInRange(text: string): number[] {
  const [first = Number.NaN, last = first] = text.split('-').map((part) => Number.parseInt(part));
  return Array.from({ length: Math.min(maxPorts + 1, last - first + 1) || 0 }, (_, at) => first + at);
}

/** Checks whether a service can have ports: it is no job, and has a network that is not that of another service. */
export function takesCalls({ kind, run }: Service): boolean {
  return kind !== 'job' && run?.network !== 'none' && !run?.join?.network;
}

/**
 * Adds the ports of `ports`, `expose` and HTTP routes; the first is the main one. A route makes its port one for HTTP.
 */
export function withPorts(record: Service, scope: Scope): Service {
  const tcp = publishedPorts(scope.keys).filter(({ protocol }) => protocol === 'tcp');
  const exposed = itemsOf(scope.keys.get('expose')).map(textOf);
  const routes = (record.routes ?? []).filter(isHttpRoute);
  const portsOfKeys = [
    ...tcp.map(({ target }) => target),
    ...exposed.filter((text) => !text.endsWith('/udp')).flatMap(portsInRange),
  ];
  const listedPorts = [...portsOfKeys, ...routes.flatMap((route) => route.port ?? [])];
  const all = [...new Set(listedPorts.filter((port) => port > 0))].slice(0, maxPorts);
  const appProtocolOf = (port: number): string =>
    tcp.find(({ app, target }) => target === port && app !== '')?.app ?? '';
  const defaultRoutePort = routes.some((route) => route.port === undefined)
    ? portForRoutes(record, { ports: all, portsOfKeys }, appProtocolOf, scope)
    : undefined;
  const [port, ...others] = all;
  if (port === undefined) return record;
  const routed = new Set(routes.flatMap((route) => route.port ?? defaultRoutePort ?? []));
  for (const port of routed)
    if (appProtocolOf(port) !== '' && !isHttp(appProtocolOf(port)))
      refuseRoutes(scope, `a route needs plain HTTP, and port ${port} has app_protocol ${appProtocolOf(port)}`);
  const protocolOf = (port: number): 'http' | 'tcp' =>
    routed.has(port) || isHttp(appProtocolOf(port)) ? 'http' : 'tcp';
  // In a record, a route names only an extra port.
  const routesWithPorts = record.routes?.map((route) => {
    const { port: target = defaultRoutePort, ...fields } = route;
    return isHttpRoute(route) ? { ...fields, ...(target !== undefined && target !== port && { port: target }) } : route;
  });
  const { extra_ports: explicitExtraPorts = [], name, ports: _ports, protocol: _protocol, ...rest } = record;
  const derivedExtraPorts = others.map((port): ExtraPort => ({ port, protocol: protocolOf(port) }));
  const extra = [
    ...derivedExtraPorts.map((port) => ({ ...port, ...explicitExtraPorts.find((other) => other.port === port.port) })),
    ...explicitExtraPorts.filter((port) => !others.includes(port.port)),
  ];
  return {
    name,
    protocol: protocolOf(port),
    ports: { [protocolOf(port)]: port },
    ...(extra.length > 0 && { extra_ports: extra }),
    ...rest,
    ...(routesWithPorts && { routes: routesWithPorts }),
    run: { ...record.run, ...ownNameOf(record, scope) },
  };
}

const isHttp = (app: string): boolean => app.startsWith('http') && app !== 'https';

/**
 * Picks the port for routes that name none. Refuses them instead of guessing: HTTP at the wrong port also breaks its
 * other callers.
 */
function portForRoutes(
  record: Service,
  { ports, portsOfKeys }: { ports: readonly number[]; portsOfKeys: readonly number[] },
  appProtocolOf: (port: number) => string,
  scope: Scope,
): number | undefined {
  const tcpRoutePorts = streamsOf(record).flatMap(({ stream }) =>
    stream.protocol === 'tcp' ? (stream.port ?? ports[0] ?? []) : [],
  );
  const possible = ports.filter((port) => appProtocolOf(port) === '' && !tcpRoutePorts.includes(port));
  // A new route to a further port leaves the default of the others as it is.
  const declared = possible.filter((port) => portsOfKeys.includes(port));
  const candidates = declared.length > 0 ? declared : possible;
  const found =
    ports.find((port) => isHttp(appProtocolOf(port))) ??
    (candidates.length > 1 ? undefined : (candidates[0] ?? ports[0]));
  if (ports.length === 0)
    refuseRoutes(scope, 'a route needs the port at which the app listens; add it, such as expose: [8080]');
  else if (found === undefined)
    refuseRoutes(
      scope,
      `the service has the ports ${candidates.join(', ')}; add the one for HTTP to the route, as port: NUMBER`,
    );
  return found;
}

function refuseRoutes({ at, keys, report }: Scope, why: string): void {
  const routes = fieldsOf(keys.get('x-photoncloud')).get('routes');
  // A route of `--host` or of `domain add` has no key that the user knows.
  const isWritten = routes !== undefined && routes.source.file !== routesFile;
  if (isWritten) report('refused', routes, 'x-photoncloud.routes', why);
  else report('refused', at, 'its domain', `${why}. A domain of --host takes its port as HOST=SERVICE:PORT`);
}

/**
 * Maps a service's own name to 127.0.0.1 if its health check uses it: outside a stack, the name leads only to ready
 * instances.
 */
function ownNameOf(
  { health, name: record, run }: Service,
  { project, service }: Scope,
): Pick<NonNullable<Service['run']>, 'extra_hosts'> {
  const words = health?.command?.join(' ').split(/[^\w.-]+/) ?? [];
  const names = project.stack === undefined ? [service.toLowerCase(), record] : [];
  const used = names.filter((name) => words.includes(name));
  if (used.length === 0) return {};
  return { extra_hosts: { ...Object.fromEntries(used.map((name) => [name, '127.0.0.1'])), ...run?.extra_hosts } };
}

/** Adds the UDP ports of `ports` and `expose`, as many as a record can have. Only a stack has them. */
export function withUdpPorts(record: Service, { at, keys, report }: Scope): Service {
  const published = publishedPorts(keys).flatMap(({ protocol, target }) => (protocol === 'udp' ? [target] : []));
  const exposed = itemsOf(keys.get('expose')).flatMap((part) =>
    textOf(part).endsWith('/udp') ? portsInRange(textOf(part)) : [],
  );
  const ports = [...new Set([...exposed, ...published])].filter((port) => port > 0);
  if (ports.length === 0 || !hasEveryPort(record)) return record;
  const kept = ports.slice(0, maxPorts - 1);
  if (kept.length < ports.length)
    report('note', at, 'UDP', `services on other machines reach only the first ${kept.length} ports`);
  return { ...record, udp_ports: record.udp_ports ?? kept };
}
