// What ufw admits to the cluster's ports, and what apps reach of a cloud's metadata. The test process is a stranger on
// the network.
import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { after, afterEach, before, test } from 'node:test';
import { longLeaseS, setTimings } from '#testing/cluster.ts';
import { inNet } from '#testing/net.ts';
import { waitFor } from '#testing/scratch.ts';
import { readRecord, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import { serveMetadata } from '#e2e/machines/cloud.ts';
import { joinCommand, type Operator, userAt } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { bootMachines, type Machine, onAll, type Site } from '#e2e/machines/machine.ts';
import { installPrograms, trustSsh } from '#e2e/machines/packages.ts';
import { succeeds } from '#platform/promises.ts';

const install = 'photoncloud-ctl install --cluster prod --no-ingress --allow-from 198.51.100.7/24';
/** The store, the agent, and a port in the range of the sidecars. */
const closedPorts = [2379, 9102, 29_999];
let site: Site<['one', 'two']>;
let one: Machine;
let two: Machine;
let admin: Operator;
let join: string;

before(async () => {
  site = await bootMachines('firewall', ['one', 'two']);
  [one, two] = site.machines;
  await onAll(site.machines, async (machine) => {
    await installPrograms(machine);
    await machine.must('ufw allow ssh; ufw --force enable; systemd-run busybox httpd -f -p 29999');
  });
  await Promise.all([one.must(install), trustSsh(one, [two])]);
  admin = await userAt(one, 'root', '/etc/photoncloud/config.toml');
  await setTimings(admin.ctl, { lease_s: longLeaseS, unfit_after_s: longLeaseS });
});
afterEach(async (t) => {
  if ('passed' in t && !t.passed)
    process.stderr.write(`${await site.journals()}\n${await one.must('ufw show added')}\n`);
});
after(() => site?.stop());

function strangerReaches(host: string, port: number): Promise<boolean> {
  const socket = connect({ host, port, timeout: 2000 });
  return new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(true)).once('timeout', () => resolve(false));
    socket.once('error', () => resolve(false));
  }).finally(() => socket.destroy());
}

const openToStranger = (host: string, ports: number[]): Promise<boolean[]> =>
  Promise.all(ports.map((port) => strangerReaches(host, port)));
const reaches = async (from: Machine, host: string, port: number): Promise<boolean> =>
  (await from.run(`timeout 2 bash -c ': </dev/tcp/${host}/${port}'`)).code === 0;

/** Waits until the agent's rules admit exactly these sources. */
function admits(machine: Machine, ...sources: string[]): Promise<boolean> {
  return waitFor(`the rules of ${machine.name}`, async () => {
    const found = (await machine.must('ufw show added')).matchAll(/from (\S+) to any port .*'photoncloud'/g);
    assert.deepEqual([...found].map(([, source = '']) => source).sort(), sources.toSorted());
    return true;
  });
}

async function refuses(machine: Machine, line: string, words: RegExp): Promise<void> {
  const { code, stderr, stdout } = await machine.run(line);
  assert.deepEqual([code, stdout], [2, ''], `${line}: ${stderr}`);
  assert.match(stderr, words);
}

test('a stranger reaches only the controller, and a machine that joins by token reaches all ports', async () => {
  await admits(one, one.ip, '198.51.100.0/24');
  assert.deepEqual(await openToStranger(one.ip, [8443, ...closedPorts]), [true, false, false, false]);
  assert.equal(await reaches(two, one.ip, 2379), false);
  join = await joinCommand(admin, '--roles=ingress');
  await two.must(`${join}; photoncloud-ctl install`);
  for (const machine of site.machines) await admits(machine, one.ip, two.ip, '198.51.100.0/24');
  for (const port of closedPorts) await waitFor(`port ${port}`, () => reaches(two, one.ip, port));
  for (const port of closedPorts.slice(1)) await waitFor(`port ${port}`, () => reaches(one, two.ip, port));
  assert.deepEqual(await openToStranger(two.ip, closedPorts), [false, false, false]);
});

test('a neighbour with an address of the containers reaches no closed port, even after the rule of release 2.0.0', async () => {
  const forged = '10.210.200.9';
  const { ip, netns } = await site.net.addHost('neighbour', 70);
  await inNet(netns, 'sh', '-ec', `ip address add ${forged}/32 dev lo; ip route add ${one.ip} dev eth0 src ${forged}`);
  // As if the neighbour were the machine's router.
  await one.must(`ip route add ${forged} via ${ip}`);
  const reachesStore = (): Promise<boolean> =>
    succeeds(inNet(netns, 'timeout', '2', 'bash', '-c', `: </dev/tcp/${one.ip}/2379`));
  assert.equal(await reachesStore(), false);

  await one.must('systemctl stop photoncloud-agent; ufw allow from 10.210.0.0/16 comment photoncloud');
  await waitFor('the store, by the previous rule', reachesStore);
  await one.must('systemctl start photoncloud-agent');
  await waitFor('the end of that access', async () => !(await reachesStore()));
  assert.match(await one.must('ufw show added'), /allow in on br-\+ from 10\.210\.0\.0\/16/);
});

test('on an installed machine, a flag that would have no effect is refused, and the same command can be repeated', async () => {
  assert.match(await one.must(`${install} --environment prod --service-range 10.211.0.0/16`), /no changes are needed/);
  await refuses(one, 'photoncloud-ctl install --environment dev', /its environment is prod.*edit cluster/s);
  await refuses(one, 'photoncloud-ctl install --allow-from 10.9.0.0/16', /operator_networks is 198\.51\.100\.7\/24/);
  await refuses(one, 'photoncloud-ctl install --endpoints https://10.9.9.9:2379', /--endpoints would have no effect/);
  await refuses(one, 'photoncloud-ctl install --restore /tmp/none --environment dev', /--restore.*--environment/);
  await refuses(two, 'photoncloud-ctl install --service-range 10.99.0.0/16', /service_range is 10\.211\.0\.0\/16/);
  await refuses(two, 'photoncloud-ctl install --no-ingress', /role ingress.*edit node two/s);
  await refuses(two, `photoncloud-ctl install --ip ${one.ip}`, /edit node ID/);
  assert.match(await two.must(`${join} --ip ${two.ip}`), /has joined already/);
  await refuses(two, `${join} --ip 10.9.9.9`, /--ip 10\.9\.9\.9 would have no effect.*edit node two/s);
  const add = `photoncloud-ctl node add root@${two.ip} --yes --node`;
  await refuses(one, `${add} two --labels zone=b`, /node label two zone=b/);
  await refuses(one, `${add} other`, /it is node\/two already/);
});

test("the operators' networks follow the record of the cluster, and a rule for everyone is closed again", async () => {
  const name = (...networks: string[]): Promise<void> =>
    admin.apply([{ kind: 'ClusterMeta', cluster_id: 'prod', environment: 'prod', operator_networks: networks }]);
  await name(site.net.gateway, '2001:DB8::/32', '0.0.0.0/0');
  await admits(two, one.ip, two.ip, site.net.gateway, '2001:db8::/32', '0.0.0.0/1', '128.0.0.0/1');
  await name(site.net.gateway);
  for (const machine of site.machines) await admits(machine, one.ip, two.ip, site.net.gateway);
  for (const port of closedPorts) await waitFor(`port ${port}`, () => strangerReaches(one.ip, port));
  await two.must('ufw allow 9102/tcp comment photoncloud');
  await waitFor('the rule to go', async () => !(await two.must('ufw show added')).includes('9102/tcp'));
});

test('the rules follow a node that changes its address, and one that is deleted', async () => {
  const moved = site.net.address(60);
  await two.must(`sed -i '/^node_id/a follow_address = true' /etc/photoncloud/node-agent.toml; systemctl stop photoncloud-agent
    ip address del ${two.ip}/24 dev eth0; ip address add ${moved}/24 dev eth0; systemctl start --no-block photoncloud-agent`);
  await waitFor('the new address', async () => (await readRecord(admin, 'nodes/two'))?.['ip'] === moved);
  for (const machine of site.machines) await admits(machine, one.ip, moved, site.net.gateway);
  await two.must('photoncloud-ctl node uninstall --yes');
  assert.doesNotMatch(await two.must('ufw show added'), /photoncloud/);
  await one.must('photoncloud-ctl node delete two --force');
  await admits(one, one.ip, site.net.gateway);
  assert.equal(await reaches(two, one.ip, 2379), false);
});

test("only a container with a grant reaches a cloud's metadata, and every container reaches the DNS server there", async () => {
  const hosts = ['169.254.169.254', '100.100.100.200', '[fd00:ec2::254]', '169.254.170.2'];
  await serveMetadata(one, ['169.254.169.254', '100.100.100.200', 'fd00:ec2::254']);
  // As a proxy of that service on the machine.
  await one.must(`ufw default allow routed
    nft 'table ip proxy { chain in { type nat hook prerouting priority -110; ip daddr 169.254.170.2 dnat to 192.0.2.2; }; }'`);
  const get = (host: string): string =>
    `busybox timeout 20 busybox wget -qO- http://${host}/healthz 2>/dev/null || echo refused`;
  const inside = async (service: string, host: string): Promise<string> =>
    (
      await one.must(`docker exec $(docker ps -q --filter label=photoncloud.service=${service}) sh -c '${get(host)}'`)
    ).trim();
  const granted = serviceOf('granted', {}, { image: busyboxImage, ipv6: true, cloud_metadata: true });
  const refused = await admin.tryApply([granted]);
  assert.match(`${refused.code} ${refused.stdout}${refused.stderr}`, /^2 .*the cloud's metadata service/s);
  await admin.apply([granted, serviceOf('plain', {}, { image: busyboxImage, ipv6: true })], '--allow-host-access');
  await Promise.all(['granted', 'plain'].map((service) => readyInstances(admin, service, 1)));
  for (const host of hosts) {
    await waitFor(`the granted container to reach ${host}`, async () => (await inside('granted', host)) === 'ok');
    assert.deepEqual([await inside('plain', host), await inside('plain', `${host}:53`)], ['refused', 'ok'], host);
  }
});

test('a neighbour behind an uplink named like a bridge of Docker reaches no closed port, and containers still call by name', async () => {
  const machine = '192.0.2.65';
  const forged = '10.210.200.10';
  await one.must(`set -e; ip netns add lan; ip link add br-lan up type bridge
    ip link add to-lan master br-lan up type veth peer name eth0 netns lan
    ip address add ${machine}/30 dev br-lan; ip -n lan address add 192.0.2.66/30 dev eth0; ip -n lan link set eth0 up
    ip route add default via 192.0.2.66 metric 9999; ip route add ${forged} via 192.0.2.66
    ip -n lan address add ${forged}/32 dev eth0; ip -n lan route add default via ${machine} src ${forged}
    ip -n lan route add ${machine} dev eth0 src ${forged}`);
  const reachesPort = async (host: string): Promise<boolean> =>
    (await one.run(`nsenter --net=/run/netns/lan timeout 2 bash -c ': </dev/tcp/${host}/29999'`)).code === 0;
  await waitFor('the limited rules', async () => !/br-\+ from \S+ comment/.test(await one.must('ufw show added')));

  const plain = '$(docker ps -q --filter label=photoncloud.service=plain)';
  const gateway = await one.must(`docker inspect -f '{{range .NetworkSettings.Networks}}{{.Gateway}}{{end}}' ${plain}`);
  for (const host of [machine, gateway.trim(), '10.211.0.200']) assert.equal(await reachesPort(host), false, host);
  const call = await one.run(`docker exec ${plain} busybox timeout 20 busybox wget -qO- http://granted/healthz`);
  assert.match(call.stderr, /403 Forbidden/, 'the sidecar responds: no policy allows this call');

  await one.must('ufw allow in on br-lan');
  assert.equal(await reachesPort(machine), true, 'only ufw has kept it out');
});
