// The part of an upgrade that happens in the store. Programs reach machines only by SSH or a package manager.
import { PhotonError } from '#model/core/errors.ts';
import { formatVersion, oldestFormat } from '#model/store/format.ts';
import type { Node } from '#model/core/generated.ts';
import { type VersionInUse, versionsIn } from '#plan/install/upgrade/versions.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readMeta } from '#ops/network/meta.ts';
import { changeRecord, readValid } from '#ops/store/change.ts';
import { listKind } from '#ops/store/read.ts';
import { keyIdsOf, recordIn } from '#plan/core/entries.ts';

export interface UpgradeState {
  /** Of the cluster. */
  format: number;
  /** Those that have had an agent. */
  nodes: Pick<Node, 'ip' | 'joined_from' | 'machine_id' | 'node_id'>[];
  versions: VersionInUse[];
}

/**
 * Returns the format of the cluster, its nodes, and the versions of its daemons. Throws `invalid_record` if a node's
 * record is invalid: its machine would be left out. @role viewer
 */
export async function readUpgradeState(context: OpContext): Promise<UpgradeState> {
  const { format = oldestFormat } = await readMeta(context);
  const liveness = await listKind(context, 'liveness');
  const controllers = await listKind(context, 'controller');
  const alive = new Set(liveness.flatMap(keyIdsOf));
  const nodes: UpgradeState['nodes'] = [];
  for (const found of await listKind(context, 'node')) {
    const record = recordIn(found) ?? (await readValid(context, 'node', keyIdsOf(found))).record;
    const { ip, joined_from: caller, machine_id: machineId, node_id: id, state = 'pending' } = record;
    if (state !== 'pending' || alive.has(id))
      nodes.push({
        ip,
        node_id: id,
        ...(machineId !== undefined && { machine_id: machineId }),
        ...(caller !== undefined && { joined_from: caller }),
      });
  }
  return { format, nodes, versions: versionsIn([...liveness, ...controllers]) };
}

/**
 * Raises the cluster's format to that of this program, whose `version` every agent and controller must report. Throws
 * `conflict` otherwise. The caller's store must allow this change: see `withFormatGuard`.
 * @role admin, changes
 */
export async function finishUpgrade(
  context: OpContext,
  { version }: { version: string },
): Promise<{ format: number; changed: boolean }> {
  const { nodes, versions } = await readUpgradeState(context);
  const reporting = new Set(versions.flatMap(({ programs }) => programs));
  const silent = nodes.find(({ node_id: id }) => !reporting.has(`node/${id}`));
  if (silent)
    throw new PhotonError('conflict', `the version of node/${silent.node_id} is unknown: its agent does not report`, {
      next: 'Nothing was changed. Start its agent, or delete the node',
    });
  const other = versions.find((candidate) => candidate.version !== version);
  if (other)
    throw new PhotonError(
      'conflict',
      `${other.programs[0]} has version ${JSON.stringify(other.version)}, but this program has ${version}`,
      {
        next: 'Nothing was changed. Upgrade all machines, then run this command from the new release',
      },
    );
  const { changed } = await changeRecord(context, 'cluster', [], (meta) =>
    (meta.format ?? oldestFormat) === formatVersion ? meta : { ...meta, format: formatVersion },
  );
  return { format: formatVersion, changed };
}
