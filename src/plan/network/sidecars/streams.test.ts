import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { StreamRoute } from '#model/core/generated.ts';
import { sentenceOf } from '#model/explain/reasons.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { closedStreams, servedStreams, streamTables } from './streams.ts';
import { assignment, nodeState, sidecarConfig, sidecarFile } from '#plan/loops/node/testing/fixtures.ts';

function ingress(ports: number[], change: Partial<NodeSnapshot> = {}): NodeSnapshot {
  const streams = ports.map((listen): StreamRoute => ({ listen, protocol: 'tcp', service: 'db', generation: 1 }));
  return nodeState({
    assignments: [assignment('ingress-0', { service: 'ingress', managed: false, mesh: { mode: 'agent', streams } })],
    ...change,
  });
}

const tables = (snapshot: NodeSnapshot) => streamTables(snapshot, 'ingress');
const opened = (snapshot: NodeSnapshot): number[] => tables(snapshot).map(({ listen }) => listen);

test("a route gets no port of the cluster's programs, none that the node's policy refuses, and port 53 only with a grant", () => {
  const grants = [{ service: 'db', access: ['loopback:53'], later_revisions: true }];
  const ports = [53, 587, 2379, 5432];
  const own = ingress(ports, { ownPorts: new Map([[2379, 'the store']]) });
  assert.deepEqual(opened(own), [587, 5432]);
  assert.deepEqual(closedStreams(own).map(sentenceOf), [
    'the route of db at :53/tcp is closed on n: its service has no grant',
    'the route of db at :2379/tcp is closed on n: the port belongs to a program of the cluster: the store',
  ]);
  assert.deepEqual(opened(ingress(ports, { grants })), ports);
  assert.deepEqual(opened(ingress(ports, { grants, policy: { host_access: [] } })), [587, 2379, 5432]);
  assert.deepEqual(opened(ingress(ports, { grants, policy: { low_ports: false } })), [2379, 5432]);
});

test('routes listen at the addresses that the settings give to Caddy', () => {
  const addresses = (...listen: string[]): unknown =>
    tables(ingress([1], { caddy: { ...nodeState().caddy, listen } }))[0]?.addresses;
  assert.deepEqual([addresses(':80'), addresses('10.0.0.1:80', '[::]:443')], [[], []]);
  assert.deepEqual(addresses('10.0.0.1:80', 'tcp/10.0.0.1:443', '[fd00::1]:80', 'localhost:80'), [
    '10.0.0.1',
    'fd00::1',
    '127.0.0.1',
  ]);
});

test('a route is reported as served only after the sidecar has loaded it and listens', () => {
  const answering = (loaded: number[], inFile: number[], closed: Record<string, string> = {}): NodeSnapshot => {
    const fileOf = (ports: number[]) => sidecarFile(sidecarConfig('ingress', { stream: tables(ingress(ports)) }));
    const served = {
      configDigest: fileOf(loaded).digest,
      instances: [],
      fingerprintSha256: '',
      trusts: [],
      problems: [],
      taken: [],
    };
    const mesh = {
      files: new Map([['ingress', fileOf(inFile)]]),
      served: new Map([['ingress', { ...served, closedStreams: closed }]]),
    };
    return ingress([1, 2], { mesh: { ...nodeState().mesh, ...mesh } });
  };
  const first = { '1/tcp': 'db' };
  assert.equal(servedStreams(ingress([1, 2]), first), undefined);
  assert.deepEqual(servedStreams(answering([1], [1])), first);
  assert.deepEqual(servedStreams(answering([1], [1, 2]), first), first);
  assert.deepEqual(servedStreams(answering([1, 2], [1, 2], { '2/tcp': 'pending' })), first);
  assert.deepEqual(servedStreams(answering([1, 2], [1, 2])), { ...first, '2/tcp': 'db' });
});
