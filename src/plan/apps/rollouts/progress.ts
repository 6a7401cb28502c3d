// Decides whether a service has reached its desired state, for --wait. Pure.
import { type Advice, adviceFields, adviceIn, advise, commandFor, type WithActions } from '#model/core/advice.ts';
import { desiredOf } from '#model/apps/defaults.ts';
import type { ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import { adviceOn } from '#model/explain/advice.ts';
import type { About } from '#model/core/reason-row.ts';
import { editCommand, outputPlace, releaseCommand, rollbackAdvice } from '#model/core/commands.ts';
import { replacementOf, type ServiceRequest } from './replaced-change.ts';
import { failedUpdateOf } from './requested-revision.ts';
import { type ExplainedReason, reasonIn } from '#plan/core/explained-reason.ts';
import { explainUnwritableMounts } from '#plan/volumes/unwritable-mounts.ts';

/** A service to wait for. */
export interface Target {
  service: string;
  /** mod_revision of the write to wait for. */
  modRevision: number;
  /** What that write requests. Without it, any later change counts as that write. */
  request?: ServiceRequest | undefined;
}

/** Returns the target for the result of a write. */
export function targetOf({
  id,
  mod_revision: modRevision = 0,
  request,
}: {
  id: string;
  mod_revision?: number;
  request?: ServiceRequest;
}): Target {
  return { service: id, modRevision, request };
}

/** The records of a service now. */
export interface Observed {
  /** mod_revision of the Service now; undefined if it is deleted. */
  service: number | undefined;
  /** A job is done once the controller has seen it; a stopped one, once its tasks have ended. */
  isJob?: boolean;
  /** Its record is valid, and has no `run`. */
  isUnmanaged?: boolean;
  /** Desired instances; undefined if PhotonCloud does not start them, or if the nodes decide their number. */
  replicas?: number;
  /** The versions of secrets that its instances get without a rollout. */
  versions?: readonly string[];
  status: ServiceStatus | undefined;
  instances: readonly ServiceInstance[];
  /** Invalid instance records: each counts as an instance. */
  unreadable: number;
  /** Observes a service that this one waits for. */
  other?: (service: string) => Observed;
}

/** The state of one thing to wait for. */
export interface Progress extends WithActions {
  state: 'waiting' | 'done' | 'failed';
  /** One line without the service's name. */
  text: string;
  /** What the operator can do. */
  advice?: string;
  /** For a progress bar: from 0 to 1. */
  share?: number;
}

/** Returns the progress of a service. Ignores its status until the controller has seen the write. */
export function progressOf(target: Target, observed: Observed): Progress {
  const { status } = observed;
  if (observed.service === undefined) return { state: 'failed', text: 'its record was deleted' };
  if (!status || status.observed_mod_revision < target.modRevision)
    return { state: 'waiting', text: 'waiting for a controller' };

  const replacement = target.request && replacementOf(target.request, status, observed);
  if (replacement !== undefined) return replaced(target.service, replacement);
  if (observed.isJob && observed.replicas !== 0) return { state: 'done', text: 'seen by a controller' };

  const summary = summarize(target.service, observed, status);
  const { advice, counts, why } = summary;
  const failure = findFailure(target.service, observed, summary);
  if (failure) return failure;

  const canary = status.rollout?.canary;
  if (canary && observed.replicas !== 0) return canaryProgressOf(target.service, observed, summary, canary);

  // A global service without a node has all the instances that it needs, but its revision has not run.
  if (target.request?.revision !== undefined && observed.replicas === undefined && summary.desired === 0) {
    const toCheck = advise`compare its placement with the roles and labels of the nodes: ${commandFor('listNodes')}`;
    return { state: 'waiting', text: `${counts}: ${why || 'no node can run it'}`, ...adviceFields(advice ?? toCheck) };
  }

  return rolloutProgressOf(observed, summary);
}

/** The numbers and the obstacles of a service, from which its progress follows. */
interface Summary {
  status: ServiceStatus;
  /** The number of instances that the service should have. */
  desired: number;
  /** The number of instances that are ready or have completed. */
  available: number;
  outdated: number;
  /** These numbers as text, such as `2/3 ready, 1 updated`. */
  counts: string;
  /** All obstacles as text; empty if there is none. */
  why: string;
  /** The obstacle that the operator should fix first. */
  obstacle: Obstacle | undefined;
  advice: Advice | undefined;
}

/** Counts the instances of a service, and gathers its obstacles. */
function summarize(service: string, observed: Observed, status: ServiceStatus): Summary {
  const { instances, replicas } = observed;
  const { completed = 0, ready, updated } = status;
  // The service's own number comes first: the status asks for no instances until the runs of a previous job end.
  const desired = replicas ?? status.desired;
  const outdated = instances.filter((instance) => isOutdatedOrEnding(instance, status)).length;

  const running = [`${ready}/${desired} ready`];
  if (completed > 0) running.push(`${completed} completed`);
  running.push(`${updated} updated`);
  if (outdated > 0) running.push(`${outdated} outdated left`);
  const stopping = instances.length === 0 ? 'stopped' : `${instances.length} still stopping`;
  const counts = replicas === 0 ? stopping : running.join(', ');

  const own = obstaclesOf(service, status, instances);
  const root = rootObstacle(observed, new Set([service]));
  const obstacles = root ? [...own, root] : own;
  const why = obstacles.map(({ message, reason, what }) => `${what}${reason}: ${message}`).join('; ');
  const obstacle = root ?? own[0];
  const advice = obstacle && adviceOn(obstacle.reason, obstacle.about, obstacle.details);

  return { status, desired, available: ready + completed, outdated, counts, why, obstacle, advice };
}

/** The reasons of an instance that do not go away by waiting. */
const lastingReasons = ['not_restarted', 'post_start_failed', 'database_new', 'database_unchecked'];

/** Returns the progress of a service whose rollout, or one of whose instances, has failed for good. */
function findFailure(service: string, { instances }: Observed, summary: Summary): Progress | undefined {
  const { counts, status, why } = summary;
  const { rollout } = status;
  if (rollout?.state === 'failed' || rollout?.state === 'rolled_back') {
    let text = `${counts}: rollout ${rollout.state.replace('_', ' ')}`;
    if (rollout.message) text += `: ${rollout.message}`;
    if (why) text += `; ${why}`;

    const update = failedUpdateOf(status);
    if (update) return { state: 'failed', text, ...adviceFields(adviceOn(update.type, {}, update.details)) };
    return {
      state: 'failed',
      text,
      ...adviceFields(summary.advice ?? adviceOn(`rollout_${rollout.state}`, { service })),
    };
  }

  const failed = instances.find(
    (instance) => lastingReasons.includes(instance.reason_code ?? '') && !isOutdatedOrEnding(instance, status),
  );
  return failed && failedProgressOf(failed, counts);
}

/** Returns the progress of a rollout with canaries. It is done once they are ready, as only a user can promote them. */
function canaryProgressOf(
  service: string,
  { instances }: Observed,
  { advice, available, desired, status, why }: Summary,
  canary: NonNullable<NonNullable<ServiceStatus['rollout']>['canary']>,
): Progress {
  const previous = available - status.updated;
  let text = `${previous}/${desired} ready, ${status.updated}/${canary.instances} canaries ready`;
  if (why) text += `: ${why}`;

  const areAllReady = canary.ready_at !== undefined && previous === desired && status.updated === canary.instances;
  const hasNoOthers = instances.length === desired + canary.instances;
  if (areAllReady && hasNoOthers)
    return { state: 'done', text: `${text}; next: ${adviceOn('canary_waiting', { service }).text}` };
  return { state: 'waiting', text, ...adviceFields(advice) };
}

/** Returns the progress of a rollout that has not failed, and has no canaries. */
function rolloutProgressOf({ instances, replicas, unreadable, versions = [] }: Observed, summary: Summary): Progress {
  const { advice, available, counts, desired, outdated, status, why } = summary;
  const hasAllInstances = available >= desired && status.updated === desired && outdated === 0 && unreadable === 0;
  const withOldSecrets = instances.filter(
    ({ secret_versions: has = [], state }) => state === 'ready' && versions.some((version) => !has.includes(version)),
  ).length;
  const isStopping = replicas === 0 && instances.length > 0;
  const hasEmptySubset = status.conditions.some(({ type }) => type === 'subset_empty');

  const isChanging = isStopping || withOldSecrets > 0 || hasEmptySubset || status.rollout?.state === 'progressing';
  if (hasAllInstances && !isChanging) return { state: 'done', text: counts };

  let text = counts;
  if (hasAllInstances && withOldSecrets > 0) text += `, ${withOldSecrets} with a previous version of a secret`;
  if (why) text += `: ${why}`;
  return { state: 'waiting', text, ...adviceFields(advice), ...shareOf(summary.obstacle) };
}

/** Returns the progress bar of an obstacle that is the pull of an image. */
function shareOf(obstacle: Obstacle | undefined): Pick<Progress, 'share'> {
  if (obstacle?.reason !== 'image_downloading') return {};
  const share = Number(obstacle.details?.['bytes']) / Number(obstacle.details?.['total_bytes']);
  return share >= 0 && share <= 1 ? { share } : {};
}

/**
 * Returns how to replace the revision that a service of a stack is rolling out; nothing if a rollback is impossible, or
 * would harm.
 */
export function aboutRollback(stack: string | undefined, status: ServiceStatus | undefined): Partial<About> {
  return stack === undefined || status?.rollout?.from_revision === undefined || failedUpdateOf(status)
    ? {}
    : { replace: rollbackAdvice(stack) };
}

/**
 * Adds to a progress the mounts to which the app can't write. They fail no wait: the app may only read them. If it is
 * not ready, they are a likely cause.
 */
export function withUnwritableMounts(progress: Progress, instances: readonly ServiceInstance[]): Progress {
  const byMessage = new Map(instances.flatMap(explainUnwritableMounts).map((mount) => [mount.message, mount]));
  const mounts = [...byMessage.values()].map(({ details, message, reason }) => ({
    message,
    fix: adviceOn(reason, {}, details).text,
  }));
  const [first] = mounts;
  if (!first) return progress;

  if (progress.state === 'done') {
    const warnings = mounts.map(({ fix, message }) => `; warning: ${message}; ${fix}`);
    return { ...progress, text: progress.text + warnings.join('') };
  }

  // A deployment's status keeps only the beginning of long advice, and a command must not lose its end.
  const advice = adviceIn(progress);
  const joined = advice && advise`${first.fix}; if the app fails for another reason, ${advice}`;
  return { ...progress, text: `${progress.text}; ${first.message}`, ...adviceFields(joined) };
}

/** Returns the failure of a wait whose change no longer holds. */
export function replaced(service: string, by: string): Progress {
  return {
    state: 'failed',
    text: `replaced by ${by}`,
    ...adviceFields(
      advise`see who has changed the service: ${commandFor('listAudit', { subject: `service/${service}` })}`,
    ),
  };
}

/** Returns the failure of a wait because of an instance. `text` precedes the reason of that one. */
export function failedProgressOf(instance: ServiceInstance, text: string, more: Partial<About> = {}): Progress {
  const { details, message, reason } = reasonIn(instance, instance.state);
  const about = { service: instance.service, ...aboutOf(instance), ...more };
  return { state: 'failed', text: `${text}: ${reason}: ${message}`, ...adviceFields(adviceOn(reason, about, details)) };
}

/**
 * Checks whether an instance is of another revision, drains, or is a task of a previous job. Unmanaged services have no
 * revision.
 */
function isOutdatedOrEnding(instance: ServiceInstance, status: ServiceStatus): boolean {
  if (desiredOf(instance) !== 'running' || instance.job) return true;
  return status.revision !== undefined && instance.revision !== undefined && instance.revision !== status.revision;
}

interface Obstacle extends ExplainedReason {
  /** `slot 2: `, or empty. */
  what: string;
  about: Partial<About>;
}

/** Returns what blocks a service, according to its conditions, its slots and its instances: at most one of each. */
export function obstaclesOf(service: string, status: ServiceStatus, instances: readonly ServiceInstance[]): Obstacle[] {
  const about = { service, edit: editCommand('service', service) };
  const found: Obstacle[] = [];
  // Visitors' requests block no rollout.
  const condition = status.conditions.find(({ type }) => type !== 'route_fails');
  if (condition) found.push({ ...condition, reason: condition.type, what: '', about });
  // The wait for a promotion must not hide a canary that fails.
  const blocked = status.blocked.find(({ reason }) => reason !== 'canary_waiting');
  if (blocked) {
    const { slot } = blocked;
    const blockedInstance =
      slot === undefined
        ? undefined
        : instances.find((instance) => instance.slot === slot && desiredOf(instance) === 'running');
    found.push({
      ...blocked,
      what: slot === undefined ? '' : `slot ${slot}: `,
      about: { ...about, ...(blockedInstance && aboutOf(blockedInstance)) },
    });
  }
  const unready = instances.filter((instance) => instance.state !== 'ready' && instance.reason !== undefined);
  const first = unready.find((instance) => !isOutdatedOrEnding(instance, status)) ?? unready[0];
  if (first) found.push({ ...reasonIn(first, first.state), what: '', about: { ...about, ...aboutOf(first) } });
  return found.filter((obstacle, at) => found.findIndex(({ reason }) => reason === obstacle.reason) === at);
}

/** Follows the services that a service waits for, and returns what blocks the first one that waits for no other. */
function rootObstacle({ other, status }: Observed, seen: Set<string>): Obstacle | undefined {
  const names = status?.blocked.find(({ reason }) => reason === 'waiting_for_dependency')?.details?.['services'] ?? [];
  for (const name of names as string[]) {
    if (!other || seen.has(name)) continue;
    seen.add(name);
    const dependency = other(name);
    const own = dependency.status && obstaclesOf(name, dependency.status, dependency.instances).at(-1);
    const found = rootObstacle(dependency, seen) ?? (own && { ...own, what: `${name}: ${own.what}` });
    if (found) return found;
  }
  return undefined;
}

function aboutOf(instance: ServiceInstance): Partial<About> {
  const { instance_id: id, node_id: node, service } = instance;
  return { node, instance: `${service}/${id}`, output: outputPlace(instance), release: releaseCommand(instance) };
}
