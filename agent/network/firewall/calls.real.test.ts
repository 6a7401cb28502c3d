// Tests the rules for calls between containers with real packets: two machines with bridges, and a cable in the place
// of WireGuard.
import assert from 'node:assert/strict';
import { after, before, beforeEach, test } from 'node:test';
import { createNet, type HostNet, inNet, type Net } from '#testing/net.ts';
import { wireguardInterface } from '#model/network/wireguard.ts';
import type { BridgeCalls, FirewallRules, LocalCallRules } from '#plan/core/node/firewall-rules.ts';
import { contain, Peer } from '#agent/network/firewall/testing/hosts.ts';

const range = '10.211.0.0/16';
const namesPort = 15_001;
const bridgeAt = (name: string, network: string) => ({
  bridge: `br-${name}`,
  subnet: `${network}.0/26`,
  gateway: `${network}.1`,
  container: `${network}.2`,
});
const web = bridgeAt('web', '10.210.0');
const db = bridgeAt('db', '10.210.1');
const other = bridgeAt('other', '10.210.2');
const far = bridgeAt('far', '10.213.0');
const ranges = ['10.210.0.0/19', '10.213.0.0/19'];
const virtual = { db: '10.211.0.7', http: '10.211.0.8', far: '10.211.0.9' };
const fixed = { web: '172.23.0.2', db: '172.23.0.8' };

let net: Net;
let machines: readonly [HostNet, HostNet];
let webHost: HostNet;
let otherHost: HostNet;
let peers: Record<'near' | 'remote' | 'web' | 'db' | 'other' | 'far', Peer>;

const calls = (some: Partial<BridgeCalls>): BridgeCalls => ({
  callers: [],
  remoteCallers: [],
  remoteTargets: [],
  sidecarPorts: [],
  ...some,
});
const routeTo = (address: string, containers: string[]) => ({
  address,
  callers: [web.bridge],
  ports: [],
  others: containers.map((container) => ({ address: container })),
  isEveryPort: true,
});

function write(root: Peer, bridges: FirewallRules['bridges'], some: Partial<LocalCallRules>): Promise<unknown> {
  const localCalls = { bridges: {}, otherRanges: [], routes: [], redirects: [], fixedSources: [], ...some };
  const rules = {
    agentUid: 0,
    processUids: { from: 1, to: 2 },
    range,
    ports: [],
    callers: [],
    extraPorts: [],
    localCalls,
  };
  return root.ask({
    do: 'write',
    rules: { ...rules, bridges: bridges.map((bridge) => ({ ...bridge, namesPort })) },
    range,
  });
}

/** `web` may call `db` and `far`, which has HTTP at 8080 like `db`. */
const writeNear = (change: Partial<LocalCallRules> = {}, isInternal = false): Promise<unknown> =>
  write(peers.near, [{ ...web, isInternal }, db, other], {
    bridges: {
      [db.bridge]: calls({ callers: [web.bridge], sidecarPorts: [8080] }),
      [web.bridge]: calls({ remoteTargets: [far.container] }),
    },
    otherRanges: ranges.slice(1),
    routes: [routeTo(virtual.db, [db.container]), routeTo(virtual.far, [far.container])],
    ...change,
  });
const writeRemote = (remoteCallers = [web.container]): Promise<unknown> =>
  write(peers.remote, [far], {
    bridges: { [far.bridge]: calls({ remoteCallers, sidecarPorts: [8080] }) },
    otherRanges: ranges.slice(0, 1),
  });

before(async () => {
  net = await createNet();
  machines = [await net.addHost('near', 11), await net.addHost('remote', 12)];
  const [near, remote] = machines;
  const cable = ['type', 'veth', 'peer', 'name', wireguardInterface, 'netns', remote.netns];
  await inNet(near.netns, 'ip', 'link', 'add', wireguardInterface, ...cable);
  for (const [at, { netns }] of machines.entries()) {
    const lines = `sysctl -qw net.ipv4.ip_forward=1; ip addr add 10.212.0.${at + 1}/16 dev ${wireguardInterface}
      ip link set ${wireguardInterface} up; ip route add ${ranges[1 - at]} via 10.212.0.${2 - at}
      iptables -t nat -A POSTROUTING -s ${ranges[at]} -j MASQUERADE`;
    await inNet(netns, 'sh', '-ec', lines);
  }
  const hostOf = (machine: HostNet, name: string, last: number, at: typeof web) =>
    contain(net, machine, { name, last, ...at });
  webHost = await hostOf(near, 'web', 21, web);
  otherHost = await hostOf(near, 'other', 23, other);
  const peerAt = ({ netns }: HostNet): Peer => new Peer(netns);
  peers = {
    near: peerAt(near),
    remote: peerAt(remote),
    web: peerAt(webHost),
    other: peerAt(otherHost),
    db: peerAt(await hostOf(near, 'db', 22, db)),
    far: peerAt(await hostOf(remote, 'far', 24, far)),
  };
  for (const peer of [peers.web, peers.db, peers.far]) {
    for (const port of [5000, 8080]) await peer.ask({ do: 'listen', host: '0.0.0.0', port });
    await peer.ask({ do: 'listen', host: '0.0.0.0', port: 53, udp: true });
  }
  await peers.near.ask({ do: 'listen', host: '0.0.0.0', port: namesPort });
});

beforeEach(() => Promise.all([writeNear(), writeRemote()]));

after(async () => {
  for (const peer of Object.values(peers ?? {})) peer.kill();
  await net?.remove();
});

test('an allowed caller is seen with its own address, here and on another machine, by name and by address, also from an internal bridge', async () => {
  for (const isInternal of [false, true]) {
    await writeNear({}, isInternal);
    for (const [name, { container }] of [[virtual.db, db] as const, [virtual.far, far] as const])
      for (const host of [name, container]) {
        assert.equal(await peers.web.dial(host, 5000), `${container} < ${web.container}`);
        assert.equal(await peers.web.dial(host, 53, { udp: true }), `0.0.0.0 < ${web.container}`);
      }
  }
  assert.deepEqual(await peers.remote.ask({ do: 'noted' }), {
    passed: [{ caller: web.container, target: far.container }],
    refused: [],
  });
  assert.equal(((await peers.near.ask({ do: 'view', range })) as { table: string }).table, 'current');
});

test("a neighbour cannot join a container's flow to another machine by using its address", async (t) => {
  const [machine, remote] = machines;
  const host = await net.addHost('neighbour', 30);
  const forge = `ip addr add ${web.container}/32 dev lo; ip route add ${far.container} via ${machine.ip}`;
  await inNet(host.netns, 'sh', '-ec', forge);
  await inNet(machine.netns, 'sysctl', '-qw', 'net.ipv4.conf.all.rp_filter=0', 'net.ipv4.conf.eth0.rp_filter=0');
  const neighbour = new Peer(host.netns);
  t.after(() => neighbour.kill());
  const flow = { udp: true, from: web.container, fromPort: 4000 };
  const counter = 'table ip counted { chain in { type filter hook prerouting priority 0; udp sport 4000 counter; }; }';
  await inNet(remote.netns, 'nft', counter);

  await peers.web.dial(far.container, 53, flow);
  await neighbour.knock(far.container, 53, flow);
  assert.match(await inNet(remote.netns, 'nft', 'list', 'table', 'ip', 'counted'), /packets 1 /);
});

test('any other call is refused at once, and noted', async () => {
  for (const host of [db.container, far.container]) assert.equal(await peers.other.dial(host, 5000), 'refused');
  assert.equal(await peers.other.dial(db.container, 53, { udp: true }), 'refused');
  for (const peer of [peers.db, peers.far]) assert.equal(await peer.dial(web.container, 5000), 'refused');
  const { refused } = (await peers.near.ask({ do: 'noted' })) as { refused: { caller: string; target: string }[] };
  assert.ok(refused.some(({ caller, target }) => caller === other.container && target === far.container));
});

test('no container takes the address of an allowed caller, and no node gets a call past the other one', async () => {
  await inNet(otherHost.netns, 'ip', 'addr', 'add', `${web.container}/32`, 'dev', 'eth0');
  for (const host of [db.container, far.container])
    assert.equal(await peers.other.knock(host, 5000, { from: web.container }), 'silent');
  await inNet(otherHost.netns, 'ip', 'addr', 'del', `${web.container}/32`, 'dev', 'eth0');
  await writeNear({ bridges: { [other.bridge]: calls({ remoteTargets: [far.container] }) } });
  assert.equal(await peers.other.knock(far.container, 5000), 'silent');
  assert.equal(await peers.near.knock(far.container, 5000), 'silent');
});

test('a port for HTTP is refused in the kernel, and a redirect leads it to the sidecar', async () => {
  for (const host of [db.container, far.container]) assert.equal(await peers.web.dial(host, 8080), 'refused');
  await writeNear({
    redirects: [{ addresses: [db.container], callers: [web.bridge], ports: [{ port: 8080, to: virtual.http }] }],
  });
  assert.equal(await peers.web.dial(db.container, 8080), `${virtual.http} < ${web.container}`);
  assert.equal(await peers.web.knock(web.gateway, namesPort), 'silent');
});

test('a bridge with a list of ports refuses all others', async () => {
  await writeNear({ bridges: { [db.bridge]: calls({ callers: [web.bridge], onlyPorts: [5000] }) } });
  assert.equal(await peers.web.dial(db.container, 5000), `${db.container} < ${web.container}`);
  assert.deepEqual(
    [await peers.web.dial(db.container, 8080), await peers.web.dial(db.container, 53, { udp: true })],
    ['refused', 'refused'],
  );
});

test('a name without a container is refused', async () => {
  await writeNear({ routes: [routeTo(virtual.db, [])] });
  assert.equal(await peers.web.dial(virtual.db, 5000), 'refused');
});

test('a fixed address leads to its service, in the kernel or through the sidecar, and is the source of its calls', async () => {
  const redirects = [
    { addresses: [fixed.db], callers: [web.bridge], ports: [{ port: 5000, to: virtual.http }], refusedAt: virtual.db },
  ];
  const fixedSources = [{ address: fixed.web, sources: [web.subnet], targets: [db.bridge] }];
  await writeNear({ routes: [routeTo(fixed.db, [db.container])], redirects, fixedSources });
  assert.equal(await peers.web.dial(fixed.db, 5000), `${db.container} < ${fixed.web}`);
  assert.equal(await peers.web.dial(fixed.db, 53, { udp: true }), `0.0.0.0 < ${fixed.web}`);
  assert.equal(await peers.web.dial(far.container, 5000), `${far.container} < ${web.container}`);
  await writeNear({ redirects });
  assert.equal(await peers.web.dial(fixed.db, 5000), `${virtual.http} < ${web.container}`);
  for (const port of [1, namesPort]) assert.equal(await peers.web.dial(fixed.db, port), 'refused');
});

test("an open call between machines survives new rules, and ends if the target's node no longer allows it", async () => {
  await peers.web.ask({ do: 'open', to: { host: far.container, port: 5000, silentMs: 5000 } });
  await Promise.all([writeNear(), writeRemote()]);
  assert.equal(await peers.web.ask({ do: 'say', text: 'still' }), 'still');
  await writeRemote([]);
  assert.equal(await peers.web.ask({ do: 'say', text: 'secret' }), 'closed');
});

test('a call that has begun without the rules is checked once they are back, also at a port for HTTP', async () => {
  const open =
    'flush ruleset; table inet own { chain in { type filter hook input priority 0; ct state established accept; }; }';
  for (const [peer, port, answer] of [
    [peers.web, 5000, 'secret'],
    [peers.web, 8080, 'closed'],
    [peers.other, 5000, 'closed'],
  ] as const) {
    await inNet(`/proc/${peers.near.pid}/ns/net`, 'nft', open);
    await peer.ask({ do: 'open', to: { host: db.container, port, silentMs: 5000 } });
    await writeNear();
    assert.equal(await peer.ask({ do: 'say', text: 'secret' }), answer, String(port));
  }
});

test('a test from a container shows that another table drops its way to the sidecar, and names the chain', async (t) => {
  const probe = () => peers.near.ask({ do: 'probe_sidecar', pid: peers.web.pid, address: '10.211.0.1' });
  const nft = (script: string) => inNet(machines[0].netns, 'nft', script);
  await peers.near.ask({ do: 'listen', host: web.gateway, port: namesPort, udp: true });
  assert.equal(await probe(), undefined);

  await nft('table inet mine { chain input { type filter hook input priority 0; policy drop; }; }');
  t.after(() => nft('delete table inet mine'));
  assert.deepEqual(await probe(), { resolves: false, chains: ['inet mine input'] });
  await nft('add rule inet mine input meta l4proto udp accept');
  assert.deepEqual(await probe(), { resolves: true, chains: ['inet mine input'] });
  await nft(`add rule inet mine input iifname "br-*" ip saddr ${ranges[0]} accept`);
  assert.equal(await probe(), undefined);
});

test("a test packet counts if a container answers it, and not if another machine's firewall does", async () => {
  const probe = (address: string): Promise<unknown> => peers.near.ask({ do: 'probe', pid: peers.web.pid, address });
  assert.deepEqual(
    [await probe(db.container), await probe(far.container), await probe(other.container)],
    [true, true, false],
  );
  const reject =
    'add table ip own; add chain ip own out { type filter hook forward priority 0; }; add rule ip own out ip protocol tcp reject with tcp reset';
  await inNet(`/proc/${peers.remote.pid}/ns/net`, 'nft', reject);
  assert.equal(await probe(far.container), false);
});
