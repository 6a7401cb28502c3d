// Generated from schemas/ by `make generate`. Do not edit.

/**
 * A DNS label: lower-case letters, digits and inner dashes, at most 63 characters.
 */
export type DnsLabel = string;
/**
 * Version of a secret: a keyed hash of its scope, name and value.
 */
export type SecretVersion = string;
/**
 * RFC 3339 date and time with zone.
 */
export type Timestamp = string;
/**
 * A SHA-256 in lower-case hex.
 */
export type Sha256 = string;
/**
 * Path of a repository in its target. Its password is derived from it.
 */
export type RepositoryPath = string;
/**
 * The short id of a snapshot of restic.
 */
export type SnapshotId = string;
/**
 * The first 16 hex digits of the digest of run, ports, protocol, resources, restart and the command of health.
 */
export type RevisionId = string;
/**
 * The name of a file of WAL.
 */
export type WalSegment = string;
/**
 * `repair` reads the whole repository, and repairs it if it is damaged. `recheck` finds the damaged backups that a later one has made whole. `list` finds inherited backups. Only a user requests the others.
 */
export type MaintenanceWork = 'repair' | 'recheck' | 'list' | 'delete_damaged' | 'delete_expired' | 'delete_inherited';
/**
 * A node id: DNS labels joined by dots, 63 characters at most.
 */
export type NodeId = string;
/**
 * Work on the repositories that has not succeeded yet, in order.
 *
 * @maxItems 32
 *
 * Items: One piece of work.
 */
export type Maintenance = {
  work: MaintenanceWork;
  target: DnsLabel;
  repository: RepositoryPath;
  /**
   * The node that has met the damage. Each node may have a directory of its own.
   */
  node_id?: NodeId;
  /**
   * From then on, no backup of that repository starts until the work has ended.
   */
  due_at: Timestamp;
  expired?: ExpiredBackups;
  /**
   * The index of the repository lists data that this work has deleted. It is retried, and no backup starts meanwhile.
   */
  is_index_stale?: boolean;
  /**
   * Why the last attempt has failed. A deletion is retried only with `is_index_stale`.
   */
  problem?: string;
  /**
   * Failed attempts in a row.
   */
  failures?: number;
}[];
/**
 * The snapshots that lack data after a repair.
 *
 * @maxItems 1000
 *
 * Items: One of them.
 */
export type DamagedSnapshots = {
  id: SnapshotId;
  target: DnsLabel;
  repository: RepositoryPath;
}[];
/**
 * Access to a machine: `read:PATH`, `write:PATH`, `relabel:PATH`, `volume:NAME`, `mount:SHARE`, `docker_network:NAME`, `device:PATH`, `device_rule:RULE`, `gpu:ID`, `capability:NAME`, `user:USER`, `unit:NAME`, `guest:ADDRESS`, `loopback:PORT`, `unconfined:PROFILE`, `privileged`, `network`, `pid`, `ipc`, `metadata`, `process` or `wasi`; or to what a grant reserves: `data:VOLUME`, `name:ALIAS`, `namespaces:SERVICE`. `port:PORT`: a route leads to a TCP port that the service does not declare. `port:PORT/udp`: a route leads to a UDP port.
 *
 * @maxItems 512
 *
 * Items: One kind of access, with its value
 */
export type HostAccess = string[];
/**
 * Identity of a copy of a volume, as its agent finds it on the disk. `any`: the copy exists, and its identity is unknown. `unchecked`: it is in memory, or the agent does not see it.
 */
export type CopyId = string;
/**
 * The databases of the slot that the app uses, or that it has left for a new one. Observed by the agent.
 *
 * @maxItems 16
 */
export type KnownDatabases = KnownDatabase[];
/**
 * A way to run an app.
 */
export type DriverName = 'docker' | 'process' | 'wasi';
/**
 * A TCP port.
 */
export type Port = number;
/**
 * An IPv4 or IPv6 address, without port or zone.
 */
export type Ip = string;
/**
 * The name of a container.
 */
export type ContainerName = string;
/**
 * Name of a subset.
 */
export type SubsetName = string;
/**
 * Groups of instances, such as the primary and the standbys of a database. An instance is in the first subset whose check passes. The name of the service leads only to the first subset, and `SERVICE.NUMBER.mesh` to the instance of a slot. Only the service itself reaches its `extra_ports`.
 *
 * @minItems 1
 * @maxItems 4
 */
export type Subsets = Subset[];
/**
 * A program and its arguments. It runs in a container of its own, with the image, network and secrets of the app.
 *
 * @maxItems 64
 */
export type BackupCommand = string[];
/**
 * A run of a job: a DNS label.
 */
export type RunId = string;
/**
 * `dump`: a database's dump, and the other files. `sqlite`: consistent copies of SQLite, and the other files. `stopped`: the files of a stopped app. `paused`: those of a paused app. `files`: a copy of changing files.
 */
export type BackupContent = 'files' | 'dump' | 'sqlite' | 'stopped' | 'paused';
/**
 * If its dump lacks databases of the server: a digest of their names.
 */
export type MissingDatabases = string;
/**
 * The backup of a stack that it is a part of, as `STACK/ID`.
 */
export type BackupRun = string;
/**
 * Databases of one server.
 *
 * @maxItems 100
 *
 * Items: Its name in the server.
 */
export type DatabaseNames = string[];
/**
 * The environment of the cluster. It decides whether calls between services use mTLS by default.
 */
export type Environment = 'dev' | 'stg' | 'prod' | 'test';
/**
 * Addresses, or networks such as 10.0.0.0/8.
 *
 * @minItems 1
 * @maxItems 256
 *
 * Items: An IPv4 or IPv6 address or network.
 */
export type AddressRanges = string[];
/**
 * A host name, lower case.
 */
export type Hostname = string;
/**
 * An IPv4 address without a prefix length, or a host name in lower case.
 */
export type FloatingAddress = string;
/**
 * Id of a master key: a hash of it.
 */
export type MasterKeyId = string;
/**
 * A revision of the store.
 */
export type ModRevision = number;
/**
 * The stack of a secret; `_` for services without a stack, `_cluster` for the cluster's own keys.
 */
export type SecretScope = string;
/**
 * A secret of the service's stack; without a stack, a secret without one.
 */
export type RouteSecret = string;
/**
 * Remove `path` from the path of the request, and send it in X-Forwarded-Prefix.
 */
export type RouteStripPrefix = boolean;
/**
 * Larger bodies of requests get the status 413.
 */
export type RouteMaxBody = number;
/**
 * Compresses text responses with zstd or gzip, if the client accepts that and the app has not compressed them.
 */
export type RouteCompress = boolean;
/**
 * A cookie keeps each client at one instance while that instance is ready.
 */
export type RouteSticky = boolean;
/**
 * HTML for the status 503 while no instance is ready or reachable. Absent: a plain page.
 */
export type RoutePage = string;
/**
 * IPv4 address of its container on the bridge of its service, if other nodes can route calls to it. Observed by the agent.
 */
export type ContainerAddress = string;
/**
 * The TCP ports at which its container has listened so far, if it belongs to a stack. Observed by the agent.
 *
 * @maxItems 64
 */
export type ListeningPorts = Port[];
/**
 * The versions that its app has of the files of `run.secrets` that change without a restart. Observed by the agent.
 *
 * @maxItems 64
 */
export type SecretVersions = SecretVersion[];
/**
 * The result of the verify probe, while its assignment asks for it. `failing`: its failures do not count yet.
 */
export type VerifyResult = 'passed' | 'failing' | 'failed';
/**
 * The text after `note: `, if the output of its passing health check begins with that, such as the lag of a standby. Observed by the agent, about every 30 seconds.
 */
export type HealthNote = string;
/**
 * Its machine kills it this many seconds after the agent's last contact with the store, even if the agent is dead. Only with `disconnect.stop_after_s`. Observed by the agent.
 */
export type FenceS = number;
/**
 * Its container has volumes of `run.image_volumes`, so it ends before its successor starts. Observed by the agent.
 */
export type HasImageVolumes = boolean;
/**
 * The writable bind mounts to which its container can't write, because Docker has `userns-remap`. Observed by the agent.
 *
 * @maxItems 16
 *
 * Items: A directory or a file that belongs to a user of the machine.
 */
export type UnwritableMounts = {
  /**
   * Its path, without symlinks.
   */
  path: string;
  /**
   * Its owner.
   */
  uid: number;
  /**
   * The `UID:GID` that lets the app write. Absent for a path of the system, whose owner must stay.
   */
  new_owner?: string;
}[];
/**
 * The volumes of `run.image_volumes` that have data. Observed by the agent.
 *
 * @maxItems 32
 *
 * Items: Name of a volume.
 */
export type WrittenVolumes = string[];
/**
 * A normalized path, in which `/` is the volume itself.
 */
export type PathInVolume = string;
/**
 * Architecture of a processor, as images name it: `amd64`, `arm64`, …
 */
export type Arch = string;
/**
 * `ID` and `VERSION_ID` of /etc/os-release, as the agent reports them: `debian 12`. A host of Proxmox VE has its own name and version: `proxmox 9.0`.
 */
export type System = string;
/**
 * Devices for apps, as the agent reports them: GPUs, accelerators, cameras, serial adapters, sound, KVM, FUSE and TUN.
 *
 * @maxItems 64
 *
 * Items: Path of a device.
 */
export type DevicePaths = string[];
/**
 * The engine that runs the driver `docker`, as the agent reports it, such as `podman`; absent: Docker.
 */
export type ContainerEngine = string;
/**
 * Whether Docker has `userns-remap`, as the agent reports it. The node then gets no container that is privileged, or shares a namespace of the host.
 */
export type HasUsernsRemap = boolean;
/**
 * `stream_close_delay`: websockets survive a change of routes. `proxy_protocol`: it reads that protocol. `trusted_proxies_strict`: it finds the client behind several proxies.
 */
export type CaddyFeature = 'stream_close_delay' | 'proxy_protocol' | 'trusted_proxies_strict';
/**
 * The disks for volumes, as the agent reports them. `default` is the disk of the engine.
 *
 * @maxItems 17
 *
 * Items: One pool. Without sizes, its mount is missing.
 */
export type Pools = {
  /**
   * Name of the pool.
   */
  name: DnsLabel;
  /**
   * Size of its file system.
   */
  size_bytes?: number;
  /**
   * Free space; updated after a change of 5 %.
   */
  free_bytes?: number;
  /**
   * Whether it is a union of mergerfs, which takes no database.
   */
  is_union?: boolean;
}[];
/**
 * Names or paths of the copies that a move or a restore has marked: no app starts on them. Observed by the agent.
 *
 * @maxItems 256
 *
 * Items: Name or path.
 */
export type MarkedVolumes = string[];
/**
 * Paths of the machine that an instance has mounted for writing, that none mounts now, and that still have files.
 *
 * @maxItems 256
 *
 * Items: A path.
 */
export type PreviousBindMounts = string[];
/**
 * The ids of the node's newest backups of volumes that their directory target no longer has.
 *
 * @maxItems 256
 */
export type LostNodeBackups = SnapshotId[];
/**
 * The step of a task that has several. `send`: `prepare`, `copy`, `final`, then `commit` or `abort`. `receive` and `revert`: `prepare`, then `commit` or `abort`. `outdate`: `mark`, `delete`, or `commit`, which sets the copies aside. `backup`: none; with a stop `prepare`, `final`, `delete`. `restore`: `prepare`, then `commit` or `abort`. `pause`: `copy`, `prepare`, then `pause` and `capture`, or `final` for a whole pause on one node, then `resume`.
 */
export type OrderStep =
  'prepare' | 'copy' | 'final' | 'commit' | 'abort' | 'mark' | 'delete' | 'pause' | 'capture' | 'resume';
/**
 * More names under which the services of the same `stack` reach this one. An underscore in a name is like a hyphen. In a stack with access to a machine, a name with a dot needs a grant.
 *
 * @maxItems 32
 */
export type Aliases = string[];
/**
 * The networks that a service of a `stack` joins, by the names that Docker Compose gives them. Default: `STACK_default`. Services on a common network may call each other, unless a policy denies exactly that pair. Stacks on the same network know the short names and aliases of the services there.
 *
 * @minItems 1
 * @maxItems 32
 */
export type Networks = string[];
/**
 * Containers of Docker Compose, as they were before a takeover.
 *
 * @maxItems 256
 *
 * Items: One container.
 */
export type OldContainers = {
  /**
   * Its id in the engine.
   */
  id: string;
  name: ContainerName;
  /**
   * The service that replaces it.
   */
  service?: DnsLabel;
  /**
   * It starts after the containers with a lower number, and stops before them.
   */
  stage: number;
  /**
   * Only such a container starts again.
   */
  is_running: boolean;
  /**
   * Its restart policy, as for `docker run --restart`.
   */
  restart: string;
  /**
   * The id of its image, if the service runs that as a pushed one.
   */
  image?: string;
  /**
   * The service has its host name, which is the start of its id.
   */
  has_kept_hostname?: boolean;
}[];

export interface Records {
  AlertChannel?: AlertChannel;
  AlertState?: AlertState;
  ApiRequest?: ApiRequest;
  Archive?: Archive;
  Assignment?: Assignment;
  AuditHead?: AuditHead;
  AuditRecord?: AuditRecord;
  BackupRequest?: BackupRequest;
  BackupTarget?: BackupTarget;
  Backup?: Backup;
  CertificateAuthorities?: CertificateAuthorities;
  CallTarget?: CallTarget;
  Catalog?: Catalog;
  CertificateBinding?: CertificateBinding;
  ClientCertificate?: ClientCertificate;
  ClusterMeta?: ClusterMeta;
  ContainerRange?: ContainerRange;
  Controller?: Controller;
  Credential?: Credential;
  DatabaseChange?: DatabaseChange;
  DeploymentStatus?: DeploymentStatus;
  Deployment?: Deployment;
  Event?: Event;
  Grant?: Grant;
  IngressTable?: IngressTable;
  InstanceReport?: InstanceReport;
  IssuedCertificate?: IssuedCertificate;
  JobOutput?: JobOutput;
  JobRun?: JobRun;
  JoinToken?: JoinToken;
  Liveness?: Liveness;
  LoginBudget?: LoginBudget;
  MasterKeys?: MasterKeys;
  Move?: Move;
  MTLSPolicy?: MTLSPolicy;
  NodeReport?: NodeReport;
  Node?: Node;
  OidcSettings?: OidcSettings;
  OrderReport?: OrderReport;
  Peer?: Peer;
  Quota?: Quota;
  Rebalance?: Rebalance;
  RollingReboot?: RollingReboot;
  RevokedCertificate?: RevokedCertificate;
  RunSpec?: RunSpec;
  SecretValue?: SecretValue;
  Secret?: Secret;
  SeenCalls?: SeenCalls;
  ServiceAddress?: ServiceAddress;
  ServiceInstance?: ServiceInstance;
  ServiceRevision?: ServiceRevision;
  ServiceStatus?: ServiceStatus;
  Service?: Service;
  StackBackup?: StackBackup;
  StackStatus?: StackStatus;
  Stack?: Stack;
  StoreHistory?: StoreHistory;
  Takeover?: Takeover;
  TlsReport?: TlsReport;
  User?: User;
  VolumeOrder?: VolumeOrder;
  Volume?: Volume;
  WaitingMachine?: WaitingMachine;
}
/**
 * A receiver of alerts: key `alerts/channels/{name}`. `cluster alert add` writes it, and stores its URL as a secret.
 */
export interface AlertChannel {
  name: DnsLabel;
  /**
   * What the receiver gets. `heartbeat`: no alerts, but a regular GET request while the cluster is able to send them.
   */
  format: 'json' | 'slack' | 'ntfy' | 'email' | 'heartbeat';
  /**
   * Host of its URL, for users.
   */
  host: string;
  /**
   * Of the secret with its URL.
   */
  url_version: SecretVersion;
  /**
   * Sender of e-mails.
   */
  from?: string;
  /**
   * Recipients of e-mails.
   *
   * @maxItems 20
   *
   * Items: An address.
   */
  to?: string[];
  /**
   * Seconds that a problem must last before its alert, and be absent before it is over. For a heartbeat: the longest time between two requests.
   */
  delay_s: number;
  /**
   * A new value makes the leading controller send a test.
   */
  test_id?: string;
}
/**
 * What a channel has received, and must still receive: key `alerts/state/{name}`. The leading controller writes it.
 */
export interface AlertState {
  name: DnsLabel;
  /**
   * Problems that have an alert, and are not over.
   *
   * @maxItems 2000
   *
   * Items: A problem.
   */
  open: {
    /**
     * The same in the alert of a problem and in that of its end.
     */
    key: string;
    /**
     * What it concerns.
     */
    subject: string;
    /**
     * Notices send no alert.
     */
    severity: 'critical' | 'warning';
    /**
     * Code in snake_case.
     */
    reason: string;
  }[];
  /**
   * The alert that the receiver has not confirmed.
   */
  pending?: {
    /**
     * The same in each attempt.
     */
    id: string;
    /**
     * When it was created.
     */
    at: Timestamp;
    /**
     * New and worse problems, the most severe first.
     *
     * @maxItems 20
     *
     * Items: A problem.
     */
    firing: {
      /**
       * The same in the alert of a problem and in that of its end.
       */
      key: string;
      /**
       * What it concerns.
       */
      subject: string;
      /**
       * Notices send no alert.
       */
      severity: 'critical' | 'warning';
      /**
       * Code in snake_case.
       */
      reason: string;
      stack?: DnsLabel;
      /**
       * Since when.
       */
      since: Timestamp;
      /**
       * For the operator.
       */
      message: string;
      /**
       * What to do.
       */
      advice: string;
    }[];
    /**
     * Their number, also of those that are not listed.
     */
    firing_count: number;
    /**
     * Problems that are over.
     *
     * @maxItems 20
     *
     * Items: A problem.
     */
    resolved: {
      /**
       * The same in the alert of a problem and in that of its end.
       */
      key: string;
      /**
       * What it concerns.
       */
      subject: string;
      /**
       * Notices send no alert.
       */
      severity: 'critical' | 'warning';
      /**
       * Code in snake_case.
       */
      reason: string;
    }[];
    /**
     * Their number, also of those that are not listed.
     */
    resolved_count: number;
  };
  /**
   * Absent if the last attempt succeeded.
   */
  failure?: {
    /**
     * The first failed attempt.
     */
    since: Timestamp;
    /**
     * Why the last one failed.
     */
    problem: string;
  };
  /**
   * Of the last test that was attempted.
   */
  test_id?: string;
}
/**
 * A request to the API with an `Idempotency-Key`, kept for an hour: key `requests/{person_sha256}/{key_sha256}`.
 */
export interface ApiRequest {
  /**
   * Hash of the user's name, or of its subject at the OIDC provider.
   */
  person_sha256: Sha256;
  /**
   * Hash of the key.
   */
  key_sha256: Sha256;
  /**
   * Hash of the key, the user's roles, the operation and its input.
   */
  request_sha256: Sha256;
  /**
   * The record of a failed request is deleted.
   */
  state: 'running' | 'done';
  /**
   * The result as JSON; absent if it is secret or large.
   */
  result?: string;
}
/**
 * The base backups and the WAL of one slot of a PostgreSQL server: key `backups/archives/{service}/{slot}`. The controller writes it, and keeps it if the server is deleted.
 */
export interface Archive {
  service: DnsLabel;
  /**
   * Slot of the service, in digits.
   */
  slot: string;
  /**
   * The stack of the service.
   */
  stack?: DnsLabel;
  repository: RepositoryPath;
  /**
   * The base backups, newest first.
   *
   * @maxItems 200
   *
   * Items: A base backup. It restores each time from `at` to the `until` of its newest WAL.
   */
  bases: {
    id: SnapshotId;
    target: DnsLabel;
    /**
     * Its repository, if it is inherited from before a restore of the cluster.
     */
    repository?: RepositoryPath;
    /**
     * The image of the server at that time.
     */
    image: string;
    /**
     * The revision that ran.
     */
    revision?: RevisionId;
    /**
     * When it was saved.
     */
    at: Timestamp;
    /**
     * The first one that its replay needs. Absent once it gets no more WAL.
     */
    segment?: WalSegment;
    /**
     * The newest snapshot, and the first one of each hour.
     *
     * @maxItems 200
     */
    wal: WalSnapshot[];
    /**
     * The time to which a verification has replayed it.
     */
    verified_until?: Timestamp;
    /**
     * Its last replay has failed, so it counts only up to `verified_until`.
     */
    has_failed?: boolean;
  }[];
  /**
   * The controller's clock was set back, to before the newest WAL. If it jumps forward by as much, it was behind.
   */
  step_back?: {
    /**
     * The newest base backup before that step.
     */
    base: SnapshotId;
    /**
     * By how many seconds.
     */
    by_s: number;
    /**
     * When a jump forward undid it.
     */
    undone_at?: Timestamp;
    [k: string]: unknown;
  };
  /**
   * The cluster's `epoch` when a node last searched the repository for backups that this record lacks.
   */
  epoch?: number;
  /**
   * Since when the server needs its WAL archived.
   */
  active_since?: Timestamp;
  /**
   * The last order that has continued the WAL. The next one checks that it has the same data. Absent if the node has no spool.
   */
  last_order?: DnsLabel;
  /**
   * The WAL since the base backup takes so much space on the node that the next one is due.
   */
  is_large?: boolean;
  /**
   * Since when old snapshots are being deleted. Other work waits for that.
   */
  pruning_since?: Timestamp;
  /**
   * Why no WAL can be archived now.
   */
  obstacle?: string;
  /**
   * When and why WAL was last lost before it was archived.
   */
  gap?: ArchiveAttempt;
  /**
   * For the WAL.
   */
  wal?: ArchiveAttempt;
  /**
   * For a base backup, or the search of the repository.
   */
  base?: ArchiveAttempt;
  /**
   * For a verification.
   */
  verify?: ArchiveAttempt;
  /**
   * For the deletion of old snapshots.
   */
  prune?: ArchiveAttempt;
  maintenance?: Maintenance;
  damaged?: DamagedSnapshots;
  /**
   * When the repository last had a new snapshot of another cluster. Earlier snapshots stay for 90 days from then.
   */
  second_writer_at?: Timestamp;
  /**
   * When a repair last found no damage. The next one waits for an hour.
   */
  intact_at?: Timestamp;
}
/**
 * A snapshot with all WAL since a base backup.
 */
export interface WalSnapshot {
  id: SnapshotId;
  /**
   * The last time that a replay of it reaches, by the server's clock.
   */
  until: Timestamp;
}
/**
 * The last attempt at one kind of work on an archive.
 */
export interface ArchiveAttempt {
  /**
   * When it began, or failed.
   */
  at: Timestamp;
  /**
   * Why it failed.
   */
  problem?: string;
  /**
   * Failed attempts in a row.
   */
  failures?: number;
}
/**
 * For `delete_expired`: what an operator has confirmed.
 */
export interface ExpiredBackups {
  /**
   * The newest backup. If the target lacks it, the old ones stay.
   */
  saved: SnapshotId;
  /**
   * The backups to delete.
   *
   * @maxItems 1000
   */
  forget: SnapshotId[];
}
/**
 * With its RunSpec, everything that an agent needs to run one instance: key `assignments/{node_id}/{service}/{instance_id}`. The controller writes and deletes it in one transaction with its instance.
 */
export interface Assignment {
  instance_id: DnsLabel;
  service: DnsLabel;
  node_id: NodeId;
  /**
   * The stack of its service.
   */
  stack?: DnsLabel;
  /**
   * Slot of the service.
   */
  slot?: number;
  /**
   * No other slot has had a copy of its replicated volume since it was created. The app gets the id of the instance in `PHOTONCLOUD_SEED`.
   */
  is_seed?: boolean;
  revision?: RevisionId;
  /**
   * False: another program starts the app; the agent only runs its sidecar and probe. `host_access` then lists what needs a grant beyond the registration.
   */
  managed: boolean;
  host_access?: HostAccess;
  /**
   * State that the controller wants.
   */
  desired: 'running' | 'draining' | 'stopped';
  /**
   * The copies without which the agent does not start the app, by name or path.
   */
  copies?: Copies;
  /**
   * The databases of the slot. The app gets no calls if it uses another one in their place.
   */
  databases?: KnownDatabases;
  /**
   * When the controller restored its instance's record after a manual deletion; another instance replaces it as `update` allows.
   */
  restored_at?: Timestamp;
  /**
   * Until when connections may stay open, by the controller's clock; the agent counts `drain_s` from the moment when it learns of the drain.
   */
  drain_deadline?: Timestamp;
  /**
   * Seconds that a draining instance may keep its connections.
   */
  drain_s?: number;
  /**
   * The RunSpec of this node and service that has its `run`.
   */
  spec_id?: string;
  /**
   * What it runs. With `spec_id`, the store omits it; `photoncloud-ctl get` shows that of the RunSpec.
   */
  run?: Run;
  /**
   * Repository digest to run, if one is recorded.
   */
  image_digest?: string;
  resources?: Resources;
  health: Health;
  /**
   * The verify probe: the agent repeats this GET request until the app responds with a status below 500. Present only during a rollout.
   */
  verify?: {
    /**
     * Path of the request.
     */
    path: string;
    /**
     * One of its extra ports; absent: the main port.
     */
    port?: Port;
    /**
     * Headers by name, in lower case.
     */
    headers: {
      /**
       * Printable ASCII.
       */
      [k: string]: string;
    };
    /**
     * What a new instance waits for: a pass, or any final result. Absent: the probe does not affect its state.
     */
    ready_after?: 'pass' | 'result';
    /**
     * Seconds of failures until the probe has failed. Absent while a service that the app may need is starting.
     */
    fails_after_s?: number;
  };
  /**
   * Protocol of the service.
   */
  protocol?: 'http' | 'grpc' | 'tcp';
  /**
   * Address of the app. Absent for a mesh-only assignment. Calls reach a container at its own address and container_port.
   */
  app?: {
    /**
     * Address of a process, or of the published port of a container.
     */
    addr: Ip;
    port: Port;
    /**
     * Port inside the container; equal to port for a process.
     */
    container_port: Port;
  };
  /**
   * Its extra ports.
   *
   * @maxItems 32
   */
  extra_ports?: InstancePort[];
  subsets?: Subsets;
  /**
   * The sidecar.
   */
  mesh: {
    /**
     * Whether the instance has a sidecar.
     */
    mode: 'agent' | 'none';
    /**
     * Set if calls to the service pass the sidecars also on one machine: it has `mtls_required`, `subsets` or `traffic.max_requests`.
     */
    needs_sidecars?: boolean;
    /**
     * Address where the sidecar accepts calls from other nodes.
     */
    bind?: {
      addr: Ip;
      port: Port;
    };
    /**
     * Whether callers reach every port of the container through `bind`: it belongs to a stack.
     */
    every_port?: boolean;
    /**
     * Port of the sidecar's outbound proxy, one per service and node.
     */
    control?: Port;
    /**
     * Fixed local ports of called services.
     *
     * @maxItems 10000
     *
     * Items: A fixed local port.
     */
    upstreams?: {
      service: DnsLabel;
      /**
       * The called extra port; absent: the main port.
       */
      port?: Port;
      bind: Port;
    }[];
    /**
     * The TCP and UDP routes of an ingress node.
     *
     * @maxItems 256
     */
    streams?: StreamRoute[];
  };
  backup?: BackupCommands;
  pre_stop?: PreStop;
  /**
   * Services that are ready before the app starts after a boot, and stop after it in a shutdown.
   *
   * @maxItems 32
   */
  after?: DnsLabel[];
  /**
   * The same for services that only must have started.
   *
   * @maxItems 32
   */
  after_started?: DnsLabel[];
  /**
   * Seconds without the store until the agent stops the instance; absent: never.
   */
  stop_after_s?: number;
  /**
   * The task that it runs: started once, never restarted.
   */
  job?: JobTask;
}
/**
 * The identity of each copy on which the app has started, by name or path. Observed by the agent.
 */
export interface Copies {
  [k: string]: CopyId;
}
/**
 * A database in a volume, as its agent finds it on the disk.
 */
export interface KnownDatabase {
  /**
   * Its kind and a hash of its identity. `any`: the slot accepts the next database that its app uses; with `volume`, only one in that volume.
   */
  id: string;
  /**
   * Name or path of its volume.
   */
  volume?: string;
  /**
   * Its directory, as the app last had it.
   */
  path?: string;
  /**
   * Set if it last started as a standby, or as a member of a Galera cluster.
   */
  standby?: boolean;
  /**
   * The revision of the service that last used it.
   */
  revision?: RevisionId;
  /**
   * The major version of PostgreSQL that its files have. Absent for other databases.
   */
  version?: number;
  /**
   * Set if its server has had a Unix socket in a volume or a bind mount.
   */
  socket?: boolean;
  /**
   * Set by `volume start-unchecked`: the app also starts if its trial shows no database.
   */
  start_unchecked?: boolean;
}
/**
 * What to run: the image or the program, with its environment variables, volumes and other options.
 */
export interface Run {
  /**
   * How the app runs: as a container (`docker`), as a process of the machine (`process`), or as a WebAssembly module (`wasi`).
   *
   * @default "docker"
   */
  driver?: DriverName;
  /**
   * The container image, such as `nginx:1.27`, or the id that `photoncloud-ctl cluster image push` prints. Only for the driver `docker`.
   */
  image?: string;
  /**
   * A deployer, a commit or a template has decided what this container executes, so it runs only on nodes whose `policy.deployers` allows that. The controller sets it, and only an operator removes it.
   */
  by_deployer?: boolean;
  /**
   * The `image` with `@` and the digest that runs. `stack deploy`, `stack pull` and `rollout restart --keep-image` write it, and a plain `rollout restart` removes it. It is ignored if it names another image.
   */
  pinned_image?: string;
  /**
   * Adds packages or files to `image`. A node builds the result once. Not for a service with host access.
   */
  build?: {
    /**
     * Commands for `/bin/sh -e`, which run as root in a confined container of `image`. The files that they change become part of the image.
     */
    script: string;
  };
  /**
   * Overrides the entrypoint of the image, and `[""]` removes it. For a process: the program and its first arguments. For the driver `wasi`: the path of the module on the node.
   *
   * @minItems 1
   * @maxItems 64
   */
  command?: string[];
  /**
   * `sha256:` and the digest of the module's file; driver wasi only. A file with another digest does not run.
   */
  digest?: string;
  /**
   * An existing unit of systemd that the agent starts, stops and probes, in place of `command`; driver process only. Needs a grant.
   */
  unit?: string;
  /**
   * The IPv4 address of the system container or virtual machine that `unit` starts. The sidecar and health checks reach it there, at the ports of the service. Needs a grant.
   */
  guest_address?: string;
  /**
   * Arguments after the command or the entrypoint, like `command` in a compose file.
   *
   * @maxItems 256
   */
  args?: string[];
  /**
   * Environment variables. Never put secrets here: every reader of the store can see them.
   */
  env?: {
    [k: string]: string;
  };
  /**
   * Environment variables of the image that the container does not get. A value in `env` or in a secret has precedence.
   *
   * @maxItems 1024
   *
   * Items: A name of printable ASCII characters, without =
   */
  unset_env?: string[];
  /**
   * Absolute path of a file on the node with environment variables, as `KEY=VALUE` lines. It must have the mode 0600, and needs a grant. A change of its content starts no rollout.
   */
  env_file?: string;
  /**
   * Secrets that the app gets, as files or as environment variables.
   *
   * @maxItems 64
   */
  secrets?: SecretUse[];
  /**
   * User or uid[:gid] to run as. Default: the user of the image; for a process, a user of its service. For a process, it needs a grant.
   */
  user?: string;
  /**
   * Named volumes and bind mounts. An instance with data in a writable local volume stays on its node, and services with the same volume run there too.
   *
   * @maxItems 32
   *
   * Items: One volume.
   */
  volumes?: {
    /**
     * The name of a volume, or an absolute path on the node for a bind mount. A bind mount needs a grant.
     */
    source: string;
    /**
     * Absolute path inside the container or the module. For a process, the same as `source`.
     */
    target: string;
    /**
     * Mount read-only.
     *
     * @default false
     */
    read_only?: boolean;
    /**
     * Whether each node has its own data there. Set `false` if all nodes see the same data, as on NFS. The volume then ties no instance to a node.
     *
     * @default true
     */
    local?: boolean;
    /**
     * Whether the named volume already exists on the node, and was not created by the cluster. Needs a grant.
     */
    external?: boolean;
    /**
     * A share of NFS or CIFS, which the engine mounts on whichever node runs the instance; `source` only names it. Needs `local: false`, and a grant for exactly these options.
     */
    driver_opts?: {
      /**
       * The file system.
       */
      type: 'nfs' | 'nfs4' | 'cifs';
      /**
       * The share, such as `:/export/films` for NFS, or `//nas/films` for CIFS.
       */
      device: string;
      /**
       * Mount options with commas between them, such as `addr=10.0.0.5,nfsvers=4`. No password.
       */
      o?: string;
      /**
       * The `env` of the entry of `run.secrets` that has the password for CIFS. The app does not get this environment variable.
       */
      password_env?: string;
    };
    /**
     * The instance waits if the path is missing. Otherwise the agent creates it as a directory, for a container.
     */
    must_exist?: boolean;
    /**
     * If the engine uses SELinux, the agent labels the path and all below it before each start: `shared` for all containers, `private` for only this one. With `read_only`, it needs a grant of its own.
     */
    relabel?: 'shared' | 'private';
    /**
     * The container sees only the file `file` of the named volume, at `target`. The agent must be root. For a path: it is a single file, which no backup contains.
     */
    file?: boolean;
    /**
     * Gives each replica a named volume of its own: slot 0 has `source`, slot 1 has `source.slot-1`, and so on.
     */
    per_slot?: boolean;
    /**
     * The instances replicate this data themselves; needs `per_slot` and `subsets`. A drain does not copy it, and only slot 0 is backed up. While an instance is ready in the first subset, a slot whose copy is missing, lost or drained starts empty. The instance that begins the data gets `PHOTONCLOUD_SEED`.
     */
    replicated?: boolean;
    /**
     * The disk for a new named volume: a name of `[pools]` in the agent's configuration. Only nodes with that pool get the volume. A volume that exists stays in its pool until it moves.
     */
    pool?: DnsLabel;
    /**
     * The space that a named volume will need. Placement counts it; nothing limits the volume to it.
     */
    size_bytes?: number;
    /**
     * The relative path of a compose file that this volume replaces, as `STACK:./data`. Later deployments find its place by it. A named volume with an origin hides the files of the image.
     */
    origin?: string;
    /**
     * SHA-256 of the archive that `stack deploy` has sent. The agent fills the named volume from it if the volume is new. For a repository or a template, it also updates the files that have changed.
     */
    content?: string;
    /**
     * The `content` that a commit or an edit has replaced. A node that has missed this change starts no container until it has received it.
     */
    previous_content?: string;
  }[];
  /**
   * Keeps the data of each `VOLUME` that the image declares and that has no mount. The value is a prefix: the names of these volumes begin with it and `.at.`. Once the app has written to one, the replica stays on its node.
   */
  image_volumes?: string;
  /**
   * Further paths with a volume, as if the image declared each as a `VOLUME`. Only `image_volumes` keeps them for the next container.
   *
   * @maxItems 32
   *
   * Items: Absolute path inside the container.
   */
  volume_paths?: string[];
  /**
   * A fixed port on the node's `app_addr` for the main port. Without it, a process gets an allocated port, and a container with a sidecar publishes none.
   */
  host_port?: Port;
  /**
   * Published ports, like `ports` in a compose file. They lead from the machine directly to the container, so no network policy applies. The app sees the address of each client.
   *
   * @maxItems 1024
   */
  publish?: Publication[];
  /**
   * Signal that asks the app to stop, such as `SIGINT` or `SIGRTMIN+3`. Default: the signal that a container's image declares, or else `SIGTERM`.
   */
  stop_signal?: string;
  /**
   * Seconds between the stop signal and SIGKILL.
   *
   * @default 10
   */
  stop_timeout_s?: number;
  /**
   * Commands that run in order after the start of each new container. The instance is ready only after all have succeeded. Each runs in a container beside the app, with its image, environment, mounts, network and processes.
   *
   * @maxItems 16
   *
   * Items: One command.
   */
  post_start?: {
    /**
     * A program and its arguments.
     *
     * @minItems 1
     * @maxItems 256
     */
    command: string[];
    /**
     * User or uid[:gid] to run as. Default: that of the app.
     */
    user?: string;
    /**
     * Default: that of the app.
     */
    working_dir?: string;
    /**
     * Further environment variables. Never put secrets here: every reader of the store can see them.
     */
    env?: {
      [k: string]: string;
    };
    /**
     * Gives the command all capabilities and all devices of the machine. Needs a grant.
     */
    privileged?: boolean;
  }[];
  /**
   * When the agent restarts a container that exits by itself. Default: always. An instance that is not restarted is `completed` after exit code 0, and `unhealthy` after another one.
   */
  restart_policy?: 'always' | 'on-failure' | 'never';
  /**
   * Relaxes or tightens the isolation of the container. Only for the driver `docker`.
   */
  sandbox?: {
    /**
     * Capabilities to add. Those that Docker does not give by default need a grant.
     *
     * @maxItems 41
     *
     * Items: Capability without the CAP_ prefix.
     */
    cap_add?: string[];
    /**
     * Capabilities to remove from Docker's default ones, or `ALL`. `cap_add` overrides it.
     *
     * @maxItems 41
     *
     * Items: Capability without the CAP_ prefix.
     */
    cap_drop?: string[];
    /**
     * Programs gain nothing from setuid bits and file capabilities, so `sudo` fails. Always on with `strict`.
     *
     * @default false
     */
    no_new_privileges?: boolean;
    /**
     * Maximum number of processes and threads. Default: no limit; 512 with `strict`.
     */
    pids_limit?: number;
    /**
     * Mount the root file system read-only.
     *
     * @default false
     */
    read_only_root?: boolean;
    /**
     * No capabilities but those of `cap_add`, no new privileges, and a limit of processes. A hardened cluster sets it for a new service, unless it is `false`.
     */
    strict?: boolean;
    /**
     * Security profiles of the engine that do not apply to the container; `mounts` lets an old runc start it even if the agent can't check its mounts. They need a grant.
     *
     * @maxItems 4
     */
    unconfined?: ('seccomp' | 'apparmor' | 'selinux' | 'mounts')[];
  };
  /**
   * Working directory in the container. Default: that of the image.
   */
  working_dir?: string;
  /**
   * Configuration files that the container gets read-only, with their content. Never put secrets here: every reader of the store can see them.
   *
   * @maxItems 64
   *
   * Items: One file.
   */
  files?: {
    /**
     * Absolute path inside the container.
     */
    path: string;
    /**
     * Text of the file.
     */
    content: string;
    /**
     * Octal permissions, as text. Default: 0444.
     */
    mode?: string;
  }[];
  /**
   * Directories in memory, which are empty at each start. They count towards resources.memory_bytes.
   *
   * @maxItems 32
   *
   * Items: One directory.
   */
  tmpfs?: {
    /**
     * Absolute path inside the container.
     */
    path: string;
    /**
     * Maximum size in bytes. Default: half of the machine's memory.
     */
    size_bytes?: number;
    /**
     * Mount options, such as `exec`, `mode=1770` or `uid=1000`. Default: `noexec`, `nosuid` and `nodev`.
     *
     * @maxItems 16
     *
     * Items: A mount option of tmpfs
     */
    options?: string[];
  }[];
  /**
   * Whether the container also gets an IPv6 address, for apps that listen on :: or ::1 and for calls to IPv6 hosts. Default: false.
   */
  ipv6?: boolean;
  /**
   * Whether the container reaches only services and its own machine, and resolves no other names. It starts only on a node whose agent manages the firewall. Default: false.
   */
  internal?: boolean;
  /**
   * Whether the container calls only services of its own stack, whatever the policies allow, and reaches no port of its machine. The services of a clone have it. It starts only on a node whose agent manages the firewall. Default: false.
   */
  isolated?: boolean;
  /**
   * Networks that exist in the node's Docker, and that no cluster has created. The container is on them besides its service's bridge; no policy applies there. Each needs a grant.
   *
   * @maxItems 32
   *
   * Items: One network.
   */
  external_networks?: {
    /**
     * Its name in Docker.
     */
    name: string;
    /**
     * Names of the container on that network, besides its host name.
     *
     * @maxItems 40
     *
     * Items: A host name
     */
    aliases?: string[];
    /**
     * Its IPv4 address there. Default: Docker chooses one.
     */
    address?: string;
  }[];
  /**
   * Whether the container reaches a cloud's metadata service, such as 169.254.169.254, and other link-local addresses. Needs a grant. Default: false.
   */
  cloud_metadata?: boolean;
  /**
   * Size of /dev/shm in bytes. Default: that of the engine, usually 67108864.
   */
  shm_bytes?: number;
  /**
   * Resource limits (ulimits) of each process, such as the number of open files.
   *
   * @maxItems 12
   *
   * Items: One limit.
   */
  ulimits?: {
    /**
     * Name of the limit.
     */
    name:
      | 'core'
      | 'cpu'
      | 'data'
      | 'fsize'
      | 'locks'
      | 'memlock'
      | 'msgqueue'
      | 'nofile'
      | 'nproc'
      | 'rss'
      | 'sigpending'
      | 'stack';
    /**
     * Limit at the start; -1: unlimited.
     */
    soft: number;
    /**
     * The most that the app may set itself; -1: unlimited. Default: soft.
     */
    hard?: number;
  }[];
  /**
   * Kernel settings of the container's own namespaces, by name. Others belong to the whole machine: set them there.
   */
  sysctls?: {
    [k: string]: string;
  };
  /**
   * Runs a small init process before the app, which forwards signals and reaps zombie processes.
   */
  init?: boolean;
  /**
   * Addresses of further host names, for /etc/hosts. `host-gateway` is the address of the machine.
   */
  extra_hosts?: {
    [k: string]: string;
  };
  /**
   * Further groups of the app's user, by name in the image or by gid.
   *
   * @maxItems 32
   */
  group_add?: string[];
  /**
   * Labels of the container, for other programs on the machine.
   */
  labels?: {
    [k: string]: string;
  };
  /**
   * Devices of the machine. They need a grant.
   *
   * @maxItems 64
   *
   * Items: One device.
   */
  devices?: {
    /**
     * Absolute path on the node.
     */
    source: string;
    /**
     * Absolute path inside the container. Default: source.
     */
    target?: string;
    /**
     * What the app may do with it: `r` read, `w` write, `m` create. Default: `rwm`.
     */
    permissions?: string;
  }[];
  /**
   * Devices that the container may use by their numbers, even those that are plugged in later. The rules create no file in /dev. They need a grant.
   *
   * @maxItems 64
   *
   * Items: `TYPE MAJOR:MINOR PERMISSIONS`, such as `c 188:* rwm`
   */
  device_cgroup_rules?: string[];
  /**
   * GPUs, by number or id; `all` for all of them. They need a grant, and an engine that supports them.
   *
   * @maxItems 64
   */
  gpus?: string[];
  /**
   * Gives the container all capabilities and all devices of the machine. Needs a grant.
   */
  privileged?: boolean;
  /**
   * With `host`, the container uses the host network, which needs a grant. With `none`, it has only its own loopback address, which needs `mesh_mode: none` and no ports. Default: a bridge network of the service.
   */
  network?: 'host' | 'none';
  /**
   * `host`: the container sees the machine's processes. Needs a grant.
   */
  pid?: 'host';
  /**
   * The container runs in namespaces of a container of another service of its stack, on the node of that service's first instance. If one of the two services has a grant, both need one.
   */
  join?: {
    /**
     * The service whose container it joins.
     */
    service: DnsLabel;
    /**
     * It has the addresses, the names and the identity of that service. Needs `mesh_mode: none`, and no ports.
     */
    network?: boolean;
    /**
     * It sees the processes of that container, and through them its files.
     */
    pid?: boolean;
    [k: string]: unknown;
  };
  /**
   * `host`: the container uses the machine's shared memory and message queues. Needs a grant.
   */
  ipc?: 'host';
  /**
   * Name of the container in the engine, for the instance that started last on a node. Only an operator sets it. Default: `pc-CLUSTER-INSTANCE`.
   */
  container_name?: ContainerName;
  /**
   * Host name of the container. Default: `SERVICE-SLOT`, such as `web-0`; in a stack, further replicas count from 2; on the host network, that of the machine.
   */
  hostname?: string;
  /**
   * Domain of the host name.
   */
  domainname?: string;
  /**
   * DNS servers for all names but those of services. Default: those of the machine.
   *
   * @maxItems 2
   */
  dns?: Ip[];
  /**
   * Search domains; `.` for none. Default: those of the machine.
   *
   * @maxItems 32
   *
   * Items: A domain
   */
  dns_search?: string[];
  /**
   * Options for /etc/resolv.conf, such as `timeout:1`. Default: those of the machine.
   *
   * @maxItems 32
   *
   * Items: An option of resolv.conf
   */
  dns_options?: string[];
  /**
   * Gives the app a terminal for its input and output.
   */
  tty?: boolean;
  /**
   * Keeps the standard input open, so that an app that reads it waits instead of exiting.
   */
  stdin_open?: boolean;
  /**
   * Set by `photoncloud-ctl job exec`. The container starts only when an operator connects to its input and output, and has no logs.
   */
  attached?: boolean;
  /**
   * Weight of the container while the CPUs are busy. It can only be lowered from the usual 1024.
   */
  cpu_shares?: number;
  /**
   * The CPUs on which the container may run, such as `0-2,5`. Default: all.
   */
  cpuset?: string;
  /**
   * If the machine is short of memory, the kernel first reclaims what the container uses beyond this. Placement does not count it.
   */
  memory_reservation_bytes?: number;
  /**
   * Size of each file of the container's output, if the engine's log driver is `json-file`. Default: 16 MiB.
   */
  log_file_bytes?: number;
  /**
   * Number of these files. Default: 2.
   */
  log_files?: number;
}
/**
 * One secret, as a file or as a variable.
 */
export interface SecretUse {
  /**
   * Name of a secret in the service's stack. A service without a stack uses the secrets that belong to no stack.
   */
  name: string;
  /**
   * The version to use. `secret set` writes the current one, and so does `apply` if it is absent.
   */
  version?: SecretVersion;
  /**
   * The environment variable that gets the value. Without it, the secret is a file.
   */
  env?: string;
  /**
   * The environment variables that the app gets from this secret, each with a keyed fingerprint of its value. `stack deploy` writes it.
   */
  variables?: {
    [k: string]: string;
  };
  /**
   * Path of the file: absolute, or relative to /run/secrets. Default: the name.
   */
  target?: string;
  /**
   * Octal permissions of the file, as text. Default: 0444.
   */
  mode?: string;
  /**
   * Owner of the file. Default: root.
   */
  uid?: number;
  /**
   * Group of the file. Default: root.
   */
  gid?: number;
  /**
   * What a new version of the secret does. `restart`: a rollout replaces the instances. `signal`: the file changes, and the app gets `signal`. `none`: the file changes, but an environment variable changes only in new instances.
   *
   * @default "restart"
   */
  on_change?: 'restart' | 'signal' | 'none';
  /**
   * For `on_change: signal`. Default: SIGHUP.
   */
  signal?: 'SIGHUP' | 'SIGUSR1' | 'SIGUSR2' | 'SIGWINCH';
}
/**
 * A published port.
 */
export interface Publication {
  /**
   * Address of the machine; absent: all addresses. A loopback address needs a grant.
   */
  address?: Ip;
  /**
   * Port of the machine; absent: Docker chooses one at each start. Port 53 needs a grant.
   */
  host_port?: Port;
  /**
   * Port in the container.
   */
  port: Port;
  /**
   * Protocol of both ports.
   *
   * @default "tcp"
   */
  protocol?: 'tcp' | 'udp';
}
/**
 * CPU and memory. For a service: the limits of each instance, which are also reserved on its node. For a node: its capacity.
 */
export interface Resources {
  /**
   * CPU in thousandths of a core: 500 is half a core.
   */
  cpu_millicores?: number;
  /**
   * Memory in bytes.
   */
  memory_bytes?: number;
}
/**
 * The health check. An instance gets requests only while it passes.
 */
export interface Health {
  /**
   * The kind of check. `http`, `tcp` and `grpc` probe the app from outside, and the default is that of the protocol. `grpc` needs the service grpc.health.v1 in the app: without it, set `tcp`. `command` runs in the container, or as the user of the process. `image` is the `HEALTHCHECK` of the image, or `tcp` if it has none.
   */
  type?: 'http' | 'tcp' | 'grpc' | 'none' | 'command' | 'image';
  /**
   * For the type `command`: the program and its arguments. Exit code 0 passes. For a shell, write `[/bin/sh, -c, SCRIPT]`. A change of the command or of its times replaces the instances.
   *
   * @minItems 1
   * @maxItems 64
   */
  command?: string[];
  /**
   * Path of an http probe; service name of a grpc probe.
   *
   * @default "/"
   */
  path?: string;
  /**
   * Highest status that passes an http probe. Default: 399 with `type` or `path`, otherwise 499.
   */
  max_status?: number;
  /**
   * Seconds between probes.
   *
   * @default 5
   */
  interval_s?: number;
  /**
   * Timeout of a probe, in seconds. Default for a command: 30.
   *
   * @default 2
   */
  timeout_s?: number;
  /**
   * Number of consecutive passes until the instance is ready.
   *
   * @default 1
   */
  healthy_after?: number;
  /**
   * Number of consecutive failures until the instance is unhealthy.
   *
   * @default 3
   */
  unhealthy_after?: number;
  /**
   * Seconds after the start in which failures do not count and probes run up to ten times as often.
   *
   * @default 30
   */
  start_period_s?: number;
  /**
   * Seconds between probes in the start period, until the first pass. Default: about a tenth of `interval_s`.
   */
  start_interval_s?: number;
  /**
   * Seconds that an instance may be unhealthy until it is restarted. Default: never. They count from the last time it was ready, or from the end of its start period.
   */
  restart_after_s?: number;
}
/**
 * An extra port of an instance.
 */
export interface InstancePort {
  /**
   * Port of the service at which callers reach it.
   */
  port: Port;
  /**
   * Protocol of the port.
   */
  protocol: 'http' | 'grpc' | 'tcp';
  /**
   * The port of the node, if the service fixes it.
   */
  host_port?: Port;
  /**
   * As `port` of the instance: port of the app on the node's app_addr, or on its ip with mesh_mode none.
   */
  app_port: Port;
  /**
   * Port of the sidecar on the node's ip.
   */
  mesh_port?: Port;
}
/**
 * A group of instances, and its check.
 */
export interface Subset {
  /**
   * `SERVICE.NAME.mesh` leads to its instances.
   */
  name: SubsetName;
  /**
   * Port of the check: one of `extra_ports`; absent: the main port.
   */
  port?: Port;
  /**
   * Path for an HTTP GET request; the status 200 passes.
   */
  path?: string;
  /**
   * Instead of `path`: text for a port with protocol tcp. It is no secret.
   */
  send?: string;
  /**
   * With `send`: a response that contains this text passes.
   */
  expect?: string;
}
/**
 * A TCP or UDP route.
 */
export interface StreamRoute {
  listen: Port;
  /**
   * Of `listen`.
   */
  protocol: 'tcp' | 'udp';
  service: DnsLabel;
  /**
   * The port of the service; absent: its main port.
   */
  port?: Port;
  /**
   * Raised when another service gets the port. If nodes differ, the highest one shows which service has it.
   */
  generation: number;
}
/**
 * The commands of `backup`, which a grant covers.
 */
export interface BackupCommands {
  dump?: BackupCommand;
  load?: BackupCommand;
  before?: BackupCommand;
  after?: BackupCommand;
}
/**
 * An HTTP request to the app before an instance stops, after its connections have drained.
 */
export interface PreStop {
  /**
   * Path for a POST request to the app; any response ends the wait.
   */
  path: string;
  /**
   * Timeout of the request, in seconds. The instance stops in any case.
   *
   * @default 10
   */
  timeout_s?: number;
}
/**
 * The task and run of an instance.
 */
export interface JobTask {
  run_id: RunId;
  /**
   * Number of the task within its run, from 0.
   */
  index: number;
  /**
   * Number of the attempt, from 1.
   */
  attempt: number;
}
/**
 * The end of a chain of audit records, signed by its writer: key `audit-heads/{writer}`.
 */
export interface AuditHead {
  /**
   * Id of the writer: the first 32 hex digits of the SHA-256 of its public key, so that no other key can replace it.
   */
  writer: string;
  /**
   * Program and host, for users.
   */
  name: string;
  /**
   * Number of the last record.
   */
  seq: string;
  /**
   * Number of the oldest record that is kept; older ones were removed by age.
   *
   * @default "0000000001"
   */
  first_seq?: string;
  /**
   * SHA-256 of the text of the last record.
   */
  sha256: Sha256;
  /**
   * SubjectPublicKeyInfo of the writer, P-256, base64url.
   */
  public_key: string;
  /**
   * ECDSA with SHA-256 over cluster, writer, first_seq, seq and sha256, one per line; base64url.
   */
  signature: string;
}
/**
 * An audited act: key `audit/{writer}/{seq}`. Each record contains the digest of the previous one.
 */
export interface AuditRecord {
  /**
   * Id of the writer: the first 32 hex digits of the SHA-256 of its public key, so that no other key can replace it.
   */
  writer: string;
  /**
   * Number in the chain, from 1, with leading zeros.
   */
  seq: string;
  /**
   * Time by the writer's clock.
   */
  at: Timestamp;
  /**
   * The actor: a SPIFFE id, `token/ID`, the store's user of an operator, or `user@host` without one, or `anonymous`.
   */
  actor: string;
  /**
   * The act, such as `certificate_issued`.
   */
  action: string;
  /**
   * The object of the act.
   */
  subject: string;
  /**
   * Result of the act.
   */
  result: 'done' | 'refused';
  /**
   * Why: a code for a refusal, the operator's words for a revocation.
   */
  reason?: string;
  /**
   * Number of acts that this record summarizes.
   *
   * @default 1
   */
  count?: number;
  /**
   * The changed fields of the record that the subject names. Values of environment variables are hidden.
   *
   * @maxItems 32
   *
   * Items: One field.
   */
  changes?: {
    /**
     * JSON path.
     */
    path: string;
    /**
     * The old value as JSON, shortened; absent if the field was added.
     */
    before?: string;
    /**
     * The new value as JSON, shortened; absent if the field was removed.
     */
    after?: string;
  }[];
  /**
   * Number of changed fields that are not listed.
   */
  more_changes?: number;
  /**
   * SHA-256 of the text of the previous record, as stored; all zeros for the first.
   */
  previous_sha256: Sha256;
}
/**
 * A request for a backup or a verification now: key `backups/requests/{service}/{request_id}`. The controller adds the results, and keeps the last 10 ended requests of a service.
 */
export interface BackupRequest {
  service: DnsLabel;
  request_id: DnsLabel;
  /**
   * Whether a backup is made or verified.
   */
  task: 'backup' | 'verify';
  /**
   * `slot` and `snapshot` are those of this database server, and a part of a backup of the service's stack. The controller requests that verification in the place of a deployer who cannot see the server.
   */
  server?: DnsLabel;
  /**
   * Absent: each slot with data.
   */
  slot?: string;
  /**
   * The backup to verify. Absent: the newest.
   */
  snapshot?: SnapshotId;
  /**
   * When it was requested.
   */
  created_at: Timestamp;
  /**
   * One for each slot that has ended.
   *
   * @maxItems 1000
   *
   * Items: A result.
   */
  results?: {
    /**
     * Absent if the service has no data. With `-wal`: the archive of that slot.
     */
    slot?: string;
    /**
     * The backup that was made or verified.
     */
    snapshot?: SnapshotId;
    /**
     * Why it failed.
     */
    problem?: string;
    /**
     * After a backup: what it lacks. After a verification: why the backup is only readable.
     */
    warning?: string;
  }[];
  /**
   * When the last slot ended.
   */
  ended_at?: Timestamp;
}
/**
 * A place for backups: key `backups/targets/{name}`. `backup target add` writes it, and stores its keys as a secret.
 */
export interface BackupTarget {
  name: DnsLabel;
  storage: BackupStorage;
  /**
   * When it was first added.
   */
  created_at: Timestamp;
  /**
   * The first backup of each of so many days stays, whatever a service's `keep` says. Only days with a backup count. Default: 7.
   */
  min_retention_days?: number;
}
/**
 * Where a target keeps its repositories.
 */
export interface BackupStorage {
  /**
   * Controllers reach `s3` and `sftp`, nodes a `directory`.
   */
  type: 's3' | 'sftp' | 'directory';
  /**
   * `https://HOST/BUCKET[/PATH]`, `sftp://USER@HOST[:PORT]/PATH`, or a path that exists on each node.
   */
  location: string;
  /**
   * For S3.
   */
  region?: string;
  /**
   * For SFTP: the key that identifies the server, as `TYPE BASE64`.
   */
  host_key?: string;
}
/**
 * The backups of one slot of a service: key `backups/slots/{service}/{slot}`. The controller writes it, and keeps it if the service, its data or its node is deleted.
 */
export interface Backup {
  service: DnsLabel;
  /**
   * Slot of the service, in digits.
   */
  slot: string;
  /**
   * The stack of the service.
   */
  stack?: DnsLabel;
  /**
   * Node that had the data at the last attempt.
   */
  node_id: NodeId;
  /**
   * Names or paths of the volumes at that time.
   *
   * @maxItems 32
   */
  sources: string[];
  repository: RepositoryPath;
  /**
   * After a restore of the cluster, until the next backup: the inherited repository, which may have backups that this record lacks.
   */
  previous_repository?: RepositoryPath;
  /**
   * After a restore of the cluster, until the next backup: the backups in `previous_repository` that are later than the recorded ones. Only a node has reported them, so nothing restores one by itself.
   *
   * @maxItems 32
   *
   * Items: The listing of one target.
   */
  later_snapshots?: {
    target: DnsLabel;
    found_at: Timestamp;
    /**
     * Newest first.
     *
     * @maxItems 200
     */
    snapshots: SavedSnapshot[];
  }[];
  /**
   * Since when the slot needs backups.
   */
  created_at: Timestamp;
  /**
   * The backups, newest first.
   *
   * @maxItems 1000
   *
   * Items: One backup.
   */
  snapshots: {
    id: SnapshotId;
    target: DnsLabel;
    /**
     * Its repository, if it is inherited from before a restore of the cluster.
     */
    repository?: RepositoryPath;
    /**
     * When it was made.
     */
    at: Timestamp;
    content?: BackupContent;
    lacks?: MissingDatabases;
    /**
     * Its files or its dump are from within the pause of its stack.
     */
    in_pause?: boolean;
    /**
     * Size of its content.
     */
    bytes?: number;
    /**
     * The revision that ran.
     */
    revision?: RevisionId;
    /**
     * When a verification last opened its databases. Absent if it has only other files.
     */
    verified_at?: Timestamp;
    /**
     * When a verification last restored all its files.
     */
    readable_at?: Timestamp;
    /**
     * When its verification or its restore has failed, or a repair has found it damaged.
     */
    failed_at?: Timestamp;
    /**
     * It lacks databases, or its verification has failed, but only for databases that the stack of its `run` does not need.
     */
    serves_run?: boolean;
    /**
     * When a node first listed it, if the controller did not record its creation. Its time is then unconfirmed.
     */
    found_at?: Timestamp;
    /**
     * Its volumes that no later backup has. It stays as long as the slot has one of them.
     *
     * @maxItems 32
     *
     * Items: Name or path.
     */
    last_of?: string[];
    run?: BackupRun;
  }[];
  /**
   * When the last successful backup started.
   */
  saved_at?: Timestamp;
  /**
   * The volumes of that backup. If the app gets another one, the next backup is due at once.
   *
   * @maxItems 32
   */
  saved_sources?: string[];
  /**
   * When the next backup is due; absent without a schedule.
   */
  due_at?: Timestamp;
  /**
   * A backup stops the app, so a failed one is not retried before `due_at`.
   */
  stops?: boolean;
  /**
   * When the next verification is due.
   */
  verify_due_at?: Timestamp;
  /**
   * Why an attempt that is due does not start.
   */
  obstacle?: string;
  /**
   * The scheduled verification that runs beside frequent backups.
   */
  verifying?: {
    /**
     * As in `running`.
     */
    task: 'verify';
    node_id: NodeId;
    order_id: DnsLabel;
    /**
     * When it started.
     */
    started_at: Timestamp;
  };
  /**
   * The attempt that runs now.
   */
  running?: {
    /**
     * Whether a backup is made or verified.
     */
    task: 'backup' | 'verify';
    node_id: NodeId;
    order_id: DnsLabel;
    /**
     * When it started.
     */
    started_at: Timestamp;
    /**
     * The revision that runs; absent if the slot has no instance.
     */
    revision?: RevisionId;
    /**
     * The requests that it answers.
     *
     * @maxItems 32
     */
    requests?: DnsLabel[];
    /**
     * Since when all users of the volumes are stopped for it.
     */
    held_at?: Timestamp;
    /**
     * The backup that it has saved so far.
     */
    snapshot?: SnapshotId;
    run?: BackupRun;
  };
  /**
   * The last attempt to make a backup.
   */
  backup?: {
    /**
     * When it ended.
     */
    ended_at: Timestamp;
    /**
     * Why it failed.
     */
    problem?: string;
    /**
     * Failed attempts in a row.
     */
    failures?: number;
    /**
     * The backup has failed because the node has none of the volumes.
     */
    has_no_volumes?: boolean;
    /**
     * What it has left undone, such as deleting old backups.
     */
    warning?: string;
    run?: BackupRun;
  };
  /**
   * The last attempt to verify one.
   */
  verify?: {
    /**
     * When it ended.
     */
    ended_at: Timestamp;
    /**
     * Why it failed.
     */
    problem?: string;
    /**
     * Failed attempts in a row.
     */
    failures?: number;
    /**
     * None of these failures has found a fault of the backup: their cause was a lost node or a full disk, for example.
     */
    inconclusive?: boolean;
  };
  /**
   * The controller deletes old backups at an S3 or SFTP target. The next attempt waits for that.
   */
  prune?: {
    target: DnsLabel;
    /**
     * The new backup. If the target lacks it, the old ones stay.
     */
    saved: SnapshotId;
    /**
     * The backups to delete.
     *
     * @maxItems 1000
     */
    forget: SnapshotId[];
    /**
     * When the new backup was saved.
     */
    since: Timestamp;
  };
  maintenance?: Maintenance;
  damaged?: DamagedSnapshots;
  /**
   * A backup was cancelled since the last one, and may have left a snapshot.
   */
  was_cancelled?: boolean;
  /**
   * A restore has left the slot without some of its databases. All backups until then stay, until a user decides.
   */
  missing?: {
    databases: DatabaseNames;
    /**
     * When the slot was restored.
     */
    since: Timestamp;
    /**
     * After several such restores: the time of the first one. Later backups lack some of the databases.
     */
    first_at?: Timestamp;
  };
  /**
   * When the repository last had a new snapshot of another cluster. Earlier snapshots stay for 90 days from then.
   */
  second_writer_at?: Timestamp;
  /**
   * When a repair last found no damage. The next one waits for an hour.
   */
  intact_at?: Timestamp;
}
/**
 * A snapshot in a repository.
 */
export interface SavedSnapshot {
  id: SnapshotId;
  /**
   * When the backup began, by the node's clock.
   */
  at: Timestamp;
  content: BackupContent;
  lacks?: MissingDatabases;
  /**
   * Its files or its dump are from within the pause of its stack.
   */
  in_pause?: boolean;
  run?: BackupRun;
}
/**
 * CA ids, fingerprints and states: key `mtls/ca`. Never PEM.
 */
export interface CertificateAuthorities {
  /**
   * The CAs that the cluster knows.
   *
   * @maxItems 16
   *
   * Items: One CA.
   */
  authorities: {
    /**
     * First 16 hex digits of the SHA-256 of the CA's public key; for the root of an external CA, of its certificate.
     */
    ca_id: string;
    /**
     * A root is trusted; an issuing CA below it signs.
     */
    role: 'root' | 'issuing';
    /**
     * Id of the root, for an issuing CA.
     */
    root_id?: string;
    /**
     * Subject of the CA of another PKI that has signed this issuing CA. Absent if the cluster has created it.
     */
    external_issuer?: string;
    fingerprint_sha256: Sha256;
    /**
     * A root is `published` while it is trusted; an issuing CA is `published` until every live node trusts its root, then `signing`. `retired`: neither.
     */
    state: 'published' | 'signing' | 'retired';
    /**
     * Expiry.
     */
    not_after: Timestamp;
    /**
     * Start of this state.
     */
    since: Timestamp;
  }[];
}
/**
 * What sidecars read of a service: key `targets/{service}`. The controller derives it, and keeps it while the service has instances.
 */
export interface CallTarget {
  service: DnsLabel;
  /**
   * From the last valid record of the service; absent if it never had one.
   */
  spec?: {
    /**
     * Protocol of the service.
     */
    protocol: 'http' | 'grpc' | 'tcp';
    /**
     * Its main port.
     */
    ports: {
      http?: Port;
      grpc?: Port;
      tcp?: Port;
    };
    /**
     * Its extra ports.
     *
     * @maxItems 32
     */
    extra_ports?: ExtraPort[];
    /**
     * Its UDP ports.
     *
     * @maxItems 32
     */
    udp_ports?: Port[];
    /**
     * Names of its subsets.
     *
     * @minItems 1
     * @maxItems 4
     */
    subsets?: SubsetName[];
    /**
     * Its name leads to every port of its containers.
     */
    every_port?: boolean;
    /**
     * Whether callers must use mTLS if no policy applies.
     *
     * @default false
     */
    mtls_required?: boolean;
    /**
     * Whether each instance has a sidecar.
     *
     * @default "agent"
     */
    mesh_mode?: 'agent' | 'none';
    /**
     * Its stack.
     */
    stack?: DnsLabel;
    traffic?: Traffic;
    /**
     * It has routes, or is the `forward_auth` of one, so ingress nodes may call it unless a policy denies that.
     */
    has_routes?: boolean;
  };
  /**
   * The label `site` of each node that runs the service, by node id. Absent if all nodes have the same site. The record `ingress` has only this field.
   */
  sites?: {
    [k: string]: string;
  };
  /**
   * With `sites`: the revision of the canaries, which get their share of the calls of every site.
   */
  canary?: RevisionId;
  /**
   * The record of the service was never valid. Its callers need mTLS unless a policy decides.
   */
  invalid?: boolean;
}
/**
 * A further port of the app.
 */
export interface ExtraPort {
  /**
   * Port at which callers reach it: `http://NAME:9443/`. A container listens there. A process gets its port in an environment variable with this number, such as `PORT_9443`.
   */
  port: Port;
  /**
   * Protocol of the port.
   *
   * @default "tcp"
   */
  protocol?: 'http' | 'grpc' | 'tcp';
  /**
   * A fixed port on the node's `app_addr`, as `run.host_port` is for the main port.
   */
  host_port?: Port;
}
/**
 * Timeouts, retries and limits for the calls that other services make to this one through the mesh.
 */
export interface Traffic {
  /**
   * Timeout until the response must begin, in milliseconds, over all attempts. gRPC has its own deadlines.
   *
   * @default 60000
   */
  timeout_ms?: number;
  /**
   * Timeout of one attempt, in milliseconds. Default: `timeout_ms`.
   */
  try_timeout_ms?: number;
  /**
   * Retries of an idempotent request that an app may have received. It reaches at most one more instance.
   *
   * @default 1
   */
  retries?: number;
  /**
   * Maximum number of open calls from one caller to one instance; further calls wait. For protocol tcp, each open connection counts.
   *
   * @default 1024
   */
  max_requests?: number;
  /**
   * Milliseconds that a call may wait for a free, starting or returning instance. Absent: 1,000, or 60,000 for the requests of a route while the only instance is replaced.
   */
  queue_ms?: number;
  /**
   * Call instances on the caller's own node first, while one of them is healthy.
   *
   * @default false
   */
  prefer_local?: boolean;
  /**
   * Protocol grpc only: send the caller's identity to the app in x-photoncloud-peer, which makes each call more expensive. HTTP services always get it.
   *
   * @default false
   */
  peer_id?: boolean;
}
/**
 * A git repository with templates of apps: key `catalogs/{name}`. `photoncloud-ctl app catalog add` writes it. The store has none of its templates.
 */
export interface Catalog {
  name: DnsLabel;
  /**
   * URL of the repository.
   */
  url: string;
  /**
   * The branch or tag that `app catalog update` reads; absent: the default branch.
   */
  ref?: string;
  /**
   * The commit from which templates are read.
   */
  commit: string;
  /**
   * Number of its templates.
   */
  templates: number;
  /**
   * The title in its licence file; absent if it has none.
   */
  license?: string;
  /**
   * The copyright notice in that file.
   */
  copyright?: string;
  /**
   * When the commit was chosen.
   */
  updated_at: Timestamp;
}
/**
 * The latest certificate of a service or node: key `mtls/certs/services/{service}` or `mtls/certs/nodes/{node_id}`. Contains no key and no PEM.
 */
export interface CertificateBinding {
  /**
   * SPIFFE id.
   */
  subject: string;
  /**
   * Id of the issuing CA.
   */
  ca_id: string;
  /**
   * notAfter.
   */
  expires_at: Timestamp;
  /**
   * When it was issued.
   */
  last_rotated_at: Timestamp;
  fingerprint_sha256: Sha256;
  /**
   * Previous certificates that have not expired; a revocation revokes all of them. For nodes only; those of services are under `mtls/issued`.
   *
   * @maxItems 32
   *
   * Items: One certificate.
   */
  previous?: {
    fingerprint_sha256: Sha256;
    /**
     * Expiry.
     */
    expires_at: Timestamp;
    /**
     * Id of the issuing CA: its root stays trusted while one of these certificates exists.
     */
    ca_id: string;
  }[];
}
/**
 * An operator's certificate that the APIs of controllers and agents accept: key `mtls/clients/{fingerprint_sha256}`. Written by `cluster store credentials`, for the time of a command by `photoncloud-ctl` itself, and by a controller for the requests that it has allowed a user.
 */
export interface ClientCertificate {
  fingerprint_sha256: Sha256;
  /**
   * The user, as in the audit log.
   */
  user: string;
  /**
   * The role at the controllers' API. Agents do not read it.
   */
  role: 'operator' | 'admin';
  /**
   * When `cluster store credentials` has issued it.
   */
  issued_at?: Timestamp;
  /**
   * The certificate is refused from then on.
   */
  expires_at: Timestamp;
}
/**
 * The cluster itself: key `meta`. Written once by the operator; the controller adds `uid` if it is missing.
 */
export interface ClusterMeta {
  /**
   * Name of the cluster.
   */
  cluster_id: DnsLabel;
  environment: Environment;
  /**
   * When the cluster was created.
   */
  created_at: Timestamp;
  /**
   * Random, created once. A store with another uid belongs to another cluster.
   */
  uid?: string;
  /**
   * If this number is higher than the last known one, programs trust a store that is older than before, or another one. `cluster store import` and `cluster store copy` raise it; by hand: `edit cluster`.
   *
   * @default 0
   */
  epoch?: number;
  /**
   * The last `install --restore`.
   */
  restore?: {
    /**
     * When its backup was written.
     */
    backup_at: Timestamp;
    /**
     * Agents replace the certificates that they got between the backup and this time.
     */
    restored_at: Timestamp;
    /**
     * The lost node: the one that the new machine replaces, else the one that wrote the backup.
     */
    node_id?: string;
    /**
     * While false, all programs freeze. `cluster confirm-restore` sets it.
     */
    confirmed: boolean;
    /**
     * The folder of this cluster in backup targets. Each restore gets a new one, so that no two clusters share a repository.
     */
    folder?: string;
    /**
     * The folders of the clusters that it was restored from, the last one first.
     *
     * @maxItems 32
     *
     * Items: One of them.
     */
    previous_folders?: string[];
    /**
     * The controller deletes the inherited backups of the cluster itself. `backup delete --inherited` sets it.
     */
    deletes_inherited?: boolean;
    /**
     * Bind mounts that are in no backup, and that the new machine lacks. Their consumers do not start on its node.
     */
    missing?: {
      node_id: NodeId;
      /**
       * Their paths on the machine.
       *
       * @maxItems 4096
       */
      paths: string[];
    };
    /**
     * The original cluster still owns the backups, so this one only reads them. `install --restore --drill` sets it.
     */
    is_drill?: boolean;
  };
  /**
   * Format version of the cluster's records and protocols. A program that does not support it freezes. Absent: the oldest that the programs support. `cluster init` sets it, and `cluster upgrade --finish` raises it; `apply` and `edit` do not change it.
   */
  format?: number;
  /**
   * IPv4 network of the services' virtual addresses, with a prefix of 8 to 28 bits. No machine or network that the cluster reaches may use it. The first address is the DNS server's. After a change, services get new addresses.
   *
   * @default "10.211.0.0/16"
   */
  service_range?: string;
  /**
   * IPv4 network with a prefix of 8 to 18 bits. Each node gets 16,384 of its addresses for containers, apart from `service_range`, `wireguard_range` and `10.210.0.0/16`. After a change, a node keeps its range if that still lies in it.
   *
   * @default "10.208.0.0/12"
   */
  container_range?: string;
  /**
   * How nodes reach each other: at their own addresses, or in a WireGuard mesh. `install --network` sets it; `apply` and `edit` do not change it.
   *
   * @default "direct"
   */
  network?: 'direct' | 'wireguard';
  /**
   * Whether a cluster with the `network` `direct` has a WireGuard mesh for the calls between containers, and for users' devices. `network enable` sets it. With `none`, the nodes remove that mesh again.
   *
   * @default "none"
   */
  container_network?: 'none' | 'wireguard';
  /**
   * IPv4 network of the WireGuard mesh, with a prefix of 8 to 28 bits. No machine may use it otherwise. `install` or `network enable` sets it; `apply` and `edit` do not change it.
   *
   * @default "10.212.0.0/16"
   */
  wireguard_range?: string;
  /**
   * Addresses or networks that ufw admits to the store, the agents and the sidecars, besides the nodes. `install --allow-from` sets it.
   */
  operator_networks?: AddressRanges;
  /**
   * New apps get a strict sandbox by default, and machines that join get a proxy of the Docker socket and `userns-remap`. `install --hardened` sets it.
   *
   * @default false
   */
  hardened?: boolean;
  /**
   * Whether a service may call another one if no policy with `access` applies. `init` sets `deny` if the store has TLS.
   *
   * @default "allow"
   */
  mesh_access?: 'allow' | 'deny';
  ingress?: IngressProxies;
  acme?: Acme;
  /**
   * The results of the jobs that order certificates with a DNS challenge. The controller writes it; `domain cert add` creates such a job.
   *
   * @maxItems 64
   *
   * Items: The result of one job.
   */
  dns_certificates?: {
    /**
     * Name of the job.
     */
    job: DnsLabel;
    /**
     * The job's revision with the last order that has ended.
     */
    revision: RevisionId;
    /**
     * The last run that the controller has evaluated.
     */
    run_id: RunId;
    /**
     * The current certificate. Routes without `tls` use it for the hosts that it covers.
     */
    issued?: {
      /**
       * Its names.
       *
       * @maxItems 100
       */
      domains: Hostname[];
      /**
       * When the controller orders the next one.
       */
      renew_at: Timestamp;
      /**
       * When it expires.
       */
      expires_at: Timestamp;
      /**
       * Set while the controller's clock is past that time. Public names then order certificates of their own.
       */
      is_expired?: true;
    };
    /**
     * Set if the last order has failed.
     */
    failure?: {
      /**
       * Why.
       */
      problem: string;
      /**
       * Number of orders that have failed in a row.
       */
      count: number;
      /**
       * When the first of them failed.
       */
      since: Timestamp;
      /**
       * When the controller orders again.
       */
      retry_at: Timestamp;
    };
  }[];
  /**
   * A new web app gets the host name `NAME.BASE` below this domain, unless it is given another. `domain base set` sets it. A change affects no existing route.
   */
  base_domain?: string;
  /**
   * Host name of the dashboard and the API. Only ingress nodes that run a controller serve it, with a certificate of the ACME server. No service gets a route for it.
   */
  dashboard_host?: string;
  /**
   * A free IPv4 address in the subnet of the ingress nodes. One of them holds it, for routes, API and dashboard. With `floating.command` on the nodes, also any other address, or a host name.
   */
  floating_address?: FloatingAddress;
  /**
   * The default backup settings of all services with data. Commands, such as `dump`, can be set only for a service.
   */
  backup?: BackupSettings;
  /**
   * The public half of the recovery key that an operator has last shown to have, with `cluster check-recovery-key`.
   */
  checked_recovery_key?: string;
  /**
   * The receiver of all logs. `cluster log-forwarding enable` sets it, and stores its URL and login as a secret.
   */
  log_forwarding?: {
    /**
     * Host of its URL, for users.
     */
    host: string;
    /**
     * The version of that secret.
     */
    version: SecretVersion;
    /**
     * Earlier lines are not sent.
     */
    since: Timestamp;
  };
  /**
   * When the machines install their updates by themselves. `cluster maintenance set` sets it.
   */
  maintenance_window?: {
    /**
     * When a window opens: five cron fields, or a name such as @weekly.
     */
    cron: string;
    /**
     * IANA name of the time zone of the fields.
     */
    time_zone: string;
    /**
     * For how long after the opening a machine may begin its update, in seconds.
     */
    duration_s: number;
    /**
     * When it was set. Only later openings count.
     */
    since: Timestamp;
  };
  /**
   * The last maintenance window that has opened. The controller writes it.
   */
  last_maintenance?: {
    /**
     * When it opened.
     */
    opened_at: Timestamp;
    /**
     * No opening until this time starts an update any more.
     */
    settled_until: Timestamp;
    /**
     * Why its updates have not started; absent if they have.
     */
    problem?: string;
  };
  /**
   * How fast the cluster reacts to a lost or unfit node, and how long it keeps events.
   */
  timings?: {
    /**
     * Duration of an agent's lease, in seconds. An agent that cannot reach the store for so long loses it.
     *
     * @default 15
     */
    lease_s?: number;
    /**
     * Seconds from the loss of the lease until the node counts as failed.
     *
     * @default 30
     */
    node_grace_s?: number;
    /**
     * Seconds from a node's report that it cannot do its work until its instances move. Must be longer than a restart of dockerd.
     *
     * @default 20
     */
    unfit_after_s?: number;
    /**
     * Seconds between heartbeats of a node.
     *
     * @default 30
     */
    heartbeat_s?: number;
    /**
     * Seconds to keep an event after its last occurrence; up to a quarter more.
     *
     * @default 10800
     */
    events_ttl_s?: number;
  };
}
/**
 * Load balancers in front of the ingress nodes.
 */
export interface IngressProxies {
  /**
   * Their addresses or networks. Apps get their X-Forwarded-For, -Proto and -Host; those of other clients are replaced.
   */
  trusted_proxies: AddressRanges;
  /**
   * They may state the address of the client with the PROXY protocol. Needs Caddy 2.7.
   *
   * @default false
   */
  proxy_protocol?: boolean;
}
/**
 * The ACME server for routes with `tls: acme`. Each ingress node has an account of its own there.
 */
export interface Acme {
  /**
   * URL of its directory. Default: Let's Encrypt.
   */
  directory?: string;
  /**
   * Contact address of the accounts.
   */
  email?: string;
  /**
   * The roots that verify the server's own certificate. Default: those of the machine.
   */
  roots_pem?: string;
}
/**
 * When and how the volumes are backed up. A field that a service sets overrides that of the cluster.
 */
export interface BackupSettings {
  /**
   * Whether backups run on the schedule. Default: true, once the cluster has a target. With false, only `backup run` starts a backup, and no problem is reported.
   */
  enabled?: boolean;
  /**
   * A cron expression, as `schedule.cron` of a job. Default: `@daily`. The first backup and a missed one start at once.
   */
  schedule?: string;
  /**
   * IANA name of the time zone of `schedule` and `verify`. Default: UTC.
   */
  time_zone?: string;
  /**
   * Name of the backup target. Default: the oldest S3 or SFTP target, else the oldest directory.
   */
  target?: DnsLabel;
  /**
   * The retention: which backups are kept. The newest, the last readable and the last verified one always are, and so is the target's minimum retention. Default: last 3, daily 7, weekly 4, monthly 6. With several backups in an hour, that `last` is 10, and `hourly` is 24 unless it is set.
   */
  keep?: {
    /**
     * Number of newest backups that are kept.
     */
    last?: number;
    /**
     * Number of hours of which the newest backup is kept.
     */
    hourly?: number;
    /**
     * Number of days of which the newest backup is kept.
     */
    daily?: number;
    /**
     * Number of weeks of which the newest backup is kept.
     */
    weekly?: number;
    /**
     * Number of months of which the newest backup is kept.
     */
    monthly?: number;
  };
  /**
   * When the newest backup is restored to a scratch volume and checked, as `schedule`. Default: after each backup, or `@daily` with several backups in an hour.
   */
  verify?: string;
  /**
   * Whether a backup precedes another image for a service that uses data: in a deployment, and with `update.follow`. Default: true.
   */
  before_update?: boolean;
  /**
   * Whether a PostgreSQL server of `db create` also gets base backups and an archive of its WAL, for `db restore`. Default: true.
   */
  point_in_time?: boolean;
  /**
   * Whether all services that use the volumes stop for the last pass of a backup.
   */
  stop?: boolean;
  /**
   * Whether a backup of the stack is of one instant: all its services except database servers are paused for the last pass, and their requests wait. If one service has it, it holds for the whole stack.
   */
  pause?: boolean;
  /**
   * A command whose output is saved instead of the files. If it fails, the backup fails. Default: the dump program of the database in the volumes, unless `stop` is set. An empty list saves the files.
   */
  dump?: BackupCommand;
  /**
   * A command that reads the output of `dump` from its input, in a restore and in a verification.
   */
  load?: BackupCommand;
  /**
   * A command that runs before a backup. If it fails, the backup fails.
   */
  before?: BackupCommand;
  /**
   * A command that runs after a backup, even after a failed one.
   */
  after?: BackupCommand;
  /**
   * Bind mounts to back up too. The lists of the cluster and the service add up, and `include` wins.
   *
   * @maxItems 256
   *
   * Items: A name or path of `volume list`. For a service also as its compose file has it: `cache`, `./data`.
   */
  include?: string[];
  /**
   * Volumes and bind mounts that need no backup.
   *
   * @maxItems 256
   *
   * Items: A name or path of `volume list`. For a service also as its compose file has it: `cache`, `./data`.
   */
  exclude?: string[];
}
/**
 * The addresses of one node's containers: key `ranges/{address}`. The controller gives each node a part of the cluster's `container_range`, and deletes the record after the node. A WireGuard mesh accepts these addresses only from the key of that node.
 */
export interface ContainerRange {
  /**
   * First address of `range`.
   */
  address: string;
  /**
   * IPv4 network with a prefix of 18 bits.
   */
  range: string;
  node_id: NodeId;
}
/**
 * A live controller: key `controllers/{controller_id}`, bound to its lease.
 */
export interface Controller {
  /**
   * Random, new at each start.
   */
  controller_id: DnsLabel;
  /**
   * Host and process, for users.
   */
  name?: string;
  /**
   * Addresses of its API, `https://HOST:PORT`; empty if it signs no certificates.
   *
   * @maxItems 32
   *
   * Items: URL.
   */
  api: string[];
  /**
   * Issuing CAs whose keys it has.
   *
   * @maxItems 16
   *
   * Items: Id of a CA.
   */
  ca_ids: string[];
  /**
   * Master keys that it has.
   *
   * @maxItems 32
   */
  master_key_ids: MasterKeyId[];
  /**
   * Why it could not read, fetch or save a master key in its last attempt.
   */
  master_key_problem?: string;
  /**
   * It is sealed, and an admin's login with single sign-on would unseal it.
   */
  unseals_by_login?: boolean;
  /**
   * Endpoints of the store. Agents and `photoncloud-ctl` learn new members from them.
   *
   * @maxItems 32
   *
   * Items: URL.
   */
  endpoints: string[];
  /**
   * Addresses from which the nodes connect. Agents admit them in ufw.
   *
   * @maxItems 100000
   */
  node_addresses: Ip[];
  /**
   * How the store and the cluster's CAs trust each other, as this controller sees it; absent without TLS.
   */
  store?: {
    /**
     * Issuing CAs whose client certificates every member of the store accepts.
     *
     * @maxItems 16
     *
     * Items: Id of a CA.
     */
    takes: string[];
    /**
     * Roots of the certificates that the store's members present.
     *
     * @maxItems 16
     *
     * Items: Id of a CA.
     */
    shows: string[];
  };
  /**
   * What expires within 30 days and is not renewed by itself, the earliest first; absent if nothing does.
   *
   * @maxItems 32
   *
   * Items: One certificate or token.
   */
  expiring?: {
    /**
     * The certificate of a member of the store or of an operator, an API token, or the previous root of the CA for routes.
     */
    type: 'store' | 'operator' | 'token' | 'route_root';
    /**
     * The endpoint, the user of the store, or the name of the token or of the CA.
     */
    name: string;
    /**
     * When it expires.
     */
    expires_at: Timestamp;
  }[];
  /**
   * Members of the store that serve no reads for this controller; absent if all do.
   *
   * @maxItems 32
   *
   * Items: Address or host name.
   */
  down_members?: string[];
  /**
   * Records other than services that this controller has frozen while it leads; absent if there are none.
   *
   * @maxItems 100
   *
   * Items: One version of a record.
   */
  frozen?: {
    /**
     * Its key in the store.
     */
    key: string;
    /**
     * The frozen version.
     */
    mod_revision: ModRevision;
    /**
     * The stack that it belongs to.
     */
    stack?: string;
    /**
     * Why it is frozen.
     */
    problem: string;
  }[];
  /**
   * Why this controller does not trust the store, and does not act; absent if it does.
   */
  distrust?: {
    /**
     * A stable code for programs, in snake_case.
     */
    reason: string;
    details?: ReasonDetails;
    /**
     * For the operator.
     */
    message: string;
  };
  /**
   * Its daily backups; absent without a recovery key.
   */
  backup?: {
    /**
     * The public half of the recovery key.
     */
    recipient?: string;
    /**
     * When it wrote its newest backup.
     */
    at?: Timestamp;
    /**
     * The step that failed in the last attempt.
     */
    failed?: 'write' | 'copy';
    /**
     * Why that step failed. It has no output of `copy_command`, which may contain secrets.
     */
    problem?: string;
    /**
     * Set once that backup has left the machine.
     */
    copied?: {
      /**
       * The target that has received it; absent if only `copy_command` has run.
       */
      target?: DnsLabel;
    };
  };
  /**
   * Version of the controller.
   */
  version: string;
  /**
   * The SFTP targets whose file system is almost full.
   *
   * @maxItems 32
   *
   * Items: One of them.
   */
  low_targets?: {
    target: DnsLabel;
    /**
     * What it is running out of.
     */
    resource: 'space' | 'inodes';
  }[];
  /**
   * The ids of the newest backups of volumes that their S3 or SFTP target no longer has.
   *
   * @maxItems 256
   */
  lost_backups?: SnapshotId[];
  /**
   * Programs that S3 and SFTP targets need, and that its machine lacks.
   *
   * @maxItems 8
   *
   * Items: Name of a program.
   */
  missing_programs?: string[];
}
/**
 * Details of a reason, by name: programs read these instead of the message.
 */
export interface ReasonDetails {
  [k: string]: string | number | string[];
}
/**
 * An API token, a session, a login link, an invitation, a passkey or a password: key `credentials/{type}/{id}`. Contains only a hash of its secret, or a public key.
 */
export interface Credential {
  /**
   * What it is.
   */
  type: 'token' | 'session' | 'link' | 'passkey' | 'invitation' | 'password';
  /**
   * Its id; not secret. For an invitation and a password, the `login_id` of the user.
   */
  id: string;
  /**
   * The user or pipeline, as in the audit log.
   */
  user: string;
  /**
   * What it may do. With a source `user`, that user's record decides, and only a personal token is also limited to these roles.
   *
   * @maxItems 256
   *
   * Items: One role.
   */
  roles: {
    /**
     * The role.
     */
    role: 'viewer' | 'deployer' | 'operator' | 'admin';
    /**
     * The stack for which the role holds; absent: the whole cluster.
     */
    stack?: DnsLabel;
  }[];
  /**
   * The credentials that it came from. It ends with each of them.
   *
   * @maxItems 8
   *
   * Items: `TYPE/ID`. `unlisted` is a certificate for the store that has no record. The id of `user` is its `login_id`.
   */
  sources: string[];
  /**
   * The user's groups at the OIDC provider that gave the roles.
   *
   * @maxItems 256
   *
   * Items: Name of a group.
   */
  groups?: string[];
  /**
   * For a user of the OIDC provider: the SHA-256 of the issuer and the claim `sub`. It identifies the user, whose name can change.
   */
  oidc_subject?: Sha256;
  /**
   * The name of a token, the device of a passkey, or how a session logged in.
   */
  name?: string;
  /**
   * SHA-256 of its secret. A passkey and a password have none.
   */
  hash_sha256?: Sha256;
  /**
   * The public half of a passkey.
   */
  passkey?: {
    /**
     * The authenticator's id for it, in base64url.
     */
    credential_id: string;
    /**
     * In COSE, as base64url.
     */
    public_key: string;
    /**
     * The only address at which it logs in.
     */
    origin: string;
    /**
     * Signature counter of the authenticator.
     */
    counter: number;
    /**
     * Time of the challenge of its last login. No older one is accepted.
     */
    used_at?: Timestamp;
  };
  /**
   * What checks a password, together with a key that only controllers have.
   */
  password?: {
    /**
     * In base64.
     */
    salt: string;
    /**
     * The hash, in base64.
     */
    argon2id: string;
    /**
     * The encrypted seed for TOTP. With it, a login needs a code.
     */
    totp?: string;
    /**
     * Time step of the last accepted code. Only later ones are accepted.
     */
    totp_step?: number;
    /**
     * From then on, earlier wrong codes no longer count.
     */
    codes_full_at?: Timestamp;
    /**
     * The browsers and command lines of the last logins. Attempts from others do not count against them.
     *
     * @maxItems 8
     *
     * Items: A keyed hash of the device's secret.
     */
    known_devices?: string[];
  };
  /**
   * When it was created.
   */
  created_at: Timestamp;
  /**
   * The user or pipeline that created a token or an invitation.
   */
  created_by?: string;
  /**
   * For the token of a pipeline: the user that created it, also through other tokens.
   */
  first_creator?: string;
  /**
   * For the token of a pipeline: the token that created it, and those that created that one.
   *
   * @maxItems 16
   *
   * Items: The id of a token.
   */
  created_with?: string[];
  /**
   * For an invitation: the login of its creator. The invitation is valid only while that login has the role `admin`.
   */
  inviter?: {
    /**
     * The user or pipeline, as in the audit log.
     */
    user: string;
    /**
     * What that login depends on, without sessions and passkeys.
     *
     * @maxItems 8
     *
     * Items: `TYPE/ID`. `unlisted` is a certificate for the store that has no record. The id of `user` is its `login_id`.
     */
    sources: string[];
    /**
     * The user's groups at the OIDC provider that gave the roles.
     *
     * @maxItems 256
     *
     * Items: Name of a group.
     */
    groups?: string[];
  };
  /**
   * It is refused from then on. A passkey and a password do not expire.
   */
  expires_at?: Timestamp;
  /**
   * When the certificate or token expires that it came from.
   */
  root_expires_at?: Timestamp;
}
/**
 * The last `db upgrade`, `db rotate` or `db restore` of a database server: key `databases/{service}`. The command writes the request, and the controller carries it out.
 */
export interface DatabaseChange {
  /**
   * The server.
   */
  service: DnsLabel;
  /**
   * The stack of the server. The controller changes no server of another stack.
   */
  stack?: DnsLabel;
  /**
   * Identifies the request, and ends the names of the jobs and the volume of an upgrade.
   */
  request_id: string;
  /**
   * An upgrade. Its two jobs must exist.
   */
  upgrade?: {
    /**
     * The new image.
     */
    image: string;
    /**
     * An operator has granted access for it. Until it ends, only an operator can change or delete this record.
     */
    has_grants?: boolean;
    /**
     * Has the data from before the upgrade. Set once the data is upgraded.
     */
    previous_volume?: string;
  };
  /**
   * A rotation. Each phase makes one stored version of a secret current.
   */
  rotation?: {
    /**
     * In their order.
     *
     * @maxItems 2000
     *
     * Items: A database of the server.
     */
    databases: {
      /**
       * As its apps name it.
       */
      name: DnsLabel;
      /**
       * The stack of its apps.
       */
      stack?: DnsLabel;
      /**
       * The logins with both passwords.
       */
      adding: SecretVersion;
      /**
       * The URL with the new password.
       */
      switching: SecretVersion;
      /**
       * The logins with only the new password.
       */
      removing: SecretVersion;
    }[];
    /**
     * Number of the databases that have only their new password.
     */
    done: number;
    /**
     * The last service, by name, that has the version of this phase.
     */
    written_to?: DnsLabel;
    /**
     * The revision of the store at which all services had it.
     */
    written_at?: number;
  };
  /**
   * A restore to a point in time, or of one database from a backup.
   */
  restore?: {
    /**
     * The time.
     */
    at: Timestamp;
    /**
     * The move that restores the whole server. Only an operator can write it.
     */
    move_id?: DnsLabel;
    /**
     * The server with the backup `snapshot`, or with the archive, if that is another one. Without `snapshot`, this one is new, and is stopped until it has the data.
     */
    from?: DnsLabel;
    /**
     * Instead of a move: the only database that is restored.
     */
    database?: string;
    /**
     * With `database`: the backup whose dump has the data, in place of the archive.
     */
    snapshot?: SnapshotId;
    /**
     * The name of the database in that dump, if it is another one.
     */
    from_database?: string;
    /**
     * The superuser loads `database`, and so runs the code of its app.
     */
    is_trusted?: boolean;
    /**
     * With `snapshot`: a node has got its order, and has not reported a failure that leaves `database` unchanged.
     */
    may_be_replaced?: boolean;
    /**
     * The revision of the store at which the move had ended. The jobs of the databases run after it.
     */
    restored_at?: number;
  };
  /**
   * A user has cancelled it, or acknowledged its failure.
   */
  cancelled?: boolean;
  /**
   * It was cancelled before it ended. Without it, `cancelled` has only acknowledged its failure.
   */
  was_cancelled?: boolean;
  /**
   * The first four are those of an upgrade. Absent until a controller has seen it.
   */
  phase?: 'stopping' | 'loading' | 'returning' | 'settling' | 'adding' | 'switching' | 'removing';
  /**
   * When it was requested, entered its phase, or ended.
   */
  since: Timestamp;
  /**
   * What it waits for.
   */
  message?: string;
  /**
   * Absent until it has ended.
   */
  outcome?: 'done' | 'failed';
  /**
   * Why it has failed.
   */
  problem?: string;
  /**
   * The last lines of the job that has failed an upgrade.
   *
   * @maxItems 15
   *
   * Items: A line.
   */
  output?: string[];
}
/**
 * The progress and the outcome of a deployment: key `status/deployments/{stack}/{number}`. Only the controller writes it.
 */
export interface DeploymentStatus {
  /**
   * Name of the stack.
   */
  stack: DnsLabel;
  /**
   * Counts the deployments of the stack.
   */
  number: number;
  /**
   * That of the deployment.
   */
  uid: string;
  /**
   * `preparing`: nodes pull its images. `rehearsing`: a clone of the stack tries it. `backing_up`: the stack is backed up. `rolling_out`: the controller writes its records. `verifying`: it waits for its services. `paused`: they wait for `rollout promote` or `rollout resume`. `rolling_back` and `verifying_rollback`: the same for the previous records. The last five states are outcomes, and stay.
   */
  state:
    | 'preparing'
    | 'rehearsing'
    | 'backing_up'
    | 'rolling_out'
    | 'verifying'
    | 'paused'
    | 'rolling_back'
    | 'verifying_rollback'
    | 'succeeded'
    | 'failed'
    | 'rolled_back'
    | 'superseded'
    | 'cancelled';
  /**
   * When the controller began, or else the earlier `origin.started_at` of the deployment.
   */
  started_at: Timestamp;
  /**
   * When it got this state.
   */
  since: Timestamp;
  /**
   * What it waits for, or how it has ended.
   */
  message?: string;
  /**
   * What the user can do about its failure.
   */
  advice?: string;
  /**
   * The actions that the advice names.
   *
   * @maxItems 64
   *
   * Items: Something that the user can do.
   */
  advice_actions?: {
    /**
     * The name of an operation, or of a command that has none.
     */
    name: string;
    /**
     * The known part of its input.
     */
    input: {
      [k: string]: unknown;
    };
    /**
     * The action as a command line, exactly as the advice has it.
     */
    command: string;
  }[];
  /**
   * Why it has failed.
   */
  failure?: {
    /**
     * The cause.
     */
    message: string;
    /**
     * The service that did not become ready.
     */
    service?: DnsLabel;
  };
  /**
   * The services have its records, and no rollback has replaced them.
   */
  applied?: boolean;
  /**
   * The stack has only some of its records.
   */
  partial?: boolean;
  /**
   * The probe of a route was waived, because the previous revision had failed it too.
   */
  unverified?: boolean;
  /**
   * What its rehearsal has verified. Absent unless that has passed.
   */
  rehearsed?: string;
  /**
   * The services that it waits for.
   *
   * @maxItems 10000
   */
  services?: DnsLabel[];
  /**
   * As in the deployment, and the services whose images declare volumes.
   *
   * @maxItems 10000
   */
  uses_data?: DnsLabel[];
  /**
   * The backup of the stack that was taken before it.
   */
  backup_id?: DnsLabel;
  /**
   * By service, the revision that its rollback has restored, followed by ` stopped` if it has no replica.
   */
  restored?: {
    [k: string]: string;
  };
  /**
   * While it prepares: the images that must be there before it changes a service.
   *
   * @maxItems 10000
   */
  pulls?: DeploymentPull[];
  /**
   * The progress of the pull that `message` names.
   */
  pulled?: {
    /**
     * What the node has downloaded.
     */
    bytes: number;
    /**
     * The size of the layers that it has begun.
     */
    total_bytes: number;
  };
  /**
   * When `message` or `pulled` last changed, if the status is so large that they change only rarely.
   */
  progress_at?: Timestamp;
  baseline?: DeploymentBaseline;
}
/**
 * One image.
 */
export interface DeploymentPull {
  /**
   * A service that needs it.
   */
  service: DnsLabel;
  /**
   * As the service names it.
   */
  image: string;
  /**
   * The digest to which it is pinned.
   */
  image_digest?: string;
  /**
   * As in the run spec.
   */
  by_deployer?: boolean;
  /**
   * The deployment has `awaits_images`.
   */
  is_awaited?: boolean;
  /**
   * One of these nodes must have it.
   *
   * @maxItems 10000
   */
  nodes: NodeId[];
}
/**
 * Until it ends: what it changes, as it was when the controller began. A failed deployment keeps only `instances`.
 */
export interface DeploymentBaseline {
  /**
   * By name, the record of each service that it changes or deletes, as JSON; empty if it creates the service.
   */
  services: {
    [k: string]: string;
  };
  /**
   * The same for policies.
   */
  policies: {
    [k: string]: string;
  };
  /**
   * By service, the digest of the terms of its grant.
   */
  grants: {
    [k: string]: Sha256;
  };
  /**
   * By service with data, the ids of its instances.
   */
  instances: {
    /**
     * @maxItems 10000
     */
    [k: string]: DnsLabel[];
  };
  /**
   * The stack has worked before, so a failure rolls back.
   */
  has_worked?: boolean;
}
/**
 * One change of a stack, with all that the controller needs to carry it out: key `deployments/{stack}/{number}`. It never changes. The last 20 are kept.
 */
export interface Deployment {
  /**
   * Name of the stack.
   */
  stack: DnsLabel;
  /**
   * Counts the deployments of the stack.
   */
  number: number;
  /**
   * Distinguishes it from a deployment of a deleted stack with the same name.
   */
  uid: string;
  /**
   * When it was stored.
   */
  created_at: Timestamp;
  /**
   * The user, who is also the actor of its writes in the audit log.
   */
  created_by: string;
  /**
   * The roles of that user with which the controller writes its records.
   *
   * @maxItems 1024
   *
   * Items: A role.
   */
  roles: {
    /**
     * Its name.
     */
    role: 'deployer' | 'operator';
    /**
     * Absent: for the whole cluster.
     */
    stack?: DnsLabel;
  }[];
  origin: DeploymentOrigin;
  /**
   * The version of the secret `stack:deployments` with its files and variables. Absent if they were not kept.
   */
  version?: SecretVersion;
  /**
   * By name, the record of each service and job, as JSON.
   */
  services: {
    [k: string]: string;
  };
  /**
   * By id, the record of each policy, as JSON.
   */
  policies?: {
    [k: string]: string;
  };
  /**
   * By name, the record that the files alone describe, as JSON, if `services` also has changes of a user, such as `scale`.
   */
  converted?: {
    [k: string]: string;
  };
  /**
   * The services that it creates, changes or deletes.
   *
   * @maxItems 10000
   */
  changed?: DnsLabel[];
  /**
   * The jobs that must run.
   *
   * @maxItems 10000
   */
  jobs?: DnsLabel[];
  /**
   * The services that it deletes first, because another one needs their port or their data.
   *
   * @maxItems 10000
   */
  replaced?: DnsLabel[];
  /**
   * The services that it deletes when the others are ready.
   *
   * @maxItems 10000
   */
  dropped?: DnsLabel[];
  /**
   * The policies that it deletes then.
   *
   * @maxItems 10000
   */
  dropped_policies?: string[];
  /**
   * The secrets of earlier deployments that it deletes then, unless a record needs them.
   *
   * @maxItems 10000
   */
  unused_secrets?: string[];
  /**
   * The services with a volume, or with access to a database.
   *
   * @maxItems 10000
   */
  uses_data?: DnsLabel[];
  /**
   * By service, the digest of the terms of the grant that the operator has confirmed.
   */
  grants?: {
    [k: string]: Sha256;
  };
  /**
   * These grants hold for later revisions.
   */
  later_revisions?: boolean;
  /**
   * Its author has written its records. The controller only verifies them, and later deployments do not wait for them.
   */
  is_written?: boolean;
  /**
   * A pipeline may still be pushing its images, so a pull that fails is retried for 10 minutes.
   */
  awaits_images?: boolean;
  /**
   * It is first deployed to a clone of the stack, and continues only if it is verified there.
   */
  rehearses?: boolean;
  /**
   * The services that use data, and get another image. The stack is backed up first, unless their settings turn that off.
   *
   * @maxItems 10000
   */
  backs_up?: DnsLabel[];
  /**
   * The ids of the images that were built for it.
   *
   * @maxItems 10000
   */
  built_images?: string[];
  /**
   * By name, the versions of the cluster's defaults that the stack inherited at that time.
   */
  defaults?: {
    [k: string]: SecretVersion;
  };
  /**
   * By service, the image that it replaced, as `TAG@DIGEST`. A rollback to an earlier deployment uses it.
   */
  previous_images?: {
    [k: string]: string;
  };
  /**
   * Its files have `x-photoncloud.backup`. If the next files lack that, `backup` is removed.
   */
  sets_backup?: boolean;
  /**
   * The settings of the stack with this deployment, as in `previous`. An automatic rollback keeps what differs from them by then.
   */
  settings?: string;
  /**
   * What the stack had before. An automatic rollback restores it.
   */
  previous?: {
    /**
     * The number of its current deployment.
     */
    deployment?: number;
    /**
     * The fields `variables`, `overrides`, `backup`, `backup_overrides` and `source` of its record, as JSON.
     */
    settings: string;
    /**
     * By name, the current version of each secret that the deployment has replaced.
     */
    secrets?: {
      [k: string]: SecretVersion;
    };
  };
}
/**
 * Where it came from, as its user has reported.
 */
export interface DeploymentOrigin {
  /**
   * The files of a machine, `stack edit`, `env set STACK`, a change of `overrides`, `stack pull`, `stack redeploy`, `stack clone`, `scale`, `rollout undo STACK`, a commit, or a template.
   */
  type:
    | 'files'
    | 'edit'
    | 'variables'
    | 'overrides'
    | 'pull'
    | 'redeploy'
    | 'scale'
    | 'rollback'
    | 'commit'
    | 'template'
    | 'clone';
  /**
   * Host name of the machine with the files.
   */
  machine?: string;
  /**
   * Their directory.
   */
  directory?: string;
  /**
   * The commit of the repository or of the catalog.
   */
  commit?: string;
  /**
   * The author of the commit, as git has recorded it.
   */
  author?: string;
  /**
   * The subject of the commit, or the names of the changed files, variables or domains.
   */
  subject?: string;
  /**
   * When its commit was found, or its build began.
   */
  started_at?: Timestamp;
  /**
   * Name of the template.
   */
  template?: string;
  /**
   * The deployment that a rollback has restored.
   */
  to?: number;
  /**
   * Only from format 3: the service whose `rollout undo` has made the deployment.
   */
  rolled_back?: DnsLabel;
}
/**
 * Something that happened: key `events/{kind}/{id}/{reason}`, for agents below `reports/{node_id}/`, bound to a lease. A repeated reason raises the count instead of adding a record.
 */
export interface Event {
  /**
   * Kind of the subject.
   */
  kind: 'cluster' | 'node' | 'service' | 'instance' | 'job-run' | 'policy';
  /**
   * Id of the subject; for a job-run `SERVICE.RUN`.
   */
  id: string;
  /**
   * The service concerned, if the subject is not a service itself: the event is listed for it too.
   */
  service?: DnsLabel;
  /**
   * Code in snake_case.
   */
  reason: string;
  details?: ReasonDetails;
  /**
   * Message for the operator, of the last occurrence.
   */
  message: string;
  /**
   * Cause of the last occurrence.
   */
  cause?: string;
  /**
   * Number of occurrences.
   */
  count: number;
  /**
   * First time.
   */
  first_at: Timestamp;
  /**
   * Last time.
   */
  last_at: Timestamp;
  /**
   * The program that wrote it.
   */
  by?: string;
}
/**
 * The access to machines that one service has: key `grants/{service}`. Only operators can write it. Without it, a service is confined. If it is deleted, the instances that use it stop.
 */
export interface Grant {
  /**
   * The service that gets the access.
   */
  service: DnsLabel;
  access: HostAccess;
  /**
   * Digest of what executes: `run`, the ports, the health check, `pre_stop` and `mesh_mode`. `photoncloud-ctl why SERVICE` shows it.
   */
  spec_sha256?: Sha256;
  /**
   * The image that runs under this digest: `NAME@sha256:…`, or the tag if its registry did not respond. If it is absent, the controller adds the registry's response.
   */
  image?: string;
  /**
   * The grant holds for every image and command, instead of `spec_sha256`. Every deployer then has this access.
   */
  later_revisions?: boolean;
  /**
   * The nodes on which the grant holds: the service's placement must have these roles and constraints.
   */
  placement?: {
    /**
     * Roles that the node must have, all of them.
     *
     * @maxItems 32
     */
    roles?: DnsLabel[];
    /**
     * Each `label==value`, `label!=value`, `label in (a, b)`, `= EXPRESSION` in CEL, `beside SERVICE` or `not beside SERVICE`.
     *
     * @maxItems 32
     */
    constraints?: string[];
  };
  /**
   * What was granted before. It holds for the instances that exist, and for the revision that a stopped rollout keeps.
   *
   * @maxItems 32
   *
   * Items: One previous grant.
   */
  previous?: {
    access: HostAccess;
    /**
     * Digest of what executes: `run`, the ports, the health check, `pre_stop` and `mesh_mode`. `photoncloud-ctl why SERVICE` shows it.
     */
    spec_sha256: Sha256;
    /**
     * The image that runs under this digest.
     */
    image?: string;
  }[];
  /**
   * Versions of secrets that an operator's `db rotate` has stored. The controller renews the grant when it gives the service one of them.
   *
   * @maxItems 256
   */
  next_versions?: SecretVersion[];
  /**
   * During an operator's `db upgrade`: what is granted to the other version of the server. The controller exchanges it with the grant's own terms when it switches the version.
   */
  upgrade?: {
    access: HostAccess;
    /**
     * Digest of what that version executes.
     */
    spec_sha256: Sha256;
    /**
     * The image that runs under this digest.
     */
    image?: string;
  };
  /**
   * The operator.
   */
  granted_by?: string;
  /**
   * When the operator last granted or renewed it.
   */
  granted_at?: Timestamp;
}
/**
 * Routes of a node with the role ingress: key `ingress/{node_id}`.
 */
export interface IngressTable {
  /**
   * Raised with each change; agents report the revision that they have applied.
   */
  revision: number;
  /**
   * Listen addresses of Caddy; empty: those of the agent's configuration.
   *
   * @maxItems 16
   *
   * Items: host:port or :port.
   */
  listen: string[];
  /**
   * The `.local` names of routes that this node announces on its local network.
   *
   * @maxItems 64
   */
  announces?: Hostname[];
  /**
   * Absent if no host has HTTPS.
   */
  https?: {
    /**
     * The hosts with HTTPS.
     *
     * @maxItems 100000
     *
     * Items: One host.
     */
    hosts: {
      host: Hostname;
      /**
       * Where its certificate comes from.
       */
      tls: 'acme' | 'internal' | 'secret';
      /**
       * For `secret`.
       */
      secret?: {
        scope: SecretScope;
        name: RouteSecret;
      };
    }[];
    /**
     * The other ingress nodes, which get the ACME challenges that this node does not know.
     *
     * @maxItems 10000
     */
    peers: Ip[];
    acme?: Acme;
    /**
     * Version of the internal CA. After a change, the node replaces its certificates.
     */
    internal_ca?: SecretVersion;
  };
  /**
   * Only on the machine of a controller.
   */
  dashboard?: {
    host: Hostname;
    /**
     * Address of this node and its controller.
     */
    ip: Ip;
    /**
     * Port of the controller's API.
     */
    port: Port;
    /**
     * The other nodes that serve it. Only they get its ACME challenges.
     *
     * @maxItems 1000
     */
    peers: Ip[];
  };
  /**
   * Only if the cluster has a floating address.
   */
  floating?: {
    address: FloatingAddress;
    /**
     * Address of this node.
     */
    ip: Ip;
    /**
     * Addresses of the other ingress nodes.
     *
     * @maxItems 10000
     */
    peers: Ip[];
    /**
     * Port of the API, on the machine of a controller. Such a node is preferred while that port is open.
     */
    controller_port?: Port;
    /**
     * The node holds the address only if no other can.
     */
    is_draining?: boolean;
    /**
     * A node has held the address. Until then, each node first checks that no device has it.
     */
    is_claimed?: boolean;
  };
  /**
   * The secrets of the routes. The node gets exactly these versions, but always the current key of the dashboard's route.
   *
   * @maxItems 100000
   *
   * Items: One version.
   */
  secrets?: {
    scope: SecretScope;
    name: RouteSecret;
    version: SecretVersion;
  }[];
  /**
   * Routes, the most specific first.
   *
   * @maxItems 100000
   *
   * Items: One route.
   */
  routes: {
    /**
     * Stable id, used as Caddy's @id.
     */
    id: string;
    host: Hostname;
    /**
     * Path prefix: letters, digits and `-._~@:+=,` between slashes, without wildcards.
     */
    path: string;
    service: DnsLabel;
    /**
     * Its extra port; absent: the main port.
     */
    port?: Port;
    /**
     * host:port of the local mesh agent for this service.
     */
    upstream_addr: string;
    /**
     * Whether that port has the protocol grpc.
     */
    grpc?: boolean;
    /**
     * Create revision of the Service; the older service keeps a contested route.
     */
    created_revision: ModRevision;
    redirect?: RouteRedirect;
    /**
     * @default false
     */
    strip_prefix?: RouteStripPrefix;
    /**
     * Headers to set for the app; an empty value removes one.
     */
    request_headers?: RouteHeaders;
    /**
     * Headers to set for the client; an empty value removes one.
     */
    response_headers?: RouteHeaders;
    hsts?: RouteHsts;
    /**
     * Addresses or networks of the clients; all others get the status 403.
     */
    allow?: AddressRanges;
    /**
     * The secret with its accounts.
     */
    basic_auth?: RouteSecret;
    /**
     * The stack of that secret.
     */
    stack?: DnsLabel;
    forward_auth?: RouteForwardAuth;
    max_body_bytes?: RouteMaxBody;
    /**
     * @default true
     */
    compress?: RouteCompress;
    /**
     * @default false
     */
    sticky?: RouteSticky;
    unavailable_page?: RoutePage;
    /**
     * The route responds with 503: it may be more open than the record of its service, whose routes do not fit into the table.
     */
    closed?: boolean;
    /**
     * host:port of the local mesh agent for `forward_auth`. Without it, a route with `forward_auth` responds with 503.
     */
    auth_addr?: string;
  }[];
  proxies?: IngressProxies;
}
/**
 * Respond with a redirect. The app gets no request.
 */
export interface RouteRedirect {
  /**
   * A URL with http or https.
   */
  to: string;
  /**
   * Append the path and the query of the request.
   *
   * @default true
   */
  keep_path?: boolean;
  /**
   * Status 308, which browsers remember, instead of 307.
   *
   * @default false
   */
  permanent?: boolean;
}
/**
 * Headers by name.
 */
export interface RouteHeaders {
  /**
   * Printable ASCII.
   */
  [k: string]: string;
}
/**
 * Send Strict-Transport-Security over HTTPS.
 */
export interface RouteHsts {
  /**
   * Seconds for which browsers refuse plain HTTP.
   */
  max_age_s: number;
  /**
   * Also for all names below the host.
   *
   * @default false
   */
  include_subdomains?: boolean;
  /**
   * Let browsers ship with this rule.
   *
   * @default false
   */
  preload?: boolean;
}
/**
 * Ask another service, such as a single sign-on proxy, about each request. If it responds with a status 2xx, the request passes. Any other response goes to the client.
 */
export interface RouteForwardAuth {
  /**
   * A service that this one may call.
   */
  service: DnsLabel;
  /**
   * One of its other ports; absent: its main port.
   */
  port?: Port;
  /**
   * Path and query of the GET request, which has the headers of the client, X-Forwarded-Method and X-Forwarded-Uri.
   *
   * @default "/"
   */
  path?: string;
  /**
   * Headers of its response that the app gets instead of the client's. Headers with another sign than `-` in their name, such as `_` or `.`, are then removed.
   *
   * @maxItems 16
   *
   * Items: The name of a header.
   */
  copy_headers?: string[];
}
/**
 * What an agent observes of one instance: key `reports/{node_id}/instances/{service}/{instance_id}`. The controller copies it into the instance's record if the instance is assigned to this node, and deletes it after the instance.
 */
export interface InstanceReport {
  /**
   * Observed state.
   */
  state: 'starting' | 'ready' | 'unhealthy' | 'completed' | 'draining' | 'gone';
  /**
   * Time by the agent's clock.
   */
  reported_at: Timestamp;
  /**
   * Why it is in this state, for users: code, then sentence.
   */
  reason?: string;
  /**
   * Code of the reason, in snake_case.
   */
  reason_code?: string;
  reason_details?: ReasonDetails;
  /**
   * Its app has been started at least once.
   */
  started?: boolean;
  /**
   * Number of restarts by the agent.
   */
  restarts?: number;
  /**
   * Repository digest of its image, if there is one.
   */
  image_digest?: string;
  /**
   * Id of the container or pid of the process.
   */
  container_id?: string;
  container_address?: ContainerAddress;
  listening_ports?: ListeningPorts;
  /**
   * The subset whose check passes; absent: none.
   */
  subset?: SubsetName;
  secret_versions?: SecretVersions;
  verify?: VerifyResult;
  health_note?: HealthNote;
  fence_s?: FenceS;
  has_image_volumes?: HasImageVolumes;
  copies?: Copies;
  databases?: KnownDatabases;
  unwritable_mounts?: UnwritableMounts;
  written_volumes?: WrittenVolumes;
  /**
   * Last exit code of its app, if it has ended.
   */
  exit_code?: number;
  /**
   * When its app last ended.
   */
  ended_at?: Timestamp;
}
/**
 * The latest certificate of a service on one node: key `mtls/issued/{service}/{node_id}`.
 */
export interface IssuedCertificate {
  /**
   * SPIFFE id.
   */
  subject: string;
  node_id: NodeId;
  /**
   * Id of the issuing CA.
   */
  ca_id: string;
  /**
   * Hex.
   */
  serial: string;
  /**
   * notBefore.
   */
  not_before: Timestamp;
  /**
   * notAfter.
   */
  expires_at: Timestamp;
  fingerprint_sha256: Sha256;
  /**
   * Previous certificates that have not expired; a revocation revokes all of them.
   *
   * @maxItems 32
   *
   * Items: One certificate.
   */
  previous?: {
    fingerprint_sha256: Sha256;
    /**
     * Expiry.
     */
    expires_at: Timestamp;
    /**
     * Id of the issuing CA: its root stays trusted while one of these certificates exists.
     */
    ca_id: string;
  }[];
}
/**
 * The last output of a task of a run: key `reports/{node_id}/joboutput/{service}/{run_id}/{task}`. The agent writes it; the controller deletes it with its run.
 */
export interface JobOutput {
  service: DnsLabel;
  run_id: RunId;
  /**
   * Index of the task, in digits.
   */
  task: string;
  node_id: NodeId;
  instance_id: DnsLabel;
  /**
   * Number of the attempt, from 1.
   */
  attempt?: number;
  /**
   * The last lines of standard output and standard error, in the order of writing; invalid UTF-8 is replaced.
   */
  text: string;
  /**
   * Earlier lines are missing.
   */
  cut?: boolean;
  /**
   * Time by the agent's clock.
   */
  written_at: Timestamp;
}
/**
 * One run of a job: key `jobs/{service}/{run_id}`. Created by the operator (`job run`) or, on schedule, by the controller, which then updates it; the operator sets `desired`.
 */
export interface JobRun {
  /**
   * Name of the job.
   */
  service: DnsLabel;
  run_id: RunId;
  /**
   * What started the run.
   */
  trigger: 'operator' | 'schedule';
  /**
   * The scheduled time of the run.
   */
  scheduled_at?: Timestamp;
  /**
   * When the run was requested.
   */
  created_at: Timestamp;
  /**
   * The state that the operator requests. `job stop` sets it.
   *
   * @default "running"
   */
  desired?: 'running' | 'stopped';
  /**
   * Progress of the run. pending: nothing has started yet.
   *
   * @default "pending"
   */
  state?: 'pending' | 'running' | 'succeeded' | 'failed' | 'stopped';
  /**
   * Why the run ends before its tasks have: the operator stopped it, its deadline passed, a task finally failed, the next scheduled run replaces it, or its job was deleted or became a service.
   */
  ending?: 'stopped' | 'deadline' | 'task_failed' | 'replaced' | 'job_deleted';
  revision?: RevisionId;
  /**
   * When its first task started.
   */
  started_at?: Timestamp;
  /**
   * When the run fails if it has not ended; counted from when the controller accepted it.
   */
  deadline?: Timestamp;
  /**
   * When its last task ended.
   */
  ended_at?: Timestamp;
  /**
   * 0 if every task succeeded, else the exit code of the task that finally failed; absent if unknown, or if the run was stopped or timed out.
   */
  exit_code?: number;
  /**
   * Why it failed or waits, for the operator.
   */
  message?: string;
  /**
   * Its tasks, by index.
   *
   * @maxItems 1000
   *
   * Items: A task.
   */
  tasks?: {
    /**
     * Number of the task, from 0.
     */
    index: number;
    /**
     * Progress of the task.
     */
    state: 'pending' | 'running' | 'succeeded' | 'failed' | 'stopped';
    /**
     * Attempts so far.
     */
    attempts: number;
    /**
     * Instance of the last attempt.
     */
    instance_id?: DnsLabel;
    /**
     * Node of the last attempt.
     */
    node_id?: NodeId;
    /**
     * Exit code of the last attempt.
     */
    exit_code?: number;
    /**
     * Why its last attempt failed, for users: code, then sentence.
     */
    reason?: string;
    /**
     * Code of the reason, in snake_case.
     */
    reason_code?: string;
    reason_details?: ReasonDetails;
    /**
     * When the task is retried.
     */
    retry_at?: Timestamp;
  }[];
}
/**
 * A token that lets machines join: key `tokens/{token_id}`. Contains only a hash of its secret.
 */
export interface JoinToken {
  /**
   * Id of the token; not secret.
   */
  token_id: string;
  /**
   * SHA-256 of the secret part of the token.
   */
  hash_sha256: Sha256;
  /**
   * When the token was created.
   */
  created_at: Timestamp;
  /**
   * Operator that created the token.
   */
  created_by?: string;
  /**
   * When the token expires.
   */
  expires_at: Timestamp;
  /**
   * When the token was revoked; absent if it was not.
   */
  revoked_at?: Timestamp;
  /**
   * How many machines may join with it.
   *
   * @default 1
   */
  uses?: number;
  /**
   * The machines that joined with it.
   *
   * @maxItems 1000
   * @default []
   */
  used?: JoinUse[];
  /**
   * The only node id that it allows; absent: any free one.
   */
  node_id?: NodeId;
  /**
   * Roles that the node gets.
   *
   * @maxItems 32
   * @default []
   */
  roles?: DnsLabel[];
  labels?: Labels;
  /**
   * Whether the machine may take over the id of a node that joined before and is not alive.
   *
   * @default false
   */
  replace?: boolean;
}
/**
 * A machine that joined, and its key.
 */
export interface JoinUse {
  node_id: NodeId;
  /**
   * SHA-256 of /etc/machine-id.
   */
  machine_id: string;
  /**
   * When the machine joined.
   */
  at: Timestamp;
  /**
   * SHA-256 of the certified public key.
   */
  key_sha256: Sha256;
  /**
   * SHA-256 of the certificate requests: none is accepted twice.
   *
   * @maxItems 16
   */
  requests_sha256: Sha256[];
}
/**
 * Labels by name. Names and values are kept exactly as written; control characters are refused.
 */
export interface Labels {
  [k: string]: string;
}
/**
 * Proof that a node's agent is alive: key `liveness/{node_id}`, bound to the agent's lease, created and never overwritten.
 */
export interface Liveness {
  /**
   * Random per session; the agent's writes are guarded by this key.
   */
  session: string;
  /**
   * Random, kept on the agent's disk.
   */
  agent_uid: string;
  /**
   * SHA-256 of /etc/machine-id.
   */
  machine_id: string;
  /**
   * SHA-256 of the kernel's boot_id.
   */
  boot_id: string;
  /**
   * Address of the machine, for users.
   */
  address?: string;
  /**
   * A restarted agent asks whether its previous run is still alive; that run would then write its own record again.
   */
  claims?: boolean;
  /**
   * Version of the agent.
   */
  version: string;
}
/**
 * Counts logins with a password for all controllers: key `login-budgets/{budget}`. Names and addresses share a fixed number of these records.
 */
export interface LoginBudget {
  /**
   * What it counts, and a part of a keyed hash of the name, the address or the device. `decoy` counts nothing: each refusal takes the same number of writes.
   */
  budget: string;
  /**
   * From then on, earlier attempts no longer count.
   */
  full_at: Timestamp;
}
/**
 * Ids and states of the keys that encrypt secrets: key `master-keys`. Never a key in plaintext.
 */
export interface MasterKeys {
  /**
   * Encrypts new values.
   */
  current: MasterKeyId;
  /**
   * Becomes the current key when all live controllers have it.
   */
  next?: MasterKeyId;
  /**
   * Still decrypts values, until all are encrypted again.
   */
  previous?: MasterKeyId;
  /**
   * Those of these keys that controllers keep only in memory.
   *
   * @maxItems 3
   */
  sealed?: MasterKeyId[];
  /**
   * Those of the sealed keys that an admin's login can unseal.
   *
   * @maxItems 3
   *
   * Items: A key that clevis has encrypted.
   */
  bound?: {
    /**
     * Id of the key.
     */
    id: MasterKeyId;
    /**
     * The encrypted key. Decrypting it needs the tang server.
     */
    jwe: string;
  }[];
  /**
   * The last replaced keys, which controllers delete.
   *
   * @maxItems 32
   */
  retired?: MasterKeyId[];
}
/**
 * A move of the data of a slot, and of all that shares it, to another node: key `moves/{service}/{move_id}`. Created by the operator (`volume move`) or, for a drain, by the controller, which then updates it; the operator sets `desired`. The controller deletes it a day after its end.
 */
export interface Move {
  service: DnsLabel;
  /**
   * Unique in the cluster. Its orders have the same id.
   */
  move_id: DnsLabel;
  /**
   * Slot of the service.
   */
  slot: number;
  /**
   * Node that has the data before the move.
   */
  from?: NodeId;
  /**
   * Node that gets the data.
   */
  to: NodeId;
  /**
   * What started the move. revert: an operator has confirmed that the machine of `from` is off; nothing is copied, and the outdated copy on `to` becomes current. choose: the same while `from` runs. clone: a clone of a stack gets its data.
   */
  trigger: 'operator' | 'drain' | 'recover' | 'revert' | 'choose' | 'clone';
  /**
   * Name of a new volume on `to` that gets the files of the marked copy in `volumes` (`volume copy`). Nothing stops, and no volume record changes.
   */
  copy_as?: string;
  options?: MoveOptions;
  /**
   * When the move was requested.
   */
  created_at: Timestamp;
  /**
   * State that the operator wants. After the switch, a move can't be cancelled.
   *
   * @default "moved"
   */
  desired?: 'moved' | 'cancelled';
  /**
   * Progress. preparing: the target checks its space and pulls the images. copying: the services still run. finishing: the last pass and the comparison. starting: the volume records are switched. After failed and cancelled, the data is where it was.
   *
   * @default "pending"
   */
  phase?: 'pending' | 'preparing' | 'copying' | 'stopping' | 'finishing' | 'starting' | 'done' | 'failed' | 'cancelled';
  /**
   * The slots that stop for the move.
   *
   * @maxItems 1000
   *
   * Items: One slot.
   */
  slots?: {
    service: DnsLabel;
    /**
     * Slot of the service.
     */
    slot: number;
  }[];
  /**
   * Names or paths of the volumes that move.
   *
   * @maxItems 256
   *
   * Items: Name or path.
   */
  volumes?: string[];
  /**
   * The machines of `from` and `to` at its beginning. If one is replaced, the move fails: its copy is lost.
   *
   * @maxItems 2
   *
   * Items: Id of a machine.
   */
  machines?: string[];
  /**
   * Size of the volumes.
   */
  bytes?: number;
  /**
   * How long the source expected the last pass to take.
   */
  expected_stop_s?: number;
  /**
   * When the services began to stop.
   */
  stopped_at?: Timestamp;
  /**
   * When the volume records were switched.
   */
  switched_at?: Timestamp;
  /**
   * When the services were ready again.
   */
  ready_at?: Timestamp;
  /**
   * When it was done, failed or was cancelled.
   */
  ended_at?: Timestamp;
  /**
   * When the source got the order to delete the outdated copy.
   */
  expired_at?: Timestamp;
  /**
   * What its services wait for before they stop, why it failed or was cancelled, or which volumes a restored backup lacks.
   */
  problem?: string;
  /**
   * Present if the data comes from backups (`backup restore`, `recover`). `from` may then be absent, or the same as `to`.
   */
  restore?: {
    /**
     * The backups: that of the slot, then those of slots that run with it. Empty with `databases`.
     *
     * @maxItems 32
     *
     * Items: The backup of one slot.
     */
    parts: {
      service: DnsLabel;
      /**
       * Slot of the service.
       */
      slot: number;
      /**
       * The volumes that it restores.
       *
       * @maxItems 64
       *
       * Items: Name or path.
       */
      sources: string[];
      /**
       * The target with its repository.
       */
      target: DnsLabel;
      /**
       * Default: the newest one in the repository.
       */
      snapshot?: SnapshotId;
      /**
       * Without `snapshot`: the backup that was the newest when the operator confirmed the restore. It is restored even if a later one has ended since.
       */
      newest?: SnapshotId;
      /**
       * For a clone: the slot that has made the backup.
       */
      from?: {
        service: DnsLabel;
        /**
         * Slot of the service.
         */
        slot: number;
        /**
         * Its volumes, in the order of those that get their data.
         *
         * @maxItems 64
         *
         * Items: Name or path.
         */
        sources: string[];
      };
      /**
       * Names snapshots that no controller has recorded: the restored one, or newer ones.
       */
      warning?: string;
      /**
       * The revision that gets the data, if the stack returns to an earlier deployment.
       */
      revision?: RevisionId;
    }[];
    /**
     * Later backups are ignored.
     */
    at?: Timestamp;
    /**
     * The data is that of the time `at`, from the archive of this slot.
     */
    archive?: {
      service: DnsLabel;
      /**
       * Slot of the service, in digits.
       */
      slot: string;
      /**
       * The replay has failed, and the archive may be the cause: not a lost node or a full disk, for example.
       */
      has_failed?: boolean;
    };
    /**
     * Name of a new volume that gets the data, or the prefix of several. Nothing stops, and no volume record changes.
     */
    as?: string;
    /**
     * Only this file or directory is restored, into the volume in use. Nothing stops, and no volume record changes.
     */
    path?: {
      /**
       * Where the app sees it.
       */
      in_container: string;
      in_volume: PathInVolume;
      result?: RestoredPath;
    };
    /**
     * Damaged files are left out.
     */
    skips_damaged?: boolean;
    /**
     * The load may give the apps of these databases the rights of the administrator.
     */
    trusted_databases?: DatabaseNames;
    /**
     * The revision that gets the data. Default: the current one.
     */
    revision?: RevisionId;
    /**
     * The revision that must not start on the restored data.
     */
    held_revision?: RevisionId;
    /**
     * An operator has confirmed that the machine of `from` is off, or its instances must have stopped. If the node returns before the switch, the restore is cancelled.
     */
    is_source_off?: boolean;
    /**
     * For `recover`: the data of its stack that is not from the same backup, and how much younger or older that is.
     */
    mismatch?: string;
    /**
     * The users of the data are stopped for it. If the restore of a stack fails after it has replaced data, they stay stopped until this is removed.
     */
    holds?: boolean;
    /**
     * The backup that the agent has restored.
     */
    snapshot?: SavedSnapshot;
    /**
     * The restore fails if a backup lacks a volume or a database. `install --restore` sets it.
     */
    needs_all?: boolean;
    /**
     * The instances on `from` may still run. The backup is restored beside the data in use meanwhile, and nothing stops or switches until their fences have passed.
     */
    awaits_fence?: boolean;
    /**
     * The restore begins once a node has searched the archives of WAL, which are newer than a restored store knows. It then takes the newest state.
     */
    awaits_search?: boolean;
    /**
     * The backup of a stack that it restores, as `STACK/ID`.
     */
    run?: BackupRun;
    /**
     * An id that all moves of one stack's restore share. They stop, switch and fail together, and hold the whole stack.
     */
    together?: DnsLabel;
    /**
     * With `together`: the stack.
     */
    stack?: DnsLabel;
    /**
     * The controller has created this move, to finish a restore that has left its stack on mixed data.
     */
    retry?: {
      /**
       * The `together` of that restore.
       */
      of: DnsLabel;
      /**
       * 1 for the first retry.
       */
      number: number;
    };
    /**
     * The data, its node, its consumers or its backups have changed since this restore left its stack on mixed data, so the controller does not retry it.
     */
    is_outdated?: boolean;
    /**
     * The deployment that must not start on the restored data.
     */
    held_deployment?: number;
    /**
     * The stack's databases on servers that stay as they are. The controller replaces them in turn while the stack is stopped, before any volume.
     *
     * @maxItems 200
     *
     * Items: One database.
     */
    databases?: {
      server: DnsLabel;
      /**
       * The name by which its apps attach it.
       */
      name: string;
      snapshot: SnapshotId;
      /**
       * When that backup was made.
       */
      at: Timestamp;
      /**
       * Of its DatabaseChange, once that is written.
       */
      request_id?: DnsLabel;
      /**
       * Once it is replaced: the new name of the previous database.
       */
      kept_as?: string;
      /**
       * Its restore has failed, and has certainly not changed it.
       */
      is_unchanged?: boolean;
      /**
       * Why it was not replaced.
       */
      problem?: string;
    }[];
  };
}
/**
 * How data moves.
 */
export interface MoveOptions {
  /**
   * Also move bind mounts, and volumes that the cluster did not create.
   *
   * @default false
   */
  with_paths?: boolean;
  /**
   * Limit of the bandwidth while the services run.
   */
  max_bytes_per_s?: number;
  /**
   * Delete the outdated copy this long after the move. By default it stays.
   */
  delete_after_s?: number;
}
/**
 * What the restore of a file or directory has done.
 */
export interface RestoredPath {
  /**
   * False if the volume had all files as the backup has them.
   */
  has_changed: boolean;
  /**
   * The new volumes or directories with the files that it has replaced.
   *
   * @maxItems 8
   *
   * Items: Name or path.
   */
  kept_in: string[];
}
/**
 * Whether a service may call another, and how its calls are secured: key `mtls/policies/{policy_id}`, written by the operator. A policy decides one of them, or both.
 */
export interface MTLSPolicy {
  /**
   * Name of the policy: lower-case letters, digits and inner dashes.
   */
  policy_id: DnsLabel;
  /**
   * The policy applies only in a cluster with this environment.
   */
  environment: Environment;
  /**
   * The calling service, or `*` for all. `ingress` makes the calls to `routes`, and `port-forward` those of users.
   */
  source_service: string;
  /**
   * The called service, or `*` for all.
   */
  target_service: string;
  /**
   * Callers must present a certificate; ignored with the mode `disabled`. Needs `mode`.
   */
  mtls_required?: boolean;
  /**
   * `strict`: the target refuses less secure calls. `permissive`: it also accepts TLS without a client certificate, and plaintext in `dev` and `test`. `disabled`: callers use plaintext. Needs `mtls_required`. Without both, other policies decide.
   */
  mode?: 'strict' | 'permissive' | 'disabled';
  /**
   * Whether the calls are allowed. Without it, a policy that names both services allows them, unless one with `deny` applies; a policy with `*` decides only the mode.
   */
  access?: 'allow' | 'deny';
  /**
   * The stack that the policy was created for, and is deleted with.
   */
  stack?: DnsLabel;
  /**
   * Of policies with the same rank, the newest applies.
   */
  updated_at?: Timestamp;
}
/**
 * What an agent observes of its node: key `reports/{node_id}/node`. The controller copies it into the node's record. After the start of a session, the agent writes it last: it confirms the reports of all instances.
 */
export interface NodeReport {
  /**
   * Time by the agent's clock.
   */
  last_heartbeat: Timestamp;
  /**
   * SHA-256 of /etc/machine-id. The controller copies it unless another node has it.
   */
  machine_id?: string;
  /**
   * Host name. The controller copies it only if the node's record has none.
   */
  hostname?: string;
  /**
   * Resources of the machine. The controller copies them only if the node's record has none.
   */
  capacity?: Resources;
  /**
   * Architecture of the machine. The controller copies it only if the node's record has none.
   */
  arch?: Arch;
  system?: System;
  devices?: DevicePaths;
  /**
   * The machine has another address than the node's record, and its configuration allows the change (`node.follow_address`). The controller verifies the address before it changes the record.
   */
  moved?: {
    /**
     * Address in the record.
     */
    from: Ip;
    /**
     * Current address.
     */
    to: Ip;
  };
  container_engine?: ContainerEngine;
  has_userns_remap?: HasUsernsRemap;
  /**
   * Drivers that the agent runs.
   *
   * @maxItems 16
   */
  drivers?: DriverName[];
  /**
   * What the node's own configuration allows; absent: everything.
   */
  policy?: NodePolicy;
  /**
   * Port of the agent's API; absent if it serves none.
   */
  api_port?: Port;
  /**
   * Revision of the ingress table that the node's Caddy runs; absent if none is applied.
   */
  ingress_revision?: number;
  caddy?: NodeCaddy;
  local_names?: LocalNames;
  floating?: NodeFloating;
  os_update?: OsUpdate;
  wireguard?: NodeWireguard;
  streams?: ServedStreams;
  /**
   * Ids of the root CAs that the node's programs trust; empty if the node is not part of the mesh.
   *
   * @maxItems 16
   *
   * Items: Id of a CA.
   */
  trusted_cas?: string[];
  /**
   * Ids of the images that users have pushed to the node.
   *
   * @maxItems 256
   *
   * Items: Id of an image.
   */
  images?: string[];
  pools?: Pools;
  marked_volumes?: MarkedVolumes;
  previous_bind_mounts?: PreviousBindMounts;
  lost_backups?: LostNodeBackups;
  /**
   * Named volumes that the agent has created, or is about to; absent if they are unknown, or too many.
   *
   * @maxItems 256
   *
   * Items: Name of a volume.
   */
  volumes?: string[];
  /**
   * The cluster's `epoch` when the agent listed all its volumes; absent for epoch 0.
   */
  volumes_epoch?: number;
  /**
   * Conditions that hold now.
   *
   * @maxItems 40
   */
  conditions?: Condition[];
}
/**
 * What `policy` in the configuration of a node's agent allows the cluster to run there. An absent rule allows everything.
 */
export interface NodePolicy {
  /**
   * The most that grants can give on this node. A path covers everything below it, `write` covers `read`, and a kind without a value covers every value.
   *
   * @maxItems 256
   *
   * Items: Access as a grant spells it, or only its kind.
   */
  host_access?: string[];
  /**
   * The stacks whose containers may run if they have `run.by_deployer`.
   *
   * @maxItems 256
   *
   * Items: A stack, or `*` for all services.
   */
  deployers?: string[];
  /**
   * Whether containers must have `sandbox.strict`.
   */
  strict?: boolean;
  /**
   * Registries whose images may run.
   *
   * @maxItems 256
   *
   * Items: Host of a registry.
   */
  registries?: string[];
  /**
   * Files on the node with public keys, one of which must have signed an image. Only the agent can check it.
   *
   * @maxItems 256
   *
   * Items: An absolute path.
   */
  signed_by?: string[];
  /**
   * Whether instances may have a host_port below 1024.
   */
  low_ports?: boolean;
  /**
   * Whether users may read the output of apps through the agent.
   */
  logs?: boolean;
  /**
   * Whether the agent may keep secrets on its disk, encrypted, for a boot without controllers.
   */
  keep_secrets?: boolean;
  /**
   * Whether calls from and to the containers of the node may stay in the kernel, without mTLS.
   */
  local_calls?: boolean;
  /**
   * Whether users may connect to apps through the agent.
   */
  tunnel?: boolean;
  /**
   * Whether users may read the usage of the node and its instances through the agent.
   */
  usage?: boolean;
  /**
   * Whether users may open terminals beside apps through the agent. `exec` and `cp` need it too.
   */
  debug?: boolean;
  /**
   * Whether users may run commands in the containers of apps through the agent.
   */
  exec?: boolean;
  /**
   * Whether users may delete volumes, and send files for new ones, through the agent.
   */
  volumes?: boolean;
  /**
   * Whether operators may reboot the machine through the agent.
   */
  reboot?: boolean;
  /**
   * Whether the node fetches git repositories and builds their images, if it has the role `builder`.
   */
  git?: boolean;
}
/**
 * The node's Caddy; absent if it has no table of routes.
 */
export interface NodeCaddy {
  /**
   * Where it listens.
   *
   * @maxItems 16
   *
   * Items: host:port or :port.
   */
  listen: string[];
  /**
   * What it can do that Caddy 2.6 cannot.
   *
   * @maxItems 16
   */
  features: CaddyFeature[];
  /**
   * The first hosts for which it has no usable own or internal certificate. `--wait` reads it.
   *
   * @maxItems 64
   *
   * Items: One host.
   */
  unusable_certificates?: {
    host: Hostname;
    /**
     * Why.
     */
    problem: string;
  }[];
  /**
   * For each service with a route that lacks its accounts or its certificate, the id of one such route. If the list is full, there may be more. `--wait` reads it.
   *
   * @maxItems 1024
   *
   * Items: The id of a route in the table of the node.
   */
  unusable_routes?: string[];
}
/**
 * What an ingress node reports while routes have `.local` names.
 */
export interface LocalNames {
  /**
   * Its local network; absent if it serves routes on none.
   */
  lan?: {
    /**
     * Its address there.
     */
    address: Ip;
    /**
     * Such as `192.168.1.0/24`.
     */
    subnet: string;
  };
  /**
   * The result for each name, if this node announces them.
   */
  hosts?: {
    [k: string]: 'announced' | 'conflict';
  };
  /**
   * Why it could not announce them.
   */
  problem?: string;
}
/**
 * What an ingress node reports while the cluster has a floating address.
 */
export interface NodeFloating {
  address: FloatingAddress;
  /**
   * `moving`: its `floating.command` has not succeeded yet. `standby`: it can take the address over. `waiting`: it cannot do so now. `outside`: it has neither an interface in that subnet nor a `floating.command`.
   */
  state: 'holding' | 'moving' | 'standby' | 'waiting' | 'outside';
  /**
   * When this state began, by the agent's clock.
   */
  since: Timestamp;
}
/**
 * The updater of the operating system that the node's own configuration names, and its last update. Absent if it names none.
 */
export interface OsUpdate {
  /**
   * The program that updates the machine.
   */
  updater: 'apt' | 'rauc';
  /**
   * The update that `state` is about, as `reboot.update` of the node has named it.
   */
  update?: Timestamp;
  /**
   * `installed` waits until the node has stayed active.
   */
  state?: 'checking' | 'available' | 'installing' | 'needs_reboot' | 'installed' | 'done' | 'failed';
  /**
   * What the updater has done, or why it has failed.
   */
  message?: string;
  /**
   * What keeps the update from its next state.
   */
  waits_for?: string;
}
/**
 * The node in the WireGuard mesh, as its agent reports.
 */
export interface NodeWireguard {
  /**
   * As `wg pubkey` prints it.
   */
  public_key: string;
  /**
   * The nodes with which it has a current handshake.
   *
   * @maxItems 256
   */
  connected: NodeId[];
}
/**
 * The TCP and UDP routes at which the sidecar of the node listens: the service by port, such as `5432/tcp`.
 */
export interface ServedStreams {
  [k: string]: DnsLabel;
}
/**
 * A fact that an operator should know. Only conditions that hold are listed.
 */
export interface Condition {
  /**
   * The condition, in snake_case: `mass_loss`, `invalid_record`, `unknown_field`, …
   */
  type: string;
  /**
   * A stable code for programs, in snake_case.
   */
  reason: string;
  details?: ReasonDetails;
  /**
   * For the operator: what happened, why, and what to do next.
   */
  message: string;
  since: Timestamp;
  /**
   * The store key concerned.
   */
  key?: string;
  /**
   * The JSON path concerned.
   */
  path?: string;
}
/**
 * A machine: key `nodes/{node_id}`. The operator writes spec and intent. The controller writes the state, and copies what the agent reports (NodeReport).
 */
export interface Node {
  node_id: NodeId;
  /**
   * Address for other nodes; the mesh listens here.
   */
  ip: Ip;
  /**
   * Host name.
   */
  hostname?: string;
  /**
   * Roles by which services choose their nodes. `ingress` makes the node serve routes, and `builder` fetch repositories and build images.
   *
   * @maxItems 32
   * @default []
   */
  roles?: DnsLabel[];
  /**
   * The state of the node, as the controller sees it.
   *
   * @default "pending"
   */
  state?: 'pending' | 'provisioning' | 'active' | 'failed' | 'draining';
  labels?: Labels;
  /**
   * Time by the agent's clock, for display only; copied every five minutes.
   */
  last_heartbeat?: Timestamp;
  /**
   * SHA-256 of /etc/machine-id; ports are unique per machine.
   */
  machine_id?: string;
  /**
   * The state that the operator requests. `node cordon`, `node drain` and `node uncordon` set it.
   *
   * @default "active"
   */
  intent?: 'active' | 'cordoned' | 'draining';
  /**
   * Whether a drain leaves instances with data on the node, instead of moving their data.
   *
   * @default false
   */
  leave_data?: boolean;
  /**
   * How a drain moves data.
   */
  move_options?: MoveOptions;
  /**
   * The state of `node reboot` or `node update-os`. A change of `intent` cancels it.
   */
  reboot?: {
    /**
     * The boot that ends, as the node's liveness names it. The agent reboots no other one.
     */
    boot_id: string;
    /**
     * The agent looks for updates in the phase `checking`, installs them in `updating`, and reboots in `ordered`. The controller sets `returned` when the node has another boot, or its update needs none.
     */
    phase: 'checking' | 'draining' | 'updating' | 'ordered' | 'returned';
    /**
     * The previous `intent`, which the controller restores then.
     */
    intent: 'active' | 'cordoned' | 'draining';
    /**
     * When the drain began.
     */
    requested_at: Timestamp;
    /**
     * Identifies an update of the operating system. Absent for a reboot alone.
     */
    update?: Timestamp;
    /**
     * Set for the update of a maintenance window, which installs no release of another format. With `no_restart`, it installs no release at all, and does not reboot: that would leave the cluster sealed.
     */
    unattended?: 'may_restart' | 'no_restart';
    /**
     * For each service that ran on the node: its ready instances in the cluster. The next machine waits for as many.
     */
    ready?: {
      /**
       * Number of instances.
       */
      [k: string]: number;
    };
  };
  /**
   * Address from which the machine has joined, until the controller has verified the `ip` that the machine stated. Until then the node gets no instances. An operator accepts `ip` by removing this field.
   */
  joined_from?: Ip;
  /**
   * Address from which the node has last asked a controller for the store, if that was not `ip`: behind NAT, or after a move. ufw on the nodes admits it too.
   */
  source_ip?: Ip;
  /**
   * Listen address of apps on this node; default 127.0.0.1.
   */
  app_addr?: Ip;
  /**
   * Ports to allocate, including both ends; default 20000 to 29999.
   */
  port_range?: {
    /**
     * The first port.
     */
    from: Port;
    /**
     * The last port.
     */
    to: Port;
  };
  capacity?: Resources;
  arch?: Arch;
  system?: System;
  devices?: DevicePaths;
  container_engine?: ContainerEngine;
  has_userns_remap?: HasUsernsRemap;
  /**
   * Drivers that this node's agent runs; absent until an agent has reported them.
   *
   * @maxItems 16
   */
  drivers?: DriverName[];
  /**
   * What the node's own configuration allows, as its agent reports it; absent: everything.
   */
  policy?: NodePolicy;
  /**
   * Port of the agent's API; absent if it serves none.
   */
  api_port?: Port;
  /**
   * Revision of the ingress table that this node's Caddy runs; absent if none is applied.
   */
  ingress_revision?: number;
  caddy?: NodeCaddy;
  local_names?: LocalNames;
  floating?: NodeFloating;
  os_update?: OsUpdate;
  wireguard?: NodeWireguard;
  streams?: ServedStreams;
  /**
   * Ids of the root CAs that this node's programs trust, as its agent reports; empty if the node is not part of the mesh.
   *
   * @maxItems 16
   *
   * Items: Id of a CA.
   */
  trusted_cas?: string[];
  /**
   * Ids of the pushed and built images that this node has, as its agent reports. A service whose `run.image` is an id runs only on nodes that list it, or that can get it from one.
   *
   * @maxItems 256
   *
   * Items: Id of an image.
   */
  images?: string[];
  pools?: Pools;
  marked_volumes?: MarkedVolumes;
  previous_bind_mounts?: PreviousBindMounts;
  lost_backups?: LostNodeBackups;
  /**
   * Named volumes that its agent has created, as it reports.
   *
   * @maxItems 256
   *
   * Items: Name of a volume.
   */
  volumes?: string[];
  /**
   * Those of `volumes` that appeared without an instance, as after a restore of the store. A slot with one of them waits for `photoncloud-ctl volume bind`.
   *
   * @maxItems 256
   *
   * Items: Name of a volume.
   */
  unrecorded_volumes?: string[];
  /**
   * The last `epoch` of the cluster in which its agent reported all its volumes. While it is lower than the cluster's, new slots with volumes wait.
   */
  volumes_epoch?: number;
  /**
   * Conditions that hold now.
   *
   * @maxItems 64
   */
  conditions?: Condition[];
}
/**
 * The OpenID Connect provider at which users log in: key `oidc`.
 */
export interface OidcSettings {
  /**
   * URL of the provider, with `https`. `http` is accepted only for 127.0.0.1.
   */
  issuer: string;
  /**
   * The cluster's id at the provider. Its client secret, if it has one, is the secret `_cluster/oidc`.
   */
  client_id: string;
  /**
   * Scopes to request besides `openid`.
   *
   * @maxItems 32
   *
   * Items: A scope.
   *
   * @default ["email","groups"]
   */
  scopes?: string[];
  /**
   * The claim with a user's groups, in the ID token or in the user info.
   *
   * @default "groups"
   */
  groups_claim?: string;
  /**
   * The roles of groups. A user without one of these groups is refused.
   *
   * @maxItems 256
   *
   * Items: One role of one group.
   */
  roles: {
    /**
     * Name of the group.
     */
    group: string;
    /**
     * The role.
     */
    role: 'viewer' | 'deployer' | 'operator' | 'admin';
    /**
     * The stack for which the role holds; absent: the whole cluster.
     */
    stack?: DnsLabel;
  }[];
  /**
   * Lets an admin's login unseal the cluster. It applies from the next `cluster seal`.
   */
  unseal?: {
    /**
     * URL of the proxy in front of tang, with `https`, and without a slash at the end.
     */
    tang_url: string;
    /**
     * A public client at the provider, which all logins use while the cluster is sealed. The proxy accepts only its ID tokens.
     */
    client_id: string;
  };
}
/**
 * What an agent reports about an order: key `reports/{node_id}/orders/{order_id}`. The controller copies it into the order, and deletes it after the order.
 */
export interface OrderReport {
  node_id: NodeId;
  order_id: DnsLabel;
  status: OrderStatus;
}
/**
 * How far the agent is with one step of an order.
 */
export interface OrderStatus {
  step?: OrderStep;
  /**
   * `done` and `failed` are final for the step.
   */
  state: 'running' | 'done' | 'failed';
  /**
   * Why the step failed, or why the agent waits or retries.
   */
  problem?: string;
  /**
   * Progress, up to `total_bytes`.
   */
  bytes?: number;
  /**
   * The size of the data.
   */
  total_bytes?: number;
  /**
   * The current rate.
   */
  bytes_per_s?: number;
  /**
   * Number of the current pass of a copy, from 1.
   */
  pass?: number;
  /**
   * Seconds that the last pass and the comparison would take now.
   */
  expected_stop_s?: number;
  /**
   * After a pause: how long the containers were frozen.
   */
  paused_ms?: number;
  /**
   * The snapshot that the agent has saved, verified or restored.
   */
  snapshot?: SavedSnapshot;
  /**
   * After a backup: the snapshots in the repository, the newest first. After a restore: some that are newer than the restored one.
   *
   * @maxItems 100
   */
  snapshots?: SavedSnapshot[];
  /**
   * After a failed backup: none of its volumes exists on the node, and no snapshot has one.
   */
  has_no_volumes?: boolean;
  /**
   * For the task `replace`: the database in use may have changed, even if the step fails.
   */
  may_be_replaced?: boolean;
  restored_path?: RestoredPath;
  /**
   * After a backup: an interrupted run of this order has saved a snapshot too.
   */
  was_repeated?: boolean;
  /**
   * The databases that the dump lacks, or that did not load. After a backup or a verification, it is absent unless nothing else has failed.
   */
  missing_databases?: DatabaseNames;
  /**
   * After a verification: whether the backup has databases, and each has loaded or passed its check.
   */
  opened?: boolean;
  /**
   * After a failed verification or replay: its cause is not the backup, but a lock or a full disk, for example.
   */
  inconclusive?: boolean;
  /**
   * After a failed `delete_expired`: the index of the repository lists data that is deleted.
   */
  is_index_stale?: boolean;
  /**
   * restic has met damage in the repository. If the step has failed, that is the cause.
   */
  is_damaged?: boolean;
  /**
   * After `maintenance`: the snapshots that lack data.
   *
   * @maxItems 1000
   */
  damaged?: SnapshotId[];
  /**
   * After `maintenance`: the damaged snapshots that it has deleted.
   *
   * @maxItems 1000
   */
  deleted?: SnapshotId[];
  /**
   * The `problem` of a build or a pull without its advice, if it has one.
   */
  cause?: string;
  /**
   * With the `problem` of a build or a pull: the number of the attempt that has failed.
   */
  attempt?: number;
  /**
   * During a build: its step, or the last line that its script has printed.
   */
  output?: string;
  /**
   * After a build: the id of the image.
   */
  image?: string;
  /**
   * The result of work on an archive.
   */
  archive?: {
    /**
     * After `base`: the first one that its replay needs.
     */
    segment?: WalSegment;
    /**
     * After `wal`: the last time that the snapshot reaches. Absent if the WAL does not continue.
     */
    until?: Timestamp;
    /**
     * After `wal`: the WAL since the base backup takes a tenth of the free space.
     */
    is_large?: boolean;
    /**
     * After `prune`: another cluster writes to the repository, so nothing was deleted.
     */
    has_second_writer?: boolean;
    /**
     * After `prune`: those of `keep` that the repository lacks.
     *
     * @maxItems 5000
     */
    missing?: SnapshotId[];
    /**
     * After `find`: the base backups with WAL, newest first.
     *
     * @maxItems 200
     *
     * Items: One of them, with its newest WAL.
     */
    found?: {
      id: SnapshotId;
      at: Timestamp;
      wal: WalSnapshot;
    }[];
  };
}
/**
 * A node or a user's device in the WireGuard mesh: key `peers/{address}`. A controller writes it when a machine joins or, after `network enable`, when a node reports its key, and deletes it with the node. `network peer add` writes that of a device.
 */
export interface Peer {
  /**
   * IPv4 address in the `wireguard_range` of the cluster.
   */
  address: string;
  /**
   * A device reaches only routes and the API.
   */
  type: 'node' | 'device';
  /**
   * Id of the node, or name of the device.
   */
  name: NodeId;
  /**
   * As `wg pubkey` prints it.
   */
  public_key: string;
  /**
   * Of a node: its address outside the mesh, which other peers dial. It may be unreachable for them.
   */
  endpoint?: Ip;
  /**
   * Of a device: the `address` of the node that it dials. Absent: that node has left the mesh, and the device no longer works.
   */
  via?: Ip;
  /**
   * Of a device: the user that owns it. The device is deleted if that user is disabled, deleted or invited again. Absent: it stays until an operator deletes it.
   */
  owner?: {
    /**
     * The name of the user.
     */
    user: string;
    /**
     * The user's `login_id` when the device was added.
     */
    login_id: string;
  };
}
/**
 * The most that a stack may use: key `quotas/{stack}`. Only operators of the cluster can write it. With a limit of CPU or memory, each service of the stack needs these `resources`. The other fields replace the stack's default share of a shared pool. Nothing starts beyond it, and what runs stays.
 */
export interface Quota {
  /**
   * Name of the stack.
   */
  stack: DnsLabel;
  /**
   * CPU in thousandths of a core; absent: no limit.
   */
  cpu_millicores?: number;
  /**
   * Memory in bytes; absent: no limit.
   */
  memory_bytes?: number;
  /**
   * Virtual addresses of its services, ports and slots; absent: an eighth of `service_range`, and at least 128.
   */
  virtual_addresses?: number;
  /**
   * Services with an instance on one node, each of which has a bridge and a subnet there; absent: 128.
   */
  services_per_node?: number;
  /**
   * Ports of one node's `port_range`; absent: an eighth, and at least 256.
   */
  ports_per_node?: number;
  /**
   * TCP and UDP routes, of which a cluster has 256; absent: 64.
   */
  port_routes?: number;
  /**
   * `.local` names, of which a cluster announces 64; absent: 32.
   */
  local_names?: number;
  /**
   * Bytes of the store for its records, with their files and revisions; absent: 64 MiB.
   */
  record_bytes?: number;
  /**
   * Bytes of the store for all versions of its secrets, of which a cluster has 256 MiB; absent: 64 MiB.
   */
  secret_bytes?: number;
}
/**
 * The last rebalance: key `rebalance`. `photoncloud-ctl cluster rebalance` writes its steps, and the controller carries them out.
 */
export interface Rebalance {
  /**
   * When it was requested.
   */
  requested_at: Timestamp;
  /**
   * An operator has cancelled the steps that can still be cancelled.
   */
  cancelled?: boolean;
  move_options?: MoveOptions;
  /**
   * Each service has one step under way at a time, in this order.
   *
   * @maxItems 2000
   *
   * Items: One slot moves to another node.
   */
  steps: {
    service: DnsLabel;
    /**
     * Slot.
     */
    slot: number;
    from: NodeId;
    to: NodeId;
    /**
     * Set if data moves: all slots that move together, as `SERVICE/SLOT`.
     *
     * @maxItems 1000
     */
    data_of?: string[];
    /**
     * Absent until its turn. waiting: for its service. skipped: it was cancelled, or the cluster has changed.
     */
    state?: 'waiting' | 'moving' | 'done' | 'skipped' | 'failed';
    /**
     * Since when it has this state.
     */
    since?: Timestamp;
    /**
     * The instance that it replaces.
     */
    instance_id?: DnsLabel;
    /**
     * The move of its data.
     */
    move_id?: DnsLabel;
    /**
     * Why it waits, was skipped or has failed.
     */
    problem?: string;
  }[];
}
/**
 * The last run of `node reboot` or `node update-os`: key `reboot`. The command writes its steps, and the controller carries them out.
 */
export interface RollingReboot {
  /**
   * The machines, in their order.
   *
   * @minItems 1
   * @maxItems 5000
   *
   * Items: One machine, with the consequences that the operator has accepted.
   */
  steps: {
    node_id: NodeId;
    /**
     * The boot that ends. If the machine has another one, it does not reboot.
     */
    boot_id: string;
    /**
     * Services that have no ready instance meanwhile.
     *
     * @maxItems 4096
     */
    down: DnsLabel[];
    /**
     * The store has no quorum meanwhile.
     */
    stops_store: boolean;
    /**
     * The node updates its operating system, and reboots only if that needs it. The time of the request identifies the update.
     */
    update?: Timestamp;
    /**
     * What the update has done, once the step is done.
     */
    result?: string;
  }[];
  /**
   * The run stops at a machine that needs longer.
   */
  timeout_s: number;
  /**
   * Set if a maintenance window has started the run.
   */
  window?: {
    /**
     * No machine begins after this time.
     */
    ends_at: Timestamp;
    /**
     * Number of the steps that may begin. The controller admits each when it is next, unless the cluster has a critical problem.
     */
    admitted: number;
  };
  /**
   * An operator has cancelled the run, or acknowledged its failure.
   */
  cancelled?: boolean;
  /**
   * Number of the steps that are done. The next one is the current step.
   */
  done: number;
  /**
   * When the current step began, or the run ended.
   */
  since: Timestamp;
  /**
   * The node of the current step has been drained for it.
   */
  begun?: boolean;
  /**
   * Absent until the run has ended.
   */
  outcome?: 'done' | 'failed' | 'timed_out' | 'cancelled';
  /**
   * What the current step waits for, or why it has failed.
   */
  message?: string;
  /**
   * What the operator can do about that.
   */
  advice?: string;
}
/**
 * A revoked certificate: key `mtls/revoked/{fingerprint}`. With the SHA-256 of `user/NAME` as the fingerprint, it revokes all earlier certificates of that user of the store.
 */
export interface RevokedCertificate {
  fingerprint_sha256: Sha256;
  /**
   * SPIFFE id.
   */
  subject: string;
  /**
   * Why, in the operator's words.
   */
  reason: string;
  /**
   * When it was revoked. The revocation applies at once, unless the reason is `renewed`: the owner then has until this time to replace the certificate.
   */
  revoked_at: Timestamp;
  /**
   * Expiry of the certificate, after which this record is deleted, unless the record of a node still lists that certificate.
   */
  until: Timestamp;
  /**
   * Node that held it.
   */
  node_id?: NodeId;
  /**
   * Operator or program that revoked it.
   */
  revoked_by?: string;
  /**
   * Whether its owner gets a new certificate.
   *
   * @default true
   */
  reissue?: boolean;
}
/**
 * The `run` of a revision, once for all its instances on a node: key `assignments/{node_id}/_specs/{service}/{spec_id}`. The controller writes it before the first assignment that names it, and deletes it after the last. It never changes.
 */
export interface RunSpec {
  node_id: NodeId;
  service: DnsLabel;
  /**
   * The beginning of the SHA-256 of `run`, as JSON with sorted keys. Unlike the revision, it changes with each version of a secret.
   */
  spec_id: string;
  run: Run;
}
/**
 * The encrypted value of one version of a secret: key `values/{scope}/{name}/{version}`. Only controllers can decrypt it, and only under this key.
 */
export interface SecretValue {
  scope: SecretScope;
  /**
   * Name of the secret in its scope. No service can use a name with a colon.
   */
  name: string;
  version: SecretVersion;
  key_id: MasterKeyId;
  /**
   * Nonce, ciphertext and tag of AES-256-GCM, in base64.
   */
  ciphertext: string;
}
/**
 * A secret and its versions, without values: key `secrets/{scope}/{name}`. Controllers write it.
 */
export interface Secret {
  scope: SecretScope;
  /**
   * Name of the secret in its scope. No service can use a name with a colon.
   */
  name: string;
  /**
   * The kept versions, newest first. The first is the current one.
   *
   * @minItems 1
   * @maxItems 1000
   *
   * Items: One version.
   */
  versions: {
    version: SecretVersion;
    /**
     * When it last became the current one.
     */
    created_at: Timestamp;
    /**
     * The user, or `controller`.
     */
    created_by: string;
    /**
     * A deployer has chosen this value. So a service that uses it counts as that of a deployer.
     */
    by_deployer?: boolean;
    /**
     * Size of the value in blocks of 16 KiB; absent for one block.
     */
    blocks?: number;
  }[];
}
/**
 * Which services called the instances on a node within a day: key `reports/{node_id}/calls`, written by the agent if a new caller appears, and every few hours. `network policy suggest` reads it.
 */
export interface SeenCalls {
  node_id: NodeId;
  /**
   * From this time on, the node has reported all callers.
   */
  since: Timestamp;
  /**
   * Time of the last report.
   */
  updated_at: Timestamp;
  /**
   * Callers of the last day; the latest ones if there are more.
   *
   * @maxItems 4000
   */
  calls: {
    /**
     * The calling service, by its certificate; `*`: callers without one.
     */
    source: string;
    /**
     * The called service.
     */
    target: DnsLabel;
    /**
     * Time of the last call, or of the last report with an open connection; up to some hours old.
     */
    last_seen: Timestamp;
    /**
     * The sidecar refused these calls. `why` and `status` show them; `network policy suggest` does not.
     */
    denied?: boolean;
  }[];
  /**
   * Calls of this node's containers to addresses of containers, which its firewall has refused in the last minutes. `why` and `status` show them.
   *
   * @maxItems 100
   */
  refused?: {
    /**
     * The calling service.
     */
    source: DnsLabel;
    /**
     * The called address.
     */
    address: ContainerAddress;
  }[];
}
/**
 * Virtual address of a service: key `addresses/{address}`. Containers reach the service there, and its name resolves to it. The controller gives one to each service, and to each name that a service or policy mentions.
 */
export interface ServiceAddress {
  /**
   * IPv4 address in the `service_range` of the cluster.
   */
  address: string;
  service: DnsLabel;
  /**
   * Set for a subset or a slot of the service: its name or its number.
   */
  part?: DnsLabel;
  /**
   * Set for an extra port of the service, and for each port of a service with `every_port`. Nodes lead calls to this port of the service here; no name resolves to it.
   */
  port?: Port;
  /**
   * Set if `port` is one of `udp_ports`.
   */
  udp?: boolean;
  /**
   * The stack of the service.
   */
  stack?: DnsLabel;
  aliases?: Aliases;
  networks?: Networks;
  fixed_addresses?: FixedAddresses;
  /**
   * Set for containers of a stack. Each port that leads to them has an address of its own, and nodes refuse calls to other ports.
   */
  every_port?: boolean;
  /**
   * When the service and all mentions of it were deleted, or when it got another address. From then on, its name does not resolve to this address, and no other service gets the address for a day, unless the range is full or its stack has released more than its share.
   */
  released_at?: Timestamp;
}
/**
 * An IPv4 address by network. The services of the same `stack` on that network reach this one there, and get its calls from there. The container's own interface has another address. In a stack with access to a machine, it needs a grant.
 */
export interface FixedAddresses {
  [k: string]: string;
}
/**
 * One instance: key `instances/{service}/{instance_id}`. Created by the controller or the operator. The controller copies what the agent reports (InstanceReport), and deletes it.
 */
export interface ServiceInstance {
  /**
   * Name of the instance: lower-case letters, digits and inner dashes.
   */
  instance_id: DnsLabel;
  /**
   * The service to which it belongs.
   */
  service: DnsLabel;
  node_id: NodeId;
  /**
   * The `ip` of that node.
   */
  ip: Ip;
  /**
   * Port of the app on the node's app_addr, or on ip with mesh_mode none. A container with a sidecar publishes it only if run.host_port is set.
   */
  port: Port;
  /**
   * Port of the sidecar on ip.
   */
  mesh_port?: Port;
  /**
   * Its extra ports.
   *
   * @maxItems 32
   */
  extra_ports?: InstancePort[];
  /**
   * Observed by the agent.
   */
  state: 'starting' | 'ready' | 'unhealthy' | 'completed' | 'draining' | 'gone';
  /**
   * Version of the app, from the service's metadata.
   */
  version?: string;
  /**
   * When it was created.
   */
  registered_at?: Timestamp;
  /**
   * By the agent's clock.
   */
  last_heartbeat?: Timestamp;
  /**
   * Number of the replica that this instance fills, from 0.
   */
  slot?: number;
  revision?: RevisionId;
  /**
   * State that the controller wants.
   *
   * @default "running"
   */
  desired?: 'running' | 'draining' | 'stopped';
  /**
   * The controller stopped it for work on its data. Its record keeps its place, also on a cordoned node, until its successor starts.
   */
  held?: boolean;
  /**
   * For an instance that an operator wrote: the protocol with which a sidecar may reach `port` without a grant. The controller takes it from the service as it was at that write. `none`: the service had `run` or no sidecar, or has changed since.
   */
  granted_for?: 'http' | 'grpc' | 'tcp' | 'none';
  /**
   * Written by the operator for a managed service; counts towards its replicas and stays on its node.
   */
  pinned?: boolean;
  /**
   * Why it is in this state, for users: code, then sentence.
   */
  reason?: string;
  /**
   * Code of the reason, in snake_case.
   */
  reason_code?: string;
  reason_details?: ReasonDetails;
  /**
   * Its app has been started at least once.
   */
  started?: boolean;
  /**
   * Number of restarts by the agent.
   */
  restarts?: number;
  /**
   * Repository digest of its image, if there is one.
   */
  image_digest?: string;
  /**
   * Id of the container or pid of the process.
   */
  container_id?: string;
  container_address?: ContainerAddress;
  /**
   * Main port of its app at `container_address`. Set by the controller.
   */
  container_port?: Port;
  listening_ports?: ListeningPorts;
  /**
   * The subset whose check passes; absent: none.
   */
  subset?: SubsetName;
  secret_versions?: SecretVersions;
  verify?: VerifyResult;
  health_note?: HealthNote;
  fence_s?: FenceS;
  has_image_volumes?: HasImageVolumes;
  copies?: Copies;
  databases?: KnownDatabases;
  unwritable_mounts?: UnwritableMounts;
  written_volumes?: WrittenVolumes;
  /**
   * Nothing of it listens at `port` or `mesh_port`, so it gets no calls, even if its service has a port by now.
   */
  has_no_port?: boolean;
  /**
   * Other ports that its assignment uses on the node, which stay known if the assignment becomes unreadable.
   */
  local_ports?: {
    /**
     * The sidecar's outbound proxy.
     */
    control?: Port;
    /**
     * Local ports for called services.
     *
     * @maxItems 256
     *
     * Items: One called service.
     */
    upstreams?: {
      /**
       * The called service.
       */
      service: DnsLabel;
      /**
       * The called extra port; absent: the main port.
       */
      port?: Port;
      bind: Port;
    }[];
  };
  /**
   * The task that it runs.
   */
  job?: JobTask;
  /**
   * Last exit code of its app, if it has ended.
   */
  exit_code?: number;
  /**
   * When its app last ended.
   */
  ended_at?: Timestamp;
}
/**
 * The run spec of a revision: key `revisions/{service}/{revision}`.
 */
export interface ServiceRevision {
  service: DnsLabel;
  revision: RevisionId;
  /**
   * When the revision was first seen.
   */
  created_at: Timestamp;
  /**
   * Repository digest that all instances of the revision run: the registry's response to the controller.
   */
  image_digest?: string;
  /**
   * With `run.build`: the id of the image that instances run in place of `image_digest`. If no node has it, it is built again, and the id changes.
   */
  built_image?: string;
  /**
   * The only stack that may run `built_image`. Absent: the service had no stack.
   */
  built_for?: DnsLabel;
  /**
   * The node that has built `built_image`.
   */
  built_on?: NodeId;
  /**
   * Architectures of the image for Linux, as its registry lists them; absent if they are unknown. Instances start only on nodes that run one of them.
   *
   * @maxItems 32
   */
  image_architectures?: Arch[];
  /**
   * Why the controller got no digest from the registry. Each node then chooses the image for the tag itself.
   */
  image_problem?: string;
  /**
   * The revision was not ready by its deadline, or its canaries were not promoted.
   */
  failed?: boolean;
  /**
   * Its instances must pass the verify probe. Removed when its rollout is complete.
   */
  is_unproven?: boolean;
  /**
   * `update.follow` has added the revision, because its tag had moved.
   */
  followed?: {
    /**
     * The revision of its spec.
     */
    base: RevisionId;
    /**
     * The service has data, so the controller never rolls back to an older image by itself.
     */
    has_data?: boolean;
    /**
     * The revision that it replaced. Absent once it is requested again.
     */
    from?: RevisionId;
    /**
     * When the backup before the update ended. Absent once it is requested again.
     */
    backup_at?: Timestamp;
    /**
     * With `backup_at`: the service's stack, or else the servers, whose backup has the databases that it uses.
     *
     * @maxItems 200
     */
    databases_in?: DnsLabel[];
  };
  /**
   * The fields that the revision's digest covers.
   */
  spec: {
    run: Run;
    /**
     * Ports of the app itself; for a container, inside it. A process gets its port in PORT (allocated unless run.host_port sets it) and its listen address in HOST.
     */
    ports: {
      http?: Port;
      grpc?: Port;
      tcp?: Port;
    };
    /**
     * Protocol of the service.
     */
    protocol: 'http' | 'grpc' | 'tcp';
    /**
     * Further ports of the app. Calls to any other port reach the main one.
     *
     * @maxItems 32
     */
    extra_ports?: ExtraPort[];
    subsets?: Subsets;
    resources?: Resources;
    /**
     * The service's restart counter when the revision was created.
     */
    restart?: number;
    /**
     * The service's health check when the revision was created. The digest covers only a command.
     */
    health?: Health;
  };
  /**
   * Counts the revisions of the service. It stays if a rollback requests the revision again.
   */
  number?: number;
  /**
   * Orders the revisions by their last request. Default: `number`.
   */
  order?: number;
  /**
   * The number of the revision that it first replaced. Default: the previous number.
   */
  based_on?: number;
  /**
   * When the service last rolled back to it.
   */
  requested_again_at?: Timestamp;
}
/**
 * The state of a service, as the controller sees it: key `status/services/{service}`.
 */
export interface ServiceStatus {
  /**
   * mod_revision of the Service that this status describes.
   */
  observed_mod_revision: ModRevision;
  /**
   * The desired revision.
   */
  revision?: RevisionId;
  /**
   * The revision of the spec, if `update.follow` has added the desired one.
   */
  base_revision?: RevisionId;
  /**
   * Desired number of instances.
   */
  desired: number;
  /**
   * Ready instances that should run.
   */
  ready: number;
  /**
   * Instances whose app exited with code 0 and is not restarted (run.restart_policy); absent: none.
   */
  completed?: number;
  /**
   * Ready and completed instances of the desired revision.
   */
  updated: number;
  /**
   * What is blocked, and why.
   *
   * @maxItems 200
   *
   * Items: Something that is blocked.
   */
  blocked: {
    /**
     * Slot.
     */
    slot?: number;
    /**
     * Code in snake_case.
     */
    reason: string;
    details?: ReasonDetails;
    /**
     * Message for the operator.
     */
    message: string;
    /**
     * Since when.
     */
    since: Timestamp;
    /**
     * When it is retried.
     */
    retry_at?: Timestamp;
  }[];
  /**
   * How many entries `blocked` has no room for, by reason; absent if it lists all.
   */
  unlisted?: {
    /**
     * Number of entries.
     */
    [k: string]: number;
  };
  /**
   * Conditions that hold now.
   *
   * @maxItems 64
   */
  conditions: Condition[];
  /**
   * The last rollout.
   */
  rollout?: {
    /**
     * State of the rollout.
     */
    state: 'progressing' | 'paused' | 'complete' | 'failed' | 'rolled_back';
    revision: RevisionId;
    from_revision?: RevisionId;
    /**
     * Start of the rollout.
     */
    since: Timestamp;
    /**
     * When the rollout fails.
     */
    deadline?: Timestamp;
    /**
     * Present until the revision is promoted: it runs only as canaries, beside the previous one.
     */
    canary?: {
      /**
       * Desired number of canaries.
       */
      instances: number;
      /**
       * When all were ready. Since then the rollout is paused.
       */
      ready_at?: Timestamp;
    };
    /**
     * The verify probe is waived, because the previous revision failed it too. In a complete rollout: an instance became ready without passing it.
     */
    unverified?: boolean;
    /**
     * Message for the operator.
     */
    message?: string;
  };
  /**
   * Repository digest that all instances of the revision run.
   */
  image_digest?: string;
  /**
   * The nodes of slots that are bound to them, or that have no instance now and prefer to return there.
   *
   * @maxItems 1000
   *
   * Items: Where a slot runs, or ran last.
   */
  last_nodes?: {
    /**
     * Slot.
     */
    slot: number;
    node_id: NodeId;
    /**
     * Its app publishes ports there, or uses the Docker socket.
     *
     * @default false
     */
    bound?: boolean;
    /**
     * The node to which the slot was bound before.
     */
    left?: {
      from: NodeId;
      /**
       * When it moved.
       */
      at: Timestamp;
      /**
       * What its app did there, for messages.
       */
      use: string;
      /**
       * Why it moved, for messages; absent if it followed its data or another service.
       */
      problem?: string;
    };
  }[];
  /**
   * When the next scheduled run of the job begins.
   */
  next_run_at?: Timestamp;
  /**
   * The state of `update.follow`.
   */
  follow?: {
    /**
     * When the controller asks the registry again.
     */
    next_check_at: Timestamp;
    /**
     * Why the last check led to no update.
     */
    skipped?: {
      /**
       * What failed.
       */
      problem: string;
      /**
       * What the operator can do.
       */
      advice: string;
    };
  };
  /**
   * The host names of its routes that belong to its stack. No other stack gets them.
   */
  hosts?: {
    /**
     * Absent: the services without a stack.
     */
    stack?: DnsLabel;
    /**
     * The host names.
     *
     * @maxItems 64
     */
    names: Hostname[];
  };
}
/**
 * What to run: key `services/{name}`, written by the operator. Without `run` it is unmanaged: another program starts it, and the operator registers its instances.
 */
export interface Service {
  /**
   * Name of the service, unique in the cluster: lower-case letters, digits and inner dashes. Other services call it by this name.
   */
  name: DnsLabel;
  /**
   * The port at which the app listens, under the name of its protocol. For a container, it is the port inside the container. A process gets its port in the environment variable `PORT`, which is allocated unless `run.host_port` sets it, and its listen address in `HOST`.
   */
  ports: {
    /**
     * The port for HTTP.
     */
    http?: Port;
    /**
     * The port for gRPC.
     */
    grpc?: Port;
    /**
     * The port for any other protocol over TCP.
     */
    tcp?: Port;
  };
  /**
   * The protocol of the main port. HTTP and gRPC are load balanced by request, and TCP by connection.
   */
  protocol: 'http' | 'grpc' | 'tcp';
  /**
   * Further ports of the app. Calls to any other port reach the main one.
   *
   * @maxItems 32
   */
  extra_ports?: ExtraPort[];
  /**
   * UDP ports of the container that other services also reach from other machines: those of its `stack`, and of stacks on a common network.
   *
   * @maxItems 32
   */
  udp_ports?: Port[];
  subsets?: Subsets;
  /**
   * Whether callers must use mTLS if no policy applies.
   *
   * @default false
   */
  mtls_required?: boolean;
  /**
   * Whether calls to the instances pass the sidecar, which is the proxy that encrypts them and applies the policies. With `none`, callers connect directly.
   *
   * @default "agent"
   */
  mesh_mode?: 'agent' | 'none';
  /**
   * Free text for users and tools. `version` is copied to the instances.
   */
  metadata?: {
    [k: string]: string;
  };
  /**
   * The stack that the service belongs to. Its name starts with that of the stack and a hyphen; services of the same stack reach it by the rest.
   */
  stack?: DnsLabel;
  aliases?: Aliases;
  networks?: Networks;
  fixed_addresses?: FixedAddresses;
  /**
   * `replicated` runs as many instances as `replicas` says. `global` runs one on each node that matches `placement`.
   *
   * @default "replicated"
   */
  mode?: 'replicated' | 'global';
  /**
   * Number of instances.
   *
   * @default 1
   */
  replicas?: number;
  /**
   * Whether the service is stopped, and so has no instances; a cron job then has no scheduled runs. `stack stop` sets it, and `stack start` or the next deployment removes it.
   */
  stopped?: boolean;
  /**
   * Written by `rollout promote` and `rollout undo`, if the service has `update.canary`.
   */
  promoted?: {
    /**
     * The revision that may replace all instances.
     */
    revision: RevisionId;
    /**
     * Another revision with a higher number ends the promotion.
     */
    after_number: number;
  };
  /**
   * Written by `rollout undo`, if revisions of this spec differ only in the image that `update.follow` has found.
   */
  returned_to?: {
    /**
     * The revision that the service requests.
     */
    revision: RevisionId;
    /**
     * Revisions with a higher number replace it.
     */
    after_number: number;
  };
  run?: Run;
  resources?: Resources;
  /**
   * The nodes on which instances may run.
   */
  placement?: {
    /**
     * Roles that the node must have, all of them.
     *
     * @maxItems 32
     */
    roles?: DnsLabel[];
    /**
     * Conditions that a node must meet. Each is `label==value`, `label!=value`, `label in (a, b)`, `= EXPRESSION` in CEL, `beside SERVICE` or `not beside SERVICE`.
     *
     * @maxItems 32
     */
    constraints?: string[];
    /**
     * Constraints that are preferred, but not required. A new instance goes to a node with the highest sum of weights of the constraints that it meets.
     *
     * @maxItems 16
     *
     * Items: One preference.
     */
    preferences?: {
      /**
       * As in `constraints`.
       */
      constraint: string;
      /**
       * Its weight.
       */
      weight: number;
    }[];
    /**
     * A label of nodes, such as `zone`. The instances are spread over its values.
     */
    spread?: string;
    /**
     * Maximum number of this service's instances on one node.
     */
    max_per_node?: number;
  };
  health?: Health;
  /**
   * How a rolling update replaces the instances after a change.
   */
  update?: {
    /**
     * Whether the new instance starts before the old one stops, which avoids downtime. Default: `start-first` if ports and volumes allow it. With a writable local volume, the old one always stops first; the only replica that writes to shared storage does by default.
     */
    order?: 'start-first' | 'stop-first';
    /**
     * How many fewer instances than `replicas` may be ready during a rollout. Default: 0 with start-first, 1 with stop-first.
     */
    max_unavailable?: number;
    /**
     * How many more instances than `replicas` may exist during a rollout. With start-first, up to `replicas` draining instances do not count.
     *
     * @default 1
     */
    max_surge?: number;
    /**
     * Seconds that a new instance must be ready before the rollout continues.
     *
     * @default 0
     */
    min_ready_s?: number;
    /**
     * Seconds until a new revision must be ready; after that it gets no new instances.
     *
     * @default 600
     */
    deadline_s?: number;
    /**
     * Whether the service rolls back to the previous revision when the deadline passes. Without this field, it does so only in a failed deployment of a stack; `false` turns that off too.
     */
    auto_rollback?: boolean;
    /**
     * For a service of a stack with an HTTP route and the health check `image`, whose image has none: whether an instance of a new revision must respond to a request for its route with a status below 500 before it is ready.
     *
     * @default true
     */
    verify?: boolean;
    /**
     * How many instances of a new revision start beside the old ones, at most `replicas`. The rollout then waits for `rollout promote`.
     *
     * @default 0
     */
    canary?: number;
    /**
     * Pauses the rollout: no instance gets another revision until it is resumed; missing instances start with the running revision.
     *
     * @default false
     */
    paused?: boolean;
    /**
     * Automatic updates: rolls out the image of the tag when it has changed. A service with data gets a backup first. One without data rolls back to the previous revision if the update fails.
     */
    follow?: {
      /**
       * When the controller asks the registry; as `schedule.cron` of a job.
       */
      schedule: string;
      /**
       * IANA name of the time zone of the schedule.
       *
       * @default "UTC"
       */
      time_zone?: string;
    };
  };
  /**
   * Seconds for which an instance that is about to stop may finish its open connections. Absent: 30, or 1 if no other instance serves until its successor is ready.
   */
  drain_s?: number;
  /**
   * Domains and ports at which clients outside the cluster reach the service. The reverse proxy of each node with the role `ingress` serves them.
   *
   * @maxItems 64
   *
   * Items: A host and path, or a TCP or UDP port.
   */
  routes?: {
    host?: Hostname;
    /**
     * Path prefix: letters, digits and `-._~@:+=,` between slashes, without wildcards.
     *
     * @default "/"
     */
    path?: string;
    /**
     * For `host`: one of `extra_ports`, with protocol http or grpc; in a stack, also any TCP port of the container. For TCP: a port with protocol tcp. Absent: the main port. For UDP: one of `udp_ports`; absent: the same as `listen`.
     */
    port?: Port;
    /**
     * For a TCP or UDP route, instead of `host`: the port on the ingress nodes.
     */
    listen?: Port;
    /**
     * The protocol of the port `listen`.
     *
     * @default "tcp"
     */
    protocol?: 'tcp' | 'udp';
    redirect?: RouteRedirect;
    /**
     * @default false
     */
    strip_prefix?: RouteStripPrefix;
    /**
     * Headers to set for the app; an empty value removes one.
     */
    request_headers?: RouteHeaders;
    /**
     * Headers to set for the client; an empty value removes one.
     */
    response_headers?: RouteHeaders;
    hsts?: RouteHsts;
    /**
     * Addresses or networks of the clients; all others get the status 403.
     */
    allow?: AddressRanges;
    /**
     * Asks for a password (HTTP basic authentication). The value names a secret of the service's stack with up to 100 lines `USER:HASH`, each hashed with bcrypt and a cost of at most 14. `secret set NAME --basic-auth USER` writes such a line. Ingress nodes use its current version.
     */
    basic_auth?: RouteSecret;
    forward_auth?: RouteForwardAuth;
    max_body_bytes?: RouteMaxBody;
    /**
     * @default true
     */
    compress?: RouteCompress;
    /**
     * @default false
     */
    sticky?: RouteSticky;
    unavailable_page?: RoutePage;
    /**
     * Where the certificate of the host comes from. `internal`: from the CA that `domain root-ca` prints. `off`: HTTP only. Default: `acme` if the ACME server can certify the host, else `off`. The oldest service with the host decides.
     */
    tls?: 'acme' | 'internal' | 'secret' | 'off';
    /**
     * For `tls: secret`: a secret of the service's stack with the certificate, its chain and its key, in PEM. Ingress nodes use its current version.
     */
    tls_secret?: RouteSecret;
  }[];
  /**
   * Services that the app calls at a fixed local port, instead of by their names.
   *
   * @maxItems 64
   */
  upstreams?: Upstream[];
  traffic?: Traffic;
  /**
   * Whether instances run permanently, or only for the runs of a job. In a manifest, write `kind: Service` or `kind: Job`.
   *
   * @default "service"
   */
  kind?: 'service' | 'job';
  /**
   * Raise this number to restart all instances without another change.
   */
  restart?: number;
  /**
   * Services to wait for, like `depends_on` in a compose file. No instance starts before each of them has a ready or completed instance, or, for a job, before its last run has succeeded.
   *
   * @maxItems 32
   */
  after?: DnsLabel[];
  /**
   * Databases of the app, on servers of `db create`. `apply` and `stack deploy` add the secret with each URL to `run.secrets`, and the job that creates the database to `after`.
   *
   * @maxItems 8
   */
  databases?: {
    /**
     * The service of the server.
     */
    server: DnsLabel;
    /**
     * The environment variable that gets the URL of the database, with user and password.
     */
    env: string;
    /**
     * Services of one stack share a database if they give the same name. Default: the name of the service without its stack.
     */
    name?: DnsLabel;
  }[];
  /**
   * No instance starts before an app of each of these services has started, ready or not.
   *
   * @maxItems 32
   */
  after_started?: DnsLabel[];
  backup?: BackupSettings;
  pre_stop?: PreStop;
  /**
   * What happens to the instances on a node that is unreachable.
   */
  disconnect?: {
    /**
     * Seconds after the loss of a node's lease until its instances are replaced elsewhere. Default and minimum: the cluster's node_grace_s.
     */
    replace_after_s?: number;
    /**
     * Seconds without the store until the agent stops the instances; absent: never. If the agent is dead or hangs, its machine kills their containers.
     */
    stop_after_s?: number;
  };
  /**
   * Restores the last backup on another node if the node with the data is lost; later writes stay on the lost disk. If all services of a stack with data have it, they are restored together. Needs `disconnect.stop_after_s`.
   */
  recover?: {
    /**
     * Seconds that the backup may be older than the loss of the node. With an older one, the instance waits for an operator.
     */
    max_age_s: number;
  };
  /**
   * How a job runs. Only for jobs.
   */
  job?: {
    /**
     * Number of parallel tasks of a run; each must succeed.
     *
     * @default 1
     */
    parallelism?: number;
    /**
     * Retries of a task. Every end of an attempt except exit code 0 counts as a failure, also the loss of its node.
     *
     * @default 0
     */
    retries?: number;
    /**
     * Seconds until an unfinished run fails and is stopped, including time spent waiting for a node; absent: no deadline.
     */
    deadline_s?: number;
    /**
     * Number of finished runs to keep, each with up to 64 KiB of output per task.
     *
     * @default 10
     */
    keep?: number;
    /**
     * A service of the same stack that is stopped during each run. The tasks start after its instances have ended.
     */
    stops?: DnsLabel;
  };
  /**
   * Makes a job a cron job, whose runs start automatically. Only for jobs.
   */
  schedule?: {
    /**
     * Five fields: minute, hour, day of month, month, day of week; or @hourly, @daily, @weekly, @monthly, @yearly.
     */
    cron: string;
    /**
     * IANA name of the time zone of the fields.
     *
     * @default "UTC"
     */
    time_zone?: string;
    /**
     * What to do if another run of the job is active: `allow` both, `forbid` the new one (it starts later within start_within_s, or is missed), or `replace` the old one, which is stopped first.
     *
     * @default "forbid"
     */
    concurrency?: 'allow' | 'forbid' | 'replace';
    /**
     * Pauses the schedule: no run starts automatically.
     *
     * @default false
     */
    paused?: boolean;
    /**
     * Seconds within which a late run still starts, at least 10; after that it is missed.
     *
     * @default 300
     */
    start_within_s?: number;
  };
}
/**
 * A service that this one calls through a fixed local port of its sidecar.
 */
export interface Upstream {
  /**
   * The called service.
   */
  service: DnsLabel;
  /**
   * One of its `extra_ports`; absent: its main port.
   */
  port?: Port;
  /**
   * Local port; allocated if absent. Processes of one node share its address, so only one service can use a port there.
   */
  bind?: Port;
}
/**
 * One run that backs up all data of a stack: key `backups/stacks/{stack}/{backup_id}`. A user or the controller creates it, and the controller adds the fields from `started_at` on. The backups of its slots name it as their `run`.
 */
export interface StackBackup {
  stack: DnsLabel;
  /**
   * Eight hexadecimal digits, if a user creates it.
   */
  backup_id: DnsLabel;
  /**
   * What has asked for it. update: `update.follow`.
   */
  trigger: 'user' | 'schedule' | 'deployment' | 'update' | 'clone';
  /**
   * The number of the deployment that it precedes.
   */
  before?: number;
  /**
   * The stack is paused for it, even without `backup.pause`.
   */
  pause?: boolean;
  /**
   * When it was requested.
   */
  created_at: Timestamp;
  /**
   * When it started. A stack has one run at a time.
   */
  started_at?: Timestamp;
  /**
   * The number of the deployment that ran.
   */
  deployment?: number;
  /**
   * The uid of that deployment. A stack that is deleted and deployed again repeats its numbers.
   */
  deployment_uid?: string;
  /**
   * How far back the stack's `keep` reached when it started. It outlives the stack.
   */
  retention_days?: number;
  /**
   * The slots with the data of the stack.
   *
   * @maxItems 1000
   *
   * Items: One slot.
   */
  parts?: {
    service: DnsLabel;
    /**
     * Slot of the service.
     */
    slot: number;
    /**
     * Its volumes.
     *
     * @maxItems 32
     *
     * Items: Name or path.
     */
    sources: string[];
    /**
     * For a server of `db create`: the stack's databases on it.
     *
     * @maxItems 1000
     *
     * Items: The name by which its apps attach it.
     */
    databases?: string[];
    /**
     * Why it was not saved.
     */
    problem?: string;
    /**
     * For a server: its backup, as a role for the stack may not read the server's records.
     */
    saved?: {
      id: SnapshotId;
      target: DnsLabel;
      /**
       * When it was made.
       */
      at: Timestamp;
    };
  }[];
  /**
   * How far its pause is. Absent without a pause, and after it.
   */
  phase?: 'preparing' | 'pausing' | 'saving' | 'resuming';
  /**
   * When the current step of its pause began.
   */
  phase_since?: Timestamp;
  /**
   * All its parts are from one instant.
   */
  is_instant?: boolean;
  /**
   * Why its parts are not from one instant, although that was requested.
   */
  why_apart?: string;
  /**
   * How long the stack was paused.
   */
  paused_ms?: number;
  /**
   * When its last part ended.
   */
  ended_at?: Timestamp;
  /**
   * Why it is incomplete.
   */
  problem?: string;
}
/**
 * The progress of a stack that follows a repository: key `status/stacks/{stack}`. Controllers write it.
 */
export interface StackStatus {
  stack: DnsLabel;
  attempt?: CommitAttempt;
  /**
   * Set while the controller cannot read the ref.
   */
  poll?: {
    /**
     * `source.git.request` of the stack at that time.
     */
    request: string;
    /**
     * The code of the error.
     */
    code: string;
    /**
     * The error, with its advice.
     */
    message: string;
    /**
     * When it first failed.
     */
    since: Timestamp;
    /**
     * It needs a user, or has failed for five minutes.
     */
    is_lasting: boolean;
  };
  /**
   * Set while the controller cannot replace lost images.
   */
  rebuild?: {
    /**
     * `source.git.request` of the stack at that time.
     */
    request: string;
    /**
     * The code of the error.
     */
    code: string;
    /**
     * What has failed.
     */
    message: string;
    /**
     * When it first failed.
     */
    since: Timestamp;
    /**
     * It needs a user, or has failed for five minutes.
     */
    is_lasting: boolean;
  };
  posted?: PostedStatus;
  /**
   * Why pull requests have no preview.
   */
  previews?: {
    /**
     * The newest pull requests beyond the limit.
     *
     * @maxItems 20
     *
     * Items: Its number.
     */
    waiting?: number[];
    /**
     * Why the controller cannot list the pull requests, or create or delete a preview.
     */
    problem?: string;
  };
  /**
   * When the last signed webhook arrived.
   */
  webhook_at?: Timestamp;
}
/**
 * The latest commit that the controller has found.
 */
export interface CommitAttempt {
  /**
   * Its id.
   */
  commit: string;
  /**
   * `source.git.request` of the stack at that time.
   */
  request: string;
  /**
   * `deploying`: the controller carries out its deployment. `deployed`: that has succeeded.
   */
  state: 'fetching' | 'building' | 'deploying' | 'deployed' | 'failed' | 'needs_grant';
  /**
   * When it got this state.
   */
  since: Timestamp;
  /**
   * When the controller found the commit.
   */
  started_at?: Timestamp;
  /**
   * Why it has failed, or waits.
   */
  message?: string;
  /**
   * The version of the secret with its findings, warnings and errors, which may quote variables. `commitNotes` reads it.
   */
  notes_version?: string;
  /**
   * It has images to build, so its builder has a log. False once it is refused.
   */
  has_build_log?: boolean;
  /**
   * With `needs_grant`: the mod_revision of the Stack record that was checked.
   */
  stack_revision?: number;
  /**
   * A failure that is not the fault of the commit.
   */
  retry?: {
    /**
     * `source.git.request` of the stack at that time.
     */
    request: string;
    /**
     * The code of the error.
     */
    code: string;
    /**
     * What has failed.
     */
    message: string;
    /**
     * When it first failed.
     */
    since: Timestamp;
    /**
     * It needs a user, or has failed for five minutes.
     */
    is_lasting: boolean;
  };
  /**
   * The number of its deployment.
   */
  deployment?: number;
}
/**
 * The last status of a commit that the git server has accepted or refused.
 */
export interface PostedStatus {
  /**
   * Its id.
   */
  commit: string;
  /**
   * `source.git.request` of the stack at that time.
   */
  request: string;
  /**
   * `error`: a later commit or a pause has ended its deployment.
   */
  state: 'pending' | 'success' | 'failure' | 'error';
  /**
   * Its text.
   */
  description: string;
  /**
   * Why the server has refused it.
   */
  problem?: string;
}
/**
 * The source, the settings and the current deployment of a stack: key `stacks/{stack}`. The commands below `stack` write it; `edit` and `apply` change its settings.
 */
export interface Stack {
  /**
   * Name of the stack.
   */
  stack: DnsLabel;
  /**
   * The number of its current deployment. After an automatic rollback, that is the previous one again.
   */
  deployment?: number;
  /**
   * The controller does not continue the deployments up to this number. `stack delete` sets it.
   */
  cancelled?: number;
  /**
   * Where its files come from. Absent: from the machine of each `stack deploy`.
   */
  source?: {
    /**
     * The template of a catalog. `app install` sets it.
     */
    template?: {
      /**
       * Its catalog.
       */
      catalog: DnsLabel;
      /**
       * Its name.
       */
      name: string;
      /**
       * The commit of the catalog that was deployed.
       */
      commit: string;
      /**
       * The base domain at the installation, if the app has a host name directly below it. Its further host names are directly below it too.
       */
      base_domain?: Hostname;
      /**
       * As `--host`.
       *
       * @maxItems 32
       *
       * Items: A host name of the app.
       */
      hosts: {
        /**
         * The host name.
         */
        host: Hostname;
        /**
         * The service, as the compose file names it.
         */
        service?: string;
        /**
         * Its port.
         */
        port?: Port;
      }[];
    };
    git?: GitSource;
  };
  /**
   * A deployer has written this record, or a commit or a template was deployed. So a deployment of its kept files counts as that of a deployer.
   */
  by_deployer?: boolean;
  /**
   * Only in format 3: by service, the revision that its last deployment wrote.
   */
  revisions?: {
    [k: string]: string;
  };
  /**
   * Backup settings of all its services, without commands. A field replaces that of the cluster, and a field of a service replaces it. `x-photoncloud.backup` at the top of a compose file sets it.
   */
  backup?: BackupSettings;
  /**
   * The environment variables that are set in the cluster.
   */
  variables?: {
    /**
     * The version of the secret `stack:variables` with their values.
     */
    version: SecretVersion;
    /**
     * Their names. `SERVICE:NAME` is an environment variable of one service, which `env set` has given it.
     *
     * @maxItems 1024
     */
    names: string[];
    /**
     * The names whose values an operator has chosen. A change by a deployer empties the list.
     *
     * @maxItems 1024
     */
    of_operators?: string[];
  };
  /**
   * The defaults of the cluster that it inherits. Only an operator changes the list, with `env default share`. It stays as an empty list after the last `env default unshare`.
   *
   * @maxItems 1024
   */
  inherits?: string[];
  /**
   * By the name of a service: what `domain add` and `db attach` have given it. Each deployment adds it to the files.
   */
  overrides?: {
    [k: string]: ServiceOverrides;
  };
  /**
   * What `backup schedule` has set. It replaces the same settings at the top of the compose files, and later deployments keep it.
   */
  backup_overrides?: {
    /**
     * Replaces `backup.schedule`, and `backup.enabled: false`.
     */
    schedule?: string;
    /**
     * Gives its services with data `recover`, with this `max_age_s`.
     */
    max_age_s?: number;
  };
  /**
   * `on`: each deployment turns the labels for Traefik that nothing reads into routes. `offered`: the last one had such labels, and no user has decided. `domain import-traefik` sets it.
   */
  traefik_routes?: 'offered' | 'on' | 'off';
  /**
   * Makes it a clone, whose deployments are all confined. `stack clone` sets it when it creates the stack; only the controller changes it.
   */
  clone?: {
    /**
     * The stack that it is a copy of.
     */
    of: DnsLabel;
    /**
     * The backup with its data, as `STACK/ID`. Absent: it starts empty.
     */
    backup?: string;
    /**
     * Its apps and jobs do not run until the backup is restored.
     */
    awaits_data?: boolean;
    /**
     * Why the backup could not be restored.
     */
    problem?: string;
    /**
     * An operator has created it, so it may get data that was written with a grant.
     */
    by_operator?: boolean;
    /**
     * The load of its data may give these databases the rights of the administrator. Only an operator sets it, and never for a disposable clone.
     */
    trusted_databases?: DatabaseNames;
    /**
     * The host names in its `overrides` that are those of the original. It gets others for them.
     *
     * @maxItems 1024
     */
    replaced_hosts?: Hostname[];
    /**
     * Its containers reach hosts outside of the cluster.
     */
    allows_internet?: boolean;
    /**
     * The controller deletes it with its data, without a question.
     */
    is_disposable?: boolean;
    /**
     * The pull request that it is the preview of.
     */
    pull_request?: number;
    /**
     * For a disposable clone: the `uid` of the deployment that it rehearses, or a digest of the settings of its parent's previews.
     */
    created_for?: string;
  };
  /**
   * The history in format 3, newest first. After `cluster upgrade --finish`, the controller turns it into Deployment records.
   *
   * @maxItems 20
   */
  deployments?: ListedDeployment[];
}
/**
 * The repository that the cluster follows. `stack deploy --from` sets it.
 */
export interface GitSource {
  /**
   * For HTTPS or SSH, without a password.
   */
  url: string;
  /**
   * A branch, a tag, or the id of a commit.
   */
  ref: string;
  /**
   * The directory of the compose files. Default: the top of the repository.
   */
  path?: string;
  /**
   * The compose files, as `--file`.
   *
   * @maxItems 32
   */
  files?: string[];
  /**
   * As `--env-file`.
   *
   * @maxItems 32
   */
  env_files?: string[];
  /**
   * The repository has deployed no compose file since it was connected, so a commit without one, or with one for development, gets a generated one. Otherwise such a commit fails.
   */
  generates?: boolean;
  /**
   * As `--profile`.
   *
   * @maxItems 32
   */
  profiles?: string[];
  /**
   * As `--host`.
   *
   * @maxItems 32
   *
   * Items: A route.
   */
  routes?: {
    /**
     * Its host name.
     */
    host: Hostname;
    /**
     * The service, as the compose files name it.
     */
    service?: string;
    /**
     * Its port.
     */
    port?: Port;
  }[];
  /**
   * The pinned key of the SSH server, with its type.
   */
  host_key?: string;
  /**
   * Each commit is first deployed to a clone, as with `--rehearse`.
   */
  rehearses?: boolean;
  /**
   * Each pull request into `ref` gets a disposable clone. `stack previews` sets it, and needs a role for the whole cluster.
   */
  previews?: {
    /**
     * How many previews exist at most.
     */
    limit: number;
    /**
     * The stack whose data and secrets each preview starts with. Absent: it has none.
     */
    data_from?: DnsLabel;
  };
  /**
   * Each `stack deploy --from` and `stack resume` sets another one. The controller then deploys the latest commit, even if it has failed before.
   */
  request: string;
  /**
   * No commit is deployed until `stack resume`.
   */
  paused?: {
    /**
     * The user.
     */
    by: string;
    /**
     * Since when.
     */
    at: Timestamp;
    /**
     * `stack pause`, or the origin of a deployment that a commit would overwrite.
     */
    cause: 'pause' | 'files' | 'edit' | 'rollback' | 'template';
  };
}
/**
 * What the cluster adds to one service.
 */
export interface ServiceOverrides {
  /**
   * HTTP routes. One of the files for the same host has precedence.
   *
   * @maxItems 32
   *
   * Items: A route.
   */
  routes?: {
    /**
     * Its host name.
     */
    host: Hostname;
    /**
     * The port of the app.
     */
    port?: Port;
  }[];
  /**
   * They replace a database or an environment variable of the files with the same `env`.
   *
   * @maxItems 8
   */
  databases?: {
    /**
     * The service of the server.
     */
    server: DnsLabel;
    /**
     * The environment variable that gets the URL, with user and password.
     */
    env: string;
    /**
     * Services of one stack share a database if they give the same name. Default: the name of the service without its stack.
     */
    name?: DnsLabel;
  }[];
}
/**
 * One deployment of a stack.
 */
export interface ListedDeployment {
  /**
   * Counts the deployments of the stack.
   */
  number: number;
  /**
   * When it began.
   */
  created_at: Timestamp;
  /**
   * The user.
   */
  created_by: string;
  origin: DeploymentOrigin;
  /**
   * `written`: all its records were written.
   */
  state: 'writing' | 'written' | 'incomplete' | 'failed';
  /**
   * The version of the secret `stack:deployments` with its files and variables. Absent if they were not kept.
   */
  version?: SecretVersion;
  /**
   * The services that it created, changed or deleted.
   *
   * @maxItems 10000
   */
  services?: DnsLabel[];
  /**
   * The services that its commit no longer has.
   *
   * @maxItems 10000
   */
  dropped?: DnsLabel[];
  /**
   * The ids of the images that were built for it.
   *
   * @maxItems 10000
   */
  built_images?: string[];
  /**
   * By service, the image that it replaced, as `TAG@DIGEST`. A rollback to an earlier deployment uses it.
   */
  previous_images?: {
    [k: string]: string;
  };
  /**
   * By service, how it changed the spec.
   */
  changed_specs?: {
    /**
     * The change of one service.
     */
    [k: string]: {
      /**
       * Absent if the service is new.
       */
      from?: string;
      /**
       * The spec that it wrote.
       */
      to: string;
    };
  };
  /**
   * Its files have `x-photoncloud.backup`. If the next files lack that, `backup` is removed.
   */
  sets_backup?: boolean;
}
/**
 * The controllers that changed this cluster: key `history`, written by the leader soon after each change. Programs remember the last entry; a store without it was restored from an older state, and is frozen until `epoch` in `meta` is raised.
 */
export interface StoreHistory {
  /**
   * When the record was written.
   */
  changed_at: Timestamp;
  /**
   * The newest entry is the last one; older ones are removed.
   *
   * @minItems 1
   * @maxItems 64
   *
   * Items: One run of a controller.
   */
  leaders: {
    /**
     * Grows with each entry.
     */
    number: number;
    /**
     * Random, new at each start of a controller.
     */
    id: string;
    /**
     * How often it wrote this record.
     */
    changes: number;
  }[];
}
/**
 * The containers of Docker Compose that a stack replaces: key `takeovers/{stack}`. `stack deploy --take-over` and `stack hand-back` write the request, and the controller carries it out.
 */
export interface Takeover {
  stack: DnsLabel;
  /**
   * The node with the containers.
   */
  node_id: NodeId;
  /**
   * The name of their project.
   */
  project: string;
  containers: OldContainers;
  /**
   * The revision with which each service and job of the stack starts, by its name.
   */
  services: {
    [k: string]: RevisionId;
  };
  /**
   * Seconds from the stop of the containers until the stack must be ready.
   */
  timeout_s: number;
  /**
   * `preparing`: the records of the stack are written. `stopping`: the containers stop. `starting`, `running`: the stack does. `returning`: the stack is deleted, and the containers start. `returned`: that has ended.
   */
  phase: 'preparing' | 'stopping' | 'starting' | 'running' | 'returning' | 'returned';
  /**
   * When it entered its phase.
   */
  since: Timestamp;
  /**
   * What it waits for.
   */
  message?: string;
  /**
   * Why the controller has ended the takeover.
   */
  problem?: string;
  /**
   * The service that did not get ready.
   */
  failed_service?: DnsLabel;
  /**
   * In the phase `returned`: why not all containers run again.
   */
  return_problem?: string;
}
/**
 * The certificates that the Caddy of an ingress node presents: key `reports/{node_id}/tls`, written by the agent after each change. `domain list`, `status` and `why` read it.
 */
export interface TlsReport {
  node_id: NodeId;
  /**
   * Caddy does not listen on port 443.
   */
  is_http_only?: boolean;
  /**
   * The hosts with HTTPS; those with a problem first if there are more.
   *
   * @maxItems 2000
   *
   * Items: One host.
   */
  hosts: {
    host: Hostname;
    /**
     * Of the certificate in the last handshake; absent if there was none.
     */
    expires_at?: Timestamp;
    /**
     * The organization and the common name of that certificate's issuer.
     */
    issuer?: string;
    /**
     * Why the last attempt to get a certificate failed.
     */
    problem?: string;
    /**
     * For a failed order: what the name resolves to on the node; absent if that is unknown, or the machine itself.
     *
     * @maxItems 8
     */
    addresses?: Ip[];
  }[];
}
/**
 * A user of the dashboard and the API: key `users/{name}`. `photoncloud-ctl user invite` creates it. Contains no credential.
 */
export interface User {
  /**
   * The name for the login, and in the audit log.
   */
  name: string;
  /**
   * What the user may do.
   *
   * @maxItems 256
   *
   * Items: One role.
   */
  roles: {
    /**
     * The role.
     */
    role: 'viewer' | 'deployer' | 'operator' | 'admin';
    /**
     * The stack for which the role holds; absent: the whole cluster.
     */
    stack?: DnsLabel;
  }[];
  /**
   * The user can't log in.
   *
   * @default false
   */
  disabled?: boolean;
  /**
   * Each invitation chooses a new one, which ends all credentials of the previous one.
   */
  login_id: string;
  /**
   * When the user was first invited.
   */
  created_at: Timestamp;
  /**
   * The admin of the latest invitation; for a pipeline, the user that created its token.
   */
  invited_by: string;
  /**
   * The token that created the latest invitation, and those that created that one.
   *
   * @maxItems 16
   *
   * Items: The id of a token.
   */
  invited_with?: string[];
}
/**
 * Work on volumes or images that the controller gives to an agent: key `orders/{node_id}/{order_id}`. Only the controller writes it, and no other node reads it. An agent that restarts continues the step.
 */
export interface VolumeOrder {
  node_id: NodeId;
  /**
   * Never used again. The `send` and the `receive` of a move have the same id.
   */
  order_id: DnsLabel;
  /**
   * The record whose planner wrote the order and deletes it, as `KIND/ID`.
   */
  owner: string;
  /**
   * What the agent does.
   */
  task:
    | 'send'
    | 'receive'
    | 'outdate'
    | 'revert'
    | 'clone'
    | 'backup'
    | 'pause'
    | 'verify'
    | 'restore'
    | 'archive'
    | 'replay'
    | 'replace'
    | 'take_over'
    | 'hand_back'
    | 'build'
    | 'pull';
  step?: OrderStep;
  /**
   * The volumes, each once.
   *
   * @maxItems 256
   *
   * Items: One volume.
   */
  volumes: {
    /**
     * Name or path, as in the Volume record.
     */
    source: string;
    /**
     * A service that writes to it. A path, or a volume that the cluster did not create, needs the grant of this service.
     */
    service: DnsLabel;
    /**
     * The pool in which the agent creates it.
     */
    pool?: DnsLabel;
    /**
     * For `send` and `backup`: the order fails if the node lacks this copy. For `outdate`: the node was lost with this copy, so it is diverged.
     */
    copy?: CopyId;
    /**
     * A user has excluded it from backups, so a restore is complete without it.
     */
    is_excluded?: boolean;
    /**
     * For `restore` of a directory to another machine: it must be empty there, or a marked copy.
     */
    must_be_empty?: boolean;
    /**
     * For `restore` into a new volume: its source in the backup, and in `app`. For `clone`: the marked copy.
     */
    from?: string;
  }[];
  /**
   * For `send` and `receive`: the other node.
   */
  peer?: {
    node_id: NodeId;
    ip: Ip;
    api_port: Port;
  };
  /**
   * For `send`: the limit of the bandwidth while the services run.
   */
  max_bytes_per_s?: number;
  /**
   * For `receive`: the `total_bytes` of the sender.
   */
  needed_bytes?: number;
  /**
   * For `receive` and `restore`: the images to pull first. A restore without it pulls that of `app`.
   *
   * @maxItems 64
   *
   * Items: The image of one service.
   */
  images?: {
    service: DnsLabel;
    /**
     * As `run.image`.
     */
    image: string;
    /**
     * Repository digest to run, if one is recorded.
     */
    image_digest?: string;
  }[];
  /**
   * For the step `delete`: the order that marked the copies as outdated; by default this one. The agent deletes no other copy.
   */
  marked_by?: DnsLabel;
  /**
   * For `backup`, `verify` and `restore`. The node gets its password while it has the order.
   */
  repository?: BackupRepository;
  /**
   * For `backup`, `verify` and `restore`: the app of the slot, as in its assignment. Dumps, loads and hooks run in containers like its own. For `build`: its image, script and sandbox. For `pull`: its image.
   */
  app?: {
    service: DnsLabel;
    /**
     * The stack of its service.
     */
    stack?: DnsLabel;
    /**
     * Slot of the service.
     */
    slot: number;
    revision?: RevisionId;
    run: Run;
    /**
     * Repository digest to run, if one is recorded.
     */
    image_digest?: string;
    resources?: Resources;
    backup?: BackupCommands;
  };
  /**
   * For `backup`: `dump` saves the output of `app.backup.dump`, or dumps the database that the agent finds. Without either, it saves the files.
   */
  content?: 'files' | 'dump';
  /**
   * For `backup`: the backup of a stack that it is a part of. The snapshot gets it as a tag.
   */
  run?: BackupRun;
  /**
   * For `backup`: the snapshots to delete after a success. The agent does that only in a directory.
   *
   * @maxItems 1000
   */
  forget?: SnapshotId[];
  /**
   * For `verify` and `restore`. Default: the newest one.
   */
  snapshot?: SnapshotId;
  /**
   * For `restore`, if `snapshot` is absent here or in the repository: the agent ignores later snapshots.
   */
  at?: Timestamp;
  /**
   * For `restore`: the step `prepare` puts only this file or directory into the volume in use.
   */
  path?: {
    in_volume: PathInVolume;
    /**
     * If the snapshot lacks the path, the first of these that has it is used.
     *
     * @maxItems 1000
     */
    fallbacks: SnapshotId[];
  };
  /**
   * For `restore`: the agent leaves out the files that a repair has found damaged.
   */
  skips_damaged?: boolean;
  /**
   * For the load of a restore: it may give the apps of these databases the rights of the administrator.
   */
  trusted_databases?: DatabaseNames;
  /**
   * For `verify`: work on the repository, in place of a verification.
   */
  maintenance?: {
    work: MaintenanceWork;
    /**
     * The snapshots that are known to be damaged.
     *
     * @maxItems 1000
     */
    damaged?: SnapshotId[];
    expired?: ExpiredBackups;
    /**
     * When the cluster was restored. A later snapshot in an inherited repository belongs to another cluster.
     */
    restored_at?: Timestamp;
  };
  /**
   * Work on the archive of a PostgreSQL server. The task `archive` may add to the repository; `replay` and `restore` only read it. A replay begins with the base backup `snapshot`, and ends at `at`.
   */
  archive?: {
    /**
     * What the agent does.
     */
    work: 'find' | 'base' | 'wal' | 'prune' | 'verify' | 'restore';
    /**
     * The volume with the data. It is not in `volumes`, so that other orders need not wait.
     */
    source: string;
    /**
     * When it was ordered.
     */
    since: Timestamp;
    /**
     * The order whose WAL it continues. Without it, `base` begins a new archive, and `wal` ends the present one.
     */
    after?: DnsLabel;
    /**
     * For `wal`: the base backups that it continues.
     *
     * @maxItems 200
     */
    bases?: SnapshotId[];
    /**
     * For `wal`: the first one that they need.
     */
    segment?: WalSegment;
    /**
     * The WAL to replay. For `wal`: the previous snapshot.
     */
    wal?: SnapshotId;
    /**
     * For `wal`: the previous attempt has failed, so the agent checks the repository first.
     */
    is_retry?: boolean;
    /**
     * For `prune`: when the repository last had a new snapshot of another cluster.
     */
    second_writer_at?: Timestamp;
    /**
     * For `prune`: the snapshots that stay, besides those after `since`.
     *
     * @maxItems 5000
     */
    keep?: SnapshotId[];
    /**
     * For `verify`: the requests that it answers.
     *
     * @maxItems 32
     */
    requests?: DnsLabel[];
    /**
     * For `restore` in the task `replay`: the database that it replaces in the running server.
     */
    database?: string;
    /**
     * The new name of the replaced database.
     */
    kept_as?: string;
  };
  /**
   * For `replace`: the database of the running server that gets the data of one database in the dump `snapshot`.
   */
  database?: {
    /**
     * Its name in the server.
     */
    name: string;
    /**
     * The name in the dump.
     */
    original: string;
    /**
     * The new name of the replaced database.
     */
    kept_as: string;
    /**
     * The volume with the server's data. It is not in `volumes`, so that other orders need not wait.
     */
    source: string;
  };
  /**
   * For `take_over`, which stops them, and `hand_back`, which starts them again.
   */
  containers?: OldContainers;
  /**
   * For `pause`: what this node does during the pause of a stack.
   */
  pause?: {
    /**
     * The slots whose backup orders wait for the pause.
     *
     * @maxItems 1000
     *
     * Items: One slot.
     */
    parts: {
      service: DnsLabel;
      /**
       * Slot of the service.
       */
      slot: number;
      /**
       * What it saves during the pause. A server that is dumped keeps running.
       */
      saves: 'files' | 'dump';
      /**
       * For a server of another stack: the databases of the paused stack. The others are dumped after the pause.
       *
       * @minItems 1
       * @maxItems 1000
       *
       * Items: Its name in the server.
       */
      databases?: string[];
    }[];
    /**
     * The ids of the instances to freeze.
     *
     * @maxItems 10000
     */
    instances?: DnsLabel[];
    /**
     * After this time, the agent ends the pause by itself.
     */
    limit_s: number;
  };
  /**
   * The controller's copy of the agent's report.
   */
  status?: OrderStatus;
}
/**
 * The restic repository of one slot.
 */
export interface BackupRepository {
  target: DnsLabel;
  storage: BackupStorage;
  path: RepositoryPath;
}
/**
 * The node with the data of one slot of a service: key `volumes/{service}/{slot}`. The controller writes it with the first instance that has local volumes, and keeps it if the instance or the service is deleted: the next instance starts on that node, or waits for it. So do other services with the same volumes, if they have no data of their own. If the operator releases the slot with `photoncloud-ctl volume release`, it starts without data on any node; the old data stays on its disk. `photoncloud-ctl volume move` brings the data to another node.
 */
export interface Volume {
  /**
   * The service that has the volumes.
   */
  service: DnsLabel;
  /**
   * Number of the replica, from 0, as a string.
   */
  slot: string;
  /**
   * Node that has the data.
   */
  node_id: NodeId;
  /**
   * Node on which the last move or restore has left a marked copy, until it leaves the data of another slot there under the same name.
   */
  previous_node_id?: NodeId;
  /**
   * Names or paths of the volumes there.
   *
   * @maxItems 32
   */
  sources: string[];
  /**
   * The identity of each copy on which an app has started, by name or path. If the node lacks one, no app starts with that volume, and it is neither backed up nor moved.
   */
  copies?: Copies;
  /**
   * The databases that the slot has used. An app that uses another one in their place gets no calls until a user decides.
   */
  databases?: KnownDatabases;
  /**
   * The source of each volume with an `origin`, by origin. It outlives the stack.
   */
  origins?: {
    /**
     * Name or path.
     */
    [k: string]: string;
  };
  /**
   * Pool and stated size of the volumes that have one, by name.
   */
  disks?: {
    /**
     * Of one volume.
     */
    [k: string]: {
      /**
       * Absent: the disk of the engine.
       */
      pool?: DnsLabel;
      /**
       * The size that its service states.
       */
      size_bytes?: number;
    };
  };
  /**
   * When the first instance with these volumes was placed there, or the time of the last `volume start-empty`.
   */
  created_at: Timestamp;
  /**
   * A new machine has taken the place of the node, without the data. The slot does not start until a restore.
   */
  is_lost?: boolean;
}
/**
 * A machine that asks to join without a token: key `waiting/{machine_id}`. Exists until an operator decides, or the machine stops asking.
 */
export interface WaitingMachine {
  /**
   * SHA-256 of /etc/machine-id.
   */
  machine_id: string;
  /**
   * Host name.
   */
  hostname: string;
  /**
   * Address for other nodes, as the machine reports it.
   */
  ip: Ip;
  /**
   * Address from which the machine last asked. Limits the machines of one sender.
   */
  remote_ip?: Ip;
  capacity?: Resources;
  /**
   * SHA-256 of its public key, which the machine shows too. Only the holder of that key can join.
   */
  key_sha256: Sha256;
  /**
   * When the machine last asked, accurate to a few minutes.
   */
  announced_at: Timestamp;
  /**
   * The operator's decision; absent while the machine waits.
   */
  decision?: 'approved' | 'rejected';
  /**
   * When the operator decided.
   */
  decided_at?: Timestamp;
  /**
   * Operator that decided.
   */
  decided_by?: string;
  /**
   * Node id that it gets.
   */
  node_id?: NodeId;
  /**
   * Roles that the node gets.
   *
   * @maxItems 32
   * @default []
   */
  roles?: DnsLabel[];
  labels?: Labels;
  /**
   * Whether the machine may take over the id of a node that joined before and is not alive.
   *
   * @default false
   */
  replace?: boolean;
  /**
   * The machine's use of the decision, once it has joined.
   *
   * @maxItems 1
   * @default []
   */
  used?: JoinUse[];
}
