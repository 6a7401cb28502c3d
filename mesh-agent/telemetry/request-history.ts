// Counts the requests to each service and route, until the node agent takes them for its history.
// Guarantees: memory is bounded, and no count is taken twice.
import { parseCalledName } from '#model/core/address.ts';
import { type CountedRequests, countForInstance, countRequest } from '#plan/explain/usage/requests.ts';
import type { Clock } from '#platform/ports.ts';

const maxSeries = 2000;
/** The agent takes them every minute. It would record those of a longer time as a peak that never was. */
const oldestMs = 150_000;

/** A finished request. `target`: the called service, with its port. `route`: the id that Caddy has sent, or empty. */
interface Request {
  target: string;
  route: string;
  isError: boolean;
  headMs: number | undefined;
  path: string | undefined;
  /** The last instance that was tried; undefined if the service had none. */
  instanceId: string | undefined;
}

export class RequestHistory {
  readonly #clock: Clock;
  readonly #series = new Map<string, CountedRequests>();
  /** When the first request since the last `take` was counted. The agent takes none while the node has no service. */
  #sinceMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Counts a request for its target and route, and a request of an ingress route also for its instance. */
  note(
    { headMs, instanceId, isError, path = '', route, target }: Request,
    stackOf: (target: string) => string | undefined,
  ): void {
    if (this.#series.size === 0) this.#sinceMs = this.#clock.monotonic();
    const key = `${target} ${route}`;
    if (!this.#series.has(key) && this.#series.size < maxSeries)
      this.#series.set(key, {
        stack: stackOf(target) ?? '',
        service: parseCalledName(target).service,
        route,
        sums: {},
      });
    const counted = this.#series.get(key);
    if (!counted) return;
    countRequest(counted.sums, isError, headMs);
    // If the visitor has left before the response, the request is no success.
    const hasResult = isError || headMs !== undefined;
    if (route !== '' && instanceId !== undefined && hasResult) countForInstance(counted, instanceId, isError, path);
  }

  /** Returns the counts since the last call, and resets them. Returns none if they cover more than `oldestMs`. */
  take(): CountedRequests[] {
    const taken = this.#clock.monotonic() - this.#sinceMs > oldestMs ? [] : [...this.#series.values()];
    this.#series.clear();
    return taken;
  }
}
