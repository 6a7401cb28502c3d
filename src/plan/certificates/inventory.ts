// Lists the certificates of nodes and services with their states, from the records of a cluster. Pure.
import type {
  CertificateAuthorities,
  CertificateBinding,
  IssuedCertificate,
  RevokedCertificate,
} from '#model/core/generated.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { signingCa } from './ca-record.ts';
import { backdateMs, renewalAt } from './lifetime.ts';
import { isRefused, type IssuanceRecords, nodeOfBinding } from './revocation.ts';

/** The input of `certificateInventory`. */
export interface CertificateRecords extends IssuanceRecords {
  revoked: readonly RevokedCertificate[];
  authorities: CertificateAuthorities | undefined;
}

/** One certificate, with its holder and state. */
export interface InventoryEntry {
  /** `service/NAME` or `node/ID`. */
  holder: string;
  node_id?: string;
  /** `due`: the owner will replace it. */
  state: 'valid' | 'due' | 'expired' | 'revoked';
  expires_at: string;
  issued_at?: string;
  ca_id?: string;
  fingerprint_sha256: string;
  /** Replaced by a later certificate, or its node or service was deleted. */
  previous: boolean;
  revocation?: Pick<RevokedCertificate, 'reason' | 'revoked_at' | 'revoked_by' | 'reissue'>;
}

/**
 * Lists all certificates, sorted by holder and node, then current ones before replaced ones, then by expiry, latest
 * first.
 */
export function certificateInventory(records: CertificateRecords, nowMs: number): InventoryEntry[] {
  const { nodes, issued, revoked, authorities } = records;
  const revocations = new Map(revoked.map((record) => [record.fingerprint_sha256, record]));
  const signing = authorities && signingCa(authorities)?.ca_id;
  const found: InventoryEntry[] = [];
  const add = (entry: Omit<InventoryEntry, 'state' | 'revocation'>): void => {
    const revocation = revocations.get(entry.fingerprint_sha256);
    revocations.delete(entry.fingerprint_sha256);
    found.push({
      ...entry,
      state: stateOf(entry, revocation, signing, nowMs),
      ...(revocation && { revocation: shortOf(revocation) }),
    });
  };
  const addAll = (record: CertificateBinding | IssuedCertificate, node_id: string, issuedMs: number): void => {
    const { ca_id, expires_at, fingerprint_sha256, previous = [] } = record;
    const holder = holderOf(record.subject);
    add({ holder, node_id, expires_at, issued_at: timestamp(issuedMs), ca_id, fingerprint_sha256, previous: false });
    for (const certificate of previous) add({ holder, node_id, ...certificate, previous: true });
  };
  for (const record of nodes) addAll(record, nodeOfBinding(record), parseTimestamp(record.last_rotated_at) ?? 0);
  for (const record of issued) addAll(record, record.node_id, (parseTimestamp(record.not_before) ?? 0) + backdateMs);
  for (const { subject, node_id, until, fingerprint_sha256 } of revocations.values())
    add({
      holder: holderOf(subject),
      ...(node_id !== undefined && { node_id }),
      expires_at: until,
      fingerprint_sha256,
      previous: true,
    });
  return found.sort((a, b) => {
    const [left, right] = [a, b].map(({ holder, node_id = '' }) => `${holder} ${node_id}`) as [string, string];
    if (left !== right) return left < right ? -1 : 1;
    if (a.previous !== b.previous) return a.previous ? 1 : -1;
    return a.expires_at > b.expires_at ? -1 : 1;
  });
}

/** Returns the holder in a SPIFFE id: `service/web` for `spiffe://photoncloud/demo/service/web`. */
function holderOf(subject: string): string {
  return subject.split('/').slice(-2).join('/');
}

/** Returns whether a certificate is expired, revoked, due for renewal, or valid. */
function stateOf(
  { expires_at, issued_at, ca_id, previous }: Omit<InventoryEntry, 'state' | 'revocation'>,
  revocation: RevokedCertificate | undefined,
  signing: string | undefined,
  nowMs: number,
): InventoryEntry['state'] {
  const notAfter = parseTimestamp(expires_at) ?? 0;
  if (notAfter <= nowMs) return 'expired';
  if (revocation && isRefused(revocation, nowMs)) return 'revoked';
  if (previous || issued_at === undefined) return 'valid';
  const issuedAt = parseTimestamp(issued_at) ?? 0;
  const isOld = renewalAt({ notBefore: issuedAt, notAfter, issuedAt }, 0) <= nowMs;
  return isOld || revocation || (signing !== undefined && ca_id !== signing) ? 'due' : 'valid';
}

function shortOf({
  reason,
  revoked_at,
  revoked_by,
  reissue,
}: RevokedCertificate): NonNullable<InventoryEntry['revocation']> {
  return { reason, revoked_at, ...(revoked_by !== undefined && { revoked_by }), reissue: reissue !== false };
}
