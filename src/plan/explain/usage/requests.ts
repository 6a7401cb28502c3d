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
    if (count > 0 && rank <= count) return Number((2 ** (at - 1 + rank / count)).toPrecision(2));
    rank -= count;
  }
  return undefined;
}
