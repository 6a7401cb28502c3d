// One service of the node: its inbound ports, control port, fixed upstream ports and identity.
// Guarantees: a configuration change affects only what changed, and closes no other connection; a port that cannot be
// opened is reported as a problem and retried; an invalid certificate leaves the previous one in use.
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { contain } from '#platform/exceptions.ts';
import type { Log, BasePorts } from '#platform/ports.ts';
import { trafficSettingsOf } from '#model/network/defaults.ts';
import { reservedService } from '#model/network/rules.ts';
import { calledName } from '#model/core/address.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import type {
  ConnectionView,
  PairView,
  CallPathView,
  PlainCall,
  UnreachedTarget,
} from '#model/network/sidecar-view.ts';
import {
  admits,
  type Caller,
  describeRule,
  type ModeSettings,
  type PolicyQuery,
  resolvePolicy,
} from '#plan/network/policies/mtls-policy.ts';
import { type AccessQuery, decideAccess, describeAccess } from '#plan/network/policies/access-policy.ts';
import { asksForTls } from '#plan/network/policies/local-calls.ts';
import { commonNetwork, networkLookup } from '#plan/network/policies/networks.ts';
import { anyService, namedSources } from '#plan/network/policies/policy-order.ts';
import type { Refusals } from '#plan/network/policies/refusal-counts.ts';
import { AccessLog, type AccessLogMode } from './telemetry/access-log.ts';
import { Calls } from './outbound/router.ts';
import {
  formatAddress,
  type IdentityFiles,
  inboundName,
  type LocalAddress,
  type ServiceConfig,
} from './config/config.ts';
import type { Discovery } from './discovery/discovery.ts';
import { type Identity, type IdentityText, loadIdentity, readIdentity } from './config/identity.ts';
import { Inbound } from './inbound/listener.ts';
import type { PolicyResult } from './inbound/options.ts';
import { SubsetChecks } from './inbound/subset-checks.ts';
import { subsetIn } from './io/server-names.ts';
import { CallFailure } from './io/call-failure.ts';
import type { Client, Clients } from '#mesh-agent/io/client-shares.ts';
import type { Limits } from './io/limits.ts';
import type { MeshMetrics } from './telemetry/metrics.ts';
import type { RecentCalls } from './telemetry/recent-calls.ts';
import type { RequestHistory } from './telemetry/request-history.ts';
import type { AddressTable, StackNames } from './names/address-table.ts';
import type { NamesOfCaller } from './names/dns-server.ts';
import { Outbound } from './outbound/listener.ts';
import { LocalConnections, openLocalPort } from './outbound/local-connections.ts';
import { localPortKey, type LocalPorts } from './outbound/shortcut.ts';
import { Streams } from './streams/streams.ts';

export interface ServicePorts extends BasePorts {
  discovery: Discovery;
  addresses: AddressTable;
  settings: Omit<ModeSettings, 'config'>;
  /** Of all services. */
  clients: Clients;
  limits: Limits;
  metrics: MeshMetrics;
  refusals: Refusals;
  recentCalls: RecentCalls;
  requests: RequestHistory;
  accessLog: AccessLogMode;
  takesOver?: boolean;
  /** Whether requests between the services of this process may take shortcuts. */
  hasLocalCalls: boolean;
  /** Of the same cluster. */
  localPorts: LocalPorts;
}

interface Listener {
  stop: (drainMs: number) => Promise<void>;
  /** Resolves when the last connection has closed. */
  leave: (withinMs: number) => Promise<void>;
}

const retryMs = 1000;

/** Where the service listens. */
interface Place {
  address: string;
  /** For callers of the service, not for its app. */
  isInbound: boolean;
}

export class MeshService {
  /** Host names that only the stack of the app knows. */
  readonly names: NamesOfCaller = {
    current: () => this.#currentNames(),
    loaded: (ms) => this.#loadNames(ms),
    target: (service, ms) => this.#ports.discovery.targetKnown(service, ms, this.#config.name),
  };
  readonly #ports: ServicePorts;
  readonly #log: Log;
  readonly #accessLog: AccessLog;
  /** The service's own app. */
  readonly #client: Client;
  readonly #calls: Calls;
  readonly #outbound: Outbound;
  readonly #streams: Streams;
  /** By `inboundName`. */
  readonly #inbound = new Map<string, Inbound>();
  /** The inbound ports of `#inbound`, and those that are still closing. */
  readonly #openInbounds = new Set<Inbound>();
  /** Of the instances with subsets, by their id. */
  readonly #checks = new Map<string, SubsetChecks>();
  readonly #listeners = new Map<string, Listener>();
  /** Connections of the app to virtual addresses. */
  readonly #virtualAddressConnections = new LocalConnections();
  readonly #portProblems = new Map<string, { message: string; isInbound: boolean; taken?: string }>();
  readonly #subscription: { cancel(): void };
  readonly #stopping = new Set<Promise<void>>();
  #config: ServiceConfig;
  #identity: Identity | undefined;
  #identityProblem: string | undefined;
  /** Digest of the last files that were checked. */
  #checkedIdentity: string | undefined;
  #unpin: (() => void) | undefined;
  #retry: { cancel(): void } | undefined;
  #listening: Promise<void> = Promise.resolve();
  #accepting: string[] = [];
  #isLeaving = false;
  #closed = false;
  #stack: string | undefined;

  constructor(config: ServiceConfig, ports: ServicePorts) {
    this.#config = config;
    this.#ports = ports;
    this.#log = ports.log.child({ service: config.name });
    const { cluster_id: clusterId, environment, node_id: nodeId } = config.cluster;
    const settings = (): ModeSettings => ({ ...ports.settings, config: this.#config.mode });
    this.#accessLog = new AccessLog(this.#log, ports.accessLog, ports.random);
    this.#client = ports.clients.of(config.name);
    const shared = { ...ports, service: config.name, clusterId, log: this.#log };
    this.#calls = new Calls({
      ...shared,
      environment,
      nodeId,
      identity: () => this.#identity,
      settings,
      ownHosts: () => this.#ownHosts(),
    });
    const stackNames = (): StackNames | Promise<StackNames> => this.#currentNames() ?? this.#loadedNames();
    const stackOf = (target: string): string | undefined => ports.discovery.watched(target)?.stack;
    const outboundOf = (clientFor: (target: string) => Client): Outbound =>
      new Outbound({ ...shared, stackNames, stackOf, clientFor, calls: this.#calls, accessLog: this.#accessLog });
    this.#outbound = outboundOf((target) =>
      config.name === reservedService ? ports.clients.of(config.name, stackOf(target)) : this.#client,
    );
    this.#streams = new Streams({
      ...shared,
      outboundFor: (route) => outboundOf(() => ports.clients.of(`${config.name} ${route}`)),
    });
    this.#subscription = ports.discovery.onChange((service) => this.#discovered(service));
  }

  get config(): ServiceConfig {
    return this.#config;
  }

  get identity(): Identity | undefined {
    return this.#identity;
  }

  /** Fingerprints of the trusted roots. */
  get trusts(): string[] {
    return (this.#identity?.anchors ?? []).map(({ raw }) => fingerprintSha256(raw));
  }

  get fingerprintSha256(): string {
    return this.#identity?.fingerprintSha256 ?? '';
  }

  /**
   * Lists the instances that can be called: their ports and their apps' upstream ports are open, and policies and
   * record are known.
   */
  get accepting(): string[] {
    return this.#ports.discovery.isKnown && !this.lacksRecord && (this.#identity || !this.#config.identity)
      ? this.#accepting
      : [];
  }

  /**
   * Checks whether the policies are loaded, but the service's own record is not: until then, it refuses callers without
   * mTLS.
   */
  get lacksRecord(): boolean {
    const { discovery } = this.#ports;
    return discovery.isKnown && discovery.target(this.#config.name)?.known === false;
  }

  problems(): string[] {
    const ports = [...this.#portProblems.values()].map(({ message }) => message);
    return [...(this.#identityProblem === undefined ? [] : [this.#identityProblem]), ...ports];
  }

  /** Lists the listen addresses that another process uses, and whose callers reach that process. */
  taken(): string[] {
    return [...this.#portProblems.values()].flatMap(({ taken }) => taken ?? []);
  }

  closedStreams(): Record<string, string> | undefined {
    return this.#streams.closed(this.#config.streams);
  }

  /** Lists the instances that are in a subset. */
  subsets(): [instance: string, subset: string][] {
    return [...this.#checks].flatMap(([id, { membership }]): [string, string][] =>
      membership ? [[id, subsetIn(membership)]] : [],
    );
  }

  /** Returns the inbound ports of an instance, or of all instances. */
  inboundOf(instance: string | undefined): Inbound[] {
    return [...this.#inbound.values()].filter(({ instanceId }) => instance === undefined || instanceId === instance);
  }

  /** Lists the service's open connections, inbound and outbound. */
  connections(): ConnectionView[] {
    const { name } = this.#config;
    const inbound = [...this.#inbound.values()].flatMap((listener) => listener.connections());
    return [
      ...inbound.map(({ peer = anyService, transport = 'unknown', ...rest }) => ({
        source: peer,
        target: name,
        side: 'inbound' as const,
        transport,
        ...rest,
      })),
      ...this.#calls
        .live()
        .map(({ endpoint, ...rest }) => ({ source: name, side: 'outbound' as const, remote: endpoint, ...rest })),
    ];
  }

  ways(target: string): CallPathView[] {
    return this.#calls.ways(target);
  }

  unreached(): UnreachedTarget[] {
    return this.#calls.unreached();
  }

  plainCalls(): PlainCall[] {
    return this.#calls.plainCalls();
  }

  /** Returns how calls from and to this service are secured. */
  pairs(): PairView[] {
    const query = this.#policyQuery();
    const servicesOnSharedNetworks = [...this.#ports.discovery.networks().keys()].filter((key) =>
      commonNetwork(query.networksOf, key, query.target),
    );
    const inbound = [...new Set([anyService, ...namedSources(query, () => true), ...servicesOnSharedNetworks])].map(
      (source): PairView => {
        const { accepts, rule } = resolvePolicy({ ...query, source });
        const access = decideAccess(query, source === anyService ? undefined : source);
        return {
          source,
          target: query.target,
          side: 'inbound',
          transports: [...accepts],
          rule: describeRule(rule),
          access: access.allowed ? 'allow' : 'deny',
          access_rule: describeAccess(access.rule),
        };
      },
    );
    return [...(this.#config.instances.length > 0 ? inbound : []), ...this.#calls.pairs()];
  }

  /** Applies a configuration with the same cluster and protocol as before. */
  async apply(config: ServiceConfig): Promise<void> {
    this.#config = config;
    this.#outbound.allow(
      config.allow,
      config.instances.map(({ app }) => app.host),
    );
    await this.#checkSubsets();
    await this.loadIdentity();
    // Also without instances: its own record says to which stack it belongs.
    this.#unpin ??= this.#ports.discovery.pin(config.name);
    await this.#listenInTurn();
    await this.#streams.apply(config.streams);
    this.#calls.changed();
    this.#recheck();
  }

  /**
   * Starts the subset checks of new instances. A process that takes over from another waits for the first results, as
   * its callers would otherwise see the instances in no subset and close their connections.
   */
  async #checkSubsets(): Promise<void> {
    for (const { id, subsets } of this.#config.instances) {
      if (!subsets || this.#checks.has(id)) continue;
      const onChecked = (): void => {
        for (const inbound of this.#openInbounds) if (inbound.instanceId === id) inbound.subsetChecked();
      };
      const ports = () => this.#config.instances.filter((instance) => instance.id === id);
      this.#checks.set(
        id,
        new SubsetChecks({ ...this.#ports, log: this.#log.child({ instance: id }), ports, onChecked }),
      );
    }
    // `#unpin` is unset only while the first configuration is applied.
    if (this.#ports.takesOver && !this.#unpin)
      await Promise.all([...this.#checks.values()].map(({ checked }) => checked));
  }

  #keepChecks(instances: ServiceConfig['instances']): void {
    for (const [id, checks] of this.#checks) {
      if (instances.some((instance) => instance.id === id)) continue;
      this.#checks.delete(id);
      checks.close();
    }
  }

  /** Checks whether the app may open another connection; if so, counts it. */
  admits(socket: Duplex): boolean {
    return this.#client.connect(socket);
  }

  /** Returns the host names of this service's stack; undefined until its record and the addresses are loaded. */
  #currentNames(): StackNames | undefined {
    const { addresses, discovery } = this.#ports;
    const own = discovery.target(this.#config.name);
    // An app whose record was deleted keeps its names until it has ended.
    if (typeof own?.record === 'object') this.#stack = own.stack;
    return own?.known && (this.#stack === undefined || addresses.isKnown) ? addresses.namesIn(this.#stack) : undefined;
  }

  async #loadNames(withinMs: number): Promise<void> {
    const { addresses, discovery } = this.#ports;
    await Promise.all([
      discovery.targetKnown(this.#config.name, withinMs),
      addresses.waitFor(() => addresses.isKnown, withinMs),
    ]);
  }

  async #loadedNames(): Promise<StackNames> {
    await this.#loadNames(this.#ports.limits.discoveryMs);
    const names = this.#currentNames();
    if (!names)
      throw new CallFailure(
        'discovery_unavailable',
        `the record of ${this.#config.name} is not loaded from the store yet`,
      );
    return names;
  }

  /** Serves a connection of the app to the virtual address of another service. */
  call(socket: Socket, service: string): Promise<void> {
    this.#virtualAddressConnections.add(socket);
    return this.#outbound.upstream(socket, { service, isChecked: true });
  }

  /** Carries the datagrams of a UDP client to a service. */
  carry(stream: Duplex, service: string): Promise<void> {
    return this.#outbound.carry(stream, service);
  }

  /** Reads key, certificate and bundle again; returns whether they changed. */
  async loadIdentity(): Promise<boolean> {
    const { identity: files, name, cluster } = this.#config;
    if (!files) return false;
    try {
      const text = await this.#readIdentity(files);
      if (!text) return false;
      const identity = loadIdentity(files, text, {
        clusterId: cluster.cluster_id,
        service: name,
        now: this.#ports.clock.now(),
      });
      this.#identityProblem = undefined;
      if (identity.version === this.#identity?.version) return false;
      this.#identity = identity;
    } catch (thrown) {
      this.#identityProblem = asPhotonError(thrown).explain();
      this.#log.error(
        { err: thrown },
        this.#identity ? 'could not use the new certificate; the previous one stays in use' : 'no usable certificate',
      );
      return false;
    }
    this.#ports.metrics.certificateExpiry.set({ service: name }, this.#identity.notAfter / 1000);
    this.#log.info(
      { fingerprint: this.#identity.fingerprintSha256, spiffe_id: this.#identity.spiffeId },
      'certificate in use for new handshakes',
    );
    for (const inbound of this.#inbound.values()) inbound.setIdentity(this.#identity);
    this.#calls.changed();
    this.#recheck();
    return true;
  }

  /**
   * Reads the identity; undefined if its files have not changed since the last check, as loading a certificate leaks
   * native memory.
   */
  async #readIdentity(files: IdentityFiles): Promise<IdentityText | undefined> {
    const checked = this.#checkedIdentity;
    // After a read error, the same files are checked again.
    this.#checkedIdentity = undefined;
    const text = readIdentity(files);
    this.#checkedIdentity = text.digest;
    if (text.digest === checked) return undefined;
    // Calls continue between the certificates of many services.
    await new Promise((resolve) => setImmediate(resolve));
    return text;
  }

  /** Leaves its ports to the next process, which listens there too. Resolves when the last connection has closed. */
  async leave(withinMs: number): Promise<void> {
    this.#isLeaving = true;
    await this.#listening;
    this.#outbound.leave(withinMs);
    // Closes idle connections that were kept for further calls.
    this.#calls.close();
    const leaving = [...this.#listeners.values()].map(({ leave }) => leave(withinMs));
    await Promise.all([this.#virtualAddressConnections.closed(), this.#streams.leave(withinMs), ...leaving]);
  }

  /** Stops the subset checks of all instances except `instances`, and opens no further connections to their apps. */
  keepApps(instances: ServiceConfig['instances']): void {
    for (const inbound of this.#openInbounds)
      if (!instances.some(({ id }) => id === inbound.instanceId)) inbound.forgetApp();
    this.#keepChecks(instances);
  }

  /** Stops accepting, lets open connections finish for up to drainMs, then resets them. */
  async close(drainMs: number): Promise<void> {
    this.#closed = true;
    this.#retry?.cancel();
    this.#unpin?.();
    const stopped = [...[...this.#listeners.values()].map(({ stop }) => stop(drainMs)), this.#streams.close(drainMs)];
    this.#listeners.clear();
    const { clock } = this.#ports;
    const deadline = clock.after(drainMs, () => this.#calls.abort());
    await this.#listening;
    await Promise.all([
      this.#virtualAddressConnections.drain(clock, drainMs, () => this.#outbound.closeIdle()),
      ...stopped,
      ...this.#stopping,
    ]);
    deadline.cancel();
    this.#subscription.cancel();
    this.#keepChecks([]);
    this.#outbound.close();
    this.#calls.stop();
  }

  /** Returns the addresses of this node, where its instances accept calls. */
  #ownHosts(): ReadonlySet<string> {
    return new Set(this.#config.instances.map(({ bind }) => bind.host));
  }

  #discovered(service: string | undefined): void {
    this.#calls.changed();
    if (service === undefined || service === this.#config.name) this.#recheck();
  }

  #recheck(): void {
    for (const inbound of this.#inbound.values()) inbound.recheck();
  }

  /** Decides whether the policies admit a caller. Refuses all callers until policies and revocations are loaded. */
  #check(caller: Caller): PolicyResult {
    const query = this.#policyQuery();
    const access = decideAccess(query, caller.transport === 'mtls' ? caller.source : undefined);
    if (!this.#ports.discovery.isKnown) return { admitted: false, rule: { from: 'service_unknown' }, access };
    return { ...admits(query, caller), access };
  }

  #needsTls(source: string): boolean {
    const query = this.#policyQuery();
    return asksForTls(resolvePolicy({ ...query, source }), query.targetService);
  }

  /** Waits for the networks of a caller, if it could share one with this service. */
  async #awaitNetworks(caller: Caller): Promise<void> {
    const { discovery, limits } = this.#ports;
    const { name } = this.#config;
    if (caller.transport !== 'mtls' || caller.source === reservedService || discovery.target(name)?.stack === undefined)
      return;
    await discovery.networksKnown(caller.source, name, limits.discoveryMs);
  }

  /** Returns the facts for deciding who may call this service, and how. */
  #policyQuery(): Omit<PolicyQuery, 'source'> & AccessQuery {
    const { discovery, settings } = this.#ports;
    const { name, cluster, mode } = this.#config;
    const own = discovery.target(name);
    return {
      environment: cluster.environment,
      policies: discovery.policies(),
      meshAccess: discovery.meshAccess(),
      networksOf: networkLookup(discovery.networks()),
      target: name,
      targetService: own ? own.record : 'unknown',
      settings: { ...settings, config: mode },
    };
  }

  /** Runs `#listen` after all earlier runs have ended. */
  #listenInTurn(): Promise<void> {
    const turn = this.#listening.then(() => this.#listen());
    this.#listening = turn.catch(() => undefined);
    return turn;
  }

  #listenLater(): void {
    const owner = { destroy: () => this.#listenLater() };
    this.#retry?.cancel();
    this.#retry = this.#ports.clock.after(
      retryMs,
      contain('configuration', owner, () => this.#listenInTurn()),
    );
  }

  /** Opens and closes listeners to match the configuration. If a port fails, tries again later. */
  async #listen(): Promise<void> {
    const { instances } = this.#config;
    const desired = this.#desiredListeners();
    this.#stopListenersExcept(desired);
    this.#portProblems.clear();

    for (const instance of instances) {
      const address = formatAddress(instance.bind);
      const key = `inbound ${inboundName(instance)} ${address}`;
      // Only a listener that stays is updated: one that still closes would listen again, and block its successor.
      const inbound = this.#listeners.has(key) ? this.#inbound.get(inboundName(instance)) : undefined;
      await inbound
        ?.update(instance)
        .catch((thrown: unknown) => this.#notePortProblem(key, { address, isInbound: true }, thrown));
    }

    for (const [key, place] of desired) {
      if (this.#listeners.has(key) || this.#closed || this.#isLeaving) continue;
      try {
        this.#listeners.set(key, await place.start());
        this.#log.info({ listener: key }, 'listening');
      } catch (thrown) {
        this.#notePortProblem(key, place, thrown);
      }
    }

    // An instance counts as served only if all its inbound ports listen, and all ports for the app's own calls too.
    const hasLocalPortProblem = [...this.#portProblems.values()].some(({ isInbound }) => !isInbound);
    const idsNotListening = new Set(
      instances.filter((instance) => !this.#inbound.get(inboundName(instance))?.listening).map(({ id }) => id),
    );
    this.#accepting = hasLocalPortProblem
      ? []
      : [...new Set(instances.map(({ id }) => id))].filter((id) => !idsNotListening.has(id));

    this.#retry?.cancel();
    if (this.#portProblems.size > 0 && !this.#closed) this.#listenLater();
  }

  /** Returns the listeners that the configuration asks for, by purpose and address, each with its start function. */
  #desiredListeners(): Map<string, Place & { start: () => Promise<Listener> }> {
    const { control, upstreams, instances } = this.#config;
    const desired = new Map<string, Place & { start: () => Promise<Listener> }>();
    const add = (name: string, bind: LocalAddress, start: () => Promise<Listener>, isInbound = false): void => {
      const address = formatAddress(bind);
      desired.set(`${name} ${address}`, { address, isInbound, start });
    };

    for (const instance of instances) {
      const name = inboundName(instance);
      add(`inbound ${name}`, instance.bind, () => this.#listenInbound(name), true);
    }
    if (control) add('control', control, () => this.#listenLocal(control, (socket) => this.#outbound.control(socket)));
    for (const { bind, ...called } of upstreams) {
      const service = calledName(called);
      // The mode of a Unix socket's file controls access.
      const accept = (socket: Socket): Promise<void> =>
        this.#outbound.upstream(socket, { service, isChecked: 'path' in bind });
      add(`upstream ${service}`, bind, () => this.#listenLocal(bind, accept));
    }
    return desired;
  }

  /** Begins to stop all other listeners, and does not wait for their connections to drain. */
  #stopListenersExcept(desired: ReadonlyMap<string, Place>): void {
    for (const [key, { stop }] of this.#listeners) {
      if (desired.has(key)) continue;
      this.#listeners.delete(key);
      const stopped = stop(this.#ports.limits.drainMs).finally(() => this.#stopping.delete(stopped));
      this.#stopping.add(stopped);
    }
  }

  /** Logs why a port does not listen, and keeps that for the node's agent. */
  #notePortProblem(key: string, { address, isInbound }: Place, thrown: unknown): void {
    const error = asPhotonError(thrown);
    const problem = { message: `${key}: ${error.explain()}`, isInbound };
    const isInUse = (error.cause as NodeJS.ErrnoException | undefined)?.code === 'EADDRINUSE';
    this.#portProblems.set(key, isInUse ? { ...problem, taken: address } : problem);
    this.#log.error({ err: thrown, listener: key }, 'could not listen; retrying');
  }

  /** Opens the port at which callers reach one instance. Does nothing if the instance has left the configuration. */
  async #listenInbound(name: string): Promise<Listener> {
    const { discovery, hasLocalCalls, localPorts } = this.#ports;
    const { name: service, cluster, instances } = this.#config;
    const instance = instances.find((instance) => inboundName(instance) === name);
    if (!instance) return { stop: () => Promise.resolve(), leave: () => Promise.resolve() };

    const { bind, id, port, protocol } = instance;
    const called = calledName({ service, ...(port !== undefined && { port }) });
    const inbound = new Inbound({
      ...this.#ports,
      service,
      stack: () => discovery.watched(service)?.stack,
      called,
      clusterId: cluster.cluster_id,
      instance,
      identity: this.#identity,
      sendsPeer: () =>
        protocol === 'http' ||
        (protocol === 'grpc' && (instance.sendsPeer ?? trafficSettingsOf(discovery.target(called) ?? {}).peer_id)),
      check: (caller) => this.#check(caller),
      needsTls: (source) => this.#needsTls(source),
      awaitRecords: (caller) => this.#awaitNetworks(caller),
      revoked: () => discovery.revoked(),
      membership: () => this.#checks.get(id)?.membership,
      hasStore: () => discovery.isLive,
      hasOther: () => discovery.target(called)?.endpoints.some(({ instanceId }) => instanceId !== id) ?? false,
      log: this.#log,
      accessLog: this.#accessLog,
    });

    await inbound.listen();
    this.#inbound.set(name, inbound);
    this.#openInbounds.add(inbound);
    const key = localPortKey(service, id, bind.host, bind.port);
    if (hasLocalCalls) localPorts.set(key, inbound);

    return {
      stop: async (drainMs) => {
        if (localPorts.get(key) === inbound) localPorts.delete(key);
        await inbound.close(drainMs);
        this.#openInbounds.delete(inbound);
        if (this.#inbound.get(name) === inbound) this.#inbound.delete(name);
      },
      leave: (withinMs) => inbound.leave(withinMs),
    };
  }

  #listenLocal(address: LocalAddress, take: (socket: Socket) => Promise<void>): Promise<Listener> {
    // Leave idle connections on the remaining ports alone.
    const closeIdle = (): void => (this.#closed ? this.#outbound.closeIdle() : undefined);
    return openLocalPort({ address, take, closeIdle, clock: this.#ports.clock });
  }
}
