// A generation of the CA as the record `mtls/ca` names it: ids, fingerprints and states, never PEM.
import { X509Certificate } from 'node:crypto';
import type { CertificateAuthorities } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import type { AuthorityRecord } from '#plan/certificates/ca-record.ts';
import type { Authorities, RootAuthority } from './authority.ts';
import { wholeChainOf } from './issue.ts';
import { oneLine } from '#pki/verify.ts';
import { fingerprintSha256, readCertificate, readCertificates } from '#pki/x509/certificate.ts';

type CaFacts = Pick<AuthorityRecord, 'ca_id' | 'fingerprint_sha256' | 'not_after'>;

/** What the store may know of a generation. */
export interface GenerationFacts {
  root: CaFacts;
  issuing: CaFacts & Pick<AuthorityRecord, 'external_issuer'>;
}

/**
 * Returns the public facts of a generation's certificates. An external CA expires with the first certificate of its
 * chain that does.
 */
export function generationFacts({ root, issuing }: Authorities): GenerationFacts {
  const external = issuing.externalRootPem !== undefined && {
    external_issuer: oneLine(new X509Certificate(issuing.certPem).issuer),
  };
  return {
    root: factsOf(root),
    issuing: { ...factsOf(issuing, readCertificates(wholeChainOf(issuing))), ...external },
  };
}

/**
 * Returns the records of a generation's root and issuing CA. The root is `published`, so nodes trust it at once; the
 * issuing CA gets `state`.
 */
export function recordsOf(
  { root, issuing }: GenerationFacts,
  state: AuthorityRecord['state'],
  nowMs: number,
): AuthorityRecord[] {
  const since = timestamp(nowMs);
  return [
    { ...root, role: 'root', state: 'published', since },
    { ...issuing, role: 'issuing', root_id: root.ca_id, state, since },
  ];
}

/** Returns the record of a cluster that has none: all roots are trusted, and one of the generations signs. */
export function firstRecord(
  generations: readonly Authorities[],
  signingId: string | undefined,
  nowMs: number,
): CertificateAuthorities {
  const signing = generations.find(({ issuing }) => issuing.caId === signingId) ?? generations.at(-1);
  const authorities = generations.flatMap((generation) =>
    recordsOf(generationFacts(generation), generation === signing ? 'signing' : 'retired', nowMs),
  );
  return { authorities: [...new Map(authorities.map((authority) => [authority.ca_id, authority])).values()] };
}

function factsOf({ certificate, certPem, caId }: RootAuthority, chain: readonly Uint8Array[] = []): CaFacts {
  return {
    ca_id: caId,
    fingerprint_sha256: fingerprintSha256(certPem),
    not_after: timestamp(Math.min(...[certificate.raw, ...chain].map((bytes) => readCertificate(bytes).notAfter))),
  };
}
