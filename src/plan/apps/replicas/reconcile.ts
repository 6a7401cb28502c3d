// Plans a managed service: its instances get the number, the revision and the placement that its record requests, in
// three steps.
// 1. classify: each instance and slot gets a state, with its reason. 2. budget: how many instances may start and stop
//    now.
// 3. act: the actions on each slot, within the budget.
import type { Entry } from '#model/store/entry.ts';
import type { Assignment, Service } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { ServiceReport } from '#plan/core/cluster/status.ts';
import { actOnSlots } from './act.ts';
import { writeAdoptions } from './adopt.ts';
import { type Budget, budgetOf } from './budget.ts';
import { canaryBudget, splitOffCanaries } from './canary.ts';
import { deleteEnded } from '#plan/apps/services/ending.ts';
import { deleteOrphan, decideOrphan, restoreOrphan } from '#plan/apps/services/orphans.ts';
import { serviceReportOf } from './report.ts';
import { recordRevisions } from '#plan/apps/rollouts/revisions.ts';
import { type BackUpBeforeUpdate, type ManagedService, observeService } from './managed-service.ts';
import { classifySlots } from './slots.ts';
import { hasRoom, type Pass, reportDrain } from './start.ts';
import { keepUpToDate } from '#plan/apps/services/sync-assignments.ts';
import { rebuildMember, recordPrimary } from './members.ts';
import { updateProbes } from './verify.ts';

/** Adds the actions for one service to the plan, and returns its status. */
export function planManaged(context: PlanContext, entry: Entry<Service>, backUp: BackUpBeforeUpdate): ServiceReport {
  const managed = observeService(context, entry, backUp);
  const { decision, image, imageWait } = managed;
  if (!image && !imageWait)
    context.blocked.push({ key: entry.key, ...explain('image_pending', { image: entry.record.run?.image ?? '' }) });
  // A login or a build may take days, in which the previous revision needs its instances.
  if (!image && (!imageWait || decision.target.revision === decision.revision)) return serviceReportOf(managed, []);
  // The next plan does the rest, so that no two actions write the same instance.
  if (recordPrimary(managed) || rebuildMember(managed, (slot) => hasRoom(managed, slot)))
    return serviceReportOf(managed, []);
  const orphans = Map.groupBy(managed.parts.orphans, (orphan) => decideOrphan(context, orphan));

  const staying = [...(orphans.get('restore') ?? []), ...(orphans.get('stay') ?? [])];
  const deletedBySuccessor: Pass['deletedBySuccessor'] = new Set();
  const planGroup = (group: ManagedService, budget: Budget): Pass => {
    const { blocked, slots } = classifySlots(
      group,
      staying.filter((orphan) => group.parts.orphans.includes(orphan)),
    );
    const pass: Pass = { managed: group, budget, blocked, deletedBySuccessor, waitsForEnd: undefined };
    actOnSlots(pass, slots);
    reportDrain(pass);
    return pass;
  };

  const { canaries, replicas } = splitOffCanaries(managed);
  const { blocked, budget } = planGroup(replicas, budgetOf(replicas));
  if (canaries) blocked.push(...planGroup(canaries, canaryBudget(canaries, budget)).blocked);

  maintainRecords({ managed, deletedBySuccessor }, orphans);
  return serviceReportOf(managed, blocked);
}

/** Updates the records that depend on the instances, whatever happens to the slots. */
function maintainRecords(
  { managed, deletedBySuccessor }: Pick<Pass, 'deletedBySuccessor' | 'managed'>,
  orphans: ReadonlyMap<string, readonly Entry<Assignment>[]>,
): void {
  const { adoptions, context, decision, entry, parts } = managed;
  writeAdoptions(context, adoptions);
  for (const orphan of orphans.get('delete') ?? []) deleteOrphan(context, orphan);
  for (const orphan of orphans.get('restore') ?? []) restoreOrphan(context, orphan);
  deleteEnded(context, parts, (view) => deletedBySuccessor.has(view));
  keepUpToDate(context, entry, parts, decision);
  updateProbes(managed);
  recordRevisions(managed);
}
