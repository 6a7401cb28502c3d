// Reads node-agent.toml, checks it and applies defaults.
import { managedCaddyUser } from './config-schema.ts';
import { type ClusterSection, type HealthSection, type LogSection, parseConfig, readConfig } from '#platform/config.ts';
import { isProxmoxHost } from '#platform/system/proxmox.ts';
import type { ContainerEngineName } from '#model/nodes/container-engines.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { DriverName, NodePolicy, OsUpdate } from '#model/core/generated.ts';
import type { BuildSettings } from '#plan/images/stack-builds.ts';
import type { ImageSettings } from '#plan/images/unused-images.ts';
import type { UidRange } from '#plan/core/node/firewall-rules.ts';
import { validate } from './config-validator.ts';

export { type AgentPaths, defaultConfigFile, pathsOf } from '#model/nodes/node-files.ts';

/** The content of node-agent.toml with its defaults. Each driver has a section. */
export interface AgentConfig extends Partial<Record<DriverName, { enabled: boolean }>> {
  /** The file's path. */
  file?: string;
  data_dir: string;
  cluster: ClusterSection;
  node: { node_id: string; follow_address?: boolean };
  /** Absent if this node needs no certificates. */
  controller?: { api: string | string[] };
  docker: {
    enabled: boolean;
    engine?: ContainerEngineName;
    socket?: string;
    /** Absent: the node's range, then the default pool. */
    network_pool?: string;
    network_prefix: number;
    debug_image: string;
  };
  process: { enabled: boolean; systemd: boolean; user?: string; uid_range: UidRange };
  policy: NodePolicy;
  /** Directories for volumes, by the name of their pool. */
  pools?: Record<string, string>;
  /** For users with photoncloud-ctl. */
  agent_api: { enabled: boolean; listen: string };
  /** Of instances that are gone. */
  logs: { keep_h: number; keep_mb: number };
  /** Which unused images the agent removes. */
  images: ImageSettings;
  /** The limits of the builds of stacks. */
  builds: BuildSettings;
  mesh: {
    enabled: boolean;
    command: string[];
    user: string;
    isolation: 'node' | 'service';
    access_log: 'off' | 'errors' | 'sampled' | 'all';
    workers: number;
    default_mode: 'auto' | 'mtls' | 'tls' | 'plain';
    health_listen: string;
    packet_filter: boolean;
    hosts_file: boolean;
  };
  caddy: { mode: 'managed' | 'external' | 'off'; command: string[]; user: string; admin: string; listen: string[] };
  /** `command` moves the floating address to this machine. */
  floating?: { command?: string[] };
  /** Without `updater`, the node refuses `node update-os`. `bundle`: for RAUC. */
  os_update?: { updater?: OsUpdate['updater']; bundle?: string };
  health: HealthSection;
  log: LogSection;
}

/** Reads and checks the file. `root`: of the machine's file system. Throws `invalid_config`. */
export async function readAgentConfig(file: string, root?: string): Promise<AgentConfig> {
  return checked(await readConfig(file, validate), file, root);
}

/** Parses and checks a configuration as `readAgentConfig` does, from a text that will be written to `file`. */
export function parseAgentConfig(text: string, file: string): AgentConfig {
  return checked(parseConfig(text, file, validate), file);
}

/**
 * Checks the settings that depend on each other, and returns the configuration with its file's path. With Podman,
 * `policy.deployers` defaults to none, and on Proxmox VE, `policy.reboot` to false. Throws `invalid_config`.
 */
function checked(value: unknown, file: string, root = '/'): AgentConfig {
  const config = value as AgentConfig;
  if (config.mesh.enabled && !config.controller) {
    throw new PhotonError('invalid_config', '$.controller: missing, but mesh.enabled is true', {
      where: file,
      expected: 'api = ["https://HOST:PORT"] of the controllers, which sign the certificates',
    });
  }
  if (
    config.docker.enabled &&
    config.docker.engine === 'podman' &&
    !(config.mesh.enabled && config.mesh.packet_filter)
  ) {
    throw new PhotonError(
      'invalid_config',
      '$.docker.engine: podman, but mesh.enabled or mesh.packet_filter is false',
      {
        where: file,
        expected: "both to be true: with Podman, only the agent's rules separate the networks of services",
      },
    );
  }
  if (config.caddy.mode === 'external' && config.caddy.user === managedCaddyUser) {
    throw new PhotonError('invalid_config', '$.caddy.user: missing, but caddy.mode is external', {
      where: file,
      expected: 'the user that your Caddy runs as, such as "caddy": only this user can reach the services of routes',
    });
  }
  if (config.os_update?.updater === 'rauc' && config.os_update.bundle === undefined) {
    throw new PhotonError('invalid_config', '$.os_update.bundle: missing, but os_update.updater is rauc', {
      where: file,
      expected: 'the path or the URL of the bundle that this machine installs',
    });
  }
  const { from, to } = config.process.uid_range;
  if (from > to)
    throw new PhotonError(
      'invalid_config',
      `$.process.uid_range: the first uid, ${from}, must not be above the last one, ${to}`,
      {
        where: file,
      },
    );
  // Podman follows some paths of a container on the machine, as root (ADR 24).
  const ofPodman = config.docker.engine === 'podman' && { deployers: [] };
  // On Proxmox VE, a reboot would stop guests of which the cluster knows nothing.
  const reboot = !isProxmoxHost(root);
  return { ...config, policy: { ...ofPodman, reboot, ...config.policy }, file };
}
