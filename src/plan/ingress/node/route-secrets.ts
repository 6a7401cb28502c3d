// The secrets and certificates that the routes of this node need from a controller (ADR 19). Pure.
// Guarantees: the previous version stays in use until its successor has arrived and has passed its check. A deployer's
// certificate that clients do not trust never replaces the one of a host with `tls: acme`.
import type { IngressTable } from '#model/core/generated.ts';
import { isCertificateSecret } from '#model/ingress/dns-certificates.ts';
import { coversHost } from '#model/ingress/routes.ts';
import { clusterScope, type SecretId, secretKey, secretTitle, type SecretVersionId } from '#model/secrets/secrets.ts';
import { backdateMs, leafLifetimeMs } from '#plan/certificates/lifetime.ts';
import type { CaddySnapshot, NodeAction, NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { shortProblem } from './tls-report.ts';

export type SecuredHost = NonNullable<IngressTable['https']>['hosts'][number];

/** A checked certificate, as the agent caches it. */
export interface RouteCertificate {
  /** With its chain, in PEM. */
  certificate: string;
  key: string;
  names: string[];
  /** Only for one from a secret. */
  notAfterMs?: number;
  /** Its chain leads to a root of the machine or of the ACME server. */
  isTrusted: boolean;
}

/** Of 90 days. */
const renewBeforeMs = 30 * 86_400_000;

/** Returns the id under which the agent caches the certificate of a host. No service can name it. */
export function certificateId({ host, secret }: SecuredHost): SecretId {
  return { scope: secret?.scope ?? clusterScope, name: `tls:${secret?.name ?? host}` };
}

/** Returns the version of a cached certificate from the internal CA. */
export function internalVersion(notAfterMs: number, ca = ''): string {
  return `${notAfterMs}-${ca}`;
}

/** Returns the hosts whose certificates the agent gives to Caddy. */
export function loadedHosts({ https }: IngressTable): SecuredHost[] {
  return (https?.hosts ?? []).filter(({ tls }) => tls !== 'acme');
}

type Cached = Pick<NodeSnapshot, 'nowMs'> & {
  caddy: Pick<CaddySnapshot, 'mode' | 'table'>;
  secrets: Pick<NodeSnapshot['secrets'], 'cached'>;
};

interface Need {
  id: SecretId;
  isCurrent(version: string): boolean;
  action: NodeAction;
}

const actionKey = (id: SecretId): string => `route-secret/${secretKey(id)}`;

/**
 * Lists the secrets to fetch and the certificates to issue for this node's routes, each with a test for a cached
 * version.
 */
function needsOf({ caddy: { mode, table }, nowMs }: Cached): Need[] {
  if (!table || mode === 'off') return [];
  const hosts = loadedHosts(table);
  const { acme, internal_ca: ca } = table.https ?? {};
  const actionFields = (id: SecretId) => ({ key: actionKey(id), id, reason: 'a route needs it' });
  const fetched = (table.secrets ?? []).flatMap((secret): Need[] => {
    const certificateHost = hosts.find((host) => host.secret && secretKey(host.secret) === secretKey(secret));
    // The agent gives certificates only to a Caddy that it manages.
    if (certificateHost && mode !== 'managed') return [];
    const id = certificateHost ? certificateId(certificateHost) : { scope: secret.scope, name: secret.name };
    const action: NodeAction = {
      ...actionFields(id),
      kind: 'fetch_route_secret',
      secret,
      ...(certificateHost && { rootsPem: acme?.roots_pem ?? '' }),
    };
    return [{ id, action, isCurrent: (version) => version === secret.version }];
  });
  const issued = hosts.flatMap((host): Need[] => {
    if (host.tls !== 'internal' || mode !== 'managed') return [];
    const id = certificateId(host);
    const isCurrent = (version: string): boolean => {
      const notAfterMs = Number.parseInt(version);
      const remainingMs = notAfterMs - nowMs;
      const isValidYet = remainingMs <= leafLifetimeMs + backdateMs;
      return remainingMs > renewBeforeMs && isValidYet && version === internalVersion(notAfterMs, ca);
    };
    return [
      {
        id,
        isCurrent,
        action: {
          ...actionFields(id),
          kind: 'issue_route_certificate',
          host: host.host,
          ca,
          validUntilMs: nowMs + renewBeforeMs,
        },
      },
    ];
  });
  return [...fetched, ...issued];
}

/** Returns each need with its cached version: the current one, or else the last that has arrived. */
function withCached(snapshot: Cached): (Need & { cached: SecretVersionId | undefined })[] {
  const needs = needsOf(snapshot);
  const all = needs.length === 0 ? undefined : Map.groupBy(snapshot.secrets.cached, secretKey);
  return needs.map((need) => {
    const versions = all?.get(secretKey(need.id)) ?? [];
    return { ...need, cached: versions.find(({ version }) => need.isCurrent(version)) ?? versions.at(-1) };
  });
}

/** Returns the cached versions that routes use. */
export function usedRouteSecrets(snapshot: Cached): SecretVersionId[] {
  return withCached(snapshot).flatMap(({ cached }) => cached ?? []);
}

/** Fetches the missing versions, and renews internal certificates. */
export function planRouteSecrets(snapshot: NodeSnapshot): NodeAction[] {
  return withCached(snapshot).flatMap((need) =>
    need.cached && need.isCurrent(need.cached.version) ? [] : [need.action],
  );
}

/**
 * Returns a host with `tls: acme` that this untrusted certificate names too. Caddy would serve it there, as it chooses
 * by name. A certificate that the cluster has ordered displaces none: a deployer's route would withdraw it from all.
 */
function displacedBy(
  { isTrusted, names }: RouteCertificate,
  { secret }: SecuredHost,
  { https }: IngressTable,
): string | undefined {
  if (isTrusted || isCertificateSecret(secret)) return undefined;
  return https?.hosts.find(({ host, tls }) => tls === 'acme' && names.includes(host))?.host;
}

function cachedCertificate(
  { secrets }: Pick<CaddySnapshot, 'secrets'>,
  host: SecuredHost,
): RouteCertificate | undefined {
  const text = secrets?.get(secretKey(certificateId(host)));
  return text === undefined ? undefined : (JSON.parse(text) as RouteCertificate);
}

/** An entry of Caddy's `load_pem`. */
export interface LoadedPem extends Pick<RouteCertificate, 'certificate' | 'key'> {
  tags: string[];
}

/**
 * Returns the certificates to load into Caddy. It keeps one of `running` that the agent has not fetched again since its
 * own start.
 */
export function loadedPems(
  table: IngressTable,
  caddy: Pick<CaddySnapshot, 'secrets'>,
  running: readonly LoadedPem[],
): LoadedPem[] {
  // Caddy 2.6 ignores the tags of a second entry with the same certificate.
  const pems = new Map<string, LoadedPem>();
  for (const host of loadedHosts(table)) {
    const tag = secretKey(certificateId(host));
    const cached = cachedCertificate(caddy, host);
    const found = cached ?? running.find(({ tags }) => tags.includes(tag));
    if (!found || (cached && displacedBy(cached, host, table))) continue;
    const { certificate, key } = found;
    pems.set(certificate, { certificate, key, tags: [...new Set(pems.get(certificate)?.tags).add(tag)] });
  }
  return [...pems.values()];
}

/** Returns why a host with `tls: internal` or `secret` lacks its current certificate. */
export function certificateProblem({ caddy, waits }: NodeSnapshot, host: SecuredHost): string | undefined {
  if (caddy.mode !== 'managed') return `tls ${host.tls} needs a managed Caddy`;
  const failed = waits.get(actionKey(certificateId(host)));
  const cached = cachedCertificate(caddy, host);
  if (!host.secret) return failed?.message;
  const title = secretTitle(host.secret);
  if (failed) return `${title}: ${failed.message}`;
  if (!cached || !caddy.table) return undefined;
  const displaced = displacedBy(cached, host, caddy.table);
  if (displaced) return `${title} is not from a trusted CA, and also names ${displaced}, which has tls acme`;
  return coversHost(cached.names, host.host) ? undefined : `${title} is for other names`;
}

/**
 * Returns the hosts that lack an own or internal certificate with their name, or whose own one has expired.
 * `pems`: what Caddy loads. A failed
 * renewal does not count: the previous certificate still serves, and a deployment could not repair it.
 */
export function unusableCertificates(
  snapshot: NodeSnapshot,
  table: IngressTable,
  pems: readonly LoadedPem[],
): { host: string; problem: string }[] {
  const { caddy } = snapshot;
  const tags = new Set(pems.flatMap((pem) => pem.tags));
  // The cluster renews the certificates that it has ordered.
  const hasExpired = (secured: SecuredHost): boolean =>
    !isCertificateSecret(secured.secret) &&
    (cachedCertificate(caddy, secured)?.notAfterMs ?? Infinity) <= snapshot.nowMs;
  const isUsable = (secured: SecuredHost): boolean => {
    // An external Caddy may have certificates of its own for private names.
    if (caddy.mode !== 'managed') return !secured.secret;
    const cached = cachedCertificate(caddy, secured);
    return tags.has(secretKey(certificateId(secured))) && (!cached || coversHost(cached.names, secured.host));
  };
  return loadedHosts(table)
    .filter((host) => !isUsable(host) || hasExpired(host))
    .map((host) => ({
      host: host.host,
      problem:
        shortProblem(certificateProblem(snapshot, host)) ??
        (hasExpired(host) ? 'it has expired' : 'it has not arrived yet'),
    }));
}
