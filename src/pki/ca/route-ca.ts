// The CA for routes with `tls: internal` (ADR 19).
// Guarantees: it has a root of its own, which no program of the cluster trusts. A certificate has one host name, and is
// only for servers. If an external CA issues it instead, the anchor of that CA excludes its subject (ADR 43).
import { type KeyObject, X509Certificate } from 'node:crypto';
import { routeName } from '#pki/x509/extensions.ts';
import { caIdOf, readPrivateKey, writePrivateKey } from '#pki/x509/keys.ts';
import { type Authority, issueAuthority, issueServerCertificate } from './issue.ts';

const routeCa = { name: 'routes', pathLength: 0 };

/** Creates the CA for routes, and returns its certificate and key as the value of a secret. */
export function createRouteCa(clusterId: string, now: number): Buffer {
  const { certPem, key } = issueAuthority(undefined, { clusterId, ...routeCa, now });
  return Buffer.from(certPem + writePrivateKey(key));
}

/**
 * Returns the value of the secret with a new root for the same key, and the previous root at its end. Clients accept
 * the certificates of routes with either root.
 */
export function renewRouteCa(previous: Authority, clusterId: string, now: number): Buffer {
  const { certPem, key } = issueAuthority(undefined, { clusterId, ...routeCa, now, key: previous.key });
  return Buffer.from(certPem + writePrivateKey(key) + previous.certPem);
}

/** Returns when the root before the last renewal expires, in ms since 1970; undefined if there was no renewal. */
export function previousRootEndOf(value: Buffer): number | undefined {
  const start = value.lastIndexOf('-----BEGIN CERTIFICATE-----');
  return start === 0 ? undefined : new X509Certificate(value.subarray(start)).validToDate.getTime();
}

export function readRouteCa(value: Buffer): Authority {
  const certificate = new X509Certificate(value);
  const key = readPrivateKey(value.toString());
  return { certPem: certificate.toString(), certificate, key, caId: caIdOf(key) };
}

/** Issues the certificate of a host, in PEM; that of an external CA with its chain. */
export function issueForRoute(ca: Authority, request: { host: string; publicKey: KeyObject; now: number }): string {
  const { certPem } = issueServerCertificate(ca, { ...request, name: routeName, dns: [request.host], ips: [] });
  return ca.externalRootPem === undefined ? certPem : certPem + ca.certPem;
}
