// The measures of a proxy, by name.
import type { Load } from './generators.ts';
import { latencyOf, SteadyLoad, streamOf } from './load.ts';
import { idleMemoryOf, memoryOf } from './open-connections.ts';
import type { Proxy } from './proxy.ts';

/** Units of the measured quantities. */
export const units = {
  idle: 'MiB',
  with1000: 'MiB',
  with5000: 'MiB',
  cpu: 'µs/request',
  rate: 'requests/s',
  p50: 'ms',
  p99: 'ms',
  speed: 'MB/s',
  cpuPerGb: 'ms/GB',
} as const;

export type Quantity = keyof typeof units;

export type Values = Partial<Record<Quantity, number>>;

/** A running measurement of one proxy. */
export interface Measurement {
  turn(): Promise<Values>;
  end(): Promise<void>;
}

export interface Measure {
  paths: readonly Proxy['path'][];
  /** Whether to measure also without a proxy, to know the cost of everything else. */
  direct?: boolean;
  /** Turns per round. 0 means a single turn in total, because a second one would be affected by the first. */
  turns: number;
  begin: (proxy: Proxy) => Promise<Measurement>;
}

/** A rate that every proxy can handle easily, even on a busy machine. */
const latencyRatePerS = 1000;
const latencySeconds = 2;

/** Paths for HTTP/1. */
const http1 = ['tcp', 'http'] as const;

const under = (paths: Measure['paths'], load: Load): Measure => ({
  paths,
  turns: 3,
  begin: (proxy) => SteadyLoad.start(proxy, load),
});

function each(run: (proxy: Proxy) => Promise<Values>): Measure['begin'] {
  return (proxy) => Promise.resolve({ turn: () => run(proxy), end: () => Promise.resolve() });
}

/** In order of execution. Memory is measured before any load. */
export const measures: Record<string, Measure> = {
  node: { paths: ['node'], turns: 0, begin: each(idleMemoryOf) },
  memory: { paths: http1, turns: 0, begin: each(memoryOf) },
  'small-32': under(http1, { connections: 32, reply: 'small' }),
  'small-256': under(http1, { connections: 256, reply: 'small' }),
  '64k-32': under(http1, { connections: 32, reply: 'large' }),
  '64k-256': under(http1, { connections: 256, reply: 'large' }),
  handshakes: under(['tcp'], { connections: 32, reply: 'small', fresh: true }),
  latency: {
    paths: http1,
    direct: true,
    turns: 1,
    begin: each((proxy) => latencyOf(proxy, latencyRatePerS, latencySeconds)),
  },
  stream: { paths: http1, turns: 1, begin: each(streamOf) },
  'grpc-32': under(['grpc'], { connections: 32, calls: 1, reply: 'small' }),
  'grpc-256': under(['grpc'], { connections: 256, calls: 1, reply: 'small' }),
  'grpc-4x64': under(['grpc'], { connections: 4, calls: 64, reply: 'small' }),
  'grpc-64k-32': under(['grpc'], { connections: 32, calls: 1, reply: 'large' }),
};
