// Keeps a value that visitors would refuse out of the secret with a route's certificate.
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { coversHost, isHttpRoute } from '#model/ingress/routes.ts';
import { type SecretContent, secretScopeOf, secretTitle } from '#model/secrets/secrets.ts';
import { parseOwnCertificate } from '#pki/x509/own-certificate.ts';

/** Throws `invalid_argument` if a route of these services names the secret, and could not serve its host with it. */
export function checkRouteCertificate(content: SecretContent, services: readonly Service[], nowMs: number): void {
  // Only a controller can read such a value. The nodes still check it.
  if (content.isEncrypted) return;

  const hosts = services
    .filter(({ stack }) => secretScopeOf(stack) === content.scope)
    .flatMap(({ routes = [] }) => routes.filter(isHttpRoute))
    .flatMap(({ host, tls_secret: name }) => (name === content.name ? host : []));
  const problem = hosts.length > 0 ? whyUnusable(content, hosts, nowMs) : undefined;
  if (problem === undefined) return;

  throw new PhotonError(
    'invalid_argument',
    `the value is no certificate for its routes: ${problem}; nothing was written`,
    {
      where: secretTitle(content),
      next: 'Give a current certificate for all their hosts, with its chain and its key. For another host, use another secret',
    },
  );
}

function whyUnusable({ value }: SecretContent, hosts: readonly string[], nowMs: number): string | undefined {
  try {
    const { names, notAfterMs } = parseOwnCertificate(value.toString());
    if (notAfterMs <= nowMs) return `it expired ${timestamp(notAfterMs)}`;
    const uncovered = hosts.find((host) => !coversHost(names, host));
    return uncovered && `it does not name ${uncovered}`;
  } catch (thrown) {
    return asPhotonError(thrown).message;
  }
}
