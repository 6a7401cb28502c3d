// Decides when a maintenance window starts a rolling update, and when each of its machines may begin. Pure.
// Guarantees: a window starts a run only while it is open, and a second one only if an operator has replaced the first.
// No machine begins during a critical problem. A window that starts no run records why. It replaces no run of an operator.
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta, Node, RollingReboot } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { keyOf } from '#model/core/keys.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { oldestFormat } from '#model/store/format.ts';
import type { ClusterSnapshot, ClusterTables, Schedules } from '#plan/core/cluster/snapshot.ts';
import { downMembersOf, lacksUpdater, type RebootStep, type Voter } from './impact.ts';
import { planReboot } from './order.ts';
import { awaitsAdmission, forbidsReboot, isRebooting } from './record.ts';

type LastMaintenance = NonNullable<ClusterMeta['last_maintenance']>;

/** What no record has. It is costly to find out, so the controller does that only if `isWindowDue`. */
export interface WindowFacts {
  hasCriticalProblem: boolean;
  /** Undefined if they are unknown. */
  voters: readonly Voter[] | undefined;
}

/** The records to write in one transaction. */
export interface WindowPlan {
  meta?: ClusterMeta;
  run?: RollingReboot;
}

const firstFormatWithWindow = 4;
const stepTimeoutS = 3600;
const maxProblemLength = 1024;
const otherRun = 'another reboot or update had not ended';

export const hasNoPackageSource = 'it is updated with RAUC bundles, and not from package sources';

const timeOf = (text: string): number => parseTimestamp(text) ?? 0;

/** Checks whether the cluster may have agents that ignore `unattended`, and would install any release. */
export function isTooOldForWindow(meta: ClusterMeta | undefined): boolean {
  return (meta?.format ?? oldestFormat) < firstFormatWithWindow;
}

/** Returns the last window that has opened since the schedule was set. */
export function lastWindowOf({ last_maintenance: last, maintenance_window: window }: ClusterMeta) {
  return window && last && timeOf(last.opened_at) >= timeOf(window.since) ? last : undefined;
}

/**
 * Returns the first opening that is not settled (`firstMs`), and the first of those whose window has not ended
 * (`nextMs`). Either may be in the past. Undefined without a valid schedule.
 */
export function openingsOf(meta: ClusterMeta | undefined, schedules: Schedules, nowMs: number) {
  const window = meta?.maintenance_window;
  if (!meta || !window) return undefined;
  const durationMs = 1000 * window.duration_s;

  // A time far ahead is from a wrong clock, and would keep all windows closed until then.
  const times = [window.since, lastWindowOf(meta)?.settled_until ?? []].flat().map(timeOf);
  const plausible = times.filter((timeMs) => timeMs <= nowMs + durationMs);
  const settledMs = plausible.length > 0 ? Math.max(...plausible) : nowMs - durationMs;

  const firstMs = schedules.nextRun(window, settledMs);
  const nextMs = schedules.nextRun(window, Math.max(settledMs, nowMs - durationMs));
  return firstMs === undefined || nextMs === undefined ? undefined : { settledMs, firstMs, nextMs, durationMs };
}

/** Returns why a maintenance window leaves a node out; undefined if it updates the node. */
export function whyNotMaintained({ os_update: report, policy }: Node): string | undefined {
  if (policy?.reboot === false) return forbidsReboot;
  if (!report) return lacksUpdater;
  return report.updater === 'rauc' ? hasNoPackageSource : undefined;
}

/** Checks whether `planWindow` has anything to decide. */
export function isWindowDue({ nowMs, schedules, tables }: ClusterSnapshot): boolean {
  const openings = openingsOf(tables.meta?.record, schedules, nowMs);
  if (!openings) return false;
  return openings.firstMs <= nowMs || (tables.reboot !== undefined && awaitsAdmission(tables.reboot.record));
}

/** Plans the next change for the maintenance window: it admits a machine, starts a run, or records why it cannot. */
export function planWindow(snapshot: ClusterSnapshot, facts: WindowFacts): WindowPlan {
  const { nowMs, schedules, tables } = snapshot;
  const meta = tables.meta?.record;
  const openings = openingsOf(meta, schedules, nowMs);
  if (!meta || !openings) return {};

  const run = tables.reboot?.record;
  if (run?.window && awaitsAdmission(run)) {
    if (facts.hasCriticalProblem || nowMs >= timeOf(run.window.ends_at)) return {};
    // The machine's timeout begins now.
    return { run: { ...run, since: timestamp(nowMs), window: { ...run.window, admitted: run.done + 1 } } };
  }

  const { durationMs, firstMs, nextMs, settledMs } = openings;
  if (firstMs > nowMs) return {};
  if (nextMs > nowMs) return withLast(meta, missedWindow(meta, firstMs, nowMs));

  const openedAt = timestamp(nextMs);
  const planned = planSteps(snapshot, facts);
  if ('blockedBy' in planned) {
    const problem = planned.blockedBy.slice(0, maxProblemLength);
    return withLast(meta, { opened_at: openedAt, settled_until: timestamp(settledMs), problem });
  }

  // The next window may open at the end of this one.
  const endMs = nextMs + durationMs;
  return {
    ...withLast(meta, { opened_at: openedAt, settled_until: timestamp(endMs - 1000) }),
    run: {
      steps: planned.steps,
      timeout_s: stepTimeoutS,
      window: { ends_at: timestamp(endMs), admitted: 1 },
      done: 0,
      since: timestamp(nowMs),
    },
  };
}

/**
 * Returns the meta record to write when an operator's run replaces the waiting run of a window. The window then starts
 * again afterwards, or reports that it could not. Undefined if no such run waits.
 */
export function postponeWindow({ meta, reboot }: ClusterTables): ClusterMeta | undefined {
  const last = meta && lastWindowOf(meta.record);
  if (!meta || !last || !reboot || !awaitsAdmission(reboot.record)) return undefined;

  const beforeOpening = timestamp(timeOf(last.opened_at) - 1000);
  return { ...meta.record, last_maintenance: { ...last, settled_until: beforeOpening, problem: otherRun } };
}

function withLast(meta: ClusterMeta, last: LastMaintenance): WindowPlan {
  return sameJson(last, meta.last_maintenance) ? {} : { meta: { ...meta, last_maintenance: last } };
}

/** Returns the record of a window that has ended without a run. It keeps the cause that a controller has seen. */
function missedWindow(meta: ClusterMeta, openedMs: number, nowMs: number): LastMaintenance {
  const last = lastWindowOf(meta);
  const settled = { settled_until: timestamp(nowMs) };
  if (last?.problem !== undefined && timeOf(last.opened_at) >= openedMs) return { ...last, ...settled };
  return { opened_at: timestamp(openedMs), ...settled, problem: 'no controller was leading while it was open' };
}

/** Returns the steps of a window's run, or why it must not start now. */
function planSteps(snapshot: ClusterSnapshot, facts: WindowFacts): { steps: RebootStep[] } | { blockedBy: string } {
  const blockedBy = whyBlocked(snapshot.tables, facts);
  if (blockedBy !== undefined) return { blockedBy };

  const nodes = maintainedNodes(snapshot.tables);
  const request = { nodes, isAll: true, isUpdate: true, systems: undefined, voters: facts.voters, machine: undefined };
  try {
    const { steps } = planReboot(snapshot, request);
    return steps.length > 0 ? { steps } : { blockedBy: 'no node has updater = "apt" in its node-agent.toml' };
  } catch (thrown) {
    if (thrown instanceof PhotonError) return { blockedBy: thrown.message };
    throw thrown;
  }
}

/** Returns the nodes that a window updates, by id. */
export function maintainedNodes({ nodes }: ClusterTables): Node[] {
  const all = [...nodes.keys()].sort().flatMap((id) => nodes.get(id)?.record ?? []);
  return all.filter((node) => whyNotMaintained(node) === undefined);
}

/** Returns what in the state of the cluster forbids an unattended update; undefined if nothing does. */
function whyBlocked(tables: ClusterTables, { hasCriticalProblem, voters }: WindowFacts): string | undefined {
  // Every node and the users of each stack can read the result, so it does not name the problem.
  if (hasCriticalProblem) return 'the cluster had a critical problem';
  if (isTooOldForWindow(tables.meta?.record)) return 'the last upgrade was not finished';
  if (!voters) return 'the members of the store were unknown';
  if (downMembersOf(voters)?.length) return 'a member of the store was down';

  const run = tables.reboot?.record;
  const hasOpenRun = run ? run.outcome === undefined : tables.invalid.has(keyOf(tables.clusterId, 'reboot'));
  if (hasOpenRun || [...tables.nodes.values()].some(({ record }) => isRebooting(record))) return otherRun;
  return undefined;
}

/**
 * Returns that the window has no machine to update, even before it opens. Otherwise returns why the last window has not
 * started its updates, until all its machines have checked for updates.
 */
export function windowFailure(tables: ClusterTables): Explained | undefined {
  const meta = tables.meta?.record;
  if (!meta?.maintenance_window) return undefined;

  const nodes = maintainedNodes(tables);
  if (nodes.length === 0) return explain('maintenance_without_nodes');

  const last = lastWindowOf(meta);
  if (last?.problem === undefined) return undefined;
  const hasCaughtUp = ({ os_update: report }: Node): boolean =>
    report?.state === 'done' && timeOf(report.update ?? '') >= timeOf(last.opened_at);
  if (nodes.every(hasCaughtUp)) return undefined;
  return explain('maintenance_not_started', { opened_at: last.opened_at, problem: last.problem });
}
