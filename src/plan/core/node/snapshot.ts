// The input of the node planner: the node's desired state, its actual state, and what the agent remembers.
// Plain data. Durations use the agent's monotonic clock (`monotonicMs`); `nowMs` is for timestamps only.
import type { ErrorFacts } from '#model/core/errors.ts';
import type {
  Assignment,
  CertificateAuthorities,
  DriverName,
  Grant,
  IngressTable,
  KnownDatabase,
  NodePolicy,
  SecretUse,
  ServiceInstance,
} from '#model/core/generated.ts';
import type { ProbedFeature } from '#model/ingress/caddy-features.ts';
import type { Reason } from '#model/explain/reasons.ts';
import type { SecretId, SecretVersionId } from '#model/secrets/secrets.ts';
import type { SecondWriter, Unit, UnitNetwork, UnitSpec, UnwritablePath } from '#plan/core/unit.ts';
import type { Backoff } from '#plan/core/backoff.ts';
import type { UnusedImage } from './images-view.ts';
import type { KeepalivedConfig, KeepalivedView } from './keepalived-view.ts';
import type { FirewallSnapshot } from './network-view.ts';
import type { Action, Plan } from '#plan/core/plan.ts';
import type { FirewallRules, Port } from '#plan/core/node/firewall-rules.ts';
import type { SidecarConfig, SidecarFile, SidecarStore } from '#plan/core/node/sidecar-config.ts';
import type { MarkState } from '#model/volumes/orders.ts';

/** Present, absent or unknown: the state of an unreachable program is unknown, not absent. */
export type Observed<T> = { known: true; value: T } | { known: false; reason: string; advice?: string };

/**
 * How far the agent trusts the store. `trusted`: it has a live, complete mirror of its own cluster. `frozen`: the store
 * is unreachable or not trusted, and the agent keeps the last trusted assignments. `waiting`: the agent has no state
 * yet, or tries the store after a boot.
 */
export type TrustLevel = 'trusted' | 'frozen' | 'waiting';

/** A disk to which the agent or an engine can't write. */
export interface UnusableDisk {
  path: string;
  problem: 'full' | 'read_only';
}

/** A disk that is almost full. */
export interface LowDisk {
  path: string;
  resource: 'inodes' | 'space';
  /** The backup target whose directory `path` is. */
  target?: string;
}

/** The results of the probes of one unit so far. */
export interface ProbeState {
  /** The probed unit. Another unit starts with a new state. */
  unit: string;
  ready: boolean;
  passes: number;
  failures: number;
  /** Number of probes of this unit. */
  probes: number;
  /** When probing began, monotonic ms. */
  sinceMs: number;
  /** When the unit started, monotonic ms: before `sinceMs` if a previous agent started it. */
  upSinceMs: number;
  /** Why the last probe failed. */
  reason?: string;
  /** Set if the app did not respond to the last probe within this time. */
  timeoutMs?: number;
  /** When it became unready; absent if it is ready, or never was. */
  unreadySinceMs?: number;
}

/** A `pre_stop` call that is running or complete. */
export interface HookCall {
  /** The unit run that was called. */
  unit: string;
  over: boolean;
  /** Why the call failed. */
  problem?: string;
}

/** What the verify probe of an instance has found. */
export interface VerifyState {
  /** Absent until the app has responded. */
  result?: NonNullable<ServiceInstance['verify']>;
  /** Why the last request failed. */
  problem?: string;
  /** Since when its failures count, monotonic ms. */
  failingSinceMs?: number;
}

/** How `run.post_start` of a unit has ended. */
export interface PostStartResult {
  /** The id of the unit. */
  unit: string;
  /** Absent if all commands have succeeded. `run`: of the unit; they run again in its next one. */
  failure?: { run: string; problem: string; output?: string };
}

/** The HTTP request of `pre_stop`. */
export interface HookTarget {
  addr: string;
  port: number;
  path: string;
  timeoutMs: number;
}

/** The node's own certificate. */
export interface IdentityView {
  /** Undefined if there is no complete certificate. */
  certificate: CertificateView | undefined;
  /** The command that joins this machine again, without the token. */
  joinLine: string;
  /** The machine has the cluster's CA, with which it can renew even an expired certificate. */
  hasCa?: boolean;
}

/** How a task ended, as the agent first saw it. */
export interface TaskEnd {
  exitCode?: number;
  endedAtMs: number;
  /** Absent if it succeeded. */
  reason?: Reason;
}

/** A restart that the agent has begun. */
export interface Restart {
  /** The unit run that is stopped. */
  unit: string;
  reason: Reason;
}

/** A certificate that is revoked, or will be. */
export interface RevokedView {
  reason: string;
  /** Whether its owner may get a new one. */
  reissue: boolean;
  /** When to request a new one, monotonic ms. */
  replaceAtMs: number;
}

/** The roots that the store names, and those that this node trusts. */
export interface TrustView {
  /** The store's record of the authorities; undefined if the store is not trusted or the record is unreadable. */
  record: CertificateAuthorities | undefined;
  /** Fingerprints of the roots in the trust bundle of this node. */
  bundle: readonly string[];
}

/** A run of an app whose pool was unmounted. `unit`: as `runKey` returns it. */
export interface LostPool {
  unit: string;
  pool: string;
}

/** A volume on a mergerfs union that has the files of a database. */
export interface UnionDatabase {
  service: string;
  volume: string;
}

/** The issuer of a certificate. */
export interface IssuerView {
  caId: string;
  /** When it was issued, ms since 1970. */
  atMs: number;
  /** How long the node waits before it replaces the certificate, so that not all nodes ask at once. */
  turnMs: number;
}

/** A certificate whose CA no longer signs, or that a restored store does not know. */
export interface SupersededView {
  /** The CA that signs now; absent after a restore. */
  by?: string;
  /** When to request a new one, monotonic ms. */
  replaceAtMs: number;
  /** Whether the nodes still trust its root. */
  isTrusted: boolean;
}

/** What an agent keeps about an instance from one pass to the next. */
export interface InstanceMemory {
  /** When the agent learned that this instance must drain, monotonic ms. */
  drainingSinceMs?: number;
  /** The same in ms since 1970. Saved once, because a later calculation would differ by the drift of the clocks. */
  drainBeganAt?: number;
  /** The last crash. Each crash counts once. */
  crash?: Backoff & { unit: string; reason: Reason };
  probe?: ProbeState;
  /** Set while the agent restarts it. */
  restarting?: Restart;
  /** The unit run that the agent stopped because the store was unreachable, or for a shutdown. */
  halted?: string;
  /** Since when it could start after a boot, monotonic ms. */
  restingSinceMs?: number;
  /** The exit code of an app that stays ended, because of `run.restart_policy`. */
  endedWith?: number;
  /** Set if the last pass saw the engine of an app that may stay ended. `undecided`: it has exited during an action. */
  watch?: 'on' | 'undecided';
  /** How a task of a job ended. */
  taskEnd?: TaskEnd;
  /** Open inbound connections, through the sidecar and in the kernel; absent if one of them does not respond. */
  inbound?: number;
  /** The ports at which a container of a stack listens now; absent if there are none. */
  listening?: readonly number[];
  /** The container's address on its service's bridge, chosen before the container exists. */
  address?: string;
  /** Absent if the app has no data, or the agent does not see its processes. */
  databases?: DatabaseView;
}

/** A data directory of PostgreSQL, MariaDB, MySQL or MongoDB. */
export interface FoundDatabase {
  /** `KIND.HASH`. */
  id: string;
  /** As the app sees it. */
  path: string;
  /** The major version of its files. Only PostgreSQL records one. */
  version?: number;
  /** Whether it clones another server, and so takes the identity of that. */
  isStandby: boolean;
  /** Whether it is on a tmpfs, and so ends with its container or its machine. */
  isInMemory: boolean;
  /** The directories in which its server has a Unix socket; `unknown` for one that only a symlink names. */
  socketDirectories?: readonly string[];
  /** Of one that was found on the disk: a server runs there, or has crashed. */
  isOpen?: boolean;
}

/** The databases of one run of an app. */
export interface DatabaseView {
  /** Those that its processes have open. */
  inUse: readonly FoundDatabase[];
  /** Others in its volumes, if this run has created all that are in use. */
  older: readonly FoundDatabase[];
  /** Whether it listens at a TCP port that callers could reach. */
  listens: boolean;
  /** Whether a server has a database open, and is no longer a step of the entrypoint. */
  isServing: boolean;
  /** Set if it has run for longer than a usual start takes. */
  isLate?: boolean;
  /** The entries `any` of its assignment. The first report uses them up, but they hold for all that this run opens. */
  decisions?: readonly KnownDatabase[];
  /** The `runKey` of the stopped unit whose next start has had its trial. */
  tried?: string | undefined;
  /** Set if the app must not start, because its trial has shown no database. */
  unchecked?: FailedTrial & { retryAtMs: number };
}

/**
 * How calls could reach an app past the node's firewall: by a `network` that it shares, or by a socket in a `mount` that
 * another container or the machine has too.
 */
export type Exposure = 'network' | 'mount';

/** Why a trial has shown no database. `output`: its last line. `missing`: the path at which the database is gone. */
export interface FailedTrial {
  problem: string;
  output?: string | undefined;
  missing?: string | undefined;
}

/** A certificate on this node's disk. */
export interface CertificateView {
  fingerprint: string;
  /** `not_yet_valid`: a clock is wrong, or was when it was issued. Only a `good` one needs no replacement. */
  state: 'good' | 'renew' | 'expired' | 'not_yet_valid';
  notAfter: number;
  /** When to renew it, ms since 1970. */
  renewAt?: number;
  certFile: string;
  keyFile: string;
  /** Set if it is revoked, or will be. */
  revoked?: RevokedView;
  /** Absent if its chain does not name the issuer. */
  issuer?: IssuerView;
  /** Set if its CA no longer signs. */
  superseded?: SupersededView;
}

/** A service as the sidecar serves it now. */
export interface ServedView {
  configDigest: string;
  /** Instances that accept calls through the sidecar. */
  instances: string[];
  fingerprintSha256: string;
  /** Fingerprints of the roots that it trusts; empty if it has no certificate in use. */
  trusts: string[];
  problems: string[];
  /** Addresses where another process listens instead of the sidecar. */
  taken: string[];
  /** TCP and UDP routes at which it does not listen, such as `5432/tcp`: the system's error code, or `pending`. */
  closedStreams?: Record<string, string>;
  /** The instances that are in a subset. */
  subsets?: [instance: string, subset: string][];
  /** The called services to which it gets no connection on another node. */
  unreached?: { target: string; node: string }[];
  /** The instances on other nodes that it has called in plaintext. */
  plainCalls?: { target: string; node: string; ip: string }[];
}

/** A program that the agent runs for itself, such as a sidecar. */
export interface ProcessView {
  state: 'running' | 'exited' | 'absent';
  /** Only while it runs. */
  pid?: number;
  /** The agent would now start it with another program or other settings. */
  isOutdated?: boolean;
  /** It can't start its replacement, which needs another user. */
  hasOtherUser?: boolean;
  /** It is shutting down and needs a replacement. */
  isLeaving?: boolean;
  /** Earliest time of the next start, monotonic ms. */
  retryAtMs?: number;
  /** How often in a row it exited shortly after its start. */
  failures?: number;
}

/** The sidecars of this node, and their configuration. */
export interface MeshSnapshot {
  enabled: boolean;
  isolation: 'node' | 'service';
  /** Configuration on disk, by service. */
  files: ReadonlyMap<string, SidecarFile>;
  /** Certificate in use, by service; missing if there is no valid one. */
  certificates: ReadonlyMap<string, CertificateView>;
  /** Directories of previous certificates, by service. */
  previousCertificates: ReadonlyMap<string, readonly string[]>;
  /** Jobs whose certificate is kept for their next run. */
  keptCertificates: ReadonlySet<string>;
  /** Services that an operator has excluded from certificates on this node, with the reason. */
  barred: ReadonlyMap<string, string>;
  bundleFile: string;
  /** By process name; see `meshProcessOf`. */
  processes: Observed<ReadonlyMap<string, ProcessView>>;
  /** By service. `asked` has the services whose sidecar answers. */
  served: ReadonlyMap<string, ServedView>;
  asked: ReadonlySet<string>;
  /** Since when a running sidecar is not up to date, or when it was last asked to reload, monotonic ms. */
  pendingSinceMs?: number;
  /** The `[cluster]` table of each configuration, except for the ids. */
  store: SidecarStore;
}

/** This node's Caddy, and its settings. */
export interface CaddySnapshot {
  mode: 'managed' | 'external' | 'off';
  /** Caddy's default addresses, if the ingress record has none. */
  listen: readonly string[];
  /** Where a managed Caddy stores its certificates, and reads the roots of the ACME server. */
  files?: { certificates: string; acmeRoots: string };
  /** The values that routes use, by `secretKey`; without those that have not arrived. */
  secrets?: ReadonlyMap<string, string>;
  /** The roots of the cluster, if the table has the dashboard. */
  rootsPem?: string | undefined;
  /** The last known ingress record; undefined if this node has none. */
  table: IngressTable | undefined;
  /** The ingress record exists, but was never readable. */
  tableUnknown: boolean;
  /** The whole running configuration. The value is undefined if Caddy has none. */
  running: Observed<unknown>;
  /** Valid while `running` is known. */
  features?: readonly ProbedFeature[];
  process: Observed<ProcessView>;
  /** Since when Caddy's routes differ from the desired ones, monotonic ms. */
  behindSinceMs?: number;
  /** Since when the admin API of a required Caddy does not respond, monotonic ms. */
  pendingSinceMs?: number;
}

/** The pause of a key whose last action failed. */
export interface KeyWait {
  remainingMs: number;
  code: string;
  message: string;
  facts?: ErrorFacts;
  failures: number;
}

/** A port of the machine that an instance or a sidecar is about to take. */
export interface NewPort extends Port {
  /** Key of the actions that take it. */
  key: string;
}

/** An instance of a service that an app waits for after a boot. */
export interface DependencyView {
  record: ServiceInstance;
  /** False if nothing listens at its port: after a power cut, its record stays ready until its node is lost. */
  isReachable: boolean;
}

/** The secrets that an instance has in memory. */
export interface WrittenSecrets {
  revision: string;
  /** In the order of its resolved `run.secrets`. Empty for a secret that is being written. */
  versions: string[];
  /** The signals that this run of its unit has not got yet. */
  due?: { run: string; signals: string[] };
}

export interface SecretsSnapshot {
  /** The agent's directory in memory. */
  root: string;
  /** The versions whose values the agent has. */
  cached: readonly SecretVersionId[];
  /** By `service/instance`. */
  written: ReadonlyMap<string, WrittenSecrets>;
}

/** Everything that `planNode` reads. */
export interface NodeSnapshot {
  nowMs: number;
  monotonicMs: number;
  clusterId: string;
  nodeId: string;
  environment: string;
  /** Address of this node's apps and local ports. */
  appAddr: string;
  trustLevel: TrustLevel;
  /** Why the store is not trusted, as text. */
  distrustReason: string | undefined;
  /**
   * `forMs`: time since the last trusted store; `triedForMs`: the part of it in this run of the agent. Both are 0 while
   * the store is trusted.
   */
  storeOutage: { forMs: number; triedForMs: number };
  /** Set until the agent has trusted the store in this boot. */
  isFromLastBoot?: boolean;
  isShuttingDown?: boolean;
  /** As in `DesiredState`. */
  resting?: Readonly<Record<string, string | null>>;
  /** Of `awaitedServices`, once they are read. */
  dependencies?: ReadonlyMap<string, readonly DependencyView[]>;
  /** What the agent's configuration allows. */
  policy: NodePolicy;
  /**
   * Ports of the cluster's programs on this machine, with their names. No app gets them, also while these programs are
   * stopped.
   */
  ownPorts?: Pick<ReadonlyMap<number, string>, 'get' | 'has'>;
  /** Those of `newPortsOf` at which another program listens. Checked only if the agent uses the firewall. */
  portsInUse?: readonly NewPort[];
  /** The copies of volumes on which no app starts. */
  marks?: MarkViews;
  /** The owners of the bridges on which the node has an image to build. */
  buildsServices?: readonly string[];
  /** The setting `builds.clone_destinations`, each as `address:port`. */
  cloneDestinations?: readonly string[] | undefined;
  /** Of the services with assignments, or with a route that needs one. */
  grants: readonly Grant[];
  assignments: readonly Assignment[];
  /** Instances (`service/instance`) with an unreadable record: they stay as they are. */
  broken: ReadonlySet<string>;
  /** Last known assignments of instances whose record is gone, but of which something is left. */
  leaving: readonly Assignment[];
  /** Instances (`service/instance`) whose driver has always been off: they can't have a unit. */
  untouched: ReadonlySet<string>;
  /** The units of each driver; undefined if it is disabled. */
  engines: Readonly<Partial<Record<DriverName, Observed<readonly Unit[]> | undefined>>>;
  /**
   * For engines that do not respond: the ids of the units that have a process on this machine, if the kernel shows
   * that.
   */
  alive?: Readonly<Partial<Record<DriverName, ReadonlySet<string>>>>;
  networks: Observed<readonly UnitNetwork[]>;
  /** DNS server and virtual addresses of services; absent while names do not work on this node. */
  names?: { dns: string; range: string };
  /** Absent if the agent must leave the firewall alone. */
  firewall?: FirewallSnapshot;
  /**
   * User of each service's processes, for records that name none; a service without one can't start processes. Absent:
   * they run as the agent's user.
   */
  processUsers?: ReadonlyMap<string, string>;
  /** Images that this agent has pulled or found, each as `imageKey`. */
  images: ReadonlySet<string>;
  /** An image that this node may remove now. */
  unusedImage?: UnusedImage;
  lowDisks?: readonly LowDisk[];
  unusableDisks?: readonly UnusableDisk[];
  /** The paths with files that only earlier instances of this node have mounted for writing. */
  previousBindMounts?: readonly string[];
  /** The ids of this node's newest backups that their directory target no longer has. */
  lostBackups?: readonly string[];
  lostPools?: readonly LostPool[];
  unionDatabases?: readonly UnionDatabase[];
  /** Undefined until they were checked. */
  unwritablePaths?: readonly UnwritablePath[] | undefined;
  secondWriters?: readonly SecondWriter[] | undefined;
  memory: ReadonlyMap<string, InstanceMemory>;
  /** Tasks of jobs (`service/instance`) whose unit was seen. */
  begun: ReadonlySet<string>;
  /** As in `DesiredState`. */
  interrupted?: readonly string[];
  /** The saved exit codes of apps that stay ended, by `service/instance`. */
  ended?: Readonly<Record<string, number>>;
  /** Tasks whose last output is in the store, or could not be saved there for too long. */
  outputs: ReadonlySet<string>;
  /** `pre_stop` calls, by instance. */
  hooks: ReadonlyMap<string, HookCall>;
  /** By instance. */
  postStarts?: ReadonlyMap<string, PostStartResult>;
  /** By instance. */
  verifications?: ReadonlyMap<string, VerifyState>;
  /** By instance: the progress of a long pull of its image. */
  downloads?: ReadonlyMap<string, { bytes: number; total_bytes: number }>;
  /** The node's own certificate; absent if no controller is configured. */
  identity?: IdentityView;
  trust?: TrustView;
  secrets: SecretsSnapshot;
  mesh: MeshSnapshot;
  caddy: CaddySnapshot;
  /** Absent if the node has neither a floating address nor a keepalived. */
  keepalived?: KeepalivedView & { process: Observed<ProcessView> };
  /** Keys of actions that ran during the observation. */
  busy: ReadonlySet<string>;
  /** Actions in backoff, by `waitName`. */
  waits: ReadonlyMap<string, KeyWait>;
}

interface Act<Kind extends string> extends Action<Kind> {
  service: string;
}

interface InstanceAct<Kind extends string> extends Act<Kind> {
  instance: string;
  driver: DriverName;
}

export interface SecretsWrite {
  scope: string;
  /** All secrets of the instance. */
  uses: (SecretUse & { version: string })[];
  /** The files that change. */
  files: SecretFile[];
  /** No unit uses what its directory has. */
  isNew: boolean;
  isContainer: boolean;
  /** Of a process; absent: that of the agent. */
  user?: string;
  during: WrittenSecrets;
  after: WrittenSecrets;
}

export type NodeAction =
  | (Act<'ensure_network'> & { hasIpv6: boolean })
  | (Act<'remove_network'> & { network: string })
  | (InstanceAct<'ensure_image'> & { image: string; stack?: string })
  | (InstanceAct<'fetch_secrets'> & { secrets: SecretVersionId[] })
  | (InstanceAct<'write_secrets'> & SecretsWrite)
  | (InstanceAct<'signal_unit'> & { unit: string; signals: string[] })
  /** `name`: `service/instance`. */
  | (Action<'remove_secrets'> & { name: string })
  | (InstanceAct<'create_unit'> & { spec: UnitSpec; copies?: CopyIds })
  /** `unit`: the stopped one of which `spec` is a copy. Without `exposure`, only if another container has its volumes. */
  | (InstanceAct<'try_unit'> & { unit: Unit; spec: UnitSpec; exposure: Exposure | undefined; copies?: CopyIds })
  /** Without `unit`: the unit of the preceding `create_unit`. */
  | (InstanceAct<'start_unit'> & { unit?: string; restart: boolean; copies?: CopyIds })
  /** Only starts the call. `hooks` of later snapshots has the result. */
  | (InstanceAct<'pre_stop'> & { unit: string; target: HookTarget })
  | (InstanceAct<'stop_unit'> & { unit: string; signal: string | undefined; timeoutS: number })
  | (InstanceAct<'remove_unit'> & { unit: string; stack?: string })
  /** `image`: its id. `names`: everything that finds it. */
  | (Action<'remove_image'> & { image: string; names: string[]; sizeBytes: number })
  /** `range`: the virtual addresses, if they belong to this machine. */
  | (Action<'write_packet_filter'> & { rules: FirewallRules; range?: string })
  | (Action<'remove_packet_filter'> & { range: string })
  | Action<'allow_local_calls'>
  | Action<'restore_docker_chains'>
  | (Action<'write_hosts'> & { content: string })
  | (Action<'write_resolv_conf'> & { content: string })
  | Action<'renew_identity'>
  /** Fingerprints of all roots to trust. */
  | (Action<'trust_roots'> & { roots: string[] })
  /** `first`: the service has no certificate yet. */
  | (Act<'issue_certificate'> & { first: boolean })
  | (Act<'write_mesh_config'> & { config: SidecarConfig })
  /** `keeps`: the certificate stays for the next run of the job. */
  | (Act<'remove_mesh_config'> & { keeps: boolean })
  | Act<'reload_sidecar'>
  | (Act<'prune_certificates'> & { directories: string[] })
  /** `replaces`: the running sidecar hands over its ports. `restart`: the previous one has exited. */
  | (Action<'start_sidecar'> & { process: string; service?: string; replaces: boolean; restart: boolean })
  | (Action<'stop_sidecar'> & { process: string; isForShutdown?: true })
  /** `id`: under which the agent caches it. With `rootsPem`, it is a certificate. */
  | (Action<'fetch_route_secret'> & { id: SecretId; secret: SecretVersionId; rootsPem?: string })
  /** `validUntilMs`: an earlier expiry would be due for renewal at once. */
  | (Action<'issue_route_certificate'> & { id: SecretId; host: string; ca: string | undefined; validUntilMs: number })
  | (Action<'start_caddy'> & { restart: boolean })
  | (Action<'stop_caddy'> & { isForShutdown?: true })
  | (Action<'put_routes'> & CaddyWrite & { revision: number })
  | Action<'remove_routes'>
  /** `checksAddress`: it starts only if no device has the address. */
  | (Action<'start_keepalived'> & { config: KeepalivedConfig; checksAddress: boolean })
  | (Action<'reload_keepalived'> & { config: KeepalivedConfig })
  | (Action<'stop_keepalived'> & { isForShutdown?: true });

export type NodeActionKind = NodeAction['kind'];

const removalKinds: ReadonlySet<NodeActionKind> = new Set([
  'remove_network',
  'remove_packet_filter',
  'pre_stop',
  'stop_unit',
  'remove_unit',
  'remove_secrets',
  'remove_mesh_config',
  'stop_sidecar',
  'stop_caddy',
  'remove_routes',
  'stop_keepalived',
]);

/** Returns the key of an action's backoff. Removals have their own, so that a failed start does not delay them. */
export function waitName(action: NodeAction): string {
  const { kind, key } = action;
  // If a replacement failed and the running sidecar then exits, the next start must not wait.
  if (kind === 'start_sidecar' && action.replaces) return `${key}/replace`;
  // That an address is in use says nothing about the next one.
  if (kind === 'start_keepalived') return `${key}/${action.config.address}`;
  return removalKinds.has(kind) ? `${key}/end` : key;
}

export type NodePlan = Plan<NodeAction>;

/** The server `photoncloud` in Caddy's own format. */
export interface CaddyServer {
  listen: string[];
  automatic_https: { disable: true } | { disable_redirects: true; ignore_loaded_certificates: true; skip: string[] };
  protocols?: string[];
  tls_connection_policies?: object[];
  trusted_proxies?: object;
  trusted_proxies_strict?: 1;
  listener_wrappers?: object[];
  routes: object[];
}

/** Replaces the value at one path of Caddy's configuration. */
export interface CaddyWrite {
  path: string;
  value: object;
  /** Must be in their file before the write. */
  acmeRoots?: string;
}

/**
 * Returns the rules that this run of the agent has written last; undefined if they are unknown. Another program may
 * have changed them since.
 */
export function writtenRulesOf({ firewall }: { firewall?: FirewallSnapshot | undefined }): FirewallRules | undefined {
  return firewall?.view.known ? firewall.view.value.written?.rules : undefined;
}

/** Returns the name of an instance on its node. Instance ids are unique only within a service. */
export function instanceName(instance: { service: string; instance_id: string }): string {
  return `${instance.service}/${instance.instance_id}`;
}

/** Returns the key of all actions on an instance. Actions of one key run one after another. */
export function instanceKey(name: string): string {
  return `instance/${name}`;
}

/** Returns the key of all actions on a service's sidecar files. */
export function meshKey(service: string): string {
  return `mesh/${service}`;
}

/**
 * A single exit of a sidecar or Caddy is only a restart. After this many in a row, the node reports that it is down.
 */
export const downAfterExits = 3;

/** Returns the name of the sidecar process that serves a service. */
export function meshProcessOf(isolation: 'node' | 'service', service: string): string {
  return isolation === 'node' ? 'mesh-agent' : `mesh-agent-${service}`;
}

/** The space of one file system. */
export interface DiskSpace {
  /** A directory on the file system. */
  path: string;
  used_bytes: number;
  free_bytes: number;
}

export interface SecretFile {
  /** Its index in the resolved `run.secrets`. */
  at: number;
  /** Relative to the directory of the instance. */
  path: string;
  target: string;
  /** A container mounts the file itself, and would not see another file in its place. */
  isMounted: boolean;
}

/** Identities by name or path. */
export type CopyIds = Record<string, string>;

/** The marks of a node by `markName`. `source` is absent if the file of the mark is damaged. */
export type MarkViews = ReadonlyMap<string, { state: MarkState; source?: string; is_diverged?: true }>;
