// Finds the copies that a slot can continue on if its record is behind, as after a restore of the cluster from before a
// move. Pure.
// Guarantees: a report only names a copy; only an operator's `volume bind` adopts it. A marked copy, or that of another
// slot, never counts.
import type { Node, Service, ServiceInstance, Volume } from '#model/core/generated.ts';
import { isMachineFile, replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import { missingCopies } from './copies.ts';

export interface DataFacts {
  /** Those whose agents report. */
  liveNodes: readonly Node[];
  volumes: readonly Volume[];
  instances: readonly ServiceInstance[];
}

export function dataFactsOf({ instances, liveness, nodes, volumes }: ClusterTables): DataFacts {
  return {
    liveNodes: [...nodes].flatMap(([id, { record }]) => (liveness.has(id) ? record : [])),
    volumes: entriesOf(volumes).map(({ record }) => record),
    instances: entriesOf(instances).map(({ record }) => record),
  };
}

/** Checks whether the slots of a service have one current copy each, which may be on any node. */
export function mayAdopt({ mode, run }: Pick<Service, 'mode' | 'run'>): boolean {
  return mode !== 'global' && !replicatedVolumeOf(run);
}

/** Returns the volumes of a slot that its instance reports as missing. */
export function missingOf({ instances }: DataFacts, { node_id: node, service, slot }: Volume): string[] {
  return instances
    .filter((instance) => instance.service === service && String(instance.slot) === slot && instance.node_id === node)
    .flatMap(missingCopies);
}

/** Returns why a slot can't start on its recorded copy; undefined if it can. */
export function whyUnusable(facts: DataFacts, record: Volume): 'silent' | 'marked' | 'missing' | undefined {
  const home = facts.liveNodes.find(({ node_id: id }) => id === record.node_id);
  if (!home) return 'silent';
  if (record.sources.some((source) => home.marked_volumes?.includes(source))) return 'marked';
  return missingOf(facts, record).length > 0 ? 'missing' : undefined;
}

/** Checks whether a volume of a slot is marked on another node, or belongs to a record there. */
export function conflictsOn({ liveNodes, volumes }: DataFacts, { sources }: Volume, node: Node): boolean {
  // The agents of one machine share its volumes.
  const sharing = liveNodes.filter(
    (candidate) => candidate === node || (node.machine_id !== undefined && candidate.machine_id === node.machine_id),
  );
  const recorded = volumes.flatMap((volume) =>
    sharing.some(({ node_id: id }) => id === volume.node_id) ? volume.sources : [],
  );
  return sources.some(
    (source) => node.marked_volumes?.includes(source) || (!isMachineFile(source) && recorded.includes(source)),
  );
}

/**
 * Returns the volumes that a slot could adopt on a node, which reports copies that no record names. Another node must
 * have all named volumes of the slot, without a conflict; of its bind mounts, only those with files are reported. On the
 * slot's own node, these are the volumes that its instance reports as missing, because the copy there has another
 * identity.
 */
export function adoptableOn(facts: DataFacts, record: Volume, node: Node): string[] {
  const paths = (node.previous_bind_mounts ?? []).filter((path) => !isMachineFile(path));
  const reported = [...(node.volumes ?? []), ...paths];
  const unmarkedCopies = record.sources.filter(
    (source) => reported.includes(source) && !node.marked_volumes?.includes(source),
  );
  // The slot leaves all its data behind, so a part of its named volumes is no copy.
  const isWhole = record.sources.every((source) => source.startsWith('/') || unmarkedCopies.includes(source));
  if (node.node_id !== record.node_id) return isWhole && !conflictsOn(facts, record, node) ? unmarkedCopies : [];
  const missing = missingOf(facts, record);
  return missing.every((source) => unmarkedCopies.includes(source)) ? missing : [];
}
