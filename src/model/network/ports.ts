// The ports of a service: those that it declares, and those of a node that it fixes.
import { abilitiesOf } from '#model/core/drivers.ts';
import type * as t from '#model/core/generated.ts';
import { machinePortsOf } from './publish.ts';

export type ResolvedExtraPort = t.ExtraPort & Required<Pick<t.ExtraPort, 'protocol'>>;

/** Returns the extra ports of a service, sorted by number: their order does not matter. */
export function extraPortsOf({ extra_ports: ports = [] }: Pick<t.Service, 'extra_ports'>): ResolvedExtraPort[] {
  const resolved = ports.map(({ port, protocol = 'tcp', host_port }) => ({
    port,
    protocol,
    ...(host_port !== undefined && { host_port }),
  }));
  return resolved.sort((a, b) => a.port - b.port);
}

/** What decides the fixed ports: a service, a revision, or an assignment. */
export interface PortsSpec extends Partial<Pick<t.Service, 'ports' | 'protocol' | 'run'>>, Pick<t.Assignment, 'app'> {
  extra_ports?: readonly t.ExtraPort[];
}

/** Returns the fixed node port of the main port, then of each extra port; undefined for a port that is allocated. */
export function fixedPortsOf({
  app,
  extra_ports: extra = [],
  ports,
  protocol,
  run,
}: PortsSpec): (number | undefined)[] {
  if (run?.network !== 'host') return [run, ...extra].map((port) => port?.host_port);
  // On the host network, the ports of the app are themselves ports of the node.
  return [protocol && (ports?.[protocol] ?? app?.container_port), ...extra.map(({ port }) => port)];
}

/** Returns the node ports that a service fixes for its main port and its extra ports. */
export function hostPortsOf(spec: PortsSpec): number[] {
  return fixedPortsOf(spec).filter((port) => port !== undefined);
}

/** Returns all node ports that a service fixes, including published ones. */
export function claimedPortsOf(spec: PortsSpec): number[] {
  return [...hostPortsOf(spec), ...machinePortsOf(spec.run).map(({ port }) => port)];
}

/** Returns the protocol of calls to the app; undefined if it has no port for them, like a queue worker. */
export function calledProtocolOf({
  ports,
  protocol,
}: Pick<t.Service, 'ports' | 'protocol'>): t.Service['protocol'] | undefined {
  return ports[protocol] === undefined ? undefined : protocol;
}

/** Checks whether a service's name leads to every port of its containers, with each port number unchanged. */
export function hasEveryPort(service: Pick<t.Service, 'kind' | 'mesh_mode' | 'run' | 'stack' | 'subsets'>): boolean {
  const { kind, mesh_mode: mode, run, stack, subsets } = service;
  return (
    stack !== undefined &&
    !subsets &&
    kind !== 'job' &&
    mode !== 'none' &&
    run !== undefined &&
    abilitiesOf(run).hasOwnNetwork
  );
}

/** Checks whether any call can reach the service. */
export function isCalled(service: t.Service): boolean {
  return hasEveryPort(service) || calledProtocolOf(service) !== undefined;
}

/** Returns the main port of a service, if it has one, and its extra ports. */
export function declaredPortsOf({
  extra_ports: extra = [],
  ports,
  protocol,
}: Pick<t.Service, 'extra_ports' | 'ports' | 'protocol'>): number[] {
  return [ports[protocol], ...extra.map(({ port }) => port)].filter((port) => port !== undefined);
}

/** Returns the protocol that a service declares for a port of its app; undefined if it does not declare that port. */
export function protocolAt(
  service: Pick<t.Service, 'extra_ports' | 'ports' | 'protocol'>,
  port: number,
): t.Service['protocol'] | undefined {
  if (port === service.ports[service.protocol]) return service.protocol;
  return extraPortsOf(service).find((extra) => extra.port === port)?.protocol;
}

/** Checks whether sidecars pass the bytes for a port of the app unchanged: it is declared so, or is not declared. */
export function isPlainTcp(service: t.Service, port: number): boolean {
  const protocol = protocolAt(service, port);
  return protocol === undefined ? hasEveryPort(service) : protocol === 'tcp';
}
