// Data that nodes have and no record names, as after a restore of the store. Pure.
// Guarantees: a report attracts no instance, and affects no slot whose node is known. It only lets a new slot wait for
// an operator. A missing report does the same, but only from a restore until the node's first whole report.
import { runOfSlot } from '#model/volumes/mounts.ts';
import type { Node, NodeReport, Run } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { isImageVolume } from '#model/volumes/slot-volumes.ts';
import { machineOf } from '#plan/nodes/node-health.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { Subject } from './shared.ts';

const maxNames = 256;
const maxCharacters = 12_000;
const maxShown = 4;
const volumeName = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,254}$/;

/**
 * Returns the names for a report, sorted; undefined if they are too many, as a part would claim that the others are
 * absent.
 */
export function reportableVolumes(names: readonly string[]): string[] | undefined {
  const valid = [...new Set(names)].filter((name) => volumeName.test(name)).sort();
  return valid.length > maxNames || valid.join('').length > maxCharacters ? undefined : valid;
}

interface Mounting {
  run?: Subject['run'];
  slot?: number;
}

/** Returns the cluster's named volumes that an instance mounts, without those of its image. */
export function namedVolumesOf({ run, slot }: Mounting): string[] {
  return (runOfSlot(run, slot)?.volumes ?? []).flatMap(({ driver_opts: share, external, source }) =>
    external || share || source.startsWith('/') ? [] : source,
  );
}

/**
 * Returns the node with the volumes of its report. A new volume that no assignment mounts and no volume record names
 * goes into `unrecorded_volumes`. A volume that the node's record had is not new, even if an operator has released it.
 */
export function withVolumes(
  tables: ClusterTables,
  record: Node,
  report: Pick<NodeReport, 'volumes' | 'volumes_epoch'>,
): Node {
  const { unrecorded_volumes: previouslyUnrecorded = [], volumes: previousVolumes = [], ...rest } = record;
  const volumes = reportableVolumes(report.volumes ?? previousVolumes);
  if (!volumes) return record;
  const added = volumes.filter((name) => !previousVolumes.includes(name));
  const assignments = added.length === 0 ? [] : recordsOn(tables, tables.assignments, record.node_id);
  const isMounted = (name: string): boolean =>
    assignments.some((assignment) => namedVolumesOf(assignment).includes(name) || isImageVolume(name, assignment));
  const unexplained = volumes.filter(
    (name) => previouslyUnrecorded.includes(name) || (added.includes(name) && !isMounted(name)),
  );
  const unrecorded = withoutRecorded(tables, record.node_id, unexplained);
  // A node that could lower its epoch would stop new slots at any time.
  const epoch = report.volumes_epoch === epochOf(tables) ? report.volumes_epoch : record.volumes_epoch;
  if (sameJson([volumes, unrecorded], [previousVolumes, previouslyUnrecorded]) && epoch === record.volumes_epoch)
    return record;
  return {
    ...rest,
    ...(volumes.length > 0 && { volumes }),
    ...(unrecorded.length > 0 && { unrecorded_volumes: unrecorded }),
    ...(epoch !== undefined && { volumes_epoch: epoch }),
  };
}

/**
 * Returns the volumes in which an instance expects data of its node. A sent directory that it only reads is the same on
 * each node.
 */
export function volumesWithData(run: Pick<Run, 'volumes'> | undefined): NonNullable<Run['volumes']> {
  return (run?.volumes ?? []).filter(
    ({ content, local, read_only: isReadOnly }) => local !== false && !(isReadOnly && content),
  );
}

/**
 * Returns why a slot without data of its own must wait: a node has a matching volume that no record names, or has not
 * reported its volumes since the store was restored. `isShared`: a record names a node for it, so that missing reports
 * do not matter.
 */
export function whyDataMayExist(tables: ClusterTables, subject: Subject, isShared: boolean): Explained | undefined {
  const { run, service, slot } = subject;
  const named = namedVolumesOf({ run: { volumes: volumesWithData(run) }, slot });
  if (named.length === 0 && run?.image_volumes === undefined) return undefined;
  const all = [...tables.nodes.values()].map(({ record }) => record).sort((a, b) => (a.node_id < b.node_id ? -1 : 1));
  // With one machine, the slot starts there anyway.
  if (new Set(all.map(({ node_id: id }) => machineOf(tables, id))).size < 2) return undefined;
  const found = all.flatMap(({ node_id: node, unrecorded_volumes: names = [] }) => {
    const needed = names.filter((name) => named.includes(name) || isImageVolume(name, subject));
    return withoutRecorded(tables, node, needed).map((name) => ({ name, node }));
  });
  const volume = `${service}/${slot}`;
  if (found.length > 0) {
    const nodes = [...new Set(found.map(({ node }) => node))].slice(0, maxShown);
    return explain('data_unrecorded', {
      volumes: found.slice(0, 2 * maxShown).map(({ name, node }) => `${name} on ${node}`),
      nodes,
      volume,
    });
  }
  // No agent has run on a node without a heartbeat.
  const unreported = all.filter(
    ({ last_heartbeat: seen, volumes_epoch: epoch = 0 }) => seen !== undefined && epoch < epochOf(tables),
  );
  if (isShared || unreported.length === 0) return undefined;
  return explain('data_unreported', { nodes: unreported.slice(0, maxShown).map(({ node_id: id }) => id), volume });
}

function epochOf({ meta }: ClusterTables): number {
  return meta?.record.epoch ?? 0;
}

function withoutRecorded(tables: ClusterTables, nodeId: string, names: readonly string[]): string[] {
  const recorded =
    names.length === 0 ? [] : recordsOn(tables, tables.volumes, nodeId).flatMap(({ sources }) => sources);
  return names.filter((name) => !recorded.includes(name));
}

/** Returns the records of all nodes on this node's machine, as their agents share its volumes. */
function recordsOn<R extends { node_id: string }>(
  tables: ClusterTables,
  table: ReadonlyMap<string, ReadonlyMap<string, { record: R }>>,
  nodeId: string,
): R[] {
  const machine = machineOf(tables, nodeId);
  const records = [...table.values()].flatMap((row) => [...row.values()].map(({ record }) => record));
  return records.filter(({ node_id: id }) => machineOf(tables, id) === machine);
}
