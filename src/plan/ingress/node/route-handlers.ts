// Maps the options of routes to Caddy's handlers, for Caddy 2.6 and newer. Pure.
// Guarantees: Caddy expands no placeholder in a text of a deployer, an app or a client. An app gets only paths below
// the prefix of its route, and none that it may understand as that of a protected route. A route whose checks cannot
// run answers 503.
import type { IngressTable } from '#model/core/generated.ts';
import type { ProbedFeature } from '#model/ingress/caddy-features.ts';
import { passwordCheck, type PasswordResult } from '#model/ingress/password-check.ts';
import {
  protectedBelow,
  type RouteOptions,
  routeErrorHeader,
  routeHeader,
  stickyHeader,
  type TableRoute,
} from '#model/ingress/route-options.ts';
import { type AccountSource, accountsPlaceholder, passwordChecks } from './basic-auth.ts';
import { compression } from './compression.ts';
import type { CaddyServer, CaddySnapshot } from '#plan/core/node/snapshot.ts';

type Caddy = Pick<CaddySnapshot, 'features'> & AccountSource;

/** What all routes of a node share. */
interface SharedSettings {
  table: IngressTable;
  /** Undefined if there are no trusted proxies. */
  trusted: string[] | undefined;
  has: (feature: ProbedFeature) => boolean;
}

function sharedSettingsOf(table: IngressTable, { features = [] }: Caddy): SharedSettings {
  return {
    table,
    trusted: table.proxies?.trusted_proxies.map(asNetwork),
    has: (feature) => features.includes(feature),
  };
}

const asNetwork = (range: string): string =>
  range.includes('/') ? range : `${range}/${range.includes(':') ? 128 : 32}`;

/**
 * Escapes a text for a field with placeholders. Caddy 2.6 removes escapes only from a text with `{`, so an empty
 * placeholder leads.
 */
const literal = (text: string): string =>
  /[{}]/.test(text) ? `{http.vars.none}${text.replace(/[{}]/g, '\\$&')}` : text;

export const answer = (status: number, sentence: string): object => ({
  handler: 'static_response',
  status_code: status,
  body: `${sentence}\n`,
});

const passwordsUnchecked = answer(503, 'this route cannot check passwords');

/** Runs the handlers if one of the matcher sets matches. */
const when = (match: object[], ...handle: object[]): object => ({ handler: 'subroute', routes: [{ match, handle }] });

/** Returns the settings of Caddy's server for the load balancers in front of it. */
export function proxySettings(table: IngressTable, caddy: Caddy): Partial<CaddyServer> {
  const { has, trusted } = sharedSettingsOf(table, caddy);
  if (!trusted) return {};
  const wrappers = [{ wrapper: 'proxy_protocol', allow: trusted, timeout: '5s' }, { wrapper: 'tls' }];
  return {
    // Without the strict mode, Caddy believes the first address in X-Forwarded-For, which the client can send.
    ...(has('trusted_proxies_strict') && {
      trusted_proxies: { source: 'static', ranges: trusted },
      trusted_proxies_strict: 1,
    }),
    ...(table.proxies?.proxy_protocol && has('proxy_protocol') && { listener_wrappers: wrappers }),
  };
}

/** Returns the matcher sets for requests that a trusted proxy received over HTTPS. */
export function proxiedHttps({ proxies }: IngressTable): object[] {
  return proxies
    ? [{ remote_ip: { ranges: proxies.trusted_proxies }, header: { 'X-Forwarded-Proto': ['https'] } }]
    : [];
}

/**
 * Returns a function that gives Caddy's handlers for a route of the table: guards, authentication, limits, then the
 * proxy or a redirect. A route whose checks cannot run responds with 503. `taken`: addresses where another process
 * listens instead of the sidecar.
 */
export function routeHandlers(
  table: IngressTable,
  caddy: Caddy,
  taken: readonly string[],
): (route: TableRoute) => object[] {
  const shared = sharedSettingsOf(table, caddy);
  const checkFor = passwordChecks(table, caddy);
  const byService = Map.groupBy(table.routes, ({ service }) => service);
  return (route) => {
    if (route.closed) return [answer(503, 'this route is closed until its latest change applies')];
    const { allow, auth_addr: authAddr, forward_auth: auth, max_body_bytes: limit, path, redirect } = route;
    const guards = pathGuards(route, protectedBelow(route, byService.get(route.service) ?? []));
    const leadingHandlers = [
      ...guards,
      ...responseHeaders(route, shared),
      ...(allow ? addressGuard(allow, shared) : []),
    ];
    if ([route.upstream_addr, authAddr].some((address) => address !== undefined && taken.includes(address)))
      return [...leadingHandlers, answer(503, 'the port of this route is in use by another process')];
    if (auth && authAddr === undefined)
      return [...leadingHandlers, answer(503, 'this route cannot ask its service for authentication')];
    const passwords = checkFor(route);
    if (passwords && 'problem' in passwords) return [...leadingHandlers, passwordsUnchecked];
    const prefix = route.strip_prefix ? path.replace(/\/$/, '') : '';
    return [
      ...leadingHandlers,
      ...(passwords ? [passwords.handler, askForPassword(route, shared)] : []),
      ...(auth && authAddr !== undefined ? forwardAuth(auth, authAddr, shared) : []),
      ...(limit === undefined ? [] : bodyLimit(limit)),
      ...(prefix === '' ? [] : [{ handler: 'rewrite', strip_path_prefix: prefix }]),
      redirect ? redirection(redirect) : proxyToApp(route, prefix, shared),
    ];
  };
}

const slash = String.raw`(/|\\|%(25)*(2f|5c))`;
const dot = String.raw`[\x00-\x20]*(\.|%(25)*2e)`;
/**
 * A segment that some server reads as `..`: also `..;`, with backslashes, or encoded twice. For a path that was decoded
 * once.
 */
const parentSegment = `${slash}${dot}${dot}([^a-z0-9]|$)`;
/** What some server reads as the end of a segment. */
const separator = `(${slash}(${dot})?|;[^/]*)`;
const quoted = (path: string): string => path.replace(/[.+]/g, '\\$&');

/**
 * Returns the handlers that keep requests within a route's path. `inner`: the protected routes below it. Those of other
 * hosts get a guard for their host, because a wildcard also gets requests that match no route there.
 */
function pathGuards({ host, path }: TableRoute, inner: readonly TableRoute[]): object[] {
  const pathsAt = (name: string): string[] => inner.flatMap((other) => (other.host === name ? [other.path] : []));
  const others = [...new Set(inner.map((other) => other.host))].filter((name) => name !== host);
  return [
    ...pathGuard(path, pathsAt(host), '{photoncloud.path}'),
    // The first `map` with a destination decides its value.
    ...others.map((name) => when([{ host: [name] }], ...pathGuard(path, pathsAt(name), '{photoncloud.path_at_host}'))),
  ];
}

/**
 * Refuses requests that an app may understand as outside of the prefix, or as below one of the `inner` ones. Caddy
 * matches the decoded and cleaned path, but sends the original one: `/admin/../public` matches `/public`. `verdict`:
 * the placeholder of Caddy that holds the result.
 */
function pathGuard(path: string, inner: readonly string[], verdict: string): object[] {
  if (path === '/' && inner.length === 0) return [];
  const spellings = inner.map((other) => quoted(other.replace(/\/$/, '')).replaceAll('/', `${separator}+`));
  const mappings = [
    { input_regexp: `(?is)^[^ ]* .*${parentSegment}`, outputs: ['outside'] },
    ...spellings.map((spelling) => ({
      input_regexp: String.raw`(?is) ${spelling}(${separator}|[\x00-\x20]|$)`,
      outputs: ['outside'],
    })),
    { input_regexp: `(?i)^${quoted(path)}${path.endsWith('/') ? '' : '[/? ]'}`, outputs: ['inside'] },
  ];
  return [
    // The matcher `vars_regexp` would expand placeholders that a client sends.
    { handler: 'map', source: '{http.request.uri} {http.request.uri.path}', destinations: [verdict], mappings },
    when([{ not: [{ vars: { [verdict]: ['inside'] } }] }], answer(400, 'the path may lead outside of its route')),
  ];
}

/** Returns Caddy's handlers that refuse clients outside these ranges with 403, also behind trusted proxies. */
function addressGuard(ranges: string[], { has, trusted }: SharedSettings): object[] {
  const refusal = answer(403, 'this address may not use the route');
  if (!trusted) return [when([{ not: [{ remote_ip: { ranges } }] }], refusal)];
  if (has('trusted_proxies_strict')) return [when([{ not: [{ client_ip: { ranges } }] }], refusal)];
  // An older Caddy compares the first address in the header, so only the one that the proxy added stays. If that is
  // another proxy, the client is unknown.
  const name = 'X-Forwarded-For';
  const proxied = { remote_ip: { ranges: trusted }, header: { [name]: [] } };
  const onlyLast = {
    set: { [name]: [`{http.request.header.${name}}`] },
    replace: { [name]: [{ search_regexp: '^.*, *' }] },
  };
  const forwarded = (among: string[]): object => ({ remote_ip: { ranges: among, forwarded: true } });
  return [
    when([{ not: [proxied, { remote_ip: { ranges } }] }], refusal),
    when(
      [proxied],
      { handler: 'headers', request: onlyLast },
      when([{ not: [forwarded(ranges)] }, forwarded(trusted)], refusal),
    ),
  ];
}

/**
 * Returns the handlers that limit the size of a request's body. If the stated length is too large, the app does not see
 * the request.
 */
function bodyLimit(bytes: number): object[] {
  const length = '{http.request.header.Content-Length}';
  return [
    when(
      [{ expression: `${length} != "" && int(${length}) > ${bytes}` }],
      answer(413, `the body has more than ${bytes} bytes`),
    ),
    { handler: 'request_body', max_size: bytes },
  ];
}

/** Returns Caddy's operations that set these headers, and delete those with an empty value. */
function headerOperations(headers: Readonly<Record<string, string>>): object {
  const entries = Object.entries(headers);
  return {
    set: Object.fromEntries(entries.flatMap(([name, value]) => (value === '' ? [] : [[name, [literal(value)]]]))),
    delete: entries.flatMap(([name, value]) => (value === '' ? [name] : [])),
  };
}

/** Returns Caddy's handlers that set a route's response headers, and HSTS for requests over HTTPS. */
function responseHeaders({ hsts, response_headers: headers }: RouteOptions, { table }: SharedSettings): object[] {
  const setting = (values: Record<string, string>): object => ({
    handler: 'headers',
    response: { ...headerOperations(values), deferred: true },
  });
  const own = headers ? [setting(headers)] : [];
  if (!hsts) return own;
  const value = `max-age=${hsts.max_age_s}${hsts.include_subdomains ? '; includeSubDomains' : ''}${hsts.preload ? '; preload' : ''}`;
  return [
    ...own,
    when([{ protocol: 'https' }, ...proxiedHttps(table)], setting({ 'Strict-Transport-Security': value })),
  ];
}

function redirection({ keep_path: keepsPath = true, permanent, to }: NonNullable<RouteOptions['redirect']>): object {
  const location = keepsPath ? `${to.replace(/\/$/, '')}{http.request.uri}` : to;
  return { handler: 'static_response', status_code: permanent ? 308 : 307, headers: { Location: [location] } };
}

/**
 * A connection to the sidecar is accepted or refused at once. Caddy's own timeout of 3 s would only expire while Caddy
 * waits for a processor, and then respond with 502.
 */
const sidecarTransport = { protocol: 'http', dial_timeout: '30s' };

/** Returns Caddy's handler that passes a request to a port of the sidecar. */
function proxyTo(address: string, { trusted }: SharedSettings): object {
  return {
    handler: 'reverse_proxy',
    upstreams: [{ dial: address }],
    transport: sidecarTransport,
    ...(trusted && { trusted_proxies: trusted }),
  };
}

/**
 * Returns the handler that lets a request pass if the sidecar accepts its password. Caddy's own `basic_auth` would run
 * bcrypt for all guesses at once (ADR 56).
 */
function askForPassword({ id, upstream_addr: address }: TableRoute, shared: SharedSettings): object {
  const { accountsHeader, method, resultHeader, target } = passwordCheck;
  const on = (result: PasswordResult, handler: object): object => ({
    match: { headers: { [resultHeader]: [result] } },
    routes: [{ handle: [handler] }],
  });
  const own = { [accountsHeader]: [accountsPlaceholder], [routeHeader]: [id] };
  // Behind several proxies, the sidecar would take the outer one for the visitor.
  const findsVisitor = shared.trusted !== undefined && shared.has('trusted_proxies_strict');
  const visitor = findsVisitor ? { 'X-Forwarded-For': ['{http.vars.client_ip}'] } : {};
  return {
    ...proxyTo(address, shared),
    rewrite: { method, uri: target },
    headers: { request: { set: { ...own, ...visitor }, delete: ['Connection', 'Upgrade'] } },
    handle_response: [
      // Only a route with a handler continues to the app.
      on('right', { handler: 'vars' }),
      on('wrong', { ...answer(401, 'log in'), headers: { 'Www-Authenticate': ['Basic realm="restricted"'] } }),
      on('limited', { ...answer(429, 'too many passwords were tried'), headers: { 'Retry-After': ['5'] } }),
      // The sidecar of an older release passes the request to the app.
      { routes: [{ handle: [passwordsUnchecked] }] },
    ],
  };
}

/** Returns Go's spelling of a header, which Caddy's placeholders need. */
const canonical = (name: string): string => name.toLowerCase().replace(/(^|-)[a-z]/g, (start) => start.toUpperCase());

/** The characters that the name of a header may have, besides letters, digits and `-`. */
const headerSigns = "!#$%&'*+.^_`|~".split('');

/**
 * Returns Caddy's handlers that ask an authentication service about each request, and copy the named headers of its
 * response.
 */
function forwardAuth(
  { copy_headers: names = [], path = '/' }: NonNullable<RouteOptions['forward_auth']>,
  address: string,
  shared: SharedSettings,
): object[] {
  const copyHandlers = names.map(canonical).flatMap((name, index) => {
    const source = `{http.reverse_proxy.header.${name}}`;
    const isSet = `{photoncloud.copied.${index}}`;
    return [
      { handler: 'map', source, destinations: [isSet], mappings: [{ input_regexp: '.', outputs: ['yes'] }] },
      when([{ vars: { [isSet]: ['yes'] } }], { handler: 'headers', request: { set: { [name]: [source] } } }),
    ];
  });
  // Some apps read each sign as `-`, and a header that Connection names would not reach the app.
  const removeForgedHeaders = {
    delete: [...names, ...headerSigns.map((sign) => `*${sign}*`)],
    replace: { Connection: [{ search_regexp: '(?i)^.*?(upgrade|$).*$', replace: '$1' }] },
  };
  const originalRequestHeaders = {
    'X-Forwarded-Method': ['{http.request.method}'],
    'X-Forwarded-Uri': ['{http.request.uri}'],
  };
  const ownHeaders = [routeHeader, stickyHeader, passwordCheck.accountsHeader];
  const authRequest = {
    ...proxyTo(address, shared),
    // Without `?`, the service would get the query of the client.
    rewrite: { method: 'GET', uri: path.includes('?') ? path : `${path}?` },
    headers: { request: { set: originalRequestHeaders, delete: ['Connection', 'Upgrade', ...ownHeaders] } },
    // Only a route with a handler continues to the app.
    handle_response: [{ match: { status_code: [2] }, routes: [{ handle: [{ handler: 'vars' }, ...copyHandlers] }] }],
  };
  return [...(names.length > 0 ? [{ handler: 'headers', request: removeForgedHeaders }] : []), authRequest];
}

/** The sidecar's codes for a service without a usable instance. */
const noInstance = ['no_endpoint', 'connect_failed', 'app_unreachable'];

/** Replaces the sidecar's own text, which names the service. */
const defaultPage =
  '<!doctype html><html lang="en"><meta name="viewport" content="width=device-width">' +
  '<title>Temporarily unavailable</title><h1>This site is temporarily unavailable</h1>' +
  '<p>Please try again in a few minutes.</p></html>\n';

/**
 * Returns the setting that keeps websockets open: each change of any route replaces a proxy's handler, which would
 * close them.
 */
export const streamSettings = (hasDelay: boolean): object => (hasDelay ? { stream_close_delay: '3650d' } : {});

/** Returns Caddy's handler that passes a request on towards the app, with the route's headers. */
function proxyToApp(route: TableRoute, prefix: string, shared: SharedSettings): object {
  const { request_headers: own = {}, sticky } = route;
  const named = Object.fromEntries(Object.entries(own).map(([name, value]) => [canonical(name), value]));
  const headers = {
    ...(prefix !== '' && { 'X-Forwarded-Prefix': prefix }),
    ...named,
    [routeHeader]: route.id,
    [passwordCheck.accountsHeader]: '',
    [stickyHeader]: sticky ? 'cookie' : '',
  };
  return {
    ...proxyTo(route.upstream_addr, shared),
    ...(route.grpc && { transport: { ...sidecarTransport, versions: ['h2c', '2'] } }),
    headers: { request: headerOperations(headers) },
    ...streamSettings(shared.has('stream_close_delay')),
    ...responseHandlers(route, shared),
  };
}

/** Returns the proxy's response handlers: compression, and the page for a service without a usable instance. */
function responseHandlers(
  { compress = true, unavailable_page: page = defaultPage }: RouteOptions,
  { has }: SharedSettings,
): object {
  // An older Caddy delays streams. 2.6 also ends a truncated response as a whole one, which browsers then cache.
  const handlers = compress && has('encoder_flush') ? compression() : [];
  // A gRPC call fails with the status 200, and keeps that response.
  const match = { status_code: [5], headers: { [routeErrorHeader]: noInstance } };
  return { handle_response: [...handlers, { match, routes: [{ handle: [pageOf(page)] }] }] };
}

function pageOf(page: string): object {
  const headers = {
    'Content-Type': ['text/html; charset=utf-8'],
    'Cache-Control': ['no-store'],
    [routeErrorHeader]: [`{http.reverse_proxy.header.${routeErrorHeader}}`],
  };
  return { handler: 'static_response', status_code: 503, headers, body: literal(page) };
}
