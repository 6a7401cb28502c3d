// Creates CA generations: first in the CA directory, then in the store.
// Guarantees: the next run uses the generation of an interrupted one. If the store refuses a new generation, removes
// its files.
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { parseTimestamp } from '#model/core/time.ts';
import type { FirstKeys } from '#ops/certificates/ca.ts';
import type { AuthorityRecord } from '#plan/certificates/ca-record.ts';
import {
  type Authorities,
  createAuthorities,
  listGenerations,
  loadAuthorities,
  saveAuthorities,
} from '#pki/ca/authority.ts';
import { type GenerationFacts, generationFacts } from '#pki/ca/authority-record.ts';
import { acceptAnswer, findAnswered, readAnswer } from '#pki/ca/ca-request.ts';
import { MasterKeyFiles, masterKeyOf } from '#pki/ca/master-keys.ts';
import { readCertificate } from '#pki/x509/certificate.ts';
import type { Context, DirectContext } from '#cli/core/context.ts';

export interface CaOptions {
  caDir: string;
  /** File for the key of the root; by default next to the CA directory, which controllers copy. */
  rootOut?: string | undefined;
  /** Encrypts the private keys; undefined leaves them unencrypted. */
  passphrase?: string | undefined;
}

export interface Generation {
  authorities: Authorities;
  /** The directory of the generation. */
  dir: string;
  /** An earlier run has created it. */
  found: boolean;
  /** File with the key of the root; undefined if it was moved. */
  rootKey: string | undefined;
}

/**
 * Returns a CA generation that expires later than all `known` ones of the store. Reuses the latest of the CA directory
 * if it does, as after an interrupted run (`found`); otherwise creates and saves a new one.
 */
export async function nextGeneration(
  { clusterId, clock }: Context,
  { caDir, rootOut, passphrase }: CaOptions,
  known: readonly AuthorityRecord[],
): Promise<Generation> {
  const newestMs = Math.max(...known.map(({ not_after }) => parseTimestamp(not_after) ?? 0));
  const latest =
    (await listGenerations(caDir).catch(() => [])).length > 0
      ? (await loadAuthorities(caDir, passphrase)).at(-1)
      : undefined;
  if (latest && latest.clusterId !== clusterId) {
    throw new PhotonError('already_exists', `contains the CA of cluster ${latest.clusterId}`, {
      where: caDir,
      next: 'Choose another directory with --ca-dir',
    });
  }
  const rootKeyOf = ({ root }: Authorities): string =>
    resolve(rootOut ?? join(dirname(resolve(caDir)), `root-${root.caId}.key`));
  // A rotation takes an external CA only by `--signed-ca`. For a new cluster, `install` has saved it.
  const mayReuse = latest?.issuing.externalRootPem === undefined || known.length === 0;
  if (latest && mayReuse && readCertificate(latest.issuing.certificate.raw).notAfter > newestMs) {
    const rootKey = existsSync(rootKeyOf(latest)) ? rootKeyOf(latest) : undefined;
    return { authorities: latest, dir: resolve(caDir, latest.issuing.caId), found: true, rootKey };
  }
  const authorities = createAuthorities({ clusterId, now: clock.now() });
  const rootKey = rootKeyOf(authorities);
  return {
    authorities,
    dir: resolve(await saveAuthorities(caDir, authorities, { passphrase, rootOut: rootKey })),
    found: false,
    rootKey,
  };
}

/**
 * Returns the CA generation for the certificate that an external PKI has signed (`files`): the one that an interrupted
 * run has saved, or a new one. `names` are the API's host names. Throws `invalid_argument` before it writes, as for a
 * CA that is among the `known` ones.
 */
export async function signedGeneration(
  { clusterId, clock }: Context,
  options: CaOptions,
  { files, known, names }: { files: readonly string[]; known: readonly AuthorityRecord[]; names: readonly string[] },
): Promise<Generation> {
  const answer = await readAnswer(files);
  const saved = await findAnswered(options, answer);
  if (known.some(({ ca_id }) => ca_id === saved?.issuing.caId))
    throw new PhotonError(
      'invalid_argument',
      `the certificate is for the key of the CA ${saved?.issuing.caId}, which the cluster has had`,
      {
        where: '--signed-ca',
        next: `Each rotation needs a new key. Write a request with: ${commandLine('rotateCa', { csr: 'FILE' })}`,
      },
    );
  const authorities = saved ?? (await acceptAnswer(options, answer, { clusterId, names, now: clock.now() }));
  if (!saved) await saveAuthorities(options.caDir, authorities, options);
  return {
    authorities,
    dir: resolve(options.caDir, authorities.issuing.caId),
    found: saved !== undefined,
    rootKey: undefined,
  };
}

/**
 * Runs `write`, which adds the generation to the store. If the write certainly failed, removes the files of a new
 * generation.
 */
export async function recordGeneration<T>(
  { authorities, dir, found, rootKey }: Generation,
  write: (facts: GenerationFacts) => Promise<T>,
): Promise<T> {
  try {
    return await write(generationFacts(authorities));
  } catch (thrown) {
    if (!found && !isUnsure(thrown))
      for (const path of [dir, rootKey]) if (path !== undefined) await rm(path, { recursive: true, force: true });
    throw thrown;
  }
}

/** Checks whether a failed write may still have reached the store, as after a timeout. */
const isUnsure = (thrown: unknown): boolean => thrown instanceof PhotonError && thrown.class === 'retryable';

/**
 * Calls `write` to store a CA generation, with the id of the first master key unless the cluster has one. Reuses the
 * only key file in the CA directory, or else creates a key, whose file is removed if the write certainly fails.
 */
export function recordFirstKeys<T>(
  { clusterId, store }: DirectContext,
  { caDir, passphrase }: CaOptions,
  generation: Generation,
  write: (facts: FirstKeys) => Promise<T>,
): Promise<T> {
  return recordGeneration(generation, async (facts) => {
    if ((await store.get(keyOf(clusterId, 'master-keys'))).kv) return write(facts);
    const files = new MasterKeyFiles(caDir, passphrase);
    const [existingKeyId, ...otherKeyIds] = await files.ids();
    if (existingKeyId !== undefined && otherKeyIds.length === 0)
      return write({ ...facts, master_key_id: (await files.read(existingKeyId)).id });
    const key = masterKeyOf();
    await files.save(key);
    return write({ ...facts, master_key_id: key.id }).catch(async (thrown: unknown) => {
      if (!isUnsure(thrown)) await files.remove(key.id);
      throw thrown;
    });
  });
}
