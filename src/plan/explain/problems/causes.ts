// Finds the cause of a finding that is only a symptom: a service waits, because its database crashes.
// Guarantees: pure. A cause is a fault of what the symptom depends on, never just any fault nearby. It is of the same
// stack, or of a node.
import { dependenciesOf } from '#model/apps/defaults.ts';
import type { ReasonCode } from '#model/explain/reasons.ts';
import { type IndexedFacts, recordsOf } from '#plan/explain/findings/facts.ts';
import { type ClusterFinding, findingOf, recordOfSubject, serviceSubject } from '#plan/explain/findings/finding.ts';
import { lastCrashOf } from '#plan/explain/findings/instances.ts';
import { absences, caddyFaults } from '#plan/explain/findings/nodes.ts';
import { faultsOf } from '#plan/nodes/unfit.ts';

/** The findings that may be the cause, and the records. */
interface Evidence {
  facts: IndexedFacts;
  findingsOf: (subject: string) => readonly ClusterFinding[];
}

/** Returns the possible causes of a symptom, the most likely first. */
type Search = (symptom: ClusterFinding, evidence: Evidence) => readonly ClusterFinding[];

/** Returns the texts in a detail. A node can report a code with any details. */
const namesIn = ({ details }: ClusterFinding, name: string): string[] => [details?.[name] ?? []].flat().map(String);

/** Returns what keeps the instances of a service from being ready: their own faults, their slots, and their nodes. */
function faultsOfService(service: string, { facts, findingsOf }: Evidence): ClusterFinding[] {
  const instances = recordsOf(facts.tables.instances.get(service));
  const blocking = new Set(facts.tables.statuses.get(service)?.record.blocked.map(({ reason }) => reason));
  const own = findingsOf(serviceSubject(service)).filter(
    ({ instance, reason, run }) => instance !== undefined || run !== undefined || blocking.has(reason),
  );
  const ofNodes = instances.flatMap(({ node_id: node }) => findingsOf(`node/${node}`));
  return [...own, ...ofNodes.filter(({ reason }) => absences.has(reason))];
}

const inServices =
  (detail: string): Search =>
  (symptom, evidence) =>
    namesIn(symptom, detail).flatMap((service) => faultsOfService(service, evidence));

const inOwnInstances: Search = ({ service = '' }, evidence) => faultsOfService(service, evidence);

const inDependencies: Search = ({ service = '' }, evidence) => {
  const record = evidence.facts.tables.services.get(service)?.record;
  return dependenciesOf(record ?? {}).flatMap((dependency) => faultsOfService(dependency, evidence));
};

/** Returns the last crash of a revision. After a rollback, only that event is left of its instances. */
function crashOf(revision: string | undefined, { service = '', stack, subject }: ClusterFinding, facts: IndexedFacts) {
  const crash = revision === undefined ? undefined : lastCrashOf(facts, service, revision);
  return crash ? [findingOf(subject, crash, { service, stack, instance: crash.id })] : [];
}

const inNewRevision: Search = (symptom, evidence) => {
  const { rollout } = evidence.facts.tables.statuses.get(symptom.service ?? '')?.record ?? {};
  const present = rollout?.state === 'failed' ? inOwnInstances(symptom, evidence) : [];
  return [...present, ...crashOf(rollout?.revision, symptom, evidence.facts)];
};

const inAbandonedUpdate: Search = (symptom, { facts }) => {
  const revisions = recordsOf(facts.tables.revisions.get(symptom.service ?? ''));
  const abandoned = revisions.find(({ image_digest: image }) => image === symptom.details?.['image']);
  return crashOf(abandoned?.revision, symptom, facts);
};

/** Checks whether a finding of a node is only about another service, or about a port of the routes. */
function isAboutOthers({ condition, details }: ClusterFinding, service: string | undefined): boolean {
  return condition?.reason === 'port_taken' || (details?.['service'] ?? service) !== service;
}

const inNode =
  (...reasons: readonly string[]): Search =>
  ({ node, service }, { findingsOf }) =>
    findingsOf(`node/${node}`)
      .filter(({ reason }) => absences.has(reason) || reasons.includes(reason))
      .filter((finding) => !isAboutOthers(finding, service));

/** Checks whether a finding of a node keeps new instances off it. */
function keepsInstancesOff({ condition, reason }: ClusterFinding): boolean {
  return absences.has(reason) || (condition !== undefined && faultsOf({ conditions: [condition] }).length > 0);
}

/** Where to search, by the reason of the symptom. */
const searches: Partial<Record<string, Search>> = {
  waiting_for_dependency: inServices('services'),
  join_waits: inServices('service'),
  route_fails: inDependencies,
  member_waits: inOwnInstances,
  no_spare_member: inOwnInstances,
  no_writable_primary: inOwnInstances,
  subset_empty: inOwnInstances,
  rollout_failed: inNewRevision,
  rollout_rolled_back: inNewRevision,
  update_returned: inAbandonedUpdate,
  no_node: (symptom, { findingsOf }) =>
    namesIn(symptom, 'faulty')
      .flatMap((node) => findingsOf(`node/${node}`))
      .filter(keepsInstancesOff),
  certificate_pending: inNode('certificate_failed', 'certificate_revoked', 'identity_lost'),
  sidecar_pending: inNode('sidecar_down', 'sidecar_problem'),
  network_pending: inNode('no_network', 'engine_unreachable', 'engine_failed'),
  reboot_routes: inNode(...caddyFaults),
  https_pending: inNode(...caddyFaults),
  floating_waiting: inNode(...caddyFaults),
} satisfies Partial<Record<ReasonCode, Search>>;

/** Checks whether a reason only follows from another fault, which is searched for. */
export const isSymptom = (reason: string): boolean => Object.hasOwn(searches, reason);

/** Services may wait for each other in a circle. */
const maxSteps = 8;

/**
 * Returns a function that follows a symptom to its first cause among `findings`. That returns undefined if the finding
 * is no symptom, or if its cause is unknown.
 */
export function createCauseFinder(facts: IndexedFacts, findings: readonly ClusterFinding[]) {
  const bySubject = Map.groupBy(findings, ({ subject }) => recordOfSubject(subject));
  const evidence: Evidence = { facts, findingsOf: (subject) => bySubject.get(subject) ?? [] };

  return (symptom: ClusterFinding): ClusterFinding | undefined => {
    const chain = [symptom];
    const isNew = ({ reason, subject }: ClusterFinding): boolean =>
      !chain.some((known) => known.reason === reason && recordOfSubject(known.subject) === recordOfSubject(subject));
    // The users of a stack read its past problems, and must not learn the output of another's apps.
    const isOwn = ({ service, stack }: ClusterFinding): boolean => service === undefined || stack === symptom.stack;

    for (let last = symptom; chain.length <= maxSteps;) {
      const search = isSymptom(last.reason) ? searches[last.reason] : undefined;
      const cause = search?.(last, evidence).find((candidate) => isNew(candidate) && isOwn(candidate));
      if (!cause) break;
      chain.push(cause);
      last = cause;
    }
    return chain.slice(1).at(-1);
  };
}
