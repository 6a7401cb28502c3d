// Writes the agent's reports to the store, below the node's own prefix: states of instances, and the node's facts,
// conditions and heartbeat.
// Guarantees: every write compares the report's mod_revision and the own session. After a conflict, the report is read
// and evaluated again. Unchanged reports are not written. In a new session, the node's report is written last, as it
// confirms those of all instances.
// The caller must: offer views only while the store is trusted, and call `forget` at the beginning of each session.
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import { imageKey } from '#plan/core/node/images-view.ts';
import { secretVersionsOf } from '#plan/apps/instances/secrets.ts';
import { verifyResultOf } from '#plan/apps/health/verify.ts';
import { routedAddressOf } from '#plan/network/addresses/routed-containers.ts';
import { hasMeshPorts, servedSubset } from '#plan/network/sidecars/sidecars.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import type {
  Assignment,
  Condition,
  InstanceReport,
  Node,
  NodeReport,
  ServiceInstance,
} from '#model/core/generated.ts';
import { keyOf, parseKey } from '#model/core/keys.ts';
import type { RecordByKind } from '#model/core/kinds.ts';
import { isImageVolume } from '#model/volumes/slot-volumes.ts';
import type { Guard, KeyValue, NodePorts, Timer } from '#platform/ports.ts';
import { jittered } from '#platform/random.ts';
import { type Seen, steadyConditions } from '#plan/core/conditions.ts';
import { sameJson } from '#model/core/json.ts';
import {
  nodeConditionsOf,
  instanceAfter,
  type InstanceFacts,
  instanceReport,
  type NodeFacts,
  nodeReport,
  instanceVerdictOf,
} from '#plan/apps/instances/report.ts';
import type { CopyIds, NodePlan, NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { withRedactedOutput } from '#plan/secrets/printed-secrets.ts';
import { databasesToReport, isClosed } from '#plan/volumes/new-database.ts';
import { commit, type Outcome, type Write } from '#store/commit.ts';
import type { Fences } from '#agent/apps/fences.ts';
import type { Session } from '#agent/store/session.ts';
import { getRecord } from '#store/read.ts';
import { unwritableMountsOf } from '#plan/volumes/unwritable-mounts.ts';

export interface ReportView {
  snapshot: NodeSnapshot;
  plan: NodePlan;
  work: readonly LocalInstance[];
  /** The node's record. */
  node: Node;
  facts: NodeFacts;
  /** The volumes of images that have data, by the name of their instance. */
  written?: ReadonlyMap<string, readonly string[]>;
  /** The copies on which apps have started, by the name of their instance. */
  copies?: ReadonlyMap<string, CopyIds> | undefined;
  heartbeatS: number;
  session: Pick<Session, 'guard' | 'recheck'>;
}

export interface ReporterOptions extends NodePorts {
  /** `service/instance` → restarts by this run of the agent. */
  restarts: ReadonlyMap<string, number>;
  images: ReadonlyMap<string, string>;
  fences?: Pick<Fences, 'secondsOf'> | undefined;
  /** Hides the secrets of an app in a text. */
  redact: (assignment: Assignment, text: string) => string;
  /** Called after a report was written. */
  onInstance?: (before: ServiceInstance, after: ServiceInstance) => void;
  onNode?: (before: Partial<NodeReport>, after: NodeReport) => void;
  /**
   * Called if a report is due without any change: the node's heartbeat, or a delayed condition or report. The agent
   * must offer a new view.
   */
  onDue: (isHeartbeat: boolean) => void;
}

type ReportKind = 'node-report' | 'instance-report';

/** How long to wait before a missing or unreadable record is read again. The agent does not watch these keys. */
const missingAgainMs = 10_000;
const retryMs = 2000;
/** Minimum time between writes that only change conditions, so that flapping conditions do not cause a write each. */
const conditionsEveryMs = 5000;
/** Minimum time between writes that only change an instance's reason, as with two alternating causes. */
const reasonsEveryMs = 5000;
/** An instance that starts faster is reported only once, when it is ready. */
const startsAfterMs = 1000;
/**
 * Problems that end within this time are not reported, such as an overloaded engine or a Caddy that loads a new
 * configuration.
 */
const steadyAfterMs = 5000;
const readsAtOnce = 16;

/** The last report under a key; without one, the mod_revision is 0. */
interface Last<R> {
  record: R | undefined;
  kv: KeyValue | undefined;
}

interface Known {
  /** The instance's record with everything that was observed since; undefined if it is missing or unreadable. */
  instance: ServiceInstance | undefined;
  last: Last<InstanceReport>;
  readAtMs: number;
  /** When its reason alone was last written. */
  reasonAtMs?: number;
}

interface Pending {
  write: Write;
  done: (revision: number) => void;
  /** Called with the current value if another program has changed the report. */
  learn: (kv: KeyValue | undefined) => void;
}

export class Reporter {
  readonly #options: ReporterOptions;
  readonly #instances = new Map<string, Known>();
  readonly #restartsBefore = new Map<string, number>();
  #node: Last<NodeReport> | undefined;
  /** The last write of the node's report, if its answer is missing. */
  #sent: Pending | undefined;
  #view: ReportView | undefined;
  #running: Promise<void> | undefined;
  /** For the next attempt, or until the next report is due. */
  #timer: Timer | undefined;
  #heartbeatAtMs = 0;
  #nodeWrittenAtMs = Number.NEGATIVE_INFINITY;
  #areConditionsDelayed = false;
  #seen: ReadonlyMap<string, Seen> = new Map();
  /** When the next condition has lasted long enough to be reported. */
  #steadyAtMs = Number.POSITIVE_INFINITY;
  /** When the first delayed report of an instance may be written. */
  #delayedUntilMs = Number.POSITIVE_INFINITY;
  #closed = false;

  constructor(options: ReporterOptions) {
    this.#options = options;
  }

  /** Reports this view after the current report. A newer view replaces a waiting one. */
  offer(view: ReportView): void {
    if (this.#closed) return;
    this.#timer?.cancel();
    this.#view = view;
    this.#running ??= this.#drain().finally(() => {
      this.#running = undefined;
    });
  }

  /** Forgets all reports when a session begins, so that they are read again and confirmed with a heartbeat. */
  forget(): void {
    this.#instances.clear();
    this.#node = undefined;
    this.#heartbeatAtMs = 0;
  }

  /**
   * Forgets an instance's report if its assignment has changed: the writer may have changed the instance's record too.
   */
  noteChange(key: string): void {
    const parsed = parseKey(this.#options.clusterId, key);
    if (parsed?.kind === 'assignment') this.#instances.delete(`${parsed.ids['service']}/${parsed.ids['instance_id']}`);
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#view = undefined;
    await this.#running;
    // The last report may have set it.
    this.#timer?.cancel();
  }

  /** Reports the newest view until no newer one waits. After a failure, it schedules a retry. */
  async #drain(): Promise<void> {
    const { clock, log } = this.#options;
    for (let view = this.#view; view; view = this.#view) {
      this.#view = undefined;
      // An older view must not be reported after this one.
      this.#timer?.cancel();
      try {
        await this.#report(view);
      } catch (thrown) {
        log.warn({ err: thrown }, 'could not write the report; the agent retries');
        // The write may have succeeded without an answer.
        this.#node = undefined;
        this.#offerAgainAfter(view, retryMs);
        return;
      }
      // Lets callers offer a newer view. Does not wait for the clock, which may not advance in tests.
      await Promise.resolve(clock);
    }
  }

  #offerAgainAfter(view: ReportView, delayMs: number): void {
    this.#timer?.cancel();
    this.#timer = this.#options.clock.after(delayMs, () => this.offer(this.#view ?? view));
  }

  /**
   * Writes the reports of the instances, then that of the node, and schedules the next. Does nothing without a session.
   */
  async #report(view: ReportView): Promise<void> {
    // The same session for both writes, as the second one confirms the first one.
    const fence = view.session.guard();
    if (!fence) return;
    await this.#readMissing(view);
    const isComplete = await this.#write(view, fence, this.#instanceWrites(view));
    if (isComplete && (await this.#write(view, fence, await this.#nodeWrite(view)))) this.#scheduleNextReport();
  }

  /**
   * Sets the timer for the next report. Call at the end of a report: the pass that offered the view may have ended long
   * before.
   */
  #scheduleNextReport(): void {
    const { clock, onDue } = this.#options;
    const dueMs = Math.min(
      this.#areConditionsDelayed ? this.#conditionsAtMs() : this.#heartbeatAtMs,
      this.#steadyAtMs,
      this.#delayedUntilMs,
    );
    this.#timer?.cancel();
    this.#timer = clock.after(Math.max(10, dueMs - clock.monotonic()), () => onDue(dueMs === this.#heartbeatAtMs));
  }

  /** Commits the writes, each only if `fence` (the session's guard) holds. Returns whether all were written. */
  async #write(view: ReportView, fence: Guard, pending: readonly Pending[]): Promise<boolean> {
    if (pending.length === 0) return true;
    const groups = pending.map(({ write }) => ({ writes: [write] }));
    return this.#applyOutcomes(view, pending, await commit(this.#options.store, groups, { fence: [fence] }));
  }

  /** Reads records that are not cached yet, a few at a time. */
  async #readMissing(view: ReportView): Promise<void> {
    const now = this.#options.clock.monotonic();
    const names = new Set(view.work.map((instance) => instance.name));
    for (const name of this.#instances.keys()) if (!names.has(name)) this.#instances.delete(name);
    const due = view.work.filter((instance) => {
      const known = this.#instances.get(instance.name);
      return instance.origin !== 'leaving' && (!known || (!known.instance && now - known.readAtMs >= missingAgainMs));
    });
    for (let at = 0; at < due.length; at += readsAtOnce)
      await Promise.all(due.slice(at, at + readsAtOnce).map((instance) => this.#readInstance(instance, now)));
  }

  async #readInstance(
    { name, assignment: { instance_id: id, service } }: LocalInstance,
    readAtMs: number,
  ): Promise<void> {
    const [record, last] = await Promise.all([
      getRecord(this.#options, 'instance', service, id),
      this.#read('instance-report', this.#keyOf(service, id)),
    ]);
    const instance = record?.node_id === this.#options.nodeId ? record : undefined;
    this.#instances.set(name, { instance, last, readAtMs });
  }

  #keyOf(service: string, instanceId: string): string {
    const { clusterId, nodeId } = this.#options;
    return keyOf(clusterId, 'instance-report', nodeId, service, instanceId);
  }

  async #read<K extends ReportKind>(kind: K, key: string): Promise<Last<RecordByKind[K]>> {
    return this.#parse(kind, (await this.#options.store.get(key)).kv);
  }

  /** Parses a report. An unreadable one has no record, and is written again. */
  #parse<K extends ReportKind>(kind: K, kv: KeyValue | undefined): Last<RecordByKind[K]> {
    return { kv, record: parseRecord(this.#options.clusterId, kind, kv) };
  }

  #instanceWrites(view: ReportView): Pending[] {
    this.#delayedUntilMs = Number.POSITIVE_INFINITY;
    return view.work.flatMap((instance) => {
      const known = instance.origin === 'leaving' ? undefined : this.#instances.get(instance.name);
      return known?.instance ? this.#instanceWrite(view, instance, known, known.instance) : [];
    });
  }

  /**
   * Returns the write of an instance's report, or none if nothing has changed or the report is delayed. A change of
   * only the reason or the subset is rate-limited, and a plain "starting" waits in case the instance is ready soon. The
   * write's `done` runs after success, and `learn` gets the stored value after a conflict.
   */
  #instanceWrite(view: ReportView, local: LocalInstance, known: Known, before: ServiceInstance): Pending[] {
    const { assignment, name } = local;
    const { snapshot } = view;
    const nowMs = this.#options.clock.monotonic();
    const unit = local.unit.known ? local.unit.value : undefined;
    const verdict = instanceVerdictOf(snapshot, view.plan, local, before);
    const after = instanceAfter(
      before,
      withRedactedOutput(verdict, (text) => this.#options.redact(assignment, text)),
      unit,
      this.#factsOf(view, local, before),
    );
    const wasRestored = assignment.restored_at !== undefined;
    const report = instanceReport({ before, after, last: known.last.record, isAsked: wasRestored }, snapshot.nowMs);
    if (!report) {
      known.instance = after;
      return [];
    }
    const isMinorChange = onlyReasonChanged(known.last.record, report) || onlySubsetChanged(known.last.record, report);
    // Other nodes refuse the container's calls until they know its address.
    const isAddressNeeded =
      snapshot.firewall?.ranges?.hasWireguard && report.container_address !== known.last.record?.container_address;
    const isPlainStart =
      report.state === 'starting' && report.reason === undefined && !assignment.job && !wasRestored && !isAddressNeeded;
    let delayedUntilMs = nowMs;
    if (isMinorChange) delayedUntilMs = (known.reasonAtMs ?? Number.NEGATIVE_INFINITY) + reasonsEveryMs;
    else if (isPlainStart) delayedUntilMs = known.readAtMs + startsAfterMs;
    if (delayedUntilMs > nowMs) {
      this.#delayedUntilMs = Math.min(this.#delayedUntilMs, delayedUntilMs);
      return [];
    }
    const key = this.#keyOf(assignment.service, assignment.instance_id);
    const value = encodeRecord(report);
    const done = (revision: number): void => {
      const readAtMs = this.#options.clock.monotonic();
      const last = { record: report, kv: writtenKeyValue(key, value, revision) };
      this.#instances.set(name, { instance: after, last, readAtMs, ...(isMinorChange && { reasonAtMs: readAtMs }) });
      this.#options.onInstance?.(before, after);
      if (after.state !== before.state) {
        const { instance_id: instance, reason, service, state: to } = after;
        this.#options.log.info({ service, instance, from: before.state, to, reason }, 'state');
      }
    };
    const learn = (kv: KeyValue | undefined): void => void (known.last = this.#parse('instance-report', kv));
    return [{ write: { key, value, expect: known.last.kv?.modRevision ?? 0 }, done, learn }];
  }

  /** Gathers what the agent reports about an instance beside its state, such as restarts, ports and volumes. */
  #factsOf(view: ReportView, work: LocalInstance, record: ServiceInstance): InstanceFacts {
    const { assignment, memory, name, unit } = work;
    const { images, restarts } = this.#options;
    const earlierRestarts = this.#restartsBefore.get(name) ?? record.restarts ?? 0;
    this.#restartsBefore.set(name, earlierRestarts);
    const image = images.get(imageKey(assignment.image_digest ?? assignment.run?.image ?? '', assignment.stack));
    const isCallable = hasMeshPorts(view.snapshot.mesh.served, assignment) && !isClosed(work);
    return {
      restarts: earlierRestarts + (restarts.get(name) ?? 0),
      // Callers use these ports also before the instance is ready.
      ...(memory.listening && isCallable && { listening: memory.listening }),
      hasImageVolumes:
        unit.known && (unit.value?.imageVolumes ?? []).some((volume) => isImageVolume(volume, assignment)),
      secretVersions: secretVersionsOf(view.snapshot, work),
      fenceS: this.#options.fences?.secondsOf(name, record.fence_s),
      copies: view.copies?.get(name),
      databases: databasesToReport(work),
      verify: verifyResultOf(work, view.snapshot.verifications?.get(name), record),
      routed: routedAddressOf(view.snapshot, work),
      member: servedSubset(view.snapshot.mesh.served, assignment),
      writtenVolumes: view.written?.get(name),
      unwritableMounts: unwritableMountsOf(assignment, view.snapshot.assignments, view.snapshot.unwritablePaths),
      ...(memory.taskEnd && { taskEnd: memory.taskEnd }),
      ...(unit.known && unit.value && image?.includes('@sha256:') && { imageDigest: image }),
    };
  }

  /**
   * Returns the write of the node's report. Unless a heartbeat is due, there is none if the report is unchanged, or if
   * only its conditions have changed shortly after the last write.
   */
  async #nodeWrite(view: ReportView): Promise<Pending[]> {
    const { clock, clusterId, nodeId, random } = this.#options;
    const key = keyOf(clusterId, 'node-report', nodeId);
    const last = (this.#node ??= await this.#read('node-report', key));
    const expect = last.kv?.modRevision ?? 0;
    // The previous write succeeded, but its answer was lost.
    if (this.#sent && last.kv?.value === this.#sent.write.value && expect > this.#sent.write.expect)
      this.#sent.done(expect);
    const before: Partial<NodeReport> = last.record ?? {};
    const nowMs = clock.monotonic();
    // `heartbeat_s` may have been lowered. The limit is one interval in ms, plus 10% for jitter.
    this.#heartbeatAtMs = Math.min(this.#heartbeatAtMs, nowMs + 1100 * view.heartbeatS);
    const due = nowMs >= this.#heartbeatAtMs;
    const conditions = this.#steadyConditions(view, before.conditions ?? [], nowMs);
    const next = nodeReport(view.snapshot, before, { ...view.facts, conditions }, due);
    this.#areConditionsDelayed =
      next !== undefined && !due && nowMs < this.#conditionsAtMs() && onlyConditionsChanged(before, next);
    if (!next || this.#areConditionsDelayed) return [];
    const value = encodeRecord(next);
    const done = (revision: number): void => {
      this.#sent = undefined;
      this.#node = { record: next, kv: writtenKeyValue(key, value, revision) };
      this.#nodeWrittenAtMs = clock.monotonic();
      this.#options.onNode?.(before, next);
      this.#heartbeatAtMs = clock.monotonic() + jittered(random, view.heartbeatS * 1000, 0.1);
    };
    const learn = (kv: KeyValue | undefined): void => void (this.#node = this.#parse('node-report', kv));
    this.#sent = { write: { key, value, expect }, done, learn };
    return [this.#sent];
  }

  /** Returns the node's conditions that have lasted long enough to report, and notes when the next one will have. */
  #steadyConditions(
    { snapshot, plan, facts }: ReportView,
    reported: readonly Condition[],
    nowMs: number,
  ): NodeFacts['conditions'] {
    const current = [...nodeConditionsOf(snapshot, plan), ...facts.conditions];
    const options = { nowMs, afterMs: steadyAfterMs };
    const { steady, seen } = steadyConditions(current, reported, this.#seen, options);
    this.#seen = seen;
    const steadyTimesMs = [...seen.values()].flatMap(({ firstMs, goneMs }) =>
      goneMs === undefined ? firstMs + steadyAfterMs : [],
    );
    this.#steadyAtMs = Math.min(...steadyTimesMs.filter((atMs) => atMs > nowMs));
    return steady;
  }

  /** Returns when the node's conditions alone may be written again. */
  #conditionsAtMs(): number {
    return this.#nodeWrittenAtMs + conditionsEveryMs;
  }

  /**
   * Passes the outcome of each write to its callbacks, and returns whether all were written. After a conflict, the view
   * is reported again. If the session's guard has failed (`fenced`), the session is checked. Throws other errors.
   */
  #applyOutcomes(view: ReportView, pending: readonly Pending[], outcomes: readonly Outcome[]): boolean {
    let again = false;
    for (const [at, outcome] of outcomes.entries()) {
      const { write, done, learn } = pending[at] as Pending;
      if (outcome.status === 'done') done(outcome.revision);
      else if (outcome.status === 'conflict') {
        const current = outcome.current.get(write.key);
        // The request arrived twice: the first one wrote the report, and the second one was answered.
        if (current && current.value === write.value && current.modRevision > write.expect) {
          done(current.modRevision);
          continue;
        }
        learn(current);
        again = true;
      } else if (outcome.status === 'fenced') {
        view.session.recheck();
        return false;
      } else throw outcome.error;
    }
    if (again) this.#offerAgainAfter(view, 0);
    return !again;
  }
}

function writtenKeyValue(key: string, value: string, modRevision: number): KeyValue {
  return { key, value, modRevision, createRevision: modRevision, version: 1, lease: '0' };
}

/** Checks whether two reports of an instance differ only in their reason. */
function onlyReasonChanged(before: InstanceReport | undefined, after: InstanceReport): boolean {
  const rest = ({
    reason: _reason,
    reason_code: _code,
    reason_details: _details,
    reported_at: _at,
    ...others
  }: InstanceReport): object => others;
  return (
    before?.reason !== undefined &&
    after.reason !== undefined &&
    before.reason !== after.reason &&
    sameJson(rest(before), rest(after))
  );
}

/**
 * Checks whether two reports differ only in the subset. An app can change that each second, which would use up the
 * writes of its node.
 */
function onlySubsetChanged(before: InstanceReport | undefined, after: InstanceReport): boolean {
  const rest = ({ subset: _subset, reported_at: _at, ...others }: InstanceReport): object => others;
  return before !== undefined && before.subset !== after.subset && sameJson(rest(before), rest(after));
}

function onlyConditionsChanged(before: Partial<NodeReport>, after: NodeReport): boolean {
  const rest = ({ conditions: _conditions, last_heartbeat: _heartbeat, ...others }: Partial<NodeReport>): object =>
    others;
  return sameJson(rest(before), rest(after));
}
