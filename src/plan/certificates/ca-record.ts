// Reads the record `mtls/ca`: which issuing CA signs, which roots are trusted, and what a change of the record means.
// Pure.
import type { CertificateAuthorities } from '#model/core/generated.ts';

export type AuthorityRecord = CertificateAuthorities['authorities'][number];

/** Checks whether a CA issues certificates; otherwise it is a root. */
export function isIssuing({ role }: AuthorityRecord): boolean {
  return role === 'issuing';
}

/** Returns the issuing CA that signs for the cluster. */
export function signingCa({ authorities }: CertificateAuthorities): AuthorityRecord | undefined {
  return authorities.find((authority) => isIssuing(authority) && authority.state === 'signing');
}

/** Returns the issuing CA that will sign as soon as all nodes trust its root. */
export function nextCa({ authorities }: CertificateAuthorities): AuthorityRecord | undefined {
  return authorities.find((authority) => isIssuing(authority) && authority.state === 'published');
}

/** Returns the roots that all programs trust. */
export function trustedRoots({ authorities }: CertificateAuthorities): AuthorityRecord[] {
  return authorities.filter((authority) => !isIssuing(authority) && authority.state !== 'retired');
}

/** Checks whether a CA rotation is in progress. There is at most one at a time. */
export function isRotating(record: CertificateAuthorities): boolean {
  return nextCa(record) !== undefined || trustedRoots(record).length > 1;
}

/** Limit of the schema. */
const maxAuthorities = 16;

/**
 * Returns the record with a new generation of CAs (a root and its issuing CA) appended. If the list would exceed the
 * limit of the schema, drops retired CAs, the earliest retired first.
 */
export function withGeneration(
  record: CertificateAuthorities,
  added: readonly AuthorityRecord[],
): CertificateAuthorities {
  const excess = Math.max(0, record.authorities.length + added.length - maxAuthorities);
  const retired = record.authorities
    .filter(({ state }) => state === 'retired')
    .sort((a, b) => (a.since < b.since ? -1 : 1));
  const dropped = new Set(retired.slice(0, excess));
  return { ...record, authorities: [...record.authorities.filter((authority) => !dropped.has(authority)), ...added] };
}

/** A change of one CA, for the audit log. */
export interface CaAuditEntry {
  action: 'ca_created' | 'ca_published' | 'ca_signing' | 'ca_retired';
  subject: string;
  /** A sentence for users. */
  reason: string;
}

/**
 * Returns one audit entry for each CA that is new in `after`, or whose state differs from that in `before`. `before` is
 * undefined if the record has just been created.
 */
export function caAuditEntries(
  before: CertificateAuthorities | undefined,
  after: CertificateAuthorities,
): CaAuditEntry[] {
  const previousStates = new Map(before?.authorities.map(({ ca_id, state }) => [ca_id, state]));
  return after.authorities.flatMap((authority): CaAuditEntry[] => {
    const { ca_id: id, state } = authority;
    if (previousStates.get(id) === state) return [];
    const subject = `ca/${id}`;
    const issuing = isIssuing(authority);
    if (state === 'retired') {
      const reason = issuing ? `the issuing CA ${id} no longer signs` : `the root ${id} is no longer trusted`;
      return [{ action: 'ca_retired', subject, reason }];
    }
    if (!before) {
      const reason = issuing ? `the issuing CA ${id} signs` : `the root ${id} is trusted`;
      return [{ action: 'ca_created', subject, reason }];
    }
    if (state === 'signing') return [{ action: 'ca_signing', subject, reason: `the issuing CA ${id} signs now` }];
    const reason = issuing
      ? `the issuing CA ${id} signs once every node trusts its root`
      : `the root ${id} is trusted now`;
    return [{ action: 'ca_published', subject, reason }];
  });
}
