import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Entry } from '#model/store/entry.ts';
import type { Peer } from '#model/core/generated.ts';
import { memberTroubles } from '#plan/install/wireguard.ts';
import { assignAddress } from './addresses.ts';
import {
  allowedAddresses,
  connectedNodes,
  cutOffFrom,
  firstWireguardState,
  type ObservedPeer,
  otherMembers,
  planPeers,
  seenEndpoints,
  withPeers,
  withRanges,
} from './peers.ts';
import { openPorts } from './device-ports.ts';
import { wireguardRules } from '#plan/network/nftables/wireguard.ts';

const range = '10.212.0.0/16';
const nowMs = 1_000_000;
const at = (number: number): string => `10.212.0.${number}`;
const node = (number: number): Peer => ({
  address: at(number),
  type: 'node',
  name: `n${number}`,
  public_key: `k${number}`,
  endpoint: `192.0.2.${number}`,
});
const device: Peer = { address: at(5), type: 'device', name: 'laptop', public_key: 'k5', via: at(2) };
const peers = [node(1), node(2), node(3), node(4), device];
const stateOf = (own: number) => firstWireguardState(range, at(own), peers, [at(1), at(2)]);
const connected = (...numbers: number[]): Map<string, ObservedPeer> =>
  new Map(
    numbers.map((number) => [`k${number}`, { endpoint: '198.51.100.1:4000', allowed: [], handshakeMs: nowMs - 1000 }]),
  );
const allowed = (own: number, ...numbers: number[]) =>
  Object.fromEntries(allowedAddresses(stateOf(own), connected(...numbers), nowMs));

test('a new name gets the lowest free address, a known one keeps its own, and no two peers share a key', () => {
  const valid = [node(1), node(4)].map((record) => ({ record, modRevision: 7 }) as Entry<Peer>);
  const assign = (name: string, key: string, within = range) =>
    assignAddress(within, { valid, unreadable: [at(2)] }, { type: 'node', name, public_key: key });
  assert.deepEqual([assign('new', 'k').record.address, assign('new', 'k').expect], [at(3), 0]);
  assert.deepEqual([assign('n4', 'k').record.address, assign('n4', 'k').expect], [at(4), 7]);
  assert.throws(() => assign('n4', 'k1'), /another peer has this WireGuard key/);
  assert.equal(
    assignAddress(range, { valid, unreadable: [] }, { type: 'device', name: 'n4', public_key: 'k' }).record.address,
    '10.212.255.254',
  );
  const unreadable = Array.from({ length: 14 }, (_, number) => at(number + 1));
  assert.throws(() => assignAddress('10.212.0.0/28', { valid: [], unreadable }, device), /no free address/);
});

test('a connected node has only its own address and its devices, and the first connected member has the rest', () => {
  assert.deepEqual(allowed(4, 1, 2), { k1: [range], k2: [`${at(2)}/32`, `${at(5)}/32`], k3: [] });
  assert.deepEqual(allowed(4, 2, 3), { k1: [], k2: [range], k3: [`${at(3)}/32`] });
});

test("a node's containers are behind its own key, also while a member relays for it, and behind no device with its name", () => {
  const others = ['n1', 'n3', 'laptop', 'deleted'].map((name, at) => ({
    node: name,
    range: `10.208.${at * 64}.0/18`,
    isDirect: false,
  }));
  const state = withRanges(stateOf(2), { own: '10.209.0.0/18', others, hasWireguard: true });
  assert.deepEqual(Object.fromEntries(allowedAddresses(state, connected(1), nowMs)), {
    k1: [range, '10.208.0.0/18'],
    k3: ['10.208.64.0/18'],
    k4: [],
    k5: [`${at(5)}/32`],
  });
  assert.deepEqual(connectedNodes(state, connected(1, 5), nowMs), ['n1']);
  assert.deepEqual(withRanges(state, { others, hasWireguard: true }), stateOf(2));
});

test('without a connected member, every path is direct, and no other node becomes a relay', () => {
  assert.deepEqual(allowed(4, 3), { k1: [`${at(1)}/32`], k2: [`${at(2)}/32`, `${at(5)}/32`], k3: [`${at(3)}/32`] });
});

test('two members never relay through each other, and only the dialled node has the key of a device', () => {
  assert.deepEqual(allowed(2, 1), { k1: [range], k3: [], k4: [], k5: [`${at(5)}/32`] });
  assert.ok(!Object.values(allowed(1, 2)).flat().includes(range));
});

test('whichever direct paths exist, and also with a lost member, each node reaches every other one', () => {
  const all = [1, 2, 3, 4, 6].map(node);
  const pairs = ['3 4', '3 6', '4 6'];
  for (const lost of [0, 1, 2])
    for (let direct = 0; direct < 2 ** pairs.length; direct++) {
      const live = [1, 2, 3, 4, 6].filter((number) => number !== lost);
      const hasPath = (a: number, b: number): boolean =>
        a !== b &&
        (Math.min(a, b) <= 2 || (direct & (2 ** pairs.indexOf([a, b].sort((x, y) => x - y).join(' ')))) !== 0);
      // As WireGuard does, for the destination of a packet and for its source: the peer with the longest prefix.
      const peerOf = (own: number, other: number): number => {
        const observed = connected(...live.filter((node) => hasPath(own, node)));
        const table = [...allowedAddresses(firstWireguardState(range, at(own), all, [at(1), at(2)]), observed, nowMs)];
        const [key] =
          table.find(([, cidrs]) => cidrs.includes(`${at(other)}/32`)) ??
          table.find(([, cidrs]) => cidrs.includes(range)) ??
          [];
        return Number(key?.slice(1));
      };
      for (const from of live)
        for (const to of live.filter((node) => node !== from)) {
          const path = [from, ...new Set([peerOf(from, to), to])];
          const isDelivered = path.slice(1).every((next, step) => {
            const here = path[step] ?? 0;
            return (
              live.includes(next) && hasPath(here, next) && peerOf(here, to) === next && peerOf(next, from) === here
            );
          });
          assert.ok(isDelivered, `${path.join(' → ')} with the paths ${direct}, without ${lost}`);
        }
    }
});

test('a peer is first dialled where it was last seen, and without a connection in turn there and at its recorded endpoint', () => {
  const state = firstWireguardState(range, at(1), [node(1), node(3)], [at(1)]);
  state.seen = seenEndpoints(state, connected(3), nowMs);
  const plan = (observed: Map<string, ObservedPeer>, atMs: number): string =>
    planPeers(state, observed, atMs, true).flat().join(' ');
  assert.equal(
    plan(new Map(), nowMs),
    `peer k3 endpoint 198.51.100.1:4000 allowed-ips ${at(3)}/32 persistent-keepalive 25`,
  );
  assert.equal(plan(connected(3, 9), nowMs), `peer k9 remove peer k3 allowed-ips ${at(3)}/32`);
  assert.match(plan(connected(3), nowMs + 300_000), /endpoint 192\.0\.2\.3:51830/);
  assert.match(
    plan(new Map([['k3', { endpoint: '192.0.2.3:51830', allowed: [], handshakeMs: 0 }]]), nowMs),
    /endpoint 198\.51\.100\.1:4000/,
  );
});

test('a store without this node changes no peer, and a member of the store and a peer with an unreadable record stay', () => {
  const state = stateOf(3);
  assert.equal(withPeers(state, [], [], 'k3'), state);
  assert.equal(withPeers(state, [node(1), node(3)], [], 'another key'), state);
  assert.deepEqual(withPeers(state, [node(3)], [at(4)], 'k3').peers, [node(1), node(2), node(3), node(4)]);
  assert.equal(withPeers(stateOf(1), [node(3)], [], 'k1').peers, peers);
});

test('devices reach the TCP and UDP routes of a node, and a controller only on its own node', () => {
  const streams = [{ listen: 53, protocol: 'udp' } as const, { listen: 25, protocol: 'tcp' } as const];
  const served = { table: undefined, listen: [':80'], streams, apis: [`https://${at(1)}:8443`] };
  assert.deepEqual(openPorts({ ...served, address: at(1) }), { tcp: [25, 8443], udp: [53] });
  assert.deepEqual(openPorts({ ...served, address: at(2), streams: [] }), { tcp: [], udp: [] });
});

test('a new member of the store gets a warning that names the nodes without a direct path', () => {
  const troubles = (...numbers: number[]) =>
    memberTroubles({ ...stateOf(3), seen: seenEndpoints(stateOf(3), connected(...numbers), nowMs) });
  assert.match(troubles(1)[0]?.message ?? '', /no direct path to n2, n4,/);
  assert.deepEqual([troubles(1, 2, 4), memberTroubles(undefined)], [[], []]);
});

test("on each node, WireGuard's own packets are dropped in the tunnel before any rule for peers accepts them", () => {
  for (const own of [1, 2, 4]) {
    const rules = wireguardRules(stateOf(own));
    assert.match(rules, /iifname "photoncloud0" goto from_peers.*chain from_peers \{\s+udp dport 51830 drop\n/s);
    assert.match(
      rules,
      /hook postrouting [^\n]+\s+[^\n]+ goto to_containers\s+oifname "photoncloud0" udp sport 51830 drop\n/,
    );
    assert.equal(rules.includes('ip daddr @nodes accept'), own !== 4, 'only members pass packets on');
  }
});

test('a node that is cut off names the endpoints of the other members', () => {
  assert.match(cutOffFrom(otherMembers(stateOf(4))).message, /from 192\.0\.2\.1:51830, 192\.0\.2\.2:51830$/);
  assert.deepEqual(otherMembers(stateOf(1)), [node(2)]);
});
