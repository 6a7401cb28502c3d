// /healthz, /readyz and /metrics of a program, over plain HTTP.
// Guarantees: slow connections are closed. /healthz fails only if a restart would help, /readyz if the
// program cannot do its work. A program works without these pages, so an address that is not available does not end it.
// Callers must: listen on an address that only trusted readers can reach.
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { collectDefaultMetrics, Counter, Registry } from 'prom-client';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { containEach, exceptionCounts } from '#platform/exceptions.ts';
import { droppedLogLines } from '#platform/log-output.ts';
import { startListening } from './listen.ts';
import type { Clock, Log, Timer } from '#platform/ports.ts';
import { systemClock } from '#platform/time/clock.ts';

/** The address, and the sources of the three pages. A problem gives the status 503. */
export interface ServeOptions {
  /** `host:port`, `[v6]:port`, or `:port` for all addresses. */
  listen: string;
  registry: Pick<Registry, 'metrics' | 'contentType'>;
  log: Log;
  /** The problem as a sentence, or undefined if there is none. */
  unhealthy: () => string | undefined;
  unready: () => string | undefined | Promise<string | undefined>;
  start?: typeof startListening;
  clock?: Clock;
}

/** A server that listens, or waits for its address. */
export interface HealthServer {
  /** The port of the first attempt, which the kernel may have chosen; undefined if that attempt failed. */
  port: number | undefined;
  close(): Promise<void>;
}

const retryAfterMs = 5000;

/** The default precision samples the event loop a hundred times a second, which is most of an idle program's load. */
const eventLoopLagEveryMs = 250;

/** Adds the default metrics when it is first read: their sampling wakes a program even if nothing reads them. */
class LazyRegistry extends Registry {
  #isRead = false;

  override getMetricsAsArray(): ReturnType<Registry['getMetricsAsArray']> {
    if (!this.#isRead) collectDefaultMetrics({ register: this, eventLoopMonitoringPrecision: eventLoopLagEveryMs });
    this.#isRead = true;
    return super.getMetricsAsArray();
  }
}

/** Returns a registry with the default process metrics, and the numbers of exceptions and of dropped log lines. */
export function createRegistry(): Registry {
  const registry = new LazyRegistry();
  const exceptions: Counter<'what'> = new Counter({
    name: 'photoncloud_exceptions_total',
    help: 'Faults in the program itself, by what they ended. `program`: the program continued after them.',
    labelNames: ['what'],
    registers: [registry],
    collect: () => {
      exceptions.reset();
      for (const [what, count] of exceptionCounts()) exceptions.inc({ what }, count);
    },
  });
  const dropped: Counter = new Counter({
    name: 'photoncloud_log_lines_dropped_total',
    help: "Lines of the program's own log that were dropped, because the disk or the journal hung or failed.",
    registers: [registry],
    collect: () => {
      dropped.reset();
      dropped.inc(droppedLogLines());
    },
  });
  return registry;
}

/** Splits `host:port` or `[v6]:port`; an empty host becomes `::`. Throws `invalid_argument`. */
export function parseListen(listen: string): { host: string; port: number } {
  const at = listen.lastIndexOf(':');
  const host = listen.slice(0, at).replace(/^\[|\]$/g, '');
  const port = Number(listen.slice(at + 1));
  if (at < 0 || !Number.isInteger(port) || port < 0 || port > 65_535) {
    throw new PhotonError('invalid_argument', `invalid listen address '${listen}'`, {
      expected: 'host:port, such as 127.0.0.1:9101',
    });
  }
  return { host: host === '' ? '::' : host, port };
}

/**
 * Starts the server. If its address is not available, logs that and keeps trying. Rejects with `invalid_argument` for a
 * malformed one.
 */
export async function serveHealth(options: ServeOptions): Promise<HealthServer> {
  const onRequest = (request: IncomingMessage, response: ServerResponse): unknown => {
    const answer = (status: number, body: string, type = 'text/plain; charset=utf-8'): void => {
      response.writeHead(status, { 'content-type': type }).end(body);
    };
    const answerCheck = (problem: string | undefined): void =>
      answer(problem === undefined ? 200 : 503, `${problem ?? 'ok'}\n`);
    if (request.method !== 'GET' && request.method !== 'HEAD') return answer(405, 'only GET\n');
    const path = (request.url ?? '/').split('?')[0];
    if (path === '/healthz') return answerCheck(options.unhealthy());
    if (path === '/readyz')
      return Promise.resolve(options.unready()).then(answerCheck, (thrown: unknown) => answerCheck(String(thrown)));
    if (path !== '/metrics') return answer(404, 'known: /healthz /readyz /metrics\n');
    return options.registry.metrics().then(
      (body) => answer(200, body, options.registry.contentType),
      (thrown: unknown) => {
        options.log.error({ err: thrown }, 'could not collect metrics');
        answer(500, 'could not collect metrics\n');
      },
    );
  };
  const limits = { headersTimeout: 5000, requestTimeout: 10_000, keepAliveTimeout: 5000 };
  const server = createServer(limits, containEach('health_request', onRequest));
  const { clock = systemClock, listen, log, start = startListening } = options;
  const at = parseListen(listen);
  let retry: Timer | undefined;
  const attempt = async (): Promise<number | undefined> => {
    try {
      await start(server, at, { where: listen, next: 'Free the port, or set another address in the settings' });
    } catch (thrown) {
      if (!retry)
        log.warn(
          { problem: asPhotonError(thrown).explain() },
          'could not serve health and metrics; continuing without them',
        );
      retry = clock.after(retryAfterMs, () => void (latestAttempt = attempt()));
      return undefined;
    }
    const { address, port } = server.address() as AddressInfo;
    log.info({ address, port }, 'serving health and metrics');
    return port;
  };
  let latestAttempt = attempt();
  const close = async (): Promise<void> => {
    await latestAttempt;
    retry?.cancel();
    await closeServer(server);
  };
  return { port: await latestAttempt, close };
}

/** Closes a server with all its connections. */
export function closeServer(server: Server): Promise<void> {
  return new Promise((resolve) => {
    server.close(() => resolve());
    server.closeAllConnections();
  });
}
