// Calls to the extra ports of a service, through real sockets.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer as createHttpServer, request } from 'node:http';
import { connect, createServer as createTcpServer, type Server } from 'node:net';
import { after, before, test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { freePort, waitFor } from '#testing/scratch.ts';
import type { InstancePort } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { defaultLimits } from '#mesh-agent/io/limits.ts';
import { clusterId, type ExtraPort, Mesh, MeshClock } from '#mesh-agent/testing/fixture.ts';

const container = '127.9.1.2';
const addresses = { back: '127.211.0.10', admin: '127.211.0.11', sql: '127.211.0.12' };

const detectMs = 300;
const clock = new MeshClock();
let mesh: Mesh;
let control: number;
let names: number;
let fixed: number;
let main: { id: string; app: number; mesh: number; extra: ExtraPort[] };

async function listen(app: Server): Promise<number> {
  const port = await freePort();
  await new Promise<void>((resolve) => app.listen(port, '127.0.0.1', resolve));
  mesh.onClose(() => void app.close());
  return port;
}

/** An app that answers with its name, and with the caller and the host that it sees. */
function web(name: string): Promise<number> {
  const app = createHttpServer((req, res) => {
    const peer = String(req.headers['x-photoncloud-peer']).split('/').at(-1);
    res.end(`${name} ${peer} ${req.headers.host}`);
  });
  mesh.onClose(() => app.closeAllConnections());
  return listen(app);
}

before(async () => {
  mesh = await Mesh.create('prod', clock);
  control = await freePort();
  names = await freePort();
  fixed = await freePort();
  const greeter = createTcpServer((socket) => void socket.on('error', () => undefined).end('sql'));
  const extra: ExtraPort[] = [
    { port: 9443, protocol: 'http', app: await web('admin'), mesh: await freePort() },
    { port: 5432, protocol: 'tcp', app: await listen(greeter), mesh: await freePort() },
  ];
  main = { id: 'back-0', app: await web('main'), mesh: await freePort(), extra };
  await mesh.service('back', { extra_ports: extra.map(({ port, protocol }) => ({ port, protocol })) });
  const known = extra.map(
    ({ app, mesh: port, ...extraPort }): InstancePort => ({
      port: extraPort.port,
      protocol: extraPort.protocol,
      app_port: app,
      mesh_port: port,
    }),
  );
  await mesh.instance('back', 'back-0', main.mesh, { extra_ports: known });
  // Of a revision without extra ports.
  await mesh.instance('back', 'back-1', main.mesh);
  await mesh.address(addresses.back, 'back');
  await mesh.address(addresses.admin, 'back', { port: 9443 });
  await mesh.address(addresses.sql, 'back', { port: 5432 });
  for (const name of ['front', 'back']) await mesh.placeIdentity(name);
  await mesh.place({ name: 'back', instances: [main] });
  await mesh.place({
    name: 'front',
    control,
    allow: ['127.9.1.0/24'],
    upstreams: [{ service: 'back', called: 5432, port: fixed }],
  });
  const range = '127.211.0.0/16';
  await mesh.start({ detectMs }, { names: { port: names, range, resolvers: { file: '/nonexistent', port: 1 } } });
  await waitFor('the sidecar', () => mesh.agent.unready() === undefined);
});

after(() => mesh.close());

/** The text of an answer. Without `host`, the request goes to the proxy. */
function get(url: string, host?: string, more: Record<string, string> = {}): Promise<string> {
  const how =
    host === undefined ? { host: '127.0.0.1', port: control } : { host, port: names, localAddress: container };
  return new Promise((resolve, reject) => {
    const call = request(
      {
        ...how,
        path: host === undefined && Object.keys(more).length === 0 ? url : '/',
        agent: false,
        headers: { host: new URL(url).host, ...more },
      },
      (answer) => {
        answer
          .setEncoding('utf8')
          .toArray()
          .then((parts) => resolve(parts.join('').trim()), reject);
      },
    );
    call.on('error', reject).end();
  });
}

/** What arrives on a connection after `text` was sent, and how it ends. */
function talk(host: string, port: number, text = ''): Promise<string> {
  return new Promise((resolve) => {
    let received = '';
    const local = host === '127.0.0.1' ? {} : { localAddress: container };
    const socket = connect({ host, port, ...local }, () => void (text === '' ? undefined : socket.write(text)));
    socket.setEncoding('utf8').on('data', (part: string) => (received += part));
    socket.on('end', () => resolve(received)).on('error', ({ message }) => resolve(`${received}${message}`));
  });
}

test('the proxy leads to the named port, and any port that the service does not have to its main one', async () => {
  // More often than there are instances, as the other one does not have the port.
  for (let round = 0; round < 4; round++) assert.equal(await get('http://back:9443/'), 'admin front back:9443');
  assert.equal(await get('http://back/'), 'main front back');
  assert.equal(await get('http://back:9443/', undefined, { 'x-photoncloud-service': 'back' }), 'admin front back:9443');
  assert.equal(
    await get('http://elsewhere:9443/', undefined, { 'x-photoncloud-service': 'back' }),
    'main front elsewhere:9443',
  );
  assert.equal(await get('http://back.mesh:1234/'), 'main front back.mesh:1234');
  assert.match(
    await talk('127.0.0.1', control, 'CONNECT back:5432 HTTP/1.1\r\nhost: back\r\n\r\n'),
    /^HTTP\/1\.1 200 .*\r\n\r\nsql$/s,
  );
});

test('a virtual address leads to the port that it belongs to, and so does a fixed port of the caller', async () => {
  assert.equal(await get('http://back:9443/', addresses.admin), 'admin front back:9443');
  assert.equal(await get('http://back:8080/', addresses.back), 'main front back:8080');
  assert.equal(await talk(addresses.sql, names), 'sql');
  assert.equal(await talk('127.0.0.1', fixed), 'sql');
});

test('an HTTP port waits longer than a tcp port for the first bytes, which the network may have lost', async (t) => {
  const socket = connect(main.mesh, '127.0.0.1');
  t.after(() => socket.destroy());
  await once(socket, 'connect');
  const tcpPort = main.extra.find(({ protocol }) => protocol === 'tcp')?.mesh ?? 0;
  const silent = talk('127.0.0.1', tcpPort);
  await clock.started(defaultLimits.handshakeMs);
  await clock.expire(detectMs);
  assert.match(await silent, /ECONNRESET/);
  const tls = connectTls({ socket, rejectUnauthorized: false }).on('error', () => undefined);
  await once(tls, 'secureConnect');
  await waitFor('the refusal of a caller without a certificate', () => tls.destroyed);
});

test('while a rollout adds a port, calls to it reach the main one of earlier instances, as before', async () => {
  const before = main.extra.map(({ port, protocol }) => ({ port, protocol }));
  await mesh.service('back', { extra_ports: [...before, { port: 80, protocol: 'http' }] });
  for (let round = 0; round < 20; round++) assert.equal(await get('http://back:80/'), 'main front back:80');
  await mesh.service('back', { extra_ports: before });
});

test('a policy refuses callers at each port, and the log names the port', async () => {
  await mesh.access('closed', 'front', 'back', 'deny');
  const refusal = 'front may not call back: policy closed (front → back)';
  for (const url of ['http://back/', 'http://back:9443/'])
    await waitFor(`${url} to refuse`, async () => (await get(url)) === refusal);
  await waitFor('the database to refuse', async () => /ECONNRESET/.test(await talk('127.0.0.1', fixed)));
  const refused = mesh.logLines
    .filter(({ code, side }) => side === 'inbound' && code === 'access_denied')
    .map(({ target }) => target);
  assert.deepEqual(new Set(refused), new Set(['back', 'back:5432', 'back:9443']));
  await mesh.remove(keyOf(clusterId, 'policy', 'closed'));
  await waitFor('the database to answer', async () => (await talk('127.0.0.1', fixed)) === 'sql');
});

test('an instance accepts calls only while all its ports are open, and a drain closes each', async () => {
  const accepting = (): string[] => mesh.agent.services().find(({ service }) => service === 'back')?.instances ?? [];
  await waitFor('the instance to accept calls', () => accepting().includes('back-0'));
  await mesh.place({ name: 'back', instances: [{ ...main, draining: true }] });
  await mesh.agent.reload();
  await clock.advance(defaultLimits.drainOpenMs);
  const ports = [main.mesh, ...main.extra.map((port) => port.mesh)];
  for (const port of ports) assert.match(await talk('127.0.0.1', port), /ECONNREFUSED/);
  await clock.advance(defaultLimits.drainLateMs);
  await waitFor('idle connections to close', () => mesh.agent.connections('back', 'back-0')?.inbound === 0);
  assert.equal(mesh.agent.connections('back', 'back-0')?.accepting, false);
});
