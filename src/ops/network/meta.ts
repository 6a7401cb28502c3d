// Reads the cluster's record, whose environment selects the policies.
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta } from '#model/core/generated.ts';
import { nextStep } from '#model/explain/advice.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readOne } from '#ops/store/read.ts';
import { recordIn } from '#plan/core/entries.ts';

/** Reads the cluster's record. Throws `not_found` if the record is missing or invalid. */
export async function readMeta(context: OpContext): Promise<ClusterMeta> {
  const cluster = await readOne(context, 'cluster', []);
  const meta = recordIn(cluster);
  if (meta) return meta;
  throw new PhotonError(
    'not_found',
    `cluster ${context.clusterId} has no valid meta record, so its environment is unknown`,
    {
      next: nextStep(cluster ? 'invalid_meta' : 'no_meta'),
    },
  );
}
