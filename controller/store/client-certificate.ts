// The controller's client certificate for the store, which it signs itself and keeps in memory only.
// Guarantees: uses the signing CA of the cluster as soon as that is known, and before that each local CA in order,
// because the store may not trust all of them. Renews the certificate at half of its lifetime, and after a jump of the
// clock.
import { unlessThrown } from '#model/core/unless-thrown.ts';
import type { Clock } from '#platform/ports.ts';
import type { CaDirectory } from '#pki/ca/ca-directory.ts';
import { type Authority, issueStoreCertificate } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import type { StoreIdentity } from '#store/options.ts';

const lifetimeMs = 86_400_000;

export interface StoreIdentityOptions {
  authorities: CaDirectory;
  clusterId: string;
  clock: Clock;
}

/** Returns a function that issues the controller's client certificate with a given CA, cached for half its lifetime. */
export function ownCertificates({
  authorities,
  clusterId,
  clock,
}: StoreIdentityOptions): (issuer: Authority) => StoreIdentity {
  const made = new Map<string, { cert: string; key: string; fromMs: number; untilMs: number }>();
  return (issuer) => {
    const now = clock.now();
    const before = made.get(issuer.caId);
    if (before && before.fromMs <= now && now < before.untilMs) return before;
    const { privateKey, privateKeyPem } = generateKey();
    const request = { clusterId, client: { kind: 'controller' }, publicKey: privateKey, now, lifetimeMs } as const;
    const { certPem, notAfter, notBefore } = issueStoreCertificate(issuer, request);
    const certificate = {
      cert: certPem + authorities.chainPem(issuer),
      key: privateKeyPem,
      fromMs: notBefore,
      untilMs: (now + notAfter) / 2,
    };
    made.set(issuer.caId, certificate);
    return certificate;
  };
}

/** Returns a function that gives the controller's current certificate for the store, and the roots to trust. */
export function storeIdentity(options: StoreIdentityOptions): () => StoreIdentity {
  const { authorities } = options;
  const issue = ownCertificates(options);
  let turn = 0;
  return () => {
    const generations = authorities.generations();
    // The signing CA may not have been read yet, or be missing here.
    const signing = unlessThrown(() => authorities.signing());
    const issuing = signing ?? generations[turn++ % generations.length]?.issuing;
    // An expired CA issues none: a store that requires certificates would refuse it, and others need none.
    const { cert, key } = (issuing && unlessThrown(() => issue(issuing))) ?? {};
    const ca = [...new Set(generations.map(({ root }) => root.certPem))].join('');
    return { ca, ...(cert !== undefined && key !== undefined && { cert, key }) };
  };
}
