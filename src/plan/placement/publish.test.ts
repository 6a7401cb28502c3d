// Placement knows the ports that containers publish.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { updateSettingsOf } from '#model/apps/defaults.ts';
import { revisionOf } from '#model/apps/revision.ts';
import type { Publication, Service } from '#model/core/generated.ts';
import { hostAccessOf } from '#plan/grants/host-access.ts';
import { policyRefusal } from '#plan/grants/node-policy.ts';
import { ModelCluster, serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';
import { describePublished } from '#plan/stacks/published.ts';

const publishing = (name: string, ...publish: Publication[]): Service =>
  serviceOf(name, { run: { image: 'app:1', publish } });
const web = { host_port: 8080, port: 80 };

function settled(nodes: readonly string[], ...services: Service[]): ModelCluster {
  const cluster = new ModelCluster();
  for (const id of nodes) cluster.addNode(id);
  for (const service of services) {
    cluster.put('service', service);
    cluster.settle();
  }
  return cluster;
}

test('a published port is given once on each node, and a new revision stops its instance first', () => {
  const service = { ...publishing('web', web), replicas: 3 };
  const cluster = settled(['a', 'b'], service);
  assert.deepEqual(
    cluster
      .instances('web')
      .map(({ node_id: id }) => id)
      .sort(),
    ['a', 'b'],
  );
  assert.match(cluster.status('web')?.blocked[0]?.message ?? '', /port 8080 free/);
  assert.equal(updateSettingsOf(service).order, 'stop-first');
});

test('two services share the number of a port only with different protocols or addresses', () => {
  const shares = (first: Service, second: Publication): boolean =>
    settled(['a'], first, publishing('second', second)).instances('second').length === 1;
  const udp = { ...web, protocol: 'udp' } as const;
  const here = { ...web, address: '192.0.2.1' };
  assert.ok(shares(publishing('first', web), udp));
  assert.ok(shares(publishing('first', here), { ...web, address: '192.0.2.2' }));
  assert.ok(shares(publishing('first', { port: 80 }), { port: 80 }));
  assert.ok(!shares(publishing('first', udp), udp));
  assert.ok(!shares(publishing('first', here), web));
  assert.ok(!shares(publishing('first', here), { ...web, address: '::ffff:192.0.2.1' }));
  assert.ok(!shares(serviceOf('first', { run: { image: 'app:1', host_port: 8080 } }), web));
  assert.ok(!shares(serviceOf('first', { upstreams: [{ service: 'db', bind: 8080 }] }), web));
});

test('a published port is not allocated, and the port of a sidecar is not published', () => {
  const range = [20_000, 20_001, 20_002].map((port) => ({ host_port: port, port }));
  const cluster = settled(['a'], publishing('first', ...range));
  const { app, mesh } = cluster.assignments('first')[0] ?? assert.fail();
  assert.ok([app?.port, mesh.bind?.port, mesh.control].every((port = 0) => port > 20_002));
  cluster.put('service', publishing('second', { host_port: mesh.bind?.port ?? 0, port: 80 }));
  cluster.settle();
  assert.deepEqual(cluster.instances('second'), []);
});

test('a service goes to the node that has its address, and with port 80 to one without routes', () => {
  for (const id of ['a', 'b']) {
    const cluster = settled(['a', 'b']);
    const node = { ...cluster.node(id), node_id: id, ip: '192.0.2.1', roles: ['ingress'] };
    cluster.put('node', node);
    cluster.put('service', publishing('addressed', { ...web, address: node.ip }));
    cluster.put('service', publishing('proxy', { host_port: 80, port: 80 }));
    cluster.settle();
    assert.deepEqual(
      ['addressed', 'proxy'].map((name) => cluster.instances(name)[0]?.node_id === id),
      [true, false],
    );
  }
});

test('loopback in any spelling and port 53 need a grant, and a node can refuse low ports', () => {
  const accessOf = (publication: Publication): string[] => hostAccessOf({ image: 'app:1', publish: [publication] });
  for (const address of ['127.0.0.2', '::1', '::ffff:127.0.0.1'])
    assert.deepEqual(accessOf({ ...web, address }), ['loopback:8080']);
  assert.deepEqual(accessOf({ host_port: 53, port: 5353, protocol: 'udp' }), ['loopback:53']);
  assert.deepEqual(accessOf(web), []);
  assert.equal(
    policyRefusal({ low_ports: false }, publishing('web', { host_port: 443, port: 8443 }))?.value,
    'port 443',
  );
});

test('the order of published ports changes no revision, but each of their fields does', () => {
  const other = { host_port: 81, port: 81 };
  assert.equal(
    revisionOf(publishing('web', web, other)),
    revisionOf(publishing('web', { ...other, protocol: 'tcp' }, web)),
  );
  const changes = [{}, { address: '10.0.0.1' }, { host_port: 1 }, { port: 1 }, { protocol: 'udp' }] as const;
  assert.equal(
    new Set(changes.map((change) => revisionOf(publishing('web', { ...web, ...change })))).size,
    changes.length,
  );
});

test('published ports are described with their address, and ranges as one', () => {
  const range = [0, 1, 2].map((at) => ({ host_port: 7000 + at, port: 70 + at, protocol: 'udp' }) as const);
  const { run } = publishing('web', web, { port: 9 }, { ...web, address: '::1' }, ...range);
  assert.deepEqual(describePublished(run, '10.0.0.1'), [
    'a port that Docker chooses on 10.0.0.1 → 9',
    '10.0.0.1:8080 → 80',
    '[::1]:8080 → 80',
    '10.0.0.1:7000-7002 → 70-72/udp',
  ]);
  assert.equal(describePublished(run)[1], 'port 8080 on all addresses → 80');
  assert.equal(describePublished(run, '10.0.0.1', [80])[1], '10.0.0.1:8080 → 80');
  assert.equal(
    describePublished(run, '10.0.0.1', [3000])[1],
    '10.0.0.1:8080 → 80 (closed so far: the app listens at 3000)',
  );
});
