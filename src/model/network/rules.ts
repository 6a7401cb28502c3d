// Rules for the ports and upstreams of a service, for policies, and for the networks of the cluster.
import { extraPortsOf } from './ports.ts';
import { addressKindOf, calledName, isLoopback, normalizedIp } from '#model/core/address.ts';
import type { ClusterMeta, ContainerRange, MTLSPolicy, Run, Service } from '#model/core/generated.ts';
import { type Refuse, refuseDuplicates, show } from '#model/core/problem.ts';
import { nodeRangePrefix, nodeRangeSize, rangeStartOf } from './container-range.ts';
import { parseServiceRange, serviceRangeOf } from './service-range.ts';
import { anyMeshOf } from './wireguard.ts';

/** Service name of the mesh on ingress nodes. No Service record may have it. */
export const reservedService = 'ingress';
/** Users, as callers in policies: they use `photoncloud-ctl network port-forward`. No Service record may have this name. */
export const portForwardCaller = 'port-forward';

/**
 * Checks a service without a main port. That is valid only for an app with `run`, no ports and the default protocol,
 * such as a queue worker. Such an app must not have the settings that need a port.
 */
export function checkPortless({ drain_s, health, ports, protocol, run, traffic }: Service, refuse: Refuse): void {
  if (!run || protocol !== 'tcp' || Object.keys(ports).length > 0) {
    const message = `must have the port of the protocol: ${protocol}; found ${show(ports)}. If nothing calls the service, leave out both ports and protocol`;
    refuse('$.ports', ports, 'protocol_port', message);
    return;
  }
  const probe = health?.type !== undefined && ['http', 'tcp', 'grpc'].includes(health.type) ? health.type : undefined;
  const needPort = { traffic, 'health.type': probe, 'health.path': health?.path, 'run.host_port': run.host_port };
  for (const [path, value] of Object.entries(needPort)) {
    if (value === undefined) continue;
    refuse(
      `$.${path}`,
      value,
      'port',
      'needs a port, and this service has none; set protocol and ports, or leave it out',
    );
  }
  if (drain_s !== undefined)
    refuse(
      '$.drain_s',
      drain_s,
      'port',
      'is for connections, which a service without ports does not get; set run.stop_timeout_s instead',
    );
}

/**
 * Checks that extra ports come with a main port and are unique: callers choose a port by its number, and a node has
 * each only once.
 */
export function checkExtraPorts(service: Service, refuse: Refuse): void {
  const { extra_ports: extra = [], ports, protocol, run } = service;
  const main = ports[protocol];
  if (extra.length === 0) return;
  if (main === undefined) {
    const message = 'need a main port, which gets the calls to all other ports; set protocol and ports';
    return refuse('$.extra_ports', extra, 'protocol_port', message);
  }
  const appPorts = extra.map(({ port }, at) => ({ path: `$.extra_ports[${at}].port`, port }));
  refuseDuplicates(
    [{ path: `$.ports.${protocol}`, port: main }, ...appPorts],
    ({ port }) => String(port),
    refuse,
    'is the same port',
  );
  const hostPorts = extra.map(({ host_port: port }, at) => ({ path: `$.extra_ports[${at}].host_port`, port }));
  const fixedHostPorts = [{ path: '$.run.host_port', port: run?.host_port }, ...hostPorts].filter(
    ({ port }) => port !== undefined,
  );
  refuseDuplicates(fixedHostPorts, ({ port }) => String(port), refuse, 'is the same port of the node');
}

/**
 * Refuses published ports that have no effect, or that collide with each other or with other ports of the service. Also
 * refuses multicast addresses, and loopback addresses without a fixed port.
 */
export function checkPublish(
  { host_port: mainHostPort, network, publish = [] }: Run,
  service: Service,
  refuse: Refuse,
): void {
  if (publish.length > 0 && network !== undefined)
    refuse('$.run.publish', publish, 'network', `has no effect with network ${network}; leave it out`);
  const otherHostPorts = [
    mainHostPort,
    ...extraPortsOf(service).map((port) => port.host_port),
    ...(service.upstreams ?? []).map(({ bind }) => bind),
  ];
  const fixed = publish.flatMap(({ address = '', host_port: port, protocol = 'tcp' }, at) => {
    const path = `$.run.publish[${at}].host_port`;
    // Docker's proxy would listen on all addresses, and share the port of a running program.
    if (addressKindOf(address) === 'multicast')
      refuse(
        `$.run.publish[${at}].address`,
        address,
        'multicast',
        `must be an address of the machine; found the multicast address ${address}`,
      );
    if (port === undefined && isLoopback(address))
      refuse(path, port, 'required', 'is missing: a grant for loopback names the port');
    if (port === undefined) return [];
    if (protocol === 'tcp' && otherHostPorts.includes(port))
      refuse(path, port, 'unique', `is also a host_port of the service, or the bind of an upstream: ${port}`);
    return [{ path, name: `${port}/${protocol} on ${normalizedIp(address) ?? 'all addresses'}` }];
  });
  refuseDuplicates(fixed, ({ name }) => name, refuse, 'is the same port of the node');
}

/** Refuses upstreams without a sidecar, and those that repeat a service or a port. */
export function checkUpstreams(service: Service, refuse: Refuse): void {
  const upstreams = (service.upstreams ?? []).map((upstream, at) => ({ ...upstream, path: `$.upstreams[${at}]` }));
  if (upstreams.length > 0 && service.mesh_mode === 'none') {
    refuse('$.upstreams', service.upstreams, 'mesh_mode', 'need the sidecar; found mesh_mode none');
  }
  refuseDuplicates(upstreams, calledName, refuse, 'has the same service');
  refuseDuplicates(
    upstreams.filter(({ bind }) => bind !== undefined),
    ({ bind }) => String(bind),
    refuse,
    'has the same bind port',
  );
}

/** Refuses address ranges of the cluster that are malformed, too small, or overlap the WireGuard mesh. */
export function checkCluster(meta: ClusterMeta, refuse: Refuse): void {
  const form = 'must be an IPv4 network with a prefix of 8 to 28 bits, such as 10.211.0.0/16';
  for (const field of ['service_range', 'wireguard_range'] as const) {
    const range = meta[field];
    if (range !== undefined && !parseServiceRange(range))
      refuse(`$.${field}`, range, 'network', `${form}; found ${show(range)}`);
  }
  const { container_range: containerRange } = meta;
  if (containerRange !== undefined && (parseServiceRange(containerRange)?.size ?? 0) < nodeRangeSize) {
    const message = `must be an IPv4 network with a prefix of 8 to ${nodeRangePrefix} bits, such as 10.208.0.0/12; found ${show(containerRange)}`;
    refuse('$.container_range', containerRange, 'network', message);
  }
  const serviceRange = serviceRangeOf(meta);
  const meshRange = parseServiceRange(anyMeshOf(meta) ?? '');
  if (
    meshRange &&
    meshRange.first < serviceRange.first + serviceRange.size &&
    serviceRange.first < meshRange.first + meshRange.size
  )
    refuse('$.service_range', meta.service_range, 'network', `must not overlap the WireGuard mesh, ${anyMeshOf(meta)}`);
}

/** Checks that a node's container range has the standard size, and is aligned at `address`. So no two overlap. */
export function checkContainerRange({ address, range }: ContainerRange, refuse: Refuse): void {
  if (address !== rangeStartOf(address) || range !== `${address}/${nodeRangePrefix}`)
    refuse(
      '$.range',
      range,
      'network',
      `must be a network of ${nodeRangePrefix} bits that begins at ${address}; found ${show(range)}`,
    );
}

/** Checks that a policy has `mode` with `mtls_required`, or `access`, or all three. */
export function checkPolicy(
  { access, mode, mtls_required: required, source_service: source }: MTLSPolicy,
  refuse: Refuse,
): void {
  if (source === portForwardCaller && mode !== undefined)
    refuse(
      '$.mode',
      mode,
      'caller',
      `has no effect for ${portForwardCaller}, whose connections are always secured; leave it out`,
    );
  if (mode === undefined && required === undefined && access !== undefined) return;
  const missing = 'is missing: a policy needs mode and mtls_required, or only access';
  if (mode === undefined) refuse('$.mode', undefined, 'required', missing);
  if (required === undefined) refuse('$.mtls_required', undefined, 'required', missing);
}
