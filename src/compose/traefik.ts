// Translates the labels for Traefik into routes, as advice: no record gets them.
// Guarantees: the conversion accepts the routes if they are added to the file. Each middleware and each router that
// they lack is named.
import type { Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { declaredPortsOf } from '#model/network/ports.ts';
import { validateInput } from '#model/validation/input.ts';
import { defaultTls } from '#plan/ingress/cluster/https.ts';
import { takesCalls, withPorts } from './ports.ts';
import type { Scope } from './scope.ts';
import { modernRule, parseRule } from './traefik-rule.ts';

type Route = NonNullable<Service['routes']>[number];

/** In lower case and without `traefik.`: Traefik ignores the case of their names. */
type Labels = ReadonlyMap<string, string>;

/** The routes that would replace the labels of a service. */
export interface TraefikRoutes {
  routes: Route[];
  /** The routes lack these: `auth (basicauth)`. */
  middlewares: string[];
  /** No route is equivalent to these. */
  routers: string[];
  /** Neither a label nor a key names the port of a route. */
  isPortGuessed: boolean;
  /** The service has the key `x-photoncloud` already. */
  hasFields: boolean;
}

interface Router {
  name: string;
  rule: string;
  middlewares: string[];
  /** Returns a setting of its upstream, such as `server.port`. */
  upstream: (setting: string) => string | undefined;
  /** Its requests go to this container. */
  isOwn: boolean;
}

/** A service before it gets its ports. */
interface Draft {
  record: Service;
  scope: Scope;
}

const usualPort = 80;

/** Returns the routes for each service that has labels for Traefik and no route, by the name of its record. */
export function traefikRoutesOf(drafts: readonly Draft[]): Map<string, TraefikRoutes> {
  const labelled = drafts.map((draft) => ({ ...draft, labels: labelsOf(draft.record) }));
  // A service may use the middlewares that another one defines.
  const all = new Map(labelled.flatMap(({ labels }) => [...labels]));
  const isUnrouted = ({ labels, record }: (typeof labelled)[number]): boolean =>
    labels.size > 0 && !/^(false|f|0)$/i.test(labels.get('enable') ?? '') && !record.routes?.length;
  return new Map(
    labelled
      .filter(isUnrouted)
      .map((labelledService) => [labelledService.record.name, translate(labelledService, labelledService.labels, all)]),
  );
}

/** Reads `labels`, and `deploy.labels`, which Traefik reads in a Swarm. */
function labelsOf({ metadata, run }: Service): Labels {
  const all = Object.entries({ ...metadata, ...run?.labels }).map(
    ([name, value]) => [name.toLowerCase(), value.trim()] as const,
  );
  return new Map(
    all.flatMap(([name, value]) => (name.startsWith('traefik.') ? [[name.slice('traefik.'.length), value]] : [])),
  );
}

/** Returns each name that follows a prefix in the labels. */
function namesBelow(labels: Labels, prefix: string): string[] {
  return [
    ...new Set(
      [...labels.keys()].flatMap((key) => (key.startsWith(prefix) ? key.slice(prefix.length).split('.', 1) : [])),
    ),
  ];
}

const listOf = (text = ''): string[] => text.split(',').flatMap((part) => part.trim() || []);
const plainName = (name: string): string => name.toLowerCase().replace(/@(docker|swarm)$/, '');

/** Returns the HTTP routers that Traefik's labels define, including the single one of Traefik 1. */
function routersOf(labels: Labels): Router[] {
  const upstreams = namesBelow(labels, 'http.services.');
  const routers = namesBelow(labels, 'http.routers.').map((name): Router => {
    const named = labels.get(`http.routers.${name}.service`);
    const upstream = plainName(named ?? upstreams[0] ?? '');
    return {
      name,
      rule: labels.get(`http.routers.${name}.rule`) ?? '',
      middlewares: listOf(labels.get(`http.routers.${name}.middlewares`)),
      upstream: (setting) => labels.get(`http.services.${upstream}.loadbalancer.${setting}`),
      isOwn: upstreams.includes(upstream) || (upstreams.length === 0 && !upstream.includes('@')),
    };
  });
  const rule = labels.get('frontend.rule');
  if (rule === undefined) return routers;
  // Traefik 1 has one router, whose options do what middlewares do now.
  const options = namesBelow(labels, 'frontend.').filter(
    (name) => !['rule', 'entrypoints', 'passhostheader', 'priority'].includes(name),
  );
  const upstream = (setting: string): string | undefined =>
    labels.get({ 'server.port': 'port', 'server.scheme': 'protocol' }[setting] ?? '');
  return [
    ...routers,
    {
      name: 'frontend',
      rule: modernRule(rule),
      middlewares: options.map((name) => `frontend.${name}`),
      upstream,
      isOwn: true,
    },
  ];
}

/** Converts the Traefik labels of a service to routes, and lists the routers and middlewares that it cannot convert. */
function translate(draft: Draft, labels: Labels, allLabels: Labels): TraefikRoutes {
  const tcpAndUdpRouters = ['tcp', 'udp'].flatMap((kind) =>
    namesBelow(labels, `${kind}.routers.`).map((name) => `${name} (${kind})`),
  );
  const found = { routes: [] as Route[], middlewares: [] as string[], routers: tcpAndUdpRouters, isPortGuessed: false };
  // Like Traefik, take the lowest port.
  const lowestPort = Math.min(...declaredPortsOf(withPorts(draft.record, { ...draft.scope, report: () => undefined })));
  const routers = routersOf(labels);
  // A route redirects to HTTPS by itself, if its host gets a certificate.
  const isRedirect = (name: string): boolean =>
    allLabels.get(`http.middlewares.${plainName(name)}.redirectscheme.scheme`) === 'https';
  const isRedirectingTwin = ({ middlewares, rule }: Router): boolean =>
    middlewares.some(isRedirect) && routers.some((other) => other.rule === rule && !other.middlewares.some(isRedirect));
  for (const router of routers.filter((router) => !isRedirectingTwin(router))) {
    const port = Number(router.upstream('server.port') ?? lowestPort);
    // `Math.min` of no ports is infinite.
    const isGuessed = port === Number.POSITIVE_INFINITY;
    let routes = routesOf(router, isGuessed ? usualPort : port);
    for (const name of router.middlewares.filter((middleware) => !isRedirect(middleware))) {
      const changed = withMiddleware(routes, `http.middlewares.${plainName(name)}.`, allLabels);
      const [type] = namesBelow(allLabels, `http.middlewares.${plainName(name)}.`);
      if (changed) routes = changed;
      else found.middlewares.push(type === undefined ? name : `${name} (${type})`);
    }
    const joined = joinRoutes(found.routes, routes);
    if (joined && isAccepted(draft, joined))
      Object.assign(found, { routes: joined, isPortGuessed: found.isPortGuessed || isGuessed });
    else found.routers.push(router.name);
  }
  if (found.routes.some(({ host = '' }) => defaultTls(host, undefined) === 'off'))
    found.middlewares.push(
      ...routers.flatMap(({ middlewares }) => middlewares.filter(isRedirect).map((name) => `${name} (redirectscheme)`)),
    );
  return { ...found, middlewares: [...new Set(found.middlewares)], hasFields: draft.scope.keys.has('x-photoncloud') };
}

/**
 * Returns the routes of a router without its middlewares; none if they would lead elsewhere, or the app does not speak
 * plain HTTP.
 */
function routesOf({ isOwn, rule, upstream }: Router, port: number): Route[] {
  if (!isOwn || upstream('server.url') !== undefined || (upstream('server.scheme') ?? 'http') !== 'http') return [];
  const isSticky =
    ['sticky', 'sticky.cookie'].some((name) => upstream(name) === 'true') ||
    upstream('sticky.cookie.name') !== undefined;
  return (parseRule(rule) ?? []).map(({ host = '', path = '/' }) => ({
    host,
    ...(path !== '/' && { path }),
    port,
    ...(isSticky && { sticky: true }),
  }));
}

/**
 * Applies a Traefik middleware, whose labels start with `prefix`, to the routes. Supports only an IP allow list and the
 * stripping of the routes' own path; returns undefined for any other middleware.
 */
function withMiddleware(routes: readonly Route[], prefix: string, labels: Labels): Route[] | undefined {
  const [label, ...others] = [...labels].filter(([key]) => key.startsWith(prefix));
  if (!label || others.length > 0 || routes.length === 0) return undefined;
  const setting = label[0].slice(prefix.length);
  const values = listOf(label[1]);
  if (/^ip(allow|white)list\.sourcerange$/.test(setting) && !routes[0]?.allow)
    return routes.map((route) => ({ ...route, allow: values }));
  const isStripped = ({ path }: Route): boolean =>
    path !== undefined && values.length === 1 && values[0]?.replace(/\/$/, '') === path.replace(/\/$/, '');
  return setting === 'stripprefix.prefixes' && routes.every(isStripped)
    ? routes.map((route) => ({ ...route, strip_prefix: true }))
    : undefined;
}

/**
 * Adds the routes of a router, which may repeat those of another entry point. Undefined if it has none, or one
 * contradicts another.
 */
function joinRoutes(known: readonly Route[], added: readonly Route[]): Route[] | undefined {
  const joined = new Map(known.map((route) => [`${route.host}${route.path}`, route]));
  for (const route of added) {
    const before = joined.get(`${route.host}${route.path}`);
    if (!sameJson({ ...before, ...route }, { ...route, ...before })) return undefined;
    joined.set(`${route.host}${route.path}`, { ...before, ...route });
  }
  return added.length === 0 ? undefined : [...joined.values()];
}

/** Checks whether the conversion would accept the service with these routes. */
function isAccepted({ record, scope }: Draft, routes: Route[]): boolean {
  let isRefused = !takesCalls(record);
  const routed = withPorts(
    { ...record, routes },
    { ...scope, report: (effect) => void (isRefused ||= effect === 'refused') },
  );
  return !isRefused && validateInput('service', routed).ok;
}
