// Nodes state addresses that are not theirs. An attacker has root on node-2, and an account on node-1, which runs the
// controller and Caddy.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { key, readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster, joinCommand, startAgent } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { quote } from '#install/ssh/shell.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { call, instances, policyOf, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import { worded } from '#e2e/scenarios/wording.ts';
import type { Node, NodeReport } from '#model/core/generated.ts';
import type { Store } from '#platform/ports.ts';
import { openEtcd } from '#store/etcd/client.ts';

const appPort = 7777;
const relayPort = 7778;
const agentPort = 9102;

let cluster: InstalledCluster;
let lost: Machine;
/** The store, with the certificate of node-2. */
let asNode: Store;
let report: NodeReport;

const nodeOf = async (id: string): Promise<Node> =>
  (await readRecord<Node>(cluster, `nodes/${id}`)) ?? assert.fail(`${id} has no record`);
const routed = async (): Promise<string> =>
  (await call({ host: cluster.first.ip, port: 80 }, 'web.example', '/healthz')).body;

/** Starts a server in Node.js, and waits until it accepts connections on loopback. */
async function serve(machine: Machine, user: string, server: string, port: number, host = '::'): Promise<void> {
  await machine.must(`systemd-run --uid=${user} node -e ${quote(`${server}.listen(${port}, '${host}')`)}`);
  await waitFor(`port ${port}`, async () => (await machine.run(`: </dev/tcp/127.0.0.1/${port}`)).code === 0);
}

before(async () => {
  cluster = await installCluster({
    name: 'address',
    machines: [{ roles: 'ingress' }, { labels: 'zone=b' }, { joins: false }],
  });
  lost = cluster.machine(2);
  const fields = { mesh_mode: 'none', routes: [{ host: 'web.example' }], placement: { constraints: ['zone==b'] } };
  // With mTLS, the ingress would notice the wrong server itself.
  const plaintext = { ...policyOf('*', 'web', 'disabled', false), environment: 'prod' };
  await cluster.admin.apply([plaintext, serviceOf('web', fields, { image: busyboxImage, host_port: appPort })]);
  await readyInstances(cluster, 'web', 1);
  await waitFor('the route', async () => (await routed()) === 'ok\n');
  await serve(cluster.first, 'root', `http.createServer((_, answer) => answer.end('secret'))`, appPort, '127.0.0.1');
  await takeOver();
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  await asNode?.close();
  await cluster?.stop();
});

/** Replaces the agent of node-2. On node-1, a relay leads from all addresses to a server with the node's key. */
async function takeOver(): Promise<void> {
  const identity = '/var/lib/photoncloud/identity';
  const own = (await lost.must(`ls -dt ${identity}/*/`)).split('\n')[0];
  const files = {
    ca: await lost.read(`${identity}/bundle.pem`),
    cert: await lost.read(`${own}cert.pem`),
    key: await lost.read(`${own}key.pem`),
  };
  asNode = openEtcd({ endpoints: cluster.endpoints, identity: () => files });
  const liveness = key(cluster, 'liveness/node-2');
  const { kv } = await asNode.get(liveness);
  // Otherwise systemd would replace the stopped agent.
  await lost.must('systemctl service-watchdogs no');
  await lost.must('kill -STOP "$(systemctl show --property=MainPID --value photoncloud-agent)"');
  report = (await readRecord<NodeReport>(cluster, 'reports/node-2/node')) ?? assert.fail();
  await asNode.transact(
    [],
    [{ type: 'put', key: liveness, value: kv?.value ?? '', lease: await asNode.leaseGrant(3600) }],
  );
  const keys = `{ cert: fs.readFileSync('${own}cert.pem'), key: fs.readFileSync('${own}key.pem') }`;
  await serve(lost, 'root', `tls.createServer(${keys}, (socket) => socket.on('error', () => {}))`, relayPort);
  const relay = `net.createServer((socket) => stream.pipeline(socket, net.connect(${relayPort}, '${lost.ip}'), socket, () => {}))`;
  await serve(cluster.first, 'nobody', relay, relayPort);
  const ask = `const socket = tls.connect(${relayPort}, '127.0.0.1', { rejectUnauthorized: false }, () => {
    console.log(socket.getPeerCertificate().subjectaltname);
    socket.destroy();
  })`;
  assert.match(
    await cluster.first.must(`node -e ${quote(ask)}`),
    /node\/node-2/,
    'a connection alone would accept the relay',
  );
}

async function reportMove(to: string, port: number): Promise<void> {
  const value = JSON.stringify({ ...report, api_port: port, moved: { from: lost.ip, to } });
  await asNode.transact([], [{ type: 'put', key: key(cluster, 'reports/node-2/node'), value }]);
}

/** Waits until the controller refuses this address, and returns the cause. */
function waitForRefusalCause(id: string, address: string): Promise<unknown> {
  return waitFor(`the refusal of ${address}`, async () => {
    const { conditions = [] } = await nodeOf(id);
    return conditions.find(({ type, details }) => type === 'address_refused' && details?.['address'] === address)
      ?.details?.['cause'];
  });
}

const moves = async (): Promise<string> =>
  (await cluster.admin.ctl(['user', 'audit', 'list', '--action', 'node_moved', '-o', 'wide'])).stdout;

test('a node cannot move to loopback or to the address of another machine, in any spelling, even with a relay there', async () => {
  const { first } = cluster;
  const second = cluster.net.address(101);
  await first.must(`ip address add ${second}/24 dev eth0`);
  const attempts = [
    ['127.0.0.1', '127.0.0.1', 'not_unicast'],
    [`::ffff:${first.ip}`, first.ip, 'other_node'],
    ['::ffff:7f00:1', '127.0.0.1', 'not_unicast'],
    ['0.0.0.0', '0.0.0.0', 'not_unicast'],
    ['172.17.0.1', '172.17.0.1', 'container_range'],
    [second, second, 'server'],
  ] as const;
  for (const [to, address, cause] of attempts) {
    await reportMove(to, relayPort);
    assert.equal(await waitForRefusalCause('node-2', address), cause);
  }
  assert.deepEqual(
    [(await nodeOf('node-2')).ip, ...(await instances(cluster, 'web')).map(({ ip }) => ip)],
    [lost.ip, lost.ip],
  );
  assert.equal(await routed(), 'ok\n');
  const { stdout } = await cluster.admin.ctl(['why', 'node/node-2']);
  assert.match(
    stdout.replaceAll(/\s+/g, ' '),
    worded(/a controller or the store has it.*photoncloud-ctl edit node node-2/),
  );
});

test('a machine cannot join at loopback, and gets no instance at the address of another machine until it moves to its own', async () => {
  const machine = cluster.machine(3);
  const { gateway } = cluster.net;
  const join = `${await joinCommand(cluster.admin, '--labels=zone=c')} --no-start --ip`;
  assert.match((await machine.run(`${join} ::ffff:127.0.0.1`)).stderr, /cannot reach this one at 127\.0\.0\.1/);
  // If the agent can bind any address, it has no objection itself.
  await machine.must(`${join} ${gateway}; echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind`);
  await startAgent(machine);
  assert.equal(await waitForRefusalCause('node-3', gateway), 'not_there');
  await cluster.admin.tryApply([
    serviceOf('late', { placement: { constraints: ['zone==c'] } }, { image: busyboxImage }),
  ]);
  await waitFor('the status', () => readRecord(cluster, 'status/services/late'));
  assert.deepEqual(await instances(cluster, 'late'), []);

  await machine.must('echo 0 >/proc/sys/net/ipv4/ip_nonlocal_bind');
  await cluster.configureAgent(machine, { node: { follow_address: true } });
  assert.equal((await readyInstances(cluster, 'late', 1))[0]?.ip, machine.ip);
  assert.match(await moves(), new RegExp(`node/node-3 .*from ${gateway} to ${machine.ip}`));
});

test('a node cannot move to an address where another agent answers; it can move to its own, and the audit log has the move', async () => {
  const foreign = cluster.net.address(103);
  const own = cluster.net.address(102);
  await cluster.machine(3).must(`ip address add ${foreign}/24 dev eth0`);
  await reportMove(foreign, agentPort);
  assert.equal(await waitForRefusalCause('node-2', foreign), 'not_there');
  assert.match(await cluster.first.journal(), /does not have the certificate of the node/);
  assert.doesNotMatch(await moves(), /node-2/);

  await lost.must(`ip address add ${own}/24 dev eth0`);
  await reportMove(`::ffff:${own}`, relayPort);
  await waitFor('the move', async () => (await nodeOf('node-2')).ip === own);
  assert.match(await moves(), new RegExp(`node/node-2 .*from ${lost.ip} to ${own}`));
  await waitFor('its event', () => readRecord(cluster, 'events/node/node-2/address_changed'));
});
