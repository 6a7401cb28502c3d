// Reads and checks the configuration file of one service, and parses its addresses.
// Guarantees: all addresses are valid, as far as a text can show; `digest` is the SHA-256 of the file's bytes.
import { createHash } from 'node:crypto';
import { isIPv4, isIPv6 } from 'node:net';
import { parseConfig } from '#platform/config.ts';
import type { CalledPort } from '#model/core/address.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Environment, Service, Subset } from '#model/core/generated.ts';
import type { Stream } from '#model/ingress/routes.ts';
import type { MeshMode } from '#plan/network/policies/mtls-policy.ts';
import type { Inbound, SidecarInstance, SidecarStore } from '#plan/core/node/sidecar-config.ts';
import { validate } from './config-validator.ts';

export interface Address {
  host: string;
  port: number;
}

/** Listen address for local callers: host and port, or the path of a Unix socket. */
export type LocalAddress = Address | { path: string };

/** An instance at one of its ports. */
export interface InstanceConfig {
  id: string;
  /** The extra port of the service; absent for its main port. */
  port?: number;
  /** Whether connections to the app are parsed as HTTP/1 or passed through as bytes. */
  protocol: Service['protocol'];
  /** Address of the app. */
  app: Address;
  /** Address where the mesh accepts calls for this instance. */
  bind: Address;
  /** Set if callers may name any other port of the app's host, except those whose requests are parsed. */
  everyPort?: { except: readonly number[] };
  /** Set if a gRPC app gets the identity of its callers, whatever its service says. */
  sendsPeer?: true;
  subsets?: readonly Subset[];
  draining: boolean;
  /** When the agent stops the app even with open connections, ms since 1970. Absent if unknown. */
  drainUntil?: number;
}

export interface UpstreamConfig extends CalledPort {
  bind: LocalAddress;
}

/** A TCP or UDP route: any client may call it. */
export interface StreamConfig extends Stream {
  /** Where it listens; empty: at all addresses. */
  addresses: string[];
}

export interface ClusterConfig extends SidecarStore {
  cluster_id: string;
  environment: Environment;
  node_id?: string;
}

export interface ServiceConfig {
  file: string;
  /** SHA-256 of the file, lower-case hex. */
  digest: string;
  name: string;
  /** Protocol of the main port. */
  protocol: Service['protocol'];
  control: Address | undefined;
  /**
   * CIDR subnets that may use the control port and the fixed upstream ports, besides loopback and the app's addresses.
   */
  allow: string[];
  /** Whether its queries for other names than those of services go to the machine's resolvers. */
  forwardsDns: boolean;
  /** If set, it reaches only the virtual addresses of this stack's services. */
  onlyStack?: string | undefined;
  /** The ports of each instance, its main port first. */
  instances: InstanceConfig[];
  upstreams: UpstreamConfig[];
  streams: StreamConfig[];
  cluster: ClusterConfig;
  mode: MeshMode;
  /** Absent if the mode is plain. */
  identity: IdentityFiles | undefined;
}

export interface IdentityFiles {
  bundle: string;
  cert: string;
  key: string;
}

/** The type of a file that the schema accepts, with its defaults. The agent writes only some of these forms. */
interface ConfigFile {
  service: {
    name: string;
    protocol: Service['protocol'];
    control_addr?: string;
    control_allow: string[];
    forward_dns: boolean;
    only_stack?: string;
  } & Partial<Inbound>;
  instance: (SidecarInstance & Required<Pick<SidecarInstance, 'extra_port'>>)[];
  upstream: (CalledPort & { bind: string })[];
  stream: StreamConfig[];
  cluster: Omit<ClusterConfig, 'chainfire_endpoint'> & { chainfire_endpoint: string | string[] };
  mtls: { mode: MeshMode; ca_cert_path?: string; cert_path?: string; key_path?: string };
}

/** Parses and checks the file of a service. Throws PhotonError `invalid_config`. */
export function parseServiceConfig(content: string, file: string): ServiceConfig {
  const found = parseConfig(content, file, validate) as ConfigFile;
  const { service, cluster, mtls } = found;
  const single = instanceOfSingleForm(found, file);
  const config: ServiceConfig = {
    file,
    digest: createHash('sha256').update(content).digest('hex'),
    name: service.name,
    protocol: service.protocol,
    control:
      service.control_addr === undefined ? undefined : addressOf(service.control_addr, file, '$.service.control_addr'),
    allow: service.control_allow.map((subnet, at) => checkSubnet(subnet, file, `$.service.control_allow[${at}]`)),
    forwardsDns: service.forward_dns,
    ...(service.only_stack !== undefined && { onlyStack: service.only_stack }),
    instances: [...single, ...found.instance].flatMap((instance, at) =>
      portsOf(instance, service.protocol, { file, path: `$.instance[${at}]` }),
    ),
    upstreams: found.upstream.map((upstream, at) => ({
      ...upstream,
      bind: localAddressOf(upstream.bind, file, `$.upstream[${at}].bind`),
    })),
    streams: found.stream,
    cluster: { ...cluster, chainfire_endpoint: [cluster.chainfire_endpoint].flat() },
    mode: mtls.mode,
    identity: identityOf(mtls, file),
  };
  checkListeners(config);
  return config;
}

/** Returns the single instance that `app_addr` and `mesh_bind_addr` in `[service]` define, with the service's name. */
function instanceOfSingleForm({ service }: ConfigFile, file: string): ConfigFile['instance'] {
  const { app_addr, mesh_bind_addr } = service;
  if (app_addr === undefined && mesh_bind_addr === undefined) return [];
  if (app_addr === undefined || mesh_bind_addr === undefined) {
    throw refused(file, '$.service', 'app_addr and mesh_bind_addr need each other', 'both, or [[instance]] tables');
  }
  return [{ id: service.name, app_addr, mesh_bind_addr, draining: false, extra_port: [] }];
}

/** Returns the main port of an instance, then its extra ports. */
function portsOf(
  {
    drain_until: until,
    draining,
    every_port: hasEveryPort,
    extra_port: extra,
    id,
    peer_id: sendsPeer,
    subset: subsets,
    ...main
  }: ConfigFile['instance'][number],
  protocol: Service['protocol'],
  { file, path }: { file: string; path: string },
): InstanceConfig[] {
  const shared = {
    id,
    draining,
    ...(subsets && { subsets }),
    ...(sendsPeer && { sendsPeer }),
    ...(until !== undefined && { drainUntil: Date.parse(until) }),
  };
  const addresses = ({ app_addr, mesh_bind_addr }: Inbound, at: string): Pick<InstanceConfig, 'app' | 'bind'> => ({
    app: addressOf(app_addr, file, `${at}.app_addr`),
    bind: addressOf(mesh_bind_addr, file, `${at}.mesh_bind_addr`),
  });
  const others = extra.map((extraPort, at) => ({
    ...shared,
    port: extraPort.port,
    protocol: extraPort.protocol,
    ...addresses(extraPort, `${path}.extra_port[${at}]`),
  }));
  const except = others.flatMap((extraPort) => (extraPort.protocol === 'tcp' ? [] : [extraPort.app.port]));
  return [{ ...shared, protocol, ...addresses(main, path), ...(hasEveryPort && { everyPort: { except } }) }, ...others];
}

/** Returns the files of a service's identity. Only the mode `plain` may have none; otherwise it throws. */
function identityOf(mtls: ConfigFile['mtls'], file: string): IdentityFiles | undefined {
  const { ca_cert_path: bundle, cert_path: cert, key_path: key } = mtls;
  if (bundle !== undefined && cert !== undefined && key !== undefined) return { bundle, cert, key };
  if (mtls.mode === 'plain' && bundle === undefined && cert === undefined && key === undefined) return undefined;
  throw refused(file, '$.mtls', `mode ${mtls.mode} needs an identity`, 'ca_cert_path, cert_path and key_path');
}

/** Parses an IP address with port, or `unix:` with an absolute path. */
function localAddressOf(value: string, file: string, path: string): LocalAddress {
  return value.startsWith('unix:') ? { path: value.slice('unix:'.length) } : addressOf(value, file, path);
}

/** Parses `host:port` with an IP address and a port above 0. */
function addressOf(value: string, file: string, path: string): Address {
  const at = value.lastIndexOf(':');
  const host = value.slice(0, at).replace(/^\[|\]$/g, '');
  const port = Number(value.slice(at + 1));
  if ((!isIPv4(host) && !isIPv6(host)) || port < 1 || port > 65_535) {
    throw refused(file, path, `found ${JSON.stringify(value)}`, 'an IP address and a port, such as 10.0.0.1:20002');
  }
  return { host, port };
}

function checkSubnet(value: string, file: string, path: string): string {
  const [host = '', prefix = ''] = value.split('/');
  const limit = isIPv4(host) ? 32 : isIPv6(host) ? 128 : -1;
  if (Number(prefix) > limit)
    throw refused(file, path, `found ${JSON.stringify(value)}`, 'a subnet such as 10.210.0.0/26');
  return value;
}

/** Throws if two listeners of a service have the same address, or two instances the same id. */
function checkListeners(config: ServiceConfig): void {
  const seen = new Map<string, string>();
  const claim = (address: LocalAddress | undefined, path: string): void => {
    if (!address) return;
    const key = formatAddress(address);
    const other = seen.get(key);
    if (other !== undefined)
      throw refused(config.file, path, `${key} is already used by ${other}`, 'a separate address for each listener');
    seen.set(key, path);
  };
  claim(config.control, '$.service.control_addr');
  for (const instance of config.instances) claim(instance.bind, `$.instance[${inboundName(instance)}].mesh_bind_addr`);
  for (const [at, upstream] of config.upstreams.entries()) claim(upstream.bind, `$.upstream[${at}].bind`);
  const ids = new Set(config.instances.map(inboundName));
  if (ids.size < config.instances.length)
    throw refused(
      config.file,
      '$.instance',
      'two instances have the same id, or one has a port twice',
      'a unique id for each instance',
    );
}

/** Names an instance at one of its ports. */
export function inboundName({ id, port }: Pick<InstanceConfig, 'id' | 'port'>): string {
  return port === undefined ? id : `${id}:${port}`;
}

export function formatAddress(address: LocalAddress): string {
  if ('path' in address) return `unix:${address.path}`;
  const { host, port } = address;
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

function refused(file: string, path: string, message: string, expected: string): PhotonError {
  return new PhotonError('invalid_config', `${path}: ${message}`, { where: file, expected });
}
