// Offers each pass to the reporter, with the facts and conditions of the node.
// Guarantees: offers nothing unless the store is trusted.
import { reportedEngineOf } from '#model/nodes/container-engines.ts';
import type { Assignment, Node, NodeReport } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { eventsOfInstance, eventsOfNode } from '#plan/loops/node/events.ts';
import { addressProblem } from '#plan/nodes/lost-address.ts';
import type { Platform } from '#plan/apps/instances/report.ts';
import type { ConditionView } from '#plan/core/conditions.ts';
import { ignoredLimits } from '#plan/apps/instances/engine-limits.ts';
import type { Pool } from '#plan/volumes/pools.ts';
import { namedVolumesOf, reportableVolumes } from '#plan/volumes/unrecorded.ts';
import { sameJson } from '#model/core/json.ts';
import { storeOf } from '#agent/core/engines.ts';
import type { EventRecorder } from '#store/events.ts';
import type { ApplyContext } from './apply.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import { AddressCheck } from '#agent/nodes/machine-address.ts';
import type { EngineWarnings, Observer } from './observe.ts';
import { watchPools } from '#agent/volumes/pool-watch.ts';
import { Reporter } from '#agent/reports/report.ts';
import type { Session } from '#agent/store/session.ts';
import { WrittenVolumes } from '#agent/volumes/written-volumes.ts';
import { StartedCopies } from '#agent/volumes/copy-ids.ts';

interface NodeReportsOptions {
  context: ApplyContext;
  observer: Observer;
  events: EventRecorder;
  storeEndpoints: () => readonly string[];
  session: () => Session | undefined;
  /** Conditions that other parts have found. */
  conditions: () => ConditionView[];
  localNames: (before: Node['local_names']) => NodeReport['local_names'];
  osUpdate: () => NodeReport['os_update'];
  /** Called if a report is due without any change: start a pass. */
  onDue: (isHeartbeat?: boolean) => void;
}

type Listed = Pick<NodeReport, 'volumes' | 'volumes_epoch'>;

const warningsEveryMs = 60_000;
const maxServices = 16;
const platformEveryMs = 60_000;
const volumesEveryMs = 60_000;
/** An engine that hangs must not delay the reports. */
const volumesPatienceMs = 2000;

/** Reports the node and its instances. Each written change is also an event. */
export class NodeReports implements Part {
  readonly reporter: Reporter;
  readonly #options: NodeReportsOptions;
  readonly #addressCheck: AddressCheck;
  #warnings: { value: EngineWarnings | undefined; atMs: number } | undefined;
  readonly #written: WrittenVolumes | undefined;
  readonly #copies: StartedCopies | undefined;
  readonly #closing = new AbortController();
  #platform: { value: Platform; atMs: number } | undefined;
  #pools: Pool[] | undefined;
  /** `basis`: the epoch and the assigned volumes. */
  #volumes: { listed: Listed; basis: unknown; atMs: number } | undefined;

  constructor(options: NodeReportsOptions) {
    this.#options = options;
    const { context, events, storeEndpoints, onDue } = options;
    const { interfaces, config, restarts, images, redactor } = context;
    const nodeId = config.node.node_id;
    this.#addressCheck = new AddressCheck({
      ...interfaces,
      storeEndpoints,
      mayMove: config.node.follow_address === true,
    });
    const store = storeOf(interfaces.engines, 'volumes');
    this.#written = store && new WrittenVolumes({ ...interfaces, store, onFound: () => onDue() });
    this.#copies =
      interfaces.findCopy &&
      new StartedCopies({ find: interfaces.findCopy, log: interfaces.log, onFound: () => onDue() });
    this.reporter = new Reporter({
      ...interfaces,
      clusterId: config.cluster.cluster_id,
      nodeId,
      restarts,
      images,
      fences: context.fences,
      redact: (assignment, text) => redactor.redact(assignment, text),
      onInstance: (before, after) => events.note(eventsOfInstance(before, after)),
      onNode: (before, after) => events.note(eventsOfNode(nodeId, before, after)),
      onDue,
    });
  }

  /** Starts to watch the pools of volumes, if the engine has any. */
  start(): void {
    const { context, onDue } = this.#options;
    const { clock, engines } = context.interfaces;
    const store = storeOf(engines, 'volumes');
    const measure = store?.pools?.bind(store);
    const onChange = (pools: Pool[]): void => {
      this.#pools = pools;
      onDue();
    };
    if (measure) watchPools({ clock, measure, onChange, signal: this.#closing.signal });
    else this.#pools = [];
  }

  /**
   * Gathers the facts and conditions of the node after a pass, and reports them. Does nothing without a trusted store.
   */
  async follow({ reading, snapshot, plan, work }: PassResult): Promise<void> {
    const session = this.#options.session();
    if (reading.trustLevel !== 'trusted' || !reading.node || !session) return;
    const { apiPort, facts, pushed, wireguard } = this.#options.context.interfaces;
    const conditions = [...reading.conditions, ...(await this.#warningConditions(snapshot.assignments))];
    const { node } = reading;
    const address = await this.#addressCheck.check(node.ip);
    const problem = addressProblem(address);
    if (problem) conditions.push(problem);
    conditions.push(...this.#options.conditions());
    const pools = this.#pools ?? node.pools ?? [];
    for (const { name } of pools.filter(({ free_bytes: free }) => free === undefined))
      conditions.push({ type: 'pool_unmounted', ...explain('pool_unmounted', { node: node.node_id, pool: name }) });
    const volumes = await this.#listVolumes(work, reading.meta?.record.epoch ?? 0);
    const { machineId, hostname, cpuMillicores, memoryBytes } = facts;
    const platform = await this.#readPlatform();
    // Until the engine has answered, the record stays as it is.
    const images = pushed?.ids() ?? node.images ?? [];
    this.reporter.offer({
      snapshot,
      plan,
      work: this.#written?.follow(work) ?? work,
      copies: this.#copies?.follow(work, snapshot.monotonicMs),
      ...(this.#written && { written: this.#written.found }),
      node,
      facts: {
        machineId,
        hostname,
        cpuMillicores,
        memoryBytes,
        platform,
        containerEngine: reportedEngineOf(this.#options.context.config.docker),
        hasUsernsRemap: this.#warnings?.value?.hasUsernsRemap ?? node.has_userns_remap,
        conditions,
        address,
        images,
        volumes,
        pools,
        localNames: this.#options.localNames(node.local_names),
        wireguard: wireguard?.report(),
        osUpdate: this.#options.osUpdate(),
        ...(apiPort !== undefined && { apiPort }),
      },
      heartbeatS: reading.heartbeatS,
      session,
    });
  }

  close(): Promise<void> {
    this.#closing.abort();
    return this.reporter.close();
  }

  /**
   * Returns the names of this node's volumes for its report, with those that assignments are about to create: a job may
   * end within one pass. Leaves out incoming and outdated copies. The list is cached until its inputs change or
   * `volumesEveryMs` has passed; if the engine is slow or fails, the last one stays.
   */
  async #listVolumes(work: PassResult['work'], epoch: number): Promise<Listed> {
    const {
      interfaces: { clock, engines },
      marks,
    } = this.#options.context;
    const store = storeOf(engines, 'volumes');
    const epochField = epoch > 0 ? { volumes_epoch: epoch } : {};
    if (!store) return epochField;
    const assigned = work.flatMap(({ assignment, unit }) => [
      ...namedVolumesOf(assignment),
      ...((unit.known && unit.value?.imageVolumes) || []),
    ]);
    // Until a container mounts it, an expected copy may be missing. Its name would then offer that copy for
    // `volume bind`.
    const expected = work.flatMap(({ assignment, unit }) =>
      unit.known && unit.value ? [] : Object.keys(assignment.copies ?? {}),
    );
    const assignedVolumes = assigned.filter((name) => !expected.includes(name));
    // A service must not wait for such a copy, nor be advised to start on it.
    const stale = marks.list().flatMap(({ source, state }) => (state === 'leaving' ? [] : [source]));
    const last = this.#volumes;
    const basis = [epoch, [...new Set(assignedVolumes)].sort(), stale];
    if (last && sameJson(last.basis, basis) && clock.monotonic() - last.atMs < volumesEveryMs) return last.listed;
    const listed = await new Promise<Listed>((resolve) => {
      const keepLast = (): void => resolve(last?.listed ?? {});
      const late = clock.after(volumesPatienceMs, keepLast);
      const names = store
        .list(new Set())
        .then((own) =>
          reportableVolumes(
            [...own.map(({ name }) => name), ...assignedVolumes].filter((name) => !stale.includes(name)),
          ),
        );
      void names
        .then((volumes) => resolve(volumes ? { volumes, ...epochField } : {}), keepLast)
        .finally(() => late.cancel());
    });
    this.#volumes = { listed, basis, atMs: clock.monotonic() };
    return listed;
  }

  async #readPlatform(): Promise<Platform> {
    const { clock, facts } = this.#options.context.interfaces;
    const atMs = clock.monotonic();
    if (!this.#platform || atMs - this.#platform.atMs >= platformEveryMs)
      this.#platform = { value: await facts.platform(), atMs };
    return this.#platform.value;
  }

  /**
   * Returns the conditions for an engine that lacks live restore or limits. Asks the engine only every
   * `warningsEveryMs`.
   */
  async #warningConditions(assignments: readonly Assignment[]): Promise<ConditionView[]> {
    const { context, observer } = this.#options;
    const now = context.interfaces.clock.monotonic();
    if (!this.#warnings || now - this.#warnings.atMs >= warningsEveryMs) {
      const value = await observer.engineWarnings();
      this.#warnings = { value: value ?? this.#warnings?.value, atMs: now };
    }
    const { liveRestore = true, missingLimits: limits = [] } = this.#warnings.value ?? {};
    const unlimited = assignments.filter((assignment) => ignoredLimits(assignment, limits).length > 0);
    const services = [...new Set(unlimited.map(({ service }) => service))].sort().slice(0, maxServices);
    return [
      ...(liveRestore ? [] : [{ type: 'live_restore_off', ...explain('live_restore_off') }]),
      ...(limits.length === 0 ? [] : [{ type: 'limits_off', ...explain('limits_off', { limits }) }]),
      ...(services.length === 0 ? [] : [{ type: 'limits_ignored', ...explain('limits_ignored', { services }) }]),
    ];
  }
}
