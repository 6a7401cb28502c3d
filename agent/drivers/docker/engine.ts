// The Docker engine of a node, behind the Engine port.
// Guarantees: changes only containers and networks with this cluster's and node's labels, apart from `secondWriters`.
// Never uses exec. Publishes ports only on the requested address. Every call has a timeout.
// The caller must: cancel its subscriptions, or the process does not exit.
import { hostname } from 'node:os';
import { buffer } from 'node:stream/consumers';
import type Docker from 'dockerode';
import { PhotonError } from '#model/core/errors.ts';
import { containerName } from '#model/apps/unit-names.ts';
import {
  canReadPrivateFiles,
  type EngineInfo,
  hasUsualSeccomp,
  missingLimits,
} from '#plan/apps/instances/engine-limits.ts';
import { isAtLeast } from '#plan/apps/instances/engine-api.ts';
import { hasUsernsRemap, type IdRemap, idRemapOf } from '#plan/volumes/id-remap.ts';
import { systemClock } from '#platform/time/clock.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { BesideResult, FileMount, UnitNetwork } from '#plan/core/unit.ts';
import type { Clock, ContainerEngine, Log, Output, RunningTrial, Unit, UnitSpec } from '#platform/ports.ts';
import { apiVersionOf, dockerClient, type EngineSocket, forgetApiVersion } from './client.ts';
import { DataRoot } from './data-root.ts';
import { refuseDatabaseOnUnion } from './pools.ts';
import {
  containerWithoutLayer,
  engineError,
  isAddressTaken,
  isSourceMissing,
  statusOf,
  messageOf,
} from '#agent/drivers/docker/api/errors.ts';
import { DockerEvents } from './events.ts';
import { ExternalNetworks } from './external-networks.ts';
import { checkPortsFree } from './free-ports.ts';
import { CgroupFreezer } from './freezer.ts';
import { VolumeFills } from './fill.ts';
import type { Archives } from '#agent/volumes/archives.ts';
import { ChangedFiles } from '#agent/volumes/changed-files.ts';
import { GivenNames } from './given-names.ts';
import { HeldStarts } from './held-starts.ts';
import { DockerImages } from './images.ts';
import { MountTargets } from './mount-targets.ts';
import { NetworkVolumes } from './network-volumes.ts';
import { ContainerMounts, withoutDeleted, writtenBy } from './mounts.ts';
import { DockerNetworks, type NetworkOptions } from './networks.ts';
import { DockerBuilder } from './builder.ts';
import { DockerOneShots } from './one-shots.ts';
import { hostSubnets } from '#platform/net/host-subnets.ts';
import { fixedAddressOf, unitOf } from './observed-unit.ts';
import { outputBytes, outputLines, outputOf } from '#plan/jobs/kept-output.ts';
import { listKernelDirectory, readKernelFile } from '#agent/processes/kernel-files.ts';
import { openLogs, withoutHeads } from './stream.ts';
import { ConfigFiles } from './config-files.ts';
import { defaultStopSignal } from '#model/apps/run.ts';
import {
  containerBody,
  healthcheckOf,
  checkInherited,
  imageVolumesOf,
  isAttached,
  labelNames,
  labelsOf,
  lacksLimits,
  orderOf,
  refuseHostNamespaces,
} from './container-spec.ts';
import { readSecretEnv } from '#agent/grants/env-file.ts';
import { diskFiles } from '#platform/system/files.ts';
import type { Ceiling } from '#agent/grants/host-paths.ts';
import type { PullGuard } from '#agent/network/firewall/pull-guard.ts';
import { dockerConfigDirectory } from '#registry/logins.ts';
import { etcCopyMounts, lacksEtcCopy, removeUnusedEtcCopies } from './etc-copy.ts';
import { ForeignDataFinder } from './foreign-data.ts';
import { RecentList } from './recent-list.ts';
import { type SavedWriters, SecondWriters } from './second-writers.ts';
import { holdOpen } from './shared-files.ts';
import { StartQueue } from './start-queue.ts';
import { EngineStorage, type StorageInfo } from './storage.ts';
import { DockerVolumes } from './volumes.ts';
import type { Subnet } from '#plan/core/subnet.ts';
import { withoutUndefined } from '#model/core/json.ts';

/** How to reach Docker, and which of its containers belong to this node. */
export interface DockerOptions extends EngineSocket, NetworkOptions {
  /** Address of apps on this node, for messages. */
  appAddr: string;
  /** For the content of `run.files`. */
  filesDirectory: string;
  /** Files that containers of all services may mount. */
  sharedFiles?: readonly string[];
  /** For volumes with `content`. */
  archives?: Archives;
  ceiling?: Ceiling;
  /** Directories for volumes, by the name of their pool. */
  pools?: Readonly<Record<string, string>> | undefined;
  /** Timeout of queries; default 15 s. Changes such as create and start get eight times as long. */
  timeoutMs?: number;
  /** Directory of the Docker configuration with the registry logins; default: that of the current user. */
  configDirectory?: string;
  /** Absent if the agent must leave the firewall alone. */
  pullGuard?: PullGuard | undefined;
  savedWriters?: SavedWriters;
  clock?: Clock;
  log?: Log;
}

const questionTimeoutMs = 15_000;
/** Under load an engine needs seconds for each create or start. */
const workFactor = 8;
/** For filling or deleting a volume, which may have many gigabytes. */
const filesTimeoutMs = 3_600_000;
const inspectAtOnce = 16;
/** How long to wait for the removal of a container, or until its name is free. */
const lingerMs = 8_000;
const lingerStepMs = 200;
/** A killed container that still runs after this time has a problem in the kernel. */
const killTimeoutMs = 20_000;
/** Podman reports a health check before it saves the result, and does not report one that hangs. */
const podmanHealthMs = 2000;

/** Facts about the engine that affect a container's limits. */
interface EngineMachine extends EngineInfo, StorageInfo {
  NCPU: number;
  LoggingDriver?: string;
  CgroupDriver?: string;
  /** The negotiated version of the API; undefined for Podman. */
  api: string | undefined;
  /** The host name that the agent's own machine had when it asked. */
  askedOn: string;
  KernelVersion?: string;
  /** Since API 1.49. */
  FirewallBackend?: { Driver?: string };
}

/** Checks whether the engine has this version of Docker's API. Podman states one, but lacks some of its fields. */
function hasApi({ api }: EngineMachine, version: string): boolean {
  return api !== undefined && isAtLeast(api, version);
}

function hasRecursiveReadOnly(machine: EngineMachine): boolean {
  return hasApi(machine, '1.44') && isAtLeast(machine.KernelVersion ?? '0', '5.12');
}

interface Observed {
  state: string;
  unit: Unit;
  /** On the monotonic clock. */
  untilMs: number;
}

/**
 * Contacts Docker only when a call needs it. The constructor throws `invalid_config` if the pool of networks is
 * invalid.
 */
export class DockerEngine implements ContainerEngine {
  readonly driver = 'docker';
  readonly title: string;
  readonly #options: DockerOptions;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #queryClient: Docker;
  readonly #changeClient: Docker;
  readonly #streamClient: Docker;
  readonly images: DockerImages;
  readonly networks: DockerNetworks;
  readonly externalNetworks: ExternalNetworks;
  readonly volumes: DockerVolumes;
  readonly storage = new EngineStorage(() => this.#machineFacts());
  readonly foreign: ForeignDataFinder;
  readonly secondWriters: SecondWriters;
  readonly held: HeldStarts;
  readonly freezer: CgroupFreezer;
  readonly oneShots: DockerOneShots;
  readonly builder: DockerBuilder;
  readonly #starts: StartQueue;
  readonly #configFiles: ConfigFiles;
  readonly #mounts: ContainerMounts;
  readonly #targets: MountTargets;
  readonly #networkVolumes: NetworkVolumes;
  readonly #fills: VolumeFills;
  readonly #names: GivenNames;
  readonly #dataRoot: DataRoot;
  /** As of Docker's last answer. */
  #isNftables = false;
  /** Containers that are known to have this node's labels. */
  readonly #ours = new Set<string>();
  /** Cached answers of inspect, kept only while the event stream reports changes. */
  readonly #cachedUnits = new Map<string, Observed>();
  readonly #recentContainers: RecentList<Docker.ContainerInfo>;
  readonly #recentNetworks: RecentList<UnitNetwork>;
  /** The last known state of each container. */
  readonly #lastUnits = new Map<string, Unit>();
  /**
   * Containers that the engine starts, stops or removes at the moment. Until it is done, it does not respond to an
   * inspection of them.
   */
  readonly #changing = new Set<string>();
  /** Stopped containers about which the engine does not respond, as during a start that never ends. */
  readonly #stuck = new Set<string>();
  /** Kills for lack of memory in each container, since its last start. */
  readonly #oomKills = new Map<string, number>();
  /** Counts possible changes, so that an answer from before a change is not cached after it. */
  #changes = 0;
  #hasEventStream = false;
  #machine: EngineMachine | undefined;
  #events: DockerEvents | undefined;
  readonly #subscribers = new Set<(instance?: string) => void>();

  constructor(options: DockerOptions) {
    this.#options = options;
    this.#clock = options.clock ?? systemClock;
    this.#log = options.log ?? silentLog;
    const { isPodman, socketPath, timeoutMs = questionTimeoutMs } = options;
    const socket = { isPodman, socketPath };
    this.title = isPodman ? 'Podman' : 'the Docker engine';
    this.#queryClient = dockerClient({ ...socket, timeout: timeoutMs });
    this.#changeClient = dockerClient({ ...socket, timeout: timeoutMs * workFactor });
    this.#streamClient = dockerClient(socket);
    this.images = new DockerImages({
      unary: this.#queryClient,
      work: this.#changeClient,
      stream: this.#streamClient,
      clock: this.#clock,
      clusterId: options.clusterId,
      configDirectory: options.configDirectory ?? dockerConfigDirectory(),
      guard: options.pullGuard,
    });
    this.#recentContainers = new RecentList(this.#clock, () => this.#hasEventStream);
    this.#recentNetworks = new RecentList(this.#clock, () => this.#hasEventStream);
    this.networks = new DockerNetworks(this.#changeClient, options, this.#recentNetworks);
    this.externalNetworks = new ExternalNetworks(this.#changeClient, options);
    const forFiles = dockerClient({ ...socket, timeout: filesTimeoutMs });
    this.volumes = new DockerVolumes(this.#changeClient, {
      ...options,
      forFiles,
      host: async () => (await this.#machineFacts()).Name,
    });
    this.#fills = new VolumeFills(forFiles, this.volumes, options.archives, isPodman, () => this.readIdRemap());
    this.#networkVolumes = new NetworkVolumes(this.#changeClient, options);
    this.#names = new GivenNames(this.#changeClient, this.#log);
    this.#dataRoot = new DataRoot(this.#queryClient);
    this.foreign = new ForeignDataFinder(this.#changeClient, options);
    this.secondWriters = new SecondWriters({
      ...options,
      docker: this.#queryClient,
      clock: this.#clock,
      log: this.#log,
      saved: options.savedWriters,
      isLive: () => this.#hasEventStream,
      onChange: () => this.#notify(),
    });
    this.held = new HeldStarts(this.#clock);
    this.freezer = new CgroupFreezer({ clock: this.#clock, list: () => this.list() });
    this.#starts = new StartQueue(this.#clock);
    this.#configFiles = new ConfigFiles(options.filesDirectory);
    const owner = `${options.clusterId} ${options.nodeId} ${options.filesDirectory}`;
    this.#mounts = new ContainerMounts({
      owner,
      ceiling: options.ceiling,
      volumes: this.volumes,
      readIdRemap: () => this.readIdRemap(),
      log: this.#log,
    });
    this.#targets = new MountTargets({
      ...options,
      docker: this.#queryClient,
      mounts: this.#mounts,
      volumes: this.volumes,
      storage: this.storage,
      log: this.#log,
    });
    const create = this.create.bind(this);
    const start = this.#startInTurn.bind(this);
    this.oneShots = new DockerOneShots({
      ...options,
      docker: this.#changeClient,
      stream: this.#streamClient,
      images: this.images,
      create,
      start,
    });
    this.builder = new DockerBuilder({ ...options, docker: this.#changeClient, oneShots: this.oneShots });
    void holdOpen(options.sharedFiles ?? []);
  }

  async info(): Promise<{ version: string; liveRestore: boolean; missingLimits: string[]; hasUsernsRemap: boolean }> {
    try {
      const info = (await this.#queryClient.info()) as EngineInfo & {
        ServerVersion?: string;
        LiveRestoreEnabled?: boolean;
      };
      const { LiveRestoreEnabled: liveRestore, ServerVersion: version = 'unknown' } = info;
      return {
        version,
        liveRestore: liveRestore === true,
        missingLimits: missingLimits(info),
        hasUsernsRemap: hasUsernsRemap(info),
      };
    } catch (error) {
      throw engineError(error, 'read the version and features of Docker');
    }
  }

  hasNftablesBackend(): boolean {
    return this.#isNftables;
  }

  /**
   * Returns the containers of this node, sorted by instance. Also deletes the configuration files of removed
   * containers. Throws `mount_missing` if Docker has started without its data directory.
   */
  async list(): Promise<Unit[]> {
    await this.#mounts.clean();
    const written = await this.#configFiles.written();
    const listed = await this.#recentContainers.get(() => this.#listContainers());
    await this.#dataRoot.check();
    // The name of the backend may be `nftables+firewalld`.
    this.#isNftables = (await this.#machineFacts()).FirewallBackend?.Driver?.startsWith('nftables') === true;
    if (written.length > 0 && !this.oneShots.isStarting) await this.#pruneFiles(written, listed);

    const units = await this.#observeAll(listed);
    this.#forgetAllBut(new Set(listed.map((container) => container.Id)));
    return units.sort((a, b) => (a.labels.instance < b.labels.instance ? -1 : 1));
  }

  /** Inspects the containers, `inspectAtOnce` at a time. Leaves out those that are gone meanwhile. */
  async #observeAll(containers: readonly Docker.ContainerInfo[]): Promise<Unit[]> {
    let subnets: Promise<Subnet[]> | undefined;
    const readSubnetsOnce = (): Promise<Subnet[]> => (subnets ??= hostSubnets());

    const units: Unit[] = [];
    const queue = [...containers];
    const worker = async (): Promise<void> => {
      for (let next = queue.pop(); next; next = queue.pop()) {
        const unit = await this.#observeUnlessStuck(next, readSubnetsOnce);
        if (unit) units.push(unit);
      }
    };
    await Promise.all(Array.from({ length: Math.min(inspectAtOnce, queue.length) }, worker));
    return units;
  }

  /** Drops the cached facts of all containers except those with these ids. */
  #forgetAllBut(existing: ReadonlySet<string>): void {
    for (const id of this.#cachedUnits.keys()) if (!existing.has(id)) this.#cachedUnits.delete(id);
    for (const id of this.#oomKills.keys()) if (!existing.has(id)) this.#oomKills.delete(id);
    for (const id of this.#ours) if (!existing.has(id)) this.#ours.delete(id);
    for (const id of this.#lastUnits.keys())
      if (!existing.has(id) && !this.#changing.has(id)) this.#lastUnits.delete(id);
  }

  async isOnThisMachine(): Promise<boolean> {
    return (await this.#machineFacts()).Name === hostname();
  }

  async readIdRemap(): Promise<IdRemap | undefined> {
    // Only root can give files to the users of containers.
    if (process.getuid?.() !== 0 || !(await this.isOnThisMachine())) return undefined;
    return idRemapOf(await this.#machineFacts());
  }

  /** Returns the ids of the containers with a process, from the names of cgroups; undefined if /proc can't be read. */
  async alive(): Promise<ReadonlySet<string> | undefined> {
    if ((await readKernelFile('/proc/1/cgroup')) === undefined) return undefined;
    const pids = (await listKernelDirectory('/proc')).filter((name) => /^\d+$/.test(name));
    const cgroups = await Promise.all(pids.map((pid) => readKernelFile(`/proc/${pid}/cgroup`)));
    return new Set(cgroups.join().match(/[0-9a-f]{64}/g));
  }

  /**
   * Lists this node's containers, or those of one instance. It removes a damaged container that makes the list fail.
   */
  async #listContainers(instance?: string): Promise<Docker.ContainerInfo[]> {
    const { clusterId, nodeId } = this.#options;
    const label = [`${labelNames.cluster}=${clusterId}`, `${labelNames.node}=${nodeId}`];
    if (instance !== undefined) label.push(`${labelNames.instance}=${instance}`);
    try {
      return await this.#queryClient.listContainers({ all: true, filters: { label } });
    } catch (error) {
      const damaged = containerWithoutLayer(error);
      if (damaged === undefined) throw engineError(error, 'list the containers');
      await this.#removeDamaged(damaged);
      return this.#listContainers(instance);
    }
  }

  /**
   * Removes a container whose layer a power cut has damaged: Podman does not sync it, and then can't start it or list
   * the others.
   */
  async #removeDamaged(id: string): Promise<void> {
    try {
      // Without `force`, a running one stays.
      await this.#changeClient.getContainer(id).remove();
    } catch (error) {
      throw engineError(error, `remove container ${id.slice(0, 12)}, whose layer is damaged`);
    }
    this.#log.warn(
      { container: id.slice(0, 12) },
      'removed a container whose layer was damaged, as by a power cut; its volumes stay',
    );
  }

  async #pruneFiles(written: string[], listed: readonly Docker.ContainerInfo[]): Promise<void> {
    const mounted = listed.flatMap(({ Mounts: mounts }) => mounts.map(({ Source: source }) => source));
    await this.#configFiles
      .prune(written, mounted)
      .catch((error: unknown) =>
        this.#log.warn({ err: error }, 'could not remove the configuration files of previous containers'),
      );
  }

  /**
   * Observes a container. If the engine responds, but not about this stopped container, its start hangs, which an app
   * can cause by a FIFO. It then counts as `created` until an inspection returns, so that it does not hide the others.
   */
  async #observeUnlessStuck(
    { Id: id, Labels: labels, State: state }: Docker.ContainerInfo,
    host: () => Promise<Subnet[]>,
  ): Promise<Unit | undefined> {
    try {
      if (!this.#stuck.has(id)) return await this.#observe(id, state, host);
    } catch (error) {
      if (!['created', 'exited'].includes(state) || statusOf((error as Error).cause) !== undefined) throw error;
      // Fails if the whole engine is silent.
      await this.#listContainers();
      this.#stuck.add(id);
      const release = (): boolean => this.#stuck.delete(id);
      void this.#streamClient.getContainer(id).inspect().then(release, release);
    }
    return { id, labels: labelsOf(labels), state: 'created' };
  }

  /** Returns a container as a unit: from the cache if that still has this `state`, or else from the engine. */
  async #observe(id: string, state: string, readSubnets: () => Promise<Subnet[]>): Promise<Unit | undefined> {
    const cached = this.#cachedUnits.get(id);
    if (cached?.state === state && this.#clock.monotonic() < cached.untilMs) return cached.unit;
    // While the agent starts or stops a container, its last known state counts.
    const last = this.#changing.has(id) ? this.#lastUnits.get(id) : undefined;
    if (last) return last;

    const changesBefore = this.#changes;
    const inspected = await this.#inspect(id);
    if (!inspected) return undefined;
    const needsSubnets = inspected.State.Running && fixedAddressOf(inspected) === undefined;
    const unit = unitOf(inspected, needsSubnets ? await readSubnets() : [], this.#oomKills.get(id));
    this.#ours.add(id);
    this.#lastUnits.set(id, unit);

    // A check that has met a pause says nothing. No event announces that the next one fails too, so this is not cached.
    if (unit.health?.state === 'unhealthy' && this.freezer.hasDisturbedCheck(unit, inspected))
      return { ...unit, health: { state: 'starting', failures: 0 } };

    // The result is cached only if events would announce a change, and none has arrived during the request.
    const untilMs = this.#clock.monotonic() + this.#cacheMsOf(unit);
    if (this.#hasEventStream && changesBefore === this.#changes)
      this.#cachedUnits.set(id, { state: inspected.State.Status, unit, untilMs });
    return unit;
  }

  /** Returns how long a unit may stay in the cache without an event. */
  #cacheMsOf({ health }: Unit): number {
    if (this.#options.isPodman && health) return podmanHealthMs;
    // No event announces that the note of a health check has changed.
    return health?.note === undefined ? Infinity : 10_000;
  }

  async #inspect(id: string): Promise<Docker.ContainerInspectInfo | undefined> {
    try {
      return await this.#queryClient.getContainer(id).inspect();
    } catch (error) {
      if (statusOf(error) === 404) return undefined;
      throw engineError(error, `inspect container ${id.slice(0, 12)}`);
    }
  }

  /**
   * Creates the container of a unit and returns its id, without starting it. It first fills new volumes from their
   * archives or from the image, updates changed files, and checks all mounts, while no other container with these
   * volumes starts.
   */
  async create(spec: UnitSpec): Promise<string> {
    const { clusterId, nodeId } = this.#options;
    if (spec.labels.cluster !== clusterId || spec.labels.node !== nodeId) {
      throw new PhotonError(
        'internal',
        `unit of ${spec.labels.cluster}/${spec.labels.node} given to the engine of ${clusterId}/${nodeId}`,
      );
    }
    if (!spec.image)
      throw new PhotonError('image_missing', `instance ${spec.labels.instance} names no image`, {
        next: 'Set run.image',
      });
    if (hasUsernsRemap(await this.#machineFacts())) refuseHostNamespaces(spec);
    await refuseDatabaseOnUnion(spec);
    const secretEnv = await readSecretEnv(spec, diskFiles, this.#options.ceiling);
    const { image } = spec;
    return this.#networkVolumes.provide(spec, secretEnv, (provided, appEnv) =>
      this.#createWithVolumes({ ...provided, image }, appEnv),
    );
  }

  async #createWithVolumes(spec: UnitSpec & { image: string }, secretEnv: Record<string, string>): Promise<string> {
    const imageConfig = await this.images.configOf(spec.image);
    checkInherited(spec.image, imageConfig);
    const fullSpec = { ...spec, volumes: [...spec.volumes, ...imageVolumesOf(spec, imageConfig)] };
    const image = await this.images.localName(spec.image);
    const [user = ''] = (spec.user || imageConfig.User || '').split(':');
    const isRoot = ['', '0', 'root'].includes(user) && !hasUsernsRemap(await this.#machineFacts());
    const id = await this.#targets.forCreate(fullSpec, async () => {
      const filled = await this.#fills.fromArchives({ ...fullSpec, image });
      await this.#updateFiles(spec, filled);
      return this.volumes.marking(fullSpec.volumes, () =>
        this.#mounts.forCreate(fullSpec, async (checkedSpec) => {
          await this.#fills.fromImage({ ...checkedSpec, image });
          if (!isRoot) await this.volumes.refuseRootOnly(spec.volumes);
          return this.#createWithFiles(checkedSpec, secretEnv);
        }),
      );
    });
    if (!hasRecursiveReadOnly(await this.#machineFacts())) await this.#mounts.warnOfHidden(spec);
    return id;
  }

  /** Gives the volumes of an app the changed files of their repository or template. `filled`: those that are new. */
  async #updateFiles({ labels: { instance, service }, order, volumes }: UnitSpec, filled: string[]): Promise<void> {
    if (process.getuid?.() !== 0) return;
    for (const { content, needsUpdate = false, source: volume } of volumes) {
      const directory = content && (await this.volumes.directoryOf(volume));
      if (!content || !directory) continue;

      const files = new ChangedFiles(directory);
      if (filled.includes(volume)) await files.noteFilled(content);
      // A dump or a hook may run beside an instance of another revision.
      const kept = order === undefined ? await files.prepare({ service, content, needsUpdate }) : [];
      if (kept.length > 0)
        this.#log.warn({ instance, volume, paths: kept.slice(0, 10) }, 'did not update files that the app has changed');
    }
  }

  /** Creates a container together with its configuration files. Throws if the engine could not read private files. */
  async #createWithFiles(spec: UnitSpec, secretEnv: Record<string, string>): Promise<string> {
    const { files = [] } = spec.container ?? {};
    if (files.length === 0 && !spec.secrets?.mounts.length) return this.#create(spec, secretEnv);
    if (!canReadPrivateFiles(await this.#machineFacts()))
      throw new PhotonError(
        'process_failed',
        "with SELinux, or a userns-remap to a login user, containers can't read run.files or the files of secrets",
        {
          next: 'Put run.files into the image and use secrets as environment variables, or run the service on another node',
        },
      );
    const owner = await this.readIdRemap();
    return this.#configFiles.provide(files, owner, (mounts) => this.#create(spec, secretEnv, mounts));
  }

  /** Creates the container of a spec, and returns its id. If the instance already has one, returns the id of that. */
  async #create(spec: UnitSpec, secretEnv: Record<string, string>, files: FileMount[] = []): Promise<string> {
    const name = containerName(this.#options.clusterId, spec.labels.instance);
    const body = await this.#requestBody(spec, secretEnv, files);

    const deadlineMs = this.#clock.monotonic() + lingerMs;
    for (;;) {
      try {
        return await this.#sendCreate(name, body, spec);
      } catch (error) {
        // If our resolv.conf is missing, the container gets Docker's own. Not so in a joined network, where
        // Docker would mount the file writable as soon as it exists.
        const { resolvConf, ...withoutResolvConf } = spec;
        const lacksResolvConf = resolvConf !== undefined && isSourceMissing(error, resolvConf);
        if (lacksResolvConf && !spec.container?.join?.network) return this.#create(withoutResolvConf, secretEnv);

        const isNameInUse = statusOf(error) === 409;
        if (!isNameInUse) throw engineError(error, `create ${name}`);
        const existing = await this.#existing(name);
        if (existing) return existing;

        // The engine is still removing a previous container of this name.
        if (this.#clock.monotonic() >= deadlineMs) throw engineError(error, `create ${name}`);
        await this.#clock.sleep(lingerStepMs);
      }
    }
  }

  /** Returns the request that creates a container, adapted to its image and to the features of this engine. */
  async #requestBody(
    spec: UnitSpec,
    secretEnv: Record<string, string>,
    files: FileMount[],
  ): Promise<Docker.ContainerCreateOptions> {
    const { check, image = '' } = spec;
    const machine = await this.#machineFacts();
    const imageConfig = await this.images.configOf(image);
    const healthcheck = healthcheckOf(check, imageConfig.Healthcheck, hasApi(machine, '1.44'));

    return containerBody({ ...spec, image: await this.images.localName(image) }, secretEnv, {
      cgroupDriver: machine.CgroupDriver,
      cpus: machine.NCPU,
      etcCopy: this.#options.isPodman ? [] : etcCopyMounts(spec, healthcheck, imageConfig),
      files,
      hasEndpointSysctls: hasApi(machine, '1.46'),
      healthcheck,
      logs: machine.LoggingDriver,
      missingLimits: missingLimits(machine),
      protectsSubmounts: hasRecursiveReadOnly(machine),
      readsFiles: canReadPrivateFiles(machine),
      replacesSeccomp: hasUsualSeccomp(machine),
    });
  }

  /** Sends the request once, remembers the new container, and returns its id. */
  async #sendCreate(
    name: string,
    body: Docker.ContainerCreateOptions,
    { address, joined, labels }: UnitSpec,
  ): Promise<string> {
    // _query and _body keep the environment out of the URL, and so out of logs.
    const request = { _query: { name }, _body: body } as Docker.ContainerCreateOptions;
    const { id } = await this.#changeClient.createContainer(request).finally(() => this.#recentContainers.forget());

    this.#ours.add(id);
    this.#lastUnits.set(id, withoutUndefined<Unit>({ id, labels, state: 'created', address, joined }));
    return id;
  }

  /**
   * Returns the facts of the engine's machine, which may be another one. Asks once for each connection of the event
   * stream, and again after a slow ping or a change of the host name, by which the agent knows a local engine.
   */
  async #machineFacts(): Promise<EngineMachine> {
    try {
      const { isPodman, socketPath, timeoutMs: timeout = questionTimeoutMs } = this.#options;
      const askedOn = hostname();
      if (this.#machine?.askedOn !== askedOn) this.#machine = undefined;
      this.#machine ??= {
        ...((await this.#queryClient.info()) as EngineMachine),
        askedOn,
        api: isPodman ? undefined : await apiVersionOf({ socketPath, timeout }),
      };
      this.#starts.cpus = this.#machine.NCPU;
      return this.#machine;
    } catch (error) {
      throw engineError(error, 'read the number of CPUs and the log driver of Docker');
    }
  }

  /** Returns the id of this node's container of that name; undefined if it is missing or being removed. */
  async #existing(name: string): Promise<string | undefined> {
    const found = await this.#inspect(name);
    if (!found || found.State.Status === 'removing' || found.State.Dead) return undefined;
    if (this.#isOurs(found)) return found.Id;
    throw new PhotonError(
      'engine_failed',
      `the container name ${name} is in use by a container that this agent does not manage`,
      {
        next: `Check it with docker inspect ${name}, then rename or remove it`,
      },
    );
  }

  #isOurs(found: Docker.ContainerInspectInfo): boolean {
    const labels = labelsOf(found.Config.Labels);
    return labels.cluster === this.#options.clusterId && labels.node === this.#options.nodeId;
  }

  /** Checks whether the container exists. Throws if it does not have this node's labels. */
  async #existsAsOurs(id: string): Promise<boolean> {
    if (this.#ours.has(id)) return true;
    const found = await this.#inspect(id);
    if (!found) return false;
    if (!this.#isOurs(found))
      throw new PhotonError(
        'engine_failed',
        `could not use container ${id.slice(0, 12)}: this agent does not manage it`,
      );
    this.#ours.add(found.Id);
    return true;
  }

  /**
   * Starts a container unless it runs; one with `run.attached` first waits for a user. `usedCopies`: the volumes and
   * paths on which the app has already run. Throws `unit_broken` if the container must be created again to be safe.
   */
  async start(id: string, usedCopies?: readonly string[]): Promise<void> {
    if (this.#stuck.has(id))
      throw new PhotonError(
        'process_failed',
        `Docker does not respond about container ${id.slice(0, 12)}: its last start may hang`,
        {
          next: 'On its machine, end the process "runc init" if there is one, or restart Docker',
        },
      );

    const found = (await this.#existsAsOurs(id)) ? await this.#inspect(id) : undefined;
    if (!found)
      throw new PhotonError('engine_failed', `could not start container ${id.slice(0, 12)}: it no longer exists`);
    if (found.State.Running) return;

    if (lacksLimits(found.Config.Labels, missingLimits(await this.#machineFacts())))
      throw new PhotonError(
        'unit_broken',
        `could not start container ${id.slice(0, 12)}: it lacks limits that the machine now enforces`,
      );
    if (!this.#options.isPodman && found.State.Status === 'created' && lacksEtcCopy(found))
      throw new PhotonError('unit_broken', `could not start container ${id.slice(0, 12)}: it lacks a copy of /etc`);

    // Only an app relabels its files for SELinux: a container beside it would take the app's private files from it.
    const start = (): Promise<void> => this.#startInTurn(id, found, usedCopies, () => this.#mounts.relabel(found));
    await (isAttached(found) ? this.held.hold(id, start) : start());
    this.freezer.noteStart(labelsOf(found.Config.Labels).instance);
  }

  /**
   * Starts a container through the queue of starts, with its mounts checked. `prepare` runs once all mounted
   * directories exist.
   */
  async #startInTurn(
    id: string,
    found: Docker.ContainerInspectInfo,
    usedCopies: readonly string[] = [],
    prepare?: () => Promise<void>,
  ): Promise<void> {
    await holdOpen(this.#options.sharedFiles ?? []);
    const { Labels: labels } = found.Config;
    this.#changing.add(id);
    try {
      const start = async (): Promise<void> => {
        await prepare?.();
        await this.#targets.forStart(found, () => this.#start(found, usedCopies));
      };
      await this.#starts.run(() => this.#mounts.forStart(labelsOf(labels).instance, labels, usedCopies, start));
    } finally {
      this.#changing.delete(id);
      this.#forget(id);
    }
  }

  /** Asks the engine to start a container, once its ports are free and no foreign container writes to its data. */
  async #start(found: Docker.ContainerInspectInfo, usedCopies: readonly string[]): Promise<void> {
    const short = found.Id.slice(0, 12);
    await checkPortsFree(found.HostConfig);
    await this.externalNetworks.attach(found);
    // A second writer must not also prevent the backup of an app that runs.
    if (!orderOf(found.Config.Labels))
      await this.foreign.refuseWriters(writtenBy(found), labelsOf(found.Config.Labels).service, usedCopies);
    await this.#names.give(found);
    this.#oomKills.delete(found.Id);

    try {
      await this.#changeClient.getContainer(found.Id).start();
    } catch (error) {
      if (statusOf(error) === 304) return;
      if (messageOf(error).includes(`path does not exist: ${this.#options.filesDirectory}/`))
        throw new PhotonError(
          'unit_broken',
          `could not start container ${short}: its configuration files are missing`,
          { cause: error },
        );
      const address = isAddressTaken(error) ? fixedAddressOf(found) : undefined;
      throw engineError(error, `start container ${short}`, address === undefined ? {} : { address });
    }
  }

  runBeside(spec: UnitSpec, signal: AbortSignal): Promise<BesideResult> {
    return this.oneShots.runBeside(spec, signal);
  }

  /**
   * Runs `spec` as a trial of the app in the container `id`, for as long as `observe` examines it. Does nothing if that
   * container is gone.
   */
  async runTrial(id: string, spec: UnitSpec, observe: (trial: RunningTrial) => Promise<void>): Promise<void> {
    const app = await this.#inspect(id);
    if (app) await this.oneShots.runTrial(await withoutDeleted(spec, app.Config.Labels), observe);
  }

  /** Checks whether a running container uses one of the volumes that this container may write to. */
  async sharesVolumes(id: string): Promise<boolean> {
    const { Mounts: mounts = [] } = (await this.#inspect(id)) ?? {};
    const volume = mounts.flatMap(({ Name: name, RW: isWritable }) => (isWritable && name ? name : []));
    if (volume.length === 0) return false;
    try {
      return (await this.#queryClient.listContainers({ filters: { volume } })).length > 0;
    } catch (error) {
      throw engineError(error, 'list the containers of a volume');
    }
  }

  async signal(id: string, signal: string): Promise<void> {
    if (await this.#existsAsOurs(id)) await this.#kill(id, signal);
  }

  /** Sends a container its stop signal, and SIGKILL after `timeoutS`. Throws `engine_failed` if it survives that. */
  async stop(id: string, signal: string | undefined, timeoutS: number): Promise<void> {
    if (!(await this.#existsAsOurs(id))) return;
    this.#changing.add(id);
    try {
      if (timeoutS > 0) {
        if (!(await this.#sendStopSignal(id, signal))) return;
        if (await this.#waitForExit(id, timeoutS * 1000)) return;
      }

      if (!(await this.#kill(id, 'SIGKILL'))) return;
      if (await this.#waitForExit(id, killTimeoutMs)) return;
      throw new PhotonError(
        'engine_failed',
        `container ${id.slice(0, 12)} still runs ${killTimeoutMs / 1000} s after SIGKILL`,
      );
    } finally {
      this.#changing.delete(id);
      this.#forget(id);
    }
  }

  /** Sends `signal`, or else the stop signal of the image, or else the default. Returns whether the container ran. */
  async #sendStopSignal(id: string, signal: string | undefined): Promise<boolean> {
    const declared = signal === undefined ? await this.#declaredSignal(id) : undefined;
    try {
      return await this.#kill(id, signal ?? declared ?? defaultStopSignal);
    } catch (error) {
      if (declared === undefined) throw error;
      // The engine refuses an invalid signal of an image.
      return this.#kill(id, defaultStopSignal);
    }
  }

  /** Returns the signal that the container has from its image. */
  async #declaredSignal(id: string): Promise<string | undefined> {
    const { StopSignal: signal } = ((await this.#inspect(id))?.Config ?? {}) as { StopSignal?: string };
    return signal || undefined;
  }

  /** Sends a signal to a container. Returns false if it does not run. */
  async #kill(id: string, signal: string): Promise<boolean> {
    try {
      await this.#changeClient.getContainer(id).kill({ signal });
      return true;
    } catch (error) {
      if (statusOf(error) === 404 || (statusOf(error) === 409 && /is not running/i.test(messageOf(error))))
        return false;
      throw engineError(error, `signal container ${id.slice(0, 12)}`);
    }
  }

  /** Waits until the container has exited, and returns false after the timeout. Outlasts a lost connection. */
  async #waitForExit(id: string, timeoutMs: number): Promise<boolean> {
    const until = this.#clock.monotonic() + timeoutMs;
    for (;;) {
      const remainingMs = until - this.#clock.monotonic();
      const found = await this.#inspect(id);
      if (!found || !found.State.Running) return true;
      if (remainingMs <= 0) return false;
      const abort = new AbortController();
      const timer = this.#clock.after(remainingMs, () => abort.abort());
      try {
        await this.#streamClient
          .getContainer(id)
          .wait({ condition: 'not-running', abortSignal: abort.signal } as { condition: 'not-running' });
      } catch (error) {
        if (!abort.signal.aborted) await this.#clock.sleep(lingerStepMs);
        if (statusOf(error) === 404) return true;
      } finally {
        timer.cancel();
      }
    }
  }

  /** Removes a container, even a running one, and keeps its volumes. Does nothing if it is gone. */
  async remove(id: string): Promise<void> {
    if (!(await this.#existsAsOurs(id))) return;
    this.#changing.add(id);
    try {
      // Without `v`: volumes that the image declares may have the app's data.
      await this.#changeClient.getContainer(id).remove({ force: true });
    } catch (error) {
      const status = statusOf(error);
      if (status !== 404 && status !== 409) throw engineError(error, `remove container ${id.slice(0, 12)}`);
      if (status === 409) await this.#waitForRemoval(id, error);
    } finally {
      this.#changing.delete(id);
      this.#forget(id);
    }
    this.#ours.delete(id);
    await this.#names.release(id);
    await this.#removeEtcCopies();
    await this.#networkVolumes
      .removeUnused()
      .catch((err: unknown) => this.#log.warn({ err }, 'could not delete the network volumes of removed containers'));
  }

  /**
   * Deletes the copies of /etc that no container uses. A failure is only logged: the next removal of a container tries
   * again.
   */
  async #removeEtcCopies(): Promise<void> {
    const { clusterId: cluster, isPodman, nodeId: node } = this.#options;
    if (isPodman) return;
    await removeUnusedEtcCopies(this.#changeClient, { cluster, node }).catch((error: unknown) =>
      this.#log.warn({ err: error }, 'could not delete the copies of /etc that removed containers had'),
    );
  }

  /** Returns the last lines of a container's output. They are empty if it is gone, or was attached. */
  async output(id: string): Promise<Output> {
    const found = (await this.#existsAsOurs(id)) ? await this.#inspect(id) : undefined;
    if (!found || isAttached(found)) return { text: '', cut: false };
    try {
      const stream = await buffer(
        await openLogs(this.#queryClient.getContainer(id), { follow: false, tail: outputLines }),
      );
      const bytes = found.Config.Tty ? stream : withoutHeads(stream);
      // The engine returned as many lines as requested, so there may be earlier ones.
      const lines = bytes.subarray(-outputBytes).toString('latin1').split('\n').length - 1;
      return outputOf(bytes, lines >= outputLines);
    } catch (error) {
      throw engineError(error, `read the output of container ${id.slice(0, 12)}`);
    }
  }

  /** Waits for a removal that is already running, most likely from an earlier request whose answer was lost. */
  async #waitForRemoval(id: string, error: unknown): Promise<void> {
    const until = this.#clock.monotonic() + lingerMs;
    while (await this.#inspect(id)) {
      if (this.#clock.monotonic() >= until) throw engineError(error, `remove container ${id.slice(0, 12)}`);
      await this.#clock.sleep(lingerStepMs);
    }
  }

  /** Calls `onChange` when a container changes. The engine's events are followed only while there is a subscriber. */
  subscribe(onChange: (instance?: string) => void): { cancel(): void } {
    this.#subscribers.add(onChange);
    this.#events ??= this.#follow();
    return {
      cancel: () => {
        this.#subscribers.delete(onChange);
        if (this.#subscribers.size > 0) return;
        this.#events?.close();
        this.#events = undefined;
        this.#stopCaching();
      },
    };
  }

  #notify(instance?: string): void {
    for (const tell of this.#subscribers) tell(instance);
  }

  /** Follows the engine's events, and drops from the caches what they report as changed. */
  #follow(): DockerEvents {
    const { clusterId, isPodman, nodeId } = this.#options;
    return new DockerEvents({
      stream: this.#streamClient,
      // dockerd responds to `/_ping` and to lists by itself. For `/version` and `/info` it asks containerd.
      ping: () => (isPodman ? this.#queryClient.ping() : this.#queryClient.version()),
      clusterId,
      nodeId,
      clock: this.#clock,
      log: this.#log,
      onChange: (instance, id) => {
        if (id) this.#forget(id);
        else this.#forgetAll();
        // The process that has changed the container may have changed networks too, as a trial of the node does.
        if (!id || !this.#changing.has(id)) this.#recentNetworks.forget();
        this.#notify(instance);
      },
      onForeignStart: () => void this.secondWriters.killAll(),
      onOomKill: (id) => this.#oomKills.set(id, (this.#oomKills.get(id) ?? 0) + 1),
      onSilence: () => {
        // The next list then asks for `/info`, and fails if containerd hangs.
        this.#machine = undefined;
        this.#notify();
      },
      onLive: (live) => {
        if (live) this.#hasEventStream = true;
        else this.#stopCaching();
      },
    });
  }

  /** Drops cached answers when the event stream is down: Docker may even have been upgraded. */
  #stopCaching(): void {
    forgetApiVersion(this.#options);
    this.#machine = undefined;
    this.#dataRoot.forget();
    this.#hasEventStream = false;
    this.secondWriters.cancelRetry();
    this.#forgetAll();
  }

  #forget(id: string): void {
    this.#changes++;
    this.#cachedUnits.delete(id);
    this.#recentContainers.forget();
  }

  #forgetAll(): void {
    this.#changes++;
    this.#cachedUnits.clear();
    this.#recentContainers.forget();
  }
}
