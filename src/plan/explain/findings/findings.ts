// Finds all that is wrong with a cluster or that it waits for. `problems`, `status`, `why`, alerts and the dashboard
// select from this list, and `doctor` calls the same finders. A new kind of finding goes into the file of its subject.
// Guarantees: pure; linear in the number of records; each cause once; no reader changes a reason, severity or `since`.
import { explainReason, type ReasonCode } from '#model/explain/reasons.ts';
import { entryKindOf } from '#plan/core/entries.ts';
import { formatOf, formatRefusal } from '#plan/store/store-trust.ts';
import { channelFindings } from './alert-channels.ts';
import { dataFindings } from './backups.ts';
import { certificateFindings } from './certificates.ts';
import { controllerFindings } from './controllers.ts';
import { databaseFindings } from './databases.ts';
import { callFindings } from './denied-calls.ts';
import { dnsCertificateFindings } from './dns-certificates.ts';
import { earliest, type IndexedFacts, withoutUnknown } from './facts.ts';
import { type ClusterFinding, findingOf, recordOfSubject } from './finding.ts';
import { ingressFindings } from './ingress.ts';
import { instanceFindings, mountFindings } from './instances.ts';
import { jobFindings } from './jobs.ts';
import { moveFindings } from './moves.ts';
import { nodeFindings } from './nodes.ts';
import { recordFindings } from './records.ts';
import { serviceFindings } from './services.ts';
import { stackFindings } from './stacks.ts';
import { storeFindings } from './store.ts';

const finders: readonly ((facts: IndexedFacts) => ClusterFinding[])[] = [
  storeFindings,
  recordFindings,
  controllerFindings,
  certificateFindings,
  nodeFindings,
  serviceFindings,
  instanceFindings,
  mountFindings,
  databaseFindings,
  jobFindings,
  moveFindings,
  stackFindings,
  dataFindings,
  callFindings,
  ingressFindings,
  dnsCertificateFindings,
  channelFindings,
];

/**
 * Returns the findings of all subjects, each with its final severity and `since`. Duplicates are dropped. If the store
 * has an unsupported format, that is the only finding.
 */
export function findAll(facts: IndexedFacts): ClusterFinding[] {
  // Records of another format may look invalid here, and must not be repaired.
  const unsupportedFormat = formatRefusal(formatOf(facts.all.find((entry) => entryKindOf(entry) === 'cluster')));
  if (unsupportedFormat) return [findingOf('store', explainReason(unsupportedFormat))];

  const history = Map.groupBy(facts.history ?? [], historyKeyOf);
  const down = downServices(facts);
  const distinct = new Map<string, ClusterFinding>();
  for (const finding of finders.flatMap((find) => find(facts))) {
    const { instance, message, reason, run, subject } = finding;
    const key = [subject, instance, run, reason, message].join(' ');
    if (distinct.has(key)) continue;

    const since = finding.since ?? earliest(history.get(historyKeyOf(finding))?.map((past) => past.since) ?? []);
    distinct.set(key, { ...withEffectOnService(facts, down, finding), since });
  }
  return [...distinct.values()];
}

function historyKeyOf({ reason, subject }: Pick<ClusterFinding, 'reason' | 'subject'>): string {
  return `${recordOfSubject(subject)} ${reason}`;
}

/** Ready instances do not help with these: they have other data or another role, or requests fail or never arrive. */
const criticalDespiteReplicas: ReadonlySet<string> = new Set<ReasonCode>([
  'auth_refused',
  'copy_missing',
  'data_on_deleted_node',
  'database_missing',
  'database_new',
  'database_unchecked',
  'no_ingress',
  'no_writable_primary',
  'route_closed',
  'route_fails',
  'routes_too_large',
  'subset_empty',
  'two_primaries',
]);

/** Returns the services that should have instances, and have none that is known to be ready. */
function downServices(facts: IndexedFacts): Set<string> {
  const down = new Set<string>();
  for (const [name, { record }] of facts.tables.statuses) {
    const { completed = 0, desired, ready } = withoutUnknown(facts, name, record);
    if (desired > 0 && ready + completed === 0) down.add(name);
  }
  return down;
}

/** Gives a finding of a service its stack, and a severity by whether the service still serves. */
function withEffectOnService(
  { tables }: IndexedFacts,
  down: ReadonlySet<string>,
  finding: ClusterFinding,
): ClusterFinding {
  if (!finding.subject.startsWith('service/')) return finding;
  const name = recordOfSubject(finding.subject).slice('service/'.length);
  const stack = finding.stack ?? tables.services.get(name)?.record.stack;
  if (!tables.statuses.has(name) || finding.severity === 'notice') return { ...finding, stack };

  const isCritical = criticalDespiteReplicas.has(finding.reason) || down.has(name);
  return { ...finding, stack, severity: isCritical ? 'critical' : 'warning' };
}
