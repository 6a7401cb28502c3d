// Lets a running service of a stack get a route without new instances (ADR 65). Pure.
// Guarantees: a service keeps its ports only if they differ by nothing but its routes, and its instances serve these.
import { revisionOf } from '#model/apps/revision.ts';
import type { Service, ServiceInstance } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { isHttpRoute } from '#model/ingress/routes.ts';
import { declaredPortsOf, extraPortsOf, hasEveryPort, protocolAt } from '#model/network/ports.ts';
import { validateInput } from '#model/validation/input.ts';

/**
 * Returns a converted service with the ports of the stored one, and with routes that name their ports. The conversion
 * declares the port of each route as one for HTTP, which would be a new revision. Undefined if there is no such
 * difference, or if the service gets new containers anyway.
 */
export function withRunningPorts(
  converted: Service,
  stored: Service,
  instances: readonly ServiceInstance[],
): Service | undefined {
  if (revisionOf({ ...stored, ...(converted.run && { run: converted.run }) }) !== revisionOf(stored)) return undefined;

  const borrowed = httpPortsOf(converted).filter(
    (port) => protocolAt(converted, port) === 'http' && (protocolAt(stored, port) ?? 'tcp') === 'tcp',
  );
  if (borrowed.length === 0) return undefined;
  if (!sameJson(portsBesides(converted, borrowed), portsBesides(stored, borrowed))) return undefined;

  // Otherwise only a new instance, with its verify probe, can show that the route works.
  const added = borrowed.filter((port) => !httpPortsOf(stored).includes(port));
  if (hasEveryPort(stored) && !added.every((port) => allListenAt(instances, port))) return undefined;

  const service = withPortsOf(converted, stored);
  return validateInput('service', service).ok ? service : undefined;
}

/** Returns the ports of the app to which its HTTP routes lead. */
function httpPortsOf({ ports, protocol, routes = [] }: Service): number[] {
  return routes.filter(isHttpRoute).flatMap(({ port = ports[protocol] }) => port ?? []);
}

/** Describes the declared ports in their order, except for these. A port of the node always counts. */
function portsBesides(service: Service, excepted: readonly number[]) {
  const others = declaredPortsOf(service).filter((port) => !excepted.includes(port));
  return {
    protocols: others.map((port) => [port, protocolAt(service, port)]),
    hostPorts: extraPortsOf(service).flatMap(({ host_port: fixed, port }) => (fixed ? [[port, fixed]] : [])),
  };
}

const isRunning = ({ desired = 'running', state }: ServiceInstance): boolean =>
  desired === 'running' && state !== 'gone';

function allListenAt(instances: readonly ServiceInstance[], port: number): boolean {
  return instances.filter(isRunning).every(({ listening_ports: ports }) => ports?.includes(port));
}

/** Returns the ports at which the running instances of a service listen, as far as their nodes have reported them. */
export function listeningPortsOf(instances: readonly ServiceInstance[]): number[] {
  const ports = instances.filter(isRunning).flatMap(({ listening_ports: listening = [] }) => listening);
  return [...new Set(ports)].toSorted((a, b) => a - b);
}

/** Replaces the declared ports of a service. */
function withPortsOf(converted: Service, stored: Service): Service {
  const { extra_ports: _declared, ...others } = converted;
  const { extra_ports: extraPorts, ports, protocol } = stored;
  const routes = routesFor(converted, stored);
  return { ...others, protocol, ports, ...(extraPorts && { extra_ports: extraPorts }), routes };
}

/** Returns the routes of a service for a revision with other declared ports. Each leads to the same port of the app. */
function routesFor({ ports, protocol, routes = [] }: Service, revision: Pick<Service, 'ports' | 'protocol'>) {
  const mainHttpPort = revision.protocol === 'tcp' ? undefined : revision.ports[revision.protocol];
  return routes.map((route) => {
    if (!isHttpRoute(route)) return route;
    const { port = ports[protocol], ...fields } = route;
    return port === undefined || port === mainHttpPort ? fields : { ...fields, port };
  });
}

/**
 * Returns a service that has got the spec of another revision, with routes that fit its ports. Only one of the two
 * revisions may declare the port of a route for HTTP.
 */
export function withFittingRoutes(restored: Service, current: Service): Service {
  const isValid = (service: Service): boolean => validateInput('service', service).ok;
  if (!restored.routes || restored.stack === undefined || isValid(restored)) return restored;

  const fitted = { ...restored, routes: routesFor(current, restored) };
  return isValid(fitted) ? fitted : restored;
}
