// Creates the Prometheus metrics of a program.
import { Counter, Gauge, Histogram, type Registry } from 'prom-client';

/** Returns functions that register a metric in `registry`, with `prefix` before its name. */
export function metricsIn(registry: Registry, prefix: string) {
  const common = (name: string, help: string) => ({ name: prefix + name, help, registers: [registry] });
  return {
    counter: <L extends string>(name: string, help: string, labelNames: L[] = []) =>
      new Counter({ ...common(name, help), labelNames }),
    /** `aggregator`: how the values of several worker processes become one. */
    gauge: <L extends string>(
      name: string,
      help: string,
      labelNames: L[] = [],
      aggregator: 'sum' | 'min' | 'max' = 'sum',
    ) => new Gauge({ ...common(name, help), labelNames, aggregator }),
    histogram: <L extends string>(name: string, help: string, buckets: number[], labelNames: L[] = []) =>
      new Histogram({ ...common(name, help), labelNames, buckets }),
  };
}
