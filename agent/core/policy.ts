// The node's own policy: what its configuration allows the cluster to run here.
// Guarantees: no record of the store changes it.
import { createPublicKey, type KeyObject } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { PhotonError } from '#model/core/errors.ts';
import type { NodePolicy } from '#model/core/generated.ts';
import type { MissingSignature } from '#model/grants/reasons.ts';
import { checkSignatures } from '#registry/cosign.ts';
import type { PolicyRefusal } from '#plan/grants/node-policy.ts';
import { registryHostOf } from '#plan/images/reference.ts';
import type { AskLogin } from '#platform/ports.ts';
import { RegistryClient } from '#registry/client.ts';
import type { AgentConfig } from '#agent/config/config.ts';

export interface LocalPolicy {
  readonly rules: () => NodePolicy;
  /**
   * Throws `policy_refused` if an image lacks a signature. `digest`: `NAME@sha256:…`, or the id of an image that no
   * registry has.
   */
  readonly admitImage: (digest: string, askLogin?: AskLogin) => Promise<void>;
}

/** Reads the keys of the node's policy, and returns the policy, which can then check the signatures of images. */
export async function openPolicy(
  { policy }: AgentConfig,
  registry: Pick<RegistryClient, 'signaturesOf'> = new RegistryClient({ timeoutMs: 30_000 }),
): Promise<LocalPolicy> {
  const keys = policy.signed_by && (await Promise.all(policy.signed_by.map(readPublicKey)));
  return {
    rules: () => policy,
    admitImage: async (digest, askLogin) => {
      if (!keys) return;
      const [, hash] = digest.split('@');
      const found =
        hash === undefined
          ? 'no_registry'
          : await checkSignatures(keys, hash, registry.signaturesOf(digest, await askLogin?.(registryHostOf(digest))));
      if (found !== 'signed') throw refused({ rule: 'signed_by', value: digest, found });
    },
  };
}

export function refused(refusal: PolicyRefusal & { found?: MissingSignature }): PhotonError {
  return new PhotonError('policy_refused', `the policy of this node refuses ${refusal.value}`, {
    facts: { ...refusal },
  });
}

/** Reads a public key of cosign. Throws `invalid_config` unless the file has an elliptic-curve key. */
async function readPublicKey(file: string): Promise<KeyObject> {
  const invalid = (problem: string, cause?: unknown): PhotonError =>
    new PhotonError('invalid_config', `$.policy.signed_by: ${file} ${problem}`, {
      expected: 'a public key of cosign, in PEM',
      cause,
    });
  const key = await readFile(file, 'utf8')
    .then(createPublicKey)
    .catch((error: Error) => {
      throw invalid(`can't be read: ${error.message}`, error);
    });
  if (key.asymmetricKeyType !== 'ec') throw invalid(`has a key of type ${key.asymmetricKeyType}`);
  return key;
}
