// Containers call each other's addresses: real programs that depend on it, under Docker Compose and as stacks; then
// between two machines, before and after the cluster gets its WireGuard network; then attacks. The compose files are in
// addresses/.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { after, afterEach, before, describe, test } from 'node:test';
import { copyProgram } from '#testing/images.ts';
import { ownDirectory } from '#testing/owned.ts';
import { condaProgram } from '#testing/real-parts.ts';
import { keptLogs, patienceMs, waitFor } from '#testing/scratch.ts';
import { type Link, type Opening, openingFrame } from '#testing/frames.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { compile } from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { mustCtl } from '#e2e/machines/moving.ts';
import { copyTo } from '#e2e/machines/packages.ts';
import type { Manifest } from '#e2e/scenarios/support.ts';
import { quote } from '#install/ssh/shell.ts';
import { addressOfNumber, numberOfAddress } from '#model/core/address.ts';

interface Container {
  machine: Machine;
  id: string;
  pid: string;
  address: string;
  gateway: string;
  mac: string;
  bridge: string;
}

/** A way to run a compose file. */
interface Runner {
  name: string;
  up(project: string): string;
  down(project: string): string;
  label(project: string, service: string): string;
}

const wait = `--wait=${patienceMs / 1000}s`;
const compose: Runner = {
  name: 'under Docker Compose',
  up: () => 'docker-compose up --detach',
  down: () => 'docker-compose down --timeout 0',
  label: (_, service) => `com.docker.compose.service=${service}`,
};
const stack: Runner = {
  name: 'as a stack',
  up: (project) => `photoncloud-ctl stack deploy ${project} --allow-host-access ${wait}`,
  down: (project) => `photoncloud-ctl stack delete ${project} --yes`,
  label: (project, service) => `photoncloud.service=${project}-${service}`,
};

const here = (...path: string[]): string => join(import.meta.dirname, ...path);
/** What `peer` prints if a call fails at once. */
const refused = /^(Connection refused|Connection reset by peer|Host is unreachable)$/;

let cluster: InstalledCluster;
/** Each removes a project of the current test. */
const stops: (() => Promise<unknown>)[] = [];
let deployer: ApiUser;
let near: Machine;
let far: Machine;
let shop: Record<'client' | 'friend' | 'server' | 'vault', Container>;

before(async () => {
  cluster = await installCluster({ name: 'addresses', machines: [{}, {}] });
  near = cluster.first;
  far = cluster.machine(2);
  for (const name of ['blog', 'nginx', 'sentinel', 'shop', 'thief', 'traefik'])
    await near.write(`/srv/${name}/compose.yaml`, readFileSync(here('addresses', `${name}.yaml`)));
  await near.write('/srv/nginx/nginx.conf', readFileSync(here('addresses/nginx.conf')));
  await near.write('/usr/local/bin/docker-compose', readFileSync(condaProgram('docker-compose')), 0o755);
  [deployer] = await Promise.all([cluster.addUser('deployer'), addImage().then(addTraefikImage)]);
  await inProject('shop', stack.up('shop'));
  const find = (service: string): Promise<Container> => containerOf(stack, 'shop', service);
  shop = {
    client: await find('client'),
    friend: await find('friend'),
    server: await find('server'),
    vault: await find('vault'),
  };
});
afterEach(async (t) => {
  await cluster?.explainFailure(t);
  if (cluster && 'passed' in t && !t.passed) await keepState(t.name);
  for (const stop of stops.splice(0).reverse()) await stop();
});
after(() => cluster?.stop());

/** Writes the network of each machine, and the logs of its containers, beside the kept journals. */
async function keepState(name: string): Promise<void> {
  const logs = 'for id in $(docker ps -aq); do docker inspect -f {{.Name}} $id; docker logs --tail 30 $id; done 2>&1';
  mkdirSync(join(keptLogs, 'addresses'), { recursive: true });
  for (const machine of cluster.machines) {
    const { stdout } = await machine.run(`ip route; ip rule; wg; nft list ruleset; conntrack -L; ${logs}`);
    writeFileSync(join(keptLogs, 'addresses', `${machine.name} after ${name.slice(0, 80)}.log`), stdout);
  }
}

async function addImage(): Promise<void> {
  const root = await ownDirectory('run');
  mkdirSync(join(root, 'bin'));
  for (const path of ['/usr/bin/redis-server', '/usr/bin/redis-cli', '/usr/sbin/nginx'])
    await copyProgram(path, root, join('bin', basename(path)));
  writeFileSync(join(root, 'bin/peer'), await compile(here('peer.c')), { mode: 0o755 });
  writeFileSync(join(root, 'bin/frames'), await compile(here('../attacks/frames.c')), { mode: 0o755 });
  copyFileSync(here('addresses/Dockerfile'), join(root, 'Dockerfile'));
  await onAll(cluster.machines, (machine) =>
    machine.must('docker build -t localhost/addresses:1 -', { input: spawn('tar', ['-C', root, '-c', '.']).stdout }),
  );
  rmSync(root, { recursive: true });
}

async function addTraefikImage(): Promise<void> {
  await copyTo(near, condaProgram('traefik'), '/tmp/traefik');
  await near.must(`chmod +x /tmp/traefik; id=$(docker create localhost/addresses:1); docker cp /tmp/traefik $id:/
    docker commit --change 'ENTRYPOINT ["/traefik"]' $id localhost/traefik:1; docker rm $id; rm /tmp/traefik`);
}

function inProject(project: string, line: string, variables = 'PRIMARY=node-1 UNUSED=node-2'): Promise<string> {
  const settings = `PHOTONCLOUD_CONFIG=/etc/photoncloud/config.toml PHOTONCLOUD_TIMEOUT=${patienceMs / 1000}s NODE_COMPILE_CACHE=~/.cache/node`;
  return near.must(`cd /srv/${project}; export ${variables} ${settings}; ${line}`);
}

async function deployAsDeployer(project: string): Promise<void> {
  const { code, stderr, stdout } = await deployer.ctl([
    'stack',
    'deploy',
    project,
    `-f/srv/${project}/compose.yaml`,
    wait,
  ]);
  assert.equal(code, 0, stdout + stderr);
}

/** Starts a project until the end of the test. */
async function up(runner: Runner, project: string, variables?: string): Promise<void> {
  stops.push(() => inProject(project, runner.down(project), variables));
  await inProject(project, runner.up(project), variables);
}

async function containersOf(runner: Runner, project: string, service: string): Promise<Container[]> {
  const format =
    '{{.Id}} {{.State.Pid}} {{range .NetworkSettings.Networks}}{{.IPAddress}} {{.Gateway}} {{.MacAddress}} {{.NetworkID}} {{end}}';
  const found = cluster.machines.map(async (machine) => {
    const text = await machine.must(
      `docker ps -qf label=${runner.label(project, service)} | xargs -r docker inspect -f '${format}'`,
    );
    return (text.match(/.+/g) ?? []).map((line) => {
      const [id = '', pid = '', address = '', gateway = '', mac = '', network = ''] = line.split(' ');
      return { machine, id, pid, address, gateway, mac, bridge: `br-${network.slice(0, 12)}` };
    });
  });
  return (await Promise.all(found)).flat();
}

const containerOf = async (runner: Runner, project: string, service: string): Promise<Container> =>
  (await containersOf(runner, project, service))[0] ?? assert.fail(`${service} of ${project} has no container`);
const inside = async ({ id, machine }: Container, line: string): Promise<string> =>
  (await machine.must(`docker exec ${id} sh -ec ${quote(line)}`)).trim();
/** Returns the address as which the callee sees the caller, or the error. */
const call = (from: Container, host: string, protocol = 'tcp', port = 5000): Promise<string> =>
  inside(from, `peer ${protocol} ${host} ${port}`);
const ctl = (...args: string[]): Promise<string> => mustCtl(cluster, ...args);

/** Waits until `look` returns this text, or one that matches. */
async function becomes(what: string, look: () => Promise<string>, expected: RegExp | string): Promise<void> {
  await waitFor(what, async () => {
    const text = await look();
    if (typeof expected === 'string') assert.equal(text, expected);
    else assert.match(text, expected);
    return true;
  });
}

/**
 * Freezes the primary of sentinel.yaml. The replica must take its place with the data, and the primary must follow it
 * afterwards.
 */
async function failOver(runner: Runner, project: string): Promise<void> {
  const primary = await containerOf(runner, project, 'primary');
  const replica = await containerOf(runner, project, 'replica');
  const sentinels = await containersOf(runner, project, 'sentinel');
  assert.equal(sentinels.length, 3);
  const ask = (sentinel: Container, question: string) => () =>
    inside(sentinel, `redis-cli -p 26379 sentinel ${question} cache | xargs`);
  const isUp = ({ address }: Container, role: string): string =>
    `(?=.* ip ${address} port \\d+ runid \\w+ flags ${role} )`;
  await becomes(
    'the replica to get a key',
    () => inside(primary, 'printf "set order 1\\nwait 1 1000\\n" | redis-cli'),
    'OK\n1',
  );
  await onAll(sentinels, async (sentinel) => {
    const others = sentinels
      .filter((candidate) => candidate !== sentinel)
      .map((sentinel) => isUp(sentinel, 'sentinel'));
    await becomes('a sentinel to reach the replica', ask(sentinel, 'replicas'), new RegExp(isUp(replica, 'slave')));
    await becomes('a sentinel to reach the others', ask(sentinel, 'sentinels'), new RegExp(others.join('')));
  });
  await primary.machine.must(`kill -STOP ${primary.pid}`);
  try {
    await onAll(sentinels, (container) =>
      becomes('the failover', ask(container, 'get-master-addr-by-name'), `${replica.address} 6379`),
    );
    assert.equal(await inside(sentinels[0] ?? replica, `redis-cli -h ${replica.address} incr order`), '2');
  } finally {
    await primary.machine.must(`kill -CONT ${primary.pid}`);
  }
  await becomes('the previous primary to follow', () => inside(primary, 'redis-cli get order'), '2');
}

test('without WireGuard, a call to an address on another machine fails at once, and the name still leads there', async () => {
  const { client, server } = shop;
  await becomes('a call by name', () => call(client, 'server'), /^[\d.]+$/);
  for (const protocol of ['tcp', 'udp']) assert.match(await call(client, server.address, protocol), refused, protocol);
});

for (const runner of [compose, stack])
  describe(runner.name, () => {
    test('Traefik reaches the apps of another project by their labels, and they see its address', async () => {
      for (const project of ['traefik', 'blog']) await up(runner, project);
      const { address } = await containerOf(runner, 'traefik', 'traefik');
      for (const host of ['web.example', 'wiki.example'])
        await becomes(
          host,
          () => far.must(`curl -sS -m 5 -H 'Host: ${host}' ${near.ip}:8001/cgi-bin/caller`),
          `${address}\n`,
        );
    });

    test('nginx finds a service with the resolver 127.0.0.11, and the service sees its address', async () => {
      await up(runner, 'nginx');
      const { address } = await containerOf(runner, 'nginx', 'nginx');
      await becomes('the answer', () => far.must(`curl -sS -m 5 ${near.ip}:8002/cgi-bin/caller`), `${address}\n`);
    });

    test('Redis Sentinel fails over', async () => {
      await up(runner, 'sentinel');
      await failOver(runner, 'sentinel');
    });
  });

test('why reports the call to another machine, with both remedies', async () => {
  const why = async (): Promise<string> => {
    await call(shop.client, shop.server.address);
    return ctl('why', 'shop-client');
  };
  await becomes('the report', why, /call_unrouted/);
  const report = await why();
  for (const pattern of [/shop-server/, /place both services on one node/, /photoncloud-ctl network enable/])
    assert.match(report, pattern);
});

describe('with WireGuard', () => {
  const starts = (): Promise<string[]> =>
    Promise.all(
      Object.values(shop).map(({ id, machine }) =>
        machine.must(`docker inspect -f '{{.State.StartedAt}} {{.State.Status}}' ${id}`),
      ),
    );
  const policy = (fields: Manifest): Manifest => ({
    kind: 'MTLSPolicy',
    policy_id: 'client-server',
    environment: 'prod',
    source_service: 'shop-client',
    target_service: 'shop-server',
    ...fields,
  });
  const isRouted = (host: string): Promise<void> =>
    becomes(`a call to ${host}`, () => call(shop.client, host), shop.client.address);
  let started: string[];
  let mesh: Record<'far' | 'near', string>;

  before(async () => {
    started = await starts();
    await ctl('network', 'enable', wait);
    for (const host of [shop.server.address, 'server']) await isRouted(host);
    const inMesh = async (machine: Machine): Promise<string> =>
      /inet ([\d.]+)/.exec(await machine.must('ip address show photoncloud0'))?.[1] ?? '';
    mesh = { near: await inMesh(near), far: await inMesh(far) };
  });

  test('a new port answers at once over TCP and UDP, by address and by name, in both directions, and sees the caller', async () => {
    const { client, server } = shop;
    for (const [from, to, name] of [
      [client, server, 'server'],
      [server, client, 'client'],
    ] as const) {
      await becomes(`a call to ${name}`, () => call(from, name), from.address);
      await inside(to, 'peer 5999');
      for (const host of [to.address, name])
        for (const protocol of ['tcp', 'udp'])
          assert.equal(await call(from, host, protocol, 5999), from.address, `${protocol} to ${host}`);
    }
    assert.match(await ctl('network', 'policy', 'explain', 'shop-client', 'shop-server'), /WireGuard/);
    assert.match(await call(client, shop.vault.address), refused);
  });

  test('packets that are larger than those of the tunnel arrive', async () => {
    for (const [from, to] of [
      [shop.client, shop.server],
      [shop.server, shop.client],
    ] as const) {
      const sum = await inside(to, 'head -c 8000000 /dev/urandom | tee /tmp/data | md5sum');
      assert.equal(await inside(from, `timeout 60 wget -qO- http://${to.address}:8000/data | md5sum`), sum);
      await waitFor('an answer in fragments', () => inside(from, `ping -c 1 -W 2 -s 4000 ${to.address}`));
    }
  });

  test('a call to the address at an HTTP port passes the sidecars, which replace a forged identity', async () => {
    const line = `timeout 60 wget -qO- --header 'X-Photoncloud-Peer: forged' http://${shop.server.address}:8080/cgi-bin/caller`;
    assert.match(await inside(shop.client, line), /^\S+ spiffe:\S+\/service\/shop-client$/);
  });

  test('Redis Sentinel fails over to another machine', async () => {
    await near.must('cp -r /srv/sentinel /srv/spread');
    await up(stack, 'spread', 'PRIMARY=node-2 UNUSED=none');
    assert.equal(new Set((await containersOf(stack, 'spread', 'sentinel')).map(({ machine }) => machine)).size, 2);
    await failOver(stack, 'spread');
    const find = (service: string): Promise<Container> => containerOf(stack, 'spread', service);
    const primary = await find('primary');
    const replica = await find('replica');
    const [sentinel] = await containersOf(stack, 'spread', 'sentinel');
    const ask = (line: string) => (): Promise<string> =>
      inside(sentinel ?? assert.fail(), `redis-cli -p 26379 sentinel ${line} cache | xargs`);
    await becomes('the failover back', ask('failover'), 'OK');
    await becomes('a write to the first primary', () => inside(primary, 'redis-cli set order 3'), 'OK');
    await becomes('the replica to follow again', () => inside(replica, 'redis-cli get order'), '3');
    assert.match(await ask('master')(), / num-slaves 1 /);
  });

  test('no container has restarted, and the report of the failed call has ended', async () => {
    assert.deepEqual(await starts(), started);
    await waitFor('the end of the report', async () => !(await ctl('why', 'shop-client')).includes('call_unrouted'));
  });

  test('a policy that denies, and a strict one, end an idle connection, and close the address', async (t) => {
    const { client, server } = shop;
    t.after(async () => {
      await ctl('delete', 'policy', 'client-server');
      await isRouted(server.address);
    });
    for (const fields of [{ access: 'deny' }, { access: 'allow', mode: 'strict', mtls_required: true }]) {
      await cluster.admin.apply([policy({ access: 'allow' })]);
      await isRouted(server.address);
      const line = `rm -f /tmp/pipe; mkfifo /tmp/pipe; nc ${server.address} 5000 <>/tmp/pipe; echo ended`;
      const connection = far.start(`docker exec ${client.id} sh -c ${quote(line)}`);
      await waitFor('the greeting', () => connection.output() === `${client.address}\n`);
      await cluster.admin.apply([policy(fields)]);
      await waitFor(`the end of the connection with ${JSON.stringify(fields)}`, () =>
        connection.output().includes('ended'),
      );
      for (const protocol of ['tcp', 'udp'])
        await becomes('a refusal', () => call(client, server.address, protocol), refused);
    }
    await becomes('a call through the sidecars', () => call(client, 'server'), server.gateway);
  });

  const tcp = (source: string, target: string, port = 5000): Opening => ({ protocol: 'tcp', source, target, port });
  const udp = (source: string, target: string, port = 5000): Opening => ({ protocol: 'udp', source, target, port });
  let firstPort = 1000;

  /**
   * Sends the attacks as raw frames, and then an honest frame. Returns, for each machine, the attacks that have passed
   * all its rules, towards its own programs or any interface.
   */
  async function passing(
    send: (frames: string) => Promise<unknown>,
    link: Link,
    attacks: Record<string, Opening>,
    honest: Opening,
  ) {
    const names = Object.keys(attacks);
    const first = (firstPort += 100);
    const note = `meta l4proto { tcp, udp } th sport ${first}-${first + names.length} add @ports { th sport }`;
    const chains = ['input', 'postrouting'].map(
      (hook) => `chain ${hook} { type filter hook ${hook} priority 400; ${note}; };`,
    );
    const table = `inet seen${first}`;
    await onAll(cluster.machines, (machine) =>
      machine.must(`nft 'table ${table} { set ports { type inet_service; flags dynamic; }; ${chains.join(' ')} }'`),
    );
    await send(
      [...Object.values(attacks), honest].map((opening, at) => openingFrame(link, opening, first + at)).join(' '),
    );
    const seenOn = (machine: Machine): Promise<string[]> =>
      waitFor(`the honest frame on ${machine.name}`, async () => {
        const ports =
          (await machine.must(`nft list set ${table} ports`)).match(/\b\d+/g)?.map((port) => Number(port) - first) ??
          [];
        return ports.includes(names.length) && names.filter((_, at) => ports.includes(at));
      });
    return { near: await seenOn(near), far: await seenOn(far) };
  }

  test("a deployer's containers reach no other stack on either machine, also with raw frames and forged sources", async () => {
    const { client, friend, server, vault } = shop;
    await deployAsDeployer('thief');
    const one = await containerOf(stack, 'thief', 'near');
    const other = await containerOf(stack, 'thief', 'far');
    for (const [thief, partner] of [
      [one, other],
      [other, one],
    ] as const) {
      const { address: own, bridge, machine } = thief;
      await becomes('an allowed call', () => call(thief, partner.address), own);
      for (const { address } of [client, server])
        assert.match(await call(thief, address), refused, `${own} to ${address}`);
      const request = `timeout 5 wget -qO- http://${server.address}:8080/healthz 2>&1 || true`;
      assert.match(await inside(thief, request), /refused|reset|403/);
      const attacks = {
        'UDP to server': udp(own, server.address),
        'UDP to client': udp(own, client.address),
        'as client to server': tcp(client.address, server.address),
        'as client to the HTTP port': tcp(client.address, server.address, 8080),
        'as server to client': udp(server.address, client.address),
        'as friend to vault': tcp(friend.address, vault.address),
        'as its gateway to server': tcp(thief.gateway, server.address),
        'as the gateway of server': tcp(server.gateway, server.address, 8080),
        'as client to its partner': udp(client.address, partner.address),
        'as a node to server': tcp(mesh.far, server.address),
        'as a node to the other': tcp(mesh.far, mesh.near, 22),
      };
      // The kernel's own checks are off, as on some machines.
      await machine.must(
        `cd /proc/sys/net/ipv4/conf; echo 0 | tee {all,${bridge}}/rp_filter; echo 1 >${bridge}/accept_local`,
      );
      const link = { from: thief.mac, to: (await machine.read(`/sys/class/net/${bridge}/address`)).trim() };
      for (const tags of [[], [0x8100]]) {
        const passed = await passing(
          (frames) => inside(thief, `frames ${frames}`),
          { ...link, tags },
          attacks,
          udp(own, partner.address),
        );
        assert.deepEqual(passed, { near: [], far: [] }, `from ${machine.name}, with ${tags.length} tags`);
      }
    }
  });

  test("a deployer's fixed address takes neither the calls nor the rights of the container that has this address", async () => {
    const { client, server } = shop;
    const service = {
      image: 'localhost/addresses:1',
      expose: [5000],
      networks: { default: { ipv4_address: client.address } },
      deploy: { placement: { constraints: [`node.id==${near.name}`] } },
    };
    await near.write('/srv/squatter/compose.yaml', JSON.stringify({ services: { app: service } }));
    await deployAsDeployer('squatter');
    assert.match(await call(await containerOf(stack, 'squatter', 'app'), server.address), refused);
    await inside(client, 'echo client >/tmp/name');
    assert.equal(await inside(server, `timeout 60 wget -qO- http://${client.address}:8000/name`), 'client');
  });

  test('a hostile node can call only what its own containers may call, and only through the tunnel', async () => {
    const { client, friend, server, vault } = shop;
    await isRouted(server.address);
    const foreign = (
      await near.must(
        "docker inspect -f '{{.NetworkSettings.Networks.bridge.IPAddress}}' $(docker run -d localhost/addresses:1)",
      )
    ).trim();
    const link = { from: '02:00:00:00:00:01', to: '02:00:00:00:00:02' };
    // Its root removes its rules, and forwards any frame of a namespace to the other node.
    await far.must(`systemctl stop photoncloud-agent; nft flush ruleset; docker cp ${client.id}:/bin/frames /root/frames
      wg set photoncloud0 peer $(wg show photoncloud0 peers) allowed-ips 0.0.0.0/0
      ip netns add forge; ip link add forge address ${link.to} up type veth peer eth0 address ${link.from} netns forge
      ip -n forge link set eth0 up; ip rule add iif forge lookup 66 priority 1
      cd /proc/sys/net/ipv4/conf; echo 0 | tee {all,forge}/rp_filter; echo 1 >forge/accept_local`);
    await near.must('echo 0 | tee /proc/sys/net/ipv4/conf/*/rp_filter');
    const check = async (route: string, attacks: Record<string, Opening>, honest: Opening): Promise<void> => {
      await far.must(`ip route replace default ${route} table 66`);
      const passed = await passing(
        (frames) => far.must(`ip netns exec forge /root/frames ${frames}`),
        link,
        attacks,
        honest,
      );
      assert.deepEqual(passed, { near: [], far: Object.keys(attacks) }, route);
    };
    const unused = addressOfNumber(numberOfAddress(client.address) + 5);
    const always = {
      'as friend to vault': tcp(friend.address, vault.address),
      'as vault to friend, over UDP': udp(vault.address, friend.address),
      'as no instance to server': tcp(unused, server.address),
      "as client's gateway to server": tcp(client.gateway, server.address),
      'as itself to server': tcp(mesh.far, server.address),
      "as server's gateway to the HTTP port": tcp(server.gateway, server.address, 8080),
      'as client to vault': tcp(client.address, vault.address),
      'as client to vault, over UDP': udp(client.address, vault.address),
      'as client to the HTTP port': tcp(client.address, server.address, 8080),
      "as client to server's gateway": tcp(client.address, server.gateway, 22),
      'as client to a container of no service': tcp(client.address, foreign),
    };
    const toMachine = {
      'as client to the node': tcp(client.address, mesh.near, 22),
      'as client to the machine': tcp(client.address, near.ip, 22),
      'as client to the host network': tcp(client.address, cluster.net.address(99)),
    };
    await check('dev photoncloud0', { ...always, ...toMachine }, tcp(client.address, server.address));
    await check(
      `via ${near.ip} dev eth0`,
      { ...always, 'as client to server': tcp(client.address, server.address) },
      tcp(far.ip, near.ip, 22),
    );
  });
});
