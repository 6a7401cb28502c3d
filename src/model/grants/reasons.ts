// Reasons that are about the access of a service to its machine: grants, and the policy of a node.
import { advise, commandFor } from '#model/core/advice.ts';
import { row } from '#model/core/reason-row.ts';
import { listAccess } from './access-names.ts';

/** Returns the advice for an image without a trusted signature. `found`: a `MissingSignature`. */
function signatureAdvice(image: string, found: string | undefined): string {
  const sign = `sign it with a key of policy.signed_by: cosign sign --key cosign.key ${image}. The agent checks again`;
  if (found === undefined || found === 'no_registry')
    return 'push the image to a registry, sign it there with cosign sign --key, and use that name in run.image';
  if (found === 'other_key')
    return `if you trust that key, add it to policy.signed_by and restart the agent; otherwise ${sign}`;
  if (found === 'too_many')
    return `delete the signatures and attestations that you do not need; cosign tree ${image} lists them`;
  return found === 'unsupported' ? `the agent reads only signatures of cosign sign with an ECDSA key; ${sign}` : sign;
}

/** What to do if `policy.deployers` refuses a service. */
export const deployersAdvice = `an operator checks the service and deploys it from a file. Or, if you would give its authors root on that node, add its stack or "*" to policy.deployers in the agent's configuration and restart the agent`;

const missingSignatures = {
  none: 'it has no signature',
  other_key: 'it is signed by another key',
  other_image: 'its signature is for another image',
  attestation: 'it has an attestation, but no signature',
  unsupported: 'its signature has an unsupported form',
  too_many: 'the registry lists too many signatures and attestations to check them all',
  no_registry: 'it comes from no registry, so it has no signature',
};

/** What an agent found instead of a signature by a key of `policy.signed_by`. */
export type MissingSignature = keyof typeof missingSignatures;

const grantedInstead: Readonly<Record<string, string>> = {
  spec: 'another image, command or setting',
  image: 'another digest of its image',
  placement: 'a narrower placement',
  revision: 'the requested revision, not for the previous one',
};

export const grantReasons = {
  /** `lacks`: one of `GrantGap`; `access`: what is not granted; `spec_sha256`: the digest that a grant needs. */
  grant_missing: row(
    { service: 'text', lacks: 'text', access: 'texts', spec_sha256: 'text?' },
    ({ access, lacks }) => {
      const other = grantedInstead[lacks];
      return `needs access to the machine (${listAccess(access)}), which ${other === undefined ? 'no operator has granted' : `is granted only for ${other}`}`;
    },
    (_, { lacks, service }) =>
      lacks === 'revision'
        ? advise`correct the service, or roll back to that revision as an operator: ${commandFor('undoRollout', { service })}`
        : advise`an operator checks and grants it: ${commandFor('addGrant', { services: [service] })}; or remove the access from the service`,
  ),
  ungranted_writer: row(
    { instance: 'text', volume: 'text' },
    ({ instance, volume }) =>
      `waits until ${instance} has stopped: it still mounts the volume ${volume}, which a grant now reserves`,
    'nothing: that instance is stopping',
  ),
  /** `rule`: of `policy` in the agent's configuration; `value`: what it refuses. */
  policy_refused: row(
    { rule: 'text', value: 'text', found: 'text?' },
    ({ rule, value, found = '' }) => {
      const cause = Object.hasOwn(missingSignatures, found) ? `: ${missingSignatures[found as MissingSignature]}` : '';
      return `the policy of its node refuses ${value} (policy.${rule})${cause}`;
    },
    (_, { rule, value, found }) => {
      if (rule === 'strict')
        return 'set run.sandbox.strict: true in the service, or keep the service off the node with placement';
      if (rule === 'deployers') return deployersAdvice;
      if (rule === 'signed_by') return signatureAdvice(value, found);
      return `allow it with policy.${rule} in the agent's configuration and restart the agent, or change the service`;
    },
  ),
} as const;
