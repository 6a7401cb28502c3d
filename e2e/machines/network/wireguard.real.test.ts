// docs/guides/sites.md on booted machines: node-1 and node-2 at one site, node-3 behind the NAT of another, and a
// user's device.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { setTimings } from '#testing/cluster.ts';
import { waitFor } from '#testing/scratch.ts';
import { inNet } from '#testing/net.ts';
import { type Manifest, serviceOf } from '#e2e/scenarios/support.ts';
import type { ContainerRange, Node, Peer } from '#model/core/generated.ts';
import { defaultDataDir, pathsOf } from '#model/nodes/node-files.ts';
import { type InstalledCluster, installCluster, joinCommand, userAt } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { containerOf, directoryOf, holderOf, mustCtl } from '#e2e/machines/moving.ts';
import { trustSsh } from '#e2e/machines/packages.ts';
import { etcdProgram } from '#e2e/machines/systems.ts';

let cluster: InstalledCluster;
let first: Machine;
let near: Machine;
let far: Machine;
let laptop: Machine;
let router: { ip: string; run: (script: string) => Promise<string> };

const ctl = (...args: string[]): Promise<string> => mustCtl(cluster, ...args);
const list = async <T>(kind: string, machine = first): Promise<T[]> =>
  JSON.parse(await machine.must(`photoncloud-ctl get ${kind} -o json`));
const on = (machine: Machine) => ({ placement: { constraints: [`name==${machine.name}`] } });
const fetchFrom = async (machine: Machine, args: string): Promise<string> =>
  (await machine.run(`curl -sk -m 3 ${args}`)).stdout;
const connects = async (machine: Machine, host: string, port: number): Promise<boolean> =>
  (await machine.run(`timeout 3 bash -c '</dev/tcp/${host}/${port}'`)).code === 0;
const device = '10.212.255.254';
const allowedOn = (machine: Machine): Promise<string> => machine.must('wg show photoncloud0 allowed-ips');
const rangeOf = async ({ name }: Machine): Promise<string> =>
  (await list<ContainerRange>('ranges')).find(({ node_id: id }) => id === name)?.range ??
  assert.fail(`${name} has no range`);

/** `web` on node-3, which may call `back` on node-2. */
function callers(ofWeb: Manifest = {}): Manifest[] {
  const run = {
    image: busyboxImage,
    command: ['sh', '-c', 'echo behind NAT; trap exit TERM; httpd -f -p 8080 -h /www & wait'],
  };
  return [
    serviceOf('back', on(near), { image: busyboxImage }),
    serviceOf('web', { ...on(far), ...ofWeb }, run),
    {
      kind: 'MTLSPolicy',
      policy_id: 'web-back',
      environment: 'prod',
      source_service: 'web',
      target_service: 'back',
      access: 'allow',
    },
  ];
}

async function call(): Promise<string> {
  return far.must(`timeout 10 docker exec ${await containerOf(far, 'web')} wget -qO- http://back/healthz`);
}

/**
 * Moves a machine into a network of its own, from which it can only dial out. At first, the router lets it reach only
 * node-1.
 */
async function putBehindNat(machine: Machine): Promise<void> {
  const host = await cluster.net.addHost('router', 2);
  router = { ip: host.ip, run: (script) => inNet(host.netns, 'sh', '-ec', script) };
  await router.run(`ip address add 192.168.77.1/24 dev eth0; cd /proc/sys/net/ipv4
    echo 1 >ip_forward; echo 0 >conf/all/send_redirects; echo 0 >conf/eth0/send_redirects
    nft 'table ip router {
      set reached { type ipv4_addr; elements = { ${first.ip} }; }
      chain out { type nat hook postrouting priority srcnat; ip saddr 192.168.77.0/24 masquerade random; }
      chain through { type filter hook forward priority 0; policy drop; ct state established,related accept; ip saddr 192.168.77.0/24 ip daddr @reached accept; }
    }'`);
  const script =
    'ip -4 address flush dev eth0; ip address add 192.168.77.3/24 dev eth0; ip route add default via 192.168.77.1';
  await machine.write(
    '/etc/systemd/system/site.service',
    `[Unit]\nWants=network.target\nBefore=network.target\n[Service]\nType=oneshot\nExecStart=sh -c '${script}'\n[Install]\nWantedBy=multi-user.target\n`,
  );
  await machine.must('systemctl enable --now site');
}

before(async () => {
  cluster = await installCluster({
    name: 'wireguard',
    flags: '--network wireguard',
    machines: [{ labels: 'site=a' }, { joins: false }, { joins: false }, { name: 'laptop', joins: false }],
  });
  first = cluster.first;
  near = cluster.machine(2);
  far = cluster.machine(3);
  laptop = cluster.machine(4);
  await putBehindNat(far);
  await trustSsh(first, [near]);
  await ctl('node', 'add', `root@${near.ip}`, '--labels=site=a,name=node-2');
});
afterEach(async (t) => {
  await cluster?.explainFailure(t);
  if ('passed' in t && t.passed) return;
  for (const machine of cluster?.machines ?? [])
    console.error(machine.name, await machine.must('wg; ip -brief address; nft list sets inet').catch(String));
});
after(() => cluster?.stop());

test('a blocked UDP port is named by join, the log, doctor and why, and the node connects once it is open', async () => {
  await router.run(
    `nft 'table ip closed { chain through { type filter hook forward priority 0; udp dport 51830 drop; }; }'`,
  );
  const join = await joinCommand(cluster.admin, '--labels=site=b,name=node-3', '--roles=ingress');
  const named = new RegExp(`WireGuard gets no response from ${first.ip}:51830.*open or forward UDP port 51830`, 's');
  try {
    const joined = await far.run(join);
    assert.match(`${joined.code} ${joined.stderr}`, new RegExp(`^1 .*${named.source}`, 's'));
    const doctor = await far.run('photoncloud-ctl doctor');
    assert.match(`${doctor.code} ${doctor.stdout}`, new RegExp(`^1 FAIL +wireguard .*${named.source}`, 's'));
    assert.match(await far.must('journalctl -u photoncloud-agent'), /WireGuard gets no response/);
    for (const command of ['why node/node-3', 'doctor network'])
      assert.match((await first.run(`photoncloud-ctl ${command}`)).stdout, /must reach UDP port 51830/, command);
  } finally {
    await router.run('nft delete table ip closed');
  }
  assert.match(await far.must(join), /has joined already/);
  assert.doesNotMatch((await far.run('photoncloud-ctl doctor store')).stdout, /wireguard/);
  // The advice for live_restore_off.
  await far.must('photoncloud-ctl install --dry-run');
});

test('the controller assigns the addresses, and the store listens only in the mesh', async () => {
  const nodes = await waitFor('three active nodes', async () => {
    const all = await list<Node>('node');
    return all.filter(({ state }) => state === 'active').length === 3 && all;
  });
  assert.deepEqual(
    nodes.map(({ ip }) => ip),
    ['10.212.0.1', '10.212.0.2', '10.212.0.3'],
  );
  assert.deepEqual(
    (await list<Peer>('peer')).map(({ endpoint }) => endpoint),
    [first.ip, near.ip, '192.168.77.3'],
  );
  assert.match(await first.must('wg show photoncloud0 endpoints'), new RegExp(`\t${router.ip}:`));
  assert.deepEqual(await Promise.all([connects(near, first.ip, 2379), connects(near, '10.212.0.1', 2379)]), [
    false,
    true,
  ]);
  assert.match(await ctl('why', 'node/node-3'), /at 10\.212\.0\.3 in the WireGuard mesh/);
  const [, peer] = await list<Peer>('peer');
  const diff = await first.run('photoncloud-ctl apply --diff -f -', {
    input: JSON.stringify({ ...peer, kind: 'Peer', endpoint: '192.0.2.9' }),
  });
  assert.match(diff.stdout, /endpoint.*192\.0\.2\.9/s, diff.stderr);
  assert.match(await first.must('photoncloud-ctl install --dry-run'), /^no changes are needed/);
});

test('a call, logs and a volume cross the sites, between two nodes that reach only the first', async () => {
  await cluster.admin.apply(
    [
      ...callers({ routes: [{ host: 'web.example' }] }),
      { ...holderOf('files'), placement: { constraints: ['name in (node-2, node-3)'] } },
    ],
    '--wait',
  );
  assert.equal(await waitFor('a call', call), 'ok\n');
  assert.doesNotMatch(await allowedOn(far), /10\.212\.0\.2/);
  const key = (await near.must('wg show photoncloud0 public-key')).trim();
  const range = await rangeOf(near);
  assert.ok((await allowedOn(far)).includes(`${key}\t${range}\n`), 'the relay does not get its containers');
  assert.match(await ctl('logs', 'web'), /behind NAT/);
  assert.match(await ctl('doctor', 'network'), /1380/);

  const [from, to] = (await containerOf(far, 'files')) ? [far, near] : [near, far];
  const sum = `cd ${directoryOf('files')}; sha256sum data`;
  const written = await from.must(`head -c 8M /dev/urandom >${directoryOf('files')}/data; ${sum}`);
  await ctl('volume', 'move', 'files', '--to', to.name);
  assert.equal(await to.must(sum), written);
});

test('two nodes take the direct path once one can dial the other, and a node cannot send as another', async () => {
  await router.run(`nft add element ip router reached '{ ${near.ip} }'`);
  await waitFor(
    'the direct path',
    async () => /10\.212\.0\.2/.test(await allowedOn(far)) && /10\.212\.0\.3/.test(await allowedOn(near)),
  );
  assert.equal(await waitFor('a call', call), 'ok\n');

  await first.must(`nft 'table ip counted { chain in { type filter hook prerouting priority raw;
    ip saddr 10.212.0.2 icmp type echo-request counter; ip saddr 10.212.0.3 icmp type echo-request counter; }; }'`);
  await near.must(`ip address add 10.212.0.3/32 dev lo; ping -c 1 -W 1 -I 10.212.0.3 10.212.0.1 || true
    ip address delete 10.212.0.3/32 dev lo; ping -c 1 10.212.0.1`);
  assert.deepEqual((await first.must('nft list table ip counted')).match(/packets \d+/g), ['packets 1', 'packets 0']);
});

test('a device with wg-quick reaches the routes behind NAT and the dashboard, and nothing else, until it is deleted', async () => {
  await far.must('systemd-run busybox httpd -f -p 2001');
  const raw = {
    ...on(near),
    protocol: 'tcp',
    ports: { tcp: 8080 },
    health: undefined,
    routes: [{ listen: 2000 }, { listen: 2001 }],
  };
  await cluster.admin.apply([serviceOf('raw', raw, { image: busyboxImage })]);
  await laptop.write('/etc/wireguard/home.conf', await ctl('network', 'peer', 'add', 'laptop'), 0o600);
  await laptop.must('wg-quick up home >/tmp/up 2>&1 || { cat /tmp/up; false; }');
  const route = (): Promise<string> => fetchFrom(laptop, '-H "Host: web.example" http://10.212.0.3/healthz');
  await waitFor('the route', async () => (await route()) === 'ok\n');
  await waitFor('the TCP route', async () => (await fetchFrom(laptop, 'http://10.212.0.3:2000/healthz')) === 'ok\n');
  assert.match(await fetchFrom(laptop, 'https://10.212.0.1:8443/'), /<title>PhotonCloud/);

  const closed = [
    ['10.212.0.1', 22],
    ['10.212.0.1', 2379],
    ['10.212.0.2', 9102],
    ['10.212.0.3', 22],
    // A route names this port, but another program has it.
    ['10.212.0.3', 2001],
  ] as const;
  const reached = (from: Machine): Promise<boolean[]> =>
    Promise.all(closed.map(([host, port]) => connects(from, host, port)));
  assert.deepEqual(await reached(near), [true, true, true, true, true]);
  assert.deepEqual(await reached(laptop), [false, false, false, false, false]);
  assert.deepEqual(await Promise.all([connects(near, laptop.ip, 22), connects(near, device, 22)]), [true, false]);
  await far.must('nft delete table inet photoncloud-wireguard');
  await waitFor('the rules', () => far.must('nft list table inet photoncloud-wireguard'));

  await ctl('network', 'peer', 'delete', 'laptop');
  await waitFor('the end of its access', async () => !(await allowedOn(first)).includes(device));
  assert.equal(await route(), '');
  await laptop.must('wg-quick down home');
  await ctl('delete', 'service', 'raw');
});

test('the mesh stays while the agent is stopped, and returns after a crash and after reboots without the store', async () => {
  const link = (): Promise<string> => far.must('cat /sys/class/net/photoncloud0/ifindex');
  const index = await link();
  await far.must('systemctl stop photoncloud-agent');
  assert.equal(await call(), 'ok\n');
  await far.must('systemctl start photoncloud-agent');
  assert.equal(await link(), index);
  await far.must('ip link delete photoncloud0');
  await waitFor('a new interface', () => connects(far, '10.212.0.2', 22));

  await far.write(
    '/etc/systemd/system/photoncloud-wireguard.service.d/mtu.conf',
    '[Service]\nExecStartPost=ip link set photoncloud0 mtu 1280\n',
  );
  const range = await rangeOf(near);
  await first.cutPower();
  // node-2 cannot dial the recorded endpoint of node-3, and node-3 does not know that its session has ended.
  await near.cutPower();
  await near.boot();
  await waitFor('node-2 to reach node-3', () => connects(near, '10.212.0.3', 22));
  await far.cutPower();
  await far.boot();
  await waitFor('node-3 to reach node-2', () => connects(far, '10.212.0.2', 22));
  assert.ok(
    (await allowedOn(far)).includes(range) && (await far.must('ip route show dev photoncloud0')).includes(range),
  );

  await first.boot();
  assert.equal(await first.must('systemctl show --value --property=NRestarts photoncloud-chainfire'), '0\n');
  assert.equal(await waitFor('a call', call), 'ok\n');
  await waitFor('the logs', async () => /behind NAT/.test(await ctl('logs', 'web')));
  assert.equal(
    await far.must('rm -r /etc/systemd/system/photoncloud-wireguard.service.d; cat /sys/class/net/photoncloud0/mtu'),
    '1280\n',
  );
});

test('install repairs a first machine that has lost its list of peers', async () => {
  await first.must(`systemctl stop photoncloud-agent photoncloud-wireguard; rm ${pathsOf(defaultDataDir).wireguard}`);
  await first.must('photoncloud-ctl install --network wireguard');
  await waitFor('the peers', () => connects(first, '10.212.0.3', 22));
});

test('a new machine restores the backup, and takes the place of the lost one in the mesh, also for a node behind NAT', async () => {
  await setTimings(cluster.admin.ctl, { lease_s: 15 });
  const key = /AGE-SECRET-KEY-1\w+/.exec(await ctl('cluster', 'recovery-key'))?.[0] ?? '';
  await ctl('cluster', 'backup', '/tmp/backup.age');
  await laptop.must('base64 -d >/tmp/backup.age', { input: await first.must('base64 /tmp/backup.age') });
  await first.cutPower();
  await router.run(`nft add element ip router reached '{ ${laptop.ip} }'`);
  await trustSsh(laptop, [near, far]);
  await laptop.must(`sed -i 's/^${far.ip} /10.212.0.3 /' ~/.ssh/known_hosts`);
  await laptop.must('photoncloud-ctl install --restore /tmp/backup.age --no-ingress', { input: key });
  const { stderr } = await laptop.run('photoncloud-ctl cluster reconnect');
  assert.match(stderr, /Could not reconnect node\/node-3\./);
  await far.must(stderr.trim().split('\n').at(-1) ?? '');
  await laptop.must('photoncloud-ctl cluster reconnect');
  assert.deepEqual(
    (await list<Peer>('peer', laptop)).map(({ address, endpoint }) => `${address} ${endpoint}`),
    [`10.212.0.1 ${laptop.ip}`, `10.212.0.2 ${near.ip}`, '10.212.0.3 192.168.77.3'],
  );
  for (const machine of [near, far])
    await waitFor(`${machine.name} to follow the new store`, () => machine.must('curl -f 127.0.0.1:9101/readyz'));
  await waitFor('the logs', async () => /behind NAT/.test(await laptop.must('photoncloud-ctl logs web')));
});

test('a deleted node leaves the mesh, and joins again with a new key', async () => {
  const keyOfFar = (): Promise<string> => far.must('wg show photoncloud0 public-key');
  const previous = await keyOfFar();
  await laptop.must(`photoncloud-ctl node delete ${far.name} --force`);
  await waitFor(
    'the others to drop it',
    async () => !`${await allowedOn(laptop)}${await allowedOn(near)}`.includes(previous.trim()),
  );
  await far.must('systemctl stop photoncloud-agent');
  await far.must(await laptop.must(`photoncloud-ctl node token create --node ${far.name} --replace`));
  await waitFor('its return', () => connects(far, '10.212.0.1', 2379));
  assert.notEqual(await keyOfFar(), previous);
});

test('a control plane of three machines in the mesh survives the loss of the first', async () => {
  await laptop.must(`sed -i 's/^${near.ip} /10.212.0.2 /' ~/.ssh/known_hosts`);
  await waitFor('the direct path', async () => /10\.212\.0\.2/.test(await allowedOn(far)));
  await laptop.must(`PHOTONCLOUD_TIMEOUT=300s photoncloud-ctl control-plane add node-2 node-3 --etcd ${etcdProgram}`);
  await laptop.cutPower();
  await waitFor('a change', () => far.must('photoncloud-ctl node label node-2 lost=first'));
  assert.match(
    await waitFor('a controller', () => near.must('photoncloud-ctl network peer add phone')),
    /^Endpoint = /m,
  );
});

test('uninstall removes the interface and its rules', async () => {
  await onAll([near, far], (machine) => machine.must('photoncloud-ctl node uninstall --purge --yes'));
  assert.doesNotMatch(
    await far.must('ip link; nft list tables; ps -e; ls /etc/systemd/system'),
    /photoncloud|wireguard/,
  );
});

test('a cluster uses an existing network by the name of its interface', async () => {
  // As Tailscale configures its interface: one address of 100.64.0.0/10, an MTU of 1280, and routes in table 52.
  const [ofNear, ofFar] = await Promise.all(
    [near, far].map((machine) => machine.must('umask 077; wg genkey | tee /root/key | wg pubkey')),
  );
  const connect = (machine: Machine, own: string, other: string, peer: string): Promise<string> =>
    machine.must(`wireguard-go tailscale0 >/dev/null 2>&1
      wg set tailscale0 private-key /root/key listen-port 41641 peer ${peer} allowed-ips ${other}/32 persistent-keepalive 25
      ip address add ${own}/32 dev tailscale0; ip link set tailscale0 mtu 1280 up
      ip route add ${other} dev tailscale0 table 52; ip rule add lookup 52 priority 5270`);
  await connect(near, '100.64.0.1', '100.64.0.2', `${ofFar?.trim()}`);
  await connect(far, '100.64.0.2', '100.64.0.1', `${ofNear?.trim()} endpoint ${near.ip}:41641`);
  await near.must('photoncloud-ctl install --interface tailscale0 --no-ingress');
  await far.must(await near.must('photoncloud-ctl node token create'));
  await waitFor('both nodes', async () => {
    const nodes = (await list<Node>('node', near)).map(({ ip, joined_from: from, state }) =>
      [ip, state, from ?? 'verified'].join(' '),
    );
    return nodes.join() === '100.64.0.1 active verified,100.64.0.2 active verified';
  });
  assert.match(await near.must('photoncloud-ctl doctor network'), /1280/);
  await onAll([near, far], (machine) => near.must(`photoncloud-ctl node label ${machine.name} name=${machine.name}`));
  await (await userAt(near, 'root', '/etc/photoncloud/config.toml')).apply(callers(), '--wait');
  assert.equal(await waitFor('a call', call), 'ok\n');
  assert.match(await near.must('photoncloud-ctl logs web'), /behind NAT/);
});
