// The configuration of a service's sidecar, as data. The agent renders it as TOML, and saves it for its next run. Pure.
import type { CalledPort } from '#model/core/address.ts';
import type { Service, Subset } from '#model/core/generated.ts';
import type { Stream } from '#model/ingress/routes.ts';

/** Where the app listens, and where its sidecar accepts calls for it. Each is `ADDRESS:PORT`. */
export interface Inbound {
  app_addr: string;
  mesh_bind_addr: string;
}

export interface SidecarInstance extends Inbound {
  id: string;
  every_port?: boolean;
  peer_id?: boolean;
  draining: boolean;
  drain_until?: string;
  subset?: Subset[];
  extra_port?: (Inbound & { port: number; protocol: Service['protocol'] })[];
}

/** How a sidecar reaches the store. */
export interface SidecarStore {
  chainfire_endpoint: string[];
  ca_file?: string;
  cert_file?: string;
  key_file?: string;
  username?: string;
  password_file?: string;
}

/** Has the keys of the TOML file, which `mesh-agent/config/config-schema.ts` describes. */
export interface SidecarConfig {
  service: {
    name: string;
    protocol?: Service['protocol'];
    control_addr?: string;
    forward_dns?: false;
    only_stack?: string;
    control_allow?: string[];
  };
  instance?: SidecarInstance[];
  upstream?: (CalledPort & { bind: string })[];
  stream?: (Stream & { addresses: string[] })[];
  cluster: SidecarStore & { cluster_id: string; environment: string; node_id: string };
  mtls: { mode: 'auto'; ca_cert_path: string; cert_path: string; key_path: string };
}

/** The file of a service on disk. */
export interface SidecarFile {
  /** SHA-256 of its bytes. A sidecar reports that of the file that it has loaded. */
  digest: string;
  /** What the agent last wrote there. Unknown if the agent has lost its copy, or never wrote the file. */
  config: SidecarConfig | undefined;
  /** Whether the file has exactly `config`. Otherwise it may name any port. */
  isIntact: boolean;
}

/** The agent's copy of what it last wrote, with the digest of that text. */
interface SavedSidecarConfig {
  digest: string;
  config: SidecarConfig;
}

/** Parses the JSON copy that the agent keeps of a sidecar's configuration; returns undefined if it is damaged. */
export function parseSavedConfig(json: string): SavedSidecarConfig | undefined {
  try {
    const saved = JSON.parse(json) as SavedSidecarConfig;
    return saved.digest && saved.config.service.name && saved.config.mtls.cert_path ? saved : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns the addresses at which the sidecar accepts the calls of its app: the control port, and those of `upstreams`.
 */
export function localAddressesIn(config: SidecarConfig | undefined): string[] {
  return [config?.service.control_addr, ...(config?.upstream ?? []).map(({ bind }) => bind)].filter(
    (bind) => bind !== undefined,
  );
}

/** Finds an instance in the sidecar configuration that the agent last wrote. */
export function instanceIn(file: SidecarFile | undefined, id: string): SidecarInstance | undefined {
  return file?.config?.instance?.find((instance) => instance.id === id);
}

/**
 * Returns the configuration that a service's sidecar has loaded; undefined if that is not known to be the one that the
 * agent last wrote.
 */
export function loadedConfigOf(
  { files, served }: { files: ReadonlyMap<string, SidecarFile>; served: ReadonlyMap<string, { configDigest: string }> },
  service: string,
): SidecarConfig | undefined {
  const file = files.get(service);
  return file?.isIntact && file.digest === served.get(service)?.configDigest ? file.config : undefined;
}
