// Keeps the last valid state of missing or broken instance records with an assignment, and of broken assignments. It
// helps the controller, but is never required: a new controller starts without it.
// Guarantees: keeps nothing for a key with a valid record, nor for an instance whose assignment is deleted.
// The caller must: report every change of an instance or an assignment, one by one, in order.
import type { Assignment, ServiceInstance } from '#model/core/generated.ts';
import { keyOf, parseKey } from '#model/core/keys.ts';
import type { ClusterTables, LastKnown } from './snapshot.ts';

/** Updated by the controller for each change of the tables. */
export class LastKnownRecords implements LastKnown {
  readonly instances = new Map<string, ServiceInstance>();
  readonly assignments = new Map<string, Assignment>();

  /**
   * Runs `change`, which updates the tables for `key`, and remembers the last valid record that is lost by it: that of
   * an instance which is now missing or invalid but still has its assignment, or that of an assignment which is now
   * invalid. Forgets a remembered record once that no longer applies.
   */
  around(tables: ClusterTables, key: string, change: () => void): void {
    const parsed = parseKey(tables.clusterId, key);
    const service = parsed?.ids['service'] ?? '';
    const id = parsed?.ids['instance_id'] ?? '';
    const node = parsed?.ids['node_id'] ?? '';
    if (parsed?.kind === 'instance') {
      const validRecord = (): ServiceInstance | undefined => tables.instances.get(service)?.get(id)?.record;
      const before = validRecord() ?? this.instances.get(key);
      change();
      if (before && !validRecord() && isAssigned(tables, before)) this.instances.set(key, before);
      else this.instances.delete(key);
    } else if (parsed?.kind === 'assignment') {
      const validRecord = (): Assignment | undefined => tables.assignments.get(service)?.get(key)?.record;
      const before = validRecord() ?? this.assignments.get(key);
      change();
      if (before && tables.invalid.has(key)) this.assignments.set(key, before);
      else this.assignments.delete(key);

      // A remembered instance is forgotten with its assignment.
      const instanceKey = keyOf(tables.clusterId, 'instance', service, id);
      const instance = this.instances.get(instanceKey);
      if (instance?.node_id === node && !isAssigned(tables, instance)) this.instances.delete(instanceKey);
    } else {
      change();
      // The assignments that were invalid only because this run spec was missing are valid now.
      if (parsed?.kind === 'run-spec')
        for (const assignmentKey of this.assignments.keys())
          if (!tables.invalid.has(assignmentKey)) this.assignments.delete(assignmentKey);
    }
  }
}

/** Checks whether the store has an assignment for the instance, even an invalid one. */
function isAssigned(tables: ClusterTables, { node_id, service, instance_id }: ServiceInstance): boolean {
  const key = keyOf(tables.clusterId, 'assignment', node_id, service, instance_id);
  return tables.invalid.has(key) || (tables.assignments.get(service)?.has(key) ?? false);
}
