// How sidecars count requests for the history: as a histogram, whose counts can be added over nodes and over time.
// Pure.

/** Bucket N has the responses that began within 2^N ms; the last one has all slower ones too. */
const latencyNames = Array.from({ length: 16 }, (_, at) => `latency_${at}` as const);
export const requestNames = ['requests', 'errors', ...latencyNames] as const;
export type RequestSums = Partial<Record<(typeof requestNames)[number], number>>;

/** What figures belong to. An empty `stack` or `route` is none, and an empty `service` is the node itself. */
export interface Series {
  stack: string;
  service: string;
  route: string;
}

/** The requests to a service that one sidecar has passed on. `route`: the id in the node's table of routes. */
export interface CountedRequests extends Series {
  sums: RequestSums;
  /** Of a route: the requests that were sent to an instance. The history does not keep them. */
  instances?: InstanceRequests[];
}

/** The requests of a route to one instance. */
export interface InstanceRequests {
  id: string;
  requests: number;
  errors: number;
  /** The first different paths with an error. */
  paths: readonly string[];
}

/** Of one `CountedRequests`. Two paths show that more than one fails. */
export const maxCounted = { instances: 16, paths: 2, pathLength: 100 };

/** Returns the first different paths of two lists. */
export function mergePaths(a: readonly string[], b: readonly string[]): string[] {
  return [...new Set([...a, ...b])].slice(0, maxCounted.paths);
}

/** Adds a request of a route to the counts of its instance. `target`: its path, possibly with a query. */
export function countForInstance(counted: CountedRequests, id: string, isError: boolean, target: string): void {
  const instances = (counted.instances ??= []);
  let own = instances.find((instance) => instance.id === id);
  if (!own) {
    if (instances.length >= maxCounted.instances) return;
    own = { id, requests: 0, errors: 0, paths: [] };
    instances.push(own);
  }

  own.requests++;
  if (!isError) return;
  own.errors++;
  own.paths = mergePaths(own.paths, target.slice(0, maxCounted.pathLength).split('?', 1));
}

/**
 * Failures that say something about the called service. A caller can cause the others by itself, also without access.
 */
const faultsOfService: ReadonlySet<string> = new Set([
  'app_unreachable',
  'connect_failed',
  'no_endpoint',
  'timeout',
  'upstream_failed',
]);

/**
 * Checks whether a request of an app counts for the called service. `code`: why the mesh has responded instead of the
 * service.
 */
export function countsForService(code: string | undefined): boolean {
  return code === undefined || faultsOfService.has(code);
}

/** Adds a request. `headMs`: the time until its response began, if there was one. */
export function countRequest(sums: RequestSums, isError: boolean, headMs: number | undefined): void {
  sums.requests = (sums.requests ?? 0) + 1;
  if (isError) sums.errors = (sums.errors ?? 0) + 1;
  if (headMs === undefined) return;
  const name = latencyNames[Math.ceil(Math.log2(Math.max(1, headMs)))] ?? 'latency_15';
  sums[name] = (sums[name] ?? 0) + 1;
}

/**
 * Estimates the milliseconds within which a share of the responses began, such as 0.95; undefined without responses.
 */
export function latencyOf(sums: RequestSums, share: number): number | undefined {
  const counts = latencyNames.map((name) => sums[name] ?? 0);
  let rank = share * counts.reduce((sum, count) => sum + count, 0);
  for (const [at, count] of counts.entries()) {
    // Bucket N covers 2^(N-1) to 2^N ms. Interpolate within it.
    if (count > 0 && rank <= count) return Number((2 ** (at - 1 + rank / count)).toPrecision(2));
    rank -= count;
  }
  return undefined;
}
