// Data that nodes have and no record names, as after a restore of the store. Pure.
// Guarantees: a report attracts no instance, and affects no slot whose node is known. It only lets a new slot wait for an operator.
import { dataVolumes, runOfSlot } from '#model/defaults.ts';
import type { Node, Run } from '#model/generated.ts';
import { sameJson } from '#model/json.ts';
import { machineOf } from '#plan/cluster/nodes/node-health.ts';
import type { ClusterTables } from '#plan/cluster/state/snapshot.ts';
import type { Subject } from './shared.ts';

const mostNames = 256;
const mostCharacters = 12_000;
const volumeName = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,254}$/;

/** As many of these names as a report may have, sorted. */
export function reportableVolumes(names: readonly string[]): string[] {
  let left = mostCharacters;
  const valid = [...new Set(names)].filter((name) => volumeName.test(name)).sort();
  return valid.slice(0, mostNames).filter(({ length }) => (left -= length) >= 0);
}

/** The cluster's named volumes that an instance mounts. */
export function namedVolumesOf({ run, slot }: { run?: Pick<Run, 'volumes'> | undefined; slot?: number }): string[] {
  return (runOfSlot(run, slot)?.volumes ?? []).flatMap(({ external, source }) => (external || source.startsWith('/') ? [] : source));
}

/** The record with the volumes of its report. A volume that the record had is known, also if an operator has released it since. */
export function withVolumes(tables: ClusterTables, record: Node, reported: readonly string[] | undefined): Node {
  if (!reported) return record;
  const { unrecorded_volumes: before = [], volumes: known = [], ...rest } = record;
  const volumes = reportableVolumes(reported);
  const added = volumes.filter((name) => !known.includes(name));
  const mounted = added.length === 0 ? [] : recordsOn(tables, tables.assignments, record.node_id).flatMap(namedVolumesOf);
  const open = volumes.filter((name) => before.includes(name) || (added.includes(name) && !mounted.includes(name)));
  const unrecorded = withoutRecorded(tables, record.node_id, open);
  if (sameJson([volumes, unrecorded], [known, before])) return record;
  return { ...rest, ...(volumes.length > 0 && { volumes }), ...(unrecorded.length > 0 && { unrecorded_volumes: unrecorded }) };
}

/** The unrecorded data that a slot without data of its own may miss, as `VOLUME on NODE`. */
export function unrecordedFor(tables: ClusterTables, { run, slot }: Subject): string[] {
  const written = namedVolumesOf({ run: { volumes: dataVolumes(run) }, slot });
  if (written.length === 0) return [];
  const ids = [...tables.nodes.keys()];
  const found = [...tables.nodes.values()].flatMap(({ record: { node_id: id, unrecorded_volumes: names = [] } }) => {
    const needed = names.filter((name) => written.includes(name));
    return withoutRecorded(tables, id, needed).map((name) => `${name} on ${id}`);
  });
  // With one machine, the slot starts there anyway.
  return found.length > 0 && new Set(ids.map((id) => machineOf(tables, id))).size > 1 ? found.sort() : [];
}

function withoutRecorded(tables: ClusterTables, nodeId: string, names: readonly string[]): string[] {
  const recorded = names.length === 0 ? [] : recordsOn(tables, tables.volumes, nodeId).flatMap(({ sources }) => sources);
  return names.filter((name) => !recorded.includes(name));
}

/** Agents on one machine share its volumes. */
function recordsOn<R extends { node_id: string }>(
  tables: ClusterTables,
  table: ReadonlyMap<string, ReadonlyMap<string, { record: R }>>,
  nodeId: string,
): R[] {
  const machine = machineOf(tables, nodeId);
  const records = [...table.values()].flatMap((row) => [...row.values()].map(({ record }) => record));
  return records.filter(({ node_id: id }) => machineOf(tables, id) === machine);
}
