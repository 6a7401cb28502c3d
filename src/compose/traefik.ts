// Translates the labels for Traefik into routes (ADR 65).
// Guarantees: no request passes these routes that the labels would have made Traefik refuse. A router becomes routes
// with all its rules, or not at all; and then no other router of its host names does, which would get its requests.
import type { Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { declaredPortsOf } from '#model/network/ports.ts';
import { validateInput } from '#model/validation/input.ts';
import { defaultTls } from '#plan/ingress/cluster/https.ts';
import { isTraefik } from '#plan/stacks/traefik.ts';
import type { TraefikRoutes } from '#plan/stacks/traefik-routes.ts';
import { type Fields, fieldsOf, itemsOf, plainOf, textOf } from './file/part.ts';
import { takesCalls, withPorts } from './ports.ts';
import type { Scope } from './scope.ts';
import {
  isTrue,
  joinLabels,
  type Labels,
  labelsOf,
  namesBelow,
  plainName,
  type Router,
  routersOf,
} from './traefik-labels.ts';
import {
  isRedirect,
  type Middleware,
  middlewareOf,
  middlewaresOf,
  type Route,
  withMiddleware,
} from './traefik-middlewares.ts';

/** A service before it gets its ports. */
interface Draft {
  record: Service;
  scope: Scope;
}

/** A router of a service, with its routes. It gets none of them if it has a `problem`. */
interface Translation {
  draft: Draft;
  router: Router;
  middlewares: Middleware[];
  routes: Route[];
  problem: string | undefined;
}

const usualPort = 80;
/** Each route is compared with each other one. */
const maxRoutes = 1024;

/** Translates the labels of each service that Traefik would publish, by the name of its record. */
export function traefikRoutesOf(drafts: readonly Draft[]): Map<string, TraefikRoutes> {
  const enabled = drafts
    .map((draft) => ({ draft, labels: labelsOf(draft.record) }))
    .filter(({ labels }) => labels.size > 0 && isTrue(labels.get('enable') ?? 'true'));
  // A service may use the middlewares that another one defines.
  const all = joinLabels(enabled.flatMap(({ labels }) => [...labels]));
  const routers = enabled.flatMap(({ draft, labels }) =>
    routersOf(labels, all).map((router) => translate(draft, labels, router, all)),
  );

  const stackProblem = findHiddenRules(drafts[0]?.scope.project.allServices, routers, all) ?? checkCount(routers);
  const served = routers.filter((translation) => !isReplacedByRedirect(translation, routers));
  const settled = stackProblem ? served.map((translation) => refuse(translation, stackProblem)) : settle(served);

  return new Map(
    enabled.map(({ draft, labels }) => {
      const own = settled.filter((translation) => translation.draft === draft);
      return [draft.record.name, resultOf(own, labels)];
    }),
  );
}

const refuse = (translation: Translation, problem: string | undefined): Translation => ({
  ...translation,
  problem: translation.problem ?? problem,
});

/** Translates a router by itself. */
function translate(draft: Draft, labels: Labels, router: Router, all: Labels): Translation {
  const middlewares = middlewaresOf(router.middlewares, all);
  const translation = { draft, router, middlewares, routes: [], problem: router.problem };
  if (router.problem !== undefined) return translation;
  // By default, Traefik publishes such a service, but most are configured not to.
  if (!labels.has('enable')) return refuse(translation, 'the service lacks the label traefik.enable=true');

  const port = router.port ?? lowestPortOf(draft) ?? usualPort;
  let routes = router.rule.matches.map(
    ({ host = '', path = '/' }): Route => ({
      host,
      ...(path !== '/' && { path }),
      port,
      ...(router.isSticky && { sticky: true }),
    }),
  );
  for (const middleware of middlewares) {
    const changed = routes.flatMap((route) => withMiddleware(route, middleware) ?? []);
    if (changed.length < routes.length) return refuse(translation, describeMiddleware(middleware));
    routes = changed;
  }
  return refuse({ ...translation, routes }, router.entry === 'other' ? otherEntry : undefined);
}

const otherEntry = 'its entry points are not known to be those of the ports 80 and 443';

function describeMiddleware({ name, type }: Middleware): string {
  return type === undefined
    ? `the labels do not define its middleware ${name}`
    : `its middleware ${name} (${type}) does not translate`;
}

/** Returns the lowest port that a service declares, which Traefik would take. */
function lowestPortOf({ record, scope }: Draft): number | undefined {
  const ports = declaredPortsOf(withPorts({ ...record, routes: [] }, { ...scope, report: () => undefined }));
  return ports.toSorted((a, b) => a - b)[0];
}

/** Checks whether a router is only for plain HTTP, and a route's redirect to HTTPS does all that it may allow. */
function isReplacedByRedirect({ middlewares, router }: Translation, all: readonly Translation[]): boolean {
  if (router.entry !== 'plain') return false;
  const hasSecureTwin = all.some(({ router: other }) => other.entry === 'secure' && other.ruleText === router.ruleText);
  return hasSecureTwin || (middlewares.length > 0 && middlewares.every(isRedirect));
}

/** The middlewares that refuse no client. */
const harmlessTypes = /^(addprefix|chain|compress|contenttype|errors|redirect\w+|replacepath\w*|retry|stripprefix\w*)$/;

/** Returns why Traefik may apply rules to all routers, which their labels do not show; undefined without a sign of it. */
function findHiddenRules(
  services: Fields | undefined,
  routers: readonly Translation[],
  all: Labels,
): string | undefined {
  for (const [name, service] of services ?? []) {
    const keys = fieldsOf(service);
    const command = itemsOf(keys.get('command')).map(textOf);
    if (!isTraefik({ image: textOf(keys.get('image')), names: [name], words: command, hasSocket: false })) continue;

    const settings = [...command, ...fieldsOf(keys.get('environment')).keys()].join(' ');
    if (/middlewares|tls[._]options/i.test(settings)) return `${name} has rules on its entry points`;
    // With a configuration file, Traefik ignores its flags and environment variables.
    const hasFile = /configfile|\/etc\/traefik\/?[":]|traefik\.(ya?ml|toml)/i.test(JSON.stringify(plainOf(service)));
    if (hasFile || !/entrypoints/i.test(settings))
      return `the configuration of ${name} may have rules on its entry points`;
  }

  const used = new Set(routers.flatMap(({ middlewares }) => middlewares.map(({ name }) => plainName(name))));
  const unused = namesBelow(all, 'http.middlewares.').filter((name) => !used.has(name));
  const guard = unused.map((name) => middlewareOf(name, all)).find(({ type = '' }) => !harmlessTypes.test(type));
  return guard && `no router uses the middleware ${guard.name}, so an entry point may`;
}

function checkCount(routers: readonly Translation[]): string | undefined {
  const count = routers.reduce((sum, { router }) => sum + router.rule.matches.length, 0);
  return count > maxRoutes ? `the labels have more than ${maxRoutes} host names and paths` : undefined;
}

/** Refuses the routers whose routes would be invalid, or would get requests that Traefik gives to another router. */
function settle(translations: readonly Translation[]): Translation[] {
  const secured = withCertificates(translations);
  const compared = secured.map((translation) => refuse(translation, findConflict(translation, secured)));
  const valid = compared.map((translation) => refuse(translation, checkRoutes(translation.draft, [translation])));
  const byDraft = Map.groupBy(valid, ({ draft }) => draft);
  const problems = new Map([...byDraft].map(([draft, own]) => [draft, checkRoutes(draft, own)]));
  const settled = valid.map((translation) => refuse(translation, problems.get(translation.draft)));

  // The list grows in the loop: a router that is refused here may guard further host names.
  const blocking = settled.filter((translation) => translation.problem !== undefined && !isBesideRoutes(translation));
  for (const { router } of blocking)
    for (const other of settled.filter((candidate) => !candidate.problem && mayShareHost(router, candidate.router))) {
      other.problem = `it would get the requests of the router ${router.name}`;
      blocking.push(other);
    }
  return settled;
}

/** Checks whether a router is refused only for its entry points, and would guard nothing even if they were the usual. */
function isBesideRoutes({ problem, routes }: Translation): boolean {
  return problem === otherEntry && !routes.some(({ allow }) => allow);
}

function mayShareHost(a: Router, b: Router): boolean {
  return a.rule.matches.some(({ host }) => host === undefined || b.rule.matches.some((match) => match.host === host));
}

/** Lets the cluster's own CA certify each host that had HTTPS, and would get no public certificate. */
function withCertificates(translations: readonly Translation[]): Translation[] {
  const secure = translations.filter(({ router }) => router.entry === 'secure');
  const hosts = new Set(secure.flatMap(({ routes }) => routes.map(({ host }) => host)));
  const withTls = (route: Route): Route =>
    hosts.has(route.host) && defaultTls(route.host ?? '', undefined) === 'off' ? { ...route, tls: 'internal' } : route;
  return translations.map((translation) => ({ ...translation, routes: translation.routes.map(withTls) }));
}

/** Returns why the routes of a router and those of another one would not divide requests as Traefik does. */
function findConflict(own: Translation, all: readonly Translation[]): string | undefined {
  const overlaps = (outer: Translation, inner: Translation): boolean =>
    outer.routes.some((route) => inner.routes.some((other) => !fitsInside(route, outer, other, inner)));
  const rival = all.find((other) => other !== own && !other.problem && (overlaps(own, other) || overlaps(other, own)));
  return rival && `it overlaps with the router ${rival.router.name}`;
}

/**
 * Checks whether a route can be served beside one whose path it may be below. Among routes, the longest path decides,
 * by whole segments and in any case. In Traefik, the priority decides, and `/admin` also matches `/admin.php`.
 */
function fitsInside(outer: Route, outerOwner: Translation, inner: Route, innerOwner: Translation): boolean {
  const { path: outerPath = '/', ...outerOptions } = outer;
  const { path: innerPath = '/', ...innerOptions } = inner;
  if (outer.host !== inner.host || !innerPath.toLowerCase().startsWith(outerPath.toLowerCase())) return true;
  if (outerOwner.draft === innerOwner.draft && sameJson(outerOptions, innerOptions)) return true;

  const isPreferred = innerPath.length > outerPath.length && innerOwner.router.priority > outerOwner.router.priority;
  const keepsAllowList = sameJson(outer.allow, inner.allow) || (!outer.allow && innerPath.endsWith('/'));
  return isPreferred && keepsAllowList;
}

/** Returns the routes of the routers that are not refused. Those of several entry points may repeat each other. */
function routesOf(translations: readonly Translation[]): Route[] {
  const routes = translations.flatMap(({ problem, routes }) => (problem === undefined ? routes : []));
  return [...new Map(routes.map((route) => [`${route.host}${route.path}`, route])).values()];
}

/** Returns why the conversion would refuse the service with the routes of these routers. */
function checkRoutes({ record, scope }: Draft, translations: readonly Translation[]): string | undefined {
  const routes = routesOf(translations);
  if (routes.length === 0) return undefined;
  if (!takesCalls(record)) return 'the service is a job, or has no network of its own';

  const refusals: string[] = [];
  const report: Scope['report'] = (effect, _at, _key, why) => void (effect === 'refused' && refusals.push(why));
  const checked = validateInput('service', withPorts({ ...record, routes }, { ...scope, report }));
  const [problem] = checked.ok ? [] : checked.problems;
  return (
    refusals[0] ??
    (problem && `its route would be invalid: ${problem.path.replace(/^\$\.routes\[\d+\]\./, '')} ${problem.message}`)
  );
}

function resultOf(translations: readonly Translation[], labels: Labels): TraefikRoutes {
  const streams = ['tcp', 'udp'].flatMap((kind) =>
    namesBelow(labels, `${kind}.routers.`).map((router) => ({ router, why: `it is for ${kind.toUpperCase()}` })),
  );
  const refused = translations.flatMap(({ problem: why, router }) => (why ? { router: router.name, why } : []));
  const isPortGuessed = translations.some(
    ({ draft, problem, router }) => !problem && (router.port ?? lowestPortOf(draft)) === undefined,
  );
  return { routes: routesOf(translations), refused: [...refused, ...streams], isPortGuessed };
}
