// The agent: observes, plans, applies and reports in passes. The simulation and the benchmarks run the same code.
// Guarantees: the agent does nothing on the node before it has a session, unless it starts with a saved state during an
// outage of the store. If another living agent has this node id, this one exits. `stop` changes neither its lease nor
// containers, sidecar and Caddy.
import type { Registry } from 'prom-client';
import { Kills } from '#loop/kills.ts';
import { type Pass, Runner } from '#loop/runner.ts';
import type { PhotonError } from '#model/core/errors.ts';
import { planAgainInMs } from '#plan/loops/node/node.ts';
import { isShutDown } from '#plan/apps/instances/shutdown.ts';
import { refusalText } from '#plan/store/store-trust.ts';
import { Enforcement } from '#agent/api/enforcement.ts';
import { TlsReports } from '#agent/ingress/tls-reports.ts';
import { type AgentConfig, pathsOf } from '#agent/config/config.ts';
import type { LoopInterfaces } from './interfaces.ts';
import { type AgentMetrics, createAgentMetrics } from '#agent/core/metrics.ts';
import { closeParts, type Part, type PassResult, type StoreReading } from '#agent/core/part.ts';
import { CallReports } from '#agent/network/sidecars/call-reports.ts';
import { RefusalReports } from '#agent/network/sidecars/handshake-refusals.ts';
import { adminSocket } from '#agent/network/sidecars/sidecar.ts';
import { watchSubsets } from '#agent/network/sidecars/subset-watch.ts';
import { BootEvents } from '#agent/reboots/boot-events.ts';
import { deletionKnownAfterMs } from '#agent/store/desired.ts';
import { type GuardedPass, GuardedPasses } from './guarded-pass.ts';
import { MachineWatch } from './machine-watch.ts';
import { PassEvents } from './pass-events.ts';
import { createNamedParts, heartbeatKey, type NamedParts, type Wiring } from './wiring.ts';
import type { SnapshotRequest } from './snapshot.ts';
import { keyOf } from '#model/core/keys.ts';

const noPassForMs = 180_000;

/** Runs the passes of one node. `registry` receives the agent's metrics. */
export class Agent {
  readonly #interfaces: LoopInterfaces;
  readonly #end = Promise.withResolvers<PhotonError>();
  /** Resolves with the reason if the agent ends by itself: another agent has this node id. */
  readonly ended = this.#end.promise;
  readonly #metrics: AgentMetrics | undefined;
  readonly #parts: NamedParts;
  readonly #list: readonly Part[];
  readonly #guarded: GuardedPasses;
  #runner: Runner | undefined;
  #lastPass: PassResult | undefined;
  /** When time alone changes the last plan. */
  #planAgainAtMs = Infinity;
  /**
   * Their marks change nothing on the machine. A new mark in the store's history reaches all agents of the cluster at
   * once.
   */
  readonly #keysWithoutPlanning: ReadonlySet<string>;
  #startedAtMs = 0;
  #shutdown: PromiseWithResolvers<void> | undefined;

  constructor(interfaces: LoopInterfaces, config: AgentConfig, registry?: Registry) {
    this.#interfaces = interfaces;
    const kills = interfaces.kills ?? new Kills(interfaces);
    this.#guarded = new GuardedPasses({ ...interfaces, kills }, config.cluster.cluster_id);
    this.#keysWithoutPlanning = new Set([heartbeatKey, keyOf(config.cluster.cluster_id, 'history')]);
    this.#metrics =
      registry && createAgentMetrics(registry, { cluster: config.cluster.cluster_id, node: config.node.node_id });
    const wiring: Wiring = {
      interfaces,
      config,
      metrics: this.#metrics,
      common: {
        ...interfaces,
        clusterId: config.cluster.cluster_id,
        nodeId: config.node.node_id,
        paths: pathsOf(config.data_dir),
        storeEndpoints: () => interfaces.storeEndpoints?.() ?? config.cluster.endpoints,
        guard: () =>
          this.#lastPass?.reading.trustLevel === 'trusted' ? this.#parts.session.current?.guard() : undefined,
      },
      mark: (key) => this.#runner?.mark(key),
      lastPass: () => this.#lastPass,
      end: (error) => {
        void this.#runner?.stop();
        this.#end.resolve(error);
      },
    };
    this.#parts = createNamedParts(wiring);
    this.#list = listParts(wiring, this.#parts);
  }

  /** Starts the parts of the agent and its loop. It does not wait for the store, which may be unreachable. */
  async start(): Promise<void> {
    const { clock, random, log } = this.#interfaces;
    this.#startedAtMs = clock.monotonic();
    for (const part of this.#list) await part.start?.();
    this.#runner = new Runner({
      clock,
      random,
      log,
      pass: (pass) => this.#pass(pass),
      onPass: (done) => this.#metrics?.pass(done),
    });
  }

  /** Drains and stops all apps, Caddy and the sidecars, for a shutdown of the machine. Call `stop` afterwards. */
  shutDown(): Promise<void> {
    this.#shutdown ??= Promise.withResolvers();
    this.#runner?.mark();
    return this.#shutdown.promise;
  }

  /** Starts no new work. Running work gets graceMs, then is aborted. */
  async stop(graceMs: number): Promise<void> {
    await this.#interfaces.kills?.close();
    await this.#runner?.stop();
    await closeParts(this.#list, graceMs);
  }

  /** Returns why the agent needs a restart, or undefined. */
  unhealthy(): string | undefined {
    const sinceMs = this.#interfaces.clock.monotonic() - (this.#runner?.lastPassAt() ?? this.#startedAtMs);
    return sinceMs > noPassForMs ? `the agent has completed no pass for ${Math.round(sinceMs / 1000)} s` : undefined;
  }

  /** Returns why the agent is not ready, or undefined. */
  unready(): string | undefined {
    return this.unhealthy() ?? whyNotTrusted(this.#lastPass?.reading);
  }

  /**
   * Runs one pass of the agent, and returns when the next is due. If only the heartbeat or the store's history has
   * changed and no time limit of the last plan has passed, it skips observing and planning.
   */
  async #pass({ dirty, full }: Pass): Promise<{ againInMs?: number }> {
    const { records, reports, saved, session } = this.#parts;
    const { clock } = this.#interfaces;
    const reading = session.confirm(saved.desired.read(records.mirror));
    const storeOutage = saved.outage.measure(reading.trustLevel === 'trusted', records.mirror);
    const last = this.#lastPass;
    const canReusePlan =
      !full && dirty.size > 0 && dirty.isSubsetOf(this.#keysWithoutPlanning) && clock.monotonic() < this.#planAgainAtMs;
    if (canReusePlan && last?.reading.trustLevel === 'trusted' && reading.trustLevel === 'trusted') {
      const pass = {
        ...last,
        reading: this.#guarded.withoutFrozen(reading),
        snapshot: { ...last.snapshot, nowMs: clock.now(), monotonicMs: clock.monotonic() },
      };
      if (dirty.has(heartbeatKey)) await reports.follow(pass);
      await saved.follow(pass);
    } else await this.#guarded.run(reading, (guarded) => this.#reconcile(guarded, { storeOutage, full }));
    return this.#planAgainAtMs === Infinity ? {} : { againInMs: Math.max(10, this.#planAgainAtMs - clock.monotonic()) };
  }

  /**
   * Observes the machine, plans, and gives the result to each part; one of them starts the actions. Then notes when
   * time alone requires a new plan.
   */
  async #reconcile(
    { instancesOf, plan, reading }: GuardedPass,
    { storeOutage, full }: Pick<SnapshotRequest, 'full' | 'storeOutage'>,
  ): Promise<void> {
    const { actions, dependencies, orders, probes, snapshots } = this.#parts;
    const { executor } = actions;
    const reboot = { dependencies: dependencies.views, isShuttingDown: this.#shutdown !== undefined };
    const snapshot = await snapshots.make({
      reading,
      instancesOf,
      storeOutage,
      full,
      executor,
      probes: probes.states(),
      ofOrders: { marks: orders.marks(), buildsServices: orders.buildsServices() },
      ...reboot,
    });
    const pass = { reading, snapshot, ...plan(snapshot) };
    const { work } = pass;
    this.#lastPass = pass;
    for (const part of this.#list) await part.follow?.(pass);
    this.#interfaces.watchdog?.();
    if (isShutDown(snapshot, work)) this.#shutdown?.resolve();
    const due = [planAgainInMs(snapshot, work), executor.nextRetryInMs()].filter((ms) => ms !== undefined);
    if (reading.nodeDeleted === undefined) due.push(deletionKnownAfterMs);
    this.#planAgainAtMs = this.#interfaces.clock.monotonic() + Math.min(...due);
  }
}

function whyNotTrusted(reading: StoreReading | undefined): string | undefined {
  if (!reading) return 'the agent has not read the store yet';
  const { trustLevel, reason, refusal } = reading;
  if (trustLevel === 'trusted') return undefined;
  return refusal ? refusalText(refusal) : `the agent does not follow the store: ${reason ?? 'it has not read it yet'}`;
}

/** Returns the parts, in the order in which they start, follow a pass, and close. */
function listParts({ interfaces, config, common, metrics, mark }: Wiring, named: NamedParts): Part[] {
  const { hooks, cleaner, disks, outputs, filter, localCalls, localPath, localTargets, mesh, paths, secretCache } =
    named.context;
  const { signer } = interfaces;
  const sidecars = async () => {
    const sockets = new Set(
      [...(await mesh.view(false)).files.keys()].map((service) => adminSocket(config, paths, service)),
    );
    return [...sockets].map((socket) => interfaces.sidecar(socket));
  };
  const peers = () => (interfaces.wireguard ? interfaces.wireguard.peers() : []);
  const enforcement = new Enforcement({ ...common, sidecars, peers });
  interfaces.useEnforcement?.(enforcement);
  const parts: (Part | undefined)[] = [
    // First, as it refuses the data_dir of another node before other parts read it.
    named.identity,
    // Before the parts that need the store, which is in the mesh.
    interfaces.wireguard,
    interfaces.ufw,
    // Before `actions`: they follow without a wait, and their timers end before the grace time begins.
    new PassEvents(interfaces, named.events, named.context.redactor),
    interfaces.watchHangs?.(named.events),
    named.probes,
    named.context.fences,
    named.context.postStarts,
    named.context.verifications,
    named.listening,
    named.databases,
    named.drains,
    watchSubsets(interfaces.clock, (services) => named.snapshots.askSidecars(services)),
    named.dependencies,
    interfaces.tunnels,
    named.memory,
    enforcement,
    interfaces.usage,
    // After `usage`, which learns the instances first.
    interfaces.recordHistory?.({ sidecars, onRequests: (requests) => named.routeErrors.addMinute(requests) }),
    named.routeErrors,
    interfaces.volumes,
    outputs,
    named.actions,
    named.orders,
    named.reboots,
    named.osUpdates,
    named.localNames,
    named.context.keepalived,
    metrics,
    // After `actions`, so that no action waits for the engines' warnings or for the disk.
    named.reports,
    secretCache,
    named.saved,
    new BootEvents(common, named.events),
    hooks,
    interfaces.forwarder,
    cleaner,
    // After `cleaner`, which loads its state first.
    interfaces.pushed?.part({ cleaner, onChange: () => mark('images') }),
    // Running actions and the last report still note events, and writing those needs the session.
    named.events,
    named.session,
    // Watches and timers: they start once the saved state is loaded, and running actions can use them until their end.
    named.records,
    named.revocations,
    interfaces.machineRenewal,
    disks,
    filter,
    localTargets,
    localCalls,
    localPath,
    named.context.lossyNodes,
    named.context.sidecarPath,
    signer && new RefusalReports({ ...common, signer, sidecars }),
    new CallReports({ ...common, sidecars, localCalls: () => localCalls.seenCalls() }),
    interfaces.hosts && new TlsReports({ ...common, hosts: interfaces.hosts }),
    new MachineWatch(interfaces, mark),
  ];
  return parts.filter((part) => part !== undefined);
}
