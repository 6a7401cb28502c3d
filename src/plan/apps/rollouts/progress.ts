// Decides whether a service has reached its desired state, for --wait. Pure.
import { adviceFields, advise, commandFor, type WithActions } from '#model/core/advice.ts';
import { desiredOf } from '#model/apps/defaults.ts';
import type { ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import { adviceOn } from '#model/explain/advice.ts';
import type { About } from '#model/core/reason-row.ts';
import { editCommand, outputPlace, releaseCommand, rollbackAdvice } from '#model/core/commands.ts';
import { replacementOf, type ServiceRequest } from './replaced-change.ts';
import { failedUpdateOf } from './requested-revision.ts';
import { type ExplainedReason, reasonIn } from '#plan/core/explained-reason.ts';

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
  const { status, instances } = observed;
  if (observed.service === undefined) return { state: 'failed', text: 'its record was deleted' };
  if (!status || status.observed_mod_revision < target.modRevision)
    return { state: 'waiting', text: 'waiting for a controller' };
  const replacement = target.request && replacementOf(target.request, status, observed);
  if (replacement !== undefined) return replaced(target.service, replacement);
  if (observed.isJob && observed.replicas !== 0) return { state: 'done', text: 'seen by a controller' };
  const others = instances.filter((instance) => isOther(instance, status));
  // The status may ask for fewer instances for now: none until the runs of a previous job end.
  const desired = observed.replicas ?? status.desired;
  const { completed = 0 } = status;
  const stopping = instances.length === 0 ? 'stopped' : `${instances.length} still stopping`;
  const running = `${status.ready}/${desired} ready, ${completed > 0 ? `${completed} completed, ` : ''}${status.updated} updated${others.length > 0 ? `, ${others.length} outdated left` : ''}`;
  const counts = observed.replicas === 0 ? stopping : running;
  const obstacles = obstaclesOf(target.service, status, instances);
  const root = rootObstacle(observed, new Set([target.service]));
  const found = root ?? obstacles[0];
  const why = [...obstacles, ...(root ? [root] : [])]
    .map(({ message, reason, what }) => `${what}${reason}: ${message}`)
    .join('; ');
  const advice = found && adviceFields(adviceOn(found.reason, found.about, found.details));
  const { rollout } = status;
  if (rollout?.state === 'failed' || rollout?.state === 'rolled_back') {
    const update = failedUpdateOf(status);
    return {
      state: 'failed',
      text: `${counts}: rollout ${rollout.state.replace('_', ' ')}${rollout.message ? `: ${rollout.message}` : ''}${why ? `; ${why}` : ''}`,
      ...(advice ?? adviceFields(adviceOn(`rollout_${rollout.state}`, { service: target.service }))),
      ...(update && adviceFields(adviceOn(update.type, {}, update.details))),
    };
  }
  const lasting = ['not_restarted', 'post_start_failed', 'database_new', 'database_unchecked'];
  const ended = instances.find(
    (instance) => lasting.includes(instance.reason_code ?? '') && !isOther(instance, status),
  );
  if (ended) return failedProgressOf(ended, counts);
  if (rollout?.canary && observed.replicas !== 0) {
    const { instances: canaries, ready_at: readyAt } = rollout.canary;
    const old = status.ready + completed - status.updated;
    const text = `${old}/${desired} ready, ${status.updated}/${canaries} canaries ready${why ? `: ${why}` : ''}`;
    const isReady =
      readyAt !== undefined &&
      old === desired &&
      status.updated === canaries &&
      instances.length === desired + canaries;
    // Only a user can continue, so a longer wait would always time out.
    if (isReady)
      return { state: 'done', text: `${text}; next: ${adviceOn('canary_waiting', { service: target.service }).text}` };
    return { state: 'waiting', text, ...advice };
  }
  // A global service without a node has all the instances that it needs, but its revision has not run.
  if (target.request?.revision !== undefined && observed.replicas === undefined && desired === 0) {
    const toCheck = advise`compare its placement with the roles and labels of the nodes: ${commandFor('listNodes')}`;
    return {
      state: 'waiting',
      text: `${counts}: ${why || 'no node can run it'}`,
      ...(advice ?? adviceFields(toCheck)),
    };
  }
  const complete =
    status.ready + completed >= desired &&
    status.updated === desired &&
    others.length === 0 &&
    observed.unreadable === 0;
  const isStopping = observed.replicas === 0 && instances.length > 0;
  const behind = instances.filter(
    ({ secret_versions: has = [], state }) =>
      state === 'ready' && observed.versions?.some((version) => !has.includes(version)),
  );
  const isDue = isStopping || behind.length > 0 || status.conditions.some(({ type }) => type === 'subset_empty');
  if (complete && !isDue && rollout?.state !== 'progressing') return { state: 'done', text: counts };
  const secrets = complete && behind.length > 0 ? `, ${behind.length} with a previous version of a secret` : '';
  return { state: 'waiting', text: `${counts}${secrets}${why ? `: ${why}` : ''}`, ...advice, ...shareOf(found) };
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
function isOther(instance: ServiceInstance, status: ServiceStatus): boolean {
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
    const held =
      slot === undefined
        ? undefined
        : instances.find((instance) => instance.slot === slot && desiredOf(instance) === 'running');
    found.push({
      ...blocked,
      what: slot === undefined ? '' : `slot ${slot}: `,
      about: { ...about, ...(held && aboutOf(held)) },
    });
  }
  const ill = instances.filter((instance) => instance.state !== 'ready' && instance.reason !== undefined);
  const first = ill.find((instance) => !isOther(instance, status)) ?? ill[0];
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
