// The apps behind all proxies: nginx for HTTP/1 and `grpc-app.ts` for gRPC. Both answer from memory and count
// connections and requests. Their own cost is not measured.
import { mkdirSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort, type Scratch, startProgram, waitFor } from '#testing/scratch.ts';

export const replies = { small: '/small', large: '/64k', stream: '/1g' } as const;

interface Counters {
  connections: number;
  requests: number;
}

export interface App {
  port: number;
  /** Connections and requests since the start. */
  counters(): Promise<Counters>;
}

/** Basic nginx settings. nginx writes only to its own directory. */
export function nginxBasics(dir: string): string {
  return `
daemon off; worker_processes 1; worker_rlimit_nofile 20000; pid ${dir}/nginx.pid; error_log ${dir}/error.log error;
${process.getuid?.() === 0 ? 'user root;' : ''}
events { worker_connections 16000; }`;
}

/** Basic settings of the http block. */
export function nginxHttpBasics(dir: string): string {
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${dir}/${name};`,
  );
  return `access_log off; keepalive_requests 1000000000; keepalive_timeout 3600s; ${temporary.join(' ')}`;
}

export async function startApp(scratch: Scratch): Promise<App> {
  const port = await freePort();
  const dir = join(scratch.dir, 'app');
  mkdirSync(dir);
  writeFileSync(join(dir, '64k'), 'x'.repeat(65_536));
  writeFileSync(join(dir, '1g'), '');
  truncateSync(join(dir, '1g'), 2 ** 30);
  const config = join(dir, 'nginx.conf');
  writeFileSync(
    config,
    `${nginxBasics(dir)}
http {
  ${nginxHttpBasics(dir)} sendfile on;
  server {
    listen 127.0.0.1:${port} backlog=4096; root ${dir};
    location = ${replies.small} { default_type text/plain; return 200 "hello from the app\\n"; }
    location = /counters { stub_status; }
  }
}\n`,
  );
  startProgram(scratch, { name: 'app', command: 'nginx', args: ['-c', config], logFile: join(dir, 'log') });
  const counters = async (): Promise<Counters> => {
    const text = await (await fetch(`http://127.0.0.1:${port}/counters`)).text();
    const found = /(?<connections>\d+) \d+ (?<requests>\d+)/.exec(text)?.groups;
    if (!found) throw new Error(`the app returned no counters: ${text}`);
    return { connections: Number(found['connections']), requests: Number(found['requests']) };
  };
  await waitFor('the app', counters);
  return { port, counters };
}

export async function startGrpcApp(scratch: Scratch): Promise<App> {
  const port = await freePort();
  const countersPort = await freePort();
  const args = [join(import.meta.dirname, 'grpc-app.ts'), String(port), String(countersPort)];
  const app = startProgram(scratch, {
    name: 'grpc-app',
    command: process.execPath,
    args,
    logFile: join(scratch.dir, 'grpc-app.log'),
  });
  const counters = async (): Promise<Counters> =>
    (await (await fetch(`http://127.0.0.1:${countersPort}/`)).json()) as Counters;
  await waitFor('the gRPC app', () => (app.running() ? counters() : Promise.reject(new Error(app.log()))));
  return { port, counters };
}
