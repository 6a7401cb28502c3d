// Subsets and the names of slots on three machines without WireGuard: the peers of a service, then examples/sentinel
// with real Redis.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { databaseImages } from '#testing/database-images.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { quote } from '#install/ssh/shell.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { addDatabaseImages, busyboxImage } from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { mustCtl } from '#e2e/machines/moving.ts';

interface Container {
  machine: Machine;
  id: string;
}

const wait = `--wait=${patienceMs / 1000}s`;
const redisCli = 'redis-cli --no-auth-warning -a secret';
const clientFile = {
  services: { client: { image: databaseImages.redis, command: 'sleep 86400', init: true, deploy: { mode: 'global' } } },
};

let cluster: InstalledCluster;
let peers: Container[];
let stranger: Container;
let members: Container[];
let client: Container;

before(async () => {
  cluster = await installCluster({ name: 'subsets', machines: [{}, {}, {}] });
  await addDatabaseImages(cluster.machines, ['redis']);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const ctl = (...args: string[]): Promise<string> => mustCtl(cluster, ...args);
const exec = ({ id }: Container, line: string): string => `docker exec ${id} sh -ec ${quote(line)}`;
const inside = async (container: Container, line: string): Promise<string> =>
  (await container.machine.must(exec(container, line))).trim();
const becomes = (what: string, container: Container, line: string, expected: string): Promise<unknown> =>
  waitFor(what, async () => (assert.equal(await inside(container, line), expected), true));

/** Returns the running containers of a service, by slot. */
async function containersOf(service: string): Promise<Container[]> {
  const found: (Container & { instance: string })[] = [];
  await onAll(cluster.machines, async (machine) => {
    const text = await machine.must(`docker ps -f label=photoncloud.service=${service} --format '{{.ID}} {{.Names}}'`);
    for (const [, id = '', instance = ''] of text.matchAll(/(\S+) (\S+)/g)) found.push({ machine, id, instance });
  });
  return found.sort((a, b) => (a.instance < b.instance ? -1 : 1));
}

/** Returns the slot of the Redis to which a name leads. */
async function slotAt(host: string): Promise<number> {
  const text = await inside(client, `timeout 20 ${redisCli} -h ${host} config get replica-announce-ip`);
  return Number(/redis\.(\d)\.mesh/.exec(text)?.[1] ?? assert.fail(text));
}

/** Opens an idle connection to the primary. Returns a function that waits for its end. */
async function holdConnection(): Promise<() => Promise<unknown>> {
  const running = client.machine.start(exec(client, `${redisCli} -h redis blpop never 0 2>&1 || true; echo ended`));
  await waitFor('the connection', async () =>
    /cmd=blpop/.test(await inside(client, `${redisCli} -h redis client list`)),
  );
  return () => waitFor('the end of the connection', () => running.output().includes('ended'));
}

/** Waits until each Sentinel reaches both replicas and both other Sentinels. */
async function untilMonitored(): Promise<void> {
  const ask = (what: string): string => `redis-cli -p 26379 sentinel ${what} cache`;
  const line = `(${ask('replicas')}; ${ask('sentinels')}) | grep -A1 -xE 'flags|master-link-status' | grep -cxE 'slave|sentinel|ok'`;
  await onAll(await containersOf('cache-sentinel'), (container) =>
    becomes('a Sentinel to know all others', container, line, '6'),
  );
}

const get = (host: string): string => `timeout 20 wget -qO- http://${host}/slot 2>&1 || true`;
const reachAll = (): Promise<void> =>
  onAll(peers, (peer) => becomes('both slots', peer, `${get('pair.0.mesh:8081')}; ${get('pair.1.mesh:8081')}`, '0\n1'));

test('peers reach each other at an extra port before they are ready; other services do not', async () => {
  const script = `mkdir -p /tmp/www; echo $PHOTONCLOUD_SLOT >/tmp/www/slot; trap 'touch /tmp/stopping' TERM
    httpd -p 0.0.0.0:8080 -h /tmp/www; httpd -p 0.0.0.0:8081 -h /tmp/www; until [ -e /tmp/end ]; do sleep 0.2; done`;
  const common = { protocol: 'tcp', ports: { tcp: 8080 }, drain_s: 0 };
  const pair = {
    ...common,
    name: 'pair',
    replicas: 2,
    placement: { max_per_node: 1 },
    extra_ports: [{ port: 8081 }],
    health: { type: 'http', path: '/ready' },
    subsets: [{ name: 'primary', port: 8081, path: '/primary' }],
    run: { image: busyboxImage, command: ['sh', '-c', script], stop_timeout_s: 600 },
  };
  const other = {
    ...common,
    name: 'other',
    run: { image: busyboxImage, command: ['httpd', '-f', '-p', '8080'], stop_timeout_s: 1 },
  };
  const policy = {
    kind: 'MTLSPolicy',
    policy_id: 'other',
    environment: 'prod',
    source_service: 'other',
    target_service: 'pair',
  };
  await cluster.admin.apply([pair, other, { ...policy, access: 'allow' }]);
  const running = (service: string, count: number) =>
    waitFor(service, () => containersOf(service).then((all) => all.length === count && all));
  peers = await running('pair', 2);
  stranger = (await running('other', 1))[0] ?? assert.fail();
  await reachAll();
  await onAll(peers, (peer) => inside(peer, 'touch /tmp/www/ready'));
  await waitFor('the problem', async () => /subset_empty/.test(await ctl('why', 'pair')));
  await inside(peers[1] ?? assert.fail(), 'touch /tmp/www/primary');
  await becomes('the primary', stranger, get('pair:8080'), '1');
  assert.match(await inside(stranger, get('pair.1.mesh:8081')), /^wget: /);
});

test('while the sidecars are replaced, no call fails', async () => {
  const calls = stranger.machine.start(
    exec(stranger, `until [ -e /tmp/end ]; do ${get('pair:8080')}; sleep 0.1; done; echo ended`),
  );
  await onAll(cluster.machines, async (machine) => {
    await cluster.configureAgent(machine, { mesh: { access_log: 'off' } });
    const flags = `cat /proc/[0-9]*/cmdline 2>/dev/null | tr '\\0' ' ' | grep -aoE -e '--access-log [a-z]+' -e ': [p]hotoncloud-mesh' | sort -u`;
    await waitFor(
      'the end of the previous sidecar',
      async () => (await machine.run(flags)).stdout === '--access-log off\n',
    );
  });
  await inside(stranger, 'touch /tmp/end');
  await waitFor('the last call', () => calls.output().includes('ended'));
  assert.match(calls.output(), /^(1\n)+ended\n$/);
});

test('peers reach each other while they stop', async () => {
  await ctl('delete', 'service', 'other');
  await ctl('scale', 'pair=0');
  await onAll(peers, (peer) => becomes('the signal', peer, 'ls /tmp/stopping', '/tmp/stopping'));
  await reachAll();
  await onAll(peers, (peer) => peer.machine.run(exec(peer, 'touch /tmp/end')));
});

test('the name of Redis leads to the primary, and another one to the standbys', async () => {
  const { first } = cluster;
  await first.write(
    '/srv/cache/compose.yaml',
    readFileSync(join(import.meta.dirname, '../../../examples/sentinel/compose.yaml')),
  );
  await first.write('/srv/cache/compose.override.yaml', JSON.stringify(clientFile));
  await first.must(
    `cd /srv/cache; IMAGE=${databaseImages.redis} PASSWORD=secret PHOTONCLOUD_TIMEOUT=${patienceMs / 1000}s photoncloud-ctl stack deploy cache ${wait}`,
  );
  members = await containersOf('cache-redis');
  client = (await containersOf('cache-client'))[0] ?? assert.fail();
  assert.equal(await inside(client, `${redisCli} -h redis incr order`), '1');
  assert.match(await inside(client, 'redis-cli -h redis get order'), /NOAUTH/);
  await untilMonitored();
  assert.deepEqual([await slotAt('redis'), await slotAt('redis.2.mesh'), await slotAt('cache-redis-2')], [0, 2, 1]);
  await becomes('a standby', client, `${redisCli} -h redis.standby.mesh get order`, '1');
  assert.notEqual(await slotAt('redis.standby.mesh'), 0);
  await waitFor('the report', async () =>
    /-0-.*ready, primary\n.*ready, standby\n.*ready, standby\n/.test(await ctl('why', 'cache-redis')),
  );
});

test('without the store and the agents, the name follows a failover, and connections to the previous primary end', async () => {
  await cluster.first.must('systemctl stop photoncloud-controller photoncloud-chainfire');
  await onAll(cluster.machines, (machine) => machine.must('systemctl stop photoncloud-agent'));
  const previous = members[0] ?? assert.fail();
  const ended = await holdConnection();
  await previous.machine.must(`kill -STOP $(docker inspect -f {{.State.Pid}} ${previous.id})`);
  await ended();
  await becomes('a write', client, `timeout 20 ${redisCli} -h redis set order 2`, 'OK');
  await previous.machine.must(`kill -CONT $(docker inspect -f {{.State.Pid}} ${previous.id})`);
  await becomes('the previous primary to follow', client, `${redisCli} -h redis.0.mesh get order`, '2');
  assert.notEqual(await slotAt('redis'), 0);
  await onAll(cluster.machines, (machine) => machine.must('systemctl start --no-block photoncloud-agent'));
});

test('without the store, the name follows the loss of a machine, which returns as a standby', async () => {
  await untilMonitored();
  const slot = await slotAt('redis');
  const { machine } = members[slot] ?? assert.fail();
  await cluster.first.must('systemctl disable photoncloud-controller photoncloud-chainfire');
  client = (await containersOf('cache-client')).find((container) => container.machine !== machine) ?? assert.fail();
  const ended = await holdConnection();
  await machine.cutPower();
  await ended();
  await becomes('a write', client, `timeout 20 ${redisCli} -h redis set order 3`, 'OK');
  await machine.boot();
  await becomes(
    'the previous primary to follow',
    client,
    `timeout 20 ${redisCli} -h redis.${slot}.mesh get order`,
    '3',
  );
  await cluster.first.must('systemctl enable --now photoncloud-chainfire photoncloud-controller');
  const primary = await slotAt('redis');
  const expected = [0, 1, 2].map((at) => `-${at}-.*ready, ${at === primary ? 'primary' : 'standby'}\n`).join('.*');
  await waitFor('the report', async () => new RegExp(expected).test(await ctl('why', 'cache-redis')));
});
