// Explains a record: its desired and actual state, what blocks it and since when, what follows and when, and what
// happened. The answers come from the plan of the same snapshot, statuses, reasons that agents reported, and recent
// events.
// Guarantees: pure; decides nothing; every obstacle has advice for the operator.
// The caller must: pass the plan of the same snapshot.
import { type Advice, adviceFields } from '#model/core/advice.ts';
import { hasNoBackup } from '#plan/backups/findings.ts';
import { adviceAfterLoss } from './after-loss.ts';
import { dataFactsOf } from '#plan/volumes/adoption.ts';
import type { About } from '#model/core/reason-row.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Event } from '#model/core/generated.ts';
import { timingsOf } from '#model/nodes/defaults.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { type ClusterPlan, planCluster } from '#plan/loops/cluster/cluster.ts';
import { eventSubjectOf } from '#plan/loops/cluster/events.ts';
import { sameJson } from '#model/core/json.ts';
import { createContext } from '#plan/placement/context.ts';
import { eventId } from '#plan/core/event.ts';
import { machineOf } from '#plan/nodes/node-health.ts';
import { avoidPortMs, portsTaken, routePortsTaken } from '#plan/placement/ports.ts';
import { type ClusterMemory, type ClusterTables, emptyMemory } from '#plan/core/cluster/snapshot.ts';
import { signingApis } from '#plan/certificates/controller-order.ts';
import { secretsOf } from '#plan/secrets/consumers.ts';
import { keyProblems } from '#plan/secrets/master-keys.ts';
import { formatRefusal } from '#plan/store/store-trust.ts';
import { explain as explainCode, explainReason } from '#model/explain/reasons.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { editCommand } from '#model/core/commands.ts';
import { explainFloating } from './floating-address.ts';
import { explainInstance } from './instance.ts';
import { explainNode } from './node.ts';
import {
  blockBroken,
  eventTimeMs,
  type Explanation,
  lastEvent,
  recordsOf,
  shortKey,
  type Why,
  type WhyInput,
  type WhySubject,
} from './parts.ts';
import { explainRun } from './run.ts';
import { explainService } from './service.ts';

const maxHistory = 8;

/** Answers `why` for a subject of events; undefined if neither a record nor an event is left of it. */
export function explain(input: WhyInput, subject: WhySubject): Explanation | undefined {
  const why = begin(input);
  const [first = '', second = ''] = subject.ids;
  explainCluster(why);
  let found: boolean;
  if (subject.kind === 'service') found = explainService(why, first);
  else if (subject.kind === 'instance') found = explainInstance(why, first, second);
  else if (subject.kind === 'node') found = explainNode(why, first);
  else if (subject.kind === 'job-run') found = explainRun(why, first, second);
  else found = explainSettings(why, subject.kind, first);
  const { answer } = why;
  const about = { kind: subject.kind, id: subject.ids.filter((id) => id !== '').join('/') };
  const history = historyOf(input.events, subject);
  if (!found && history.length === 0) return undefined;
  if (!found) return { ...about, desired: [], actual: ['it no longer exists'], blocked: [], next: [], history };
  if (subject.kind !== 'node') explainMasterKey(why, first);
  if (answer.blocked.some(({ reason }) => reason === 'mass_loss')) {
    const { node_grace_s: graceS } = timingsOf(why.tables.meta?.record);
    why.follow(
      `nodes that are still missing count as lost, and ${graceS} s later as failed; their instances are replaced elsewhere if they may move`,
      'when fewer nodes are missing',
    );
  }
  if (answer.next.length === 0) {
    answer.next.push({
      action:
        answer.blocked.length === 0
          ? 'nothing to do, as it matches the desired state'
          : 'nothing happens without the operator',
      when: 'now',
    });
  }
  return { ...about, ...answer, history };
}

function begin(input: WhyInput): Why {
  const answer: Why['answer'] = { desired: [], actual: [], blocked: [], next: [], history: [] };
  const plans = new Map<number, ClusterPlan>();
  const planIn = (ms: number): ClusterPlan => {
    const { monotonicMs, nowMs } = input.snapshot;
    const plan = plans.get(ms) ?? planCluster({ ...input.snapshot, nowMs: nowMs + ms, monotonicMs: monotonicMs + ms });
    plans.set(ms, plan);
    return plan;
  };
  const { tables } = input.snapshot;
  const signers = signingApis(recordsOf(tables.controllers));
  const aboutCluster = (service: string | undefined): Partial<About> => {
    if (service === undefined) return { signers };
    const backups = [...(tables.backups.get(service)?.values() ?? [])].map(({ record }) => record);
    return { signers, hasNoBackup: hasNoBackup(tables.meta?.record, backups, service) };
  };
  const corrected = (name: string | undefined, reason: string, advice: string | Advice): string | Advice => {
    const service = tables.services.get(name ?? '')?.record;
    const meta = tables.meta?.record;
    const stack = tables.stacks.get(service?.stack ?? '')?.record;
    return service
      ? adviceAfterLoss({ meta, service, stack, data: () => dataFactsOf(tables) }, reason, advice)
      : advice;
  };
  return {
    ...input,
    planIn,
    context: createContext(input.snapshot),
    tables,
    answer,
    soon: input.leader === undefined ? 'when a controller leads' : 'now',
    block: (
      subject,
      { reason, details, message, ...reported },
      { since = reported.since, retryAt = reported.retry_at, advice, about } = {},
    ) => {
      if (
        answer.blocked.some(
          (obstacle) => obstacle.subject === subject && obstacle.reason === reason && obstacle.message === message,
        )
      )
        return;
      answer.blocked.push({
        subject,
        reason,
        message,
        ...(since !== undefined && { since }),
        ...(retryAt !== undefined && { retry_at: retryAt }),
        ...adviceFields(
          corrected(
            about?.service,
            reason,
            advice ?? adviceOn(reason, { ...aboutCluster(about?.service), ...about }, details),
          ),
        ),
      });
    },
    follow: (action, when) => {
      if (!answer.next.some((step) => step.action === action && step.when === when)) answer.next.push({ action, when });
    },
  };
}

/** Adds to the answer what blocks the whole cluster. */
function explainCluster(why: Why): void {
  const { context, leader, tables } = why;
  const brokenMeta = context.invalid.meta;
  const misfit = formatRefusal(tables.meta?.record.format ?? brokenMeta?.unsupportedFormat);
  if (misfit) why.block('the store', explainReason(misfit));
  if (why.storeFull) why.block('the store', explainCode('store_full'));
  if (!tables.meta && !brokenMeta) why.block('the store', explainCode('no_meta'));
  for (const { record } of tables.controllers.values()) if (record.distrust) why.block('the store', record.distrust);
  if (leader === undefined) {
    const last = Math.max(
      ...why.events
        .filter(({ record }) => record.by?.startsWith('controller/'))
        .map(({ record }) => eventTimeMs(record) ?? 0),
    );
    why.block('the cluster', explainCode('no_leader', last > 0 ? { last: timestamp(last) } : {}));
  }
  if (brokenMeta && !misfit) blockBroken(why, 'the cluster', brokenMeta, editCommand('cluster'));
}

/**
 * Adds the cluster or a policy to the answer, with the invalid records whose events it has; false if it does not exist.
 */
function explainSettings(why: Why, kind: 'cluster' | 'policy', id: string): boolean {
  const { answer, leader, plan, tables } = why;
  const broken = [...tables.invalid.values()].filter(({ key }) =>
    sameJson(eventSubjectOf(tables.clusterId, key), { kind, id }),
  );
  for (const invalid of broken.filter((other) => other.kind !== 'cluster'))
    blockBroken(why, shortKey(why, invalid.key), invalid, editCommand(invalid.kind, ...Object.values(invalid.ids)));
  if (kind === 'policy') {
    const { source_service: source, target_service: target } = tables.policies.get(id)?.record ?? {};
    if (source !== undefined) answer.desired.push(`a policy for calls from ${source} to ${target}`);
    return source !== undefined || broken.length > 0;
  }
  answer.desired.push(
    'a leading controller, and a store that takes writes. For services and nodes: photoncloud-ctl status',
  );
  answer.actual.push(`${leader ?? 'no controller'} leads`);
  explainFloating(why);
  if (plan.massLoss) why.block('the cluster', explainCode('mass_loss', { nodes: plan.lostCount }));
  return id === tables.clusterId && (tables.meta !== undefined || broken.length > 0);
}

/**
 * Adds a sealed or lost master key to the answer. Even a service without secrets can wait for it, such as for a
 * registry login.
 */
function explainMasterKey(why: Why, name: string): void {
  const { controllers, masterKeys, services } = why.tables;
  if (why.answer.blocked.length === 0 && secretsOf(services.get(name)?.record ?? {}).length === 0) return;
  for (const problem of keyProblems(masterKeys?.record, recordsOf(controllers)))
    if (problem.code === 'sealed' || problem.code === 'master_key_lost')
      why.block('the cluster', explainReason(problem));
}

function historyOf(events: readonly Entry<Event>[], subject: WhySubject): Event[] {
  const id = eventId(subject.kind, subject.ids);
  const about = events.filter(
    ({ record }) =>
      (record.kind === subject.kind && record.id === id) || (subject.kind === 'service' && record.service === id),
  );
  about.sort((a, b) => (eventTimeMs(a.record) ?? 0) - (eventTimeMs(b.record) ?? 0) || a.modRevision - b.modRevision);
  return about.slice(-maxHistory).map(({ record }) => record);
}

/**
 * Reconstructs the memory of the leading controller from records and events: since when nodes are lost and instances
 * ready, and which ports are in use. `term`: create_revision of the leader key, undefined if no controller leads.
 */
export function memoryOfRecords(
  tables: ClusterTables,
  events: readonly Entry<Event>[],
  term: number | undefined,
  { nowMs, monotonicMs }: { nowMs: number; monotonicMs: number },
): ClusterMemory {
  const at = (text: string | undefined): number =>
    monotonicMs - Math.max(0, nowMs - ((text === undefined ? undefined : parseTimestamp(text)) ?? nowMs));
  const avoidedPorts = new Map<string, Map<number, number>>();
  const avoid = (nodeId: string, ports: readonly number[]): void => {
    if (ports.length === 0) return;
    const machine = machineOf(tables, nodeId);
    const avoided = avoidedPorts.get(machine) ?? new Map<number, number>();
    for (const port of ports) avoided.set(port, monotonicMs + avoidPortMs);
    avoidedPorts.set(machine, avoided);
  };
  const absentSinceMs = new Map<string, number>();
  for (const [id, { record }] of tables.nodes) {
    const lost = (record.conditions ?? []).find(({ type }) => type === 'node_lost');
    if (lost && !tables.liveness.has(id)) absentSinceMs.set(id, at(lost.since));
    avoid(id, routePortsTaken(record));
  }
  const readyAt = new Map(
    events
      .filter(({ record }) => record.reason === 'ready')
      .map(({ record }) => [`${record.service}/${record.id}`, record.last_at]),
  );
  const readySinceMs = new Map<string, number>();
  for (const [service, row] of tables.instances) {
    for (const [id, { key, record }] of row) {
      // Without the event, the instance counts as ready since its registration, or else since its heartbeat.
      if (record.state === 'ready')
        readySinceMs.set(key, at(readyAt.get(`${service}/${id}`) ?? record.registered_at ?? record.last_heartbeat));
      avoid(record.node_id, portsTaken(record));
    }
  }
  // A new leader does not count nodes as lost yet.
  const waitMs = 2000 * timingsOf(tables.meta?.record).lease_s;
  const noted = term === undefined ? [] : lossesNoted(tables, events, term).map((text) => at(text) - waitMs);
  return {
    ...emptyMemory(),
    leaderSinceMs: Math.min(monotonicMs, ...noted),
    absentSinceMs,
    readySinceMs,
    avoidedPorts,
  };
}

/**
 * Returns the times when the leading controller marked nodes as lost, from the nodes and from the statuses of services.
 */
function lossesNoted(tables: ClusterTables, events: readonly Entry<Event>[], term: number): string[] {
  const times: string[] = [];
  for (const [id, { modRevision, record }] of tables.nodes) {
    const lost = (record.conditions ?? []).find(({ type }) => type === 'node_lost' || type === 'mass_loss');
    if (!lost || modRevision <= term || tables.liveness.has(id)) continue;
    // The condition or the event may be from an earlier loss: the later one counts.
    const lostAt = lastEvent(events, 'node', id, 'lost')?.last_at ?? lost.since;
    times.push((parseTimestamp(lostAt) ?? 0) > (parseTimestamp(lost.since) ?? 0) ? lostAt : lost.since);
  }
  for (const { modRevision, record } of tables.statuses.values())
    if (modRevision > term)
      times.push(...record.blocked.filter(({ reason }) => reason === 'node_lost').map(({ since }) => since));
  return times;
}
