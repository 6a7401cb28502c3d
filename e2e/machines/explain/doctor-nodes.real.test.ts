// `doctor network` and `doctor os` on three machines, and what `node reboot` checks before it begins.
import assert from 'node:assert/strict';
import { after, afterEach, before, test, type TestContext } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { serviceOf } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { mustCtl } from '#e2e/machines/moving.ts';
import { trustSsh } from '#e2e/machines/packages.ts';
import { etcdProgram } from '#e2e/machines/systems.ts';

let cluster: InstalledCluster;
let one: Machine;
let two: Machine;
let three: Machine;

/** The lines of its findings, without their advice. */
async function doctor(t: TestContext, code: number, ...args: string[]): Promise<string[]> {
  const { code: ended, stderr, stdout } = await cluster.admin.ctl(['doctor', ...args]);
  t.diagnostic(stdout);
  assert.equal(ended, code, stdout + stderr);
  return (stdout.match(/^[A-Z]{4} .*/gm) ?? []).map((line) => line.replaceAll(/ +/g, ' '));
}

/** The third machine filters what the second sends, until the end of the test. */
async function filter(t: TestContext, rule: string): Promise<void> {
  const input = `table inet fault { chain input { type filter hook input priority -10; ip saddr ${two.ip} ${rule}; }; }`;
  await three.must('nft -f -', { input });
  t.after(() => three.must('nft delete table inet fault'));
}

const connects = 'PASS connections 6 of 6 paths between nodes accept connections';

before(async () => {
  cluster = await installCluster({ name: 'doctor-nodes', machines: [{}, {}, { labels: 'app=web' }] });
  one = cluster.machine(1);
  two = cluster.machine(2);
  three = cluster.machine(3);
  await cluster.admin.apply(
    [serviceOf('web', { placement: { constraints: ['app==web'] } }, { image: busyboxImage })],
    '--wait',
  );
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('a healthy network passes', async (t) => {
  assert.deepEqual(await doctor(t, 0, 'network'), [
    connects,
    'PASS mtu 6 of 6 paths carry the largest packets of their interfaces; the smallest MTU is 1500',
  ]);
});

test('a pair that is blocked in one direction fails, at the API and at the mesh', async (t) => {
  await filter(t, 'tcp flags syn / syn,ack drop');
  const [blocked, ...others] = await doctor(t, 1, 'network');
  assert.match(
    blocked ?? '',
    /^FAIL connections node-2 could not connect to node-3: port 9102 \(timed out\), port 2\d{4} \(timed out\)$/,
  );
  assert.match(others.join(), /^PASS mtu/);
});

test('a path that drops large packets silently fails, with its exact MTU', async (t) => {
  await filter(t, 'meta length gt 1372 drop');
  assert.deepEqual(await doctor(t, 1, 'network'), [
    connects,
    'FAIL mtu the path between node-2 and node-3 silently drops packets above 1372 bytes, but the interface has an MTU of 1500',
  ]);
});

test('a router that reports a smaller MTU is a warning', async (t) => {
  await one.must(`sysctl -q net.ipv4.conf.{all,eth0}.send_redirects=0; iptables -I FORWARD -i eth0 -o eth0 -j ACCEPT
    ip route add ${three.ip} dev eth0 mtu lock 1400`);
  await two.must(`ip route add ${three.ip} via ${one.ip}`);
  t.after(() =>
    Promise.all([one, two].map((machine) => machine.must(`ip route del ${three.ip}; ip route flush cache`))),
  );
  const [, ...mtu] = await doctor(t, 0, 'network', '--node', 'node-2', '--node', 'node-3');
  assert.deepEqual(mtu, ['WARN mtu the path between node-2 and node-3 has an MTU of 1400, but the interface has 1500']);
});

test('doctor os shows both signs of a pending reboot', async (t) => {
  const runs = (await one.must('. /etc/os-release; echo runs debian $VERSION_ID with kernel $(uname -r)')).trim();
  await one.write('/boot/vmlinuz-2.6.32-5-amd64', '');
  await two.must('touch /run/reboot-required');
  await three.write('/boot/vmlinuz-99.1.0-2-amd64', '');
  assert.deepEqual(await doctor(t, 0, 'os'), [
    `PASS os node-1 ${runs}`,
    `WARN os node-2 ${runs}, and needs a reboot: /run/reboot-required exists`,
    `WARN os node-3 ${runs}, and needs a reboot: kernel 99.1.0-2-amd64 is installed`,
  ]);
});

test('a node whose agent does not respond is unknown', async (t) => {
  await two.must('systemctl stop photoncloud-agent');
  t.after(() => two.must('systemctl start photoncloud-agent'));
  const findings = (await doctor(t, 1, 'network', 'os')).join('\n');
  assert.match(findings, /^WARN pairs not checked: node-2: .*^WARN os not checked: node-2: /ms);
  assert.match(findings, /^PASS mtu 4 of 6 /m);
});

test('an agent that was started by hand does not reboot its machine, and the drain ends', async (t) => {
  await two.must(`systemctl stop photoncloud-agent
    systemd-run --unit=by-hand --service-type=notify /opt/photoncloud/current/photoncloud-agent --config /etc/photoncloud/node-agent.toml`);
  t.after(() => two.must('systemctl stop by-hand; systemctl start photoncloud-agent'));
  const { code, stderr, stdout } = await cluster.admin.ctl(['node', 'reboot', 'node-2', '--wait', '3m']);
  assert.match(stdout, /could not reboot the machine: it does not run as photoncloud-agent.service/, stderr);
  assert.equal(code, 1);
  const { intent, reboot } = JSON.parse(await mustCtl(cluster, 'get', 'node', 'node-2', '-o', 'json')) as Record<
    string,
    unknown
  >;
  assert.deepEqual([intent, reboot], [undefined, undefined]);
});

test('the policy of a node refuses its reboot', async () => {
  await cluster.configureAgent(two, { policy: { reboot: false } });
  await waitFor('the refusal', async () =>
    /policy\.reboot/.test((await cluster.admin.ctl(['node', 'reboot', 'node-2', '--dry-run'])).stderr),
  );
  assert.match(await mustCtl(cluster, 'node', 'reboot', '--all', '--dry-run'), /^node-2 is skipped: its policy/);
});

test('with three members, a reboot warns of the quorum only while another member is down', async () => {
  await trustSsh(one, [two, three]);
  await mustCtl(cluster, 'cluster', 'control-plane', 'add', 'node-2', 'node-3', '--etcd', etcdProgram, '--no-ingress');
  const stopsStore = async (): Promise<boolean> =>
    JSON.parse(await mustCtl(cluster, 'node', 'reboot', 'node-3', '--dry-run', '-o', 'json')).steps[0].stops_store;
  assert.equal(await waitFor('all agents', async () => String(await stopsStore())), 'false');
  await two.must('systemctl stop photoncloud-etcd');
  assert.equal(await waitFor('a leader', async () => String(await stopsStore())), 'true');
});
