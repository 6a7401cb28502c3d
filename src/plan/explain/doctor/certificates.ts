// Checks every certificate in use, from this machine's files and the records of live nodes: its validity, revocation
// and issuer.
import type { CertificateAuthorities, RevokedCertificate } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { signingCa } from '#plan/certificates/ca-record.ts';
import { backdateMs, renewalAt } from '#plan/certificates/lifetime.ts';
import { certificateInventory, type InventoryEntry } from '#plan/certificates/inventory.ts';
import { isRefused } from '#plan/certificates/revocation.ts';
import { reasonOf } from '#model/explain/reasons.ts';
import type { AgentFacts, DoctorFacts, StoreFacts } from './facts.ts';
import { checkFindings, notChecked, troubleOf, troublesOf } from './finding.ts';
import { type Finding, isKnown, type Known, type Trouble } from '#plan/core/finding.ts';
import { ownedCertificates } from './own-certificates.ts';

interface Held {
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

/** Checks the certificates of this machine's agent, if it has one, and those that other nodes hold. */
export function checkCertificatesInUse({ nowMs, store }: DoctorFacts, agent: AgentFacts | undefined): Finding[] {
  const others = store.isNode ? { value: [] } : heldElsewhere(store, agent?.nodeId);
  const held = [...(agent ? heldHere(agent) : []), ...(isKnown(others) ? others.value : [])];
  const elsewhere = isKnown(others)
    ? []
    : [notChecked({ ...others, unknown: `certificates of other nodes: ${others.unknown}` })];
  const revoked = troublesOf(store.revoked, (records) => revocationTroubles(held, records, nowMs));
  const issuers = troublesOf(store.authorities, (record) => issuerTroubles(held, record));
  const expiring = [...timeTroubles(held, nowMs), ...elsewhere];
  return [
    ...checkFindings('expiry', expiring, held.length, 'certificates in use are valid and renewed in time'),
    ...checkFindings('revoked', revoked, held.length, 'no certificate in use is revoked'),
    ...checkFindings('issuer', issuers, held.length, 'the signing CA issued all certificates in use'),
  ];
}

type HolderRecords = Pick<StoreFacts, 'alive' | 'assigned' | 'issued' | 'nodeCertificates'>;

/** Finds the certificates that have expired or were not renewed in time, using only the records. */
export function renewalTroubles(records: HolderRecords, nowMs: number): Trouble[] {
  const held = heldElsewhere(records, undefined);
  return isKnown(held) ? timeTroubles(held.value, nowMs) : [];
}

function holdersOf(held: readonly Held[]): { holders: string[] } {
  return { holders: held.map(({ who }) => who) };
}

function timeTroubles(held: readonly Held[], nowMs: number): Trouble[] {
  const expired = held.filter(({ notAfter }) => nowMs >= notAfter);
  const nodes = expired.filter(({ ofNode }) => ofNode);
  const services = expired.filter(({ ofNode }) => !ofNode);
  const late = held.filter((certificate) => nowMs < certificate.notAfter && nowMs > renewedBy(certificate));
  return [
    ...nodes.map(({ who, nodeId }) =>
      troubleOf(reasonOf('node_certificate_expired', { holder: who }), { node: nodeId }),
    ),
    ...(services.length > 0 ? [troubleOf(reasonOf('certificates_expired', holdersOf(services)))] : []),
    ...(late.length > 0 ? [troubleOf(reasonOf('renewal_late', holdersOf(late)))] : []),
  ];
}

/** Returns the time by which a normal renewal of the certificate has finished. */
function renewedBy({ notBefore, notAfter }: Held): number {
  return renewalAt({ notBefore, notAfter }, 0) + (notAfter - notBefore) / 30;
}

function revocationTroubles(held: readonly Held[], records: readonly RevokedCertificate[], nowMs: number): Trouble[] {
  const refusedNow = new Map(records.map((record) => [record.fingerprint_sha256, isRefused(record, nowMs)]));
  const refused = held.filter(({ fingerprint }) => refusedNow.get(fingerprint) === true);
  const soon = held.filter(({ fingerprint }) => refusedNow.get(fingerprint) === false);
  const [first] = refused;
  return [
    ...(first ? [troubleOf(reasonOf('revoked_in_use', holdersOf(refused)), { node: first.nodeId })] : []),
    ...(soon.length > 0 ? [troubleOf(reasonOf('revoked_soon', holdersOf(soon)))] : []),
  ];
}

function issuerTroubles(held: readonly Held[], record: CertificateAuthorities | undefined): Trouble[] {
  const signing = record && signingCa(record)?.ca_id;
  const replaced = Map.groupBy(
    held.filter(({ caId }) => caId !== undefined && caId !== signing),
    ({ caId }) => caId,
  );
  return [...replaced].map(([ca = '', some]) => troubleOf(reasonOf('issuer_replaced', { ca, ...holdersOf(some) })));
}

function heldHere(agent: AgentFacts): Held[] {
  const { nodeId } = agent;
  return ownedCertificates(agent).map(({ who, holder, certificate }) => ({
    ...certificate,
    who,
    nodeId,
    ofNode: holder.kind === 'node',
  }));
}

/** Returns the certificates in use on live nodes. Other nodes renew nothing. */
function heldElsewhere(
  { alive, assigned, issued, nodeCertificates }: HolderRecords,
  here: string | undefined,
): Known<Held[]> {
  if (!isKnown(alive)) return alive;
  if (!isKnown(assigned)) return assigned;
  if (!isKnown(issued)) return issued;
  if (!isKnown(nodeCertificates)) return nodeCertificates;
  const records = { nodes: nodeCertificates.value, issued: issued.value, revoked: [], authorities: undefined };
  // The record of a removed service stays until the certificate expires.
  const isUsed = ({ previous, holder, node_id: nodeId = '' }: InventoryEntry): boolean => {
    const service = holder.startsWith('service/') ? holder.slice('service/'.length) : undefined;
    return (
      !previous &&
      nodeId !== here &&
      alive.value.has(nodeId) &&
      (service === undefined || assigned.value.has(`${nodeId}/${service}`))
    );
  };
  return { value: certificateInventory(records, 0).filter(isUsed).map(heldOf) };
}

function heldOf(entry: InventoryEntry): Held {
  const { ca_id: caId, fingerprint_sha256: fingerprint, holder, node_id: nodeId = '' } = entry;
  const ofNode = holder.startsWith('node/');
  const notBefore = (parseTimestamp(entry.issued_at ?? '') ?? 0) - backdateMs;
  const notAfter = parseTimestamp(entry.expires_at) ?? 0;
  return { who: ofNode ? holder : `${holder} on ${nodeId}`, nodeId, ofNode, fingerprint, notBefore, notAfter, caId };
}
