// What `install` and `node add` know about a machine before they change it.
import type { UnitProgram } from '#model/install/installation.ts';
import type { EngineVersion } from '#plan/apps/instances/engine-api.ts';
import type { Subnet } from '#plan/core/subnet.ts';

export interface MachineFacts {
  /** As `uname -r` prints it. */
  kernel: string;
  /** Of `nft`, `ip` and `caddy`. */
  missingTools: readonly string[];
  /** Absent if Docker is not installed. */
  docker?: DockerFacts;
  /** Absent if Podman is not installed, or if Docker is. `isListening`: its socket is active and enabled. */
  podman?: { version: string; hasNetavark: boolean; isListening: boolean };
  /** Absent if Caddy is not installed. */
  caddyVersion?: string;
  /**
   * The unit of Caddy's package, if it is enabled or runs. `isUnused`: its command and its Caddyfile are still those of
   * the package.
   */
  caddyUnit?: { isUnused: boolean };
  /** TCP listeners. `owner`: the unit of the process, or else its name. */
  listeners: readonly { port: number; owner: string }[];
  networks: readonly Subnet[];
  /** Below /var/lib. */
  freeBytes: number;
  /** Undefined if the machine does not say. */
  isClockSynchronized: boolean | undefined;
  /** What its clock shows, in ms since 1970. */
  nowMs: number;
  /** An active firewall. `rules`: for ufw, as `ufw show added` prints them. */
  firewall?: { name: 'ufw'; rules: string } | { name: 'firewalld' | 'pve-firewall' | 'nftables' };
  /** Absent unless the machine is an LXC container. */
  lxc?: LxcFacts;
  /** Absent unless the machine is a host of Proxmox VE. */
  proxmox?: ProxmoxFacts;
  /**
   * Absent until the agent has settings. `networkPool`: the range of its containers. `servesRoutes`: its Caddy runs.
   */
  node?: { networkPool: string; servesRoutes: boolean; caddyMode?: string | undefined };
  /** The programs with settings on this machine. */
  configured: readonly UnitProgram[];
  /** The programs whose unit is that of the current release, is enabled, and runs. */
  running: readonly UnitProgram[];
  /** Whether `current` leads to a release. */
  hasRelease: boolean;
}

export interface LxcFacts {
  /** The text of /proc/self/uid_map. */
  uidMap: string;
  gidMap: string;
  /** Why nftables refuses a table. Undefined if it does not, or if `nft` is missing. */
  firewallError: string | undefined;
  /** Why Docker could not run a container. Undefined if it could, or if it does not run or has no client. */
  dockerError: string | undefined;
}

export interface ProxmoxFacts {
  /** Whether the machine forwards IPv4. */
  isForwarding: boolean;
  /** Whether iptables also filters the packets that stay on a bridge. */
  filtersBridges: boolean;
  /** As `iptables -S` prints them. */
  rules: string;
  /** Whether the firewall of Proxmox VE is on. */
  hasFirewall: boolean;
  /** The text of /etc/pve/local/config. */
  settings: string;
}

export interface DockerFacts {
  /** `unknown` if dockerd does not name it. */
  version: string;
  /** Whether it comes from a snap. */
  isSnap?: boolean;
  /** The versions of its API; absent if dockerd does not respond. */
  api?: EngineVersion;
  /** Absent if dockerd does not respond, or has no API version in common with PhotonCloud. */
  info?: { liveRestore: boolean; isInSwarm: boolean };
  /** The text of daemon.json; absent if there is none. */
  settings?: string;
}

/** What the hardening of a machine depends on. */
export interface HardeningFacts {
  /** Undefined if it is not installed. `settings`: the text of daemon.json. `state`: undefined if it is stopped. */
  docker: { settings?: string | undefined; state: DockerState | undefined } | undefined;
  /** Absent until the agent has settings. */
  agent?: { usesDocker: boolean; socket?: string | undefined } | undefined;
  hasApt: boolean;
  hasHaproxy: boolean;
  /** With the unit of the current release. */
  isProxyRunning: boolean;
  isLxc: boolean;
}

export interface DockerState {
  isRemapped: boolean;
  /** The kinds of things that it has, such as `images`. */
  data: string[];
}

/** What a machine has of a cluster's first machine. */
export interface ClusterFiles {
  /** The CA, or the administrator's configuration. */
  hasKeys: boolean;
  hasStore: boolean;
  /** An earlier `install` was interrupted before its store was complete. */
  hasUnfinishedStore: boolean;
  hasCa: boolean;
  hasRecoveryKey: boolean;
  /** The agent has a certificate. */
  hasJoined: boolean;
  /** The users of the units exist, and can use their files. */
  hasUsers: boolean;
  /** The user behind `sudo`, unless it has a configuration for this cluster. */
  userWithoutAccess?: string;
}
