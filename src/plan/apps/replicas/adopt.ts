// Adopts instances of a managed service that an operator wrote by hand: pins them to their node and gives them a slot.
// Guarantees: an instance whose port is in use by another one is not adopted, and the status of the service reports it.
// Nor is one that is registered for another program: a deployer can add `run`. No call reaches an adopted instance
// before its agent reports it.
import { extraPortsOf } from '#model/network/ports.ts';
import { meshModeOf } from '#model/network/defaults.ts';
import type { Service, ServiceInstance } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { volumeWrites } from '#plan/volumes/placement.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { NodeUse } from '#plan/placement/node-usage.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import type { BlockedSlot } from '#plan/core/cluster/status.ts';
import { sameJson } from '#model/core/json.ts';
import { appAddressOf, managedAssignment, takeExtraPorts, withLocalPorts } from '#plan/apps/services/assignments.ts';
import type { InstanceSpec } from '#plan/apps/rollouts/spec.ts';
import type { InstanceView, ServiceParts } from '#plan/apps/instances/instance-views.ts';
import { expectingCopies } from '#plan/volumes/copies.ts';
import { buildWait } from '#plan/apps/rollouts/builds.ts';

/** The decision about one manual instance. */
export interface Adoption {
  view: InstanceView;
  /** The adopted record; absent if the instance can't be adopted. */
  record?: ServiceInstance;
  writes: RecordWrite[];
  /** Why it can't be adopted. */
  blocked?: BlockedSlot;
}

/** Decides for each manual instance whether it can be adopted. `writeAdoptions` adds the result to the plan. */
export function adoptManual(context: PlanContext, target: InstanceSpec, { instances }: ServiceParts): Adoption[] {
  const manual = instances.filter(isManual);
  if (manual.length === 0) return [];
  const takenSlots = new Set(instances.map(({ record }) => record.slot));
  return manual.map((view) => {
    const nodeUse = context.fleet().use(view.node.id);
    const blocked = whyNotAdopted(target.service, view, nodeUse) ?? buildWait(context, target);
    if (blocked || !nodeUse) return { view, writes: [], ...(blocked && { blocked }) };
    const slot = view.record.slot ?? lowestFree(takenSlots);
    takenSlots.add(slot);
    return { view, ...adopt(context, target, { ...view.record, slot }, view, nodeUse) };
  });
}

/**
 * Returns the instances with the adopted records. An adopted instance stays as it is until the store has these records.
 */
export function withAdopted(instances: InstanceView[], adoptions: readonly Adoption[]): InstanceView[] {
  if (adoptions.length === 0) return instances;
  const adopted = new Map(adoptions.map((adoption) => [adoption.view, adoptedView(adoption)]));
  return instances.map((view) => adopted.get(view) ?? view);
}

/**
 * Returns the view of an adopted instance. One that has yet to start replaces no other one yet, whatever state was
 * written by hand.
 */
function adoptedView({ record, view }: Adoption): InstanceView {
  const unready = record?.state === 'starting' && { ready: false, available: false, mayServe: false, slow: false };
  return { ...view, record: record ?? view.record, staysAsIs: true, ...unready };
}

/** Adds one action for each possible adoption. */
export function writeAdoptions(context: PlanContext, adoptions: readonly Adoption[]): void {
  for (const { view, writes } of adoptions)
    if (writes.length > 0)
      planAction(
        context,
        'instance_adopt',
        view.entry.key,
        'it was written by hand and counts towards the replicas',
        writes,
      );
}

function isManual({ assignment, staysAsIs, gone, record, isEnding }: InstanceView): boolean {
  if (isEnding || gone || staysAsIs) return false;
  return record.slot === undefined || record.revision === undefined || assignment?.record.managed === false;
}

function whyNotAdopted(
  service: Service,
  { assignment, id, node, record }: InstanceView,
  use: NodeUse | undefined,
): BlockedSlot | undefined {
  if (assignment?.record.managed === false) return explain('still_registered', { instance: `${service.name}/${id}` });
  if (!use) return explain('node_unknown', { instance: id, node: node.id });
  const isShared = use.ports.isShared(appAddressOf(use, meshModeOf(service)), record.port);
  return isShared ? explain('port_conflict', { instance: id, node: node.id, port: record.port }) : undefined;
}

/** Returns the record and the writes with which the controller takes over an instance that was written by hand. */
function adopt(
  context: PlanContext,
  target: InstanceSpec,
  record: ServiceInstance,
  { assignment: before, entry }: InstanceView,
  use: NodeUse,
): Pick<Adoption, 'record' | 'writes'> {
  const meshPort =
    meshModeOf(target.service) === 'none'
      ? undefined
      : (record.mesh_port ?? use.ports.allocate(use.node.ip, use.range));
  const instance: ServiceInstance = {
    ...record,
    ip: use.node.ip,
    ...(!before && { state: 'starting' }),
    pinned: true,
    revision: target.revision,
    desired: 'running',
    ...(meshPort !== undefined && { mesh_port: meshPort }),
    ...(record.extra_ports ? {} : takeExtraPorts(use, target.service, extraPortsOf(target.spec))),
  };
  const assignment = expectingCopies(context.snapshot.tables, managedAssignment(use, target, instance));
  const key = context.key('assignment', instance.node_id, instance.service, instance.instance_id);
  const writes: RecordWrite[] = [
    replace(entry, withLocalPorts(instance, assignment)),
    ...volumeWrites(context, assignment),
  ];
  if (!before) writes.push({ key, record: assignment, expect: 0 });
  else if (!sameJson(before.record, assignment)) writes.push(replace(before, assignment));
  return { record: instance, writes };
}

function lowestFree(taken: ReadonlySet<number | undefined>): number {
  let slot = 0;
  while (taken.has(slot)) slot++;
  return slot;
}
