// Deletes a volume with its data, through the agents of its nodes.
// Guarantees: deletes nothing while a service uses the volume, or while one of its nodes does not respond. The volume
// records change only after the data is gone, so that a repeated command completes an interrupted one.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Volume } from '#model/core/generated.ts';
import { machineOf } from '#plan/nodes/node-health.ts';
import { isLeftBehind, type VolumeRow } from '#plan/explain/usage/volume-rows.ts';
import { type Agents, type AgentsContext, withAgents } from '#ops/core/agents.ts';
import { commitWrite } from '#ops/store/audited-commit.ts';
import { checkClusterFormat } from '#store/format-guard.ts';
import type { OpContext } from '#ops/core/context.ts';
import { nameOf } from '#ops/store/kinds.ts';
import { bytesText } from '#model/core/bytes.ts';
import { checkExists } from '#ops/store/read.ts';
import { withoutCopies } from '#plan/volumes/copies.ts';
import { releaseVolumeCommand } from '#model/core/commands.ts';
import { readVolumes, rowsNamed, type Volumes } from './read.ts';

/** Selects the volume, and confirms its deletion. */
export interface DeleteVolumeInput {
  name: string;
  /** Only on this node. */
  node?: string | undefined;
  /** Confirms that the data is deleted permanently. Without it, the error says how much data that is. */
  confirm?: boolean | undefined;
}

/** One copy of a volume that was deleted. */
export interface DeletedVolume {
  volume: string;
  node_id: string;
  action: 'deleted';
}

/**
 * Deletes the data of a volume. Throws `not_found`; `unsupported` with the reason if it refuses, and then nothing is
 * deleted; `unconfirmed` without `confirm`; `conflict` if a container uses the volume or a record has changed
 * meanwhile; and the errors of `Agents`.
 * @role operator for stacks, changes
 */
export async function deleteVolume(context: AgentsContext, input: DeleteVolumeInput): Promise<DeletedVolume[]> {
  await checkExists(context);
  // Agents delete the data before any record is written.
  await checkClusterFormat(context.store, context.clusterId);
  return withAgents(context, (agents) => deleteThrough(context, agents, input));
}

/**
 * Deletes the copies of a volume through the agents, on one node or on all. Throws unless the user has confirmed it.
 */
async function deleteThrough(
  context: OpContext,
  agents: Agents,
  { confirm, name, node }: DeleteVolumeInput,
): Promise<DeletedVolume[]> {
  // Unlike an invalid service, a frozen one shows which volumes it uses, so it need not protect all.
  const found = await readVolumes(context, agents, { readsFrozen: true });
  const allCopies = rowsNamed(found, name);
  const selectedCopies = allCopies.filter((row) => node === undefined || row.node_id === node);
  const nodeProblem = found.problems.get(node ?? '');
  if (selectedCopies.length === 0 && nodeProblem !== undefined)
    throw new PhotonError('api_unreachable', `could not ask ${node} for the volume ${name}: ${nodeProblem}`, {
      next: advise`To see the cause: ${commandFor('explainSubject', { subject: `node/${node}` })}`,
    });
  if (selectedCopies.length === 0) throw new PhotonError('not_found', `there is no volume ${name} on ${node}`);
  // Several agents may use the engine of one machine.
  const machines = new Set(selectedCopies.map((row) => machineOf(found.tables, row.node_id)));
  const outdated = allCopies.find((row) => isLeftBehind(row) && row.services.length === 0);
  if (node === undefined && outdated && allCopies.some((row) => row.services.length > 0))
    throwRefusal(
      outdated,
      'a service uses the current copy',
      advise`To delete only this one: ${commandFor('deleteVolume', { name, node: outdated.node_id })}`,
    );
  for (const row of allCopies) if (machines.has(machineOf(found.tables, row.node_id))) refuseUsed(row, found);
  for (const row of selectedCopies) refuseUndeletable(row, found);
  if (confirm !== true) {
    const what = selectedCopies
      .map((row) => `${row.size_bytes === undefined ? 'its data' : bytesText(row.size_bytes)} on ${row.node_id}`)
      .join(', ');
    const divergedWarning = selectedCopies.some(({ mark }) => mark === 'diverged')
      ? ', with writes that no other copy or backup may have'
      : '';
    throw new PhotonError('unconfirmed', `this deletes ${what} permanently${divergedWarning}`, {
      where: `volume ${name}`,
      next: advise`To confirm: ${commandFor('deleteVolume', { name, node, confirm: true })}`,
    });
  }
  for (const row of selectedCopies) {
    await deleteOnNode(context, agents, row);
    await removeFromRecords(context, found, row);
  }
  return selectedCopies.map((row) => ({ volume: name, node_id: row.node_id, action: 'deleted' }));
}

function throwRefusal({ node_id: node, volume }: VolumeRow, problem: string, next: string | Advice): never {
  throw new PhotonError('unsupported', problem, { where: `volume ${volume} on ${node}`, next });
}

/** Throws if a service or an instance uses the volume or may use it, or if the volume is a bind mount. */
function refuseUsed(row: VolumeRow, { tables }: Volumes): void {
  const { in_use: isUsed, node_id: node, services, volume } = row;
  // A bind mount with a mark, such as `outdated`, passes: the agent removes only the mark, once the directory is gone.
  if (volume.startsWith('/') && row.mark === undefined)
    throwRefusal(row, 'it is a bind mount, whose directory PhotonCloud never deletes', `Delete its files on ${node}`);
  if (services.length > 0) {
    const [first = ''] = services;
    throwRefusal(
      row,
      `${services.join(', ')} ${services.length === 1 ? 'uses' : 'use'} it`,
      advise`Delete the service first: ${commandFor('deleteRecords', { kind: 'service', ids: [first], wait: true })}; or remove the volume from its record`,
    );
  }
  const invalid = [...tables.invalid.values()].find(({ kind }) => kind === 'service' || kind === 'assignment');
  if (invalid) {
    const name = nameOf(invalid.kind, Object.values(invalid.ids));
    throwRefusal(
      row,
      `nothing was deleted, because ${name} is invalid and may use it`,
      'Fix or delete this record first',
    );
  }
  if (isUsed) throwRefusal(row, 'an instance that uses it has not ended yet', 'Run the command again in a while');
}

/** Throws if the agent of its node does not respond, or did not create the volume. */
function refuseUndeletable(row: VolumeRow, { problems, tables }: Volumes): void {
  const { is_own: isOwn, node_id: node, volume } = row;
  const problem = tables.nodes.has(node) ? problems.get(node) : 'the record of its node is missing or invalid';
  if (problem !== undefined)
    throwRefusal(
      row,
      `nothing was deleted, because the node can't be asked: ${problem}`,
      tables.nodes.has(node)
        ? advise`Run the command again when that is fixed. To see the cause: ${commandFor('explainSubject', { subject: `node/${node}` })}`
        : advise`If the node is deleted, release its data: ${releaseVolumeCommand(...row.data_of)}`,
    );
  if (isOwn === false && !(row.mark && volume.startsWith('/')))
    throwRefusal(
      row,
      'PhotonCloud did not create it, so it does not delete it',
      `Delete it on ${node}: docker volume rm ${volume}`,
    );
}

async function deleteOnNode(context: OpContext, agents: Agents, { node_id: node, volume }: VolumeRow): Promise<void> {
  await agents.deleteVolume(node, volume, context.signal).catch((thrown: unknown) => {
    // An earlier command, or another program, has deleted it.
    if (asPhotonError(thrown).code !== 'not_found') throw thrown;
  });
}

/** Removes the volume from the volume records of its node, and deletes each record that has no other volume. */
async function removeFromRecords(
  context: OpContext,
  { tables }: Volumes,
  { node_id: node, volume }: VolumeRow,
): Promise<void> {
  const entries = [...tables.volumes.values()].flatMap((row) => [...row.values()]);
  const concerned = entries.filter(({ record }) => record.node_id === node && record.sources.includes(volume));
  for (const { key, modRevision, record } of concerned) {
    const sources = record.sources.filter((source) => source !== volume);
    const next: Volume = { ...withoutCopies(record, [volume]), sources };
    // A write without a value deletes the record.
    const write = { key, expect: modRevision, ...(sources.length > 0 && { value: encodeRecord(next) }) };
    await commitWrite(context, write, encodeRecord(record));
  }
}
