// The CA for routes with `tls: internal` (ADR 19).
// Guarantees: it has a root of its own, which no program of the cluster trusts. A certificate has one host name, and is only for servers.
import { type KeyObject, X509Certificate } from 'node:crypto';
import { caIdOf, readPrivateKey, writePrivateKey } from '#pki/x509/keys.ts';
import { type Authority, issueAuthority, issueServerCertificate } from './issue.ts';

/** The value of its secret. */
export function createRouteCa(clusterId: string, now: number): Buffer {
  const { certPem, key } = issueAuthority(undefined, { clusterId, name: 'routes', pathLength: 0, now });
  return Buffer.from(certPem + writePrivateKey(key));
}

export function readRouteCa(value: Buffer): Authority {
  const [certificate, key] = [new X509Certificate(value), readPrivateKey(value.toString())];
  return { certPem: certificate.toString(), certificate, key, caId: caIdOf(key) };
}

export function issueForRoute(ca: Authority, request: { host: string; publicKey: KeyObject; now: number }): string {
  return issueServerCertificate(ca, { ...request, name: 'PhotonCloud route', dns: [request.host], ips: [] }).certPem;
}
