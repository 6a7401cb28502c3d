// Calls to a service with subsets, through real sockets: the checks of the callee, and what the caller learns of them.
import assert from 'node:assert/strict';
import { createServer as createHttpServer } from 'node:http';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { startFaultyProxy } from '#testing/faulty-proxy.ts';
import { freePort, patienceMs, waitFor } from '#testing/scratch.ts';
import { parseCalledName } from '#model/core/address.ts';
import type { ServiceInstance, Subset } from '#model/core/generated.ts';
import { defaultLimits } from '#mesh-agent/io/limits.ts';
import { serverNameOfPart } from '#mesh-agent/io/server-names.ts';
import { lookUp } from '#mesh-agent/names/testing/dns.ts';
import { Mesh, MeshClock } from '#mesh-agent/testing/fixture.ts';

const byHttp: Subset[] = [
  { name: 'primary', port: 8008, path: '/primary' },
  { name: 'standby', port: 8008, path: '/standby' },
];
const containers = { app: '127.9.1.2', db: '127.9.2.2' };
const hosts = ['db', 'db.primary', 'db.standby', 'db.0', 'db.1', 'db.0:8008'];
const addressOf = (host: string): string => `127.211.0.${10 + hosts.indexOf(host)}`;
/** Only a check decides, never a time limit. */
const patient = {
  subsetPauseMs: 20,
  subsetCheckMs: patienceMs,
  subsetHoldsMs: 2 * patienceMs,
  discoveryMs: patienceMs,
};

interface Talk {
  /** The first bytes from the app, or the error. */
  greeting: Promise<string>;
  ended: Promise<string>;
  socket: Socket;
}

function talk(socket: Socket): Talk {
  const ended = new Promise<string>((resolve) =>
    socket.on('error', ({ message }) => resolve(message)).on('close', () => resolve('closed')),
  );
  const first = new Promise<string>((resolve) => socket.setEncoding('utf8').on('data', resolve));
  return { socket, ended, greeting: Promise.race([first, ended]) };
}

async function listen(mesh: Mesh, server: Server): Promise<number> {
  const port = await freePort();
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
  mesh.onClose(() => void server.close());
  return port;
}

/**
 * An instance whose app greets with its id, responds to `ROLE`, and echoes all else. With the role `frozen`, its API
 * does not respond.
 */
async function startMember(mesh: Mesh, slot: number, role: string) {
  const id = `db-${slot}`;
  const state = { role, checks: 0 };
  const app = createServer((socket) => {
    socket.on('error', () => undefined).write(id);
    socket.on('data', (text) => socket.write(String(text) === 'ROLE\r\n' ? `role:${state.role}` : text));
  });
  const api = createHttpServer((request, response) => {
    state.checks++;
    if (state.role !== 'frozen') response.writeHead(request.url === `/${state.role}` ? 200 : 503).end();
  });
  mesh.onClose(() => api.closeAllConnections());
  const extra = { port: 8008, protocol: 'tcp', app: await listen(mesh, api), mesh: await freePort() } as const;
  const config = { id, app: await listen(mesh, app), mesh: await freePort(), extra: [extra] };
  const cable = await startFaultyProxy(`http://127.0.0.1:${config.mesh}`);
  mesh.onClose(() => cable.close());
  const ports = [{ port: 8008, protocol: extra.protocol, app_port: extra.app, mesh_port: extra.mesh }];
  const record = (rest: Partial<ServiceInstance> = {}) =>
    mesh.instance('db', id, cable.port, { slot, extra_ports: ports, ...rest });
  await record();
  return Object.assign(state, { cable, config, record });
}

/** Starts a primary and a standby, in an environment whose calls are plaintext by default. */
async function startScene(t: TestContext, { clock, subsets = byHttp }: { clock?: MeshClock; subsets?: Subset[] } = {}) {
  const mesh = await Mesh.create('dev', clock);
  t.after(() => mesh.close());
  await mesh.cluster({ mesh_access: 'deny' });
  await mesh.access('app-db', 'app', 'db', 'allow');
  await mesh.service('app');
  await mesh.service('db', { protocol: 'tcp', ports: { tcp: 5432 }, extra_ports: [{ port: 8008 }], subsets: byHttp });
  const members = [await startMember(mesh, 0, 'primary'), await startMember(mesh, 1, 'standby')] as const;
  for (const host of hosts) await mesh.address(addressOf(host), 'db', parseCalledName(host));
  for (const name of ['app', 'db']) await mesh.placeIdentity(name);
  await mesh.place({ name: 'app', allow: ['127.9.1.0/24'] });
  const instances = members.map(({ config }) => ({ ...config, subsets }));
  await mesh.place({ name: 'db', protocol: 'tcp', allow: ['127.9.2.0/24'], instances });
  const port = await freePort();
  await mesh.start(clock ? {} : patient, {
    names: { port, range: '127.211.0.0/16', resolvers: { file: '/nonexistent', port: 1 } },
  });
  const reported = (): string =>
    (mesh.agent.services().find(({ service }) => service === 'db')?.subsets ?? []).join(' ');
  await waitFor(
    'the sidecar',
    () => mesh.agent.unready() === undefined && (subsets.length === 0 || reported().includes(' ')),
  );
  const open = (host: string, from = containers.app): Talk => {
    const socket = connect({ host: addressOf(host), port, localAddress: from });
    mesh.onClose(() => void socket.destroy());
    return talk(socket);
  };
  return { members, mesh, open, port, reported, call: (host: string) => open(host).greeting };
}

async function assertOpen({ ended, socket }: Talk): Promise<void> {
  const echo = new Promise((resolve) => socket.once('data', resolve).write('again'));
  assert.equal(await Promise.race([echo, ended]), 'again');
}

test('the name of a service leads to its first subset, and each subset and slot has a name', async (t) => {
  const { call, port, reported } = await startScene(t);
  assert.equal(reported(), 'db-0,primary db-1,standby');
  const reached = { db: 'db-0', 'db.primary': 'db-0', 'db.standby': 'db-1', 'db.0': 'db-0', 'db.1': 'db-1' };
  const resolve = (name: string): Promise<string> => lookUp({ address: '127.211.0.1', port }, containers.app, name);
  for (const [host, id] of Object.entries(reached)) {
    assert.equal(await resolve(`${host}.mesh`), `NOERROR A ${addressOf(host)}`);
    for (let round = 0; round < 8; round++) assert.equal(await call(host), id, host);
  }
  for (const name of ['db.2.mesh', 'db.other.mesh']) assert.equal(await resolve(name), 'NXDOMAIN');
});

test('in a failover that no record shows, connections to both subsets end, and those to a slot stay', async (t) => {
  const { call, members, open, reported } = await startScene(t);
  const [previous, next] = members;
  await next.record({ state: 'unhealthy' });
  const writer = open('db');
  const reader = open('db.standby');
  const peer = open('db.0');
  assert.deepEqual(await Promise.all([writer, reader, peer].map(({ greeting }) => greeting)), ['db-0', 'db-1', 'db-0']);
  previous.role = 'none';
  assert.match(await writer.ended, /ECONNRESET/);
  assert.equal(reported(), 'db-1,standby');
  await assertOpen(reader);
  next.role = 'primary';
  assert.match(await reader.ended, /ECONNRESET/);
  await waitFor('the new primary', async () => (await call('db')) === 'db-1');
  await assertOpen(peer);
  assert.equal(await call('db.0'), 'db-0');
});

test('the callee refuses and resets calls by itself, whatever the caller believes', async (t) => {
  const { members, mesh } = await startScene(t);
  const { certPem: cert, keyPem: key } = mesh.issue('app');
  const direct = (slot: 0 | 1, part?: string): Talk => {
    const to = {
      host: '127.0.0.1',
      port: members[slot].config.mesh,
      ...(part && { servername: serverNameOfPart(part) }),
    };
    return talk(connectTls({ ...to, cert, key, rejectUnauthorized: false }));
  };
  for (const refused of [direct(1), direct(1, 'primary'), direct(0, 'standby')])
    assert.match(await refused.greeting, /ECONNRESET/);
  const writer = direct(0);
  assert.equal(await writer.greeting, 'db-0');
  members[0].role = 'standby';
  assert.match(await writer.ended, /ECONNRESET/);
});

test('only the service itself reaches its extra ports, and it needs no policy', async (t) => {
  const { call, mesh, open } = await startScene(t);
  const ask = (from: string): Promise<string> => {
    const { greeting, socket } = open('db.0:8008', from);
    socket.write('GET /primary HTTP/1.0\r\n\r\n');
    return greeting;
  };
  assert.match(await ask(containers.db), /^HTTP\/1\.1 200/);
  assert.match(await ask(containers.app), /ECONNRESET/);
  assert.ok(mesh.refusals().includes('peers_only'));
  await mesh.access('app-db', 'app', 'db', 'deny');
  for (const host of ['db', 'db.standby', 'db.1'])
    await waitFor(`${host} to refuse`, async () => /ECONNRESET/.test(await call(host)));
});

test('a draining instance gets calls only if its subset has no other, and its slot leads to it until it has a successor', async (t) => {
  const { call, members, mesh, open } = await startScene(t);
  const [leaving, other] = members;
  await leaving.record({ desired: 'draining', state: 'draining' });
  const writer = open('db');
  assert.deepEqual([await writer.greeting, await call('db.0')], ['db-0', 'db-0']);
  other.role = 'primary';
  await waitFor('the other instance', async () => (await call('db')) === 'db-1');
  for (let round = 0; round < 12; round++) assert.equal(await call('db'), 'db-1');
  await assertOpen(writer);
  await mesh.instance('db', 'db-next', other.config.mesh, { slot: 0, state: 'starting' });
  await waitFor('the successor', async () => (await call('db.0')) === 'db-1');
});

test('a check can send text and expect text, and the log has the responses that did not pass', async (t) => {
  const subsets = ['primary', 'standby'].map((name) => ({ name, send: 'ROLE\r\n', expect: `role:${name}` }));
  const { call, members, mesh } = await startScene(t, { subsets });
  assert.deepEqual([await call('db'), await call('db.standby')], ['db-0', 'db-1']);
  members[0].role = 'lost';
  await waitFor('the log', () =>
    mesh.logLines.some(({ responses }) => String(responses).includes('standby: db-0role:lost')),
  );
});

test('instances of a revision without subsets count as in the first one', async (t) => {
  const { call } = await startScene(t, { subsets: [] });
  const seen = new Set<string>();
  await waitFor('both instances', async () => seen.add(await call('db')).size === 2);
  assert.deepEqual([...seen].sort(), ['db-0', 'db-1']);
});

test('a caller resets its connections to a machine that is silent', async (t) => {
  const clock = new MeshClock();
  const { members, open } = await startScene(t, { clock });
  const writer = open('db');
  assert.equal(await writer.greeting, 'db-0');
  members[0].cable.halfOpen(true);
  await clock.advance(defaultLimits.subsetHoldsMs);
  assert.match(await writer.ended, /ECONNRESET/);
});

test('an instance whose app does not respond to its check leaves its subset', async (t) => {
  const clock = new MeshClock();
  const { members, open, reported } = await startScene(t, { clock });
  const [primary] = members;
  const writer = open('db');
  assert.equal(await writer.greeting, 'db-0');
  primary.role = 'frozen';
  primary.checks = 0;
  await clock.advance(defaultLimits.subsetPauseMs);
  await waitFor('the check', () => primary.checks > 0);
  await assertOpen(writer);
  await clock.advance(defaultLimits.subsetCheckMs);
  assert.match(await writer.ended, /ECONNRESET/);
  assert.doesNotMatch(reported(), /db-0/);
});
