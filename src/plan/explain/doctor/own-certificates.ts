// Checks the certificates of this machine: whether peers accept them, and whether the store knows them.
import type { CertificateBinding, IssuedCertificate } from '#model/core/generated.ts';
import { reasonOf } from '#model/explain/reasons.ts';
import { trustedRoots } from '#plan/certificates/ca-record.ts';
import type { AgentFacts, HolderFacts, OwnCertificate, StoreFacts } from './facts.ts';
import { checkFindings, notChecked, troubleOf, troublesOf } from './finding.ts';
import { type Finding, isKnown, type Known, type Trouble } from '#plan/core/finding.ts';

/** A certificate with its holder: `node/ID` or `service/NAME`. */
export interface OwnedCertificate {
  who: string;
  holder: HolderFacts;
  certificate: OwnCertificate;
}

/** Returns the readable certificates of this node and its services. */
export function ownedCertificates({ holders }: AgentFacts): OwnedCertificate[] {
  return holders.flatMap((holder) => {
    const { certificate } = holder;
    return isKnown(certificate) && certificate.value
      ? [{ who: whoIs(holder), holder, certificate: certificate.value }]
      : [];
  });
}

/**
 * Checks the certificates of this node and its services: each is valid and the latest one in the store, each service is
 * assigned here, and the trust bundle has the cluster's roots.
 */
export function checkHolders(store: StoreFacts, agent: AgentFacts): Finding[] {
  const { holders, nodeId, roots } = agent;
  const owned = ownedCertificates(agent);
  const serviceCertificates = owned.filter(({ holder }) => holder.kind === 'service');
  // A node may not read the store's records of certificates.
  const recorded = store.isNode ? [] : owned;
  const unassigned = troublesOf(
    serviceCertificates.length === 0 ? { value: new Set<string>() } : store.assigned,
    (assigned) =>
      serviceCertificates
        .filter(({ holder }) => !assigned.has(`${nodeId}/${holder.name}`))
        .map(({ who }) => troubleOf(reasonOf('certificate_unassigned', { holder: who }), { node: nodeId })),
  );
  const untrusted = troublesOf(roots, (ids) => bundleTroubles(store, ids));
  const outdated = recorded.map((certificate) => recordTrouble(store, agent, certificate));
  return [
    ...checkFindings(
      'certificate',
      holders.map((holder) => certificateTrouble(agent, holder)),
      holders.length,
      'each certificate has a chain to the trust bundle, only its own URI name, and its own key',
    ),
    ...checkFindings('trust_bundle', untrusted, 1, 'the trust bundle has exactly the roots that the cluster trusts'),
    ...checkFindings(
      'assignment',
      unassigned,
      serviceCertificates.length,
      'services with a certificate here are assigned to this node',
    ),
    ...checkFindings(
      'certificate_record',
      outdated,
      recorded.length,
      'each certificate is the latest one in the store',
    ),
  ];
}

function whoIs({ kind, name }: HolderFacts): string {
  return `${kind}/${name}`;
}

/** Returns the trouble if a holder's certificate is missing, does not fit its key, or is refused. */
function certificateTrouble(agent: AgentFacts, holder: HolderFacts): Trouble | undefined {
  const { certificate } = holder;
  if (!isKnown(certificate)) return notChecked(certificate);
  const holderName = whoIs(holder);
  const about = { node: agent.nodeId };
  if (!certificate.value) return troubleOf(reasonOf('certificate_missing', { holder: holderName }), about);
  const { files, keyFits, refusal } = certificate.value;
  if (!keyFits) return troubleOf(reasonOf('certificate_mismatch', { holder: holderName, path: files.key }), about);
  // Without any root, the trust bundle is the problem, and has its own finding.
  const isChecked = !isKnown(agent.roots) || agent.roots.value.length > 0;
  if (refusal === undefined || !isChecked) return undefined;
  return troubleOf(reasonOf('certificate_refused', { holder: holderName, path: files.cert, problem: refusal }), about);
}

/** Compares the root CAs in this machine's trust bundle with those of the cluster: missing ones, and extra ones. */
function bundleTroubles({ authorities }: StoreFacts, roots: readonly string[]): Trouble[] {
  if (!isKnown(authorities)) return [notChecked(authorities)];
  const expected = authorities.value ? trustedRoots(authorities.value).map(({ ca_id }) => ca_id) : roots;
  return [
    ...expected.filter((id) => !roots.includes(id)).map((ca) => troubleOf(reasonOf('root_missing', { ca }))),
    ...roots.filter((id) => !expected.includes(id)).map((ca) => troubleOf(reasonOf('root_untrusted', { ca }))),
  ];
}

/** Returns the trouble if a holder's certificate is not the one that the store has recorded. */
function recordTrouble(
  store: StoreFacts,
  agent: AgentFacts,
  { who, holder, certificate }: OwnedCertificate,
): Trouble | undefined {
  const record = recordOf(store, agent, holder);
  if (!isKnown(record)) return notChecked(record);
  const { fingerprint } = certificate;
  if (record.value?.fingerprint_sha256 === fingerprint) return undefined;
  if (record.value?.previous?.some((previous) => previous.fingerprint_sha256 === fingerprint))
    return troubleOf(reasonOf('certificate_replaced', { holder: who }), { node: agent.nodeId });
  return troubleOf(reasonOf('certificate_unrecorded', { holder: who, fingerprint }));
}

/** Finds the store's record of the certificate of this node, or of a service on it. */
function recordOf(
  { issued, nodeCertificates }: StoreFacts,
  { nodeId }: AgentFacts,
  { kind, name }: HolderFacts,
): Known<CertificateBinding | IssuedCertificate | undefined> {
  const isOwn = ({ subject }: { subject: string }): boolean => subject.endsWith(`/${kind}/${name}`);
  if (kind === 'node')
    return isKnown(nodeCertificates) ? { value: nodeCertificates.value.find(isOwn) } : nodeCertificates;
  return isKnown(issued)
    ? { value: issued.value.find((record) => record.node_id === nodeId && isOwn(record)) }
    : issued;
}
