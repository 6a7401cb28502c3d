// Findings of the CA, of the certificates in use (their validity, revocation and issuer), and of all else that expires.
import { span } from '#model/core/duration.ts';
import type {
  CertificateAuthorities,
  CertificateBinding,
  Controller,
  IssuedCertificate,
  RevokedCertificate,
} from '#model/core/generated.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import { isIssuing, signingCa } from '#plan/certificates/ca-record.ts';
import { type Expiring, warnBeforeMs } from '#plan/certificates/expiring.ts';
import { certificateInventory, type InventoryEntry } from '#plan/certificates/inventory.ts';
import { backdateMs, renewalAt, rotateBeforeMs } from '#plan/certificates/lifetime.ts';
import { isRefused } from '#plan/certificates/revocation.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import { earliest, type IndexedFacts, recordsOf } from './facts.ts';
import { type ClusterFinding, findingOf, quiet } from './finding.ts';

/** A certificate in use, from a record or from a file. */
export interface HeldCertificate {
  who: string;
  nodeId: string;
  /** The node's own certificate, with which it requests all others. */
  ofNode: boolean;
  fingerprint: string;
  /** Milliseconds since 1970. */
  notBefore: number;
  notAfter: number;
  caId: string | undefined;
}

/** Finds the problems of the CA and of the certificates in use: expiry, late renewal, revocation, and their issuer. */
export function certificateFindings({ nowMs, tables }: IndexedFacts): ClusterFinding[] {
  const authorities = tables.authorities?.record;
  const held = certificatesInUse({
    alive: new Set(tables.liveness.keys()),
    assigned: new Set(entriesOf(tables.assignments).map(({ record }) => `${record.node_id}/${record.service}`)),
    issued: entriesOf(tables.issued).map(({ record }) => record),
    nodes: recordsOf(tables.nodeBindings),
  });
  return [
    ...caExpiryFindings(authorities, nowMs),
    ...renewalFindings(held, nowMs),
    ...revocationFindings(held, recordsOf(tables.revoked), nowMs),
    ...issuerFindings(held, authorities),
    ...absentNodeFindings(tables, nowMs),
    ...expiringFindings(recordsOf(tables.controllers)),
  ];
}

/** Finds the nodes without an agent whose certificates have expired, or expire soon: they renew nothing. */
function absentNodeFindings(
  { liveness, nodeBindings, nodes }: IndexedFacts['tables'],
  nowMs: number,
): ClusterFinding[] {
  return [...nodeBindings].flatMap(([node, { record }]) => {
    const endMs = parseTimestamp(record.expires_at) ?? 0;
    const lifetimeMs = endMs - (parseTimestamp(record.last_rotated_at) ?? 0);
    const warnFromMs = endMs - Math.min(warnBeforeMs, lifetimeMs / 3);
    if (!nodes.has(node) || liveness.has(node) || nowMs < warnFromMs) return [];

    const subject = `node/${node}`;
    if (nowMs >= endMs)
      return findingOf(subject, explain('node_certificate_expired', { holder: subject }), {
        node,
        since: record.expires_at,
      });
    const expires = explain('node_certificate_expires', { expires_at: record.expires_at });
    return findingOf(subject, expires, { node, since: timestamp(warnFromMs) });
  });
}

const expiryReasons = {
  store: 'store_certificate_expires',
  operator: 'operator_certificate_expires',
  token: 'api_token_expires',
  route_root: 'route_root_expires',
} as const satisfies Record<Expiring['type'], string>;

/** Finds the certificates and tokens whose expiry a controller reports. */
export function expiringFindings(controllers: readonly Controller[]): ClusterFinding[] {
  const reported = controllers.flatMap(({ expiring = [] }) => expiring);
  const distinct = new Map(reported.map((item) => [`${item.type} ${item.name}`, item]));
  return [...distinct.values()].map(({ expires_at, name, type }) =>
    findingOf('cluster', explain(expiryReasons[type], { name, expires_at })),
  );
}

export function unretired(record: CertificateAuthorities | undefined): CertificateAuthorities['authorities'] {
  return (record?.authorities ?? []).filter(({ state }) => state !== 'retired');
}

/** Finds the CAs that have expired or expire soon. */
export function caExpiryFindings(record: CertificateAuthorities | undefined, nowMs: number): ClusterFinding[] {
  return unretired(record).flatMap((authority) => {
    const what = `the ${isIssuing(authority) ? 'issuing CA' : 'root'} ${authority.ca_id}`;
    const endMs = parseTimestamp(authority.not_after) ?? 0;
    if (endMs <= nowMs) return findingOf('cluster', explain('ca_expired', { what }), { since: authority.not_after });

    const dueMs = endMs - rotateBeforeMs;
    if (dueMs >= nowMs) return [];
    // A CA with a short lifetime is due from its start.
    const since = timestamp(Math.max(dueMs, parseTimestamp(authority.since) ?? 0));
    return findingOf('cluster', explain('ca_expires', { what, after: span(endMs - nowMs) }), { since });
  });
}

function holdersOf(held: readonly HeldCertificate[]): { holders: string[] } {
  return { holders: held.map(({ who }) => who) };
}

/** Finds the certificates that have expired, are not valid yet, or were not renewed in time. */
export function renewalFindings(held: readonly HeldCertificate[], nowMs: number): ClusterFinding[] {
  const expired = held.filter(({ notAfter }) => nowMs >= notAfter);
  const { ofNodes = [], ofServices = [] } = Object.groupBy(expired, ({ ofNode }) =>
    ofNode ? 'ofNodes' : 'ofServices',
  );
  const early = held.filter(({ notBefore }) => nowMs < notBefore);
  const late = held.filter((certificate) => nowMs < certificate.notAfter && nowMs > renewedBy(certificate));

  const findings = ofNodes.map(({ nodeId: node, notAfter, who }) =>
    findingOf('cluster', explain('node_certificate_expired', { holder: who }), { node, since: timestamp(notAfter) }),
  );
  if (ofServices.length > 0) {
    const since = earliest(ofServices.map(({ notAfter }) => timestamp(notAfter)));
    findings.push(findingOf('cluster', explain('certificates_expired', holdersOf(ofServices)), { since }));
  }
  if (early.length > 0) findings.push(findingOf('cluster', explain('certificates_not_yet_valid', holdersOf(early))));
  if (late.length > 0) {
    const since = earliest(late.map((certificate) => timestamp(renewedBy(certificate))));
    findings.push(findingOf('cluster', explain('renewal_late', holdersOf(late)), { since }));
  }
  return findings;
}

/** Returns the time by which a normal renewal has finished: its start, plus a thirtieth of the lifetime as a margin. */
function renewedBy({ notBefore, notAfter }: HeldCertificate): number {
  return Math.round(renewalAt({ notBefore, notAfter }, 0) + (notAfter - notBefore) / 30);
}

/** Finds the certificates that peers refuse, or soon will. */
export function revocationFindings(
  held: readonly HeldCertificate[],
  records: readonly RevokedCertificate[],
  nowMs: number,
): ClusterFinding[] {
  const revocations = new Map(records.map((record) => [record.fingerprint_sha256, record]));
  const { refused = [], soon = [] } = Object.groupBy(held, ({ fingerprint }) => {
    const record = revocations.get(fingerprint);
    if (!record) return 'valid';
    return isRefused(record, nowMs) ? 'refused' : 'soon';
  });

  const findings: ClusterFinding[] = [];
  if (refused[0]) {
    const since = earliest(refused.map(({ fingerprint }) => revocations.get(fingerprint)?.revoked_at));
    const about = { node: refused[0].nodeId };
    findings.push(findingOf('cluster', explain('revoked_in_use', holdersOf(refused)), { about, since }));
  }
  if (soon.length > 0) findings.push(quiet(findingOf('cluster', explain('revoked_soon', holdersOf(soon)))));
  return findings;
}

/** Finds the certificates of a CA that no longer signs, as during each rotation. */
export function issuerFindings(
  held: readonly HeldCertificate[],
  record: CertificateAuthorities | undefined,
): ClusterFinding[] {
  const signing = record && signingCa(record)?.ca_id;
  const outdated = held.filter(({ caId }) => caId !== undefined && caId !== signing);
  return [...Map.groupBy(outdated, ({ caId }) => caId)].map(([ca = '', issued]) =>
    quiet(findingOf('cluster', explain('issuer_replaced', { ca, ...holdersOf(issued) }))),
  );
}

interface HolderRecords {
  /** Nodes with living agents. */
  alive: ReadonlySet<string>;
  /** `NODE/SERVICE` of assignments. */
  assigned: ReadonlySet<string>;
  issued: readonly IssuedCertificate[];
  nodes: readonly CertificateBinding[];
}

/** Returns the certificates in use on live nodes. Other nodes renew nothing. */
export function certificatesInUse({ alive, assigned, issued, nodes }: HolderRecords): HeldCertificate[] {
  const isUsed = ({ previous, holder, node_id: nodeId = '' }: InventoryEntry): boolean => {
    if (previous || !alive.has(nodeId)) return false;
    // The record of a removed service stays until the certificate expires.
    return !holder.startsWith('service/') || assigned.has(`${nodeId}/${holder.slice('service/'.length)}`);
  };
  return certificateInventory({ nodes, issued, revoked: [], authorities: undefined }, 0).filter(isUsed).map(heldOf);
}

/** Converts an entry of the inventory into a certificate with its holder and its validity. */
function heldOf(entry: InventoryEntry): HeldCertificate {
  const { ca_id: caId, fingerprint_sha256: fingerprint, holder, node_id: nodeId = '' } = entry;
  const isNode = holder.startsWith('node/');
  const notBefore = (parseTimestamp(entry.issued_at ?? '') ?? 0) - backdateMs;
  const notAfter = parseTimestamp(entry.expires_at) ?? 0;
  return {
    who: isNode ? holder : `${holder} on ${nodeId}`,
    nodeId,
    ofNode: isNode,
    fingerprint,
    notBefore,
    notAfter,
    caId,
  };
}
