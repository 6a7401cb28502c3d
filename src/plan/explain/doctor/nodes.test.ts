import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newerKernel, parseOsFacts } from '#plan/reboots/needs-reboot.ts';
import { checkPairs, choosePeers, maxPeers, type PathFacts, parsePathFacts } from './pairs.ts';

const names = (length: number): string[] => Array.from({ length }, (_, at) => `n${at}`);
const open = (node: string, more: Partial<PathFacts> = {}): PathFacts => ({
  node_id: node,
  ports: [{ port: 9102, state: 'open' }],
  mtu: { interface: 1500, path: 1500, is_silent: false },
  ...more,
});

test('up to 32 nodes try all others; more try a bounded sample in which each is a target', () => {
  for (const size of [1, 2, 3, 32, 33, 400, 5000]) {
    const chosen = [...choosePeers(names(size))];
    const pairs = new Set(chosen.flatMap(([node, peers]) => peers.map((peer) => `${node} ${peer}`)));
    assert.ok(chosen.every(([node, peers]) => peers.length <= maxPeers && !peers.includes(node)));
    if (size <= 32) assert.equal(pairs.size, size * (size - 1));
    else {
      assert.ok(pairs.size <= Math.max(992, 2 * size));
      assert.equal(new Set(chosen.flatMap(([, peers]) => peers)).size, size);
    }
  }
});

test('a sample says that it is one', () => {
  const facts = [...choosePeers(names(33))].map(
    ([node, peers]) => [node, { peers, paths: { value: peers.map((peer) => open(peer)) } }] as const,
  );
  assert.match(checkPairs(new Map(facts))[0]?.message ?? '', /^not checked: only a sample of the 1056 paths/);
});

test('a path without an answer, a port or an echo never passes, and an answer about another node does not count', () => {
  const results = (...value: PathFacts[]): string[] =>
    checkPairs(
      new Map([
        ['a', { peers: ['b'], paths: { value } }],
        ['b', { peers: ['a'], paths: { unknown: 'b is silent', next: 'wait' } }],
      ]),
    ).map(({ check, result }) => `${check} ${result}`);
  assert.deepEqual(results(open('c')), ['pairs warn', 'pairs warn']);
  assert.deepEqual(results(open('b', { ports: [], mtu: 'no_echo' })), ['pairs warn', 'pairs warn', 'mtu warn']);
  assert.deepEqual(results(open('b')), ['pairs warn', 'connections pass', 'mtu pass']);
});

test('answers of a hostile node are refused', () => {
  assert.deepEqual(parsePathFacts({ ...open('b') }), open('b'));
  for (const more of [
    { mtu: 'toString' },
    { mtu: null },
    { ports: [null] },
    { ports: [{ port: '\u001b', state: 'open' }] },
  ])
    assert.equal(parsePathFacts({ ...open('b'), ...more }), undefined);
  for (const more of [{ kernel: '\u001b[2J' }, { is_flagged: 'no' }, { newer_kernel: 7 }])
    assert.equal(parseOsFacts({ kernel: '6.1', is_flagged: false, ...more }), undefined);
});

test('a kernel is newer by its numbers, not by its flavour', () => {
  assert.equal(newerKernel('6.1.0-9-amd64', ['6.1.0-18-amd64', '6.1.0-9-amd64']), '6.1.0-18-amd64');
  assert.equal(
    newerKernel('5.14.0-427.13.1.el9_4.x86_64', ['0-rescue-9f', '5.14.0-503.11.1.el9_5.x86_64']),
    '5.14.0-503.11.1.el9_5.x86_64',
  );
  assert.equal(newerKernel('6.6.51+rpt-rpi-2712', ['6.6.51+rpt-rpi-v8', '6.6.31+rpt-rpi-v8']), undefined);
  assert.equal(newerKernel('6.1.0-18-amd64', []), undefined);
});
