// Decides which hosts have HTTPS, and where their certificates come from (ADR 19).
// Guarantees: a host has one source on all nodes, that of its oldest service. The host of a kept route keeps its
// published source. The result does not depend on the health of nodes, as each change reloads Caddy.
import { isNumericHost } from '#model/core/address.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { ClusterMeta, IngressTable, Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { explain } from '#model/explain/reasons.ts';
import { certificateFor, certificateSecret } from '#model/ingress/dns-certificates.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { signingCa } from '#plan/certificates/ca-record.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { ReportedCondition } from '#plan/core/cluster/status.ts';
import { internalCa, secretScopeOf } from '#model/secrets/secrets.ts';
import type { Claim } from './claim.ts';
import { currentVersion } from './route-secrets.ts';

type Https = NonNullable<IngressTable['https']>;
type Source = Https['hosts'][number];
type Route = NonNullable<Service['routes']>[number];

/** Top-level domains that no public CA issues certificates for. */
const privateDomains: ReadonlySet<string> = new Set(
  'arpa corp example home internal invalid lan local onion test'.split(' '),
);

/** The fields of the cluster's record that decide the default of `tls`. */
export type TlsDefaults = Pick<ClusterMeta, 'acme' | 'dns_certificates'>;

/**
 * Returns the default of `tls` for a host: `secret` if a certificate of the cluster covers it. An expired one counts
 * only if the host would otherwise lose HTTPS.
 */
export function defaultTls(host: string, cluster: TlsDefaults | undefined): NonNullable<Route['tls']> {
  const ownTls = tlsByName(host, cluster);
  const issued = certificateFor(host, cluster)?.issued;
  if (!issued || (issued.is_expired && ownTls === 'acme')) return ownTls;
  return 'secret';
}

/** Returns `acme` if a host can pass an HTTP challenge. A wildcard, an address and a private name can't. */
function tlsByName(host: string, cluster: TlsDefaults | undefined): 'acme' | 'off' {
  const labels = host.split('.');
  const last = labels.at(-1) ?? '';
  if (host.startsWith('*') || isNumericHost(host) || last === 'localhost') return 'off';
  const isPublic = labels.length > 1 && !privateDomains.has(last);
  return cluster?.acme?.directory !== undefined || isPublic ? 'acme' : 'off';
}

/** Returns the source of a host's certificate by the fields of its route; undefined without HTTPS. */
function sourceOf(host: string, route: Route, stack: string | undefined, meta: ClusterMeta | undefined) {
  const tls = route.tls ?? defaultTls(host, meta);
  const certificate = route.tls === undefined && tls === 'secret' ? certificateFor(host, meta) : undefined;
  if (certificate) return { host, tls: 'secret', secret: certificateSecret(certificate.job) } as const;

  const secret = route.tls_secret && { secret: { scope: secretScopeOf(stack), name: route.tls_secret } };
  return tls === 'off' ? undefined : { host, tls, ...secret };
}

function publishedSourceOf({ ingress }: ClusterTables, host: string): Source | undefined {
  return [...ingress.values()].flatMap(({ record }) => record.https?.hosts ?? []).find((entry) => entry.host === host);
}

/** Returns the source of the dashboard's certificate: one of the cluster that covers its host, or else ACME. */
export function dashboardSourceOf(tables: ClusterTables, host: string): Source {
  const source = tables.meta ? sourceOf(host, {}, undefined, tables.meta.record) : publishedSourceOf(tables, host);
  return source ?? { host, tls: 'acme' };
}

/**
 * Returns the hosts with HTTPS, each with the source of its certificate, which the host's oldest service decides. If
 * its route or the default is unreadable, the published source stays. Adds a condition to `conflicts` for each service
 * that asks for another source.
 */
export function settleHttps(
  context: PlanContext,
  claims: readonly Claim[],
  conflicts: Map<string, ReportedCondition[]>,
): Https['hosts'] {
  const { tables } = context.snapshot;
  const { meta, services } = tables;
  const decided = new Map<string, { holder: string; source: Source | undefined }>();
  for (const { host, isKept, path, service } of claims.toSorted((a, b) => a.createdRevision - b.createdRevision)) {
    const entry = isKept ? undefined : services.get(service);
    const routeIndex =
      entry?.record.routes?.findIndex((route) => route.host === host && (route.path ?? '/') === path) ?? -1;
    const route = entry?.record.routes?.[routeIndex];
    const isSourceKnown = route !== undefined && (meta !== undefined || route.tls !== undefined);
    const source = isSourceKnown
      ? sourceOf(host, route, entry?.record.stack, meta?.record)
      : publishedSourceOf(tables, host);
    const decision = decided.get(host);
    if (!decision) decided.set(host, { holder: service, source });
    else if (entry && route?.tls !== undefined && !sameJson(decision.source, source)) {
      const explained = explain('tls_conflict', { host, holder: decision.holder, tls: decision.source?.tls ?? 'off' });
      const condition = { type: 'tls_conflict', ...explained, key: entry.key, path: `$.routes[${routeIndex}].tls` };
      conflicts.set(service, [...(conflicts.get(service) ?? []), condition]);
    }
  }
  return [...decided.values()].flatMap(({ source }) => source ?? []).sort((a, b) => (a.host < b.host ? -1 : 1));
}

/**
 * Returns a version that changes with the issuers of `tls: internal`: the CA of the routes, and an external CA while it
 * signs.
 */
function issuerVersion(context: PlanContext, published: string | undefined): string | undefined {
  const version = currentVersion(context, internalCa, published);
  const record = context.snapshot.tables.authorities?.record;
  const signing = record && signingCa(record);
  // Half of each, so that the result is the same if `version` is the published one.
  return version && signing?.external_issuer !== undefined
    ? version.slice(0, 8) + sha256Hex(signing.ca_id).slice(0, 8)
    : version;
}

/**
 * Returns the HTTPS settings of a node's ingress table: the hosts, the version of the internal CA, and for ACME its
 * settings and the peers that share challenges. Undefined without hosts. `serving`: the ids of all ingress nodes.
 */
export function httpsOf(
  context: PlanContext,
  nodeId: string,
  hosts: Https['hosts'],
  serving: readonly string[],
): Https | undefined {
  const { ingress, meta, nodes } = context.snapshot.tables;
  if (hosts.length === 0) return undefined;
  const internalCaVersion =
    hosts.some(({ tls }) => tls === 'internal') &&
    issuerVersion(context, ingress.get(nodeId)?.record.https?.internal_ca);
  const common = { hosts, ...(internalCaVersion && { internal_ca: internalCaVersion }) };
  if (!hosts.some(({ tls }) => tls === 'acme')) return { ...common, peers: [] };
  const acme = meta ? meta.record.acme : ingress.get(nodeId)?.record.https?.acme;
  const peers = serving.flatMap((id) => {
    const peer = nodes.get(id)?.record;
    // Caddy must not connect to an address that only the node itself has stated.
    return peer && id !== nodeId && peer.joined_from === undefined ? [peer.ip] : [];
  });
  return { ...common, peers: peers.sort(), ...(acme && { acme }) };
}
