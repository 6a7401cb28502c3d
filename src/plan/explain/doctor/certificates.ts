// Checks every certificate in use, from this machine's files and the records of live nodes: its validity, revocation
// and issuer.
import type { AgentFacts, DoctorFacts, StoreFacts } from './facts.ts';
import { checkFindings, notChecked, troubleOfFinding, troublesOf } from './finding.ts';
import { type Finding, isKnown, type Known } from '#plan/core/finding.ts';
import {
  certificatesInUse,
  type HeldCertificate,
  issuerFindings,
  renewalFindings,
  revocationFindings,
} from '#plan/explain/findings/certificates.ts';
import { ownedCertificates } from './own-certificates.ts';

/** Checks the certificates of this machine's agent, if it has one, and those that other nodes hold. */
export function checkCertificatesInUse({ nowMs, store }: DoctorFacts, agent: AgentFacts | undefined): Finding[] {
  const others = store.isNode ? { value: [] } : heldElsewhere(store, agent?.nodeId);
  const held = [...(agent ? heldHere(agent) : []), ...(isKnown(others) ? others.value : [])];
  const uncheckedNodes = isKnown(others)
    ? []
    : [notChecked({ ...others, unknown: `certificates of other nodes: ${others.unknown}` })];
  const revocationTroubles = troublesOf(store.revoked, (records) =>
    revocationFindings(held, records, nowMs).map(troubleOfFinding),
  );
  const issuerTroubles = troublesOf(store.authorities, (record) => issuerFindings(held, record).map(troubleOfFinding));
  const expiryTroubles = [...renewalFindings(held, nowMs).map(troubleOfFinding), ...uncheckedNodes];
  return [
    ...checkFindings('expiry', expiryTroubles, held.length, 'certificates in use are valid and renewed in time'),
    ...checkFindings('revoked', revocationTroubles, held.length, 'no certificate in use is revoked'),
    ...checkFindings('issuer', issuerTroubles, held.length, 'the signing CA issued all certificates in use'),
  ];
}

function heldHere(agent: AgentFacts): HeldCertificate[] {
  const { nodeId } = agent;
  return ownedCertificates(agent).map(({ who, holder, certificate }) => ({
    ...certificate,
    who,
    nodeId,
    ofNode: holder.kind === 'node',
  }));
}

/** Returns the certificates in use on the other live nodes, from their records. */
function heldElsewhere(
  { alive, assigned, issued, nodeCertificates }: StoreFacts,
  ownNodeId: string | undefined,
): Known<HeldCertificate[]> {
  if (!isKnown(alive)) return alive;
  if (!isKnown(assigned)) return assigned;
  if (!isKnown(issued)) return issued;
  if (!isKnown(nodeCertificates)) return nodeCertificates;

  const records = { alive: alive.value, assigned: assigned.value, issued: issued.value, nodes: nodeCertificates.value };
  return { value: certificatesInUse(records).filter(({ nodeId }) => nodeId !== ownNodeId) };
}
