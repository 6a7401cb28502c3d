// The real program, replaced by its successor under load.
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { Agent, createServer, request, type RequestOptions } from 'node:http';
import {
  type ClientHttp2Session,
  connect as connectHttp2,
  constants,
  createServer as createHttp2Server,
} from 'node:http2';
import { connect, createServer as createTcpServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { type RunningEtcd, startStore } from '#testing/etcd.ts';
import { freePort, waitFor } from '#testing/scratch.ts';
import type { CallView, ConnectionView } from '#model/network/sidecar-view.ts';
import type { ServedService } from './admin.ts';
import { lookUp } from '#mesh-agent/names/testing/dns.ts';
import { defaultConfigDir, Mesh } from '#mesh-agent/testing/fixture.ts';
import { ask, Program } from '#mesh-agent/testing/program.ts';

let mesh: Mesh;
let etcd: RunningEtcd;
let program: Program;
let control: number;
let upstream: number;
let names: number;
/** Source address of the calling container, and the address of the called service. */
const container = '127.9.1.2';
const webAddress = '127.211.0.10';

/** By service: writes its configuration. */
const place = new Map<string, () => Promise<void>>();

async function serve(name: string, protocol: 'http' | 'tcp', app: number): Promise<void> {
  const port = await freePort();
  await mesh.service(name, { protocol, ports: { [protocol]: 1 } });
  await mesh.instance(name, `${name}-0`, port);
  await mesh.placeIdentity(name);
  place.set(name, () => mesh.place({ name, protocol, instances: [{ id: `${name}-0`, app, mesh: port }] }));
  await place.get(name)?.();
}

before(async () => {
  control = await freePort();
  upstream = await freePort();
  names = await freePort();
  [mesh, etcd] = await Promise.all([Mesh.create(), startStore()]);
  [mesh.endpoint = ''] = etcd.endpoints;
  const web = createServer((req, res) => void req.resume().on('end', () => res.end('ok')));
  const web2 = createHttp2Server((req, res) => void req.resume().on('end', () => res.end('ok')));
  const echo = createTcpServer((socket) => void socket.on('error', () => undefined).pipe(socket));
  const apps = [['web', 'http', web] as const, ['web2', 'http', web2] as const, ['echo', 'tcp', echo] as const];
  for (const [name, protocol, app] of apps) {
    const port = await freePort();
    await new Promise<void>((resolve) => app.listen(port, '127.0.0.1', resolve));
    mesh.onClose(() => void app.close());
    await serve(name, protocol, port);
  }
  mesh.onClose(() => web.closeAllConnections());
  await mesh.policy('all', '*', '*', 'strict', true);
  await mesh.placeIdentity('front');
  await mesh.address(webAddress, 'web');
  await mesh.place({
    name: 'front',
    control,
    allow: ['127.9.1.0/24'],
    upstreams: [{ service: 'echo', port: upstream }],
  });
  program = await Program.start(mesh, [
    '--state-dir',
    `${mesh.dir}/state`,
    '--names-port',
    `${names}`,
    '--service-range',
    '127.211.0.0/16',
  ]);
  await waitFor('calls to succeed', () => post(fresh).catch(() => undefined));
});

after(async () => {
  await mesh.close();
  await etcd.stop();
});

const fresh = new Agent({ keepAlive: false });
const kept = new Agent({ keepAlive: true, maxSockets: 4 });

/** A call that must not be repeated. */
function post(agent: Agent, to: RequestOptions = { port: control, path: 'http://web/' }): Promise<string> {
  return new Promise((resolve, reject) => {
    const call = request({ ...to, method: 'POST', agent }, (answer) => {
      answer.toArray().then((chunks) => {
        const text = `${answer.statusCode} ${Buffer.concat(chunks as Buffer[]).toString()}`;
        if (text === '200 ok') resolve(text);
        else reject(new Error(text));
      }, reject);
    });
    call.on('error', reject);
    call.end('body');
  });
}

/** The same by the name of the service. */
async function postByName(): Promise<string> {
  const found = await lookUp({ address: '127.211.0.1', port: names }, container, 'web');
  assert.equal(found, `NOERROR A ${webAddress}`);
  return post(fresh, { host: webAddress, port: names, localAddress: container });
}

let session: ClientHttp2Session | undefined;

/** The same over HTTP/2, on one connection for as long as that accepts requests. */
function post2(): Promise<string> {
  if (!session || session.closed) session = connectHttp2(`http://127.0.0.1:${control}`).on('error', () => undefined);
  const call = session.request({ ':method': 'POST', ':path': '/', ':authority': 'web2' });
  return new Promise((resolve, reject) => {
    let status = 0;
    let text = '';
    call.on('response', (fields) => (status = fields[':status'] ?? 0));
    call.setEncoding('utf8').on('data', (part: string) => (text += part));
    call.on('end', () => (`${status} ${text}` === '200 ok' ? resolve(text) : reject(new Error(`${status} ${text}`))));
    // Requests that cross the server's GOAWAY were not processed, and clients repeat them (RFC 9113, 8.7).
    call.on('error', (error) => (call.rstCode === constants.NGHTTP2_REFUSED_STREAM ? resolve(post2()) : reject(error)));
    call.end('body');
  });
}

/** Makes calls without a pause until the returned function is called, which returns their number. */
function load(callers: number, once: () => Promise<string>): () => Promise<number> {
  let count = 0;
  const over = new AbortController();
  const caller = async (): Promise<void> => {
    for (; !over.signal.aborted; count++) await once();
  };
  const all = Promise.all(Array.from({ length: callers }, caller));
  // Awaited later.
  all.catch(() => undefined);
  return async () => {
    over.abort();
    await all;
    return count;
  };
}

function said(socket: Socket, text: string): Promise<string> {
  return new Promise((resolve, reject) => {
    socket.once('data', (bytes) => resolve(bytes.toString()));
    socket.once('error', reject);
    socket.write(text);
  });
}

/** Replaces the serving process under load. */
async function replaceUnderLoad(args = program.args): Promise<void> {
  const loads = [load(8, () => post(fresh)), load(2, () => post(kept)), load(4, post2), load(2, postByName)];
  const { status, text } = await program.replace(args);
  assert.equal(status, 200, text);
  for (const end of loads) assert.ok((await end()) > 0);
  kept.destroy();
  session?.close();
}

test('the next process takes over without a failed request, and open connections stay', async (t) => {
  const held = connect(upstream, '127.0.0.1');
  t.after(() => held.destroy());
  assert.equal(await said(held, 'before'), 'before');
  await replaceUnderLoad();
  assert.equal(await said(held, 'after'), 'after');
  const live = JSON.parse((await ask(program, '/live?service=echo')).text) as ConnectionView[];
  assert.equal(
    live.filter(({ side }) => side === 'outbound').length,
    1,
    'the next process also reports the connections of the previous one',
  );
  assert.equal((await ask({ port: program.health }, '/readyz')).status, 200);
  held.destroy();
  await waitFor(
    'the previous process to lose its last connection',
    async () => (await ask(program, '/live?service=echo')).text === '[]\n',
  );
  const calls = JSON.parse((await ask(program, '/calls')).text) as CallView[];
  assert.deepEqual(
    calls.filter(({ target }) => target === 'echo').map(({ source }) => source),
    ['front'],
    'the next process remembers the callers of the previous one',
  );
});

test('a successor that does not start, or serves fewer services, changes nothing', async () => {
  const { status, text } = await program.replace([...program.args, '--nosuch']);
  assert.equal(status, 500);
  assert.match(text, /the next sidecar does not serve: it exited/);
  await post(fresh);
  await writeFile(join(mesh.dir, defaultConfigDir, 'web.toml'), 'from = "a newer version"');
  assert.match((await program.replace()).text, /the next sidecar does not serve: it lacks web/);
  await post(fresh);
  assert.equal((await ask(program, '/services')).status, 200, 'the admin socket belongs to the first process again');
  await place.get('web')?.();
});

test('several processes take over from one, and from several', async () => {
  for (let times = 0; times < 2; times++) await replaceUnderLoad([...program.args, '--workers', '2']);
  const services = JSON.parse((await ask(program, '/services')).text) as ServedService[];
  assert.deepEqual(
    services.flatMap(({ instances, taken }) => [...instances, ...taken]),
    ['echo-0', 'web-0', 'web2-0'],
  );
  // Callers keep idle connections for half a minute.
  await waitFor('the first process to end', () => !program.isRunning);
});
