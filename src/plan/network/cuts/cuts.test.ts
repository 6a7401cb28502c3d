import assert from 'node:assert/strict';
import { test } from 'node:test';
import { explainReason, reasonOf } from '#model/explain/reasons.ts';
import type { FirewallSnapshot } from '#plan/core/node/network-view.ts';
import type { ServedView } from '#plan/core/node/snapshot.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { unreachableNodes } from './node-conditions.ts';

test('a node names the calls that its sidecars do not get through, and those in the kernel on a blocked path', () => {
  const served = new Map([['web', { unreached: [{ target: 'api', node: 'b' }] } as ServedView]]);
  const instanceOn = (node: string, address: string) => ({ id: node, node, address, phase: 'ready' });
  const firewall = {
    blockedNodes: ['b'],
    lastNetworks: [{ service: 'app', subnet: '10.208.0.0/26' }],
    ranges: {
      others: [
        { node: 'b', range: '10.208.64.0/18', isDirect: true },
        { node: 'c', range: '10.208.128.0/18', isDirect: true },
      ],
    },
    local: {
      services: new Map([
        ['db', { instances: [instanceOn('b', '10.208.64.2')] }],
        ['idle', { instances: [instanceOn('b', '10.208.64.66')] }],
        ['cache', { instances: [instanceOn('c', '10.208.128.2')] }],
      ]),
    },
    recentCalls: ['10.208.64.2', '10.208.128.2'].map((target) => ({ caller: '10.208.0.2', target })),
  } as unknown as FirewallSnapshot;
  assert.deepEqual(unreachableNodes({ mesh: { served }, firewall }), [
    reasonOf('node_unreachable', { peer: 'b', calls: ['app to db', 'web to api'] }),
  ]);
  const lossy = { mesh: { served: new Map() }, firewall: { ...firewall, blockedNodes: [], lossyNodes: ['c'] } };
  assert.deepEqual(unreachableNodes(lossy), [
    reasonOf('node_unreachable', { peer: 'c', calls: ['app to cache'], cause: 'mtu' }),
  ]);
  const plainCalls = ['b', 'c'].map((node) => ({ target: 'api', node, ip: '192.0.2.2' }));
  const plain = { served: new Map([['web', { plainCalls } as ServedView]]) };
  assert.deepEqual(unreachableNodes({ ...lossy, mesh: plain }), [
    reasonOf('node_unreachable', { peer: 'c', calls: ['app to cache', 'web to api'], cause: 'mtu' }),
  ]);
  const idle = { mesh: { served: new Map() }, firewall: { ...firewall, recentCalls: [] } };
  assert.deepEqual(unreachableNodes(idle), []);
});

test("a caller's status has its failing calls while both nodes live, and a node's report names no other service", () => {
  const cluster = new ModelCluster();
  const places = { web: 'a', api: 'b', other: 'b' };
  for (const node of ['a', 'b']) cluster.addNode(node);
  for (const [name, node] of Object.entries(places))
    cluster.put('service', serviceOf(name, { replicas: 1, placement: { constraints: [`node.id==${node}`] } }));
  cluster.settle();
  const report = (calls: string[], roles: string[] = []): void => {
    const reason = explainReason(reasonOf('node_unreachable', { peer: 'b', calls }));
    const conditions = calls.length > 0 ? [{ type: 'node_unreachable', ...reason, since: '2026-01-01T00:00:00Z' }] : [];
    cluster.put('node', { ...(cluster.node('a') ?? assert.fail()), roles, conditions });
    for (const action of cluster.plan().actions) cluster.apply(action);
  };
  const failing = (): string[] =>
    Object.keys(places).flatMap((name) =>
      (cluster.status(name)?.conditions ?? []).flatMap(({ message, type }) =>
        type === 'calls_fail' ? `${name}: ${message}` : [],
      ),
    );

  report(['ingress to other', 'other to api', 'web to api', 'nonsense']);
  assert.deepEqual(failing(), ['web: calls of web on a do not reach api on b']);
  report(['ingress to other'], ['ingress']);
  assert.deepEqual(failing(), ['other: calls of ingress on a do not reach other on b']);
  report([]);
  assert.deepEqual(failing(), []);
  cluster.die('b');
  report(['web to api']);
  assert.deepEqual(failing(), []);
});
