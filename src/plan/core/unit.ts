// Containers and processes that belong to an agent: how an engine creates and reports them. Plain data.
import type { ContainerOptions } from '#model/apps/run.ts';
import type { Publication, Run } from '#model/core/generated.ts';
import type { DriverOpts } from '#model/volumes/network-volumes.ts';

/** Docker's own DNS server listens at this address in each container. */
export const dockerDns = '127.0.0.11';

export type UnitState = 'created' | 'running' | 'exited';

/** Labels that identify an agent's own units. The agent changes only units with its cluster and node. */
export interface UnitLabels {
  cluster: string;
  node: string;
  service: string;
  instance: string;
  revision: string;
}

/** A container of Docker Compose that has run on the data of the service that replaces it. */
export interface SecondWriter {
  container: string;
  service: string;
  /** When it was last seen running. */
  seen_at: string;
  /** Why it could not be killed; absent if it no longer runs there. */
  problem?: string;
}

/** Why a health check in a container failed. */
export interface CheckFailure {
  /** Absent if the check did not end by itself, or did not start. */
  exitCode?: number;
  output: string;
  /** Set if it ran longer than this. */
  timeoutMs?: number;
}

/** The result of the health checks that the engine runs in a container. */
export interface UnitHealth {
  state: 'starting' | 'healthy' | 'unhealthy';
  /** Failures in a row, without those of the start period. */
  failures: number;
  /** The last check since the start of the container, if it failed. */
  failure?: CheckFailure;
  /** What the last check printed after `note: `, if it passed. */
  note?: string;
  /**
   * The check, while the container is starting and its engine waits a long interval for each one: Podman, and Docker
   * before 25.
   */
  late?: { command: string[]; timeoutMs: number };
}

/** A container or process of the agent, as observed. */
export interface Unit {
  /** Container id, or `pid:starttime` of a process. */
  id: string;
  labels: UnitLabels;
  state: UnitState;
  /** Last start, ms since 1970 on the engine's clock; absent if it never started. */
  startedAt?: number;
  /** Last exit, on the same clock; absent if unknown. */
  endedAt?: number;
  exitCode?: number;
  /** How many processes of this run the kernel has killed for lack of memory, as far as the engine knows. */
  oomKills?: number;
  /** The engine's error if the start failed. */
  error?: string;
  pid?: number;
  /** User of a process; absent: that of the agent which started it. */
  uid?: number;
  /**
   * A container's address on its service's bridge, also while it is stopped if the address is fixed; absent if this
   * machine can't reach it.
   */
  address?: string;
  /** Set if the container is on the host network. */
  hasHostNetwork?: true;
  /** The id of the container whose namespaces it joins. */
  joined?: string;
  /** The file that the container has as /etc/resolv.conf; absent if the engine writes one. */
  resolvConf?: string;
  /** The container's DNS servers, if the agent chose them when it created the container. */
  dns?: string[];
  /** Those of its volumes that have the name of one of an image. */
  imageVolumes?: string[];
  /** The named volumes and the paths of the machine that a container can write to; absent if unknown. */
  written?: string[];
  /** Of a running container with a health check of its own, or of its image. */
  health?: UnitHealth;
}

/** How a container beside an app has ended. */
export interface BesideResult {
  exitCode: number;
  /** The end of its output. */
  output: string;
  /**
   * The paths that differ from its image, with the directories above them. Its mounts and its working directory do not
   * count.
   */
  changed: string[];
}

/**
 * The health check of a new container. Without `command` it is that of the image, whose own times and retries count.
 */
export interface UnitCheck {
  command?: string[];
  intervalMs: number;
  timeoutMs: number;
  startPeriodMs: number;
  /** Between the checks of the start period, until the first pass. */
  startIntervalMs: number;
  /** Failures in a row until the container is unhealthy. */
  retries: number;
}

/** A port of the machine that leads to an app. */
export interface PublishedPort {
  addr: string;
  port: number;
  containerPort: number;
}

/** A named volume or a path of the machine. */
interface UnitVolume {
  source: string;
  target: string;
  readOnly: boolean;
  /** A named volume that the cluster did not create. */
  isExternal?: boolean;
  /** For a share of NFS or CIFS. */
  driverOpts?: DriverOpts;
  mustExist?: boolean;
  /** A path at which a database server has not run yet. */
  isNewDatabase?: boolean;
  /** For a path, with SELinux. */
  relabel?: 'shared' | 'private';
  /** For a named volume that does not exist yet. */
  pool?: string;
  /** The container sees only the single file of a named volume. */
  isFile?: boolean;
  /** The engine copies no files of the image into it. */
  hidesImage?: boolean;
  /** SHA-256 of the archive with the files of a new volume. */
  content?: string;
  /** `content` is a change that a volume which exists must get too. */
  needsUpdate?: boolean;
  /** For advice: the stack that sends the archive, and the instance as `SERVICE/SLOT`. */
  sentFor?: { stack: string; slot: string };
}

/** A directory or a file to which no container can write, because Docker has userns-remap. */
export interface UnwritablePath {
  /** As services name it. */
  source: string;
  /** Without symlinks. */
  path: string;
  owner: { uid: number; gid: number };
  /** The ids that root in a container has on the machine. */
  remap: { uid: number; gid: number };
  /** A `chown` could reach other files: it has volumes or backups, or an app could redirect it by a symlink. */
  keepsOwner: boolean;
}

/** A file or directory that the agent has written, and that a unit gets read-only. */
export interface FileMount {
  source: string;
  target: string;
}

/** The secrets of a unit, as paths in the machine's memory. */
export interface UnitSecrets {
  /** A file with a JSON object. */
  variables: string;
  mounts: FileMount[];
}

/** Everything that an engine needs to create a unit, with all defaults resolved. */
export interface UnitSpec {
  labels: UnitLabels;
  image?: string;
  command?: string[];
  /** Only with `isModule`: of the file that `command` names. */
  digest?: string;
  args?: string[];
  /** An existing unit of systemd, in place of a command. */
  unit?: string;
  env: Record<string, string>;
  /** Variables of a hook. They have precedence even over those of secrets. */
  hookEnv?: Record<string, string>;
  envFile?: string;
  secrets?: UnitSecrets;
  user?: string;
  volumes: UnitVolume[];
  /** The names for the volumes that the image declares. Absent: the engine gives each container new ones. */
  imageVolumes?: { prefix: string; slot: number };
  /** They count as volumes that the image declares. */
  volumePaths?: string[];
  /**
   * Port of the machine where callers reach the app. Absent for a container that is reached at its own address only.
   */
  publish?: PublishedPort;
  /** The same for extra ports. */
  publishExtra?: PublishedPort[];
  /** The declared TCP ports of a container. Programs that read Docker's API, such as Traefik, look for them there. */
  exposed?: number[];
  /** Further ports of the machine that lead to a container. Neither the agent nor the sidecar uses them. */
  publications?: Publication[];
  /** Name of the service's network; only with `hasOwnNetwork`. */
  network?: string;
  /** The id of the container that `container.join` means. */
  joined?: string;
  /** The cgroup by which the firewall knows a container on the host network. */
  cgroup?: string;
  /** Fixed address on that network; the engine chooses one if it is absent. */
  address?: string;
  /**
   * The DNS server for names of services. It comes before those of `container.dns`; without both, the machine's count.
   */
  dns?: string[];
  /**
   * A file that the container gets as /etc/resolv.conf, if the engine can mount it. Only Docker's own server then asks
   * `dns`.
   */
  resolvConf?: string;
  cpuMillicores?: number;
  memoryBytes?: number;
  /** Absent: that of the image, or else SIGTERM. */
  stopSignal?: string;
  check?: UnitCheck;
  /**
   * The order for which a container runs, or another id of its work beside an app. The agent does not take it for an
   * app.
   */
  order?: string;
  /** The container writes to a private layer over its mounts: no other process sees its files or its sockets there. */
  isTrial?: boolean;
  /** The unit starts only once. Its exit code must stay available to the next agent too. */
  once?: boolean;
  sandbox: {
    /** All capabilities of a container. */
    capAdd: string[];
    noNewPrivileges: boolean;
    /** Absent: no limit. */
    pidsLimit?: number;
    readOnlyRoot: boolean;
    unconfined?: NonNullable<NonNullable<Run['sandbox']>['unconfined']>;
  };
  /** Only with `isContainer`. */
  container?: ContainerOptions;
}

/** The bridge of a service on this node. */
export interface UnitNetwork {
  name: string;
  service: string;
  /** CIDR. */
  subnet: string;
  gateway: string;
  /** Name of its interface on this machine; absent if the engine runs elsewhere, or without root. */
  bridge?: string;
  /** Only of the service's second network, for containers with `run.ipv6`. */
  ipv6?: { subnet: string; gateway: string };
}
