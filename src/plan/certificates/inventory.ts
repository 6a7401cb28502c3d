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
  /** `due`: the owner will replace it. `not_yet_valid`: the owner will too, because a clock is wrong, or was. */
  state: 'valid' | 'due' | 'expired' | 'not_yet_valid' | 'revoked';
  expires_at: string;
  issued_at?: string;
  ca_id?: string;
  fingerprint_sha256: string;
  /** Replaced by a later certificate, or its node or service was deleted. */
  previous: boolean;
  revocation?: Pick<RevokedCertificate, 'reason' | 'revoked_at' | 'revoked_by' | 'reissue'>;
}

/**
 * Lists the certificates of all nodes and services with their states, including revoked ones that only their revocation
 * still records. Sorted by holder and node, then current ones before replaced ones, then by expiry, latest first.
 */
export function certificateInventory(records: CertificateRecords, nowMs: number): InventoryEntry[] {
  const { nodes, issued, revoked, authorities } = records;
  // `add` removes the revocation of each certificate that it lists.
  const unmatchedRevocations = new Map(revoked.map((record) => [record.fingerprint_sha256, record]));
  const signingCaId = authorities && signingCa(authorities)?.ca_id;
  const inventory: InventoryEntry[] = [];
  const add = (entry: Omit<InventoryEntry, 'state' | 'revocation'>): void => {
    const revocation = unmatchedRevocations.get(entry.fingerprint_sha256);
    unmatchedRevocations.delete(entry.fingerprint_sha256);
    inventory.push({
      ...entry,
      state: stateOf(entry, revocation, signingCaId, nowMs),
      ...(revocation && { revocation: revocationSummaryOf(revocation) }),
    });
  };
  const addWithPrevious = (record: CertificateBinding | IssuedCertificate, node_id: string, issuedMs: number): void => {
    const { ca_id, expires_at, fingerprint_sha256, previous = [] } = record;
    const holder = holderOf(record.subject);
    add({ holder, node_id, expires_at, issued_at: timestamp(issuedMs), ca_id, fingerprint_sha256, previous: false });
    for (const certificate of previous) add({ holder, node_id, ...certificate, previous: true });
  };

  for (const record of nodes)
    addWithPrevious(record, nodeOfBinding(record), parseTimestamp(record.last_rotated_at) ?? 0);
  for (const record of issued)
    addWithPrevious(record, record.node_id, (parseTimestamp(record.not_before) ?? 0) + backdateMs);
  for (const { subject, node_id, until, fingerprint_sha256 } of unmatchedRevocations.values())
    add({
      holder: holderOf(subject),
      ...(node_id !== undefined && { node_id }),
      expires_at: until,
      fingerprint_sha256,
      previous: true,
    });

  return inventory.sort((a, b) => {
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

/**
 * Returns whether a certificate is expired, revoked, not valid yet, due for renewal, or valid. A current certificate is `due` once its
 * renewal time has come, if its revocation takes effect later, or if its CA no longer signs. A replaced one
 * (`previous`) is never due.
 */
function stateOf(
  { expires_at, issued_at, ca_id, previous }: Omit<InventoryEntry, 'state' | 'revocation'>,
  revocation: RevokedCertificate | undefined,
  signingCaId: string | undefined,
  nowMs: number,
): InventoryEntry['state'] {
  const notAfter = parseTimestamp(expires_at) ?? 0;
  if (notAfter <= nowMs) return 'expired';
  if (revocation && isRefused(revocation, nowMs)) return 'revoked';
  if (previous || issued_at === undefined) return 'valid';
  const issuedAt = parseTimestamp(issued_at) ?? 0;
  if (nowMs < issuedAt - backdateMs) return 'not_yet_valid';
  const noJitter = 0;
  const isRenewalTime = renewalAt({ notBefore: issuedAt, notAfter, issuedAt }, noJitter) <= nowMs;
  const isFromOldCa = signingCaId !== undefined && ca_id !== signingCaId;
  return isRenewalTime || revocation || isFromOldCa ? 'due' : 'valid';
}

/** Returns the fields of a revocation that the inventory shows. An absent `reissue` counts as true. */
function revocationSummaryOf({
  reason,
  revoked_at,
  revoked_by,
  reissue,
}: RevokedCertificate): NonNullable<InventoryEntry['revocation']> {
  return { reason, revoked_at, ...(revoked_by !== undefined && { revoked_by }), reissue: reissue !== false };
}
