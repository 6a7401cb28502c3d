// Calls to virtual addresses, from clients that know nothing of the mesh.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer as createHttpServer, type IncomingMessage, request } from 'node:http';
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2';
import { connect, createServer as createTcpServer, type Server, type Socket } from 'node:net';
import { after, before, test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { connect as connectTls, createServer as createTlsServer } from 'node:tls';
import { freePort, waitFor } from '#testing/scratch.ts';
import { Mesh, MeshClock } from '#mesh-agent/testing/fixture.ts';
import { framed } from './dns-message.ts';
import { queryFor } from './testing/dns.ts';

const range = '127.211.0.0/16';
/** Source addresses of containers. */
const front = '127.9.1.2';
const other = '127.9.2.2';
const stranger = '127.9.3.2';
const addresses = {
  web: '127.211.0.10',
  web2: '127.211.0.11',
  db: '127.211.0.12',
  idle: '127.211.0.13',
  planned: '127.211.0.14',
  secure: '127.211.0.15',
  worker: '127.211.0.16',
};

const detectMs = 300;
const clock = new MeshClock();
let mesh: Mesh;
let port: number;

async function serve(name: string, protocol: 'http' | 'grpc' | 'tcp', app: Server): Promise<void> {
  const appPort = await freePort();
  const meshPort = await freePort();
  await new Promise<void>((resolve) => app.listen(appPort, '127.0.0.1', resolve));
  mesh.onClose(() => void app.close());
  await mesh.service(name, { protocol, ports: { [protocol]: 1 } });
  await mesh.instance(name, `${name}-0`, meshPort);
  await mesh.placeIdentity(name);
  await mesh.place({ name, protocol, instances: [{ id: `${name}-0`, app: appPort, mesh: meshPort }] });
}

before(async () => {
  mesh = await Mesh.create('dev', clock);
  port = await freePort();
  await mesh.policy('all', '*', '*', 'strict', true);
  const web = createHttpServer(
    (req, res) => void res.end(`${String(req.headers['x-photoncloud-peer'])} ${req.headers.host}`),
  );
  mesh.onClose(() => web.closeAllConnections());
  await serve('web', 'http', web);
  await serve(
    'web2',
    'grpc',
    createHttp2Server((_req, res) => void res.end('over HTTP/2')),
  );
  const greet = (socket: Socket): void =>
    void socket.on('error', () => undefined).on('data', (bytes) => socket.end(bytes));
  await serve(
    'db',
    'tcp',
    createTcpServer({ allowHalfOpen: true }, (socket) => (socket.write('welcome '), greet(socket))),
  );
  const { certPem: cert, keyPem: key } = mesh.issue('secure');
  await serve(
    'secure',
    'tcp',
    createTlsServer({ cert, key }, (socket) => void socket.end('over TLS')),
  );
  await mesh.service('idle');
  await mesh.service('worker', { ports: {}, protocol: 'tcp', run: { image: 'worker:1' } });
  await mesh.instance('worker', 'worker-0', 9);
  for (const [service, address] of Object.entries(addresses)) await mesh.address(address, service);
  await mesh.address('127.211.0.20', 'deleted', { released_at: '2026-01-01T00:00:00Z' });
  for (const name of ['front', 'other']) await mesh.placeIdentity(name);
  await mesh.place({ name: 'front', allow: ['127.9.1.0/24'] });
  await mesh.place({ name: 'other', allow: ['127.9.2.0/24'] });
  await mesh.start({ detectMs }, { names: { port, range, resolvers: { file: '/nonexistent', port: 1 } } });
  await waitFor('the services to serve', () => mesh.agent.services().every(({ problems }) => problems.length === 0));
});

after(() => mesh.close());

/** The status, the mesh's error if there is one, and the text. */
function get(host: string, localAddress = front): Promise<string> {
  return new Promise((resolve, reject) => {
    const call = request(
      { host, port, localAddress, path: '/', agent: false, headers: { host: 'web:8080' } },
      (answer) => {
        const { statusCode, headers } = answer;
        const text = answer.setEncoding('utf8').toArray();
        text.then(
          (parts) => resolve([statusCode, headers['x-photoncloud-error'] ?? '', parts.join('').trim()].join(' ')),
          reject,
        );
      },
    );
    call.on('error', reject).end();
  });
}

/** What arrives on a connection after `text` was sent, and how it ends. */
function talk(host: string, text: string, localAddress = front): Promise<string> {
  return new Promise((resolve) => {
    let received = '';
    const socket = connect({ host, port, localAddress }, () => void (text === '' ? undefined : socket.write(text)));
    socket.setEncoding('utf8').on('data', (part: string) => (received += part));
    socket.on('end', () => resolve(received));
    socket.on('error', ({ message }) => resolve(`${received}${message}`));
  });
}

/** For a caller whose first bytes do not show its protocol. */
async function afterDetection(answer: Promise<string>): Promise<string> {
  await clock.expire(detectMs);
  return answer;
}

test('an HTTP request to the address of a service reaches it, under the identity of the caller', async () => {
  assert.equal(await get(addresses.web), '200  spiffe://photoncloud/demo/service/front web:8080');
  assert.equal(await get(addresses.web, other), '200  spiffe://photoncloud/demo/service/other web:8080');
});

test('plaintext HTTP/2 and protocols whose server speaks first work unchanged', async () => {
  const session = connectHttp2(`http://${addresses.web2}:${port}`, { localAddress: front } as object);
  const answer = session.request({ ':path': '/' }).setEncoding('utf8');
  assert.equal((await answer.toArray()).join(''), 'over HTTP/2');
  session.close();
  assert.equal(await talk(addresses.db, 'hello'), 'welcome hello');
});

test('TLS of the app passes through', async () => {
  const socket = connectTls({ host: addresses.secure, port, localAddress: front, rejectUnauthorized: false } as object);
  assert.equal((await socket.setEncoding('utf8').toArray()).join(''), 'over TLS');
});

test('the proxy finds services by the names of the stack of the caller', async () => {
  const control = await freePort();
  const app = createHttpServer((req, res) => void res.end(`the web of the shop, called ${req.headers.host}`));
  await serve('shop-web', 'http', app);
  await mesh.address('127.211.0.40', 'shop-web', { stack: 'shop', aliases: ['www.internal'] });
  await mesh.service('shop-front', { stack: 'shop' });
  await mesh.placeIdentity('shop-front');
  await mesh.place({ name: 'shop-front', control });
  const through = async (headers: Record<string, string>): Promise<string> => {
    const call = request({ port: control, path: '/', agent: false, headers }).end();
    const [answer] = (await once(call, 'response')) as [IncomingMessage];
    return (await answer.setEncoding('utf8').toArray()).join('');
  };
  await mesh.agent.reload();
  await waitFor(
    'the names to be known',
    async () => (await through({ host: 'web' })) === 'the web of the shop, called web',
  );
  assert.equal(await through({ host: 'www.internal:80' }), 'the web of the shop, called www.internal:80');
  assert.equal(
    await through({ 'x-photoncloud-service': 'web', host: 'example.com' }),
    'the web of the shop, called example.com',
  );
  assert.match(await through({ host: 'idle' }), /no instance of idle is ready/);
  const tunnel = request({ port: control, method: 'CONNECT', path: 'web:80', agent: false }).end();
  const [answer, socket] = (await once(tunnel, 'connect')) as [IncomingMessage, Socket];
  assert.equal(answer.statusCode, 200);
  socket.end('GET / HTTP/1.0\r\nhost: tunnel\r\n\r\n');
  assert.match((await socket.setEncoding('utf8').toArray()).join(''), /the web of the shop, called tunnel/);
});

test('an isolated service reaches only its own stack, whatever the policies allow', async () => {
  const caller = '127.9.4.2';
  await serve(
    'test-web',
    'http',
    createHttpServer((_req, res) => void res.end('its own')),
  );
  await mesh.address('127.211.0.41', 'test-web', { stack: 'test' });
  await mesh.placeIdentity('test-front');
  await mesh.place({ name: 'test-front', allow: ['127.9.4.0/24'], onlyStack: 'test' });
  await mesh.agent.reload();
  await waitFor('its own stack to respond', async () => (await get('127.211.0.41', caller)) === '200  its own');

  const refusal = '403 access_denied test-front is isolated, and web is no service of its stack';
  assert.equal(await get(addresses.web, caller), refusal);
});

test('a service without instances or ports, or that does not exist yet, answers with the error of the mesh', async () => {
  assert.match(await get(addresses.idle), /^503 no_endpoint no instance of idle is ready/);
  assert.match(await get(addresses.worker), /^404 no_port the service worker has no port/);
  assert.match(await get(addresses.planned), /^404 unknown_service the service planned does not exist/);
  assert.match(
    await afterDetection(talk(addresses.planned, '')),
    /ECONNRESET/,
    'a client that waits for the server is reset',
  );
  await serve(
    'planned',
    'http',
    createHttpServer((_req, res) => void res.end('created')),
  );
  await mesh.agent.reload();
  await waitFor('the new service to answer', async () => (await get(addresses.planned)) === '200  created');
});

test('a released address leads to its old service only', async () => {
  assert.match(await get('127.211.0.20'), /^404 unknown_service the service deleted does not exist/);
});

test('an address without a service is refused', async () => {
  assert.match(
    await clock.runDuring(get('127.211.9.9'), 1000),
    /^404 unknown_service no service has the address 127.211.9.9/,
  );
  assert.match(await clock.runDuring(talk('127.211.9.9', '\x00\x01'), 1000), /ECONNRESET/);
});

test('a caller that belongs to no service is refused, and logged once', async () => {
  for (let times = 0; times < 3; times++)
    assert.match(await get(addresses.web, '127.211.77.7'), /^403 peer_refused .* set run.user/);
  const refused = mesh.logLines.filter(({ remote }) => remote === '127.211.77.7');
  assert.deepEqual(
    refused.map(({ reason }) => reason),
    ['peer_refused'],
  );
  assert.match(await afterDetection(talk(addresses.db, 'hello', stranger)), /ECONNRESET/);
});

test('a process is known by the virtual address of its service', async () => {
  await mesh.address('127.211.0.30', 'front');
  await waitFor('the address to be known', async () =>
    (await get(addresses.web, '127.211.0.30')).startsWith('200  spiffe'),
  );
  assert.equal(await get(addresses.web, '127.211.0.30'), '200  spiffe://photoncloud/demo/service/front web:8080');
  assert.equal(
    await get(addresses.web, addresses.web),
    '200  spiffe://photoncloud/demo/service/web web:8080',
    'also in its own service',
  );
});

test('a DNS connection closes ten seconds after its last query', async () => {
  const socket = connect({ host: '127.211.0.1', port, localAddress: front });
  const closed = once(socket, 'close');
  for (let count = 0; count < 3; count++) {
    socket.write(framed(queryFor('db')));
    await Promise.race([once(socket, 'data'), closed]);
    assert.equal(socket.closed, false);
    await clock.advance(9999);
  }
  await clock.advance(1);
  await closed;
});

test('a starting sidecar reports a service only when it answers names', async () => {
  const own = await freePort();
  const started = mesh.start({}, { names: { port: own, range, resolvers: { file: '/nonexistent', port: 1 } } });
  const agent = mesh.agents.at(-1) ?? assert.fail('it starts');
  while (agent.services().length === 0) await nextTurn();
  const socket = connect(own, '127.0.0.1');
  const isOpen = await once(socket, 'connect').then(
    () => true,
    () => false,
  );
  socket.destroy();
  await started;
  assert.ok(isOpen);
});

test('a names port in use is reported, and used later when it is free', async () => {
  const used = await freePort();
  const blocker = createTcpServer().listen(used);
  await once(blocker, 'listening');
  const agent = await mesh.start({}, { names: { port: used, range, resolvers: { file: '/nonexistent', port: 1 } } });
  assert.ok(agent.services().every(({ taken }) => taken.includes(`0.0.0.0:${used}`)));
  assert.match(agent.unready() ?? '', /names do not work: .*EADDRINUSE/);
  blocker.close();
  await clock.runUntil('the port to be used', () =>
    agent.services().every(({ taken }) => !taken.includes(`0.0.0.0:${used}`)),
  );
});
