// Findings of services, from their statuses: conditions, blocked slots, failed rollouts, and slots that have moved.
import { editCommand } from '#model/core/commands.ts';
import type { ServiceStatus } from '#model/core/generated.ts';
import { parseKey } from '#model/core/keys.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { explain, type ReasonCode } from '#model/explain/reasons.ts';
import { enableDriver } from '#model/nodes/reasons.ts';
import { aboutRollback } from '#plan/apps/rollouts/progress.ts';
import { failedUpdateOf } from '#plan/apps/rollouts/requested-revision.ts';
import { leftNodesOf } from '#plan/core/cluster/status.ts';
import { missingModuleDriver } from '#plan/placement/filters.ts';
import { earliest, type IndexedFacts, lastEvent, recordsOf } from './facts.ts';
import { type ClusterFinding, findingOf, quiet, serviceSubject } from './finding.ts';
import { repeatsRecord } from './records.ts';

export function serviceFindings(facts: IndexedFacts): ClusterFinding[] {
  const perService = [...facts.tables.statuses].flatMap(([service, { record: status }]) => [
    ...conditionFindings(facts, service, status),
    ...movedSlotFindings(facts, service, status),
    ...blockedFindings(service, status),
    ...rolloutFindings(facts, service, status),
  ]);
  return [...unseenChangeFindings(facts), ...perService, ...moduleFindings(facts)];
}

/** Returns a notice for each service whose latest change the controller has not seen yet. */
function unseenChangeFindings({ access, leader, tables }: IndexedFacts): ClusterFinding[] {
  // Each of these is the cause, and has a finding of its own.
  if (leader === undefined || access?.isFull) return [];
  return [...tables.services].flatMap(([service, { modRevision: written }]) => {
    const seen = tables.statuses.get(service)?.record.observed_mod_revision ?? 0;
    if (seen >= written) return [];
    return quiet(findingOf(serviceSubject(service), explain('not_seen', { written, seen }), { service }));
  });
}

function conditionFindings(facts: IndexedFacts, service: string, { conditions }: ServiceStatus): ClusterFinding[] {
  return conditions.flatMap((condition) => {
    const { key, type } = condition;
    // A reader who sees only some stacks gets no finding of the whole cluster.
    if (repeatsRecord(facts, condition) || (type === 'mass_loss' && !facts.stacks)) return [];

    const named = key === undefined ? undefined : parseKey(facts.clusterId, key);
    const edit = named ? editCommand(named.kind, ...Object.values(named.ids)) : editCommand('service', service);
    const output = type === 'route_fails' ? facts.outputs?.get(String(condition.details?.['instance'])) : undefined;
    return findingOf(serviceSubject(service), { ...condition, reason: type }, { service, about: { edit }, output });
  });
}

const movedSlotShownMs = 86_400_000;

/** Finds the slots of a service that have moved to another node within the last day. */
function movedSlotFindings({ nowMs }: IndexedFacts, service: string, status: ServiceStatus): ClusterFinding[] {
  const about = { edit: editCommand('service', service) };
  return leftNodesOf(status)
    .filter(({ since }) => nowMs - (parseTimestamp(since) ?? 0) < movedSlotShownMs)
    .map((moved) => findingOf(serviceSubject(service, moved.slot), moved, { service, slot: moved.slot, about }));
}

/** What a normal rollout waits for. */
const rolloutWaits: ReadonlySet<string> = new Set<ReasonCode>([
  'image_pulling',
  'verify_previous',
  'waiting_for_dependency',
  'waiting_for_drain',
  'ungranted_writer',
]);

/** Returns a finding for each reason that blocks a service. A normal wait is quiet: `problems` does not list it. */
function blockedFindings(service: string, { blocked, conditions, rollout }: ServiceStatus): ClusterFinding[] {
  const reasons = [...conditions.map(({ type }) => type), ...blocked.map(({ reason }) => reason)];
  const isBuilding = reasons.includes('image_building');
  const isNormal = (reason: string): boolean =>
    reason === 'image_pending' ||
    (isBuilding && reason === 'member_waits') ||
    (rollout?.state === 'progressing' && rolloutWaits.has(reason));

  const about = { edit: editCommand('service', service) };
  return blocked.map((entry) => {
    const finding = findingOf(serviceSubject(service, entry.slot), entry, { service, slot: entry.slot, about });
    return isNormal(entry.reason) ? quiet(finding) : finding;
  });
}

/** Returns a finding if a service's rollout has failed or was rolled back. */
function rolloutFindings(facts: IndexedFacts, service: string, status: ServiceStatus): ClusterFinding[] {
  const { rollout } = status;
  if (rollout?.state !== 'failed' && rollout?.state !== 'rolled_back') return [];
  // The condition of a failed update says the same.
  if (failedUpdateOf(status)) return [];

  const reason = `rollout_${rollout.state}`;
  const failure = { reason, message: rollout.message ?? rollout.revision, since: failedAt(facts, service, rollout) };
  const stack = facts.tables.services.get(service)?.record.stack;
  const about = { edit: editCommand('service', service), ...aboutRollback(stack, status) };
  return [findingOf(serviceSubject(service), failure, { service, about })];
}

/** Returns when a rollout failed: at its deadline, or earlier if its app kept crashing. Its own `since` is its start. */
function failedAt(
  facts: IndexedFacts,
  service: string,
  { deadline, since, state }: NonNullable<ServiceStatus['rollout']>,
): string | undefined {
  const startMs = parseTimestamp(since) ?? 0;
  const times = [lastEvent(facts, 'service', service, `rollout_${state}`)?.last_at, deadline];
  return earliest(
    times.filter((time) => {
      const timeMs = parseTimestamp(time ?? '');
      return timeMs !== undefined && timeMs >= startMs && timeMs <= facts.nowMs;
    }),
  );
}

/** Returns a notice for each WASI service that no node can run, unless its status already says so. */
function moduleFindings({ tables }: IndexedFacts): ClusterFinding[] {
  const nodes = recordsOf(tables.nodes);
  return recordsOf(tables.services).flatMap((record) => {
    const { name: service } = record;
    const message = missingModuleDriver(record, nodes);
    const isReported = tables.statuses.get(service)?.record.blocked.some(({ reason }) => reason === 'no_node');
    if (message === undefined || isReported) return [];
    return quiet(findingOf(serviceSubject(service), { reason: 'no_node', message }, { service, advice: enableDriver }));
  });
}
