// The verify probe in a rollout: asks the agents for it through the assignments, and waives it if the previous revision
// fails it too. `health/verify.ts` is the agent's part.
// Guarantees: only an instance that an unfinished rollout has created waits for the probe. It must pass only if its
// revision has never completed a rollout. An old instance waits a minute at most for its own probe, and not at all on a
// lost node. A failure waives nothing while a service that the app may need is starting.
import { healthOf } from '#model/apps/defaults.ts';
import type { Assignment } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { oncePer } from '#model/core/once-per.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import type { InstanceView } from '#plan/apps/instances/instance-views.ts';
import { mayNeed } from '#plan/apps/rollouts/crash-loops.ts';
import { awaitsOthers } from '#plan/apps/rollouts/failed-verify.ts';
import type { RolloutState } from '#plan/apps/rollouts/rollout.ts';
import { failsVerify, verifyRequestOf } from '#plan/apps/rollouts/verify-request.ts';
import { planAction, replace, writtenKeys } from '#plan/core/cluster/context.ts';
import type { ManagedService } from './managed-service.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';

type VerifyProbe = NonNullable<Assignment['verify']>;

/** How long the previous revision must fail, so that one error does not waive the probe. */
const previousFailsAfterS = 5;
/** Longer than the timeout of one request. */
const maxPreviousWaitMs = 60_000;
/** How long a rollback waits at most for an app that fails. */
const maxRollbackWaitS = 30;

/**
 * Returns the verify probe of an instance that an unfinished rollout starts; undefined if it has none. A revision that
 * has never completed a rollout must `pass` it. A proven one, as in a rollback, only waits for a `result`. So does any
 * revision if the probe is waived, because the previous revision fails it too.
 */
export function probeOfNew(managed: ManagedService, assignment: Assignment): VerifyProbe | undefined {
  const { context, decision, service } = managed;
  const { tables } = context.snapshot;
  if (decision.rollout.state === 'complete' || assignment.revision !== decision.revision) return undefined;
  const request = verifyRequestOf(tables, service, assignment);
  if (!request) return undefined;

  if (isWaived(managed)) return { ...request, ready_after: 'result', fails_after_s: 0 };

  const startS = healthOf(service).start_period_s;
  const recorded = tables.revisions.get(service.name)?.get(decision.revision)?.record;
  if (recorded && !recorded.is_unproven)
    return { ...request, ready_after: 'result', fails_after_s: Math.min(startS, maxRollbackWaitS) };
  return { ...request, ready_after: 'pass', ...(!failsBecauseOfOthers(managed) && { fails_after_s: startS }) };
}

/** Returns the probe of an instance of the previous revision; undefined if its result would decide nothing. */
function probeOfPrevious(managed: ManagedService, assignment: Assignment): VerifyProbe | undefined {
  const { context, decision, service } = managed;
  const { from_revision: previous, state, unverified } = decision.rollout;
  const isOpen = state === 'progressing' || state === 'paused';
  if (!isOpen || unverified || assignment.revision !== previous) return undefined;

  const request = verifyRequestOf(context.snapshot.tables, service, assignment);
  return request && { ...request, ...(!failsBecauseOfOthers(managed) && { fails_after_s: previousFailsAfterS }) };
}

/** Adds the probes to the assignments of running instances, changes them, and removes them after the rollout. */
export function updateProbes(managed: ManagedService): void {
  const { context, decision, entry, running } = managed;
  // The probe then depends on other services, so no later plan may skip this one.
  if (running.some(({ record }) => failsVerify(record)))
    context.blocked.push({ key: entry.key, ...explain('verify_pending') });

  // The results stay until the status has the outcome.
  if (decision.rollout.state === 'complete' && !isRecordedAsComplete(managed)) return;

  let written: ReadonlySet<string> | undefined;
  for (const { assignment, node, ready, staysAsIs } of running) {
    if (!assignment || staysAsIs || node.health !== 'alive') continue;
    const { verify: current, ...withoutProbe } = assignment.record;
    const delaysReadiness = current?.ready_after !== undefined;
    const hasRequestedRevision = withoutProbe.revision === decision.revision;
    // Without its probe, an instance of an abandoned revision would become ready.
    if (delaysReadiness && !hasRequestedRevision && !ready) continue;
    const verify =
      delaysReadiness && hasRequestedRevision
        ? probeOfNew(managed, withoutProbe)
        : probeOfPrevious(managed, withoutProbe);
    if (sameJson(verify, current)) continue;

    // The next plan follows another change of the assignment.
    written ??= writtenKeys(context);
    if (written.has(assignment.key)) continue;
    planAction(context, 'assignment_write', assignment.key, `its verify probe ${verify ? 'changes' : 'ends'}`, [
      replace(assignment, { ...withoutProbe, ...(verify && { verify }) }),
    ]);
  }
}

/** Returns why an old instance must not stop yet; undefined if the rollout no longer needs the result of its probe. */
export function previousProbeWait(
  managed: ManagedService,
  { assignment, id, ready }: InstanceView,
): (Explained & { retryAt: number }) | undefined {
  const { context, decision } = managed;
  if (!ready || !assignment || !probeOfPrevious(managed, assignment.record)) return undefined;
  // After a failure it waits until the status has the waiver, which would otherwise be lost with the instance.
  if (previousInstancesOf(managed).some(({ record }) => record.verify === 'passed')) return undefined;

  const retryAt = (timeoutStartMs(context, decision.rollout.since) ?? 0) + maxPreviousWaitMs;
  return context.snapshot.nowMs < retryAt ? { ...explain('verify_previous', { instance: id }), retryAt } : undefined;
}

/**
 * Returns the rollout for the status. It has `unverified` while its verify probe is waived, and at its end if a ready
 * instance has not passed that probe.
 */
export function withUnverified(managed: ManagedService): RolloutState {
  const { decision, running } = managed;
  const { unverified: _waived, ...rollout } = decision.rollout;
  if (rollout.state !== 'complete') return isWaived(managed) ? { ...rollout, unverified: true } : rollout;
  if (isRecordedAsComplete(managed)) return decision.rollout;

  const hasNotPassed = ({ assignment, ready, record }: InstanceView): boolean =>
    ready && assignment?.record.verify?.ready_after === 'result' && record.verify !== 'passed';
  return running.some(hasNotPassed) ? { ...rollout, unverified: true } : rollout;
}

function isRecordedAsComplete({ context, decision, service }: ManagedService): boolean {
  const recorded = context.snapshot.tables.statuses.get(service.name)?.record.rollout;
  return recorded?.state === 'complete' && recorded.revision === decision.revision;
}

/** Checks whether a rollout need not pass its verify probe, because the previous revision fails it too. */
const isWaived = oncePer((managed: ManagedService): boolean => {
  if (managed.decision.rollout.unverified) return true;

  const previous = previousInstancesOf(managed);
  const hasFailed = ({ assignment, record }: InstanceView): boolean =>
    record.verify === 'failed' && assignment?.record.verify?.fails_after_s !== undefined;
  if (!previous.some(hasFailed) || previous.some(({ record }) => record.verify === 'passed')) return false;
  return !failsBecauseOfOthers(managed);
});

function previousInstancesOf({ beside, decision, running }: ManagedService): InstanceView[] {
  return [...running, ...beside].filter(
    ({ ready, record }) => ready && record.revision === decision.rollout.from_revision,
  );
}

/** Checks whether an instance fails its probe while a service that it may need is starting. */
const failsBecauseOfOthers = oncePer(({ context, service }: ManagedService): boolean => {
  const { instances, services, statuses } = context.snapshot.tables;
  const instancesOf = (name: string) => [...(instances.get(name)?.values() ?? [])].map(({ record }) => record);
  if (!instancesOf(service.name).some(failsVerify)) return false;

  const needed = [...services.values()].filter(({ record }) => mayNeed(service, record, false));
  const records = needed.map(({ modRevision, record }) => {
    const status = statuses.get(record.name)?.record;
    const isCurrent = status !== undefined && status.observed_mod_revision >= modRevision;
    return { service: record, status: isCurrent ? status : undefined, instances: instancesOf(record.name) };
  });
  return awaitsOthers(service, records);
});
