// The parts of Caddy's configuration that serve HTTPS (ADR 19). Pure.
// Guarantees: neither a first nor a renewed ACME certificate changes the configuration, as a reload would cancel the
// other orders. A challenge is passed on once, only for a host with `tls: acme`, and never reaches an app. Nor does
// plain HTTP for a host with HTTPS, unless a trusted proxy has terminated TLS.
import { commandLine } from '#model/core/advice.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { IngressTable } from '#model/core/generated.ts';
import { installPorts } from '#model/install/installation.ts';
import { routeErrorHeader } from '#model/ingress/route-options.ts';
import { proxiedHttps } from './route-handlers.ts';
import { hostPort } from '#plan/network/addresses/service-addresses.ts';
import type { CaddyServer, CaddySnapshot } from '#plan/core/node/snapshot.ts';
import { secretKey } from '#model/secrets/secrets.ts';
import { certificateId, loadedHosts, type LoadedPem } from './route-secrets.ts';

type Serving = Pick<CaddySnapshot, 'files'>;

/** Returns the one of Caddy's listen addresses that is for HTTPS, if any. */
export function secureAddress(listen: readonly string[]): string | undefined {
  return listen.find((address) => address.endsWith(`:${installPorts.secureRoutes}`));
}

function acmeHosts({ https }: IngressTable): string[] {
  return (https?.hosts ?? []).flatMap(({ host, tls }) => (tls === 'acme' ? [host] : []));
}

const isWildcard = (host: string): boolean => host.startsWith('*');

const forwardedHeader = 'Photoncloud-Challenge';
const unknownChallenge = { handler: 'static_response', status_code: 404, body: 'no such challenge\n' };
const nextHandler = [{ handle: [{ handler: 'vars' }] }];

/**
 * Returns Caddy's handler that passes an ACME challenge to another ingress node, and uses its response if that is 200.
 * After any other response or an error, the next handler runs.
 */
function askPeer(ip: string): object {
  const proxy = {
    handler: 'reverse_proxy',
    upstreams: [{ dial: hostPort(ip, installPorts.routes) }],
    // The CA waits only for seconds, and several peers may be down.
    transport: { protocol: 'http', dial_timeout: '1s', response_header_timeout: '2s', keep_alive: { enabled: false } },
    headers: {
      request: { set: { [forwardedHeader]: ['1'] }, delete: ['Authorization', 'Cookie'] },
      response: { set: { 'Content-Type': ['text/plain'] }, delete: ['Set-Cookie'] },
    },
    handle_response: [{ match: { status_code: [200] }, status_code: 200 }, { routes: nextHandler }],
  };
  return { handler: 'subroute', routes: [{ handle: [proxy] }], errors: { routes: nextHandler } };
}

/**
 * Returns the routes that pass ACME challenges on to peers. Caddy responds to the challenges of its own orders before
 * any route.
 */
function challengeRoutes(table: IngressTable): object[] {
  // A challenge that a peer has already passed on is not passed on again.
  const refusal = { match: [{ header: { [forwardedHeader]: [] } }], handle: [unknownChallenge], terminal: true };
  const forwardingRoutes = (host: string[], peers: readonly string[]): object[] => {
    const match = { protocol: 'http', method: ['GET'], host, path: ['/.well-known/acme-challenge/*'] };
    return host.length === 0
      ? []
      : [{ match: [match], handle: [...peers.map(askPeer), unknownChallenge], terminal: true }];
  };
  const { dashboard, https } = table;
  const serviceHosts = acmeHosts(table).filter((host) => host !== dashboard?.host);
  // A peer that answers a challenge gets a certificate for its host.
  return [
    refusal,
    ...forwardingRoutes(serviceHosts, https?.peers ?? []),
    ...(dashboard ? forwardingRoutes([dashboard.host], dashboard.peers) : []),
  ];
}

export const toHttps = {
  handler: 'static_response',
  status_code: 308,
  headers: { Location: ['https://{http.request.host}{http.request.uri}'] },
};

/**
 * Returns Caddy's matcher for the requests to these hosts, except those that match one of `not`. If there is a
 * wildcard, it also excludes the other hosts that have routes of their own.
 */
function hostMatcher({ routes }: IngressTable, hosts: string[], not: object[] = []): object {
  const exact = new Set(
    hosts.some(isWildcard) ? routes.map((route) => route.host).filter((name) => !isWildcard(name)) : [],
  );
  const others = [...exact.difference(new Set(hosts))];
  const except = [...(others.length > 0 ? [{ host: others }] : []), ...not];
  return { host: hosts, ...(except.length > 0 && { not: except }) };
}

const pendingPage = {
  handler: 'static_response',
  status_code: 503,
  headers: {
    'Content-Type': ['text/html; charset=utf-8'],
    'Cache-Control': ['no-store'],
    [routeErrorHeader]: ['no_certificate'],
  },
  body: `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width">
<meta http-equiv="refresh" content="10">
<title>Waiting for a certificate</title>
<h1>This site is waiting for its HTTPS certificate</h1>
<p>That usually takes less than a minute. This page reloads by itself.</p>
<p>If you run this site, <code>${commandLine('listProblems')}</code> shows why it has no certificate yet.
To serve it over plain HTTP, or behind a proxy that terminates TLS, set <code>tls: "off"</code> on its route.</p>
`,
};

/** Returns the route with a page for hosts without a certificate: they allow no plaintext, and a redirect would fail. */
function pendingRoutes(table: IngressTable, { files }: Serving, pems: readonly LoadedPem[]): object[] {
  // An external Caddy may have certificates of its own.
  if (!files) return [];

  const tags = new Set(pems.flatMap((pem) => pem.tags));
  const unloaded = loadedHosts(table).flatMap((host) => (tags.has(secretKey(certificateId(host))) ? [] : [host.host]));
  const hostsWithAcme = acmeHosts(table);
  const hasCertificateFile = {
    file: { root: files.certificates, try_files: ['/*/{http.request.host}/{http.request.host}.crt'] },
  };
  // No file has such a name, even if the host has a certificate.
  const upperCase = { header_regexp: { Host: { pattern: '[A-Z]' } } };

  const match = [
    ...(unloaded.length > 0 ? [hostMatcher(table, unloaded)] : []),
    ...(hostsWithAcme.length > 0 ? [hostMatcher(table, hostsWithAcme, [hasCertificateFile, upperCase])] : []),
  ];
  return match.length > 0 ? [{ match, handle: [pendingPage] }] : [];
}

/**
 * Returns the route that redirects HTTP to HTTPS, or shows a page while the host has no certificate. It replaces
 * Caddy's own redirects, which would come after the catch-all route and would not wait for the first certificate.
 */
function redirectRoutes(table: IngressTable, caddy: Serving, pems: readonly LoadedPem[]): object[] {
  const host = (table.https?.hosts ?? []).map((host) => host.host);
  if (host.length === 0) return [];
  // A load balancer that ends TLS would get the same redirect forever.
  const match = { protocol: 'http', ...hostMatcher(table, host, proxiedHttps(table)) };
  const routes = [...pendingRoutes(table, caddy, pems), { handle: [toHttps] }];
  return [{ match: [match], handle: [{ handler: 'subroute', routes }] }];
}

/**
 * Returns TLS policies that give each host its own certificate, even if another one names it. Without any, port 443
 * would speak HTTP.
 */
function connectionPolicies(table: IngressTable, { files }: Serving): object[] {
  const loaded = files ? loadedHosts(table) : [];
  const { exact = [], wildcards = [] } = Object.groupBy(loaded, ({ host }) =>
    isWildcard(host) ? 'wildcards' : 'exact',
  );
  const policyOf = (certificate: (typeof loaded)[number]) => ({
    match: { sni: [certificate.host] },
    certificate_selection: { any_tag: [secretKey(certificateId(certificate))] },
  });
  const acmeBeforeWildcards = wildcards.length > 0 ? acmeHosts(table) : [];
  return [
    ...exact.map(policyOf),
    ...(acmeBeforeWildcards.length > 0 ? [{ match: { sni: acmeBeforeWildcards } }] : []),
    ...wildcards.map(policyOf),
    {},
  ];
}

/** Returns the fields of Caddy's server that depend on HTTPS. Its `routes` come before those of services. */
export function httpsServer(
  table: IngressTable,
  caddy: Serving,
  listen: readonly string[],
  pems: readonly LoadedPem[],
): Omit<CaddyServer, 'listen'> {
  if (!secureAddress(listen))
    return { automatic_https: { disable: true }, routes: table.https ? challengeRoutes(table) : [] };
  const hostsWithoutAcme = new Set(table.routes.map(({ host }) => host)).difference(new Set(acmeHosts(table)));
  return {
    automatic_https: { disable_redirects: true, ignore_loaded_certificates: true, skip: [...hostsWithoutAcme].sort() },
    // HTTP/3 would take a UDP port that no firewall rule of `install` opens.
    protocols: ['h1', 'h2'],
    tls_connection_policies: connectionPolicies(table, caddy),
    routes: [...challengeRoutes(table), ...redirectRoutes(table, caddy, pems)],
  };
}

/** Returns the app `tls` of a managed Caddy; undefined if it needs none. */
export function desiredTls(
  table: IngressTable,
  caddy: Serving,
  listen: readonly string[],
  pems: readonly LoadedPem[],
): object | undefined {
  const { files } = caddy;
  if (!files || !secureAddress(listen) || !table.https) return undefined;
  const { directory: ca, email, roots_pem: roots } = table.https?.acme ?? {};
  const issuer = {
    module: 'acme',
    ...(ca && { ca }),
    ...(email && { email }),
    // The id makes Caddy read the file again after a change.
    ...(roots && {
      '@id': `photoncloud-roots-${sha256Hex(roots).slice(0, 16)}`,
      trusted_roots_pem_files: [files.acmeRoots],
    }),
    // Only HTTP challenges can be passed on.
    challenges: { 'tls-alpn': { disabled: true } },
  };
  const subjects = acmeHosts(table);
  // Otherwise Caddy connects to an address in a deployer's certificate.
  const withoutOcsp = { disable_ocsp_stapling: true };
  return {
    ...withoutOcsp,
    ...(pems.length > 0 && { certificates: { load_pem: pems } }),
    automation: {
      policies: [...(subjects.length > 0 ? [{ subjects, issuers: [issuer], ...withoutOcsp }] : []), withoutOcsp],
      // Certificates of a private CA may live for less than Caddy's ten minutes between two checks.
      ...(ca && { renew_interval: '5s' }),
    },
  };
}
