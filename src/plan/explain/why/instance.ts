// Explains an instance.
import { desiredOf } from '#model/apps/defaults.ts';
import { meshModeOf } from '#model/network/defaults.ts';
import { timingsOf } from '#model/nodes/defaults.ts';
import type { Assignment, Event, ServiceInstance } from '#model/core/generated.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { crashes } from '#plan/apps/rollouts/crash-loops.ts';
import { crashBackoff } from '#plan/core/backoff.ts';
import { blockWaiting } from './placement.ts';
import { driverOfRun } from '#model/core/drivers.ts';
import { faultsOf } from '#plan/nodes/unfit.ts';
import { isAbsent, whyNotPlaceable } from '#plan/nodes/node-health.ts';
import type { About } from '#model/core/reason-row.ts';
import { editCommand, outputPlace } from '#model/core/commands.ts';
import { explain } from '#model/explain/reasons.ts';
import { capabilityRemedy } from './capabilities.ts';
import { type ExplainedReason, reasonIn } from '#plan/core/explained-reason.ts';
import { failsAt, outlookText, followAttempt, followInstance } from './prediction.ts';
import {
  assignmentOfInstance,
  blockBroken,
  eventTimeMs,
  followPlan,
  lastEvent,
  releaseCommandOf,
  replaceAdvice,
  type Why,
} from './parts.ts';
import { subsetOf } from '#plan/core/observed-instance.ts';

/** Adds the instance to the answer; false if nothing of it exists. */
export function explainInstance(why: Why, service: string, id: string): boolean {
  const { answer, context, tables } = why;
  const record = tables.instances.get(service)?.get(id)?.record;
  const broken = (context.invalid.partsOf.get(service) ?? []).filter(({ ids }) => ids['instance_id'] === id);
  const assignment = assignmentOfInstance(why, service, id);
  if (!record && !assignment && broken.length === 0) return false;
  if (record) {
    answer.desired.push(describeDesired(why, record, assignment));
    answer.actual.push(instanceLine(why, record));
    if (record.restarts !== undefined)
      answer.actual.push(`restarted ${record.restarts} ${record.restarts === 1 ? 'time' : 'times'}`);
  } else
    answer.actual.push(
      broken.length > 0 ? 'unknown: its record is invalid' : 'its record is missing, its assignment exists',
    );
  for (const invalid of broken)
    blockBroken(
      why,
      `${invalid.kind} ${id}`,
      invalid,
      editCommand(invalid.kind, ...Object.values(invalid.ids)),
      'the instance does not change',
    );
  const brokenService = context.invalid.services.get(service);
  if (brokenService)
    blockBroken(
      why,
      `service ${service}`,
      brokenService,
      editCommand('service', service),
      'its instances do not change',
    );
  if (record) {
    blockInstance(why, record);
    followInstance(why, record);
    for (const obstacle of tables.statuses.get(service)?.record.blocked ?? []) {
      if (obstacle.reason === 'rollout_paused' && isOutdated(why, record)) blockWaiting(why, id, obstacle, service);
      if (obstacle.slot === undefined || obstacle.slot !== record.slot || obstacle.reason === 'node_lost') continue;
      blockWaiting(why, `slot ${obstacle.slot}`, obstacle, service);
    }
  }
  followPlan(why, (key) => key.endsWith(`/${service}/${id}`));
  return true;
}

function describeDesired(why: Why, record: ServiceInstance, assignment: Assignment | undefined): string {
  const desired = desiredOf(record);
  if (desired !== 'running') return desired === 'draining' ? 'drained, then removed' : 'stopped at once';
  const slot = record.slot === undefined ? '' : ` in slot ${record.slot}`;
  const revision = record.revision === undefined ? '' : ` of revision ${record.revision}`;
  const outdated = isOutdated(why, record)
    ? `; the desired revision is ${why.tables.statuses.get(record.service)?.record.revision}`
    : '';
  const managed = assignment?.managed === false ? ', started outside PhotonCloud' : '';
  return `running on ${record.node_id}${slot}${revision}${managed}${outdated}`;
}

/** Checks whether an instance's service requests another revision. */
function isOutdated({ tables }: Why, { revision, service }: ServiceInstance): boolean {
  const desired = tables.statuses.get(service)?.record.revision;
  return desired !== undefined && revision !== undefined && desired !== revision;
}

/** Checks whether an instance was last reported as ready by an agent that is silent now. */
export function isUnknown({ context }: Why, { node_id: id, state }: ServiceInstance): boolean {
  const { entry, health } = context.nodes.get(id);
  return state === 'ready' && entry !== undefined && ['doubt', 'lost', 'failed'].includes(health);
}

/** Formats an instance as one line, with its node and state. */
export function instanceLine(why: Why, record: ServiceInstance): string {
  const desired = desiredOf(record);
  const ending =
    desired === 'running' || record.state === 'draining' || record.state === 'gone'
      ? ''
      : `, to be ${desired === 'draining' ? 'drained' : desired}`;
  const node = why.context.nodes.get(record.node_id);
  const where = node.health === 'alive' ? record.node_id : `${record.node_id}, which ${whyNotPlaceable(node)}`;
  if (isUnknown(why, record)) return `${record.instance_id} on ${where}: unknown${ending}`;
  const text = record.state === 'completed' ? explain('completed').message : record.reason;
  const reason = text === undefined ? '' : `: ${text}`;
  const subset = subsetOf(record);
  const isOutside = record.state === 'ready' && assignmentOfInstance(why, record.service, record.instance_id)?.subsets;
  const member = subset === undefined ? (isOutside ? ', in no subset' : '') : `, ${subset}`;
  const note = record.state === 'ready' && record.health_note ? `, ${record.health_note}` : '';
  return `${record.instance_id} on ${where}: ${record.state}${member}${note}${ending}${reason}`;
}

/** Adds what prevents an instance from being ready. */
export function blockInstance(why: Why, record: ServiceInstance): void {
  const { context, tables } = why;
  const node = context.nodes.get(record.node_id);
  const what = record.instance_id;
  if (!node.entry && node.health !== 'unknown') return blockDeleted(why, record);
  if (isAbsent(node)) return blockNode(why, record);
  if (node.health === 'unknown')
    why.block(
      what,
      { reason: 'invalid_record', message: `the record of its node ${node.id}, or its liveness, is invalid` },
      { about: { edit: editCommand('node', node.id) } },
    );
  if (node.health === 'doubt') why.block(what, absentAgentReason(why, node.id), { about: { node: node.id } });
  if (record.state === 'draining' || desiredOf(record) !== 'running') {
    if (record.reason !== undefined) why.block(what, reasonIn(record, 'draining'));
    return;
  }
  if (record.state === 'gone' || record.state === 'completed') return;
  if (blockFault(why, record) || blockCrashed(why, record) || record.state === 'ready') return;
  if (record.reason !== undefined) {
    const explained = reasonIn(record, 'unhealthy');
    const crash = lastCrash(why, record);
    const ended = crashes.has(explained.reason) ? crash : undefined;
    const message = ended ? `${explained.message}; ${crashesText(record, ended)}` : explained.message;
    why.block(
      what,
      { ...explained, message },
      {
        since:
          ended?.first_at ??
          lastEvent(why.events, 'instance', record.instance_id, explained.reason, 'unhealthy')?.first_at,
        retryAt: followAttempt(why, record, explained.reason, crash),
        advice: ended && remedyFor(why, record, ended),
        about: aboutInstance(why, record),
      },
    );
    return;
  }
  const service = tables.services.get(record.service)?.record;
  const mesh = service !== undefined && meshModeOf(service) === 'agent';
  if (mesh && !tables.issued.get(record.service)?.has(record.node_id)) {
    const failed = lastEvent(why.events, 'node', record.node_id, 'certificate_failed');
    const message = `${record.node_id} has no certificate for ${record.service} yet${failed ? `: ${failed.message}` : ''}`;
    why.block(
      what,
      { reason: 'certificate_pending', message },
      { since: failed?.first_at ?? record.registered_at, about: aboutInstance(why, record) },
    );
  } else {
    why.block(what, explain('starting'), { since: record.registered_at, about: aboutInstance(why, record) });
    why.follow(`${what} becomes ready`, 'when its app runs and passes the health check');
  }
}

/** Returns the reason for an absent agent whose node does not count as lost. */
export function absentAgentReason({ context: { nodes } }: Why, node: string): ExplainedReason {
  return nodes.massLoss ? explain('mass_loss', { nodes: nodes.lostCount }) : explain('node_doubt', { node });
}

/** These reasons only say that the instance waits for its node. */
const preparing: ReadonlySet<string | undefined> = new Set([
  undefined,
  'certificate_pending',
  'network_pending',
  'sidecar_pending',
]);

/**
 * Adds a fault that closes the node of an instance that is not ready. Returns whether the instance's own reason adds
 * nothing.
 */
function blockFault(why: Why, record: ServiceInstance): boolean {
  const { instance_id: id, node_id: node, reason_code: code, service, state } = record;
  const { run } = assignmentOfInstance(why, service, id) ?? {};
  const fault =
    run && faultsOf(why.context.nodes.get(node).entry?.record ?? {}, driverOfRun(run)).find(({ closes }) => closes);
  if (!fault || state === 'ready' || code === fault.condition.type || code === 'engine_lost') return false;
  const { details, message, since, type } = fault.condition;
  why.block(
    id,
    { reason: type, details, message: `${node} ${fault.text}: ${message}`, since },
    { about: aboutInstance(why, record) },
  );
  return preparing.has(code);
}

/** Returns the latest event of a crash or failed start. */
export function lastCrash(
  { events }: Why,
  { instance_id: id }: Pick<ServiceInstance, 'instance_id'>,
): Event | undefined {
  return lastEvent(events, 'instance', id, 'crashed', 'out_of_memory', 'start_failed');
}

/** Returns the last output of an app that exited, from its event. */
export function outputOfEvent({ details }: Event): string {
  return String(details?.['output'] ?? '');
}

function remedyFor(why: Why, { instance_id: id, service }: ServiceInstance, crash: Event): string | undefined {
  return capabilityRemedy(assignmentOfInstance(why, service, id)?.run, outputOfEvent(crash));
}

/** Adds the last crash of an app that runs again, as its own reason does not show it. Returns whether there is one. */
function blockCrashed(why: Why, record: ServiceInstance): boolean {
  const { instance_id: id, reason, reason_code: code, restarts = 0, state } = record;
  const crash = lastCrash(why, record);
  const endedMs = crash && eventTimeMs(crash);
  if (!crash || endedMs === undefined || (reason !== undefined && code !== 'probe_failed')) return false;
  const stableMs = endedMs + crashBackoff.forgetAfterMs;
  if (stableMs <= why.snapshot.nowMs) return false;
  const times =
    restarts > crash.count
      ? `${crashesText(record, crash)}, and it is ${state} now`
      : `it ended ${timesText(crash.count)}, last ${Math.round((why.snapshot.nowMs - endedMs) / 1000)} s ago, and is ${state} now`;
  why.block(
    id,
    {
      reason: crash.reason === 'crashed' ? 'exited' : crash.reason,
      message: `${crash.message}; ${times}`,
      since: crash.first_at,
    },
    { advice: remedyFor(why, record, crash), about: aboutInstance(why, record) },
  );
  if (state === 'ready') why.follow(`${id} counts as stable, unless it exits again`, timestamp(stableMs));
  else if (code !== undefined) followAttempt(why, record, code, crash);
  return true;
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

/** Returns the subjects that advice on an instance may name. */
function aboutInstance(why: Why, record: ServiceInstance): Omit<About, 'run'> {
  const { instance_id: id, node_id: node, service } = record;
  const edit = editCommand('service', service);
  const release = releaseCommandOf(why, record);
  return {
    node,
    service,
    instance: `${service}/${id}`,
    edit,
    release,
    output: outputPlace(record),
    replace: replaceAdvice(why, service),
  };
}

/** Explains an instance whose node's record is deleted, so that the controller does not wait for its agent. */
function blockDeleted(why: Why, record: ServiceInstance): void {
  const { instance_id: id, node_id: node } = record;
  why.block(id, explain('node_deleted', { node }));
  const fate = outlookText(why, record, 2000 * timingsOf(why.tables.meta?.record).lease_s);
  if (fate !== undefined) why.follow(fate, why.soon);
  else if (why.tables.liveness.has(node))
    why.follow(`${id} is replaced or removed`, `when the agent of ${node} has stopped too`);
}

function blockNode(why: Why, record: ServiceInstance): void {
  const { context, tables } = why;
  const node = context.nodes.get(record.node_id);
  const lost = (node.entry?.record.conditions ?? []).find(({ type }) => type === 'node_lost');
  const text = `its node ${node.id} ${whyNotPlaceable(node)}`;
  if (node.health === 'lost') {
    why.block(
      record.instance_id,
      { reason: 'node_lost', message: text },
      { since: lost?.since, retryAt: failsAt(why, record.node_id) },
    );
    return;
  }
  // Its service may wait longer than the cluster does.
  const blocked = tables.statuses.get(record.service)?.record.blocked ?? [];
  const held = blocked.find(({ reason, slot }) => reason === 'node_lost' && slot === record.slot)?.retry_at;
  why.block(
    record.instance_id,
    { reason: 'node_failed', message: text },
    { since: lost?.since, retryAt: held, about: { node: node.id } },
  );
  const heldMs = held === undefined ? undefined : parseTimestamp(held);
  if (held === undefined || heldMs === undefined) return;
  const then = outlookText(why, record, Math.max(0, heldMs - why.snapshot.nowMs) + 1000);
  if (then !== undefined) why.follow(`${then}, unless node ${node.id} returns`, held);
}
