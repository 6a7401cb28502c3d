// Containers on networks that another program has created in a real engine.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import type Docker from 'dockerode';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import type { ContainerOptions } from '#model/apps/run.ts';
import type { UnitNetwork } from '#platform/ports.ts';
import { dockerClient } from './client.ts';
import { DockerEngine } from './engine.ts';

const labels = { cluster: 'external', node: 'node-1', service: 'web', instance: 'web-0', revision: 'r1' };
const sleep = ['/busybox', 'sleep', '600'];
let handle: DockerEngineHandle;
let docker: Docker;
let engine: DockerEngine;
let bridge: UnitNetwork;

before(async () => {
  handle = await startPrivateDocker();
  docker = dockerClient({ socketPath: handle.socketPath });
  await ensureBenchImage(handle);
  engine = engineOf();
  bridge = await engine.networks.ensure('web');
});
afterEach(async () => {
  for (const { Id } of await docker.listContainers({ all: true }))
    await docker.getContainer(Id).remove({ force: true });
  for (const { name } of await engine.externalNetworks.list()) await docker.getNetwork(name).remove();
});
after(() => handle?.stop());

function engineOf(ceiling?: string[]): DockerEngine {
  const network = { appAddr: '127.0.0.1', networkPool: '10.225.0.0/16', networkPrefix: 28 };
  const own = { clusterId: 'external', nodeId: 'node-1', filesDirectory: join(tmpdir(), 'photoncloud-external') };
  return new DockerEngine({ ...network, ...own, socketPath: handle.agentSocketPath, ...(ceiling && { ceiling }) });
}

async function createNetwork(name: string, hasIpv6 = false): Promise<void> {
  const subnets = [{ Subnet: '10.226.0.0/24' }, ...(hasIpv6 ? [{ Subnet: 'fd5e:226::/64' }] : [])];
  await docker.createNetwork({ Name: name, EnableIPv6: hasIpv6, IPAM: { Driver: 'default', Config: subnets } });
}

/** Starts a container on the network `caddy`, as Docker Compose does. */
async function startNeighbour(): Promise<string> {
  const container = await docker.createContainer({
    name: 'blog-db-1',
    Image: benchImage,
    Entrypoint: sleep,
    Labels: {
      'com.docker.compose.project': 'blog',
      'com.docker.compose.service': 'db',
      'com.docker.compose.container-number': '1',
    },
    HostConfig: { NetworkMode: 'caddy' },
    NetworkingConfig: { EndpointsConfig: { caddy: { Aliases: ['db'], IPAMConfig: { IPv4Address: '10.226.0.9' } } } },
  });
  await container.start();
  return container.id;
}

const ownAddress = ({ gateway } = bridge): string => gateway.replace(/\d+$/, (last) => String(Number(last) + 4));

function create(container: ContainerOptions, own = bridge): Promise<string> {
  const sandbox = { capAdd: [], noNewPrivileges: true, readOnlyRoot: false };
  return engine.create({
    labels,
    image: benchImage,
    command: sleep,
    env: {},
    volumes: [],
    network: own.name,
    address: ownAddress(own),
    sandbox,
    container,
  });
}

/** Runs a command of busybox in the network and with the files of a container. */
async function inside(id: string, command: string): Promise<string> {
  const { Pid: pid } = (await docker.getContainer(id).inspect()).State;
  return execFileSync('nsenter', [`--target=${pid}`, '--net', '--mount', '/busybox', ...command.split(' ')], {
    encoding: 'utf8',
  });
}

test('a container and its neighbours find each other by name, and the bridge of its service keeps its address and default route', async () => {
  await createNetwork('caddy');
  const neighbour = await startNeighbour();
  const id = await create({
    hostname: 'shop-web-1',
    external_networks: [{ name: 'caddy', aliases: ['www'], address: '10.226.0.8' }],
  });
  for (const _ of ['first start', 'restart']) {
    await engine.start(id);
    assert.match(await inside(id, 'nslookup -type=a db.'), /Address: 10\.226\.0\.9/);
    for (const name of ['www', 'shop-web-1'])
      assert.match(await inside(neighbour, `nslookup -type=a ${name}.`), /Address: 10\.226\.0\.8/);
    assert.match(await inside(id, 'ip route'), new RegExp(`^default via ${bridge.gateway} `));
    assert.equal(
      await inside(id, 'cat /proc/sys/net/ipv4/conf/eth0/forwarding /proc/sys/net/ipv4/conf/eth1/forwarding'),
      '0\n0\n',
    );
    assert.equal((await engine.list())[0]?.address, ownAddress());
    await engine.stop(id, 'SIGKILL', 0);
  }
});

test("the list has only other programs' networks and containers, within the node's policy", async () => {
  await createNetwork('caddy');
  await startNeighbour();
  await engine.start(await create({ external_networks: [{ name: 'caddy' }] }));
  const caddy = {
    name: 'caddy',
    has_ipv6: false,
    is_internal: false,
    containers: [{ container: 'blog-db-1', project: 'blog', service: 'db' }],
  };
  assert.deepEqual(await engine.externalNetworks.list(), [caddy]);
  assert.deepEqual(await engineOf(['docker_network:other', 'network']).externalNetworks.list(), []);
});

test('a missing network is named, and the container starts on its successor', async () => {
  await createNetwork('caddy');
  const id = await create({ external_networks: [{ name: 'caddy', aliases: ['www'] }] });
  await engine.start(id);
  await engine.stop(id, 'SIGKILL', 0);
  await docker.getNetwork('caddy').remove();
  await assert.rejects(engine.start(id), {
    code: 'process_failed',
    message: /has no network caddy/,
    next: /docker network create caddy/,
  });
  await createNetwork('caddy');
  await engine.start(id);
  assert.match(await inside(await startNeighbour(), 'nslookup -type=a www.'), /Address: 10\.226\.0\./);
});

test('an address in use names its container', async () => {
  await createNetwork('caddy');
  await startNeighbour();
  const id = await create({ external_networks: [{ name: 'caddy', address: '10.226.0.9' }] });
  await assert.rejects(engine.start(id), {
    code: 'process_failed',
    message: /blog-db-1 has the address 10\.226\.0\.9/,
  });
});

test('no container is attached to a network of a cluster or of Docker, even by its id or by a label', async () => {
  const { name: other } = await engine.networks.ensure('db');
  const { Id: otherId } = await docker.getNetwork(other).inspect();
  for (const name of [other, otherId.slice(0, 12), 'host', 'bridge', 'none']) {
    const id = await create({ external_networks: [{ name }] });
    await assert.rejects(engine.start(id), { code: 'process_failed' }, name);
    await engine.remove(id);
  }
  await createNetwork('caddy');
  const id = await create({ labels: { 'photoncloud.networks': '[{"name":"caddy","aliases":[]}]' } });
  await engine.start(id);
  assert.deepEqual(Object.keys((await docker.getContainer(id).inspect()).NetworkSettings.Networks), [bridge.name]);
});

test('a network that would take the default route is refused; one with IPv6 works beside a bridge with IPv6', async () => {
  for (const name of ['0', 'caddy']) {
    await createNetwork(name, name === 'caddy');
    const id = await create({ external_networks: [{ name }] });
    await assert.rejects(engine.start(id), { code: 'process_failed', message: /would take the default route/ });
    await engine.remove(id);
    if (name === '0') await docker.getNetwork(name).remove();
  }
  const withIpv6 = await engine.networks.ensure('web', true);
  const id = await create({ external_networks: [{ name: 'caddy' }] }, withIpv6);
  await engine.start(id);
  assert.match(await inside(id, 'ip route'), new RegExp(`^default via ${withIpv6.gateway} `));
});
