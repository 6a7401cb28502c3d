// Tests the rules beside those of a Docker engine that manages iptables.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { DockerEngine } from '#agent/drivers/docker/engine.ts';
import { benchImage, ensureBenchImage } from '#testing/images.ts';
import { createScratch, type Scratch, waitFor } from '#testing/scratch.ts';
import { type PrivateDocker, startPrivateDocker } from '#testing/dockerd.ts';
import { createNet, entering, type HostNet, inNet, type Net } from '#testing/net.ts';
import { docker } from '#testing/docker-cli.ts';
import { addressOfNumber, numberOfAddress } from '#model/core/address.ts';
import type { BridgeRule } from '#plan/core/node/firewall-rules.ts';
import { tableScript } from '#plan/network/nftables/table.ts';

const subnet = '10.210.0.0/26';
const container = 'http://10.210.0.2:8080';
let net: Net;
let machine: HostNet;
let neighbour: HostNet;
let engine: PrivateDocker;
let scratch: Scratch;

before(async () => {
  scratch = await createScratch('filter-docker');
  net = await createNet();
  machine = await net.addHost('machine', 11);
  neighbour = await net.addHost('neighbour', 12);
  engine = await startPrivateDocker({ enter: entering(machine.netns), hasFirewall: true });
  await ensureBenchImage(engine);
  await inNet(neighbour.netns, 'ip', 'route', 'add', subnet, 'via', machine.ip);
  const id = (await docker(engine, 'network', 'create', '--subnet', subnet, '--gateway', '10.210.0.1', 'web')).trim();
  await docker(engine, 'run', '-d', '--name', 'web-0', '--network', 'web', '-p', '8080:8080', benchImage);
  const bridges = [{ bridge: `br-${id.slice(0, 12)}`, subnet, gateway: '10.210.0.1' }];
  writeRules(bridges);
});

/** `nft -f` applies them. */
function writeRules(bridges: BridgeRule[]): void {
  const rules = {
    agentUid: 0,
    processUids: { from: 66_000, to: 79_999 },
    range: '10.211.0.0/16',
    bridges,
    ports: [],
    callers: [],
    extraPorts: [],
  };
  writeFileSync(join(scratch.dir, 'rules'), tableScript('photoncloud_test_node-1', rules));
}

after(async () => {
  await engine?.stop();
  await net?.remove();
  await scratch?.close();
});

async function reaches(from: HostNet, url: string): Promise<boolean> {
  const answer = inNet(from.netns, 'curl', '-s', '-m', '2', `${url}/healthz`);
  return (await answer.catch(() => '')) === 'ok\n';
}

const chains = async (): Promise<string> => (await inNet(machine.netns, 'iptables-save')).replaceAll(/^[#:].*$/gm, '');

test("Docker's rules stay, and only published ports are open to the network", async () => {
  await waitFor('the app', () => reaches(machine, container));
  const before = await chains();
  assert.match(before, /DOCKER/);
  await inNet(machine.netns, 'nft', '-f', join(scratch.dir, 'rules'));
  assert.equal(await chains(), before);
  assert.ok(await reaches(machine, container));
  assert.ok(await reaches(neighbour, `http://${machine.ip}:8080`));
  assert.ok(!(await reaches(neighbour, container)));
});

test('a restart of dockerd changes nothing', async () => {
  await engine.restart();
  assert.ok(await reaches(machine, container));
  assert.ok(await reaches(neighbour, `http://${machine.ip}:8080`));
  assert.ok(!(await reaches(neighbour, container)));
});

test('a container with IPv6 listens there and on ::1, and the network does not reach it', async () => {
  const owner = { clusterId: 'test', nodeId: 'node-1' };
  const pool = { appAddr: '127.0.0.1', networkPool: '10.212.0.0/16', networkPrefix: 28 };
  const agent = new DockerEngine({
    ...owner,
    ...pool,
    filesDirectory: scratch.dir,
    socketPath: engine.agentSocketPath,
  });
  const first = await agent.networks.ensure('six');
  const network = (await agent.networks.ensure('six', true)) ?? assert.fail('it has a network');
  assert.deepEqual(await agent.networks.ensure('six', true), network);
  assert.deepEqual(
    (await agent.networks.list()).sort((a) => (a.ipv6 ? 1 : -1)),
    [first, network],
  );
  const id = await agent.create({
    labels: { cluster: 'test', node: 'node-1', service: 'six', instance: 'six-0', revision: 'r1' },
    image: benchImage,
    env: {},
    volumes: [],
    stopSignal: 'SIGTERM',
    network: network.name,
    address: addressOfNumber(numberOfAddress(network.gateway) + 4),
    sandbox: { capAdd: [], noNewPrivileges: true, pidsLimit: 100, readOnlyRoot: false },
  });
  await agent.start(id);
  const inspect = async (...args: string[]): Promise<string> => (await docker(engine, ...args)).trim();
  const address = await inspect(
    'inspect',
    '-f',
    '{{range .NetworkSettings.Networks}}{{.GlobalIPv6Address}}{{end}}',
    id,
  );
  assert.equal(address.slice(0, 5), network.ipv6?.subnet.slice(0, 5));
  const url = `http://[${address}]:8080`;
  await waitFor('the app', () => reaches(machine, url));
  assert.equal(await inspect('exec', id, '/busybox', 'wget', '-qO-', 'http://[::1]:8080/healthz'), 'ok');

  const add = (host: HostNet, own: string) =>
    inNet(host.netns, 'ip', 'addr', 'add', `${own}/64`, 'dev', 'eth0', 'nodad');
  await Promise.all([add(machine, 'fd02::11'), add(neighbour, 'fd02::12')]);
  await inNet(neighbour.netns, 'ip', 'route', 'add', network.ipv6?.subnet ?? '', 'via', 'fd02::11');
  writeRules([
    { ...network, bridge: `br-${(await inspect('network', 'inspect', '-f', '{{.Id}}', network.name)).slice(0, 12)}` },
  ]);
  await inNet(machine.netns, 'nft', '-f', join(scratch.dir, 'rules'));
  assert.ok(await reaches(machine, url));
  assert.ok(!(await reaches(neighbour, url)));
});
