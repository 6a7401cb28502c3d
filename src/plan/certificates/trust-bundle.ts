// Decides which roots this node's programs trust, and which certificates come from a CA that no longer signs. Pure.
// Guarantees: a root is removed only if the store reports it as retired. A root is reported as trusted only if every
// sidecar of the node trusts it. Nodes replace certificates of a previous CA at different times, so that they do not
// all ask at once.
import type { Steps } from '#plan/core/node/local-instance.ts';
import type { CertificateAuthorities } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { isIssuing, signingCa, trustedRoots } from './ca-record.ts';
import type { IssuerView, NodeSnapshot, ServedView, SupersededView } from '#plan/core/node/snapshot.ts';

export const trustKey = 'trust';

/**
 * Plans to rewrite the node's trust bundle if it differs from the roots that the store lists as trusted. Plans nothing
 * while the agent does not trust the store, and never empties the bundle.
 */
export function planTrust({ trust, trustLevel }: NodeSnapshot): Steps {
  const steps: Steps = { actions: [], blocked: [] };
  const desired = (trust?.record ? trustedRoots(trust.record) : []).map(({ fingerprint_sha256 }) => fingerprint_sha256);
  if (trustLevel !== 'trusted' || !trust || desired.length === 0 || isSameSet(desired, trust.bundle)) return steps;
  const hasNewRoot = desired.some((fingerprint) => !trust.bundle.includes(fingerprint));
  const reason = hasNewRoot ? 'another root is published' : 'a root is retired';
  steps.actions.push({ kind: 'trust_roots', key: trustKey, roots: desired, reason });
  return steps;
}

/** Checks whether a sidecar has loaded the current bundle. */
export function hasBundle({ trusts }: ServedView, bundle: readonly string[]): boolean {
  // A sidecar without a certificate trusts no roots yet.
  return trusts.length === 0 || isSameSet(trusts, bundle);
}

/**
 * Returns the sorted ids of the cluster's roots that are in this node's trust bundle, and that each of its sidecars
 * with a certificate has loaded. The list is empty if the node has no trust bundle to maintain. Returns undefined if
 * the roots, the bundle or the state of a sidecar are unknown.
 */
export function trustedHere({ mesh, trust }: NodeSnapshot): string[] | undefined {
  if (!trust) return [];
  if (!trust.record || trust.bundle.length === 0 || (mesh.enabled && !mesh.processes.known)) return undefined;

  const isSidecarRunning =
    mesh.processes.known && [...mesh.processes.value.values()].some(({ state }) => state === 'running');
  // If a sidecar does not respond, its roots are unknown. A stopped sidecar reads the bundle when it starts.
  const hasSilentSidecar = [...mesh.files.keys()].some((service) => !mesh.asked.has(service));
  if (isSidecarRunning && hasSilentSidecar) return undefined;

  const withCertificate = [...mesh.served.values()].filter(({ fingerprintSha256 }) => fingerprintSha256 !== '');
  const bundles = [trust.bundle, ...withCertificate.map(({ trusts }) => trusts)];
  return trustedRoots(trust.record)
    .filter(({ fingerprint_sha256 }) => bundles.every((trusts) => trusts.includes(fingerprint_sha256)))
    .map(({ ca_id }) => ca_id)
    .sort();
}

function isSameSet(a: readonly string[], b: readonly string[]): boolean {
  return new Set(a).symmetricDifference(new Set(b)).size === 0;
}

// ---------------------------------------------------------------- certificates of a previous CA

/**
 * For a certificate whose CA no longer signs, returns the CA that signs now, when to replace the certificate (monotonic
 * ms), and whether its root is still trusted; an unknown root counts as trusted. Each node waits its own
 * `issuer.turnMs` after the change of the CA. Returns undefined if the issuer is the signing CA, or if either is
 * unknown.
 */
export function supersededView(
  record: CertificateAuthorities | undefined,
  issuer: IssuerView | undefined,
  { nowMs, monotonicMs }: Pick<NodeSnapshot, 'nowMs' | 'monotonicMs'>,
): SupersededView | undefined {
  const signing = record && signingCa(record);
  if (!signing || !issuer || issuer.caId === signing.ca_id) return undefined;
  const issuingCa = record.authorities.find((authority) => isIssuing(authority) && authority.ca_id === issuer.caId);
  const rootId = issuingCa?.root_id;
  // A controller that did not know of the change yet may have issued the certificate later: its wait starts then.
  const sinceMs = Math.max(parseTimestamp(signing.since) ?? 0, issuer.atMs);
  return {
    by: signing.ca_id,
    replaceAtMs: monotonicMs + sinceMs + issuer.turnMs - nowMs,
    isTrusted: rootId === undefined || trustedRoots(record).some(({ ca_id }) => ca_id === rootId),
  };
}
