// Reads the volumes of the cluster: from the records, and their sizes from the agents.
// Guarantees: a node that does not answer delays the others by a few seconds at most.
import { asPhotonError, PhotonError } from '#model/errors.ts';
import type { ClusterTables } from '#plan/cluster/state/snapshot.ts';
import { type VolumeRow, volumeRows } from '#plan/volumes/rows.ts';
import type { NodeVolume } from '#plan/volumes/report.ts';
import type { Agents } from '#cli/agents.ts';
import { readSnapshot } from '#ops/records/snapshot.ts';
import type { Context } from '#cli/context.ts';

export interface Volumes {
  rows: VolumeRow[];
  tables: ClusterTables;
  /** Why a node has not answered, by node. */
  problems: ReadonlyMap<string, string>;
}

/** An agent needs three seconds if it measures a size. */
const answerMs = 8000;

export async function readVolumes(context: Context, agents: Pick<Agents, 'volumes'>): Promise<Volumes> {
  const { nodes } = (await readSnapshot(context)).snapshot.tables;
  const reports = new Map<string, NodeVolume[]>();
  const problems = new Map<string, string>();
  const signal = AbortSignal.any([context.signal, AbortSignal.timeout(answerMs)]);
  await Promise.all(
    [...nodes.keys()].map(async (node) => {
      try {
        reports.set(node, await agents.volumes(node, signal));
      } catch (thrown) {
        problems.set(node, asPhotonError(thrown).message);
      }
    }),
  );
  // Answers take seconds, in which a service may have been applied.
  const { tables } = (await readSnapshot(context)).snapshot;
  return { rows: volumeRows(tables, reports), tables, problems };
}

/** Throws `not_found` if there is none. */
export function rowsNamed({ rows }: Pick<Volumes, 'rows'>, name: string): VolumeRow[] {
  const found = rows.filter(({ volume }) => volume === name);
  if (found.length > 0) return found;
  throw new PhotonError('not_found', `there is no volume ${name}`, { next: 'To see all volumes: photoncloud-ctl volume list' });
}
