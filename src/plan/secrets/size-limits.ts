// Decides how much of the store secrets may use. Pure.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { bytesText } from '#model/core/bytes.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Quota, Secret } from '#model/core/generated.ts';
import { adviceOnQuota, describeShare, storeShareOf } from '#model/placement/shares.ts';
import {
  clusterScope,
  deploymentsSecret,
  secretKey,
  secretTitle,
  type SecretVersionId,
  stackOfScope,
} from '#model/secrets/secrets.ts';

/** A value counts in whole blocks, so that its record hides the length of a password. */
const blockBytes = 16 * 1024;
const blocksPerMiB = 1024 ** 2 / blockBytes;
const maxMiB = { cluster: 256, history: 128 };
/** One transaction deletes them all. */
const maxVersions = 100;

/**
 * The blocks that all deployers together may write through one controller: the history of the store also keeps deleted
 * values.
 */
export const deployerRate = { burst: storeShareOf('secret_bytes', undefined) / blockBytes, refillMs: 100 };

export const blocksOf = (bytes: number): number => Math.max(1, Math.ceil(bytes / blockBytes));

/** All values in the store, and at least those secrets that have a version of several blocks. */
export interface SecretSpace {
  values: readonly SecretVersionId[];
  large: readonly Secret[];
}

/**
 * Returns why the store has no room for the record `next`; undefined if it has. A change that needs no more room is
 * never refused. `quota`: that of its stack.
 */
export function spaceRefusal({ large, values }: SecretSpace, next: Secret, quota?: Quota): PhotonError | undefined {
  if (next.scope === clusterScope) return undefined;
  const where = secretTitle(next);
  if (next.versions.length > maxVersions)
    return new PhotonError(
      'too_large',
      `would have more than ${maxVersions} versions that may be in use; it was not changed`,
      {
        where,
        next: advise`Update the services that use previous versions, and fix the invalid records. To see those: ${commandFor('clusterStatus')}`,
      },
    );
  const blocksByVersion = new Map(
    large.flatMap((secret) =>
      secret.versions.map(({ blocks, version }) => [`${secretKey(secret)}/${version}`, blocks]),
    ),
  );
  const blocksUsedBy = (counts: (id: SecretVersionId) => boolean): number =>
    values.filter(counts).reduce((sum, id) => sum + (blocksByVersion.get(`${secretKey(id)}/${id.version}`) ?? 1), 0);
  const addedBlocks =
    next.versions.reduce((sum, { blocks = 1 }) => sum + blocks, 0) -
    blocksUsedBy((id) => secretKey(id) === secretKey(next));
  const isHistory = ({ name }: { name: string }): boolean => name === deploymentsSecret(next.scope).name;
  // The deployment histories have their own limit, to leave room for the secrets without which no service starts.
  if (addedBlocks > 0 && isHistory(next) && blocksUsedBy(isHistory) + addedBlocks > maxMiB.history * blocksPerMiB)
    return new PhotonError('too_large', `the histories of all stacks would use more than ${maxMiB.history} MiB`, {
      where,
      next: advise`Deploy from files, or delete a stack that is no longer needed and its data, and then its history: ${commandFor('deleteStack', { stack: 'STACK', purge: true })}`,
    });
  if (addedBlocks <= 0) return undefined;

  const stack = stackOfScope(next.scope);
  const share = storeShareOf('secret_bytes', quota);
  const refusal = (what: string, advice: string | Advice = ''): PhotonError =>
    new PhotonError('too_large', `${what} with their versions; it was not stored`, {
      where,
      next: advise`Delete secrets that no service uses. To find them: ${commandFor('listSecrets')}${advice}`,
    });
  const usedByScope = blocksUsedBy(({ scope }) => scope === next.scope);
  if ((usedByScope + addedBlocks) * blockBytes > share) {
    if (stack === undefined) return refusal(`the secrets without a stack would use more than ${bytesText(share)}`);
    const exceeded = { pool: 'secret_bytes', share, stack };
    return refusal(`it would exceed ${describeShare(exceeded)}`, advise`. Or ${adviceOnQuota(exceeded.pool, stack)}`);
  }
  if (blocksUsedBy(() => true) + addedBlocks > maxMiB.cluster * blocksPerMiB)
    return refusal(`the secrets of the cluster would use more than ${maxMiB.cluster} MiB`);
  return undefined;
}
