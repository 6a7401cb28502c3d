// Tests with real packets what builds reach: a machine with both bridges for builds and a database, a neighbour on its
// network, and a server with a public address.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { createNet, inNet, type Net } from '#testing/net.ts';
import { contain, Peer } from '#agent/network/firewall/testing/hosts.ts';
import type { FirewallRules, Port } from '#plan/core/node/firewall-rules.ts';
import type { FirewallView } from '#plan/core/node/network-view.ts';

const range = '10.211.0.0/16';
const bridgeOf = (number: number) => ({
  bridge: `br-00000000000${number}`,
  subnet: `10.210.${number}.0/26`,
  gateway: `10.210.${number}.1`,
  container: `10.210.${number}.2`,
});
const builds = bridgeOf(1);
const cloneBuilds = bridgeOf(2);
const db = bridgeOf(3);
/** Addresses for documentation, which exist only in this test's namespaces. */
const publicServer = '203.0.113.9';
const publicMachine = '203.0.113.10';

let net: Net;
let peers: Record<'root' | 'build' | 'cloneBuild' | 'db' | 'neighbour', Peer>;
let destinations: Record<string, Port>;

async function write(onlyWebAnd: Port[]): Promise<void> {
  const bridges = [{ ...builds, onlyPorts: [53, 80, 443, 5432] }, { ...cloneBuilds, onlyWebAnd }, db];
  const processUids = { from: 4001, to: 4001 };
  const rules: FirewallRules = { agentUid: 0, processUids, range, bridges, ports: [], callers: [], extraPorts: [] };
  await peers.root.ask({ do: 'write', rules, range });
}

async function reachedBy(peer: Peer): Promise<string[]> {
  const reached = [];
  for (const [name, { address, port }] of Object.entries(destinations)) {
    const greeting = String(await peer.dial(address, port));
    if (greeting.includes(' < ')) reached.push(name);
  }
  return reached;
}

before(async () => {
  net = await createNet();
  const machine = await net.addHost('machine', 11);
  const neighbour = await net.addHost('neighbour', 12);
  const publish = (port: number): string => `fib daddr type local tcp dport ${port} dnat to ${db.container};`;
  const published = `table ip docker { chain ports { type nat hook prerouting priority dstnat; ${publish(80)} ${publish(5432)} }; }`;
  await inNet(machine.netns, 'nft', published);
  await inNet(machine.netns, 'sysctl', '-qw', 'net.ipv4.ip_forward=1');
  await inNet(machine.netns, 'ip', 'addr', 'add', `${publicMachine}/24`, 'dev', 'eth0');
  await inNet(neighbour.netns, 'ip', 'addr', 'add', `${publicServer}/24`, 'dev', 'eth0');
  peers = {
    root: new Peer(machine.netns),
    neighbour: new Peer(neighbour.netns),
    build: new Peer((await contain(net, machine, { name: 'build', last: 13, ...builds })).netns),
    cloneBuild: new Peer((await contain(net, machine, { name: 'clone', last: 14, ...cloneBuilds })).netns),
    db: new Peer((await contain(net, machine, { name: 'db', last: 15, ...db })).netns),
  };

  destinations = {
    'public HTTP': { address: publicServer, port: 80 },
    'public HTTPS': { address: publicServer, port: 443 },
    'public SMTP': { address: publicServer, port: 25 },
    'public submission': { address: publicServer, port: 587 },
    'public database': { address: publicServer, port: 5432 },
    'private DNS': { address: neighbour.ip, port: 53 },
    'private HTTPS': { address: neighbour.ip, port: 443 },
    'private SMTP': { address: neighbour.ip, port: 25 },
    'own DNS': { address: machine.ip, port: 53 },
    'own route': { address: machine.ip, port: 443 },
    'own public route': { address: publicMachine, port: 443 },
    'published HTTP': { address: publicMachine, port: 80 },
    'published database': { address: machine.ip, port: 5432 },
  };
  for (const peer of [peers.root, peers.neighbour, peers.db])
    for (const port of [25, 53, 80, 443, 587, 5432]) await peer.ask({ do: 'listen', host: '0.0.0.0', port });
  await peers.neighbour.ask({ do: 'listen', host: neighbour.ip, port: 53, udp: true });
});

after(async () => {
  for (const peer of Object.values(peers ?? {})) peer.kill();
  await net?.remove();
});

test('the build of a clone reaches only DNS and the web servers of the internet, and any other build reaches more', async () => {
  await write([]);
  assert.deepEqual(await reachedBy(peers.build), Object.keys(destinations));
  assert.deepEqual(await reachedBy(peers.cloneBuild), ['public HTTP', 'public HTTPS', 'private DNS', 'own DNS']);
  assert.match(String(await peers.cloneBuild.dial(net.address(12), 53, { udp: true })), / < /);
});

test('the build of a clone also reaches what the operator has listed, even on its machine', async () => {
  const listed = ['private HTTPS', 'own route', 'published database'];
  await write(listed.flatMap((name) => destinations[name] ?? []));
  assert.deepEqual(
    new Set(await reachedBy(peers.cloneBuild)),
    new Set(['public HTTP', 'public HTTPS', 'private DNS', 'own DNS', ...listed]),
  );
  assert.equal(((await peers.root.ask({ do: 'view', range })) as FirewallView).table, 'current');
});
