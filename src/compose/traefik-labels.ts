// Reads the routers that the labels of a service define for Traefik.
// Guarantees: a router with a setting that is not known to be harmless has a `problem`.
import type { Service } from '#model/core/generated.ts';
import { modernRule, parseRule, type Rule } from './traefik-rule.ts';

/** In lower case and without `traefik.`: Traefik ignores the case of their names. */
export type Labels = ReadonlyMap<string, string>;

/** An HTTP router. */
export interface Router {
  name: string;
  ruleText: string;
  rule: Rule;
  /** Of two routers that match a request, the higher one gets it. */
  priority: number;
  middlewares: string[];
  /** Whether it has entry points for the ports 80 and 443, as far as their names show. */
  entry: 'plain' | 'secure' | 'other';
  /** The port of the container, if a label names it. */
  port: number | undefined;
  isSticky: boolean;
  /** Why no route is equivalent, apart from its middlewares and its entry points. */
  problem: string | undefined;
}

/** The value of a label that is defined twice with different values. No setting accepts it. */
const contradiction = '\0';

/** Joins labels. The names of two middlewares may differ only in case, and two services may define the same one. */
export function joinLabels(entries: Iterable<readonly [string, string]>): Labels {
  const labels = new Map<string, string>();
  for (const [name, value] of entries) labels.set(name, (labels.get(name) ?? value) === value ? value : contradiction);
  return labels;
}

/** Checks whether labels define a setting twice, with different values. */
export const isContradictory = (labels: Labels): boolean => [...labels.values()].includes(contradiction);

/** Reads `labels`, and `deploy.labels`, which Traefik reads in a Swarm. */
export function labelsOf({ metadata = {}, run }: Service): Labels {
  const entries = [...Object.entries(metadata), ...Object.entries(run?.labels ?? {})];
  return below(joinLabels(entries.map(([name, value]) => [name.toLowerCase(), value.trim()])), 'traefik.');
}

/** Returns the labels that begin with a prefix, without it. */
export function below(labels: Labels, prefix: string): Labels {
  return new Map(
    [...labels].flatMap(([key, value]) => (key.startsWith(prefix) ? [[key.slice(prefix.length), value]] : [])),
  );
}

/** Returns each name that follows a prefix in the labels. */
export function namesBelow(labels: Labels, prefix: string): string[] {
  return [...new Set([...below(labels, prefix).keys()].flatMap((key) => key.split('.', 1)))];
}

export const listOf = (text = ''): string[] => text.split(',').flatMap((part) => part.trim() || []);
export const isTrue = (text = ''): boolean => /^(true|t|1)$/i.test(text);
/** Returns the name of a middleware or an upstream without the provider that reads labels. */
export const plainName = (name: string): string => name.toLowerCase().replace(/@(docker|swarm)$/, '');

/** `tls.options` is missing: it can ask for client certificates. */
const routerSettings =
  /^(rule|rulesyntax|entrypoints|middlewares|service|priority|tls|tls\.certresolver|tls\.domains.*|observability\..*)$/;
/** The cluster has health checks of its own, and passes each part of a response at once. */
const upstreamSettings = /^loadbalancer\.(server\.port|sticky.*|healthcheck\..*|responseforwarding\..*)$/;
/** Settings that are harmless with this value, which is their default. */
const defaults = new Map([
  ['tls.options', 'default'],
  ['loadbalancer.server.scheme', 'http'],
  ['loadbalancer.passhostheader', 'true'],
]);

/** Returns the HTTP routers of a service. `all`: the labels of all services, which may contradict its own. */
export function routersOf(labels: Labels, all: Labels): Router[] {
  const routers = namesBelow(labels, 'http.routers.').map((name) => routerOf(name, labels, all));
  return [...routers, ...frontendsOf(labels)];
}

function routerOf(name: string, labels: Labels, all: Labels): Router {
  const settings = below(all, `http.routers.${name}.`);
  const upstreams = namesBelow(labels, 'http.services.');
  const named = settings.get('service');
  const upstream = below(all, `http.services.${plainName(named ?? upstreams[0] ?? '')}.`);
  const router = describeRouter(name, settings, upstream);

  // Without a name, Traefik takes the only upstream of the container, or creates one.
  const isOwn = named === undefined ? upstreams.length <= 1 : upstreams.includes(plainName(named));
  return isOwn ? router : { ...router, problem: `it leads to ${named ?? 'several services'}, and not to this service` };
}

/** Returns the routers of Traefik 1, whose other options do what middlewares do now. */
function frontendsOf(labels: Labels): Router[] {
  const segments = [...labels.keys()].flatMap((key) => /^([^.]+)\.frontend\.rule$/.exec(key)?.[1] ?? []);
  const ofSegments = segments.map((name) => ({
    ...describeRouter(name, new Map(), new Map()),
    problem: 'it is a segment of Traefik 1',
  }));
  const rule = labels.get('frontend.rule');
  if (rule === undefined) return ofSegments;

  const settings = new Map([...below(labels, 'frontend.'), ['rule', modernRule(rule)]]);
  const upstream = new Map([
    ...below(labels, 'backend.'),
    ['loadbalancer.server.scheme', labels.get('protocol') ?? 'http'],
    ['loadbalancer.passhostheader', settings.get('passhostheader') ?? 'true'],
  ]);
  settings.delete('passhostheader');
  const port = labels.get('port');
  if (port !== undefined) upstream.set('loadbalancer.server.port', port);
  return [describeRouter('frontend', settings, upstream), ...ofSegments];
}

function describeRouter(name: string, settings: Labels, upstream: Labels): Router {
  const ruleText = settings.get('rule') ?? '';
  const rule = parseRule(ruleText);
  const port = upstream.get('loadbalancer.server.port');
  const sticky = below(upstream, 'loadbalancer.sticky');
  return {
    name,
    ruleText,
    rule,
    priority: Number(settings.get('priority')) || ruleText.length,
    middlewares: listOf(settings.get('middlewares')),
    entry: entryOf(settings),
    port: port === undefined ? undefined : Number(port),
    isSticky: isTrue(sticky.get('')) || isTrue(sticky.get('.cookie')) || sticky.has('.cookie.name'),
    problem: problemOf(rule, settings, upstream),
  };
}

function entryOf(settings: Labels): Router['entry'] {
  const names = listOf(settings.get('entrypoints')?.toLowerCase());
  const isSecure = names.some((name) => /^(https|web[-_]?secured?)$/.test(name));
  const isPlain = names.length === 0 || names.some((name) => /^(http|web)$/.test(name));
  if (!isSecure && !isPlain) return 'other';
  return isSecure || isTrue(settings.get('tls')) || below(settings, 'tls.').size > 0 ? 'secure' : 'plain';
}

function problemOf(rule: Rule, settings: Labels, upstream: Labels): string | undefined {
  if (isContradictory(settings) || isContradictory(upstream)) return 'its labels contradict each other';
  if (!rule.isExact) return 'its rule is not made of host names and path prefixes';

  const unknownIn = (labels: Labels, known: RegExp) =>
    [...labels].find(([key, value]) => !known.test(key) && defaults.get(key) !== value.toLowerCase());
  const [setting] = unknownIn(settings, routerSettings) ?? unknownIn(upstream, upstreamSettings) ?? [];
  return setting && `routes have nothing like ${setting}`;
}
