// The floating address with real keepalived, on three ingress nodes with ufw. At first, only the first one has a store
// and a controller.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { longLeaseS, setTimings } from '#testing/cluster.ts';
import { type HostNet, inNet } from '#testing/net.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { serviceOf } from '#e2e/scenarios/support.ts';
import { quote } from '#install/ssh/shell.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { machinesWith, setFloatingAddress, settledHolder } from '#e2e/machines/floating-address.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { trustSsh } from '#e2e/machines/packages.ts';
import { etcdProgram } from '#e2e/machines/systems.ts';

let cluster: InstalledCluster;
let one: Machine;
let two: Machine;
let three: Machine;
let client: HostNet;
let address: string;

const wait = `--wait=${patienceMs / 1000}s`;
const pidFile = '/var/lib/photoncloud/keepalived/main.pid';

const curl = (...args: string[]): Promise<string> =>
  inNet(client.netns, 'curl', '-sSf', '--noproxy', '*', '--max-time', '3', ...args);
const routeAnswers = (): Promise<unknown> =>
  waitFor('the route', async () => (await curl('-H', 'Host: web.example', `http://${address}/healthz`)) === 'ok\n');
const caFile = (): string => join(one.dir, 'ca.crt');
const dashboardAnswers = (): Promise<unknown> =>
  waitFor('the dashboard', async () =>
    (await curl('--cacert', caFile(), `https://${address}:8443/`)).startsWith('<!doctype html>'),
  );

/** Waits until exactly one of the machines has the address, and the client reaches the route there. */
async function heldByOneOf(machines: readonly Machine[], without: readonly Machine[] = []): Promise<Machine> {
  const holder = await waitFor(
    `one of ${machines.map(({ name }) => name).join(', ')} to hold the address`,
    async () => {
      const [first, second] = await machinesWith(address, [...machines, ...without]);
      return first && !second && machines.includes(first) && first;
    },
  );
  await routeAnswers();
  return holder;
}

async function says(line: string, pattern: RegExp): Promise<void> {
  await waitFor(`${line} to say ${pattern}`, async () => {
    assert.match((await cluster.admin.ctl(line.split(' '))).stdout, pattern);
    return true;
  });
}

async function setAddress(to: string): Promise<void> {
  const { code, stderr } = await setFloatingAddress(cluster.admin, to);
  assert.equal(code, 0, stderr);
}

/** Sets the address as the guide does. */
const editAddress = (to: string) =>
  one.run(`EDITOR="sed -i -e '1i floating_address: ${to}' -e /^floating_address/d" photoncloud-ctl edit cluster`);

/** Drops packets of a machine while `during` runs. */
async function dropping(
  machine: Machine,
  hook: 'input' | 'output',
  match: string,
  during: () => Promise<unknown>,
): Promise<void> {
  await machine.must(
    `nft 'add table inet cut; add chain inet cut c { type filter hook ${hook} priority -500; }; add rule inet cut c ${match} drop'`,
  );
  await during();
  await machine.must('nft delete table inet cut');
}

before(async () => {
  cluster = await installCluster({
    name: 'floating-address',
    machines: [{ roles: 'ingress' }, { roles: 'ingress' }, { roles: 'ingress' }],
  });
  one = cluster.machine(1);
  two = cluster.machine(2);
  three = cluster.machine(3);
  client = await cluster.net.addHost('client', 50);
  address = cluster.net.address(100);
  writeFileSync(caFile(), await one.must('photoncloud-ctl cluster cert root'));
  await onAll(cluster.machines, (machine) =>
    machine.must('ufw allow 22,80,443,8443/tcp; ufw allow from 10.208.0.0/12; ufw --force enable'),
  );
  const fields = { replicas: 3, placement: { max_per_node: 1 }, routes: [{ host: 'web.example' }] };
  await cluster.admin.apply([serviceOf('web', fields, { image: busyboxImage })], wait);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('no node takes the address of a node, of another device, or of another subnet', async () => {
  const { code, stdout } = await editAddress('192.0.2.7');
  assert.match(`${code} ${stdout}`, /^1 .*in no subnet of an ingress node/s);
  await says('problems', /192\.0\.2\.7: it is in no subnet of an ingress node/);
  await setAddress(two.ip);
  await says('problems', /it is the own address of node-2/);
  await setAddress(client.ip);
  for (const { name } of cluster.machines)
    await says(`why node/${name}`, /does not take the floating address .* it is in use/);
  assert.deepEqual(await machinesWith(client.ip, cluster.machines), []);
  assert.equal((await cluster.admin.ctl(['doctor', 'ingress'])).code, 1);
});

test('without keepalived, edit names the package, and the node takes part once it has it', async () => {
  await three.must('mv /usr/sbin/keepalived /usr/sbin/keepalived.off');
  const { code, stderr, stdout } = await editAddress(cluster.net.address(101));
  await three.must('mv /usr/sbin/keepalived.off /usr/sbin/keepalived');
  assert.notEqual(code, 0);
  assert.match(stdout + stderr, /node-3: this node cannot hold.*to fix it: .*package keepalived/s);
  await settledHolder(cluster.admin, 2);
});

test('the node with the controller holds the address, and serves routes and dashboard there', async () => {
  const { code, stderr, stdout } = await editAddress(address);
  assert.match(`${code} ${stdout}${stderr}`, /^0 .* is held by node-\d; node-\d, node-\d can take over/s);
  await says('status', /address .* is held by node-1; node-2, node-3 can take over/);
  await heldByOneOf([one], [two, three]);
  await dashboardAnswers();
  await says('why web', /the floating address .* is held by node-1/);
  await says('doctor ingress', /PASS.* is held by node-1.*Caddy responded there/);
  await waitFor('no problem', async () => !/floating/.test((await cluster.admin.ctl(['problems'])).stdout));
});

test('a restart of the agent leaves the address, and a killed keepalived returns', async () => {
  const pid = await one.read(pidFile);
  const log = '/var/lib/photoncloud/processes/keepalived.log';
  const changes = one.start('echo $$ >/tmp/monitor; exec ip monitor address dev eth0');
  await one.must(`: >${log}; systemctl restart photoncloud-agent`);
  await waitFor('the reload', async () =>
    /Keepalived_vrrp.*Reloading|Reloading[^]*Reloading/.test(await one.read(log)),
  );
  await says('doctor ingress', /PASS.* is held by node-1/);
  await one.must('kill $(cat /tmp/monitor)');
  assert.deepEqual([changes.output(), await one.read(pidFile)], ['', pid]);
  await one.must(`kill -KILL -- -${pid}`);
  await waitFor('another keepalived', async () => (await one.read(pidFile)) !== pid);
  await heldByOneOf([one], [two, three]);
});

test('a container cannot send VRRP', async () => {
  await two.must(`nft 'add table ip count; add chain ip count c { type filter hook prerouting priority -500; }
    add rule ip count c ip ttl < 255 ip protocol 112 counter; add rule ip count c ip protocol 113 counter'`);
  const send = `import socket\nfor number in 112, 113: socket.socket(socket.AF_INET, socket.SOCK_RAW, number).sendto(b'x' * 12, ('${two.ip}', 0))`;
  await one.must(
    `nsenter --net --target $(docker inspect -f '{{.State.Pid}}' $(docker ps -q)) python3 -c ${quote(send)}`,
  );
  await waitFor('the packet of another protocol', async () =>
    /113 counter packets 1 /.test(await two.must('nft -n list table ip count')),
  );
  assert.match(await two.must('nft -n list table ip count; nft delete table ip count'), /112 counter packets 0 /);
});

test('a node whose Caddy does not respond releases the address', async () => {
  // The agent replaces a Caddy that hangs.
  const hang = one.start(
    'until [ -e /tmp/resume ]; do kill -STOP $(pgrep -x caddy); sleep 0.5; done; kill -CONT $(pgrep -x caddy)',
  );
  await heldByOneOf([two, three], [one]);
  await says('why node/node-1', /cannot take the floating address/);
  await one.must('touch /tmp/resume');
  await hang.ended;
  await heldByOneOf([one], [two, three]);
});

test('a holder whose sidecar is gone gives way, also without its agent', async () => {
  await one.must(
    'systemctl stop photoncloud-agent; kill -KILL -- -$(grep -oP \'"pid":\\K\\d+\' /var/lib/photoncloud/processes/mesh-agent.json)',
  );
  await heldByOneOf([two, three], [one]);
  await one.must('systemctl start photoncloud-agent');
  await heldByOneOf([one], [two, three]);
});

test('a drain is done only after the address has moved', async () => {
  await one.must('photoncloud-ctl scale web=2');
  await one.must(`photoncloud-ctl node drain node-1 ${wait}`);
  assert.deepEqual(await machinesWith(address, [one]), []);
  await heldByOneOf([two, three], [one]);
  await one.must(`photoncloud-ctl node uncordon node-1; photoncloud-ctl scale web=3 ${wait}`);
  await heldByOneOf([one], [two, three]);
});

test('if the holder only sends, or only receives, another node serves the clients', async () => {
  for (const [hook, match] of [
    ['input', 'iifname eth0'],
    ['output', 'oifname eth0'],
  ] as const) {
    await dropping(one, hook, match, () => heldByOneOf([two, three]));
    await heldByOneOf([one], [two, three]);
  }
});

test('if a firewall drops VRRP, the two holders are a problem', async () => {
  await dropping(two, 'input', 'meta l4proto 112', async () => {
    await waitFor('a second holder', async () => (await machinesWith(address, [one, two])).length === 2);
    // It is the time for which the earlier holder may be dead. The nodes keep their long leases.
    await setTimings(cluster.admin.ctl, { lease_s: 2 });
    await says('problems', /node-1 and node-2 each hold the floating address/);
    await setTimings(cluster.admin.ctl, { lease_s: longLeaseS });
  });
  await heldByOneOf([one], [two, three]);
  assert.equal(await settledHolder(cluster.admin, 2), 'node-1');
});

test('without the store, the address survives a power cut and a shutdown, and a node takes part after its boot', async () => {
  await one.cutPower();
  const holder = await heldByOneOf([two, three]);
  const other = holder === two ? three : two;
  await holder.shutDown();
  await heldByOneOf([other]);
  await holder.boot();
  await waitFor('a standby', async () => (await holder.read('/var/lib/photoncloud/keepalived/state')) === 'BACKUP\n');
  await heldByOneOf([other], [holder]);
  await other.cutPower();
  await heldByOneOf([holder]);
  await onAll([one, other], (machine) => machine.boot());
  await heldByOneOf([one], [two, three]);
  await dashboardAnswers();
});

test('with three controllers, the dashboard and the API follow the address, also away from a dead or hung controller', async () => {
  await trustSsh(one, [two, three]);
  await one.must(
    `PHOTONCLOUD_TIMEOUT=300s photoncloud-ctl control-plane add ${two.ip} ${three.ip} --etcd ${etcdProgram}`,
  );
  const first = await heldByOneOf(cluster.machines);
  const others = cluster.machines.filter((machine) => machine !== first);
  const token = (await one.must('photoncloud-ctl user token create --role viewer')).trim();
  await three.write('/srv/ca.pem', await one.must('photoncloud-ctl cluster cert root'));
  const listNodes = `PHOTONCLOUD_URL=https://${address}:8443 PHOTONCLOUD_CA_FILE=/srv/ca.pem PHOTONCLOUD_TOKEN=${token} photoncloud-ctl get nodes`;
  assert.match(await three.must(listNodes), /node-3/);
  await first.must('systemctl stop photoncloud-controller');
  const second = await heldByOneOf(others, [first]);
  await dashboardAnswers();
  assert.match(await three.must(listNodes), /node-3/);
  await second.must('systemctl kill --kill-who=main --signal=STOP photoncloud-controller');
  await heldByOneOf(
    others.filter((machine) => machine !== second),
    [first, second],
  );
  await dashboardAnswers();
  await first.must('systemctl start photoncloud-controller');
});

test('the address has moved before a reboot begins', async () => {
  await settledHolder(cluster.admin, 2);
  const holder = await heldByOneOf(cluster.machines);
  const others = cluster.machines.filter((machine) => machine !== holder);
  // This unit stops before the agent and its keepalived.
  const atShutdown = `ExecStop=sh -c "(ip -oneline address show to ${address}; echo checked) >/root/held"`;
  await holder.must(`systemd-run --remain-after-exit -p After=photoncloud-agent.service -p ${quote(atShutdown)} true`);
  const off = holder.untilOff();
  const command = (others[0] ?? assert.fail()).must(
    `PHOTONCLOUD_TIMEOUT=300s photoncloud-ctl node reboot ${holder.name} --yes`,
  );
  await Promise.race([off, command.then(assert.fail)]);
  await heldByOneOf(others);
  await Promise.all([holder.boot(), command]);
  assert.equal(await holder.read('/root/held'), 'checked\n');
  await settledHolder(cluster.admin, 2);
});

test('with a command, the holder runs it, and one whose command fails gives way', async () => {
  const command = [
    'sh',
    '-c',
    'if [ -e /root/broken ]; then echo "no token"; exit 3; fi; echo "$FLOATING_ADDRESS" >/root/moved; date +%s >>/root/runs',
  ];
  await setAddress('shop.example');
  await says('problems', /shop\.example: it is in no subnet/);
  await waitFor('the release', async () => (await machinesWith(address, cluster.machines)).length === 0);
  await one.must('touch /root/broken');
  await cluster.configureAgent(one, { floating: { command } });
  await says('why node/node-1', /could not move shop\.example to this node: no token \(exit code 3\)/);
  await says('problems', /no node reports that it holds/);
  await cluster.configureAgent(two, { floating: { command } });
  assert.equal(await settledHolder(cluster.admin, 0), 'node-2');
  assert.equal(await two.read('/root/moved'), 'shop.example\n');
  await waitFor('the repeated command', async () => {
    const runs = (await two.read('/root/runs')).trim().split('\n').map(Number);
    return Math.max(...runs) - Math.min(...runs) > 65;
  });
  await one.must('rm /root/broken; systemctl restart photoncloud-agent');
  await waitFor('the problem to end', async () => !(await cluster.admin.ctl(['problems'])).stdout.includes('no token'));
  await two.must('systemctl stop photoncloud-agent; kill -STOP $(pgrep -x caddy)');
  await waitFor('the command on the other node', async () => (await one.read('/root/moved')) === 'shop.example\n');
  await two.must('kill -CONT $(pgrep -x caddy); systemctl start photoncloud-agent');
});

test('a deleted node stops its keepalived, and all do without the field', async () => {
  for (const machine of [one, two])
    await machine.must(
      "sed -i '/^\\[floating\\]/,+1d' /etc/photoncloud/node-agent.toml; systemctl restart photoncloud-agent",
    );
  await setAddress(address);
  await settledHolder(cluster.admin, 2);
  const hasStopped = (machine: Machine) =>
    waitFor('keepalived to end', async () => (await machine.run('pgrep -x keepalived')).code === 1);
  await one.must(`PHOTONCLOUD_TIMEOUT=300s photoncloud-ctl cluster control-plane delete ${three.ip}`);
  await one.must('photoncloud-ctl node delete node-3 --force');
  await hasStopped(three);
  await heldByOneOf([one, two], [three]);
  await one.must('EDITOR="sed -i /floating_address/d" photoncloud-ctl edit cluster');
  await onAll([one, two], hasStopped);
  assert.deepEqual(await machinesWith(address, cluster.machines), []);
  await waitFor('the rules of ufw to go', async () => !(await one.must('ufw show added')).includes('vrrp'));
});
