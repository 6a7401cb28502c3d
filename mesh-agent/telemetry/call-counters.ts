// Counts calls by their labels. prom-client would format the labels for each count, which costs more than forwarding
// the call: here a count is one lookup, and the metrics are computed on request.
// Guarantees: memory is bounded, although apps choose targets and statuses, and each call is counted.
import type { Metric, Registry } from 'prom-client';

/** The format of prom-client's own metrics. */
interface Value {
  metricName?: string;
  labels: Record<string, string | number>;
  value: number;
}

interface Series {
  labels: { source: string; target: string; mode: string; status: string };
  count: number;
  /** Calls with a response: their number, and the sum of their seconds. */
  answered: number;
  seconds: number;
  /** Calls up to each bound's duration. */
  buckets: number[];
}

const boundsS = [0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 5, 30];
/** Once there are so many series, only a source with few gets further ones. */
const maxSeries = 10_000;
const reservedSeries = 100;

export class CallTally {
  readonly #series = new Map<string, Series>();
  readonly #countBySource = new Map<string, number>();

  /** Counts a call. `headMs`: time until the response began, if there was one. */
  note(source: string, target: string, mode: string, status: string | number, headMs: number | undefined): void {
    const series =
      this.#series.get(keyOf(source, target, mode, status)) ??
      this.#add({ source, target, mode, status: String(status) });
    series.count++;
    if (headMs === undefined) return;
    const seconds = headMs / 1000;
    series.answered++;
    series.seconds += seconds;
    for (let at = boundsS.length - 1; at >= 0 && seconds <= (boundsS[at] ?? 0); at--)
      series.buckets[at] = (series.buckets[at] ?? 0) + 1;
  }

  /** Creates the series for these labels. If there are too many series, returns the source's catch-all series. */
  #add(asked: Series['labels']): Series {
    const { source } = asked;
    const count = this.#countBySource.get(source) ?? 0;
    const hasRoom = this.#series.size < maxSeries || count < reservedSeries;
    const labels = hasRoom ? asked : { source, target: '', mode: 'none', status: 'other' };
    const key = keyOf(source, labels.target, labels.mode, labels.status);
    const known = this.#series.get(key);
    if (known) return known;

    const series = { labels, count: 0, answered: 0, seconds: 0, buckets: boundsS.map(() => 0) };
    this.#series.set(key, series);
    this.#countBySource.set(source, count + 1);
    return series;
  }

  /** Adds both metrics to the registry. */
  register(registry: Registry, requests: string, seconds: string): void {
    const all = [
      this.#metric(
        requests,
        'counter',
        'Number of calls by a service to another one. `status`: of the response, or the code of the failure, or `other` beyond 10,000 series.',
        () => [...this.#series.values()].map(({ labels, count }) => ({ labels, value: count })),
      ),
      this.#metric(seconds, 'histogram', 'Seconds until the response to a call starts.', () =>
        [...this.#series.values()].flatMap((series) => histogram(seconds, series)),
      ),
    ];
    for (const metric of all) registry.registerMetric(metric);
  }

  #metric(name: string, type: string, help: string, values: () => Value[]): Metric {
    const get = () => Promise.resolve({ name, help, type, values: values(), aggregator: 'sum' });
    return { name, help, type, labelNames: ['source', 'target', 'mode', 'status'], get } as unknown as Metric;
  }
}

function keyOf(source: string, target: string, mode: string, status: string | number): string {
  return `${target}|${status}|${mode}|${source}`;
}

/** Returns the values of a Prometheus histogram for one series, or none if no call was answered. */
function histogram(name: string, { labels, answered, seconds, buckets }: Series): Value[] {
  if (answered === 0) return [];
  const bucket = (le: number | string, value: number) => ({
    metricName: `${name}_bucket`,
    labels: { ...labels, le },
    value,
  });
  return [
    ...boundsS.map((bound, at) => bucket(bound, buckets[at] ?? 0)),
    bucket('+Inf', answered),
    { metricName: `${name}_sum`, labels, value: seconds },
    { metricName: `${name}_count`, labels, value: answered },
  ];
}
