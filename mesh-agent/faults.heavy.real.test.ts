// Random exceptions in the data path, under load: each ends at most the requests that its code serves (one request, or
// all requests of a connection), and nothing leaks. FAULTS_S=60 is the long form, SEED=N repeats the random choices of
// a run, FAULTS_ROWS=http1,tcp selects protocols.
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { Agent, createServer as createHttp1, request as requestHttp1 } from 'node:http';
import {
  type ClientHttp2Session,
  connect as connectHttp2,
  createServer as createHttp2,
  type ServerHttp2Stream,
} from 'node:http2';
import { connect as connectTcp, createServer as createTcp, type Server } from 'node:net';
import { join } from 'node:path';
import { after, before, test, type TestContext } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { WebSocket, WebSocketServer } from 'ws';
import { seed } from '#model/testing/seed.ts';
import { type RunningEtcd, startEtcd } from '#testing/etcd.ts';
import { freePort, waitFor } from '#testing/scratch.ts';
import type { Service } from '#model/core/generated.ts';
import type { ConnectionView, EndpointsView } from '#model/network/sidecar-view.ts';
import { faultSettings } from './testing/faults.ts';
import { Mesh } from './testing/fixture.ts';
import { ask, Program } from './testing/program.ts';

const forMs = 1000 * Number(process.env['FAULTS_S'] ?? 10);
const timeoutMs = 2000;
/** A longer call counts as hanging; generous, as the machine may be busy. */
const hungMs = timeoutMs * 5;
const atOnce = 6;

interface Protocol {
  app: () => Server;
  protocol: Service['protocol'];
  /**
   * Resolves if the response is complete, rejects if the call failed. `port` is the control port, for TCP the service's
   * own.
   */
  call: (port: number, service: string) => Promise<void>;
  /** Requests that share one connection. */
  shared: number;
  /** Whether calls pass the sidecar once, without mTLS. */
  isLocal?: boolean;
}

const body = 'x'.repeat(5000);

const protocols: Record<string, Protocol> = {
  http1: { app: echoHttp1, protocol: 'http', call: callHttp1, shared: 1 },
  websocket: { app: echoWebsocket, protocol: 'http', call: callWebsocket, shared: 1 },
  tcp: { app: echoTcp, protocol: 'tcp', call: callTcp, shared: 1 },
  http2: { app: echoHttp2, protocol: 'http', call: callHttp2, shared: atOnce },
  'local-http1': { app: echoHttp1, protocol: 'http', call: callHttp1, shared: 1, isLocal: true },
  'local-websocket': { app: echoWebsocket, protocol: 'http', call: callWebsocket, shared: 1, isLocal: true },
  'local-http2': { app: echoHttp2, protocol: 'http', call: callHttp2, shared: atOnce, isLocal: true },
};

function echoHttp1(): Server {
  return createHttp1((req, res) => void req.pipe(res));
}

function echoHttp2(): Server {
  const server = createHttp2();
  server.on('stream', (stream: ServerHttp2Stream) => {
    stream.on('error', () => undefined);
    stream.respond();
    stream.pipe(stream);
  });
  return server;
}

function echoTcp(): Server {
  return createTcp({ allowHalfOpen: true }, (socket) => void socket.on('error', () => undefined).pipe(socket));
}

function echoWebsocket(): Server {
  const server = createHttp1();
  new WebSocketServer({ server }).on('connection', (socket) => {
    socket.on('error', () => undefined);
    socket.on('message', (message) => socket.send(message));
  });
  return server;
}

const kept = new Agent({ keepAlive: true });

function callHttp1(port: number, service: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const headers = { host: service, 'content-length': body.length };
    const req = requestHttp1({ host: '127.0.0.1', port, method: 'POST', headers, agent: kept }, (res) => {
      res
        .setEncoding('utf8')
        .toArray()
        .then((parts) => finish(resolve, reject, parts.join('')), reject);
    });
    req.on('error', reject);
    req.end(body);
  });
}

function callWebsocket(port: number, service: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const socket = new WebSocket(`ws://127.0.0.1:${port}/`, { headers: { host: service } });
    let got = '';
    socket.on('open', () => socket.send(body));
    socket.on('message', (message: Buffer) => {
      got = message.toString();
      socket.close();
    });
    socket.on('error', reject);
    socket.on('close', () => finish(resolve, reject, got));
  });
}

function callTcp(port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const socket = connectTcp({ port, host: '127.0.0.1' }).setEncoding('utf8');
    let got = '';
    socket.on('data', (text: string) => (got += text));
    socket.on('error', reject);
    socket.on('end', () => finish(resolve, reject, got));
    socket.end(body);
  });
}

let session: ClientHttp2Session | undefined;

function callHttp2(port: number, service: string): Promise<void> {
  return new Promise((resolve, reject) => {
    if (!session || session.closed || session.destroyed)
      session = connectHttp2(`http://127.0.0.1:${port}`).on('error', () => undefined);
    const stream = session.request({ ':method': 'POST', ':path': '/', ':authority': service });
    let got = '';
    stream.setEncoding('utf8').on('data', (text: string) => (got += text));
    stream.on('error', reject);
    stream.on('close', () => finish(resolve, reject, got));
    stream.end(body);
  });
}

function finish(resolve: () => void, reject: (error: Error) => void, got: string): void {
  if (got === body) resolve();
  else reject(new Error(`unexpected response: ${got.slice(0, 100)}`));
}

let mesh: Mesh;
let etcd: RunningEtcd;
let program: Program;
const ports = new Map<string, number>();

const faultsFile = (): string => join(mesh.dir, 'faults');
const faults = (): string[] =>
  existsSync(faultsFile()) ? readFileSync(faultsFile(), 'utf8').split('\n').slice(0, -1) : [];
const switched = (): string[] => faults().filter((line) => /^o(?:n|ff) /.test(line));

/** Switches the exceptions on or off; returns the memory in use, in MB. */
async function toggle(): Promise<number> {
  const before = switched().length;
  process.kill(program.pid, 'SIGUSR2');
  const line = await waitFor('the exceptions to be switched', () => switched()[before]);
  return Number(line.split(' ')[1]) / 1_000_000;
}

async function serve(name: string, { app, isLocal, protocol }: Protocol): Promise<void> {
  const server = app();
  const appPort = await freePort();
  const port = await freePort();
  await new Promise<void>((resolve) => server.listen(appPort, '127.0.0.1', resolve));
  mesh.onClose(() => void server.close());
  await mesh.service(name, { protocol, ports: { [protocol]: 1 }, traffic: { timeout_ms: timeoutMs } });
  if (!isLocal) await mesh.policy(name, '*', name, 'strict', true);
  await mesh.instance(name, `${name}-0`, port);
  await mesh.placeIdentity(name);
  await mesh.place({ name, protocol, instances: [{ id: `${name}-0`, app: appPort, mesh: port }] });
}

before(async () => {
  [mesh, etcd] = await Promise.all([Mesh.create(), startEtcd()]);
  [mesh.endpoint = ''] = etcd.endpoints;
  const control = await freePort();
  const own = await freePort();
  for (const [name, protocol] of Object.entries(protocols)) {
    ports.set(name, protocol.protocol === 'tcp' ? own : control);
    await serve(name, protocol);
  }
  await mesh.placeIdentity('front');
  await mesh.place({ name: 'front', control, upstreams: [{ service: 'tcp', port: own }] });
  const faulty = ['--import', new URL('./testing/faults.ts', import.meta.url).href];
  program = await Program.start(mesh, ['--log-level', 'error'], {
    // The faults are inserted into the sources.
    main: join(import.meta.dirname, 'main.ts'),
    flags: faulty,
    env: { [faultSettings.file]: faultsFile(), [faultSettings.seed]: String(seed) },
  });
});

after(async () => {
  kept.destroy();
  session?.destroy();
  await mesh.close();
  await etcd.stop();
});

interface Result {
  calls: number;
  failed: string[];
  hung: number;
}

/** Several callers, each with one call after another until the time is up. */
async function load(name: string, { call }: Protocol, untilMs: number): Promise<Result> {
  const result: Result = { calls: 0, failed: [], hung: 0 };
  const late = Symbol('late');
  await Promise.all(
    Array.from({ length: atOnce }, async () => {
      do {
        result.calls++;
        let timer: NodeJS.Timeout | undefined;
        const hung = new Promise<symbol>((resolve) => (timer = setTimeout(resolve, hungMs, late)));
        const ended = await Promise.race([call(ports.get(name) ?? 0, name).catch(String), hung]);
        clearTimeout(timer);
        if (ended === late) result.hung++;
        else if (typeof ended === 'string') result.failed.push(ended);
      } while (performance.now() < untilMs);
    }),
  );
  return result;
}

/** A response of the admin socket. */
async function tell<T>(path: string): Promise<T> {
  return JSON.parse((await ask(program, path)).text) as T;
}

async function underWay(name: string): Promise<number> {
  const { ways } = await tell<EndpointsView>(`/endpoints?service=${name}`);
  return ways.reduce((sum, { under_way: count }) => sum + count, 0);
}

/** Closes all connections: those of the callers, and by new certificates also those between sidecars. */
async function untilQuiet(names: readonly string[]): Promise<void> {
  kept.destroy();
  session?.destroy();
  for (const name of ['front', ...names]) await mesh.placeIdentity(name);
  for (const name of names) {
    const isQuiet = async (): Promise<boolean> => (await tell<ConnectionView[]>(`/live?service=${name}`)).length === 0;
    await waitFor(`all connections of ${name} to be closed`, isQuiet);
  }
}

test('an exception ends at most the request that it concerns', async (t: TestContext) => {
  const { pid } = program;
  const requested = process.env['FAULTS_ROWS']?.split(',');
  const rows = Object.entries(protocols).filter(([name]) => requested?.includes(name) ?? true);
  const names = rows.map(([name]) => name);
  const whole: Result = { calls: atOnce, failed: [], hung: 0 };
  for (const [name, protocol] of rows) assert.deepEqual(await load(name, protocol, 0), whole, `${name} without faults`);
  const memoryMb = await toggle();
  for (const [name, protocol] of rows) {
    const before = faults().length;
    const { calls, failed, hung } = await load(name, protocol, performance.now() + forMs / rows.length);
    const thrown = faults().length - before;
    t.diagnostic(`${name}: ${calls} calls, ${thrown} exceptions, ${failed.length} failed, ${hung} hung`);
    assert.ok(program.isRunning, program.said);
    assert.equal(hung, 0);
    assert.ok(
      failed.length <= thrown * protocol.shared,
      [...faults().slice(before, before + 20), ...failed.slice(0, 20)].join('\n'),
    );
  }
  assert.ok(faults().length > 10, 'functions throw');
  await toggle();
  for (const [name, protocol] of rows) {
    await waitFor(`all calls of ${name} to end`, async () => (await underWay(name)) === 0);
    // A caller may still have a connection that one of the last exceptions has ended.
    await waitFor(`${name} to work again`, async () => isDeepStrictEqual(await load(name, protocol, 0), whole));
  }
  await untilQuiet(names);
  const grownMb = (await toggle()) - memoryMb;
  t.diagnostic(`${grownMb.toFixed(1)} MB more than before`);
  assert.ok(grownMb < 10);
  assert.equal(program.pid, pid);
});
