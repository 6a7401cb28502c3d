// Ends the instances and the runs of a deleted service, and then deletes its other records.
import { explain } from '#model/explain/reasons.ts';
import { servicePartsOf } from '#plan/apps/instances/instance-views.ts';
import { deleteEnded, endInstance } from '#plan/apps/services/ending.ts';
import { endOrphan } from '#plan/apps/services/orphans.ts';
import { planAction, remove } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { endRuns, forgetRuns, isHeldForRun } from '#plan/jobs/jobs.ts';

/**
 * Plans the next step in cleaning up after a deleted service. It waits until no route leads to it (`isRouted`), then
 * ends its instances and job runs, and last deletes its status and its revisions. Instances without slot and assignment
 * were registered by an operator, who must delete them.
 */
export function planRemoved(context: PlanContext, name: string, isRouted: boolean): void {
  const parts = servicePartsOf(context, name, 0);
  const { tables } = context.snapshot;
  if (isRouted) {
    context.blocked.push({ key: context.key('service', name), ...explain('routed') });
    return;
  }
  for (const view of parts.instances) {
    const isManaged = view.assignment !== undefined || view.record.slot !== undefined;
    if (isManaged) endInstance(context, view, 'its service is deleted');
  }
  for (const orphan of parts.orphans) endOrphan(context, orphan);
  deleteEnded(
    context,
    parts,
    (view) => (!view.assignment && view.record.slot === undefined) || isHeldForRun(context, view),
  );

  const remaining = parts.instances.filter((view) => view.assignment !== undefined || view.record.slot !== undefined);
  const isStillStopping = remaining.some((view) => !isHeldForRun(context, view)) || parts.orphans.length > 0;
  if (isStillStopping) endRuns(context, name);
  if (isStillStopping || (context.invalid.partsOf.get(name) ?? []).length > 0) return;
  forgetRuns(context, name, 'its service is deleted');
  if (remaining.length > 0) return;

  const status = tables.statuses.get(name);
  if (status) planAction(context, 'status_delete', status.key, 'its service is deleted', [remove(status)]);
  const revisions = [...(tables.revisions.get(name)?.values() ?? [])].sort((a, b) => (a.key < b.key ? -1 : 1));
  for (const entry of revisions)
    planAction(context, 'revision_delete', entry.key, 'its service is deleted', [remove(entry)]);
}
