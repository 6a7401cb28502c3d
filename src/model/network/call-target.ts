// The part of a service that sidecars read.
// Guarantees: each field is copied by name, so that no new or unknown field of a service reaches other nodes.
import { extraPortsOf, hasEveryPort } from './ports.ts';
import { trafficSettingsOf } from './defaults.ts';
import type { CallTarget, Service } from '#model/core/generated.ts';

export type TargetSpec = NonNullable<CallTarget['spec']>;

/** Returns the fields of a service that its callers and its own sidecar need to route and admit calls. */
export function targetSpecOf(service: Service): TargetSpec {
  const { mesh_mode: mode, ports, protocol, stack, udp_ports: udp } = service;
  const port = ports[protocol];
  const traffic = trafficOf(service);
  const extra = extraPortsOf(service).map((port) => ({ port: port.port, protocol: port.protocol }));
  return {
    protocol,
    ports: port === undefined ? {} : { [protocol]: port },
    ...(extra.length > 0 && { extra_ports: extra }),
    ...(udp && { udp_ports: udp }),
    ...(service.subsets && { subsets: service.subsets.map(({ name }) => name) }),
    ...(hasEveryPort(service) && { every_port: true }),
    ...(service.mtls_required && { mtls_required: true }),
    ...(mode === 'none' && { mesh_mode: mode }),
    ...(stack !== undefined && { stack }),
    ...(traffic && { traffic }),
    ...(service.routes?.length && { has_routes: true }),
  };
}

/**
 * Returns the traffic settings with their defaults; undefined if sidecars need none. `queue_ms`, the time that a call
 * waits for an instance, gets no default: sidecars use different ones for routes and for apps.
 */
function trafficOf(service: Service): TargetSpec['traffic'] {
  const { queue_ms: _default, ...settings } = trafficSettingsOf(service);
  // A call need not wait for a service that is scaled to zero.
  const queueMs = service.run && service.replicas === 0 ? 0 : service.traffic?.queue_ms;
  if (queueMs !== undefined) return { ...settings, queue_ms: queueMs };
  return service.traffic && settings;
}
