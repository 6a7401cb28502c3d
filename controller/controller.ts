// One controller: takes part in the election, watches the cluster, and carries out the planner's decisions while it
// leads.
// Guarantees: uses no process globals, so that the simulation and the benchmark run the same code; plans only from a
// live view that includes its own last write; writes only while it leads and trusts the store.
// Callers must: call `close`.
import type { ChangeSet } from '#store/follow.ts';
import { retryOnce } from '#platform/exceptions.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import type { Files, KeyValue, Registries, Store } from '#platform/ports.ts';
import type { Vault } from '#store/secrets/vault.ts';
import { Kills } from '#loop/kills.ts';
import { PlanGuard, type PlanGuardPorts, type Trial } from '#loop/plan-guard.ts';
import { type Pass, Runner } from '#loop/runner.ts';
import type { Controller as ControllerRecord } from '#model/core/generated.ts';
import { timingsOf } from '#model/nodes/defaults.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { clusterPrefix, keyOf, leaderKey } from '#model/core/keys.ts';
import type { ClusterAction } from '#plan/core/cluster/actions.ts';
import { planCallTargets } from '#plan/network/sidecars/call-targets.ts';
import { type OwnerlessSince, planCertificates } from '#plan/certificates/revoke-orphaned.ts';
import { type ClusterPlan, planCluster } from '#plan/loops/cluster/cluster.ts';
import { type ClusterFindings, eventsOfAction, eventsOfFindings, findingsOf } from '#plan/loops/cluster/events.ts';
import { planAddresses } from '#plan/network/names/plan.ts';
import { planContainerMesh } from '#plan/network/wireguard/container-mesh.ts';
import { planRanges } from '#plan/network/addresses/node-ranges.ts';
import { neededImages } from '#plan/images/needed-images.ts';
import { PlanCache } from '#plan/loops/cluster/plan-cache.ts';
import type { ClusterSnapshot, ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { brokenFileEvents } from '#plan/core/event.ts';
import { wasJustMoved } from '#plan/store/copy-order.ts';
import { fullReference } from '#plan/images/reference.ts';
import type { Blocked } from '#plan/core/plan.ts';
import { refusalText, type StoreRefusal, viewOfStore } from '#plan/store/store-trust.ts';
import type { AuditChain } from '#store/audit/chain.ts';
import type { Outcome } from '#store/commit.ts';
import { Election, type Leadership } from '#store/election.ts';
import { type EventOutcome, EventRecorder } from '#store/events.ts';
import type { LeasePorts } from '#store/lease.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';
import { AddressChecks, type NodeNetwork } from '#controller/nodes/address-checks.ts';
import type { Lead } from './alerts/alerts.ts';
import { factsOf, parseCluster } from './alerts/problem-facts.ts';
import { isOfNode, type RecordInput, recordTrial } from './record-trial.ts';
import type { ProblemFacts } from '#plan/explain/findings/facts.ts';
import type { ClusterProblem } from '#plan/explain/problems/problem.ts';
import { findProblems } from '#plan/explain/problems/problems.ts';
import { Applier } from './apply.ts';
import { copyReports, type CopyPorts } from './copy-reports.ts';
import { startCompaction } from '#controller/store/compaction.ts';
import { EventBound } from '#controller/store/event-limit.ts';
import { NodeShares, type NodeUsers } from '#controller/store/node-shares.ts';
import { ImageDigests } from '#controller/images/image-digests.ts';
import { probeTask, type Silence } from '#controller/nodes/machine-probes.ts';
import { PlannedTasks } from '#loop/planned-tasks.ts';
import type { AgentAddress } from '#plan/nodes/stated-address.ts';
import { HistoryWriter } from '#controller/store/store-history.ts';
import { repositoryTask } from '#controller/backups/repository-work.ts';
import type { MaintenanceResult, Prune, PruneResult, RemoteMaintenance } from '#model/backups/backups.ts';
import type { Repositories } from '#controller/backups/repositories.ts';
import { StoreIdentity } from './store/known-store.ts';
import { ClusterView } from './cluster-view.ts';
import type { Voter } from '#plan/reboots/impact.ts';
import { QuorumCheck } from './quorum-check.ts';
import { Resignation } from './resignation.ts';
import { oncePer } from '#model/core/once-per.ts';
import { withoutUndefined } from '#model/core/json.ts';

export interface ControllerPorts extends LeasePorts, Partial<Pick<PlanGuardPorts, 'kills' | 'runWithin'>> {
  store: Store;
  files: Files;
  /** Without them, every node chooses the image for a tag itself. */
  registries?: Registries;
  /** Has the logins for registries. */
  vault?: Pick<Vault, 'value'> | undefined;
  /** Without them, old backups at S3 and SFTP targets stay. */
  repositories?: Pick<Repositories, 'prune' | 'maintain'> | undefined;
  /** Without it, no address that needs a connection is verified. */
  network?: NodeNetwork;
  /** Records revoked certificates and moved nodes. */
  audit?: AuditChain;
  /** Without them, no node is suspended. */
  users?: NodeUsers;
  /** Without it, a member of the store reboots whether or not the others have a quorum. */
  inspector?: { voters(): Promise<Voter[]> };
  /** Called after each successful pass. */
  watchdog?: () => void;
}

export interface ControllerConfig {
  clusterId: string;
  /** Shown to operators; the value of the leader key. */
  name: string;
  /** The duration of the leader's lease in seconds; 15 by default. */
  leaseS?: number;
  /** File that saves the store's identity; without it, a restarted controller trusts any store. */
  identityFile?: string;
  /** For metrics. */
  observer?: ControllerObserver;
  /**
   * Called with the reason when the controller stops trusting the store, and with undefined when it trusts it again.
   */
  onTrust?: (refusal: StoreRefusal | undefined) => void;
  /** Called in each pass of the leader with the frozen records other than services, and with none after its term. */
  onFrozen?: (records: ControllerRecord['frozen']) => void;
}

export interface ControllerObserver {
  onPass?: (pass: { durationMs: number; planMs: number; actions: number; blocked: readonly Blocked[] }) => void;
  onOutcome?: (action: ClusterAction, status: Outcome['status']) => void;
  onEvents?: (outcome: EventOutcome, count: number) => void;
}

/**
 * The highest known revision is saved every 500 revisions: after a crash, a smaller loss of the store goes unnoticed.
 */
const saveEveryRevisions = 500;
const maxWaitForDiskMs = 1000;
const mirrorWaitMs = 100;
const conflictRetryMs = 1000;
const soonestMs = 20;

/** Creates a controller with the store's saved identity. Throws if it cannot write that file. */
export async function createController(ports: ControllerPorts, config: ControllerConfig): Promise<Controller> {
  const files = new StateFiles(ports.files, ports.log, () => ports.clock.now());
  const identity = new StoreIdentity(files, config.clusterId, config.identityFile);
  await identity.load();
  // Saved at once, so that a directory that cannot be written stops the program at its start.
  await identity.save();
  return new Controller({ ...ports, files }, config, identity);
}

export class Controller {
  /** Resolves when the cluster has been read for the first time. */
  readonly ready: Promise<void>;
  readonly #ports: ControllerPorts & { files: StateFiles };
  readonly #config: ControllerConfig;
  readonly #identity: StoreIdentity;
  readonly #view: ClusterView;
  readonly #mirror: Mirror;
  readonly #applier: Applier;
  readonly #copying: CopyPorts;
  readonly #runner: Runner;
  /**
   * This controller's part in the election. It is undefined for a while after a resignation, and while the cluster has
   * an unsupported format: a frozen leader would keep upgraded controllers from leading.
   */
  #election: Election | undefined;
  readonly #compaction: { stop(): void };
  readonly #events: EventRecorder;
  readonly #eventBound: EventBound;
  readonly #shares: NodeShares;
  readonly #images: ImageDigests | undefined;
  readonly #probes: PlannedTasks<AgentAddress, Silence>;
  readonly #prunes: PlannedTasks<Prune, PruneResult>;
  readonly #maintenance: PlannedTasks<RemoteMaintenance, MaintenanceResult>;
  readonly #quorum: QuorumCheck;
  readonly #guard: PlanGuard;
  readonly #resignation: Resignation;
  readonly #planCache = new PlanCache();
  /** Stays set if a plan is interrupted, which leaves its cache half updated. */
  #isPlanning = false;
  readonly #parse = oncePer((kv: KeyValue) => parseEntry(this.#config.clusterId, kv));
  /**
   * The value of `nameChanges` at which the addresses of services last needed no write. Until it changes, only a full
   * pass plans them again, as time frees addresses.
   */
  #settledNames: number | undefined;
  /** The value of `nodeChanges` at which the ranges and the peers of nodes last needed no write. */
  #settledNodes: number | undefined;
  /** The cache of `neededImages`, which each node calls repeatedly. */
  #needed: { changes: number; images: ReadonlySet<string> | undefined } | undefined;
  #findings: ClusterFindings | undefined;
  #ownerless: OwnerlessSince = new Map();
  readonly #history: HistoryWriter;
  #refusal: StoreRefusal | undefined;
  #savingIdentity: Promise<void> | undefined;

  constructor(ports: ControllerPorts & { files: StateFiles }, config: ControllerConfig, identity: StoreIdentity) {
    const { clock, log, random, store } = ports;
    this.#ports = ports;
    this.#config = config;
    this.#identity = identity;
    this.#view = new ClusterView(config.clusterId, ports);
    this.#guard = new PlanGuard({ ...ports, kills: ports.kills ?? new Kills(ports) });
    this.#resignation = new Resignation({
      clock,
      hasSuccessor: () => this.#hasSuccessor(),
      resign: () => this.#resign(),
    });
    this.#applier = new Applier({
      ...ports,
      audit: ports.audit,
      onOutcome: (action, status) => config.observer?.onOutcome?.(action, status),
    });

    const fence = () => (this.#refusal === undefined ? this.#election?.leadership()?.fence : undefined);
    this.#events = new EventRecorder({
      ...ports,
      clusterId: config.clusterId,
      by: `controller/${config.name}`,
      fence,
      ttlS: () => timingsOf(this.#view.tables.meta?.record).events_ttl_s,
      kept:
        config.identityFile === undefined
          ? undefined
          : { files: ports.files, path: `${config.identityFile}.events-lease` },
      onOutcome: config.observer?.onEvents,
    });
    this.#eventBound = new EventBound({ ...ports, clusterId: config.clusterId, fence });

    this.#runner = new Runner({
      clock,
      random,
      log,
      pass: (pass) => this.#pass(pass),
      onPass: ({ failed }) => failed || ports.watchdog?.(),
    });
    this.#images =
      ports.registries &&
      new ImageDigests({ ...ports, registries: ports.registries, onAnswer: () => this.#runner.mark('images') });
    this.#probes = new PlannedTasks(probeTask(ports), () => this.#runner.mark('machines'));
    this.#prunes = new PlannedTasks(
      repositoryTask((prune: Prune, signal) => ports.repositories?.prune(prune, signal)),
      () => this.#runner.mark('prunes'),
    );
    this.#maintenance = new PlannedTasks(
      repositoryTask((work: RemoteMaintenance, signal) => ports.repositories?.maintain(work, signal)),
      () => this.#runner.mark('maintenance'),
    );
    this.#quorum = new QuorumCheck(ports, () => this.#runner.mark('quorum'));

    // Watches a single prefix, so that a transaction over several kinds of record arrives as one change.
    this.#mirror = openMirror(store, [clusterPrefix(config.clusterId)], { clock, random, log });
    this.#copying = {
      ...ports,
      audit: ports.audit,
      addresses: new AddressChecks({
        ...ports,
        onResult: (nodeId) => {
          this.#view.noteReporters([nodeId]);
          this.#runner.mark('addresses');
        },
      }),
      events: this.#events,
      guard: this.#guard,
      view: this.#view,
      copied: new Map(),
      current: (key) => this.#mirror.get(key),
      onOutcome: (action, status) => config.observer?.onOutcome?.(action, status),
    };

    this.#history = new HistoryWriter(ports, config.clusterId);
    this.#mirror.onChange((changes) => this.#eventBound.apply(changes));
    this.#mirror.onChange(({ changes }) => this.#history.note(changes));
    const updateView = (changes: ChangeSet): void => {
      if (changes.relisted || changes.changes.length === 0) this.#runner.mark();
      if (this.#view.apply(changes)) this.#runner.mark('records');
    };
    this.#mirror.onChange((changes) => retryOnce('record', () => updateView(changes)));
    this.#shares = new NodeShares({
      ...ports,
      users: ports.users,
      tables: this.#view.tables,
      onChange: () => this.#runner.mark('users'),
    });
    this.#mirror.onChange((changes) => {
      // A node can fill the store within seconds, so its permission does not wait for a pass.
      if (this.#shares.apply(changes) && this.leads() && this.knowsCluster()) this.#shares.syncUsers();
    });

    this.ready = this.#mirror.ready;

    this.#election = this.#campaign();
    this.#compaction = startCompaction({
      store,
      clock,
      random,
      log,
      revision: () => this.#mirror.revision,
      leads: () => this.leads(),
    });
  }

  /** Enters the election of the leader. After losing the lead, it stops all work that only a leader does. */
  #campaign(): Election {
    const { clock, leaseThread, log, random, store } = this.#ports;
    return new Election(store, {
      key: leaderKey(this.#config.clusterId),
      value: this.#config.name,
      ttlS: this.#config.leaseS ?? 15,
      clock,
      random,
      log,
      leaseThread,
      onElected: () => {
        this.#resignation.expectSuccess();
        this.#view.lead();
        this.#runner.mark();
      },
      onDeposed: () => {
        this.#resignation.cancel();
        this.#findings = undefined;
        this.#ownerless = new Map();
        this.#images?.ask(new Map());
        this.#probes.ask(new Map());
        this.#prunes.ask(new Map());
        this.#maintenance.ask(new Map());
        this.#quorum.ask(undefined);
        this.#events.forget();
        this.#config.onFrozen?.([]);
      },
    });
  }

  #hasSuccessor(): boolean {
    const controllers = [...this.#view.tables.controllers.values()];
    return controllers.some(({ record }) => record.name !== this.#config.name && !record.distrust);
  }

  #resign(): void {
    const { log } = this.#ports;
    log.error({}, 'could not complete a pass for a long time; another controller takes the lead');
    this.#election?.close().catch((err: unknown) => log.warn({ err }, 'could not release the lead; its lease expires'));
    this.#election = undefined;
  }

  leads(): boolean {
    return this.#election?.leadership() !== undefined;
  }

  /** Returns the lead; undefined unless this controller leads and its copy of the cluster is live. */
  lead(): Lead | undefined {
    const term = this.#election?.leadership();
    if (!term || this.#mirror.state() !== 'live') return undefined;
    return {
      term,
      fence: this.#trustsStore() ? term.fence : undefined,
      entries: (prefix) => this.#mirror.entries(prefix),
    };
  }

  leader(): string | undefined {
    return this.#election?.leader();
  }

  get revision(): number {
    return this.#mirror.revision;
  }

  /** Its copy of the cluster's keys. */
  get mirror(): Pick<Mirror, 'entries' | 'get' | 'onChange' | 'state'> {
    return this.#mirror;
  }

  /** The records of the cluster, as last read from the store. */
  get tables(): ClusterTables {
    return this.#view.tables;
  }

  get invalidCount(): number {
    return this.#view.tables.invalid.size;
  }

  /** Returns why this controller is not ready, as text; undefined if it is. */
  unready(): string | undefined {
    const state = this.#mirror.state();
    if (state !== 'live')
      return state === 'listing'
        ? 'the controller has not read the cluster yet'
        : 'the store is unreachable; the known records may be out of date';
    return this.#refusal && refusalText(this.#refusal);
  }

  /** Returns those of the images that the cluster needs; undefined if that is unknown now. */
  neededImages(images: readonly string[]): string[] | undefined {
    if (!this.knowsCluster()) return undefined;
    const { tables } = this.#view;
    if (this.#needed?.changes !== tables.changes)
      this.#needed = { changes: tables.changes, images: neededImages(tables) };
    const { images: needed } = this.#needed;
    return needed && images.filter((image) => needed.has(fullReference(image)));
  }

  /**
   * Checks whether `tables` has all records of a store that answers and is trusted. For decisions outside a pass: the
   * last pass may have seen another store.
   */
  knowsCluster(): boolean {
    return this.#mirror.state() === 'live' && this.#trustsStore() && this.#view.isComplete;
  }

  /** Returns the cluster as a planner sees it; undefined unless `knowsCluster`. */
  snapshot(): ClusterSnapshot | undefined {
    return this.knowsCluster() ? this.#view.snapshot(this.#mirror.revision) : undefined;
  }

  /** Finds the problems within a time limit. Throws `too_large`: the leader then freezes the record that is slow. */
  findProblems(facts: ProblemFacts): ClusterProblem[] {
    try {
      return this.#guard.limit('problems', () => findProblems(facts));
    } catch (thrown) {
      this.#runner.mark('problems');
      throw thrown;
    }
  }

  /** Resolves when no pass is running or due. */
  idle(): Promise<void> {
    return this.#runner.idle();
  }

  /** Finishes the running pass and releases the lead. */
  async close(): Promise<void> {
    this.#compaction.stop();
    await this.#runner.stop();
    this.#probes.ask(new Map());
    this.#prunes.ask(new Map());
    this.#maintenance.ask(new Map());
    this.#quorum.ask(undefined);
    await this.#shares.idle();
    this.#eventBound.stop();
    await this.#events.close();
    await this.#election?.close();
    this.#mirror.close();
    await this.#savingIdentity;
    await this.#saveIdentity();
  }

  /** Saves the identity of the store. A failure is only logged, as this process still has it in memory. */
  async #saveIdentity(everyRevisions?: number): Promise<void> {
    try {
      await this.#identity.save(everyRevisions);
    } catch (thrown) {
      this.#ports.log.error({ err: thrown }, 'could not save the identity of the store');
    }
  }

  /**
   * Saves the identity of the store, but waits only briefly: a leader whose disk hangs would stop planning and still
   * renew its lease.
   */
  async #saveIdentityInPass(): Promise<void> {
    if (this.#savingIdentity) return;
    const late = Promise.withResolvers<void>();
    const timer = this.#ports.clock.after(maxWaitForDiskMs, late.resolve);
    this.#savingIdentity = this.#saveIdentity(saveEveryRevisions).finally(() => (this.#savingIdentity = undefined));
    await Promise.race([this.#savingIdentity, late.promise]);
    timer.cancel();
  }

  /** Runs one pass. Each controller checks the store; only a leader that trusts it plans and writes. */
  async #pass({ full }: Pass): Promise<{ againInMs?: number } | undefined> {
    if (full) this.#planCache.forget();
    const leadership = this.#election?.leadership();
    if (leadership) this.#resignation.expectSuccess();
    if (this.#mirror.state() !== 'live') return undefined;

    const isTrusted = this.#trustsStore();
    await this.#followFormat();
    await this.#saveIdentityInPass();
    // A leader that does not trust the store must not act, so its missing passes are no reason to resign.
    if (!isTrusted) this.#resignation.cancel();
    if (!isTrusted || !leadership) return undefined;

    // A plan must see the writes of the previous pass.
    if (this.#mirror.revision < this.#applier.writtenRevision) return { againInMs: mirrorWaitMs };
    await this.#findSlowRecords();
    const next = await this.#guard.pass(this.#inputs(), () => this.#act(leadership, full));

    // The mark in the record `history` lets daemons notice a store that has lost writes.
    const history = this.#mirror.get(keyOf(this.#config.clusterId, 'history'));
    const markInMs = await this.#history.mark(leadership.fence, history, this.#identity.mark);
    if (this.leads()) this.#resignation.noteSuccess();
    if (markInMs === undefined) return next;
    return { againInMs: Math.min(markInMs, next.againInMs ?? markInMs) };
  }

  #inputs(): RecordInput[] {
    return this.#view.inputs(this.#guard.suspectsAll);
  }

  /**
   * Lets the guard plan suspect records on trial, to freeze those that make planning too slow. The records of nodes are
   * first, as the trials of stacks need the nodes.
   */
  async #findSlowRecords(): Promise<void> {
    const inputs = this.#inputs();
    const nodeInputs = inputs.filter(isOfNode);
    const stackInputs = inputs.filter((input) => !isOfNode(input));
    await this.#guard.examine(nodeInputs, () => this.#newTrial(inputs));
    const frozen = nodeInputs.filter((input) => this.#guard.whyFrozen(input) !== undefined);
    await this.#guard.examine(stackInputs, () => this.#newTrial([...stackInputs, ...frozen]));
  }

  /** Creates a trial plan of the current cluster, which has a record of `withheld` only if it is given as an input. */
  #newTrial(withheld: readonly RecordInput[]): Trial<RecordInput> {
    const { clusterId, name } = this.#config;
    const facts = factsOf(clusterId, this.#mirror, { leader: name, nowMs: this.#ports.clock.now(), access: undefined });
    // A record that is reported as frozen gets another try.
    const all = parseCluster(clusterId, this.#mirror);
    const snapshot = this.#view.snapshot(this.#mirror.revision);
    return recordTrial({ snapshot, facts: { ...facts, all }, addresses: this.#copying.addresses.facts() }, withheld);
  }

  #freezeRecords(): void {
    this.#view.freeze(this.#inputs(), (input) => this.#guard.whyFrozen(input));
    if (this.leads()) this.#config.onFrozen?.(this.#view.listFrozen());
  }

  /** Leaves the election while the cluster has an unsupported format, and takes part again afterwards. */
  async #followFormat(): Promise<void> {
    if (this.#resignation.isPaused) return;
    const election = this.#election;
    const isUnsupported = this.#refusal?.code === 'unsupported_format';
    this.#election = isUnsupported ? undefined : (election ?? this.#campaign());
    if (isUnsupported) await election?.close();
  }

  /**
   * Checks whether this controller trusts the store, and reports each change. If the store was restored or replaced, or
   * is trusted again, the grace periods restart, as the agents need time to reconnect.
   */
  #trustsStore(): boolean {
    const { log, clock } = this.#ports;
    const { clusterId } = this.#config;
    const view = viewOfStore(clusterId, this.#mirror.revision, (key) => {
      const kv = this.#mirror.get(key);
      return kv && this.#parse(kv);
    });

    const isFirst = !this.#identity.isKnown;
    const trust = this.#identity.trust(view);
    const refusal = trust.trusted ? undefined : trust.refusal;
    const before = this.#refusal;
    this.#refusal = refusal;

    if (refusal?.code !== before?.code) {
      if (refusal) log.error({ code: refusal.code }, refusalText(refusal));
      else log.info({}, 'the store is trusted again');
      this.#config.onTrust?.(refusal);
    }
    if (!trust.trusted) return false;

    // Without a saved identity, only the epoch's time shows that the store has just been filled.
    const isMoved = trust.raised || (isFirst && wasJustMoved(trust.memory.epoch, clock.now()));
    if (isMoved) this.#applier.forget();
    if (isMoved || before) this.#view.awaitAgents();
    return true;
  }

  /** Plans all that the records of services decide. Throws `too_large` if that takes too long. */
  #planServices(
    snapshot: ClusterSnapshot,
    plansAddresses: boolean,
  ): { plan: ClusterPlan; targets: ClusterAction[]; addresses: ClusterAction[] | undefined } {
    return this.#guard.limit('plan', () => {
      if (this.#isPlanning) this.#planCache.forget();
      this.#isPlanning = true;
      const plan = planCluster(snapshot, this.#planCache);
      this.#isPlanning = false;
      const addresses = plansAddresses ? planAddresses(snapshot) : undefined;
      return { plan, targets: planCallTargets(snapshot.tables), addresses };
    });
  }

  /** Runs the leader's part of a pass: copies the nodes' reports, plans, writes, and says when the next pass is due. */
  async #act(leadership: Leadership, full: boolean): Promise<{ againInMs?: number }> {
    const { clock } = this.#ports;
    const startedMs = clock.monotonic();

    this.#freezeRecords();
    const isCopied = await copyReports(this.#copying, leadership.fence, full);
    // Again, as a stack that has used up its time may have written more records meanwhile.
    this.#freezeRecords();

    const plan = this.#plan(full);
    const planMs = clock.monotonic() - startedMs;
    if (plan.massLoss) this.#view.noteMassLoss();
    this.#shares.syncUsers();
    this.#shares.clean(leadership.fence);

    // The events of an action describe the records before its write, after which they may change again.
    const eventsByAction = new Map(plan.actions.map((action) => [action, eventsOfAction(action, this.#view.tables)]));
    this.#noteFindings(plan);
    const applied = await this.#applier.apply(plan.actions, leadership.fence);
    this.#events.note(applied.done.flatMap((action) => eventsByAction.get(action) ?? []));
    this.#config.observer?.onPass?.({
      durationMs: clock.monotonic() - startedMs,
      planMs,
      actions: plan.actions.length,
      blocked: plan.blocked,
    });

    return this.#nextPass(plan, applied.conflicts > 0 || !isCopied);
  }

  /** Plans all actions of a pass, and starts the background tasks whose results the plan asks for. */
  #plan(full: boolean): ClusterPlan {
    const snapshot = this.#view.snapshot(
      this.#mirror.revision,
      withoutUndefined({
        images: this.#images?.answers,
        silentForMs: this.#probes.results,
        pruned: this.#prunes.results,
        maintained: this.#maintenance.results,
        quorumWithout: this.#quorum.confirmed,
      }),
    );
    const { tables } = snapshot;
    const plansAddresses = full || this.#settledNames !== tables.nameChanges;
    const { addresses, plan, targets } = this.#planServices(snapshot, plansAddresses);

    this.#images?.ask(plan.images);
    this.#probes.ask(plan.probes);
    this.#prunes.ask(plan.prunes);
    this.#maintenance.ask(plan.maintenance);
    this.#quorum.ask(plan.quorumWithout);
    this.#view.noteTimesAhead(plan.timesAhead);

    plan.actions.push(...targets, ...this.#shares.plan());
    if (full) {
      const { actions, since } = planCertificates(snapshot, this.#ownerless);
      plan.actions.push(...actions);
      this.#ownerless = since;
    }
    if (addresses) {
      plan.actions.push(...addresses);
      this.#settledNames = addresses.length === 0 ? tables.nameChanges : undefined;
    }
    if (full || this.#settledNodes !== tables.nodeChanges) {
      // The address ranges of the nodes' containers, and the mesh between them.
      const networks = [...planRanges(tables), ...planContainerMesh(tables)];
      // First, as the bridges of new instances wait for them.
      plan.actions.unshift(...networks);
      this.#settledNodes = networks.length === 0 ? tables.nodeChanges : undefined;
    }
    return plan;
  }

  /** Records events for the findings that have changed since the last pass, and for damaged state files. */
  #noteFindings(plan: ClusterPlan): void {
    const { tables } = this.#view;
    const findings = findingsOf(tables, plan);
    this.#events.note(eventsOfFindings(tables, this.#findings, findings));
    this.#events.note(brokenFileEvents({ kind: 'cluster', id: tables.clusterId }, this.#ports.files.takeBroken()));
    this.#findings = findings;
  }

  /** Returns when the next pass is due if no record changes. `hadConflict`: a write of this pass must be repeated. */
  #nextPass(plan: ClusterPlan, hadConflict: boolean): { againInMs?: number } {
    const waitsMs: number[] = [];
    for (const { retryAt } of plan.blocked)
      if (retryAt !== undefined) waitsMs.push(Math.max(0, retryAt - this.#ports.clock.now()));
    const retryMs = this.#applier.nextRetryInMs();
    if (retryMs !== undefined) waitsMs.push(retryMs);
    if (hadConflict) waitsMs.push(conflictRetryMs);

    if (waitsMs.length === 0) return {};
    return { againInMs: Math.max(soonestMs, Math.min(...waitsMs)) };
  }
}
