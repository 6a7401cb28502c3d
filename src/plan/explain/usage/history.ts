// The history of usage, restarts and requests: what an agent records each minute, and how the responses of nodes are
// merged. Pure.
// Guarantees: a time without a measurement has no value, never zero. All that is recorded is a sum, so that it can be
// added over nodes and over time; averages and percentiles are computed last.
import { dayMs, timestamp } from '#model/core/time.ts';
import { isObject } from '#model/core/json.ts';
import { parseCallCount } from './error-rates.ts';
import {
  type CountedRequests,
  type InstanceRequests,
  latencyOf,
  maxCounted,
  mergePaths,
  requestNames,
  type Series,
} from './requests.ts';
import {
  amountsIn,
  type Load,
  loadNames,
  type NodeLoad,
  nodeLoadBetween,
  rateNames,
  type RunLoad,
  runsBetween,
  type Sample,
  minRunMs,
} from './usage.ts';

export const minuteMs = 60_000;
export const hourMs = 3_600_000;
const historyMs = 30 * dayMs;

/**
 * Each minute is added to one step of each resolution. The finest first; each step is a multiple of the previous one.
 */
export const resolutions = [
  { stepMs: minuteMs, keptMs: 2 * dayMs },
  { stepMs: 10 * minuteMs, keptMs: 7 * dayMs },
  { stepMs: hourMs, keptMs: historyMs },
] as const;

/**
 * Their sum has one measurement for each of a node's `minutes`, or of the `running_minutes` of a service on that node,
 * which can be a fraction.
 */
export const gaugeNames = [...loadNames, 'disk_used_bytes'] as const;
export const countNames = ['restarts', ...requestNames] as const;
export const sumNames = ['minutes', 'running_minutes', ...gaugeNames, ...countNames] as const;
export type Sums = Partial<Record<(typeof sumNames)[number], number>>;

export interface SeriesSums extends Series {
  sums: Sums;
  /** In a response: the starts of the first and the last step with this series. */
  first_ms?: number;
  last_ms?: number;
}

/** Asks a node for the steps that begin in a range. The parts of a series select; without any, all services do. */
export interface HistoryQuery extends Partial<Series> {
  sinceMs: number;
  untilMs: number;
  stepMs: number;
}

/** The response of a node. Its step is longer than the requested one if it no longer has that resolution. */
export interface NodeHistory {
  stepMs: number;
  /**
   * The node's `minutes` in each step. If the query has a stack or asks for the node, also the sum of the selected
   * series.
   */
  points: { atMs: number; sums: Sums }[];
  /** The sums of the whole range. */
  series: SeriesSums[];
}

export const maxPoints = 750;
/** Of one minute, and of a response. */
export const maxSeries = 5000;

export const floorTo = (ms: number, stepMs: number): number => Math.floor(ms / stepMs) * stepMs;

/** Returns the finest step that shows a range in a few hundred points. */
export function stepFor(rangeMs: number): number {
  return resolutions.find(({ stepMs }) => rangeMs / stepMs <= maxPoints / 2)?.stepMs ?? hourMs;
}

/**
 * Returns the query for the recorded part of a range, which ends before the current minute; undefined if the range is
 * too old.
 */
export function queryFor(firstMs: number, lastMs: number, nowMs: number): HistoryQuery | undefined {
  if (lastMs <= nowMs - historyMs) return undefined;
  const within = (ms: number): number =>
    Math.round(Math.min(Math.max(ms, nowMs - historyMs, 0), floorTo(nowMs, minuteMs)));
  const sinceMs = within(firstMs);
  const untilMs = within(lastMs);
  return { sinceMs, untilMs, stepMs: stepFor(untilMs - sinceMs) };
}

/** Adds values to `total`, and returns it. A value that both lack stays absent. */
function addSums(total: Sums, more: Sums): Sums {
  for (const name of sumNames) if (typeof more[name] === 'number') total[name] = (total[name] ?? 0) + more[name];
  return total;
}

/**
 * Adds the sums of `more` to the same series in `totals`. Callers add in the order of time, so the total keeps its
 * `first_ms`. A new series is dropped once there are `maxSeries`.
 */
export function addSeries(totals: Map<string, SeriesSums>, more: SeriesSums): void {
  const key = `${more.stack} ${more.service} ${more.route}`;
  const total = totals.get(key);
  if (!total && totals.size >= maxSeries) return;
  const first = amountsIn(total, ['first_ms']);
  totals.set(key, { ...more, ...first, sums: addSums(total?.sums ?? {}, more.sums) });
}

/** Limits the size of a row. */
const maxRouteLength = 150;

type MinuteLoad = Load & Pick<NodeLoad, 'disks'> & { runs: readonly RunLoad[] };

/** Returns the usage between the samples at the start and the end of a minute; undefined if they are the same. */
export function loadOfMinute(before: Sample, after: Sample): MinuteLoad | undefined {
  if (after.atMs <= before.atMs) return undefined;
  return {
    ...amountsIn(nodeLoadBetween(before, after, {}), loadNames),
    disks: after.disks,
    runs: runsBetween(before, after),
  };
}

/** What an agent has observed in one minute. */
export interface Minute {
  /** Absent if the agent stops before the minute is over. */
  load?: MinuteLoad | undefined;
  /** The stacks of the node's services; empty for none. */
  stacks: ReadonlyMap<string, string>;
  /** One for each restart. */
  restarted: readonly Series[];
  requests: readonly CountedRequests[];
  /** The routes that the node serves, by id. */
  routes: ReadonlyMap<string, { host: string; path: string; service: string }>;
}

/**
 * Returns the sums to record for one minute: the usage of the node and of each service, restarts and requests. A
 * request counts for a route only if the node's own table gives that route to its service; otherwise for the service
 * alone.
 */
export function seriesOfMinute({ load, requests, restarted, routes, stacks }: Minute): SeriesSums[] {
  const totals = new Map<string, SeriesSums>();
  const add = (service: string, sums: Sums): void =>
    addSeries(totals, { stack: stacks.get(service) ?? '', service, route: '', sums });
  // An empty service name means the node itself.
  if (load) add('', { ...load, minutes: 1 });
  for (const disk of load?.disks ?? []) add('', { disk_used_bytes: disk.used_bytes });
  // A service that has left since the measurement has no known stack.
  const services = Map.groupBy(load?.runs.filter((run) => stacks.has(run.service)) ?? [], (run) => run.service);
  for (const [service, runs] of services) {
    // `share` is the part of the minute in which an instance ran. All ran at its end, so the longest covers the rest.
    const minutes = Math.max(...runs.map(({ share }) => share));
    add(service, { running_minutes: minutes, restarts: 0 });
    // A new replica has probably replaced one whose memory was not measured.
    for (const run of runs)
      add(service, { ...scaled(run, rateNames, run.share), ...scaled(run, ['memory_bytes'], minutes) });
  }
  for (const series of restarted) addSeries(totals, { ...series, sums: { restarts: 1 } });
  for (const { instances: _instances, ...total } of requests) {
    const route = routes.get(total.route);
    addSeries(totals, {
      ...total,
      route: route?.service === total.service ? (route.host + route.path).slice(0, maxRouteLength) : '',
    });
  }
  return [...totals.values()];
}

function scaled(load: Load, names: readonly (keyof Load)[], factor: number): Load {
  return Object.fromEntries(Object.entries(amountsIn(load, names)).map(([name, amount]) => [name, amount * factor]));
}

type Fields = Readonly<Record<string, unknown>>;

/** Picks the named non-negative numbers up to `max` from an untrusted value. */
function sumsIn(value: unknown, names: readonly (keyof Sums)[], max: number): Sums {
  return Object.fromEntries(
    Object.entries(amountsIn(value, names)).filter(([, amount]) => amount !== undefined && amount <= max),
  );
}

/** Builds a series from untrusted fields; undefined if its stack, service or route is malformed. */
function seriesIn(fields: Fields, sums: Sums): SeriesSums | undefined {
  const { stack, service, route } = fields;
  const isName = (value: unknown): value is string => typeof value === 'string' && /^[a-z0-9-]{0,63}$/.test(value);
  const isRoute = typeof route === 'string' && route.length <= maxRouteLength && /^[\x21-\x7e]*$/.test(route);
  if (!isName(stack) || !isName(service) || !isRoute) return undefined;
  return { stack, service, route, sums, ...amountsIn(fields, ['first_ms', 'last_ms']) };
}

/** Parses the requests of a minute from a sidecar, which may have sent anything. */
export function parseRequests(row: Fields): CountedRequests | undefined {
  const series = row['service'] === '' ? undefined : seriesIn(row, sumsIn(row['sums'], requestNames, 1e9));
  const { instances } = row;
  if (!series || !Array.isArray(instances)) return series;
  return { ...series, instances: instances.slice(0, maxCounted.instances).flatMap(parseInstanceRequests) };
}

function parseInstanceRequests(value: unknown): InstanceRequests[] {
  if (!isObject(value)) return [];
  const { errors, id, paths, requests } = value;
  const counts = parseCallCount({ calls: requests, failed: errors });
  if (!counts || typeof id !== 'string' || !/^[\w.-]{1,128}$/.test(id) || !Array.isArray(paths)) return [];
  const valid = paths.filter((path) => typeof path === 'string' && path.length <= maxCounted.pathLength);
  return [{ id, requests: counts.calls, errors: counts.failed, paths: mergePaths(valid, []) }];
}

/** Converts a history to the lines of an agent's response. */
export function linesOfHistory({ points, series, stepMs }: NodeHistory): object[] {
  return [{ step_ms: stepMs }, ...points.map(({ atMs, sums }) => ({ at_ms: atMs, sums })), ...series];
}

/** Parses these lines from an agent, which may have sent anything; undefined if they are no history. */
export function parseHistory([head, ...lines]: readonly Fields[]): NodeHistory | undefined {
  const stepMs = resolutions.find((resolution) => resolution.stepMs === head?.['step_ms'])?.stepMs;
  if (stepMs === undefined) return undefined;
  const sumsOf = (line: Fields): Sums => sumsIn(line['sums'], sumNames, 1e20);
  return {
    stepMs,
    points: lines.flatMap((line) =>
      typeof line['at_ms'] === 'number' ? [{ atMs: line['at_ms'], sums: sumsOf(line) }] : [],
    ),
    series: lines.flatMap((line) => seriesIn(line, sumsOf(line)) ?? []),
  };
}

/** Usage as the average of the measured time, and counts as totals. Absent values are unknown. */
export interface Figures extends Load {
  /** Of a node: the space in use on the disks with its data, images and volumes. */
  disk_used_bytes?: number;
  restarts?: number;
  /** HTTP and gRPC requests that passed a sidecar. Calls that stay in the kernel are not counted. */
  requests?: number;
  requests_per_s?: number;
  /** Requests with a status from 500, or without a complete response. */
  errors?: number;
  /** Percentiles of the time until a response begins. */
  latency_p50_ms?: number;
  latency_p95_ms?: number;
  latency_p99_ms?: number;
}

/**
 * Converts sums to the figures that users see: counts, percentiles and averages. `minutes`: the time in which any node
 * has measured. It limits `running_minutes`, in which replicas on several nodes count twice.
 */
function figuresOf(sums: Sums, minutes: number): Figures {
  const { errors = 0, requests, restarts } = sums;
  const figures: Figures = restarts === undefined ? {} : { restarts };
  if (requests !== undefined) Object.assign(figures, { requests, errors: Math.min(errors, requests) });
  for (const percent of [50, 95, 99] as const) {
    const latency = latencyOf(sums, percent / 100);
    if (latency !== undefined) figures[`latency_p${percent}_ms`] = latency;
  }
  if (minutes < 1) return figures;
  const runningMinutes = Math.max(minRunMs / minuteMs, Math.min(sums.running_minutes ?? minutes, minutes));
  for (const name of gaugeNames) if (sums[name] !== undefined) figures[name] = Math.round(sums[name] / runningMinutes);
  return requests === undefined
    ? figures
    : { ...figures, requests_per_s: Number((requests / minutes / 60).toPrecision(3)) };
}

export type HistorySubject = 'services' | 'routes' | 'nodes';

/** The figures of a whole range. A route is a host name with a path. */
export interface PastRow extends Figures {
  stack?: string;
  service?: string;
  route?: string;
  node_id?: string;
}

/** `points`: one for each step, at its start. `rows`: the busiest first. */
export interface MergedHistory {
  /**
   * The range of the figures: the requested one, widened to whole steps, without the current minute and what is older
   * than 30 days.
   */
  since: string;
  until: string;
  step_s: number;
  points: ({ at: string } & Figures)[];
  rows: PastRow[];
}

/**
 * Merges the nodes' responses to a query into one point for each time step, and one row for each service, route or
 * node. All responses must have the step of the query: a longer step covers a wider range.
 */
export function mergeHistories(
  subject: HistorySubject,
  query: HistoryQuery,
  answers: ReadonlyMap<string, NodeHistory>,
  nowMs: number,
): MergedHistory {
  const { stepMs } = query;
  const sinceMs = floorTo(query.sinceMs, stepMs);
  const untilMs = Math.min(Math.ceil(query.untilMs / stepMs) * stepMs, floorTo(nowMs, minuteMs));
  const histories = [...answers.values()];
  const pointsByNode = histories.map(({ points }) => Map.groupBy(points, (point) => floorTo(point.atMs, stepMs)));
  const countsRequests = histories.map(({ points }) => points.some(({ sums }) => sums.requests !== undefined));
  const steps: Step[] = [];
  for (let atMs = sinceMs; atMs < untilMs; atMs += stepMs) {
    const nodeTotals = pointsByNode.map((node) => totalOf(node.get(atMs) ?? []));
    // Not their sum: the nodes measure at the same time.
    const minutes = Math.min(Math.max(0, ...nodeTotals.map((node) => node.minutes ?? 0)), stepMs / minuteMs);
    // A node that counts requests and has not measured may have missed some.
    const hasAllRequests =
      countsRequests.includes(true) && nodeTotals.every((node, index) => !countsRequests[index] || node.minutes);
    steps.push({
      atMs,
      endMs: atMs + stepMs,
      minutes,
      sums: nodeTotals.reduce(addSums, hasAllRequests ? { requests: 0 } : {}),
    });
  }
  const points = steps.map(({ atMs, minutes, sums }) => ({ at: timestamp(atMs), ...figuresOf(sums, minutes) }));
  const busiest = (a: Figures, b: Figures): number =>
    (b.cpu_millicores ?? -1) - (a.cpu_millicores ?? -1) || (b.requests ?? 0) - (a.requests ?? 0);
  const rows = rowsOf(subject, answers, steps).sort(busiest);
  return { since: timestamp(sinceMs), until: timestamp(untilMs), step_s: stepMs / 1000, points, rows };
}

/** One step of all nodes. */
interface Step {
  atMs: number;
  endMs: number;
  minutes: number;
  sums: Sums;
}

const totalOf = (group: readonly { sums: Sums }[]): Sums =>
  group.reduce<Sums>((total, { sums }) => addSums(total, sums), {});

/** Sums the history from the nodes into one row for each node, service or route. */
function rowsOf(subject: HistorySubject, answers: ReadonlyMap<string, NodeHistory>, steps: readonly Step[]): PastRow[] {
  if (subject === 'nodes')
    return [...answers].map(([id, { series }]) => ({
      node_id: id,
      ...figuresOf(totalOf(series), totalOf(series).minutes ?? 0),
    }));
  const isOfRoutes = subject === 'routes';
  const series = [...answers.values()]
    .flatMap((answer) => answer.series)
    .filter(({ route, service }) => (isOfRoutes ? route : service) !== '');
  const groups = Map.groupBy(series, ({ route, service, stack }) => `${stack} ${service} ${isOfRoutes ? route : ''}`);
  return [...groups.values()].map((group) => {
    const [{ route, service, stack }] = group as [SeriesSums];
    const firstMs = group.reduce((ms, series) => Math.min(ms, series.first_ms ?? 0), Infinity);
    const lastMs = group.reduce((ms, series) => Math.max(ms, series.last_ms ?? Infinity), 0);
    // The measured minutes between the first and the last step with this series.
    const minutes = steps.reduce(
      (sum, step) => (step.endMs > firstMs && step.atMs <= lastMs ? sum + step.minutes : sum),
      0,
    );
    return { ...(stack && { stack }), service, ...(isOfRoutes && { route }), ...figuresOf(totalOf(group), minutes) };
  });
}
