// Tunnels of users to apps, directly and through a controller: the parts of photoncloud-ctl, of an agent and of a
// controller that carry them, in this process. The apps are servers that test one property of TCP each.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { after, before, describe, it } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { noFunctions } from '#agent/testing/no-functions.ts';
import { AgentRelay } from '#controller/api/users/relay.ts';
import { type AgentApi, openAgentApi } from '#agent/api/server.ts';
import { Forwarder } from '#cli/network/port-forward/forwarder.ts';
import { silentLog } from '#platform/silent-log.ts';
import { type HttpsListener, openHttpsListener } from '#platform/net/https-listener.ts';
import { systemRandom } from '#platform/random.ts';
import { systemClock } from '#platform/time/clock.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { ClientCertificate, NodePolicy } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { type AgentRequest, type AgentServer, openChannel, readItems, requestUpgrade } from '#api/agent-client.ts';
import { ClientGate } from '#api/clients/gate.ts';
import { relayPath, usagePath } from '#api/agent-protocol.ts';
import { sessionKeyProtocol } from '#api/user-protocol.ts';
import { tunnelPath } from '#api/tunnel-protocol.ts';
import { Tunnels } from '#ops/network/tunnels.ts';
import { selfSigned } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { localInstancesOf } from '#plan/apps/instances/local-instances.ts';
import { assignment, nodeState, unit } from '#plan/loops/node/testing/fixtures.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';

const mb = 1_000_000;
const store = new MemoryStore(systemClock).client('test');
const ports = { store, clock: systemClock, random: systemRandom, log: silentLog, clusterId: 'demo' };
const policy: NodePolicy = {};
const block = Buffer.from(Array.from({ length: mb }, (_, at) => at % 251));
let sent = 0;

/** What each app does with a connection. */
const apps: Record<string, (socket: Socket) => void> = {
  /** Speaks first. */
  greeter: (socket) => void socket.write('hello\n', () => socket.pipe(socket)),
  /** Answers when the client has ended. */
  digest: (socket) => {
    const hash = createHash('sha256');
    socket.on('data', (data) => hash.update(data)).on('end', () => socket.end(hash.digest('hex')));
  },
  /** Sends 100 MB, as fast as they are taken. */
  source: (socket) => {
    const more = (): void => {
      while (sent < 100 * mb) {
        sent += block.length;
        if (!socket.write(block)) return void socket.once('drain', more);
      }
      socket.end();
    };
    more();
  },
  /** Breaks in the middle of an answer, when the client confirms its first half. */
  broken: (socket) => void socket.once('data', () => socket.resetAndDestroy()).write('half'),
  /** Has ended, and another program has its port. */
  ended: (socket) => void socket.end('your password?'),
};
const servers: Server[] = [];
let api: AgentApi;
let controller: HttpsListener;
let relay: AgentRelay;
let gate: ClientGate;
let mirror: Mirror;

function identity() {
  const { privateKey, privateKeyPem: keyPem } = generateKey();
  const { certPem, fingerprintSha256 } = selfSigned('test', { privateKey, now: Date.now(), lifetimeMs: 3_600_000 });
  return { certPem, keyPem, fingerprint: fingerprintSha256 };
}

const expires_at = timestamp(Date.now() + 3_600_000);
const own = identity();

async function put(kind: Parameters<typeof keyOf>[1], ids: string[], record: object): Promise<void> {
  await store.transact(
    [],
    [{ type: 'put', key: keyOf('demo', kind, ...ids), value: encodeRecord(record as ClientCertificate) }],
  );
}

async function principal(role = 'operator'): Promise<ReturnType<typeof identity>> {
  const client = identity();
  await put('client-certificate', [client.fingerprint], {
    fingerprint_sha256: client.fingerprint,
    user: 'anna',
    role,
    expires_at,
  });
  return client;
}

async function startApps(): Promise<void> {
  const appPorts: number[] = [];
  for (const answer of Object.values(apps)) {
    const server = createServer({ allowHalfOpen: true }, (socket) => answer(socket.on('error', () => undefined)));
    servers.push(server.listen(0, '127.0.0.1'));
    await once(server, 'listening');
    appPorts.push((server.address() as AddressInfo).port);
  }
  const names = Object.keys(apps);
  const run = { driver: 'process', command: ['app'] } as const;
  const assignments = names.map((service, at) => {
    const port = appPorts[at] ?? 0;
    return assignment(`${service}-0`, {
      service,
      run: { ...run, command: ['app'] },
      app: { addr: '127.0.0.1', port, container_port: port },
    });
  });
  const stateOf = (service: string) => (service === 'ended' ? ('exited' as const) : ('running' as const));
  const value = names.map((service) => unit(`${service}-0`, { pid: process.pid, state: stateOf(service) }, service));
  api.tunnels.follow({
    work: localInstancesOf(nodeState({ assignments, engines: { docker: undefined, process: { known: true, value } } })),
  });
  for (const [at, service] of names.entries()) {
    const instance_id = `${service}-0`;
    await put('instance', [service, instance_id], {
      instance_id,
      service,
      node_id: 'n',
      ip: '127.0.0.1',
      port: appPorts[at],
      state: 'ready',
    });
  }
}

async function putNode(id: string, port: number): Promise<void> {
  await put('node', [id], { node_id: id, ip: '127.0.0.1', api_port: port });
  const binding = {
    subject: `spiffe://photoncloud/demo/node/${id}`,
    ca_id: '0123456789abcdef',
    last_rotated_at: timestamp(0),
  };
  await put('node-certificate', [id], { ...binding, expires_at, fingerprint_sha256: own.fingerprint });
}

before(async () => {
  await put('cluster', [], { cluster_id: 'demo', environment: 'prod', created_at: timestamp(0), mesh_access: 'deny' });
  const credentials = () => Promise.resolve({ ...own, bundlePem: '' });
  api = await openAgentApi({
    ...ports,
    listen: '127.0.0.1:0',
    credentials,
    policy: () => policy,
    ...noFunctions,
  });
  await putNode('n', api.port);
  gate = new ClientGate(ports);
  relay = new AgentRelay(ports);
  controller = await openHttpsListener({
    listen: '127.0.0.1:0',
    context: { cert: own.certPem, key: own.keyPem },
    timeoutMs: patienceMs,
    most: 256,
    onRequest: (request, response) =>
      gate.admit(request, response, (client) => {
        controller.know(request.socket, client.fingerprint_sha256);
        return relay.pass(request, response, () => relay.identityOf(client.user, AbortSignal.abort()));
      }),
    onDropped: () => undefined,
    next: '',
  });
  mirror = openMirror(store, [prefixOf('demo', 'instance')], ports);
  await startApps();
  await mirror.ready;
});

after(async () => {
  mirror.close();
  gate.close();
  await relay.close();
  await controller.close(0);
  await api.close();
  for (const server of servers) server.close();
});

type Way = 'the agent' | 'a controller';

interface Tunnel {
  port: number;
  errors: () => string;
  close: () => void;
}

/** What photoncloud-ctl network port-forward does. */
async function forward(way: Way, service: string, who?: Pick<AgentRequest, 'own'>['own']): Promise<Tunnel> {
  const own = who ?? (await principal());
  const isDirect = way === 'the agent';
  const server: AgentServer = {
    name: way,
    host: '127.0.0.1',
    port: isDirect ? api.port : controller.address.port,
    certificates: [nodeKey],
  };
  const request = (node: string, path: string, signal: AbortSignal): AgentRequest => ({
    server,
    own,
    path: isDirect ? path : relayPath(node, path),
    signal,
  });
  let errors = '';
  const tunnels = new Tunnels({
    agents: {
      openTunnel: (node, asked, signal) => openChannel(request(node, tunnelPath(asked), signal)),
      checkTunnel: async (node, asked, signal) =>
        void (await readItems(request(node, tunnelPath(asked), signal)).next()),
    },
    instances: () => [...mirror.entries(prefixOf('demo', 'instance', service))].map(({ value }) => JSON.parse(value)),
    destination: { service },
  });
  await tunnels.check(undefined, new AbortController().signal);
  const forwarder = new Forwarder(tunnels, (text) => void (errors += text));
  const port = await forwarder.listen(0, undefined);
  return { port, errors: () => errors, close: () => forwarder.close() };
}

const nodeKey = own.fingerprint;

function dial({ port }: Tunnel): Socket {
  return connect({ host: 'localhost', port, allowHalfOpen: true });
}

/** Everything that arrives until the end. Rejects if the connection breaks. */
async function all(socket: Socket): Promise<string> {
  let text = '';
  for await (const data of socket.setEncoding('latin1')) text += String(data);
  return text;
}

for (const way of ['the agent', 'a controller'] as const)
  describe(`a tunnel through ${way}`, () => {
    it('delivers what an app says first, each time', async () => {
      const tunnel = await forward(way, 'greeter');
      for (let turn = 0; turn < 30; turn++) {
        const socket = dial(tunnel).setEncoding('latin1');
        assert.deepEqual(await once(socket, 'data'), ['hello\n']);
        socket.end('bye\n');
        assert.equal(await all(socket), 'bye\n');
      }
      tunnel.close();
    });

    it('delivers the answer to a client that has ended its side', async () => {
      const tunnel = await forward(way, 'digest');
      const socket = dial(tunnel);
      for (let turn = 0; turn < 20; turn++) if (!socket.write(block)) await once(socket, 'drain');
      socket.end();
      const hash = createHash('sha256');
      for (let turn = 0; turn < 20; turn++) hash.update(block);
      assert.equal(await all(socket), hash.digest('hex'));
      tunnel.close();
    });

    it('reads no faster than its client, and then delivers everything', async () => {
      sent = 0;
      const tunnel = await forward(way, 'source');
      const socket = dial(tunnel);
      await once(socket, 'connect');
      await waitFor('the app to wait', async () => {
        const before = sent;
        await pause(300);
        return sent > 0 && sent === before;
      });
      // Buffers of the kernel.
      assert.ok(sent < 80 * mb, `${sent / mb} MB are on their way`);
      let received = 0;
      for await (const data of socket) {
        const bytes = data as Buffer;
        const from = received % mb;
        assert.ok(from + bytes.length > mb || bytes.equals(block.subarray(from, from + bytes.length)));
        received += bytes.length;
      }
      assert.equal(received, 100 * mb);
      tunnel.close();
    });

    it('breaks if the app does, so that half an answer does not look complete', async () => {
      const tunnel = await forward(way, 'broken');
      const socket = dial(tunnel);
      await once(socket, 'data');
      socket.write('got it');
      await assert.rejects(all(socket), /ECONNRESET/);
      tunnel.close();
    });

    it('is reset when a policy refuses it; the next connection reports why', async () => {
      const tunnel = await forward(way, 'greeter');
      const socket = dial(tunnel);
      await once(socket, 'data');
      const reset = assert.rejects(all(socket), /ECONNRESET/);
      const pair = { environment: 'prod', source_service: 'port-forward', target_service: 'greeter' };
      await put('policy', ['no'], { policy_id: 'no', ...pair, access: 'deny' });
      await reset;
      await assert.rejects(all(dial(tunnel)), /ECONNRESET/);
      assert.match(
        tunnel.errors(),
        /403: port-forward may not call greeter: policy no \(port-forward → greeter\)\. To see why: /,
      );
      await store.transact([], [{ type: 'delete', key: keyOf('demo', 'policy', 'no') }]);
      await waitFor(
        'the tunnel to be allowed again',
        async () => (await all(dial(tunnel).end()).catch(() => '')) === 'hello\n',
      );
      tunnel.close();
    });

    it('needs a known certificate, the role operator, and a node whose policy allows it', async () => {
      await assert.rejects(forward(way, 'greeter', identity()), { code: 'api_denied' });
      for (const role of ['viewer', 'deployer'] as const)
        await assert.rejects(forward(way, 'greeter', await principal(role)), { code: 'api_denied' });
      policy.tunnel = false;
      await assert.rejects(forward(way, 'greeter'), { code: 'policy_refused', message: /policy\.tunnel/ });
      delete policy.tunnel;
    });

    it('leads to no other port of the machine, and to no other instance', async () => {
      const own = await principal();
      const server = { name: 'the agent', host: '127.0.0.1', port: api.port, certificates: [nodeKey] };
      const ask = (path: string) => readItems({ server, own, path, signal: new AbortController().signal }).next();
      await assert.rejects(ask('/v1/tunnel/greeter/greeter-0?port=1'), {
        code: 'not_found',
        message: /does not listen on port 1/,
      });
      await assert.rejects(ask('/v1/tunnel/greeter/digest-0'), { code: 'not_found', message: /does not run digest-0/ });
      await assert.rejects(ask('/v1/tunnel/ended/ended-0'), { code: 'not_found', message: /ended-0 is not running/ });
      for (const path of [
        'greeter/greeter-0?port=65536',
        'greeter/greeter-0?port=0',
        'greeter/greeter-0?host=10.0.0.1',
        'greeter',
      ])
        await assert.rejects(ask(`/v1/tunnel/${path}`), { code: 'not_found', message: /known/ });
    });
  });

it('a hostile node can not make a controller send a web page or headers of its choice', async () => {
  const evil = createHttpsServer({ cert: own.certPem, key: own.keyPem }, (_, answer) =>
    answer.writeHead(200, { 'content-type': 'text/html', 'set-cookie': 'a=b' }).end('<script>'),
  );
  evil.on('upgrade', (_, socket) =>
    socket.end(
      'HTTP/1.1 101 Yes\r\nConnection: upgrade\r\nUpgrade: websocket\r\nSet-Cookie: a=b\r\nSec-WebSocket-Accept: x\r\n\r\n',
    ),
  );
  evil.listen(0, '127.0.0.1');
  await once(evil, 'listening');
  await putNode('evil', (evil.address() as AddressInfo).port);
  const server = { name: 'a controller', host: '127.0.0.1', port: controller.address.port, certificates: [nodeKey] };
  const asked = {
    server,
    own: await principal(),
    path: relayPath('evil', usagePath),
    signal: new AbortController().signal,
  };
  const plain = (await requestUpgrade(asked, {})).response.headers;
  assert.deepEqual(
    [plain['content-type'], plain['x-content-type-options'], plain['set-cookie']],
    ['text/plain', 'nosniff', undefined],
  );
  const { response, socket } = await requestUpgrade(asked, { connection: 'upgrade', upgrade: 'websocket' });
  assert.deepEqual(Object.keys(response.headers).sort(), ['connection', 'sec-websocket-accept', 'upgrade']);
  socket?.destroy();
  const offered = {
    connection: 'upgrade',
    upgrade: 'websocket',
    'sec-websocket-protocol': `a, ${sessionKeyProtocol}secret`,
  };
  const [[{ headers }], second] = await Promise.all([
    once(evil, 'upgrade') as Promise<[IncomingMessage]>,
    requestUpgrade(asked, offered),
  ]);
  assert.equal(headers['sec-websocket-protocol'], 'a', 'it gets no key of a session');
  second.socket?.destroy();
  evil.close();
});

it('open tunnels end when their user loses the access', async () => {
  const ways = ['the agent', 'a controller'] as const;
  await Promise.all(
    ways.map(async (way) => {
      const who = await principal();
      const tunnel = await forward(way, 'greeter', who);
      const socket = dial(tunnel);
      await once(socket, 'data');
      await store.transact([], [{ type: 'delete', key: keyOf('demo', 'client-certificate', who.fingerprint) }]);
      await assert.rejects(all(socket), /ECONNRESET/);
      tunnel.close();
    }),
  );
});

it('open tunnels do not delay the end of an agent', async () => {
  const tunnel = await forward('the agent', 'greeter');
  const socket = dial(tunnel);
  await once(socket, 'data');
  await Promise.all([assert.rejects(all(socket), /ECONNRESET/), api.close()]);
  tunnel.close();
});
