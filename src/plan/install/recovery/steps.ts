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

/**
 * Returns the steps that remain for the operator after a restore of the cluster that has lost one node, in order, each
 * with its commands. Steps without a command are left out. `states`: of the machines that `cluster reconnect` has
 * reached.
 */
export function restoreSteps(tables: ClusterTables, states: readonly NodeState[] = []): RestoreStep[] {
  const { confirmed, node_id: lostId = '' } = tables.meta?.record.restore ?? {};
  const lost = tables.nodes.get(lostId)?.record;
  const apis = [...tables.controllers.values()].flatMap(({ record }) => record.api);
  // A machine has the lost node's id or address again.
  const isReplaced =
    states.some(({ node_id: id }) => id === lostId) || apis.some((api) => api.includes(`//${lost?.ip}:`));
  const otherNodes = [...tables.nodes.values()].flatMap(({ record }) => (record === lost ? [] : record));

  const servicesWithoutImage = [...tables.services.values()]
    .map(({ record }) => record)
    .filter((service) => hasLostImage(service, otherNodes));
  const stacksToRebuild = [
    ...new Set(servicesWithoutImage.flatMap(({ stack }) => tables.stacks.get(stack ?? '')?.record ?? [])),
  ];

  const slots = slotsToRestore(tables, lostId, states);
  // Volumes are restored before the confirmation only if all nodes were checked, as one may have newer data, and only
  // for services that have their image, as the cluster builds nothing until then.
  const canRestoreEarly =
    isReplaced && !confirmed && otherNodes.every(({ node_id: id }) => states.some((state) => state.node_id === id));
  const earlySlots = slots.filter(
    ({ service }) => canRestoreEarly && !servicesWithoutImage.some(({ name }) => name === service),
  );
  const restoreCommands = (list: typeof slots, flag = ''): string[] =>
    list.map(
      (slot) => `${restoreCommand(slotName(slot)).text} ${isReplaced ? `--to ${lostId}` : '--machine-is-off'}${flag}`,
    );

  const assignments = entriesOf(tables.assignments).map(({ record }) => record);
  const changedServices = states.flatMap((state) =>
    unknownWorkloads({ assignments }, state).map((id) => id.replace(/\/.*/, '')),
  );

  const restoreText = `If the disk of node/${lostId} is lost, restore the last backups of its volumes. Later writes are lost`;
  const steps: RestoreStep[] = [
    {
      text: `Deploy again what you changed after the backup and want to keep (${[...new Set(changedServices)].join(', ')})`,
      commands: changedServices.length > 0 ? [commandLine('deployFiles', { stack: 'STACK', detach: true })] : [],
    },
    { text: restoreText, commands: restoreCommands(earlySlots, ' --detach') },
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
      commands: stacksToRebuild.map((stack) => rebuildCommand(stack).text),
    },
    { text: restoreText, commands: restoreCommands(slots.filter((slot) => !earlySlots.includes(slot))) },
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
  const restoredAt = tables.meta?.record.restore?.restored_at ?? '';
  const requestedRestores = movesOf(tables).flatMap(({ record }) =>
    record.restore && record.created_at >= restoredAt && record.phase !== 'failed' && record.phase !== 'cancelled'
      ? record
      : [],
  );
  const knownInstances = new Set(entriesOf(tables.assignments).map(({ record }) => record.instance_id));
  // An instance that the backup knows on another node is another replica.
  const running = states.flatMap(({ node_id: id, workloads }) =>
    workloads.filter((workload) => id === lostId || !knownInstances.has(workload.instance_id)),
  );
  return groupsOn(tables, lostId)
    .filter(({ slots }) => !slots.some((slot) => running.some(({ service }) => service === slot.service)))
    .flatMap(({ records }) => records.map(({ record }) => ({ service: record.service, slot: Number(record.slot) })))
    .filter((slot) => tables.services.has(slot.service) && backupOf(tables, slot)?.snapshots.length)
    .filter((slot) => !requestedRestores.some((move) => concerns(move, slot)));
}
