// Tests the rules for containers with real packets. A cable replaces the tunnel, and the other node has no rules, as a
// hostile one.
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { basename } from 'node:path';
import { after, before, test } from 'node:test';
import { createNet, entering, type HostNet, inNet, type Net } from '#testing/net.ts';
import { patienceMs } from '#testing/scratch.ts';
import { refusalFrame } from '#testing/frames.ts';
import { isCounted, macOf, sendFrame } from '#agent/network/firewall/testing/packets.ts';
import type { Peer } from '#model/core/generated.ts';
import { localMark } from '#plan/network/firewall/local-connections.ts';
import { wireguardRules } from '#plan/network/nftables/wireguard.ts';
import { firstWireguardState, type WireguardState } from '#plan/network/wireguard/peers.ts';

const own = { address: '10.212.0.1', gateway: '10.208.0.1', container: '10.208.0.2' };
const other = { address: '10.212.0.2', gateway: '10.208.64.1', container: '10.208.64.2' };
const third = { address: '10.212.0.3', container: '10.208.128.2' };
const device = '10.212.255.254';
/** The stand-in for the agent's table marks calls to the first, rejects those to the second, and ignores the third. */
const allowed = 80;
const denied = 81;
const unmarked = 82;
const peers: Peer[] = [
  { address: own.address, type: 'node', name: 'own', public_key: 'k1' },
  { address: other.address, type: 'node', name: 'other', public_key: 'k2' },
  { address: third.address, type: 'node', name: 'third', public_key: 'k4' },
  { address: device, type: 'device', name: 'laptop', public_key: 'k3', via: other.address },
];
const state: WireguardState = {
  ...firstWireguardState('10.212.0.0/16', own.address, peers, [own.address]),
  open: { tcp: [allowed], udp: [] },
  containers: {
    own: '10.208.0.0/18',
    others: [
      { node: 'other', range: '10.208.64.0/18' },
      { node: 'third', range: '10.208.128.0/18' },
    ],
  },
};

let net: Net;
let hosts: Record<'node' | 'app' | 'far' | 'farApp' | 'neighbour', HostNet>;
const servers: ChildProcess[] = [];

const sh = ({ netns }: HostNet, script: string): Promise<string> => inNet(netns, 'sh', '-ec', script);
const load = (rules: WireguardState): Promise<string> =>
  inNet(hosts.node.netns, 'sh', '-c', 'printf %s "$0" | nft -f -', wireguardRules(rules));

/** Answers with the caller's address, once it has got all that the caller sends. */
const server = `for (const port of [${[allowed, denied, unmarked].join()}])
  require('net').createServer({ allowHalfOpen: true }, (one) => one.on('error', () => {}).resume().on('end', () => one.end(one.remoteAddress)))
    .listen(port, '0.0.0.0', () => port === ${unmarked} && console.log());`;
const client = `const { bytes, waitMs, ...to } = JSON.parse(process.argv[1]);
  const end = (text) => (process.stdout.write(String(text)), process.exit());
  setTimeout(end, waitMs, 'silent');
  require('net').connect(to).on('data', end).on('error', ({ code }) => end(code)).end(Buffer.alloc(bytes));`;

const sendDatagram = `IO::Socket::INET->new(Proto => 'udp', LocalPort => 30001, PeerAddr => shift, PeerPort => shift)->send(1)`;

function call(from: HostNet, host: string, port: number, more: object = {}): Promise<string> {
  return inNet(
    from.netns,
    process.execPath,
    '-e',
    client,
    JSON.stringify({ host, port, bytes: 0, waitMs: patienceMs, ...more }),
  );
}

/**
 * Checks whether a first packet reaches a host. A caller's silence would not show that: only the answer may be dropped.
 */
function arrives(at: HostNet, from: HostNet, host: string, port: number, localAddress?: string): Promise<boolean> {
  return isCounted(at, `tcp dport ${port}`, () => call(from, host, port, { localAddress, waitMs: 500 }));
}

async function contain(node: HostNet, app: HostNet, { container, gateway }: typeof own): Promise<void> {
  await inNet(net.switchNs, 'ip', 'link', 'delete', app.port);
  await sh(
    node,
    `echo 1 >/proc/sys/net/ipv4/ip_forward; ip link add br-app type bridge
    ip link add to-app master br-app up type veth peer name eth0 netns ${basename(app.netns)}
    ip address add ${gateway}/26 dev br-app; ip link set br-app up`,
  );
  await sh(app, `ip address add ${container}/26 dev eth0; ip link set eth0 up; ip route add default via ${gateway}`);
}

before(async () => {
  net = await createNet();
  const node = await net.addHost('node', 11);
  const app = await net.addHost('app', 12);
  const far = await net.addHost('far', 13);
  hosts = { node, app, far, farApp: await net.addHost('far-app', 14), neighbour: await net.addHost('neighbour', 15) };
  await contain(node, app, own);
  await contain(far, hosts.farApp, other);
  await sh(node, `ip link add photoncloud0 type veth peer name photoncloud0 netns ${basename(far.netns)}`);
  const connect = (address: string, range: string): string =>
    `ip address add ${address}/16 dev photoncloud0; ip link set photoncloud0 up; ip route add ${range} via ${address === own.address ? other.address : own.address}`;
  await sh(far, `${connect(other.address, '10.208.0.0/18')}; ip address add ${device}/32 dev lo`);
  await sh(
    node,
    `${connect(own.address, '10.208.64.0/18')}; for one in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 >$one; done`,
  );
  await sh(hosts.neighbour, `ip address add 10.208.64.9/32 dev lo; ip route add 10.208.0.0/18 via ${node.ip}`);
  await sh(
    node,
    `nft 'table ip agent { chain through { type filter hook forward priority -2;
      th dport ${allowed} ct mark set ${localMark}; tcp dport ${denied} reject with tcp reset; }; }'`,
  );
  await load(state);
  for (const { netns } of [node, app, hosts.farApp]) {
    const [enter, where] = entering(netns);
    const child = spawn(enter, [where, process.execPath, '-e', server], { stdio: ['ignore', 'pipe', 'inherit'] });
    servers.push(child);
    await once(child.stdout, 'data');
  }
});
after(async () => {
  for (const child of servers) child.kill('SIGKILL');
  await net?.remove();
});

test('a call between containers passes in both directions only with the mark, and keeps its source', async () => {
  const { app, farApp } = hosts;
  assert.equal(await call(app, other.container, allowed), own.container);
  assert.equal(await call(farApp, own.container, allowed), other.container);
  assert.equal(await arrives(app, farApp, own.container, allowed), true);
  assert.equal(await arrives(app, farApp, own.container, unmarked), false);
  assert.equal(await arrives(farApp, app, other.container, unmarked), false);
});

test('the refusal of a call reaches the caller on either node', async () => {
  assert.equal(await call(hosts.app, other.container, denied), 'ECONNREFUSED');
  assert.equal(await call(hosts.farApp, own.container, denied), 'ECONNREFUSED');
});

test("another node's container reaches no address of the machine, not even at a port for devices", async () => {
  const { far, farApp, node } = hosts;
  await sh(far, `ip route add ${node.ip} via ${own.address}`);
  for (const address of [own.gateway, own.address, node.ip])
    assert.equal(await arrives(node, farApp, address, allowed), false, address);
  await sh(far, `ip route delete ${node.ip}`);
});

test('a node, a device, and a neighbour with the address of a container reach no container', async () => {
  const { app, far, neighbour } = hosts;
  for (const source of [other.address, device])
    assert.equal(await arrives(app, far, own.container, allowed, source), false, source);
  assert.equal(await arrives(app, neighbour, own.container, allowed, '10.208.64.9'), false);
  assert.equal(
    await arrives(app, neighbour, own.container, allowed),
    true,
    "the agent's table decides about other sources",
  );
});

test("a neighbour gets nothing into the tunnel, even if the node masquerades it, and the node's containers do", async (t) => {
  const { app, far, farApp, neighbour, node } = hosts;
  const forged = '10.208.0.9';
  await sh(neighbour, `ip address add ${forged}/32 dev lo; ip route add ${other.address} via ${node.ip}`);
  await sh(neighbour, `ip route add ${other.container} via ${node.ip}`);
  assert.equal(await arrives(farApp, neighbour, other.container, allowed, forged), false);

  await sh(node, `nft 'table ip router { chain out { type nat hook postrouting priority 100; masquerade; }; }'`);
  t.after(() => sh(node, 'nft delete table ip router'));
  for (const source of [neighbour.ip, forged])
    assert.equal(await arrives(far, neighbour, other.address, unmarked, source), false, source);
  assert.equal(await arrives(far, app, other.address, unmarked), true);
});

test('both containers learn of a narrow path behind the other node', async () => {
  const { app, far, farApp, node } = hosts;
  await sh(far, `ip route add ${other.container} dev br-app mtu lock 1000`);
  await sh(node, `ip route add ${own.container} dev br-app mtu lock 900`);
  assert.equal(await call(app, other.container, allowed, { bytes: 20_000 }), own.container);
  assert.equal(await call(farApp, own.container, allowed, { bytes: 20_000 }), other.container);
  assert.match(await sh(app, `ip route get ${other.container}`), /mtu 1000/);
  assert.match(await sh(farApp, `ip route get ${own.container}`), /mtu 900/);
});

test("a node's ICMP error counts for its own connections, and not for those of another node", async () => {
  const { app, far, node } = hosts;
  const link = { from: await macOf(far, 'photoncloud0'), to: await macOf(node, 'photoncloud0') };
  const errorArrives = async (at: HostNet, source: string, target: string, sender: string): Promise<boolean> => {
    const datagram = { protocol: 'udp', source, target, port: allowed } as const;
    await inNet(at.netns, 'perl', '-MIO::Socket::INET', '-e', sendDatagram, target, String(allowed));
    const frame = refusalFrame(link, sender, datagram, 30_001);
    return isCounted(at, 'icmp type destination-unreachable', () => sendFrame(far, 'photoncloud0', frame));
  };
  // Otherwise the real target would send an error too.
  for (const host of [far, hosts.farApp])
    await sh(host, `nft 'table ip mute { chain in { type filter hook input priority 0; meta l4proto udp drop; }; }'`);

  for (const sender of [third.address, third.container])
    assert.equal(await errorArrives(app, own.container, other.container, sender), false, sender);
  for (const sender of [other.address, other.container])
    assert.equal(await errorArrives(app, own.container, other.container, sender), true, sender);
  assert.equal(await errorArrives(node, own.address, other.address, third.address), false);
  assert.equal(await errorArrives(node, own.address, other.address, other.address), true);
});

test('in a mesh that is only for containers, another node reaches no port of the machine', async () => {
  const { app, far, node } = hosts;
  assert.equal(await call(far, own.address, unmarked), other.address);
  await load({ ...state, relays: [], isForContainers: true });
  for (const port of [allowed, unmarked]) assert.equal(await arrives(node, far, own.address, port), false);
  assert.equal(await call(app, other.container, allowed), own.container);
});

test('in such a mesh, a device reaches the open ports, and neither another port nor another address', async () => {
  const { app, far, node } = hosts;
  await load({ ...state, relays: [], isForContainers: true, api: { ip: node.ip, port: allowed } });
  await sh(far, `ip route add ${node.ip} via ${own.address}`);
  assert.equal(await call(far, own.address, allowed, { localAddress: device }), device);
  assert.equal(await arrives(node, far, own.address, unmarked, device), false);
  assert.equal(await arrives(node, far, node.ip, allowed, device), false);
  assert.equal(await arrives(app, far, own.container, allowed, device), false);
});
