// Reads the volumes of the cluster: from the records, and their sizes from the agents.
// Guarantees: a node that does not respond delays the others by a few seconds at most.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { type ClusterTables, emptyTables, putParsed } from '#plan/core/cluster/snapshot.ts';
import { previousCopiesOf, type VolumeRow, volumeRows } from '#plan/explain/usage/volume-rows.ts';
import { type Agents, type AgentsContext, askEachNode, type UnansweredEvent, withAgents } from '#ops/core/agents.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { checkExists } from '#ops/store/read.ts';
import { completeName } from '#ops/store/short-names.ts';
import { readCluster, readSnapshot } from '#ops/store/snapshot.ts';

/** Why some sizes are absent: a node did not respond, or its agent is still `measuring`. */
export type VolumeEvent = UnansweredEvent | { type: 'measuring'; message: string };

/** The volumes of a cluster, with the records that they were read from. */
export interface Volumes {
  rows: VolumeRow[];
  tables: ClusterTables;
  /** Why a node has not responded, by node. */
  problems: ReadonlyMap<string, string>;
}

/** An agent needs three seconds if it measures a size. */
export const answerMs = 8000;

/** Returns the volumes of all nodes, sorted by name and node. Throws `api_denied`. @role viewer for stacks */
export function listVolumes(context: AgentsContext): AsyncGenerator<VolumeEvent, VolumeRow[]> {
  return selectVolumes(context, ({ rows }) => rows);
}

/** Returns the volume on each node that has it. Throws as `rowsNamed`, and `api_denied`. @role viewer for stacks */
export function showVolume(
  context: AgentsContext,
  { name }: { name: string },
): AsyncGenerator<VolumeEvent, VolumeRow[]> {
  return selectVolumes(context, (found) => rowsNamed(found, name));
}

/** The data of a service that restores and moves have replaced. */
export interface PreviousData {
  /** Sorted by name and node. */
  copies: VolumeRow[];
  /** The nodes that did not respond. They may have more copies. */
  unanswered: { node_id: string; problem: string }[];
}

/**
 * Returns the copies of a service's data that restores and moves have left. Throws `api_denied`.
 * @role viewer for stacks
 */
export async function listPreviousData(context: AgentsContext, input: { service: string }): Promise<PreviousData> {
  await checkExists(context);
  const service = await completeName(context, { name: input.service });
  const { problems, rows } = await withAgents(context, (agents) => readVolumes(context, agents));
  return {
    copies: previousCopiesOf(rows, service),
    unanswered: [...problems].map(([node, problem]) => ({ node_id: node, problem })),
  };
}

/** Returns the selected volumes, and yields a note for sizes that are unknown or still being measured. */
async function* selectVolumes(
  context: AgentsContext,
  select: (found: Volumes) => VolumeRow[],
): AsyncGenerator<VolumeEvent, VolumeRow[]> {
  await checkExists(context);
  const found = await withAgents(context, (agents) => readVolumes(context, agents));
  const rows = select(found);
  for (const [node, problem] of found.problems)
    yield { type: 'unanswered', node_id: node, message: `the sizes on ${node} are unknown: ${problem}` };
  const pending = rows.filter(
    (row) => row.is_own !== undefined && row.size_bytes === undefined && !found.problems.has(row.node_id),
  );
  if (pending.some((row) => row.in_use || row.is_own))
    yield { type: 'measuring', message: 'some sizes are still being measured: run the command again in a while' };
  return rows;
}

/**
 * Asks all nodes for their volumes at the same time, and combines the responses with the records. With `readsFrozen`, a
 * frozen record counts as valid. Throws `too_large`, as `compute`.
 */
export async function readVolumes(context: OpContext, agents: Agents, { readsFrozen = false } = {}): Promise<Volumes> {
  const { nodes } = (await readSnapshot(context)).snapshot.tables;
  const { answers, errors } = await askEachNode(context, [...nodes.keys()], { limitMs: answerMs }, (id, signal) =>
    agents.volumes(id, signal),
  );
  const problems = new Map([...errors].map(([node, { message }]) => [node, message]));
  // Answers take seconds, in which a service may have been applied.
  const { all, unfrozen } = await readCluster(context);
  return compute(context, () => {
    const tables = emptyTables(context.clusterId);
    for (const parsed of readsFrozen ? unfrozen : all) putParsed(tables, parsed);
    return { rows: volumeRows(tables, answers), tables, problems };
  });
}

/**
 * Returns the rows of a volume. Throws `not_found` if there is none, and `api_unreachable` if a silent node may have
 * it.
 */
export function rowsNamed({ problems, rows }: Pick<Volumes, 'problems' | 'rows'>, name: string): VolumeRow[] {
  const found = rows.filter(({ volume }) => volume === name);
  if (found.length > 0) return found;
  const [node, problem] = [...problems][0] ?? [];
  if (node !== undefined)
    throw new PhotonError(
      'api_unreachable',
      `could not ask ${[...problems.keys()].join(', ')} for the volume ${name}: ${problem}`,
      {
        next: advise`No other node has it. To see the cause: ${commandFor('explainSubject', { subject: `node/${node}` })}`,
      },
    );
  throw new PhotonError('not_found', `there is no volume ${name}`, {
    next: advise`To see all volumes: ${commandFor('listVolumes')}`,
  });
}
