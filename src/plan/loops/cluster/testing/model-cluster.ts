// A cluster in memory for the planner's tests: a store that checks guards, a clock, and agents that do their work.
// Guarantees: a write is refused if its guards do not hold, as in the store; every written record is checked.
import type { MaintenanceResult, PruneResult } from '#model/backups/backups.ts';
import assert from 'node:assert/strict';
import { encodeRecord, validateRecord } from '#model/validation/validate.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { formatVersion } from '#model/store/format.ts';
import type { Assignment, Node, Service, ServiceInstance, ServiceStatus, VolumeOrder } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import type { OrderStatus } from '#model/volumes/orders.ts';
import { keyOf, parseKey } from '#model/core/keys.ts';
import { reasonFieldsOf } from '#model/explain/reasons.ts';
import { timestamp } from '#model/core/time.ts';
import type { AnyRecord, Kind } from '#model/core/kinds.ts';
import type { SecretId } from '#model/secrets/secrets.ts';
import type { ClusterAction } from '#plan/core/cluster/actions.ts';
import { type ClusterPlan, planCluster } from '#plan/loops/cluster/cluster.ts';
import { PlanCache } from '#plan/loops/cluster/plan-cache.ts';
import type { AddressFacts } from '#plan/nodes/stated-address.ts';
import { planReports } from '#plan/reports/reports.ts';
import { LastKnownRecords } from '#plan/core/cluster/last-known.ts';
import {
  type ClusterMemory,
  type ClusterSnapshot,
  type ClusterTables,
  emptyTables,
  entriesOf,
  type ImageAnswer,
  noteReadiness,
  putParsed,
  removeKey,
  type Schedules,
} from '#plan/core/cluster/snapshot.ts';
import { firstSeenAhead } from '#plan/core/cluster/timers.ts';

interface Stored {
  value: string;
  createRevision: number;
  modRevision: number;
}

export const clusterId = 'test';

export class ModelCluster {
  readonly store = new Map<string, Stored>();
  tables: ClusterTables = emptyTables(clusterId);
  readonly #planCache = new PlanCache();
  revision = 1;
  nowMs = 1_764_547_200_000;
  monotonicMs = 1_000_000;
  leaderSinceMs = 0;
  massLossMs: number | undefined;
  /** In this calendar, the cron text of a schedule is its interval in seconds. */
  schedules: Schedules = {
    nextRun: ({ cron }, afterMs) => {
      const everyMs = 1000 * (cron === '@daily' ? 86_400 : Number(cron));
      return (Math.floor(afterMs / everyMs) + 1) * everyMs;
    },
    problem: ({ cron }) =>
      Number(cron) > 0 ? undefined : { path: '$.schedule.cron', message: 'must be a number of seconds' },
  };
  readonly absentSinceMs = new Map<string, number>();
  readonly readySinceMs = new Map<string, number>();
  readonly avoidedPorts = new Map<string, Map<number, number>>();
  readonly ingressBehindSinceMs = new Map<string, number>();
  readonly #orderChangedMs = new Map<string, number>();
  #clockErrorMs = 0;
  #clockJumpedMs = Number.NEGATIVE_INFINITY;
  #aheadSinceMs = new Map<number, number>();
  readonly clockOffMs = new Map<string, number>();
  readonly silentForMs = new Map<string, number | 'answers'>();
  readonly pruned = new Map<string, PruneResult>();
  readonly maintained = new Map<string, MaintenanceResult>();
  quorumWithout: string | undefined;
  recall = new LastKnownRecords();
  /** Nodes whose agents are alive but do nothing. */
  readonly asleep = new Set<string>();
  /** Whether a new instance of a revision becomes ready. */
  becomesReady: (instance: ServiceInstance) => boolean = () => true;
  /** What an agent reports about the pull of an image. */
  pulls: (image: string | undefined) => OrderStatus = () => ({ state: 'done' });
  /** Exit code with which a task ends; undefined if it continues to run. */
  endsWith: (instance: ServiceInstance) => number | undefined = () => 0;

  /** What registries answer; without it, nothing asks them. No response: the question is still open. */
  registry: ((image: string, login?: SecretId) => ImageAnswer | undefined) | undefined;
  readonly #images = new Map<string, ImageAnswer>();

  /** The planner may have an internal fault. */
  mayFail = false;

  constructor() {
    this.put('cluster', {
      cluster_id: clusterId,
      environment: 'test',
      created_at: '2026-01-01T00:00:00.000Z',
      uid: 'uid00000',
      format: formatVersion,
    });
  }

  key(kind: Kind, ...ids: string[]): string {
    return keyOf(clusterId, kind, ...ids);
  }

  /** Writes a record. A service of processes or modules without a grant gets one for its driver. */
  put(kind: Kind, record: AnyRecord, ...ids: string[]): void {
    const fields = record as unknown as Record<string, string>;
    const path = {
      cluster: [],
      node: ['node_id'],
      service: ['name'],
      grant: ['service'],
      instance: ['service', 'instance_id'],
      assignment: ['node_id', 'service', 'instance_id'],
    };
    const own =
      ids.length > 0 ? ids : ((path as Record<string, string[]>)[kind] ?? []).map((field) => fields[field] ?? '');
    const { name, run: { driver = 'docker' } = {} } = record as Service;
    if (kind === 'service' && driver !== 'docker' && !this.tables.grants.has(name)) this.grant(name, driver);
    this.putText(this.key(kind, ...own), encodeRecord(record));
  }

  /** Grants a service this access, for all its revisions. */
  grant(service: string, ...access: string[]): void {
    this.put('grant', { service, access, later_revisions: true });
  }

  putText(key: string, value: string): void {
    this.revision++;
    this.#write(key, value);
  }

  delete(key: string): void {
    this.revision++;
    this.#remove(key);
  }

  addNode(id: string, more: Partial<Node> = {}): void {
    this.put('node', {
      node_id: id,
      ip: `10.0.${Math.floor(this.tables.nodes.size / 250)}.${(this.tables.nodes.size % 250) + 1}`,
      machine_id: `machine-${id}`,
      ...more,
    });
    this.live(id);
  }

  live(id: string): void {
    this.put(
      'liveness',
      {
        session: '0123456789abcdef',
        agent_uid: `0123456789abcdef`,
        machine_id: `machine-${id}`,
        boot_id: 'boot',
        version: '1',
      },
      id,
    );
    this.absentSinceMs.delete(id);
  }

  die(id: string): void {
    this.delete(this.key('liveness', id));
    this.absentSinceMs.set(id, this.monotonicMs);
  }

  pass(seconds: number): void {
    this.nowMs += seconds * 1000;
    this.monotonicMs += seconds * 1000;
  }

  /** Moves the wall clock alone, while the controller runs. */
  jump(seconds: number): void {
    this.nowMs += seconds * 1000;
    this.#clockErrorMs += seconds * 1000;
    this.#clockJumpedMs = this.monotonicMs;
  }

  snapshot(tables: ClusterTables = this.tables): ClusterSnapshot {
    const memory: ClusterMemory = {
      leaderSinceMs: this.leaderSinceMs,
      absentSinceMs: this.absentSinceMs,
      readySinceMs: this.readySinceMs,
      avoidedPorts: this.avoidedPorts,
      ingressBehindSinceMs: this.ingressBehindSinceMs,
      orderChangedMs: this.#orderChangedMs,
      clockOffMs: this.clockOffMs,
      silentForMs: this.silentForMs,
      pruned: this.pruned,
      maintained: this.maintained,
      quorumWithout: this.quorumWithout,
      recall: this.recall,
      clockJumpedMs: this.#clockJumpedMs,
      aheadSinceMs: this.#aheadSinceMs,
      trustedMs: this.nowMs - this.#clockErrorMs,
      ...(this.registry && { images: this.#images }),
      ...(this.massLossMs !== undefined && { massLossMs: this.massLossMs }),
    };
    return {
      revision: this.revision,
      nowMs: this.nowMs,
      monotonicMs: this.monotonicMs,
      nonce: `n/${this.revision}`,
      newUid: 'uid00001',
      schedules: this.schedules,
      tables,
      memory,
    };
  }

  plan(): ClusterPlan {
    const plan = planCluster(this.snapshot());
    this.#aheadSinceMs = firstSeenAhead(this.#aheadSinceMs, plan.timesAhead, this.monotonicMs);
    // A plan with the cache of previous plans must equal one without it.
    assert.deepEqual(planCluster(this.snapshot(), this.#planCache), plan);
    if (!this.mayFail)
      assert.deepEqual(
        plan.blocked.filter(({ reason }) => reason === 'internal'),
        [],
      );
    if (plan.massLoss) this.massLossMs = this.monotonicMs;
    return this.#askRegistries(plan.images) ? this.plan() : plan;
  }

  /** Returns whether there are new answers. */
  #askRegistries(images: ClusterPlan['images']): boolean {
    const before = this.#images.size;
    for (const [key, { image, secret }] of images) {
      const answer = this.#images.get(key) ?? this.registry?.(image, secret);
      if (answer) this.#images.set(key, answer);
    }
    const hasNew = this.#images.size > before;
    for (const key of this.#images.keys()) if (!images.has(key)) this.#images.delete(key);
    return hasNew;
  }

  /** Applies an action; returns whether its guards held. */
  apply(action: ClusterAction): boolean {
    for (const { key, modRevision } of action.guards)
      if ((this.store.get(key)?.modRevision ?? 0) !== modRevision) return false;
    for (const { key, expect } of action.writes) if ((this.store.get(key)?.modRevision ?? 0) !== expect) return false;
    this.revision++;
    // An earlier action may have written the same run spec.
    const specs = (action.specs ?? []).filter(({ expect, key }) => (this.store.get(key)?.modRevision ?? 0) === expect);
    for (const { key, record } of [...specs, ...action.writes]) {
      if (record) {
        const kind = parseKey(clusterId, key)?.kind;
        assert.ok(kind, key);
        const text = encodeRecord(record);
        const checked = validateRecord(kind, JSON.parse(text), { unknownFields: 'keep' });
        if (!checked.ok) assert.fail(`${action.kind} writes a broken record: ${JSON.stringify(checked)} ${text}`);
        this.#write(key, text);
      } else this.#remove(key);
    }
    return true;
  }

  /** Does the work of all agents on living nodes once. */
  runAgents(): void {
    for (const entry of [...this.tables.assignments.values()].flatMap((row) => [...row.values()])) {
      if (this.tables.liveness.has(entry.record.node_id) && !this.asleep.has(entry.record.node_id))
        this.#runAgent(entry.record);
    }
    for (const { record } of entriesOf(this.tables.orders)) if (record.task === 'pull') this.#runPull(record);
    for (const [id, entry] of this.tables.ingress) {
      const node = this.tables.nodes.get(id);
      if (node && this.tables.liveness.has(id) && node.record.ingress_revision !== entry.record.revision)
        this.put('node', { ...node.record, ingress_revision: entry.record.revision });
    }
  }

  #runPull(order: VolumeOrder): void {
    const { app, node_id: node, order_id: id } = order;
    const status = this.pulls(app?.run.image);
    const isAwake = this.tables.liveness.has(node) && !this.asleep.has(node);
    if (isAwake && !sameJson(status, order.status)) this.put('volume-order', { ...order, status }, node, id);
  }

  #runAgent(assignment: Assignment): void {
    const entry = this.tables.instances.get(assignment.service)?.get(assignment.instance_id);
    if (!entry) return;
    const { record } = entry;
    if (record.state === 'gone') return;
    const exitCode = record.job && record.state === 'ready' ? this.endsWith(record) : undefined;
    if (exitCode !== undefined) {
      this.put('instance', { ...record, state: 'gone', exit_code: exitCode, ended_at: timestamp(this.nowMs) });
      return;
    }
    const desired: ServiceInstance['state'] =
      assignment.desired !== 'running' ? 'gone' : this.becomesReady(record) ? 'ready' : record.state;
    if (record.state === desired && record.last_heartbeat !== undefined) return;
    const { reason: _reason, reason_code: _code, reason_details: _details, ...rest } = record;
    const kept = record.state === desired ? reasonFieldsOf(record) : {};
    this.put('instance', { ...rest, ...kept, state: desired, last_heartbeat: timestamp(this.nowMs) });
  }

  /** Copies the agents' reports, like the controller before each plan. */
  copyReports(known: Partial<AddressFacts> = {}): ClusterAction[] {
    const facts = { nowMs: this.nowMs, storeEndpoints: [], ownAddresses: [], connections: new Map(), ...known };
    return planReports(this.tables, this.tables.reports.keys(), facts).actions.filter((action) => this.apply(action));
  }

  /** Plans, applies and runs the agents until nothing is left to do; returns the number of rounds. */
  settle(limit = 200, each: (action: ClusterAction) => void = () => undefined): number {
    for (let round = 1; round <= limit; round++) {
      const plan = this.plan();
      // Nothing follows from the deletion of a run spec, so no time passes for it.
      const { unused = [], others = [] } = Object.groupBy(plan.actions, ({ kind }) =>
        kind === 'spec_delete' ? 'unused' : 'others',
      );
      for (const action of unused) this.apply(action);
      const before = this.revision;
      for (const action of others) if (this.apply(action)) each(action);
      this.runAgents();
      // An instance that is not ready for long enough yet changes by time alone.
      if (this.revision === before && !plan.blocked.some(({ reason }) => reason === 'min_ready')) return round;
      this.pass(1);
    }
    const left = this.plan().actions.map((action) => `${action.kind} ${action.key}: ${action.reason}`);
    assert.fail(`not settled after ${limit} rounds; still desired:\n${left.join('\n')}`);
  }

  instances(service: string): ServiceInstance[] {
    return [...(this.tables.instances.get(service)?.values() ?? [])]
      .map(({ record }) => record)
      .sort((a, b) => (a.slot ?? 0) - (b.slot ?? 0));
  }

  assignments(service: string): Assignment[] {
    return [...(this.tables.assignments.get(service)?.values() ?? [])].map(({ record }) => record);
  }

  status(service: string): ServiceStatus | undefined {
    return this.tables.statuses.get(service)?.record;
  }

  node(id: string): Node | undefined {
    return this.tables.nodes.get(id)?.record;
  }

  #write(key: string, value: string): void {
    const before = this.store.get(key);
    const stored = { value, createRevision: before?.createRevision ?? this.revision, modRevision: this.revision };
    this.store.set(key, stored);
    const parsed = parseEntry(clusterId, {
      key,
      ...stored,
      lease: parseKey(clusterId, key)?.kind === 'liveness' ? '1' : '0',
    });
    if (!parsed) return;
    if (parsed.ok && parsed.kind === 'volume-order') this.#orderChangedMs.set(key, this.monotonicMs);
    if (parsed.ok && parsed.kind === 'instance')
      noteReadiness(this.readySinceMs, this.tables, parsed.entry, this.monotonicMs);
    this.recall.around(this.tables, key, () => putParsed(this.tables, parsed));
    for (const [id, { record }] of this.tables.ingress) {
      if (this.tables.nodes.get(id)?.record.ingress_revision === record.revision) this.ingressBehindSinceMs.delete(id);
      else if (!this.ingressBehindSinceMs.has(id)) this.ingressBehindSinceMs.set(id, this.monotonicMs);
    }
  }

  #remove(key: string): void {
    this.store.delete(key);
    this.readySinceMs.delete(key);
    this.recall.around(this.tables, key, () => removeKey(this.tables, key));
  }
}

/** Returns a managed service that runs a container. */
export function serviceOf(name: string, more: Partial<Service> = {}): Service {
  return { name, ports: { http: 8080 }, protocol: 'http', run: { image: 'app:1' }, ...more };
}
