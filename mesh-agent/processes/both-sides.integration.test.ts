// The sidecars of a caller and of its callee restart at the same time, as after an upgrade of all machines.
import assert from 'node:assert/strict';
import { Agent, createServer, request } from 'node:http';
import { createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2';
import { type AddressInfo, connect, createServer as createTcpServer, type Server } from 'node:net';
import { after, before, test } from 'node:test';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { type RunningEtcd, startStore } from '#testing/etcd.ts';
import { freePort, waitFor } from '#testing/scratch.ts';
import type { ConnectionView } from '#model/network/sidecar-view.ts';
import { Mesh } from '#mesh-agent/testing/fixture.ts';
import { Neighbours } from '#mesh-agent/testing/neighbours.ts';
import { ask, Program } from '#mesh-agent/testing/program.ts';

let mesh: Mesh;
let etcd: RunningEtcd;
let programs: Program[];
let rpc: Client;
let control: number;
let upstream: number;
const kept = new Agent({ keepAlive: true });

async function serve(name: string, protocol: 'http' | 'grpc' | 'tcp', app: Server): Promise<void> {
  await new Promise<void>((resolve) => app.listen(0, '127.0.0.1', resolve));
  mesh.onClose(() => void app.close());
  const port = await freePort();
  await mesh.service(name, { protocol, ports: { [protocol]: 1 } });
  await mesh.instance(name, `${name}-0`, port);
  await mesh.placeIdentity(name);
  const instance = { id: `${name}-0`, app: (app.address() as AddressInfo).port, mesh: port };
  await mesh.place({ name, protocol, instances: [instance] }, 'callees');
}

before(async () => {
  control = await freePort();
  upstream = await freePort();
  [mesh, etcd] = await Promise.all([Mesh.create(), startStore()]);
  [mesh.endpoint = ''] = etcd.endpoints;
  const web = createServer((req, res) => void req.resume().on('end', () => res.end('ok')));
  await serve('web', 'http', web);
  mesh.onClose(() => web.closeAllConnections());
  await serve(
    'echo',
    'tcp',
    createTcpServer({ allowHalfOpen: true }, (socket) => void socket.on('error', () => undefined).pipe(socket)),
  );
  // Sends each message back.
  const echo = createHttp2Server().on('stream', (stream: ServerHttp2Stream) => {
    stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('error', () => undefined).on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    stream.pipe(stream);
  });
  await serve('rpc', 'grpc', echo);
  await mesh.policy('all', '*', '*', 'strict', true);
  await mesh.placeIdentity('front');
  await mesh.place({ name: 'front', control, upstreams: [{ service: 'echo', port: upstream }] }, 'callers');
  // The node's agent names its processes, which therefore wait for a successor after SIGTERM.
  const env = { PHOTONCLOUD_PROCESS: 'test' };
  programs = await Promise.all(
    ['callers', 'callees'].map((configDir) => Program.start(mesh, [], { flags: [], env, configDir })),
  );
  rpc = new Client(`127.0.0.1:${control}`, credentials.createInsecure(), { 'grpc.default_authority': 'rpc' });
  mesh.onClose(() => rpc.close());
});

after(async () => {
  kept.destroy();
  await mesh.close();
  await etcd.stop();
});

/** A call that must not be repeated. */
const post = (agent: Agent | false) => (): Promise<string> =>
  new Promise((resolve, reject) => {
    const call = request({ port: control, path: 'http://web/', method: 'POST', agent }, (answer) => {
      answer.toArray().then((parts) => resolve(Buffer.concat(parts as Buffer[]).toString()), reject);
    });
    call.on('error', reject).end('body');
  });

function tcp(): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect(upstream, '127.0.0.1').on('error', reject).end('ok');
    socket.toArray().then((parts) => resolve(Buffer.concat(parts as Buffer[]).toString()), reject);
  });
}

const bytes = (value: Buffer): Buffer => value;
const message = Buffer.from('ok');

function unary(): Promise<string> {
  return new Promise((resolve, reject) => {
    rpc.makeUnaryRequest('/test/echo', bytes, bytes, message, (error, answer) =>
      error ? reject(error) : resolve(String(answer)),
    );
  });
}

/** Three messages, each after the answer to the previous one. */
async function stream(): Promise<string> {
  const call = rpc.makeBidiStreamRequest('/test/echo', bytes, bytes, new Metadata());
  let answers = 0;
  call.write(message);
  for await (const answer of call as AsyncIterable<Buffer>) {
    assert.deepEqual(answer, message);
    if (++answers < 3) call.write(message);
    else call.end();
  }
  return answers === 3 ? 'ok' : `${answers} answers`;
}

test('while the sidecars of caller and callee restart at once, no call fails', async () => {
  for (const call of [post(false), tcp, unary]) await waitFor('a first response', () => call().catch(() => undefined));
  const calls = new Neighbours([post(false), post(kept), tcp, unary, unary, stream]);
  const answers = await Promise.all(
    programs.map((program) => {
      process.kill(program.pid, 'SIGTERM');
      return program.replace();
    }),
  );
  assert.deepEqual(
    answers.map(({ status }) => status),
    [200, 200],
  );
  const [, callees] = programs;
  assert.ok(callees);
  // The caller's sidecar stays this time, with its connections.
  assert.equal((await callees.replace()).status, 200);
  const replacedAt = Date.now();
  await waitFor('gRPC calls to reach the next process only', async () => {
    const live = JSON.parse((await ask(callees, '/live?service=rpc')).text) as ConnectionView[];
    return live.length > 0 && live.every(({ since }) => since > replacedAt);
  });
  await calls.end();
  assert.deepEqual(calls.failed, []);
  assert.ok(calls.answered > 100);
});
