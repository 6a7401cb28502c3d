// Checks the CA: whether the signing CA is in this machine's CA directory, and when each CA expires.
import { commandFor } from '#model/core/advice.ts';
import { signingCa } from '#plan/certificates/ca-record.ts';
import { reasonOf } from '#model/explain/reasons.ts';
import type { DirectoryFacts, StoreFacts } from './facts.ts';
import { checkKeyFiles } from './key-files.ts';
import { checkFindings, notChecked, troubleOf, troubleOfFinding, troublesOf } from './finding.ts';
import { type Finding, isKnown, type Known } from '#plan/core/finding.ts';
import { span } from '#model/core/duration.ts';
import { rotateBeforeMs } from '#plan/certificates/lifetime.ts';
import { caExpiryFindings, expiringFindings, unretired } from '#plan/explain/findings/certificates.ts';

/**
 * Checks this machine's CA directory: the permissions of its keys, that each generation of the CA in it is intact, and
 * that it has the CA that signs for the cluster.
 */
export function checkDirectory({ authorities }: StoreFacts, directory: Known<DirectoryFacts>): Finding[] {
  if (!isKnown(directory)) return checkFindings('ca_directory', [notChecked(directory)], 0, '');
  const { generations, path, secrets, uid } = directory.value;
  const generationTroubles = [...generations].map(([caId, problem]) => {
    if (!isKnown(problem)) return notChecked({ ...problem, unknown: `${path}/${caId}: ${problem.unknown}` });
    return problem.value === undefined
      ? undefined
      : troubleOf(reasonOf('ca_broken', { path: `${path}/${caId}`, problem: problem.value }));
  });
  const signingTroubles = troublesOf(authorities, (record) => {
    const signingCaId = record && signingCa(record)?.ca_id;
    if (signingCaId === undefined) return [troubleOf(reasonOf('ca_unnamed'))];
    return [generations.has(signingCaId) ? undefined : troubleOf(reasonOf('ca_missing', { path, ca: signingCaId }))];
  });
  return [
    ...checkKeyFiles('ca_key_files', secrets, uid, commandFor('rotateCa')),
    ...checkFindings(
      'ca_directory',
      generationTroubles,
      generations.size,
      'keys, certificates and roots in the CA directory belong together',
    ),
    ...checkFindings('ca_signing', signingTroubles, 1, 'the CA that signs for the cluster is in the CA directory'),
  ];
}

/**
 * Checks the expiry of the CAs: fails for an expired CA that is not retired, and warns if one expires soon. Also warns
 * of the other certificates and tokens that need an operator soon.
 */
export function checkExpiry({ authorities, controllers }: StoreFacts, nowMs: number): Finding[] {
  const inUse = isKnown(authorities) ? unretired(authorities.value).length : 1;
  const troubles = troublesOf(authorities, (record) => caExpiryFindings(record, nowMs).map(troubleOfFinding));
  const others = expiringFindings(isKnown(controllers) ? controllers.value : []).map(troubleOfFinding);
  return [
    ...checkFindings(
      'ca_expiry',
      troubles,
      inUse,
      `root and issuing CA are valid for at least ${span(rotateBeforeMs)}`,
    ),
    ...checkFindings('credential_expiry', others, 0, ''),
  ];
}
