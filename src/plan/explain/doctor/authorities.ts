// Checks the CA: whether the signing CA is in this machine's CA directory, and when each CA expires.
import type { CertificateAuthorities } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { isIssuing, signingCa } from '#plan/certificates/ca-record.ts';
import { leafLifetimeMs } from '#plan/certificates/lifetime.ts';
import { reasonOf } from '#model/explain/reasons.ts';
import type { DirectoryFacts, StoreFacts } from './facts.ts';
import { checkKeyFiles } from './key-files.ts';
import { checkFindings, notChecked, span, troubleOf, troublesOf } from './finding.ts';
import { type Finding, isKnown, type Known, type Trouble } from '#plan/core/finding.ts';

/** Checks each generation of the CA directory, and the permissions of its keys. */
export function checkDirectory({ authorities }: StoreFacts, directory: Known<DirectoryFacts>): Finding[] {
  if (!isKnown(directory)) return checkFindings('ca_directory', [notChecked(directory)], 0, '');
  const { generations, path, secrets, uid } = directory.value;
  const troubles = [...generations].map(([caId, problem]) => {
    if (!isKnown(problem)) return notChecked({ ...problem, unknown: `${path}/${caId}: ${problem.unknown}` });
    return problem.value === undefined
      ? undefined
      : troubleOf(reasonOf('ca_broken', { path: `${path}/${caId}`, problem: problem.value }));
  });
  const signs = troublesOf(authorities, (record) => {
    const signing = record && signingCa(record)?.ca_id;
    if (signing === undefined) return [troubleOf(reasonOf('ca_unnamed'))];
    return [generations.has(signing) ? undefined : troubleOf(reasonOf('ca_missing', { path, ca: signing }))];
  });
  return [
    ...checkKeyFiles('ca_key_files', secrets, uid, 'photoncloud-ctl cert rotate-ca'),
    ...checkFindings(
      'ca_directory',
      troubles,
      generations.size,
      'keys, certificates and roots in the CA directory belong together',
    ),
    ...checkFindings('ca_signing', signs, 1, 'the CA that signs for the cluster is in the CA directory'),
  ];
}

/** No certificate outlives its issuer, so the next CA must sign before the lifetimes of new certificates get short. */
const rotateBeforeMs = 2 * leafLifetimeMs;

/** Checks the expiry of the CAs: fails for an expired CA that is not retired, and warns if one expires soon. */
export function checkExpiry({ authorities }: StoreFacts, nowMs: number): Finding[] {
  const inUse = isKnown(authorities) ? unretired(authorities.value).length : 1;
  const troubles = troublesOf(authorities, (record) => expiryTroubles(record, nowMs));
  return checkFindings(
    'ca_expiry',
    troubles,
    inUse,
    `root and issuing CA are valid for at least ${span(rotateBeforeMs)}`,
  );
}

const unretired = (record: CertificateAuthorities | undefined) =>
  (record?.authorities ?? []).filter(({ state }) => state !== 'retired');

export function expiryTroubles(record: CertificateAuthorities | undefined, nowMs: number): Trouble[] {
  return unretired(record).flatMap((authority) => {
    const what = `the ${isIssuing(authority) ? 'issuing CA' : 'root'} ${authority.ca_id}`;
    const leftMs = (parseTimestamp(authority.not_after) ?? 0) - nowMs;
    if (leftMs <= 0) return troubleOf(reasonOf('ca_expired', { what }));
    return leftMs < rotateBeforeMs ? troubleOf(reasonOf('ca_expires', { what, after: span(leftMs) })) : [];
  });
}
