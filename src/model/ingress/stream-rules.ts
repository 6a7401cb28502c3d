// Rules for TCP and UDP routes.
import { isPlainTcp, protocolAt } from '#model/network/ports.ts';
import type { Service } from '#model/core/generated.ts';
import { type Stream, streamsOf } from './routes.ts';
import type { Refuse } from '#model/core/problem.ts';

const streamFields: readonly string[] = ['listen', 'protocol', 'port'];

/**
 * Checks that each route has either a host (HTTP) or `listen` (TCP, UDP), and only the fields of its kind, and that a
 * TCP or UDP route leads to a suitable port. `routeFields`: the known fields of a route; others are ignored here.
 */
export function checkStreams(service: Service, routeFields: readonly string[], refuse: Refuse): void {
  for (const [at, route] of (service.routes ?? []).entries()) {
    const path = `$.routes[${at}]`;
    if (route.listen !== undefined) {
      for (const [field, value] of Object.entries(route))
        if (routeFields.includes(field) && !streamFields.includes(field))
          refuse(`${path}.${field}`, value, 'listen', 'is for HTTP routes; leave it out of a route with listen');
    } else if (route.host === undefined)
      refuse(`${path}.host`, undefined, 'required', 'is missing: a route needs host, or listen for TCP and UDP');
    else if (route.protocol !== undefined)
      refuse(`${path}.protocol`, route.protocol, 'listen', 'is for routes with listen; leave it out');
  }
  for (const { at, stream } of streamsOf(service)) {
    const problem = targetProblem(service, stream);
    if (problem !== undefined) refuse(`$.routes[${at}].port`, stream.port, 'protocol', problem);
  }
}

/**
 * Returns why a TCP or UDP route can't use its port. HTTP ports are refused: a client could forge the trusted headers
 * of `ingress`.
 */
function targetProblem(service: Service, { port, protocol }: Stream): string | undefined {
  const { ports, protocol: mainProtocol, udp_ports: udpPorts = [] } = service;
  if (protocol === 'udp')
    return udpPorts.includes(port ?? 0)
      ? undefined
      : `must be one of udp_ports, which containers in a stack can have; found ${port}`;
  if (port === undefined) {
    if (ports[mainProtocol] === undefined) return 'is missing: the service has no main port';
    return mainProtocol === 'tcp'
      ? undefined
      : `is missing: a TCP route needs a port with protocol tcp, and the main port has ${mainProtocol}`;
  }
  if (isPlainTcp(service, port)) return undefined;
  const declaredProtocol = protocolAt(service, port);
  return `must be a port of the service with protocol tcp; found ${declaredProtocol === undefined ? `${port}, which is not there` : `protocol ${declaredProtocol}`}`;
}
