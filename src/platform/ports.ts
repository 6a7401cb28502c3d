// The ports: interfaces for everything outside the program. Each has a real and a simulated implementation, and both
// pass the same conformance suite.
import type { IdRemap } from '#plan/volumes/id-remap.ts';
import type { CallView, RecordText } from '#model/network/sidecar-view.ts';
import type { DriverName, Node } from '#model/core/generated.ts';
import type { ProbedFeature } from '#model/ingress/caddy-features.ts';
import type { StoredImage } from '#plan/core/node/images-view.ts';
import type { HookTarget, ServedView } from '#plan/core/node/snapshot.ts';
import type { AddressPair, LocalConnection } from '#plan/network/firewall/local-connections.ts';
import type { Cgroup, FirewallRules } from '#plan/core/node/firewall-rules.ts';
import type { FirewallView, SidecarFailure } from '#plan/core/node/network-view.ts';
import type { ProbeTarget } from '#plan/apps/health/probing.ts';
import type { RegistryPassword } from '#plan/secrets/registry-logins.ts';
import type { CallCount } from '#plan/explain/usage/error-rates.ts';
import type { CountedRequests } from '#plan/explain/usage/requests.ts';
import type { Refusal } from '#plan/network/policies/refusal-counts.ts';
import type { BesideResult, CheckFailure, SecondWriter, Unit, UnitNetwork, UnitSpec } from '#plan/core/unit.ts';

// ---------------------------------------------------------------- time and randomness

/** A pending call of `Clock.after`. Cancelling it late or twice has no effect. */
export interface Timer {
  cancel(): void;
}

/** The only source of time and timers, so that tests can simulate them. Delays are in ms. */
export interface Clock {
  /** Wall clock, milliseconds since 1970 UTC. For display and records; never compared across machines. */
  now(): number;
  /** Like `now`, but it follows a jump forward only after a day. For deleting things by their age. */
  trustedNow(): number;
  /** Milliseconds since an arbitrary start, which never jump. For durations. */
  monotonic(): number;
  after(delayMs: number, run: () => void): Timer;
  /**
   * Like `after`, but data that arrived in time is read first, even after a pause of the process. Returns a function
   * that cancels it. The timer keeps no process alive: an open connection does.
   */
  deadline(delayMs: number, onLate: () => void): () => void;
  /** Resolves after delayMs; rejects with PhotonError `aborted` when the signal fires. */
  sleep(delayMs: number, signal?: AbortSignal): Promise<void>;
}

/** The only source of randomness for decisions, so that a seed reproduces a simulation. */
export interface Random {
  /** A number in [0, 1). */
  next(): number;
  /** Lower-case hex of `bytes` random bytes. */
  hex(bytes: number): string;
}

// ---------------------------------------------------------------- store

/**
 * One version of a key. Revisions are those of the whole store; `version` counts the writes of this key since its
 * creation, from 1.
 */
export interface KeyValue {
  key: string;
  /** UTF-8; invalid bytes arrive as U+FFFD. */
  value: string;
  createRevision: number;
  modRevision: number;
  version: number;
  /** Lease id in decimal; '0' means no lease. */
  lease: string;
}

/** A condition of a transaction. modRevision or createRevision 0: the key is absent. */
export type Guard =
  { key: string; modRevision: number } | { key: string; createRevision: number } | { key: string; value: string };

/** A deletion with `end` deletes all keys from `key` up to that key, which stays. */
export type Operation =
  { type: 'put'; key: string; value: string; lease?: string } | { type: 'delete'; key: string; end?: string };

/** `succeeded` is false if a guard did not hold; then nothing was written. */
export interface TransactionResult {
  succeeded: boolean;
  /** Revision of the store after the transaction. */
  revision: number;
  /** If the transaction failed: the current value of each guarded key. */
  current: Map<string, KeyValue | undefined>;
}

/** One change of one key. */
export interface WatchEvent {
  type: 'put' | 'delete';
  key: string;
  /** For a delete: value '' and the modRevision of the delete. */
  kv: KeyValue;
}

/** The callbacks of one watch. Nothing follows `onEnd`. */
export interface WatchHandlers {
  /**
   * All events up to `revision`, and never only some events of a revision. An empty list is a progress notification.
   */
  onEvents(events: WatchEvent[], revision: number): void;
  /**
   * The watch ended. compacted: list again; lost: watch again from the last revision seen; denied: final until
   * permissions change.
   */
  onEnd(end: { reason: 'compacted' | 'lost' | 'denied'; message: string; compactRevision?: number }): void;
}

/**
 * An etcd-compatible store with full key names. A prefix ends with a slash, is empty (all keys), or is one whole key.
 * Calls have their own deadline, fail with PhotonError store_*, and are retried within it, except a transaction: if its
 * response is lost, the caller must read again.
 */
export interface Store {
  get(key: string): Promise<{ kv: KeyValue | undefined; revision: number }>;
  /** All keys below the prefix at one revision, which is returned. */
  list(
    prefix: string,
    options?: { keysOnly?: boolean; revision?: number },
  ): Promise<{ kvs: KeyValue[]; revision: number }>;
  /** At most 128 guards and 128 operations, each key once; more fail with `too_large`. */
  transact(guards: readonly Guard[], operations: readonly Operation[]): Promise<TransactionResult>;
  /** Events from `fromRevision` on, inclusive. */
  watch(prefix: string, fromRevision: number, handlers: WatchHandlers): { cancel(): void };
  leaseGrant(ttlS: number): Promise<string>;
  /** Remaining seconds, or 0 if the lease does not exist. */
  leaseKeepAlive(lease: string): Promise<number>;
  /** Remaining seconds and attached keys, or undefined if the lease does not exist. */
  leaseTimeToLive(lease: string): Promise<{ ttlS: number; keys: string[] } | undefined>;
  leaseRevoke(lease: string): Promise<void>;
  compact(revision: number): Promise<void>;
  close(): Promise<void>;
}

// ---------------------------------------------------------------- units on a node

export type { Unit, UnitLabels, UnitNetwork, UnitSpec, UnitState } from '#plan/core/unit.ts';

/**
 * Runs the units of one driver. Calls are idempotent and fail with engine_*, image_missing, port_taken, disk_full,
 * process_failed, or `unit_broken` if a part of the unit is lost, so that only a replacement can start. The driver's
 * row in `src/model/core/drivers.ts` says which optional parts it has.
 */
export interface Engine {
  readonly driver: DriverName;
  /** For messages, such as `the Docker engine`. */
  readonly title: string;
  /** Fails if the engine is unreachable. `missingLimits`: resource limits that its units run without. */
  info(): Promise<{ version: string; liveRestore: boolean; missingLimits: string[]; hasUsernsRemap?: boolean }>;
  /** Units with the labels of this cluster and node, in any state. A failure means unknown, never empty. */
  list(): Promise<Unit[]>;
  /** Whether it wrote its firewall rules with nftables instead of iptables, as of the last `list`. */
  hasNftablesBackend?(): boolean;
  /** The containers that it has killed after a takeover, or could not kill. `list` does not ask the engine. */
  readonly secondWriters?: { list(): Promise<readonly SecondWriter[]> };
  /**
   * Ids of the units that have a process on this machine, read without the engine; undefined if the kernel hides
   * processes.
   */
  alive?(): Promise<ReadonlySet<string> | undefined>;
  /** Checks whether its containers run on the agent's own machine. Only with `isContainer`. */
  isOnThisMachine?(): Promise<boolean>;
  /** Returns the ids that its containers have on this machine; undefined if those are their own. */
  readIdRemap?(): Promise<IdRemap | undefined>;
  /** Returns the id of the new unit, or of the instance's existing one. */
  create(spec: UnitSpec): Promise<string>;
  /** Starts the unit. `usedCopies`: the volumes and paths on which an app of the cluster has already run. */
  start(id: string, usedCopies?: readonly string[]): Promise<void>;
  /** Sends a signal to the main process of the app, if it runs. */
  signal(id: string, signal: string): Promise<void>;
  /** Sends the signal, waits up to timeoutS, then kills. Without a signal: that of the image, or else SIGTERM. */
  stop(id: string, signal: string | undefined, timeoutS: number): Promise<void>;
  remove(id: string): Promise<void>;
  /** The last output of the unit, stdout and stderr in the order of writing. */
  output(id: string): Promise<Output>;
  /** Reports possible changes, and reconnects by itself. Without `instance`, any unit may have changed. */
  subscribe(onChange: (instance?: string) => void): { cancel(): void };
  /**
   * Runs the health command of an instance once. Absent for modules, and with `schedulesChecks`: the unit then has
   * `health`.
   */
  check?(instance: string, command: readonly string[], timeoutMs: number): Promise<CheckFailure | undefined>;
  /**
   * Runs a container with `UnitSpec.order` to its end, or until the signal, and removes it. Only with `isContainer`.
   */
  runBeside?(spec: UnitSpec, signal: AbortSignal): Promise<BesideResult>;
  /**
   * Runs the trial of the stopped unit `id` until `observe` has ended, and removes it. `spec` has `isTrial`. Throws if a
   * mount can have no private layer. Only with `isContainer`.
   */
  runTrial?(id: string, spec: UnitSpec, observe: (trial: RunningTrial) => Promise<void>): Promise<void>;
  /** Checks whether a running container, even of another program, has a volume that this stopped one can write to. */
  sharesVolumes?(id: string): Promise<boolean>;
  /** Only with `isContainer`. */
  readonly freezer?: Freezer;
  /** Only with `hasImage`. */
  readonly images?: ImageStore;
  /** Only with `hasOwnNetwork`. */
  readonly networks?: NetworkStore;
  /** Only if the driver supports the field `volumes`. */
  readonly volumes?: VolumeStore;
}

/** Pauses units without their noticing. The kernel queues their connections meanwhile. */
export interface Freezer {
  /** Returns the units of these instances that run now. Throws `unsupported` if one can't be frozen, and engine_*. */
  groupOf(instances: readonly string[]): Promise<UnitGroup>;
  /** Checks whether this agent has kept `SERVICE/INSTANCE` frozen at or after this time, in ms since 1970. */
  wasFrozenSince(name: string, sinceMs: number): boolean;
}

export interface UnitGroup {
  size: number;
  /** Does what `thaw` does, without the agent. */
  thawCommand: string[];
  /** Resolves once no process runs. After a failure, the caller must thaw. */
  freeze(): Promise<void>;
  thaw(): void;
  countFrozen(): number;
  /** Checks whether a unit of the instances has started or exited since. */
  hasChanged(): Promise<boolean>;
  /** Checks whether a unit may write through a mapping, which changes no file's time, on one of these devices. */
  mapsFilesOn(devices: readonly number[]): Promise<boolean>;
}

export interface RunningTrial {
  pid: number;
  exited: AbortSignal;
  /** Returns the end of its output so far. */
  output(): string;
}

/** An engine with images, networks and volumes. */
export type ContainerEngine = Engine & Required<Pick<Engine, 'images' | 'networks' | 'volumes'>>;

/** Whether the caller may use the local image with this id; undefined if the agent has not pulled it. */
export type MayUseImage = (id: string) => boolean | undefined;

/** What a pull has downloaded. The total grows, because an engine reports the size of a layer only when it begins it. */
export interface PullProgress {
  bytes: number;
  total_bytes: number;
}

/** The images of an engine, which other programs may use too. */
export interface ImageStore {
  /**
   * Pulls the image if it is missing, and calls `askLogin` only then. Resolves to its repository digest, or to its id
   * if it has none. `pulled`: its id, if it was missing. An image that `mayUse` refuses counts as missing, so the
   * registry decides.
   */
  ensure(
    image: string,
    signal: AbortSignal,
    askLogin?: AskLogin,
    mayUse?: MayUseImage,
    onProgress?: (progress: PullProgress) => void,
  ): Promise<{ digest: string; pulled?: string }>;
  /** All images. A failure means unknown, never empty. */
  list(): Promise<StoredImage[]>;
  /** Removes these names of an image, and thereby the image if it has no others. Fails if it is in use. */
  remove(names: readonly string[]): Promise<void>;
}

/** The bridge networks of this node's services. */
export interface NetworkStore {
  /**
   * The service's network, with a subnet from `range`, else from the pool. `hasIpv6`: its second one, which also has an
   * IPv6 subnet.
   */
  ensure(service: string, hasIpv6?: boolean, range?: string): Promise<UnitNetwork>;
  /** A failure means unknown, never empty. */
  list(): Promise<UnitNetwork[]>;
  /** Leaves the networks of other nodes alone. */
  remove(name: string): Promise<void>;
}

/** The named volumes of an engine, which other programs may use too. */
export interface VolumeStore {
  /** Those that this node's agent has created, and those with these names. */
  list(names: ReadonlySet<string>): Promise<EngineVolume[]>;
  /** The selected volumes, except those of images that are known to have only the image's files. */
  withData(isSelected: (name: string) => boolean): Promise<string[]>;
  /**
   * Deletes a volume with its data; returns false if there is none. Throws `policy_refused` if this node's agent has
   * not created it, and `conflict` if a unit uses it.
   */
  remove(name: string): Promise<boolean>;
  /**
   * Returns the identity of a volume's copy; undefined if there is none. With `identifies`, a new copy gets one. Throws
   * `mount_missing`.
   */
  identityOf?(name: string, identifies: boolean): Promise<string | undefined>;
  /** The disks for volumes. Absent if the engine has none. Never rejects. */
  pools?(): Promise<NonNullable<Node['pools']>>;
}

/** The volumes of an engine whose files the agent can reach. */
export interface VolumeDirectories extends VolumeStore {
  /** Creates an empty volume, unless it exists. */
  create(name: string, pool?: string): Promise<void>;
  /** Gives the engine a volume again whose files are still in a pool. */
  adopt(name: string): Promise<void>;
  /** Undefined if the volume is missing, or is no directory of this machine. Throws `mount_missing`. */
  directoryOf(name: string): Promise<string | undefined>;
}

/** A named volume of an engine. */
export interface EngineVolume {
  name: string;
  /** Whether this node's agent has created it. */
  isOwn: boolean;
  /** Its directory; absent if the engine is on another machine. */
  path?: string;
  /** Absent on the engine's own disk. */
  pool?: string;
}

/** The last lines of an output, at most 64 KiB, with invalid UTF-8 replaced. `cut`: earlier lines are missing. */
export interface Output {
  text: string;
  cut: boolean;
}

/** A detached process of ours: a sidecar, a managed Caddy, or an app of the process driver. */
export interface ProcessSpec extends Launch {
  /** Unique on the node; names the state file and the log file. */
  name: string;
  /** The file in memory with the variables of its secrets, for commands beside it. */
  secretVariables?: string;
  uid?: number;
  gid?: number;
  /** Not trusted: it can gain no privileges. Any other process may listen on ports below 1024 as its user. */
  isApp?: boolean;
  /** As a unit of systemd, the app gets no namespaces, and fewer system calls. */
  isSandboxed?: boolean;
  labels?: Record<string, string>;
  cpuMillicores?: number;
  memoryBytes?: number;
  /** Keeps the exit code for an agent that starts later. */
  keepExit?: boolean;
  /** It never waits for its log file, and loses lines while the disk hangs. Not for apps. */
  hasLogRelay?: boolean;
}

/** How a process other than the agent starts this one. */
export interface Launch {
  command: string;
  args: string[];
  env: Record<string, string>;
  cwd?: string;
}

/** A process that the starter knows, running or exited, with the spec from which it was started. */
export interface ObservedProcess {
  name: string;
  pid: number;
  /** The kernel's start time. Together with the pid it identifies a process uniquely. */
  startTime: string;
  state: 'running' | 'exited';
  /** The process runs, and asks to be replaced. */
  isLeaving?: boolean;
  /** It ended with the machine. */
  isOfLastBoot?: boolean;
  startedAt: number;
  /** Ms since 1970; absent if unknown. */
  endedAt?: number;
  /** Known only to the agent that started the process, unless `keepExit` is set. */
  exitCode?: number;
  oomKills?: number;
  spec: ProcessSpec;
}

/** Runs named processes that outlive the agent, and finds them again after its restart. */
export interface ProcessStarter {
  list(): Promise<ObservedProcess[]>;
  /**
   * `secretEnv` is added to the environment and never stored. A running process of that name stays as it is; an exited
   * one starts again and appends to its log.
   */
  start(spec: ProcessSpec, secretEnv?: Record<string, string>): Promise<ObservedProcess>;
  /**
   * Replaces the running process: that one starts its successor itself, and `handOver` resolves when the successor
   * serves. If it fails, the running one stays. Until the old process ends, stop and remove affect both.
   */
  replace(spec: ProcessSpec, handOver: (launch: Launch) => Promise<void>): Promise<ObservedProcess>;
  /** Sends a signal to the program, and not to its children. */
  signal(name: string, signal: string): Promise<void>;
  /**
   * Runs a command with the user, environment and limits of a running process, and resolves with the reason if it
   * fails.
   */
  check(
    spec: ProcessSpec,
    command: readonly string[],
    timeoutMs: number,
    secretEnv?: Record<string, string>,
  ): Promise<CheckFailure | undefined>;
  /** Sends the signal, waits, then sends SIGKILL and waits. */
  stop(name: string, signal: string, timeoutS: number): Promise<void>;
  /** The end of its log. */
  output(name: string): Promise<Output>;
  /** Deletes the state and the log of an exited process. */
  remove(name: string): Promise<void>;
  subscribe(onChange: (name: string) => void): { cancel(): void };
}

// ---------------------------------------------------------------- around a unit

export type { ProbeTarget } from '#plan/apps/health/probing.ts';

/** `timeoutMs`: there was no response within this time. `status`: of an HTTP response. */
export type ProbeResult = { ok: true } | { ok: false; reason: string; status?: number; timeoutMs?: number };

/**
 * Asks apps over the network; each call ends within its target's timeout. After `ended`, no request gets a connection
 * any more.
 */
export interface Prober {
  /** Never rejects: a failure is a result with its reason. */
  probe(target: ProbeTarget, ended?: AbortSignal): Promise<ProbeResult>;
  /** Sends a POST request to an app. Never rejects; a status of 400 or above is a failure. */
  call(target: HookTarget, ended?: AbortSignal): Promise<{ ok: true; status: number } | { ok: false; reason: string }>;
  /**
   * Returns a function that lists the TCP listeners in the container with this process and address; none if they can't
   * be read. It costs little while they stay the same.
   */
  followListeners(pid: number, address: string): () => { address: string; port: number }[];
}

/** The admin API of one Caddy. `config` returns its whole running configuration, or undefined if it has none. */
export interface CaddyAdmin {
  config(): Promise<unknown>;
  /** What the Caddy that answered the last `config` can do. */
  features(): Promise<ProbedFeature[]>;
  /**
   * Replaces the value at a config path (`apps/http/servers/photoncloud`) and creates its parents. Atomic; each write
   * reloads Caddy once.
   */
  put(path: string, value: unknown): Promise<void>;
  remove(path: string): Promise<void>;
}

/**
 * The agent's own table in the machine's firewall, the route of virtual addresses, and their names. `range`: their
 * CIDR.
 */
export interface Firewall {
  /** Fails if this agent may not read it, or if the machine has no firewall. */
  view(range: string): Promise<FirewallView>;
  /** Replaces the table in one transaction. With `range`, these addresses belong to this machine. */
  write(rules: FirewallRules, range: string | undefined): Promise<void>;
  /** Removes the table, and the route unless another agent on this machine needs it. */
  remove(range: string): Promise<void>;
  /**
   * Reports within a second that the agent's table was removed or replaced; it may leave out a `write`. If the machine
   * can't report that, only `view` shows it.
   */
  subscribe(onRemoval: () => void): { cancel(): void };
  /** Creates the empty chains that Docker needs for new networks and ports. */
  restoreDockerChains(): Promise<void>;
  /** Lets Docker's rules pass the calls that the table forwards between bridges. */
  allowLocalCalls(): Promise<void>;
  /**
   * Sends a test packet from the network of a process to a container, and returns whether its answer has passed the
   * firewall. Undefined if the table was written meanwhile.
   */
  probeLocalCall(pid: number, address: string): Promise<boolean | undefined>;
  /**
   * Tests whether the network of a process reaches its sidecar, and returns the failure. Rejects if the test cannot
   * run.
   */
  probeSidecar(pid: number, dnsAddress: string): Promise<SidecarFailure | undefined>;
  /** These calls while they are open, also those of other agents on the machine. */
  localConnections(): Promise<LocalConnection[]>;
  /** The calls of the last minutes, since the table was written, that it has passed and refused. */
  notedCalls(): Promise<Record<'passed' | 'refused', AddressPair[]>>;
  /** Resets the TCP connections with these peers, each `ADDRESS:PORT`, in the network of a process. */
  resetConnections(pid: number, peers: readonly string[]): Promise<void>;
  /**
   * Creates these cgroups, and returns all of this agent by name. Fails if rules can't name a cgroup on this machine.
   */
  ensureCgroups(names: readonly string[]): Promise<ReadonlyMap<string, Cgroup>>;
  /** Whether no process listens on this TCP port. Without `address`: on any address. */
  isFree(port: number, address?: string): Promise<boolean>;
  /**
   * A lock among the agents of this machine, held until `cancel` or the end of this process. Undefined if it can't be
   * taken.
   */
  lockPort(port: number): Promise<{ cancel(): void } | undefined>;
  /** The machine's hosts file; empty if it has none. */
  readHosts(): Promise<string>;
  writeHosts(text: string): Promise<void>;
  /** The machine's resolv.conf, or one that containers mount; undefined if it is missing or unreadable. */
  readResolvConf(path: string): Promise<string | undefined>;
  /** Keeps the file itself, so that running containers see the change. */
  writeResolvConf(path: string, text: string): Promise<void>;
}

/** Small files of a program: state, sidecar configuration, keys. Paths are absolute. */
export interface Files {
  read(path: string): Promise<string | undefined>;
  /**
   * Atomic: a temporary file, fsync, rename. `group` owns the file, and may enter the directories that this creates.
   */
  write(path: string, content: string, mode: number, group?: number): Promise<void>;
  /** Removes a file, or a directory with its content. */
  remove(path: string): Promise<void>;
  /** Renames a file or directory within its parent directory. */
  rename(from: string, to: string): Promise<void>;
  /** Names in a directory; empty if it does not exist. */
  list(path: string): Promise<string[]>;
}

/** How a file in memory is written. Without `uid` and `gid` it belongs to this process. */
export interface MemoryFile {
  mode: number;
  uid?: number | undefined;
  gid?: number | undefined;
  /** A free path from which it replaces the file in one step. Without it, the file is overwritten in place. */
  temporary?: string;
}

/** A directory in memory, which outlives the agent but no boot. Paths are absolute, and below `root`. */
export interface MemoryFiles extends Pick<Files, 'read' | 'remove'> {
  readonly root: string;
  /** The names in `root`. */
  list(): Promise<string[]>;
  /** Keeps an existing one. Its parent must exist, or be `root`. */
  makeDirectory(path: string, mode: number): Promise<void>;
  write(path: string, content: Buffer, file: MemoryFile): Promise<void>;
}

/** The sidecar's admin API, over its local socket. */
export interface SidecarAdmin {
  /**
   * Open inbound connections of an instance, at least 1 while more may arrive; undefined if the sidecar does not
   * respond.
   */
  inboundConnections(service: string, instanceId: string): Promise<number | undefined>;
  /**
   * The services it serves now, with configuration digest, callable instances, certificate, and fingerprints of the
   * trusted roots.
   */
  services(): Promise<(ServedView & { service: string })[] | undefined>;
  /** Makes the sidecar reload its configuration and certificates; resolves when they are in effect. */
  reload(): Promise<void>;
  /** Makes the sidecar start its successor and pass on its ports; resolves when the successor serves. */
  handOver(launch: Launch): Promise<void>;
  /** Handshakes refused since the last call; empty if the sidecar does not respond. */
  takeRefusals(): Promise<Refusal[]>;
  /** Requests to services and routes since the last call; empty if the sidecar does not respond. */
  takeRequests(): Promise<CountedRequests[]>;
  /** The recent calls of an instance; undefined if the sidecar does not respond, or has not counted them. */
  countedCalls(service: string, instanceId: string): Promise<CallCount | undefined>;
  /** Which services called those of this node within a day; undefined if the sidecar does not respond. */
  seenCalls(): Promise<CallView[] | undefined>;
  /** These records as each of its processes enforces them; undefined if the sidecar does not respond. */
  recordTexts(keys: readonly string[]): Promise<RecordText[] | undefined>;
}

/** A certificate from the signer, in PEM. */
export interface SignedCertificate {
  certPem: string;
  /** Intermediate authorities up to the root. */
  chainPem: string;
  /** The roots to trust. */
  bundlePem: string;
}

/** Signs certificates: the controller's API, as an agent uses it. */
export interface Signer {
  /** The roots with these fingerprints, in one PEM, as far as a reachable controller has them. */
  roots(fingerprints: readonly string[]): Promise<string>;
  /**
   * Signs the key of `csrPem` for a service with an assignment on this node, or without one for the node itself.
   * `inUse`: fingerprint of the certificate to replace.
   */
  sign(request: { service?: string; csrPem: string; inUse?: string }): Promise<SignedCertificate>;
  /** Reports handshakes that this node's sidecars refused, for the audit log. */
  reportRefusals(refusals: readonly Refusal[]): Promise<void>;
  /**
   * Those of the images that a service, a kept revision or an instance of the cluster needs. Fails if no controller
   * knows that.
   */
  neededImages(images: readonly string[]): Promise<string[]>;
  /** The versions that the assignment of an instance on this node names now. */
  secrets(service: string, instanceId: string): Promise<{ name: string; version: string; value: Buffer }[]>;
  /** A version that this node's table of routes names now. */
  routeSecret(id: { scope: string; name: string; version: string }): Promise<Buffer>;
  /** Signs the key of `csrPem` with the internal CA, for a host with `tls: internal` in that table. */
  routeCertificate(host: string, csrPem: string): Promise<string>;
}

/**
 * What the cluster has for the registry of one service's image. Without `login`, the machine's Docker configuration
 * counts.
 */
export interface ClusterLogin {
  login?: RegistryPassword;
  /** For `registry login --stack`. */
  stack?: string;
  /** Why it is unknown whether the cluster has a login. */
  problem?: string;
}

/** Asks a controller for the login of one instance at a registry. Never rejects. */
export type AskLogin = (registry: string) => Promise<ClusterLogin>;

/** Registries of images, as the controller asks them. */
export interface Registries {
  /**
   * The digest that the image has now, as `NAME@sha256:…`. Rejects with `timeout` if the registry is silent, and with
   * `facts.registry` if it requires a login, or another one.
   */
  digestOf(image: string, ofCluster?: ClusterLogin): Promise<string>;
  /**
   * The architectures of an image for Linux; undefined if the registry does not state all of them. Rejects as
   * `digestOf`.
   */
  architecturesOf(image: string, ofCluster?: ClusterLogin): Promise<string[] | undefined>;
}

/** Structured log lines. Put an error into the field `err`; `child` adds its fields to each line. Never throws. */
export interface Log {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
  child(fields: object): Log;
}

/** What every component needs that works in the background: it waits, adds jitter, and logs. */
export interface BasePorts {
  clock: Clock;
  log: Log;
  random: Random;
}

/** The records of one cluster. */
export interface ClusterStore {
  store: Store;
  clusterId: string;
}

/** What a component needs that follows the records of a cluster. */
export type ClusterPorts = BasePorts & ClusterStore;

/** What a component needs that follows the records of one node. */
export interface NodePorts extends ClusterPorts {
  nodeId: string;
}
