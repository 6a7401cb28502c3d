// Everything that an agent uses outside itself, real or simulated.
import type { PlanGuardPorts } from '#loop/plan-guard.ts';
import type { LeasePorts } from '#store/lease.ts';
import type { LoginRequest } from '#api/protocol.ts';
import type { NodeReport, OsUpdate, Peer } from '#model/core/generated.ts';
import type { KeepalivedConfig } from '#plan/core/node/keepalived-view.ts';
import type { NodeRange } from '#plan/core/node/network-view.ts';
import type { DatabaseView, FoundDatabase } from '#plan/core/node/snapshot.ts';
import type { Subnet } from '#plan/core/subnet.ts';
import type { BootedSlot } from '#plan/reboots/os-update.ts';
import type { VolumePlace } from '#plan/volumes/new-database.ts';
import type { FoundCopy } from '#plan/volumes/copy-ids.ts';
import type {
  CaddyAdmin,
  ClusterLogin,
  Files,
  MemoryFiles,
  Firewall,
  Prober,
  ProcessStarter,
  SidecarAdmin,
  Signer,
  Store,
} from '#platform/ports.ts';
import type { PathFacts } from '#plan/explain/doctor/pairs.ts';
import type { DiskSpace, LowDisk, UnusableDisk } from '#plan/core/node/snapshot.ts';
import type { UserIds } from '#agent/processes/users.ts';
import type { Engines } from './engines.ts';
import type { LocalPolicy } from './policy.ts';
import type { StateFiles } from '#platform/system/state-files.ts';
import type { Platform } from '#plan/apps/instances/report.ts';
import type { LocalNetwork } from './local-network.ts';
import type { Part } from './part.ts';
import type { ConditionView } from '#plan/core/conditions.ts';
import type { UnwritablePath } from '#plan/core/unit.ts';

/** Facts about the machine. */
export interface MachineFacts {
  machineId: string;
  bootId: string;
  hostname: string;
  cpuMillicores: number;
  memoryBytes: number;
  /** Reads the machine's current platform: devices come and go. Never rejects. */
  platform(): Promise<Platform>;
}

/** Current addresses of the machine. They may change while an agent runs. */
export interface MachineAddresses {
  /** Checks whether the machine has this address. */
  has(address: string): Promise<boolean>;
  /**
   * Returns the machine's own address on the route to the first of these hosts that is another machine, or on the
   * default route; undefined if there is none.
   */
  towards(hosts: readonly string[]): Promise<string | undefined>;
  /** Lists the machine's networks, without those of the WireGuard mesh. Absent: none. */
  networks?(): Promise<Subnet[]>;
}

/** The user of the sidecars, who is not root. */
export interface SidecarUser extends UserIds {
  /** Wraps `files` so that the user can read those that are written from now on. */
  shared(files: Files): Files;
  /**
   * Repairs the permissions of existing files, also those of a sidecar that ran as root. Call before each start of a
   * sidecar.
   */
  prepare(): Promise<void>;
}

/**
 * Updates the operating system, in a process that outlives the agent. Each function rejects with the reason of its
 * failure.
 */
export interface OsUpdater {
  name: OsUpdate['updater'];
  /** Starts the step that the saved state of the update names. That process replaces the state with its result. */
  start(): Promise<void>;
  isRunning(): Promise<boolean>;
  /**
   * Returns the newest installed kernel unless it runs. Absent if the updater installs no kernels beside each other.
   */
  newerKernel?(): Promise<string | undefined>;
  /** Absent unless the machine has two slots. */
  slots?: { booted(): Promise<BootedSlot>; markGood(name: string): Promise<void> };
}

export interface AgentInterfaces extends LeasePorts, Partial<Pick<PlanGuardPorts, 'kills' | 'runWithin'>> {
  /** Called after each successful pass. */
  watchdog?: () => void;
  store: Store;
  /** Current endpoints of the store. Default: the configured ones. */
  storeEndpoints?: () => readonly string[];
  /** Absent if the node has no controller to ask. */
  controllers?: { apis(): string[] };
  files: StateFiles;
  /** For the secrets of instances. */
  memory: MemoryFiles;
  facts: MachineFacts;
  addresses: MachineAddresses;
  /** User of the agent. */
  uid: number;
  /** Version of the program. */
  version: string;
  policy: LocalPolicy;
  engines: Engines;
  /** Starts the sidecar and a managed Caddy. */
  processes: ProcessStarter;
  prober: Prober;
  /** Reboots the machine, or rejects with the reason. Absent if the agent has no machine of its own. */
  reboot?: () => Promise<void>;
  /** Absent unless the configuration names an updater. */
  osUpdater?: OsUpdater | undefined;
  /** Absent unless the agent runs as the unit of an installation. */
  ufw?: (Part & { conditions(): ConditionView[] }) | undefined;
  /** Absent unless systemd runs the agent. */
  machineRenewal?: Part | undefined;
  /** Absent if the agent has no machine of its own. */
  wireguard?: WireguardPart;
  /** Of the path to an address. Never rejects. */
  measureMtu?: (ip: string) => Promise<PathFacts['mtu']>;
  /** Absent if no controller is configured. */
  signer?: Signer;
  /** The same. Never rejects. */
  askLogin?: (request: LoginRequest) => Promise<ClusterLogin>;
  /** Absent if caddy.mode is off. */
  caddy?: CaddyAdmin;
  /** Absent if caddy.mode is off. */
  hosts?: HostChecks;
  /** For the `.local` names of routes. */
  localNetwork?: LocalNetwork;
  /** Absent if the agent has no machine of its own. */
  floatingNetwork?: FloatingNetwork;
  /** The uid of `caddy.user`; undefined if the machine has no such user. Absent if caddy.mode is off. */
  findCaddyUid?: () => Promise<number | undefined>;
  /**
   * Prepares the next start of a managed Caddy as another user than the agent's; absent if the agent can't change
   * users.
   */
  prepareCaddyUser?: () => Promise<UserIds | undefined>;
  /** Absent if the agent must leave the firewall alone. */
  firewall?: Firewall;
  sidecar: (socketPath: string) => SidecarAdmin;
  /** Absent if the sidecar runs as the agent's user. */
  sidecarUser?: SidecarUser;
  /** Identifies the sidecar's build that was installed when this agent started. */
  sidecarProgram?: string;
  /** Keeps the output of an instance before its unit is removed. Never rejects. */
  keepLogs?: (instance: { service: string; instanceId: string; stack: string | undefined }) => Promise<void>;
  /** Sends output to the cluster's receiver of logs; absent if the agent serves no API. */
  forwarder?: Part & { conditions(): ConditionView[] };
  /** Learns in each pass which instances users can reach through this agent. */
  tunnels?: Part;
  /** Learns which instances run here. */
  usage?: Part;
  /** Creates the part that ranks the apps for the kernel, and reports that the machine has run out of memory. */
  watchMemory?: (onChange: () => void) => Part & { conditions(): ConditionView[] };
  /** The disk with the engines' images; undefined if it is on another machine, or not known yet. */
  engineDisk?: () => Promise<DiskSpace | undefined>;
  /** Of the disks with `data_dir` and with the engines' storage. Never rejects. */
  unusableDisks?: () => Promise<UnusableDisk[]>;
  /** Of all disks that the node depends on, with those of these bind mounts. Never rejects. */
  lowDisks?: (bindMounts: readonly string[]) => Promise<LowDisk[]>;
  /** Notes the current bind mounts, and returns the earlier ones that still have files. Never rejects. */
  previousBindMounts?: (bindMounts: readonly string[]) => Promise<string[]>;
  /** Returns those of these bind mounts to which no container can write; undefined if unknown. Never rejects. */
  unwritablePaths?: (bindMounts: readonly string[]) => Promise<UnwritablePath[] | undefined>;
  /** Returns the ids of the node's newest backups that their directory target no longer has. Never rejects. */
  lostBackups?: () => Promise<string[]>;
  /** Reads /proc/PID/mountinfo; undefined if the process has exited. Never rejects. */
  readMountinfo?: (pid: number) => Promise<string | undefined>;
  /** Learns which volumes are in use. */
  volumes?: Part;
  /** Without it, the agent neither identifies nor checks copies of volumes. */
  findCopy?: FindCopy;
  /** Without it, an app may use any database. */
  findDatabases?: FindDatabases;
  /** Without it, the agent does not know whether a stopped app still has its database. */
  findStoredDatabases?: FindStoredDatabases;
  /** Without it, only the node's firewall and trials keep calls from a new database. */
  closeApp?: CloseApp;
  /** Port of this agent's API; absent if it serves none. */
  apiPort?: number;
  /** Environment of the sidecar and Caddy. */
  environment: Record<string, string>;
}

/** Keeps the node in its cluster's WireGuard mesh, if there is one. */
export interface WireguardPart extends Part {
  conditions(): ConditionView[];
  /** Returns the ranges that go straight to a connected node; undefined if this node is in no mesh. */
  directRanges(): readonly NodeRange[] | undefined;
  /** Returns the peers that the interface and its saved state have; undefined if the last update has failed. */
  peers(): readonly Peer[] | undefined;
  /** Returns this node's key and connections; undefined if it has no key in a mesh. */
  report(): NodeReport['wireguard'];
  /** Sets the function to call when one of these results has changed. */
  onChange(listener: () => void): void;
}

/** What the agent itself does with the address that keepalived holds. */
export interface FloatingNetwork {
  has(held: KeepalivedConfig['held']): Promise<boolean>;
  /** Does nothing if the machine lacks it. */
  remove(held: KeepalivedConfig['held']): Promise<void>;
  /** Checks whether this machine or another device has it. Takes some seconds. */
  isInUse(held: KeepalivedConfig['held']): Promise<boolean>;
}

/** No call rejects. */
export interface HostChecks {
  /** Returns the presented certificate; `none` if Caddy refused the handshake, undefined if it did not respond. */
  certificate(listen: string, host: string): Promise<{ expiresAtMs: number; issuer: string } | 'none' | undefined>;
  /** Resolves a host name; empty if it does not exist, undefined if the resolver does not respond. */
  addresses(host: string): Promise<string[] | undefined>;
}

/**
 * Returns what the node has under a name or at a path. With `identifies`, a copy without an identity gets one. Throws
 * if that is unknown.
 */
export type FindCopy = (source: string, identifies: boolean) => Promise<FoundCopy | undefined>;

/**
 * Returns the databases of a running app; undefined if the agent does not see its processes. `address`: that of its
 * own network. `searched`: its directories that may have older databases.
 */
export type FindDatabases = (app: {
  pid: number;
  address: string | undefined;
  searched: readonly string[];
}) => Promise<DatabaseView | undefined>;

/**
 * Returns the databases at a place in a volume, or a few levels below it; undefined if the agent cannot look there.
 * Their paths begin with `seenAt`.
 */
export type FindStoredDatabases = (place: VolumePlace & { seenAt: string }) => Promise<FoundDatabase[] | undefined>;

/** Refuses or accepts new connections on all interfaces of the container with this main process, until it exits. */
export type CloseApp = (pid: number, isClosed: boolean) => Promise<void>;
