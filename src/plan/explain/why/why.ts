// Explains a record: its desired and actual state, what blocks it and since when, what follows and when, and what
// happened. It selects the obstacles from the cluster's findings, and adds what only a plan or a search for a node shows.
// Guarantees: pure; decides nothing; every obstacle has advice, and is a finding or a notice.
import { commandLine } from '#model/core/advice.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Event } from '#model/core/generated.ts';
import { timingsOf } from '#model/nodes/defaults.ts';
import { type ClusterPlan, planCluster } from '#plan/loops/cluster/cluster.ts';
import { eventSubjectOf } from '#plan/loops/cluster/events.ts';
import { sameJson } from '#model/core/json.ts';
import { createContext } from '#plan/placement/context.ts';
import { eventId } from '#plan/core/event.ts';
import type { ClusterSnapshot } from '#plan/core/cluster/snapshot.ts';
import { secretsOf } from '#plan/secrets/consumers.ts';
import { createAdviser } from '#plan/explain/findings/advice.ts';
import { eventTimeMs, type IndexedFacts } from '#plan/explain/findings/facts.ts';
import { type ClusterFinding, findingOf, quiet } from '#plan/explain/findings/finding.ts';
import { findAll } from '#plan/explain/findings/findings.ts';
import { explainFloating } from './floating-address.ts';
import { explainInstance } from './instance.ts';
import { explainNode } from './node.ts';
import { obstacleOf } from './obstacle.ts';
import { blockBroken, type Explanation, shortKey, type Why, type WhyInput, type WhySubject } from './parts.ts';
import { explainRun } from './run.ts';
import { explainService } from './service.ts';

const maxHistory = 8;

/** Plans the cluster and finds its findings. The facts and the snapshot must have the same records. */
export function whyInputOf(facts: IndexedFacts, snapshot: ClusterSnapshot): WhyInput {
  return { facts, snapshot, plan: planCluster(snapshot), findings: findAll(facts) };
}

/** Answers `why` for a subject of events; undefined if neither a record nor an event is left of it. */
export function explain(input: WhyInput, subject: WhySubject): Explanation | undefined {
  const why = createWhy(input);
  const [firstId = '', secondId = ''] = subject.ids;
  explainCluster(why);
  let found: boolean;
  if (subject.kind === 'service') found = explainService(why, firstId);
  else if (subject.kind === 'instance') found = explainInstance(why, firstId, secondId);
  else if (subject.kind === 'node') found = explainNode(why, firstId);
  else if (subject.kind === 'job-run') found = explainRun(why, firstId, secondId);
  else found = explainSettings(why, subject.kind, firstId);

  const { answer } = why;
  const about = { kind: subject.kind, id: subject.ids.filter((id) => id !== '').join('/') };
  const history = historyOf(input.facts.events, subject);
  if (!found && history.length === 0) return undefined;
  if (!found) return { ...about, desired: [], actual: ['it no longer exists'], blocked: [], next: [], history };

  if (subject.kind !== 'node') explainMasterKey(why, firstId);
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

/** Creates an empty explanation, with the functions that add to it without duplicates. */
function createWhy(input: WhyInput): Why {
  const answer: Why['answer'] = { desired: [], actual: [], blocked: [], next: [], history: [] };
  const plans = new Map<number, ClusterPlan>();
  const planIn = (ms: number): ClusterPlan => {
    const { monotonicMs, nowMs } = input.snapshot;
    const plan = plans.get(ms) ?? planCluster({ ...input.snapshot, nowMs: nowMs + ms, monotonicMs: monotonicMs + ms });
    plans.set(ms, plan);
    return plan;
  };
  const { tables } = input.snapshot;
  const { leader } = input.facts;
  const adviser = createAdviser(tables);
  const bySubject = indexBySubject(input.findings);
  const block: Why['block'] = (finding, more) => {
    const obstacle = obstacleOf(finding, adviser, more);
    const isKnown = answer.blocked.some(
      ({ message, reason, subject }) =>
        subject === obstacle.subject && reason === obstacle.reason && message === obstacle.message,
    );
    if (!isKnown) answer.blocked.push(obstacle);
  };
  return {
    ...input,
    planIn,
    context: createContext(input.snapshot),
    tables,
    leader,
    answer,
    soon: leader === undefined ? 'when a controller leads' : 'now',
    block,
    note: (subject, reason, more) =>
      block(quiet(findingOf(subject, reason, { service: more?.about?.service })), { ...more, subject }),
    findingsOf: (subject) => bySubject.get(subject) ?? [],
    follow: (action, when) => {
      if (!answer.next.some((step) => step.action === action && step.when === when)) answer.next.push({ action, when });
    },
  };
}

/** Indexes findings by each service, instance or node that they concern. */
function indexBySubject(findings: readonly ClusterFinding[]): Map<string, ClusterFinding[]> {
  const index = new Map<string, ClusterFinding[]>();
  for (const finding of findings) {
    const { affects = [], instance, node, service } = finding;
    const subjects = new Set(affects);
    if (service !== undefined) subjects.add(`service/${service}`);
    if (instance !== undefined) subjects.add(`instance/${service}/${instance}`);
    else if (node !== undefined) subjects.add(`node/${node}`);
    for (const subject of subjects) {
      const known = index.get(subject) ?? [];
      known.push(finding);
      index.set(subject, known);
    }
  }
  return index;
}

/** Adds what blocks the whole cluster: a store that cannot be used, a missing leader, or an invalid meta record. */
function explainCluster(why: Why): void {
  for (const finding of why.findings) {
    const { reason, severity, subject } = finding;
    if ((subject === 'store' && severity === 'critical') || reason === 'no_leader') why.block(finding);
  }
  if (why.context.invalid.meta) blockBroken(why, why.context.invalid.meta);
}

/**
 * Adds the cluster itself or a network policy to an explanation, with the invalid records that belong to it. Returns
 * false if it does not exist.
 */
function explainSettings(why: Why, kind: 'cluster' | 'policy', id: string): boolean {
  const { answer, leader, tables } = why;
  const invalidRecords = [...tables.invalid.values()].filter(({ key }) =>
    sameJson(eventSubjectOf(tables.clusterId, key), { kind, id }),
  );
  for (const invalid of invalidRecords.filter((other) => other.kind !== 'cluster'))
    blockBroken(why, invalid, undefined, { subject: shortKey(why, invalid.key) });
  if (kind === 'policy') {
    const { source_service: source, target_service: target } = tables.policies.get(id)?.record ?? {};
    if (source !== undefined) answer.desired.push(`a policy for calls from ${source} to ${target}`);
    return source !== undefined || invalidRecords.length > 0;
  }
  answer.desired.push(
    `a leading controller, and a store that takes writes. For services and nodes: ${commandLine('clusterStatus')}`,
  );
  answer.actual.push(`${leader ?? 'no controller'} leads`);
  explainFloating(why);
  for (const finding of why.findings) {
    const { isQuiet, key, subject } = finding;
    if ((subject === 'cluster' || subject === 'store') && !isQuiet && key === undefined) why.block(finding);
  }
  return id === tables.clusterId && (tables.meta !== undefined || invalidRecords.length > 0);
}

/**
 * Adds a sealed or lost master key to the answer. Even a service without secrets can wait for it, such as for a
 * registry login.
 */
function explainMasterKey(why: Why, name: string): void {
  const { services } = why.tables;
  if (why.answer.blocked.length === 0 && secretsOf(services.get(name)?.record ?? {}).length === 0) return;
  for (const finding of why.findings)
    if (finding.reason === 'sealed' || finding.reason === 'master_key_lost') why.block(finding);
}

/** Returns the latest events of a subject, oldest first. Those of a service include its instances and runs. */
function historyOf(events: readonly Entry<Event>[], subject: WhySubject): Event[] {
  const id = eventId(subject.kind, subject.ids);
  const about = events.filter(
    ({ record }) =>
      (record.kind === subject.kind && record.id === id) || (subject.kind === 'service' && record.service === id),
  );
  about.sort((a, b) => eventTimeMs(a.record) - eventTimeMs(b.record) || a.modRevision - b.modRevision);
  return about.slice(-maxHistory).map(({ record }) => record);
}
