// Reports the routes of this node that lack their accounts or their certificate. Pure.
// Guarantees: the report stays small, and the routes of one service do not displace those of another.
import type { IngressTable, NodeReport } from '#model/core/generated.ts';
import { maxUnusableRoutes, type TableRoute } from '#model/ingress/route-options.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { passwordChecks } from './basic-auth.ts';
import { desiredPems } from './caddy.ts';
import { unusableCertificates } from './route-secrets.ts';

const maxCertificates = 64;

/**
 * Returns the fields of a node's report about routes that lack their certificate or their basic auth accounts. It names
 * at most one route of each service. `hasHttps`: Caddy listens for HTTPS.
 */
export function reportUnusable(
  snapshot: NodeSnapshot,
  table: IngressTable,
  hasHttps: boolean,
): Pick<NonNullable<NodeReport['caddy']>, 'unusable_certificates' | 'unusable_routes'> {
  const certificates = hasHttps ? unusableCertificates(snapshot, table, desiredPems(table, snapshot.caddy)) : [];
  const hosts = new Set(certificates.map(({ host }) => host));
  const checkFor = passwordChecks(table, snapshot.caddy);
  const isUnusable = (route: TableRoute): boolean => hosts.has(route.host) || 'problem' in (checkFor(route) ?? {});
  const byService = new Map(table.routes.filter(isUnusable).map(({ id, service }) => [service, id]));

  return {
    ...(certificates.length > 0 && { unusable_certificates: certificates.slice(0, maxCertificates) }),
    ...(byService.size > 0 && { unusable_routes: [...byService.values()].slice(0, maxUnusableRoutes) }),
  };
}
