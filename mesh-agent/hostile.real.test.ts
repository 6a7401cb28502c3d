// Hostile input on every port of the real program: other callers are served, memory and descriptors stay limited, and
// the program survives. `make soak-mesh` runs it for ten minutes, with a new seed.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createTcpServer } from 'node:net';
import { after, before, describe, it } from 'node:test';
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls';
import { seed } from '#model/testing/seed.ts';
import { type RunningEtcd, startEtcd } from '#testing/etcd.ts';
import { freePort, waitFor } from '#testing/scratch.ts';
import { seededRandom } from '#platform/testing/seeded-random.ts';
import { Mesh } from './testing/fixture.ts';
import { attacks, type Doors, open } from './testing/hostile.ts';
import { Neighbours } from './testing/neighbours.ts';
import { ask, Program } from './testing/program.ts';

const seconds = Number(process.env['FUZZ_S'] ?? 4);
/** An idle process has 120 MB; thousands of simultaneous streams and uncollected garbage make the rest. */
const maxBytes = 600 * 1024 * 1024;

interface CallerPorts {
  control: number;
  upstream: number;
  echo: number;
}

let mesh: Mesh;
let etcd: RunningEtcd;
let program: Program;
/** The calls of `local` pass the program once, and those of `strict` twice, with mTLS. */
const callers = ['local', 'strict'] as const;
type Caller = (typeof callers)[number];
let ports: Record<Caller, CallerPorts>;
let doors: Doors;
let stranger: SecureContext;
let neighbours: Neighbours;

before(async () => {
  [mesh, etcd] = await Promise.all([Mesh.create(), startEtcd()]);
  [mesh.endpoint = ''] = etcd.endpoints;
  const web = createServer((req, res) => void req.resume().on('end', () => res.end('ok')));
  const tcp = createTcpServer((socket) => void socket.on('error', () => undefined).pipe(socket));
  const webPort = await freePort();
  const tcpPort = await freePort();
  const webMesh = await freePort();
  const tcpMesh = await freePort();
  await once(web.listen(webPort, '127.0.0.1'), 'listening');
  await once(tcp.listen(tcpPort, '127.0.0.1'), 'listening');
  mesh.onClose(() => {
    web.closeAllConnections();
    web.close();
    tcp.close();
  });
  await mesh.service('web');
  await mesh.service('echo', { protocol: 'tcp', ports: { tcp: 1 } });
  await mesh.instance('web', 'web-0', webMesh);
  await mesh.instance('echo', 'echo-0', tcpMesh);
  // So that plaintext is parsed too.
  await mesh.policy('all', '*', '*', 'permissive', false);
  await mesh.policy('strict', 'strict', '*', 'permissive', true);
  for (const name of [...callers, 'web', 'echo']) await mesh.placeIdentity(name);
  await mesh.place({ name: 'web', instances: [{ id: 'web-0', app: webPort, mesh: webMesh }] });
  await mesh.place({ name: 'echo', protocol: 'tcp', instances: [{ id: 'echo-0', app: tcpPort, mesh: tcpMesh }] });
  ports = { local: await placeCaller('local'), strict: await placeCaller('strict') };
  const { certPem: cert, keyPem: key } = mesh.issue('stranger');
  stranger = createSecureContext({ cert, key });
  program = await Program.start(mesh);
  const { control, upstream } = ports.local;
  doors = { mesh: webMesh, control, upstream, admin: program.socketPath, health: program.health };
  neighbours = new Neighbours([
    ...callers.flatMap((caller) => [() => callWeb(ports[caller]), () => callEcho(ports[caller])]),
    callDirectly,
  ]);
  await waitFor('calls of the neighbours to succeed', () => neighbours.answered > 10);
});

after(async () => {
  await neighbours.end();
  await mesh.close();
  await etcd.stop();
});

async function placeCaller(name: Caller): Promise<CallerPorts> {
  const control = await freePort();
  const upstream = await freePort();
  const echo = await freePort();
  const upstreams = [
    { service: 'web', port: upstream },
    { service: 'echo', port: echo },
  ];
  await mesh.place({ name, control, upstreams });
  return { control, upstream, echo };
}

async function callWeb({ control }: CallerPorts): Promise<string> {
  return (await ask({ port: control }, 'http://web/')).text;
}

async function callEcho({ echo }: CallerPorts): Promise<string> {
  const socket = open(echo);
  socket.end('ok');
  return (await socket.toArray()).join('');
}

/** With its own handshake. */
async function callDirectly(): Promise<string> {
  const socket = connectTls({
    port: doors.mesh,
    host: '127.0.0.1',
    secureContext: stranger,
    rejectUnauthorized: false,
  });
  socket.write('GET / HTTP/1.1\r\nHost: web\r\nConnection: close\r\n\r\n');
  return /ok$/.exec((await socket.toArray()).join(''))?.[0] ?? 'no response';
}

/** What must hold after each attack. */
async function unharmed(): Promise<void> {
  assert.ok(program.isRunning, program.said);
  const { answered } = neighbours;
  await waitFor('further calls of the neighbours to succeed', () => neighbours.answered > answered + 4);
  assert.deepEqual(neighbours.failed.splice(0), []);
  assert.ok(program.memoryBytes() < maxBytes, `${program.memoryBytes()} bytes`);
}

describe('hostile input', () => {
  for (const [at, [name, attack]] of Object.entries(attacks).entries()) {
    it(name, async () => {
      const random = seededRandom(seed + at);
      const endsAt = performance.now() + (seconds * 1000) / Object.keys(attacks).length;
      do {
        for (const { control, upstream } of Object.values(ports)) {
          await attack({ ...doors, control, upstream }, random);
          await unharmed();
        }
      } while (performance.now() < endsAt);
    });
  }

  it('an oversized header section gets 431 before it ends', async () => {
    const head = `GET / HTTP/1.1\r\nHost: web\r\n${'x-more: and more\r\n'.repeat(5000)}`;
    for (const [name, door] of Object.entries(doors)) {
      const socket = open(door);
      socket.write(head);
      const [answer] = (await once(socket, 'data')) as [Buffer];
      assert.match(answer.toString('latin1'), /^HTTP\/1\.1 431 /, name);
      socket.destroy();
    }
  });

  it('5,000 idle connections', async () => {
    const before = program.descriptors();
    const idle = Array.from({ length: 5000 }, (_, at) => open(at % 10 === 0 ? doors.control : doors.mesh));
    await Promise.all(
      idle.map((socket) => new Promise((resolve) => socket.once('connect', resolve).once('close', resolve))),
    );
    await unharmed();
    for (const socket of idle) socket.destroy();
    await waitFor('the descriptors to be released', () => program.descriptors() < before + 50);
  });
});
