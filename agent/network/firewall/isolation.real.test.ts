// Tests the rules with real packets: a machine with two services, another user, a neighbour on its network, and rules
// of other programs.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, before, test } from 'node:test';
import { patienceMs, waitFor } from '#e2e/harness/scratch.ts';
import { createNet, type HostNet, inNet, type Net } from '#e2e/harness/net.ts';
import type { FilterView } from '#plan/core/node/network-view.ts';
import { isAlive, kernelProcess } from '#platform/system/procfs.ts';
import { contain, Peer, table } from '#agent/network/firewall/testing/hosts.ts';
import { isCounted } from '#agent/network/firewall/testing/packets.ts';
import type { FirewallRules, PortRule } from '#plan/core/node/firewall-rules.ts';

const range = '10.211.0.0/16';
/** Bridges, and the containers on them. */
const web = {
  bridge: 'br-000000000001',
  subnet: '10.210.0.0/26',
  gateway: '10.210.0.1',
  container: '10.210.0.2',
  ipv6: { subnet: 'fd03::/64', gateway: 'fd03::1' },
  container6: 'fd03::2',
};
const db = {
  bridge: 'br-000000000002',
  subnet: '10.210.0.64/26',
  gateway: '10.210.0.65',
  container: '10.210.0.66',
  ipv6: { subnet: 'fd01::/64', gateway: 'fd01::1' },
  container6: 'fd01::2',
};
/** A service of processes with its own user, and a user of the machine who has no service. */
const worker = { uid: 4001, address: '10.211.0.77' };
const stranger = 4002;
const ports = {
  names: 15_001,
  control: 20_010,
  app: 20_001,
  ownControl: 20_011,
  wide: 20_002,
  fixed: 8000,
  ofMachine: 2222,
};

const facts: FirewallRules = {
  agentUid: 0,
  processUids: { from: worker.uid, to: worker.uid },
  range,
  bridges: [web, db].map(({ bridge, subnet, gateway, ipv6 }) => ({
    bridge,
    subnet,
    gateway,
    ipv6,
    namesPort: ports.names,
  })),
  ports: [
    { address: '127.0.0.1', port: ports.app, listener: 'app', isPrivate: true, callerUid: worker.uid },
    { address: '::1', port: ports.app, listener: 'app', isPrivate: true, callerUid: worker.uid },
    { address: '127.0.0.1', port: ports.ownControl, listener: 'sidecar', isPrivate: true, callerUid: worker.uid },
    { address: '127.0.0.1', port: ports.wide, listener: 'app', isPrivate: true },
    ...[web, db].map(
      ({ gateway }): PortRule => ({ address: gateway, port: ports.control, listener: 'sidecar', isPrivate: false }),
    ),
    { address: '127.0.0.1', port: ports.fixed, listener: 'app', isPrivate: false, listenerUid: worker.uid },
  ],
  callers: [{ ...worker, namesPort: ports.names }],
  extraPorts: [{ address: '10.211.0.9', port: 9443, to: '10.211.0.10' }],
  namesPort: ports.names,
};

let net: Net;
let machine: HostNet;
let neighbour: HostNet;
let webHost: HostNet;
let dbHost: HostNet;
let peers: Record<'root' | 'web' | 'db' | 'worker' | 'stranger' | 'neighbour', Peer>;

const write = (): Promise<unknown> => peers.root.ask({ do: 'write', rules: facts, range });
const view = (): Promise<FilterView> => peers.root.ask({ do: 'view', range }) as Promise<FilterView>;

/** Lets packets to 127.0.0.1 leave a host, towards `gateway`. */
async function attackLoopback({ netns }: HostNet, gateway: string): Promise<void> {
  await inNet(netns, 'sysctl', '-qw', 'net.ipv4.conf.all.route_localnet=1');
  await inNet(netns, 'ip', 'addr', 'del', '127.0.0.1/8', 'dev', 'lo');
  await inNet(netns, 'ip', 'route', 'add', '127.0.0.1', 'via', gateway);
}

/** Connects the machine by IPv6: to the network, and to the containers. */
async function addIpv6(): Promise<void> {
  const add = (netns: string, address: string, device: string) =>
    inNet(netns, 'ip', 'addr', 'add', address, 'dev', device, 'nodad');
  await add(machine.netns, 'fd02::11/64', 'eth0');
  await add(neighbour.netns, 'fd02::12/64', 'eth0');
  for (const [{ netns }, { bridge, container6, ipv6 }] of [[webHost, web] as const, [dbHost, db] as const]) {
    await add(machine.netns, `${ipv6.gateway}/64`, bridge);
    await add(netns, `${container6}/64`, 'eth0');
    await inNet(neighbour.netns, 'ip', 'route', 'add', ipv6.subnet, 'via', 'fd02::11');
    await inNet(netns, 'ip', 'route', 'add', 'default', 'via', ipv6.gateway);
  }
}

/** The rules of other programs. */
async function foreignRules(): Promise<string> {
  const legacy = await inNet(machine.netns, 'iptables-save');
  const own = await inNet(machine.netns, 'nft', 'list', 'table', 'ip', 'mine');
  return legacy.replaceAll(/^[#:].*$/gm, '') + own;
}

before(async () => {
  net = await createNet();
  machine = await net.addHost('machine', 11);
  neighbour = await net.addHost('neighbour', 12);
  await inNet(
    machine.netns,
    'sysctl',
    '-qw',
    'net.ipv4.ip_forward=1',
    'net.ipv6.conf.all.forwarding=1',
    'net.ipv4.conf.all.route_localnet=1',
  );
  [webHost, dbHost] = [
    await contain(net, machine, { name: 'web', last: 13, ...web }),
    await contain(net, machine, { name: 'db', last: 14, ...db }),
  ];
  // The neighbour knows the way to everything behind the machine.
  for (const subnet of ['10.210.0.0/16', range])
    await inNet(neighbour.netns, 'ip', 'route', 'add', subnet, 'via', machine.ip);
  // Rules like those of Docker and of an operator.
  await inNet(
    machine.netns,
    'iptables',
    '-t',
    'nat',
    '-A',
    'PREROUTING',
    '-p',
    'tcp',
    '--dport',
    '8080',
    '-j',
    'DNAT',
    '--to',
    `${db.container}:80`,
  );
  // Docker before version 28 publishes on loopback like this.
  await inNet(
    machine.netns,
    'iptables',
    '-t',
    'nat',
    '-A',
    'PREROUTING',
    '-d',
    '127.0.0.0/8',
    '-p',
    'tcp',
    '--dport',
    '8081',
    '-j',
    'DNAT',
    '--to',
    `${db.container}:80`,
  );
  await inNet(machine.netns, 'iptables', '-A', 'FORWARD', '-j', 'ACCEPT');
  await inNet(
    machine.netns,
    'nft',
    'add table ip mine; add chain ip mine c { type filter hook input priority 0; }; add rule ip mine c tcp dport 9 drop',
  );
  peers = {
    root: new Peer(machine.netns),
    web: new Peer(webHost.netns),
    db: new Peer(dbHost.netns),
    worker: new Peer(machine.netns, worker.uid),
    stranger: new Peer(machine.netns, stranger),
    neighbour: new Peer(neighbour.netns),
  };
  await addIpv6();
  await attackLoopback(webHost, web.gateway);
  await attackLoopback(neighbour, machine.ip);
  await peers.db.ask({ do: 'listen', host: '::', port: 80 });
  await peers.root.ask({ do: 'listen', host: '127.0.0.1', port: ports.app });
  await peers.web.ask({ do: 'listen', host: '::', port: 80 });
  await peers.neighbour.ask({ do: 'listen', host: '::', port: 80 });
  await peers.root.ask({ do: 'listen', host: '::', port: ports.ofMachine });
});

after(() => net?.remove());

test('before the rules, everything is open', async () => {
  assert.equal((await view()).table, 'absent');
  assert.match(String(await peers.neighbour.dial(db.container, 80)), /10\.210\.0\.66 </);
  assert.match(String(await peers.stranger.dial(db.container, 80)), /10\.210\.0\.66 </);
  assert.match(String(await peers.web.dial(db.container, 80)), /10\.210\.0\.66 </);
  // The machine forwards IPv6 only after the kernel has checked its link-local addresses, which takes a second or two.
  await waitFor('the container to answer over IPv6', async () =>
    /fd01::2 </.test(String(await peers.neighbour.knock('fd01::2', 80))),
  );
  for (const peer of ['web', 'stranger'] as const)
    assert.match(String(await peers[peer].dial(db.container6, 80)), /fd01::2 </);
  for (const peer of ['web', 'neighbour'] as const)
    assert.match(String(await peers[peer].dial(db.ipv6.gateway, ports.ofMachine)), /fd01::1 </);
  assert.match(String(await peers.neighbour.dial('127.0.0.1', 8081)), /10\.210\.0\.66 </);
  assert.match(String(await peers.web.dial('127.0.0.1', ports.app)), /127\.0\.0\.1 </);
});

test('a user who takes the port of a sidecar or app that is not running, or a virtual address, gets no calls', async () => {
  const impostor = new Peer(machine.netns, stranger);
  await write();
  await impostor.ask({ do: 'listen', host: '0.0.0.0', port: ports.names });
  for (const host of ['10.211.0.1', web.gateway])
    await impostor.ask({ do: 'listen', host, port: ports.names, udp: true });
  await impostor.ask({ do: 'listen', host: web.gateway, port: ports.control });
  await impostor.ask({ do: 'listen', host: '10.211.0.5', port: 5432 });
  await impostor.ask({ do: 'listen', host: '::1', port: ports.app });
  assert.equal(await peers.root.knock('::1', ports.app), 'silent');
  assert.equal(await peers.web.knock('10.211.0.5', 5432), 'silent');
  assert.equal(await peers.worker.knock('10.211.0.5', 5432), 'silent');
  assert.equal(await peers.web.knock('10.211.0.1', 53, { udp: true }), 'silent');
  assert.equal(await peers.web.knock('10.211.0.1', 53), 'silent');
  assert.equal(await peers.web.knock(web.gateway, ports.control), 'silent');
  // Callers without a sidecar.
  const { namesPort: _, ...others } = facts;
  const bridges = [web, db].map(({ bridge, subnet, gateway }) => ({ bridge, subnet, gateway }));
  await peers.root.ask({ do: 'write', rules: { ...others, bridges, callers: [] }, range });
  assert.equal(await peers.web.knock('10.211.0.5', 5432), 'silent');
  assert.equal(await peers.worker.knock('10.211.0.5', 5432), 'refused');
  impostor.kill();
});

test('the table and the route are written once, and the rules of others stay', async () => {
  const before = await foreignRules();
  await write();
  assert.deepEqual(await view(), { table: 'current', written: { rules: facts, range }, isLocal: true });
  assert.equal(await foreignRules(), before);
  const { names, control, app, ownControl, wide } = ports;
  await peers.root.ask({ do: 'listen', host: '0.0.0.0', port: names });
  for (const host of ['10.211.0.1', web.gateway, db.gateway, worker.address])
    await peers.root.ask({ do: 'listen', host, port: names, udp: true });
  for (const { gateway } of [web, db]) await peers.root.ask({ do: 'listen', host: gateway, port: control });
  await peers.root.ask({ do: 'listen', host: '::1', port: app });
  await peers.root.ask({ do: 'listen', host: '127.0.0.1', port: ownControl });
  await peers.root.ask({ do: 'listen', host: '::', port: wide });
});

test('containers reach any port of a virtual address, and the listener sees the service and the caller', async () => {
  assert.equal(await peers.web.dial('10.211.0.5', 5432), `10.211.0.5 < ${web.container}`);
  assert.equal(await peers.db.dial('10.211.200.7', 80), `10.211.200.7 < ${db.container}`);
  // A port that Docker publishes.
  assert.equal(await peers.web.dial('10.211.0.5', 8080), `10.211.0.5 < ${web.container}`);
  assert.equal(await peers.web.dial('10.211.0.1', 53), `${web.gateway} < ${web.container}`);
  assert.equal(await peers.web.dial('10.211.0.1', 53, { udp: true }), `${web.gateway} < ${web.container}`);
  assert.equal(await peers.web.dial('10.211.0.5', 443, { udp: true }), 'refused');
});

test('at the fixed port of a process, no other program accepts connections, not even one of root', async () => {
  const [program, app] = [new Peer(machine.netns), new Peer(machine.netns, worker.uid)];
  await program.ask({ do: 'listen', host: '127.0.0.1', port: ports.fixed });
  assert.equal(await peers.root.knock('127.0.0.1', ports.fixed), 'silent');
  program.kill();
  await waitFor('the port to be free', () =>
    app.ask({ do: 'listen', host: '127.0.0.1', port: ports.fixed }).catch(() => undefined),
  );
  assert.equal(await peers.stranger.dial('127.0.0.1', ports.fixed), '127.0.0.1 < 127.0.0.1');
  app.kill();
});

const sidecarUid = 4003;
const writeWith = (change: Partial<FirewallRules>): Promise<unknown> =>
  peers.root.ask({ do: 'write', rules: { ...facts, sidecarUid, ...change }, range });

test('an answer with a SYN cookie passes for no app and no control port, but other machines still reach a flooded app', async (t) => {
  const cookies = (mode: number) => inNet(machine.netns, 'sysctl', '-qw', `net.ipv4.tcp_syncookies=${mode}`);
  const [impostor, app] = [new Peer(machine.netns, stranger), new Peer(machine.netns, worker.uid)];
  t.after(async () => {
    for (const peer of [impostor, app]) peer.kill();
    await cookies(1);
    await write();
  });
  const fixed = ['127.0.0.1', '::1', machine.ip].map(
    (address): PortRule => ({ address, port: 8003, listener: 'app', isPrivate: false, listenerUid: worker.uid }),
  );
  const owned: PortRule = { address: '127.0.0.1', port: 8004, listener: 'app', isPrivate: true, callerUid: worker.uid };
  const control: PortRule = { address: web.gateway, port: 8005, listener: 'sidecar', isPrivate: false };
  await writeWith({ ports: [...fixed, owned, control] });
  // Every listener of this namespace now answers as if its queue were full.
  await cookies(2);
  for (const { address: host, port } of [...fixed.slice(0, 2), owned, control]) {
    await impostor.ask({ do: 'listen', host, port });
    assert.equal(await peers.root.knock(host, port), 'silent', `${host}:${port}`);
  }
  assert.equal(await peers.root.dial(machine.ip, 8003), 'refused', 'a closed port');
  await app.ask({ do: 'listen', host: machine.ip, port: 8003 });
  assert.equal(await peers.neighbour.dial(machine.ip, 8003), `${machine.ip} < ${neighbour.ip}`);
  assert.equal(await peers.web.dial('10.211.0.5', 5432), `10.211.0.5 < ${web.container}`);
});

test('an extra port of a virtual address leads to its own address', async () => {
  for (const [peer, source] of [
    ['web', web.container] as const,
    ['worker', worker.address] as const,
    ['stranger', '127.0.0.1'] as const,
  ]) {
    assert.equal(await peers[peer].dial('10.211.0.9', 9443), `10.211.0.10 < ${source}`);
    assert.equal(await peers[peer].dial('10.211.0.9', 9444), `10.211.0.9 < ${source}`);
  }
});

test('a process is known by its user, whatever address it takes', async () => {
  assert.equal(await peers.worker.dial('10.211.0.5', 5432), `10.211.0.5 < ${worker.address}`);
  assert.equal(await peers.worker.dial('10.211.0.5', 5432, { from: '10.211.0.9' }), `10.211.0.5 < ${worker.address}`);
  for (const from of [undefined, worker.address, web.gateway])
    assert.equal(
      await peers.stranger.dial('10.211.0.5', 5432, from === undefined ? {} : { from }),
      '10.211.0.5 < 127.0.0.1',
    );
  assert.equal(
    await peers.stranger.dial('10.211.0.5', ports.names, { from: worker.address }),
    '10.211.0.5 < 127.0.0.1',
  );
  assert.equal(await peers.stranger.dial('10.211.0.1', 53, { udp: true, from: web.gateway }), '10.211.0.1 < 127.0.0.1');
});

test('the agent and its sidecar reach every app', async () => {
  assert.equal(await peers.root.dial(db.container, 80), `::ffff:${db.container} < ::ffff:${db.gateway}`);
  assert.equal(await peers.root.dial('127.0.0.1', ports.app), '127.0.0.1 < 127.0.0.1');
  assert.equal(await peers.web.dial(web.gateway, ports.control), `${web.gateway} < ${web.container}`);
  assert.equal(await peers.worker.dial('127.0.0.1', ports.ownControl), '127.0.0.1 < 127.0.0.1');
});

test('another user of the machine reaches no app and no control port', async () => {
  const closed: [string, number][] = [
    [db.container, 80],
    [web.gateway, ports.control],
    ['127.0.0.1', ports.app],
    ['::1', ports.app],
    ['127.0.0.1', ports.ownControl],
    ...['127.0.0.1', '127.0.0.2', '::1', machine.ip].map((host): [string, number] => [host, ports.wide]),
  ];
  for (const [host, port] of closed) assert.equal(await peers.stranger.dial(host, port), 'refused', `${host}:${port}`);
  assert.equal(await peers.worker.dial(db.container, 80), 'refused');
  assert.equal(await peers.stranger.knock('127.0.0.1', ports.names), 'silent');
});

test('a container reaches no other service directly, and cannot take its address', async () => {
  assert.equal(await peers.web.knock(db.container, 80), 'silent');
  assert.equal(await peers.web.knock(db.gateway, ports.control), 'silent');
  assert.equal(await peers.web.knock(web.gateway, ports.names), 'silent');
  assert.equal(await peers.web.knock(machine.ip, ports.wide), 'silent');
  assert.equal(await peers.db.knock('fd01::1', ports.wide), 'silent');
  assert.equal(await peers.web.knock('127.0.0.1', ports.app), 'silent');
  for (const from of [db.container, worker.address]) {
    await inNet(webHost.netns, 'ip', 'addr', 'add', `${from}/32`, 'dev', 'eth0');
    assert.equal(await peers.web.knock('10.211.0.1', 53, { from, udp: true }), 'silent');
    const heard = (await peers.root.ask({ do: 'heard' })) as string[];
    assert.ok(heard.includes(web.container) && !heard.includes(from), heard.join());
    await inNet(webHost.netns, 'ip', 'addr', 'del', `${from}/32`, 'dev', 'eth0');
  }
});

test('DNS queries reach the socket of their caller, and no caller reaches that of another one', async () => {
  assert.equal(await peers.db.dial('10.211.0.1', 53, { udp: true }), `${db.gateway} < ${db.container}`);
  assert.equal(await peers.worker.dial('10.211.0.1', 53, { udp: true }), `${worker.address} < ${worker.address}`);
  assert.equal(await peers.worker.dial('10.211.0.1', 53), `127.211.0.77 < ${worker.address}`);
  assert.equal(await peers.stranger.knock('127.211.0.77', ports.names), 'silent');
  for (const peer of ['web', 'stranger'] as const)
    for (const host of ['10.211.0.1', worker.address])
      assert.equal(await peers[peer].knock(host, ports.names, { udp: true }), 'silent');
  assert.equal(await peers.web.knock(db.gateway, ports.names, { udp: true }), 'silent');
});

test('a DNS query from a port that another user had before reaches the socket of its own caller', async () => {
  const how = { udp: true, fromPort: 30_053 };
  assert.equal(await peers.stranger.dial('10.211.0.1', 53, how), '10.211.0.1 < 127.0.0.1');
  assert.equal(await peers.worker.dial('10.211.0.1', 53, how), `${worker.address} < ${worker.address}`);
  assert.equal(await peers.stranger.dial('10.211.0.1', 53, how), '10.211.0.1 < 127.0.0.1');
});

test('with IPv6, a container calls hosts outside, and is isolated as with IPv4', async () => {
  assert.equal(await peers.web.dial('fd02::12', 80), 'fd02::12 < fd02::11');
  assert.equal(await peers.root.dial(web.container6, 80), `${web.container6} < ${web.ipv6.gateway}`);
  assert.equal(await peers.web.dial(web.ipv6.gateway, ports.ofMachine), `${web.ipv6.gateway} < ${web.container6}`);
  for (const [host, port] of [[db.container6, 80] as const, [db.ipv6.gateway, ports.ofMachine] as const]) {
    assert.equal(await peers.web.knock(host, port), 'silent', host);
    assert.equal(await peers.neighbour.knock(host, port), 'silent', host);
    // With IPv6, a refusal takes the kernel a second.
    assert.match(String(await peers.stranger.knock(host, port)), /^(silent|refused)$/, host);
  }
  for (const port of [ports.names, ports.control, ports.app])
    assert.match(String(await peers.web.knock('fd02::11', port)), /silent|refused/);
  await inNet(webHost.netns, 'ip', 'addr', 'add', 'fd01::9/128', 'dev', 'eth0', 'nodad');
  assert.equal(await peers.web.knock('fd02::11', ports.ofMachine, { from: 'fd01::9' }), 'silent');
  assert.equal(
    await peers.web.dial('fd02::11', ports.ofMachine, { from: web.container6 }),
    `fd02::11 < ${web.container6}`,
  );
});

test('containers on the second bridge of a service reach the sidecar on the first', async () => {
  assert.equal(await peers.db.knock(web.gateway, ports.control), 'silent');
  const bridges = facts.bridges.map((one) => (one.bridge === db.bridge ? { ...one, sidecar: web.gateway } : one));
  await peers.root.ask({ do: 'write', rules: { ...facts, bridges }, range });
  assert.equal(await peers.db.dial(web.gateway, ports.control), `${web.gateway} < ${db.container}`);
  assert.equal(await peers.db.knock(web.container, 80), 'silent');
  await write();
});

test('a neighbour on the network reaches published ports only', async () => {
  const closed: [string, number][] = [
    [db.container, 80],
    [web.gateway, ports.control],
    [machine.ip, ports.names],
    ['10.211.0.5', ports.names],
    [machine.ip, ports.wide],
    ['fd02::11', ports.wide],
    ['fd01::2', 80],
    ['127.0.0.1', 8081],
    ['127.0.0.1', ports.app],
  ];
  for (const [host, port] of closed) assert.equal(await peers.neighbour.knock(host, port), 'silent', `${host}:${port}`);
  assert.equal(await peers.neighbour.knock('10.211.0.1', ports.names, { udp: true }), 'silent');
  assert.match(String(await peers.neighbour.dial(machine.ip, 8080)), /10\.210\.0\.66 </);
});

test('open connections survive a replacement of the rules', async () => {
  assert.equal(
    await peers.web.ask({ do: 'open', to: { host: '10.211.0.5', port: 5432, silentMs: patienceMs } }),
    `10.211.0.5 < ${web.container}`,
  );
  for (let turn = 0; turn < 5; turn++) {
    await write();
    assert.equal(await peers.web.ask({ do: 'say', text: `turn ${turn}` }), `turn ${turn}`);
  }
});

test('a change by another program is noticed', async () => {
  // Also waits until the agent has read the result of its last write.
  assert.equal((await view()).table, 'current');
  await inNet(machine.netns, 'nft', 'flush', 'chain', 'inet', table, 'forward');
  assert.equal((await view()).table, 'changed');
  await write();
  assert.equal((await view()).table, 'current');
  await inNet(machine.netns, 'ip', 'route', 'del', 'local', range, 'dev', 'lo');
  assert.equal((await view()).isLocal, false);
  await write();
  assert.equal((await view()).isLocal, true);
});

test('the table is removed with the route, unless another agent needs that', async () => {
  const before = await foreignRules();
  await inNet(machine.netns, 'nft', 'add', 'table', 'inet', 'photoncloud_test_node-2');
  await peers.root.ask({ do: 'remove', range });
  assert.deepEqual([(await view()).table, (await view()).isLocal], ['absent', true]);
  await inNet(machine.netns, 'nft', 'delete', 'table', 'inet', 'photoncloud_test_node-2');
  await peers.root.ask({ do: 'remove', range });
  assert.equal((await view()).isLocal, false);
  assert.equal(await foreignRules(), before);
});

test('an open connection to an address within the range is a conflict, as its other end would become unreachable', async () => {
  await inNet(neighbour.netns, 'ip', 'addr', 'add', '10.211.9.9/32', 'dev', 'eth0');
  await inNet(machine.netns, 'ip', 'route', 'add', 'default', 'via', neighbour.ip);
  assert.equal((await view()).conflict, undefined);
  await peers.neighbour.ask({ do: 'listen', host: '10.211.9.9', port: 2379 });
  assert.match(
    String(await peers.root.ask({ do: 'open', to: { host: '10.211.9.9', port: 2379, silentMs: patienceMs } })),
    /^10\.211\.9\.9 </,
  );
  assert.equal((await view()).conflict, '10.211.9.9');
});

test('a network of the machine within the range is a conflict', async () => {
  await inNet(machine.netns, 'ip', 'addr', 'add', '10.211.8.1/24', 'dev', 'eth0');
  assert.equal((await view()).conflict, '10.211.8.0/24');
});

/** Whether the process has a netlink socket of netfilter (protocol 12) that has joined a group. */
function receivesFilterEvents(pid: number): boolean {
  return new RegExp(`^\\S+ +12 +${pid} +0*[1-9a-f]`, 'm').test(readFileSync(`/proc/${pid}/net/netlink`, 'utf8'));
}

test('when a firewall script removes all rules, the agent knows at once; the program that watches them restarts, and ends with the agent', async () => {
  await write();
  const agent = new Peer(machine.netns);
  await agent.ask({ do: 'subscribe' });
  const watching = (previous?: number): Promise<number> =>
    waitFor('a program to watch', () => agent.children.find((pid) => pid !== previous && receivesFilterEvents(pid)));
  const first = await watching();
  await inNet(machine.netns, 'nft', 'flush', 'ruleset');
  await waitFor('the report', async () => Number(await agent.ask({ do: 'removals' })) > 0);

  process.kill(first, 'SIGKILL');
  const second = await watching(first);
  assert.deepEqual(agent.children, [second]);
  const { startTime } = kernelProcess(second) ?? assert.fail('it runs');
  agent.kill();
  await waitFor('its end', () => !isAlive(second, startTime));
});

test('after a flush, the rules are back without a pass, and a connection that a neighbour has opened meanwhile ends', async (t) => {
  const agent = new Peer(machine.netns);
  t.after(() => agent.kill());
  await agent.ask({ do: 'write', rules: facts, range });
  await agent.ask({ do: 'subscribe' });
  await waitFor('a program to watch', () => agent.children.find(receivesFilterEvents));

  // The stopped agent keeps the machine open for as long as the neighbour needs.
  process.kill(agent.pid, 'SIGSTOP');
  const tracking = 'table inet own { chain in { type filter hook input priority 0; ct state established accept; }; }';
  await inNet(machine.netns, 'nft', `flush ruleset; ${tracking}`);
  await peers.neighbour.ask({ do: 'open', to: { host: db.container, port: 80, silentMs: patienceMs } });
  assert.equal(await peers.neighbour.ask({ do: 'say', text: 'open' }), 'open');
  process.kill(agent.pid, 'SIGCONT');

  await waitFor('the report', async () => Number(await agent.ask({ do: 'removals' })) > 0);
  assert.equal(((await agent.ask({ do: 'view', range })) as FilterView).table, 'current');
  const sendData = (): Promise<unknown> => peers.neighbour.ask({ do: 'say', text: 'secret', silentMs: 700 });
  assert.equal(await isCounted(dbHost, 'tcp dport 80', sendData), false);
});

test('after a flush, the last accepted rules are back, even if the kernel has refused newer ones', async (t) => {
  const agent = new Peer(machine.netns);
  t.after(() => agent.kill());
  t.after(write);
  await agent.ask({ do: 'write', rules: facts, range });
  await assert.rejects(agent.ask({ do: 'write', rules: { ...facts, exactAddresses: ['10.211.0.0/24'] }, range }));
  await agent.ask({ do: 'subscribe' });
  await waitFor('a program to watch', () => agent.children.find(receivesFilterEvents));

  await inNet(machine.netns, 'nft', 'flush ruleset');
  await waitFor('the report', async () => Number(await agent.ask({ do: 'removals' })) > 0);
  assert.equal(((await agent.ask({ do: 'view', range })) as FilterView).table, 'current');
});

test("a neighbour behind an uplink reaches no address that ufw opens to containers, not even a bridge's broadcast", async (t) => {
  await peers.root.ask({ do: 'write', rules: { ...facts, uplinkBridges: ['eth0'] }, range });
  t.after(write);
  const arrives = (to: string): Promise<boolean> =>
    isCounted(machine, 'udp dport 7', () => peers.neighbour.knock(to, 7, { udp: true }));

  for (const to of [web.gateway, '10.210.0.63', '10.211.0.200']) assert.equal(await arrives(to), false, to);
  assert.equal(await arrives(machine.ip), true);
});

test("a neighbour's packets with an address of the containers are dropped, also by IPv6", async (t) => {
  const [unused, inOtherNetwork] = ['10.210.9.9', '10.210.7.7'];
  const routedRange = { range: '10.210.0.0/18', except: ['10.210.7.0/24'] };
  await peers.root.ask({ do: 'write', rules: { ...facts, routedRange }, range });
  t.after(write);
  await inNet(machine.netns, 'sysctl', '-qw', 'net.ipv4.conf.all.rp_filter=0', 'net.ipv4.conf.eth0.rp_filter=0');
  const arrives = async (from: string): Promise<boolean> => {
    const [to, flags] = from.includes(':') ? ['fd02::11', ['nodad']] : [machine.ip, []];
    await inNet(neighbour.netns, 'ip', 'addr', 'add', from, 'dev', 'lo', ...flags);
    const hasArrived = await isCounted(machine, 'udp dport 7', () => peers.neighbour.knock(to, 7, { udp: true, from }));
    await inNet(neighbour.netns, 'ip', 'addr', 'del', from, 'dev', 'lo');
    return hasArrived;
  };
  for (const from of [web.container, web.container6, unused]) assert.equal(await arrives(from), false, from);
  for (const from of [inOtherNetwork, 'fd09::1']) assert.equal(await arrives(from), true, from);
});
