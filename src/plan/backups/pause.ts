// Plans the pause that gives all parts of a stack's backup one instant (ADR 68). Pure.
// Guarantees: no database server that is dumped or replicated is ever paused. No part saves before all nodes have frozen
// their containers, and no node thaws before each part has its point in time, unless the pause fails. A backup is
// `is_instant` only if each node reports an unbroken pause, and each snapshot is from within it. A failed pause fails no
// backup.
import { pauseOwnerOf } from '#model/backups/backups.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import type { Assignment, Service, StackBackup, VolumeOrder } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { marker } from '#model/databases/marker.ts';
import { sqlNameOf } from '#model/databases/requests.ts';
import { trafficSettingsOf } from '#model/network/defaults.ts';
import type { Entry } from '#model/store/entry.ts';
import { dataVolumes, replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import { planAction, remove, replace } from '#plan/core/cluster/context.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { holdsDatabase, isDatabaseServer, mayFormCluster, runsDatabase } from '#plan/volumes/database-detection.ts';
import { holdOfBackup, holdOn } from '#plan/volumes/holds.ts';
import { slotName } from '#plan/volumes/move-record.ts';
import { deploymentPatienceMs, obstacleOfPart, requestPatienceMs } from './schedule.ts';
import { backupSettingsOf } from './settings.ts';
import { dataOf } from './slot-data.ts';
import { type Part, runOf, servicesOf, stateOfPart, type WholeBackup, wholeBackupOf } from './stack-backups.ts';

type Step = NonNullable<VolumeOrder['step']>;
type PausedPart = NonNullable<VolumeOrder['pause']>['parts'][number];

/** Well below the minute for which the sidecar waits for a response by default. */
const maxPauseS = 25;
/** By then, each node has thawed its containers without an order. */
const stepTimeoutMs = 60_000;

/** Checks whether a service is a database server, and has no data besides that, unlike an all-in-one container. */
function isServer(tables: ClusterTables, service: Service): boolean {
  if (service.kind === 'job') return false;
  if (service.metadata?.[marker] === 'server' || runsDatabase(service.run ?? {})) return true;
  return isDatabaseServer(service) && dataOf(service, tables).length <= 1;
}

function isDumped(tables: ClusterTables, service: Service): boolean {
  const hasDumps = service.metadata?.[marker] === 'server' || holdsDatabase(service);
  return isServer(tables, service) && hasDumps && service.backup?.dump?.length !== 0;
}

/** Checks whether a pause would affect the peers of a service, or the clients of another stack. */
function mustRun(tables: ClusterTables, service: Service): boolean {
  if (replicatedVolumeOf(service.run) || service.metadata?.[marker] === 'server') return true;
  if (!isServer(tables, service) && !mayFormCluster(service.run)) return false;
  const members = entriesOf(tables.assignments).filter(
    ({ record }) => !record.job && record.stack === service.stack && record.run?.image === service.run?.image,
  );
  return members.length > 1;
}

/** Returns the instances to pause: those of the stack and all others that write to its volumes, except database servers. */
function writersOf(tables: ClusterTables, { parts = [], stack }: StackBackup): Assignment[] {
  const holds = parts.flatMap(({ service, slot, sources }) => {
    const node = tables.volumes.get(service)?.get(String(slot))?.record.node_id;
    return node === undefined ? [] : holdOfBackup({ node_id: node, service, slot: String(slot), sources });
  });
  const writesData = (assignment: Assignment): boolean =>
    holdOn({ holds }, { ...assignment, run: { volumes: dataVolumes(assignment.run) } }) !== undefined;
  const keepsRunning = (name: string): boolean => {
    const service = tables.services.get(name)?.record;
    if (!service) return false;
    const hasPart = parts.some((part) => part.service === name);
    return isDumped(tables, service) || mustRun(tables, service) || (isServer(tables, service) && !hasPart);
  };

  return entriesOf(tables.assignments)
    .map(({ record }) => record)
    .filter((assignment) => assignment.managed && (assignment.stack === stack || writesData(assignment)))
    .filter(({ instance_id: id, service }) => tables.instances.get(service)?.get(id)?.record.state !== 'gone')
    .filter(({ service }) => !keepsRunning(service))
    .sort((a, b) => (a.instance_id < b.instance_id ? -1 : 1));
}

/** Returns why the data of a service cannot be saved within a pause, or undefined if it can. */
function whyNotCaptured(tables: ClusterTables, service: Service, stack: string): string | undefined {
  const { backup, name } = service;
  if (service.stack === stack && backupSettingsOf(service, tables).stops)
    return `${name} has backup.stop, which the pause replaces; set it to false`;
  if (isDumped(tables, service)) return undefined;
  if (mustRun(tables, service)) return `${name} has no dump, and is replicated or shared, so it is never paused`;
  if (backup?.dump?.length) return `${name} is no database server, and its backup.dump cannot run while it is paused`;
  return undefined;
}

/** Returns why no pause can give the backup one instant, or undefined. */
function whyNoPause(context: PlanContext, record: StackBackup): string | undefined {
  const { tables } = context.snapshot;
  const saved = (record.parts ?? []).flatMap(({ service }) => tables.services.get(service)?.record ?? []);
  const [problem] = saved.flatMap((service) => whyNotCaptured(tables, service, record.stack) ?? []);
  if (problem !== undefined) return problem;

  for (const { node_id: node, run, service } of writersOf(tables, record)) {
    if (!abilitiesOf(run ?? {}).isContainer) return `${service} runs in no container, and only those can be paused`;
    if (context.nodes.get(node).health !== 'alive') return `the node ${node}, which runs ${service}, is not alive`;
  }
  return undefined;
}

/** Returns the longest pause, in seconds, during which no request to these instances times out. */
function limitOf({ services }: ClusterTables, writers: readonly Assignment[]): number {
  const settings = writers.map(({ service }) => trafficSettingsOf(services.get(service)?.record ?? {}));
  const timeoutsMs = settings.flatMap((traffic) => [traffic.timeout_ms, traffic.try_timeout_ms]);
  return Math.max(1, Math.floor(Math.min(maxPauseS, ...timeoutsMs.map((ms) => ms / 2000))));
}

function newOrder(record: StackBackup, node: string, pause: NonNullable<VolumeOrder['pause']>): VolumeOrder {
  const run = runOf(record);
  const id = `pause-${sha256Hex(`${run} ${record.started_at}`).slice(0, 12)}`;
  return { node_id: node, order_id: id, owner: pauseOwnerOf(run), task: 'pause', step: 'copy', volumes: [], pause };
}

function creationOf(context: PlanContext, order: VolumeOrder): RecordWrite {
  return { key: context.key('volume-order', order.node_id, order.order_id), record: order, expect: 0 };
}

/** Returns what a part saves during the pause. Of a server of another stack, a restore takes only this one's databases. */
function pausedPartOf(tables: ClusterTables, stack: string, service: Service, { databases, slot }: Part): PausedPart {
  const part = { service: service.name, slot, saves: isDumped(tables, service) ? 'dump' : 'files' } as const;
  if (!databases || service.stack === stack) return part;
  return { ...part, databases: databases.map((name) => sqlNameOf({ stack, name })) };
}

/**
 * Returns the record with which a stack's backup starts, and the orders of its pause if it gets one. Both belong in one
 * transaction, because an agent that finds no such order saves its part at once.
 */
export function withPause(context: PlanContext, started: StackBackup): { record: StackBackup; writes: RecordWrite[] } {
  const { nowMs, tables } = context.snapshot;
  const services = servicesOf(tables, started.stack);
  const isRequested = started.pause || services.some((service) => backupSettingsOf(service, tables).pauses);
  if (!isRequested || !started.parts?.length) return { record: started, writes: [] };

  const problem = whyNoPause(context, started);
  if (problem !== undefined) return { record: { ...started, why_apart: problem }, writes: [] };

  const placed = started.parts.flatMap((part) => {
    const node = tables.volumes.get(part.service)?.get(String(part.slot))?.record.node_id;
    const service = tables.services.get(part.service)?.record;
    if (node === undefined || !service) return [];
    return { node, part: pausedPartOf(tables, started.stack, service, part) };
  });
  const orders = [...Map.groupBy(placed, ({ node }) => node)].map(([node, list]) =>
    newOrder(started, node, { parts: list.map(({ part }) => part), limit_s: maxPauseS }),
  );
  return {
    record: { ...started, phase: 'preparing', phase_since: timestamp(nowMs) },
    writes: orders.map((order) => creationOf(context, order)),
  };
}

interface Pausing {
  context: PlanContext;
  entry: Entry<StackBackup>;
  orders: Entry<VolumeOrder>[];
}

/**
 * Takes the next step of a run that has a `phase`, once all its orders have done theirs. The steps are `copy`,
 * `prepare`, `pause`, `capture` and `resume`. If the stack is on one node, `final` does the last three without a report
 * in between. After a failure, `resume` follows at once, and the parts that have not been saved are saved as usual.
 */
export function advancePause(context: PlanContext, entry: Entry<StackBackup>): void {
  const owner = pauseOwnerOf(runOf(entry.record));
  const orders = entriesOf(context.snapshot.tables.orders)
    .filter(({ record }) => record.owner === owner)
    .sort((a, b) => (a.key < b.key ? -1 : 1));
  const pausing = { context, entry, orders };
  if (entry.record.phase === 'resuming') return conclude(pausing);

  const step = orders[0]?.record.step;
  const problem = failureOf(pausing);
  if (problem !== undefined) return resume(pausing, problem);
  if (!orders.every(({ record }) => statusOfStep(record)?.state === 'done')) return;

  if (step === 'copy') return planStep(pausing, 'prepare', { phase: 'preparing' });
  if (step === 'prepare') return freeze(pausing);
  if (step === 'pause') return planStep(pausing, 'capture', { phase: 'saving' });

  const paused = orders.flatMap(({ record }) => record.pause?.instances ?? []);
  const unpaused = writersOf(context.snapshot.tables, entry.record).find(({ instance_id: id }) => !paused.includes(id));
  resume(pausing, unpaused && `an instance of ${unpaused.service} has started during the pause`);
}

/** Returns why a pause cannot continue, or undefined. */
function failureOf({ context, entry: { record }, orders }: Pausing): string | undefined {
  const { tables } = context.snapshot;
  if (orders.length === 0) return 'the orders of its pause are deleted or invalid';
  const [failed] = orders.flatMap(({ record: order }) => problemOf(context, order) ?? []);
  if (failed !== undefined) return failed;
  if (record.phase !== 'preparing')
    return hasTimedOut(context, record, stepTimeoutMs) ? 'an agent has not responded during the pause' : undefined;

  for (const part of record.parts ?? []) {
    const state = stateOfPart(tables, record, part);
    if (state === 'waits' && hasTimedOut(context, record, requestPatienceMs))
      return `the backup of ${slotName(part)} did not start in time`;
    const isOverdue = record.trigger === 'deployment' && hasTimedOut(context, record, deploymentPatienceMs);
    const obstacle = state === 'waits' && isOverdue ? obstacleOfPart(context, record, part) : undefined;
    if (obstacle) return `${slotName(part)}: ${obstacle.problem}`;
    if (state === 'waits') continue;
    if (state !== 'runs') return `the backup of ${slotName(part)} has ended before the pause`;

    const node = tables.backups.get(part.service)?.get(String(part.slot))?.record.running?.node_id;
    const expected = orders.find(({ record: order }) => order.node_id === node)?.record.pause?.parts;
    if (!expected?.some((listed) => slotName(listed) === slotName(part))) return `${slotName(part)} has moved`;
  }
  return undefined;
}

/** Returns why the step of an order has failed, or will not end. */
function problemOf(context: PlanContext, order: VolumeOrder): string | undefined {
  const { problem = 'the agent reported no reason', state } = statusOfStep(order) ?? {};
  if (state === 'failed') return `on ${order.node_id}, ${problem}`.slice(0, 1000);
  const isLost = ['lost', 'failed'].includes(context.nodes.get(order.node_id).health);
  return isLost && state !== 'done' ? `the node ${order.node_id} is lost` : undefined;
}

function hasTimedOut(context: PlanContext, { phase_since: since }: StackBackup, limitMs: number): boolean {
  const { nowMs } = context.snapshot;
  return nowMs - (timeoutStartMs(context, since) ?? nowMs) > limitMs;
}

/** Orders each node to freeze its instances, including the nodes without a part. */
function freeze(pausing: Pausing): void {
  const { context, entry, orders } = pausing;
  const { nowMs, tables } = context.snapshot;
  const problem = whyNoPause(context, entry.record);
  if (problem !== undefined) return resume(pausing, problem);

  // A part would save the files of a server that keeps running, or dump one that is frozen.
  const parts = orders.flatMap(({ record }) => record.pause?.parts ?? []);
  const changed = parts.find(({ saves, service: name }) => {
    const service = tables.services.get(name)?.record;
    return !service || isDumped(tables, service) !== (saves === 'dump');
  });
  if (changed) return resume(pausing, `${changed.service} has changed since the backup began`);

  const writers = writersOf(tables, entry.record);
  const nodes = new Set([...orders.map(({ record }) => record), ...writers].map(({ node_id: node }) => node));
  const step = nodes.size === 1 ? 'final' : 'pause';
  const writes = [...nodes].map((node) => {
    const order = orders.find(({ record }) => record.node_id === node);
    const instances = writers.flatMap(({ instance_id: id, node_id: place }) => (place === node ? id : []));
    const pause = { parts: order?.record.pause?.parts ?? [], instances, limit_s: limitOf(tables, writers) };
    if (order) return replace(order, { ...order.record, step, pause });
    return creationOf(context, { ...newOrder(entry.record, node, pause), step });
  });

  const phase = step === 'final' ? 'saving' : 'pausing';
  const record = replace(entry, { ...entry.record, phase, phase_since: timestamp(nowMs) });
  planAction(context, 'backup_advance', entry.key, 'all parts are ready: pause the stack', [record, ...writes]);
}

function resume(pausing: Pausing, problem: string | undefined): void {
  planStep(pausing, 'resume', { phase: 'resuming', ...(problem !== undefined && { why_apart: problem }) });
}

function planStep({ context, entry, orders }: Pausing, step: Step, fields: Partial<StackBackup>): void {
  const record = { ...entry.record, ...fields, phase_since: timestamp(context.snapshot.nowMs) };
  planAction(context, 'backup_advance', entry.key, fields.why_apart ?? `the next step of its pause is ${step}`, [
    replace(entry, record),
    ...orders.map((order) => replace(order, { ...order.record, step })),
  ]);
}

/** Records whether the backup is of one instant, once the nodes have resumed and all parts have ended. */
function conclude({ context, entry, orders }: Pausing): void {
  const { tables } = context.snapshot;
  const { phase: _phase, phase_since: _since, ...record } = entry.record;
  const silent = orders.find(
    ({ record: order }) => !problemOf(context, order) && statusOfStep(order)?.state !== 'done',
  );
  if (silent && !hasTimedOut(context, entry.record, stepTimeoutMs)) return;

  const [nodeProblem] = orders.flatMap(({ record: order }) => problemOf(context, order) ?? []);
  const silence = silent && `the agent of ${silent.record.node_id} has not reported the end of the pause`;
  const pauseProblem = record.why_apart ?? nodeProblem ?? silence;
  const isSaving = record.parts?.some((part) => stateOfPart(tables, record, part) === 'runs');
  if (pauseProblem === undefined && isSaving) return;

  const outside = wholeBackupOf(tables, record).parts.find(({ snapshot }) => !snapshot?.in_pause);
  const problem = pauseProblem ?? (outside && whyOutside(tables, outside));
  const durations = orders.flatMap(({ record: order }) => order.status?.paused_ms ?? []);
  const concluded: StackBackup = {
    ...record,
    ...(problem === undefined ? { is_instant: true } : { why_apart: problem }),
    ...(durations.length > 0 && { paused_ms: Math.max(...durations) }),
  };
  planAction(context, 'backup_advance', entry.key, problem ?? 'its parts are from one instant', [
    replace(entry, concluded),
    ...orders.map(remove),
  ]);
}

/** Returns why a part is not from the pause. An agent gives the cause as a warning of the part's backup. */
function whyOutside({ backups }: ClusterTables, part: WholeBackup['parts'][number]): string {
  const outside = `${slotName(part)} was not saved during the pause`;
  const { run, warning } = backups.get(part.service)?.get(String(part.slot))?.record.backup ?? {};
  if (warning === undefined || !part.snapshot || part.snapshot.run !== run) return outside;
  return `${outside}; ${warning}`.slice(0, 1000);
}

/** Deletes the orders of pauses whose run has ended or was deleted. Their agents then thaw what is still frozen. */
export function deleteStrayPauses(context: PlanContext): void {
  const { orders, stackBackups } = context.snapshot.tables;
  const pauses = entriesOf(orders).filter(({ record }) => record.task === 'pause');
  if (pauses.length === 0) return;

  const open = entriesOf(stackBackups).filter(({ record }) => record.phase && record.ended_at === undefined);
  const owners = new Set(open.map(({ record }) => pauseOwnerOf(runOf(record))));
  for (const order of pauses.sort((a, b) => (a.key < b.key ? -1 : 1)))
    if (!owners.has(order.record.owner))
      planAction(context, 'backup_advance', order.key, 'no backup has this pause', [remove(order)]);
}
