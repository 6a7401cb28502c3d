// Lists what is wrong now: for `problems`, `status`, the dashboard and alerts. A new kind of problem is one more entry
// of `checks`.
// Guarantees: pure; linear in the number of records; each problem once, the most severe first. A normal rollout is no
// problem.
import { type Advice, adviceFields, adviceIn } from '#model/core/advice.ts';
import { explain, explainReason, type ReasonCode } from '#model/explain/reasons.ts';
import { editCommand } from '#model/core/commands.ts';
import { describeProblem } from '#model/core/problem.ts';
import { formatOf, formatRefusal } from '#plan/store/store-trust.ts';
import { byId, keyIdsOf, entryKindOf, validRecordsOf } from '#plan/core/entries.ts';
import type { InvalidRecord } from '#model/store/entry.ts';
import type { ExplainedReason } from '#plan/core/explained-reason.ts';
import { frozenReason } from '#plan/core/frozen.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { hasNoBackup } from '#plan/backups/findings.ts';
import { adviceAfterLoss } from '#plan/explain/why/after-loss.ts';
import type { DataFacts } from '#plan/volumes/adoption.ts';
import {
  certificateProblems,
  channelProblems,
  controllerProblems,
  dashboardProblems,
  floatingProblems,
  hostProblems,
  storeProblems,
  uncopiedProblems,
} from './cluster.ts';
import { bySeverity, type ClusterProblem, type ProblemFacts, clusterProblemOf, recordOfSubject } from './problem.ts';
import {
  callProblems,
  databaseProblems,
  dataProblems,
  followingProblems,
  instanceProblems,
  jobProblems,
  localNameProblems,
  memberProblems,
  moveProblems,
  nodeProblems,
  rebootProblems,
  statusProblems,
  unsavedProblems,
  takeoverProblems,
  deploymentProblems,
} from './workloads.ts';

const checks: readonly ((facts: ProblemFacts) => ClusterProblem[])[] = [
  storeProblems,
  recordProblems,
  controllerProblems,
  certificateProblems,
  nodeProblems,
  rebootProblems,
  statusProblems,
  instanceProblems,
  memberProblems,
  jobProblems,
  moveProblems,
  databaseProblems,
  takeoverProblems,
  deploymentProblems,
  followingProblems,
  dataProblems,
  unsavedProblems,
  uncopiedProblems,
  callProblems,
  hostProblems,
  localNameProblems,
  channelProblems,
  dashboardProblems,
  floatingProblems,
];

/** Ready instances do not help with these: they have other data or another role, or they fail the requests. */
const criticalDespiteReplicas: ReadonlySet<string> = new Set<ReasonCode>([
  'copy_missing',
  'data_on_deleted_node',
  'database_missing',
  'database_new',
  'database_unchecked',
  'no_writable_primary',
  'route_fails',
  'subset_empty',
  'two_primaries',
]);

export function findProblems(facts: ProblemFacts): ClusterProblem[] {
  const { all, stacks } = facts;
  // Records of another format may look invalid here, and must not be repaired.
  const misfit = formatRefusal(formatOf(all.find((entry) => entryKindOf(entry) === 'cluster')));
  if (misfit) return [clusterProblemOf('store', explainReason(misfit))];
  const services = byId(all, 'service');
  const statuses = byId(all, 'service-status');
  const [meta] = validRecordsOf(all, 'cluster');
  const stackRecords = byId(all, 'stack');
  let dataFacts: DataFacts | undefined;
  const data = (): DataFacts => (dataFacts ??= dataFactsIn(facts));
  const found = new Map<string, ClusterProblem>();
  for (const problem of checks.flatMap((check) => check(facts))) {
    const { message, reason, subject } = problem;
    const name = subject.startsWith('service/') ? recordOfSubject(subject).slice('service/'.length) : '';
    const stack = problem.stack ?? services.get(name)?.stack;
    const key = `${subject} ${reason} ${message}`;
    if (found.has(key) || (stacks && (stack === undefined || !stacks.includes(stack)))) continue;
    const status = statuses.get(name);
    const isDown = status !== undefined && status.desired > 0 && status.ready + (status.completed ?? 0) === 0;
    const isCritical = isDown || criticalDespiteReplicas.has(reason);
    const severity = !status || problem.severity === 'notice' ? problem.severity : isCritical ? 'critical' : 'warning';
    const service = services.get(name);
    const usual = service && reason === 'copy_missing' ? adviceOnMissingData(facts, name, problem) : adviceIn(problem);
    const advice = service
      ? adviceAfterLoss({ meta, service, stack: stackRecords.get(stack ?? ''), data }, reason, usual)
      : usual;
    found.set(key, { ...problem, ...(stack !== undefined && { stack }), severity, ...adviceFields(advice) });
  }
  return [...found.values()].sort(bySeverity);
}

function adviceOnMissingData({ all }: ProblemFacts, service: string, { details, reason }: ClusterProblem): Advice {
  const [meta] = validRecordsOf(all, 'cluster');
  const backups = validRecordsOf(all, 'backup');
  return adviceOn(reason, { service, hasNoBackup: hasNoBackup(meta, backups, service) }, details);
}

function dataFactsIn({ all }: ProblemFacts): DataFacts {
  const liveness = byId(all, 'liveness');
  const liveNodes = validRecordsOf(all, 'node').filter(({ node_id: id }) => liveness.has(id));
  return { liveNodes, volumes: validRecordsOf(all, 'volume'), instances: validRecordsOf(all, 'instance') };
}

function invalidReasons(invalid: InvalidRecord): ExplainedReason[] {
  const frozen = frozenReason(invalid);
  if (frozen) return [explainReason(frozen)];
  return invalid.problems.map((problem) => ({ reason: 'invalid_record', message: describeProblem(problem) }));
}

/** Finds invalid records, and unknown fields and keys. */
function recordProblems({ all, strays }: ProblemFacts): ClusterProblem[] {
  const ofRecords = all.flatMap((found) => {
    if (found.ok && found.entry.unknown.length === 0) return [];
    const ids = keyIdsOf(found);
    const kind = found.ok && found.kind === 'service-status' ? 'service' : entryKindOf(found);
    const reasons = found.ok
      ? found.entry.unknown.map(({ path, nearest }) => ({
          reason: 'unknown_field',
          message: `${path}${nearest ? `; did you mean ${nearest}?` : ''}`,
        }))
      : invalidReasons(found.invalid);
    const stack = found.ok ? undefined : found.invalid.stack;
    return reasons.map((reason) => ({
      ...clusterProblemOf([kind, ...ids].join('/'), reason, { edit: editCommand(kind, ...ids) }),
      ...(stack !== undefined && { stack }),
    }));
  });
  return [...strays.map((key) => clusterProblemOf(key, explain('unknown_key'))), ...ofRecords];
}
