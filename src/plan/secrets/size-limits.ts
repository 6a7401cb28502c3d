// Decides how much of the store secrets may use. Pure.
import { PhotonError } from '#model/core/errors.ts';
import type { Secret } from '#model/core/generated.ts';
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
const mostMiB = { stack: 64, cluster: 256, history: 128 };
/** One transaction deletes them all. */
const mostVersions = 100;

/**
 * The blocks that all deployers together may write through one controller: the history of the store also keeps deleted
 * values.
 */
export const deployerRate = { burst: mostMiB.stack * blocksPerMiB, refillMs: 100 };

export const blocksOf = (bytes: number): number => Math.max(1, Math.ceil(bytes / blockBytes));

/** All values in the store, and at least those secrets that have a version of several blocks. */
export interface SecretSpace {
  values: readonly SecretVersionId[];
  large: readonly Secret[];
}

/**
 * Returns why the store has no room for the record `next`; undefined if it has. A change that needs no more room is
 * never refused.
 */
export function spaceRefusal({ large, values }: SecretSpace, next: Secret): PhotonError | undefined {
  if (next.scope === clusterScope) return undefined;
  const where = secretTitle(next);
  if (next.versions.length > mostVersions)
    return new PhotonError(
      'too_large',
      `would have more than ${mostVersions} versions that may be in use; it was not changed`,
      {
        where,
        next: 'Update the services that use previous versions, and fix the invalid records that photoncloud-ctl status names',
      },
    );
  const sizes = new Map(
    large.flatMap((one) => one.versions.map(({ blocks, version }) => [`${secretKey(one)}/${version}`, blocks])),
  );
  const usedBy = (counts: (id: SecretVersionId) => boolean): number =>
    values.filter(counts).reduce((sum, id) => sum + (sizes.get(`${secretKey(id)}/${id.version}`) ?? 1), 0);
  const added =
    next.versions.reduce((sum, { blocks = 1 }) => sum + blocks, 0) - usedBy((id) => secretKey(id) === secretKey(next));
  const isHistory = ({ name }: { name: string }): boolean => name === deploymentsSecret(next.scope).name;
  // So that it leaves room for the secrets without which no service starts.
  if (added > 0 && isHistory(next) && usedBy(isHistory) + added > mostMiB.history * blocksPerMiB)
    return new PhotonError('too_large', `the histories of all stacks would use more than ${mostMiB.history} MiB`, {
      where,
      next: 'Deploy from files, or delete a stack that is no longer needed and its data, and then its history: photoncloud-ctl stack delete STACK --purge',
    });
  const stack = stackOfScope(next.scope);
  const ofStack = stack === undefined ? 'without a stack' : `of the stack ${stack}`;
  const exceeded = [
    { title: ofStack, most: mostMiB.stack, used: usedBy(({ scope }) => scope === next.scope) },
    { title: 'of the cluster', most: mostMiB.cluster, used: usedBy(() => true) },
  ].find(({ most, used }) => used + added > most * blocksPerMiB);
  if (added <= 0 || !exceeded) return undefined;
  const { most, title } = exceeded;
  return new PhotonError(
    'too_large',
    `the secrets ${title} would use more than ${most} MiB with their versions; it was not stored`,
    {
      where,
      next: 'Delete secrets that no service uses. To find them: photoncloud-ctl secret list',
    },
  );
}
