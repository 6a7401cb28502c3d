// Decides which versions of secrets the ingress nodes get for their routes.
// Guarantees: an invalid record of a secret keeps the published version, and a kept route keeps its secrets.
import type { IngressTable } from '#model/core/generated.ts';
import { explainReason } from '#model/explain/reasons.ts';
import { isCertificateSecret } from '#model/ingress/dns-certificates.ts';
import { clusterScope, proxyKey, type SecretId, secretKey, type SecretVersionId } from '#model/secrets/secrets.ts';
import { publishedSecretsOf, routeSecretsOf } from '#plan/secrets/consumers.ts';
import { secretMissing } from '#plan/secrets/versions.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { ReportedCondition } from '#plan/core/cluster/status.ts';
import type { Claim } from './claim.ts';

/**
 * Returns the current version of a secret, or `published` while its record is invalid; undefined if the secret does not
 * exist.
 */
export function currentVersion(context: PlanContext, id: SecretId, published: string | undefined): string | undefined {
  const { invalid, secrets } = context.snapshot.tables;
  return invalid.has(context.key('secret', id.scope, id.name))
    ? published
    : secrets.get(secretKey(id))?.record.versions[0]?.version;
}

/**
 * Returns the current versions of the secrets that the claimed routes need, without the cluster's certificates. A route
 * that is only kept from a published table keeps its secrets. Adds a condition to `problems` for each missing secret.
 */
export function settleSecrets(
  context: PlanContext,
  claims: readonly Claim[],
  hosts: NonNullable<IngressTable['https']>['hosts'],
  problems: Map<string, ReportedCondition[]>,
): SecretVersionId[] {
  const { ingress, services } = context.snapshot.tables;
  const published = new Map(
    [...ingress.values()].flatMap(({ record }) => record.secrets ?? []).map((secret) => [secretKey(secret), secret]),
  );
  const settled = new Map<string, SecretVersionId>();
  const secretsOfKeptRoute = publishedSecretsOf(hosts);
  for (const [serviceName, serviceClaims] of Map.groupBy(claims, ({ service }) => service)) {
    const service = serviceClaims[0]?.isKept ? undefined : services.get(serviceName)?.record;
    for (const id of service
      ? routeSecretsOf(service)
      : serviceClaims.flatMap((claim) => secretsOfKeptRoute({ ...claim, ...claim.options }))) {
      if (isCertificateSecret(id)) continue;
      const version = currentVersion(context, id, published.get(secretKey(id))?.version);
      const missing = version === undefined && service && secretMissing({ ...id, version }, [], service);
      if (version !== undefined) settled.set(secretKey(id), { ...id, version });
      if (missing)
        problems.set(serviceName, [
          ...(problems.get(serviceName) ?? []),
          { type: 'secret_missing', ...explainReason(missing) },
        ]);
    }
  }
  return [...settled.values()].sort((a, b) => (secretKey(a) < secretKey(b) ? -1 : 1));
}

/** Returns the current versions of the cluster's certificates that the hosts of a node use. */
export function certificateVersions(
  context: PlanContext,
  nodeId: string,
  hosts: NonNullable<IngressTable['https']>['hosts'],
): SecretVersionId[] {
  const published = context.snapshot.tables.ingress.get(nodeId)?.record.secrets ?? [];
  const names = new Set(hosts.flatMap(({ secret }) => (secret && isCertificateSecret(secret) ? secret.name : [])));
  return [...names].sort().flatMap((name) => {
    const id = { scope: clusterScope, name };
    const version = currentVersion(context, id, published.find((old) => secretKey(old) === secretKey(id))?.version);
    return version === undefined ? [] : { ...id, version };
  });
}

/**
 * Returns the version of the proxy key for a node that serves the dashboard. While there is no key, a request for any
 * version creates it.
 */
export function proxyKeyVersion(context: PlanContext, nodeId: string): SecretVersionId {
  const published = context.snapshot.tables.ingress
    .get(nodeId)
    ?.record.secrets?.find((secret) => secretKey(secret) === secretKey(proxyKey));
  return { ...proxyKey, version: currentVersion(context, proxyKey, published?.version) ?? '0'.repeat(16) };
}
