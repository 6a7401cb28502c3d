// Three machines in a WireGuard mesh, a neighbour that forges their addresses, revocations while an agent or a sidecar
// is stopped, and a cut between two nodes that both still reach the store.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { inNet } from '#testing/net.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster, joinCommand } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { containerOf, mustCtl } from '#e2e/machines/moving.ts';
import { type Manifest, serviceOf } from '#e2e/scenarios/support.ts';
import type { ClusterProblem } from '#plan/explain/problems/problem.ts';

let cluster: InstalledCluster;
let first: Machine;
let near: Machine;
let far: Machine;

const ctl = (...args: string[]): Promise<string> => mustCtl(cluster, ...args);
const inStack = { stack: 'shop', protocol: 'tcp', ports: { tcp: 8080 } };
const on = ({ name }: Machine): Manifest => ({ placement: { constraints: [`node.id==${name}`] } });
const policyOf = (source: string, target: string, access: string): Manifest => ({
  kind: 'MTLSPolicy',
  policy_id: `${source}-${target}`,
  environment: 'prod',
  source_service: source,
  target_service: target,
  access,
});

/** Runs a script in the network of a service's container. */
async function inContainer(machine: Machine, service: string, script: string): Promise<string> {
  const pid = await machine.must(`docker inspect -f '{{.State.Pid}}' ${await containerOf(machine, service)}`);
  return machine.must(`nsenter --net --target=${pid.trim()} sh -e`, { input: script });
}

async function addressOf(machine: Machine, service: string): Promise<string> {
  const format = '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}';
  return (await machine.must(`docker inspect -f '${format}' ${await containerOf(machine, service)}`)).trim();
}

/** Checks whether a service on node-2 gets the page of a host. */
async function calls(source: string, host: string): Promise<boolean> {
  const container = await containerOf(near, source);
  return (await near.run(`timeout 4 docker exec ${container} wget -qO- http://${host}:8080/healthz`)).stdout === 'ok\n';
}

/** Returns a command that sends one datagram, from port 4000 to port 5000. */
const datagram = (from: string, to: string, text: string): string =>
  `perl -MIO::Socket::INET -e 'IO::Socket::INET->new(Proto => "udp", LocalAddr => "${from}:4000", PeerAddr => "${to}:5000")->send("${text}") or die'`;

/** Returns a command that opens a TCP socket, and runs some Perl with it as `$s` in the background. */
const keepSocket = (socket: string, work: string): string =>
  `perl -MIO::Socket::INET -e '$s = IO::Socket::INET->new(${socket}) or die; fork and exit; close $_ for *STDOUT, *STDERR; ${work}' </dev/null`;

/** Returns the address that a name has for a service on node-2. */
async function resolve(source: string, name: string): Promise<string> {
  const found = await near.must(`docker exec ${await containerOf(near, source)} nslookup -type=a ${name}.`);
  return /Name:.*Address: (\S+)/s.exec(found)?.[1] ?? assert.fail(found);
}

async function cutProblems(): Promise<string[]> {
  const problems: ClusterProblem[] = JSON.parse((await cluster.admin.ctl(['problems', '-o', 'json'])).stdout);
  return problems
    .filter(({ reason }) => reason === 'node_unreachable' || reason === 'calls_fail')
    .map(({ message, subject }) => `${subject}: ${message}`)
    .sort();
}

before(async () => {
  const machines = [{}, { joins: false }, { joins: false }] as const;
  cluster = await installCluster({ name: 'neighbours-and-cuts', flags: '--network wireguard', machines });
  first = cluster.first;
  near = cluster.machine(2);
  far = cluster.machine(3);
  for (const machine of [near, far]) await machine.must(await joinCommand(cluster.admin));
  const run = { image: busyboxImage };
  const sink = { ...run, command: ['nc', '-ll', '-p', '8080', '-e', 'dd', 'of=/dev/null'], stop_timeout_s: 1 };
  const services = [
    serviceOf('web', on(near), run),
    serviceOf('api', on(far), run),
    serviceOf('pool', on(near), run),
    serviceOf('queue', { ...on(far), protocol: 'tcp', ports: { tcp: 8080 }, health: undefined }, sink),
    serviceOf('shop-app', { ...on(near), ...inStack }, run),
    serviceOf('shop-pool', { ...on(near), ...inStack }, run),
    serviceOf('shop-db', { ...on(far), ...inStack }, run),
  ];
  const strict = { ...policyOf('pool', 'queue', 'allow'), mode: 'strict', mtls_required: true };
  await cluster.admin.apply([...services, policyOf('web', 'api', 'allow'), strict], '--wait');
  const database = await addressOf(far, 'shop-db');
  await waitFor('a call in the kernel', () => calls('shop-app', database));
  await waitFor('a call through the sidecars', () => calls('web', 'api'));
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test("a neighbour that uses a node as its router arrives neither as that node's container, nor as the node", async () => {
  const caller = await addressOf(near, 'shop-app');
  const target = await addressOf(far, 'shop-db');
  const mesh = (await far.must('ip -o -4 address show photoncloud0')).match(/inet ([\d.]+)/)?.[1] ?? '';
  const ofDocker = '172.17.0.9';
  // The lengths of the datagrams tell the senders apart.
  await far.must(`nft 'table ip counted { chain in { type filter hook prerouting priority -500;
    udp dport 5000 udp length 9 counter; udp dport 5000 udp length 10 counter; }; }'`);
  const counts = async (): Promise<string> =>
    [...(await far.must('nft list table ip counted')).matchAll(/packets (\d+)/g)].map(([, count]) => count).join();
  // A machine that also routes for others, and does not check the reverse path.
  await near.must('for one in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 >$one; done; iptables -P FORWARD ACCEPT');
  const { netns } = await cluster.net.addHost('neighbour', 2);

  await inContainer(near, 'shop-app', datagram(caller, target, 'a'));
  await inNet(
    netns,
    'sh',
    '-ec',
    `ip address add ${caller}/32 dev lo; ip address add ${ofDocker}/32 dev lo
    ip route add ${target} via ${near.ip}; ip route add ${mesh} via ${near.ip}
    bash -c '</dev/tcp/${near.ip}/22'
    ${datagram(caller, target, 'bb')}; ${datagram(caller, mesh, 'bb')}; ${datagram(ofDocker, mesh, 'bb')}`,
  );
  await inContainer(near, 'shop-app', datagram(caller, target, 'a'));
  await waitFor("both of the container's datagrams", async () => (await counts()).startsWith('2,'));
  assert.equal(await counts(), '2,0');
  // Its apps still reach other nodes.
  await inContainer(near, 'shop-app', `bash -c '</dev/tcp/${mesh}/22'`);
});

test('peer delete names a node whose agent is stopped, and otherwise ends only after the device is out', async () => {
  const devices = async (): Promise<number> =>
    (await first.must('wg show photoncloud0 allowed-ips')).match(/10\.212\.255\./g)?.length ?? 0;
  for (const name of ['laptop', 'phone']) await ctl('network', 'peer', 'add', name);
  await waitFor('both devices', async () => (await devices()) === 2);

  assert.match(await ctl('network', 'peer', 'delete', 'phone'), /^device phone deleted$/m);
  assert.equal(await devices(), 1);

  await first.must('systemctl stop photoncloud-agent');
  try {
    const { code, stderr, stdout } = await cluster.admin.ctl(['network', 'peer', 'delete', 'laptop', '--wait=2s']);
    assert.notEqual(code, 0);
    assert.doesNotMatch(stdout, /deleted/);
    assert.match(stderr, /may still work here:\n {2}node\/node-1: /);
    assert.equal(await devices(), 1);
  } finally {
    await first.must('systemctl start photoncloud-agent');
  }
  await waitFor('the end of its access', async () => (await devices()) === 0);
});

test('a policy that denies calls is in effect when apply ends, and a hung sidecar is named', async () => {
  const database = await addressOf(far, 'shop-db');
  const deployer = await cluster.addUser('deployer');
  await deployer.apply([policyOf('web', 'api', 'deny'), policyOf('shop-app', 'shop-db', 'deny')]);
  assert.deepEqual(await Promise.all([calls('web', 'api'), calls('shop-app', database)]), [false, false]);
  await cluster.admin.apply([policyOf('web', 'api', 'allow'), policyOf('shop-app', 'shop-db', 'allow')]);

  const sidecar = (await far.must("pgrep --oldest --full '/photoncloud-mesh-agen[t]'")).trim();
  await far.must(`kill -STOP ${sidecar}`);
  try {
    const { code, stderr } = await cluster.admin.tryApply([policyOf('other', 'api', 'deny')], '--wait=2s');
    assert.notEqual(code, 0);
    assert.match(stderr, /node\/node-3: /);
  } finally {
    await far.run(`kill -CONT ${sidecar}`);
  }
  assert.match(await ctl('cluster', 'cert', 'revoke', 'service/web', '--reason', 'test'), /revoked/);
});

test('a service has left a network when apply ends, and a stopped agent is named', async () => {
  const database = await addressOf(far, 'shop-db');
  const appIn = (network: string): Manifest[] => [
    serviceOf('shop-app', { ...on(near), ...inStack, networks: [network] }, { image: busyboxImage }),
  ];
  await ctl('delete', 'policy', 'shop-app-shop-db');
  assert.ok(await calls('shop-app', database));
  await cluster.admin.apply(appIn('shop_front'));
  assert.equal(await calls('shop-app', database), false);

  await far.must('systemctl stop photoncloud-agent');
  try {
    const { stderr } = await cluster.admin.tryApply(appIn('shop_default'), '--wait=5s');
    assert.match(stderr, /may still work here:.*\n {2}node\/node-3: /s);
  } finally {
    await far.must('systemctl start photoncloud-agent');
  }
});

test('a cut between two nodes shows in problems, status and why, with the calls that fail, until it ends', async () => {
  const database = await addressOf(far, 'shop-db');
  await waitFor('the calls', async () => (await calls('shop-app', database)) && calls('web', 'api'));
  // Like pools, which keep sending during a cut and open no new connection: in the kernel, and through the sidecars.
  await inContainer(far, 'shop-db', keepSocket('Listen => 9, LocalPort => 6000', 'sleep'));
  for (const [source, address] of [
    ['shop-pool', `${database}:6000`],
    ['pool', `${await resolve('pool', 'queue')}:8080`],
  ] as const)
    await inContainer(near, source, keepSocket(`"${address}"`, '$s->send("a") while sleep 1'));
  assert.deepEqual(await cutProblems(), []);

  await near.must(`nft 'table ip cut {
    chain in { type filter hook input priority 0; ip saddr ${far.ip} drop; }
    chain out { type filter hook output priority 0; ip daddr ${far.ip} drop; }; }'`);
  const expected = [
    'node/node-2: it cannot reach node-3, so these calls fail: pool to queue, shop-app to shop-db, shop-pool to shop-db, web to api',
    'service/pool: calls of pool on node-2 do not reach queue on node-3',
    'service/shop-app: calls of shop-app on node-2 do not reach shop-db on node-3',
    'service/shop-pool: calls of shop-pool on node-2 do not reach shop-db on node-3',
    'service/web: calls of web on node-2 do not reach api on node-3',
  ];
  await waitFor('the problems', async () => {
    assert.deepEqual(await Promise.all([calls('web', 'api'), calls('shop-app', database)]), [false, false]);
    assert.deepEqual(await cutProblems(), expected);
    return true;
  });
  assert.match(await ctl('status'), /^web .*calls_fail/m);
  assert.match((await cluster.admin.ctl(['why', 'shop-app'])).stdout, /do not reach shop-db on node-3/);

  // No app calls meanwhile.
  await near.must('nft delete table ip cut');
  await waitFor('the end of the problems', async () => (await cutProblems()).length === 0);
  assert.match(await ctl('status'), /^web .* ok$/m);
});

test('a path that drops large packets is a problem of the calls that take it, and doctor names its MTU', async () => {
  const database = await addressOf(far, 'shop-db');
  await waitFor('a call in the kernel', () => calls('shop-app', database));
  const inPlaintext = {
    ...policyOf('*', 'legacy', 'allow'),
    policy_id: 'legacy',
    mode: 'disabled',
    mtls_required: false,
  };
  await cluster.admin.apply([serviceOf('legacy', on(far), { image: busyboxImage }), inPlaintext], '--wait');
  await waitFor('a call in plaintext', () => calls('web', 'legacy'));
  await far.must(`nft 'table ip narrow { chain in { type filter hook prerouting priority -500;
    ip saddr ${near.ip} ip length > 1300 drop; }; }'`);

  await waitFor('the problem', async () => {
    await calls('shop-app', database);
    assert.match(
      (await cutProblems()).join('\n'),
      /node-2: its path to node-3 drops large packets.*shop-app to shop-db.*web to legacy/,
    );
    return true;
  });
  const { stdout } = await cluster.admin.ctl(['doctor', 'network', '--node=node-2', '--node=node-3']);
  assert.match(stdout, /FAIL +mtu +the path between node-2 and node-3 silently drops packets above 12\d\d bytes/);

  await far.must('nft delete table ip narrow');
  await waitFor('the end of the problems', async () => (await cutProblems()).length === 0);
});
