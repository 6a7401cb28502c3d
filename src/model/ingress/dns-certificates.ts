// The certificates that the cluster orders with a DNS challenge, and the names of their jobs and secrets (ADR 66).
import { sha256Hex } from '#model/core/digest.ts';
import type { ClusterMeta, Service } from '#model/core/generated.ts';
import { clusterScope, type SecretId } from '#model/secrets/secrets.ts';
import { wildcardOf } from './routes.ts';

/** What the controller has recorded about the orders of one job. */
export type DnsCertificate = NonNullable<ClusterMeta['dns_certificates']>[number];

/** The stack of these jobs, and of the credentials of DNS providers. Only operators change it, or read its secrets. */
export const certificateStack = 'photoncloud-tls';

/** Checks whether a name is that of `certificateStack`, or may be that of one of its services. */
export function isInCertificateStack(name: string): boolean {
  return name === certificateStack || name.startsWith(`${certificateStack}-`);
}

/** Returns the name of the job for the certificate with this first domain. */
export function certificateJobName(domain: string): string {
  const words = domain.replace(/^\*\./, '').replaceAll('.', '-').slice(0, 24);
  return `${certificateStack}-${words}-${sha256Hex(domain).slice(0, 6)}`;
}

/** Returns the domains for which a job orders a certificate; empty for any other service. */
export function orderedDomainsOf({ kind, run, stack }: Service): string[] {
  // A controller of the previous release lets deployers write to this stack.
  if (kind !== 'job' || stack !== certificateStack || run?.by_deployer) return [];
  return run?.env?.['CERTIFICATE_DOMAINS']?.split(' ') ?? [];
}

/** Returns the secret with the environment variables for the DNS provider. */
export const providerSecret = (job: string): SecretId => ({ scope: certificateStack, name: job });

/** No host name has an underscore, so a node can't mistake such a secret for the internal certificate of a host. */
const secretPrefix = 'dns_';

/** Returns the secret with the certificate and its key. The name is short, as ingress tables repeat it for each host. */
export function certificateSecret(job: string): SecretId {
  return { scope: clusterScope, name: `${secretPrefix}${sha256Hex(job).slice(0, 12)}` };
}

/** Returns the secret with the key of the job's latest order. */
export function orderKeySecret(job: string): SecretId {
  return { scope: clusterScope, name: `${certificateSecret(job).name}.key` };
}

/** Checks whether a secret is one of `certificateSecret` or `orderKeySecret`. */
export function isCertificateSecret(id: SecretId | undefined): boolean {
  return id?.scope === clusterScope && id.name.startsWith(secretPrefix);
}

/** Checks whether a certificate for these domains is valid for a host. */
export function coversHost(domains: readonly string[], host: string): boolean {
  return domains.includes(host) || domains.includes(wildcardOf(host));
}

/** Returns the first issued certificate that covers a host. One whose renewal fails comes later, and an expired one last. */
export function certificateFor(
  host: string,
  meta: Pick<ClusterMeta, 'dns_certificates'> | undefined,
): DnsCertificate | undefined {
  const covering = meta?.dns_certificates?.filter(({ issued }) => issued && coversHost(issued.domains, host)) ?? [];
  const valid = covering.filter(({ issued }) => !issued?.is_expired);
  return valid.find(({ failure }) => !failure) ?? valid[0] ?? covering[0];
}
