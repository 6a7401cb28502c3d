// Load generators that send requests without a pause: wrk for HTTP/1, h2load for gRPC.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { replies } from './app.ts';
import { callFields, question } from './grpc-call.ts';
import type { Listener, Proxy } from './proxy.ts';

export interface Load {
  connections: number;
  reply: keyof typeof replies;
  /** Opens a new connection for each request. */
  fresh?: boolean;
  /** gRPC only: concurrent calls per connection. */
  calls?: number;
}

/** A running load generator. It sends requests until it is interrupted. */
export interface Generator {
  process: ChildProcess;
  /** Rejects if an answer was missing or wrong, because the figures of a failing proxy would be misleading. */
  ended: Promise<void>;
}

export const urlOf = ({ port }: Listener, reply: keyof typeof replies): string =>
  `http://127.0.0.1:${port}${replies[reply]}`;

export const startLoad = (proxy: Proxy, load: Load): Generator =>
  (proxy.path === 'grpc' ? startH2load : startWrk)(proxy, load);

function startWrk({ name, listeners: [listener] }: Proxy, { connections, reply, fresh }: Load): Generator {
  const headers = ['-H', `Host: ${listener.host}`, ...(fresh ? ['-H', 'Connection: close'] : [])];
  const args = ['-t1', `-c${connections}`, '-d86400s', '--timeout=60s', ...headers, urlOf(listener, reply)];
  const wrk = spawn('wrk', args, { stdio: ['ignore', 'pipe', 'inherit'] });
  return { process: wrk, ended: checkWrk(wrk, name) };
}

async function checkWrk(wrk: ChildProcess, proxy: string): Promise<void> {
  let text = '';
  wrk.stdout?.setEncoding('utf8').on('data', (part: string) => (text += part));
  await once(wrk, 'close');
  const complaint = /^.*(Socket errors|Non-2xx).*$/m.exec(text)?.[0];
  if (complaint !== undefined || !text.includes('Requests/sec'))
    throw new Error(`${proxy}: ${complaint?.trim() ?? `unexpected output of wrk: ${text}`}`);
}

function startH2load({ name, listeners: [{ port, host }] }: Proxy, { connections, reply, calls }: Load): Generator {
  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-calls-'));
  const log = join(dir, 'log');
  const body = join(dir, 'question');
  writeFileSync(body, question);
  const headers = Object.entries(callFields).flatMap(([name, value]) => ['-H', `${name}: ${value}`]);
  const amount = ['-n1000000000', `-c${connections}`, `-m${calls}`];
  const where = [`--connect-to=127.0.0.1:${port}`, `http://${host}${replies[reply]}`];
  const h2load = spawn('h2load', [...amount, ...headers, `--data=${body}`, `--log-file=${log}`, ...where], {
    stdio: 'ignore',
  });
  return { process: h2load, ended: checkH2load(h2load, log, name).finally(() => rmSync(dir, { recursive: true })) };
}

/** h2load prints no summary when it is interrupted. It ends on its own only if all connections were lost. */
async function checkH2load(h2load: ChildProcess, log: string, proxy: string): Promise<void> {
  const [, signal] = (await once(h2load, 'close')) as [number | null, string | null];
  const requests = requestsIn(log, proxy);
  if (signal === null) throw new Error(`${proxy}: all connections were lost after ${requests.length} requests`);
}

/** Requests from h2load's log, one per line: start in µs, status, duration in µs. Throws if one failed. */
export function requestsIn(log: string, proxy: string): number[][] {
  const requests = readFileSync(log, 'latin1')
    .trimEnd()
    .split('\n')
    .map((line) => line.split('\t').map(Number));
  const failed = requests.flatMap(([, status]) => (status === 200 ? [] : [status]));
  if (failed.length > 0)
    throw new Error(
      `${proxy}: ${failed.length} of ${requests.length} requests failed, with status ${[...new Set(failed)].join(', ')}`,
    );
  return requests;
}
