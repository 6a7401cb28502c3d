// Decides which hosts have HTTPS, and where their certificates come from (ADR 19).
// Guarantees: a host has one source on all nodes, that of its oldest service. The host of a kept route keeps its
// published source. The result does not depend on the health of nodes, as each change reloads Caddy.
import { isNumericHost } from '#model/core/address.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { ClusterMeta, IngressTable, Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { explain } from '#model/explain/reasons.ts';
import { signingCa } from '#plan/certificates/ca-record.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { ReportedCondition } from '#plan/core/cluster/status.ts';
import { internalCa, secretScopeOf } from '#model/secrets/secrets.ts';
import type { Claim } from './claim.ts';
import { currentVersion } from './route-secrets.ts';

type Https = NonNullable<IngressTable['https']>;
type Route = NonNullable<Service['routes']>[number];

/** Top-level domains that no public CA issues certificates for. */
const privateDomains: ReadonlySet<string> = new Set(
  'arpa corp example home internal invalid lan local onion test'.split(' '),
);

/**
 * Returns the default of `tls` for a host. A CA issues wildcard certificates only after a DNS challenge, and none for
 * an address.
 */
export function defaultTls(host: string, acme: ClusterMeta['acme']): NonNullable<Route['tls']> {
  const labels = host.split('.');
  const last = labels.at(-1) ?? '';
  if (host.startsWith('*') || isNumericHost(host) || last === 'localhost') return 'off';
  return acme?.directory !== undefined || (labels.length > 1 && !privateDomains.has(last)) ? 'acme' : 'off';
}

/**
 * Returns the hosts with HTTPS. Adds a condition to `conflicts` for each service that asks for another source of the
 * certificate.
 */
export function settleHttps(
  context: PlanContext,
  claims: readonly Claim[],
  conflicts: Map<string, ReportedCondition[]>,
): Https['hosts'] {
  const { ingress, meta, services } = context.snapshot.tables;
  const published = (host: string) =>
    [...ingress.values()].flatMap(({ record }) => record.https?.hosts ?? []).find((entry) => entry.host === host);
  const decided = new Map<string, { holder: string; source: Https['hosts'][number] | undefined }>();
  for (const { host, isKept, path, service } of claims.toSorted((a, b) => a.createdRevision - b.createdRevision)) {
    const entry = isKept ? undefined : services.get(service);
    const at = entry?.record.routes?.findIndex((route) => route.host === host && (route.path ?? '/') === path) ?? -1;
    const route = entry?.record.routes?.[at];
    const tls = route?.tls ?? defaultTls(host, meta?.record.acme);
    const isKnown = route !== undefined && (meta !== undefined || route.tls !== undefined);
    const secret = route?.tls_secret && {
      secret: { scope: secretScopeOf(entry?.record.stack), name: route.tls_secret },
    };
    const source = isKnown ? (tls === 'off' ? undefined : { host, tls, ...secret }) : published(host);
    const first = decided.get(host);
    if (!first) decided.set(host, { holder: service, source });
    else if (entry && route?.tls !== undefined && !sameJson(first.source, source)) {
      const explained = explain('tls_conflict', { host, holder: first.holder, tls: first.source?.tls ?? 'off' });
      const condition = { type: 'tls_conflict', ...explained, key: entry.key, path: `$.routes[${at}].tls` };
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

/** Returns the part `https` of a node's table. `serving`: the ids of all ingress nodes. */
export function httpsOf(
  context: PlanContext,
  nodeId: string,
  hosts: Https['hosts'],
  serving: readonly string[],
): Https | undefined {
  const { ingress, meta, nodes } = context.snapshot.tables;
  if (hosts.length === 0) return undefined;
  const ca =
    hosts.some(({ tls }) => tls === 'internal') &&
    issuerVersion(context, ingress.get(nodeId)?.record.https?.internal_ca);
  const always = { hosts, ...(ca && { internal_ca: ca }) };
  if (!hosts.some(({ tls }) => tls === 'acme')) return { ...always, peers: [] };
  const acme = meta ? meta.record.acme : ingress.get(nodeId)?.record.https?.acme;
  const peers = serving.flatMap((id) => {
    const peer = nodes.get(id)?.record;
    // Caddy must not connect to an address that only the node itself has stated.
    return peer && id !== nodeId && peer.joined_from === undefined ? [peer.ip] : [];
  });
  return { ...always, peers: peers.sort(), ...(acme && { acme }) };
}
