// TCP and UDP routes, through real sockets. The clock advances only if a test says so.
import assert from 'node:assert/strict';
import { createSocket, type Socket as DatagramSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { afterEach, beforeEach, test } from 'node:test';
import { freePort, waitFor } from '#testing/scratch.ts';
import type { StreamConfig } from '#mesh-agent/config/config.ts';
import { preambleOf } from '#mesh-agent/io/called-port.ts';
import { Mesh, MeshClock } from '#mesh-agent/testing/fixture.ts';

let mesh: Mesh;
let clock: MeshClock;
const ports = { app: 0, hidden: 0, mesh: 0, first: 0, second: 0, third: 0, upstream: 0 };

beforeEach(async () => {
  clock = new MeshClock();
  mesh = await Mesh.create('dev', clock);
  for (const name of Object.keys(ports) as (keyof typeof ports)[]) ports[name] = await freePort();
  const echo = createServer((socket) => void socket.on('error', () => undefined).pipe(socket)).listen(
    ports.app,
    '127.0.0.1',
  );
  const hidden = createServer((socket) => void socket.end('hidden')).listen(ports.hidden, '127.0.0.1');
  const udp = createSocket('udp4').bind(ports.app, '127.0.0.1');
  // The port of the sidecar's socket shows whether a client has kept its flow.
  udp.on('message', (_datagram, from) => udp.send(String(from.port), from.port, from.address));
  mesh.onClose(() => void [echo.close(), hidden.close(), udp.close()]);
  const service = {
    protocol: 'tcp',
    ports: { tcp: ports.app },
    stack: 'shop',
    run: { image: 'db' },
    udp_ports: [ports.app],
  } as const;
  await mesh.service('shop-db', { ...service, udp_ports: [ports.app], routes: [{ listen: ports.first }] });
  await mesh.instance('shop-db', 'db-0', ports.mesh);
  for (const name of ['ingress', 'shop-db']) await mesh.placeIdentity(name);
  await mesh.place({
    name: 'shop-db',
    protocol: 'tcp',
    instances: [{ id: 'db-0', app: ports.app, mesh: ports.mesh, everyPort: true }],
  });
});

afterEach(() => mesh.close());

const tcp = (listen: number): StreamConfig => ({ listen, protocol: 'tcp', service: 'shop-db', addresses: [] });
const udp = (listen: number): StreamConfig => ({ ...tcp(listen), protocol: 'udp', port: ports.app });

async function serve(streams: StreamConfig[], clientConnections = 4096): Promise<void> {
  await mesh.place({ name: 'ingress', streams, upstreams: [{ service: 'shop-db', port: ports.upstream }] });
  if (mesh.agents.length > 0) await mesh.agent.reload();
  else await mesh.start({ clientConnections });
  await waitFor('the sidecar', () => mesh.agent.unready() === undefined);
}

const closed = (): unknown => mesh.agent.services().find(({ service }) => service === 'ingress')?.closed_streams;

function client(port: number, localAddress = '127.0.0.1'): Socket {
  const socket = connect({ port, host: '127.0.0.1', localAddress }).on('error', () => undefined);
  mesh.onClose(() => void socket.destroy());
  return socket;
}

/** Whether the bytes return, rather than that the connection closes. */
function echoes(socket: Socket, sent: Buffer = Buffer.from('hello')): Promise<boolean> {
  socket.write(sent);
  return new Promise((resolve) =>
    socket.once('data', (found: Buffer) => resolve(sent.equals(found))).once('close', () => resolve(false)),
  );
}

async function udpClient(from: string, to = '127.0.0.1'): Promise<DatagramSocket> {
  const socket = createSocket('udp4').bind(0, from);
  mesh.onClose(() => void socket.close());
  socket.connect(ports.first, to);
  await once(socket, 'connect');
  return socket;
}

async function flowOf(socket: DatagramSocket): Promise<string> {
  socket.send('?');
  return String((await once(socket, 'message'))[0]);
}

test('connections and flows continue while other routes are added, changed and removed', async () => {
  await serve([tcp(ports.first), udp(ports.first), tcp(ports.second)]);
  const socket = client(ports.first);
  const datagrams = await udpClient('127.0.0.1');
  assert.ok(await echoes(socket));
  const flow = await flowOf(datagrams);
  await serve([tcp(ports.first), udp(ports.first), { ...tcp(ports.second), service: 'other' }, tcp(ports.third)]);
  assert.equal(closed(), undefined);
  assert.deepEqual([await echoes(client(ports.second)), await echoes(client(ports.third))], [false, true]);
  await serve([tcp(ports.first), udp(ports.first)]);
  assert.equal(await echoes(client(ports.third)), false);
  assert.ok(await echoes(socket));
  assert.equal(await flowOf(datagrams), flow);
});

test('a client cannot name another port of the container, although the sidecars use plaintext', async () => {
  await serve([tcp(ports.first)]);
  assert.ok(await echoes(client(ports.first), preambleOf({ port: ports.hidden, isUdp: false })));
});

test('routes are allowed under mesh_access deny, and a policy against ingress ends their connections', async () => {
  await mesh.cluster({ mesh_access: 'deny' });
  await serve([tcp(ports.first)]);
  const socket = client(ports.first);
  assert.ok(await echoes(socket));
  const ended = new Promise((resolve) => socket.once('close', resolve));
  await mesh.access('closed', 'ingress', 'shop-db', 'deny');
  await ended;
  assert.equal(await echoes(client(ports.first)), false);
});

test('a port that another program offers to share is reported and not taken, until that program has ended', async () => {
  const other = createServer().listen({ port: ports.first, host: '0.0.0.0', reusePort: true });
  const datagrams = createSocket({ type: 'udp4', reusePort: true, reuseAddr: true }).bind(ports.first);
  await Promise.all([once(other, 'listening'), once(datagrams, 'listening')]);
  await serve([tcp(ports.first), udp(ports.first), tcp(ports.second)]);
  assert.deepEqual(closed(), { [`${ports.first}/tcp`]: 'EADDRINUSE', [`${ports.first}/udp`]: 'EADDRINUSE' });
  assert.ok(await echoes(client(ports.second)));
  other.close();
  datagrams.close();
  await waitFor('the ports', async () => (await clock.advance(1000), closed() === undefined));
  assert.ok(await echoes(client(ports.first)));
});

test('one address gets a part of a route, a route a part of all, and Caddy keeps its connections', async () => {
  await serve([tcp(ports.first), tcp(ports.second), tcp(ports.third)], 32);
  const opened = async (port: number, hosts: number[]): Promise<number> => {
    let count = 0;
    for (const host of hosts) if (await echoes(client(port, `127.0.1.${host}`))) count++;
    return count;
  };
  assert.equal(await opened(ports.first, [1, 1, 1]), 2);
  assert.equal(await opened(ports.first, [2, 2, 3, 3, 4, 4, 5]), 6);
  assert.equal(await opened(ports.second, [1, 1, 2, 2, 3, 3, 4, 4]), 8);
  assert.equal(await opened(ports.third, [6]), 0);
  // The sidecar would wait for the rest of a text, as Caddy speaks HTTP.
  assert.ok(await echoes(client(ports.upstream), Buffer.alloc(32)));
});

test('an address that opens and closes connections without a pause is refused for a while', async () => {
  await serve([tcp(ports.first)], 32);
  const briefly = async (): Promise<boolean> => {
    const socket = client(ports.first);
    const isServed = await echoes(socket);
    socket.destroy();
    await waitFor('its end', () => mesh.agent.live('shop-db').length === 0);
    return isServed;
  };
  assert.deepEqual([await briefly(), await briefly(), await briefly()], [true, true, false]);
  await clock.advance(4000);
  assert.ok(await briefly());
});

test('the UDP flows of one address replace only each other, and those of many addresses stay limited', async () => {
  await serve([udp(ports.first)]);
  const flows = (): number => mesh.agent.connections('shop-db', 'db-0')?.inbound ?? 0;
  const steady = await udpClient('127.0.2.1');
  const flow = await flowOf(steady);
  for (let at = 0; at < 70; at++) await flowOf(await udpClient('127.0.2.2'));
  await waitFor('its oldest flows to end', () => flows() === 65);
  assert.equal(await flowOf(steady), flow);
  for (let at = 0; at < 460; at++) await flowOf(await udpClient(`127.0.3.${1 + (at % 10)}`));
  await waitFor('the oldest flows to end', () => flows() === 512);
});
