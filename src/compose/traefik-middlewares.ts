// Translates the middlewares of Traefik into the options of a route.
// Guarantees: a middleware is translated with all its settings, or not at all.
import type { Service } from '#model/core/generated.ts';
import { below, isContradictory, isTrue, type Labels, listOf, namesBelow, plainName } from './traefik-labels.ts';

export type Route = NonNullable<Service['routes']>[number];

/** A middleware of a router. */
export interface Middleware {
  name: string;
  /** Such as `basicauth`; undefined unless the labels define it, once. */
  type: string | undefined;
  settings: Labels;
}

/** Chains may contain each other. */
const maxMiddlewares = 64;

/** Returns the middlewares with these names, with those of each chain in its place. */
export function middlewaresOf(names: readonly string[], labels: Labels): Middleware[] {
  const pending = [...names];
  const middlewares: Middleware[] = [];
  for (let count = 0; count < maxMiddlewares && pending.length > 0; count++) {
    const middleware = middlewareOf(pending.shift() ?? '', labels);
    if (middleware.type === 'chain') pending.unshift(...listOf(middleware.settings.get('middlewares')));
    else middlewares.push(middleware);
  }
  return [...middlewares, ...pending.map((name) => ({ name, type: undefined, settings: new Map() }))];
}

/** Returns a middleware as the labels define it. */
export function middlewareOf(name: string, labels: Labels): Middleware {
  const definition = below(labels, `http.middlewares.${plainName(name)}.`);
  const [type, ...others] = namesBelow(definition, '');
  const isDefined = others.length === 0 && !isContradictory(definition) && !plainName(name).includes('@');
  return { name, type: isDefined ? type : undefined, settings: below(definition, `${type}.`) };
}

const hasOnly = (settings: Labels, ...names: string[]): boolean =>
  [...settings.keys()].every((name) => names.includes(name));

/** Checks whether a middleware redirects to HTTPS, which a route with a certificate does by itself. */
export function isRedirect({ settings, type }: Middleware): boolean {
  const isUsual = hasOnly(settings, 'scheme', 'permanent', 'port') && (settings.get('port') ?? '443') === '443';
  return type === 'redirectscheme' && settings.get('scheme') === 'https' && isUsual;
}

/** Returns a route with the effect of a middleware; undefined if routes have no option for that. */
export function withMiddleware(route: Route, middleware: Middleware): Route | undefined {
  const { settings, type } = middleware;
  switch (type) {
    case 'redirectscheme':
      return isRedirect(middleware) ? route : undefined;
    case 'compress':
      // Routes compress by default.
      return settings.size === 0 ? route : undefined;
    case 'ipallowlist':
    case 'ipwhitelist': {
      const allow = listOf(settings.get('sourcerange'));
      return hasOnly(settings, 'sourcerange') && allow.length > 0 && !route.allow ? { ...route, allow } : undefined;
    }
    case 'stripprefix':
      return stripsPathOf(route, settings) ? { ...route, strip_prefix: true } : undefined;
    case 'buffering': {
      const limit = Number(settings.get('maxrequestbodybytes'));
      const isLimit = hasOnly(settings, 'maxrequestbodybytes', 'memrequestbodybytes') && limit > 0;
      return isLimit && !route.max_body_bytes ? { ...route, max_body_bytes: limit } : undefined;
    }
    case 'headers':
      return withHeaders(route, settings);
    default:
      return undefined;
  }
}

/** Checks whether `stripprefix` removes exactly the path of a route. */
function stripsPathOf({ path, strip_prefix: isStripped }: Route, settings: Labels): boolean {
  if (path === undefined || isStripped || !hasOnly(settings, 'prefixes')) return false;
  // Traefik removes the first prefix that a request has.
  const prefix = listOf(settings.get('prefixes')).find((other) => path.startsWith(other) || other.startsWith(path));
  return prefix === path || `${prefix}/` === path;
}

/** The settings of `headers` whose value is that of a header of the response. */
const valueHeaders = new Map([
  ['contentsecuritypolicy', 'content-security-policy'],
  ['customframeoptionsvalue', 'x-frame-options'],
  ['permissionspolicy', 'permissions-policy'],
  ['referrerpolicy', 'referrer-policy'],
]);

/** The settings of `headers` that turn a header of the response on. */
const switchHeaders = new Map<string, readonly [name: string, value: string]>([
  ['browserxssfilter', ['x-xss-protection', '1; mode=block']],
  ['contenttypenosniff', ['x-content-type-options', 'nosniff']],
  ['framedeny', ['x-frame-options', 'DENY']],
]);

/** Browsers ignore HSTS in plain HTTP, to which `forcestsheader` extends it. */
const otherHeaderSettings =
  /^(custom(request|response)headers\..+|sts(seconds|includesubdomains|preload)|forcestsheader)$/;

/** Applies the middleware `headers`. Returns undefined for an unknown setting, or a header with two values. */
function withHeaders(route: Route, settings: Labels): Route | undefined {
  const isKnown = (name: string): boolean =>
    valueHeaders.has(name) || switchHeaders.has(name) || otherHeaderSettings.test(name);
  if (![...settings.keys()].every(isKnown)) return undefined;

  const responseEntries = [...settings].flatMap(([name, value]): (readonly [string, string])[] => {
    const header = valueHeaders.get(name);
    if (header !== undefined) return value === '' ? [] : [[header, value]];
    const entry = switchHeaders.get(name);
    return entry && isTrue(value) ? [entry] : [];
  });
  const request = joinHeaders(route.request_headers, [...below(settings, 'customrequestheaders.')]);
  const response = joinHeaders(route.response_headers, [
    ...responseEntries,
    ...below(settings, 'customresponseheaders.'),
  ]);
  const hsts = hstsOf(settings);
  if (!request || !response || (hsts && route.hsts)) return undefined;

  return {
    ...route,
    ...(request.size > 0 && { request_headers: Object.fromEntries(request) }),
    ...(response.size > 0 && { response_headers: Object.fromEntries(response) }),
    ...(hsts && { hsts }),
  };
}

/** Adds headers; undefined if one gets a second value. */
function joinHeaders(
  known: Readonly<Record<string, string>> = {},
  added: readonly (readonly [string, string])[],
): Map<string, string> | undefined {
  const entries = [...Object.entries(known), ...added];
  const headers = new Map(entries);
  return entries.every(([name, value]) => headers.get(name) === value) ? headers : undefined;
}

function hstsOf(settings: Labels): Route['hsts'] {
  const seconds = Number(settings.get('stsseconds') ?? 0);
  if (seconds === 0) return undefined;
  return {
    max_age_s: seconds,
    ...(isTrue(settings.get('stsincludesubdomains')) && { include_subdomains: true }),
    ...(isTrue(settings.get('stspreload')) && { preload: true }),
  };
}
