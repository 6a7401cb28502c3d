// The mesh agent's copy of the cluster's records: always policies and revocations, and each called service from its
// first call.
// Guarantees: answers from memory; stops watching unused services; limits the number of watches, and no stack keeps
// them from a stack with fewer. Unknown records are reported as 'unknown', so that callers can refuse. While the store
// is unreachable, the last known records stay in effect, future revocations still start on time, and `staleMs` reports
// the age.
import { join } from 'node:path';
import { contain } from '#platform/exceptions.ts';
import { diskFiles } from '#platform/system/files.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import type { TargetSpec } from '#model/network/call-target.ts';
import type {
  CallTarget,
  ClusterMeta,
  InstancePort,
  MTLSPolicy,
  RevokedCertificate,
  ServiceInstance,
} from '#model/core/generated.ts';
import { repeat } from '#platform/time/periodic.ts';
import { calledName, type CalledPort, parseCalledName } from '#model/core/address.ts';
import { calledProtocolOf, declaredPortsOf, extraPortsOf } from '#model/network/ports.ts';
import { isSlot } from '#model/network/subsets.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';
import { refusedFrom } from '#plan/certificates/revocation.ts';
import { type Access, meshAccessOf, statedAccessOf } from '#plan/network/policies/access-policy.ts';
import type { PolicyTarget } from '#plan/network/policies/mtls-policy.ts';
import { isSameNetworks, type JoinedNetworks } from '#plan/network/policies/networks.ts';
import { isInReplacement } from '#plan/network/sidecars/replacement.ts';
import { isSlow, mayAnswer } from '#plan/core/observed-instance.ts';
import type { NamedPort } from '#mesh-agent/io/called-port.ts';
import { firstSubset } from '#mesh-agent/io/server-names.ts';
import { type KnownStore, Records } from './record-watch.ts';
import { noStateFile, type StateFile, stateFile } from './state-file.ts';

export interface Endpoint {
  instanceId: string;
  ip: string;
  /** Port of the app itself. */
  port: number;
  meshPort: number | undefined;
  /** The port of the app, if the mesh port leads to several. */
  namedPort?: NamedPort;
  nodeId: string;
  revision: string | undefined;
  slot: number | undefined;
  /** It is about to stop, or its node is lost. */
  isLeaving: boolean;
  isUnready?: true;
}

/** A called service at one of its ports, as far as it is known. */
export interface Target {
  /** The store or the saved file has been read. */
  known: boolean;
  /** Its record exists, or an instance of it. */
  exists: boolean;
  record: PolicyTarget;
  meshMode: 'agent' | 'none';
  /** False for a queue worker or a job: nothing can call it. */
  hasPort: boolean;
  protocol: TargetSpec['protocol'] | undefined;
  stack: string | undefined;
  /** Timeouts and retries that the service defines. */
  traffic: TargetSpec['traffic'];
  /**
   * Ready instances; if there are none, those on nodes that are lost or reboot, and those that answer too slowly. With
   * subsets: all.
   */
  endpoints: Endpoint[];
  /** Set if only the endpoints that report this subset get calls. */
  subset: string | undefined;
  /** The address of the container of each slot that has an instance, ready or not; undefined while it has none. */
  containers: ReadonlyMap<number, string | undefined>;
  /** By node id; undefined in a cluster without sites. */
  sites: ReadonlyMap<string, string> | undefined;
  /** The revision of the canaries, if it has sites. */
  canary: string | undefined;
  /** An instance is starting, and may be ready at any moment. */
  isStarting: boolean;
  /** No instance serves, and one is on its way. */
  isReplaced: boolean;
  /** Whether `extra` has all ports that lead to the service. Otherwise the remaining ones lead to its main port. */
  isExact: boolean;
  /** The service at each extra port. */
  extra: ReadonlyMap<number, Target>;
  /** The same for its UDP ports. */
  udp?: ReadonlyMap<number, Target>;
}

export interface DiscoveryOptions extends ClusterPorts {
  /** Directory for saved records; without it, nothing is saved. */
  stateDir: string | undefined;
  /** A service without calls for this long is no longer watched. */
  idleMs: number;
  /** Without the services that this agent serves. */
  maxTargets: number;
}

interface Watched {
  records: Records;
  file: StateFile;
  opened: Promise<void>;
  openedAt: number;
  usedAt: number;
  pinned: number;
  /** The service whose call began the watch. */
  caller: string;
  target: Target | undefined;
}

const what = 'discovery';
const sweepMs = 5000;
/** Pause after an exception in a handler. */
const notifyAgainMs = 1000;
/** Maximum wait for a future revocation, as clocks can be changed. */
const revocationsMs = 60_000;
/** How long a first call waits for the store if the saved file has an answer. */
const fileAfterMs = 1000;

export class Discovery {
  readonly #options: DiscoveryOptions;
  readonly #files: StateFiles;
  readonly #known: KnownStore = { memory: undefined, refusal: undefined };
  readonly #clusterRecords: Records;
  readonly #watched = new Map<string, Watched>();
  /** Until the next change. The router of each service asks for them after each one. */
  #targets: ReadonlyMap<string, Target> | undefined;
  readonly #handlers = new Set<(service: string | undefined) => void>();
  readonly #waiting = new Set<() => void>();
  #policies: MTLSPolicy[] = [];
  #networks: JoinedNetworks = new Map();
  /** Callers that had no network even after a wait. */
  readonly #callersWithoutNetwork = new Set<string>();
  #meshAccess = meshAccessOf(undefined);
  /** By fingerprint: when the revocation starts, ms since 1970. */
  #refusedFrom = new Map<string, number>();
  #revoked: ReadonlySet<string> = new Set();
  #nextRevocation: { cancel(): void } | undefined;
  #loggedStale = false;
  #isClosed = false;
  #sweep: { cancel(): void } | undefined;
  #openedAt: number;

  constructor(options: DiscoveryOptions) {
    const { clusterId } = options;
    this.#options = options;
    this.#files = new StateFiles(diskFiles, options.log, () => options.clock.now());
    this.#openedAt = options.clock.monotonic();
    this.#clusterRecords = new Records({
      ...options,
      known: this.#known,
      file: this.#fileOf('_cluster'),
      prefixes: [
        keyOf(clusterId, 'history'),
        prefixOf(clusterId, 'policy'),
        prefixOf(clusterId, 'revoked-certificate'),
      ],
      onChange: () => this.#clusterRecordsChanged(),
    });
  }

  async open(): Promise<void> {
    await this.#clusterRecords.open();
    this.#sweep = repeat(this.#options.clock, sweepMs, what, () => {
      this.#closeIdle();
      this.#logStale();
    });
  }

  /**
   * Whether policies and revocations are known, perhaps from the file. Before that, no caller with uncertain rights may
   * be accepted.
   */
  get isKnown(): boolean {
    return this.#clusterRecords.isKnown;
  }

  get isLive(): boolean {
    return this.#clusterRecords.isLive;
  }

  policies(): readonly MTLSPolicy[] {
    return this.#policies;
  }

  /** Returns the text of a policy, a revocation or the cluster's record, in the version that is in effect. */
  textOf(key: string): string | undefined {
    return this.#clusterRecords.get(key)?.text;
  }

  /** Returns the networks of each service that has any. */
  networks(): JoinedNetworks {
    return this.#networks;
  }

  /** Applies the networks that the addresses of the services name. */
  takeNetworks(networks: JoinedNetworks): void {
    if (isSameNetworks(networks, this.#networks)) return;
    this.#networks = networks;
    this.#callersWithoutNetwork.clear();
    this.#meshAccess = this.#readMeshAccess();
    this.#notify(undefined);
  }

  /**
   * Waits up to `waitMs` until a caller and its target have networks: the first call of a new service can arrive before
   * its address. A caller outside of all stacks waits only once.
   */
  async networksKnown(source: string, target: string, waitMs: number): Promise<void> {
    const isKnown = (): boolean => this.#networks.has(source) && this.#networks.has(target);
    if (isKnown() || this.#callersWithoutNetwork.has(source)) return;
    await this.#waitFor(isKnown, waitMs);
    if (!this.#networks.has(source)) this.#callersWithoutNetwork.add(source);
  }

  /** Checks whether calls are allowed if no policy decides. */
  meshAccess(): Access {
    return this.#meshAccess;
  }

  /** Returns the fingerprints of the certificates that are refused now. */
  revoked(): ReadonlySet<string> {
    return this.#revoked;
  }

  /**
   * Returns the maximum age of policies and revocations in ms: 0 while the store is followed, undefined if none are
   * known.
   */
  staleMs(): number | undefined {
    return this.#clusterRecords.staleMs();
  }

  problems(): string[] {
    return [
      ...new Set([
        ...this.#clusterRecords.problems(),
        ...[...this.#watched.values()].flatMap(({ records }) => records.problems()),
      ]),
    ];
  }

  /** Returns all records of a kind, which the caller must open and close. They share what is known of the store. */
  records(kind: Kind, onChange: () => void): Records {
    const { clusterId } = this.#options;
    const prefixes = [keyOf(clusterId, 'history'), prefixOf(clusterId, kind)];
    return new Records({ ...this.#options, known: this.#known, file: this.#fileOf(`_${kind}`), prefixes, onChange });
  }

  /** Returns the services that are watched now, at each of their ports. */
  targets(): ReadonlyMap<string, Target> {
    return (this.#targets ??= this.#listTargets());
  }

  #listTargets(): Map<string, Target> {
    const found = new Map<string, Target>();
    for (const [service, watched] of this.#watched) {
      const target = this.#targetOf(service, watched);
      found.set(service, target);
      for (const [port, extra] of target.extra) found.set(calledName({ service, port }), extra);
      for (const [port, extra] of target.udp ?? []) found.set(calledName({ service, port, udp: true }), extra);
    }
    return found;
  }

  /** Returns what is known of a service; undefined if it is not watched. */
  watched(name: string): Target | undefined {
    const { service, ...called } = parseCalledName(name);
    const watched = this.#watched.get(service);
    return watched && calledIn(this.#targetOf(service, watched), called);
  }

  /** Calls `handler` with the changed service, or with undefined if policies, networks or revocations changed. */
  onChange(handler: (service: string | undefined) => void): { cancel(): void } {
    // A handler that threw has missed a change: call it again for everything.
    const again = { destroy: () => this.#options.clock.after(notifyAgainMs, () => notified(undefined)) };
    const notified = contain(what, again, handler);
    this.#handlers.add(notified);
    return { cancel: () => void this.#handlers.delete(notified) };
  }

  /**
   * Returns the current knowledge of a service, such as `back`, or of an extra port, such as `back:9443`. It is watched
   * from now on. Undefined if too many services are watched. `caller`: the service that needs it.
   */
  target(name: string, caller = ''): Target | undefined {
    const { service, ...called } = parseCalledName(name);
    const watched = this.#watch(service, caller);
    if (!watched) return undefined;
    watched.usedAt = this.#options.clock.monotonic();
    return calledIn(this.#targetOf(service, watched), called);
  }

  /** Returns a target at once if everything is known and up to date; otherwise undefined: use `targetKnown`. */
  current(name: string): Target | undefined {
    const { service, ...called } = parseCalledName(name);
    const watched = this.#watched.get(service);
    if (!watched?.records.isLive || !this.isLive) return undefined;
    watched.usedAt = this.#options.clock.monotonic();
    return calledIn(this.#targetOf(service, watched), called);
  }

  /**
   * Waits up to `waitMs` until the service and the policies are known. Uses the saved file only if the store does not
   * respond soon.
   */
  async targetKnown(name: string, waitMs: number, caller = ''): Promise<Target | undefined> {
    const watched = this.#watch(parseCalledName(name).service, caller);
    if (!watched) return undefined;
    const live = (): boolean => this.isLive && watched.records.isLive;
    const known = (): boolean => this.isKnown && watched.records.isKnown;
    const { clock } = this.#options;
    const sinceMs = clock.monotonic() - Math.max(watched.openedAt, this.#openedAt);
    if (!live() && sinceMs < fileAfterMs) await this.#waitFor(live, Math.min(waitMs, fileAfterMs - sinceMs));
    if (!known()) await this.#waitFor(known, waitMs);
    return this.target(name, caller);
  }

  /** Keeps a service watched until the returned function is called, for the services that this agent serves. */
  pin(service: string): () => void {
    const watched = this.#watch(service, service, true);
    if (!watched) return () => undefined;
    watched.pinned++;
    let held = true;
    return () => {
      if (held) watched.pinned--;
      held = false;
    };
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#sweep?.cancel();
    this.#nextRevocation?.cancel();
    const all = [...this.#watched.values()];
    this.#watched.clear();
    this.#targets = undefined;
    await Promise.all([this.#clusterRecords.close({ keep: true }), ...all.map(({ records }) => records.close())]);
  }

  /**
   * Returns the watch of a service, and starts it if needed. Returns undefined after closing, or if there is no room.
   */
  #watch(service: string, caller: string, ignoresLimit = false): Watched | undefined {
    const found = this.#watched.get(service);
    if (found) return found;
    // A call can still wait for a watch that was displaced, and then asks again.
    if (this.#isClosed) return undefined;
    if (!ignoresLimit && !this.#makeRoom(caller)) return undefined;
    const { clusterId, clock, log } = this.#options;
    const file = this.#fileOf(service);
    const records = new Records({
      ...this.#options,
      known: this.#known,
      file,
      // The history shows a restored store even if nothing of the service changes.
      prefixes: [
        keyOf(clusterId, 'history'),
        keyOf(clusterId, 'call-target', service),
        prefixOf(clusterId, 'instance', service),
      ],
      onChange: () => this.#targetChanged(service),
    });
    const opened = records
      .open()
      .catch((thrown: unknown) => log.error({ err: thrown, service }, 'could not watch a service'));
    const watched: Watched = {
      records,
      file,
      opened,
      openedAt: clock.monotonic(),
      usedAt: clock.monotonic(),
      pinned: 0,
      caller,
      target: undefined,
    };
    this.#watched.set(service, watched);
    this.#targets = undefined;
    return watched;
  }

  #fileOf(name: string): StateFile {
    const { stateDir, clusterId } = this.#options;
    return stateDir === undefined ? noStateFile : stateFile(this.#files, join(stateDir, clusterId, `${name}.json`));
  }

  /**
   * Makes room for another watch: closes idle ones, else the least recently used one of a missing service, else one of
   * the stack that has the most. Pinned watches do not count. Returns false if there is no room for this caller.
   */
  #makeRoom(caller: string): boolean {
    const { maxTargets } = this.#options;
    if (this.#watched.size < maxTargets) return true;
    this.#closeIdle();
    const unpinned = [...this.#watched].filter(([, { pinned }]) => pinned === 0);
    if (unpinned.length < maxTargets) return true;

    unpinned.sort(([, watched], [, other]) => watched.usedAt - other.usedAt);
    const displaced =
      unpinned.find((entry) => this.#isUseless(...entry)) ?? this.#oldestOfLargestStack(unpinned, caller);
    if (displaced) this.#forget(...displaced);
    return displaced !== undefined;
  }

  /**
   * Checks whether the service of a watch is missing: apps choose these names. While the store is unreachable, that is
   * assumed of an unknown service without waiting callers.
   */
  #isUseless(service: string, watched: Watched): boolean {
    const { known, exists } = this.#targetOf(service, watched);
    return !exists && (known || this.#options.clock.monotonic() - watched.usedAt >= sweepMs);
  }

  /**
   * Returns the first watch of the stack that has the most; undefined unless that stack would still have as many as the
   * caller's. A watch counts for the stack of its service, as routes have one caller, and otherwise for its caller's.
   */
  #oldestOfLargestStack(called: readonly [string, Watched][], caller: string): [string, Watched] | undefined {
    const stackOfCaller = (name: string): string => this.watched(name)?.stack ?? `service/${name}`;
    const byStack = Map.groupBy(
      called,
      ([service, watched]) => this.#targetOf(service, watched).stack ?? stackOfCaller(watched.caller),
    );
    const [largest = []] = [...byStack.values()].sort((a, b) => b.length - a.length);
    const own = byStack.get(stackOfCaller(caller)) ?? [];
    return largest.length > own.length + 1 ? largest[0] : undefined;
  }

  /** Stops watching unused services, and missing ones sooner. */
  #closeIdle(): void {
    const now = this.#options.clock.monotonic();
    for (const [service, watched] of this.#watched) {
      const limitMs = isMissing(this.#targetOf(service, watched))
        ? Math.min(sweepMs, this.#options.idleMs)
        : this.#options.idleMs;
      if (watched.pinned === 0 && now - watched.usedAt >= limitMs) this.#forget(service, watched);
    }
  }

  /** Stops watching a service. Its saved file is deleted if the service does not exist. */
  #forget(service: string, watched: Watched): void {
    const { exists } = this.#targetOf(service, watched);
    this.#watched.delete(service);
    this.#targets = undefined;
    void watched.opened
      .then(() => watched.records.close())
      .then(() => (exists ? undefined : watched.file.remove()))
      .catch((thrown: unknown) => this.#options.log.warn({ err: thrown, service }, 'could not close a watch'));
  }

  /** Reads the policies and revocations again from their records, and notifies the subscribers. */
  #clusterRecordsChanged(): void {
    const policies: MTLSPolicy[] = [];
    const refused = new Map<string, number>();
    for (const { kind, record } of this.#clusterRecords.all()) {
      if (kind === 'policy') policies.push(record as MTLSPolicy);
      else if (kind === 'revoked-certificate') {
        const revocation = record as RevokedCertificate;
        refused.set(revocation.fingerprint_sha256, refusedFrom(revocation));
      }
    }
    this.#policies = policies;
    this.#meshAccess = this.#readMeshAccess();
    this.#refusedFrom = refused;
    this.#takeRevocations();
    this.#notify(undefined);
  }

  #readMeshAccess(): Access {
    const key = keyOf(this.#options.clusterId, 'cluster');
    // If the default is unreadable, networks and policies show it: if one allows a call, others may be denied.
    if (
      this.#clusterRecords.isBroken(key) &&
      (this.#networks.size > 0 || this.#policies.some((policy) => statedAccessOf(policy) === 'allow'))
    )
      return 'deny';
    return meshAccessOf(this.#clusterRecords.get(key)?.record as ClusterMeta | undefined);
  }

  /** Applies revocations that have started, and schedules the next one. */
  #takeRevocations(): void {
    const { clock } = this.#options;
    const now = clock.now();
    const revoked = new Set<string>();
    let nextAt = Number.POSITIVE_INFINITY;
    for (const [fingerprint, from] of this.#refusedFrom) {
      if (from <= now) revoked.add(fingerprint);
      else nextAt = Math.min(nextAt, from);
    }
    this.#revoked = revoked;
    this.#nextRevocation?.cancel();
    if (nextAt === Number.POSITIVE_INFINITY) return;
    const take = (): void => {
      this.#takeRevocations();
      if (this.#revoked.size !== revoked.size) this.#notify(undefined);
    };
    this.#nextRevocation = clock.after(Math.min(revocationsMs, nextAt - now), contain(what, { destroy: take }, take));
  }

  /** Logs once when the policies become stale, and once when they are up to date again. */
  #logStale(): void {
    const { log } = this.#options;
    const staleMs = this.staleMs() ?? 0;
    if (staleMs > sweepMs && !this.#loggedStale) {
      const known = {
        policies: this.#policies.length,
        revocations: this.#refusedFrom.size,
        stale_s: Math.round(staleMs / 1000),
      };
      log.warn(known, 'the store is unreachable: the last known policies and revocations stay in effect');
    } else if (staleMs === 0 && this.#loggedStale) log.info({}, 'policies and revocations are up to date again');
    this.#loggedStale = staleMs > sweepMs;
  }

  #targetChanged(service: string): void {
    const watched = this.#watched.get(service);
    if (!watched) return;
    watched.target = undefined;
    this.#targets = undefined;
    this.#notify(service);
  }

  #notify(service: string | undefined): void {
    for (const wake of this.#waiting) wake();
    for (const handler of this.#handlers) handler(service);
  }

  #targetOf(service: string, watched: Watched): Target {
    watched.target ??= describeTarget(watched.records, keyOf(this.#options.clusterId, 'call-target', service));
    return watched.target;
  }

  /** Waits until the condition holds, or until `waitMs` has passed. */
  #waitFor(condition: () => boolean, waitMs: number): Promise<void> {
    return new Promise((resolve) => {
      const finish = (): void => {
        timer.cancel();
        this.#waiting.delete(check);
        resolve();
      };
      const check = (): void => {
        if (condition()) finish();
      };
      const timer = this.#options.clock.after(waitMs, contain(what, { destroy: finish }, finish));
      this.#waiting.add(check);
    });
  }
}

function isMissing({ known, exists }: Target): boolean {
  return known && !exists;
}

/** Returns what the sidecar knows about a service that it calls. `key` is that of the service's `CallTarget`. */
function describeTarget(records: Records, key: string): Target {
  const record = records.get(key)?.record as CallTarget | undefined;
  const spec = record?.spec;
  const instances = instancesIn(records);

  // An instance can arrive before the record of its service. The spec is then unknown, and may require mTLS.
  const hasTraces = records.isBroken(key) || instances.length > 0;
  const isSpecUnknown = record ? record.invalid === true : !records.isKnown || hasTraces;

  const hasPort = spec === undefined || calledProtocolOf(spec) !== undefined;
  const isExact = spec?.every_port === true;
  const listening = instances.filter(({ desired = 'running', has_no_port }) => desired === 'running' && !has_no_port);
  const callable = hasPort || isExact ? listening : [];
  const endpointsAt = (port?: number): Endpoint[] =>
    spec?.subsets ? membersOf(instances, port) : endpointsOf(callable, port);

  const target: Omit<Target, 'extra'> = {
    known: records.isKnown,
    exists: record !== undefined || hasTraces,
    record: spec ?? (isSpecUnknown ? 'unknown' : undefined),
    meshMode: spec?.mesh_mode ?? 'agent',
    hasPort,
    protocol: spec?.protocol,
    stack: spec?.stack,
    traffic: spec?.traffic,
    endpoints: endpointsAt(),
    subset: spec?.subsets && firstSubset,
    containers: containersOf(instances),
    sites: record?.sites && new Map(Object.entries(record.sites)),
    canary: record?.canary,
    isStarting: callable.some(({ state }) => state === 'starting'),
    // A member of a subset gets calls in any state.
    isReplaced: !spec?.subsets && preferredOf(callable).length === 0 && instances.some(isInReplacement),
    isExact,
  };

  if (isExact)
    return { ...target, extra: everyPortOf(spec, callable, target), udp: udpPortsOf(spec, callable, target) };
  const extra = extraPortsOf(spec ?? {}).map(({ port, protocol }): [number, Target] => [
    port,
    { ...target, protocol, endpoints: endpointsAt(port), extra: new Map() },
  ]);
  return { ...target, extra: new Map(extra) };
}

/**
 * Returns the instances among these records. If the records are from the saved file, an instance that was rebooting
 * counts as ready: the file may be from this machine's shutdown, and the instances that were ready may be off by now.
 */
function instancesIn(records: Records): ServiceInstance[] {
  const instances = [...records.all()]
    .filter(({ kind }) => kind === 'instance')
    .map(({ record }) => record as ServiceInstance);
  if (!records.isFromFile) return instances;

  return instances.map((instance): ServiceInstance => {
    const wasRebooting = instance.state === 'unhealthy' && instance.reason_code === 'rebooting';
    return wasRebooting ? { ...instance, state: 'ready' } : instance;
  });
}

/**
 * Returns the address of each slot's container. During an update, it is that of the previous one until its successor is
 * ready.
 */
function containersOf(instances: readonly ServiceInstance[]): Target['containers'] {
  // The map keeps the last instance of each slot, which has the highest rank.
  const rank = ({ container_address: address, desired = 'running', state }: ServiceInstance): number =>
    address === undefined ? 0 : 1 + (desired === 'running' ? 2 : 0) + (state === 'ready' ? 1 : 0);
  const living = instances
    .filter(({ state }) => state !== 'gone' && state !== 'completed')
    .sort((a, b) => rank(a) - rank(b));
  return new Map(living.map(({ container_address: address, slot = 0 }) => [slot, address]));
}

/**
 * Returns the instances of a service with subsets in any state, as their checks decide. Of those of one slot, the
 * current one is first.
 */
function membersOf(instances: readonly ServiceInstance[], port: number | undefined): Endpoint[] {
  const living = instances.filter(
    (instance) => instance.state !== 'gone' && !instance.has_no_port && (port === undefined || extraOf(instance, port)),
  );
  const rank = (instance: ServiceInstance): number => (isLeaving(instance) ? 2 : Number(instance.state !== 'ready'));
  return living.sort((a, b) => rank(a) - rank(b)).map((instance) => endpointOf(instance, extraOf(instance, port)));
}

function isLeaving(instance: ServiceInstance): boolean {
  return (instance.desired ?? 'running') !== 'running' || mayAnswer(instance);
}

/**
 * Narrows a service to what a call names: one port and, with `part`, a subset or a slot number. Only a service with
 * subsets has such parts; for any other, there are no endpoints.
 */
function calledIn(service: Target, called: Omit<CalledPort, 'service'>): Target {
  const target = atPort(service, called);
  const { part } = called;
  if (part === undefined) return target;
  if (target.subset === undefined) return { ...target, endpoints: [] };
  if (!isSlot(part)) return { ...target, subset: part };
  return {
    ...target,
    subset: undefined,
    endpoints: target.endpoints.filter(({ slot = 0 }) => slot === Number(part)).slice(0, 1),
  };
}

/** Returns the target at one port. A port that the service does not have leads to its main one, or nowhere. */
function atPort(target: Target, { port, udp }: Omit<CalledPort, 'service'>): Target {
  if (port === undefined) return target;
  const found = (udp ? target.udp : target.extra)?.get(port);
  // The address of a new port can arrive before the instance that has it, so its calls wait a moment.
  return (
    found ??
    (udp || target.isExact ? { ...target, hasPort: true, protocol: 'tcp', endpoints: [], isStarting: true } : target)
  );
}

/** Returns a target for each UDP port of a service, by port. */
function udpPortsOf(
  service: TargetSpec,
  callable: readonly ServiceInstance[],
  target: Omit<Target, 'extra'>,
): Map<number, Target> {
  const targets = (service.udp_ports ?? []).map((port): [number, Target] => {
    const endpoints = preferredOf(callable).map((instance) => ({
      ...endpointOf(instance, undefined),
      namedPort: { port, isUdp: true },
    }));
    return [port, { ...target, hasPort: true, protocol: 'tcp', endpoints, extra: new Map() }];
  });
  return new Map(targets);
}

/**
 * Returns a target for each port that a stack's service declares, or at which an instance listens. A port's endpoints
 * are its preferred instances, or else any that listen there. `namedPort` makes the call name the port to the callee's
 * sidecar.
 */
function everyPortOf(
  service: TargetSpec,
  callable: readonly ServiceInstance[],
  target: Omit<Target, 'extra'>,
): Map<number, Target> {
  const main = service.ports[service.protocol];
  const protocols = new Map([
    [main, service.protocol],
    ...extraPortsOf(service).map(({ port, protocol }) => [port, protocol] as const),
  ]);
  const byPort = new Map(declaredPortsOf(service).map((port) => [port, new Set<ServiceInstance>()]));
  for (const instance of callable) {
    const declared = [main, ...(instance.extra_ports ?? []).map(({ port }) => port)].filter(
      (port) => port !== undefined,
    );
    for (const port of [...declared, ...(instance.listening_ports ?? [])])
      byPort.set(port, (byPort.get(port) ?? new Set()).add(instance));
  }
  const targets = [...byPort].map(([port, [...candidates]]): [number, Target] => {
    const listens = (instance: ServiceInstance): boolean => instance.listening_ports?.includes(port) === true;
    // As with Docker, a container answers before its check passes: the checks of two services may call each other.
    const used = [preferredOf(candidates), candidates.filter(listens)].find((found) => found.length > 0) ?? [];
    const endpoints = used.map((instance) => {
      const extra = extraOf(instance, port);
      return {
        ...endpointOf(instance, extra),
        ...(!extra && listens(instance) && { namedPort: { port, isUdp: false } }),
      };
    });
    return [port, { ...target, hasPort: true, protocol: protocols.get(port) ?? 'tcp', endpoints, extra: new Map() }];
  });
  return new Map(targets);
}

/** Returns the endpoints to call. `port`: an extra one, which instances of another revision may lack. */
function endpointsOf(callable: readonly ServiceInstance[], port?: number): Endpoint[] {
  const preferred = preferredOf(port === undefined ? callable : callable.filter((instance) => extraOf(instance, port)));
  // Until an instance has a new port, its calls reach the main one of earlier instances, as before the change.
  const used = preferred.length > 0 ? preferred : callable.filter(({ state }) => state === 'ready');
  return used.map((instance) => endpointOf(instance, extraOf(instance, port)));
}

/** Returns the ready instances; without any, those that are only slow, or whose node is lost or reboots. */
function preferredOf(instances: readonly ServiceInstance[]): ServiceInstance[] {
  const ready = instances.filter(({ state }) => state === 'ready');
  // If the agent of a node is disconnected, its apps may still run: better than no instance.
  return ready.length > 0 ? ready : instances.filter((instance) => isSlow(instance) || mayAnswer(instance));
}

function extraOf({ extra_ports: extra = [] }: ServiceInstance, port: number | undefined): InstancePort | undefined {
  return extra.find((candidate) => candidate.port === port);
}

/** Returns the endpoint of an instance, for its main port or for an extra one. */
function endpointOf(instance: ServiceInstance, extra: InstancePort | undefined): Endpoint {
  return {
    instanceId: instance.instance_id,
    ip: instance.ip,
    port: extra?.app_port ?? instance.port,
    meshPort: (extra ?? instance).mesh_port,
    nodeId: instance.node_id,
    revision: instance.revision,
    slot: instance.slot,
    isLeaving: isLeaving(instance),
    ...(instance.state !== 'ready' && { isUnready: true }),
  };
}
