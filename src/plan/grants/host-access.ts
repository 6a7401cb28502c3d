// What a workload uses of its machine beyond its confinement, and what that permits. Pure.
// Guarantees: each access has one spelling, `KIND` or `KIND:VALUE`, which grants, policies and messages share. Paths
// are compared as text: only the agent can resolve links.
import { isLoopback } from '#model/core/address.ts';
import { dockerCapabilities } from '#model/apps/run.ts';
import { declaredPortsOf, type PortsSpec } from '#model/network/ports.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import type { Run, Service } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import { type MachinePort, machinePortsOf } from '#model/network/publish.ts';
import type { Stream } from '#model/ingress/routes.ts';
import { registryHostOf } from '#plan/images/reference.ts';
import { loopbackPortOf } from '#plan/images/registry-addresses.ts';
import { driverOfRun } from '#model/core/drivers.ts';

/** Files that every workload may mount read-only. */
export const harmlessFiles: readonly string[] = [
  '/etc/localtime',
  '/etc/timezone',
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
];

/** Returns the host access that a run spec needs, sorted; empty if it is confined. */
export function hostAccessOf(run: Run): string[] {
  const { devices = [], env_file: envFile, gpus = [], network, pid, privileged, sandbox, user } = run;
  const volumes = (run.volumes ?? []).flatMap(
    ({ driver_opts: share, external, read_only: isReadOnly, relabel, source }) => {
      // The device has no comma, so no other share has this spelling.
      if (share)
        return [`mount:${share.type},${isReadOnly ? 'ro' : 'rw'},${[share.device, share.o ?? []].flat().join()}`];
      if (!source.startsWith('/')) return external ? [`volume:${source}`] : [];
      if (!isReadOnly) return [`write:${normalizePath(source)}`];
      if (relabel) return [`read:${normalizePath(source)}`, `relabel:${normalizePath(source)}`];
      return harmlessFiles.includes(source) ? [] : [`read:${normalizePath(source)}`];
    },
  );
  const registryPort = run.image === undefined ? undefined : loopbackPortOf(registryHostOf(run.image));
  const access = [
    ...volumes,
    ...(envFile === undefined ? [] : [`read:${normalizePath(envFile)}`]),
    ...devices.map(({ source }) => `device:${normalizePath(source)}`),
    ...(run.device_cgroup_rules ?? []).map((rule) => `device_rule:${rule}`),
    ...(run.external_networks ?? []).map(({ name }) => `docker_network:${name}`),
    ...gpus.map((gpu) => `gpu:${gpu}`),
    ...(sandbox?.cap_add ?? [])
      .filter((name) => !dockerCapabilities.includes(name))
      .map((name) => `capability:${name}`),
    ...(user !== undefined && abilitiesOf(run).usesMachineUsers ? [`user:${user}`] : []),
    ...(abilitiesOf(run).isContainer ? [] : [run.unit === undefined ? driverOfRun(run) : `unit:${run.unit}`]),
    ...(run.guest_address === undefined ? [] : [`guest:${run.guest_address}`]),
    ...(registryPort === undefined ? [] : [`loopback:${registryPort}`]),
    ...machinePortsOf(run).flatMap(portAccessOf),
    ...(privileged || run.post_start?.some((hook) => hook.privileged) ? ['privileged'] : []),
    ...(network === 'host' ? ['network'] : []),
    ...(pid === 'host' ? ['pid'] : []),
    ...(run.ipc === 'host' ? ['ipc'] : []),
    ...(run.cloud_metadata ? ['metadata'] : []),
    ...(sandbox?.unconfined ?? []).map((profile) => `unconfined:${profile}`),
  ];
  return [...new Set(access)].sort();
}

/**
 * Returns the host access of a published port. Port 53 always counts: the machine sends its lookups there, even without
 * a DNS server.
 */
function portAccessOf({ addr, port }: Pick<MachinePort, 'addr' | 'port'>): string[] {
  return isLoopback(addr) || port === 53 ? [`loopback:${port}`] : [];
}

/** Returns the host access of a TCP or UDP route: that of a port which is published on all addresses. */
export function streamAccessOf({ listen }: Pick<Stream, 'listen'>): string[] {
  return portAccessOf({ addr: '0.0.0.0', port: listen });
}

/** Returns the host access of all TCP and UDP routes of a service. */
export function routeAccessOf({ routes = [] }: Pick<Service, 'routes'>): string[] {
  return [...new Set(routes.flatMap(({ listen }) => (listen === undefined ? [] : streamAccessOf({ listen }))))];
}

/**
 * Returns the access for each port of the app to which a route leads, except for its declared TCP ports. Only a service
 * with host access needs it: its grant covers those ports, and no others.
 */
export function furtherPortsOf(service: Service): string[] {
  const declared = declaredPortsOf(service);
  const routed = (service.routes ?? []).flatMap(({ port, protocol }) => {
    const isFurther = port !== undefined && (protocol === 'udp' || !declared.includes(port));
    return isFurther ? portAccess(port, protocol) : [];
  });
  return [...new Set(routed)];
}

/** Returns the access for a route to a further port. */
export function portAccess(port: number, protocol: 'tcp' | 'udp' = 'tcp'): string {
  return protocol === 'udp' ? `port:${port}/udp` : `port:${port}`;
}

/** Checks whether an access is one of `furtherPortsOf`. */
export const isFurtherPort = (access: string): boolean => parseAccess(access).kind === 'port';

/**
 * Returns the host access of an instance that is registered at a port of an address. Extra ports count at any address:
 * a deployer can add them, and a sidecar on that machine passes its firewall.
 */
export function loopbackAccessOf(address: string, port: number, extra: readonly number[]): string[] {
  return [...new Set([...(isLoopback(address) ? [port] : []), ...extra].map((number) => `loopback:${number}`))].sort();
}

/**
 * Returns the host access for the ports of an existing unit. The agent does not assign them, so any other program may
 * listen there.
 */
export function unitAccessOf({ extra_ports: extra = [], run }: PortsSpec): string[] {
  return run?.unit === undefined
    ? []
    : [run, ...extra].flatMap(({ host_port: port }) => (port === undefined ? [] : [`loopback:${port}`]));
}

/**
 * Returns the part of `needed` that `granted` lacks. The right to write a path includes reading and relabeling it, but
 * not the paths below it.
 */
export function accessBeyond(granted: readonly string[], needed: readonly string[]): string[] {
  return needed.filter(
    (access) => !granted.includes(access) && !granted.includes(access.replace(/^(read|relabel):/, 'write:')),
  );
}

/**
 * Splits an access into kind and value. The value is empty for `privileged`, `network`, `pid`, `ipc`, `metadata`,
 * `process` and `wasi`.
 */
export function parseAccess(access: string): { kind: string; value: string } {
  const [kind = '', ...rest] = access.split(':');
  return { kind, value: rest.join(':') };
}
