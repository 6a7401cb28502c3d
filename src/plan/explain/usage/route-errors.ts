// Decides from the requests of each minute which instances keep failing the requests of a route. Pure.
// Guarantees: errors of less than a minute never count, nor do those of one path while other requests succeed. The
// node's condition has no counts, so it changes only if a failure begins or ends. Without new errors, a failure ends.
import type { Condition, IngressTable } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { failingRoutesIn, failingRouteText } from '#plan/core/route-reports.ts';
import type { ConditionView } from '#plan/core/conditions.ts';
import { type CountedRequests, type InstanceRequests, mergePaths } from './requests.ts';

/** A failure begins with this many errors, in a series whose first and last minute are this far apart. */
const begin = { errors: 3, minutes: 2 };
/** The share of errors with which a minute belongs to a failure. The lower one keeps it from flapping. */
const share = { toBegin: 0.9, toContinue: 0.5 };
/** A failure ends after this many minutes in which it has not continued, if a request has succeeded in them. */
const recoveryMinutes = 3;
/** Errors and successes are forgotten after this many minutes. */
const memoryMinutes = 15;
/** A condition has room for 64 texts, and one service must not take all. */
const maxReported = { all: 64, ofService: 4 };

/** Minutes with errors, and without a healthy minute between them. */
interface ErrorSeries {
  errors: number;
  paths: readonly string[];
  /** Minutes since its first one. */
  age: number;
  /** Minutes since its last one. */
  quiet: number;
  isFailure: boolean;
}

/** What the agent remembers of one instance behind one route. */
interface History {
  route: string;
  minutesSinceSuccess: number;
  series: ErrorSeries | undefined;
}

/** By `failingRouteText`. */
export type RouteHistories = ReadonlyMap<string, History>;

type Routes = readonly Pick<IngressTable['routes'][number], 'id' | 'path' | 'service'>[];
type Minute = Omit<InstanceRequests, 'id'>;

const idle: Minute = { requests: 0, errors: 0, paths: [] };

/**
 * Adds the request counts of one more minute to the error history of each instance behind each route, and returns the
 * new histories. Drops those of removed routes, and those without recent errors or successes.
 */
export function advanceHistories(
  before: RouteHistories,
  requests: readonly CountedRequests[],
  routes: Routes,
): RouteHistories {
  const routeById = new Map(routes.map((route) => [route.id, route]));
  const histories = new Map(before);
  const countsByKey = new Map<string, Minute>();
  for (const { instances = [], route, service } of requests) {
    if (routeById.get(route)?.service !== service) continue;
    for (const counted of instances) {
      const key = failingRouteText({ route, instance: counted.id });
      countsByKey.set(key, addMinutes(countsByKey.get(key) ?? idle, counted));
      if (!histories.has(key)) histories.set(key, { route, minutesSinceSuccess: memoryMinutes, series: undefined });
    }
  }

  const after = new Map<string, History>();
  for (const [key, history] of histories) {
    const route = routeById.get(history.route);
    const next = route && advanceHistory(history, countsByKey.get(key) ?? idle, route.path);
    if (next && (next.series || next.minutesSinceSuccess < memoryMinutes)) after.set(key, next);
  }
  return after;
}

/** Adds up two counts of the same minute, as each worker of a sidecar has its own. */
function addMinutes(a: Minute, b: Minute): Minute {
  return { requests: a.requests + b.requests, errors: a.errors + b.errors, paths: mergePaths(a.paths, b.paths) };
}

function advanceHistory({ minutesSinceSuccess, route, series }: History, minute: Minute, routePath: string): History {
  const sinceSuccess = minute.requests > minute.errors ? 0 : minutesSinceSuccess + 1;
  const next = series?.isFailure
    ? continueFailure(series, minute, sinceSuccess)
    : continueSuspicion(series, minute, sinceSuccess, routePath);
  return { route, minutesSinceSuccess: sinceSuccess, series: next && next.quiet < memoryMinutes ? next : undefined };
}

/**
 * Adds a minute to a series of errors that is no failure yet, or starts one. Returns undefined after a healthy minute.
 * The series becomes a failure once it has enough errors and minutes, and affects the whole route. `sinceSuccess` is in
 * minutes.
 */
function continueSuspicion(
  series: ErrorSeries | undefined,
  minute: Minute,
  sinceSuccess: number,
  routePath: string,
): ErrorSeries | undefined {
  if (minute.requests === 0) return series && { ...series, age: series.age + 1, quiet: series.quiet + 1 };
  if (minute.errors < minute.requests && !failsWidely(minute, share.toBegin)) return undefined;

  const errors = (series?.errors ?? 0) + minute.errors;
  const paths = mergePaths(series?.paths ?? [], minute.paths);
  const age = series ? series.age + 1 : 0;
  // On a site with few visitors, a scanner is alone for minutes.
  const isHomePage = paths.some((path) => ['', routePath.replace(/\/$/, '')].includes(path.replace(/\/$/, '')));
  const isWholeRoute = isHomePage || paths.length > 1 || sinceSuccess >= memoryMinutes;
  return { errors, paths, age, quiet: 0, isFailure: isWholeRoute && errors >= begin.errors && age >= begin.minutes };
}

/**
 * Adds a minute to a route's failure. Returns undefined if the failure is over: a request has succeeded, and it has not
 * continued for `recoveryMinutes`. `sinceSuccess` and `quiet` count the minutes since the last success and the last
 * failing minute.
 */
function continueFailure(series: ErrorSeries, minute: Minute, sinceSuccess: number): ErrorSeries | undefined {
  const hasSucceededSince = sinceSuccess <= series.quiet;
  if (failsWidely(minute, share.toContinue) || (minute.errors > 0 && !hasSucceededSince))
    return { ...series, quiet: 0 };

  const quiet = series.quiet + 1;
  return hasSucceededSince && quiet >= recoveryMinutes ? undefined : { ...series, quiet };
}

function failsWidely({ errors, paths, requests }: Minute, minShare: number): boolean {
  return paths.length > 1 && errors >= minShare * requests;
}

/** Returns the histories with which a restarted agent continues the failures in its node's record. */
export function resumeHistories(conditions: readonly Condition[]): RouteHistories {
  const series = { errors: 0, paths: [], age: 0, quiet: 0, isFailure: true };
  return new Map(
    failingRoutesIn(conditions).map((failing) => [
      failingRouteText(failing),
      { route: failing.route, minutesSinceSuccess: memoryMinutes, series },
    ]),
  );
}

/** Returns the node's condition, if a route fails. Of each service it names the newest instances. */
export function routeErrorConditions(histories: RouteHistories, routes: Routes): ConditionView[] {
  const failures = [...histories].filter(([, { series }]) => series?.isFailure);
  if (failures.length === 0) return [];

  const services = new Map(routes.map(({ id, service }) => [id, service]));
  const byService = Map.groupBy(failures, ([, { route }]) => services.get(route));
  const texts = [...byService.values()].flatMap((own) => own.slice(-maxReported.ofService).map(([text]) => text));
  return [{ type: 'route_errors', ...explain('route_errors', { routes: texts.slice(-maxReported.all).sort() }) }];
}
