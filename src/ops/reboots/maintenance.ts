// Sets, shows and removes the maintenance window. The controller starts its updates.
import { type Advice, advise, commandFor, warningFields, type WithActions } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta, Node } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { timestamp } from '#model/core/time.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readMeta } from '#ops/network/meta.ts';
import { changeRecord } from '#ops/store/change.ts';
import { readRecords } from '#ops/store/read.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { rebootActivity } from '#plan/activities/reboot.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { lacksUpdater } from '#plan/reboots/impact.ts';
import { restartSeals } from '#plan/reboots/sealing.ts';
import {
  hasNoPackageSource,
  isTooOldForWindow,
  lastWindowOf,
  maintainedNodes,
  openingsOf,
  whyNotMaintained,
} from '#plan/reboots/window.ts';
import { scheduleProblem } from '#platform/time/cron.ts';

/** The maintenance window, and what it has done. */
export interface MaintenanceStatus extends WithActions {
  /** Absent if none is set. */
  window?: NonNullable<ClusterMeta['maintenance_window']>;
  /** When the next window opens. In the past if it is open, and has not started its updates. */
  next_at?: string;
  /** The last window that has opened. */
  last?: { opened_at: string; result: string };
  /** The ids of the nodes that it updates. */
  nodes: string[];
  /** What the window leaves out, and what it lacks. */
  warnings: string[];
}

const defaultDurationS = 4 * 3600;
const minDurationS = 60;
const maxDurationS = 86_400;

/**
 * Makes the machines install their updates at each time of a cron schedule, one after another. This accepts the
 * downtime of their reboots. An omitted time zone or duration stays as it is; a new window has UTC and four hours.
 * Throws `invalid_argument`.
 * @role operator, changes
 */
export async function setMaintenanceWindow(
  context: OpContext,
  input: { schedule: string; timeZone?: string | undefined; durationMs?: number | undefined },
): Promise<MaintenanceStatus> {
  const durationS = input.durationMs === undefined ? undefined : Math.round(input.durationMs / 1000);
  const since = timestamp(context.clock.now());
  await changeRecord(context, 'cluster', [], (meta) => {
    const previous = meta.maintenance_window;
    const window = {
      cron: input.schedule,
      time_zone: input.timeZone ?? previous?.time_zone ?? 'UTC',
      duration_s: durationS ?? previous?.duration_s ?? defaultDurationS,
      since,
    };
    checkWindow(window);
    return sameJson({ ...previous, since }, window) ? meta : { ...meta, maintenance_window: window };
  });
  return showMaintenanceWindow(context);
}

/** Throws `invalid_argument` if the schedule, the time zone or the duration is wrong. */
function checkWindow(window: NonNullable<ClusterMeta['maintenance_window']>): void {
  const problem = scheduleProblem(window);
  if (problem)
    throw new PhotonError(
      'invalid_argument',
      `the ${problem.field === 'cron' ? 'schedule' : 'time zone'} ${problem.message}`,
    );
  if (window.duration_s < minDurationS || window.duration_s > maxDurationS)
    throw new PhotonError('invalid_argument', 'the duration of the window is out of range', {
      expected: 'from 1m to 24h',
    });
}

/**
 * Removes the maintenance window. A machine that has begun its update finishes it, and no further one begins.
 * @role operator, changes
 */
export async function unsetMaintenanceWindow(context: OpContext): Promise<{ changed: boolean }> {
  const { changed } = await changeRecord(
    context,
    'cluster',
    [],
    ({ last_maintenance: _last, maintenance_window: _window, ...meta }) => meta,
  );
  return { changed };
}

/** Returns the maintenance window, its next opening, and the result of the last one. @role viewer */
export async function showMaintenanceWindow(context: OpContext): Promise<MaintenanceStatus> {
  const meta = await readMeta(context);
  const window = meta.maintenance_window;
  if (!window) return { nodes: [], warnings: [] };

  const { nowMs, schedules, tables } = (await readSnapshot(context)).snapshot;
  const hasChannel = (await readRecords(context, 'alert-channel')).some(({ format }) => format !== 'heartbeat');
  const openings = openingsOf(meta, schedules, nowMs);
  const last = lastWindowOf(meta);
  return {
    window,
    ...(openings && { next_at: timestamp(openings.nextMs) }),
    ...(last && { last: { opened_at: last.opened_at, result: resultOf(last.problem, tables) } }),
    nodes: maintainedNodes(tables).map(({ node_id: id }) => id),
    ...warningFields(warningsOf(meta, tables, hasChannel)),
  };
}

function resultOf(problem: string | undefined, { reboot }: ClusterTables): string {
  if (problem !== undefined) return `not started: ${problem}`;
  if (!reboot?.record.window) return 'started; a later reboot or update has replaced its result';
  const { message, state } = rebootActivity(reboot.record);
  return `${state}: ${message}`;
}

function warningsOf(meta: ClusterMeta, tables: ClusterTables, hasChannel: boolean): (string | Advice)[] {
  const warnings: (string | Advice)[] = [];
  if (isTooOldForWindow(meta))
    warnings.push(advise`no window starts until you finish the upgrade: ${commandFor('finishUpgrade')}`);

  const maintained = maintainedNodes(tables);
  if (maintained.length === 0) warnings.push('the window updates no machine');

  const nodes = [...tables.nodes.values()].map(({ record }) => record);
  for (const [cause, leftOut] of Map.groupBy(nodes, whyNotMaintained))
    if (cause !== undefined) warnings.push(leftOutWarning(leftOut, cause));

  for (const node of maintained)
    if (restartSeals(tables, node))
      warnings.push(`${node.node_id} gets no reboot and no new release: that would leave the cluster sealed`);
  if (!hasChannel)
    warnings.push(
      advise`you get no alert if an update fails. To add a channel: ${commandFor('addAlertChannel', { name: 'NAME' })}`,
    );
  return warnings;
}

function leftOutWarning(leftOut: readonly Node[], cause: string): string | Advice {
  const nodes = leftOut.map(({ node_id: id }) => id);
  const warning = `the window does not update ${nodes.join(', ')}: ${cause}`;
  if (cause === lacksUpdater) return `${warning}. Set updater = "apt" under [os_update] there, and restart its agent`;
  if (cause === hasNoPackageSource)
    return advise`${warning}. To install a bundle: ${commandFor('updateOs', { nodes })}`;
  return warning;
}
