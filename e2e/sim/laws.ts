// Laws: invariants of the records, checked after every revision of the store, whatever faults occur.
// Each law allows for information that the writer could not have yet, because its view may be some seconds old.
import type { WatchEvent } from '#platform/ports.ts';
import type { Assignment, Event, Node, ServiceInstance, ServiceRevision, Volume } from '#model/core/generated.ts';
import { replicasOf } from '#model/apps/defaults.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import { keyOf, leaderKey, parseKey } from '#model/core/keys.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { isStranded } from '#plan/apps/instances/instance-views.ts';
import { isUnfit } from '#plan/nodes/unfit.ts';
import { canonicalJson, sha256Hex } from '#model/core/digest.ts';
import type { History, StoredRecord } from '#e2e/sim/world/history.ts';
import { rebalanceViolations } from './operations/rebalance.ts';
import type { Trace } from '#e2e/sim/world/trace.ts';
import { clusterId, type World } from '#e2e/sim/world/world.ts';

/** Maximum age of the view behind a decision, because of delays, lost answers and repeated transactions. */
const viewAgeMs = 60_000;
const readyAgeMs = 20_000;
const lossAgeMs = 12_000;
const leaseMs = 15_000;
const graceMs = 30_000;
/** By then the leader has seen that a record is invalid, even on a slow connection. */
const brokenSeenMs = 10_000;
/** Timers and lease expiry in the store may differ by some milliseconds. */
const slackMs = 1500;
/** By then all heartbeats use the changed clock, even heartbeats that a controller restored. */
const clockSeenMs = 400_000;
const maxWritesPerMinute = 40;
/** By then a new run of an agent has sent its first reports. */
const newRunMs = 15_000;

const order: Record<ServiceInstance['state'], number> = {
  starting: 0,
  ready: 1,
  unhealthy: 1,
  completed: 1,
  draining: 2,
  gone: 3,
};

export class Laws {
  readonly violations: string[] = [];
  /** Number of changed keys that programs wrote. */
  writes = 0;
  readonly #recent = new Map<string, number[]>();
  readonly #history: History;
  readonly #trace: Trace;
  /** Fixed ports, which several nodes may use, each at its own address. */
  readonly #fixedPorts: ReadonlySet<number>;

  readonly #clockSetMs: (nodeId: string) => number;
  readonly #isController: (client: string) => boolean;

  constructor(world: World, history: History, fixedPorts: ReadonlySet<number>) {
    this.#history = history;
    this.#trace = world.trace;
    this.#fixedPorts = fixedPorts;
    this.#clockSetMs = (nodeId) => world.node(nodeId).skew.setAtMs;
    this.#isController = (client) => world.controllers.some(({ name }) => name === client);
  }

  onRevision(revision: number, events: readonly WatchEvent[]): void {
    const history = this.#history;
    const edited = new Set(events.filter((event) => history.takeEdit(event)));
    const before = new Map(events.map((event) => [event.key, history.stored.get(event.key)]));
    this.#checkLead(revision, events);
    for (const event of events) {
      this.#trace.add(describe(revision, event, edited.has(event)));
      if (edited.has(event)) continue;
      // Deletions by an expired lease have no writer.
      if (history.writerOf(revision) !== undefined) this.writes++;
      this.#checkRate(event.key);
      this.#checkWrite(event, before.get(event.key));
      if (event.type === 'delete') {
        this.#checkDelete(event);
        this.#checkBroken(event);
      } else this.#checkNode(event);
    }
    for (const event of events) history.apply(event);
    let ports = false;
    for (const event of events) {
      const kind = parseKey(clusterId, event.key)?.kind;
      ports ||= kind === 'assignment';
      if (!edited.has(event) && kind === 'assignment' && history.stored.get(event.key)?.parsed?.ok === false)
        this.#violate(`${event.key} was written without its run spec`);
      if (!edited.has(event) && kind === 'instance' && event.type === 'put')
        this.#checkInstance(event.key, before.get(event.key));
    }
    if (ports) this.#checkPorts();
  }

  /** Only the leading controller may write, even if another one believes to lead or its writes arrive late. */
  #checkLead(revision: number, events: readonly WatchEvent[]): void {
    const writer = this.#history.writerOf(revision);
    const leader = this.#history.leader();
    if (writer === undefined || writer === leader || !this.#isController(writer)) return;
    for (const { key } of events)
      if (key !== leaderKey(clusterId))
        this.#violate(`${key} was written by ${writer} while ${leader ?? 'no controller'} leads`);
  }

  /** A record must not follow every short change of state, because each write costs all watchers an event. */
  #checkRate(key: string): void {
    const now = this.#history.clock.monotonic();
    const recent = (this.#recent.get(key) ?? []).filter((atMs) => now - atMs < 60_000);
    recent.push(now);
    this.#recent.set(key, recent);
    if (recent.length === maxWritesPerMinute)
      this.#violate(`${key} was written ${recent.length} times within a minute`);
  }

  #violate(text: string): void {
    this.#trace.add(`VIOLATION ${text}`);
    this.violations.push(text);
  }

  /** Every write must change something and produce a valid record. */
  #checkWrite(event: WatchEvent, previous: StoredRecord | undefined): void {
    if (event.type !== 'put') return;
    const { key, kv } = event;
    if (previous && previous.lease === kv.lease && sameText(previous.value, kv.value))
      this.#violate(`${key} was written without a change`);
    const kind = parseKey(clusterId, key)?.kind;
    if (!kind) return;
    const checked = validateRecord(kind, JSON.parse(kv.value), { unknownFields: 'refuse' });
    if (!checked.ok) this.#violate(`${key} is invalid: ${JSON.stringify(checked.problems)}`);
    if (kind === 'event') this.#checkEvent(event, previous);
    if (kind === 'revision') this.#checkImage(key, previous, kv.value);
    if (kind === 'volume') this.#checkVolume(key, previous, kv.value);
    if (kind === 'rebalance') for (const text of rebalanceViolations(this.#history, kv.value)) this.#violate(text);
    if (kind === 'service-status' && kv.value.includes('"reason":"internal"')) this.#violate(`${key}: ${kv.value}`);
    if (previous && (kind === 'instance' || kind === 'node' || kind === 'node-report'))
      this.#checkHeartbeat(key, previous, kv.value);
  }

  /** A revision keeps its image, although tags move. */
  #checkImage(key: string, previous: StoredRecord | undefined, value: string): void {
    const parsed = previous?.parsed;
    if (!parsed?.ok || parsed.kind !== 'revision') return;
    const { image_digest: before } = parsed.entry.record;
    const { image_digest: after } = JSON.parse(value) as ServiceRevision;
    if (before !== after) this.#violate(`${key} changed its image from ${before} to ${after}`);
  }

  /** An event must have a lease, and each further write must increase its count. */
  #checkEvent({ key, kv }: WatchEvent, previous: StoredRecord | undefined): void {
    if (kv.lease === '0') this.#violate(`${key} has no lease`);
    const { count, first_at, last_at, service } = JSON.parse(kv.value) as Event;
    const firstMs = parseTimestamp(first_at) ?? 0;
    const lastMs = parseTimestamp(last_at) ?? 0;
    if (firstMs > lastMs) this.#violate(`${key} has a last occurrence before its first one`);
    const parsed = previous?.parsed;
    if (!parsed?.ok || parsed.kind !== 'event') return;
    const before = parsed.entry.record;
    // For another service the count restarts, possibly with the same time if the clock was changed.
    if (before.service === service && before.first_at === first_at && count <= before.count)
      this.#violate(`${key} changed its count from ${before.count} to ${count}`);
  }

  /** Writes that only change the heartbeat must keep their interval. */
  #checkHeartbeat(key: string, previous: StoredRecord, value: string): void {
    const parse = (text: string): Record<string, unknown> | undefined => {
      try {
        return JSON.parse(text) as Record<string, unknown>;
      } catch {
        return undefined;
      }
    };
    const before = parse(previous.value);
    const after = parse(value);
    if (!before || !after) return;
    const { last_heartbeat: heartbeat, ...rest } = before;
    const { last_heartbeat: other, ...next } = after;
    if (typeof heartbeat !== 'string' || typeof other !== 'string' || canonicalJson(rest) !== canonicalJson(next))
      return;
    // A record that the operator repaired may have an old heartbeat.
    if (this.#history.wasEditedWithin(key, this.#history.clock.monotonic() - previous.writtenAtMs)) return;
    // After a change of the node's clock, the heartbeat may be in the past or future.
    const reporter =
      parseKey(clusterId, key)?.kind === 'node-report' ? parseKey(clusterId, key)?.ids['node_id'] : undefined;
    if (this.#clockSetMs(reporter ?? String(after['node_id'])) >= previous.writtenAtMs - clockSeenMs) return;
    // The heartbeat has the time of the agent's check; a slow connection may delay the write.
    const checkedMs = (parseTimestamp(other) ?? 0) - (parseTimestamp(heartbeat) ?? 0);
    const apartMs = Math.max(checkedMs, this.#history.clock.monotonic() - previous.writtenAtMs);
    // A new run of an agent writes its heartbeat at once.
    if (reporter !== undefined && this.#history.sessionMs(reporter) <= newRunMs) return;
    if (apartMs < (reporter === undefined ? 299_000 : 26_000))
      this.#violate(`${key}: a heartbeat only ${apartMs} ms after the previous one`);
  }

  #checkDelete(event: WatchEvent): void {
    const history = this.#history;
    const record = history.record('instance', event.key);
    if (!record || record.state === 'gone') return;
    if (record.desired !== 'running' && !history.assignmentOf(record)) return;
    if (!history.isAbsent(record.node_id))
      return this.#violate(`${event.key} was deleted in state ${record.state} although its node is alive`);
    if (history.node(record.node_id)?.state === 'failed') return;
    this.#checkDead(record.node_id, `${event.key} was deleted`);
  }

  /** While a service's record is invalid, only its instances that are already gone may be deleted. */
  #checkBroken({ key }: WatchEvent): void {
    const history = this.#history;
    const parsed = parseKey(clusterId, key);
    if (parsed?.kind !== 'instance' && parsed?.kind !== 'assignment') return;
    const { service = '', instance_id: id = '' } = parsed.ids;
    if ((history.brokenMs(service) ?? 0) < brokenSeenMs) return;
    const instance = history.record('instance', keyOf(clusterId, 'instance', service, id));
    if (instance?.state !== 'gone') this.#violate(`${key} was deleted although its service is invalid`);
  }

  /**
   * An action is justified by a dead node only after its grace period, with an established leader and without mass
   * loss.
   */
  #checkDead(nodeId: string, what: string): void {
    const history = this.#history;
    const absentMs = history.absentMs(nodeId);
    if (absentMs < graceMs - slackMs) this.#violate(`${what} ${Math.round(absentMs)} ms after its node was last seen`);
    const ledMs = history.clock.monotonic() - history.leaderSinceMs;
    if (ledMs < 2 * leaseMs - slackMs) this.#violate(`${what} ${Math.round(ledMs)} ms after its leader was elected`);
    this.#checkMassLoss(what);
  }

  #checkInstance(key: string, previous: StoredRecord | undefined): void {
    const record = this.#history.record('instance', key);
    if (!record) return;
    const parsed = previous?.parsed;
    if (!previous) {
      // A record that was deleted by hand while its assignment existed is restored, not created.
      if (record.state === 'starting' && !record.job && !this.#isRestored(record)) this.#checkCreation(key, record);
      return;
    }
    if (!parsed?.ok || parsed.kind !== 'instance') return;
    const before = parsed.entry.record;
    if (order[record.state] < order[before.state])
      this.#violate(`${key} changed back from ${before.state} to ${record.state}`);
    if ((before.desired ?? 'running') === 'running' && record.desired === 'draining' && !record.job && !record.held)
      this.#checkDrain(key, before);
    else if (before.desired === 'draining' && (record.desired ?? 'running') === 'running')
      this.#violate(`${key} was draining and is requested again`);
    if (isLost(record) && !isLost(before)) this.#checkLost(key, record);
  }

  /** Never more than replicas plus surge, and never two instances of one revision in one slot. */
  #checkCreation(key: string, record: ServiceInstance): void {
    const history = this.#history;
    this.#checkRate(`an instance of ${record.service}`);
    const limits = history.boundsWithin(record.service, viewAgeMs).filter((bounds) => bounds !== undefined);
    if (limits.length === 0) return this.#violate(`${key} was created for a service that is invalid or has no run`);
    const others = history
      .instancesOf(record.service)
      .filter((other) => other.key !== key && other.record.state !== 'gone');
    // The controller measures the time with its own clock, which may be wrong, so assume that all limits have passed.
    const nowMs = Number.POSITIVE_INFINITY;
    const alive = others.filter(
      (other) =>
        !history.wasAbsentWithin(other.record.node_id, viewAgeMs) &&
        // An instance that should have stopped long ago does not count if its engine can't confirm its state.
        !isStranded({ nowMs }, history.node(other.record.node_id), history.assignmentOf(other.record), other.record),
    );
    const draining = alive.filter((other) => (other.record.desired ?? 'running') !== 'running').length;
    const most = Math.max(...limits.map((bounds) => bounds.most + Math.min(bounds.overlap, draining)));
    if (alive.length + 1 > most)
      this.#violate(`${key} was created in addition to ${alive.length} others; at most ${most} are allowed`);
    const twin = alive.find(
      (other) =>
        other.record.slot === record.slot &&
        other.record.revision === record.revision &&
        (other.record.desired ?? 'running') === 'running' &&
        !this.#mayMove(other.key, other.record),
    );
    if (twin) this.#violate(`${key} was created in the slot of ${twin.key}`);
    this.#checkCanary(
      key,
      record,
      alive.map((other) => other.record),
    );
    const writes = (instance: ServiceInstance): boolean => dataVolumes(history.assignmentOf(instance)?.run).length > 0;
    const rival = writes(record)
      ? alive.find((other) => other.record.slot === record.slot && writes(other.record))
      : undefined;
    if (rival) this.#violate(`${key} was created while ${rival.key} uses its volumes`);
  }

  /** Before its promotion, a revision runs in no more slots than it has canaries. */
  #checkCanary(key: string, record: ServiceInstance, others: readonly ServiceInstance[]): void {
    const history = this.#history;
    const { canary, revision } =
      history.record('service-status', keyOf(clusterId, 'service-status', record.service))?.rollout ?? {};
    if (
      !canary ||
      revision !== record.revision ||
      history.wasEditedWithin(keyOf(clusterId, 'service', record.service), viewAgeMs)
    )
      return;
    const own = others.filter(
      (instance) => instance.revision === revision && (instance.desired ?? 'running') === 'running',
    );
    if (new Set([record, ...own].map(({ slot }) => slot)).size > canary.instances)
      this.#violate(`${key} was created in addition to ${own.length} canaries; ${canary.instances} are desired`);
  }

  /** A slot stays on its node as long as the node exists, unless a move has stopped it for the last pass. */
  #checkVolume(key: string, previous: StoredRecord | undefined, value: string): void {
    const parsed = previous?.parsed;
    if (!parsed?.ok || parsed.kind !== 'volume') return;
    const { node_id: before } = parsed.entry.record;
    const { node_id: after } = JSON.parse(value) as Volume;
    const isMoved = [...this.#history.records('move')].some(
      ({ record }) => record.phase === (record.restore ? 'stopping' : 'finishing') && record.to === after,
    );
    if (after !== before && this.#history.node(before) && !isMoved)
      this.#violate(`${key} moved from ${before} to ${after}`);
  }

  /** Whether the instance may be replaced because of its node, a rebalance or a manual change. */
  #mayMove(key: string, record: ServiceInstance): boolean {
    const history = this.#history;
    if (this.#isRestored(record)) return true;
    const node = history.node(record.node_id);
    const nodeKey = keyOf(clusterId, 'node', record.node_id);
    if (
      !node ||
      node.intent === 'draining' ||
      history.wasEditedWithin(nodeKey, viewAgeMs) ||
      history.wasEditedWithin(key, viewAgeMs)
    )
      return true;
    if (isUnfit(node)) return true;
    if (
      history
        .record('rebalance', keyOf(clusterId, 'rebalance'))
        ?.steps.some((step) => step.instance_id === record.instance_id)
    )
      return true;
    return record.reason_code === 'port_taken';
  }

  #isRestored(record: ServiceInstance): boolean {
    return this.#history.assignmentOf(record)?.restored_at !== undefined;
  }

  /** An instance that is ready, or may be ready on a restored node, is drained only if enough others are ready. */
  #checkDrain(key: string, before: ServiceInstance): void {
    const history = this.#history;
    const limits = history.boundsWithin(before.service, viewAgeMs);
    const latest = history.boundsWithin(before.service, 0);
    const serviceKey = keyOf(clusterId, 'service', before.service);
    const broken =
      history.stored.has(serviceKey) &&
      latest.every((bounds) => bounds === undefined) &&
      limits.length === latest.length;
    if (broken && history.record('service', serviceKey) === undefined)
      this.#violate(`${key} is drained although its service is invalid`);
    // On a node without a lease an instance does not count as ready, whatever its agent last reported.
    if ((before.state !== 'ready' && !isLost(before)) || history.isAbsent(before.node_id)) return;
    if (limits.length === 0 || limits.some((bounds) => bounds === undefined)) return;
    const least = this.#pausedReplicas(key, before) ?? Math.min(...limits.map((bounds) => bounds?.least ?? 0));
    const ready = history
      .instancesOf(before.service)
      .filter(
        (other) =>
          other.key !== key &&
          (other.record.desired ?? 'running') === 'running' &&
          (history.wasReadyWithin(other.key, readyAgeMs) ||
            (isLost(other.record) && !history.isAbsent(other.record.node_id))),
      );
    if (ready.length < least)
      this.#violate(`${key} is drained while ${ready.length} others are ready; at least ${least} are required`);
  }

  /** A paused rollout replaces nothing, so that all replicas of the service must stay ready. */
  #pausedReplicas(key: string, record: ServiceInstance): number | undefined {
    const history = this.#history;
    const serviceKey = keyOf(clusterId, 'service', record.service);
    const rollout = history.record('service-status', keyOf(clusterId, 'service-status', record.service))?.rollout;
    const concerned =
      rollout?.state === 'paused' && [rollout.revision, rollout.from_revision].includes(record.revision);
    if (!concerned || history.wasEditedWithin(serviceKey, viewAgeMs) || this.#mayMove(key, record)) return undefined;
    return replicasOf(history.record('service', serviceKey) ?? {});
  }

  /** Instances may be marked as lost only if their node has no lease, and never during mass loss. */
  #checkLost(key: string, record: ServiceInstance): void {
    const history = this.#history;
    if (!history.isAbsent(record.node_id))
      return this.#violate(`${key} is marked node_lost although its node is alive`);
    const ledMs = history.clock.monotonic() - history.leaderSinceMs;
    const failed = history.node(record.node_id)?.state === 'failed';
    if (!failed && ledMs < 2 * leaseMs - slackMs)
      this.#violate(`${key} is marked node_lost ${Math.round(ledMs)} ms after the leader was elected`);
    if (!failed) this.#checkMassLoss(`${key} is marked node_lost`);
  }

  #checkMassLoss(what: string): void {
    const history = this.#history;
    const lost = [...history.records('node')].filter(
      ({ record }) =>
        (record.state === 'active' || record.state === 'draining') && history.absentMs(record.node_id) >= lossAgeMs,
    );
    if (lost.length > 2) this.#violate(`${what} while ${lost.length} nodes are lost, which is a mass loss`);
  }

  /** Checks a node's change to `failed`. Must run before the history applies the event. */
  #checkNode({ key, kv }: WatchEvent): void {
    const before = this.#history.record('node', key);
    if (!before || before.state === 'failed' || (JSON.parse(kv.value) as Node).state !== 'failed') return;
    if (!this.#history.isAbsent(before.node_id)) this.#violate(`${key} is failed although its agent is alive`);
    else this.#checkDead(before.node_id, `${key} is failed`);
  }

  /** No port of a machine may be assigned twice. */
  #checkPorts(): void {
    const history = this.#history;
    const nodes = new Map([...history.records('node')].map(({ record }) => [record.node_id, record]));
    const addresses = new Map<string, string>();
    const ports = new Map<string, string>();
    const claim = (machine: string, addr: string, port: number, owner: string): void => {
      const place = `${machine} ${addr}:${port}`;
      const other = addresses.get(place);
      if (other !== undefined && other !== owner) this.#violate(`${place} is assigned to ${other} and to ${owner}`);
      addresses.set(place, owner);
      if (this.#fixedPorts.has(port)) return;
      const number = `${machine} ${port}`;
      const twin = ports.get(number);
      if (twin !== undefined && twin !== owner)
        this.#violate(`port ${port} of ${machine} is assigned to ${twin} and to ${owner}`);
      ports.set(number, owner);
    };
    for (const { record } of history.records('assignment')) {
      const node = nodes.get(record.node_id);
      if (node?.machine_id !== undefined) claimPorts(record, node, claim);
    }
  }
}

/** Whether the controller marked the instance as lost and its agent has not reported since. */
function isLost({ reason_code: code }: ServiceInstance): boolean {
  return code === 'node_lost';
}

/** Whether two texts contain the same record, regardless of formatting. */
export function sameText(a: string, b: string): boolean {
  if (a === b) return true;
  try {
    return canonicalJson(JSON.parse(a)) === canonicalJson(JSON.parse(b));
  } catch {
    return false;
  }
}

function claimPorts(
  record: Assignment,
  node: Node,
  claim: (machine: string, addr: string, port: number, owner: string) => void,
): void {
  const machine = node.machine_id ?? '';
  const own = `${record.node_id}/${record.service}/${record.instance_id}`;
  const shared = `${record.node_id}/${record.service}`;
  if (record.app) claim(machine, record.app.addr, record.app.port, `${own} app`);
  if (record.mesh.bind) claim(machine, record.mesh.bind.addr, record.mesh.bind.port, `${own} mesh`);
  for (const { app_port: app, mesh_port: mesh, port } of record.extra_ports ?? []) {
    if (record.app) claim(machine, record.app.addr, app, `${own} app at ${port}`);
    if (record.mesh.bind && mesh !== undefined) claim(machine, record.mesh.bind.addr, mesh, `${own} mesh at ${port}`);
  }
  const addr = node.app_addr ?? '127.0.0.1';
  if (record.mesh.control !== undefined) claim(machine, addr, record.mesh.control, `${shared} control`);
  for (const { service, bind } of record.mesh.upstreams ?? []) claim(machine, addr, bind, `${shared} to ${service}`);
}

function describe(revision: number, { type, key, kv }: WatchEvent, byOperator: boolean): string {
  const writer = byOperator ? 'operator ' : '';
  const name = key.replace(`photoncloud/clusters/${clusterId}/`, '');
  const { ids, kind } = parseKey(clusterId, key) ?? {};
  // Ciphertexts are random, and so is the version of the vault's own key.
  if (kind === 'secret' || kind === 'secret-value') return `${revision} ${type} ${kind} ${ids?.['name']}`;
  if (type === 'delete') return `${revision} ${writer}delete ${name}`;
  const digest = sha256Hex(kv.value).slice(0, 8);
  const about = kind === 'instance' ? summaryOf(kv.value) : '';
  return `${revision} ${writer}put ${name} ${digest}${about}`;
}

function summaryOf(value: string): string {
  try {
    const { state, desired, node_id, reason } = JSON.parse(value) as Partial<ServiceInstance>;
    return ` ${node_id} ${desired ?? 'running'} ${state}${reason === undefined ? '' : ` (${reason.slice(0, 80)})`}`;
  } catch {
    return ' (invalid)';
  }
}
