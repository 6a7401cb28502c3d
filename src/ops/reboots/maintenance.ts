// Sets, shows and removes the maintenance window. The controller starts its updates.
import { type Advice, advise, commandFor, warningFields, type WithActions } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta } from '#model/core/generated.ts';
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

const defaultDurationMs = 4 * 3_600_000;
const minDurationMs = 60_000;
const maxDurationMs = 86_400_000;

/**
 * Makes the machines install their updates at each time of a cron schedule, one after another. This accepts the
 * downtime of their reboots. By default, the time zone is UTC, and a window lasts four hours. Throws
 * `invalid_argument`.
 * @role operator, changes
 */
export async function setMaintenanceWindow(
  context: OpContext,
  input: { schedule: string; timeZone?: string | undefined; durationMs?: number | undefined },
): Promise<MaintenanceStatus> {
  const { durationMs = defaultDurationMs, schedule: cron, timeZone = 'UTC' } = input;
  const problem = scheduleProblem({ cron, time_zone: timeZone });
  if (problem)
    throw new PhotonError(
      'invalid_argument',
      `the ${problem.field === 'cron' ? 'schedule' : 'time zone'} ${problem.message}`,
    );
  if (durationMs < minDurationMs || durationMs > maxDurationMs)
    throw new PhotonError('invalid_argument', 'the duration of the window is out of range', {
      expected: 'from 1m to 24h',
    });

  const window = { cron, time_zone: timeZone, duration_s: Math.round(durationMs / 1000) };
  const since = timestamp(context.clock.now());
  await changeRecord(context, 'cluster', [], (meta) => {
    const isUnchanged = sameJson(meta.maintenance_window, {
      ...window,
      since: meta.maintenance_window?.since ?? since,
    });
    return isUnchanged ? meta : { ...meta, maintenance_window: { ...window, since } };
  });
  return showMaintenanceWindow(context);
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

  const nodes = [...tables.nodes.values()].map(({ record }) => record);
  for (const [cause, leftOut] of Map.groupBy(nodes, whyNotMaintained)) {
    if (cause === undefined) continue;
    const remedy = cause === lacksUpdater ? '. Set updater = "apt" under [os_update] there, and restart its agent' : '';
    warnings.push(`the window does not update ${leftOut.map(({ node_id: id }) => id).join(', ')}: ${cause}${remedy}`);
  }

  for (const node of maintainedNodes(tables))
    if (restartSeals(tables, node))
      warnings.push(`${node.node_id} gets no reboot and no new release: that would leave the cluster sealed`);
  if (!hasChannel)
    warnings.push(
      advise`you get no alert if an update fails. To add a channel: ${commandFor('addAlertChannel', { name: 'NAME' })}`,
    );
  return warnings;
}
