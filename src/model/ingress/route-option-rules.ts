// Rules for the options of a route, such as headers, redirects and authentication.
// Guarantees: Caddy loads each valid route, and returns it unchanged. One route that it refuses would block those of
// all services.
import { domainToASCII, domainToUnicode } from 'node:url';
import type { Service } from '#model/core/generated.ts';
import { protectedBelow } from './route-options.ts';
import { isHttpRoute } from './routes.ts';
import { childPath, type Refuse } from '#model/core/problem.ts';

/** The routes of all services share one record on each ingress node. */
const maxBytes = 32 * 1024;
/** Caddy compiles an expression for each of them at each change of any route. */
const maxGuardedSegments = 256;
/** Headers that frame a message, or belong to a connection or to the mesh. */
const reservedHeader =
  /^(connection|content-length|keep-alive|te|trailer|transfer-encoding|upgrade|x-photoncloud-.*)$/i;
const optionsThatNeedAnApp = ['request_headers', 'max_body_bytes', 'compress', 'sticky', 'unavailable_page'] as const;

/** Refuses options of routes that contradict each other, or that Caddy would not load as they are. */
export function checkRouteOptions({ routes = [] }: Service, refuse: Refuse): void {
  const bytes = new TextEncoder().encode(JSON.stringify(routes)).length;
  if (bytes > maxBytes)
    refuse('$.routes', routes, 'size', `must have at most ${maxBytes} bytes as JSON; found ${bytes}`);
  else checkProtectedPathCount(routes, refuse);
  for (const [at, route] of routes.entries()) {
    const path = `$.routes[${at}]`;
    const { forward_auth: auth, host, redirect, unavailable_page: page } = route;
    if (host?.split('.').some(isBrokenPunycode))
      refuse(`${path}.host`, host, 'punycode', `must have valid Punycode after xn--; found ${host}`);
    checkHeaderNames(`${path}.request_headers`, Object.keys(route.request_headers ?? {}), refuse);
    checkHeaderNames(`${path}.response_headers`, Object.keys(route.response_headers ?? {}), refuse);
    checkHeaderNames(`${path}.forward_auth.copy_headers`, auth?.copy_headers ?? [], refuse);
    if (page?.isWellFormed() === false) refuse(`${path}.unavailable_page`, page, 'unicode', 'must be valid Unicode');
    if (!redirect) continue;
    if (redirect.keep_path !== false && /[?#]/.test(redirect.to))
      refuse(
        `${path}.redirect.to`,
        redirect.to,
        'redirect',
        'must have no ? or #, because the path is appended; set keep_path to false',
      );
    for (const field of optionsThatNeedAnApp.filter((name) => route[name] !== undefined))
      refuse(
        childPath(path, field),
        route[field],
        'redirect',
        'has no effect with redirect, because the app gets no request; leave it out',
      );
  }
}

function isBrokenPunycode(label: string): boolean {
  if (!label.startsWith('xn--')) return false;
  const decoded = domainToUnicode(label);
  return decoded === label || domainToASCII(decoded) !== label;
}

/** Refuses routes whose protected paths (those with access rules) have too many segments in total. */
function checkProtectedPathCount(routes: NonNullable<Service['routes']>, refuse: Refuse): void {
  const all = routes.filter(isHttpRoute);
  const segments = all
    .flatMap((route) => protectedBelow(route, all))
    .reduce((sum, { path = '' }) => sum + path.split('/').length - 1, 0);
  if (segments <= maxGuardedSegments) return;
  const rule = `must have at most ${maxGuardedSegments} segments in protected paths, counted once for each route above them`;
  refuse('$.routes', routes, 'size', `${rule}; found ${segments}`);
}

function checkHeaderNames(path: string, names: readonly string[], refuse: Refuse): void {
  const lower = names.map((name) => name.toLowerCase());
  for (const [at, name] of names.entries()) {
    if (reservedHeader.test(name))
      refuse(path, name, 'reserved', `must not have ${name}, which Caddy and the sidecars set`);
    else if (lower.indexOf(name.toLowerCase()) < at)
      refuse(path, name, 'duplicate', `has ${name} twice, in upper or lower case`);
  }
}
