// Tests with real packets that no sender gets the source address of another: by forging it, or by taking over a
// connection that the kernel still tracks. The kernel's own checks of sources are off, as on some machines.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { createNet, type HostNet, inNet, type Net } from '#e2e/harness/net.ts';
import { patienceMs } from '#e2e/harness/scratch.ts';
import { type Link, type Opening, openingFrame, refusalFrame } from '#e2e/machines/attacks/frames.ts';
import { wireguardInterface } from '#model/network/wireguard.ts';
import type { FirewallRules } from '#plan/core/node/firewall-rules.ts';
import { contain, Peer } from '#agent/network/firewall/testing/hosts.ts';
import { isCounted, macOf, sendFrame } from '#agent/network/firewall/testing/packets.ts';
import type { Dial } from '#agent/network/firewall/testing/peer.ts';

const range = '10.211.0.0/16';
const web = { bridge: 'br-web', subnet: '10.210.0.0/26', gateway: '10.210.0.1', container: '10.210.0.2' };
const db = { bridge: 'br-db', subnet: '10.210.1.0/26', gateway: '10.210.1.1', container: '10.210.1.2' };
const fixedOfWeb = '172.23.0.2';
/** Two services of processes. */
const worker = { uid: 4001, address: '10.211.0.77' };
const rival = { uid: 4002, address: '10.211.0.78' };
const strangerUid = 4003;
const virtual = { tcp: '10.211.0.5', udp: '10.211.0.6', udpRelay: '10.211.0.7' };
const ports = { names: 15_001, control: 20_011, laterControl: 20_012, wideApp: 20_013, app: 5000, published: 8080 };

const callsFrom = (bridge: string) => ({ callers: [bridge], remoteCallers: [], remoteTargets: [], sidecarPorts: [] });
const rules: FirewallRules = {
  agentUid: 0,
  processUids: { from: worker.uid, to: rival.uid },
  range,
  bridges: [web, db].map((bridge) => ({ ...bridge, namesPort: ports.names })),
  ports: [
    { address: '127.0.0.1', port: ports.control, listener: 'sidecar', isPrivate: true, callerUid: worker.uid },
    { address: '127.0.0.1', port: ports.laterControl, listener: 'sidecar', isPrivate: true },
    { address: '127.0.0.1', port: ports.wideApp, listener: 'app', isPrivate: true },
  ],
  callers: [worker, rival].map((caller) => ({ ...caller, namesPort: ports.names })),
  extraPorts: [{ address: virtual.udp, port: ports.app, to: virtual.udpRelay, isUdp: true }],
  namesPort: ports.names,
  localCalls: {
    bridges: { [db.bridge]: callsFrom(web.bridge), [web.bridge]: callsFrom(db.bridge) },
    otherRanges: ['10.213.0.0/18'],
    routes: [],
    redirects: [],
    fixedSources: [{ address: fixedOfWeb, sources: [web.subnet], targets: [db.bridge] }],
  },
};

/** A host, and the frames' addresses on its way to the machine. */
interface Sender {
  host: HostNet;
  link: Link;
}

let net: Net;
let hosts: Record<'machine' | 'neighbour' | 'web' | 'db', HostNet>;
let peers: Record<'root' | 'worker' | 'rival' | 'stranger' | 'web' | 'db', Peer>;
let senders: Record<'neighbour' | 'web' | 'db' | 'otherNode', Sender>;

const sh = ({ netns }: HostNet, script: string): Promise<string> => inNet(netns, 'sh', '-ec', script);

/** `device`: the machine's interface to that host. */
async function senderAt(host: HostNet, device: string): Promise<Sender> {
  return { host, link: { from: await macOf(host, 'eth0'), to: await macOf(hosts.machine, device) } };
}

/** Sends a frame, and checks whether a packet that matches a condition arrives at a host. */
function arrives(at: HostNet, condition: string, { host }: Sender, frame: string): Promise<boolean> {
  return isCounted(at, condition, () => sendFrame(host, 'eth0', frame));
}

/** Checks whether an ICMP error about a datagram arrives at the host that has sent it. `source`: of the error. */
function errorArrives(at: HostNet, sender: Sender, source: string, about: Opening, port: number): Promise<boolean> {
  return arrives(at, 'icmp type destination-unreachable', sender, refusalFrame(sender.link, source, about, port));
}

const datagram = (source: string, target: string, port: number): Opening => ({ protocol: 'udp', source, target, port });

/** Opens a connection, and lets the listener reset it. The kernel then tracks it for ten more seconds. */
async function leaveResetConnection(peer: Peer, to: Omit<Dial, 'silentMs'>): Promise<void> {
  assert.match(String(await peer.ask({ do: 'open', to: { ...to, silentMs: patienceMs } })), / < /);
  assert.equal(await peer.ask({ do: 'say', text: 'reset' }), 'closed');
}

before(async () => {
  net = await createNet();
  const [machine, neighbour] = [await net.addHost('machine', 11), await net.addHost('neighbour', 12)];
  hosts = {
    machine,
    neighbour,
    web: await contain(net, machine, { name: 'web', last: 13, ...web }),
    db: await contain(net, machine, { name: 'db', last: 14, ...db }),
  };
  // A cable replaces the tunnel.
  const otherNode = await net.addHost('other-node', 15);
  await inNet(
    net.switchNs,
    'ip',
    'link',
    'set',
    otherNode.port,
    'netns',
    machine.netns,
    'name',
    wireguardInterface,
    'up',
  );
  senders = {
    neighbour: await senderAt(neighbour, 'eth0'),
    web: await senderAt(hosts.web, web.bridge),
    db: await senderAt(hosts.db, db.bridge),
    otherNode: await senderAt(otherNode, wireguardInterface),
  };
  await sh(
    machine,
    `cd /proc/sys/net/ipv4; echo 0 | tee conf/*/rp_filter; echo 1 | tee ip_forward conf/all/accept_local
    ip route add default via ${neighbour.ip}
    nft 'table ip docker { chain in { type nat hook prerouting priority -100;
      fib daddr type local meta l4proto { tcp, udp } th dport ${ports.published} dnat to ${db.container}:${ports.app}; }; }'`,
  );
  peers = {
    root: new Peer(machine.netns),
    worker: new Peer(machine.netns, worker.uid),
    rival: new Peer(machine.netns, rival.uid),
    stranger: new Peer(machine.netns, strangerUid),
    web: new Peer(hosts.web.netns),
    db: new Peer(hosts.db.netns),
  };
  await peers.root.ask({ do: 'write', rules, range });
  await peers.root.ask({ do: 'listen', host: '0.0.0.0', port: ports.names });
  await peers.root.ask({ do: 'listen', host: virtual.udpRelay, port: ports.names, udp: true });
  await peers.root.ask({ do: 'listen', host: '127.0.0.1', port: ports.control });
  for (const udp of [false, true]) await peers.db.ask({ do: 'listen', host: '0.0.0.0', port: ports.app, udp });
});

after(async () => {
  for (const peer of Object.values(peers ?? {})) peer.kill();
  await net?.remove();
});

test('a datagram from the port that another service had before arrives from its own sender', async () => {
  const send = (peer: Peer) => peer.dial(virtual.udp, ports.app, { udp: true, fromPort: 30_001 });
  assert.equal(await send(peers.worker), `${virtual.udpRelay} < ${worker.address}`);
  assert.equal(await send(peers.rival), `${virtual.udpRelay} < ${rival.address}`);
  assert.equal(await send(peers.stranger), `${virtual.udpRelay} < 127.0.0.1`);
});

// After a reset, Linux 6.1 takes a SYN for a part of the previous connection. The tests with a reset cannot fail on a
// kernel that tracks a new connection instead.
test("a connection from the port of another service's reset call does not arrive as that service", async () => {
  for (const [fromPort, peer] of [[30_002, peers.rival] as const, [30_003, peers.stranger] as const]) {
    await leaveResetConnection(peers.worker, { host: virtual.tcp, port: 80, fromPort });
    assert.notEqual(await peer.dial(virtual.tcp, 80, { fromPort }), `${virtual.tcp} < ${worker.address}`);
  }

  await leaveResetConnection(peers.worker, { host: virtual.tcp, port: 80, fromPort: 30_004 });
  assert.equal(await peers.worker.dial(virtual.tcp, 80, { fromPort: 30_004 }), `${virtual.tcp} < ${worker.address}`);
});

test('the port of a reset connection leads another user to no control port', async () => {
  await leaveResetConnection(peers.worker, { host: '127.0.0.1', port: ports.control, fromPort: 30_005 });
  assert.equal(await peers.stranger.dial('127.0.0.1', ports.control, { fromPort: 30_005 }), 'refused');
});

test('a user who has called from a private port before it opened does not reach it in the other direction', async () => {
  const { machine } = hosts;
  const targets = [
    { bound: '127.0.0.1', called: '127.0.0.1', port: ports.laterControl },
    { bound: '0.0.0.0', called: machine.ip, port: ports.wideApp },
  ];
  // As at a listener of that user with a full queue.
  await sh(machine, `nft 'table ip full { chain in { type filter hook input priority 0; tcp dport 30013 drop; }; }'`);
  for (const { called, port } of targets) await peers.stranger.knock(called, 30_013, { fromPort: port });
  await sh(machine, 'nft delete table ip full');

  for (const { bound, called, port } of targets) {
    await peers.root.ask({ do: 'listen', host: bound, port });
    assert.equal(await peers.stranger.dial(called, port, { fromPort: 30_013 }), 'refused', called);
  }
});

test("the port of the sidecar's reset connection leads another user to no container", async () => {
  await leaveResetConnection(peers.root, { host: db.container, port: ports.app, fromPort: 30_006 });
  assert.equal(await peers.stranger.dial(db.container, ports.app, { fromPort: 30_006 }), 'refused');
});

test("the port of the sidecar's datagrams leads another user to no container", async () => {
  const flow = { udp: true, fromPort: 30_007 };
  assert.equal(await peers.root.dial(db.container, ports.app, flow), `0.0.0.0 < ${db.gateway}`);
  assert.match(String(await peers.stranger.knock(db.container, ports.app, flow)), /^(refused|silent|EPERM)$/);
});

test("a neighbour does not join a process's datagrams by their virtual source address", async () => {
  const { neighbour } = senders;
  await peers.worker.dial(virtual.udp, ports.app, { udp: true, from: worker.address, fromPort: 30_008 });
  const forged = openingFrame(neighbour.link, datagram(worker.address, virtual.udp, ports.app), 30_008);
  assert.equal(await arrives(hosts.machine, `udp dport ${ports.names}`, neighbour, forged), false);
});

test('a neighbour reaches a published port with its own address, but not with the fixed address of a container', async () => {
  const { neighbour } = senders;
  const arrivesFrom = (source: string): Promise<boolean> => {
    const frame = openingFrame(neighbour.link, datagram(source, hosts.machine.ip, ports.published), 30_009);
    return arrives(hosts.db, `ip saddr ${source} udp dport ${ports.app}`, neighbour, frame);
  };
  assert.equal(await arrivesFrom(hosts.neighbour.ip), true);
  assert.equal(await arrivesFrom(fixedOfWeb), false);
  assert.equal(await peers.web.dial(db.container, ports.app), `${db.container} < ${fixedOfWeb}`);
});

test("a neighbour with an address of another Docker network does not arrive as a bridge's gateway", async () => {
  const { machine } = hosts;
  const other = { bridge: 'custom0', subnet: '172.30.0.0/26', gateway: '172.30.0.1', container: '172.30.0.2' };
  const container = await senderAt(await contain(net, machine, { name: 'other', last: 16, ...other }), other.bridge);
  await sh(
    machine,
    `ip route add 198.51.100.0/24 via ${other.container}
    nft 'table ip docker { chain out { type nat hook postrouting priority 100;
      ip saddr ${other.subnet} oifname != "${other.bridge}" masquerade; }; }'`,
  );
  const arrivesAs = (seen: string, sender: Sender, source: string): Promise<boolean> => {
    const frame = openingFrame(sender.link, datagram(source, machine.ip, ports.published), 30_014);
    return arrives(hosts.db, `ip saddr ${seen} udp dport ${ports.app}`, sender, frame);
  };

  assert.equal(await arrivesAs(db.gateway, senders.neighbour, other.container), false);
  assert.equal(await arrivesAs(db.gateway, container, other.container), true);
  assert.equal(await arrivesAs(db.gateway, senders.neighbour, other.container), false, 'on the flow of that container');
  assert.equal(await arrivesAs('198.51.100.7', senders.neighbour, '198.51.100.7'), true, 'an asymmetric route');
});

test('an ICMP error about a call between the sidecar and a container counts only from that container', async () => {
  await peers.root.dial(db.container, ports.app, { udp: true, fromPort: 30_010 });
  const call = datagram(db.gateway, db.container, ports.app);
  const response = datagram(db.container, db.gateway, 30_010);

  for (const [sender, source] of [
    [senders.neighbour, hosts.neighbour.ip] as const,
    [senders.web, web.container] as const,
  ]) {
    const atSidecar = await errorArrives(hosts.machine, sender, source, call, 30_010);
    const atContainer = await errorArrives(hosts.db, sender, source, response, ports.app);
    assert.deepEqual([atSidecar, atContainer], [false, false], source);
  }
  assert.equal(await errorArrives(hosts.machine, senders.db, db.container, call, 30_010), true);
});

test("another node's ICMP error about a call on this machine does not reach the caller, and that of the target does", async () => {
  await peers.web.ask({ do: 'listen', host: '0.0.0.0', port: ports.app, udp: true });
  await peers.db.dial(web.container, ports.app, { udp: true, fromPort: 30_011 });
  const call = datagram(db.container, web.container, ports.app);
  assert.equal(await errorArrives(hosts.db, senders.otherNode, '10.212.0.2', call, 30_011), false);
  assert.equal(await errorArrives(hosts.db, senders.web, web.container, call, 30_011), true);
});

test("an ICMP error about a container's call to another machine reaches that container", async () => {
  const { machine, neighbour } = hosts;
  await peers.db.knock(neighbour.ip, 9, { udp: true, fromPort: 30_012 });
  const call = datagram(machine.ip, neighbour.ip, 9);
  assert.equal(await errorArrives(hosts.db, senders.neighbour, neighbour.ip, call, 30_012), true);
});
