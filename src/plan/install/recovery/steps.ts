// Lists the commands that finish a restore of the cluster while other machines still run. Pure.
// Guarantees: advises no restore of a backup for a service that a machine still runs, whose data is newer.
import { commandLine } from '#model/core/advice.ts';
import { rebuildCommand, restoreCommand } from '#model/core/commands.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import { backupOf } from '#plan/moves/restore-request.ts';
import { hasLostImage } from '#plan/stacks/built-images.ts';
import { concerns, movesOf, slotName } from '#plan/volumes/move-record.ts';
import { groupsOn } from '#plan/moves/group.ts';
import { type NodeState, unknownWorkloads } from './restore.ts';

/** A purpose, and its commands in order. */
export interface RestoreStep {
  text: string;
  commands: string[];
}

/** Returns the remaining steps. `states`: of the machines that `cluster reconnect` has reached. */
export function restoreSteps(tables: ClusterTables, states: readonly NodeState[] = []): RestoreStep[] {
  const { confirmed, node_id: lostId = '' } = tables.meta?.record.restore ?? {};
  const lost = tables.nodes.get(lostId)?.record;
  const apis = [...tables.controllers.values()].flatMap(({ record }) => record.api);
  const isReplaced =
    states.some(({ node_id: id }) => id === lostId) || apis.some((api) => api.includes(`//${lost?.ip}:`));
  const others = [...tables.nodes.values()].flatMap(({ record }) => (record === lost ? [] : record));
  const unbuilt = [...tables.services.values()]
    .map(({ record }) => record)
    .filter((service) => hasLostImage(service, others));
  const stacks = [...new Set(unbuilt.flatMap(({ stack }) => tables.stacks.get(stack ?? '')?.record ?? []))];
  const slots = slotsToRestore(tables, lostId, states);
  // A node that was not checked may have newer data. A frozen cluster builds nothing, and a restore needs the image.
  const isEarly =
    isReplaced && !confirmed && others.every(({ node_id: id }) => states.some((state) => state.node_id === id));
  const early = slots.filter(({ service }) => isEarly && !unbuilt.some(({ name }) => name === service));
  const restores = (list: typeof slots, flag = ''): string[] =>
    list.map(
      (slot) => `${restoreCommand(slotName(slot)).text} ${isReplaced ? `--to ${lostId}` : '--machine-is-off'}${flag}`,
    );
  const assignments = entriesOf(tables.assignments).map(({ record }) => record);
  const unknown = states.flatMap((state) =>
    unknownWorkloads({ assignments }, state).map((id) => id.replace(/\/.*/, '')),
  );
  const restoreText = `If the disk of node/${lostId} is lost, restore the last backups of its volumes. Later writes are lost`;
  const steps: RestoreStep[] = [
    {
      text: `Deploy again what you changed after the backup and want to keep (${[...new Set(unknown)].join(', ')})`,
      commands: unknown.length > 0 ? [commandLine('deployFiles', { stack: 'STACK', detach: true })] : [],
    },
    { text: restoreText, commands: restores(early, ' --detach') },
    {
      text: 'Let the cluster continue. It stops the instances that it does not know; all volumes stay',
      commands: confirmed ? [] : [commandLine('confirmRestore')],
    },
    {
      text: 'After a minute, see what is missing. If a node has a newer copy of a volume, take it with volume bind, and restore no backup of it',
      commands: [commandLine('listProblems')],
    },
    {
      // A wait for the deployment would not end before the next step.
      text: `If images were lost with node/${lostId}, the controller builds those of commits. If problems shows rebuild_failed, or a stack has no repository, build them yourself. Continue once stack status shows that the build has ended`,
      commands: stacks.map((stack) => rebuildCommand(stack).text),
    },
    { text: restoreText, commands: restores(slots.filter((slot) => !early.includes(slot))) },
    {
      text: 'Remove the lost node',
      commands: lost && !isReplaced ? [commandLine('deleteNode', { node: lostId, force: true })] : [],
    },
  ];
  return steps.filter(({ commands }) => commands.length > 0);
}

/** Returns the slots with backups on the lost node, except those that run somewhere, or whose restore is requested. */
function slotsToRestore(
  tables: ClusterTables,
  lostId: string,
  states: readonly NodeState[],
): { service: string; slot: number }[] {
  const since = tables.meta?.record.restore?.restored_at ?? '';
  const moves = movesOf(tables).flatMap(({ record }) =>
    record.restore && record.created_at >= since && record.phase !== 'failed' && record.phase !== 'cancelled'
      ? record
      : [],
  );
  const known = new Set(entriesOf(tables.assignments).map(({ record }) => record.instance_id));
  // An instance that the backup knows on another node is another replica.
  const running = states.flatMap(({ node_id: id, workloads }) =>
    workloads.filter((workload) => id === lostId || !known.has(workload.instance_id)),
  );
  return groupsOn(tables, lostId)
    .filter(({ slots }) => !slots.some((slot) => running.some(({ service }) => service === slot.service)))
    .flatMap(({ records }) => records.map(({ record }) => ({ service: record.service, slot: Number(record.slot) })))
    .filter((slot) => tables.services.has(slot.service) && backupOf(tables, slot)?.snapshots.length)
    .filter((slot) => !moves.some((move) => concerns(move, slot)));
}
