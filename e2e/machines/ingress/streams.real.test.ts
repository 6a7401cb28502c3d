// TCP and UDP routes of one machine to apps on another, with the clients of this machine: redis-cli and nslookup.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { after, afterEach, before, test } from 'node:test';
import { promisify } from 'node:util';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { type Manifest, probing } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';

let cluster: InstalledCluster;
let deployer: ApiUser;
let ingress: string;
const run = promisify(execFile);
const wait = `--wait=${patienceMs / 1000}s`;
const image = 'localhost/servers:1';

/** Answers every query with 192.0.2.7. */
const resolver = `$SIG{TERM} = sub { exit }; socket(S, 2, 2, 0); bind(S, pack("Snx12", 2, 53)) or die;
while ($peer = recv(S, $_, 512, 0)) {
  send(S, substr($_, 0, 2) . pack("H*", "81800001000100000000") . substr($_, 12) . pack("H*", "c00c00010001000000010004c0000207"), 0, $peer) }`;

const onWorker = { constraints: ['zone==b'] };
const redis = (name: string, ...listen: number[]): Manifest => ({
  name,
  protocol: 'tcp',
  ports: { tcp: 6379 },
  run: { image, command: ['/usr/bin/redis-server', '--protected-mode', 'no', '--save', ''] },
  health: probing,
  placement: onWorker,
  routes: listen.map((port) => ({ listen: port })),
});
const dns = (listen: number): Manifest => ({
  name: 'net-dns',
  stack: 'net',
  protocol: 'tcp',
  ports: {},
  udp_ports: [53],
  run: { image, command: ['/usr/bin/perl', '-e', resolver] },
  placement: onWorker,
  routes: [{ listen, protocol: 'udp', port: 53 }],
});

before(async () => {
  cluster = await installCluster({ name: 'streams', machines: [{ roles: 'ingress' }, { labels: 'zone=b' }] });
  deployer = await cluster.addUser('deployer');
  ingress = cluster.first.ip;
  const programs = '/usr/bin/redis-server /usr/bin/perl';
  const files = spawn('sh', [
    '-c',
    `tar -ch ${programs} $(ldd ${programs} | grep -o '/[^ :]* ' | sort -u) 2>/dev/null`,
  ]);
  await cluster.machine(2).must(`docker import - ${image}`, { input: files.stdout });
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const ping = (port: number): Promise<string> =>
  run('redis-cli', ['-h', ingress, '-p', String(port), 'ping']).then(
    ({ stdout }) => stdout.trim(),
    () => 'failed',
  );

const resolves = (server: string): Promise<unknown> =>
  waitFor(`an answer of ${server}`, async () => {
    assert.match(
      (await run('busybox', ['nslookup', '-type=a', 'example.org', server])).stdout,
      /Address: 192\.0\.2\.7/,
    );
    return true;
  });

const explains = (service: string, ...patterns: RegExp[]): Promise<unknown> =>
  waitFor(`why ${service}`, async () => {
    const text = (await deployer.ctl(['why', service])).stdout.replaceAll(/\s+/g, ' ');
    for (const pattern of patterns) assert.match(text, pattern);
    return true;
  });

test('redis-cli reaches its server on another machine, and keeps its connection while other routes change', async () => {
  await deployer.apply([redis('cache', 6379)], wait);
  await waitFor('an answer', async () => (await ping(6379)) === 'PONG');
  const session = spawn('redis-cli', ['-h', ingress]);
  const lines = createInterface({ input: session.stdout });
  const connectionId = async (): Promise<string> => {
    session.stdin.write('client id\n');
    return String((await once(lines, 'line'))[0]);
  };
  try {
    const id = await connectionId();
    assert.match(id, /^\d+$/);
    await deployer.apply([redis('cache', 6379, 587), dns(5353)], wait);
    assert.equal(await ping(587), 'PONG');
    await deployer.apply([redis('cache', 6379)], wait);
    await waitFor('the other port to close', async () => (await ping(587)) === 'failed');
    assert.equal(await connectionId(), id);
  } finally {
    session.kill();
  }
  await explains('cache', new RegExp(`listens at ${ingress}:6379/tcp`));
});

test('nslookup gets its answer from each address of the ingress node, also from a new one', async () => {
  await resolves(`${ingress}:5353`);
  const added = ingress.replace(/\d+$/, '99');
  await cluster.first.must(`ip address add ${added}/24 dev $(ip -o address show to ${ingress} | cut -d' ' -f2)`);
  await resolves(`${added}:5353`);
  assert.match(
    (await deployer.ctl(['stack', 'status', 'net'])).stdout,
    new RegExp(`net-dns listens at ${ingress}:5353/udp`),
  );
  assert.match((await deployer.ctl(['status', '-o', 'wide'])).stdout, /:6379\/tcp[^]*:5353\/udp/);
});

test('a route gets no port of a program, of the cluster or of another route, and port 53 only with a grant', async () => {
  const { code, stderr, stdout } = await deployer.tryApply([{ ...redis('thief', 22, 2379, 6379), replicas: 0 }], wait);
  assert.equal(code, 1, stdout + stderr);
  assert.match(
    stderr,
    /\$\.routes\[2\]: services cache and thief both have a route for :6379\/tcp, which leads to cache/,
  );
  await explains(
    'thief',
    /:22\/tcp is closed on node-1: the port is in use by another process.*ss -ltunp 'sport = :22'/,
    /:2379\/tcp is closed on node-1: the port belongs to a program of the cluster: the store/,
    /:6379\/tcp, which leads to cache/,
  );
  assert.equal(await ping(6379), 'PONG');
  const refused = await deployer.tryApply([dns(53)]);
  assert.notEqual(refused.code, 0);
  assert.match(refused.stderr, /port 53/);
  await cluster.admin.apply([dns(53)], '--allow-host-access', wait);
  await resolves(ingress);
});

test('the next sidecar takes over the TCP and UDP ports', async () => {
  const sidecar = async (): Promise<unknown> =>
    (JSON.parse(await cluster.first.read('/var/lib/photoncloud/processes/mesh-agent.json')) as { pid?: number }).pid;
  const previous = await sidecar();
  await cluster.configureAgent(cluster.first, { mesh: { access_log: 'all' } });
  await waitFor('another sidecar', async () => ![undefined, previous].includes(await sidecar()));
  assert.equal(await ping(6379), 'PONG');
  await resolves(ingress);
  // It could not have opened them itself while the previous one listened.
  assert.doesNotMatch(
    await cluster.first.read('/var/lib/photoncloud/processes/mesh-agent.log'),
    /"route":"(6379\/tcp|53\/udp)"/,
  );
});

test('a policy against ingress closes a route', async () => {
  const policy = {
    policy_id: 'closed',
    environment: 'prod',
    source_service: 'ingress',
    target_service: 'cache',
    access: 'deny',
  };
  await deployer.apply([{ kind: 'MTLSPolicy', ...policy }]);
  await waitFor('the route to refuse calls', async () => (await ping(6379)) === 'failed');
});
