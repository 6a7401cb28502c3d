// The parts of Caddy's configuration that serve HTTPS (ADR 19). Pure.
// Guarantees: neither a first nor a renewed ACME certificate changes the configuration, as a reload would cancel the other orders. A
// challenge is passed on once, only for a host with `tls: acme`, and never reaches an app.
import { sha256Hex } from '#model/digest.ts';
import type { IngressTable } from '#model/generated.ts';
import { installPorts } from '#model/installation.ts';
import { proxiedHttps } from './route-handlers.ts';
import { hostPort } from './service-addresses.ts';
import type { CaddyServer, CaddySnapshot } from './snapshot.ts';

type Serving = Pick<CaddySnapshot, 'files'>;

/** Of Caddy's listen addresses, the one for HTTPS. */
export function secureAddress(listen: readonly string[]): string | undefined {
  return listen.find((address) => address.endsWith(`:${installPorts.secureRoutes}`));
}

function orderedHosts({ https }: IngressTable): string[] {
  return (https?.hosts ?? []).flatMap(({ host, tls }) => (tls === 'acme' ? [host] : []));
}

const passedOn = 'Photoncloud-Challenge';
const unknownChallenge = { handler: 'static_response', status_code: 404, body: 'no such challenge\n' };
const nextHandler = [{ handle: [{ handler: 'vars' }] }];

/** Answers with the peer's response if it knows the challenge. After any other response or an error, the next handler runs. */
function askPeer(ip: string): object {
  const proxy = {
    handler: 'reverse_proxy',
    upstreams: [{ dial: hostPort(ip, installPorts.routes) }],
    // The CA waits only for seconds, and several peers may be down.
    transport: { protocol: 'http', dial_timeout: '1s', response_header_timeout: '2s', keep_alive: { enabled: false } },
    headers: {
      request: { set: { [passedOn]: ['1'] }, delete: ['Authorization', 'Cookie'] },
      response: { set: { 'Content-Type': ['text/plain'] }, delete: ['Set-Cookie'] },
    },
    handle_response: [{ match: { status_code: [200] }, status_code: 200 }, { routes: nextHandler }],
  };
  return { handler: 'subroute', routes: [{ handle: [proxy] }], errors: { routes: nextHandler } };
}

/** Caddy answers the challenges of its own orders before any route. */
function challengeRoutes(table: IngressTable): object[] {
  const refusal = { match: [{ header: { [passedOn]: [] } }], handle: [unknownChallenge], terminal: true };
  const host = orderedHosts(table);
  if (host.length === 0) return [refusal];
  const match = { protocol: 'http', method: ['GET'], host, path: ['/.well-known/acme-challenge/*'] };
  return [refusal, { match: [match], handle: [...(table.https?.peers ?? []).map(askPeer), unknownChallenge], terminal: true }];
}

const toHttps = { handler: 'static_response', status_code: 308, headers: { Location: ['https://{http.request.host}{http.request.uri}'] } };

/** Replaces Caddy's own redirects, which would come after the catch-all route and would not wait for the first certificate. */
function redirectRoutes(table: IngressTable, { files }: Serving): object[] {
  const host = orderedHosts(table);
  if (host.length === 0) return [];
  const isStored = files && {
    match: [{ file: { root: files.certificates, try_files: ['/*/{http.request.host}/{http.request.host}.crt'] } }],
  };
  // A load balancer that ends TLS would get the same redirect forever.
  const isPlain = { protocol: 'http', host, ...(table.proxies && { not: proxiedHttps(table) }) };
  return [{ match: [isPlain], handle: [{ handler: 'subroute', routes: [{ ...isStored, handle: [toHttps] }] }] }];
}

/** The fields of the server that depend on HTTPS. Its `routes` come before those of services. */
export function httpsServer(table: IngressTable, caddy: Serving, listen: readonly string[]): Omit<CaddyServer, 'listen'> {
  if (!secureAddress(listen)) return { automatic_https: { disable: true }, routes: table.https ? challengeRoutes(table) : [] };
  const others = new Set(table.routes.map(({ host }) => host)).difference(new Set(orderedHosts(table)));
  return {
    automatic_https: { disable_redirects: true, skip: [...others].sort() },
    // HTTP/3 would take a UDP port that no firewall rule of `install` opens.
    protocols: ['h1', 'h2'],
    // Without a policy, Caddy serves plain HTTP on port 443 until a host has a certificate.
    tls_connection_policies: [{}],
    routes: [...challengeRoutes(table), ...redirectRoutes(table, caddy)],
  };
}

/** The app `tls` of a managed Caddy; undefined if it needs none. */
export function desiredTls(table: IngressTable, { files }: Serving, listen: readonly string[]): object | undefined {
  const subjects = orderedHosts(table);
  if (!files || !secureAddress(listen) || subjects.length === 0) return undefined;
  const { directory: ca, email, roots_pem: roots } = table.https?.acme ?? {};
  const issuer = {
    module: 'acme',
    ...(ca && { ca }),
    ...(email && { email }),
    // The id makes Caddy read the file again after a change.
    ...(roots && { '@id': `photoncloud-roots-${sha256Hex(roots).slice(0, 16)}`, trusted_roots_pem_files: [files.acmeRoots] }),
    // Only HTTP challenges can be passed on.
    challenges: { 'tls-alpn': { disabled: true } },
  };
  // Certificates of a private CA may live for less than Caddy's ten minutes between two checks.
  return { automation: { policies: [{ subjects, issuers: [issuer] }], ...(ca && { renew_interval: '5s' }) } };
}
