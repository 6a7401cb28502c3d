// The agent: observes, plans, applies and reports in passes. The simulation and the benchmarks run the same code.
// Guarantees: the agent does nothing on the node before it has a session, unless it restarts during an outage of the store without a
// reboot. If another living agent has this node id, this one exits. Stopping the agent changes neither its lease nor containers, sidecar
// and Caddy.
import type { ChangeSet } from '#store/follow.ts';
import type { ConditionView } from '#plan/shared/conditions.ts';
import { type LocalInstance, localInstancesOf } from '#plan/node/local-instances.ts';
import type { Registry } from 'prom-client';
import { type ActionOutcome, createExecutor, type Executor } from '#loop/executor.ts';
import { retryOnce } from '#platform/exceptions.ts';
import { createRunner, type Pass, type Runner } from '#loop/runner.ts';
import type { PhotonError } from '#model/errors.ts';
import { driverOf } from '#model/drivers.ts';
import { asPhotonError } from '#model/errors.ts';
import { failureOf } from '#model/reasons/of-error.ts';
import type { Liveness, Node } from '#model/generated.ts';
import { keyOf, prefixOf } from '#model/keys.ts';
import { explain } from '#model/reasons.ts';
import type { Guard, KeyValue, SidecarAdmin } from '#platform/ports.ts';
import { backoffFor } from '#plan/shared/backoff.ts';
import { addressProblem } from '#plan/node/machine-address.ts';
import { brokenFileEvents } from '#plan/shared/event.ts';
import { planAgainInMs, planNode } from '#plan/node/node.ts';
import {
  crashNote,
  eventsOfInstance,
  eventsOfNode,
  eventsOfOutcome,
  eventsOfPass,
  type LastPass,
  lastPassOf,
  newCrashes,
} from '#plan/node/events.ts';
import { refusalText } from '#plan/store/store-trust.ts';
import { type NodeAction, type NodePlan, type NodeSnapshot, waitName } from '#plan/node/snapshot.ts';
import { createEventRecorder, type EventRecorder } from '#store/events.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';
import { AddressCheck, currentAddress } from './state/machine-address.ts';
import { type ApplyContext, createHandlers } from './apply.ts';
import { OutageTimer } from './state/store-outage.ts';
import { type AgentConfig, pathsOf } from './config.ts';
import { deletionKnownAfterMs, DesiredStateReader, type StoreReading } from './state/desired.ts';
import { listEngines } from './drivers/engines.ts';
import { ImageCleaner } from './images/image-cleaner.ts';
import { Hooks } from './health/pre-stop-hooks.ts';
import { NodeIdentity } from './identity/node-certificate.ts';
import { openSession, type Session } from './state/session.ts';
import { agentUid } from './state/persisted-state.ts';
import { type AgentMetrics, createAgentMetrics } from './metrics.ts';
import { type EngineWarnings, Observer } from './state/observe.ts';
import type { AgentInterfaces } from './interfaces.ts';
import { TaskOutputs } from './state/job-output.ts';
import { FilterObserver } from './packet-filter/observe.ts';
import { Probes } from './health/probe-scheduler.ts';
import { CallReports } from './sidecar/call-reports.ts';
import { ServiceUsers } from './processes/service-users.ts';
import { RefusalReports } from './sidecar/handshake-refusals.ts';
import { Reporter } from './state/report.ts';
import { Revocations } from './identity/revocations.ts';
import { adminSocket, MeshStore } from './sidecar/sidecar.ts';
import { SnapshotMaker } from './state/snapshot.ts';
import { TrustBundle } from './identity/trust-bundle.ts';

export interface Agent {
  /** Resolves when the agent runs. The store may still be unreachable then. */
  start(): Promise<void>;
  /** Resolves with the reason if the agent ends by itself: another agent has this node id. */
  readonly ended: Promise<PhotonError>;
  /** Starts no new work. Running work gets graceMs, then is aborted. */
  stop(graceMs: number): Promise<void>;
  /** Why the agent needs a restart, or undefined. */
  unhealthy(): string | undefined;
  /** Why the agent is not ready, or undefined. */
  unready(): string | undefined;
  /** The last plan, for tests and `why`. */
  lastPlan(): NodePlan | undefined;
}

const concurrency = 16;
const noPassForMs = 180_000;
const warningsEveryMs = 60_000;
const outputPatienceMs = 2000;

/** `registry` receives the agent's metrics. */
export function createAgent(interfaces: AgentInterfaces, config: AgentConfig, registry?: Registry): Agent {
  return new NodeAgent(interfaces, config, registry);
}

class NodeAgent implements Agent {
  readonly ended: Promise<PhotonError>;
  readonly #interfaces: AgentInterfaces;
  readonly #config: AgentConfig;
  readonly #context: ApplyContext;
  readonly #observer: Observer;
  readonly #desired: DesiredStateReader;
  readonly #reporter: Reporter;
  readonly #probes: Probes;
  readonly #storeOutage: OutageTimer;
  readonly #addressCheck: AddressCheck;
  readonly #revocations: Revocations;
  readonly #refusals: RefusalReports | undefined;
  readonly #snapshots: SnapshotMaker;
  readonly #executor: Executor<NodeAction>;
  readonly #metrics: AgentMetrics | undefined;
  readonly #events: EventRecorder;
  readonly #subscriptions: { cancel(): void }[] = [];
  #calls: CallReports | undefined;
  #runner: Runner | undefined;
  #mirror: Mirror | undefined;
  #session: Session | undefined;
  #everHeld = false;
  /** The meta record of the currently trusted store. */
  #meta: KeyValue | undefined;
  #uid = '';
  #address: Pick<Liveness, 'address'> = {};
  #lastPass: LastPass | undefined;
  #eventsTtlS = 0;
  #plan: NodePlan | undefined;
  #whyNotTrusted: string | undefined = 'the agent has not read the store yet';
  #warnings: { value: EngineWarnings | undefined; atMs: number } | undefined;
  #diskFull: string | undefined;
  #end: (error: PhotonError) => void = () => undefined;
  #startedAtMs = 0;

  constructor(interfaces: AgentInterfaces, config: AgentConfig, registry: Registry | undefined) {
    this.#interfaces = interfaces;
    this.#config = config;
    const { clock, random, log, files, store, prober, facts, engines } = interfaces;
    const paths = pathsOf(config.data_dir);
    const { cluster_id: clusterId, environment } = config.cluster;
    const nodeId = config.node.node_id;
    this.ended = new Promise((resolve) => {
      this.#end = resolve;
    });
    const bundle = new TrustBundle(files, paths.bundle);
    const identity = new NodeIdentity({ config, files, clock, log, bundle });
    const mesh = new MeshStore({ files: interfaces.sidecarUser?.shared(files) ?? files, paths, bundle, clock, clusterId });
    const hooks = new Hooks({ prober, files, log, path: paths.hooks, onChange: (name) => this.#runner?.mark(name) });
    this.#storeOutage = new OutageTimer({ clock, files, path: paths.outage, bootId: facts.bootId });
    const mayMove = config.node.follow_address === true;
    this.#addressCheck = new AddressCheck({ ...interfaces, storeEndpoints: () => this.#storeEndpoints(), mayMove });
    const outputs = new TaskOutputs({ ...interfaces, clusterId, nodeId, onKept: (name) => this.#runner?.mark(name) });
    const made = { images: new Map(), created: new Map(), restarts: new Map(), sidecarNames: new Map(), cleaner: this.#createCleaner() };
    const filter = new FilterObserver({ interfaces, config, paths, onChange: () => this.#runner?.mark('packet-filter') });
    const users = new ServiceUsers({ config, files, path: paths.users, uid: interfaces.uid });
    this.#context = { interfaces, config, paths, identity, bundle, mesh, hooks, outputs, filter, users, ...made };
    this.#observer = new Observer({ ...interfaces, onLate: () => this.#runner?.mark('late') });
    const drivers = new Set(listEngines(engines).map(({ driver }) => driver));
    const isBarred = (): boolean => {
      const own = identity.current();
      return own !== undefined && this.#revocations.check(own).revoked?.reissue === false;
    };
    this.#desired = new DesiredStateReader({
      clusterId,
      nodeId,
      environment,
      drivers,
      clock,
      files,
      paths,
      log,
      bootId: facts.bootId,
      isBarred,
    });
    this.#metrics = registry && createAgentMetrics(registry, { cluster: clusterId, node: nodeId });
    this.#events = createEventRecorder({
      store,
      clock,
      log,
      clusterId,
      by: `agent/${nodeId}`,
      nodeId,
      fence: () => this.#trustedGuard(),
      ttlS: () => this.#eventsTtlS,
      kept: { files, path: paths.eventsLease },
      onOutcome: (outcome, count) => this.#metrics?.events(outcome, count),
    });
    this.#reporter = new Reporter({
      ...interfaces,
      clusterId,
      nodeId,
      restarts: made.restarts,
      images: made.images,
      onInstance: (before, after) => this.#events.note(eventsOfInstance(before, after)),
      onNode: (before, after) => this.#events.note(eventsOfNode(nodeId, before, after)),
      onDue: () => this.#runner?.mark('report'),
    });
    this.#probes = new Probes({ clock, random, log, prober, engines, onChange: (name) => this.#runner?.mark(name) });
    this.#revocations = new Revocations({ ...interfaces, clusterId, nodeId, onChange: () => this.#runner?.mark('revoked') });
    if (interfaces.signer)
      this.#refusals = new RefusalReports({ ...interfaces, signer: interfaces.signer, sidecars: () => this.#sidecars() });
    this.#snapshots = new SnapshotMaker({ context: this.#context, observer: this.#observer, revocations: this.#revocations });
    this.#executor = this.#createExecutor();
  }

  #createCleaner(): ImageCleaner {
    const { images: settings, data_dir: dataDir } = this.#config;
    const onFound = (): void => this.#runner?.mark('images');
    return new ImageCleaner({ interfaces: this.#interfaces, settings, path: pathsOf(dataDir).images, onFound });
  }

  #createExecutor(): Executor<NodeAction> {
    const { clock, random, log } = this.#interfaces;
    return createExecutor<NodeAction>({
      handlers: createHandlers(this.#context),
      clock,
      random,
      log,
      concurrency,
      ruleFor: (_action, error) => backoffFor(error.code),
      waitName,
      onOutcome: (outcome) => this.#onOutcome(outcome),
      onFree: (key) => this.#runner?.mark(key),
    });
  }

  #createCallReports(): CallReports {
    const { cluster, node } = this.#config;
    const ids = { clusterId: cluster.cluster_id, nodeId: node.node_id };
    return new CallReports({ ...this.#interfaces, ...ids, sidecars: () => this.#sidecars(), guard: () => this.#trustedGuard() });
  }

  async start(): Promise<void> {
    const { store, clock, random, log, files, addresses, engines, processes } = this.#interfaces;
    const { cluster_id: clusterId } = this.#config.cluster;
    const nodeId = this.#config.node.node_id;
    this.#startedAtMs = clock.monotonic();
    const address = await currentAddress(addresses, this.#storeEndpoints());
    if (address !== undefined) this.#address = { address };
    this.#uid = await agentUid(files, this.#context.paths, random, { clusterId, nodeId });
    await this.#desired.load();
    await this.#storeOutage.load();
    await this.#context.hooks.load();
    await this.#context.cleaner.load();
    const liveness = keyOf(clusterId, 'liveness', nodeId);
    const history = keyOf(clusterId, 'history');
    const prefixes = [
      prefixOf(clusterId, 'assignment', nodeId),
      keyOf(clusterId, 'ingress', nodeId),
      keyOf(clusterId, 'node', nodeId),
      keyOf(clusterId, 'cluster'),
      history,
      liveness,
    ];
    const mirror = openMirror(store, prefixes, { clock, random, log, proof: history });
    this.#mirror = mirror;
    const onPass = (done: { durationMs: number; failed: boolean }): void => this.#metrics?.pass(done);
    const runner = createRunner({ clock, random, log, pass: (pass) => this.#pass(pass, mirror), onPass });
    this.#runner = runner;
    this.#revocations.open();
    this.#context.filter.open();
    this.#refusals?.start();
    this.#calls = this.#createCallReports();
    this.#calls.start();
    const take = (change: ChangeSet): void => {
      if (change.changes.length > 0)
        log.debug({ keys: change.changes.map(({ key }) => key), revision: change.revision }, 'records changed');
      for (const one of change.changes) {
        this.#reporter.noteChange(one.key);
        if (one.key === liveness) this.#session?.seen(one.after, change.revision);
        else runner.mark(one.key);
      }
      if (change.changes.length === 0 || change.relisted) runner.mark();
    };
    this.#subscriptions.push(
      mirror.onChange((change) => retryOnce('record', () => take(change))),
      processes.subscribe((name) => runner.mark(`process/${name}`)),
    );
    for (const engine of listEngines(engines)) {
      this.#subscriptions.push(engine.subscribe((instance) => runner.mark(instance ?? engine.driver)));
    }
  }

  async stop(graceMs: number): Promise<void> {
    for (const subscription of this.#subscriptions) subscription.cancel();
    this.#probes.stop();
    this.#context.outputs.stop();
    await this.#runner?.stop();
    await this.#executor.stop(graceMs);
    await this.#reporter.close();
    await this.#events.close();
    await this.#session?.close({ revoke: false });
    this.#mirror?.close();
    this.#revocations.close();
    this.#context.filter.close();
    this.#refusals?.stop();
    this.#calls?.stop();
  }

  unhealthy(): string | undefined {
    const sinceMs = this.#interfaces.clock.monotonic() - (this.#runner?.lastPassAt() ?? this.#startedAtMs);
    return sinceMs > noPassForMs ? `the agent has completed no pass for ${Math.round(sinceMs / 1000)} s` : undefined;
  }

  unready(): string | undefined {
    return this.unhealthy() ?? this.#whyNotTrusted;
  }

  lastPlan(): NodePlan | undefined {
    return this.#plan;
  }

  async #pass(pass: Pass, mirror: Mirror): Promise<{ againInMs?: number }> {
    const reading = this.#withSession(this.#desired.read(mirror));
    const storeOutage = this.#storeOutage.measure(reading.trustLevel === 'trusted', mirror);
    const probes = this.#probes.states();
    const { snapshot } = await this.#snapshots.make({ reading, storeOutage, full: pass.full, executor: this.#executor, probes });
    const work = localInstancesOf(snapshot);
    const plan = planNode(snapshot, work);
    this.#plan = plan;
    this.#eventsTtlS = reading.eventsTtlS;
    this.#events.note(eventsOfPass(this.#lastPass, snapshot, work));
    this.#events.note(brokenFileEvents({ kind: 'node', id: snapshot.nodeId }, this.#interfaces.files.takeBroken()));
    for (const one of newCrashes(this.#lastPass, work)) void this.#tellCrash(one, snapshot);
    this.#lastPass = lastPassOf(this.#lastPass, snapshot, work);
    this.#probes.follow(work);
    this.#interfaces.tunnels?.follow(work);
    this.#interfaces.usage?.follow(work);
    this.#interfaces.volumes?.follow(work);
    this.#context.outputs.follow(work, () => (reading.trustLevel === 'trusted' ? this.#session?.guard() : undefined));
    this.#executor.submit(plan.actions);
    this.#metrics?.record(snapshot, plan, work);
    this.#whyNotTrusted = reading.trustLevel === 'trusted' ? undefined : whyFrozen(reading);
    await this.#report(reading, snapshot, plan, work);
    await this.#settle(work, snapshot);
    const due = [planAgainInMs(snapshot, work), this.#executor.nextRetryInMs()].filter((ms) => ms !== undefined);
    if (reading.nodeDeleted === undefined) due.push(deletionKnownAfterMs);
    return due.length === 0 ? {} : { againInMs: Math.max(10, Math.min(...due)) };
  }

  /** For writes beside the reports: none go to a store that is not trusted. */
  #trustedGuard(): Guard | undefined {
    return this.#lastPass?.trustLevel === 'trusted' ? this.#session?.guard() : undefined;
  }

  async #sidecars(): Promise<SidecarAdmin[]> {
    const { paths, mesh } = this.#context;
    const sockets = new Set([...(await mesh.view(false)).files.keys()].map((service) => adminSocket(this.#config, paths, service)));
    return [...sockets].map((socket) => this.#interfaces.sidecar(socket));
  }

  #onOutcome(outcome: ActionOutcome<NodeAction>): void {
    const { action, ok, durationMs } = outcome;
    this.#metrics?.action(action, ok, durationMs);
    const failures = this.#executor.backoffs().get(waitName(action))?.failures ?? 1;
    const ended = ok ? outcome : { ok, failures, ...failureOf(outcome.error) };
    this.#events.note(eventsOfOutcome(this.#config.node.node_id, action, ended));
  }

  #storeEndpoints(): readonly string[] {
    return this.#interfaces.storeEndpoints?.() ?? this.#config.cluster.endpoints;
  }

  /** Without a session the agent does nothing: another agent may have this node id. */
  #withSession(reading: StoreReading): StoreReading {
    this.#meta = reading.meta;
    if (reading.nodeDeleted) this.#leave();
    if (reading.trustLevel !== 'trusted') return reading;
    this.#session ??= this.#beginSession(reading.leaseS);
    if (this.#session.guard()) return reading;
    this.#session.proceed();
    const held = this.#everHeld ? 'frozen' : 'waiting';
    return { ...reading, trustLevel: held, reason: this.#session.waitsFor() ?? 'the agent has no session in it' };
  }

  /** Revokes the lease, so that the next machine with this node id, or this one, can join without waiting for its expiry. */
  #leave(): void {
    const session = this.#session;
    this.#session = undefined;
    void session?.close({ revoke: true });
  }

  #beginSession(ttlS: number): Session {
    const { store, clock, random, log, files, facts, version } = this.#interfaces;
    const { cluster_id: clusterId } = this.#config.cluster;
    const nodeId = this.#config.node.node_id;
    return openSession({
      store,
      clock,
      random,
      log,
      ttlS,
      key: keyOf(clusterId, 'liveness', nodeId),
      nodeKey: keyOf(clusterId, 'node', nodeId),
      identity: { agent_uid: this.#uid, machine_id: facts.machineId, boot_id: facts.bootId, ...this.#address, version },
      kept: { files, path: this.#context.paths.lease },
      ofOurStore: () => this.#meta && { key: this.#meta.key, modRevision: this.#meta.modRevision },
      onChange: () => {
        this.#everHeld ||= this.#session?.guard() !== undefined;
        // The controller may have marked instances as lost while there was no session.
        this.#reporter.forget();
        this.#runner?.mark();
      },
      onCopy: (message) => {
        log.warn({}, message);
        this.#events.note([{ kind: 'node', id: nodeId, ...explain('copy_refused', { problem: message }) }]);
      },
      onRefused: (error) => {
        log.error({ err: error }, 'stopping: another agent uses this node id');
        void this.#runner?.stop();
        this.#end(error);
      },
    });
  }

  /** Reports a crash with the app's last output, if the engine returns it within 2 s. */
  async #tellCrash(work: LocalInstance, snapshot: NodeSnapshot): Promise<void> {
    const [driver, unit] = [driverOf(work.assignment), work.unit.known ? work.unit.value : undefined];
    const engine = driver && this.#interfaces.engines[driver];
    const printed = engine && unit ? engine.output(unit.id).then(({ text }) => text) : Promise.resolve('');
    const silence = this.#interfaces.clock.sleep(outputPatienceMs).then(() => '');
    this.#events.note(crashNote(work, snapshot, await Promise.race([printed, silence]).catch(() => '')));
  }

  async #settle(work: ReturnType<typeof localInstancesOf>, snapshot: NodeSnapshot): Promise<void> {
    try {
      await this.#desired.settle(work, snapshot.monotonicMs);
      await this.#storeOutage.keep(snapshot.assignments.some((assignment) => assignment.stop_after_s !== undefined));
      this.#context.hooks.prune(new Set(work.map((one) => one.name)));
      this.#diskFull = undefined;
    } catch (thrown) {
      const error = asPhotonError(thrown);
      // The agent continues without the file: it is only needed in a later outage.
      this.#interfaces.log.warn({ err: error }, 'could not save the desired state');
      this.#diskFull = error.code === 'disk_full' ? error.explain() : undefined;
    }
  }

  async #report(reading: StoreReading, snapshot: NodeSnapshot, plan: NodePlan, work: ReturnType<typeof localInstancesOf>): Promise<void> {
    if (reading.trustLevel !== 'trusted' || !reading.node || !this.#session) return;
    const { apiPort, facts } = this.#interfaces;
    const conditions = [...reading.conditions, ...(await this.#warningConditions())];
    // The record was valid when the store was found to be trusted.
    const node = JSON.parse(reading.node.value) as Node;
    const address = await this.#addressCheck.check(node.ip);
    const gone = addressProblem(address);
    if (gone) conditions.push(gone);
    if (this.#diskFull !== undefined) conditions.push({ type: 'disk_full', ...explain('disk_full', { problem: this.#diskFull }) });
    const { machineId, hostname, cpuMillicores, memoryBytes } = facts;
    this.#reporter.offer({
      snapshot,
      plan,
      work,
      node,
      facts: { machineId, hostname, cpuMillicores, memoryBytes, conditions, address, ...(apiPort !== undefined && { apiPort }) },
      heartbeatS: reading.heartbeatS,
      session: this.#session,
    });
  }

  async #warningConditions(): Promise<ConditionView[]> {
    const now = this.#interfaces.clock.monotonic();
    if (!this.#warnings || now - this.#warnings.atMs >= warningsEveryMs) {
      const value = await this.#observer.engineWarnings();
      this.#warnings = { value: value ?? this.#warnings?.value, atMs: now };
    }
    const { liveRestore = true, missingLimits: limits = [] } = this.#warnings.value ?? {};
    return [
      ...(liveRestore ? [] : [{ type: 'live_restore_off', ...explain('live_restore_off') }]),
      ...(limits.length === 0 ? [] : [{ type: 'limits_off', ...explain('limits_off', { limits }) }]),
    ];
  }
}

function whyFrozen({ reason, refusal }: StoreReading): string {
  return refusal ? refusalText(refusal) : `the agent does not follow the store: ${reason ?? 'it has not read it yet'}`;
}
