// Decides what the reboot of one node, or the update of its operating system, does next. Pure.
// Guarantees: one node at a time. No reboot is ordered while an instance can still leave, or if it stops a service that
// the operator has not accepted. A step is done only when its services have as many ready instances as before, and the
// agent has reported its update as done. A node is drained for an update only if it has something to install.
import { type Advice, adviceFields, advise, commandFor, type WithActions } from '#model/core/advice.ts';
import { count } from '#model/core/count.ts';
import { isGlobal, replicasOf } from '#model/apps/defaults.ts';
import type { Node, OsUpdate } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { explain } from '#model/explain/reasons.ts';
import { awaitsFloatingAddress } from '#plan/ingress/floating-address.ts';
import { whyStillOnNode, leftOnNodes } from '#plan/placement/drain.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import {
  downWithout,
  lacksUpdater,
  readyInstancesOf,
  rebootRefusal,
  type RebootStep,
  stayingInstancesOf,
} from './impact.ts';
import { faultAfterReboot, isRebooting, type Reboot } from './record.ts';

/** `act`: what the controller must do now. `check` has the node's boot id. */
export interface RebootProgress extends WithActions {
  state: 'waiting' | 'done' | 'failed' | 'cancelled';
  text: string;
  advice?: string;
  act?:
    | { check: string }
    | { drain: NonNullable<Reboot['ready']> }
    | { order: 'updating' | 'ordered' }
    | { resume: true }
    | { cancel: true };
}

const waiting = (text: string, advice?: string | Advice): RebootProgress => ({
  state: 'waiting',
  text,
  ...adviceFields(advice),
});
const done: RebootProgress = { state: 'done', text: 'rebooted' };
export const cancelled: RebootProgress = {
  state: 'cancelled',
  text: 'its reboot was cancelled',
  act: { cancel: true },
};

/** Returns the reboot in the node's record, if it belongs to this step. */
export function rebootOf({ reboot }: Node, step: RebootStep): Reboot | undefined {
  return reboot?.update === step.update && (step.update !== undefined || reboot?.boot_id === step.boot_id)
    ? reboot
    : undefined;
}

/**
 * Returns the state of one node's reboot or update, and in `act` what the controller must do now. `hasBegun`: the
 * node's record has had the reboot of this step, so its absence now means a cancellation.
 */
export function nextOfReboot(tables: ClusterTables, step: RebootStep, hasBegun: boolean): RebootProgress {
  const { node_id: id } = step;
  const node = tables.nodes.get(id)?.record;
  if (!node && tables.invalid.has(keyOf(tables.clusterId, 'node', id)))
    return waiting('its record is invalid: fix it to continue');
  if (!node) return { state: 'failed', text: 'it has no record' };

  const otherRebootingId = [...tables.nodes.values()].find(({ record }) => record !== node && isRebooting(record))
    ?.record.node_id;
  const reboot = rebootOf(node, step);
  const update = reboot && step.update !== undefined ? updateOf(node, step.update) : undefined;
  if (update?.state === 'failed')
    return {
      state: 'failed',
      text: update.message ?? 'its update has failed',
      ...adviceFields(adviceOn('os_update_running')),
      act: { cancel: true },
    };

  // The reboot is ordered, or over.
  if (reboot?.phase === 'returned' && update) return afterUpdate(tables, node, reboot, update);
  // If the next machine has begun, this one was ready.
  if (reboot?.phase === 'returned') return otherRebootingId === undefined ? afterReturn(tables, node, reboot) : done;
  const isUnderWay = reboot !== undefined && isRebooting(node);
  if (isUnderWay && reboot.phase === 'ordered') return afterOrder(node, reboot);

  // The node has no work of this step: it was cancelled, or has not begun. Another boot since the request counts.
  if (!isUnderWay && reboot?.phase !== 'checking') {
    if (hasBegun) return cancelled;
    const bootId = tables.liveness.get(id)?.record.boot_id;
    if (bootId === undefined) return waiting('waiting for its agent');
    if (bootId !== step.boot_id && step.update === undefined) return done;
  }

  // Only one machine reboots at a time.
  if (otherRebootingId !== undefined)
    return waiting(
      `waiting for the reboot of ${otherRebootingId}`,
      advise`to cancel that: ${commandFor('uncordonNode', { node: otherRebootingId })}`,
    );
  if (update && reboot?.phase === 'checking') return whileChecking(tables, node, reboot, update);
  if (update && reboot?.phase === 'updating' && update.state !== 'needs_reboot')
    return whileUpdating(tables, node, update);
  if (isUnderWay)
    return whileDraining(tables, node, step, update && reboot.phase === 'draining' ? 'updating' : 'ordered');

  // The step begins.
  const refusal = rebootRefusal(tables, node, step.update !== undefined);
  if (refusal) return { state: 'failed', text: refusal.explain() };
  if (step.update === undefined) return drain(tables, node);
  return { ...waiting(checking), act: { check: tables.liveness.get(id)?.record.boot_id ?? '' } };
}

/** What a node has reported of one update; empty until its agent has begun it. */
type Update = Omit<OsUpdate, 'updater'>;
const checking = 'checking for updates';

/** Returns what a node reports about the update `id`; no state if its agent has not begun that update. */
function updateOf({ os_update: report }: Node, id: string): Update {
  if (!report) return { state: 'failed', message: lacksUpdater };
  if (report.update === id) return report;
  return report.state === 'checking' || report.state === 'installing'
    ? { waits_for: 'an earlier updater is still running' }
    : {};
}

function waitingFor(tables: ClusterTables, node: Node, text: string, { waits_for: cause }: Update): RebootProgress {
  if (!tables.liveness.has(node.node_id)) return waiting(`${text}; waiting for its agent`);
  return waiting(cause === undefined ? text : `${text}; ${cause}`);
}

function whileChecking(tables: ClusterTables, node: Node, reboot: Reboot, update: Update): RebootProgress {
  const { message = checking, state } = update;
  if (state === 'available') return drain(tables, node);
  return state === 'done' ? afterUpdate(tables, node, reboot, update) : waitingFor(tables, node, message, update);
}

function whileUpdating(tables: ClusterTables, node: Node, update: Update): RebootProgress {
  const { message = '', state } = update;
  if (state === 'done') return { ...waiting(message), act: { resume: true } };
  return waitingFor(tables, node, state === 'installed' ? message : `installing ${message}`, update);
}

function afterUpdate(tables: ClusterTables, node: Node, reboot: Reboot, update: Update): RebootProgress {
  if (update.state !== 'done') return waitingFor(tables, node, 'rebooted', update);
  const progress = afterReturn(tables, node, reboot);
  return progress.state === 'done' ? { ...progress, text: update.message ?? '' } : progress;
}

/** Asks to drain a node, and notes how many ready instances each of its services has in the cluster now. */
function drain(tables: ClusterTables, node: Node): RebootProgress {
  const ready = [...tables.instances.keys()].flatMap((service) => {
    const all = readyInstancesOf(tables, service);
    return tables.services.has(service) && all.some(({ node_id: id }) => id === node.node_id)
      ? [[service, all.length] as const]
      : [];
  });
  return { ...waiting('draining'), act: { drain: Object.fromEntries(ready) } };
}

/**
 * Waits until a node is drained, and then orders its reboot or update. Fails if a service would be down that the user
 * has not accepted.
 */
function whileDraining(
  tables: ClusterTables,
  node: Node,
  step: RebootStep,
  order: 'updating' | 'ordered',
): RebootProgress {
  const { down: accepted, node_id: id } = step;
  if (!node.conditions?.some(({ type }) => type === 'draining')) return waiting('draining');
  if (!tables.liveness.has(id)) return waiting('waiting for its agent');
  const remaining = leftOnNodes(tables, new Set([id])).get(id) ?? [];
  const staying = stayingInstancesOf(tables, remaining);
  const leaving = remaining.filter((leftover) => !staying.includes(leftover));
  const [first] = leaving;
  if (first)
    return waiting(
      `draining, ${count(leaving.length, 'instance')} left: ${first.instance}: ${whyStillOnNode(tables, first).message}`,
    );
  if (awaitsFloatingAddress(tables, node))
    return waiting(explain('floating_not_moved').message, adviceOn('floating_not_moved'));
  const down = downWithout(tables, staying).filter((service) => !accepted.includes(service));
  if (down.length === 0) return { ...waiting(order === 'ordered' ? 'rebooting' : 'drained'), act: { order } };
  const advice = 'make room on another node, or run the command again and accept that';
  return {
    state: 'failed',
    text: `not ${order === 'ordered' ? 'rebooted' : 'updated'}: ${down.join(', ')} can't move, and would be down`,
    advice,
  };
}

/** Waits for an ordered reboot. Fails and cancels it if the agent has refused it. */
function afterOrder(node: Node, { requested_at: at }: Reboot): RebootProgress {
  const refusal = node.conditions?.find(
    ({ details, type }) => type === 'reboot_refused' && details?.['requested_at'] === at,
  );
  if (refusal)
    return {
      state: 'failed',
      text: refusal.message,
      ...adviceFields(adviceOn('reboot_refused')),
      act: { cancel: true },
    };
  return waiting('rebooting', adviceOn('reboot_ordered', { node: node.node_id }));
}

/** Waits until a rebooted node is healthy, and its services have as many ready instances as before. */
function afterReturn(tables: ClusterTables, node: Node, { intent, ready = {} }: Reboot): RebootProgress {
  if (!tables.liveness.has(node.node_id)) return waiting('waiting for its agent');
  const fault = faultAfterReboot(node);
  if (fault) return waiting(`returned, but ${fault.message}`);
  const unreadyServices = Object.entries(ready).flatMap(([name, countBefore]) => {
    const service = tables.services.get(name)?.record;
    const readyNow = readyInstancesOf(tables, name);
    if (!service) return [];
    if (isGlobal(service))
      return intent === 'draining' || readyNow.some(({ node_id: id }) => id === node.node_id) ? [] : name;
    return readyNow.length >=
      Math.min(countBefore, service.run ? replicasOf(service) : (tables.instances.get(name)?.size ?? 0))
      ? []
      : name;
  });
  return unreadyServices.length === 0
    ? done
    : waiting(
        `returned; waiting for ${unreadyServices.join(', ')}`,
        commandFor('explainSubject', { subject: unreadyServices[0] ?? 'SERVICE' }),
      );
}
