// Decides what the controller does next for the deployments of a stack (ADR 55). Pure.
// Guarantees: decides from the records alone, so another leader continues. A deployment that has begun to write ends
// its writes before a later one begins. An outcome never changes.
import { desiredOf, replicasOf, updateSettingsOf } from '#model/apps/defaults.ts';
import { revisionOf } from '#model/apps/revision.ts';
import type {
  DeploymentBaseline,
  DeploymentStatus,
  Grant,
  JobRun,
  MTLSPolicy,
  Node,
  Secret,
  Service,
  ServiceInstance,
  Stack,
} from '#model/core/generated.ts';
import { ownField, sameJson } from '#model/core/json.ts';
import { describeProblem } from '#model/core/problem.ts';
import { isOfDeployment } from '#model/secrets/secrets.ts';
import {
  hasOutcome,
  type KeptDeployment,
  maxStepMs,
  statusAfter,
  type StatusChange,
} from '#model/stacks/deployments.ts';
import { encodeRecord, validateRecord } from '#model/validation/validate.ts';
import { isOver } from '#plan/jobs/progress.ts';
import { awaitedOf } from './deploy.ts';
import { pullsBefore } from './deployment-pulls.ts';
import { servicesIn, termsDigest } from './deployment-records.ts';
import { requestedState, requestsSameRevision, sameService } from './drift.ts';
import { stateAfter } from './preparation.ts';

const maxVerifyMs = 7 * 86_400_000;

/** The work on one deployment. Most are named after the state in which the controller does them. */
export interface DeploymentStep {
  deployment: KeptDeployment;
  type:
    | 'begin'
    | 'supersede'
    | 'cancel'
    | 'rehearsing'
    | 'rolling_out'
    | 'verifying'
    | 'paused'
    | 'rolling_back'
    | 'verifying_rollback';
}

/**
 * Returns the next step; undefined if there is none, or while nodes pull images or back up. `record`: undefined if the stack is
 * deleted. `history`: newest first.
 */
export function nextStep(record: Stack | undefined, history: readonly KeptDeployment[]): DeploymentStep | undefined {
  const deployment = history.findLast(({ status }) => !hasOutcome(status));
  if (!deployment) return undefined;
  if (isCancelled(record, deployment)) return { deployment, type: 'cancel' };

  const state = deployment.status?.state;
  if (state === 'rolling_out' || state === 'rolling_back') return { deployment, type: state };
  if (state === 'verifying_rollback') return { deployment, type: deployment === history[0] ? state : 'supersede' };
  if (deployment.number !== record?.deployment) return { deployment, type: 'supersede' };
  if (state === 'rehearsing' || state === 'verifying' || state === 'paused') return { deployment, type: state };
  return state === undefined ? { deployment, type: 'begin' } : undefined;
}

/** Checks whether a user has deleted the stack since this deployment was stored. */
export function isCancelled(record: Stack | undefined, { number }: KeptDeployment): boolean {
  return !record || number <= (record.cancelled ?? 0);
}

/** What the first status leaves free for the messages of the later ones. */
const messagesBytes = 32 * 1024;

/**
 * Returns the status after a step, or a failure if that is no valid record. An invalid status counts as absent, so the
 * controller would begin the deployment again, and write the status without end.
 */
export function storableStatus(deployment: KeptDeployment, change: StatusChange, nowMs: number): DeploymentStatus {
  const status = statusAfter(deployment, change, nowMs);
  const bytes = Buffer.byteLength(encodeRecord(status)) + (deployment.status ? 0 : messagesBytes);
  const checked = validateRecord('deployment-status', status, { unknownFields: 'keep', bytes });
  if (checked.ok) return status;

  const failure = { message: `could not save its status: ${checked.problems.map(describeProblem).join('; ')}` };
  if (deployment.status) return statusAfter(deployment, { state: 'failed', failure }, nowMs);
  const advice = 'change or delete fewer services in one deployment';
  return statusAfter(deployment, { state: 'rolling_back', failure, advice }, nowMs);
}

/** The records of a deployment, or those that the store has, by name. */
export interface StackRecords {
  services: ReadonlyMap<string, Service>;
  policies: ReadonlyMap<string, MTLSPolicy>;
}

/** What the cluster has when a deployment begins. */
export interface BeginFacts extends StackRecords {
  grants: readonly Grant[];
  instances: readonly ServiceInstance[];
  nodes: readonly Node[];
  /** Newest first. */
  history: readonly KeptDeployment[];
}

/**
 * Returns the name of a user's secret whose previous version these services would get. `changed`: the secrets of the
 * stack that have changed since the deployment was stored.
 */
export function outdatedSecret(services: Iterable<Service>, changed: readonly Secret[]): string | undefined {
  const uses = [...services].flatMap(({ run }) => run?.secrets ?? []);
  const isOutdated = ({ name, versions: [current] }: Secret): boolean =>
    uses.some((use) => use.name === name && use.version !== current?.version);
  return changed.find((secret) => !isOfDeployment(secret.name) && isOutdated(secret))?.name;
}

/**
 * Returns the name of a service in which this deployment would replace a user's later change. `changed`: the services
 * that were written since it was stored. `history`: with only the statuses that were written since.
 */
export function outdatedService(
  desired: StackRecords,
  changed: readonly Service[],
  history: readonly KeptDeployment[],
): string | undefined {
  const mayHaveWritten = ({ services, status }: KeptDeployment, stored: Service): boolean => {
    if (status?.restored) return ownField(status.restored, stored.name) === requestedState(stored);
    if (!status?.applied) return false;
    return status.partial === true || requestsSameRevision(stored, servicesIn(services).get(stored.name));
  };
  return changed.find((stored) => {
    const service = desired.services.get(stored.name);
    return service && !sameService(stored, service) && !history.some((earlier) => mayHaveWritten(earlier, stored));
  })?.name;
}

/**
 * Returns the first status of a deployment: what it changes, what it waits for, and which images it needs first. Its
 * `baseline` has the state that an automatic rollback restores.
 */
export function beginDeployment(deployment: KeptDeployment, desired: StackRecords, facts: BeginFacts): StatusChange {
  const changed = [...desired.services.values()].filter((service) => {
    const stored = facts.services.get(service.name);
    return !deployment.is_written && (!stored || !sameService(stored, service));
  });
  const running = facts.instances.filter((instance) => desiredOf(instance) === 'running' && !instance.job);
  const changedNames = changed.map(({ name }) => name);
  const earlier = facts.history.filter(({ number, status }) => number < deployment.number && status?.applied);
  const inherited = inheritedFrom(earlier, desired, facts);

  const planned = [...(deployment.changed ?? []), ...(deployment.jobs ?? [])];
  const isInDeployment = (name: string): boolean => desired.services.has(name);
  const services = [...new Set([...changedNames, ...planned, ...inherited.unverified])].filter(isInDeployment);

  const withImageVolumes = running
    .flatMap(({ has_image_volumes: has, service }) => (has ? service : []))
    .filter(isInDeployment);
  const usesData = [...new Set([...(deployment.uses_data ?? []), ...withImageVolumes, ...inherited.usesData])];

  const isNewStack = ![...facts.services.values()].some(({ stack }) => stack === deployment.stack);
  const hasWorked =
    earlier.some(({ status }) => status?.state === 'succeeded') ||
    running.some(({ service, state }) => state === 'ready' && changedNames.includes(service));
  const baseline = {
    ...baselineOf(deployment, changed, desired, facts),
    instances: instanceIdsOf(running.filter(({ service }) => usesData.includes(service))),
    ...(hasWorked && !isNewStack && { has_worked: true }),
  };

  const neededPulls = isNewStack ? [] : pullsBefore(changed, { ...facts, instances: running });
  const pulls = deployment.awaits_images ? neededPulls.map((pull) => ({ ...pull, is_awaited: true })) : neededPulls;
  const common = { services, uses_data: usesData, baseline };
  return pulls.length > 0
    ? { state: 'preparing', pulls, ...common }
    : { ...stateAfter(deployment, 'pulls'), ...common };
}

/**
 * Returns what a deployment takes over from the last one that has written records. `unverified`: the services that were
 * not seen to work. `usesData` also has those that the files have dropped since, so that their rollouts do not return
 * to an older image.
 */
function inheritedFrom(earlier: readonly KeptDeployment[], desired: StackRecords, stored: StackRecords) {
  const last = earlier.find(({ is_written: isWritten }) => !isWritten)?.status;
  const unverified = last?.state === 'succeeded' ? [] : (last?.services ?? []);
  const usesData = (last?.uses_data ?? []).filter(
    (name) => stored.services.has(name) && (!desired.services.has(name) || unverified.includes(name)),
  );
  return { unverified, usesData };
}

/** Returns for how many ms a deployment waits for these services: longer, if their own deadlines allow that. */
export function verifyLimitMs(services: readonly Service[]): number {
  const limits = services.map((service) => {
    if (service.kind === 'job') return service.job?.deadline_s ?? 0;
    const { deadline_s: deadlineS, min_ready_s: minReadyS } = updateSettingsOf(service);
    return replicasOf(service) * (deadlineS + minReadyS);
  });
  return Math.min(maxVerifyMs, Math.max(maxStepMs, ...limits.map((seconds) => 1000 * seconds)));
}

/**
 * Returns the jobs that a deployment starts. Its plan lacks a job for which other services wait if an earlier deployment
 * has changed that job since. `changed`: the services whose records it writes.
 */
export function jobsToRun(
  { jobs = [] }: KeptDeployment,
  desired: StackRecords,
  changed: readonly Service[],
): Service[] {
  const services = [...desired.services.values()];
  const awaited = new Set(services.flatMap(({ after = [] }) => after));
  const isDue = (job: Service): boolean =>
    awaitedOf(job) === 'run' && awaited.has(job.name) && changed.some(({ name }) => name === job.name);
  return services.filter((job) => jobs.includes(job.name) || isDue(job));
}

/**
 * Returns the runs of a job's other revisions that still wait for a node or an image. They would start after the run of
 * this revision, with an older program. One that executes may end.
 */
export function outdatedRuns(job: Service, runs: readonly JobRun[], instances: readonly ServiceInstance[]): JobRun[] {
  const executing = new Set(
    instances.flatMap((instance) => (instance.state === 'ready' && instance.job?.run_id) || []),
  );
  const isOutdated = ({ revision }: JobRun): boolean => revision !== undefined && revision !== revisionOf(job);
  return runs.filter((run) => isOutdated(run) && !isOver(run) && !executing.has(run.run_id));
}

/** Returns the stored state of the services, policies and grants that a deployment changes, before it begins. */
function baselineOf(
  { dropped = [], dropped_policies: droppedPolicies = [], replaced = [], stack }: KeptDeployment,
  changed: readonly Service[],
  desired: StackRecords,
  stored: BeginFacts,
): Omit<DeploymentBaseline, 'instances'> {
  // The plan has these names from earlier deployments, in which a deployer may have listed another stack's records.
  const deleted = [...replaced, ...dropped].filter((name) => stored.services.get(name)?.stack === stack);
  const services = [...changed.map(({ name }) => name), ...deleted];
  const changedPolicies = [...desired.policies].filter(([id, policy]) => !sameJson(stored.policies.get(id), policy));
  const deletedPolicies = droppedPolicies.filter((id) => stored.policies.get(id)?.stack === stack);
  const policies = [...changedPolicies.map(([id]) => id), ...deletedPolicies];
  const textOf = (record: MTLSPolicy | Service | undefined): string => (record ? encodeRecord(record) : '');

  const grants = stored.grants.filter(({ service }) => services.includes(service));
  return {
    services: Object.fromEntries(services.map((name) => [name, textOf(stored.services.get(name))])),
    policies: Object.fromEntries(policies.map((id) => [id, textOf(stored.policies.get(id))])),
    grants: Object.fromEntries(grants.map((grant) => [grant.service, termsDigest(grant)])),
  };
}

function instanceIdsOf(instances: readonly ServiceInstance[]): Record<string, string[]> {
  const byService = Map.groupBy(instances, ({ service }) => service);
  return Object.fromEntries([...byService].map(([service, own]) => [service, own.map(({ instance_id: id }) => id)]));
}
