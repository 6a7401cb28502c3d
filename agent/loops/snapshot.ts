// Creates the planner's snapshot from the desired state, the observations and the agent's memory.
// Guarantees: if an action was running when the observation began, its key counts as busy.
import type { Executor } from '#loop/executor.ts';
import type { Assignment } from '#model/core/generated.ts';
import { failureOf } from '#model/explain/of-error.ts';
import type { ObservedProcess } from '#platform/ports.ts';
import { afterFailure, type Backoff, processBackoff } from '#plan/core/backoff.ts';
import { sameJson, withoutUndefined } from '#model/core/json.ts';
import { appliedRevision } from '#plan/ingress/node/caddy.ts';
import { newPortsOf } from '#plan/network/ports/port-table.ts';
import { portOf } from '#plan/network/addresses/service-addresses.ts';
import { mayHaveNames, namesOf } from '#plan/network/firewall/updates.ts';
import { tableOf, cgroupNameOf } from '#plan/network/firewall/table-names.ts';
import type { FirewallSnapshot } from '#plan/core/node/network-view.ts';
import { processUserOf } from '#plan/grants/process-users.ts';
import { remember } from '#plan/apps/instances/remembered.ts';
import { isMeshPending } from '#plan/network/sidecars/sidecars.ts';
import {
  type CaddySnapshot,
  type InstanceMemory,
  type KeyWait,
  meshProcessOf,
  type MeshSnapshot,
  type NewPort,
  type NodeAction,
  type NodeSnapshot,
  type Observed,
  type ProbeState,
  type ProcessView,
} from '#plan/core/node/snapshot.ts';
import { identityProblem } from '#plan/certificates/node-certificate.ts';
import { unrecordedView } from '#plan/certificates/replace-revoked.ts';
import { supersededView } from '#plan/certificates/trust-bundle.ts';
import type { ApplyContext } from './apply.ts';
import { caddyFiles, caddyProcess } from '#agent/ingress/caddy.ts';
import { keepalivedProcess } from '#agent/ingress/keepalived.ts';
import type { ListeningPorts } from '#agent/apps/health/listening-ports.ts';
import type { StoreReading } from '#agent/core/part.ts';
import type { CertificateCheck } from '#agent/certificates/node-certificate.ts';
import type { GuardedPass } from './guarded-pass.ts';
import type { Machine, Observer } from './observe.ts';
import { ownPortsOf, machineAddresses } from '#agent/network/own-ports.ts';
import type { Revocations } from '#agent/certificates/revocations.ts';
import { adminSocket, namesFlagsOf, sidecarLabels, sidecarProcess } from '#agent/network/sidecars/sidecar.ts';
import { secretKey } from '#model/secrets/secrets.ts';
import { usedRouteSecrets } from '#plan/ingress/node/route-secrets.ts';
import type { Drains } from '#agent/apps/drains.ts';

const takenAfterMs = 10_000;

export interface SnapshotRequest extends Pick<GuardedPass, 'instancesOf' | 'reading'> {
  storeOutage: NodeSnapshot['storeOutage'];
  isShuttingDown: boolean;
  dependencies: NonNullable<NodeSnapshot['dependencies']>;
  ofOrders: Required<Pick<NodeSnapshot, 'buildsServices' | 'marks'>>;
  full: boolean;
  executor: Executor<NodeAction>;
  probes: ReadonlyMap<string, ProbeState>;
}

export class SnapshotMaker {
  readonly #context: ApplyContext;
  readonly #drains: Drains;
  readonly #listening: ListeningPorts;
  readonly #observer: Observer;
  readonly #revocations: Revocations;
  #memory = new Map<string, InstanceMemory>();
  /** Exits of the sidecars, Caddy and keepalived, each counted once. */
  readonly #ended = new Map<string, Backoff & { seen: string }>();
  #meshPendingSinceMs: number | undefined;
  /** Ports of sidecars that other processes use. */
  #sidecarPortsInUse: readonly number[] = [];
  /** Results of the last `#portsInUse`, by key and address. */
  #freePorts: ReadonlyMap<string, boolean> = new Map();
  /** The cached addresses of this machine. Each full pass reads them again. */
  #addresses: readonly string[] | undefined;
  #isShuttingDown = false;
  #caddyPendingSinceMs: number | undefined;
  #caddyBehindSinceMs: number | undefined;

  constructor(options: {
    context: ApplyContext;
    drains: Drains;
    listening: ListeningPorts;
    observer: Observer;
    revocations: Revocations;
  }) {
    this.#context = options.context;
    this.#drains = options.drains;
    this.#listening = options.listening;
    this.#observer = options.observer;
    this.#revocations = options.revocations;
  }

  /** Asks the sidecars of these services between two passes. A changed response starts a pass. */
  async askSidecars(services: readonly string[]): Promise<void> {
    const { config, paths } = this.#context;
    await this.#observer.served(new Set(services.map((service) => adminSocket(config, paths, service))));
  }

  /** Observes the machine, and returns the snapshot from which the agent plans. Updates the memory of each instance. */
  async make(request: SnapshotRequest): Promise<NodeSnapshot> {
    const { full, probes, reading } = request;
    const { config, databases, interfaces } = this.#context;
    this.#isShuttingDown = request.isShuttingDown;
    if (full) this.#addresses = undefined;

    // Read before the machine: an action that ends meanwhile must still count as busy, as its effect may be missing.
    const busy = new Set(request.executor.busy());
    const needsCaddy = reading.desired.table !== undefined || config.caddy.mode === 'external';
    const machine = await this.#observer.observe({ caddy: needsCaddy });
    const base = await this.#baseSnapshot(request, machine, busy);

    const instances = (await request.instancesOf(base)).map((instance) => this.#drains.withCount(instance));
    const work = await databases.observe(this.#listening.observe(instances, probes));
    this.#memory = remember(base, work, probes, () => interfaces.random.next());

    const keepalived = await this.#keepalived(base, machine, full);
    const portsInUse = await this.#portsInUse(base);
    return { ...base, ...keepalived, memory: this.#memory, portsInUse };
  }

  /** Returns the snapshot with the memory of the previous pass, and without keepalived and the ports in use. */
  async #baseSnapshot(
    request: SnapshotRequest,
    machine: Awaited<ReturnType<Observer['observe']>>,
    busy: Set<string>,
  ): Promise<NodeSnapshot> {
    const { dependencies, executor, full, isShuttingDown, reading, storeOutage } = request;
    const { desired } = reading;
    const { bundle, config, interfaces, secretCache, secretFiles, users } = this.#context;
    const { clock } = interfaces;

    const trust = { record: this.#revocations.authorities(), bundle: await bundle.fingerprints(full) };
    const check = this.#certificateCheck(trust.record, reading);
    const waits = waitsOf(executor);
    const processUsers = await users.choose(desired.assignments);

    const rules = await this.#firewall(machine, reading, busy, processUsers);
    const ranges = await this.#context.ranges.observe(reading, full);
    const firewall = rules && (await this.#withLocalCalls({ ...rules, ranges }, reading));
    const names = firewall && namesOf({ firewall, waits });
    this.#nameSidecars(machine, firewall, names);

    const rootsPem = desired.table?.dashboard && (await bundle.read());
    const mesh = await this.#mesh(machine, desired.assignments, full, trust.bundle, check);
    this.#sidecarPortsInUse = [...mesh.served.values()].flatMap(({ taken }) => taken).map(portOf);

    return withoutUndefined<NodeSnapshot>({
      nowMs: clock.now(),
      monotonicMs: clock.monotonic(),
      clusterId: config.cluster.cluster_id,
      nodeId: config.node.node_id,
      environment: desired.environment,
      appAddr: desired.appAddr,
      trustLevel: reading.trustLevel,
      distrustReason: reading.reason,
      storeOutage,
      isFromLastBoot: desired.isFromLastBoot ?? false,
      isShuttingDown,
      dependencies,

      // The desired state.
      policy: interfaces.policy.rules(),
      ownPorts: ownPortsOf(config, interfaces, desired.table, () => (this.#addresses ??= machineAddresses())),
      cloneDestinations: config.builds.clone_destinations,
      assignments: desired.assignments,
      broken: new Set(desired.broken),
      leaving: desired.leaving,
      ...request.ofOrders,
      grants: desired.grants ?? [],
      untouched: new Set(desired.untouched),

      // The actual state of the machine.
      engines: machine.engines,
      alive: machine.alive,
      ...this.#context.disks.view(),
      secondWriters: machine.secondWriters,
      networks: machine.networks,
      processUsers,
      firewall,
      names,
      images: new Set(this.#context.images.keys()),
      ...this.#context.cleaner.view(reading.trustLevel === 'trusted'),

      // What the agent remembers, and its work that is under way.
      memory: this.#memory,
      ...runsOf(desired),
      outputs: this.#context.outputs.kept(),
      postStarts: this.#context.postStarts.results(),
      verifications: this.#context.verifications.states(),
      downloads: this.#context.downloads.progress(),
      hooks: this.#context.hooks.calls(),

      // Certificates, secrets and proxies.
      identity: config.controller && (await this.#context.identity.view(full, check)),
      trust: config.controller && trust,
      secrets: { root: interfaces.memory.root, written: await secretFiles.view(full), cached: secretCache.list() },
      mesh,
      caddy: this.#caddy(reading, machine, mesh, rootsPem),
      busy,
      waits,
    });
  }

  /** Returns a function that adds to a certificate whether it is revoked, or its CA superseded. */
  #certificateCheck(authorities: ReturnType<Revocations['authorities']>, { restore }: StoreReading): CertificateCheck {
    const { clock } = this.#context.interfaces;
    return (certificate) => {
      const superseded =
        supersededView(authorities, certificate.issuer, { nowMs: clock.now(), monotonicMs: clock.monotonic() }) ??
        unrecordedView(restore, certificate.issuer);
      return { ...this.#revocations.check(certificate), ...(superseded && { superseded }) };
    };
  }

  /**
   * Adds what local calls need to the observed firewall: their targets, and what the tests of their paths have shown.
   */
  async #withLocalCalls(observed: FirewallSnapshot, reading: StoreReading): Promise<FirewallSnapshot> {
    const { localCalls, localPath, localTargets, sidecarPath } = this.#context;
    const local = await localTargets.observe(reading, observed);
    const blockedNodes = await localPath.observe();
    const lossyNodes = this.#context.lossyNodes.list();
    const isCut = observed.ranges?.others.some(({ node }) => [...blockedNodes, ...lossyNodes].includes(node));
    const whole = {
      ...observed,
      local,
      blockedNodes,
      lossyNodes,
      sidecarFailure: sidecarPath.failure(),
      cutOffServices: sidecarPath.cutOffServices(),
      ...(isCut && { recentCalls: await localCalls.recentCalls() }),
    };
    localCalls.note(whole);
    return whole;
  }

  /** Returns the ports that new instances need, but that are already in use on the machine. */
  async #portsInUse(snapshot: NodeSnapshot): Promise<NewPort[]> {
    const { firewall } = this.#context.interfaces;
    if (!firewall) return [];
    const free = new Map<string, boolean>();
    const inUse = [] as NewPort[];
    for (const port of newPortsOf(snapshot)) {
      const name = `${port.key} ${port.address} ${port.port}`;
      // A running action may have taken the port since the snapshot was made, or need it now.
      const previous = snapshot.busy.has(port.key) ? this.#freePorts.get(name) : undefined;
      free.set(name, previous ?? (await firewall.isFree(port.port, port.address)));
      if (!free.get(name)) inUse.push(port);
    }
    this.#freePorts = free;
    return inUse;
  }

  /** Observes the firewall, with the sidecars, cgroups and users that its rules need. */
  async #firewall(
    { networks, processes }: Machine,
    { addresses, desired, nodeDeleted, serviceRange }: StoreReading,
    busy: ReadonlySet<string>,
    processUsers: NodeSnapshot['processUsers'],
  ): Promise<FirewallSnapshot | undefined> {
    const { config, filter, interfaces, mesh } = this.#context;
    const { clock } = interfaces;
    const { isolation } = config.mesh;
    const services = isolation === 'node' ? [''] : [...(await mesh.view(false)).files.keys()];
    // A previous sidecar may keep its port for a moment.
    const hasWaitedLongEnough = clock.monotonic() - (this.#meshPendingSinceMs ?? clock.monotonic()) >= takenAfterMs;
    const sidecars = services.map((service) => {
      const process = meshProcessOf(isolation, service);
      const found = processes.known
        ? processes.value.find(({ name, state }) => name === process && state === 'running')
        : undefined;
      const running = found && namesFlagsOf(found.spec)?.port;
      const isActive = !processes.known || found !== undefined || busy.has(`process/${process}`);
      return {
        process,
        running,
        isTaken: hasWaitedLongEnough && running !== undefined && this.#sidecarPortsInUse.includes(running),
        isActive,
      };
    });
    const assignments = [...desired.assignments, ...desired.leaving];
    const users = assignments.flatMap((assignment) => processUserOf(processUsers, assignment) ?? []);
    const table = tableOf(config.cluster.cluster_id, config.node.node_id);
    const cgroups = assignments
      .filter(({ run }) => run?.network === 'host')
      .map(({ service }) => cgroupNameOf(table, service));
    return filter.observe({
      cgroups,
      users,
      networks: networks.known ? networks.value : undefined,
      hasNftablesBackend: Object.values(interfaces.engines).some((engine) => engine?.hasNftablesBackend?.()),
      range: serviceRange,
      sidecars,
      isNodeDeleted: nodeDeleted === true,
      addresses,
    });
  }

  /**
   * Updates the DNS port and service range of each sidecar. While they are unknown, a running sidecar keeps its own.
   */
  #nameSidecars({ processes }: Machine, firewall: FirewallSnapshot | undefined, names: NodeSnapshot['names']): void {
    const { sidecarNames } = this.#context;
    sidecarNames.clear();
    if (names)
      for (const [process, port] of firewall?.namesPorts ?? []) sidecarNames.set(process, { port, range: names.range });
    else if (mayHaveNames(firewall) && processes.known)
      for (const { name, spec, state } of processes.value) {
        const flags = state === 'running' ? namesFlagsOf(spec) : undefined;
        if (flags) sidecarNames.set(name, flags);
      }
  }

  /**
   * Observes the mesh on this node: the files and certificates of services, the sidecars, and what they serve.
   * `pendingSinceMs` says since when the running sidecars have lagged behind their files.
   */
  async #mesh(
    machine: Machine,
    assignments: readonly Assignment[],
    full: boolean,
    bundle: readonly string[],
    check: CertificateCheck,
  ): Promise<MeshSnapshot> {
    const { interfaces, config, paths, mesh } = this.#context;
    const { files, certificates, previous, kept } = await mesh.view(full);
    const processes = this.#sidecarProcesses(machine, [...files.keys()]);

    const socketOf = new Map([...files.keys()].map((service) => [service, adminSocket(config, paths, service)]));
    const isAnySidecarRunning =
      processes.known && [...processes.value.values()].some((view) => view.state === 'running');
    const { served, asked } = await this.#observer.served(new Set(isAnySidecarRunning ? socketOf.values() : []));

    const pending = isAnySidecarRunning && isMeshPending({ files, served }, assignments, bundle);
    // After a new request to reload, the sidecar gets its full time again.
    const sinceMs = Math.max(this.#meshPendingSinceMs ?? interfaces.clock.monotonic(), mesh.reloadExpectedAtMs ?? 0);
    this.#meshPendingSinceMs = pending ? sinceMs : undefined;

    const { endpoints, ca_file, cert_file, key_file, username, password_file } = config.cluster;
    return {
      enabled: config.mesh.enabled,
      isolation: config.mesh.isolation,
      files,
      certificates: new Map([...certificates].map(([service, certificate]) => [service, check(certificate)])),
      previousCertificates: previous,
      keptCertificates: kept,
      barred: this.#revocations.barred(),
      bundleFile: paths.bundle,
      processes,
      served,
      asked: new Set([...socketOf].filter(([, socket]) => asked.has(socket)).map(([service]) => service)),
      ...(this.#meshPendingSinceMs !== undefined && { pendingSinceMs: this.#meshPendingSinceMs }),
      store: withoutUndefined<MeshSnapshot['store']>({
        chainfire_endpoint: [...(interfaces.storeEndpoints?.() ?? endpoints)],
        ca_file,
        cert_file,
        key_file,
        username,
        password_file,
      }),
    };
  }

  /** Returns the state of each sidecar process, compared with the spec that it should have for these services. */
  #sidecarProcesses({ processes }: Machine, services: readonly string[]): Observed<ReadonlyMap<string, ProcessView>> {
    if (!processes.known) return processes;
    const { config, interfaces, paths, sidecarNames } = this.#context;

    // With the isolation `node`, a single sidecar serves all services.
    const owners = config.mesh.isolation === 'node' ? [undefined] : services;
    const specs = owners.map((service) => sidecarProcess(config, paths, service, interfaces, sidecarNames));
    const specsByName = new Map(specs.map((spec) => [spec.name, spec]));

    const views = new Map<string, ProcessView>();
    for (const observed of processes.value) {
      if (observed.spec.labels?.['role'] !== sidecarLabels['role']) continue;
      const spec = specsByName.get(observed.name);
      views.set(observed.name, {
        ...this.#processView(observed),
        isLeaving: observed.isLeaving ?? false,
        isOutdated: spec !== undefined && !sameJson(spec, observed.spec),
        // Without a user of its own, it runs as root, or as the agent.
        hasOtherUser: observed.spec.uid !== undefined && observed.spec.uid !== spec?.uid,
      });
    }
    return { known: true, value: views };
  }

  /** Returns the state of Caddy, and tracks since when it has not responded or has lacked the current routes. */
  #caddy(reading: StoreReading, machine: Machine, mesh: MeshSnapshot, rootsPem: string | undefined): CaddySnapshot {
    const { interfaces, config, paths } = this.#context;
    const process: Observed<ProcessView> = machine.processes.known
      ? { known: true, value: this.#namedProcess(machine.processes.value, caddyProcess) }
      : machine.processes;
    const pending = reading.desired.table !== undefined && config.caddy.mode !== 'off' && !machine.caddy.known;
    this.#caddyPendingSinceMs = pending ? (this.#caddyPendingSinceMs ?? interfaces.clock.monotonic()) : undefined;
    const pendingSince = this.#caddyPendingSinceMs === undefined ? {} : { pendingSinceMs: this.#caddyPendingSinceMs };
    const { secretCache } = this.#context;
    const needs = { mode: config.caddy.mode, table: reading.desired.table };
    const used = usedRouteSecrets({
      caddy: needs,
      nowMs: interfaces.clock.now(),
      secrets: { cached: secretCache.list() },
    });
    const caddy: CaddySnapshot = {
      secrets: new Map(used.map((id) => [secretKey(id), secretCache.get(id).toString()])),
      ...pendingSince,
      mode: config.caddy.mode,
      listen: config.caddy.listen,
      ...(config.caddy.mode === 'managed' && { files: caddyFiles(paths) }),
      rootsPem,
      table: reading.desired.table,
      tableUnknown: reading.desired.tableUnknown ?? false,
      running: machine.caddy,
      features: machine.caddyFeatures,
      process,
    };
    const behind = caddy.running.known && caddy.table !== undefined && appliedRevision({ caddy, mesh }) === undefined;
    this.#caddyBehindSinceMs = behind ? (this.#caddyBehindSinceMs ?? interfaces.clock.monotonic()) : undefined;
    return { ...caddy, ...(this.#caddyBehindSinceMs !== undefined && { behindSinceMs: this.#caddyBehindSinceMs }) };
  }

  /** Returns the state of keepalived as a field of the snapshot; no field if there is nothing to observe. */
  async #keepalived(
    { caddy, identity, nodeId }: NodeSnapshot,
    { processes }: Machine,
    full: boolean,
  ): Promise<Pick<NodeSnapshot, 'keepalived'>> {
    const found = processes.known ? processes.value.find(({ name }) => name === keepalivedProcess) : undefined;
    const hasIdentity = !identity || !identityProblem(nodeId, identity);
    const view = await this.#context.keepalived.observe({
      floating: caddy.table?.floating,
      process: found,
      hasIdentity,
      full,
    });
    if (!view) return {};
    const isStopped = found?.state === 'exited' && this.#context.keepalived.wasStopped(found);
    const value: ProcessView = isStopped ? { state: 'exited' } : found ? this.#processView(found) : { state: 'absent' };
    const process: Observed<ProcessView> = processes.known ? { known: true, value } : processes;
    return { keepalived: { ...view, process } };
  }

  #namedProcess(all: readonly ObservedProcess[], name: string): ProcessView {
    const found = all.find((observed) => observed.name === name);
    return found ? this.#processView(found) : { state: 'absent' };
  }

  /** Returns the state of one of the agent's daemons. Each new exit is logged, and extends its backoff. */
  #processView(process: ObservedProcess): ProcessView {
    const { clock, random, log } = this.#context.interfaces;
    const now = clock.monotonic();
    let lastExit = this.#ended.get(process.name);
    if (process.state === 'running') {
      if (lastExit && now - lastExit.failedAt >= processBackoff.forgetAfterMs) this.#ended.delete(process.name);
      return { state: 'running', pid: process.pid, failures: this.#ended.get(process.name)?.failures ?? 0 };
    }
    // It has not crashed.
    if (process.isOfLastBoot || this.#isShuttingDown) return { state: 'absent' };
    const seen = `${process.pid}:${process.startTime}`;
    if (lastExit?.seen !== seen) {
      lastExit = { ...afterFailure(processBackoff, lastExit, now, random.next()), seen };
      this.#ended.set(process.name, lastExit);
      log.warn(
        { process: process.name, exit_code: process.exitCode, failures: lastExit.failures },
        'a process of the agent exited; its log file shows why',
      );
    }
    return { state: 'exited', retryAtMs: lastExit.retryAt, failures: lastExit.failures };
  }
}

function waitsOf(executor: Executor<NodeAction>): Map<string, KeyWait> {
  const waits = new Map<string, KeyWait>();
  for (const [key, { remainingMs, error, failures }] of executor.backoffs()) {
    waits.set(key, { remainingMs, failures, ...failureOf(error) });
  }
  return waits;
}

/** Returns what the saved state knows about earlier runs of the apps. */
function runsOf({ begun, ended = {}, interrupted = [], resting = {} }: StoreReading['desired']) {
  return { begun: new Set(begun), ended, interrupted, resting };
}
