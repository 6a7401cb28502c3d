// The controller's view of the cluster: parsed records, and times that only a watch can measure, such as how long a
// node is absent.
// Guarantees: an entry keeps its identity until its key changes; durations come from the monotonic clock; a record that
// causes an exception does not affect the others, and is retried before the next plan.
// Callers must: apply every change set of the mirror, in order.
import type { Change, ChangeSet } from '#store/follow.ts';
import { noteException } from '#platform/exceptions.ts';
import { cronSchedules } from '#platform/time/cron.ts';
import type { Clock, KeyValue, Log, Random } from '#platform/ports.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import type { Controller, Node, ServiceInstance } from '#model/core/generated.ts';
import { keyOf, parseKey } from '#model/core/keys.ts';
import type { ValidEntry } from '#model/store/entry.ts';
import { frozenRecord } from '#plan/core/frozen.ts';
import { type ClockSeen, clockSeen } from '#plan/nodes/clock-skew.ts';
import { machineOf } from '#plan/nodes/node-health.ts';
import { avoidPortMs, portsTaken, routePortsTaken } from '#plan/placement/ports.ts';
import { LastKnownRecords } from '#plan/core/cluster/last-known.ts';
import {
  type ClusterMemory,
  type ClusterSnapshot,
  type ClusterTables,
  emptyTables,
  noteReadiness,
  putParsed,
  removeKey,
} from '#plan/core/cluster/snapshot.ts';
import { isFreezable, otherInputs, type RecordInput, serviceInput } from './record-trial.ts';
import { toleratedMs } from '#model/core/time.ts';
import { firstSeenAhead } from '#plan/core/cluster/timers.ts';

/** An agent that can't reach its store asks a controller for the new address at least every 45 seconds. */
const findStoreMs = 60_000;

/** As many as the record of a controller takes. */
const maxListedFrozen = 100;

export class ClusterView {
  readonly tables: ClusterTables;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #nonce: string;
  readonly #newUid: string;
  readonly #livenessPrefix: string;
  readonly #absentSinceMs = new Map<string, number>();
  readonly #readySinceMs = new Map<string, number>();
  readonly #avoidedPorts = new Map<string, Map<number, number>>();
  readonly #ingressBehindSinceMs = new Map<string, number>();
  readonly #orderChangedMs = new Map<string, number>();
  readonly #heartbeats = new Map<string, string>();
  readonly #clocks = new Map<string, ClockSeen>();
  readonly #lastKnown = new LastKnownRecords();
  /** Nodes whose reports may differ from the records. */
  readonly #reporters = new Set<string>();
  /** Own writes that the watch has not reported yet: key → mod_revision. */
  readonly #ownWriteRevisions = new Map<string, number>();
  /** Changes that caused an exception, by key. */
  readonly #missed = new Map<string, Change>();
  /** The valid records that may be frozen, by key. */
  readonly #services = new Map<string, ValidEntry<'service'>>();
  readonly #otherFreezables = new Map<string, ValidEntry>();
  /** Those of them that the tables have as invalid. */
  readonly #frozen = new Map<string, { input: RecordInput; why: string }>();
  #leaderSinceMs = Number.POSITIVE_INFINITY;
  #massLossMs: number | undefined;
  /** When every running agent has had the time to find the store. */
  #foundMs = Number.NEGATIVE_INFINITY;
  #loggedRevision = 0;
  /** The wall clock minus the monotonic clock, at the last snapshot. */
  #clockOffsetMs: number;
  #clockJumpedMs = Number.NEGATIVE_INFINITY;
  #aheadSinceMs = new Map<number, number>();

  constructor(clusterId: string, ports: { clock: Clock; random: Random; log: Log }) {
    this.tables = emptyTables(clusterId);
    this.#clock = ports.clock;
    this.#clockOffsetMs = ports.clock.now() - ports.clock.monotonic();
    this.#log = ports.log;
    this.#nonce = ports.random.hex(8);
    this.#newUid = ports.random.hex(16);
    this.#livenessPrefix = keyOf(clusterId, 'liveness', 'x').slice(0, -1);
  }

  get isComplete(): boolean {
    return this.#missed.size === 0;
  }

  /** Applies changes. Returns whether they can change the plan. */
  apply({ changes, relisted = false }: Pick<ChangeSet, 'changes'> & Partial<Pick<ChangeSet, 'relisted'>>): boolean {
    // A restored store has lower revisions.
    if (relisted) this.#ownWriteRevisions.clear();
    let relevant = false;
    for (const change of changes) {
      const parsed = parseKey(this.tables.clusterId, change.key);
      if (parsed?.kind === 'event' || this.#isKnown(change)) continue;
      // The output of a task does not affect the plan; the next full pass deletes the output of deleted runs.
      relevant ||= parsed?.kind !== 'job-output';
      this.#applyChange(change);
      if (parsed?.ids['node_id'] !== undefined) this.#reporters.add(parsed.ids['node_id']);
    }
    return relevant;
  }

  /** Applies the controller's own writes before the watch reports them. */
  applyOwn(changes: readonly Change[]): void {
    for (const change of changes) {
      this.#applyChange(change);
      if (change.after) this.#ownWriteRevisions.set(change.key, change.after.modRevision);
    }
  }

  /**
   * Checks whether a change from the watch can be skipped: it is this controller's own write, which `applyOwn` has
   * applied, or older than that. Forgets the own write once the watch has caught up with it.
   */
  #isKnown({ after, key }: Change): boolean {
    const ownRevision = this.#ownWriteRevisions.get(key);
    if (ownRevision === undefined || (after && after.modRevision < ownRevision)) return ownRevision !== undefined;
    this.#ownWriteRevisions.delete(key);
    return after?.modRevision === ownRevision;
  }

  /** Returns and forgets the nodes whose reports must be compared with the records again; with `all`, every node. */
  takeReporters(all: boolean): string[] {
    const nodeIds = [...(all ? this.tables.reports.keys() : this.#reporters)];
    this.#reporters.clear();
    return nodeIds;
  }

  noteReporters(nodeIds: readonly string[]): void {
    for (const id of nodeIds) this.#reporters.add(id);
  }

  /** Applies a change of the store to this view. If that throws, it notes the change as missed. */
  #applyChange(change: Change): void {
    const { key, after } = change;
    this.#missed.delete(key);
    for (const records of [this.#services, this.#otherFreezables, this.#frozen]) records.delete(key);
    try {
      if (after) this.#put(after);
      else this.#remove(key);
    } catch (thrown) {
      noteException('record', thrown);
      this.#missed.set(key, change);
    }
  }

  /** Returns the valid services, frozen or not. With `all`, also the other records that may be frozen. */
  inputs(all: boolean): RecordInput[] {
    const services = [...this.#services.values()];
    return [...services.map(serviceInput), ...(all ? otherInputs([...this.#otherFreezables.values()], services) : [])];
  }

  /**
   * Freezes the records for which `whyFrozen` gives a reason: they count as invalid, so that the planner skips them.
   * All other frozen records become valid again.
   */
  freeze(inputs: readonly RecordInput[], whyFrozen: (input: RecordInput) => string | undefined): void {
    const thawed = new Map(this.#frozen);
    for (const input of inputs) {
      const why = whyFrozen(input);
      if (why === undefined) continue;
      const { key } = input.parsed.entry;
      thawed.delete(key);
      if (why === this.#frozen.get(key)?.why) continue;
      this.#frozen.set(key, { input, why });
      // Not among the last known records, where the planner would still read it.
      putParsed(this.tables, frozenRecord(input.parsed, why, input.stack));
    }
    for (const [key, { input }] of thawed) {
      this.#frozen.delete(key);
      this.#lastKnown.around(this.tables, key, () => putParsed(this.tables, input.parsed));
    }
  }

  /** Lists the frozen records that no status of a service reports. */
  listFrozen(): NonNullable<Controller['frozen']> {
    const others = [...this.#frozen.values()].filter(({ input }) => input.parsed.kind !== 'service');
    return others.slice(0, maxListedFrozen).map(({ input: { parsed, stack }, why }) => ({
      key: parsed.entry.key,
      mod_revision: parsed.entry.modRevision,
      ...(stack !== undefined && { stack }),
      problem: why,
    }));
  }

  /** Starts the grace periods again: the controller could not observe absences before it led. */
  lead(): void {
    this.#leaderSinceMs = Math.max(this.#clock.monotonic(), this.#foundMs);
    this.#massLossMs = undefined;
  }

  /** Delays the grace periods, because agents must first find the new store. */
  awaitAgents(): void {
    this.#foundMs = this.#clock.monotonic() + findStoreMs;
    this.lead();
  }

  noteMassLoss(): void {
    this.#massLossMs = this.#clock.monotonic();
  }

  noteTimesAhead(times: ReadonlySet<number>): void {
    this.#aheadSinceMs = firstSeenAhead(this.#aheadSinceMs, times, this.#clock.monotonic());
  }

  /** Reads both clocks, and notes whether the wall clock has jumped since the last call. */
  #readClocks(): Pick<ClusterSnapshot, 'nowMs' | 'monotonicMs'> {
    const nowMs = this.#clock.now();
    const monotonicMs = this.#clock.monotonic();
    if (Math.abs(nowMs - monotonicMs - this.#clockOffsetMs) > toleratedMs) this.#clockJumpedMs = monotonicMs;
    this.#clockOffsetMs = nowMs - monotonicMs;
    return { nowMs, monotonicMs };
  }

  /** Returns the input of a plan. `answers`: to the questions of previous plans. */
  snapshot(
    revision: number,
    answers: Pick<ClusterMemory, 'images' | 'silentForMs' | 'maintained' | 'pruned' | 'quorumWithout'> = {},
  ): ClusterSnapshot {
    const missed = [...this.#missed.values()];
    for (const change of missed) this.#applyChange(change);
    this.#forgetPorts();
    return {
      revision,
      ...this.#readClocks(),
      nonce: `${this.#nonce}/${revision}`,
      newUid: this.#newUid,
      schedules: cronSchedules,
      tables: this.tables,
      memory: {
        leaderSinceMs: this.#leaderSinceMs,
        absentSinceMs: this.#absentSinceMs,
        readySinceMs: this.#readySinceMs,
        avoidedPorts: this.#avoidedPorts,
        ingressBehindSinceMs: this.#ingressBehindSinceMs,
        orderChangedMs: this.#orderChangedMs,
        clockOffMs: new Map([...this.#clocks].flatMap(([id, { offMs }]) => (offMs === undefined ? [] : [[id, offMs]]))),
        clockJumpedMs: this.#clockJumpedMs,
        aheadSinceMs: this.#aheadSinceMs,
        trustedMs: this.#clock.trustedNow(),
        recall: this.#lastKnown,
        ...answers,
        ...(this.#massLossMs !== undefined && { massLossMs: this.#massLossMs }),
      },
    };
  }

  /** Puts a changed record into the tables, notes when it changed, and logs it once if it is invalid. */
  #put(kv: KeyValue): void {
    const { clusterId } = this.tables;
    const parsed = parseEntry(clusterId, kv);
    if (!parsed) return;
    if (parsed.ok && parsed.kind === 'instance')
      noteReadiness(this.#readySinceMs, this.tables, parsed.entry, this.#clock.monotonic());
    this.#lastKnown.around(this.tables, kv.key, () => putParsed(this.tables, parsed));
    if (parsed.ok) this.#noteValid(parsed);
    if (!parsed.ok) {
      const [problem] = parsed.invalid.problems;
      // A relist repeats records that are already in the log.
      if (kv.modRevision > this.#loggedRevision)
        this.#log.warn(
          { key: kv.key, path: problem?.path, problem: problem?.message },
          'a record is invalid: until it is fixed, nothing that it describes is changed',
        );
      this.#loggedRevision = Math.max(this.#loggedRevision, kv.modRevision);
    }
    if (kv.key.startsWith(this.#livenessPrefix)) this.#absentSinceMs.delete(kv.key.slice(this.#livenessPrefix.length));
    else if (parsed.ok && parsed.kind === 'node') this.#noteNode(parsed.entry.record);
    else if (parsed.ok && parsed.kind === 'node-report')
      this.#noteHeartbeat(parsed.ids['node_id'] ?? '', parsed.entry.record);
    else if (parsed.ok && parsed.kind === 'ingress') this.#noteIngress(parsed.ids['node_id'] ?? '');
    else if (parsed.ok && parsed.kind === 'instance') this.#noteInstance(parsed.entry.record);
    else if (parsed.ok && parsed.kind === 'volume-order') this.#orderChangedMs.set(kv.key, this.#clock.monotonic());
  }

  #noteValid(parsed: ValidEntry): void {
    const { key } = parsed.entry;
    if (isFreezable(parsed.kind)) this.#otherFreezables.set(key, parsed);
    // A service with an invalid expression is invalid only in the tables.
    else if (parsed.kind === 'service' && !this.tables.invalid.has(key)) this.#services.set(key, parsed);
  }

  #remove(key: string): void {
    this.#lastKnown.around(this.tables, key, () => removeKey(this.tables, key));
    this.#readySinceMs.delete(key);
    this.#orderChangedMs.delete(key);
    if (key.startsWith(this.#livenessPrefix)) this.#noteAbsent(key.slice(this.#livenessPrefix.length));
  }

  #noteNode(record: Node): void {
    const { node_id: nodeId } = record;
    this.#noteAbsent(nodeId);
    this.#noteIngress(nodeId);
    this.#avoid(nodeId, routePortsTaken(record));
    // The copy of a reported heartbeat may be minutes old.
    if (!this.tables.reports.get(nodeId)?.node) this.#noteHeartbeat(nodeId, record);
  }

  /** Estimates how far a node's clock is off, from the time in each new heartbeat. */
  #noteHeartbeat(nodeId: string, { last_heartbeat: heartbeat }: Pick<Node, 'last_heartbeat'>): void {
    const before = this.#heartbeats.get(nodeId);
    if (heartbeat === undefined || heartbeat === before) return;
    this.#heartbeats.set(nodeId, heartbeat);
    // The first heartbeat may be old: the agent may have stopped long ago.
    if (before === undefined) return;
    const now = { nowMs: this.#clock.now(), monotonicMs: this.#clock.monotonic() };
    this.#clocks.set(nodeId, clockSeen(this.#clocks.get(nodeId) ?? { offMs: undefined }, heartbeat, now));
  }

  /** Notes since when the node's agent has not applied its latest ingress table. */
  #noteIngress(nodeId: string): void {
    const table = this.tables.ingress.get(nodeId)?.record;
    const applied = this.tables.nodes.get(nodeId)?.record.ingress_revision;
    if (!table || table.revision === applied) this.#ingressBehindSinceMs.delete(nodeId);
    else if (!this.#ingressBehindSinceMs.has(nodeId)) this.#ingressBehindSinceMs.set(nodeId, this.#clock.monotonic());
  }

  /** Notes since when a node has no liveness record. An invalid record counts as present. */
  #noteAbsent(nodeId: string): void {
    const { clusterId, invalid, liveness } = this.tables;
    if (liveness.has(nodeId) || invalid.has(keyOf(clusterId, 'liveness', nodeId)) || this.#absentSinceMs.has(nodeId))
      return;
    this.#absentSinceMs.set(nodeId, this.#clock.monotonic());
  }

  #noteInstance(record: ServiceInstance): void {
    this.#avoid(record.node_id, portsTaken(record));
    this.#reporters.add(record.node_id);
  }

  /** Keeps the planner from assigning these ports on the node's machine for `avoidPortMs`. */
  #avoid(nodeId: string, ports: readonly number[]): void {
    if (ports.length === 0) return;
    const machine = machineOf(this.tables, nodeId);
    // A new map, because caches compare it by identity.
    const avoided = new Map(this.#avoidedPorts.get(machine));
    const untilMs = this.#clock.monotonic() + avoidPortMs;
    for (const port of ports) avoided.set(port, untilMs);
    this.#avoidedPorts.set(machine, avoided);
  }

  #forgetPorts(): void {
    const nowMs = this.#clock.monotonic();
    for (const [machine, ports] of this.#avoidedPorts) {
      const stillReserved = [...ports].filter(([, untilMs]) => untilMs > nowMs);
      if (stillReserved.length === ports.size) continue;
      if (stillReserved.length === 0) this.#avoidedPorts.delete(machine);
      else this.#avoidedPorts.set(machine, new Map(stillReserved));
    }
  }
}
