// photoncloud-ctl network port-forward in a cluster with two nodes.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get } from 'node:http';
import { type AddressInfo, createServer } from 'node:net';
import { after, before, test } from 'node:test';
import { type Cluster, startCluster } from '#testing/cluster.ts';
import { freePort, type Program, waitFor } from '#testing/scratch.ts';
import {
  apply,
  type Manifest,
  nodesActive,
  nodesOf,
  probing,
  readyInstances,
  rollOut,
} from '#e2e/scenarios/support.ts';
import { startCtl } from '#e2e/scenarios/followers.ts';

let cluster: Cluster;

before(async () => {
  cluster = await startCluster({ name: 'forward', nodes: 2, firstHost: 207, caddy: false });
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
  await rollOut(cluster, web(1));
  await readyInstances(cluster, 'web', 2);
});

after(() => cluster?.stop());

/** Answers with its version, and at another port with `admin`. */
const script = `
const { createServer } = require('node:http');
createServer((_, answer) => answer.end(process.env.VERSION)).listen(process.env.PORT, process.env.HOST);
createServer((_, answer) => answer.end('admin')).listen(process.env.ADMIN, process.env.HOST).on('error', () => undefined);
`;
/** During an update, two versions run beside each other. */
const adminPorts = { 1: await freePort('0.0.0.0'), 2: await freePort('0.0.0.0') };

const web = (version: 1 | 2): Manifest => ({
  name: 'web',
  protocol: 'http',
  ports: { http: 8080 },
  replicas: 2,
  run: {
    driver: 'process',
    command: [process.execPath, '-e', script],
    env: { VERSION: `${version}`, ADMIN: `${adminPorts[version]}` },
  },
  health: { type: 'http', path: '/', ...probing },
});

/** Starts the command, and resolves to the local ports. */
async function forward(...args: string[]): Promise<{ program: Program; ports: number[] }> {
  const program = startCtl(cluster, 'network', 'port-forward', ...args);
  await waitFor('the ports to be open', () => program.log().includes('→') || !program.running());
  return { program, ports: [...program.log().matchAll(/^localhost:(\d+) → /gm)].map(([, port]) => Number(port)) };
}

/** The answer to a request over a new connection. */
async function ask(port = 0): Promise<string> {
  const request = get({ host: 'localhost', port, agent: false });
  const [response] = (await once(request, 'response')) as [NodeJS.ReadableStream];
  let text = '';
  for await (const part of response) text += String(part);
  return text;
}

test('while a service is updated, each new connection works', async () => {
  const { ports, program } = await forward('web');
  const updated = new AbortController();
  const versions = new Set([await ask(ports[0])]);
  const asking = (async () => {
    while (!updated.signal.aborted) versions.add(await ask(ports[0]));
  })();
  await Promise.race([asking, rollOut(cluster, web(2)).then(() => readyInstances(cluster, 'web', 2))]);
  updated.abort();
  await asking;
  assert.equal(await ask(ports[0]), '2');
  assert.deepEqual([...versions], ['1', '2']);
  assert.equal(await program.stop('SIGINT'), 0, program.log());
});

test('several ports lead to ports of one instance', async () => {
  const [instance] = await readyInstances(cluster, 'web', 2);
  const { ports, program } = await forward(instance?.instance_id ?? '', '0:8080', `:${adminPorts[2]}`);
  assert.deepEqual(await Promise.all(ports.map(ask)), ['2', 'admin']);
  assert.equal(await program.stop('SIGINT'), 0, program.log());
});

test('errors name the fault: a port in use, unknown names and ports, a service without a ready instance', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await apply(cluster, { ...web(1), name: 'idle', replicas: 0 });
  const cases: [args: string[], code: number, error: RegExp][] = [
    [['web', 'http'], 2, /"http" is not a pair of ports/],
    [['web', String(port)], 1, /could not listen \(EADDRINUSE\)/],
    [['webb'], 1, /there is no service\/webb .*did you mean web\?/],
    [['idle'], 1, /no instance of idle is ready\. To see why: photoncloud-ctl why idle/],
    [['web', '0:1'], 1, /does not listen on port 1/],
  ];
  for (const [args, code, error] of cases) {
    const out = await cluster.ctl(['network', 'port-forward', ...args]);
    assert.deepEqual([out.code, out.stdout], [code, ''], out.stderr);
    assert.match(out.stderr, error);
  }
  server.close();
});
