// Renews the node's own certificate in time, and explains how to fix a missing or invalid one. Pure.
// Guarantees: the node keeps its certificate until it has a new one; without a certificate, running apps continue.
import { commandLine } from '#model/core/advice.ts';
import type { Steps } from '#plan/core/node/local-instance.ts';
import { timestamp } from '#model/core/time.ts';
import { nodeDeleted } from './revocation.ts';
import { isReplaceDue, whyRenewed, whyReplaced } from './replace-revoked.ts';
import type { CertificateView, IdentityView, NodeSnapshot } from '#plan/core/node/snapshot.ts';

export const identityKey = 'identity';

/** Plans to renew the node's own certificate if it is old, not valid now, revoked or from a previous CA. */
export function planIdentity(snapshot: NodeSnapshot): Steps {
  const reason = whyRenewIdentity(snapshot);
  return { actions: reason === undefined ? [] : [{ kind: 'renew_identity', key: identityKey, reason }], blocked: [] };
}

/**
 * Returns why the node renews its certificate now; undefined if it does not. It must join again if the certificate is
 * missing, revoked without reissue, or has expired on a machine without the CA.
 */
function whyRenewIdentity({ identity, trustLevel, monotonicMs }: NodeSnapshot): string | undefined {
  const certificate = identity?.certificate;
  if (!certificate || certificate.revoked?.reissue === false) return undefined;

  // The store refuses these two, so they cannot wait for it.
  if (certificate.state === 'expired') return identity.hasCa ? whyRenewed.expired : undefined;
  if (certificate.state === 'not_yet_valid') return whyRenewed.not_yet_valid;

  if (trustLevel === 'waiting') return undefined;
  if (isReplaceDue(certificate, monotonicMs)) return whyReplaced(certificate);
  return certificate.state === 'renew' ? whyRenewed.renew : undefined;
}

/** Returns why controllers refuse this node, and the commands that fix it; undefined if they accept it. */
export function identityProblem(
  nodeId: string,
  { certificate, hasCa, joinLine }: IdentityView,
): { message: string; next: string } | undefined {
  const finalRevocation = certificate?.revoked?.reissue === false ? certificate.revoked : undefined;
  const isRootRetired = certificate?.superseded?.isTrusted === false;
  if (certificate && certificate.state !== 'expired' && !finalRevocation && !isRootRetired) return undefined;

  const message = `${describeCertificateProblem(certificate)}${certificate ? '; running apps continue' : ''}`;
  let adviceStart = 'Run';
  if (finalRevocation?.reason === nodeDeleted)
    adviceStart = 'Stop photoncloud-agent on this machine, or join it again: run';
  else if (hasCa && !finalRevocation && !isRootRetired)
    adviceStart = 'The agent renews it by itself once the controller runs. If that takes more than a minute, run';
  const next = `${adviceStart} ${commandLine('createToken', { node: nodeId, replace: true })}, then on this machine, with the printed token: ${joinLine}`;
  return { message, next };
}

/**
 * Returns why controllers refuse the node's certificate, as text. Call it only if they do: a retired CA is assumed if
 * no other cause applies.
 */
function describeCertificateProblem(certificate: CertificateView | undefined): string {
  if (!certificate) return 'this node has no certificate: it has not joined the cluster';
  const { revoked } = certificate;
  if (revoked?.reissue === false)
    return revoked.reason === nodeDeleted
      ? 'an operator deleted this node'
      : `the certificate of this node is revoked: ${revoked.reason}`;
  if (certificate.state === 'expired') return `the certificate of this node expired ${timestamp(certificate.notAfter)}`;
  return 'the CA that issued the certificate of this node was retired while the node was offline';
}
