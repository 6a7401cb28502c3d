// Derives the records that sidecars read instead of services. Runs beside the cluster planner.
// Guarantees: pure; a service that is invalid, or deleted with instances left, keeps what its last valid record said.
// The caller must: write these actions before all others, so that no instance is placed before its record exists.
import { targetSpecOf } from '#model/call-target.ts';
import type { Entry } from '#model/entry.ts';
import type { CallTarget, Service } from '#model/generated.ts';
import { sameJson } from '#model/json.ts';
import { keyOf } from '#model/keys.ts';
import { reservedService } from '#model/validation/rules.ts';
import { publishedAuth } from './forward-auth.ts';
import type { ClusterAction } from './state/actions.ts';
import { indexInvalid, type InvalidIndex } from './state/invalid-records.ts';
import type { ClusterTables } from './state/snapshot.ts';

/** The record that was found to match a service, as each pass asks about all services. */
const matching = new WeakMap<Entry<Service>, Entry<CallTarget>>();

/** One write for each record that differs from its service. */
export function planCallTargets(tables: ClusterTables): ClusterAction[] {
  const invalid = indexInvalid(tables.invalid);
  const asked = new Set(publishedAuth(tables).map(({ auth }) => auth.service));
  const names = new Set(asked);
  for (const [name, entry] of tables.services)
    if (!matching.has(entry) || matching.get(entry) !== tables.targets.get(name)) names.add(name);
  for (const table of [tables.targets, tables.instances, invalid.services, invalid.targets])
    for (const name of table.keys()) if (!tables.services.has(name)) names.add(name);
  names.delete(reservedService);
  return [...names].sort().flatMap((name) => planTarget(tables, invalid, name, asked.has(name)));
}

/** `isAsked`: a route has it in `forward_auth`. */
function planTarget(tables: ClusterTables, invalid: InvalidIndex, name: string, isAsked: boolean): ClusterAction[] {
  const [service, current, broken] = [tables.services.get(name), tables.targets.get(name), invalid.targets.get(name)];
  const isInvalid = invalid.services.has(name);
  const remains = isInvalid || tables.instances.has(name) || tables.assignments.has(name) || invalid.partsOf.has(name);
  // Sidecars remember the content of a record that became invalid, and nothing here can replace it.
  if (!service && remains && (current?.record.spec || broken)) return [];
  const bare = remains ? { service: name, ...(isInvalid && { invalid: true }) } : undefined;
  const record = service ? { service: name, spec: { ...targetSpecOf(service.record), ...(isAsked && { has_routes: true }) } } : bare;
  if (current && sameJson(current.record, record)) {
    if (service && !isAsked) matching.set(service, current);
    return [];
  }
  const key = keyOf(tables.clusterId, 'call-target', name);
  const source = {
    key: keyOf(tables.clusterId, 'service', name),
    modRevision: (service ?? invalid.services.get(name))?.modRevision ?? 0,
  };
  const writes = [{ key, ...(record && { record }), expect: (current ?? broken)?.modRevision ?? 0 }];
  // A newer service must not hold back its record: the instances of this plan are placed anyway.
  const guards = service ? [] : [source];
  return [{ kind: 'target_write', key, reason: record ? 'its service changed' : 'its service is deleted', writes, guards }];
}
