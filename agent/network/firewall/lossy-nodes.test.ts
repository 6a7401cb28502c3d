import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Peer } from '#model/core/generated.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import type { PathFacts } from '#plan/explain/doctor/pairs.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { LossyNodes } from './lossy-nodes.ts';

test('a called node is lossy while its path drops large packets without an error, and no other node is measured', async () => {
  const clock = new SimulatedClock();
  const others = ['called', 'idle'].map((node, at) => ({ node, range: `10.208.${at}.0/24`, isDirect: true }));
  const peers = others.map(({ node }, at) => ({ type: 'node', name: node, address: `10.212.0.${at}` }) as Peer);
  const mesh = { served: new Map() };
  const snapshot = { mesh, firewall: { ranges: { hasWireguard: true, others } } } as unknown as NodeSnapshot;
  const measured = new Set<string>();
  let mtu: PathFacts['mtu'];
  const lossyNodes = new LossyNodes({
    clock,
    wireguard: { peers: () => peers },
    recentCalls: async () => [{ caller: '10.208.9.2', target: '10.208.0.2' }],
    measureMtu: async (ip) => measured.add(ip) && mtu,
    onChange: () => undefined,
  });
  const listAfter = async (result: PathFacts['mtu']): Promise<readonly string[]> => {
    mtu = result;
    lossyNodes.follow({ snapshot });
    await clock.advance(30_000);
    await clock.advance(30_000);
    return lossyNodes.list();
  };

  assert.deepEqual(await listAfter('no_echo'), []);
  assert.deepEqual(await listAfter({ interface: 1380, path: 1200, is_silent: true }), ['called']);
  assert.deepEqual(await listAfter('unsteady'), ['called']);
  assert.deepEqual(await listAfter({ interface: 1380, path: 1200, is_silent: false }), []);
  assert.deepEqual([...measured], ['10.212.0.0']);
});

test('without WireGuard, the path of a call in plaintext is measured, if the sidecar names an IP address', async () => {
  const clock = new SimulatedClock();
  const plainCalls = [
    { target: 'api', node: 'b', ip: '192.0.2.2' },
    { target: 'db', node: 'c', ip: '-f' },
  ];
  const lossyNodes = new LossyNodes({
    clock,
    recentCalls: async () => [],
    measureMtu: async () => ({ interface: 1500, path: 1400, is_silent: true }),
    onChange: () => undefined,
  });

  const snapshot = { mesh: { served: new Map([['web', { plainCalls }]]) } } as unknown as NodeSnapshot;
  lossyNodes.follow({ snapshot });
  await clock.advance(1000);
  assert.deepEqual(lossyNodes.list(), ['b']);
});
