// The leading controller starts the rolling update of a maintenance window, and admits each of its machines.
// Guarantees: all progress is in the records, so a new leader continues. A window and its run are written together.
import type { AlertsOptions } from '#controller/alerts/alerts.ts';
import { factsOf } from '#controller/alerts/problem-facts.ts';
import { keyOf } from '#model/core/keys.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { ClusterSnapshot } from '#plan/core/cluster/snapshot.ts';
import type { Voter } from '#plan/reboots/impact.ts';
import { isWindowDue, planWindow } from '#plan/reboots/window.ts';
import type { ClusterPorts, Timer } from '#platform/ports.ts';
import { repeatSpread } from '#platform/time/periodic.ts';
import { commitOne, isDone } from '#store/commit.ts';

interface Options extends ClusterPorts, Required<Pick<AlertsOptions, 'findProblems' | 'inspect' | 'lead'>> {
  /** Returns undefined unless the controller has read all records from a trusted store. */
  snapshot(): ClusterSnapshot | undefined;
  voters(): Promise<Voter[]>;
}

const everyMs = 5000;

/** Follows the maintenance window until it is cancelled. */
export function startMaintenanceWindow(options: Options): Timer {
  return repeatSpread(
    options,
    everyMs,
    () => advanceWindow(options),
    (err) => options.log.warn({ err }, 'could not check the maintenance window; retrying'),
  );
}

async function advanceWindow(options: Options): Promise<void> {
  const { clusterId, log, store } = options;
  const before = options.lead()?.fence && options.snapshot();
  if (!before || !isWindowDue(before)) return;

  const voters = await options.voters().catch(() => undefined);
  const access = await options.inspect().catch(() => undefined);

  // The records may have changed while the store responded.
  const lead = options.lead();
  const snapshot = options.snapshot();
  if (!lead?.fence || !snapshot) return;
  const problems = options.findProblems(factsOf(clusterId, lead, { leader: 'this', nowMs: snapshot.nowMs, access }));
  const hasCriticalProblem = problems.some(({ severity }) => severity === 'critical');
  const { meta, run } = planWindow(snapshot, { hasCriticalProblem, voters });

  const { tables } = snapshot;
  const writes = [
    { key: keyOf(clusterId, 'cluster'), entry: tables.meta, record: meta },
    { key: keyOf(clusterId, 'reboot'), entry: tables.reboot, record: run },
  ].flatMap(({ entry, key, record }) =>
    record ? { key, expect: entry?.modRevision ?? 0, value: encodeRecord(record) } : [],
  );
  if (writes.length === 0) return;
  if (isDone(await commitOne(store, { writes }, lead.fence)) && meta)
    log.info({ ...meta.last_maintenance }, 'the maintenance window has a new state');
}
