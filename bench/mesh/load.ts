// Puts load on one proxy and measures its cost: requests as the app counts them, and processor time from /proc, over
// the same period.
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { familyOf, spentMs } from '#bench/harness/processes.ts';
import { type App, replies } from './app.ts';
import { type Generator, type Load, requestsIn, startLoad, urlOf } from './generators.ts';
import type { Proxy } from './proxy.ts';

const run = promisify(execFile);

/** By then most of the code has been compiled. */
const warmUpMs = 1500;
/** Interval for checking whether all connections work again after a pause; some must be reopened. */
const resumePollMs = 100;
const resumeTimeoutMs = 10_000;
const turnMs = 600;
/** Factor by which the same work may take longer on a busy machine. */
const busyFactor = 6;

export const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

function spentBy({ hops }: Proxy): number {
  return hops.flatMap(({ pid }) => familyOf(pid)).reduce((sum, pid) => sum + spentMs(pid), 0);
}

/** Waits for the given time, and until the hops have used as much processor time. */
async function worksFor(proxy: Proxy, ms: number): Promise<void> {
  const deadline = performance.now() + ms * busyFactor;
  const before = spentBy(proxy);
  await sleep(ms);
  while (spentBy(proxy) - before < ms && performance.now() < deadline) await sleep(50);
}

/** Waits until no new connections are opened, because opening one costs far more than a request. */
async function settled(app: App): Promise<void> {
  const deadline = performance.now() + 10_000;
  for (let before = -1; performance.now() < deadline;) {
    const { connections } = await app.counters();
    if (connections === before) return;
    before = connections;
    await sleep(250);
  }
}

/**
 * A load generator that is paused between its turns. It keeps its connections, because opening one costs far more than
 * a request.
 */
export class SteadyLoad {
  readonly #proxy: Proxy;
  readonly #generator: Generator;
  readonly #concurrency: number;

  private constructor(proxy: Proxy, load: Load) {
    this.#proxy = proxy;
    this.#concurrency = load.connections * (load.calls ?? 1);
    this.#generator = startLoad(proxy, load);
    // `end` reports the error.
    this.#generator.ended.catch(() => undefined);
  }

  static async start(proxy: Proxy, load: Load): Promise<SteadyLoad> {
    const started = new SteadyLoad(proxy, load);
    try {
      await worksFor(proxy, warmUpMs);
      if (!load.fresh) await settled(proxy.app);
      started.#generator.process.kill('SIGSTOP');
      return started;
    } catch (thrown) {
      await started.end().catch(() => undefined);
      throw thrown;
    }
  }

  /** Processor time per request in µs, and requests per second. */
  async turn(): Promise<{ cpu: number; rate: number }> {
    const { process } = this.#generator;
    process.kill('SIGCONT');
    await this.#resumed();
    const failuresBefore = await this.#proxy.failures?.();
    const before = await this.#read();
    await worksFor(this.#proxy, turnMs);
    const after = await this.#read();
    process.kill('SIGSTOP');
    const failures = await this.#proxy.failures?.();
    if (failures !== failuresBefore)
      throw new Error(`calls failed: ${failures} so far, ${failuresBefore} of them before this turn`);
    const requests = after.requests - before.requests;
    if (requests === 0) throw new Error('no request reached the app');
    return {
      cpu: (1000 * (after.spentMs - before.spentMs)) / requests,
      rate: (1000 * requests) / (after.at - before.at),
    };
  }

  async end(): Promise<void> {
    const { process, ended } = this.#generator;
    process.kill('SIGCONT');
    // The first SIGINT may wake only one thread of the generator, so it is repeated.
    process.kill('SIGINT');
    const interrupting = setInterval(() => process.kill('SIGINT'), 2000);
    await ended.finally(() => clearInterval(interrupting));
  }

  /** Waits until every connection has received answers. */
  async #resumed(): Promise<void> {
    const { app } = this.#proxy;
    const deadline = performance.now() + resumeTimeoutMs;
    const enough = (await app.counters()).requests + 2 * this.#concurrency;
    do await sleep(resumePollMs);
    while ((await app.counters()).requests < enough && performance.now() < deadline);
  }

  async #read(): Promise<{ at: number; spentMs: number; requests: number }> {
    return {
      at: performance.now(),
      spentMs: spentBy(this.#proxy),
      requests: (await this.#proxy.app.counters()).requests,
    };
  }
}

/** Streams 1 GiB to one client. Returns MB per second, and ms of processor time per GB. */
export async function streamOf(proxy: Proxy): Promise<{ speed: number; cpuPerGb: number }> {
  const [listener] = proxy.listeners;
  const before = spentBy(proxy);
  const output = ['--write-out', '%{size_download} %{time_total}'];
  const { stdout } = await run('curl', [
    '-sS',
    '--fail',
    '-o',
    '/dev/null',
    ...output,
    '-H',
    `Host: ${listener.host}`,
    urlOf(listener, 'stream'),
  ]);
  const [bytes = 0, seconds = 0] = stdout.split(' ').map(Number);
  if (bytes !== 2 ** 30) throw new Error(`${proxy.name}: the stream ended after ${bytes} bytes`);
  return { speed: bytes / 1e6 / seconds, cpuPerGb: (spentBy(proxy) - before) / (bytes / 1e9) };
}

const latencyConnections = 32;

/** Response times in ms at a fixed request rate, which is the same for all proxies. */
export async function latencyOf(
  proxy: Proxy,
  ratePerS: number,
  seconds: number,
): Promise<{ p50: number; p99: number }> {
  const [{ port, host }] = proxy.listeners;
  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-latency-'));
  const file = join(dir, 'log');
  const perConnection = ratePerS / latencyConnections;
  // Spreads the start of the connections over one request interval. Otherwise all connections would send at the same
  // moment.
  const periodMs = Math.max(1, Math.round(1000 / perConnection / latencyConnections));
  const pace = [`--rps=${perConnection}`, '-r1', `--rate-period=${periodMs}ms`, `-n${ratePerS * (seconds + 1)}`];
  const where = [`--connect-to=127.0.0.1:${port}`, `http://${host}${replies.small}`];
  try {
    await run('h2load', ['--h1', `-c${latencyConnections}`, ...pace, `--log-file=${file}`, ...where]);
    return percentiles(requestsIn(file, proxy.name));
  } finally {
    rmSync(dir, { recursive: true });
  }
}

/** Skips the first second, in which connections are opened. */
function percentiles(requests: readonly number[][]): { p50: number; p99: number } {
  const measuredFrom = Math.min(...requests.map(([start = 0]) => start)) + 1_000_000;
  const took = requests.flatMap(([start = 0, , us = 0]) => (start < measuredFrom ? [] : [us])).sort((a, b) => a - b);
  const at = (share: number): number => (took[Math.floor(took.length * share)] ?? Number.NaN) / 1000;
  return { p50: at(0.5), p99: at(0.99) };
}
