// Calls to the ports of a stack's service, through real sockets. The clock does not advance, so no call can wait for a
// timeout.
import assert from 'node:assert/strict';
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { after, before, test } from 'node:test';
import { freePort, waitFor } from '#testing/scratch.ts';
import { keyOf } from '#model/core/keys.ts';
import { preambleOf } from '#mesh-agent/io/called-port.ts';
import { clusterId, Mesh, MeshClock } from '#mesh-agent/testing/fixture.ts';

let mesh: Mesh;
const ports = { control: 0, admin: 0, queue: 0, web: 0, mq: 0, plain: 0, names: 0, echo: 0 };
const echoAddress = '127.211.0.11';

before(async () => {
  mesh = await Mesh.create('dev', new MeshClock());
  for (const name of Object.keys(ports) as (keyof typeof ports)[]) ports[name] = await freePort();
  for (const name of ['admin', 'queue', 'web'] as const) {
    const greeter = createServer((socket) => void socket.on('error', () => undefined).end(name)).listen(
      ports[name],
      '127.0.0.1',
    );
    mesh.onClose(() => void greeter.close());
  }
  const echo = createSocket('udp4').bind(ports.echo, '127.0.0.1');
  echo.on('message', (datagram, from) => echo.send(datagram, from.port, from.address));
  mesh.onClose(() => void echo.close());
  await mesh.address('127.211.0.9', 'shop-web', { stack: 'shop' });
  await mesh.address('127.211.0.10', 'shop-mq', { stack: 'shop' });
  await mesh.address(echoAddress, 'shop-mq', { port: ports.echo, udp: true });
  await mesh.place({ name: 'shop-web', allow: ['127.9.1.0/24'] });
  const tcp = { protocol: 'tcp', ports: { tcp: ports.admin } } as const;
  await mesh.service('shop-mq', { ...tcp, stack: 'shop', run: { image: 'mq' }, udp_ports: [ports.echo] });
  await mesh.service('plain', tcp);
  await mesh.instance('shop-mq', 'mq-0', ports.mq, { listening_ports: [ports.admin, ports.queue] });
  await mesh.instance('plain', 'plain-0', ports.plain);
  for (const name of ['front', 'shop-web', 'shop-mq', 'plain']) await mesh.placeIdentity(name);
  const extra = [{ port: ports.web, protocol: 'http', app: ports.web, mesh: await freePort() } as const];
  await mesh.place({
    name: 'shop-mq',
    protocol: 'tcp',
    instances: [{ id: 'mq-0', app: ports.admin, mesh: ports.mq, everyPort: true, extra }],
  });
  await mesh.place({
    name: 'plain',
    protocol: 'tcp',
    instances: [{ id: 'plain-0', app: ports.admin, mesh: ports.plain }],
  });
  await mesh.place({ name: 'front', control: ports.control });
  await mesh.start(
    {},
    { names: { port: ports.names, range: '127.211.0.0/16', resolvers: { file: '/nonexistent', port: 1 } } },
  );
  await waitFor('the sidecar', () => mesh.agent.unready() === undefined);
});

after(() => mesh.close());

/** What arrives after `sent`, and how the connection ends. */
function talk(port: number, sent: string | Buffer): Promise<string> {
  return new Promise((resolve) => {
    let received = '';
    const socket = connect(port, '127.0.0.1', () => void socket.write(sent));
    socket.setEncoding('utf8').on('data', (part: string) => (received += part));
    socket.on('end', () => resolve(received)).on('error', ({ message }) => resolve(`${received}${message}`));
  });
}

async function call(service: string, port: number): Promise<string> {
  const answer = await talk(
    ports.control,
    `CONNECT ${service}:${port} HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n`,
  );
  return answer.split('\r\n\r\n').at(-1) ?? '';
}

async function eachPortAnswers(): Promise<void> {
  assert.equal(await call('shop-mq', ports.queue), 'queue');
  assert.equal(await call('shop-mq', ports.admin), 'admin');
  assert.match(await call('shop-mq', 1), /no instance of shop-mq listens at port 1/);
  assert.equal(await call('plain', ports.queue), 'admin', 'outside of a stack, every port leads to the main one');
}

test('in plaintext each port answers for itself, and an app that speaks first does so at once', eachPortAnswers);

/** A UDP client in a container of the stack. */
async function udpClient(): Promise<Socket> {
  const socket = createSocket('udp4').bind(0, '127.9.1.2');
  mesh.onClose(() => void socket.close());
  await once(socket, 'listening');
  socket.connect(ports.names, echoAddress);
  await once(socket, 'connect');
  return socket;
}

async function echoed(socket: Socket, datagram: Buffer): Promise<void> {
  socket.send(datagram);
  assert.deepEqual((await once(socket, 'message'))[0], datagram);
}

const udpConnections = (): number => mesh.agent.connections('shop-mq', 'mq-0')?.inbound ?? 0;

test('datagrams of any size return whole to their client, and many clients keep a limited number of connections', async () => {
  const clients = await Promise.all([udpClient(), udpClient()]);
  for (const size of [0, 1, 1500, 65_000])
    await Promise.all(clients.map((client, at) => echoed(client, Buffer.alloc(size, at))));
  for (let at = 0; at < 260; at++) await echoed(await udpClient(), Buffer.from('query'));
  await waitFor('the oldest connections to end', () => udpConnections() === 256);
  for (const client of clients) await echoed(client, Buffer.from('again'));
});

test('a caller can name no port whose requests are parsed, and none of a service outside of a stack', async () => {
  assert.equal(await talk(ports.mq, preambleOf({ port: ports.queue, isUdp: false })), 'queue');
  assert.match(await talk(ports.mq, preambleOf({ port: ports.web, isUdp: false })), /ECONNRESET/);
  assert.match(await talk(ports.plain, preambleOf({ port: ports.queue, isUdp: false })), /ECONNRESET/);
});

test('an instance that is not ready gets calls only while no ready one has the port', async () => {
  // Its mesh port refuses every call that names a port.
  await mesh.instance('shop-mq', 'mq-1', ports.plain, { state: 'starting', listening_ports: [ports.queue, 2] });
  await waitFor('a call to reach it', async () => /ECONNRESET/.test(await call('shop-mq', 2)));
  for (let round = 0; round < 20; round++) assert.equal(await call('shop-mq', ports.queue), 'queue');
  await mesh.remove(keyOf(clusterId, 'instance', 'shop-mq', 'mq-1'));
});

test('with mTLS each port answers for itself, and a policy refuses callers at each', async () => {
  await mesh.policy('strict', '*', '*', 'strict', true);
  await waitFor('plaintext to be refused', async () =>
    /ECONNRESET/.test(await talk(ports.mq, preambleOf({ port: ports.queue, isUdp: false }))),
  );
  await eachPortAnswers();
  await echoed(await udpClient(), Buffer.from('secured'));
  // The refusal of a caller without networks would wait for them.
  await mesh.address('127.211.0.12', 'front', { stack: 'edge' });
  await mesh.access('closed', '*', 'shop-mq', 'deny');
  await waitFor('the caller to be refused', async () => /ECONNRESET/.test(await call('shop-mq', ports.queue)));
  await echoed(await udpClient(), Buffer.from('on the same network'));
  await mesh.access('pair', 'shop-web', 'shop-mq', 'deny');
  await waitFor('the connections of UDP clients to end', () => udpConnections() === 0);
});
