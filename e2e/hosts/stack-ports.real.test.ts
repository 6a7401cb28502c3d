// Stacks on two machines, each with its own Docker: a name leads to every port of a container, and networks connect and confine.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { benchImage, demoImages, ensureImages } from '#e2e/harness/images.ts';
import { createScratch, type Scratch } from '#e2e/harness/scratch.ts';
import { type DockerEngineHandle, ensureDocker } from '#e2e/harness/servers/dockerd.ts';
import { apply, containers, docker, eventually, instances, nodesActive, nodesOf, policyOf } from '#e2e/scenarios/support.ts';
import { replyTo, startResolver } from '#mesh-agent/names/testing/dns.ts';
import { type HostsScene, startHosts } from './hosts.ts';

let scratch: Scratch;
let engine: DockerEngineHandle;
let scene: HostsScene;
let resolver: { close(): void };
let outside: Server;

/** A server that speaks first: it sends its name. */
const greeter = (port: number, name: string): string => `/busybox nc -ll -p ${port} -e /busybox echo ${name}`;

function container(zone: string, script: string, keys: object = {}): object {
  const deploy = { placement: { constraints: [`node.labels.zone == ${zone}`] } };
  return { image: benchImage, command: ['/busybox', 'sh', '-c', `${script} & /busybox sleep 9999`], deploy, ...keys };
}

/** Listens at its own name, and serves what it got from a call to that name. At UDP port 53, it answers each query with NXDOMAIN. */
const broker = `
  http.createServer((_, answer) => answer.end('itself')).listen(9093, 'broker', async () => {
    const text = await (await fetch('http://broker:9093')).text();
    net.createServer((socket) => socket.on('error', () => {}).end(text)).listen(9092, 'broker');
  });
  const udp = dgram.createSocket('udp4').bind(53);
  udp.on('message', (query, from) => udp.send(query.fill(Buffer.from([0x81, 0x83]), 2, 4), from.port, from.address));
`;

const stacks = {
  shop: {
    services: {
      // Nothing listens at its main port.
      mq: container('a', `${greeter(15_672, 'admin')} & ${greeter(5672, 'queue')}`, { expose: [9229, 15_672] }),
      db: container('a', greeter(3306, 'db'), { networks: ['default', 'back'] }),
      broker: container('a', '', { image: demoImages[0], entrypoint: ['/node', '-e'], command: [broker], expose: ['53/udp'] }),
      near: container('a', 'true'),
      far: container('b', greeter(80, 'far'), { networks: ['default', 'proxy'] }),
      inner: container('b', 'true', { networks: ['back'] }),
    },
    networks: { back: { internal: true }, proxy: { external: true } },
  },
  edge: { services: { caddy: container('a', greeter(443, 'caddy')) }, networks: { default: { name: 'proxy' } } },
};

before(async () => {
  [scratch, engine] = await Promise.all([createScratch('stack-ports'), ensureDocker()]);
  const resolvConf = join(scratch.dir, 'resolv.conf');
  writeFileSync(resolvConf, '');
  scene = await startHosts(engine, { name: 'stack-ports', hosts: 2, resolvConf, hasFirewall: true });
  const { cluster, gateway, hosts } = scene;
  await ensureImages(hosts[0]?.docker ?? assert.fail());
  resolver = await startResolver(gateway, 53, (query) => replyTo(query, [{ type: 'A', name: 'outside.example', data: gateway }]));
  outside = createServer((_request, answer) => answer.end('outside')).listen(8099, gateway);
  writeFileSync(resolvConf, `nameserver ${gateway}\n`);
  await apply(cluster, ...nodesOf(cluster, (node) => ({ ...node, roles: ['worker'], app_addr: '127.0.0.1' })));
  await nodesActive(cluster);
  const deployments = Object.entries(stacks).map(([name, content]) => {
    const file = join(scratch.dir, `${name}.yaml`);
    writeFileSync(file, JSON.stringify(content));
    return ['stack', 'deploy', name, '-f', file, '--wait=300s'];
  });
  for (const deployment of deployments) {
    const { code, stderr, stdout } = await cluster.ctl(deployment);
    assert.equal(code, 0, stdout + stderr);
  }
});

after(async () => {
  await scene?.stop();
  resolver?.close();
  outside?.close();
  await engine?.stop();
  await scratch?.close();
});

/** The output of a command in the container of a service, with its errors. */
async function inside(service: string, command: string): Promise<string> {
  for (const host of scene.hosts) {
    const [found] = await containers(host.docker, scene.cluster, service);
    if (found) return (await docker(host.docker, 'exec', found.id, '/busybox', 'sh', '-c', `(${command}) 2>&1; true`)).trim();
  }
  throw new Error(`${service} has no container`);
}

const greeting = (caller: string, host: string, port: number): Promise<string> => inside(caller, `/busybox nc ${host} ${port}`);

async function answers(caller: string, host: string, port: number, expected: string): Promise<void> {
  await eventually(scene.cluster, `${host}:${port} to answer ${caller}`, async () => {
    const answer = await greeting(caller, host, port);
    // Until the nodes know the port, calls fail. No other port may answer meanwhile.
    if (answer !== expected && /^\w+$/.test(answer)) wrong.push(`${host}:${port} ${answer}`);
    return answer === expected;
  });
  assert.deepEqual(wrong, []);
}

const wrong: string[] = [];

async function allPortsAnswer(): Promise<void> {
  for (const caller of ['shop-near', 'shop-far']) {
    await answers(caller, 'mq', 5672, 'queue');
    await answers(caller, 'mq', 15_672, 'admin');
    await answers(caller, 'db', 3306, 'db');
    assert.match(await greeting(caller, 'mq', 5673), /Connection refused/);
  }
}

test('a name leads to each port of a container, declared or not, and other ports refuse', allPortsAnswer);

test('a port that opens late is reached', async () => {
  await inside('shop-mq', `${greeter(1883, 'late')} >/tmp/late 2>&1 &`);
  for (const caller of ['shop-near', 'shop-far']) await answers(caller, 'mq', 1883, 'late');
  const [mq] = (await instances(scene.cluster, 'shop-mq')) as { listening_ports?: number[] }[];
  assert.deepEqual(new Set(mq?.listening_ports), new Set([1883, 5672, 15_672]));
});

test('a container listens at its own name, and calls it', async () => {
  await answers('shop-far', 'broker', 9092, 'itself');
});

async function udpAnswers(): Promise<void> {
  for (const caller of ['shop-near', 'shop-far'])
    await eventually(scene.cluster, `an answer to ${caller}`, async () =>
      /NXDOMAIN/.test(await inside(caller, '/busybox nslookup a.example. broker')),
    );
}

test('a declared UDP port answers on both machines', udpAnswers);

test('a container on an internal network reaches its services, and nothing outside', async () => {
  const get = (caller: string, host: string): Promise<string> => inside(caller, `/busybox wget -qO- http://${host}:8099/`);
  for (const host of [scene.gateway, 'outside.example']) assert.equal(await get('shop-far', host), 'outside');
  assert.match(await get('shop-inner', scene.gateway), /Connection refused/);
  assert.match(await get('shop-inner', 'outside.example'), /bad address/);
  await answers('shop-inner', 'db', 3306, 'db');
});

test('with mTLS and without a default that allows calls, the policies of the stacks decide at every port', async () => {
  const { cluster } = scene;
  const meta = { kind: 'ClusterMeta', cluster_id: cluster.clusterId, environment: 'dev', mesh_access: 'deny' };
  await apply(cluster, meta, policyOf('*', '*', 'strict', true));
  await eventually(
    cluster,
    'a service of another network to be refused',
    async () => (await greeting('shop-inner', 'mq', 5672)) !== 'queue',
  );
  await allPortsAnswer();
  await udpAnswers();
  await answers('edge-caddy', 'far', 80, 'far');
  await answers('shop-far', 'caddy', 443, 'caddy');
  await eventually(
    cluster,
    'a stack to be refused outside of the common network',
    async () => (await greeting('edge-caddy', 'shop-db', 3306)) !== 'db',
  );
});
