// The mesh agent of a node: serves each configured service on its ports, with one copy of the cluster's records per
// store.
// Guarantees: a broken file, certificate or port affects only its own service; a reload resolves when it is in effect,
// and reloads run one after another; on stop, open streams may finish until a deadline.
import { contain } from '#platform/exceptions.ts';
import type { BasePorts, Store } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { calledName, parseCalledName } from '#model/core/address.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { CallView, ConnectionView, EndpointsView, PoliciesView, RecordText } from '#model/network/sidecar-view.ts';
import { isValidAt } from '#plan/certificates/lifetime.ts';
import { anyService } from '#plan/network/policies/policy-order.ts';
import { type Refusal, Refusals } from '#plan/network/policies/refusal-counts.ts';
import type { StoreIdentity, StoreOptions } from '#store/options.ts';
import { countedTogether, type InboundCount, type ServedService } from './admin.ts';
import type { ClusterConfig, ServiceConfig } from './config/config.ts';
import { ConfigSource, watchPath } from './config/config-watch.ts';
import { Discovery } from './discovery/discovery.ts';
import { readIdentity } from './config/identity.ts';
import { Clients } from '#mesh-agent/io/client-shares.ts';
import { listeningAt, reclaimPaths } from './io/listen.ts';
import { RecentCalls } from './telemetry/recent-calls.ts';
import { RequestHistory } from './telemetry/request-history.ts';
import type { CountedRequests } from '#plan/explain/usage/requests.ts';
import { MeshService, type ServicePorts } from './service.ts';
import { AddressTable } from './names/address-table.ts';
import type { Caller } from './names/callers.ts';
import { Names, type NamesConfig } from './names/names.ts';
import type { LocalPorts } from './outbound/shortcut.ts';
import type { Serving } from './handover.ts';

export interface MeshAgentOptions
  extends BasePorts,
    Pick<ServicePorts, 'accessLog' | 'hasLocalCalls' | 'limits' | 'metrics' | 'settings'> {
  /** Directories of files, or single files. */
  config: readonly string[];
  stateDir: string | undefined;
  /**
   * Opens the configured store. Over https the client uses `identity` if no certificate is configured.
   * `currentEndpoints` returns those of the latest configuration.
   */
  openStore: (
    cluster: ClusterConfig,
    follow: Required<Pick<StoreOptions, 'identity' | 'currentEndpoints'>>,
  ) => Promise<Store>;
  /** How often to check files, in addition to watching them. */
  lookMs: number;
  /**
   * Replaces another process, which serves until this one is ready: this one first loads all records of its services.
   */
  takesOver?: boolean;
  /** Absent if containers do not call services by name. */
  names?: NamesConfig | undefined;
}

interface Cluster {
  discovery: Discovery;
  addresses: AddressTable;
  store: Store;
  localPorts: LocalPorts;
}

const what = 'configuration';
const settleMs = 50;
const discoveryIdleMs = 600_000;
const maxTargets = 512;
/** How long a next process waits for the records of its services. Meanwhile the previous one serves. */
const takeOverMs = 30_000;

export class MeshAgent implements Serving {
  readonly listeningAt = listeningAt;
  readonly clients: Clients;
  readonly #options: MeshAgentOptions;
  readonly #source: ConfigSource;
  readonly #services = new Map<string, MeshService>();
  /** Removed or replaced services whose connections are still open. */
  readonly #closing = new Set<MeshService>();
  readonly #clusters = new Map<string, Promise<Cluster>>();
  readonly #openClusters = new Map<string, Cluster>();
  /** Current endpoints of each store, from the latest configuration. */
  readonly #storeEndpoints = new Map<string, readonly string[]>();
  readonly #refusals = new Refusals();
  readonly #recentCalls = new RecentCalls();
  readonly #requests: RequestHistory;
  readonly #names: Names | undefined;
  #problems = new Map<string, string>();
  /** Services whose latest configuration is not fully applied. */
  readonly #unfinished = new Set<string>();
  #reloading: Promise<void> = Promise.resolve();
  #isReloadWaiting = false;
  #watchers: { cancel(): void }[] = [];
  #timer: { cancel(): void } | undefined;
  #settle: { cancel(): void } | undefined;
  #started = false;
  #stopped = false;
  readonly #began = Promise.withResolvers<void>();
  #isHeld = false;
  #isLeaving = false;

  constructor(options: MeshAgentOptions) {
    this.#options = options;
    this.#requests = new RequestHistory(options.clock);
    this.#source = new ConfigSource(options.config);
    this.clients = new Clients(options.limits, options.clock);
    this.#names = options.names && new Names(options.names, options);
  }

  /** Starts serving. Throws PhotonError `invalid_config` if the configuration path is unreadable. */
  async start(): Promise<void> {
    const { config, clock, log, settings, lookMs, metrics } = this.#options;
    if (settings.forceDisabled) {
      log.warn(
        { condition: 'mtls_force_disabled' },
        'MTLS_FORCE_DISABLED is set: ALL CALLS ARE PLAINTEXT, and every caller is accepted. For tests only',
      );
    }
    await this.#reload();
    // After the services are known, as their callers are refused before that.
    await this.#names?.start();
    this.#started = true;
    this.#began.resolve();
    const reload = contain(what, undefined, () => this.#reloadQuietly());
    const changed = (): void => {
      this.#settle?.cancel();
      this.#settle = clock.after(settleMs, reload);
    };
    this.#watchers = config.map((path) => watchPath(path, contain(what, undefined, changed)));
    this.#timer = repeat(clock, lookMs, what, () => {
      metrics.staleSeconds.set(this.#staleMs() / 1000);
      metrics.unreadBytes.reset();
      for (const { name, backlog } of this.clients.all())
        if (backlog.bytes > 0) metrics.unreadBytes.set({ client: name }, backlog.bytes);
      return this.#reloadQuietly();
    });
  }

  async reload(): Promise<ServedService[]> {
    await this.#reload();
    return this.services();
  }

  /**
   * Lists the served services. It is empty until names are answered: the node's agent then starts the first container
   * of a service.
   */
  services(): ServedService[] {
    if (!this.#started) return [];
    const names = new Set([...this.#services.keys(), ...this.#problems.keys()]);
    return [...names].sort().map((service) => {
      const running = this.#services.get(service);
      const subsets = running?.subsets() ?? [];
      const unreached = running?.unreached() ?? [];
      const plainCalls = running?.plainCalls() ?? [];
      return {
        service,
        config_digest: running?.config.digest ?? '',
        instances: running?.accepting ?? [],
        fingerprint_sha256: running?.fingerprintSha256 ?? '',
        trusts: running?.trusts ?? [],
        problems: this.problemsOf(service),
        taken: [...(running?.taken() ?? []), ...(this.#names?.taken() ?? [])],
        closed_streams: running?.closedStreams(),
        ...(subsets.length > 0 && { subsets }),
        ...(unreached.length > 0 && { unreached }),
        ...(plainCalls.length > 0 && { plain_calls: plainCalls }),
      };
    });
  }

  problemsOf(service: string): string[] {
    const problem = this.#problems.get(service);
    const forced = this.#options.settings.forceDisabled ? ['MTLS_FORCE_DISABLED is set: no call is protected'] : [];
    return [...forced, ...(problem === undefined ? [] : [problem]), ...(this.#services.get(service)?.problems() ?? [])];
  }

  /**
   * Counts the inbound connections and calls of a service or one of its instances. Returns undefined for an unknown
   * one.
   */
  connections(service: string, instance: string | undefined): InboundCount | undefined {
    const found = this.#services.get(service);
    if (!found) return undefined;
    const inbound = found.inboundOf(instance);
    if (instance !== undefined && inbound.length === 0) return undefined;
    const counts = inbound.map((listener) => ({
      inbound: listener.open,
      accepting: listener.listening,
      ...listener.calls(),
    }));
    return countedTogether(counts) ?? { inbound: 0, accepting: false, calls: 0, failed: 0 };
  }

  /** Lists the open connections that have this service as their caller or their callee. */
  live(service: string): ConnectionView[] {
    const name = new RegExp(`(^|/service/)${service}$`);
    return [...this.#services.values()]
      .flatMap((service) => service.connections())
      .filter(({ source, target }) => name.test(source) || parseCalledName(target).service === service);
  }

  /** Returns the known endpoints of a service, and how this sidecar's services reach them. */
  endpoints(service: string): EndpointsView {
    const found = [...this.#openClusters.values()].flatMap(
      ({ discovery }) => discovery.targets().get(service) ?? [],
    )[0];
    const endpoints = (found?.endpoints ?? []).map(({ instanceId, ip, port, meshPort }) => ({
      instance_id: instanceId,
      ip,
      port,
      mesh_port: meshPort,
    }));
    const ports = [service, ...[...(found?.extra.keys() ?? [])].map((port) => calledName({ service, port }))];
    const ways = [...this.#services.values()].flatMap((service) => ports.flatMap((port) => service.ways(port)));
    return { service, exists: found?.exists ?? false, endpoints, ways };
  }

  /** Returns the policies of a service, or all for `*`. */
  policies(service: string): PoliciesView {
    const concerns = (...named: string[]): boolean =>
      service === anyService || named.includes(service) || named.includes(anyService);
    const policies = [...this.#openClusters.values()].flatMap(({ discovery }) => discovery.policies());
    return {
      pairs: [...this.#services.values()]
        .flatMap((service) => service.pairs())
        .filter((view) => view.source === service || view.target === service),
      policies: policies.filter((policy) => concerns(policy.source_service, policy.target_service)),
      stale_ms: Math.round(this.#staleMs()),
    };
  }

  recordTexts(keys: readonly string[]): RecordText[] {
    return [...this.#openClusters.values()].flatMap(({ addresses, discovery }) =>
      keys.map((key) => ({ key, text: discovery.textOf(key) ?? addresses.textOf(key) ?? '' })),
    );
  }

  takeRefusals(): Refusal[] {
    return this.#refusals.take();
  }

  takeRequests(): CountedRequests[] {
    return this.#requests.take();
  }

  seenCalls(): CallView[] {
    for (const service of this.#services.values())
      for (const inbound of service.inboundOf(undefined)) inbound.noteCallers();
    return this.#recentCalls.all(this.#options.clock.now());
  }

  /** Returns why part of the work is not done, or undefined. */
  unready(): string | undefined {
    if (this.#stopped) return 'stopping';
    if (!this.#started) return 'starting';
    const broken = [...new Set([...this.#services.keys(), ...this.#problems.keys()])].flatMap((service) =>
      this.problemsOf(service),
    );
    const unknown = [...this.#openClusters.values()]
      .filter(({ discovery }) => !discovery.isKnown)
      .map(() => 'policies are not loaded from the store yet');
    for (const [name, { lacksRecord }] of this.#services)
      if (lacksRecord) unknown.push(`${name} is not loaded from the store yet`);
    const staleS = Math.round(this.#staleMs() / 1000);
    const stale = staleS > 0 ? [`the store is unreachable; policies and revocations are ${staleS} s old`] : [];
    const found = [...broken, ...(this.#names?.problems() ?? []), ...unknown, ...stale];
    return found.length === 0 ? undefined : found.join('\n');
  }

  /** Returns the maximum age of policies and revocations. */
  #staleMs(): number {
    return Math.max(0, ...[...this.#openClusters.values()].map(({ discovery }) => discovery.staleMs() ?? 0));
  }

  /** Ignores changes while the next process starts. If that fails, `hold(false)` applies them here. */
  async hold(isHeld: boolean): Promise<void> {
    this.#isHeld = isHeld;
    if (isHeld) return this.#reloading.catch(() => undefined);
    await reclaimPaths();
    await this.#reloadQuietly();
  }

  /**
   * Checks whether this process serves as well as the process that it replaces. Resolves when its configuration is in
   * effect.
   */
  async hasBegun(): Promise<boolean> {
    await this.#began.promise;
    return [...this.#openClusters.values()].every(({ discovery }) => discovery.isKnown);
  }

  /**
   * Leaves new connections to the next process. Resolves after the last open one ends. Keeps following store and
   * configuration until it is stopped.
   */
  async leave(withinMs: number): Promise<void> {
    this.#isLeaving = true;
    this.#isHeld = false;
    await this.#reloading.catch(() => undefined);
    await Promise.all([
      this.#names?.leave(),
      ...[...this.#services.values()].map((service) => service.leave(withinMs)),
    ]);
  }

  /** Stops watching the configuration, drains and closes all services, and then closes the stores. */
  async stop(): Promise<void> {
    this.#stopped = true;
    for (const watcher of this.#watchers) watcher.cancel();
    this.#timer?.cancel();
    this.#settle?.cancel();
    const namesStopped = this.#names?.stop();
    await this.#reloading.catch(() => undefined);
    await Promise.all([
      namesStopped,
      ...[...this.#services.values()].map((service) => service.close(this.#options.limits.drainMs)),
    ]);
    this.#services.clear();
    await Promise.all([...this.#clusters.keys()].map((key) => this.#closeCluster(key)));
  }

  #reloadQuietly(): Promise<void> {
    return this.#reload().catch((thrown: unknown) =>
      this.#options.log.error({ err: thrown }, 'could not read the configuration; the previous one stays in effect'),
    );
  }

  /** Reloads the configuration after the running reload. Callers share a reload that has not begun yet. */
  #reload(): Promise<void> {
    if (this.#isReloadWaiting) return this.#reloading;
    this.#isReloadWaiting = true;
    this.#reloading = this.#reloading
      .catch(() => undefined)
      .then(() => {
        this.#isReloadWaiting = false;
        return this.#stopped || this.#isHeld ? undefined : this.#readAndApply();
      });
    return this.#reloading;
  }

  /** Reads the configuration files, and adds, updates and removes services to match them. */
  async #readAndApply(): Promise<void> {
    const { services, problems } = await this.#source.read();
    for (const [service, problem] of problems) {
      if (this.#problems.get(service) !== problem)
        this.#options.log.error({ service, problem }, 'ignoring an invalid configuration file');
    }
    this.#problems = problems;
    const gone = [...this.#services].filter(([name]) => !services.has(name));
    for (const [name, service] of gone) this.#remove(name, service);
    for (const service of [...this.#closing, ...this.#services.values()])
      service.keepApps(services.get(service.config.name)?.instances ?? []);
    await Promise.all([...services.values()].map((config) => this.#applyOne(config)));
    this.#names?.follow([...this.#services.values()].flatMap((service) => this.#callerOf(service)));
    await this.#closeUnused();
    for (const name of this.#services.keys())
      this.#options.metrics.problems.set({ service: name }, this.problemsOf(name).length);
  }

  /** Describes a service as a caller of names. Returns an empty list until its cluster's addresses are loaded. */
  #callerOf(service: MeshService): Caller[] {
    const { name, allow, cluster, forwardsDns, onlyStack } = service.config;
    const addresses = this.#openClusters.get(clusterKey(cluster))?.addresses;
    return addresses
      ? [
          {
            service: name,
            subnets: allow,
            addresses,
            names: service.names,
            hasOwnServers: !forwardsDns,
            onlyStack,
            admits: (socket) => service.admits(socket),
            call: (socket, target) => service.call(socket, target),
            carry: (stream, target) => service.carry(stream, target),
          },
        ]
      : [];
  }

  /**
   * Applies the configuration of one service, and starts or replaces it if needed. A failure becomes that service's
   * problem.
   */
  async #applyOne(config: ServiceConfig): Promise<void> {
    try {
      const running = this.#services.get(config.name);
      if (running?.config.digest === config.digest && !this.#unfinished.has(config.name)) {
        await running.loadIdentity();
        return;
      }
      this.#unfinished.add(config.name);
      this.#storeEndpoints.set(clusterKey(config.cluster), config.cluster.chainfire_endpoint);
      // Replace a service whose changes cannot be applied in place.
      if (running && !canApplyInPlace(running.config, config)) this.#remove(config.name, running);
      if (this.#isLeaving && !this.#services.has(config.name)) return;
      const service = this.#services.get(config.name) ?? (await this.#create(config));
      await service.apply(config);
      this.#unfinished.delete(config.name);
      this.#options.log.info({ service: config.name, config_digest: config.digest }, 'configuration in effect');
    } catch (thrown) {
      this.#problems.set(config.name, thrown instanceof PhotonError ? thrown.explain() : String(thrown));
      this.#options.log.error({ err: thrown, service: config.name }, 'could not serve a service');
    }
  }

  /** Creates and registers a service. A sidecar that replaces another first waits for the service's records. */
  async #create(config: ServiceConfig): Promise<MeshService> {
    const { addresses, discovery, localPorts } = await this.#cluster(config);
    if (this.#options.takesOver && !this.#started) await this.#waitForRecords(discovery, config.name);
    const service = new MeshService(config, {
      ...this.#options,
      clients: this.clients,
      discovery,
      addresses,
      localPorts,
      refusals: this.#refusals,
      recentCalls: this.#recentCalls,
      requests: this.#requests,
    });
    this.#services.set(config.name, service);
    return service;
  }

  /**
   * Waits for a service's records before sharing its ports, or it would refuse callers of the previous process. Throws
   * PhotonError.
   */
  async #waitForRecords(discovery: Discovery, service: string): Promise<void> {
    const found = await discovery.targetKnown(service, takeOverMs);
    if (!found?.known || !discovery.isKnown)
      throw new PhotonError('store_unreachable', `the records of ${service} are not loaded from the store`);
  }

  /** Removes a service, whose connections then drain in the background. */
  #remove(name: string, service: MeshService): void {
    this.#services.delete(name);
    this.#unfinished.delete(name);
    this.#closing.add(service);
    service
      .close(this.#options.limits.drainMs)
      .finally(() => this.#closing.delete(service))
      .catch((thrown: unknown) => this.#options.log.error({ err: thrown, service: name }, 'could not close a service'));
    this.#options.metrics.certificateExpiry.remove({ service: name });
    this.#options.metrics.problems.remove({ service: name });
    this.#options.log.info({ service: name }, 'service removed');
  }

  /**
   * Returns the connection to a service's cluster, and opens it if needed. After a failure, the next call tries again.
   */
  #cluster(config: ServiceConfig): Promise<Cluster> {
    const key = clusterKey(config.cluster);
    const found = this.#clusters.get(key);
    if (found) return found;
    const opened = this.#openCluster(config).then((cluster) => {
      this.#openClusters.set(key, cluster);
      return cluster;
    });
    this.#clusters.set(key, opened);
    opened.catch(() => this.#clusters.delete(key));
    return opened;
  }

  /** Connects to the store of a service's cluster, and starts to follow its instances and addresses. */
  async #openCluster({ cluster, identity }: ServiceConfig): Promise<Cluster> {
    const { openStore, stateDir, clock, random, log } = this.#options;
    const initialIdentity =
      identity &&
      (await Promise.resolve(identity)
        .then(readIdentity)
        .catch(() => undefined));
    let storeIdentity: StoreIdentity = initialIdentity
      ? { ca: initialIdentity.bundle, cert: initialIdentity.cert, key: initialIdentity.key }
      : {};
    const key = clusterKey(cluster);
    const store = await openStore(cluster, {
      identity: () => (storeIdentity = this.#storeIdentity(key) ?? storeIdentity),
      currentEndpoints: () => this.#storeEndpoints.get(key) ?? cluster.chainfire_endpoint,
    });
    const discovery = new Discovery({
      store,
      clusterId: cluster.cluster_id,
      clock,
      random,
      log,
      stateDir,
      idleMs: discoveryIdleMs,
      maxTargets,
    });
    await discovery.open();
    return { discovery, store, addresses: await this.#openAddresses(discovery, cluster), localPorts: new Map() };
  }

  async #openAddresses(discovery: Discovery, { cluster_id: clusterId }: ClusterConfig): Promise<AddressTable> {
    const { clock, takesOver } = this.#options;
    const addresses = new AddressTable({ discovery, clusterId, range: this.#names?.range, clock });
    await addresses.open();
    if (takesOver && !this.#started) await addresses.waitFor(() => addresses.isKnown, takeOverMs);
    return addresses;
  }

  /** Returns the identity of any service that uses this store: to the store, all sidecars are one user. */
  #storeIdentity(cluster: string): StoreIdentity | undefined {
    for (const { config, identity } of this.#services.values())
      if (identity && clusterKey(config.cluster) === cluster && isValidAt(identity, this.#options.clock.now()))
        return identity.pem;
    return undefined;
  }

  async #closeUnused(): Promise<void> {
    const used = new Set([...this.#services.values()].map(({ config }) => clusterKey(config.cluster)));
    for (const key of this.#clusters.keys()) if (!used.has(key)) await this.#closeCluster(key);
  }

  async #closeCluster(key: string): Promise<void> {
    const opened = this.#clusters.get(key);
    this.#clusters.delete(key);
    this.#openClusters.delete(key);
    this.#storeEndpoints.delete(key);
    const cluster = await opened?.catch(() => undefined);
    await cluster?.addresses.close();
    await cluster?.discovery.close();
    await cluster?.store.close();
  }
}

function canApplyInPlace(before: ServiceConfig, after: ServiceConfig): boolean {
  return before.protocol === after.protocol && clusterKey(before.cluster) === clusterKey(after.cluster);
}

/** Returns the key of a cluster's settings, without the endpoints: a store that has moved is still the same. */
function clusterKey({ chainfire_endpoint: _endpoints, ...cluster }: ClusterConfig): string {
  return JSON.stringify(cluster, Object.keys(cluster).sort());
}
