// Findings of instances: why each one is not ready, or has crashed lately. A lost node has a finding of its own.
import { desiredOf, updateSettingsOf } from '#model/apps/defaults.ts';
import { editCommand, outputPlace } from '#model/core/commands.ts';
import type { Event, ServiceInstance } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { explain, type ReasonCode } from '#model/explain/reasons.ts';
import { meshModeOf } from '#model/network/defaults.ts';
import { crashes } from '#plan/apps/rollouts/crash-loops.ts';
import { aboutRollback } from '#plan/apps/rollouts/progress.ts';
import { crashBackoff } from '#plan/core/backoff.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import { type ExplainedReason, reasonIn } from '#plan/core/explained-reason.ts';
import { explainUnwritableMounts } from '#plan/volumes/unwritable-mounts.ts';
import { capabilityRemedy } from './capabilities.ts';
import { eventTimeMs, type IndexedFacts, lastEvent } from './facts.ts';
import { type ClusterFinding, findingOf, quiet, serviceSubject } from './finding.ts';

/** What is wrong with an instance. `crash`: the event that shows it. */
interface Cause extends ExplainedReason {
  crash?: Event;
  output?: string;
}

/**
 * Returns a finding for each instance that has a problem. Unless the instance is stuck, the finding is quiet: a notice
 * that `problems` does not list.
 */
export function instanceFindings(facts: IndexedFacts): ClusterFinding[] {
  const { services, statuses } = facts.tables;
  return entriesOf(facts.tables.instances).flatMap(({ record }) => {
    const cause = causeOf(facts, record);
    if (!cause) return [];

    const { instance_id: instance, node_id: node, service } = record;
    const about = {
      edit: editCommand('service', service),
      output: outputPlace(record),
      ...aboutRollback(services.get(service)?.record.stack, statuses.get(service)?.record),
    };
    const advice = cause.crash && remedyFor(facts, record, cause.crash);
    const finding = findingOf(serviceSubject(service), cause, {
      service,
      instance,
      node,
      about,
      advice,
      output: cause.output ?? facts.outputs?.get(instance),
    });
    return isStuck(facts, record, cause) ? finding : quiet(finding);
  });
}

/** Returns a finding for each bind mount to which an app can't write. Such an app may still be ready. */
export function mountFindings({ tables }: IndexedFacts): ClusterFinding[] {
  return entriesOf(tables.instances).flatMap(({ record }) => {
    const { node_id: node, service } = record;
    return explainUnwritableMounts(record).map((cause) => findingOf(serviceSubject(service), cause, { service, node }));
  });
}

/** Returns why an instance is not healthy, or undefined if it is, or its node's finding explains it. */
function causeOf(facts: IndexedFacts, record: ServiceInstance): Cause | undefined {
  const { node_id: node, reason, reason_code: code, state } = record;
  const { entry: nodeEntry, health } = facts.nodes.get(node);
  // An instance that was registered by hand needs no node, and may still have a fault of its own.
  const hasOwnFault = (state === 'unhealthy' || state === 'starting') && reason !== undefined && code !== 'node_lost';
  if (!nodeEntry && health !== 'unknown' && !hasOwnFault) return explain('node_deleted', { node });
  if (code === 'node_lost') return undefined;

  const isEnding = state === 'draining' || desiredOf(record) !== 'running';
  if (isEnding) return reason === undefined ? undefined : reasonIn(record, 'draining');
  if (state === 'gone' || state === 'completed') return undefined;

  const crash = recentCrash(facts, record);
  if (crash || state === 'ready') return crash;
  return reason === undefined ? startCause(facts, record) : reportedCause(facts, record);
}

/** Returns the reason that the agent reports, with the time of its event. */
function reportedCause(facts: IndexedFacts, record: ServiceInstance): Cause {
  const reported = reasonIn(record, record.state);
  const crash = crashes.has(reported.reason) ? lastCrash(facts, record.instance_id) : undefined;
  if (crash) {
    const message = `${reported.message}; ${crashesText(record, crash)}`;
    return { ...reported, message, since: crash.first_at, crash, output: outputOfEvent(crash) };
  }

  const event = lastEvent(facts, 'instance', record.instance_id, reported.reason, 'unhealthy');
  const recordedAt = record.state === 'starting' ? record.registered_at : record.ended_at;
  return { ...reported, since: event?.first_at ?? recordedAt };
}

/** Returns what an instance waits for before its agent reports a reason. */
function startCause(facts: IndexedFacts, { node_id: node, registered_at: since, service }: ServiceInstance): Cause {
  const { issued, services } = facts.tables;
  const record = services.get(service)?.record;
  const needsCertificate = record !== undefined && meshModeOf(record) === 'agent';
  if (!needsCertificate || issued.get(service)?.has(node)) return { ...explain('starting'), since };

  const failure = lastEvent(facts, 'node', node, 'certificate_failed');
  const message = `${node} has no certificate for ${service} yet${failure ? `: ${failure.message}` : ''}`;
  return { reason: 'certificate_pending', message, since: failure?.first_at ?? since };
}

/**
 * Returns the last crash of an app that runs again but is not stable yet. Undefined if the crash is too old, or if the
 * instance reports a reason of its own, other than a failed health check.
 */
function recentCrash(facts: IndexedFacts, record: ServiceInstance): Cause | undefined {
  const { instance_id: id, reason, reason_code: code, restarts = 0, state } = record;
  const crash = lastCrash(facts, id);
  if (!crash || (reason !== undefined && code !== 'probe_failed')) return undefined;
  const agoMs = facts.nowMs - eventTimeMs(crash);
  if (agoMs >= crashBackoff.forgetAfterMs) return undefined;

  const times =
    restarts > crash.count
      ? `${crashesText(record, crash)}, and it is ${state} now`
      : `it ended ${timesText(crash.count)}, last ${Math.round(agoMs / 1000)} s ago, and is ${state} now`;
  const crashReason = crash.reason === 'crashed' ? 'exited' : crash.reason;
  return { reason: crashReason, message: `${crash.message}; ${times}`, since: crash.first_at, crash };
}

/** Returns the latest event of a crash or failed start. */
export function lastCrash(facts: IndexedFacts, instanceId: string): Event | undefined {
  return lastEvent(facts, 'instance', instanceId, 'crashed', 'out_of_memory', 'start_failed');
}

/**
 * Returns the ids of a revision's instances from the events, because the instances of a failed revision may be deleted.
 */
export function placedInstanceIds({ events }: IndexedFacts, name: string, revision: string): string[] {
  return events.flatMap(({ record: { details, id, reason, service } }) =>
    service === name && reason === 'placed' && details?.['revision'] === revision ? [id] : [],
  );
}

/** Returns the latest crash of any instance of a service's revision. */
export function lastCrashOf(facts: IndexedFacts, name: string, revision: string): Event | undefined {
  const found = placedInstanceIds(facts, name, revision).flatMap((id) => lastCrash(facts, id) ?? []);
  return found.sort((a, b) => eventTimeMs(a) - eventTimeMs(b)).at(-1);
}

/** Returns the last output of an app that exited, from its event. */
export function outputOfEvent({ details }: Event): string {
  return String(details?.['output'] ?? '');
}

/** Suggests the Linux capabilities that a crashed instance lacks, if its last output shows that. */
function remedyFor({ tables }: IndexedFacts, record: ServiceInstance, crash: Event): string | undefined {
  const key = keyOf(tables.clusterId, 'assignment', record.node_id, record.service, record.instance_id);
  return capabilityRemedy(tables.assignments.get(record.service)?.get(key)?.record.run, outputOfEvent(crash));
}

/**
 * Says how often an app has crashed. An agent writes a repeated event up to minutes later, but the number of restarts
 * at once.
 */
function crashesText({ restarts = 0 }: ServiceInstance, { count }: Event): string {
  return restarts >= count ? `the agent has restarted it ${timesText(restarts)}` : `it ended ${timesText(count)}`;
}

function timesText(count: number): string {
  return count === 1 ? 'once' : `${count} times`;
}

/** Steps of each start. With the detail `problem`, the step has failed. */
const startSteps: ReadonlySet<string> = new Set<ReasonCode>([
  'certificate_pending',
  'network_pending',
  'secret_pending',
]);
/** Each start waits for these, whatever their details say. */
const startWaits: ReadonlySet<string> = new Set<ReasonCode>([
  'image_downloading',
  'join_waits',
  'probe_failed',
  'sidecar_pending',
  'verify_pending',
  'waiting',
]);

/**
 * Checks whether an instance is failing, and not just starting or stopping. A normal wait during its start counts only
 * after the rollout's deadline, and never for a job's task, whose run has its own deadline.
 */
function isStuck({ nowMs, tables }: IndexedFacts, record: ServiceInstance, cause: Cause): boolean {
  const { reason, reason_code: code = '', reason_details: details, slot, state } = record;
  if ((state !== 'starting' && state !== 'unhealthy') || cause.reason === 'node_deleted') return false;
  if (cause.crash) return true;
  // Without a reported reason, only a replica that is still starting can be stuck.
  if (reason === undefined && (slot === undefined || state !== 'starting')) return false;

  const isNormalStartStep = startSteps.has(code) && details?.['problem'] === undefined;
  const isWaiting = reason === undefined || startWaits.has(code) || isNormalStartStep;
  if (state !== 'starting' || !isWaiting) return true;

  const service = tables.services.get(record.service)?.record;
  if (!service || record.job || desiredOf(record) !== 'running') return false;
  const startedMs = parseTimestamp(record.registered_at ?? '') ?? nowMs;
  return nowMs - startedMs >= 1000 * updateSettingsOf(service).deadline_s;
}
