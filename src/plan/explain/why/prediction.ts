// Predicts what happens to an instance without the operator: its agent retries or stops it; its node returns or counts
// as failed.
// Guarantees: a time is given only if it is known; otherwise the condition, or the latest possible time.
import { desiredOf, healthOf } from '#model/apps/defaults.ts';
import { resolveRun } from '#model/apps/run.ts';
import { timingsOf } from '#model/nodes/defaults.ts';
import type { ErrorCode } from '#model/core/errors.ts';
import type { Event, ServiceInstance } from '#model/core/generated.ts';
import type { AnyRecord } from '#model/core/kinds.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { crashes } from '#plan/apps/rollouts/crash-loops.ts';
import { backoffFor, type BackoffRule, crashBackoff } from '#plan/core/backoff.ts';
import { assignmentOfInstance, plannedStatus, type Why } from './parts.ts';

/** Failures that the agent retries. */
const failures: readonly ErrorCode[] = [
  'image_missing',
  'port_taken',
  'unit_broken',
  'process_failed',
  'engine_failed',
  'disk_full',
  'mount_missing',
  'copy_missing',
  'files_missing',
];

/**
 * Adds the agent's next step for an instance that is not ready. Returns the time of a restart if the event of the crash
 * contains it.
 */
export function followAttempt(
  why: Why,
  { instance_id: id, service }: ServiceInstance,
  code: string,
  crash: Event | undefined,
): string | undefined {
  const isAboutToDrain = why.plan.actions.some(
    ({ key, kind }) => kind === 'instance_drain' && key === why.context.key('instance', service, id),
  );
  const failure = failures.find((failure) => failure === code);
  const serviceRecord = why.tables.services.get(service)?.record;
  if (isAboutToDrain) return undefined;
  if (crashes.has(code)) {
    const at = crash?.details?.['retry_at'];
    if (typeof at === 'string' && (parseTimestamp(at) ?? 0) > why.snapshot.nowMs) {
      why.follow(`the agent restarts ${id}`, at);
      return at;
    }
    why.follow(`the agent restarts ${id}; the pause grows with each crash`, within(crashBackoff));
  } else if (failure)
    why.follow(`the agent retries ${id}; the pause grows with each failure`, within(backoffFor(failure)));
  else if (code === 'probe_failed' && serviceRecord)
    why.follow(
      `the agent probes ${id} again; it is ready after a success`,
      `every ${healthOf(serviceRecord).interval_s} s`,
    );
  return undefined;
}

function within({ capMs }: BackoffRule): string {
  return `within ${capMs / 1000} s`;
}

/**
 * Returns when a node without its agent counts as failed: a time, or a description if the leader does not count it as
 * lost yet.
 */
export function failsAt(why: Why, nodeId: string): string | undefined {
  const { changesAtMs, health } = why.context.nodes.get(nodeId);
  const { monotonicMs, nowMs } = why.snapshot;
  if (changesAtMs === undefined || health === 'failed') return undefined;
  if (health === 'lost') return timestamp(nowMs + changesAtMs - monotonicMs);
  const { lease_s: leaseS, node_grace_s: graceS } = timingsOf(why.tables.meta?.record);
  return `${graceS} s after the leader counts it as lost; a new leader waits ${2 * leaseS} s before that`;
}

/** Adds what follows for an instance from the state of its node, or from its drain. */
export function followInstance(why: Why, record: ServiceInstance): void {
  if (desiredOf(record) === 'running') followNode(why, record);
  else followDrain(why, record);
}

/**
 * If the agent of an instance's node is missing, adds when the node counts as failed, and what then happens to the
 * instance.
 */
function followNode(why: Why, record: ServiceInstance): void {
  const failsAtTime = failsAt(why, record.node_id);
  if (failsAtTime === undefined) return;
  const { changesAtMs = 0, health } = why.context.nodes.get(record.node_id);
  const graceMs = 1000 * timingsOf(why.tables.meta?.record).node_grace_s;
  const outlook = outlookText(why, record, (health === 'lost' ? 0 : graceMs) + changesAtMs - why.snapshot.monotonicMs);
  why.follow(
    `node ${record.node_id} counts as failed unless its agent returns${outlook === undefined ? '' : `; ${outlook}`}`,
    failsAtTime,
  );
}

/** Describes what the planner does with an instance in `inMs` if its node stays lost. */
export function outlookText(
  why: Why,
  { instance_id: id, service, slot }: ServiceInstance,
  inMs: number,
): string | undefined {
  const plan = why.planIn(inMs);
  const isInSameSlot = (record: AnyRecord | undefined): boolean =>
    record !== undefined &&
    'instance_id' in record &&
    'state' in record &&
    record.service === service &&
    record.slot === slot;
  if (
    plan.actions.some(
      ({ kind, writes }) => kind === 'instance_create' && writes.some(({ record }) => isInSameSlot(record)),
    )
  )
    return `${id} is replaced on another node`;
  const instanceKey = why.context.key('instance', service, id);
  if (plan.actions.some(({ key, kind }) => key === instanceKey && kind === 'instance_delete'))
    return `${id} is removed`;
  const blocked = (plannedStatus(why, plan, service) ?? why.tables.statuses.get(service)?.record)?.blocked ?? [];
  const obstacleOfSlot = blocked.find((obstacle) => obstacle.slot === slot);
  switch (obstacleOfSlot?.reason) {
    case 'pinned':
      return `${id} stays there: it was placed by hand`;
    case 'data_on_failed_node':
    case 'local_volume':
      return `${id} stays there with its volume`;
    case 'not_fenced':
      return `${id} stays there: it has no fence, and writes to a shared volume`;
    case 'waiting_for_fence':
      return `${id} is replaced once its fence must have killed it, if another node fits`;
    case 'node_lost': {
      const afterS = why.tables.services.get(service)?.record.disconnect?.replace_after_s;
      // Without a time of its own it waits until the node counts as failed.
      return afterS === undefined
        ? undefined
        : `${id} is replaced once the node has been lost for ${afterS} s (disconnect.replace_after_s), if another node fits`;
    }
    case 'no_node':
      return `${id} is replaced once another node fits; none does now`;
    case 'waiting_for_dependency':
      return `${id} is replaced once the dependencies of its service are ready`;
    default:
      return undefined;
  }
}

/** Adds to an explanation what happens next to an instance that drains. */
function followDrain(why: Why, record: ServiceInstance): void {
  const { instance_id: id, node_id: node, reason_code: code, service, state } = record;
  const assignment = assignmentOfInstance(why, service, id);
  const failsAtTime = failsAt(why, node);
  if (failsAtTime !== undefined)
    why.follow(`node ${node} counts as failed unless its agent returns; ${id} is then deleted`, failsAtTime);
  if (state === 'gone' || assignment?.desired === 'running' || code === 'driver_off') return;
  if (!assignment || why.context.nodes.get(node).health !== 'alive') return;
  const { drain_deadline: deadline, pre_stop: hook, run } = assignment;
  const preStopText = hook ? `calls POST ${hook.path} (pre_stop), ` : '';
  const hasCallers = assignment.protocol !== undefined;
  const removalText = run
    ? `the agent ${preStopText}stops ${hasCallers ? 'it' : id} within ${resolveRun(run).stop_timeout_s} s and removes it`
    : 'its record is deleted';
  const action = hasCallers ? `the connections of ${id} have ended or are closed; then ${removalText}` : removalText;
  why.follow(action, (hasCallers ? deadline : undefined) ?? 'when its agent starts to drain it');
}
