// Stacks on two machines: a name leads to every port of a container, networks connect and confine, and a published port
// keeps its address.
import assert from 'node:assert/strict';
import { createServer, type Server } from 'node:http';
import { after, afterEach, before, test } from 'node:test';
import { quote } from '#install/ssh/shell.ts';
import { nameInStack } from '#model/stacks/names.ts';
import { readRecord } from '#testing/records.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { instances, policyOf } from '#e2e/scenarios/support.ts';
import { replyTo, startResolver } from '#mesh-agent/names/testing/dns.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { addProgramsImage, busyboxImage, machineProgramsImage } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;
let resolver: { close(): void };
let outside: Server;

/** A server that speaks first: it sends its name. */
const greeter = (port: number, name: string): string => `nc -ll -p ${port} -e echo ${name}`;

function container(zone: string, script: string, keys: object = {}): object {
  const deploy = { placement: { constraints: [`node.labels.zone == ${zone}`] } };
  return { image: busyboxImage, command: ['sh', '-c', `${script} & sleep 9999`], deploy, ...keys };
}

/**
 * Listens at its own name, and serves what it got from a call to that name. At UDP port 53, it answers each query with
 * NXDOMAIN.
 */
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
      broker: container('a', '', {
        image: machineProgramsImage,
        entrypoint: ['/usr/local/bin/node', '-e'],
        command: [broker],
        expose: ['53/udp'],
      }),
      near: container('a', 'true'),
      far: container('b', greeter(80, 'far'), { networks: ['default', 'proxy'] }),
      inner: container('b', 'true', { networks: ['back'] }),
    },
    networks: { back: { internal: true }, proxy: { external: true } },
  },
  edge: { services: { caddy: container('a', greeter(443, 'caddy')) }, networks: { default: { name: 'proxy' } } },
};

const setMeshAccess = async (access: string): Promise<void> =>
  cluster.admin.apply([{ kind: 'ClusterMeta', ...(await readRecord(cluster, 'meta')), mesh_access: access }]);

/** Runs a command that must succeed, and returns all that it prints. */
async function ctl(...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await cluster.admin.ctl(args);
  assert.equal(code, 0, stdout + stderr);
  return stdout + stderr;
}

const wait = `--wait=${patienceMs / 1000}s`;

async function deploy(stack: string, text: string): Promise<string> {
  await cluster.first.write(`/srv/${stack}/compose.yaml`, text);
  return ctl('stack', 'deploy', stack, '-f', `/srv/${stack}/compose.yaml`, wait);
}

before(async () => {
  cluster = await installCluster({ name: 'stack-ports', machines: [{ labels: 'zone=a' }, { labels: 'zone=b' }] });
  const { gateway } = cluster.net;
  await addProgramsImage(cluster.first, ['/usr/local/bin/node']);
  resolver = await startResolver(gateway, 53, (query) =>
    replyTo(query, [{ type: 'A', name: 'outside.example', data: gateway }]),
  );
  outside = createServer((_request, answer) => answer.end('outside')).listen(8099, gateway);
  for (const machine of cluster.machines) await machine.write('/etc/resolv.conf', `nameserver ${gateway}\n`);
  await setMeshAccess('allow');
  for (const [name, content] of Object.entries(stacks)) await deploy(name, JSON.stringify(content));
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  resolver?.close();
  outside?.close();
  await cluster?.stop();
});

/** Returns the output of a command in the container of a service, with its errors. */
async function inside(service: string, command: string): Promise<string> {
  const [instance] = await instances(cluster, service);
  const machine =
    cluster.machines.find(({ name }) => name === instance?.node_id) ?? assert.fail(`${service} has no instance`);
  const container = `$(docker ps --quiet --filter label=photoncloud.service=${service})`;
  return (await machine.must(`docker exec ${container} sh -c ${quote(`(${command}) 2>&1; true`)}`)).trim();
}

const greeting = (caller: string, host: string, port: number): Promise<string> => inside(caller, `nc ${host} ${port}`);

async function answers(caller: string, host: string, port: number, expected: string): Promise<void> {
  await waitFor(`${host}:${port} to answer ${caller}`, async () => {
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
  const [mq] = (await instances(cluster, 'shop-mq')) as { listening_ports?: number[] }[];
  assert.deepEqual(new Set(mq?.listening_ports), new Set([1883, 5672, 15_672]));
});

test('a container listens at its own name, and calls it', async () => {
  await answers('shop-far', 'broker', 9092, 'itself');
});

async function udpAnswers(): Promise<void> {
  for (const caller of ['shop-near', 'shop-far'])
    await waitFor(`an answer to ${caller}`, async () =>
      /NXDOMAIN/.test(await inside(caller, 'nslookup a.example. broker')),
    );
}

test('a declared UDP port answers on both machines', udpAnswers);

test('a container on an internal network reaches its services, and nothing outside', async () => {
  const get = (caller: string, host: string): Promise<string> => inside(caller, `wget -qO- http://${host}:8099/`);
  for (const host of [cluster.net.gateway, 'outside.example']) assert.equal(await get('shop-far', host), 'outside');
  assert.match(await get('shop-inner', cluster.net.gateway), /Connection refused/);
  assert.match(await get('shop-inner', 'outside.example'), /bad address/);
  await answers('shop-inner', 'db', 3306, 'db');
});

test('with mTLS and without a default that allows calls, the networks of the stacks decide at every port', async () => {
  await setMeshAccess('deny');
  await cluster.admin.apply([{ ...policyOf('*', '*', 'strict', true), environment: 'prod' }]);
  await waitFor(
    'a service of another network to be refused',
    async () => (await greeting('shop-inner', 'mq', 5672)) !== 'queue',
  );
  await allPortsAnswer();
  await udpAnswers();
  await answers('edge-caddy', 'far', 80, 'far');
  await answers('shop-far', 'caddy', 443, 'caddy');
  await waitFor(
    'a stack to be refused outside of the common network',
    async () => (await greeting('edge-caddy', 'shop-db', 3306)) !== 'db',
  );
});

test('services whose names are too long together with that of their stack call each other, and commands find them', async () => {
  const stack = 'a-stack-with-a-name-of-40-characters-xyz';
  const near = 'a_service_with_a_long_name_near';
  const far = 'a_service_with_a_long_name_far';
  const services = {
    [near]: container('a', greeter(80, 'near')),
    [far]: container('b', greeter(80, 'far'), { volumes: ['/data'] }),
  };
  await deploy(stack, JSON.stringify({ services }));
  const [caller = '', other = ''] = [near, far].map((name) => nameInStack(stack, name.replaceAll('_', '-')));
  await answers(caller, far, 80, 'far');
  await answers(other, near, 80, 'near');
  assert.match(await ctl('why', far), /1 of 1 ready/);
});

test('routes are offered for labels for Traefik, unless a Traefik outside of the cluster is on the network', async () => {
  const labels = JSON.stringify(['traefik.enable=true', 'traefik.http.routers.web.rule=Host(`web.example`)']);
  const file = `services:\n  web:\n    image: ${busyboxImage}\n    expose: [8080]\n    labels: ${labels}\nnetworks: { default: { name: outer } }`;
  const preview = async (text: string): Promise<string> => {
    await cluster.first.write('/srv/labels.yaml', text);
    return ctl('stack', 'deploy', 'labels', '-f', '/srv/labels.yaml', '--dry-run');
  };
  assert.match(await preview(file), /To serve web.example without Traefik/);
  await cluster.first.must(
    `docker network create outer; docker run --detach --name edge-traefik-1 --network outer ${busyboxImage}`,
  );
  assert.doesNotMatch(await preview(file), /Traefik/);
});

test('a published port keeps its address through an update and a stop, and a drain says that it moves', async () => {
  const first = cluster.first;
  const second = cluster.machine(2);
  const file = (text: string): string =>
    JSON.stringify({
      services: { web: container('', greeter(80, text), { deploy: {}, ports: ['8088:80'], stop_grace_period: '1s' }) },
    });
  const answer = async ({ ip }: { ip: string }): Promise<string> =>
    (await first.run(`busybox nc ${ip} 8088`)).stdout.trim();
  await ctl('node', 'cordon', second.name);
  await deploy('site', file('one'));
  // The second machine has fewer instances.
  await ctl('node', 'uncordon', second.name);
  await deploy('site', file('two'));
  assert.equal(await answer(first), 'two');
  for (const verb of ['stop', 'start']) await ctl('stack', verb, 'site', wait);
  assert.equal(await answer(first), 'two');
  assert.match(
    await ctl('node', 'drain', first.name),
    /service\/site-web publishes ports on node-1\. Once it has moved/,
  );
  const moved = /slot 0 now publishes ports on node-2, and no longer on node-1, because that node was drained/;
  await waitFor('the move', async () => moved.test((await cluster.admin.ctl(['why', 'site-web'])).stdout));
  assert.equal(await answer(second), 'two');
});
