// Records what an operator has granted by writing an instance: its port, for the service as the operator saw it (ADR
// 13).
// Guarantees: no later change of the service changes the result, even one that precedes the controller's first plan.
// Callers must: write no instance for which `awaitsDecision` holds, as its revision shows which service the operator
// saw.
import { desiredOf } from '#model/apps/defaults.ts';
import { compareTexts } from '#model/core/compare.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Assignment, Service, ServiceInstance } from '#model/core/generated.ts';
import { reservedService } from '#model/network/rules.ts';
import { grantedByRegistering } from '#plan/grants/grants.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';

/** Checks whether an operator has written the instance, and the controller has not recorded yet what that grants. */
export function awaitsDecision(record: ServiceInstance, assignment: Assignment | undefined): boolean {
  const isOfController =
    record.revision !== undefined || assignment?.managed === true || record.service === reservedService;
  return !isOfController && record.granted_for === undefined && desiredOf(record) === 'running';
}

/**
 * Plans `granted_for` of the instances that lack it, once their service is valid. Returns whether it planned anything.
 */
export function decideRegistrations(context: PlanContext, name: string): boolean {
  const { assignments, instances, services } = context.snapshot.tables;
  const service = services.get(name);
  if (!service) return false;
  const before = context.actions.length;
  const byHand = [...(instances.get(name)?.values() ?? [])].filter(({ record }) => record.revision === undefined);
  for (const entry of byHand.sort((a, b) => compareTexts(a.key, b.key))) {
    const { key, record } = entry;
    const assignment = assignments.get(name)?.get(context.key('assignment', record.node_id, name, record.instance_id));
    if (!awaitsDecision(record, assignment?.record)) continue;
    const granted = isMeant(service, entry) ? grantedByRegistering(service.record) : 'none';
    planAction(context, 'instance_grant', key, 'an operator wrote it', [
      replace(entry, { ...record, granted_for: granted }),
    ]);
  }
  return context.actions.length > before;
}

/**
 * Checks whether an instance was written for this record of its service. It may precede the first one, if it asks for a
 * sidecar itself.
 */
function isMeant(service: Entry<Service>, instance: Entry<ServiceInstance>): boolean {
  const isFirst = service.createRevision === service.modRevision;
  return service.modRevision <= instance.modRevision || (isFirst && instance.record.mesh_port !== undefined);
}
