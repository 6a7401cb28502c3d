// Constant load on an address while the cluster behind it is changed, with the result of each request.
// Guarantees: requests start at a fixed rate and are never repeated; each counts for the operation during which it was
// due; the collector counts how often the application executed each POST. The caller must call stop().
import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';
import { Worker } from 'node:worker_threads';
import { freePort, waitFor } from '#testing/scratch.ts';

export interface LoadOptions {
  host: string;
  port: number;
  hostHeader: string;
  /** Requests per second: GETs and POSTs, on new and on reused connections. */
  perSecond: number;
  /** Ten-second streams to start per second, alternating between downloads and uploads. */
  streamsPerSecond: number;
  /** Number of persistent connections, which together send one request per second. */
  persistent: number;
  /** Time limit for an answer; default 15 s. Ten-second streams have ten seconds more. */
  answerWithinMs?: number;
}

export interface Sent {
  kind: 'GET' | 'POST' | 'stream' | 'persistent';
  /** Unix time in ms. */
  dueAt: number;
  endedAt: number;
  /** Id that a POST reports to the collector. */
  id?: string;
  failure?: string;
}

/** Results of the requests that were due during one operation. */
export interface Row {
  operation: string;
  seconds: number;
  requests: number;
  failed: number;
  /** Longest time in ms from the due time to the end of the answer, without streams. */
  slowestMs: number;
  duplicatePosts: number;
  failures: string[];
}

export interface Outcome {
  rows: Row[];
  failed: Sent[];
  /** Persistent connections that were closed and opened again. */
  reconnected: number;
  /** Ids of POSTs that were answered but not executed. */
  notExecuted: string[];
}

export interface Load {
  /** Runs an operation. Requests that are due meanwhile count for it. */
  during<T>(operation: string, run: () => Promise<T>): Promise<T>;
  /** Resolves when the application has executed this many further POSTs. */
  more(count: number): Promise<void>;
  stop(): Promise<Outcome>;
}

/** Counts how often the application executed each POST, by id. */
export interface Collector {
  readonly port: number;
  readonly counts: ReadonlyMap<string, number>;
  close(): void;
}

export async function startCollector(): Promise<Collector> {
  const counts = new Map<string, number>();
  const open = new Set<Socket>();
  const server: Server = createServer((socket) => {
    let pending = '';
    open.add(socket);
    socket.on('error', () => undefined);
    socket.once('close', () => open.delete(socket));
    socket.setEncoding('utf8').on('data', (text: string) => {
      const lines = (pending + text).split('\n');
      pending = lines.pop() ?? '';
      for (const id of lines) counts.set(id, (counts.get(id) ?? 0) + 1);
    });
  });
  server.unref();
  const port = await freePort('0.0.0.0');
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen(port, '0.0.0.0', resolve);
  });
  return {
    port,
    counts,
    close: () => {
      server.close();
      // Connections of a lost host would never end by themselves.
      for (const socket of open) socket.destroy();
    },
  };
}

/** Starts the load and resolves when requests are being sent. */
export async function startLoad(options: LoadOptions, collector: Collector): Promise<Load> {
  const worker = new Worker(new URL('./worker.ts', import.meta.url), { workerData: options });
  await once(worker, 'message');
  const ended = new Promise<{ sent: Sent[]; reconnected: number }>((resolve, reject) => {
    worker.once('message', resolve);
    worker.once('error', reject);
  });
  // `stop` reports the error.
  ended.catch(() => undefined);
  const operations: { name: string; from: number; to: number }[] = [];
  return {
    during: async (name, run) => {
      const operation = { name, from: Date.now(), to: Number.POSITIVE_INFINITY };
      operations.push(operation);
      try {
        return await run();
      } finally {
        operation.to = Date.now();
      }
    },
    more: async (count) => {
      const total = collector.counts.size + count;
      await waitFor(`${count} more POSTs`, () => collector.counts.size >= total);
    },
    stop: async () => {
      const until = Date.now();
      worker.postMessage('stop');
      const { sent, reconnected } = await ended;
      const done = sent.filter(({ id, failure }) => id !== undefined && failure === undefined);
      // On a lossy cable, an app's report arrives after its answer. Those that never arrive are listed below.
      await waitFor('the reports of all POSTs', () => done.every(({ id = '' }) => collector.counts.has(id))).catch(
        () => undefined,
      );
      const rows = operations.map(({ name, from, to }, at) => {
        // Includes the time until the next operation, because the effects may come late.
        const end = operations[at + 1]?.from ?? Math.max(to, until);
        return rowOf(
          name,
          (end - from) / 1000,
          sent.filter(({ dueAt }) => dueAt >= from && dueAt < end),
          collector,
        );
      });
      const notExecuted = done.flatMap(({ id = '' }) => (collector.counts.has(id) ? [] : [id]));
      return { rows, failed: sent.filter(({ failure }) => failure !== undefined), reconnected, notExecuted };
    },
  };
}

function rowOf(operation: string, seconds: number, sent: Sent[], collector: Collector): Row {
  const failed = sent.filter(({ failure }) => failure !== undefined);
  const short = sent.filter(({ kind }) => kind !== 'stream');
  return {
    operation,
    seconds,
    requests: sent.length,
    failed: failed.length,
    slowestMs: Math.max(0, ...short.map(({ dueAt, endedAt }) => endedAt - dueAt)),
    duplicatePosts: sent.filter(({ id }) => id !== undefined && (collector.counts.get(id) ?? 0) > 1).length,
    failures: failed.map(
      ({ kind, dueAt, endedAt, failure }) =>
        `${new Date(dueAt).toISOString()} ${kind} (${endedAt - dueAt} ms): ${failure}`,
    ),
  };
}

/** Formats the rows as a table. */
export function tableOf(rows: readonly Row[]): string {
  const cells = rows.map(({ operation, seconds, requests, failed, slowestMs, duplicatePosts }) => [
    operation,
    seconds.toFixed(1),
    String(requests),
    String(failed),
    slowestMs.toFixed(0),
    String(duplicatePosts),
  ]);
  const table = [['operation', 'seconds', 'requests', 'failed', 'slowest ms', 'duplicate POSTs'], ...cells];
  const widths = table[0]?.map((_, column) => Math.max(...table.map((row) => row[column]?.length ?? 0))) ?? [];
  return table
    .map((row) =>
      row
        .map((cell, column) => (column === 0 ? cell.padEnd(widths[column] ?? 0) : cell.padStart(widths[column] ?? 0)))
        .join('  '),
    )
    .join('\n');
}
